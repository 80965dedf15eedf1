/// One value of a checked document, for a type that reads itself (`DirectJSON`).
public struct JSONReader {
    private let document: Document
    private let index: Int

    init(_ document: Document, _ index: Int) {
        self.document = document
        self.index = index
    }

    /// A member of this object. Others are ignored.
    /// - Throws: if this is not an object, or has no such member.
    public func member(_ key: String) throws -> JSONReader {
        try requireObject()
        guard let value = document.member(key, of: index) else {
            throw document.missing(PathKey(stringValue: key), of: index)
        }
        return JSONReader(document, value)
    }

    /// A member of this object; nil if it is missing or null.
    /// - Throws: if this is not an object.
    public func optionalMember(_ key: String) throws -> JSONReader? {
        try requireObject()
        guard let value = document.member(key, of: index), !document.isNull(at: value) else { return nil }
        return JSONReader(document, value)
    }

    /// The key and the value of this object's only member, which is how an enumeration's case is encoded.
    /// - Throws: if this is not an object, or does not have exactly one member.
    public func onlyMember() throws -> (key: String, value: JSONReader) {
        try requireObject()
        let key = index + 1
        guard document.hasOneMember(index) else { throw document.notOneCase(at: index) }
        document.markRead(key)
        return (document.text(at: key), JSONReader(document, key + 1))
    }

    /// Calls `body` with each element of this array.
    /// - Throws: if this is not an array.
    package func forEachElement(_ body: (JSONReader) throws -> Void) throws {
        guard document.tokens[index].kind == .array else { throw document.mismatch([Any].self, "an array", at: index) }
        for element in document.children(of: index) { try body(JSONReader(document, element)) }
    }

    /// The value's JSON text.
    package func text() -> JSONText {
        document.markRead(index)
        let span = document.span(of: index)
        return JSONText(
            checked: document.bytes.withUnsafeBufferPointer { Array(UnsafeBufferPointer(rebasing: $0[span])) })
    }

    /// The bytes of `string()`.
    package func utf8() throws -> [UInt8] {
        let token = document.tokens[index]
        guard token.kind == .string else { return Array(try string().utf8) }
        return document.bytes.withUnsafeBufferPointer { Array(UnsafeBufferPointer(rebasing: $0[token.range])) }
    }

    /// The value, of any type.
    package func any() throws -> JSONValue {
        document.markRead(index)
        return try document.value(at: index)
    }

    /// A value of a type that has only `Codable`.
    public func value<Value: Decodable>(_: Value.Type = Value.self) throws -> Value {
        try document.decode(Value.self, at: index)
    }

    /// The error for an unknown case.
    public func unknownCase() -> JSONError { document.notOneCase(at: index) }

    // Exact, or an error if it is not an integer or does not fit. Not generic, as that would not be specialized in
    // other modules.
    public func int() throws -> Int { try document.integer(Int.self, at: index) }
    public func int64() throws -> Int64 { try document.integer(Int64.self, at: index) }
    public func uint64() throws -> UInt64 { try document.integer(UInt64.self, at: index) }
    public func string() throws -> String { try document.string(at: index) }
    public func double() throws -> Double { try document.double(at: index) }
    public func bool() throws -> Bool { try document.bool(at: index) }

    /// - Throws: if this is not an object.
    public func requireObject() throws {
        guard document.tokens[index].kind == .object else {
            throw document.mismatch([String: Any].self, "an object", at: index)
        }
    }
}

@available(*, unavailable) extension JSONReader: Sendable {}
