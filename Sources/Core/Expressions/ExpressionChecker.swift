internal import HoldfastJSON
internal import HoldfastProtocol

/// Gives each part of an expression a type, rejects what the types do not allow, and writes the SQL that has the
/// meaning of the rest. Nothing of the caller's text reaches that SQL, except as a literal that is written here.
struct ExpressionChecker {
    typealias Tree = ExpressionTree

    /// A part of an expression that has passed.
    struct Operand {
        var tree: Tree
        var type: ValueType
        /// It can be the operand of any operator without further parentheses.
        var sql: String
        /// Set if it is a part of the state: its JSON path.
        var path: String?

        init(_ tree: Tree, _ type: ValueType, _ sql: String, path: String? = nil) {
            (self.tree, self.type, self.sql, self.path) = (tree, type, sql, path)
        }

        init(_ tree: Tree, _ kind: ValueType.Kind, _ sql: String) { self.init(tree, ValueType(kind), sql) }

        func requireUnit(of other: Operand) throws(ExpressionMistake) {
            guard let mine = type.unit, let theirs = other.type.unit, mine != theirs else { return }
            throw mistake(
                " of \(mine), but “\(other.tree.text)” has \(theirs). Multiply the seconds, as in unixepoch('now') * 1000"
            )
        }

        func mistake(_ problem: String) -> ExpressionMistake {
            ExpressionMistake("“\(tree.text)” is \(type.kind.rawValue)\(problem)")
        }
    }

    let state: ValueType
    /// The state's own integer fields that the SQL reads, by their columns.
    private(set) var integerFields: [String: String] = [:]

    init(state: ValueType) { self.state = state }

    /// An operand of a known type that has one reading.
    mutating func value(_ tree: Tree) throws(ExpressionMistake) -> Operand {
        let operand = try anyValue(tree)
        guard operand.type.kind != .unknown else {
            let known = state.properties.isEmpty ? "" : " Check its name; the state has: \(Self.names(in: state))."
            throw operand.mistake(", so it can only be selected.\(known) \(ExpressionMistake.alternatives)")
        }
        if case .part(_, .json, _) = tree.form, !operand.type.isComposite {
            throw operand.mistake(", which -> would give as JSON. Write ->> instead, or only the field's name")
        }
        return operand
    }

    mutating func values(_ trees: [Tree]) throws(ExpressionMistake) -> [Operand] {
        var operands: [Operand] = []
        for tree in trees { operands.append(try value(tree)) }
        return operands
    }

    mutating func anyValue(_ tree: Tree) throws(ExpressionMistake) -> Operand {
        switch tree.form {
        case .constant(let constant): return Self.operand(tree, constant)
        case .name(let name): return try named(name, tree)
        case .part(let whole, let access, let step):
            return try part(of: try anyValue(whole), at: step, isPath: access != .dot, tree)
        case .call(let function, let arguments): return try call(function, arguments, tree)
        case .cast(let inner, let type): return try cast(try value(inner), to: type, tree)
        case .operation(let left, let operation, let right):
            return try calculate(try value(left), operation, try value(right), tree)
        case .not, .logic, .comparison, .identity, .between, .list, .search, .match:
            return Operand(tree, .boolean, "(\(try test(tree)))")
        }
    }

    private static func operand(_ tree: Tree, _ constant: Tree.Constant) -> Operand {
        switch constant {
        case .null: Operand(tree, .null, "NULL")
        case .boolean(let value): Operand(tree, .boolean, value ? "1" : "0")
        case .number(let digits): Operand(tree, Int64(digits) == nil ? .real : .integer, digits)
        case .text(let text): Operand(tree, .text, text.sqlLiteral)
        case .json(let text): Operand(tree, .json, text.sqlLiteral)
        }
    }

    // MARK: Names and paths

    private mutating func named(_ name: String, _ tree: Tree) throws(ExpressionMistake) -> Operand {
        switch name {
        case "id": return Operand(tree, .text, "id")
        case "revision": return Operand(tree, .integer, "(+revision)")
        case "state": return Operand(tree, state, "state", path: "$")
        case "tag":
            guard !state.properties.contains(where: { $0.key == "tag" }) else {
                throw ExpressionMistake(
                    "“tag” could be the ID's tag or the state's field of that name. Write tag(id) for the first, and "
                        + "state->>'tag' for the second")
            }
            return Operand(tree, .tag, "tag")
        default: return try part(of: Operand(tree, state, "state", path: "$"), at: .text(name), isPath: false, tree)
        }
    }

    private enum Step {
        case key(String)
        case index(Int)
    }

    /// - Parameter isPath: whether a string that begins with `$` is a JSON path, and not a key.
    mutating func part(of whole: Operand, at constant: Tree.Constant, isPath: Bool, _ tree: Tree)
        throws(ExpressionMistake) -> Operand
    {
        guard var path = whole.path, let steps = Self.steps(of: constant, isPath: isPath) else {
            throw ExpressionMistake(
                "“\(tree.text)” is not a part of the state. Write state->>'$.hall.city' or state->>'$.lines[0]'")
        }
        var type = whole.type
        for step in steps {
            switch step {
            case .key(let key):
                // SQLite's paths cannot name a key that has an escape in JSON.
                let isPlain = !key.utf8.contains { $0 < 0x20 || "\"\\".utf8.contains($0) }
                guard isPlain, let part = type.part(named: key) else {
                    throw Self.noPart("no field “\(key)”", of: type, isState: path == "$", tree)
                }
                (type, path) = (part, path + ".\"\(key)\"")
            case .index(let index):
                guard let part = type.part(at: index) else {
                    throw Self.noPart("no element \(index)", of: type, isState: path == "$", tree)
                }
                (type, path) = (part, path + "[\(index)]")
            }
        }
        var sql = "(state->>\(path.sqlLiteral))"
        if type.kind == .integer, let index = state.properties.firstIndex(where: { path == "$.\"\($0.key)\"" }) {
            integerFields["integer\(index)"] = state.properties[index].key
            sql = "coalesce(integer\(index), \(sql))"
        }
        return Operand(tree, type, sql, path: path)
    }

    private static func noPart(_ finding: String, of type: ValueType, isState: Bool, _ tree: Tree) -> ExpressionMistake
    {
        let whole = isState ? "the state" : "the value in “\(tree.text)”"
        let advice = type.properties.isEmpty ? "it is \(type.kind.rawValue)" : "it has: \(names(in: type))"
        return ExpressionMistake("\(whole) has \(finding); \(advice). Write a string in single quotes")
    }

    private static func names(in type: ValueType) -> String {
        type.properties.prefix(30).map(\.key).joined(separator: ", ")
    }

    /// - SeeAlso: https://www.sqlite.org/json1.html#path_arguments
    private static func steps(of constant: Tree.Constant, isPath: Bool) -> [Step]? {
        if case .number(let digits) = constant { return UInt16(digits).map { [.index(Int($0))] } }
        guard case .text(let text) = constant else { return nil }
        guard isPath, text.hasPrefix("$") else { return [.key(text)] }
        var (rest, steps) = (text.dropFirst(), [Step]())
        while !rest.isEmpty {
            if let match = rest.prefixMatch(of: #/\."([^"]*)"|\.([^".\[]+)/#) {
                steps.append(.key(String(match.1 ?? match.2 ?? "")))
                rest = rest[match.range.upperBound...]
            } else if let match = rest.prefixMatch(of: #/\[([0-9]+)\]/#), let index = UInt16(match.1) {
                steps.append(.index(Int(index)))
                rest = rest[match.range.upperBound...]
            } else {
                return nil
            }
        }
        return steps
    }

    // MARK: Tests

    /// The SQL of a value that is true, false or null.
    mutating func test(_ tree: Tree) throws(ExpressionMistake) -> String {
        switch tree.form {
        case .not(let inner): return "NOT (\(try test(inner)))"
        case .logic(let connective, let parts):
            var tests: [String] = []
            for part in parts { tests.append("(\(try test(part)))") }
            return tests.joined(separator: " \(connective.rawValue) ")
        case .comparison(let left, let relation, let right):
            let sides = try keys(of: try values([left, right]), isOrder: ![.equal, .unequal].contains(relation), tree)
            return "\(sides[0]) \(relation.rawValue) \(sides[1])"
        case .identity(let left, let right):
            let operands = try values([left, right])
            try requireEntity(in: tree)
            let testsNull = left.constant == .null || right.constant == .null
            let sides = testsNull ? operands.map(\.sql) : try keys(of: operands, isOrder: false, tree)
            return "\(sides[0]) IS \(sides[1])"
        case .between(let subject, let low, let high):
            let sides = try keys(of: try values([subject, low, high]), isOrder: true, tree)
            return "\(sides[0]) BETWEEN \(sides[1]) AND \(sides[2])"
        case .list(let subject, let items):
            let sides = try keys(of: try values([subject] + items), isOrder: false, tree)
            return "\(sides[0]) IN (\(sides.dropFirst().joined(separator: ", ")))"
        case .search(let subject, let collection, let saysValues):
            return try search(for: try value(subject), in: try value(collection), saysValues: saysValues, tree)
        case .match(let subject, let wildcards, let pattern, let escape):
            guard subject.readsEntity, !pattern.readsEntity else {
                throw ExpressionMistake(
                    "“\(tree.text)” must have a field or the ID on the left, and a constant pattern on the right")
            }
            let sides = try values([subject, pattern])
            return "\(try sides[0].sql(as: .text)) \(wildcards.rawValue) \(try sides[1].sql(as: .text))"
                + (escape.map { " ESCAPE \($0.sqlLiteral)" } ?? "")
        case .constant, .name, .part, .call, .cast, .operation:
            let operand = try value(tree)
            guard operand.type.kind == .boolean else {
                throw operand.mistake(", and neither true nor false. Compare it with a value, as in balance != 0")
            }
            return operand.sql
        }
    }

    private func search(for subject: Operand, in collection: Operand, saysValues: Bool, _ tree: Tree)
        throws(ExpressionMistake) -> String
    {
        let kind = collection.type.kind
        guard let path = collection.path, kind == .array || (kind == .dictionary && saysValues),
            collection.type.element.kind != .unknown
        else {
            throw collection.mistake(
                ", and IN needs a list, or a field that is an array or a set of a known type. Write id IN :ids for a "
                    + "parameter, rates->>'eur' IS NOT NULL for a dictionary's key, and BETWEEN for a range")
        }
        let element = Operand(collection.tree, collection.type.element, "value", path: path)
        let sides = try keys(of: [subject, element], isOrder: false, tree)
        return "\(sides[0]) IN (SELECT \(sides[1]) FROM json_each(state, \(path.sqlLiteral)))"
    }

    func requireEntity(in tree: Tree) throws(ExpressionMistake) {
        guard !tree.readsEntity else { return }
        throw ExpressionMistake(
            "“\(tree.text)” is a constant, which is the same for every entity. Write the name of a field without "
                + "quotes, and not as a parameter. In Swift, insert it with \\(sql: name)")
    }

    /// For each side of a comparison, SQL whose values SQLite compares as Swift compares the sides.
    private func keys(of sides: [Operand], isOrder: Bool, _ tree: Tree) throws(ExpressionMistake) -> [String] {
        try requireEntity(in: tree)
        guard !sides.contains(where: { $0.tree.constant == .null }) else {
            throw ExpressionMistake("“\(tree.text)” never holds for null. Write IS or IS NOT")
        }
        let (leader, stored) = try Self.unify(sides)
        if isOrder { try leader.requireOrder(toSort: false) }
        let constants = sides.compactMap(\.tree.constant)
        if leader.type.kind == .tag, !isOrder {
            for case .text(let text) in constants where (try? ListParameter.check(tag: text)) == nil {
                throw leader.mistake(", and \(text.sqlLiteral) is not. \(leader.type.advice)")
            }
        }
        let function = try Self.keyFunction(for: leader, constants: constants, sideCount: sides.count)
        return zip(sides, stored).map { side, sql in
            if let function { return function.call(sql) }
            // SQLite continues with a rounded number where an integer does not fit. That is only sure to give the
            // right result beside a constant, which does fit.
            let isCalculated = side.type.kind == .integer && side.path == nil && side.tree.readsState
            let mayBeRounded = isCalculated || (side.type.isUnsigned && constants.count < sides.count - 1)
            return mayBeRounded ? TypedFunction.exactInteger.call(sql) : sql
        }
    }

    private static func keyFunction(for leader: Operand, constants: [Tree.Constant], sideCount: Int)
        throws(ExpressionMistake) -> TypedFunction?
    {
        switch leader.type.kind {
        case .decimal: return .decimalKey
        case .date, .computedDate: return .dateKey
        case .enumeration:
            // A name stands for its case with any associated values, and JSON stands for exactly one value.
            var names: [String] = []
            for case .text(let name) in constants where !name.hasPrefix("{") { names.append(name) }
            if names.count == sideCount - 1 { return .caseName }
            guard let name = names.first(where: { leader.type.part(named: $0)?.properties.isEmpty == false }) else {
                return .canonical
            }
            throw leader.mistake(" whose case “\(name)” has associated values. Test that name separately, with OR")
        default: return leader.type.isComposite ? .canonical : nil
        }
    }

    /// Finds the type that operands have in common. A constant takes the type of the others, if it is a value of it.
    /// - Returns: an operand with that type, and the SQL of each.
    static func unify(_ operands: [Operand]) throws(ExpressionMistake) -> (leader: Operand, sql: [String]) {
        let computed = operands.filter { $0.tree.constant == nil }
        let typed = (computed.isEmpty ? operands : computed).filter { $0.type.kind != .null }
        var leader = typed.first ?? operands[0]
        for other in typed.dropFirst() {
            try leader.requireUnit(of: other)
            guard let type = leader.type.merged(with: other.type) else {
                throw leader.mistake(
                    ", but “\(other.tree.text)” is \(other.type.kind.rawValue). Both must have the same type")
            }
            leader.type = type
        }
        var all: [String] = []
        for operand in operands {
            guard let constant = operand.tree.constant else {
                all.append(operand.sql)
                continue
            }
            guard let sql = literal(constant, as: leader.type) else {
                throw leader.mistake(", and \(operand.tree.text) is not one of its values. \(leader.type.advice)")
            }
            if leader.type.kind == .integer, operand.type.kind == .real, !leader.type.hasOwnOrder {
                leader.type = operand.type
            }
            all.append(sql)
        }
        return (leader, all)
    }

    /// Nil if the constant is not of this type.
    static func literal(_ constant: Tree.Constant, as type: ValueType) -> String? {
        switch constant {
        case .null: return "NULL"
        case .boolean(let value): return type.kind == .boolean ? (value ? "1" : "0") : nil
        case .number(let digits):
            let isRounded = Int64(digits) == nil && digits.allSatisfy { $0.isNumber || $0 == "-" }
            if type.kind == .real || (type.kind == .integer && !isRounded) { return digits }
            if type.kind == .decimal { return type.stored(.string(digits))?.string?.sqlLiteral }
            return type.kind == .rawValue ? Int64(digits).flatMap { type.stored(.integer($0))?.description } : nil
        case .text(let text) where !type.isComposite || (type.kind == .enumeration && !text.hasPrefix("{")):
            return type.stored(.string(text))?.string?.sqlLiteral
        case .text(let text), .json(let text):
            guard type.isComposite, let value = try? JSONValue.parse(text), value.array != nil || value.object != nil
            else { return nil }
            return type.stored(value).map { String(decoding: $0.serialized(), as: UTF8.self).sqlLiteral }
        }
    }
}

extension ExpressionChecker.Operand {
    /// Its SQL, where a function or an operator needs this type. An integer is also a floating-point number.
    func sql(as wanted: ExpressionTree.StoredType) throws(ExpressionMistake) -> String {
        let found = type.kind == .uuid || (type.kind == .rawValue && wanted != .text) ? nil : type.storedType
        guard found != wanted, !(found == .integer && wanted == .real) else { return sql }
        let name = wanted == .text ? "a string" : wanted == .real ? "a number" : "an integer"
        let advice =
            switch type.kind {
            case .decimal, .real:
                "Convert it to a fixed unit, such as cents: CAST(round(\(tree.text) * 100) AS INTEGER)"
            case .date, .computedDate: "Write date(…) for its day, or unixepoch(…) for its seconds since 1970"
            case .boolean: "Write iif(\(tree.text), 1, 0)"
            case .uuid, .rawValue: "Write CAST(\(tree.text) AS \(type.storedType?.rawValue ?? "")) for its stored value"
            case .text, .tag: "Pass a parameter as a number, as in --param limit:=10. To join strings, write ||"
            case .integer: "Write a string in single quotes"
            default: type.advice
            }
        throw mistake(", where \(name) is needed. \(advice)")
    }

    /// - Parameter toSort: Booleans, and the cases of an enum by their names, can be sorted although they have no `<`.
    func requireOrder(toSort: Bool) throws(ExpressionMistake) {
        if type.hasOwnOrder, !type.isComposite || type.kind == .enumeration {
            let stored = (type.kind == .decimal ? .real : type.storedType).map {
                ", or write CAST(\(tree.text) AS \($0.rawValue)) for the stored order"
            }
            throw mistake(" with its own order, which only Swift knows. Name its values with IN\(stored ?? "")")
        }
        let isSortable = toSort && [.boolean, .enumeration].contains(type.kind)
        guard type.storedType == nil, type.order == nil, !isSortable else { return }
        throw mistake(", which has no order here. \(type.advice)")
    }
}
