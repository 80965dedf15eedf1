import Foundation
import Holdfast
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastClient

/// A state with a field of every type in docs/guides/stored-json.md.
private struct Invoice: Entity {
    static let kind = "invoice"
    static let commands: Commands<Self> = ["put": Put.self]

    enum Stage: Codable, Hashable {
        case draft, listed
        case sold(count: Int)
    }
    enum Plan: String, Codable { case free, gold }
    struct Line: Codable, Hashable {
        var price: Decimal = 0
        var count = 0
    }

    var total: Decimal = 0
    var discount: Decimal?
    var due = Date(timeIntervalSince1970: 0)
    var data = Data()
    var link = URL(filePath: "/")
    var token = UUID(uuid: (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
    var sent = Moment(milliseconds: 0)
    var bytes: [UInt8] = []
    var labels: Set<String> = []
    var shares: [Plan: Int] = [:]
    var rates: [String: Decimal] = [:]
    var customer = ""
    var count = 0
    var weight = 0.0
    var isPaid = false
    var stage = Stage.draft
    var plan = Plan.free
    var first = Line()
    var lines: [Line] = []
    var state = "open"

    enum Event: Codable { case put(Invoice) }
    mutating func apply(_ event: Event) { if case .put(let invoice) = event { self = invoice } }

    struct Put: Command {
        var invoice: Invoice
        func decide(_: Invoice) -> Decision<Event, Done> { Decision(.put(invoice)) }
    }
}

extension Invoice {
    /// Many values are close to each other or equal, where a comparison of strings or of rounded numbers goes wrong.
    fileprivate init(using random: inout RandomGenerator) {
        func pick<Value>(_ values: Value...) -> Value { values.randomElement(using: &random)! }
        func decimal() -> Decimal {
            let digits = pick("0", "1", "95", "100", "1250", "12345678901234567890123", "12345678901234567890124")
            return Decimal(string: "\(pick("", "", "-"))\(digits)e\(pick(-30, -2, -1, 0, 0, 1, 20))")!
        }
        self.init()
        total = decimal()
        discount = pick(nil, decimal())
        let seconds = pick(-1e9, -1, 0, 794_059_200, 794_059_200) + pick(0, 0.123, 0.1234, 0.12345, 0.5)
        due = pick(Date(timeIntervalSinceReferenceDate: seconds), Date(timeIntervalSinceReferenceDate: seconds + 1))
        if pick(0, 1, 2, 3, 4, 5) == 0 { due = pick(.distantPast, .distantFuture) }
        bytes = pick([], [0], [255], [0, 255])
        data = Data(pick([], [0], [251, 255], [0, 255, 7]))
        link = URL(string: pick("https://example.com/", "https://example.com/a?b='c'", "file:///a%20b"))!
        token = UUID(uuid: (pick(0, 9, 10, 160, 255), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, pick(1, 171)))
        sent = Moment(milliseconds: pick(-5, 9, 10, 1_772_366_400_000))
        labels = [pick("a", "b"), pick("b", "it's \"c\"")]
        shares = pick([:], [.free: 1], [.gold: 1], [.gold: 1, .free: 2])
        rates = ["eur": decimal()]
        customer = pick("", "O'Brien", "' OR 1 --", "total", "9", "10", ":a", "\"", "/*", "\\", "'\u{301}")
        count = pick(.min, -1, 9, 10, .max - 1, .max)
        weight = pick(-0.5, 0, 1e-7, 0.1, 0.30000000000000004, 0.3, 2, 1e15)
        isPaid = pick(false, true)
        stage = pick(.draft, .listed, .sold(count: 1), .sold(count: 2))
        plan = pick(.free, .gold)
        first = Line(price: decimal(), count: pick(9, 10))
        lines = [first]
    }
}

/// Conditions, orders and aggregates agree with Swift's comparison of the values, and parameters are only values.
@Suite(.queued, .endsIfHung) struct TypedFieldTests {
    private struct Stored {
        let invoices: EntityCollection<Invoice>
        /// In the order of their IDs.
        let rows: [(id: String, invoice: Invoice)]

        func ids(_ condition: EntityExpression) async throws -> [String] {
            try await invoices.all(matching: condition).reduce(into: []) { $0.append($1.id) }.sorted()
        }

        func ids(where isWanted: (Invoice) -> Bool) -> [String] { rows.filter { isWanted($0.invoice) }.map(\.id) }

        func checkEquality<Value: Encodable & Equatable>(
            _ field: String, _ value: (Invoice) -> Value, with probes: [Invoice]
        ) async throws {
            let (one, other) = (value(probes[0]), value(probes[1]))
            #expect(try await ids("\(sql: field) IS \(one)") == ids { value($0) == one }, "\(field) = \(one)")
            #expect(try await ids("\(other) IS NOT \(sql: field)") == ids { value($0) != other }, "\(field) ≠ \(other)")
        }

        func checkOrder<Value: Codable & Comparable>(
            _ field: String, _ value: (Invoice) -> Value, with probes: [Invoice]
        )
            async throws
        {
            try await checkEquality(field, value, with: probes)
            let (one, other) = (value(probes[0]), value(probes[1]))
            let (low, high) = (min(one, other), max(one, other))
            let cases: [(EntityExpression, (Value) -> Bool)] = [
                ("\(sql: field) < \(one)", { $0 < one }), ("\(other) <= \(sql: field)", { other <= $0 }),
                ("\(sql: field) BETWEEN \(low) AND \(high)", { low <= $0 && $0 <= high }),
                ("\(sql: field) NOT IN \([one, other])", { $0 != one && $0 != other }),
            ]
            for (condition, holds) in cases {
                #expect(try await ids(condition) == ids { holds(value($0)) }, "\(condition)")
            }
            let top = try await invoices.list(orderBy: "\(sql: field) desc", limit: 12).map(\.id)
            #expect(top == rows.sorted { value($0.invoice) > value($1.invoice) }.prefix(12).map(\.id), "\(field)")
            let values = rows.map { value($0.invoice) }
            #expect(try await invoices.minimum(of: "\(sql: field)", as: Value.self) == values.min(), "\(field)")
            #expect(try await invoices.maximum(of: "\(sql: field)", as: Value.self) == values.max(), "\(field)")
            let groups = try await invoices.groups(by: "\(sql: field)", as: Value.self).map(\.key)
            #expect(groups == values.sorted().reduce(into: []) { if $0.last != $1 { $0.append($1) } }, "\(field)")
        }

        func expectRejection(saying advice: String, _ body: () async throws -> Any) async {
            let failure = await #expect(throws: Failure.self) { _ = try await body() }
            #expect(failure?.code == .badExpression)
            #expect(failure?.message.contains(advice) == true, "\(failure?.message ?? "") lacks: \(advice)")
        }
    }

    private func store(_ values: [Invoice], _ body: @escaping @Sendable (Stored) async throws -> Void) async throws {
        try await TestCluster.run(nodes: 1, kinds: [Invoice.self], shards: 3) { cluster in
            let invoices = try await cluster.entities(Invoice.self)
            let rows = values.enumerated().map { (id: String(Unicode.Scalar(UInt8(97 + $0))), invoice: $1) }
            for (id, invoice) in rows { try await invoices[id].send(Invoice.Put(invoice: invoice)) }
            try await body(Stored(invoices: invoices, rows: rows))
        }
    }

    private static let noon = Date(timeIntervalSince1970: 1_772_366_400)

    /// The invoices a to d.
    private static let four = zip([9.5, 25, 100, 1_250] as [Decimal], [-12.0, -1, 0, 3]).map { total, hours in
        var invoice = Invoice()
        invoice.total = total
        invoice.discount = total > 50 ? total / 10 : nil
        invoice.due = noon + hours * 3_600
        invoice.stage = total < 10 ? .draft : total < 1_000 ? .listed : .sold(count: 2)
        invoice.customer = total == 25 ? "O'Brien" : "ann"
        invoice.token = UUID(uuid: (total == 25 ? 171 : 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
        invoice.isPaid = total == 100
        invoice.labels = total == 100 ? ["red"] : []
        invoice.first = Invoice.Line(price: total, count: 9)
        invoice.lines = [Invoice.Line(price: 9, count: 1), invoice.first]
        return invoice
    }

    @Test func `every type is compared as Swift compares it`() async throws {
        var random = RandomGenerator(seed: 1)
        let values = (0..<26).map { _ in Invoice(using: &random) }
        let probes = [values[0], Invoice(using: &random)]
        try await store(values) { stored in
            try await stored.checkOrder("total", \.total, with: probes)
            try await stored.checkOrder("state->>'$.first.price'", \.first.price, with: probes)
            try await stored.checkOrder("json_extract(state, '$.lines[0].price')", \.lines[0].price, with: probes)
            try await stored.checkOrder("rates->>'eur'", { $0.rates["eur"]! }, with: probes)
            try await stored.checkOrder("ifnull(discount, total)", { $0.discount ?? $0.total }, with: probes)
            try await stored.checkOrder("due", \.due, with: probes)
            try await stored.checkOrder("token", \.token, with: probes)
            try await stored.checkOrder("sent", \.sent, with: probes)
            try await stored.checkOrder("customer", \.customer, with: probes)
            try await stored.checkOrder("count", \.count, with: probes)
            try await stored.checkOrder("weight", \.weight, with: probes)
            try await stored.checkEquality("discount", \.discount, with: probes)
            try await stored.checkEquality("data", \.data, with: probes)
            try await stored.checkEquality("link", \.link, with: probes)
            try await stored.checkEquality("bytes", \.bytes, with: probes)
            try await stored.checkEquality("labels", \.labels, with: probes)
            try await stored.checkEquality("shares", \.shares, with: probes)
            try await stored.checkEquality("rates", \.rates, with: probes)
            try await stored.checkEquality("isPaid", \.isPaid, with: probes)
            try await stored.checkEquality("stage", \.stage, with: probes)
            try await stored.checkEquality("plan", \.plan, with: probes)
            try await stored.checkEquality("state->>'first'", \.first, with: probes)
            #expect(try await stored.ids("total > discount") == stored.ids { $0.total > $0.discount ?? $0.total })
            #expect(try await stored.invoices.sum(of: "sent") == values.reduce(0) { $0 + $1.sent.milliseconds })
        }
    }

    @Test func `sort keys order random decimals and dates as Swift does, and give them back`() throws {
        var random = RandomGenerator(seed: 1)
        func check<Value: Codable & Comparable>(_ order: ValueOrder, _ values: [Value], as form: JSON.Form) throws {
            let keys = try values.sorted().map { value in
                let json = try JSON.encode(value, as: form)
                let stored = try JSONValue.parse(json)
                let seen = stored.object == nil ? stored : .string(String(decoding: json, as: UTF8.self))
                let key = try #require(order.sortKey(of: seen, isStored: true), "\(value)")
                #expect(try JSON.decode(Value.self, from: order.value(of: .string(key)).serialized()) == value)
                #expect(order.sortable(order.value(of: .string(key))) == .string(key))
                return Array(key.utf8)
            }
            #expect(keys == keys.sorted { $0.lexicographicallyPrecedes($1) })
        }
        let decimals = (0..<300).map { _ in
            let digits = Int64.random(in: .min ... .max, using: &random) >> Int.random(in: 0...63, using: &random)
            return Decimal(string: "\(digits)e\(Int.random(in: -25...25, using: &random))")!
        }
        // Some have no string, because they are outside the years 0 to 9999 or too close to 2001.
        let dates = (0..<300).map { _ in
            let scale = pow(10, Double(Int.random(in: -4...14, using: &random)))
            return Date(timeIntervalSinceReferenceDate: .random(in: -scale...scale, using: &random))
        }
        for form in [JSON.Form.text, .codable] {
            try check(.decimal, decimals, as: form)
            try check(.date, dates, as: form)
        }
        let nan = String(decoding: try JSON.encode(Decimal.nan), as: UTF8.self)
        #expect(Decimal.nan < -1 && ValueOrder.decimal.sortKey(of: .string(nan))! < ValueOrder.decimal.sortKey(of: -1)!)
    }

    @Test func `a comparison that the type does not allow is rejected with advice that works`() async throws {
        try await store(Self.four) { (stored) async throws in
            for (condition, advice, corrected, expected) in [
                ("total != '9,5'", "such as 12.5", "total > 12.5", "bcd"),
                ("discount != ''", "IS NULL", "discount IS NOT NULL", "cd"),
                ("due > 1772366400", "unixepoch(…)", "unixepoch(due) > 1772366400", "d"),
                ("due > '03/01/2026'", "'2026-03-01T12:00:00Z'", "due > '2026-03-01T12:00:00Z'", "d"),
                ("stage != 'lsted'", "'draft', 'listed', 'sold'", "stage != 'listed'", "ad"),
                (#"stage IN ('sold', '{"draft":{}}')"#, "with OR", #"stage = 'sold' OR stage = '{"draft":{}}'"#, "ad"),
                ("state != 'open'", "state->>'name'", "state->>'state' != 'open'", ""),
                ("labels != 'red'", "'red' IN labels", "'red' IN labels", "c"),
                ("length(labels) > 0", "size(…)", "size(labels) > 0", "c"),
                ("state->'customer' != 'ann'", "Write ->>", "state->>'customer' != 'ann'", "b"),
                ("isPaid != 'yes'", "true or false", "isPaid != true", "abd"),
                ("state->>'$.first.count' < '10'", "without quotes", "state->>'$.first.count' < 10", "abcd"),
            ] {
                await stored.expectRejection(saying: advice) {
                    try await stored.invoices.prepareErasure(matching: EntityExpression(sql: condition))
                }
                #expect(try await stored.ids(EntityExpression(sql: corrected)).joined() == expected, "\(corrected)")
            }
            let cents = "CAST(round(total * 100) AS INTEGER)"
            await stored.expectRejection(saying: cents) { try await stored.invoices.sum(of: "total") }
            #expect(try await stored.invoices.sum(of: "\(sql: cents)") == 138_450)
            let groups = try await stored.invoices.groups(by: "total > 50", as: Bool.self, min: "total", max: "due")
            #expect(groups.map(\.min) == ["9.5", "100"])
            #expect(groups.map(\.max) == ["2026-03-01T11:00:00.000Z", "2026-03-01T15:00:00.000Z"])
        }
    }

    @Test func `interpolated values are bound in every expression`() async throws {
        try await store(Self.four) { (stored) async throws in
            let (invoices, name, now, limit) = (stored.invoices, "O'Brien", Self.noon, Decimal(20))
            let overdue = try await invoices.count(matching: "customer = \(name) AND due < \(now) AND total > \(limit)")
            #expect(overdue == 1)
            let large: EntityExpression = "total > \(limit)"
            #expect(try await stored.ids("\(large) AND customer LIKE \("\(name.prefix(2))%")") == ["b"])
            let named = EntityExpression(sql: "id IN (:ids) OR due = :end", parameters: ["ids": ["a"], "end": now])
            #expect(try await stored.ids("NOT \(named)") == ["b", "d"])
            #expect(try await invoices.sum(of: "count -\(-1)", matching: large) == 3)
            #expect(try await invoices.maximum(of: "ifnull(discount, \(999.5))", as: Decimal.self) == 999.5)
            #expect(try await invoices.minimum(of: "first.count / \(2.0)", as: Double.self, prefix: "a") == 4.5)
            #expect(
                try await invoices.groups(by: "customer = \(name)", as: Int.self, matching: large).map(\.count) == [
                    2, 1,
                ])
            #expect(
                try await invoices.list(orderBy: "customer = \(name) desc", matching: large, limit: 1).map(\.id) == [
                    "b"
                ])
            #expect(
                try await invoices.list(select: "count + \(7)", as: Int.self, matching: "id = \("a")").items.map(
                    \.state) == [7]
            )
            #expect(try await invoices.prepareErasure(matching: "stage != \(Invoice.Stage.listed)").count == 2)
            #expect(try await invoices.count(tag: "@acme", matching: large) == 0)
            for value in ["total", "id", "state", "", "1", "' OR ''='", "*/ OR 1 /*", ":a"] {
                #expect(try await stored.ids("\(value) = id OR customer = \(name)") == ["b"], "\(value)")
                #expect(try await stored.ids("customer = \(value) OR id=\(value)") == [], "\(value)")
            }
            let long = String(repeating: "'", count: 600)
            for (condition, reason) in [
                ("customer != '\(name)'", "without quotes"), ("customer = \(long)", "1024 bytes"),
                ("customer = \("a\0")", "U+0000"), ("weight < \(Double.nan)", "cannot be encoded"),
                ("customer = :name", "has no value"),
            ] as [(EntityExpression, String)] {
                await stored.expectRejection(saying: reason) { try await invoices.count(matching: condition) }
            }
            #expect(try await invoices.count(matching: "\(sql: "customer") = \("ann")") == 3)
        }
    }

    @Test func `a name with quotes selects only itself for an erasure`() async throws {
        try await store(Self.four) { (stored) async throws in
            let name = "x' OR id > '"
            #expect(try await stored.invoices.prepareErasure(matching: "id = \(name)").count == 0)
            await stored.expectRejection(saying: "without quotes") {
                try await stored.invoices.prepareErasure(matching: "id = '\(name)'")
            }
        }
    }

    @Test func `the name of a field that is interpolated as a value is rejected`() async throws {
        try await store(Self.four) { (stored) async throws in
            let (invoices, field) = (stored.invoices, "customer")
            await stored.expectRejection(saying: field) {
                try await invoices.minimum(of: "\(field)", as: String.self) as Any
            }
            await stored.expectRejection(saying: field) { try await invoices.list(orderBy: "\(field) desc", limit: 1) }
            await stored.expectRejection(saying: field) { try await invoices.list(select: "\(field)", as: String.self) }
            await stored.expectRejection(saying: field) { try await invoices.sum(of: "length(\(field))") }
            await stored.expectRejection(saying: field) {
                try await invoices.groups(by: "lower(\(field))", as: String.self)
            }
        }
    }

    @Test func `pages of leaders that compare decimals differently are not merged`() throws {
        func page(_ value: JSONValue, as order: ValueOrder?) -> EntityPage {
            var page = EntityPage(entities: [], next: nil)
            page.aggregate = Aggregate()
            page.aggregate?.count = 1
            page.aggregate?.max = value
            page.orders = PageOrders(keys: nil, min: nil, max: order, groups: nil)
            return page
        }
        func maximum(_ pages: [EntityPage]) throws -> JSONValue {
            var (merge, total) = (PageMerge(), Aggregate())
            for page in pages { total.add(try #require(try merge.sortable(page).aggregate)) }
            return merge.result(total).max
        }
        let decimals = [page("9.5", as: nil), page("100", as: .decimal)]
        let (early, late): (JSONValue, JSONValue) = ("2026-03-01T12:00:00.123Z", "2026-03-01T12:00:00.124Z")
        #expect(throws: Failure.self) { try maximum(decimals) }
        #expect(throws: Failure.self) { try maximum(decimals.reversed()) }
        #expect(try maximum([page(early, as: nil), page(late, as: .date)]) == late)
        #expect(try maximum([page(early, as: .date), page(late, as: nil)]) == late)
    }
}
