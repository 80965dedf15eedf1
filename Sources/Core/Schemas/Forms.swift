package import HoldfastEntities
internal import HoldfastJSON

extension KindForm {
    /// Derives a kind's form from the schemas of its state and events. Logs keep the result, so a change here makes every
    /// program differ from its own data.
    ///
    /// - Parameter runsDecoders: if false, the form has only the names of the state's properties.
    package init<E: Entity>(_: E.Type, runsDecoders: Bool = true) {
        var derivation = Derivation(describesAllDictionaries: true)
        derivation.isDetailed = true
        derivation.unstoredProperties = E.unstoredProperties
        var found = Members()
        let state = runsDecoders ? derivation.schema(of: E.self) : [:]
        found.add(state, at: "state")
        // An event is applied as it is read back, so all replicas agree on what its coding omits.
        let omitted = found.omitted
        found.add(runsDecoders ? derivation.schema(of: E.Event.self) : [:], at: "event")
        found.omitted = omitted
        if state == [:] {
            for name in Mirror(reflecting: E()).children.compactMap(\.label) { found.add([:], at: "state.\(name)") }
            if runsDecoders { found.omitted = derivation.omittedProperties(of: E(), keys: Schema.keys(of: E.self)) }
        }
        let additions = (E.self as? any ExtendedEntity.Type)?.addedPaths ?? []
        self.init(version: E.versionNumber, members: found.types, additions: additions)

        var meanings = Meanings()
        meanings.cases = Self.bounded(found.cases)
        let (first, second) = (found.initialValues(of: E()), found.initialValues(of: E()))
        meanings.initial = Self.bounded(first.filter { second[$0.key] == $0.value })
        meanings.upcasts = E.upcasts.summaries
        meanings.omitted = Set(found.omitted).sorted()
        self.meanings = meanings
    }

    private static func bounded(_ values: [String: String]) -> [String: String] {
        Dictionary(values.sorted { $0.key < $1.key }.prefix(membersMax).map { ($0.key, $0.value) }) { $1 }
    }
}

/// What the schemas of a kind say about each path.
private struct Members {
    var types: [String: String] = [:]
    var cases: [String: String] = [:]
    var omitted: [String] = []

    mutating func add(_ schema: JSONValue, at path: String) {
        if let wrapped = schema["anyOf"]?[0] {
            add(wrapped, at: path)
            types[path] = types[path].map { KindForm.optional + $0 }
            return
        }
        let isEnum = schema["oneOf"] != nil || schema["enum"] != nil || schema["additionalProperties"] == false
        types[path] = isEnum ? "enum" : (schema["format"] ?? schema["type"])?.string ?? "unknown"
        for value in schema["enum"]?.array ?? [] {
            types["\(path).\(value.string ?? value.description)"] = KindForm.enumCase
        }
        for named in schema[Schema.caseNames]?.object?.members ?? [] { cases["\(path).\(named.value)"] = named.key }
        omitted += schema[Derivation.omitted]?.array?.compactMap(\.string) ?? []
        for member in (schema["oneOf"]?.array ?? [schema]).flatMap({ $0["properties"]?.object?.members ?? [] }) {
            add(member.value, at: "\(path).\(member.key)")
            if isEnum { types["\(path).\(member.key)"] = KindForm.enumCase }
        }
        if !isEnum, let element = schema["items"] ?? schema["additionalProperties"] { add(element, at: "\(path).*") }
    }

    /// The values of a state's properties, and of those of its structs. A time is left out, as it may be that of the
    /// process's start.
    func initialValues(of state: some Entity) -> [String: String] {
        guard let json = try? JSONValue.parse(JSON.encode(state)) else { return [:] }
        var values: [String: String] = [:]
        func add(_ value: JSONValue, at path: String) {
            let below = types.filter { $0.key.hasPrefix(path + ".") }
            guard path == "state" || (types[path] == "object" && below[path + ".*"] == nil) else {
                let hasTime = ([types[path] ?? ""] + below.values).contains { $0.hasSuffix("date-time") }
                guard !hasTime || value.isNull || value == [] || value == [:] else { return }
                let json = value.serialized()
                if !Self.looksLikeTime(json) { values[path] = KindForm.Meanings.initial(json: json) }
                return
            }
            for name in below.keys.map({ $0.dropFirst(path.count + 1) }) where !name.contains(".") {
                add(value[String(name)] ?? .null, at: "\(path).\(name)")
            }
        }
        add(json, at: "state")
        return values
    }

    /// Whether it has a date, or a Unix time of these decades in any unit. A round number is taken for an amount.
    private static func looksLikeTime(_ json: [UInt8]) -> Bool {
        String(decoding: json, as: UTF8.self).contains(#/20\d\d-\d\d|(?:^|\D)(?:1[7-9]|2\d)\d{3}(?!00000)\d{5}/#)
    }
}
