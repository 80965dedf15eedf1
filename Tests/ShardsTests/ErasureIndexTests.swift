import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// An erasure finds its entity, timers and replies without visiting those of all others.
@Suite(.queued) struct ErasureIndexTests {
    private static let pepper = UniqueID(high: 1, low: 2)

    private static func erasure(of id: [UInt8]) -> Erasure {
        Erasure(entity: Erasure.hash(id, pepper), pepper: pepper, revision: 1, entries: [], keys: [])
    }

    @Test(arguments: modelSeeds(fixed: 1...5, new: 20))
    func `entities may come and go while they are indexed`(seed: UInt64) {
        var random = RandomGenerator(seed: seed)
        var table = EntityTable(settings: ShardSettings(), isComplete: true)
        func toggle(_ id: UInt8) {
            if let position = table.position(of: [id]) {
                _ = table.forget(position)
            } else {
                table.settle(table.add(EntitySlot(id: [id], base: .notLoaded(revision: 0))))
            }
        }
        for id in UInt8(0)..<100 { toggle(id) }
        // A leader that was deposed has begun with another pepper.
        table.indexForErasures(by: UniqueID(high: 3, low: 4), limit: 30)
        var steps = 0
        while case let step = table.indexForErasures(by: Self.pepper, limit: 7), !step.isComplete {
            #expect(step.count == 7)
            for _ in 0..<5 { toggle(UInt8(random.next() % 150)) }
            steps += 1
        }
        #expect(steps >= 14)
        let rest = table.indexForErasures(by: Self.pepper, limit: 7)
        #expect(rest.count == 0 && rest.isComplete)
        for id in UInt8(0)..<150 {
            let found = table.position(erasedBy: Self.erasure(of: [id]))
            #expect(found == table.position(of: [id]))
        }
    }

    @Test(arguments: modelSeeds(fixed: 1...5, new: 20))
    func `timers and effects may be set, parked and cancelled while they are indexed`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        var leader = try Leader(KindRuntime(WorkTests.Till.self))
        func run(_ name: String, on number: UInt64) throws {
            var command = WorkTests.command(name)
            command.entity = Array("\(number)".utf8)
            _ = try leader.run(command)
        }
        for number in UInt64(0)..<40 { try run(number % 4 == 0 ? "bill" : "later", on: number) }
        _ = leader.replica.machine.work.indexForErasures(by: UniqueID(high: 3, low: 4), limit: 10)
        var steps = 0
        while case let step = leader.replica.machine.work.indexForErasures(by: Self.pepper, limit: 5), !step.isComplete
        {
            #expect(step.count == 5)
            for name in ["later", "stop", "bill"] { try run(name, on: random.next() % 50) }
            let parked = Parked(work: 1 + random.next() % 40, reason: "no")
            leader.replica.machine.perform([.park(parked)], of: [], at: .zero)
            steps += 1
        }
        #expect(steps >= 6)
        var table = leader.replica.machine.work
        let all = table.items()
        for number in 0..<50 {
            let removed = table.removeAll(of: Self.erasure(of: Array("\(number)".utf8)))
            #expect(removed == all.filter { $0.entity == "\(number)" })
        }
        #expect(table.count == 0)
    }

    @Test func `a series of erasures visits only the sessions that may have their replies`() {
        var table = SessionTable(settings: ShardSettings(), restored: [], forgottenOpened: .min)
        let outcome = CommandResult(json: Array("12345".utf8))
        func record(_ number: UInt64, of client: UInt64, at index: UInt64) {
            table.record(
                SessionRequest(client: client, opened: 1, number: number, acknowledgedBelow: 0),
                StoredReply(index: LogIndex(index), term: Term(1), revision: 1, fingerprint: 0, outcome: outcome))
        }
        for client in UInt64(1)...20 {
            for number in UInt64(0)..<10 { record(number, of: client, at: 10 * client + number) }
        }
        let erasures: [[UInt64]] = [[15], [52], [1, 500], [60, 79]]
        let visited = erasures.map { table.erase($0.map { LogIndex($0) }) }
        #expect(visited == [200, 10, 0, 20])
        record(10, of: 3, at: 600)
        let afterNewReply = table.erase([LogIndex(600)])
        #expect(afterNewReply == 11)
        let blank = table.takeChanges().rows.flatMap(\.replies).filter { $0.reply.revision == 0 }
        #expect(blank.map(\.reply.index.rawValue).sorted() == [15, 52, 60, 79, 600])
    }
}
