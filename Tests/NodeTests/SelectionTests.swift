import Foundation
import Holdfast
import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

/// A condition, and what it means in Swift.
private struct Condition {
    var expression: EntityExpression
    /// For messages.
    var text: String
    /// Whether Holdfast cannot know its meaning.
    var mayBeRejected = false
    var holds: (Rental) -> Bool
}

/// Makes random conditions. As in SQL, only `IS` and `IS NOT` hold for a missing value.
private struct ConditionMaker {
    var random: RandomGenerator
    let states: [Rental]
    private(set) var conditions: [Condition] = []

    init(random: RandomGenerator, states: [Rental]) {
        self.random = random
        self.states = states
    }

    private mutating func sample<Value>(_ value: (Rental) -> Value?) -> Value {
        states.compactMap(value).randomElement(using: &random)!
    }

    private func json(_ value: some Encodable) throws -> String {
        String(decoding: try JSON.encode(value), as: UTF8.self)
    }

    /// Adds a comparison with a bound value, and the same with a literal.
    private mutating func add(
        _ field: String, _ relation: String, _ value: some Encodable, mayBeRejected: Bool,
        holds: @escaping (Rental) -> Bool
    ) throws {
        let stored = try json(value)
        let string = try JSONValue.parse(stored).string ?? ("[{".contains(stored.first!) ? stored : nil)
        let literal = string.map { "'\($0.replacing("'", with: "''"))'" } ?? stored
        let (start, written) = ("\(field) \(relation)", "\(field) \(relation) \(literal)")
        conditions += [
            Condition(
                expression: "\(sql: start) \(value)", text: "\(start) bound \(stored)", mayBeRejected: mayBeRejected,
                holds: holds),
            Condition(expression: "\(sql: written)", text: written, mayBeRejected: mayBeRejected, holds: holds),
        ]
    }

    mutating func equate<Value: Encodable & Equatable>(
        _ field: String, mayBeRejected: Bool = false, _ value: @escaping (Rental) -> Value?
    ) throws {
        let wanted = value(states.randomElement(using: &random)!)
        let isEqual = Bool.random(using: &random)
        try add(field, isEqual ? "IS" : "IS NOT", wanted, mayBeRejected: mayBeRejected) {
            (value($0) == wanted) == isEqual
        }
        let list = [sample(value), sample(value)]
        let start = "\(field) \(isEqual ? "NOT IN" : "IN")"
        conditions.append(
            Condition(
                expression: "\(sql: start) \(list)", text: "\(start) bound \(try json(list))",
                mayBeRejected: mayBeRejected, holds: { value($0).map { list.contains($0) != isEqual } ?? false }))
    }

    mutating func order<Value: Encodable & Comparable>(
        _ field: String, mayBeRejected: Bool = false, _ value: @escaping (Rental) -> Value?
    ) throws {
        try equate(field, mayBeRejected: mayBeRejected, value)
        let relations: [(String, (Value, Value) -> Bool)] = [
            ("<", { $0 < $1 }), ("<=", { $0 <= $1 }), (">", { $0 > $1 }), (">=", { $0 >= $1 }),
        ]
        let (relation, compare) = relations.randomElement(using: &random)!
        let limit = sample(value)
        try add(field, relation, limit, mayBeRejected: mayBeRejected) { value($0).map { compare($0, limit) } ?? false }
    }

    /// Adds a comparison of two operands of one type.
    mutating func compare<Value: Comparable>(
        _ left: String, _ right: String, _ values: @escaping (Rental) -> (Value?, Value?)
    ) {
        addDoubtful("\(sql: left) < \(sql: right)", "\(left) < \(right)") { state in
            guard case (let left?, let right?) = values(state) else { return false }
            return left < right
        }
    }

    /// Adds the difference of two dates, which Swift gives in seconds.
    mutating func subtract(_ left: String, _ right: String, _ dates: @escaping (Rental) -> (Date?, Date?)) {
        let limit = [3_600.5, 86_400.5].randomElement(using: &random)!
        func holds(_ state: Rental) -> Bool {
            guard case (let left?, let right?) = dates(state) else { return false }
            return abs(left.timeIntervalSince(right)) > limit
        }
        addDoubtful("abs(\(sql: left) - \(sql: right)) > \(limit)", "\(left) - \(right)", holds: holds)
    }

    /// Adds tests for a value in a bound range.
    mutating func contain<Value: Encodable & Comparable>(_ field: String, _ value: @escaping (Rental) -> Value?) {
        let values = states.compactMap(value)
        let (low, high) = (values.min()!, values.max()!)
        func add(_ range: some Encodable & RangeExpression<Value>) {
            let holds = { (state: Rental) in value(state).map(range.contains) ?? false }
            addDoubtful("\(sql: field) IN \(range)", "\(field) IN \(range)", holds: holds)
            addDoubtful("\(sql: field) IN (\(Optional(range)))", "\(field) IN (\(range))", holds: holds)
            addDoubtful(
                "\(sql: field) IN (SELECT value FROM json_each(\(range)))", "json_each(\(range))", holds: holds)
        }
        add(low...high)
        add(low..<high)
        add(low...)
    }

    mutating func addCertain(_ expression: EntityExpression, _ text: String, holds: @escaping (Rental) -> Bool) {
        conditions.append(Condition(expression: expression, text: text, holds: holds))
    }

    /// Adds a condition that may be rejected.
    mutating func addDoubtful(_ expression: EntityExpression, _ text: String, holds: @escaping (Rental) -> Bool) {
        conditions.append(Condition(expression: expression, text: text, mayBeRejected: true, holds: holds))
    }

    /// Adds a combination of two earlier conditions.
    mutating func combine() {
        let (left, right) = (conditions.randomElement(using: &random)!, conditions.randomElement(using: &random)!)
        let isEither = Bool.random(using: &random)
        let (word, end) = isEither ? ("OR", "") : ("AND", "IS NOT TRUE")
        let combined = Condition(
            expression: "\(left.expression) \(sql: word) \(right.expression) \(sql: end)",
            text: "(\(left.text)) \(word) (\(right.text)) \(end)",
            mayBeRejected: left.mayBeRejected || right.mayBeRejected,
            holds: { isEither ? left.holds($0) || right.holds($0) : left.holds($0) && !right.holds($0) })
        conditions.append(combined)
    }
}

/// A selection means what it says, or is rejected.
@Suite(.queued, .endsIfHung) struct SelectionTests {
    private struct Stored {
        let rentals: EntityCollection<Rental>
        let states: [Rental]

        func ids(where holds: (Rental) -> Bool) -> [String] {
            states.indices.filter { holds(states[$0]) }.map { "r\($0)" }.sorted()
        }

        func list(_ condition: EntityExpression) async throws(Failure) -> [String] {
            try await rentals.list(matching: condition).items.map(\.id).sorted()
        }

        func check(_ condition: Condition) async {
            let expected = ids(where: condition.holds)
            do throws(Failure) {
                let listed = try await list(condition.expression)
                let count = try await rentals.count(matching: condition.expression)
                let erased = try await rentals.prepareErasure(matching: condition.expression).ids.sorted()
                #expect(listed == expected && count == expected.count && erased == expected, "\(condition.text)")
            } catch {
                #expect(condition.mayBeRejected && error.code == .badExpression, "\(condition.text): \(error)")
            }
        }

        func expectRejection(saying advice: String, _ body: () async throws -> Any?) async {
            let failure = await #expect(throws: Failure.self, "\(advice)") { _ = try await body() }
            #expect(failure?.code == .badExpression && failure?.message.contains(advice) == true, "\(advice)")
        }
    }

    private static let seed: UInt64 = 1

    private func store(_ body: @escaping @Sendable (Stored) async throws -> Void) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Rental.self]) { node in
            let seeds = (0..<20).map { Self.seed * 100 + $0 }
            let rentals = try await node.entities(Rental.self, shards: 2)
            for (index, seed) in seeds.enumerated() { try await rentals["r\(index)"].send(Rental.Put(seed: seed)) }
            try await body(Stored(rentals: rentals, states: seeds.map(Rental.init(seed:))))
        }
    }

    private static func rounded(_ date: Date, to seconds: Double) -> Date {
        Date(timeIntervalSince1970: (date.timeIntervalSince1970 / seconds).rounded(.down) * seconds)
    }

    @Test func `a random condition selects what Swift selects, in a list, an aggregate and an erasure`() async throws {
        try await store { (stored) async throws in
            var maker = ConditionMaker(random: RandomGenerator(seed: Self.seed), states: stored.states)
            try maker.order("price") { $0.price }
            try maker.order("discount") { $0.discount }
            try maker.order("ifnull(discount, price)") { $0.discount ?? $0.price }
            try maker.order("due") { $0.due }
            try maker.order("date(due)") { Self.rounded($0.due, to: 86_400) }
            try maker.order("datetime(paidAt, '+1 day')") { $0.paidAt.map { Self.rounded($0 + 86_400, to: 1) } }
            try maker.order("seen") { $0.seen }
            try maker.order("owner") { $0.owner }
            try maker.order("name") { $0.name }
            try maker.order("count") { $0.count }
            try maker.order("weight") { $0.weight }
            try maker.order("guests->>1") { $0.guests.upperBound }
            try maker.order("state->>'$.band[0]'") { $0.band.lowerBound }
            try maker.order("stay->>'start'") { $0.stay?.start }
            try maker.order("rates->>'eur'") { $0.rates["eur"] }
            try maker.order("state->>'$.terms.fee'") { $0.terms?.fee }
            try maker.order("json_extract(history, '$[0].until')") { $0.history.first?.until }
            try maker.order("deposit->>'before'") { $0.deposit?.before }
            try maker.order("deposit->>'count'", mayBeRejected: true) { $0.deposit?.count }
            try maker.order("area.side") { $0.area.side }
            try maker.order("round(price * 100)") { Int("\($0.price * 100)") }
            try maker.order("size(rates) + json_array_length(labels)") { $0.rates.count + $0.labels.count }
            try maker.order("period", mayBeRejected: true) { $0.period }
            try maker.order("terms->>'notice'", mayBeRejected: true) { $0.terms?.notice }
            try maker.order("stay", mayBeRejected: true) { $0.stay }
            try maker.order("deposit->>'after'", mayBeRejected: true) { $0.deposit?.after }
            try maker.equate("period") { $0.period }
            try maker.equate("zone") { $0.zone }
            try maker.equate("guests") { $0.guests }
            try maker.equate("code") { $0.code }
            try maker.equate("isSold") { $0.isSold }
            try maker.equate("stage") { $0.stage }
            try maker.equate("status") { $0.status }
            try maker.equate("level") { $0.level }
            try maker.equate("size") { $0.size }
            try maker.equate("labels") { $0.labels }
            try maker.equate("terms") { $0.terms }
            try maker.equate("terms->>'stage'") { $0.terms?.stage }
            try maker.equate("terms->>'status'") { $0.terms?.status }
            try maker.order("grade") { $0.grade }
            try maker.order("floor") { $0.floor }
            try maker.equate("risk") { $0.risk }
            try maker.equate("terms->>'nights'") { $0.terms?.nights }
            for _ in 0..<20 { maker.combine() }
            try maker.order("risk", mayBeRejected: true) { $0.risk }
            try maker.order("urgency", mayBeRejected: true) { $0.urgency }
            try maker.order("load", mayBeRejected: true) { $0.load }
            try maker.order("terms->>'risk'", mayBeRejected: true) { $0.terms?.risk }
            try maker.order("ifnull(terms->>'risk', risk)", mayBeRejected: true) { $0.terms?.risk ?? $0.risk }
            maker.compare("risk", "terms->>'risk'") { ($0.risk, $0.terms?.risk) }
            maker.subtract("due", "paidAt") { ($0.due, $0.paidAt) }
            maker.subtract("terms->>'until'", "ifnull(paidAt, due)") { ($0.terms?.until, $0.paidAt ?? $0.due) }
            maker.subtract("datetime(due)", "datetime(paidAt)") { ($0.due, $0.paidAt) }
            maker.subtract("(SELECT value->>'until' FROM json_each(history))", "stay->>'start'") {
                ($0.history.first?.until, $0.stay?.start)
            }
            try maker.order("area->>'square'", mayBeRejected: true) { $0.area.side * $0.area.side }
            maker.addCertain("\("b") IN labels", "in a set") { $0.labels.contains("b") }
            maker.addCertain("discount IN offers", "in an array") { $0.discount.map($0.offers.contains) ?? false }
            maker.addCertain("25 IN (SELECT value FROM json_each(rates))", "in a dictionary") { $0.rates["eur"] == 25 }
            maker.contain("count") { $0.count }
            for range in [2...3, 0...6] {
                maker.addCertain("count IN \(range)", "count IN \(range)") { range ~= $0.count }
            }
            maker.addCertain("count NOT IN \(1..<4)", "count NOT IN 1..<4") { !(1..<4).contains($0.count) }
            maker.addDoubtful("count IN \(Int.min...Int.max)", "count IN all integers") { _ in true }
            maker.contain("terms->>'fee'") { $0.terms?.fee }
            maker.addDoubtful("5 IN (SELECT value FROM json_each(guests))", "in a range") { $0.guests.contains(5) }
            maker.addDoubtful("EXISTS (SELECT 1 FROM json_each(terms, '$.nights') WHERE value = 5)", "nested range") {
                $0.terms?.nights.contains(5) == true
            }
            maker.addDoubtful("name + name = name || name", "joined strings") { _ in true }
            for condition in maker.conditions { await stored.check(condition) }
        }
    }

    @Test func `an unclear condition is rejected with advice, in a list, an aggregate and an erasure`() async throws {
        try await store { (stored) async throws in
            let (ids, field) = (["r1", "r2"], "name")
            let cases: [(EntityExpression, String)] = [
                ("status != 'payed'", "'open', 'paid'"), ("status != \("payed")", "'open', 'paid'"),
                ("status != 1", "'open', 'paid'"), ("level != 2", "1, 10"), ("size != 1", "'S', 'L'"),
                ("terms->>'status' NOT IN ('open', 'Paid')", "'open', 'paid'"), ("stage != \("None")", "'draft'"),
                ("state->>'$.terms.fees' IS NULL", "notice, fee"), ("state->>'$.trms.fee' > 1", "“trms”"),
                ("stage->'lsted' IS NULL", "draft, listed"), ("history->>'fee' IS NULL", "an array"),
                ("state->>'paidOn' IS NULL", "“paidOn”"), ("period > \(Duration.seconds(5))", "no order"),
                ("deposit->>'after' > 50", "filter"), ("area->>'square' IS NULL", "filter"),
                ("date(due) > '01/02/2027'", "date that exists"), ("due < \("30d")", "date that exists"),
                ("due > \("")", "date that exists"), ("date(due) NOT IN \(["2026-11-31"])", "date that exists"),
                ("id NOT IN \("r1,r2")", "not an array"), ("NOT (id IN (\("r1,r2")))", "not an array"),
                ("count * \("0,5") < 1", "a number is needed"), ("id != \(ids)", "after IN"),
                ("id NOT IN (\(ids), 'r3')", "after IN"), ("id NOT IN \([ids])", "after IN"),
                ("id NOT LIKE \(ids)", "a string is needed"), ("\(field) != \("Ann")", "sql: name"),
                ("risk < \(Rental.Risk.high)", "its own order"), ("urgency > 1", "its own order"),
                ("due - paidAt > 60", "unixepoch(…)"), ("count IN \(2...)", "BETWEEN"), ("5 IN guests", "BETWEEN"),
                ("terms->>'zip' != 10115", "is a string"), ("state->>'$.byStatus.paid' IS NULL", "an array"),
                ("count = 0 OR 1", "IN (0, 1)"),
            ]
            for (condition, advice) in cases {
                await stored.expectRejection(saying: advice) { try await stored.list(condition) }
                await stored.expectRejection(saying: advice) { try await stored.rentals.count(matching: condition) }
                await stored.expectRejection(saying: advice) {
                    try await stored.rentals.prepareErasure(matching: condition)
                }
            }
            for field in ["risk", "terms->>'risk'", "ifnull(terms->>'risk', 'low')", "load"] {
                await stored.expectRejection(saying: "its own order") {
                    try await stored.rentals.list(orderBy: "\(sql: field)", limit: 1)
                }
                await stored.expectRejection(saying: "its own order") {
                    try await stored.rentals.maximum(of: "\(sql: field)", as: String.self)
                }
            }
        }
    }

    @Test func `results have the types of their fields`() async throws {
        try await store { (stored) async throws in
            let (rentals, states) = (stored.rentals, stored.states)
            func check<Key: Decodable & Hashable & Sendable>(_ field: String, _ key: (Rental) -> Key) async throws {
                let groups = try await rentals.groups(by: "\(sql: field)", as: Key.self)
                let expected = Dictionary(grouping: states, by: key).mapValues(\.count)
                #expect(Dictionary(uniqueKeysWithValues: groups.map { ($0.key, $0.count) }) == expected, "\(field)")
                let selected = try await rentals.list(select: "(\(sql: field))", as: Key.self, matching: "id = 'r1'")
                #expect(selected.items.map(\.state) == [key(states[1])], "\(field)")
            }
            let discount = try #require(states.compactMap(\.discount).first)
            let groups = try await rentals.groups(by: "ifnull(discount, \(discount))", as: Decimal.self)
            let discounts = states.map { $0.discount ?? discount }
            #expect(groups.flatMap { Array(repeating: $0.key, count: $0.count) } == discounts.sorted())
            #expect(groups.count == Set(discounts).count)
            try await check("stage") { $0.stage }
            try await check("risk") { $0.risk }
            try await check("isSold") { $0.isSold }
            try await check("terms") { $0.terms }
            try await check("period") { $0.period }
            try await check("date(due)") { Self.rounded($0.due, to: 86_400) }
            #expect(try await rentals.maximum(of: "price", as: Decimal.self) == states.map(\.price).max())
            #expect(try await rentals.maximum(of: "date(due)", as: String.self) == "2027-01-02")
        }
    }
}
