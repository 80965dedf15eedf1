import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued) struct LedgerTests {
    private let ledger = EntityTester<Ledger>()

    private var figures: [Int64] { [ledger.state.balance, ledger.state.held, ledger.state.available] }

    private func refusal(of command: some Command<Ledger>) throws -> Ledger.Refusal {
        let before = ledger.state
        let refusal = try #require(throws: Ledger.Refusal.self) { try ledger.send(command) }
        #expect(ledger.state == before)
        return refusal
    }

    private func json(_ value: some Encodable) throws -> String {
        String(decoding: try JSON.encode(value), as: UTF8.self)
    }

    @Test func `credits are reserved, settled once, and explained`() throws {
        try ledger.send(Ledger.Add(by: 1_000, note: "top-up"))
        let reserved = try ledger.send(Ledger.Reserve(hold: "a", by: -100, min: 0, releaseIn: 60))
        #expect(try json(reserved) == #"{"balance":1000,"held":100,"available":900,"until":60000}"#)
        let settled = try ledger.send(Ledger.Settle(hold: "a", by: -37))
        #expect(try json(settled) == #"{"balance":963,"held":0,"available":963,"overrun":0,"late":false}"#)
        #expect(try refusal(of: Ledger.Settle(hold: "a", by: -37)).reason == .unknownHold)
        #expect(try refusal(of: Ledger.Release(hold: "a")).reason == .unknownHold)
        #expect(ledger.timers.isEmpty)
        #expect(
            try ledger.events.map(json) == [
                #"{"added":{"by":1000,"balance":1000,"note":"top-up"}}"#,
                #"{"reserved":{"by":0,"balance":1000,"hold":"a","estimate":-100,"until":60000}}"#,
                #"{"settled":{"by":-37,"balance":963,"hold":"a","estimate":-100}}"#,
            ])
        #expect(
            try json(ledger.state)
                == #"{"balance":963,"held":0,"available":963,"holds":{},"expired":{},"undelivered":[]}"#)
    }

    @Test func `a limit counts only the holds that move towards it`() throws {
        try ledger.send(Ledger.Add(by: 100))
        try ledger.send(Ledger.Reserve(hold: "down", by: -60, min: 0))
        try ledger.send(Ledger.Reserve(hold: "up", by: 500, max: 600))
        #expect(figures == [100, 560, 540])
        #expect(
            try json(try refusal(of: Ledger.Reserve(hold: "more", by: -41, min: 0)))
                == #"{"reason":"limit","balance":100,"held":560,"available":540,"by":-41,"min":0}"#)
        #expect(try refusal(of: Ledger.Add(by: -41, min: 0)).min == 0)
        #expect(try refusal(of: Ledger.Add(by: 1, max: 600)).max == 600)
        #expect(try ledger.send(Ledger.Add(by: -40, min: 0, max: 0)).balance == 60)
    }

    @Test func `an open hold is extended by the same amount, and never shortened`() throws {
        try ledger.send(Ledger.Reserve(hold: "a", by: 10, max: 10, releaseIn: 60))
        ledger.context.now += .seconds(50)
        #expect(
            try ledger.send(Ledger.Reserve(hold: "a", by: 10, max: 10, releaseIn: 60)).until.milliseconds == 110_000)
        #expect(try ledger.send(Ledger.Reserve(hold: "a", by: 10, releaseIn: 1)).until.milliseconds == 110_000)
        #expect(try refusal(of: Ledger.Reserve(hold: "a", by: 11)).reason == .holdDiffers)
        try ledger.fire("expiry")
        #expect(figures == [0, 10, 10] && ledger.timers["expiry"]?.milliseconds == 110_000)
        try ledger.fire("expiry")
        #expect(figures == [0, 0, 0])
    }

    @Test func `holds that have run out count no more while the timer is late`() throws {
        var quota = LedgerRunner()
        for number in 0..<600 { try quota.send(Ledger.Reserve(hold: "h\(number)", by: 1, max: 600, releaseIn: 1)) }
        quota.now += .milliseconds(999)
        let early = #expect(throws: Ledger.Refusal.self) { try quota.send(Ledger.Add(by: 1, max: 600)) }
        quota.now += .milliseconds(1)
        let late = #expect(throws: Ledger.Refusal.self) { try quota.send(Ledger.Add(by: 601, max: 600)) }
        #expect(early?.held == 600 && late?.held == 0)
        #expect(try quota.send(Ledger.Reserve(hold: "all", by: 600, max: 600)).held == 600)
        // One decision records 500 expiries, and the timer the rest.
        #expect(quota.state.held == 700 && quota.timer == quota.now)
        quota.fire()
        #expect(quota.state.held == 600)
    }

    @Test func `a settlement above the estimate or up to a day late still charges`() throws {
        for name in ["a", "b"] { try ledger.send(Ledger.Reserve(hold: name, by: -10, min: -20, releaseIn: 1)) }
        try ledger.fire("expiry")
        ledger.context.now += .days(1)
        #expect(try refusal(of: Ledger.Settle(hold: "a", by: 35)).reason == .wrongSign)
        let settled = try ledger.send(Ledger.Settle(hold: "a", by: -35))
        #expect(settled.late && settled.overrun == 25 && settled.balance == -35)
        ledger.context.now += .milliseconds(1)
        #expect(try refusal(of: Ledger.Settle(hold: "b", by: -1)).reason == .unknownHold)
        try ledger.fire("expiry")
        #expect(try json(ledger.state).contains(#""expired":{}"#) && ledger.timers.isEmpty)
    }

    @Test(arguments: [Int64(1), -1]) func `a strict settlement takes only what is held`(sign: Int64) throws {
        func strict(_ name: String, _ amount: Int64) throws -> Ledger.Settle {
            let text = #"{"hold":"\#(name)","by":\#(sign * amount),"strict":true}"#
            return try JSON.decode(Ledger.Settle.self, from: Array(text.utf8), isWhole: true)
        }
        for name in ["a", "b"] { try ledger.send(Ledger.Reserve(hold: name, by: sign * 10, releaseIn: 1)) }
        ledger.context.now += .milliseconds(999)
        #expect(try refusal(of: strict("a", 11)).reason == .limit)
        #expect(try ledger.send(strict("a", 10)).balance == sign * 10)
        ledger.context.now += .milliseconds(1)
        let late = try refusal(of: strict("b", 1))
        #expect(late.reason == .unknownHold && late.description.contains("has run out"))
    }

    @Test func `attempts of one call do not block each other, and one of them is charged`() throws {
        func attempt(_ name: String, _ amount: Int64) -> Ledger.Reserve {
            Ledger.Reserve(hold: "attempt~\(name)", by: -amount, min: -150)
        }
        for command in [attempt("b~1", 20), attempt("a~1", 100), attempt("a~2", 130), attempt("b~2", 20)] {
            try ledger.send(command)
        }
        for command in [attempt("a~3", 131), attempt("c~1", 1)] { #expect(try refusal(of: command).reason == .limit) }
        #expect(try JSON.decode(Ledger.self, from: JSON.encode(ledger.state)) == ledger.state)
        #expect(try ledger.send(Ledger.Settle(hold: "attempt~a~1", by: -37)).held == 40)
        #expect(try refusal(of: Ledger.Settle(hold: "attempt~a~2", by: -37)).reason == .unknownHold)
        try ledger.fire("expiry")
        try ledger.send(Ledger.Settle(hold: "attempt~b~2", by: -3))
        #expect(try refusal(of: Ledger.Settle(hold: "attempt~b~1", by: -3)).reason == .unknownHold)
        #expect(figures == [-40, 0, -40])
    }

    @Test func `attempts are listed until they end, even if they have expired`() throws {
        try ledger.send(Ledger.Reserve(hold: "attempt~a~2", by: -1, releaseIn: 1))
        try ledger.fire("expiry")
        for name in ["attempt~a~1", "attempt~b~1", "plain"] { try ledger.send(Ledger.Reserve(hold: name, by: -1)) }
        let list = try ledger.ask(Ledger.Attempts(prefix: "attempt~a~"))
        #expect(list.held == 3)
        #expect(list.holds.map(\.hold) == ["attempt~a~2", "attempt~a~1"])
        try ledger.send(Ledger.Settle(hold: "attempt~a~1", by: -1))
        #expect(try ledger.ask(Ledger.Attempts()).holds.map(\.hold) == ["attempt~b~1"])
    }

    @Test func `no figure leaves the range of 64 bits`() throws {
        try ledger.send(Ledger.Reserve(hold: "up", by: .max))
        #expect(try refusal(of: Ledger.Add(by: 1)).reason == .overflow)
        #expect(try refusal(of: Ledger.Reserve(hold: "down", by: -1)).reason == .overflow)
        #expect(try ledger.send(Ledger.Settle(hold: "up", by: .max)).available == .max)
        #expect(try refusal(of: Ledger.Reserve(hold: "down", by: .min)).reason == .overflow)
        try ledger.send(Ledger.Reserve(hold: "down", by: -1))
        #expect(try ledger.send(Ledger.Settle(hold: "down", by: .min)).overrun == .max)
        #expect(try refusal(of: Ledger.Add(by: .min)).reason == .overflow)
    }

    @Test func `open holds are limited, and listed in pages`() throws {
        var ledger = LedgerRunner()
        for number in 0..<Ledger.Limit.openHolds { try ledger.send(Ledger.Reserve(hold: "h\(number)", by: 1)) }
        let refusal = #expect(throws: Ledger.Refusal.self) { try ledger.send(Ledger.Reserve(hold: "more", by: 1)) }
        let full = ledger.state
        #expect(refusal?.reason == .tooManyHolds)
        let pages = sequence(first: Ledger.OpenHolds().answer(full)) { page in
            page.next.map { Ledger.OpenHolds(after: $0).answer(full) }
        }
        #expect(pages.flatMap(\.holds).map(\.hold) == (0..<Ledger.Limit.openHolds).map { "h\($0)" }.sorted())
    }

    @Test func `holds that have run out stay chargeable, however many there are`() throws {
        var leaky = LedgerRunner()
        for number in 0..<Ledger.Limit.keptHolds {
            try leaky.send(Ledger.Reserve(hold: "h\(number)", by: 1, releaseIn: 1))
            leaky.now += .seconds(1)
        }
        let refusal = #expect(throws: Ledger.Refusal.self) { try leaky.send(Ledger.Reserve(hold: "more", by: 1)) }
        #expect(refusal?.reason == .tooManyHolds)
        #expect(try leaky.send(Ledger.Settle(hold: "h0", by: 1)).late)
        try leaky.send(Ledger.Reserve(hold: "more", by: 1))
    }

    @Test func `further changes name their sender, and a refused one is recorded`() throws {
        let (quota, usage) = (EntityTester<Ledger>(), EntityTester<Counter>())
        try quota.send(Ledger.Reserve(hold: "a", by: 10))
        try ledger.send(Ledger.Reserve(hold: "a", by: -10))
        let change = Ledger.Change(id: "quota", by: 7, hold: "a")
        let also = [change, change, Ledger.Change(kind: .counter, id: "usage", by: 7)]
        try ledger.send(Ledger.Settle(hold: "a", by: -7, note: "chat", also: also))
        #expect(try ledger.deliver(ledger.messages[0], to: quota))
        #expect(try !ledger.deliver(ledger.messages[0], to: quota))
        #expect(try ledger.deliver(ledger.messages[0], to: usage))
        #expect(quota.state.balance == 7 && quota.state.held == 0 && usage.state.balance == 7)
        #expect(try json(quota.events.last).hasSuffix(#""note":"chat","from":"tester"}}"#))
        let refused = try ledger.ask(Ledger.UndeliveredChanges(of: 2)).undelivered
        #expect(refused.map(\.change) == [change] && refused[0].reason.hasSuffix("or never existed"))
        #expect(try ledger.ask(Ledger.UndeliveredChanges(of: 1)).undelivered.isEmpty)
    }

    @Test func `a refused change that has left the list does not pass for delivered`() {
        var sender = Ledger()
        for revision in 1...UInt64(Ledger.Limit.undelivered) + 1 {
            let change = Ledger.Change(id: "a", by: 1)
            sender.apply(.undelivered(by: 0, balance: 0, revision: revision, change: change, reason: "no"))
        }
        let lists = [nil, 1, 2].map { Ledger.UndeliveredChanges(of: $0).answer(sender) }
        #expect(lists.map(\.complete) == [false, false, true] && lists.map(\.undelivered.count) == [100, 0, 1])
    }

    @Test(arguments: [Ledger.Reserve(hold: "a", by: 5_000, min: 0), Ledger.Reserve(hold: "a", by: -1, max: 5)])
    func `a reservation's only limit must be able to apply`(command: Ledger.Reserve) throws {
        let decision = try command.decide(Ledger(), in: Context(id: "a"))
        #expect(decision.problem?.message.contains("no effect") == true && decision.events.isEmpty)
    }

    @Test(arguments: [
        (#"{"hold":"a b","by":1}"#, "visible ASCII"), (#"{"hold":"","by":1}"#, "visible ASCII"),
        (#"{"hold":"é","by":1}"#, "visible ASCII"), (#"{"hold":"a","by":0}"#, "must not be 0"),
        (#"{"hold":"a","by":1,"releaseIn":0}"#, "1 to 31622400 seconds"),
        (#"{"hold":"a","by":1,"min":2,"max":1}"#, "above `max`"), (#"{"hold":"a","by":1,"maximum":1}"#, "maximum"),
        (#"{"hold":"a","by":1,"note":"\#(String(repeating: "é", count: 129))"}"#, "has 258 bytes"),
    ])
    func `an invalid reservation cannot be read`(text: String, reason: String) {
        let error = #expect(throws: JSONError.self) {
            try JSON.decode(Ledger.Reserve.self, from: Array(text.utf8), isWhole: true)
        }
        #expect(error?.description.contains(reason) == true)
    }

    @Test(arguments: [
        (#"{"id":"","by":1}"#, "id is empty"), (#"{"kind":"counter","id":"a","by":1,"hold":"h"}"#, "no holds"),
        (#"{"kind":"account","id":"a","by":1}"#, "also[0].kind"), (#"{"id":"a","by":1,"min":0}"#, "min"),
        (Array(repeating: #"{"id":"a","by":1}"#, count: 1_001).joined(separator: ","), "has 1001 changes"),
    ])
    func `an invalid change cannot be read`(text: String, reason: String) {
        let error = #expect(throws: JSONError.self) {
            try JSON.decode(Ledger.Add.self, from: Array(#"{"by":1,"also":[\#(text)]}"#.utf8), isWhole: true)
        }
        #expect(error?.description.contains(reason) == true)
    }
}
