package import HoldfastEntities

/// Why an expression cannot be used, worded for its author.
public struct ConditionError: Error, Hashable, Sendable {
    public var message: String
    package var code = Failure.Code.badExpression

    init(_ reason: String) { message = "the expression cannot be used: \(reason)" }

    static func value(of row: RowTable.Row, _ problem: String) -> ConditionError {
        ConditionError("its value for “\(row.name)” \(problem)")
    }

    /// A missing value is not taken as 0 unless the caller says so.
    static func term(of row: RowTable.Row, isNull: Bool) -> ConditionError {
        value(of: row, isNull ? "is null. To count null as 0, write ifnull(…, 0)" : "is not an integer")
    }

    static func unreadable(_ row: RowTable.Row) -> ConditionError {
        var error = ConditionError("")
        error.message =
            "the result depends on the state of “\(row.name)”, which is in quarantine or not yet rebuilt by the serving "
            + "code. See `holdfast kinds list`, or try again later"
        error.code = .quarantined
        return error
    }
}
