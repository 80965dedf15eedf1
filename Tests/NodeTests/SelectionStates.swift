import Foundation
import Holdfast
import HoldfastPrimitives

protocol OrderedByDeclaration: CaseIterable, Comparable {}

extension OrderedByDeclaration {
    static func < (left: Self, right: Self) -> Bool { allCases.prefix { $0 != right }.contains(left) }
}

/// A state for `SelectionTests`. The types that are hard to describe come first, so that they would hide the others.
struct Rental: Entity {
    static let kind = "rental"
    static let commands: Commands<Self> = ["put": Put.self]

    /// Its decoder accepts no made-up value.
    struct Code: Codable, Hashable {
        var text = "X-0"

        init(_ number: Int) { text = "X-\(number)" }

        init(from decoder: any Decoder) throws {
            text = try decoder.singleValueContainer().decode(String.self)
            guard text.hasPrefix("X-") else { throw CancellationError() }
        }

        func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
    }

    /// It stores other values than its raw values.
    enum Size: Int, Codable {
        case small, large

        init(from decoder: any Decoder) throws { self = try String(from: decoder) == "L" ? .large : .small }
        func encode(to encoder: any Encoder) throws { try (self == .large ? "L" : "S").encode(to: encoder) }
    }

    enum Stage: Codable, Hashable { case draft, listed, rejected(reason: String) }
    enum Status: String, Codable { case open, paid }
    enum Level: Int, Codable { case low = 1, high = 10 }

    // `Risk`, `Priority`, `Urgency` and `Load` are not stored in their order, but `Grade` and `Floor` are.
    enum Priority: String, Codable, OrderedByDeclaration { case critical, high, normal, low }
    enum Risk: String, Codable, OrderedByDeclaration { case low, medium, high, extreme }
    enum Urgency: Int, Codable, OrderedByDeclaration { case low = 3, high = 1 }
    enum Load: Codable, Hashable, Comparable { case empty, partial(percent: Int), full }
    enum Grade: String, Codable, OrderedByDeclaration { case good = "a", poor = "b" }
    enum Floor: Int, Codable, OrderedByDeclaration { case ninth = 9, tenth = 10 }

    struct Terms: Codable, Hashable {
        var notice = Duration.zero
        var fee: Decimal = 0
        var until = Date(timeIntervalSince1970: 0)
        var stage = Stage.draft
        var status = Status.open
        var zip = "10115"
        var risk = Risk.low
        var nights = 1...7
    }

    /// The initial state has no `Seal`, so nothing can be learnt about the fields after it.
    struct Deposit: Codable, Hashable {
        struct Seal: Codable, Hashable {
            init() {}

            init(from decoder: any Decoder) throws {
                guard try String(from: decoder) == "sealed" else { throw CancellationError() }
            }

            func encode(to encoder: any Encoder) throws { try "sealed".encode(to: encoder) }
        }

        var before: Decimal = 0
        var seal = Seal()
        var after: Decimal = 0
        var stage = Stage.draft
        var count = 0
    }

    /// It writes a field that it does not read.
    struct Area: Codable, Hashable {
        private enum Written: CodingKey { case side, square }

        var side = 0

        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: Written.self)
            try container.encode(side, forKey: .side)
            try container.encode(side * side, forKey: .square)
        }
    }

    var period = Duration.zero
    var zone = TimeZone.gmt
    var guests = 1...1
    var band: Range<Decimal> = 0..<1
    var code = Code(0)
    var stay: DateInterval?
    var price: Decimal = 0
    var discount: Decimal?
    var due = Date(timeIntervalSince1970: 0)
    var paidAt: Date?
    var seen = Moment(milliseconds: 0)
    var owner: UUID?
    var name = ""
    var count = 0
    var weight = 0.0
    var isSold = false
    var stage = Stage.draft
    var status = Status.open
    var level: Level?
    var size = Size.small
    var labels: Set<String> = []
    var rates: [String: Decimal] = [:]
    var byStatus: [Status: Int] = [.paid: 3]
    var byYear = [2026: 3]
    var terms: Terms?
    var history: [Terms] = []
    var deposit: Deposit?
    var area = Area()
    var risk = Risk.low
    var urgency: Urgency?
    var load = Load.empty
    var grade = Grade.good
    var floor = Floor.ninth
    var priority = Priority.low
    var offers: [Decimal] = []

    enum Event: Codable { case put(seed: UInt64) }
    mutating func apply(_ event: Event) { if case .put(let seed) = event { self = Rental(seed: seed) } }

    struct Put: Command {
        var seed: UInt64
        func decide(_: Rental) -> Decision<Event, Done> { Decision(.put(seed: seed)) }
    }
}

extension Rental {
    /// Few values, so that many are equal. Their strings sort differently from the values.
    init(seed: UInt64) {
        var random = RandomGenerator(seed: seed)
        func pick<Value>(_ values: Value...) -> Value { values.randomElement(using: &random)! }
        func decimal() -> Decimal { pick(-3.25, 0, 9.5, 25, 100, 1_250) }
        func duration() -> Duration { .seconds(pick(0, 5, 9, 10, 3_600)) }
        func date() -> Date {
            let hours: Double = pick(-24, 0, 0, 6, 24, 47)
            return Date(timeIntervalSince1970: 1_798_761_600 + hours * 3_600 + pick(0, 0, 0.25))
        }
        func anyStage() -> Stage { pick(.draft, .listed, .rejected(reason: "late"), .rejected(reason: "it's, no")) }
        func anyTerms() -> Terms {
            Terms(notice: duration(), fee: decimal(), until: date(), stage: anyStage(), status: pick(.open, .paid))
        }
        self.init()
        period = duration()
        zone = TimeZone(secondsFromGMT: pick(0, 3_600))!
        guests = pick(1...2, 1...10, 9...10)
        band = decimal()..<2_000
        code = Code(pick(1, 2))
        stay = pick(nil, DateInterval(start: date(), duration: pick(90, 100)))
        price = decimal()
        discount = pick(nil, decimal(), decimal())
        due = date()
        paidAt = pick(nil, date(), date())
        seen = Moment(milliseconds: pick(9, 10, 1_798_761_600_000))
        owner = pick(nil, UUID(uuid: (pick(9, 171), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1)))
        name = pick("Ann Lee", "O'Brien", "9", "10", "a,b")
        count = pick(-1, 9, 10)
        weight = pick(-0.5, 0.1, 2, 10)
        isSold = pick(false, true)
        stage = anyStage()
        status = pick(.open, .paid)
        level = pick(nil, .low, .high)
        size = pick(.small, .large)
        labels = pick([], ["a"], ["a", "b"])
        rates = pick([:], ["eur": decimal()])
        terms = pick(nil, anyTerms(), anyTerms())
        history = pick([], [anyTerms()])
        deposit = pick(nil, Deposit(before: decimal(), after: decimal(), stage: anyStage(), count: pick(9, 10)))
        area = Area(side: pick(3, 4))
        risk = pick(.low, .medium, .high, .extreme)
        terms?.risk = pick(.low, .medium, .high, .extreme)
        urgency = pick(nil, .low, .high)
        load = pick(.empty, .partial(percent: 9), .partial(percent: 10), .full)
        grade = pick(.good, .poor)
        floor = pick(.ninth, .tenth)
        priority = pick(.critical, .high, .normal, .low)
        offers = [1_250, price, decimal()]
    }
}
