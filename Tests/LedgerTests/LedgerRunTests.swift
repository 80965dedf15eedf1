import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastPrimitives
import HoldfastTesting
import TestSupport
import Testing

/// Random commands: against a model that visits every hold, and in simulated clusters with faults.
@Suite(.queued) struct LedgerRunTests {
    private static let ids = ["a", "b", "c"]

    /// Credits with a minimum of -300. Each charge goes to another ledger, so the sum of all stays 0.
    private static func command(_ random: inout RandomGenerator) -> any Command<Ledger> {
        let hold = "h\(Int.random(in: 0..<6, using: &random))"
        let amount = Int64.random(in: 1...4, using: &random) * 25
        let receiver = ids[Int.random(in: ids.indices, using: &random)]
        return switch Int.random(in: 0..<8, using: &random) {
        case 0..<4: Ledger.Reserve(hold: hold, by: -amount, min: -300, releaseIn: .random(in: 1...3, using: &random))
        case 4, 5: Ledger.Settle(hold: hold, by: -amount, also: [Ledger.Change(id: receiver, by: amount)])
        case 6: Ledger.Add(by: -amount, min: -300, also: [Ledger.Change(id: receiver, by: amount)])
        default: Ledger.Release(hold: hold)
        }
    }

    @Test(arguments: [false, true]) func `events have the JSON that Codable gives them`(hasOptions: Bool) throws {
        let (note, from): (String?, String?) = hasOptions ? ("a \"b\"\n/ü", "other") : (nil, nil)
        let change = Ledger.Change(kind: hasOptions ? .ledger : nil, id: "x", by: .min, hold: hasOptions ? "h" : nil)
        let (also, until) = (hasOptions ? [change, change] : nil, Moment(milliseconds: 4))
        let events: [Ledger.Event] = [
            .added(by: -1, balance: .max, note: note, from: from, also: also),
            .reserved(by: 1, balance: 2, hold: "h", estimate: 3, until: until, note: note),
            .extended(by: 1, balance: 2, hold: "h", estimate: 3, until: until, note: note),
            .settled(
                by: 1, balance: 2, hold: "h", estimate: 3, late: hasOptions ? true : nil, note: note, from: from,
                also: also),
            .released(by: 1, balance: 2, hold: "h", estimate: 3), .expired(by: 1, balance: 2, hold: "h", estimate: 3),
            .forgotten(by: 1, balance: 2, through: until),
            .undelivered(by: 1, balance: 2, revision: .max, change: change, reason: "why"),
            .windowStarted(
                by: 0, balance: 2, until: until, expiresIn: hasOptions ? 5 : nil, per: hasOptions ? nil : .day),
            .windowEnded(by: -2, balance: 0),
        ]
        let coder = JSONCoder<Ledger.Event>()
        for event in events {
            let bytes = try JSON.encode(event)
            #expect(try coder.encode(event) == bytes)
            #expect(try coder.decode(bytes, isWhole: true) == event)
        }
    }

    private struct Model {
        var balance: Int64 = 0
        var holds: [String: (by: Int64, until: Moment)] = [:]

        func held(at now: Moment) -> Int64 { holds.values.filter { $0.until > now }.reduce(0) { $0 - $1.by } }

        /// - Returns: whether the command takes effect.
        mutating func take(_ command: any Command<Ledger>, at now: Moment) -> Bool {
            holds = holds.filter { now <= $0.value.until + .days(1) }
            switch command {
            case let reserve as Ledger.Reserve:
                var until = now + .seconds(reserve.releaseIn ?? 0)
                if let open = holds[reserve.hold], open.until > now {
                    guard open.by == reserve.by else { return false }
                    until = max(until, open.until)
                } else if balance - held(at: now) + reserve.by < -300 {
                    return false
                }
                holds[reserve.hold] = (reserve.by, until)
            case let settle as Ledger.Settle:
                guard holds.removeValue(forKey: settle.hold) != nil else { return false }
                balance += settle.by
            case let add as Ledger.Add:
                guard add.by > 0 || balance - held(at: now) + add.by >= -300 else { return false }
                balance += add.by
            case let release as Ledger.Release: return holds.removeValue(forKey: release.hold) != nil
            default: Issue.record("the model lacks \(command)")
            }
            return true
        }
    }

    @Test(arguments: modelSeeds(fixed: 1...50, new: 1_000))
    func `a ledger decides as the model does, whenever its timer fires`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        var ledger = LedgerRunner()
        var model = Model()
        for _ in 0..<200 {
            let pauses: [Duration] = [
                .zero, .zero, .zero, .milliseconds(500), .milliseconds(500), .seconds(2), .hours(9),
            ]
            ledger.now += pauses[Int.random(in: pauses.indices, using: &random)]
            while let due = ledger.timer, due <= ledger.now, Bool.random(using: &random) {
                ledger.fire()
            }
            let isTopUp = Int.random(in: 0..<6, using: &random) == 0
            let command: any Command<Ledger> = isTopUp ? Ledger.Add(by: 100) : Self.command(&random)
            let isTaken = (try? ledger.send(command)) != nil
            try #require(model.take(command, at: ledger.now) == isTaken, "\(command)")
            #expect(ledger.state.balance == model.balance)
            if isTaken { #expect(ledger.state.held == model.held(at: ledger.now)) }
            let firstEnd = Ledger.OpenHolds().answer(ledger.state).holds.map(\.until).min()
            if let firstEnd { #expect(try #require(ledger.timer) <= max(firstEnd, ledger.now)) }
        }
        for _ in 0..<20 { ledger.fire() }
        var empty = Ledger()
        empty.apply(.added(by: model.balance, balance: model.balance, note: nil, from: nil, also: nil))
        #expect(ledger.state == empty && ledger.timer == nil)
    }

    @Test func `simulated clusters lose no credit, make none, and leave no hold open`() async throws {
        var ledgers = Workload<Ledger>(command: Self.command) { $0.available == $0.balance - $0.held }
        ledgers.ids = Self.ids
        let workload = MixedWorkload(ledgers) { history in
            let states = try history.states(of: Ledger.self).values
            let sum = states.reduce(0) { $0 + $1.balance }
            return (sum == 0 ? [] : ["the balances add up to \(sum)"])
                + (states.contains { $0.held > 0 } ? ["a hold stays"] : [])
        }
        var operations = 0
        for seed in modelSeeds(fixed: 1...5, new: 200) {
            operations += try await workload.simulate(seeds: seed...seed).operations
        }
        #expect(operations > 0)
    }
}
