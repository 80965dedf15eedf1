/// A decoder of one value of a document. Two words, so that it needs no allocation.
struct ValueDecoder: Decoder {
    let document: Document
    let index: Int

    var codingPath: [any CodingKey] { document.path(to: index) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(try ObjectReader<Key>(document, index))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { try ArrayReader(document, index) }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { self }
}

extension ValueDecoder: SingleValueDecodingContainer {
    func decodeNil() -> Bool { document.isNull(at: index) }
    func decode(_: Bool.Type) throws -> Bool { try document.bool(at: index) }
    func decode(_: String.Type) throws -> String { try document.string(at: index) }
    func decode(_: Double.Type) throws -> Double { try document.double(at: index) }
    func decode(_: Float.Type) throws -> Float { try document.float(at: index) }

    // One generic method satisfies the requirements for all integers, except those of 128 bits: their default
    // implementations, which throw, would be preferred to it.
    @inline(__always)
    func decode<Value: FixedWidthInteger & Decodable>(_ type: Value.Type) throws -> Value {
        try document.integer(type, at: index)
    }

    func decode(_ type: Int128.Type) throws -> Int128 { try document.integer(type, at: index) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try document.integer(type, at: index) }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try document.decode(type, at: index) }
}

/// Reads an object's members by key.
struct ObjectReader<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let document: Document
    let object: Int

    init(_ document: Document, _ index: Int) throws {
        guard document.tokens[index].kind == .object else {
            throw document.mismatch([String: Any].self, "an object", at: index)
        }
        self.document = document
        object = index
    }

    var codingPath: [any CodingKey] { document.path(to: object) }

    /// In the order of the text, without keys that are not a `Key`.
    var allKeys: [Key] {
        // An enumeration's case has one key, and in generic code appending costs more than a literal.
        guard case nil = document.dictionaries, document.hasOneMember(object) else { return collectKeys() }
        guard let key = Key(stringValue: document.text(at: object + 1)) else { return [] }
        return [key]
    }

    @inline(never)
    private func collectKeys() -> [Key] {
        if ObjectIdentifier(Key.self) == dictionaryKeyType {
            document.checkDictionaryKeys(of: object)
            document.dictionaries?.insert(object)
        }
        var keys: [Key] = []
        for index in document.children(of: object) {
            if let key = Key(stringValue: document.text(at: index)) { keys.append(key) }
        }
        return keys
    }

    func contains(_ key: Key) -> Bool { document.member(key.stringValue, of: object) != nil }

    private func value(_ key: Key) throws -> Int {
        guard let index = document.member(key.stringValue, of: object) else {
            throw document.missing(key, of: object)
        }
        return index
    }

    /// The member's value; nil if missing or null.
    private func present(_ key: Key) -> Int? {
        guard let index = document.member(key.stringValue, of: object), !document.isNull(at: index) else { return nil }
        return index
    }

    func decodeNil(forKey key: Key) throws -> Bool { document.isNull(at: try value(key)) }
    func decode(_: Bool.Type, forKey key: Key) throws -> Bool { try document.bool(at: value(key)) }
    func decode(_: String.Type, forKey key: Key) throws -> String { try document.string(at: value(key)) }
    func decode(_: Double.Type, forKey key: Key) throws -> Double { try document.double(at: value(key)) }
    func decode(_: Float.Type, forKey key: Key) throws -> Float { try document.float(at: value(key)) }
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try document.integer(type, at: value(key)) }
    func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 { try document.integer(type, at: value(key)) }

    @inline(__always)
    func decode<Value: FixedWidthInteger & Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try document.integer(type, at: value(key))
    }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try document.decode(type, at: value(key))
    }

    // The default implementations would look up each key three times.
    func decodeIfPresent(_: Bool.Type, forKey key: Key) throws -> Bool? { try present(key).map(document.bool) }
    func decodeIfPresent(_: String.Type, forKey key: Key) throws -> String? { try present(key).map(document.string) }
    func decodeIfPresent(_: Double.Type, forKey key: Key) throws -> Double? { try present(key).map(document.double) }
    func decodeIfPresent(_: Float.Type, forKey key: Key) throws -> Float? { try present(key).map(document.float) }
    func decodeIfPresent(_ type: Int.Type, forKey key: Key) throws -> Int? {
        try present(key).map { try document.integer(type, at: $0) }
    }
    func decodeIfPresent(_ type: Int64.Type, forKey key: Key) throws -> Int64? {
        try present(key).map { try document.integer(type, at: $0) }
    }
    func decodeIfPresent(_ type: UInt64.Type, forKey key: Key) throws -> UInt64? {
        try present(key).map { try document.integer(type, at: $0) }
    }
    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? {
        try present(key).map { try document.decode(type, at: $0) }
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy _: Nested.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> {
        KeyedDecodingContainer(try ObjectReader<Nested>(document, value(key)))
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try ArrayReader(document, value(key))
    }

    func superDecoder() throws -> any Decoder {
        guard let index = document.member(PathKey.superclass.stringValue, of: object) else {
            throw document.missing(PathKey.superclass, of: object)
        }
        return ValueDecoder(document: document, index: index)
    }

    func superDecoder(forKey key: Key) throws -> any Decoder { ValueDecoder(document: document, index: try value(key)) }
}

/// Reads an array's elements one after another.
struct ArrayReader: UnkeyedDecodingContainer {
    let document: Document
    let array: Int
    private var next: Int
    private(set) var currentIndex = 0

    init(_ document: Document, _ index: Int) throws {
        guard document.tokens[index].kind == .array else {
            throw document.mismatch([Any].self, "an array", at: index)
        }
        self.document = document
        array = index
        next = index + 1
    }

    var codingPath: [any CodingKey] { document.path(to: array) }
    var count: Int? { Int(document.tokens[array].extra) }
    var isAtEnd: Bool { next >= Int(document.tokens[array].next) }

    private func element(_ type: any Any.Type) throws -> Int {
        if isAtEnd { throw document.missing(type, element: currentIndex, of: array) }
        return next
    }

    private mutating func advance() {
        next = Int(document.tokens[next].next)
        currentIndex += 1
    }

    /// Reads the next element. A failure leaves it in place, so that the type can try another way.
    @inline(__always)
    private mutating func read<Value>(_ type: Value.Type, by body: (Document, Int) throws -> Value) throws -> Value {
        let value = try body(document, element(type))
        advance()
        return value
    }

    mutating func decodeNil() throws -> Bool {
        guard document.isNull(at: try element(Never.self)) else { return false }
        advance()
        return true
    }

    mutating func decode(_ type: Bool.Type) throws -> Bool { try read(type) { try $0.bool(at: $1) } }
    mutating func decode(_ type: String.Type) throws -> String { try read(type) { try $0.string(at: $1) } }
    mutating func decode(_ type: Double.Type) throws -> Double { try read(type) { try $0.double(at: $1) } }
    mutating func decode(_ type: Float.Type) throws -> Float { try read(type) { try $0.float(at: $1) } }
    mutating func decode(_ type: Int128.Type) throws -> Int128 { try read(type) { try $0.integer(type, at: $1) } }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try read(type) { try $0.integer(type, at: $1) } }

    @inline(__always)
    mutating func decode<Value: FixedWidthInteger & Decodable>(_ type: Value.Type) throws -> Value {
        try read(type) { try $0.integer(type, at: $1) }
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try read(type) { try $0.decode(type, at: $1) }
    }

    mutating func nestedContainer<Key: CodingKey>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        try read(KeyedDecodingContainer<Key>.self) { KeyedDecodingContainer(try ObjectReader<Key>($0, $1)) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try read((any UnkeyedDecodingContainer).self) { try ArrayReader($0, $1) }
    }

    mutating func superDecoder() throws -> any Decoder {
        try read((any Decoder).self) { ValueDecoder(document: $0, index: $1) }
    }
}
