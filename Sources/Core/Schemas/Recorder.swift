internal import HoldfastJSON

/// A decoder without input: it answers every request with a neutral value and records the request.
final class Recorder: Decoder {
    let derivation: Derivation
    private let text: String
    /// The case to report to an enum.
    private let chosenCase: Int
    private(set) var caseCount = 0
    private(set) var hasUsedText = false
    /// Something was requested for which there is no neutral value.
    private(set) var hasFailed = false
    private var members: [(key: String, schema: JSONValue, isRequired: Bool)] = []
    private var whole: JSONValue?
    private var nested: [(key: String, recorder: Recorder)] = []
    /// All cases of the `CodingKeys` that were used.
    private var declaredKeys: [String] = []
    private var singleValueCount = 0

    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    init(_ derivation: Derivation, text: String, chosenCase: Int = 0) {
        self.derivation = derivation
        self.text = text
        self.chosenCase = chosenCase
    }

    var schema: JSONValue { schema(nested: nested.map { ($0.key, $0.recorder.schema, true) }) }

    /// The keys of a type that has all its values in one object; empty for other types.
    var flatKeys: [String] { whole == nil && nested.isEmpty ? declaredKeys : [] }

    /// What is certain about the type for `Schema.forExpressions`, even if its decoder has failed.
    /// - Parameter written: the keys that the decoded value encodes; nil if they are unknown.
    func findings(isDecoded: Bool, written: [String]?) -> JSONValue {
        let isComplete = isDecoded && !hasFailed
        // A decoder that has tried several forms in vain has revealed none.
        guard isComplete || (whole == nil ? !declaredKeys.isEmpty : singleValueCount == 1) else { return [:] }
        if let whole { return whole }
        var inner: [(key: String, schema: JSONValue, isRequired: Bool)] = nested.map { key, recorder in
            // The associated values of an enum's case have synthesized keys.
            (key, recorder.findings(isDecoded: isComplete, written: caseCount > 0 ? [] : nil), true)
        }
        if !isComplete, caseCount == 0 {
            let reached = members.map(\.key) + nested.map(\.key)
            inner += declaredKeys.filter { !reached.contains($0) }.map { ($0, Derivation.unknown, false) }
        }
        var found = schema(nested: inner).object ?? [:]
        if isComplete, !declaredKeys.isEmpty, written?.allSatisfy(declaredKeys.contains) == true {
            found["$names"] = .array(declaredKeys.map(JSONValue.string))
        }
        return .object(found)
    }

    private func schema(nested: [(key: String, schema: JSONValue, isRequired: Bool)]) -> JSONValue {
        if let whole { return whole }
        var properties = JSONObject()
        var required: [JSONValue] = []
        for member in members + nested {
            properties[member.key] = member.schema
            if member.isRequired, !required.contains(.string(member.key)) { required.append(.string(member.key)) }
        }
        var schema: JSONObject = ["type": "object", "properties": .object(properties)]
        if !required.isEmpty { schema["required"] = .array(required) }
        // An enum's object has the one member that names its case.
        if caseCount > 0 { schema["additionalProperties"] = false }
        return .object(schema)
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        declaredKeys += EnumCases.all(of: type).map(\.stringValue).filter { !declaredKeys.contains($0) }
        return KeyedDecodingContainer(KeyedRecorder<Key>(recorder: self))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard derivation.isForExamples || derivation.standIns != nil else { throw failure() }
        return UnkeyedRecorder(recorder: self)
    }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { self }

    // MARK: Requests

    func answer<Value: Decodable>(_ type: Value.Type, at key: String, isRequired: Bool = true) throws -> Value {
        try value(of: type) { members.append((key, $0, isRequired)) }
    }

    func nextElement<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try value(of: type) { schema in
            let earlier = whole?["prefixItems"]?.array ?? []
            whole = ["type": "array", "prefixItems": .array(earlier + [schema])]
        }
    }

    func note<Value: Decodable>(_ type: Value.Type, at key: String) {
        members.append((key, Optional<Value>.schema(in: derivation), false))
    }

    private func value<Value: Decodable>(of type: Value.Type, recording record: (JSONValue) -> Void) throws -> Value {
        if let text = text as? Value, type == String.self {
            hasUsedText = true
            var schema: JSONObject = ["type": "string"]
            if derivation.isForExamples { schema["examples"] = .array([.string(self.text)]) }
            record(.object(schema))
            return text
        }
        do {
            let (value, schema) = try derivation.value(of: type)
            record(schema)
            return value
        } catch {
            hasFailed = true
            if let schema = (error as? NotDerived)?.schema { record(schema) }
            throw error
        }
    }

    func failure() -> any Error {
        hasFailed = true
        return NotDerived()
    }

    /// The keys of an enum that looks for its case. Nothing is known about a type that iterates over all keys.
    func keys<Key: CodingKey>(_ type: Key.Type) -> [Key] {
        let keys = EnumCases.all(of: type)
        guard keys.indices.contains(chosenCase) else {
            hasFailed = true
            return []
        }
        caseCount = keys.count
        return [keys[chosenCase]]
    }

    func inside(_ key: String) -> Recorder {
        let recorder = Recorder(derivation, text: text)
        nested.append((key, recorder))
        return recorder
    }
}

extension Recorder: SingleValueDecodingContainer {
    func decodeNil() -> Bool { false }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        singleValueCount += 1
        // Text that the type checks, or a number, keeps its schema.
        return try value(of: type) { whole = $0 }
    }
}

private struct KeyedRecorder<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let recorder: Recorder

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { recorder.keys(Key.self) }

    func contains(_ key: Key) -> Bool { true }
    func decodeNil(forKey key: Key) throws -> Bool {
        guard recorder.derivation.standIns != nil else { throw recorder.failure() }
        return false
    }
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try recorder.answer(type, at: key.stringValue)
    }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? { absent(type, key) }

    private func absent<Value: Decodable>(_ type: Value.Type, _ key: Key) -> Value? {
        recorder.note(type, at: key.stringValue)
        return nil
    }

    // The default implementation would call `contains` and `decodeNil`, which look like requests for a required member.
    func decodeIfPresent(_ type: Bool.Type, forKey key: Key) throws -> Bool? { absent(type, key) }
    func decodeIfPresent(_ type: String.Type, forKey key: Key) throws -> String? { absent(type, key) }
    func decodeIfPresent(_ type: Double.Type, forKey key: Key) throws -> Double? { absent(type, key) }
    func decodeIfPresent(_ type: Float.Type, forKey key: Key) throws -> Float? { absent(type, key) }
    func decodeIfPresent(_ type: Int.Type, forKey key: Key) throws -> Int? { absent(type, key) }
    func decodeIfPresent(_ type: Int8.Type, forKey key: Key) throws -> Int8? { absent(type, key) }
    func decodeIfPresent(_ type: Int16.Type, forKey key: Key) throws -> Int16? { absent(type, key) }
    func decodeIfPresent(_ type: Int32.Type, forKey key: Key) throws -> Int32? { absent(type, key) }
    func decodeIfPresent(_ type: Int64.Type, forKey key: Key) throws -> Int64? { absent(type, key) }
    func decodeIfPresent(_ type: UInt.Type, forKey key: Key) throws -> UInt? { absent(type, key) }
    func decodeIfPresent(_ type: UInt8.Type, forKey key: Key) throws -> UInt8? { absent(type, key) }
    func decodeIfPresent(_ type: UInt16.Type, forKey key: Key) throws -> UInt16? { absent(type, key) }
    func decodeIfPresent(_ type: UInt32.Type, forKey key: Key) throws -> UInt32? { absent(type, key) }
    func decodeIfPresent(_ type: UInt64.Type, forKey key: Key) throws -> UInt64? { absent(type, key) }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Nested>
    {
        try recorder.inside(key.stringValue).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw recorder.failure() }
    func superDecoder() throws -> any Decoder { throw recorder.failure() }
    func superDecoder(forKey key: Key) throws -> any Decoder { throw recorder.failure() }
}

/// Records an array of a fixed length. Nothing is known about a type that asks for the length.
private struct UnkeyedRecorder: UnkeyedDecodingContainer {
    let recorder: Recorder
    var currentIndex = 0

    var codingPath: [any CodingKey] { [] }
    var isAtEnd: Bool { count == currentIndex }
    var count: Int? {
        _ = recorder.failure()
        return currentIndex
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        currentIndex += 1
        return try recorder.nextElement(type)
    }

    func decodeNil() throws -> Bool { throw recorder.failure() }
    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws -> KeyedDecodingContainer<Nested> {
        throw recorder.failure()
    }
    func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer { throw recorder.failure() }
    func superDecoder() throws -> any Decoder { throw recorder.failure() }
}

/// The cases of an enum without associated values, in source order. Synthesized `CodingKeys` are such enums, and only
/// they have the names that an enum's cases have in JSON.
///
/// Swift lists cases only for `CaseIterable` types. Their number is in the type's metadata, whose layout is part of
/// Swift's ABI (https://github.com/swiftlang/swift/blob/main/docs/ABI/TypeMetadata.rst), and a value is its case's
/// number. For any other layout there are no cases here.
enum EnumCases {
    private static let enumKind = 0x201
    /// Of an enum's type descriptor: five relative pointers and words come first, then the number of cases with values,
    /// then that of those without.
    private static let (payloadCasesOffset, emptyCasesOffset) = (20, 24)

    static func all<Value>(of type: Value.Type) -> [Value] {
        // One byte, or none for a single case.
        guard MemoryLayout<Value>.size <= 1, MemoryLayout<Int>.size == 8 else { return [] }
        // A type without generic parameters is a pointer to its metadata.
        let metadata = unsafeBitCast(type as Any.Type, to: UnsafeRawPointer.self)
        guard metadata.load(as: Int.self) == enumKind else { return [] }
        let descriptor = metadata.load(fromByteOffset: 8, as: UnsafeRawPointer.self)
        let payloadCases = descriptor.load(fromByteOffset: payloadCasesOffset, as: UInt32.self) & 0xFF_FFFF
        let count = Int(descriptor.load(fromByteOffset: emptyCasesOffset, as: UInt32.self))
        guard payloadCases == 0, (1...256).contains(count), count == 1 || MemoryLayout<Value>.size == 1 else {
            return []
        }
        return (0..<count).map { number in
            withUnsafeTemporaryAllocation(byteCount: 1, alignment: 1) { buffer in
                buffer[0] = UInt8(truncatingIfNeeded: number)
                // A buffer of one byte has an address.
                return UnsafeRawPointer(buffer.baseAddress!).load(as: Value.self)
            }
        }
    }
}

/// A type whose schema is known without decoding one.
protocol PlainSchema {
    static func schema(in derivation: Derivation) -> JSONValue
    static var neutral: Self { get }
}

extension Bool: PlainSchema {
    static func schema(in derivation: Derivation) -> JSONValue {
        derivation.isForExamples ? ["type": "boolean", "examples": [false]] : ["type": "boolean"]
    }
    static var neutral: Bool { false }
}

extension String: PlainSchema {
    static func schema(in derivation: Derivation) -> JSONValue { ["type": "string"] }
    static var neutral: String { "" }
}

extension PlainSchema where Self: BinaryFloatingPoint {
    static func schema(in derivation: Derivation) -> JSONValue { ["type": "number"] }
    static var neutral: Self { 0 }
}

extension Double: PlainSchema {}
extension Float: PlainSchema {}

extension PlainSchema where Self: FixedWidthInteger {
    static func schema(in derivation: Derivation) -> JSONValue {
        var schema: JSONObject = ["type": "integer"]
        if let least = Int64(exactly: Self.min) { schema["minimum"] = .integer(least) }
        if let most = Int64(exactly: Self.max) { schema["maximum"] = .integer(most) }
        return .object(schema)
    }
    // Used where zero is refused.
    static var neutral: Self { 1 }
}

extension Int: PlainSchema {}
extension Int8: PlainSchema {}
extension Int16: PlainSchema {}
extension Int32: PlainSchema {}
extension Int64: PlainSchema {}
extension UInt: PlainSchema {}
extension UInt8: PlainSchema {}
extension UInt16: PlainSchema {}
extension UInt32: PlainSchema {}
extension UInt64: PlainSchema {}

extension Optional: PlainSchema where Wrapped: Decodable {
    static func schema(in derivation: Derivation) -> JSONValue {
        ["anyOf": [derivation.schema(of: Wrapped.self), ["type": "null"]]]
    }
    static var neutral: Wrapped? { nil }
}

extension Array: PlainSchema where Element: Decodable {
    static func schema(in derivation: Derivation) -> JSONValue {
        ["type": "array", "items": derivation.schema(of: Element.self)]
    }
    static var neutral: [Element] { [] }
}

extension Set: PlainSchema where Element: Decodable {
    static func schema(in derivation: Derivation) -> JSONValue {
        var schema: JSONObject = ["type": "array", "items": derivation.schema(of: Element.self)]
        if derivation.isForExpressions { schema["uniqueItems"] = true }
        return .object(schema)
    }
    static var neutral: Set<Element> { [] }
}

extension Dictionary: PlainSchema where Key: Decodable, Value: Decodable {
    /// Keys other than text are written in an array, each before its value, or as object members with
    /// `CodingKeyRepresentable`.
    static func schema(in derivation: Derivation) -> JSONValue {
        guard Key.self == String.self || Key.self == Int.self || derivation.describesAllDictionaries else {
            guard derivation.isDetailed else { return [:] }
            return [
                "type": .string(Key.self is any CodingKeyRepresentable.Type ? "object" : "array"),
                "keys": derivation.schema(of: Key.self), "values": derivation.schema(of: Value.self),
            ]
        }
        // A path with a key finds nothing in an array. Stored forms always say "object", and must not change.
        let isArray = derivation.isForExpressions && !(Key.self is any CodingKeyRepresentable.Type)
        return [
            "type": .string(isArray ? "array" : "object"), "additionalProperties": derivation.schema(of: Value.self),
        ]
    }
    static var neutral: [Key: Value] { [:] }
}
