/// A value that is JSON already: written unchanged, and read without parsing it.
///
/// For what is passed on undecoded: an entity's state in an answer, the events of an entry.
/// ```swift
/// struct Answer: Codable { var state: JSONText; var revision: UInt64 }
/// let events = try JSON.decode([JSONText].self, from: entry.events)
/// ```
/// - Note: only this module's decoder and encoder support it.
public struct JSONText: Hashable, Sendable, Codable, CustomStringConvertible {
    public let bytes: [UInt8]

    /// - Throws: unless `bytes` are one JSON value.
    public init(_ bytes: [UInt8]) throws(JSONError) {
        try JSON.validate(bytes)
        self.bytes = bytes
    }

    /// For bytes that are known to be valid: from `JSON.encode`, or from the journal.
    public init(checked bytes: [UInt8]) { self.bytes = bytes }

    public init(from decoder: any Decoder) throws {
        guard let decoder = decoder as? ValueDecoder else {
            throw DecodingError.dataCorrupted(
                DecodingError.Context(
                    codingPath: decoder.codingPath, debugDescription: "only Holdfast's JSON decoder reads a JSONText"))
        }
        decoder.document.markRead(decoder.index)
        bytes = Array(decoder.document.bytes[decoder.document.span(of: decoder.index)])
    }

    /// The key and the value of an object's only member, which is how an enumeration's case is encoded; nil for
    /// anything else.
    public var onlyMember: (key: String, value: JSONText)? {
        guard let document = try? Document(bytes), document.tokens[0].kind == .object, document.hasOneMember(0)
        else { return nil }
        return (document.text(at: 1), JSONText(checked: Array(bytes[document.span(of: 2)])))
    }

    public func encode(to encoder: any Encoder) throws {
        guard let encoder = encoder as? ValueEncoder else {
            throw EncodingError.invalidValue(
                self,
                EncodingError.Context(
                    codingPath: encoder.codingPath, debugDescription: "only Holdfast's JSON encoder writes a JSONText"))
        }
        try encoder.encode(self)
    }

    public var description: String { String(decoding: bytes, as: UTF8.self) }
}

extension JSONText {
    /// Whether arrays and objects are nested more deeply than that.
    package func isDeeper(than room: Int) -> Bool {
        // Each level takes two bytes, so a short text cannot be too deep.
        bytes.count > 2 * room && depth > room
    }

    private var depth: Int {
        var depth = 0
        var deepest = 0
        var position = 0
        while position < bytes.count {
            switch bytes[position] {
            case ASCII.openBrace, ASCII.openBracket:
                depth += 1
                deepest = max(deepest, depth)
            case ASCII.closeBrace, ASCII.closeBracket: depth -= 1
            case ASCII.quote:
                position += 1
                while position < bytes.count, bytes[position] != ASCII.quote {
                    position += bytes[position] == ASCII.backslash ? 2 : 1
                }
            default: break
            }
            position += 1
        }
        return deepest
    }
}

/// Scalars as JSON at the end of a text.
extension [UInt8] {
    mutating func appendJSON(word: StaticString) {
        append(contentsOf: UnsafeBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount))
    }

    mutating func appendJSON(_ value: Bool) { appendJSON(word: value ? "true" : "false") }

    /// Writes digits into the buffer without a `String`.
    @inline(__always)
    mutating func appendJSON(_ value: some FixedWidthInteger) {
        if value < 0 { append(ASCII.minus) }
        guard let magnitude = UInt64(exactly: value.magnitude) else {
            append(contentsOf: String(value.magnitude).utf8)
            return
        }
        appendJSON(magnitude: magnitude)
    }

    mutating func appendJSON(magnitude: UInt64) {
        if magnitude < 10 {
            append(ASCII.zero &+ UInt8(truncatingIfNeeded: magnitude))
            return
        }
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var rest = magnitude
            var first = digits.count
            while rest > 0 {
                first -= 1
                digits[first] = ASCII.zero &+ UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            }
            append(contentsOf: UnsafeBufferPointer(rebasing: digits[first...]))
        }
    }

    package mutating func appendJSON(_ value: String) {
        append(ASCII.quote)
        var value = value
        value.withUTF8 { utf8 in
            var plain = 0
            for position in utf8.indices {
                let byte = utf8[position]
                if byte >= 0x20, byte != ASCII.quote, byte != ASCII.backslash { continue }
                append(contentsOf: utf8[plain..<position])
                appendJSON(escaped: byte)
                plain = position + 1
            }
            append(contentsOf: UnsafeBufferPointer(rebasing: utf8[plain...]))
        }
        append(ASCII.quote)
    }

    private mutating func appendJSON(escaped byte: UInt8) {
        append(ASCII.backslash)
        switch byte {
        case ASCII.quote, ASCII.backslash: append(byte)
        case 0x08: append(UInt8(ascii: "b"))
        case 0x0C: append(UInt8(ascii: "f"))
        case ASCII.newline: append(UInt8(ascii: "n"))
        case ASCII.carriageReturn: append(UInt8(ascii: "r"))
        case ASCII.tab: append(UInt8(ascii: "t"))
        default:
            appendJSON(word: "u00")
            for digit in [byte >> 4, byte & 0xF] {
                append(digit < 10 ? ASCII.zero + digit : UInt8(ascii: "a") + digit - 10)
            }
        }
    }
}
