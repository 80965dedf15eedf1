internal import HoldfastJSON

/// Makes up values for a recorded JSON Schema, whose Swift type no longer exists.
enum SchemaSamples {
    /// Stands for a value whose schema is unknown. A decoder may reject it without being at fault.
    private static let placeholder: JSONValue = "(unknown)"

    /// Values that together contain every field, case and collection element of `schema`.
    ///
    /// Each one varies a single field, so that a made-up value that the code rejects hides no other field.
    /// - Parameter known: recorded values, which are used instead of made-up ones as far as they go.
    /// - Parameter integers: further values for each integer whose range includes them.
    /// - Returns: at least one value.
    static func all(of schema: JSONValue, known: [JSONValue] = [], integers: [JSONValue] = []) -> [JSONValue] {
        // A field that is nil is omitted, but an element that is nil is stored.
        func elements(of schema: JSONValue, known: [JSONValue] = []) -> [JSONValue] {
            all(of: schema, known: known, integers: integers) + (schema["anyOf"]?.array == nil ? [] : [JSONValue.null])
        }
        let choices = ((schema["anyOf"] ?? schema["oneOf"])?.array ?? []).filter { $0["type"]?.string != "null" }
        if !choices.isEmpty { return choices.flatMap { all(of: $0, known: known, integers: integers) } }
        if let fields = schema["properties"]?.object {
            let required = schema["required"]?.array?.compactMap(\.string) ?? []
            return objects(with: fields, required: required, known: known.compactMap(\.object), integers: integers)
        }
        if let element = schema["items"] {
            return elements(of: element, known: known.flatMap { $0.array ?? [] }).map { .array([$0]) }
        }
        if let elements = schema["prefixItems"]?.array {
            return arrays(of: elements.map { all(of: $0, integers: integers) })
        }
        if let value = schema["additionalProperties"] {
            let entries = known.flatMap { $0.object?.members ?? [] }
            let key = entries.first?.key ?? "1"
            return elements(of: value, known: entries.map(\.value)).map { .object([key: $0]) }
        }
        if let key = schema["keys"], let value = schema["values"] {
            let (keys, values) = (elements(of: key), elements(of: value))
            let pairs = values.map { (keys[0], $0) } + keys.dropFirst().map { ($0, values[0]) }
            let isArray = schema["type"]?.string == "array"
            return pairs.map { isArray ? .array([$0, $1]) : .object([$0.string ?? $0.description: $1]) }
        }
        let first = known.first { !$0.isNull } ?? schema["examples"]?[0] ?? scalar(of: schema)
        if let cases = schema["enum"]?.array, cases.contains(first) { return [first] + cases.filter { $0 != first } }
        switch schema["type"]?.string {
        case "number": return [first, .number(0.5)]
        case "integer": return [first] + integers.filter { fits($0, schema) }
        default: return [first]
        }
    }

    /// The schema of an array's elements or a dictionary's values; nil for other types.
    static func element(of schema: JSONValue) -> JSONValue? {
        ["items", "values", "additionalProperties"].compactMap { schema[$0] }.first { $0.object != nil }
    }

    /// For each integer type, a value just outside its range.
    static let integerLimits: [JSONValue] =
        [-1, 128, 256, 32_768, 65_536, 2_147_483_648, 4_294_967_296, .unsigned(1 << 63)]

    private static func fits(_ value: JSONValue, _ schema: JSONValue) -> Bool {
        guard case .integer(let least)? = schema["minimum"] else { return false }
        // Only unsigned 64-bit types have no recorded maximum.
        guard case .integer(let most)? = schema["maximum"] else { return value != -1 }
        guard case .integer(let number) = value else { return false }
        return least <= number && number <= most
    }

    /// The integers in a sample, in ascending order.
    static func integers(in sample: JSONValue) -> [Int64] {
        if case .integer(let number) = sample { return [number] }
        return parts(of: sample).flatMap(integers).sorted()
    }

    static func parts(of value: JSONValue) -> [JSONValue] {
        value.array ?? value.object?.members.map(\.value) ?? []
    }

    /// Whether each part of a sample has the type that was stored there.
    static func isWellTyped(_ sample: JSONValue) -> Bool {
        sample != placeholder && parts(of: sample).allSatisfy(isWellTyped)
    }

    private static func objects(with fields: JSONObject, required: [String], known: [JSONObject], integers: [JSONValue])
        -> [JSONValue]
    {
        let known = known.filter { object in required.allSatisfy { object[$0] != nil } }
        let samples = fields.members.map { field in
            (
                key: field.key,
                values: all(of: field.value, known: known.compactMap { $0[field.key] }, integers: integers)
            )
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

    /// - Parameter samples: those of each element.
    private static func arrays(of samples: [[JSONValue]]) -> [JSONValue] {
        let base = samples.map { $0[0] }
        var arrays = [base]
        for (index, values) in samples.enumerated() {
            for value in values.dropFirst() {
                var array = base
                array[index] = value
                arrays.append(array)
            }
        }
        return arrays.map(JSONValue.array)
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
