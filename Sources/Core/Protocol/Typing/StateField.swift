internal import HoldfastJSON

/// A part of a state that an expression reads, with the JSON Schema that the kind declares for it.
struct StateField {
    /// In a comparison of two fields, the earlier case decides how they are compared.
    enum DeclaredType: Comparable {
        case decimal, date, uuid
        /// An enum without raw values, which is stored as an object with one key: `{"listed":{}}`.
        case enumeration
        case collection, boolean, number, string

        var order: ValueOrder? { [.decimal: .decimal, .date: .date][self] }
    }

    private let schema: JSONValue
    /// 0 for the state itself, and 1 for its own fields.
    let depth: Int
    /// Whether SQLite gives it as JSON, as `->` does, so that a string keeps its quotes.
    var isJSON: Bool

    init(_ schema: JSONValue, depth: Int = 0) {
        var schema = schema
        while let wrapped = schema["anyOf"]?[0] { schema = wrapped }
        self.schema = schema
        self.depth = depth
        isJSON = depth == 0
    }

    /// Nil if it is unknown, or if the expression reads the field as JSON that compares correctly as a string.
    var type: DeclaredType? {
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

    /// A struct's fields, or an enum's cases in the order of their declaration.
    var properties: [(name: String, field: StateField)] {
        (schema["oneOf"]?.array ?? [schema]).flatMap { $0["properties"]?.object?.members ?? [] }
            .map { ($0.key, StateField($0.value, depth: depth + 1)) }
    }

    /// Any element of an array or set, or any value of a dictionary.
    var element: StateField? {
        (schema["items"] ?? schema["additionalProperties"]).flatMap {
            $0.object == nil ? nil : StateField($0, depth: depth + 1)
        }
    }

    func property(_ name: String) -> StateField? { properties.first { $0.name == name }?.field }

    /// - Parameter path: a JSON path, or the short form that `->` and `->>` accept.
    /// - SeeAlso: https://www.sqlite.org/json1.html#path_arguments
    func field(at path: String) -> StateField? {
        if let field = property(path) { return field }
        var rest = path.hasPrefix("$") ? path.dropFirst() : path.hasPrefix("[") ? path[...] : ".\(path)"[...]
        var field: StateField? = self
        while let separator = rest.popFirst() {
            let isQuoted = separator == "." && rest.first == "\""
            let step = isQuoted ? rest.dropFirst().prefix { $0 != "\"" } : rest.prefix { $0 != "." && $0 != "[" }
            rest = rest.dropFirst(step.count + (isQuoted ? 2 : 0))
            field = field?.property(String(step)) ?? field?.element
        }
        return field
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
            return name == "state" ? state : ExpressionText.columns.contains(name) ? nil : state.property(node.spelling)
        }
        let isArrow = node.level == .concatenation && node.operators.allSatisfy { $0.hasPrefix("->") }
        guard isArrow || (node.operators == ["json_extract"] && node.parts.count == 2) else { return nil }
        var found = field(following: node.parts)
        found?.isJSON = node.operators.last == "->"
        return found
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
            let element = field(following: ExpressionTree(Array(part.tokens[...end])).parts)?.element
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

extension ExpressionTree {
    var isSubquery: Bool {
        tokens.first?.syntax == "select" || (has("select") && tokens.first?.text.lowercased() == "with")
            || tokens.first?.syntax == "values"
    }

    /// The keyword or operator before one of its parts.
    func word(before part: ExpressionTree) -> String {
        tokens.prefix(max(0, part.tokens.startIndex - tokens.startIndex)).last { $0.syntax != "(" }?.syntax ?? ""
    }

    /// Whether it is a function that compares its arguments, and returns one of them.
    var picksByComparing: Bool { level == .operand && has("max", "min", "nullif") }

    /// Whether it may return the value of this part unchanged.
    func passesOn(_ part: ExpressionTree) -> Bool {
        guard level == .operand else { return false }
        if has("case") { return ["then", "else"].contains(word(before: part)) }
        if has("iif") { return part.tokens.startIndex != parts.first?.tokens.startIndex }
        return picksByComparing || has("ifnull", "coalesce")
    }

    /// The innermost parts whose value it may return unchanged, or itself.
    var outcomes: [ExpressionTree] {
        let passed = parts.filter(passesOn)
        return passed.isEmpty ? [self] : passed.flatMap(\.outcomes)
    }

    /// The keywords and operators between each of its parts and the next.
    var gaps: [[String]] {
        zip(parts, parts.dropFirst()).map { left, right in
            tokens.indices.filter { $0 >= left.tokens.endIndex && $0 < right.tokens.startIndex }
                .map { tokens[$0].syntax }.filter { $0 != "(" && $0 != ")" }
        }
    }
}
