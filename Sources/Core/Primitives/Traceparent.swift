/// A span of a distributed trace, as the `traceparent` field of W3C Trace Context names it.
public struct Traceparent: Hashable, Sendable, LosslessStringConvertible {
    private var trace: UniqueID
    private var span: UInt64
    private var flags: UInt8
    /// The `tracestate` field, which has vendors' own data. It is passed on with the span, and never stored.
    package private(set) var state: String?

    /// The standard asks to pass on at least this much.
    private static let stateBytesMax = 512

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
        // Unknown flags must not be passed on. Version 00 has “sampled” and “random”; of others only the first is known.
        trace = UniqueID(high: high, low: low)
        self.span = span
        self.flags = flags & (parts[0] == "00" ? 3 : 1)
    }

    public var description: String {
        let flags = hexadecimal(UInt64(flags)).suffix(2)
        return "00-\(hexadecimal(trace.high))\(hexadecimal(trace.low))-\(hexadecimal(span))-\(flags)"
    }

    /// The same span with this `tracestate`. One that is too long loses its last entries, which are the oldest.
    package func with(state: String?) -> Traceparent {
        var kept = state?.utf8[...]
        if let all = kept, all.count > Self.stateBytesMax {
            kept = all.prefix(Self.stateBytesMax + 1).lastIndex(of: UInt8(ascii: ",")).map { all[..<$0] }
        }
        var parent = self
        parent.state = kept.flatMap { $0.isEmpty ? nil : String($0) }
        return parent
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        trace = try reader.readUniqueID()
        span = try reader.read()
        flags = try reader.read()
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(trace)
        writer.write(span)
        writer.write(flags)
    }
}
