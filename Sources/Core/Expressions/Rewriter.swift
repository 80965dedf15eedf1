internal import HoldfastJSON
internal import HoldfastProtocol

/// What is done to each side of a comparison.
enum Conversion: Equatable {
    case sortKey(ValueOrder)
    case function(TypedFunction)
    /// Swift stores a `UUID` in capitals, and most other languages write it in small letters.
    case uppercase
    /// Replaces the strings `'true'` and `'false'`, as SQLite reads a boolean as 1 or 0.
    case truth

    var order: ValueOrder? { if case .sortKey(let order) = self { order } else { nil } }
}

/// Makes an expression compare fields as the types that the kind's schema declares, and rejects what they do not allow.
///
/// SQLite sees only JSON, in which a `Decimal` is a string and an enum is an object. Wherever such a field is compared,
/// both sides are wrapped in a `TypedFunction`, so `price > 50` compares two sort keys.
struct Rewriter {
    static let rangeAdvice = "a range would stand only for its two bounds. Compare with those, as in x BETWEEN 2 AND 5"

    let bytes: [UInt8]
    let fieldNames: [String]
    let use: CheckedExpression.Use
    /// Edits at one position apply in the order in which they were made.
    private var edits: [(range: Range<Int>, text: String)] = []
    private(set) var mistake: CheckedExpression.Mistake?
    /// Set inside a part that constants may switch off, as in `'all' = 'all' OR stage = 'all'`.
    private var isSwitchedOff = false
    /// By the position of a field's first token: the function that fails if the field has its declared type. The check
    /// waits for a value, because a custom encoder may write another type than the schema shows.
    private var rejections: [Int: (end: Int, function: TypedFunction, reason: String)] = [:]
    /// By the position of a subquery's first token: SQL that gives each of its results, or fails for a wrong one.
    private var checkedCells: [Int: String] = [:]

    init(bytes: [UInt8], fieldNames: [String], use: CheckedExpression.Use) {
        (self.bytes, self.fieldNames, self.use) = (bytes, fieldNames, use)
    }

    var result: String {
        var output: [UInt8] = []
        var position = 0
        for edit in edits.sorted(by: { $0.range.lowerBound < $1.range.lowerBound })
        where edit.range.lowerBound >= position {
            output += bytes[position..<edit.range.lowerBound] + edit.text.utf8
            position = edit.range.upperBound
        }
        return String(decoding: output + bytes[position...], as: UTF8.self)
    }

    // MARK: Rewriting

    mutating func visit(_ node: ExpressionTree, as conversion: Conversion?, in scope: FieldScope) {
        guard let range = node.range else { return }
        let wasSwitchedOff = isSwitchedOff
        defer { isSwitchedOff = wasSwitchedOff }
        if node.isSwitchedOff || node.choosesByConstant { isSwitchedOff = true }
        var wrappers: [(open: String, close: String)] = []
        // A choice between values leaves the conversion to each of them.
        var passed = conversion
        if !node.parts.contains(where: node.passesOn) {
            if let conversion, let literal = replacement(of: node, by: conversion) {
                return edits.append((range, " \(literal) "))
            }
            if let call = conversion.flatMap({ function(for: $0, of: node, in: scope) }) {
                let cell = checkedCells[node.tokens.startIndex] ?? "cell"
                wrappers.append(
                    node.isSubquery
                        ? ("WITH holdfast_rows(cell) AS (", ") SELECT \(call)(\(cell)) FROM holdfast_rows")
                        : (" \(call)(", ")"))
            }
            if let rejection = rejections[node.tokens.startIndex], rejection.end == node.tokens.endIndex {
                wrappers.append((" \(rejection.function.rawValue)(", ", \(rejection.reason.sqlLiteral))"))
            }
        } else if node.picksByComparing, conversion == nil,
            let order = self.conversion(comparing: node.parts, isOrder: !node.has("nullif"), in: scope)?.order
        {
            passed = .sortKey(order)
            wrappers.append((" \((order == .date ? TypedFunction.dateValue : .decimalValue).rawValue)(", ")"))
        }
        for wrapper in wrappers { edits.append((range.lowerBound..<range.lowerBound, wrapper.open)) }
        let inner = node.isSubquery ? scope.entering(node) : scope
        let keys = node.orderTerms(in: bytes).compactMap { term -> (range: Range<Int>, call: String)? in
            guard let range = term.range, let order = inner.order(of: term) else { return nil }
            return function(for: .sortKey(order), of: term, in: inner).map { (range, $0) }
        }
        for (range, call) in keys { edits.append((range.lowerBound..<range.lowerBound, " \(call)(")) }
        visitParts(of: node, passing: passed, in: inner)
        for (range, _) in keys { edits.append((range.upperBound..<range.upperBound, ")")) }
        for wrapper in wrappers.reversed() { edits.append((range.upperBound..<range.upperBound, wrapper.close)) }
    }

    private mutating func visitParts(of node: ExpressionTree, passing passed: Conversion?, in scope: FieldScope) {
        if node.isLogic || node.calculates, !isSwitchedOff, !node.convertsToNumber { requireNumbers(in: node, scope) }
        var conversions: [Int: Conversion] = [:]
        for (sides, isOrder) in node.comparisons {
            var tested = sides
            if !isOrder, let text = string(in: sides[0]) {
                // In an optional filter such as `'all' IN ('all', stage)`, the list's constants never meet the field.
                if sides.dropFirst().contains(where: { string(in: $0) == text }) { continue }
                tested = [sides[0]] + sides.filter { string(in: $0) == nil }
            }
            let conversion =
                self.conversion(comparing: tested, isOrder: isOrder, in: scope)
                ?? self.conversion(comparingDateFunctionIn: tested, isOrder: isOrder)
            for side in sides { conversions[side.tokens.startIndex] = conversion }
        }
        for part in node.parts {
            for item in node.level == .comparison ? part.listed.flatMap(\.listed) : [part] {
                visit(item, as: node.passesOn(part) ? passed : conversions[item.tokens.startIndex], in: scope)
            }
        }
    }

    private func function(for conversion: Conversion, of node: ExpressionTree, in scope: FieldScope) -> String? {
        switch conversion {
        case .sortKey(.decimal): TypedFunction.decimalKey.rawValue
        case .sortKey(.date): (scope.field(of: node)?.type == .date ? TypedFunction.storedDateKey : .dateKey).rawValue
        case .function(let function): function.rawValue
        case .uppercase: "upper"
        case .truth: nil
        }
    }

    /// Converts a constant once. That also keeps all digits of a number, which SQLite would round.
    private func replacement(of node: ExpressionTree, by conversion: Conversion) -> String? {
        if conversion == .truth { return string(in: node).flatMap { ["true": "1", "false": "0"][$0.lowercased()] } }
        let isNumber = conversion.order == .decimal && node.tokens.allSatisfy { [.number, .symbol].contains($0.form) }
        guard let text = isNumber ? node.spelling : string(in: node) else { return nil }
        let key = conversion.order?.sortKey(of: .string(text))
        return (key ?? (conversion.order == .date ? text.asBeginningOfTime : nil))?.sqlLiteral
    }

    /// The string that a node consists of.
    private func string(in node: ExpressionTree) -> String? {
        guard let token = node.token, token.isText else { return nil }
        return token.form == .doubleQuoted && fieldNames.contains(token.text) ? nil : token.text
    }

    // MARK: The rules of each type

    /// SQLite reads an operand of arithmetic or logic as the number at its beginning: a date as its year, and a word as 0.
    private mutating func requireNumbers(in node: ExpressionTree, _ scope: FieldScope) {
        let joinsStrings = node.has("+") && node.parts.allSatisfy { $0.type == .text || scope.mayReadString($0) }
        for part in node.parts.flatMap(\.outcomes) {
            var field = scope.field(of: part)
            field?.isJSON = false
            let (name, type) = (part.text(in: bytes), part.isDateFunction ? .date : field?.type)
            var reason = "“\(name)” is neither a number nor true or false. "
            switch type {
            case .date where node.calculates: reason += "For the seconds of a date, write unixepoch(\(name))"
            case .string where joinsStrings: reason += "To join strings, write ||"
            case .string where node.isLogic || field?.rawValues != nil: reason += "Compare it, as in \(name) != ''"
            case .uuid, .enumeration, .collection: reason += "Compare it, or read a part, as in \(name)->>'name'"
            default: continue
            }
            if !part.isSubquery { rejections[part.tokens.startIndex] = (part.tokens.endIndex, .rejectWord, reason) }
            if part.isSubquery, type == .date { reject(reason) }
        }
    }

    /// Decides how values are compared with each other, and notes a comparison that their type does not allow.
    mutating func conversion(comparing sides: [ExpressionTree], isOrder: Bool, in scope: FieldScope) -> Conversion? {
        var fields: [(node: ExpressionTree, field: StateField, type: StateField.DeclaredType)] = []
        let isMissingTest = sides.count == 2 && sides.contains { $0.spelling.isEmpty }
        for node in sides.flatMap(\.outcomes) {
            guard let field = scope.field(of: node) else { continue }
            if isOrder, !isMissingTest, let cases = field.ownOrder, !field.allowsStoredOrder(among: sides) {
                rejectOrder(of: node.text(in: bytes), cases)
            }
            if !isOrder, field.isBoundOfRange { reject(Self.rangeAdvice) }
            if let type = field.type { fields.append((node, field, type)) }
        }
        guard let (node, field, type) = fields.min(by: { $0.type < $1.type }) else { return nil }
        let name = node.text(in: bytes)
        if !isOrder, let subject = sides.first {
            // In `'ann' IN (customer, total)`, the string need not be a value of the other field's type.
            let searched = string(in: subject) == nil ? [subject] : Array(sides.dropFirst())
            if sides.contains(where: { string(in: $0) != nil }), searched.contains(where: scope.mayReadString) {
                let isName = type == .enumeration && !sides.contains { string(in: $0)?.looksLikeCollection == true }
                return isName ? .function(.caseName) : nil
            }
        }
        let others = sides.without(use.missingValues(among: sides, canBeMissing: field.canBeMissing, isOrder: isOrder))
        let strings = others.compactMap(string(in:))
        let hasNumber = others.contains { $0.type == .number || scope.field(of: $0)?.type == .number }
        func rejectValue(by function: TypedFunction, _ reason: String) {
            for other in fields where other.type == type && !isSwitchedOff && !other.node.isSubquery {
                rejections[other.node.tokens.startIndex] = (other.node.tokens.endIndex, function, reason)
            }
        }
        // `CheckedExpression.checkNames` compares a single field of the state itself with numbers and strings.
        let needsCheck = field.depth > 1 || (fields.count > 1 && fields.allSatisfy { $0.type == type })
        switch type {
        case .decimal:
            if let text = strings.first(where: { ValueOrder.decimal.sortKey(of: .string($0)) == nil }) {
                reject("“\(name)” is a decimal, and “\(text)” is not. Compare it with a number, as in \(name) > 12.5")
            }
            return .sortKey(.decimal)
        case .date:
            let isMissingTest = !isOrder && others.contains { $0.spelling == "0" }
            return conversion(
                comparingDate: name, with: strings, isOrder: isOrder, hasNumber: hasNumber && !isMissingTest)
        case .uuid: return .uppercase
        case .enumeration:
            return conversion(comparing: sides, with: field, named: name, isOrder: isOrder, strings: strings, hasNumber)
        case .collection:
            if isOrder, let type = field.comparableType {
                let seconds = "(\(name)->>0) * 18.446744073709552 + (\(name)->>1) / 1e18"
                reject(
                    "“\(name)” is a \(type), whose JSON does not sort like its values. "
                        + (type == "Duration"
                            ? "For its seconds, write \(seconds)" : "Compare one of its fields, as in \(name)->>'name'")
                )
            }
            if !isOrder, strings.contains(where: \.looksLikeCollection) { return .function(.canonical) }
            guard !strings.isEmpty else { return nil }
            let advice =
                field.depth == 0
                ? "To read a field, write state->>'name', also for a field that is named state"
                : "To look for an element, write 'value' IN (SELECT value FROM json_each(\(name)))"
            if !strings.allSatisfy(\.looksLikeCollection) {
                rejectValue(by: .rejectCollection, "“\(name)” is an array or an object, not a string. \(advice)")
            }
            return nil
        case .boolean:
            if !hasNumber, strings.contains(where: { !["true", "false"].contains($0.lowercased()) }) {
                rejectValue(by: .rejectNumber, "“\(name)” is a boolean. Compare it with true or false, without quotes")
            }
            return .truth
        case .number where needsCheck && !strings.isEmpty && others.count == strings.count + 1:
            rejectValue(by: .rejectNumber, "“\(name)” is a number. Compare it with a number, not with a string")
            return nil
        case .string where needsCheck && hasNumber && (isOrder || strings.isEmpty):
            // A list may search for a number among words, and rightly finds none.
            let function: TypedFunction = isOrder || use == .erasure ? .rejectString : .rejectAmbiguous
            rejectValue(by: function, "“\(name)” is a string. Compare it with a string, or use CAST")
            return nil
        case .unknown:
            guard isOrder || hasNumber || !strings.allSatisfy(\.looksLikeCollection) else { return nil }
            rejectValue(
                by: isOrder || hasNumber ? .rejectAmbiguous : .rejectCollection,
                "the type of “\(name)” is not known. Write CAST(\(name) AS REAL) for a decimal, CAST(\(name) AS TEXT) "
                    + "for a string, or \(name)->'name' IS NOT NULL for the case of an enum")
            return nil
        case .number, .string: return nil
        }
    }

    /// The result of `date()` or `datetime()` is a date. Beside a string that the entity provides, such as a part of its
    /// ID, it stays a string, because that string need not be a time.
    private mutating func conversion(comparingDateFunctionIn sides: [ExpressionTree], isOrder: Bool) -> Conversion? {
        let outcomes = sides.flatMap(\.outcomes)
        let isConstant = { (node: ExpressionTree) in node.token != nil && !node.readsEntity }
        guard let name = outcomes.first(where: \.isDateFunction)?.text(in: bytes),
            outcomes.allSatisfy({ $0.isDateFunction || isConstant($0) || ($0.isSubquery && !isOrder) })
        else { return nil }
        guard isOrder || use == .erasure else { return .sortKey(.date) }
        let missingValues = use.missingValues(among: sides, canBeMissing: true, isOrder: isOrder)
        let strings = sides.without(missingValues).compactMap(string(in:))
        return conversion(comparingDate: name, with: strings, isOrder: isOrder, hasNumber: false)
    }

    private mutating func conversion(comparingDate name: String, with strings: [String], isOrder: Bool, hasNumber: Bool)
        -> Conversion
    {
        let isTime = { ValueOrder.date.sortKey(of: .string($0)) != nil || (isOrder && $0.asBeginningOfTime != nil) }
        if hasNumber || !strings.allSatisfy(isTime) {
            reject(
                "“\(name)” is a date. Compare it with a time such as '2026-03-01T12:00:00Z', or write "
                    + "unixepoch(\(name)) for the seconds since 1970")
        }
        return .sortKey(.date)
    }

    /// A name stands for its case with any associated values. JSON stands for exactly one value, and sorts as a string.
    private mutating func conversion(
        comparing sides: [ExpressionTree], with field: StateField, named name: String, isOrder: Bool, strings: [String],
        _ hasNumber: Bool
    ) -> Conversion? {
        let cases = field.properties.map(\.name)
        let names = strings.filter { !$0.looksLikeCollection }
        let withValues = sides.filter { !$0.outcomes.allSatisfy { string(in: $0)?.looksLikeCollection == false } }
        if isOrder {
            guard hasNumber || !names.isEmpty || sides.contains(where: { $0.token?.isBound == true }) else {
                return nil
            }
            rejectOrder(of: name, cases.map(JSONValue.string))
        } else if hasNumber || !names.allSatisfy(cases.contains) {
            reject(
                "“\(name)” is an enum. Compare it with the name of one of its cases: "
                    + cases.prefix(30).map(\.sqlLiteral).joined(separator: ", "))
        } else if withValues.count > 1 {
            rejectNamesWithValues(of: field, named: name, names, in: sides)
        }
        return .function(withValues.count > 1 ? .canonical : .caseName)
    }

    private mutating func rejectOrder(of name: String, _ cases: [JSONValue]) {
        let ranks = cases.prefix(30).enumerated().map { "WHEN \($1.string?.sqlLiteral ?? $1.description) THEN \($0) " }
        reject(
            "“\(name)” is an enum, whose order SQLite does not know. Rank its cases: CASE \(name) \(ranks.joined())END")
    }

    /// Where whole values are compared, the name of a case with associated values would match nothing.
    private mutating func rejectNamesWithValues(
        of field: StateField, named name: String, _ names: [String], in sides: [ExpressionTree]
    ) {
        func hasValues(_ text: String) -> Bool { field.property(text)?.properties.isEmpty == false }
        func reason(_ text: String) -> String {
            "the case “\(text)” has associated values. Compare “\(name)” with that name separately, and use OR"
        }
        if let text = names.first(where: hasValues) { reject(reason(text)) }
        // A subquery such as `SELECT value FROM json_each(:names) WHERE …` need not return all names of its array.
        for side in sides where side.isSubquery && !isSwitchedOff {
            let listed = side.tokens.filter(\.isText).flatMap {
                (try? JSON.decode([String].self, from: Array($0.text.utf8))) ?? []
            }
            let branches = Set(listed).filter(hasValues).sorted().map {
                "WHEN \($0.sqlLiteral) THEN \(TypedFunction.rejectString.rawValue)(cell, \(reason($0).sqlLiteral)) "
            }
            if !branches.isEmpty {
                checkedCells[side.tokens.startIndex] = "CASE cell \(branches.joined())ELSE cell END"
            }
        }
    }

    private mutating func reject(_ reason: String) {
        if !isSwitchedOff { mistake = mistake ?? .mismatch(reason: reason) }
    }
}

extension [ExpressionTree] {
    /// The sides of a comparison, without those that test for a missing value, as in `stage != ''` or
    /// `ifnull(price, 'unknown') = 'unknown'`.
    fileprivate func without(_ missingValues: [String]) -> [ExpressionTree] {
        let exempt = flatMap(\.defaults).map(\.spelling) + missingValues
        return filter { !exempt.contains($0.spelling) }
    }
}

extension StateField {
    /// Whether an enum with its own order may be compared by its stored values: its names may be sorted alphabetically,
    /// and a constant may be a bound if it divides the raw values in the same way in both orders.
    fileprivate func allowsStoredOrder(among sides: [ExpressionTree]) -> Bool {
        guard type != .enumeration else { return sides.count == 1 }
        let bounds = sides.compactMap(\.constant)
        guard !isJSON, !bounds.isEmpty, bounds.count == sides.count - 1, let cases = ownOrder else { return false }
        return bounds.allSatisfy { bound in
            let signs = cases.map { $0.sorts(before: bound) ? -1 : bound.sorts(before: $0) ? 1 : 0 }
            return signs == signs.sorted()
        }
    }
}

extension FieldScope {
    /// Whether the node's value may be the ID, or a field that is a plain string.
    fileprivate func mayReadString(_ node: ExpressionTree) -> Bool {
        node.outcomes.contains { $0.type == .id || field(of: $0)?.type == .string }
    }
}

extension String {
    /// The string as the beginning of a stored time, such as `2026-03`; nil if it is none. A last character that sorts
    /// after `T`, such as `Z` or `~`, makes it an upper bound. `datetime()` writes a space in place of the `T`.
    ///
    /// It needs a whole year without a unit, so `30d` and `3600s` are none. It need not exist, as `0` and
    /// `9999-99-99` are common bounds.
    fileprivate var asBeginningOfTime: String? {
        let spelling = String(map { $0 == " " ? "T" : $0 })
        let text = (utf8.last ?? 0) > UInt8(ascii: "T") ? spelling.dropLast() : spelling[...]
        let hasUnit = text.count == 4 && last?.isLetter == true && last?.lowercased() != "z"
        guard text.count >= 4 || self == "0", !hasUnit else { return nil }
        let pattern = "0000-00-00T00:00:00." + String(repeating: "0", count: text.count)
        return zip(text, pattern).allSatisfy { $1 == "0" ? ("0"..."9").contains($0) : $0 == $1 } ? spelling : nil
    }
}
