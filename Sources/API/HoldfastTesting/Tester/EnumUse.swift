internal import HoldfastJSON
internal import HoldfastSchemas

/// A place in a stored value where its schema has an enum.
struct EnumUse {
    /// The raw value, or the name of a case with associated values.
    private let stored: JSONValue
    /// Whether the enum has that case.
    let isKnown: Bool
    /// The raw values by the names of their cases. They are recorded only for integers.
    private let numbers: JSONObject?

    private var name: String? { numbers?.members.first { $0.value == stored }?.key }

    /// All such places in `value`, according to a detailed schema.
    static func all(in value: JSONValue, of schema: JSONValue) -> [EnumUse] {
        if let wrapped = schema["anyOf"]?[0] { return value.isNull ? [] : all(in: value, of: wrapped) }
        if let cases = schema["enum"]?.array {
            return [EnumUse(stored: value, isKnown: cases.contains(value), numbers: schema[Schema.caseNames]?.object)]
        }
        if let elements = value.array {
            return elements.enumerated().flatMap { index, element in
                all(in: element, of: schema["items"] ?? schema[index.isMultiple(of: 2) ? "keys" : "values"] ?? [:])
            }
        }
        return (value.object?.members ?? []).flatMap { all(in: $0.value, under: $0.key, of: schema) }
    }

    private static func all(in value: JSONValue, under key: String, of object: JSONValue) -> [EnumUse] {
        if let keys = object["keys"], let values = object["values"] {
            let stored = keys["enum"]?.array?.first { $0.description == key } ?? .string(key)
            return all(in: stored, of: keys) + all(in: value, of: values)
        }
        let fields = (object["oneOf"]?.array ?? [object]).compactMap { $0["properties"]?[key] }
        if let field = fields.first { return all(in: value, of: field) }
        if object["oneOf"]?.array != nil || object["additionalProperties"] == false {
            return [EnumUse(stored: .string(key), isKnown: false, numbers: nil)]
        }
        return all(in: value, of: object["additionalProperties"] ?? [:])
    }

    /// The raw values of each integer enum in a detailed schema, by the path of its field.
    static func caseNumbers(in schema: JSONValue) -> JSONObject {
        var found = JSONObject()
        func visit(_ schema: JSONValue, _ path: [String]) {
            if let numbers = schema[Schema.caseNames] { found[path.joined(separator: ".")] = numbers }
            for choice in (schema["anyOf"] ?? schema["oneOf"])?.array ?? [] { visit(choice, path) }
            for field in schema["properties"]?.object?.members ?? [] { visit(field.value, path + [field.key]) }
            for (index, element) in (schema["prefixItems"]?.array ?? []).enumerated() {
                visit(element, path + ["\(index)"])
            }
            if let keys = schema["keys"] { visit(keys, path + ["(key)"]) }
            if let element = SchemaSamples.element(of: schema) { visit(element, path + ["*"]) }
        }
        visit(schema, [])
        return found
    }

    /// The first confusion between two results of `caseNumbers`; nil if there is none.
    static func confusion(ofNumbers old: JSONObject, with new: JSONObject) -> String? {
        for field in old.members {
            for number in field.value.object?.members.map(\.value) ?? [] {
                let before = EnumUse(stored: number, isKnown: true, numbers: field.value.object)
                let now = EnumUse(stored: number, isKnown: true, numbers: new[field.key]?.object)
                if let found = confusion(of: [before], with: [now]) { return found }
            }
        }
        return nil
    }

    /// Describes a number that was stored for one case and is now read as another; nil if there is none.
    ///
    /// A case that no longer exists is assumed to have been renamed.
    static func confusion(of old: [EnumUse], with new: [EnumUse]) -> String? {
        for use in old {
            guard let name = use.name, !new.contains(where: { $0.name == name }),
                let other = new.first(where: { $0.stored == use.stored && $0.numbers?.keys.contains(name) == true })?
                    .name
            else { continue }
            return "the case “\(name)” as \(use.stored), which is now read as “\(other)”"
        }
        return nil
    }
}
