import HoldfastEntities
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastQueries

/// An owner's part of an aggregate or a sorted list.
@Suite(.queued) struct EntityWalkTests {
    private func row(_ id: String, _ value: String, isQuarantined: Bool = false) -> EntityRow {
        EntityRow(
            entity: Array(id.utf8),
            stored: StoredState(
                revision: 1, state: Array(#"{"n":\#(value)}"#.utf8), unapplied: isQuarantined ? Array("[1]".utf8) : nil)
        )
    }

    /// The page as the caller reads it.
    private func page(_ result: ListResult, where condition: String = "", _ rows: [EntityRow], limit: UInt32 = 100)
        throws -> EntityPage
    {
        var walk = try EntityWalk(EntitySelection([.condition: condition], as: result, limit: limit))
        for row in rows { try walk.take(row, isHidden: false, StaleStates()) }
        return try JSON.decode(EntityPage.self, from: JSON.encode(walk.page(endingAt: nil)))
    }

    @Test func `a part of a sum is exact, also beyond 64 bits`() throws {
        let rows = [row("a", "\(Int64.max)"), row("b", "\(Int64.max - 1)"), row("c", "9007199254740993")]
        let part = try #require(try page(.aggregate(sum: "n", min: "n", max: "n"), rows).aggregate)
        #expect(part.count == 3 && part.sum == 2 * Int128(Int64.max) - 1 + 9_007_199_254_740_993)
        #expect(part.min == 9_007_199_254_740_993 && part.max == .integer(.max))
    }

    @Test(arguments: [
        ("n", "1.5"), ("n", #""7""#), ("n", "null"), ("misspelt", "1"), ("n", "18446744073709551615"),
        ("state->>'n' * 2", "\(Int64.max)"),
    ])
    func `a value that is not an integer fails the sum`(value: String, stored: String) {
        let error = #expect(throws: ConditionError.self) { try page(.aggregate(sum: value), [row("a", stored)]) }
        #expect(error?.code == .badExpression && error?.message.contains("“a”") == true)
    }

    @Test func `values sort as in SQLite, with null last and ties by the ids' bytes`() throws {
        let rows = [
            row("null", "null"), row("text", #""1""#), row("odd", "9007199254740993"),
            row("real", "9007199254740992.0"),
            row("ä", "2"), row("a", "2.0"), row("Z", "2"), row("half", "2.5"), row("minus", "-2.5"),
        ]
        let ascending = ["minus", "Z", "a", "ä", "half", "real", "odd", "text", "null"]
        let descending = ["text", "odd", "real", "half", "Z", "a", "ä", "minus", "null"]
        for (order, ids) in [("n", ascending), ("state->>'n' ASC", ascending), (" n  desc ", descending)] {
            for limit in 1...rows.count {
                let found = try page(.ranking(order: order), rows, limit: UInt32(limit))
                #expect(found.entities.map(\.id) == Array(ids.prefix(limit)) && found.keys?.count == limit)
            }
        }
        let extremes = try page(.aggregate(min: "n", max: "id"), rows).aggregate
        #expect(extremes?.min == -2.5 && extremes?.max == "ä")
    }

    @Test func `groups are equal as in SQLite, and a page ends before they fill a frame`() throws {
        let rows = [row("a", "2"), row("b", "2.0"), row("c", #""2""#), row("d", "null"), row("e", "2.5")]
        let groups = try #require(try page(.groups(by: "n", max: "id"), rows).groups)
        #expect(groups.map(\.key) == [2, "2", .null, 2.5] && groups.map(\.aggregate.count) == [2, 1, 1, 1])
        #expect(groups.map(\.aggregate.max) == ["b", "c", "d", "e"])

        var walk = try EntityWalk(EntitySelection([:], as: .groups(by: "id", min: "id", max: "id"), limit: 1))
        for number in 0..<1_000 where !walk.isFull {
            try walk.take(row("\(number)" + String(repeating: "x", count: 500), "1"), isHidden: false, StaleStates())
        }
        #expect(walk.isFull)
        #expect(try JSON.encode(walk.page(endingAt: nil)).count < EntitySelection.pageBytesMax + 2_048)
    }

    @Test func `a state that cannot be read fails whatever depends on it`() throws {
        let placeholder = EntityRow(entity: [98], stored: StoredState(revision: 2, state: Array("null".utf8)))
        for unreadable in [row("b", "2", isQuarantined: true), placeholder] {
            let rows = [row("a", "1"), unreadable]
            let lists: [(ListResult, String)] = [
                (.aggregate(max: "n"), ""), (.groups(by: "n"), ""), (.aggregate(), "STATE->>'n' > 0"),
                (.ranking(order: "n"), ""),
                (.revisions, "state->>'n' IS NULL"), (.revisions, "n IS NULL"),
            ]
            for (result, condition) in lists {
                #expect(
                    #expect(throws: ConditionError.self) { try page(result, where: condition, rows) }?.code
                        == .quarantined)
            }
            var walk = try EntityWalk(EntitySelection([.select: EntitySelection.wholeState], as: .revisions, limit: 9))
            try walk.take(rows[0], isHidden: false, StaleStates())
            #expect(walk.page(endingAt: nil).entities.map { $0.state?.description } == [#"{"n":1}"#])
            let error = #expect(throws: ConditionError.self) {
                try walk.take(unreadable, isHidden: false, StaleStates())
            }
            #expect(error?.code == .quarantined)
            #expect(try page(.aggregate(), rows).aggregate?.count == 2)
            #expect(try page(.aggregate(sum: "n"), where: "id != 'b'", rows).aggregate?.sum == 1)
            #expect(try page(.revisions, rows).entities.map(\.revision) == [1, 2])
        }
    }

    @Test func `a condition with a zero byte is refused`() {
        let condition = "1\0x"
        #expect(throws: ConditionError.zeroByte) { try EntityWalk(EntitySelection(condition: condition, limit: 1)) }
    }

    private func message(_ result: ListResult = .states, where condition: String = "", members: [String]?) -> String? {
        var selection = EntitySelection([.condition: condition], as: result, limit: 1)
        selection.stateMembers = members
        do throws(ConditionError) {
            var walk = try EntityWalk(selection)
            try walk.take(row("a", "1"), isHidden: false, StaleStates())
            return nil
        } catch {
            return error.message
        }
    }

    @Test func `a name that no state can have is refused`() {
        let members = ["n", "tip"]
        for condition in [
            "m > 1", "N > 1", #""m" > 1"#, "state->>'m' > 1", "state->>'$.m' > 1", "json_extract(state, '$.m') > 1",
            "m IS NULL",
        ] {
            #expect(message(where: condition, members: members)?.contains("it has: n, tip") == true, "\(condition)")
        }
        for result in [ListResult.ranking(order: "m desc"), .ranking(order: "ID"), .aggregate(max: "m")] {
            #expect(message(result, members: members)?.contains("has no member") == true, "\(result)")
        }
        for condition in ["'n' > '1'", #"tip < "n""#, #""tip" != "n""#, "'id' != '42'"] {
            #expect(message(where: condition, members: members)?.contains("would be a string") == true, "\(condition)")
        }
        for condition in ["tip > 1", "ifnull(state->>'m', 0) > 1", "state->>'m' IS NULL", #"id = "n""#, "tip = 'n'"] {
            #expect(message(where: condition, members: members) == nil, "\(condition)")
        }
        #expect(message(where: "n > 0 AND state->>'m' > 1", members: nil) == nil)
        #expect(message(where: "m > 1", members: nil) != nil)
        #expect(message(where: "ifnull(n, '') = ''", members: members) == nil)
        #expect(message(.ranking(order: "2 desc"), members: members)?.contains("a constant") == true)
        for condition in [
            "n < '1,000'", #"state->>'n' = "1""#, "n < ''", #"n < "$LIMIT""#, "n BETWEEN 1 AND '9'",
            "json_extract(state, '$.n') < '9'", "ifnull(state->>'n', 0) < date('now')",
        ] {
            #expect(message(where: condition, members: members)?.contains("is a number") == true, "\(condition)")
        }
    }

    private func ids(where condition: String, members: [String] = ["n", "tip"], _ values: [String] = ["1", "2"]) throws
        -> String
    {
        var selection = EntitySelection(condition: CheckedExpression(condition).text.sql, limit: 9)
        selection.stateMembers = members
        var walk = try EntityWalk(selection)
        for (id, value) in zip(["a", "b"], values) { try walk.take(row(id, value), isHidden: false, StaleStates()) }
        return walk.page(endingAt: nil).entities.map(\.id).joined()
    }

    @Test(arguments: [
        (#""b" = "" OR id = "b""#, "b"), (#""" = "" OR id = """#, "ab"), (#""a" = "all" OR id GLOB "a*""#, "a"),
        ("'n' = '' OR id = 'n'", ""), ("state->>'n' != ''", "ab"), ("n IN ('null', 2, '2')", "b"),
        ("coalesce(n, state->>'m') = 1", "a"), (#"id > '' AND "tip" IS NULL"#, "ab"),
        ("'' = '' OR n > ''", "ab"), ("n = 1 AND ('' = '' OR n > '')", "a"), ("'false' OR n > 1", "b"),
        (#""n" BETWEEN 2 AND 9 AND "n" >= revision"#, "b"), (#""tip" IS NULL OR id = "tip""#, "ab"),
        ("'' != '' AND n > ''", ""), ("n > '' OR '' = ''", "ab"), ("'all' = 'all' OR n > 'all'", "ab"),
        (#"date("now", "-1 day") > "2020" AND n = 2"#, "b"), (#""1" = "0" OR n = 2"#, "b"),
        ("state->>'m' IS NULL OR state->>'m' > 1", "ab"), ("id = id", "ab"),
        ("CAST(n AS INTEGER) < '2'", "a"), (#"CASE id WHEN "tip" THEN 0 ELSE 1 END * n = 2"#, "b"),
        ("n IN (SELECT value FROM json_each('[1,2]') WHERE id > 0 AND value > 1)", "b"),
    ])
    func `a part that is always true or false is no mistake`(condition: String, expected: String) throws {
        #expect(try ids(where: condition) == expected)
    }

    @Test(arguments: [
        #""m" != 'x'"#, #"id > '' AND "m" NOT BETWEEN 1 AND 9"#, #"id > '' AND "Tip" != 'x'"#,
        #"id > '' AND "tip.to" != 'x'"#, "id > '' AND 'tip' != 'x'", "n != '2'", "n != '2' AND revision != 2",
        "id > '' AND state->>'m' > 1", #"n != "tip""#, #"n > 0 AND id != "n""#, #""n" = "" OR id = "n""#,
        "n > ''", "NOT '' = '' OR n > ''", "n = 1 AND '' = '' OR n > ''", "'true' AND n > 1", "n > 1 = '1'",
        #"n != "revison""#, "n != '5 EUR'", "abs(n) != '$keep'",
        #"iif("tip" = 'x', n, 0)"#, #"id LIKE "m%" AND "m" != 'x'"#, "'' != '' OR n > ''", "id = 'a' = '1'",
        "n < '9' AND id NOT IN (SELECT 'a')", #"id IN ("DE", "ID")"#, #"id = "state""#, "state->>'m' IS NOT 9",
        #"CAST("n" AS REAL) / revision < 1"#, #"max("n", 0) < revision"#, "CAST(n AS INTEGER) < '2026-12-01'",
        #"CAST(CASE WHEN id > '' THEN "n" ELSE 0 END AS INTEGER)"#, "CAST(substr(id, -10) AS DATE) < date('now')",
    ])
    func `a comparison that cannot be right is refused`(condition: String) {
        #expect(throws: ConditionError.self) { try ids(where: condition) }
    }

    @Test(arguments: [
        #"id LIKE 'a%' AND "status" != 'open'"#, #"id LIKE 'm%' AND "m" != "open""#, #""m" = "all" OR n = 1"#,
        "state->>'m' > 1 AND (id = 'b' OR id = 'a')", "state->>'m' > 1 AND id IS NOT NULL",
        "iif(revision > 0, state->>'m', NULL)", "ifnull(tip, 0) < state->>'m'",
    ])
    func `an unknown name is refused whatever else the condition has`(condition: String) {
        let error = #expect(throws: ConditionError.self) { try ids(where: condition) }
        #expect(error?.message.contains("has no member") == true)
    }

    @Test(arguments: ["integer 0", "INTEGER 0", "integer  0", "integer0"])
    func `a string in double quotes cannot name a column of the scan`(id: String) throws {
        let rows = [row(id, "7"), row("other", "5")]
        let sums = try ["=", "!="].map {
            try page(.aggregate(sum: "n"), where: "id \($0) \"\(id)\"", rows).aggregate?.sum
        }
        #expect(sums == [7, 5])
    }

    @Test func `a word in double quotes is also a member that only the state has`() throws {
        #expect(try ids(where: #"id > '' AND "n" = 'y'"#, members: [], [#""x""#, #""y""#]) == "b")
    }

    @Test func `select does not read an unknown word in double quotes as null`() throws {
        var selection = EntitySelection(condition: "", limit: 9)
        selection.select = #"iif("all" = "all" OR id = "b", n, 0)"#
        selection.stateMembers = ["n"]
        var walk = try EntityWalk(selection)
        #expect(throws: ConditionError.self) { try walk.take(row("a", "1"), isHidden: false, StaleStates()) }
    }

    @Test func `an erasure of a kind without a schema does not test an unknown member for null`() throws {
        func walk(_ condition: String, as result: ListResult) throws -> EntityWalk {
            var selection = EntitySelection([.condition: condition], as: result, limit: 9)
            selection.stateMembers = ["n"]
            return try EntityWalk(selection)
        }
        #expect(throws: ConditionError.self) { try walk("state->>'m' IS NULL", as: .revisions) }
        #expect(throws: Never.self) { try walk("state->>'m' IS NULL", as: .states) }
        #expect(throws: Never.self) { try walk("ifnull(state->>'m', 0) = 0", as: .revisions) }
        #expect(throws: Never.self) { try walk("state->>'$.n.any' IS NULL", as: .revisions) }
    }

    @Test func `a member in double quotes is no script's variable`() throws {
        #expect(try ids(where: #""n" != "" AND id = "n""#, [#""x""#, #""b""#]) == "b")
    }

    @Test func `a text differs from a number unless it spells one`() throws {
        #expect(try ids(where: "n = 5", [#""unlimited""#, "5"]) == "b")
        #expect(try ids(where: "ifnull(n, 0) != 0", ["null", #""5""#]) == "b")
        #expect(throws: ConditionError.self) { try ids(where: "n != 5", [#""x""#, #""5""#]) }
    }

    @Test func `a value in double quotes is the member`() throws {
        let rows = [row("a", "1"), row("b", "2")]
        #expect(try page(.ranking(order: #""n" desc"#), rows).entities.map(\.id) == ["b", "a"])
        #expect(try page(.aggregate(sum: #""n" * 2"#), where: "n > 0", rows).aggregate?.sum == 6)
    }

    @Test(arguments: [#"abs("n") > revision"#, #"abs(revision) != "n""#, #""n" - revision"#, #""n" * "n" = 4"#])
    func `a word in double quotes is a member where a number is needed`(condition: String) throws {
        #expect(try ids(where: condition) == "b")
    }

    @Test func `the type of a member is checked although the first state lacks it`() {
        #expect(throws: ConditionError(.otherType("n", isNumber: true))) { try ids(where: "n < '1'", ["null", "5"]) }
    }

    @Test(arguments: ["[]", "{}"], ["n > 0", "n", "NOT n", "revision > 0 AND NOT state->'n'", "n + 1 = 1"])
    func `a collection is not used as a number or a truth value`(value: String, condition: String) {
        #expect(throws: ConditionError(.collection("n", isObject: false))) { try ids(where: condition, [value]) }
    }

    @Test(arguments: ["n != '[]'", "length(n) > 2", "n IS NOT NULL AND n LIKE '%5%'"])
    func `a collection can be used as its text`(condition: String) throws {
        #expect(try ids(where: condition, ["[5]", "[]"]).count == 1)
    }

    @Test(arguments: ["n", "state, '$.n'", "state->'n'", "state->>'$.n'"])
    func `the length of an array is not taken of an object, for which SQLite gives 0`(arguments: String) throws {
        let condition = "json_array_length(\(arguments)) = 1"
        #expect(throws: ConditionError.self) { try ids(where: condition, [#"{"a":1}"#]) }
        #expect(try ids(where: condition, ["[5]", "[]"]).count == 1)
    }
}
