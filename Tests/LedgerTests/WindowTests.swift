import Foundation
import HoldfastEntities
import HoldfastLedger
import HoldfastPrimitives
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued) struct WindowTests {
    private static let max: Int64 = 200

    private static func moment(_ text: String) throws -> Moment {
        Moment(milliseconds: Int64(try Date(text, strategy: .iso8601).timeIntervalSince1970) * 1_000)
    }

    /// The end of a window, by Foundation's calendar.
    private static func end(of window: LimitWindow, at now: Moment) throws -> Moment {
        guard let period = window.per else { return now + .seconds(window.expiresIn ?? 0) }
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        let units: [LimitWindow.Period: Calendar.Component] = [.minute: .minute, .hour: .hour, .day: .day]
        let date = Date(timeIntervalSince1970: Double(now.milliseconds / 1_000))
        let end = try #require(calendar.dateInterval(of: units[period] ?? .month, for: date)).end
        return Moment(milliseconds: Int64(end.timeIntervalSince1970) * 1_000)
    }

    /// It knows nothing of timers or events.
    private struct Model {
        var used: Int64 = 0
        var end: Moment?
        var length: LimitWindow?
        var holds: [String: (by: Int64, until: Moment)] = [:]

        /// - Returns: the model after the command; nil if that is refused.
        func after(_ command: any Command<Ledger>, at now: Moment) throws -> Model? {
            var next = self
            if let end, end <= now { (next.used, next.end) = (0, nil) }
            next.holds = holds.filter { now <= $0.value.until + .days(1) }
            let free = WindowTests.max - next.used - next.holds.values.reduce(0) { $0 + ($1.until > now ? $1.by : 0) }
            var window: LimitWindow?
            switch command {
            case let add as Ledger.Add:
                window = LimitWindow(expiresIn: add.expiresIn, per: add.per)
                guard window == nil ? add.by < 0 && next.used + add.by >= 0 : add.by <= free else { return nil }
                next.used += add.by
            case let reserve as Ledger.Reserve:
                guard reserve.by <= free else { return nil }
                window = LimitWindow(expiresIn: reserve.expiresIn, per: reserve.per)
                next.holds[reserve.hold] = (reserve.by, now + .seconds(reserve.releaseIn ?? 0))
            case let settle as Ledger.Settle:
                guard next.holds.removeValue(forKey: settle.hold) != nil else { return nil }
                window = length
                next.used += settle.by
            default: Issue.record("the model lacks \(command)")
            }
            if let window, next.end == nil {
                (next.length, next.end) = (window, try WindowTests.end(of: window, at: now))
            }
            return next
        }
    }

    private static func add(_ amount: Int64, in window: LimitWindow) -> Ledger.Add {
        Ledger.Add(by: amount, max: max, expiresIn: window.expiresIn, per: window.per)
    }

    private static func command(
        step: Int, _ model: Model, _ window: LimitWindow, _ random: inout RandomGenerator
    ) -> any Command<Ledger> {
        let amount = Int64.random(in: 1...4, using: &random) * 25
        let hold = model.holds.keys.sorted().randomElement(using: &random) ?? "none"
        return switch model.length == nil ? 0 : Int.random(in: 0..<9, using: &random) {
        case 0, 1: add(amount, in: window)
        case 2...4:
            Ledger.Reserve(
                hold: "h\(step)", by: amount, max: max, expiresIn: window.expiresIn, per: window.per,
                releaseIn: .random(in: 1...100, using: &random))
        case 5...7: Ledger.Settle(hold: hold, by: min(amount, model.holds[hold]?.by ?? amount))
        default: Ledger.Add(by: Bool.random(using: &random) ? amount : -amount)
        }
    }

    @Test(arguments: modelSeeds(fixed: 1...50, new: 1_000))
    func `no window admits more than its maximum, and no ledger stays blocked`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        let lengths = LimitWindow.Period.allCases.map { LimitWindow(expiresIn: nil, per: $0) }
        let windows = (lengths + [LimitWindow(expiresIn: 45, per: nil)]).compactMap(\.self).shuffled(using: &random)
        var (ledger, model) = (LedgerRunner(), Model())
        let starts = ["2026-12-31T23:58:00Z", "2028-02-28T23:58:00Z", "2027-02-28T12:00:00Z"]
        ledger.now = try Self.moment(starts[.random(in: starts.indices, using: &random)])
        var backup = (ledger, model)
        for step in 0..<200 {
            let pauses: [Duration] = [.zero, .zero, .milliseconds(500), .seconds(1), .seconds(20), .seconds(20)]
            ledger.now += pauses[.random(in: pauses.indices, using: &random)]
            switch Int.random(in: 0..<60, using: &random) {
            case 0, 1: ledger.now += .hours(9)
            // A clock is far ahead. A shard's time never goes back, so it then stands almost still.
            case 2: ledger.now += .days(400)
            case 3: backup = (ledger, model)
            // A restore, whose timers may be suspended.
            case 4:
                let now = ledger.now
                (ledger, model) = backup
                ledger.now = now
                if Bool.random(using: &random) { ledger.timers = [:] }
            // An erasure.
            case 5: (ledger, model) = (LedgerRunner(now: ledger.now), Model())
            default: break
            }
            while let due = ledger.timer, due <= ledger.now, Bool.random(using: &random) { ledger.fire() }
            let command = Self.command(step: step, model, windows[step / 100], &random)
            let expected = try model.after(command, at: ledger.now)
            let reply = try? ledger.send(command)
            try #require((reply != nil) == (expected != nil), "\(command) at step \(step)")
            guard let expected else { continue }
            model = expected
            #expect(ledger.state.balance == model.used && ledger.state.window?.until == model.end)
            if command is Ledger.Reserve || (command as? Ledger.Add)?.max != nil {
                #expect(ledger.state.available <= Self.max)
            }
        }
        var unaided = ledger
        unaided.now = Swift.max(ledger.now + .seconds(100), model.end ?? ledger.now)
        #expect(try unaided.send(Self.add(Self.max, in: windows[0])).balance == Self.max)
        for _ in 0..<100 { unaided.fire() }
        #expect(unaided.state.balance == 0 && unaided.timers.isEmpty)
    }

    @Test func `a window cannot wipe credits`() throws {
        let limited = Ledger.Add(by: 1, max: 5, per: .day)
        let (credit, held, calls) = (EntityTester<Ledger>(), EntityTester<Ledger>(), EntityTester<Ledger>())
        try credit.send(Ledger.Add(by: 1))
        try held.send(Ledger.Reserve(hold: "top-up", by: 1))
        for ledger in [credit, held] {
            #expect(#expect(throws: Ledger.Refusal.self) { try ledger.send(limited) }?.reason == .notEmpty)
        }
        try calls.send(limited)
        try calls.fire("window")
        #expect(calls.events.last == .windowEnded(by: -1, balance: 0))
        let others: [any Command<Ledger>] = [
            Ledger.Add(by: 1), Ledger.Reserve(hold: "h", by: 1), Ledger.Reserve(hold: "h", by: -1),
        ]
        for command in others {
            #expect(#expect(throws: Ledger.Refusal.self) { _ = try calls.send(command) }?.reason == .hasWindow)
        }
        try credit.send(Ledger.Add(by: -1, also: [Ledger.Change(id: "calls", by: 1)]))
        #expect(try !credit.deliver(#require(credit.messages.first), to: calls))
    }

    @Test(arguments: [
        Ledger.Add(by: 1, per: .day), Ledger.Add(by: -1, min: 0, max: 5, per: .day),
        Ledger.Add(by: 1, max: 5, expiresIn: 0),
        Ledger.Add(by: 1, max: 5, expiresIn: 5, per: .day),
    ])
    func `a window needs a positive amount, a maximum and one length`(command: Ledger.Add) {
        #expect(throws: EntityFlaw.self) { try EntityTester<Ledger>().send(command) }
    }

    @Test func `a refusal that only holds cause ends with the first of them`() throws {
        var ledger = LedgerRunner()
        try ledger.send(Ledger.Add(by: 50, max: 100, per: .month))
        for (hold, seconds) in [("expired", Int64(1)), ("first", 300), ("second", 400)] {
            try ledger.send(Ledger.Reserve(hold: hold, by: 15, max: 100, per: .month, releaseIn: seconds))
        }
        ledger.now += .seconds(2)
        for (amount, seconds) in [(Int64(50), Int64(300)), (51, 31 * 86_400)] {
            let refusal = #expect(throws: Ledger.Refusal.self) {
                try ledger.send(Ledger.Add(by: amount, max: 100, per: .month))
            }
            #expect(refusal?.expiresAt == Moment(milliseconds: seconds * 1_000))
        }
    }

    @Test func `a window needs the finalized format`() throws {
        var context = Context(id: "calls")
        context.isFinalized = false
        let decision = try Ledger.Add(by: 1, max: 5, per: .day).decide(Ledger(), in: context)
        #expect(decision.problem?.code == .notFinalized && decision.events.isEmpty)
        #expect(try Ledger.Add(by: 1, max: 5).decide(Ledger(), in: context).problem == nil)
    }

    @Test func `simulated clusters end every window, and keep its maximum`() async throws {
        let ledgers = Workload<Ledger> { random in
            let (hold, amount) = ("h\(Int.random(in: 0..<4, using: &random))", Int64.random(in: 1...4, using: &random))
            var settle = Ledger.Settle(hold: hold, by: 1)
            settle.strict = true
            return switch Int.random(in: 0..<3, using: &random) {
            case 0: Ledger.Add(by: amount, max: 9, expiresIn: 1)
            case 1: Ledger.Reserve(hold: hold, by: amount, max: 9, expiresIn: 1, releaseIn: 2)
            default: settle
            }
        } invariant: {
            (0...9).contains($0.balance)
        }
        let workload = MixedWorkload(ledgers) { history in
            try history.states(of: Ledger.self).values.contains { $0.available != 0 } ? ["a ledger stays in use"] : []
        }
        for seed in modelSeeds(fixed: 1...3, new: 100) {
            #expect(try await workload.simulate(seeds: seed...seed).operations > 0)
        }
    }
}
