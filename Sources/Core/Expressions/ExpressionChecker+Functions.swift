/// The types of operators and functions.
extension ExpressionChecker {
    func calculate(_ left: Operand, _ operation: Tree.Operation, _ right: Operand, _ tree: Tree)
        throws(ExpressionMistake) -> Operand
    {
        let wanted: Tree.StoredType = operation == .join ? .text : operation == .modulo ? .integer : .real
        let sql = "(\(try left.sql(as: wanted)) \(operation.rawValue) \(try right.sql(as: wanted)))"
        if operation == .join { return Operand(tree, .text, sql) }
        let isInteger = left.type.kind == .integer && right.type.kind == .integer
        if operation == .divide || operation == .modulo {
            // SQLite gives null for a division by zero.
            guard case .number(let digits)? = right.tree.constant, Double(digits) != 0 else {
                throw ExpressionMistake(
                    "“\(tree.text)” may divide by zero. Divide by a constant, or multiply, as in used > 0.9 * quota")
            }
            guard operation == .modulo || !isInteger else {
                throw ExpressionMistake(
                    "“\(tree.text)” would drop its remainder. Divide by \(digits).0, and write round(…) for an integer")
            }
        }
        guard isInteger, operation == .add || operation == .subtract else {
            return Operand(tree, isInteger ? .integer : .real, sql)
        }
        try left.requireUnit(of: right)
        return Operand(tree, ValueType(unit: left.type.unit ?? right.type.unit), sql)
    }

    /// A cast gives a value's stored form without its own order. Only a number can change its type.
    func cast(_ operand: Operand, to type: Tree.StoredType, _ tree: Tree) throws(ExpressionMistake) -> Operand {
        let kind: ValueType.Kind = type == .integer ? .integer : type == .real ? .real : .text
        if operand.type.storedType == type { return Operand(tree, kind, operand.sql) }
        guard type == .real, [.integer, .decimal].contains(operand.type.kind) else {
            throw operand.mistake(
                ", which CAST would not convert exactly. Write round(…) around a number, or compare strings as "
                    + "strings. \(ExpressionMistake.alternatives)")
        }
        return Operand(tree, kind, "CAST(\(operand.sql) AS REAL)")
    }

    mutating func call(_ function: Tree.Function, _ arguments: [Tree], _ tree: Tree) throws(ExpressionMistake)
        -> Operand
    {
        switch (function, arguments.count) {
        case (.length, 1): return try plain(function, arguments, [.text], gives: .integer, tree)
        case (.lower, 1), (.upper, 1): return try plain(function, arguments, [.text], gives: .text, tree)
        case (.instr, 2): return try plain(function, arguments, [.text, .text], gives: .integer, tree)
        case (.substr, 2...3): return try plain(function, arguments, [.text, .integer, .integer], gives: .text, tree)
        case (.abs, 1):
            let number = try value(arguments[0])
            return Operand(tree, number.type.kind, "abs(\(try number.sql(as: .real)))")
        case (.round, 1): return Operand(tree, .integer, try rounded(arguments[0]))
        case (.tag, 1) where arguments[0].text == "id": return Operand(tree, .tag, "tag")
        case (.date, 1...), (.datetime, 1...), (.unixepoch, _):
            let sql = "\(function.rawValue)(\(try time(arguments).joined(separator: ", ")))"
            return Operand(tree, function == .unixepoch ? ValueType(unit: "seconds") : ValueType(.computedDate), sql)
        case (.extract, 1...2): return try located(arguments, tree)
        case (.size, 1), (.arrayLength, 1...2):
            return Operand(tree, .integer, try size(of: try located(arguments, arguments[0]), function))
        case (.ifnull, 2), (.coalesce, 2...): return try choice(function, of: arguments, after: [], tree)
        case (.iif, 3):
            return try choice(function, of: Array(arguments[1...]), after: [try test(arguments[0])], tree)
        default: throw ExpressionMistake("“\(tree.text)” has other arguments than \(function.rawValue) takes")
        }
    }

    /// A function that means in SQLite what it seems to, if its arguments have these types.
    private mutating func plain(
        _ function: Tree.Function, _ arguments: [Tree], _ types: [Tree.StoredType], gives kind: ValueType.Kind,
        _ tree: Tree
    ) throws(ExpressionMistake) -> Operand {
        var all: [String] = []
        for (operand, type) in zip(try values(arguments), types) { all.append(try operand.sql(as: type)) }
        return Operand(tree, kind, "\(function.rawValue)(\(all.joined(separator: ", ")))")
    }

    private mutating func choice(_ function: Tree.Function, of arguments: [Tree], after first: [String], _ tree: Tree)
        throws(ExpressionMistake) -> Operand
    {
        let (leader, all) = try Self.unify(try values(arguments))
        // As in `ifnull(tag, 'none')`, the alternative to a tag need not be one.
        let type = leader.type.kind == .tag ? ValueType(.text) : leader.type
        return Operand(tree, type, "\(function.rawValue)(\((first + all).joined(separator: ", ")))")
    }

    /// A decimal is rounded exactly, also after a multiplication by a power of ten.
    private mutating func rounded(_ argument: Tree) throws(ExpressionMistake) -> String {
        let number: Operand
        var places = 0
        if case .operation(let left, .multiply, let right) = argument.form {
            let factors = try values([left, right])
            let power = factors.first { $0.sql.hasPrefix("1") && $0.sql.dropFirst().allSatisfy { $0 == "0" } }
            if let power, let decimal = factors.first(where: { $0.type.kind == .decimal }) {
                number = decimal
                places = power.sql.count - 1
            } else {
                number = try calculate(factors[0], .multiply, factors[1], argument)
            }
        } else {
            number = try value(argument)
        }
        if number.type.kind == .decimal { return TypedFunction.units.call("\(number.sql), \(places)") }
        let sql = try number.sql(as: .real)
        return number.type.kind == .integer ? sql : TypedFunction.units.call("\(sql), 0")
    }

    /// A value, or its part at the path in the second argument.
    private mutating func located(_ arguments: [Tree], _ tree: Tree) throws(ExpressionMistake) -> Operand {
        guard arguments.count == 2 else { return try value(arguments[0]) }
        return try part(of: try anyValue(arguments[0]), at: arguments[1].constant ?? .null, isPath: true, tree)
    }

    private func size(of collection: Operand, _ function: Tree.Function) throws(ExpressionMistake) -> String {
        guard let path = collection.path?.sqlLiteral else {
            throw collection.mistake(", where a field that is a collection is needed")
        }
        switch (collection.type.kind, function) {
        case (.array, _): return "json_array_length(state, \(path))"
        case (.pairs, .size): return "(json_array_length(state, \(path)) / 2)"
        case (.dictionary, .size):
            return "iif(json_type(state, \(path)) = 'object', (SELECT count(*) FROM json_each(state, \(path))), NULL)"
        default: throw collection.mistake(". Write size(…) for a collection, and length(…) for a string")
        }
    }

    /// The arguments of a date function: a time, and steps from it. SQLite would give null for an unknown step, read a
    /// number as a Julian day, and go from 31 March by a month back to 3 March.
    private mutating func time(_ arguments: [Tree]) throws(ExpressionMistake) -> [String] {
        guard let first = arguments.first else { return [] }
        var all = ["'now'"]
        if first.constant != .text("now") {
            let time = try value(first)
            switch time.type.kind {
            case .text where first.constant.map({ Self.literal($0, as: ValueType(.date)) == nil }) == true:
                throw time.mistake(", but not a date. \(ValueType(.date).advice)")
            case .text: all = [TypedFunction.time.call(time.sql)]
            case .date: all = [TypedFunction.storedTime.call(time.sql)]
            case .computedDate: all = [time.sql]
            default: throw time.mistake(", where a date, a string with a date, or 'now' is needed")
            }
        }
        var isFirstOfMonth = false
        for step in arguments.dropFirst() {
            guard case .text(let text)? = step.constant,
                let match = text.wholeMatch(
                    of: #/[+-]?[0-9]{1,5} (?:second|minute|hour|day|(month|year))s?|start of (?:day|(month|year))/#),
                match.1 == nil || isFirstOfMonth
            else {
                throw ExpressionMistake(
                    "\(step.text) is not a step with one meaning. Write '-7 days', '+2 hours' or 'start of month'. "
                        + "Months and years can follow the latter, as in date('now', 'start of month', '-1 month')")
            }
            isFirstOfMonth = match.1 != nil || match.2 != nil
            all.append(text.sqlLiteral)
        }
        return all
    }
}
