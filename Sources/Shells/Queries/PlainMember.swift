/// A top-level member of a state, to be read in place where SQLite would give the same integer.
struct PlainMember {
    /// The name in quotes, with its colon.
    private let key: [UInt8]

    /// - Parameter name: needs no escapes in JSON.
    init(_ name: String) { key = Array("\"\(name)\":".utf8) }

    /// Nil unless the state is an object without white space whose member is a plain 64-bit integer.
    func integer(in state: UnsafeRawBufferPointer) -> Int64? {
        guard state.first == UInt8(ascii: "{") else { return nil }
        var position = 1
        while !hasKey(state, at: position) {
            guard let next = Self.nextMember(in: state, after: position) else { return nil }
            position = next
        }
        return Self.integer(in: state, at: position + key.count)
    }

    private func hasKey(_ state: UnsafeRawBufferPointer, at position: Int) -> Bool {
        guard state.count - position >= key.count else { return false }
        for offset in 0..<key.count where state[position + offset] != key[offset] { return false }
        return true
    }

    /// The position after the next comma that is in no text, array or inner object.
    private static func nextMember(in state: UnsafeRawBufferPointer, after start: Int) -> Int? {
        var position = start
        var depth = 0
        var isInText = false
        while position < state.count {
            let byte = state[position]
            position += 1
            switch byte {
            case UInt8(ascii: "\""): isInText.toggle()
            case UInt8(ascii: "\\"): position += 1
            case _ where isInText: break
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
            case UInt8(ascii: ",") where depth == 0: return position
            default: break
            }
        }
        return nil
    }

    private static func integer(in state: UnsafeRawBufferPointer, at start: Int) -> Int64? {
        let isNegative = start < state.count && state[start] == UInt8(ascii: "-")
        let first = isNegative ? start + 1 : start
        var value: Int64 = 0
        // Up to 18 digits cannot overflow. Longer numbers are left to SQLite.
        for position in first..<max(first, min(state.count, first + 19)) {
            let byte = state[position]
            if byte == UInt8(ascii: ",") || byte == UInt8(ascii: "}") {
                return position == first ? nil : isNegative ? -value : value
            }
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return nil }
            value = value &* 10 &+ Int64(byte - UInt8(ascii: "0"))
        }
        return nil
    }
}
