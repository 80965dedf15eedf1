internal import HoldfastJSON

/// Prepares every schema of the OpenAPI document for code generators: numbers get a width, and objects get a name.
///
/// This is not done where schemas are derived, because journals and applications' `*.schema.json` files store those.
struct SchemaComponents {
    private(set) var schemas: JSONObject = ["Any": [:]]
    /// By lowercase name. Generators write a file for each type, and some file systems ignore letter case.
    private var spellings = ["any": "Any"]

    /// Returns the schema to put into the document. An object with fields becomes a reference to a component.
    /// - Parameter place: names the component unless the schema has a title. Nested objects append their field's name.
    mutating func publish(_ schema: JSONValue, as place: String) -> JSONValue {
        guard var keywords = schema.object else { return schema }
        let name = schema["title"]?.string ?? place
        if let wrapped = schema.wrappedSchema { return Self.allowingNull(publish(wrapped, as: name)) }
        keywords =
            Self.mergingCases(schema)
            ?? JSONObject(keywords.members.filter { $0.key != "title" }.map { ($0.key, $0.value) })
        Self.addWidth(to: &keywords)
        for (keyword, suffix) in [("items", "-item"), ("additionalProperties", "-value")] {
            if let inner = keywords[keyword] { keywords[keyword] = publish(inner, as: name + suffix) }
        }
        for keyword in ["anyOf", "oneOf"] {
            guard let options = keywords[keyword]?.array else { continue }
            // A generator would try the specific alternatives first, and lose what they do not describe.
            if keyword == "anyOf", options.contains(.reference("Any")) { return .reference("Any") }
            keywords[keyword] = .array(options.map { publish($0, as: name + "-option") })
        }
        guard let fields = keywords["properties"]?.object?.members, !fields.isEmpty else { return .object(keywords) }
        keywords["properties"] = .object(
            JSONObject(fields.map { ($0.key, publish($0.value, as: "\(name)-\($0.key)")) }))
        return .reference(register(.object(keywords), as: Self.typeName(name)))
    }

    /// `ledger-reserve-reply` becomes `LedgerReserveReply`. OpenAPI allows only ASCII in the name of a component.
    static func typeName(_ words: String) -> String {
        words.split { !$0.isASCII || !($0.isLetter || $0.isNumber) }
            .map { $0.prefix(1).uppercased() + String($0.dropFirst()) }.joined()
    }

    /// Equal schemas share a name. A different schema that wants the same name gets a number.
    private mutating func register(_ schema: JSONValue, as wanted: String) -> String {
        var name = wanted
        var number = 1
        while let taken = spellings[name.lowercased()] {
            if schemas[taken] == .some(schema) { return taken }
            number += 1
            name = "\(wanted)\(number)"
        }
        spellings[name.lowercased()] = name
        schemas[name] = schema
        return name
    }

    /// Without `format`, generators use 32 bits whatever the bounds are. They have no portable unsigned format.
    private static func addWidth(to keywords: inout JSONObject) {
        if !keywords.keys.contains("type"), let value = keywords["enum"]?.array?.first {
            keywords["type"] = .string(value.string == nil ? "integer" : "string")
        }
        guard let type = keywords["type"] else { return }
        let types = (type.array ?? [type]).compactMap(\.string)
        if types.contains("number") {
            keywords["format"] = .string("double")
        } else if types.contains("integer") {
            let lowest = keywords["minimum"]?.integer ?? .min
            let highest = keywords["maximum"]?.integer ?? .max
            keywords["format"] = .string(lowest >= Int32.min && highest <= Int32.max ? "int32" : "int64")
        }
    }

    private static func allowingNull(_ schema: JSONValue) -> JSONValue {
        if schema == [:] || schema["type"]?.array != nil { return schema }
        return schema["enum"]?.array == nil ? .nullable(schema) : ["anyOf": [schema, ["type": "null"]]]
    }

    /// A Swift enum is one of several objects, each with a single field that names its case. One object with exactly
    /// one of those fields allows the same values, and becomes a plain struct or class.
    private static func mergingCases(_ schema: JSONValue) -> JSONObject? {
        guard let options = schema["oneOf"]?.array else { return nil }
        var cases = JSONObject()
        for option in options {
            guard let fields = option["properties"]?.object?.members, fields.count == 1,
                option["additionalProperties"] == false
            else { return nil }
            cases[fields[0].key] = fields[0].value
        }
        return JSONValue.record([:], optional: cases).closed.adding("minProperties", 1).adding("maxProperties", 1)
            .object
    }
}
