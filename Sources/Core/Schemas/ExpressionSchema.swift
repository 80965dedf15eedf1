package import HoldfastEntities
package import HoldfastJSON

extension Schema {
    /// The schema by which expressions compare a state's fields. It is never stored, so it may change between releases.
    ///
    /// A type that cannot be described affects only its own field. A `UUID` has the format `uuid`, a set has
    /// `uniqueItems`, and there are four keywords beyond JSON Schema, for `ValueType`:
    /// - `$names`: all keys that an object can have, if they are certain.
    /// - `$comparable`: the type has its own `<`, which may differ from the order of its stored values.
    /// - `$order`: the cases of such an enum in ascending order, unless its stored values are known to sort like that.
    /// - `$unknown`: the field exists, but its decoder could not be reached.
    /// - Parameter isThorough: if false, only the decoders of a `KindForm` are run, with the same values. One type that
    ///   cannot be described then makes the whole schema `{}`.
    package static func forExpressions<E: Entity>(_: E.Type, isThorough: Bool = true) -> JSONValue {
        var derivation = Derivation(describesAllDictionaries: true)
        derivation.isForExpressions = true
        if isThorough { derivation.standIns = StandIns(in: E()) }
        return derivation.schema(of: E.self)
    }
}

/// A value of each type in the initial state. A decoder gets it where none can be made up, and so reaches its later fields.
struct StandIns {
    private var values: [ObjectIdentifier: Any] = [:]

    init(in state: Any) { add(state) }

    private mutating func add(_ value: Any) {
        guard values.updateValue(value, forKey: ObjectIdentifier(type(of: value))) == nil else { return }
        for child in Mirror(reflecting: value).children { add(child.value) }
    }

    func value<Value>(of type: Value.Type) -> Value? { values[ObjectIdentifier(type)].flatMap { $0 as? Value } }
}

extension Derivation {
    static let unknown: JSONValue = ["$unknown": true]

    /// All that a type's decoder reveals, even if it fails.
    func describe<Value: Decodable>(_ type: Value.Type) -> (value: Value?, schema: JSONValue) {
        let standIn = standIns?.value(of: type)
        guard let inner = entering(type) else { return (standIn, Self.unknown) }
        if let cases = rawCases(type)?.values {
            // A custom encoder may store something other than the raw values.
            let stored = cases.compactMap { Self.stored($0) }.filter { $0.string != nil || $0.integer != nil }
            var schema: JSONObject = stored.count == cases.count ? ["enum": .array(stored)] : [:]
            schema["$order"] = Self.ownOrder(of: type, samples: cases)
            return (cases[0], .object(schema))
        }
        let first = inner.decode(type, chosenCase: 0)
        if Self.isUUID(type) { return (first.value, Self.uuid) }
        let cases = [first] + (0..<first.recorder.caseCount).dropFirst().map { inner.decode(type, chosenCase: $0) }
        let schemas = cases.map { value, recorder in
            recorder.findings(isDecoded: value != nil, written: value.flatMap { Self.stored($0) }?.object?.keys)
        }
        var schema = schemas.count == 1 ? schemas[0].object ?? [:] : ["oneOf": .array(schemas)]
        if type == Moment.self {
            schema["$unit"] = "milliseconds"
        } else if type is any Comparable.Type {
            schema["$comparable"] = true
        }
        let samples = cases.compactMap { $0.value }
        if let order = Self.ownOrder(of: type, samples: first.recorder.caseCount > 0 ? samples : []) {
            schema["$order"] = order
        }
        return (samples.first ?? standIn, .object(schema))
    }

    /// The value of `$order`; nil for any type but a `Comparable` enum.
    /// - Parameter samples: one value for each case. They are used if there are associated values, whose order is unknown.
    private static func ownOrder<Value>(of type: Value.Type, samples: [Value]) -> JSONValue? {
        func order<Case: Comparable>(_: Case.Type) -> JSONValue? {
            let all = EnumCases.all(of: Case.self)
            let ascending = (all.isEmpty ? samples.compactMap { $0 as? Case } : all).sorted().compactMap { stored($0) }
            let names = ascending.map { $0.object?.keys.first.map(JSONValue.string) ?? $0 }
            let isStoredOrder = !all.isEmpty && zip(names, names.dropFirst()).allSatisfy { precedes($0, $1) }
            guard !isStoredOrder, !names.isEmpty else { return .none }
            return .array(names)
        }
        guard let comparable = type as? any Comparable.Type else { return .none }
        return order(comparable)
    }

    /// Whether SQLite sorts the first of two stored values before the second.
    private static func precedes(_ left: JSONValue, _ right: JSONValue) -> Bool {
        if let left = left.string, let right = right.string { return left.utf8.lexicographicallyPrecedes(right.utf8) }
        if let left = left.integer, let right = right.integer { return left < right }
        guard let left = Double(left.description), let right = Double(right.description) else { return false }
        return left < right
    }

    private func decode<Value: Decodable>(_ type: Value.Type, chosenCase: Int) -> (value: Value?, recorder: Recorder) {
        // The further strings are for `TimeZone` and `Calendar`.
        var texts = (Self.texts + ["GMT", "gregorian"])[...]
        while true {
            let recorder = Recorder(self, text: texts.removeFirst(), chosenCase: chosenCase)
            let value = try? type.init(from: recorder)
            if value != nil || recorder.hasFailed || !recorder.hasUsedText || texts.isEmpty { return (value, recorder) }
        }
    }

    private static func stored(_ value: Any) -> JSONValue? {
        guard let value = value as? any Encodable, let json = try? JSON.encode(value) else { return nil }
        return try? JSONValue.parse(json)
    }
}
