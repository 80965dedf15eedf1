import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastQueries

extension RowCondition {
    fileprivate func holds(id: [UInt8], revision: UInt64, state: [UInt8]?) throws -> Bool {
        try RowEvaluator(self)?.holds(id: id, revision: revision, state: state) == true
    }
}

/// Clients' expressions can read one row and nothing else.
@Suite(.queued) struct RowConditionTests {
    private func holds(_ expression: String, state: String? = #"{"balance":5,"items":["a","b"],"name":"x"}"#) throws
        -> Bool
    {
        try RowCondition(expression).holds(id: Array("alice".utf8), revision: 7, state: state.map { Array($0.utf8) })
    }

    private func scalar(_ value: String, of state: String) throws -> JSONValue? {
        let evaluator = try RowEvaluator(values: [RowCondition(value: value)])
        _ = try evaluator?.holds(id: [97], revision: 1, state: Array(state.utf8))
        return evaluator?.value(at: 0)
    }

    @Test func `a condition is evaluated against a row's id, revision and state`() throws {
        for (expression, expected) in [
            ("state->>'balance' < 10", true), ("state->>'balance' > 10", false),
            ("id = 'alice' AND revision = 7", true), ("id LIKE 'b%'", false),
            ("EXISTS (SELECT 1 FROM json_each(state->'items') WHERE value = 'b')", true),
            ("state->>'nothing' < 10", false), ("1 -- so it is", true),
            ("NULL", false), ("revision", true), ("0", false),
            ("(SELECT count(*) FROM json_tree(state)) = 6", true),
        ] { #expect(try holds(expression) == expected, "\(expression)") }
        #expect(try holds("state IS NULL", state: nil))
        #expect(try !holds("state->>'balance' < 10", state: nil))
        #expect(try holds("state = ''", state: ""))
    }

    @Test func `one condition serves many rows`() throws {
        let condition = try #require(try RowEvaluator(RowCondition("state->>'n' % 2 = 0")))
        for number in 0..<10 {
            #expect(
                try condition.holds(id: [97], revision: 1, state: Array("{\"n\":\(number)}".utf8)) == (number % 2 == 0))
        }
    }

    @Test(arguments: [
        "", " ", "hall.city < 10", "state->>'balance' <", "1;", "1; DROP TABLE entities", "1), (2", "1)", "(1", "1 /*",
        "?4", ":x", "id = ?", "(SELECT id FROM holdfast_row)", "1) UNION ALL SELECT (id", "\"", "a\0b",
        "(SELECT sql FROM sqlite_master)", "(SELECT 1 FROM entities)", "(SELECT 1 FROM pragma_table_list)",
        "load_extension('x')",
        "(WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c) > 0",
        "(ATTACH 'x' AS y)", "(INSERT INTO x VALUES (1))",
        "writefile('/tmp/x', 'y')", "readfile('/etc/passwd')", "length(zeroblob(1000000000))",
        "abs(-9223372036854775808)",
        String(repeating: "(", count: 600) + "1" + String(repeating: ")", count: 600),
        "1 OR " + String(repeating: "1 OR ", count: 300) + "1",
    ])
    func `an invalid or forbidden expression is refused with a reason`(expression: String) {
        let error = #expect(throws: ConditionError.self) { try holds(expression) }
        #expect(error?.message.hasPrefix("the expression cannot be used: ") == true)
    }

    @Test(arguments: [
        "sum(state->>'balance')", "count(*)", "revision = max(revision)", "(SELECT sum(revision))", "rank() OVER ()",
    ])
    func `an aggregate function over entities is refused, as it would see only one`(expression: String) {
        #expect(throws: ConditionError.aggregateFunction) { try RowCondition(expression) }
        #expect(throws: ConditionError.aggregateFunction) { try RowCondition(select: expression) }
        #expect(throws: ConditionError.aggregateFunction) { try RowCondition(value: expression) }
    }

    @Test func `an aggregate function over a part of one state is allowed`() throws {
        #expect(try holds("(SELECT sum(value) FROM json_each(state)) = max(6, 1)", state: "[1,2,3]"))
    }

    @Test func `an expression that takes too long is interrupted`() {
        let items = "[" + (0..<2_000).map(String.init).joined(separator: ",") + "]"
        let error = #expect(throws: ConditionError.self) {
            try holds(
                "(SELECT count(*) FROM json_each(state) a, json_each(state) b, json_each(state) c) > 0", state: items)
        }
        #expect(error?.message.contains("too long") == true, "\(error?.message ?? "")")
    }

    @Test(arguments: [
        ("balance < 10", true), ("balance > 10", false), (#""balance" > 100"#, false), (#"100 < "balance""#, false),
        (#"abs("balance") = 5"#, true), (#""balance" BETWEEN 1 AND 9"#, true), (#""balance" > revision"#, false),
        (#"id = 'alice' AND "name" = "x""#, true), (#""name" != 'x'"#, false), ("[balance] = `balance`", true),
        (#"state->>"balance" = balance"#, true), (#"id = "alice""#, true), (#""alice" = "id""#, true),
        (#"id IN ("bob", "alice")"#, true), (#"id LIKE "a%" AND id BETWEEN "a" AND "b""#, true),
        (#"json_extract(state, "$.balance") = 5"#, true), (#"state->'items'->>0 = "a""#, true),
        (#"EXISTS (SELECT 1 FROM json_each(items) WHERE value = "c" OR "value" = "b")"#, true),
        (#"date("2026-01-02") > '2026'"#, true), (#"'"balance" > 1' = '"balance" > ' || 1 -- "x" > 1"#, true),
        ("0 + state->'balance' > 100", false),
    ])
    func `members can be named like columns, and texts in double quotes stay texts`(expression: String, expected: Bool)
        throws
    {
        #expect(try holds(expression) == expected)
    }

    @Test(arguments: [
        "id > '' AND state->'balance' > -100", "100 < state->'balance'", "NOT (state->'balance') > 100",
        "state->'balance' NOT BETWEEN 0 AND 100", "state->'items'->0 IN (1, 2)",
    ])
    func `a JSON text is not compared with a number`(expression: String) {
        #expect(throws: ConditionError(.jsonWithNumber)) { try holds(expression) }
    }

    @Test func `a number in JSON text is ranked as a number`() throws {
        let value = "state->'n'"
        #expect(try scalar(value, of: #"{"n":9}"#) == .integer(9))
        #expect(try scalar(value, of: #"{"n":"9"}"#) == .string(#""9""#))
        #expect(try holds("json_array_length(state->'items') > 1"))
    }

    @Test func `an id equals the number that it spells, but is not ordered by it`() throws {
        for (expression, expected) in [
            ("id = 42", true), ("id != 42", false), ("id NOT IN (7, 42)", false), ("CAST(id AS INTEGER) > 100", false),
            ("length(id) > 1", true), ("id + 0 < 100", true),
        ] {
            let result = try RowCondition(expression).holds(id: Array("42".utf8), revision: 1, state: nil)
            #expect(result == expected, "\(expression)")
        }
        for expression in [
            "id > 100", "100 <= id", #""id" BETWEEN 1 AND 9"#, "id NOT IN (7, 00501)", "id != +49", "2026-12-01 = id",
        ] {
            #expect(throws: ConditionError(.idWithNumber), "\(expression)") { try holds(expression) }
        }
    }

    @Test(arguments: [
        "'balance > 100'", #"revision > 0 AND NOT ("balance > 100")"#, "balance = 5 OR 50", "balance = 5 OR -5",
    ])
    func `a constant in place of a comparison is refused`(expression: String) {
        #expect(throws: ConditionError.loneConstant) { try holds(expression) }
        #expect(throws: ConditionError.loneConstant) { try RowCondition(value: expression) }
    }

    @Test(arguments: [
        "substr(id, -5, 2) != 12", "25 < (lower(id))", "substr(id, 6) >= 2026-12-01", "state > 100", "revision > '5'",
        "'balance' > 1", #""0" != 0"#, "'balance' > revision",
        "abs(balance) < '9'", "balance / 100 < '10'",
        "unixepoch(substr(id, -10)) < strftime('%s', 'now', '-90 days')",
        "strftime('%Y', id) > strftime('%Y', 'now') - 1",
    ])
    func `a text is not compared with a number`(expression: String) {
        #expect(throws: ConditionError(.textWithNumber)) { try holds(expression) }
    }

    @Test(arguments: [
        "0 < balance < 10", "balance = 5 || balance + 1 > 9", "id LIKE 'a%' || id LIKE 'b%'",
        "balance < 10 || balance > 100",
        "id > '' AND (balance > 1 & balance < 9)",
    ])
    func `comparisons in a row are refused`(expression: String) {
        #expect(throws: ConditionError(.chainedComparisons)) { try holds(expression) }
    }

    @Test(arguments: [
        "1 AND balance = 5 OR 0", "(balance > 1) = (revision > 1)", "iif(balance > 1, revision > 1, revision < 1)",
        "CASE WHEN balance > 9 THEN revision < 1 ELSE revision > 1 END = 1", "balance BETWEEN 1 AND 9",
        "substr(id, 1, 1) != 1 || 'x'", "substr(id, 1, 1) + 0 = 0", "CAST(substr(id, 2) AS INTEGER) = 0",
        "length(trim(id)) = 5", "id != 2 * length(id)", "id IN ('alice', -5)", "length(id) - 5 != id",
        "balance = 6 OR 1", #"balance = 6 OR "1""#, "revision != ''", "revision IN (7, '7')", "balance > 1 = 1",
        "balance = 6 = false", "id LIKE 'b' || '%' = 0", "id BETWEEN 'a' || 'a' AND 'b'", "balance > 9 != revision > 1",
    ])
    func `what only resembles a mistake is evaluated`(expression: String) throws {
        #expect(try holds(expression))
    }

    @Test func `functions whose cost is counted give SQLite's results`() throws {
        for expression in [
            "instr(id, 'ic') = 3", "replace(id, 'a', 'A') = 'Alice'", "trim(id, 'ae') = 'lic'", "id GLOB 'a*'",
            "id LIKE 'AL_CE'", "'a%' LIKE 'a!%' ESCAPE '!'", "printf('%s %.2c', id, 'x') = 'alice xx'",
            "json_array(json_patch('{}', '{\"a\":1}')) = '[{\"a\":1}]'", "instr(NULL, 'a') IS NULL", "printf() IS NULL",
        ] { #expect(try holds(expression), "\(expression)") }
    }

    @Test(arguments: [
        ("instr(hex(zeroblob(400000)), hex(zeroblob(200000)) || '1')", "a value of more than"),
        ("instr(hex(zeroblob(30000)), hex(zeroblob(15000)) || '1')", "too long"),
        ("trim(hex(zeroblob(30000)), printf('%.9000c', 'x') || '0')", "too long"),
        ("hex(zeroblob(30000)) LIKE '%' || hex(zeroblob(9000)) || '1'", "too long"),
        ("printf('%.2000000000c', 'x')", "too long"), ("printf('%.*c', 2000000000, 'x')", "too long"),
    ])
    func `a single call that would take too long is refused before it runs`(expression: String, reason: String) {
        let error = #expect(throws: ConditionError.self) { try holds(expression) }
        #expect(error?.message.contains(reason) == true, "\(error?.message ?? "")")
    }

    @Test func `waiting for the machine is no work`() throws {
        let connection = try MemoryDatabase()
        let budget = try ExpressionBudget(for: connection.handle)
        sqlite3_create_function_v2(
            connection.handle, "pause", 0, SQLITE_UTF8, nil, { _, _, _ in sqlite3_sleep(600) }, nil, nil, nil)
        let numbers = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 1000)"
        budget.begin(stateBytes: 0)
        defer { withExtendedLifetime(budget) {} }
        #expect(throws: Never.self) {
            try connection.execute("\(numbers) SELECT count(iif(n = 500, pause(), n)) FROM numbers")
        }
    }

    @Test func `a large state can be searched`() throws {
        let state = #"{"name":"\#(String(repeating: "a", count: 1 << 20))needle"}"#
        #expect(try holds("name LIKE '%needle' AND instr(upper(state), 'NEEDLE')", state: state))
    }
}
