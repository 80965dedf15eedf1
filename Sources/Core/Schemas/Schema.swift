public import HoldfastEntities
public import HoldfastJSON

/// JSON Schemas (draft 2020-12) of an entity's commands and queries, derived from the Swift types.
public struct EntitySchema: Sendable {
    /// A command or a query.
    public struct Message: Sendable {
        /// The stable name.
        public var name: String
        /// The payload.
        public var body: JSONValue
        /// The reply.
        public var reply: JSONValue
        /// The refusal; nil if there is none.
        public var refusal: JSONValue?
    }

    public var state: JSONValue
    /// As in the journal: an object with one member, named after the event.
    public var event: JSONValue
    public var commands: [Message]
    public var queries: [Message]

    /// - Complexity: decodes a sample of every type, once for each case of an enum.
    public init<E: Entity>(_: E.Type) {
        state = Schema.of(E.self)
        event = Schema.of(E.Event.self)
        commands = []
        queries = []
        for listed in E.commands.offered { commands.append(Self.command(listed.type, of: E.self, named: listed.name)) }
        for listed in E.queries.listed { queries.append(Self.query(listed.type, of: E.self, named: listed.name)) }
    }

    /// Events by name, with their data; empty if unknown. Nodes show events of earlier versions in these forms too.
    public var eventCases: [(name: String, data: JSONValue)] {
        guard event["oneOf"] != nil || event["additionalProperties"] != nil else { return [] }
        return (event["oneOf"]?.array ?? [event]).compactMap { $0["properties"]?.object?.members.first }.map {
            ($0.key, $0.value)
        }
    }

    /// The data of events.
    public var eventData: JSONValue {
        let cases = eventCases
        return cases.isEmpty ? [:] : ["anyOf": .array(cases.map(\.data))]
    }

    private static func command<E: Entity, C: Command<E>>(_: C.Type, of _: E.Type, named name: String) -> Message {
        var message = Message(name: name, body: Schema.of(C.self), reply: Schema.of(C.Reply.self))
        // In a conditional expression, `nil` would become JSON's null.
        if C.Refusal.self != Never.self { message.refusal = Schema.of(C.Refusal.self) }
        return message
    }

    private static func query<E: Entity, Q: Query<E>>(_: Q.Type, of _: E.Type, named name: String) -> Message {
        Message(name: name, body: Schema.of(Q.self), reply: Schema.of(Q.Reply.self))
    }
}

/// The JSON Schema of a type, derived from what its `init(from:)` requests.
///
/// A sample is decoded: each request is answered with a neutral value and recorded. If a type refuses these values, for
/// example because it checks a text, its schema is `{}`, which allows everything. A type that accepts several forms is
/// described by the first that it tries.
public enum Schema {
    /// The schema; `{}` if it cannot be derived.
    public static func of<Value: Decodable>(_ type: Value.Type) -> JSONValue { Derivation().schema(of: type) }

    /// Like `of`, but a dictionary with other keys than strings and integers has `keys` and `values` instead of `{}`.
    /// An enum with integer raw values has them by name under `caseNames`. These are not JSON Schema keywords.
    package static func detailed<Value: Decodable>(_ type: Value.Type) -> JSONValue {
        var derivation = Derivation()
        derivation.isDetailed = true
        return derivation.schema(of: type)
    }

    /// Like `detailed`, but for making up values. It also describes arrays of a fixed length, as which `Duration` and
    /// ranges are encoded, and has values that the type has accepted under `examples`.
    ///
    /// Unlike the other schemas, it is never stored or compared, so it may change between releases.
    package static func forExamples<Value: Decodable>(_ type: Value.Type) -> JSONValue {
        var derivation = Derivation()
        derivation.isDetailed = true
        derivation.isForExamples = true
        return derivation.schema(of: type)
    }

    /// The keyword for the names of an enum's cases in a detailed schema.
    package static let caseNames = "$cases"

    /// Sample values: one for each case of an enum; empty if the schema cannot be derived.
    public static func examples<Value: Decodable>(of type: Value.Type) -> [Value] {
        (try? Derivation().derive(type))?.values ?? []
    }
}

/// Types being derived, so that a recursive type ends.
struct Derivation {
    private var types: [ObjectIdentifier] = []
    /// Describes a dictionary's values whatever its keys are, though its JSON may then be an array.
    let describesAllDictionaries: Bool
    /// See `Schema.detailed`.
    var isDetailed = false
    /// See `Schema.forExamples`.
    var isForExamples = false
    /// See `Schema.forExpressions`.
    var isForExpressions = false
    /// If set, a struct's schema lists the other properties that its coding omits.
    var unstoredProperties: [String]?
    /// If set, types are described as far as possible; see `describe`.
    var standIns: StandIns?

    init(describesAllDictionaries: Bool = false) { self.describesAllDictionaries = describesAllDictionaries }

    private static let depthMax = 16
    /// Texts to try until the type accepts one: any text, a UUID, a time, an address.
    static let texts = [
        "", "a", "00000000-0000-0000-0000-000000000000", "2026-01-01T00:00:00Z", "http://localhost/",
    ]
    static let uuid: JSONValue = ["type": "string", "format": "uuid"]

    /// `Core` cannot import the type.
    static func isUUID(_ type: Any.Type) -> Bool {
        ["Foundation.UUID", "FoundationEssentials.UUID"].contains(String(reflecting: type))
    }

    /// The derivation of a type's parts; nil if the type contains itself, or is nested too deeply.
    func entering(_ type: Any.Type) -> Derivation? {
        guard types.count < Self.depthMax, !types.contains(ObjectIdentifier(type)) else { return nil }
        var inner = self
        inner.types.append(ObjectIdentifier(type))
        return inner
    }

    func schema<Value: Decodable>(of type: Value.Type) -> JSONValue {
        if let text = type as? any TextValue.Type { return text.schema }
        if let direct = type as? any PlainSchema.Type { return direct.schema(in: self) }
        if standIns != nil { return describe(type).schema }
        return (try? derive(type))?.schema ?? [:]
    }

    func value<Value: Decodable>(of type: Value.Type) throws -> (value: Value, schema: JSONValue) {
        if let text = type as? any TextValue.Type, let value = text.example as? Value { return (value, text.schema) }
        if let direct = type as? any PlainSchema.Type, let value = direct.neutral as? Value {
            return (value, direct.schema(in: self))
        }
        if standIns != nil {
            let (value, schema) = describe(type)
            guard let value else { throw NotDerived(schema: schema) }
            return (value, schema)
        }
        let (values, schema) = try derive(type)
        return (values[0], schema)
    }

    /// - Returns: at least one value.
    func derive<Value: Decodable>(_ type: Value.Type) throws -> (values: [Value], schema: JSONValue) {
        guard let inner = entering(type) else { throw NotDerived() }
        if let found = rawCases(type) { return found }
        // The further string is for `TimeZone`.
        for text in isForExamples ? Self.texts + ["GMT"] : Self.texts {
            let recorder = Recorder(inner, text: text)
            guard let value = try? type.init(from: recorder), !recorder.hasFailed else {
                if recorder.hasUsedText { continue }
                break
            }
            if isForExpressions, Self.isUUID(type) { return ([value], Self.uuid) }
            guard recorder.caseCount > 0 else {
                let omitted = omittedProperties(of: value, keys: recorder.flatKeys)
                guard !omitted.isEmpty, var schema = recorder.schema.object else { return ([value], recorder.schema) }
                schema[Self.omitted] = .array(omitted.map(JSONValue.string))
                return ([value], .object(schema))
            }
            // One case after the other: each has its own members.
            var values = [value]
            var cases = [recorder.schema]
            for number in 1..<max(recorder.caseCount, 1) {
                let recorder = Recorder(inner, text: text, chosenCase: number)
                guard let value = try? type.init(from: recorder), !recorder.hasFailed else { return (values, [:]) }
                values.append(value)
                cases.append(recorder.schema)
            }
            return (values, cases.count == 1 ? cases[0] : ["oneOf": .array(cases)])
        }
        throw NotDerived()
    }

    /// One of an enum's raw values.
    func rawCases<Value: Decodable>(_ type: Value.Type) -> (values: [Value], schema: JSONValue)? {
        guard let raw = type as? any RawRepresentable.Type else { return nil }
        func values<Raw: RawRepresentable>(_: Raw.Type) -> [JSONValue] {
            EnumCases.all(of: Raw.self).compactMap { value in
                switch value.rawValue {
                case let text as String: .string(text)
                case let number as any BinaryInteger: Int64(exactly: number).map { .integer($0) }
                default: nil
                }
            }
        }
        let listed = values(raw)
        let cases = EnumCases.all(of: type)
        guard !cases.isEmpty, listed.count == cases.count else { return nil }
        var schema: JSONObject = ["enum": .array(listed)]
        if isDetailed, listed[0].string == nil {
            var names = JSONObject()
            for (value, number) in zip(cases, listed) { names[String(describing: value)] = number }
            schema[Schema.caseNames] = .object(names)
        }
        return (cases, .object(schema))
    }
}

extension TextValue {
    fileprivate static var schema: JSONValue {
        var schema: JSONObject = ["type": "string"]
        if let schemaFormat { schema["format"] = .string(schemaFormat) }
        return .object(schema)
    }
}

/// The type needs a value that cannot be made up.
struct NotDerived: Error {
    /// What is known about the type nevertheless. Only `Derivation.describe` finds that out.
    var schema: JSONValue?
}
