internal import HoldfastProtocol

/// Reads the part of SQL's syntax that expressions may use. The operators bind more strongly from line to line.
///
/// ```text
/// expression = test, joined by OR, AND and NOT
/// test       = value [(= != < <= > >= | IS [NOT]) value | [NOT] BETWEEN value AND value
///                    | [NOT] (GLOB | LIKE) value [ESCAPE 'c'] | [NOT] IN ((value, …) | collection)]
/// collection = operand | (SELECT value FROM json_each(operand))
/// value      = operand, joined by + - and * / % and ||
/// operand    = -operand | primary, followed by any number of .name, ->> constant and -> constant
/// primary    = name | constant | (expression) | function(expression, …) | CAST(expression AS type)
/// ```
struct ExpressionParser {
    typealias Tree = ExpressionTree

    private let bytes: [UInt8]
    private var tokens: ArraySlice<ExpressionToken>
    /// The end of the last token that was taken.
    private var end = 0
    private var nesting = 0

    /// Bounds the stack, here and in the checker.
    private static let depthMax = 50
    private static let tooDeep = ExpressionMistake("it is nested more than \(depthMax) levels deep")
    private static let operations: [[Tree.Operation]] = [[.add, .subtract], [.multiply, .divide, .modulo], [.join]]
    private static let relations: [String: Tree.Relation] = [
        "=": .equal, "==": .equal, "!=": .unequal, "<>": .unequal, "<": .less, "<=": .atMost, ">": .more,
        ">=": .atLeast,
    ]
    private static let constants: [String: Tree.Constant] = [
        "null": .null, "true": .boolean(true), "false": .boolean(false),
    ]
    private static let keywords = ["and", "or", "not", "is", "in", "between", "glob", "like", "select", "case"]

    static func tree(of text: String) throws(ExpressionMistake) -> Tree {
        let (bytes, limit) = (Array(text.utf8), EntitySelection.conditionBytesMax)
        guard bytes.count <= limit else {
            throw ExpressionMistake("it has \(bytes.count) bytes, and \(limit) are allowed")
        }
        var parser = ExpressionParser(bytes: bytes, tokens: try ExpressionToken.all(in: bytes)[...])
        let tree = try parser.expression()
        guard parser.tokens.isEmpty else { throw parser.unexpected }
        return tree
    }

    private init(bytes: [UInt8], tokens: ArraySlice<ExpressionToken>) { (self.bytes, self.tokens) = (bytes, tokens) }

    // MARK: Tests

    private mutating func expression(_ connective: Tree.Connective = .or) throws(ExpressionMistake) -> Tree {
        let start = position
        var parts: [Tree] = []
        repeat {
            parts.append(connective == .or ? try expression(.and) : try negation())
        } while take(connective.rawValue.lowercased())
        guard parts.count > 1 else { return parts[0] }
        // This needs no types, so a client finds it before it asks for an erasure.
        if let lone = parts.first(where: {
            $0.constant.map { ![.boolean(true), .boolean(false)].contains($0) } ?? false
        }) {
            throw ExpressionMistake(
                "\(lone.text) is a constant where a test should be. For several values, write balance IN (0, 1), and "
                    + "for all entities, write true")
        }
        return try tree(.logic(connective, parts), from: start)
    }

    private mutating func negation() throws(ExpressionMistake) -> Tree {
        var starts: [Int] = []
        while tokens.first?.syntax == "not" {
            starts.append(position)
            advance()
        }
        var result = try test()
        for start in starts.reversed() { result = try tree(.not(result), from: start) }
        return result
    }

    private mutating func test() throws(ExpressionMistake) -> Tree {
        let start = position
        let left = try value()
        var isNegated = false
        let form: Tree.Form
        if let relation = Self.relations[tokens.first?.syntax ?? ""] {
            advance()
            form = .comparison(left, relation, try value())
        } else if take("is") {
            isNegated = take("not")
            form = .identity(left, try value())
        } else {
            isNegated = take("not")
            guard let found = try membership(of: left) else {
                if isNegated { throw unexpected }
                return left
            }
            form = found
        }
        if let next = tokens.first?.syntax, Self.relations[next] != nil || ["is", "like", "glob"].contains(next) {
            throw ExpressionMistake(
                "it has two comparisons in a row. Join them with AND or OR, as in balance > 0 AND balance < 10")
        }
        let result = try tree(form, from: start)
        return isNegated ? try tree(.not(result), from: start) : result
    }

    /// The tests whose operator can follow `NOT`.
    private mutating func membership(of left: Tree) throws(ExpressionMistake) -> Tree.Form? {
        if take("between") {
            let low = try value()
            try expect("and")
            return .between(left, low, try value())
        }
        if let wildcards = Tree.Wildcards(rawValue: tokens.first?.syntax.uppercased() ?? "") {
            advance()
            let pattern = try value()
            guard wildcards == .like, take("escape") else { return .match(left, wildcards, pattern, escape: nil) }
            guard case .constant(.text(let escape))? = tokens.first?.form, escape.utf8.count == 1 else {
                throw unexpected
            }
            advance()
            return .match(left, wildcards, pattern, escape: escape)
        }
        guard take("in") else { return nil }
        guard take("(") else { return .search(left, in: try operand(), saysValues: false) }
        guard take("select") else { return .list(left, try items()) }
        let start = position
        for word in ["value", "from", "json_each", "("] { try expect(word) }
        let arguments = try items()
        let collection = try tree(.call(.extract, arguments), from: start)
        try expect(")")
        return .search(left, in: collection, saysValues: true)
    }

    // MARK: Values

    private mutating func value(level: Int = 0) throws(ExpressionMistake) -> Tree {
        guard level < Self.operations.count else { return try operand() }
        let start = position
        var result = try value(level: level + 1)
        while let operation = Self.operations[level].first(where: { $0.rawValue == tokens.first?.syntax }) {
            advance()
            let right = try value(level: level + 1)
            result = try tree(.operation(result, operation, right), from: start)
        }
        return result
    }

    private mutating func operand() throws(ExpressionMistake) -> Tree {
        nesting += 1
        defer { nesting -= 1 }
        guard nesting <= Self.depthMax else { throw Self.tooDeep }
        let start = position
        if take("-") {
            let negated = try operand()
            if case .number(let digits)? = negated.constant, !digits.hasPrefix("-") {
                return try tree(.constant(.number("-" + digits)), from: start)
            }
            return try tree(.operation(try tree(.constant(.number("0")), from: start), .subtract, negated), from: start)
        }
        var result = try primary()
        let accesses: [String: Tree.Access] = [".": .dot, "->>": .value, "->": .json]
        while let access = accesses[tokens.first?.syntax ?? ""] {
            advance()
            let step: Tree.Constant
            switch tokens.first?.form {
            case .word(let name)? where access == .dot: step = .text(name)
            case .constant(let constant)? where access != .dot: step = constant
            default: throw unexpected
            }
            advance()
            result = try tree(.part(of: result, access, step), from: start)
        }
        return result
    }

    private mutating func primary() throws(ExpressionMistake) -> Tree {
        let start = position
        if take("(") {
            let inner = try expression()
            try expect(")")
            return inner
        }
        if case .constant(let constant)? = tokens.first?.form {
            advance()
            return try tree(.constant(constant), from: start)
        }
        guard case .word(let word)? = tokens.first?.form, !Self.keywords.contains(word.lowercased()) else {
            throw unexpected
        }
        advance()
        guard take("(") else {
            return try tree(Self.constants[word.lowercased()].map(Tree.Form.constant) ?? .name(word), from: start)
        }
        let form = try call(word.lowercased())
        return try tree(form, from: start)
    }

    private mutating func call(_ name: String) throws(ExpressionMistake) -> Tree.Form {
        if let function = Tree.Function(rawValue: name) { return .call(function, try items()) }
        guard name == "cast" else {
            let functions = Tree.Function.allCases.map(\.rawValue).sorted().joined(separator: ", ")
            throw ExpressionMistake(
                "there is no function “\(name)”, only: \(functions). For a sum, count, min or max of many entities, "
                    + "use `holdfast entity aggregate` or /v1/aggregates. \(ExpressionMistake.alternatives)")
        }
        let value = try expression()
        try expect("as")
        guard let type = Tree.StoredType(rawValue: tokens.first?.syntax.uppercased() ?? "") else { throw unexpected }
        advance()
        try expect(")")
        return .cast(value, type)
    }

    /// Expressions with commas between them, and the closing parenthesis.
    private mutating func items() throws(ExpressionMistake) -> [Tree] {
        var items: [Tree] = []
        if take(")") { return items }
        repeat { items.append(try expression()) } while take(",")
        try expect(")")
        return items
    }

    // MARK: Tokens

    private var position: Int { tokens.first?.range.lowerBound ?? bytes.count }

    private mutating func advance() { end = tokens.popFirst()?.range.upperBound ?? end }

    private mutating func take(_ syntax: String) -> Bool {
        guard tokens.first?.syntax == syntax else { return false }
        advance()
        return true
    }

    private mutating func expect(_ syntax: String) throws(ExpressionMistake) {
        guard take(syntax) else { throw unexpected }
    }

    private func tree(_ form: Tree.Form, from start: Int) throws(ExpressionMistake) -> Tree {
        let tree = Tree(form, source: bytes[start..<end])
        guard tree.height <= Self.depthMax else { throw Self.tooDeep }
        return tree
    }

    private var unexpected: ExpressionMistake {
        if case .parameter(let name)? = tokens.first?.form {
            return ExpressionMistake("it has the parameter :\(name), which has no value")
        }
        let place = tokens.first.map { "“\(String(decoding: bytes[$0.range], as: UTF8.self))”" } ?? "its end"
        let advice =
            switch tokens.first?.syntax {
            case "select": "Write size(holds) for a count, and 'red' IN labels for a search"
            case "case": "Write iif(test, value, otherwise)"
            case "collate": "Write lower(name)"
            default: "Write tests such as balance < :limit, and join them with AND, OR and NOT"
            }
        return ExpressionMistake(
            "its syntax is not supported at \(place). \(advice). \(ExpressionMistake.alternatives)")
    }
}
