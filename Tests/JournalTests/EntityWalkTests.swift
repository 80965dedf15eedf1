import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastQueries
@testable import HoldfastShards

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
        let selection = EntitySelection([.condition: condition], as: result, limit: limit)
        var walk = try EntityWalk(selection.typed(n: "integer"))
        for row in rows { try walk.take(row, isHidden: false, StaleStates()) }
        return try EntityPage(encoded: walk.page(endingAt: nil).encoded())
    }

    @Test func `a part of a sum is exact, also beyond 64 bits`() throws {
        let rows = [row("a", "\(Int64.max)"), row("b", "\(Int64.max - 1)"), row("c", "9007199254740993")]
        let part = try #require(try page(.aggregate(sum: "n", min: "n", max: "n"), rows).aggregate)
        #expect(part.count == 3 && part.sum == 2 * Int128(Int64.max) - 1 + 9_007_199_254_740_993)
        #expect(part.min == 9_007_199_254_740_993 && part.max == .integer(.max))
    }

    @Test func `groups by tag are the same with and without SQLite`() throws {
        let parts = ["", "a:", "@a:", "@ab:", "x@a:", "@:", "@ä:"]
        for seed in modelSeeds(fixed: 1...20, new: 200) {
            var dice = RandomGenerator(seed: seed)
            let rows = (0..<60).map { number in
                let id = (0..<2).compactMap { _ in parts.randomElement(using: &dice) }.joined() + "\(number)"
                // A number with 19 digits is left to SQLite, so the two ways alternate within a page.
                return row(id, Int.random(in: 0..<4, using: &dice) == 0 ? "1000000000000000000" : "\(number)")
            }
            let result = ListResult.groups(by: "tag", sum: "n", min: "tag")
            let groups = try #require(try page(result, rows).groups)
            #expect(groups.count > 2 && groups.allSatisfy { $0.key == $0.aggregate.min }, "seed \(seed)")
            #expect(try groups == page(result, where: "revision > 0", rows).groups, "seed \(seed)")
        }
    }

    @Test func `a page has the JSON that the previous release reads`() throws {
        let text = """
            {"entities":[{"id":"a","revision":1,"state":{"n":1}},{"id":"b","revision":2,"state":null},\
            {"id":"c","revision":3,"state":null,"quarantined":true}],"next":"c","keys":[1,"x",null],\
            "aggregate":{"count":2,"sum":"-18446744073709551616","min":0.5,"max":"z"},\
            "groups":[{"key":7,"aggregate":{"count":1,"sum":"3","min":null,"max":null}}],"stateVersion":2}
            """
        let page = try EntityPage(encoded: Array(text.utf8))
        #expect(page.entities.map(\.state?.description) == [#"{"n":1}"#, "null", nil])
        #expect(String(decoding: page.encoded(), as: UTF8.self) == text)
    }

    @Test(arguments: [
        ("n", "1.5"), ("n", #""7""#), ("n", "null"), ("n", "18446744073709551615"),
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
        #expect(walk.page(endingAt: nil).encoded().count < EntitySelection.pageBytesMax + 2_048)
    }

    @Test func `a list fails at a state that the serving code has not made`() throws {
        var stale = StaleStates()
        stale.codeIDs = [2]
        func list(version: UInt32) throws(ConditionError) {
            var walk = try EntityWalk(EntitySelection(limit: 9))
            let stored = StoredState(revision: 1, state: Array("{}".utf8), version: version)
            try walk.take(EntityRow(entity: [97], stored: stored), isHidden: false, stale)
        }
        try list(version: 2)
        #expect(#expect(throws: ConditionError.self) { try list(version: 1) }?.code == .quarantined)
    }

    @Test func `a state that cannot be read fails whatever depends on it`() throws {
        let placeholder = EntityRow(entity: [98], stored: StoredState(revision: 2, state: Array("null".utf8)))
        for unreadable in [row("b", "2", isQuarantined: true), placeholder] {
            let rows = [row("a", "1"), unreadable]
            let lists: [(ListResult, String)] = [
                (.aggregate(max: "n"), ""), (.groups(by: "n"), ""), (.aggregate(), "state->>'n' > 0"),
                (.ranking(order: "n"), ""), (.states, ""), (.states, "n < 2"),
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
}
