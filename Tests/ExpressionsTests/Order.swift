import Foundation
import HoldfastEntities

/// A state with a field of every type that the checker treats differently.
struct Order: Entity {
    static let kind = "order"
    static let commands: Commands<Self> = [:]

    enum Stage: Codable, Hashable {
        case draft, listed
        case sold(count: Int)
    }
    enum Plan: String, Codable { case free, gold }
    /// Its order is not that of its raw values.
    enum Hazard: String, Codable, CaseIterable, Comparable {
        case low, high, extreme

        static func < (left: Self, right: Self) -> Bool {
            allCases.prefix { $0 != right }.contains(left)
        }
    }
    enum Urgency: Codable, Comparable { case low, high }
    /// It is stored as a number, but has an order of its own.
    struct Size: RawRepresentable, Codable, Comparable {
        var rawValue: Int

        static func < (left: Self, right: Self) -> Bool { left.rawValue > right.rawValue }
    }
    struct Line: Codable, Hashable {
        var price: Decimal = 0
        var count = 0
        var label = "x"
        var parts: [Int] = []
    }

    var balance = 0
    var free = 0
    var tip: Int?
    var name = "ann"
    var isPaid = false
    var total: Decimal = 0
    var due = Date(timeIntervalSince1970: 0)
    var paidAt: Date?
    var token = UUID(uuid: (0xAB, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
    var period = Duration.seconds(1)
    var guests = 1...4
    var stage = Stage.draft
    var plan = Plan.free
    var hazard = Hazard.low
    var holds: [String: Int] = [:]
    var shares: [Plan: Int] = [:]
    var first = Line()
    var lines: [Line] = []
    var labels: Set<String> = []
    var urgency = Urgency.low
    var size = Size(rawValue: 0)

    enum Event: Codable { case none }
    mutating func apply(_ event: Event) {}

    static var samples: [Order] {
        var (a, b, c) = (Order(), Order(), Order())
        a.balance = 5
        a.total = 9.5
        b.balance = 50
        b.free = 1
        b.tip = 3
        b.name = "Bob"
        b.isPaid = true
        b.total = 100
        // 2026-12-01 at noon
        b.due = Date(timeIntervalSince1970: 1_796_126_400)
        b.paidAt = b.due
        b.stage = .listed
        b.plan = .gold
        b.hazard = .high
        b.holds = ["call": 2]
        b.lines = [Line(price: 100), Line(price: 25)]
        b.labels = ["blue", "red"]
        b.size = Size(rawValue: 2)
        c.balance = 500
        c.name = "cy"
        c.total = 1_250
        // 2027-01-01 at midnight
        c.due = Date(timeIntervalSince1970: 1_798_761_600)
        c.token = UUID(uuid: (0xCD, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
        c.stage = .sold(count: 2)
        c.hazard = .extreme
        c.first = Line(price: 25, count: 7, label: "5")
        return [a, b, c]
    }
}
