/// A span of a distributed trace, as the `traceparent` field of W3C Trace Context names it.
public struct Traceparent: Hashable, Sendable, LosslessStringConvertible {
    private var trace: UniqueID
    private var span: UInt64
    private var flags: UInt8

    /// Nil if the text is invalid. The standard says to ignore such a field, and not to refuse the request.
    public init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        // Later versions may add parts.
        guard parts.prefix(4).map(\.utf8.count) == [2, 32, 16, 2], parts[0] != "ff",
            parts[0] != "00" || parts.count == 4,
            parts.prefix(4).joined().allSatisfy("0123456789abcdef".contains),
            let high = UInt64(parts[1].prefix(16), radix: 16), let low = UInt64(parts[1].suffix(16), radix: 16),
            let span = UInt64(parts[2], radix: 16), let flags = UInt8(parts[3], radix: 16), high | low != 0, span != 0
        else { return nil }
        (trace, self.span, self.flags) = (UniqueID(high: high, low: low), span, flags)
    }

    public var description: String {
        func hex(_ number: some FixedWidthInteger) -> String {
            let digits = String(number, radix: 16)
            return String(repeating: "0", count: number.bitWidth / 4 - digits.count) + digits
        }
        return "00-\(hex(trace.high))\(hex(trace.low))-\(hex(span))-\(hex(flags))"
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        trace = UniqueID(high: try reader.read(), low: try reader.read())
        span = try reader.read()
        flags = try reader.read()
    }

    package func write(to writer: inout ByteWriter) {
        for word in [trace.high, trace.low, span] { writer.write(word) }
        writer.write(flags)
    }
}
