/// A checked document: its bytes and the flat index of its tokens. What decoders and containers point into.
final class Document {
    let bytes: [UInt8]
    // Unchecked for speed: a document belongs to one call of `JSON.decode`, and no method calls out while it changes a
    // token.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var tokens: [Token]
    /// Set where nothing can be thrown; `JSON.decode` throws it at the end.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var failure: JSONError?
    /// The innermost value whose `init(from:)` has thrown, for errors without a path.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var failedAt = 0
    /// Unless nil, collects the keys that are looked up in the outermost object.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var wantedKeys: [String]?
    /// Unless nil, collects the objects that are decoded as dictionaries.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var dictionaries: Set<Int>?
    /// Unless nil, collects for each object the keys that were looked up and not found.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var missingKeys: [Int: [String]]?

    /// - Throws: what `Scanner` finds wrong.
    init(_ bytes: [UInt8], depthMax: Int = JSON.documentDepthMax) throws(JSONError) {
        tokens = try Scanner.scan(bytes, depthMax: depthMax)
        self.bytes = bytes
    }

    /// Decodes the value at `index` with the type's own `init(from:)`, or by a shorter way for some types.
    func decode<Value: Decodable>(_: Value.Type, at index: Int) throws -> Value {
        if hasBuiltInCoding(Value.self) { return try decodeBuiltIn(at: index) }
        return try decodeByCodable(at: index)
    }

    /// Not inlined, as its optionals cost a look-up of metadata on entry.
    @inline(never)
    private func decodeBuiltIn<Value: Decodable>(at index: Int) throws -> Value {
        if ObjectIdentifier(Value.self) == byteArrayType, let value = try byteArray(at: index) as? Value {
            return value
        }
        return try textValue(Value.self, at: index) ?? decodeByCodable(at: index)
    }

    @inline(__always)
    private func decodeByCodable<Value: Decodable>(at index: Int) throws -> Value {
        do {
            return try Value(from: ValueDecoder(document: self, index: index))
        } catch {
            if failedAt <= index || failedAt >= Int(tokens[index].next) { failedAt = index }
            throw error
        }
    }

    /// The value token of the member `key` of the object at `object`; nil if it has none.
    func member(_ key: String, of object: Int) -> Int? {
        if wantedKeys != nil, object == 0 { noteWanted(key) }
        var key = key
        return key.withUTF8 { member($0, of: object) }
    }

    @inline(never)
    private func noteWanted(_ key: String) {
        if wantedKeys?.last != key { wantedKeys?.append(key) }
    }

    private func member(_ key: UnsafeBufferPointer<UInt8>, of object: Int) -> Int? {
        let start = object + 1
        let token = tokens[object]
        let end = Int(token.next)
        let hint = Int(token.extra)
        var index = hint
        while index < end {
            if isText(key, at: index) { return found(index, in: object) }
            index = Int(tokens[index + 1].next)
        }
        index = start
        while index < hint {
            if isText(key, at: index) { return found(index, in: object) }
            index = Int(tokens[index + 1].next)
        }
        if case .some = missingKeys { noteMissing(key, in: object) }
        return nil
    }

    @inline(never)
    private func noteMissing(_ key: UnsafeBufferPointer<UInt8>, in object: Int) {
        missingKeys?[object, default: []].append(String(decoding: key, as: UTF8.self))
    }

    @inline(__always)
    private func found(_ key: Int, in object: Int) -> Int {
        tokens[object].extra = tokens[key + 1].next
        markRead(key)
        return key + 1
    }

    /// Marks the value at `index`, or the member of the key there, as read.
    func markRead(_ index: Int) { tokens[index].isRead = true }

    /// Whether the string token at `index` is `text`, code point by code point.
    ///
    /// Not `==` of `String`, for which a precomposed and a decomposed letter are the same.
    @inline(__always)
    private func isText(_ text: UnsafeBufferPointer<UInt8>, at index: Int) -> Bool {
        let token = tokens[index]
        if token.kind == .escapedString { return isText(text, escapedIn: token.range) }
        return text.count == Int(token.length) && bytes.has(UnsafeRawBufferPointer(text), at: Int(token.offset))
    }

    @inline(never)
    private func isText(_ text: UnsafeBufferPointer<UInt8>, escapedIn range: Range<Int>) -> Bool {
        // An escape is two to six times as long as its character.
        range.count > text.count && range.count <= 6 * text.count && unescaped(bytes, range).elementsEqual(text)
    }

    /// The text of the string token at `index`.
    func text(at index: Int) -> String {
        let token = tokens[index]
        if token.kind == .escapedString { return String(decoding: unescaped(bytes, token.range), as: UTF8.self) }
        return String(unsafeUninitializedCapacity: Int(token.length)) { text in
            bytes.withUnsafeBufferPointer {
                text.initialize(fromContentsOf: UnsafeBufferPointer(rebasing: $0[token.range]))
            }
        }
    }

    /// The tokens of an array's elements, or of an object's keys. A key's value is the token after it.
    func children(of index: Int) -> Children {
        let token = tokens[index]
        return Children(document: self, index: index + 1, end: Int(token.next), toValue: token.kind == .object ? 1 : 0)
    }

    struct Children: Sequence, IteratorProtocol {
        fileprivate let document: Document
        fileprivate var index: Int
        fileprivate let end: Int
        fileprivate let toValue: Int

        mutating func next() -> Int? {
            guard index < end else { return nil }
            defer { index = Int(document.tokens[index + toValue].next) }
            return index
        }
    }

    /// The bytes of the whole value at `index`, with a string's quotes.
    func span(of index: Int) -> Range<Int> {
        let token = tokens[index]
        switch token.kind {
        case .string, .escapedString: return token.range.lowerBound - 1..<token.range.upperBound + 1
        default: return token.range
        }
    }
}

/// Cached, as the metadata of a generic type is looked up in a table.
let byteArrayType = ObjectIdentifier([UInt8].self)

/// Whether this module codes the type itself: bytes, and values with a text form.
func hasBuiltInCoding(_ type: any Any.Type) -> Bool {
    ObjectIdentifier(type) == byteArrayType || textValueTypes.contains(ObjectIdentifier(type))
}

extension [UInt8] {
    /// Whether `text` occurs at `start`. Compares four bytes at a time.
    @inline(__always)
    func has(_ text: UnsafeRawBufferPointer, at start: Int) -> Bool {
        guard start >= 0, text.count <= count &- start else { return false }
        return withUnsafeBytes { bytes in
            var offset = 0
            while offset &+ 4 <= text.count {
                let word = bytes.loadUnaligned(fromByteOffset: start &+ offset, as: UInt32.self)
                guard word == text.loadUnaligned(fromByteOffset: offset, as: UInt32.self) else { return false }
                offset &+= 4
            }
            while offset < text.count, bytes[start &+ offset] == text[offset] { offset &+= 1 }
            return offset == text.count
        }
    }
}

extension Document {
    func isNull(at index: Int) -> Bool { tokens[index].kind == .null }

    func hasOneMember(_ object: Int) -> Bool {
        object + 1 < Int(tokens[object].next) && tokens[object + 2].next == tokens[object].next
    }

    func bool(at index: Int) throws -> Bool {
        switch tokens[index].kind {
        case .isTrue: return true
        case .isFalse: return false
        default: throw mismatch(Bool.self, "true or false", at: index)
        }
    }

    func string(at index: Int) throws -> String {
        switch tokens[index].kind {
        case .string, .escapedString: return text(at: index)
        default: throw mismatch(String.self, "a string", at: index)
        }
    }

    /// Exact: digit by digit, never through a `Double`. `10.0` and `1e1` are ten (JSON Schema §6.3).
    func integer<Value: FixedWidthInteger>(_: Value.Type, at index: Int) throws -> Value {
        let token = tokens[index]
        guard token.kind == .integer else { return try integerFromFraction(Value.self, token, at: index) }
        if token.length <= 18 {
            var position = Int(token.offset)
            let end = position &+ Int(token.length)
            let isNegative = bytes[position] == ASCII.minus
            if isNegative { position &+= 1 }
            var magnitude: Int64 = 0
            while position < end {
                magnitude = magnitude &* 10 &+ Int64(bytes[position] &- ASCII.zero)
                position &+= 1
            }
            if let value = Value(exactly: isNegative ? 0 &- magnitude : magnitude) { return value }
        } else if let value = longInteger(Value.self, token) {
            return value
        }
        throw outOfRange(Value.self, at: index)
    }

    /// An integer that is written with a fraction or an exponent.
    private func integerFromFraction<Value: FixedWidthInteger>(_: Value.Type, _ token: Token, at index: Int) throws
        -> Value
    {
        guard token.kind == .fraction else { throw mismatch(Value.self, "an integer", at: index) }
        guard let number = Decimal(bytes[token.range]) else { throw outOfRange(Value.self, at: index) }
        guard number.isWhole else { throw mismatch(Value.self, "an integer", at: index) }
        guard let value = number.integer(Value.self) else { throw outOfRange(Value.self, at: index) }
        return value
    }

    /// An integer with so many digits that it may overflow.
    private func longInteger<Value: FixedWidthInteger>(_: Value.Type, _ token: Token) -> Value? {
        var digits = bytes[token.range]
        let isNegative = digits.first == ASCII.minus
        if isNegative { digits.removeFirst() }
        var value: Value = 0
        for byte in digits {
            let digit = Value(truncatingIfNeeded: byte &- ASCII.zero)
            let (product, isProductOver) = value.multipliedReportingOverflow(by: 10)
            let (sum, isSumOver) =
                isNegative ? product.subtractingReportingOverflow(digit) : product.addingReportingOverflow(digit)
            if isProductOver || isSumOver { return nil }
            value = sum
        }
        return value
    }

    func double(at index: Int) throws -> Double { try floatingPoint(at: index) }
    func float(at index: Int) throws -> Float { try floatingPoint(at: index) }

    /// Each type parses the text itself: through a `Double`, a `Float` would be rounded twice.
    private func floatingPoint<Value: FloatingPoint & LosslessStringConvertible>(at index: Int) throws -> Value {
        let token = tokens[index]
        guard token.kind == .integer || token.kind == .fraction else {
            throw mismatch(Value.self, "a number", at: index)
        }
        let text = bytes.withUnsafeBufferPointer { String(decoding: $0[token.range], as: UTF8.self) }
        guard let value = Value(text), value.isFinite else { throw outOfRange(Value.self, at: index) }
        return value
    }

    /// A fast path for an array of numbers from 0 to 255.
    func byteArray(at index: Int) throws -> [UInt8] {
        let token = tokens[index]
        guard token.kind == .array else { throw mismatch([UInt8].self, "an array of numbers", at: index) }
        var values: [UInt8] = []
        values.reserveCapacity(Int(token.extra))
        for element in index + 1..<index + 1 + Int(token.extra) {
            values.append(try integer(UInt8.self, at: element))
        }
        return values
    }

    /// Throws if there is a member that the decoded type did not read, as it would be lost silently.
    func requireAllRead() throws(JSONError) {
        guard let member = unread(in: 0) else { return }
        throw JSONError(
            .unknownMember, "is not known", path: PathKey.text(path(to: member)), offset: Int(tokens[member].offset))
    }

    /// The first such member's key. As deep as the document, which the scanner has bounded.
    private func unread(in index: Int) -> Int? {
        let token = tokens[index]
        guard !token.isRead, token.kind == .object || token.kind == .array else { return nil }
        var next = index + 1
        while next < Int(token.next) {
            if token.kind == .object {
                guard tokens[next].isRead else { return next }
                next += 1
            }
            if let member = unread(in: next) { return member }
            next = Int(tokens[next].next)
        }
        return nil
    }

    /// The steps from the root to the token at `index`, computed on demand.
    func path(to index: Int) -> [PathKey] {
        var path: [PathKey] = []
        var container = 0
        while container < index {
            var child = container + 1
            var element = 0
            let isObject = tokens[container].kind == .object
            while true {
                let value = isObject ? child + 1 : child
                // A key has the path of its value.
                if index < Int(tokens[value].next) {
                    path.append(isObject ? PathKey(stringValue: text(at: child)) : PathKey(intValue: element))
                    container = index == child ? index : value
                    break
                }
                child = Int(tokens[value].next)
                element += 1
            }
        }
        return path
    }

    /// The token at the end of `path`, or as far along it as the document goes.
    private func token(at path: [any CodingKey]) -> Int {
        var index = 0
        for key in path {
            switch tokens[index].kind {
            case .object:
                guard let value = member(key.stringValue, of: index) else { return index }
                index = value
            case .array:
                guard let wanted = key.intValue, (0..<Int(tokens[index].extra)).contains(wanted) else { return index }
                index += 1
                for _ in 0..<wanted { index = Int(tokens[index].next) }
            default: return index
            }
        }
        return index
    }

    func mismatch(_ type: any Any.Type, _ expected: String, at index: Int) -> DecodingError {
        let error = error(.typeMismatch, "expected \(expected), found \(tokens[index].name)", at: index)
        return isNull(at: index)
            ? .valueNotFound(type, context(error, index)) : .typeMismatch(type, context(error, index))
    }

    func invalid(_ reason: String, at index: Int) -> DecodingError {
        .dataCorrupted(context(error(.invalidValue, reason, at: index), index))
    }

    func outOfRange(_ type: any Any.Type, at index: Int) -> DecodingError {
        let number = PathKey.shown(String(decoding: bytes[tokens[index].range], as: UTF8.self))
        return .dataCorrupted(
            context(error(.outOfRange, "\(number) does not fit \(range(of: type))", at: index), index))
    }

    func missing(_ key: some CodingKey, of object: Int) -> DecodingError {
        let error = JSONError(
            .missing, "is missing", path: PathKey.text(path(to: object) + [PathKey(stringValue: key.stringValue)]),
            offset: Int(tokens[object].offset))
        return .keyNotFound(key, context(error, object))
    }

    /// Notes a failure if two of an object's keys, which are different texts, are the same `String`: as a `Dictionary`
    /// they would be one, and one of the values would be lost.
    func checkDictionaryKeys(of object: Int) {
        var seen: Set<String> = []
        for key in children(of: object) {
            let token = tokens[key]
            guard token.kind == .escapedString || bytes[token.range].contains(where: { $0 >= 0x80 }) else { continue }
            let text = text(at: key)
            if !seen.insert(text).inserted {
                let reason = "two keys of a dictionary are both `\(PathKey.shown(text))`, in different code points"
                failure = error(.duplicateKey, reason, at: key)
                return
            }
        }
    }

    func missing(_ type: any Any.Type, element: Int, of array: Int) -> DecodingError {
        let error = error(.missing, "has no element \(element)", at: array)
        return .valueNotFound(type, context(error, array))
    }

    private func range(of type: any Any.Type) -> String {
        func range<Value: FixedWidthInteger>(_ type: Value.Type) -> String { "\(Value.min)…\(Value.max)" }
        if let type = type as? any FixedWidthInteger.Type { return range(type) }
        return "a \(type)"
    }

    private func error(_ code: JSONError.Code, _ reason: String, at index: Int) -> JSONError {
        JSONError(code, reason, path: PathKey.text(path(to: index)), offset: span(of: index).lowerBound)
    }

    private func context(_ error: JSONError, _ index: Int) -> DecodingError.Context {
        DecodingError.Context(codingPath: path(to: index), debugDescription: error.reason, underlyingError: error)
    }

    /// Converts what `init(from:)` threw. Our own errors arrive wrapped in the standard library's, as types may catch
    /// those.
    func jsonError(for error: any Error) -> JSONError {
        let context: DecodingError.Context
        let code: JSONError.Code
        switch error {
        case let error as JSONError: return error
        case DecodingError.typeMismatch(let type, let inner):
            code = .typeMismatch
            context = inner
            // Synthesized code reports this if the case is unknown to this program, or if there are several.
            if inner.debugDescription.hasPrefix("Invalid number of keys") {
                let object = token(at: inner.codingPath)
                if tokens[object].kind == .object { return notOneCase(at: object, of: "\(type)") }
            }
        case DecodingError.valueNotFound(_, let inner): (code, context) = (.missing, inner)
        case DecodingError.keyNotFound(_, let inner): (code, context) = (.missing, inner)
        case DecodingError.dataCorrupted(let inner): (code, context) = (.invalidValue, inner)
        default:
            var known = self.error(.invalidValue, "\(error)", at: failedAt)
            known.cause = error
            return known
        }
        if let cause = context.underlyingError as? JSONError { return cause }
        let index = token(at: context.codingPath)
        return JSONError(
            code, context.debugDescription, path: PathKey.text(context.codingPath), offset: span(of: index).lowerBound,
            cause: error)
    }

    /// - Parameter type: of the enumeration, if it is known.
    func notOneCase(at object: Int, of type: String? = nil) -> JSONError {
        let keys = children(of: object).prefix(3).map { "`\(PathKey.shown(text(at: $0)))`" }
        let found = keys.isEmpty ? "none" : keys.joined(separator: ", ")
        return error(
            .invalidValue, "expected one key that names a case\(type.map { " of \($0)" } ?? ""), found \(found)",
            at: object)
    }
}
