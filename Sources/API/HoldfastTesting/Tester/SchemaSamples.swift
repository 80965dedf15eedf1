internal import HoldfastJSON

/// Makes up values for a recorded JSON Schema, whose Swift type no longer exists.
enum SchemaSamples {
    /// Stands for a value whose schema is unknown. A decoder may reject it without being at fault.
    private static let placeholder: JSONValue = "(unknown)"

    /// Values that together contain every field, case and collection element of `schema`.
    ///
    /// Each one varies a single field, so that a made-up value that the code rejects hides no other field.
    /// - Parameter known: recorded values, which are used instead of made-up ones as far as they go.
    /// - Returns: at least one value.
    static func all(of schema: JSONValue, known: [JSONValue] = []) -> [JSONValue] {
        let choices = ((schema["anyOf"] ?? schema["oneOf"])?.array ?? []).filter { $0["type"]?.string != "null" }
        if !choices.isEmpty { return choices.flatMap { all(of: $0, known: known) } }
        if let fields = schema["properties"]?.object {
            let required = schema["required"]?.array?.compactMap(\.string) ?? []
            return objects(with: fields, required: required, known: known.compactMap(\.object))
        }
        if let element = schema["items"] {
            return all(of: element, known: known.flatMap { $0.array ?? [] }).map { .array([$0]) }
        }
        if let value = schema["additionalProperties"] {
            let entries = known.flatMap { $0.object?.members ?? [] }
            let key = entries.first?.key ?? "1"
            return all(of: value, known: entries.map(\.value)).map { .object([key: $0]) }
        }
        return [known.first { !$0.isNull } ?? scalar(of: schema)]
    }

    /// Whether each part of a sample has the type that was stored there.
    static func isWellTyped(_ sample: JSONValue) -> Bool {
        let parts = sample.array ?? sample.object?.members.map(\.value) ?? []
        return sample != placeholder && parts.allSatisfy(isWellTyped)
    }

    private static func objects(with fields: JSONObject, required: [String], known: [JSONObject]) -> [JSONValue] {
        let known = known.filter { object in required.allSatisfy { object[$0] != nil } }
        let samples = fields.members.map { field in
            (key: field.key, values: all(of: field.value, known: known.compactMap { $0[field.key] }))
        }
        let base =
            known.first ?? JSONObject(samples.filter { required.contains($0.key) }.map { ($0.key, $0.values[0]) })
        var objects = [base]
        for (key, values) in samples {
            for value in values where value != base[key] {
                var object = base
                object[key] = value
                objects.append(object)
            }
        }
        return objects.map(JSONValue.object)
    }

    private static func scalar(of schema: JSONValue) -> JSONValue {
        switch (schema["format"] ?? schema["type"])?.string {
        case "boolean": true
        case "integer", "number": 1
        case "decimal": "1"
        case "date-time": "2026-01-01T00:00:00.000Z"
        case "byte": "AA=="
        case "uri": "http://localhost/"
        // A schema does not distinguish a UUID from other strings.
        case "string": "00000000-0000-0000-0000-000000000000"
        default: schema["enum"]?[0] ?? placeholder
        }
    }
}
