import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastQueries

extension EntitySelection {
    /// With the types of the fields that this suite's states have, as a shard's leader adds them.
    func typed(n type: String = "number") -> EntitySelection {
        let (integer, string): (JSONValue, JSONValue) = (["type": "integer"], ["type": "string"])
        var selection = self
        selection.stateSchema = [
            "type": "object",
            "properties": [
                "balance": integer, "m": integer, "M": integer, "n": ["type": .string(type)], "word": string,
                "price": ["type": "string", "format": "decimal"], "due": ["type": "string", "format": "date-time"],
            ],
        ]
        return selection
    }
}

@Suite(.queued) struct RowEvaluatorTests {
    private let selection = EntitySelection(limit: 1).typed()

    private func holds(_ condition: String, id: String = "alice", state: String? = #"{"balance":5}"#) throws -> Bool {
        try RowEvaluator(selection.check(condition, for: .condition))?
            .holds(id: Array(id.utf8), revision: 7, state: state.map { Array($0.utf8) }) == true
    }

    private func value(_ expression: String, id: String = "a", of state: String = "{}") throws -> JSONValue? {
        let evaluator = try RowEvaluator(values: [selection.check(expression, for: .grouped)])
        _ = try evaluator?.holds(id: Array(id.utf8), revision: 1, state: Array(state.utf8))
        return evaluator?.value(at: 0)
    }

    @Test func `a condition is evaluated against a row's id, revision and state`() throws {
        #expect(try holds("balance < 10 AND id = 'alice' AND revision = 7"))
        #expect(try !holds("balance > 10 OR m > 10 OR m <= 10"))
        #expect(try holds("balance IS NULL", state: nil))
    }

    @Test(
        arguments: [
            ("@acme", "@acme"), ("usage:@acme:2026-12", "@acme"), ("a:@b:@c", "@b"), ("ann@example.com", nil),
            ("a", nil),
        ] as [(String, String?)])
    func `an ID gives its tag`(id: String, tag: String?) throws {
        #expect(try value("tag", id: id)?.string == tag)
    }

    @Test func `functions whose cost is counted give SQLite's results`() throws {
        for condition in [
            "instr(id, 'ic') = 3", "instr(id, '') = 1", "instr(id, 'x') = 0", "id GLOB 'a*'", "id LIKE 'AL_CE'",
            "id || '%' LIKE 'alice!%' ESCAPE '!'", "id NOT LIKE 'a!%' ESCAPE '!'", "instr(word, 'a') IS NULL",
            "(word LIKE '%') IS NULL",
        ] { #expect(try holds(condition), "\(condition)") }
    }

    @Test(
        arguments: [
            (#""1.005""#, 101), (#""-1.005""#, -101), (#""1.00499""#, 100), (#""25""#, 2_500), (#""0.5""#, 50),
            (#""92233720368547758.07""#, Int64.max),
            (#"{"exponent":-1,"length":1,"isNegative":false,"mantissa":[95,0,0,0,0,0,0,0]}"#, 950),
        ] as [(String, Int64)])
    func `a decimal is converted to cents exactly`(stored: String, cents: Int64) throws {
        #expect(try value("CAST(round(price * 100) AS INTEGER)", of: #"{"price":\#(stored)}"#) == .integer(cents))
    }

    @Test(arguments: ["92233720368547758.08", "100000000000000000000000", "NaN"])
    func `cents that do not fit are an error`(stored: String) {
        #expect(throws: ConditionError.self) { try value("round(price * 100)", of: #"{"price":"\#(stored)"}"#) }
    }

    @Test func `arithmetic that overflows is an error, and not rounded`() {
        #expect(throws: ConditionError.self) {
            try holds("balance + 1 - balance = 1", state: #"{"balance":\#(Int64.max)}"#)
        }
    }

    @Test func `only a date that exists is a date`() throws {
        #expect(try value("date(id)", id: "2026-12-01T23:30:00-01:00") == "2026-12-02")
        for id in ["2026-02-30", "5", "now"] { #expect(try value("date(id)", id: id)?.isNull == true, "\(id)") }
        // Early releases have stored the seconds since 2001.
        #expect(try value("date(due)", of: #"{"due":86400}"#) == "2001-01-02")
    }

    @Test func `a large state can be searched, but not at any cost`() throws {
        let state = #"{"word":"\#(String(repeating: "a", count: 1 << 20))needle"}"#
        #expect(try holds("word LIKE '%needle' AND instr(upper(word), 'NEEDLE') > 0", state: state))
        for (condition, reason) in [
            ("word LIKE '%\(String(repeating: "a", count: 900))b'", "too long"),
            ("instr(word, substr(word, 500000) || 'x') > 0", "too long"),
            ("length(word || word || word || word || word) > 0", "a value of more than"),
        ] {
            let error = #expect(throws: ConditionError.self) { try holds(condition, state: state) }
            #expect(error?.message.contains(reason) == true, "\(error?.message ?? "")")
        }
    }

    @Test func `many steps are interrupted, but waiting for the machine is no work`() throws {
        let connection = try MemoryDatabase()
        let budget = try ExpressionBudget(for: connection.handle)
        defer { withExtendedLifetime(budget) {} }
        sqlite3_create_function_v2(
            connection.handle, "pause", 0, SQLITE_UTF8, nil, { _, _, _ in sqlite3_sleep(600) }, nil, nil, nil)
        func count(to limit: Int, of value: String) -> Int32 {
            budget.begin(stateBytes: 0)
            let numbers =
                "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < \(limit))"
            return sqlite3_exec(connection.handle, "\(numbers) SELECT count(\(value)) FROM numbers", nil, nil, nil)
        }
        #expect(count(to: 1_000, of: "iif(n = 500, pause(), n)") == SQLITE_OK)
        #expect(count(to: 10_000_000, of: "n") == SQLITE_INTERRUPT)
    }
}
