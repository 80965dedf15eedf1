internal import HoldfastJSON
internal import HoldfastProtocol

/// A part of a state that an expression reads, with the JSON Schema that the kind declares for it.
struct StateField {
    /// In a comparison of two fields, the earlier case decides how they are compared.
    enum DeclaredType: Comparable {
        case decimal, date, uuid
        /// An enum without raw values, which is stored as an object with one key: `{"listed":{}}`.
        case enumeration
        case collection, boolean, number, string
        /// The field has a type, but it could not be derived.
        case unknown

        var order: ValueOrder? { [.decimal: .decimal, .date: .date][self] }
    }

    private let schema: JSONValue
    /// 0 for the state itself, and 1 for its own fields.
    let depth: Int
    /// Whether SQLite gives it as JSON, as `->` does, so that a string keeps its quotes.
    var isJSON: Bool
    /// Whether it is optional, or inside a value that may lack it.
    let canBeMissing: Bool
    /// Whether `json_each` takes it from a range, which has only its bounds in JSON.
    var isBoundOfRange = false

    init(_ schema: JSONValue, depth: Int = 0) {
        canBeMissing = depth > 1 || schema["anyOf"] != nil
        var schema = schema
        while let wrapped = schema["anyOf"]?[0] { schema = wrapped }
        self.schema = schema
        self.depth = depth
        isJSON = depth == 0
    }

    /// Nil if it can be any JSON, or if the expression reads the field as JSON that compares correctly as a string.
    var type: DeclaredType? {
        if schema["$unknown"] != nil { return .unknown }
        if schema["oneOf"] != nil || schema["additionalProperties"] == false { return .enumeration }
        if let rawValue = schema["enum"]?[0] { return isJSON ? nil : rawValue.string == nil ? .number : .string }
        switch (schema["format"] ?? schema["type"])?.string {
        case "decimal": return .decimal
        case "object", "array": return .collection
        case _ where isJSON: return nil
        case "date-time": return .date
        case "uuid": return .uuid
        case "boolean": return .boolean
        case "integer", "number": return .number
        case "string", "byte", "uri": return .string
        default: return nil
        }
    }

    private var cases: [JSONValue] { schema["oneOf"]?.array ?? [schema] }

    /// A struct's fields, or an enum's cases in the order of their declaration.
    var properties: [(name: String, field: StateField)] {
        cases.flatMap { $0["properties"]?.object?.members ?? [] }
            .map { ($0.key, StateField($0.value, depth: depth + 1)) }
    }

    /// All keys that a struct or an enum can have; nil if they are not certain.
    var names: [String]? { cases.compactMap { $0["$names"]?.array }.first?.compactMap(\.string) }

    /// The values of an enum with raw values, as the expression reads them.
    var rawValues: [JSONValue]? { schema["enum"]?.array?.map { isJSON ? .string($0.description) : $0 } }

    /// The name of a type with its own `<`, unless it only wraps a string, so that its JSON sorts in the same way.
    var comparableType: String? { properties.map(\.field.type) == [.string] ? nil : schema["$comparable"]?.string }

    /// The cases of a `Comparable` enum in ascending order, if its stored values do not sort like that.
    var ownOrder: [JSONValue]? { schema["$order"]?.array }

    var isRange: Bool { schema["$range"] != nil }

    /// Any element of an array, set or range, or any value of a dictionary.
    var element: StateField? {
        if type == .unknown { return StateField(schema, depth: depth + 1) }
        let fixed = Set(schema["prefixItems"]?.array ?? [])
        let element: JSONValue? = fixed.count == 1 ? fixed.first : schema["items"] ?? schema["additionalProperties"]
        guard let element, element.object != nil else { return nil }
        return StateField(element, depth: depth + 1)
    }

    func property(_ name: String) -> StateField? {
        cases.compactMap { $0["properties"]?[name] }.first.map { StateField($0, depth: depth + 1) }
    }

    /// - Parameter path: a JSON path, or the short form that `->` and `->>` accept.
    func field(at path: String) -> StateField? {
        steps(of: path).reduce(self) { (field: StateField?, step) in field?.property(step.name) ?? field?.element }
    }

    /// The first key of a path that no state can have, and the part of the state that lacks it.
    func unknownName(in path: String) -> (name: String, owner: StateField)? {
        var field = self
        for (name, isIndex) in steps(of: path) {
            let isMissing = field.names.map { !$0.contains(name) } ?? (field.schema["type"]?.string == "array")
            if isMissing, !isIndex { return (name, field) }
            guard let next = field.property(name) ?? field.element else { break }
            field = next
        }
        return nil
    }

    /// - SeeAlso: https://www.sqlite.org/json1.html#path_arguments
    private func steps(of path: String) -> [(name: String, isIndex: Bool)] {
        if property(path) != nil || Int(path) != nil { return [(path, Int(path) != nil)] }
        var rest = path.hasPrefix("$") ? path.dropFirst() : path.hasPrefix("[") ? path[...] : ".\(path)"[...]
        var steps: [(name: String, isIndex: Bool)] = []
        while let separator = rest.popFirst() {
            let isQuoted = separator == "." && rest.first == "\""
            let step = isQuoted ? rest.dropFirst().prefix { $0 != "\"" } : rest.prefix { $0 != "." && $0 != "[" }
            rest = rest.dropFirst(step.count + (isQuoted ? 2 : 0))
            steps.append((String(step), separator == "["))
        }
        return steps
    }
}

/// Finds the fields that the parts of an expression read, in the expression itself or in one of its subqueries.
struct FieldScope {
    private let state: StateField
    /// The columns of the enclosing subqueries, which hide fields of the same name. Nil if their type is unknown.
    private var columns: [String: StateField?] = [:]

    init(state: StateField) { self.state = state }

    /// The field that a node reads, if it does nothing else. For a subquery, that of its result.
    func field(of node: ExpressionTree) -> StateField? {
        if node.isSubquery {
            let inner = entering(node)
            return node.parts.first?.outcomes.compactMap(inner.field(of:)).first { $0.type != nil }
        }
        if node.parts.isEmpty, node.tokens.first?.form == .name {
            let name = node.spelling.lowercased()
            if let column = columns[name] { return column }
            if ExpressionText.columns.contains(name) { return name == "state" ? state : nil }
            // SQLite ignores the case of a column's name.
            return state.property(node.spelling) ?? state.properties.first { $0.name.lowercased() == name }?.field
        }
        if node.operators == ["+"], node.parts.count == 1 { return field(of: node.parts[0]) }
        let isArrow = node.level == .concatenation && node.operators.allSatisfy { $0.hasPrefix("->") }
        guard isArrow || (node.operators == ["json_extract"] && node.parts.count == 2) else { return nil }
        var found = field(following: node.parts)
        found?.isJSON = node.operators.last == "->"
        return found
    }

    /// The type of a node's value, if its strings do not sort like it.
    func order(of node: ExpressionTree) -> ValueOrder? {
        node.outcomes.compactMap { field(of: $0)?.type }.min()?.order
    }

    func hasField(_ name: String) -> Bool { state.property(name) != nil }

    /// The constant paths that a node itself follows, each with the field at which it begins.
    func paths(in node: ExpressionTree) -> [(parent: StateField, path: String)] {
        let isCall = node.has("json_extract", "json_each", "json_tree", "json_type", "json_array_length")
        let count = isCall ? node.parts.count - 1 : node.operators.prefix { $0.hasPrefix("->") }.count
        return node.parts.indices.dropFirst().prefix(max(count, 0)).compactMap { index in
            guard let step = node.parts[index].token, step.isText else { return nil }
            return field(following: Array(node.parts.prefix(isCall ? 1 : index))).map { ($0, step.text) }
        }
    }

    /// - Parameter parts: a JSON value, and steps into it. A step that is computed must be an index or a key.
    private func field(following parts: [ExpressionTree]) -> StateField? {
        parts.dropFirst().reduce(parts.first.flatMap(field(of:))) { field, step in
            guard let token = step.token, token.isText else { return field?.element }
            return field?.field(at: token.text)
        }
    }

    /// The scope inside a subquery, where `value` is an element of what `json_each` reads.
    func entering(_ subquery: ExpressionTree) -> FieldScope {
        guard subquery.has("from") else { return self }
        var inner = self
        var elements: [StateField?] = []
        for (index, part) in subquery.parts.enumerated() where part.tokens.first?.syntax == "json_each" {
            guard let end = part.tokens.lastIndex(where: { $0.syntax == ")" }) else { continue }
            let source = field(following: ExpressionTree(Array(part.tokens[...end])).parts)
            var element = source?.element
            element?.isBoundOfRange = source?.isRange == true
            elements.append(element)
            let next = subquery.parts.dropFirst(index + 1).first.flatMap {
                subquery.word(before: $0) == "as" ? $0 : nil
            }
            let alias = part.tokens[(end + 1)...].first ?? next?.tokens.first
            inner.columns.updateValue(element, forKey: "\(alias?.text.lowercased() ?? "json_each").value")
        }
        for name in ["key", "type", "atom", "parent", "fullkey", "path"] {
            inner.columns.updateValue(nil, forKey: name)
        }
        inner.columns.updateValue(elements.count == 1 ? elements[0] : nil, forKey: "value")
        return inner
    }
}
