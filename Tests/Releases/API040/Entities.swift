// Counters with limits, decisions with several events, timers that stay, and moments.
import Foundation
import Holdfast
import HoldfastTesting

struct Kettle: Entity {
    static let kind = "kettle"
    static let commands: Commands<Self> = ["boil": Boil.self, "cool": Cool.self]

    enum Event: Codable, Hashable { case filled, boiled, cooled }

    var isHot = false

    mutating func apply(_ event: Event) { isHot = event == .boiled }

    struct Boil: Command {
        func decide(_ kettle: Kettle) -> Decision<Event, Bool> {
            Decision(.filled, .boiled, reply: kettle.isHot)
                .after(.seconds(60), as: "cool", send: Cool(), unlessPending: true)
        }
    }

    struct Cool: OwnCommand {
        func decide(_ kettle: Kettle) -> Decision<Event, Done> { Decision(.cooled) }
    }
}

func runTester() throws {
    let kettle = EntityTester<Kettle>()
    try check(!kettle.send(Kettle.Boil()) && kettle.events == [.filled, .boiled])
    let timers = kettle.timers
    kettle.context.now += .seconds(40)
    try check(kettle.send(Kettle.Boil()) && kettle.timers == timers)
    try check(kettle.fire("cool") && kettle.events.last == .cooled)

    let counter = EntityTester<Counter>()
    try check(counter.send(Counter.Add(by: 4, min: 0, max: 5, expiresIn: 60)) == 4)
    do {
        try counter.send(Counter.Add(by: 2, max: 5))
        try check(false)
    } catch let refusal as Counter.OutOfRange {
        try check(refusal == Counter.OutOfRange(balance: 4, by: 2, min: nil, max: 5))
    }
    try check(counter.timers.keys.map { try counter.fire($0) } == [true])
    try check(counter.send(Counter.SetBalance(to: 9)) == 0 && counter.state.balance == 9)
}

func runMoments() throws {
    var moment = Moment(Date(timeIntervalSince1970: 1_772_400_600))
    try check(moment == Moment(iso8601: "2026-03-01T21:30:00Z") && moment.day(in: "UTC") == "2026-03-01")
    moment += .hours(3)
    try check(Date(moment).timeIntervalSince1970 == 1_772_411_400 && moment.day(in: "UTC") == "2026-03-02")
}

func compile(_ add: Counter.Add, _ set: Counter.SetBalance, _ refusal: Counter.OutOfRange) {
    settable(add, Int64.self, \.by)
    settable(add, Int64?.self, \.min, \.max, \.expiresIn)
    settable(set, Int64.self, \.to)
    settable(refusal, Int64.self, \.balance, \.by)
    settable(refusal, Int64?.self, \.min, \.max)
    let _: [any Command<Counter> & Hashable] = [add, set, Counter.Add(by: 1)]
    let _: any Error & Codable & Hashable & CustomStringConvertible = Counter.OutOfRange(balance: 1, by: 1)
}
