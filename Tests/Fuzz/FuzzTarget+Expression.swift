import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol

extension FuzzTarget {
    static let expressions = [
        "balance < 10 AND NOT (id GLOB 'a*' OR tag IN ('@a', '@b')) OR name LIKE 'a!%' ESCAPE '!'",
        "CAST(round(ifnull(price, 0) * 100) AS INTEGER) BETWEEN -1 AND 2.5e3",
        "date(substr(id, -10)) < date('now', '-7 days') AND 'it''s' IN (SELECT value FROM json_each(labels))",
        "state->>'$.labels[0]' IS NOT NULL AND labels != /**//*[]*/'[\"a\"]' AND iif(size(labels) > 1, 1, 0) = 1",
    ].map { Array($0.utf8) }

    private static let stateSchema: JSONValue = [
        "type": "object",
        "properties": [
            "balance": ["type": "integer"], "name": ["type": "string"],
            "price": ["type": "string", "format": "decimal"], "labels": ["type": "array", "items": ["type": "string"]],
        ],
    ]

    /// A condition must keep its SQL in parentheses, and when it passes through a client that binds parameters.
    func expression(_ bytes: [UInt8]) throws {
        func sql(_ text: String) throws -> String {
            try CheckedExpression(text, schema: Self.stateSchema, for: .condition).sql
        }
        let text = String(decoding: bytes, as: UTF8.self)
        for use in [CheckedExpression.Use.shown, .sorted] {
            _ = try? CheckedExpression(text, schema: Self.stateSchema, for: use)
        }
        let once = try sql(text)
        var parameters = ExpressionParameters([:])
        guard (try? sql(parameters.bind(text, as: .condition))) == once, (try? sql("(\(text))")) ?? once == once else {
            throw Ambiguous(description: text)
        }
    }
}
