internal import HoldfastJSON
internal import HoldfastProtocol

/// The type of a value in an expression. It reads a part of the JSON Schema that `Schema.forExpressions` derives.
struct ValueType: Equatable {
    /// The raw values are for messages.
    enum Kind: String {
        case null = "null"
        case boolean = "a Boolean"
        case integer = "an integer"
        case real = "a floating-point number"
        case decimal = "a decimal"
        case text = "a string"
        case tag = "a tag"
        case uuid = "a UUID"
        case date = "a date"
        /// The result of `date` or `datetime`, which is spelled differently from a stored date.
        case computedDate = "a computed date"
        case rawValue = "an enum with raw values"
        /// It is stored as an object with one key: `{"listed":{}}`.
        case enumeration = "an enum"
        case structure = "a struct"
        case array = "an array"
        /// A `Duration`, a range, or another type that is stored as an array of a fixed length.
        case tuple = "a value with several parts"
        case dictionary = "a dictionary"
        /// A dictionary that is stored as an array of keys and values.
        case pairs = "a dictionary that is stored as an array"
        /// A parameter's array or object.
        case json = "an array or an object"
        case unknown = "of a type that the kind's code does not show"
    }

    let kind: Kind
    private let schema: JSONValue

    init(_ kind: Kind) { (self.kind, schema) = (kind, [:]) }

    /// An integer that counts time in this unit, if it has one.
    init(unit: String?) { (kind, schema) = (.integer, unit.map { ["$unit": .string($0)] } ?? [:]) }

    init(schema: JSONValue) {
        var schema = schema
        while let wrapped = schema["anyOf"]?[0] { schema = wrapped }
        self.schema = schema
        let isDictionary = schema["additionalProperties"]?.object != nil
        kind =
            switch (schema["format"] ?? schema["type"])?.string {
            case _ where schema["enum"] != nil: .rawValue
            case _ where schema["oneOf"] != nil || schema["additionalProperties"] == false: .enumeration
            case "boolean": .boolean
            case "integer": .integer
            case "number": .real
            case "decimal": .decimal
            case "string", "byte", "uri": .text
            case "uuid": .uuid
            case "date-time": .date
            case "object": isDictionary ? .dictionary : .structure
            case "array": isDictionary ? .pairs : schema["items"] == nil ? .tuple : .array
            default: .unknown
            }
    }

    // MARK: What it allows

    /// Whether SQLite gives it as a string of JSON.
    var isComposite: Bool { [.enumeration, .structure, .array, .tuple, .dictionary, .pairs].contains(kind) }

    /// Whether Swift orders its values differently from how they are stored, or may do so.
    var hasOwnOrder: Bool { schema[kind == .enumeration ? "$order" : "$comparable"] != nil || schema["$order"] != nil }

    /// Set if its stored strings do not sort like its values.
    var order: ValueOrder? { kind == .decimal ? .decimal : kind == .date ? .date : nil }

    /// Whether it is a `UInt64`, of which SQLite rounds the upper half.
    var isUnsigned: Bool { kind == .integer && schema["minimum"] == 0 && schema["maximum"] == nil }

    /// The unit of a `Moment` or of `unixepoch`.
    var unit: String? { schema["$unit"]?.string }

    /// The type by which SQLite knows it; nil if that alone does not give its meaning.
    var storedType: ExpressionTree.StoredType? {
        switch kind {
        case .integer: .integer
        case .real: .real
        case .text, .tag, .uuid, .computedDate: .text
        case .rawValue: rawValues.first?.string == nil ? .integer : .text
        default: nil
        }
    }

    /// The type as which two values are compared, or of which they are alternatives; nil if there is none.
    func merged(with other: ValueType) -> ValueType? {
        guard kind != other.kind else {
            if isComposite || kind == .rawValue { return self == other ? self : nil }
            return other.hasOwnOrder || other.isUnsigned || other.unit != nil ? other : self
        }
        let widenings: [(narrow: Kind, wide: Kind)] = [
            (.integer, .real), (.integer, .decimal), (.computedDate, .date), (.tag, .text),
        ]
        if widenings.contains(where: { $0 == (kind, other.kind) }) { return other }
        return widenings.contains { $0 == (other.kind, kind) } ? self : nil
    }

    // MARK: Its parts

    private var rawValues: [JSONValue] { schema["enum"]?.array ?? [] }

    /// A struct's fields, or an enum's cases.
    var properties: [JSONObject.Member] {
        (schema["oneOf"]?.array ?? [schema]).flatMap { $0["properties"]?.object?.members ?? [] }
    }

    /// Of an array or a set, or a dictionary's value.
    var element: ValueType { ValueType(schema: schema["items"] ?? schema["additionalProperties"] ?? [:]) }

    /// Nil if no value of this type has the key. A struct may write more keys than its decoder reads.
    func part(named name: String) -> ValueType? {
        if let property = properties.first(where: { $0.key == name }) { return ValueType(schema: property.value) }
        if kind == .dictionary { return element }
        return kind == .unknown || (kind == .structure && schema["$names"] == nil) ? ValueType(.unknown) : nil
    }

    func part(at index: Int) -> ValueType? {
        if kind == .array || kind == .unknown { return element }
        return schema["prefixItems"]?[index].map(ValueType.init(schema:))
    }

    // MARK: Its constants

    /// The value as a state would store it; nil if it is not of this type.
    func stored(_ value: JSONValue) -> JSONValue? {
        switch (kind, value) {
        case (_, .null), (.unknown, _), (.boolean, .bool), (.text, .string), (.tag, .string), (.pairs, .array):
            return value
        case (.integer, _) where value.double != nil, (.real, _) where value.double != nil: return value
        case (.rawValue, _) where rawValues.contains(value): return value
        case (.decimal, _) where DecimalDigits(value.string ?? value.description) != nil:
            return ValueOrder.decimal.value(of: ValueOrder.decimal.sortable(value))
        case (.date, .string):
            return ValueOrder.date.sortKey(of: value).map { ValueOrder.date.value(of: .string($0)) }
        case (.computedDate, .string) where ValueOrder.date.sortKey(of: value) != nil: return value
        case (.uuid, .string(let text))
        where text.map({ $0.isASCII && $0.isHexDigit ? "0" : $0 }).elementsEqual(Self.uuidPattern):
            return .string(text.uppercased())
        case (.enumeration, .string(let name)) where part(named: name) != nil: return value
        case (.enumeration, .object(let object)) where object.members.count == 1: return stored(object)
        case (.dictionary, .object(let object)): return stored(object)
        case (.structure, .object(let object))
        where (schema["required"]?.array ?? []).allSatisfy({ object[$0.string ?? ""] != nil }):
            return stored(object)
        case (.array, .array(let elements)), (.tuple, .array(let elements)):
            var parts = elements.enumerated().compactMap { part(at: $0)?.storedPart($1) }
            guard parts.count == max(elements.count, schema["prefixItems"]?.array?.count ?? 0) else { return .none }
            if schema["uniqueItems"] == true, !element.isComposite {
                parts = Set(parts).sorted { $0.serialized().lexicographicallyPrecedes($1.serialized()) }
            }
            return .some(.array(parts))
        default: return .none
        }
    }

    private static let uuidPattern = "00000000-0000-0000-0000-000000000000"

    private func stored(_ object: JSONObject) -> JSONValue? {
        var result = JSONObject()
        for member in object.members {
            guard let value = part(named: member.key)?.storedPart(member.value) else { return .none }
            result[member.key] = value
        }
        return .some(.object(result))
    }

    /// Inside of JSON, a name does not stand for a case.
    private func storedPart(_ value: JSONValue) -> JSONValue? {
        guard kind != .enumeration || value.string == nil else { return .none }
        return stored(value)
    }

    /// Says which constants it has.
    var advice: String {
        func list(_ values: [String]) -> String { "Write one of: " + values.prefix(30).joined(separator: ", ") }
        return switch kind {
        case .boolean: "Write true or false without quotes, and pass a parameter as in --param paid:=true"
        case .integer, .real:
            "Write a number without quotes that fits 64 bits, and pass a parameter as in --param limit:=10"
        case .decimal: "Write a number such as 12.5, or IS NULL for a missing value"
        case .text: "Write a string in single quotes. An array belongs directly after IN, as in id IN :ids"
        case .tag: "Write a tag with its @, such as '@acme', or IS NULL for an ID without a tag"
        case .uuid: "Write a string such as '\(Self.uuidPattern)'"
        case .date, .computedDate:
            "Write a whole date that exists, such as '2026-03-01' or '2026-03-01T12:00:00Z'. For the seconds since "
                + "1970, write unixepoch(…) around the date"
        case .rawValue: list(rawValues.map { $0.string?.sqlLiteral ?? $0.description })
        case .enumeration: list(properties.map(\.key.sqlLiteral))
        case .array, .dictionary, .pairs:
            "Write size(…) for its length, 'red' IN labels for a search, or its whole JSON"
        case .structure, .tuple: "Read one of its parts, as in state->>'name' or guests->>0, or write its whole JSON"
        case .null, .json, .unknown: ExpressionMistake.alternatives
        }
    }
}
