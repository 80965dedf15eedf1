package import HoldfastEntities
internal import HoldfastJSON

extension KindForm {
    /// Derives a kind's form from the schemas of its state and events. Logs keep the result, so a change here makes every
    /// program differ from its own data.
    ///
    /// - Parameter runsDecoders: if false, the form has only the names of the state's properties.
    package init<E: Entity>(_: E.Type, runsDecoders: Bool = true) {
        var members: [String: String] = [:]
        let derivation = Derivation(describesAllDictionaries: true)
        let state = runsDecoders ? derivation.schema(of: E.self) : [:]
        Self.add(state, at: "state", to: &members)
        Self.add(runsDecoders ? derivation.schema(of: E.Event.self) : [:], at: "event", to: &members)
        if state == [:] {
            for name in Mirror(reflecting: E()).children.compactMap(\.label) {
                Self.add([:], at: "state.\(name)", to: &members)
            }
        }
        let additions = (E.self as? any ExtendedEntity.Type)?.addedPaths ?? []
        self.init(version: E.version, members: members, additions: additions)
    }

    private static func add(_ schema: JSONValue, at path: String, to members: inout [String: String]) {
        if let wrapped = schema["anyOf"]?[0] {
            add(wrapped, at: path, to: &members)
            members[path] = members[path].map { optional + $0 }
            return
        }
        let isEnum = schema["oneOf"] != nil || schema["enum"] != nil || schema["additionalProperties"] == false
        members[path] = isEnum ? "enum" : (schema["format"] ?? schema["type"])?.string ?? "unknown"
        for value in schema["enum"]?.array ?? [] { members["\(path).\(value.string ?? value.description)"] = enumCase }
        for member in (schema["oneOf"]?.array ?? [schema]).flatMap({ $0["properties"]?.object?.members ?? [] }) {
            add(member.value, at: "\(path).\(member.key)", to: &members)
            if isEnum { members["\(path).\(member.key)"] = enumCase }
        }
        if !isEnum, let element = schema["items"] ?? schema["additionalProperties"] {
            add(element, at: "\(path).*", to: &members)
        }
    }
}
