/// Checks that bytes are one RFC 8259 value, and makes the flat index of its tokens.
///
/// All strictness is here, so that it also covers parts of a document that nobody decodes.
struct Scanner {
    let bytes: [UInt8]
    private let depthMax: Int
    var position = 0
    var tokens: [Token] = []

    static func scan(_ bytes: [UInt8], depthMax: Int) throws(JSONError) -> [Token] {
        guard bytes.count <= JSON.bytesMax else {
            throw JSONError(.tooLarge, "\(bytes.count) bytes are more than the \(JSON.bytesMax) that are allowed")
        }
        var scanner = Scanner(bytes: bytes, depthMax: depthMax)
        scanner.tokens.reserveCapacity(min(8 + bytes.count / 8, 1 << 16))
        try scanner.scanValue(depth: 0)
        scanner.skipSpace()
        guard scanner.position == bytes.count else { throw scanner.unexpected("the end of the text") }
        return scanner.tokens
    }

    private init(bytes: [UInt8], depthMax: Int) {
        self.bytes = bytes
        self.depthMax = depthMax
    }

    @inline(__always)
    private mutating func skipSpace() {
        while position < bytes.count, bytes[position] <= ASCII.space {
            switch bytes[position] {
            case ASCII.space, ASCII.newline, ASCII.carriageReturn, ASCII.tab: position &+= 1
            default: return
            }
        }
    }

    @inline(__always)
    private mutating func scanValue(depth: Int) throws(JSONError) {
        skipSpace()
        guard position < bytes.count else { throw unexpected("a value") }
        switch bytes[position] {
        case ASCII.quote: try scanString()
        case ASCII.openBrace: try scanObject(depth: depth + 1)
        case ASCII.openBracket: try scanArray(depth: depth + 1)
        case ASCII.minus, ASCII.zero...ASCII.nine: try scanNumber()
        case UInt8(ascii: "t"): try scanLiteral("true", .isTrue)
        case UInt8(ascii: "f"): try scanLiteral("false", .isFalse)
        case UInt8(ascii: "n"): try scanLiteral("null", .null)
        default: throw unexpected("a value")
        }
    }

    @inline(never)
    private mutating func scanObject(depth: Int) throws(JSONError) {
        let index = try open(.object, depth: depth)
        skipSpace()
        if position < bytes.count, bytes[position] == ASCII.closeBrace {
            close(index, extra: UInt32(index + 1))
            return
        }
        var members = 0
        var (keyBits, sharedBits): (UInt64, UInt64) = (0, 0)
        while true {
            skipSpace()
            guard position < bytes.count, bytes[position] == ASCII.quote else {
                throw unexpected(members == 0 ? "a key in quotes or `}`" : "a key in quotes")
            }
            try scanString()
            let bits = bitsOfLastKey()
            sharedBits |= keyBits & bits
            keyBits |= bits
            skipSpace()
            guard position < bytes.count, bytes[position] == ASCII.colon else { throw unexpected("`:`") }
            position &+= 1
            try scanValue(depth: depth)
            members &+= 1
            skipSpace()
            guard position < bytes.count else { throw unexpected("`,` or `}`") }
            if bytes[position] == ASCII.closeBrace { break }
            guard bytes[position] == ASCII.comma else { throw unexpected("`,` or `}`") }
            position &+= 1
        }
        if sharedBits != 0 { try checkKeys(of: index, count: members) }
        close(index, extra: UInt32(index + 1))
    }

    @inline(never)
    private mutating func scanArray(depth: Int) throws(JSONError) {
        let index = try open(.array, depth: depth)
        skipSpace()
        if position < bytes.count, bytes[position] == ASCII.closeBracket {
            close(index, extra: 0)
            return
        }
        var elements: UInt32 = 0
        while true {
            try scanValue(depth: depth)
            elements &+= 1
            skipSpace()
            guard position < bytes.count else { throw unexpected("`,` or `]`") }
            if bytes[position] == ASCII.closeBracket { break }
            guard bytes[position] == ASCII.comma else { throw unexpected("`,` or `]`") }
            position &+= 1
        }
        close(index, extra: elements)
    }

    private func tooDeep() -> JSONError {
        JSONError(.tooDeep, "more than \(depthMax) arrays and objects stand within one another", offset: position)
    }

    @inline(__always)
    private mutating func open(_ kind: Token.Kind, depth: Int) throws(JSONError) -> Int {
        guard depth <= depthMax else { throw tooDeep() }
        tokens.append(Token(kind: kind, offset: UInt32(truncatingIfNeeded: position)))
        position &+= 1
        return tokens.count - 1
    }

    private mutating func close(_ index: Int, extra: UInt32) {
        position &+= 1
        var token = tokens[index]
        token.length = UInt32(truncatingIfNeeded: position) &- token.offset
        token.next = UInt32(truncatingIfNeeded: tokens.count)
        token.extra = extra
        tokens[index] = token
    }

    mutating func append(_ kind: Token.Kind, _ offset: Int, _ length: Int) {
        tokens.append(
            Token(
                kind: kind, offset: UInt32(truncatingIfNeeded: offset), length: UInt32(truncatingIfNeeded: length),
                next: UInt32(truncatingIfNeeded: tokens.count &+ 1)))
    }

    private mutating func scanLiteral(_ word: StaticString, _ kind: Token.Kind) throws(JSONError) {
        let start = position
        for offset in 0..<word.utf8CodeUnitCount {
            guard position < bytes.count, bytes[position] == word.utf8Start[offset] else {
                throw position < bytes.count
                    ? JSONError(.malformed, "expected a value, found a word that is not `\(word)`", offset: start)
                    : unexpected("`\(word)`")
            }
            position &+= 1
        }
        append(kind, start, position - start)
    }

    /// The error for a missing `expected`.
    func unexpected(_ expected: String) -> JSONError {
        guard position < bytes.count else {
            return JSONError(.malformed, "expected \(expected), but the text ends", offset: position)
        }
        let byte = bytes[position]
        let found =
            (0x21...0x7E).contains(byte)
            ? "`\(Character(Unicode.Scalar(byte)))`" : "the byte 0x\(String(byte, radix: 16, uppercase: true))"
        return JSONError(.malformed, "expected \(expected), found \(found)", offset: position)
    }
}

extension Scanner {
    /// RFC 8259 §6: `-`? (`0` | digits without leading zero) (`.` digits)? ((`e`|`E`) (`+`|`-`)? digits)?
    mutating func scanNumber() throws(JSONError) {
        let start = position
        if bytes[position] == ASCII.minus { position &+= 1 }
        let first = position
        try scanDigits("a digit")
        if bytes[first] == ASCII.zero, position - first > 1 {
            throw JSONError(.malformed, "a number starts with a superfluous 0", offset: start)
        }
        var kind = Token.Kind.integer
        if position < bytes.count, bytes[position] == ASCII.dot {
            kind = .fraction
            position &+= 1
            try scanDigits("a digit after the `.`")
        }
        if position < bytes.count, bytes[position] == ASCII.lowerE || bytes[position] == ASCII.upperE {
            kind = .fraction
            position &+= 1
            if position < bytes.count, bytes[position] == ASCII.plus || bytes[position] == ASCII.minus {
                position &+= 1
            }
            try scanDigits("a digit of the exponent")
        }
        append(kind, start, position - start)
    }

    @inline(__always)
    private mutating func scanDigits(_ expected: String) throws(JSONError) {
        let start = position
        while position < bytes.count, bytes[position] &- ASCII.zero <= 9 { position &+= 1 }
        if position == start { throw unexpected(expected) }
    }

    /// Most strings are ASCII without escapes, and end in this loop.
    @inline(__always)
    mutating func scanString() throws(JSONError) {
        let start = position &+ 1
        let end = bytes.withUnsafeBufferPointer { bytes in
            var end = start
            while end < bytes.count, Int8(truncatingIfNeeded: bytes[end]) > 0x22, bytes[end] != ASCII.backslash {
                end &+= 1
            }
            return end
        }
        position = end
        guard end < bytes.count, bytes[end] == ASCII.quote else { return try scanRestOfString(from: start) }
        append(.string, start, end &- start)
        position = end &+ 1
    }

    /// RFC 8259 §7, and that the bytes are UTF-8 (RFC 3629) and escaped surrogates come in pairs.
    @inline(never)
    private mutating func scanRestOfString(from start: Int) throws(JSONError) {
        let quote = start - 1
        var kind = Token.Kind.string
        while position < bytes.count {
            let byte = bytes[position]
            if byte == ASCII.quote {
                append(kind, start, position - start)
                position &+= 1
                return
            } else if byte == ASCII.backslash {
                kind = .escapedString
                try scanEscape()
            } else if byte < 0x20 {
                throw JSONError(
                    .malformed, "a control character stands in a string without an escape", offset: position)
            } else if byte < 0x80 {
                position &+= 1
            } else {
                try scanMultibyte(byte)
            }
        }
        throw JSONError(.malformed, "the text ends within the string that starts at byte \(quote)", offset: position)
    }

    private mutating func scanEscape() throws(JSONError) {
        let start = position
        position &+= 1
        guard position < bytes.count else { throw unexpected("the rest of an escape") }
        switch bytes[position] {
        case ASCII.quote, ASCII.backslash, ASCII.slash, UInt8(ascii: "b"), UInt8(ascii: "f"), UInt8(ascii: "n"),
            UInt8(ascii: "r"), UInt8(ascii: "t"):
            position &+= 1
        case UInt8(ascii: "u"):
            position &+= 1
            let unit = try scanHexadecimal()
            guard unit & 0xF800 == 0xD800 else { return }
            guard unit < 0xDC00, position + 1 < bytes.count, bytes[position] == ASCII.backslash,
                bytes[position + 1] == UInt8(ascii: "u")
            else { throw JSONError(.malformed, "half of a surrogate pair stands alone", offset: start) }
            position &+= 2
            guard try scanHexadecimal() & 0xFC00 == 0xDC00 else {
                throw JSONError(.malformed, "half of a surrogate pair stands alone", offset: start)
            }
        default: throw JSONError(.malformed, "there is no such escape", offset: start)
        }
    }

    private mutating func scanHexadecimal() throws(JSONError) -> UInt16 {
        var unit: UInt16 = 0
        for _ in 0..<4 {
            guard position < bytes.count, let digit = hexadecimalDigit(bytes[position]) else {
                throw unexpected("a hexadecimal digit")
            }
            unit = unit << 4 | UInt16(digit)
            position &+= 1
        }
        return unit
    }

    /// One character of two to four bytes: The Unicode Standard, table 3-7 (no overlong forms, no surrogates).
    private mutating func scanMultibyte(_ lead: UInt8) throws(JSONError) {
        let second: ClosedRange<UInt8>
        let count: Int
        switch lead {
        case 0xC2...0xDF: (second, count) = (0x80...0xBF, 2)
        case 0xE0: (second, count) = (0xA0...0xBF, 3)
        case 0xE1...0xEC, 0xEE...0xEF: (second, count) = (0x80...0xBF, 3)
        case 0xED: (second, count) = (0x80...0x9F, 3)
        case 0xF0: (second, count) = (0x90...0xBF, 4)
        case 0xF1...0xF3: (second, count) = (0x80...0xBF, 4)
        case 0xF4: (second, count) = (0x80...0x8F, 4)
        default: throw notUTF8()
        }
        guard position + count <= bytes.count, second.contains(bytes[position + 1]) else { throw notUTF8() }
        for offset in 2..<max(count, 2) where bytes[position + offset] & 0xC0 != 0x80 { throw notUTF8() }
        position &+= count
    }

    private func notUTF8() -> JSONError { JSONError(.malformed, "a string is not UTF-8", offset: position) }
}

/// The value of a hexadecimal digit in either case.
func hexadecimalDigit(_ byte: UInt8) -> UInt8? {
    switch byte {
    case ASCII.zero...ASCII.nine: byte - ASCII.zero
    case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
    default: nil
    }
}

extension Scanner {
    /// Larger objects are sorted instead of compared pair by pair.
    private static let pairwiseMax = 16

    /// Keys with the same text share a bit, so `checkKeys` can skip an object whose keys share none.
    /// Mutating, as the compiler would otherwise copy the scanner.
    @inline(__always)
    private mutating func bitsOfLastKey() -> UInt64 {
        let key = tokens[tokens.count - 1]
        guard key.kind == .string else { return .max }
        let first = Int(key.offset)
        let length = Int(key.length)
        // For an empty key, both bytes are its closing quote.
        return 1 &<< UInt64(truncatingIfNeeded: Int(bytes[first]) &+ 3 &* Int(bytes[first + length / 2]) &+ 7 &* length)
    }

    /// Throws if two of an object's keys are the same text (code point by code point, however escaped).
    ///
    /// RFC 8259 §4 leaves open what a repeated key means, and readers differ: the first, the last, an error.
    func checkKeys(of object: Int, count: Int) throws(JSONError) {
        var keys: [Int] = []
        keys.reserveCapacity(count)
        var key = object + 1
        var isIncreasing = true
        while key < tokens.count {
            // Keys that we wrote are mostly in order: then one pass is enough.
            if isIncreasing, let last = keys.last { isIncreasing = precedes(last, key) }
            keys.append(key)
            key = Int(tokens[key + 1].next)
        }
        if isIncreasing { return }
        if count <= Self.pairwiseMax {
            for later in 1..<count {
                for earlier in 0..<later where isSame(keys[earlier], keys[later]) { throw duplicate(keys[later]) }
            }
        } else {
            var seen = Set<[UInt8]>(minimumCapacity: count)
            for key in keys where !seen.insert(text(of: key)).inserted { throw duplicate(key) }
        }
    }

    private func text(of key: Int) -> [UInt8] {
        let token = tokens[key]
        return token.kind == .escapedString ? unescaped(bytes, token.range) : Array(bytes[token.range])
    }

    private func precedes(_ left: Int, _ right: Int) -> Bool {
        let (left, right) = (tokens[left], tokens[right])
        guard left.kind == .string, right.kind == .string else { return false }
        return bytes[left.range].lexicographicallyPrecedes(bytes[right.range])
    }

    private func isSame(_ left: Int, _ right: Int) -> Bool {
        if tokens[left].kind == .escapedString || tokens[right].kind == .escapedString {
            return text(of: left) == text(of: right)
        }
        guard tokens[left].length == tokens[right].length else { return false }
        return bytes[tokens[left].range].elementsEqual(bytes[tokens[right].range])
    }

    private func duplicate(_ key: Int) -> JSONError {
        let shown = PathKey.shown(String(decoding: text(of: key), as: UTF8.self))
        return JSONError(
            .duplicateKey, "the key `\(shown)` stands twice in one object", offset: Int(tokens[key].offset) - 1)
    }
}

/// The text of a checked string that has escapes.
func unescaped(_ bytes: [UInt8], _ range: Range<Int>) -> [UInt8] {
    var text: [UInt8] = []
    text.reserveCapacity(range.count)
    var position = range.lowerBound
    while position < range.upperBound {
        let byte = bytes[position]
        position += 1
        guard byte == ASCII.backslash else {
            text.append(byte)
            continue
        }
        let escape = bytes[position]
        position += 1
        switch escape {
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "f"): text.append(0x0C)
        case UInt8(ascii: "n"): text.append(ASCII.newline)
        case UInt8(ascii: "r"): text.append(ASCII.carriageReturn)
        case UInt8(ascii: "t"): text.append(ASCII.tab)
        case UInt8(ascii: "u"):
            var scalar = codeUnit(bytes, at: &position)
            if scalar & 0xF800 == 0xD800 {
                position += 2
                scalar = 0x10000 + (scalar & 0x3FF) << 10 + codeUnit(bytes, at: &position) & 0x3FF
            }
            // The scanner has refused unpaired surrogates.
            if let scalar = Unicode.Scalar(scalar) { text += scalar.utf8 }
        default: text.append(escape)
        }
    }
    return text
}

private func codeUnit(_ bytes: [UInt8], at position: inout Int) -> UInt32 {
    var unit: UInt32 = 0
    for _ in 0..<4 {
        unit = unit << 4 | UInt32(hexadecimalDigit(bytes[position]) ?? 0)
        position += 1
    }
    return unit
}

/// One value, or one member's key, in the flat index of a document.
///
/// An array's or object's tokens follow it up to `next`; in an object, keys and values alternate. So a subtree can be
/// skipped in one step, and no value is built before its type is known.
struct Token {
    enum Kind: UInt8 {
        case null, isFalse, isTrue
        /// Digits only, perhaps after a minus: may be too long for any integer type.
        case integer
        /// A number with a fraction or an exponent.
        case fraction
        /// Without escapes: the bytes are the text.
        case string
        /// A string with at least one backslash.
        case escapedString
        case array, object
    }

    var kind: Kind
    /// For a key: its member has been read. For an array or object: it was read as a whole.
    var isRead = false
    /// The first byte; for a string, the one after the quote.
    var offset: UInt32
    /// Bytes; of a string, without the quotes.
    var length: UInt32 = 0
    /// The index of the first token after this value and all within it.
    var next: UInt32 = 0
    /// For an array, the number of elements. For an object, the key token at which the next look-up starts, as members
    /// are mostly read in order.
    var extra: UInt32 = 0

    var range: Range<Int> { Int(offset)..<Int(offset) + Int(length) }

    /// The name in messages.
    var name: String {
        switch kind {
        case .null: "null"
        case .isFalse: "false"
        case .isTrue: "true"
        case .integer: "an integer"
        case .fraction: "a number with a fraction or an exponent"
        case .string, .escapedString: "a string"
        case .array: "an array"
        case .object: "an object"
        }
    }
}

/// The bytes of JSON's grammar.
enum ASCII {
    static let tab: UInt8 = 0x09
    static let newline: UInt8 = 0x0A
    static let carriageReturn: UInt8 = 0x0D
    static let space: UInt8 = 0x20
    static let quote: UInt8 = 0x22
    static let plus: UInt8 = 0x2B
    static let comma: UInt8 = 0x2C
    static let minus: UInt8 = 0x2D
    static let dot: UInt8 = 0x2E
    static let slash: UInt8 = 0x2F
    static let zero: UInt8 = 0x30
    static let nine: UInt8 = 0x39
    static let colon: UInt8 = 0x3A
    static let upperE: UInt8 = 0x45
    static let openBracket: UInt8 = 0x5B
    static let backslash: UInt8 = 0x5C
    static let closeBracket: UInt8 = 0x5D
    static let lowerE: UInt8 = 0x65
    static let openBrace: UInt8 = 0x7B
    static let closeBrace: UInt8 = 0x7D
}
