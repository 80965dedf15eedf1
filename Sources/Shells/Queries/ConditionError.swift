package import HoldfastEntities
import HoldfastExpressions

/// Why an expression cannot be used, worded for its author.
public struct ConditionError: Error, Hashable, Sendable {
    public var message: String
    package var code = Failure.Code.badExpression

    init(_ reason: String) {
        message =
            "the expression cannot be used: \(reason). Write an SQLite expression over id, revision, state and its members, as in balance < 10"
    }

    private init(message: String, code: Failure.Code = .badExpression) {
        self.message = message
        self.code = code
    }

    /// Clients take this wording as the sign of an owner that does not know a parameter.
    static let zeroByte = ConditionError("it has a zero byte in it")

    static let severalExpressions = ConditionError("it is more than one expression")

    static let unboundParameter = ConditionError(
        "it has a parameter without a value. Write it as :name, and pass its value too")

    static let aggregateFunction = ConditionError(
        message: "the expression cannot be used: it has an aggregate function, but sees one entity at a time. "
            + "For a sum, count, min or max of many, use `holdfast entity aggregate` or /v1/aggregates")

    init(_ mistake: CheckedExpression.Mistake) {
        let reason =
            switch mistake {
            case .mismatch(let reason): reason
            case .jsonWithNumber:
                "-> gives a JSON text, which is greater than every number. Write ->> instead, or only the member's name"
            case .idWithNumber:
                "an id is a text. Put it in single quotes, as in id = '007', or write CAST(id AS INTEGER) > 100"
            case .textWithNumber:
                "it compares a text with a number, and every text is greater. Make both sides texts, or both numbers: "
                    + "CAST(… AS INTEGER) turns a text into one. Write a member's name without quotes"
            case .castToDate: "SQLite has no type for dates, so this CAST gives only the year. Write date(…) instead"
            case .idWithColumn:
                "in double quotes, id and state are columns, also in capitals. Write a text in single quotes, as in id = 'ID'"
            case .chainedComparisons:
                "it has two comparisons in a row. Join them with AND or OR, as in balance > 0 AND balance < 10"
            case .noMember(let name, let names):
                "the state has no member “\(name)”; it has: \(names.prefix(30).joined(separator: ", ")). Write a text in "
                    + "single quotes, and a member that may be missing as in ifnull(state->>'\(name)', 0)"
            case .textOrMember(let name):
                "“\(name)” is a column or a field, but in these quotes or as a parameter it would be a string. Write it "
                    + "into the expression without quotes, or compare it with a string in single quotes"
            case .otherType(let name, let isNumber): Self.otherType(name, isNumber: isNumber)
            case .collection(let name, let isObject): Self.collection(name, isObject: isObject)
            }
        self.init(message: "the expression cannot be used: \(reason)")
    }

    private static func otherType(_ name: String, isNumber: Bool) -> String {
        "“\(name)” is a \(isNumber ? "number" : "text"), and every number is less than every text. "
            + "Write the other side \(isNumber ? "without" : "in single") quotes, or use CAST. "
            + (isNumber ? "Pass a parameter as a number, on the command line as in --param limit:=10. " : "")
            + "If “\(name)” is meant as a text, put it in single quotes"
    }

    private static func collection(_ name: String, isObject: Bool) -> String {
        let reason =
            isObject
            ? "an object, whose length as an array is 0"
            : "an array or an object, so it is neither a number nor true or false"
        return "“\(name)” is \(reason). For its size, write (SELECT count(*) FROM json_each(state, '$.\(name)'))"
    }

    static let loneConstant = ConditionError(
        message: "the expression cannot be used: it has a constant where it should read the entity. Remove quotes "
            + "around the whole, and write several values as in balance IN (5, 50)")

    static let collation = ConditionError(
        message: "the expression cannot be used: sorting, grouping, min and max compare strings by their bytes, and "
            + "would ignore COLLATE. Write lower(…) instead of NOCASE, or rtrim(…) instead of RTRIM")

    static func value(of row: RowCondition.Row, _ problem: String) -> ConditionError {
        ConditionError(message: "the expression cannot be used: its value for “\(row.name)” \(problem)")
    }

    /// Null is an error in a sum, or a misspelt member would sum to 0.
    static func term(of row: RowCondition.Row, isNull: Bool) -> ConditionError {
        value(
            of: row,
            isNull
                ? "is null. Check the member's name; to count null as 0, write ifnull(state->>'name', 0)"
                : "is not an integer, and only integers can be added up exactly. Add up a decimal or floating-point "
                    + "amount in a fixed unit, such as cents: CAST(round(price * 100) AS INTEGER)")
    }

    static func unreadable(_ row: RowCondition.Row) -> ConditionError {
        ConditionError(
            message: "the result depends on the state of “\(row.name)”, which is in "
                + "quarantine or not yet rebuilt by the serving code. See `holdfast kinds list`, or try again later",
            code: .quarantined)
    }
}
