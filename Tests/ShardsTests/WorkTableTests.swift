import HoldfastJSON
import HoldfastPrimitives
import Synchronization
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// How a shard stores its work, and finds parts of it.
@Suite(.queued) struct WorkTableTests {
    private var leader: Leader

    init() throws {
        leader = try Leader(KindRuntime(WorkTests.Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
    }

    @discardableResult
    private mutating func run(_ name: String, on entity: String = "a", work: UInt64? = nil) throws -> LogIndex {
        var command = WorkTests.command(name, name == "pay" ? #"{"cents":5}"# : "{}", work: work)
        command.entity = Array(entity.utf8)
        _ = try leader.run(command)
        return leader.log.last
    }

    private mutating func checkpoint(inOldFormat: Bool = false) throws -> ShardCheckpoint {
        let before = leader.replica.machine.allWork
        let checkpoint = try leader.replica.checkpointAndRestart(inOldFormat: inOldFormat)
        #expect(leader.replica.machine.allWork == before)
        return checkpoint
    }

    /// Commits a command's entry as earlier releases stored it: without flows, nonces and `compareBytes`.
    private static func runInOldFormat(_ command: CommandRequest, on leader: inout Leader) throws {
        guard case .propose(let staged) = try leader.replica.submit(command) else { throw Unexpected("no entry") }
        var record = try EntryRecord(encoded: staged.payload)
        let actions: [Action] = staged.proposal.actions.compactMap { action in
            var action = action
            action.flow = nil
            switch action {
            case .compareBytes: return nil
            case .perform(var order):
                order.nonce = nil
                return .perform(order)
            default: return action
            }
        }
        record.details?.actions = try Action.json(of: actions)
        #expect(!String(decoding: record.encoded(), as: UTF8.self).contains("flow"))
        leader.log.append(.record, record.encoded())
        try leader.commit()
    }

    private func ids(_ filter: WorkFilter?, after: UInt64 = 0, limit: Int = 9) -> [UInt64] {
        leader.replica.machine.workItems(filter, after: after, isParkedOnly: false, limit: limit).map(\.id)
    }

    @Test mutating func `a checkpoint has only the work that changed, also after one that had it inline`() throws {
        for entity in 1...300 { try run("later", on: "\(entity)") }
        #expect(try checkpoint(inOldFormat: true).work.isEmpty)
        try run("stop", on: "1")
        let first = try checkpoint()
        #expect(first.work.count == 299 && first.meta.count < 200)
        #expect(try ShardCheckpoint(encoded: first.encoded()).work == first.work)
        try run("later", on: "2")
        try run("later", on: "short")
        try run("stop", on: "short")
        leader.replica.machine.perform([.park(Parked(work: 9, reason: "no"))], of: [], at: .zero)
        let second = try checkpoint()
        #expect(second.work.map(\.id) == [9, 301] && second.workRemoved == [2])
        leader.replica.journal.work[5] = nil
        #expect(throws: MalformedBytes.self) { try leader.replica.restart() }
    }

    @Test mutating func `a flow lasts through its follow-ups and a restart, apart from timers and other flows`() throws
    {
        let first = WorkFilter.flow(of: "a", try run("pay"))
        let second = WorkFilter.flow(of: "a", try run("pay"))
        #expect(ids(first) == [1] && ids(second) == [2])
        try run("bill", work: 1)
        _ = try checkpoint()
        #expect(ids(first) == [3])
        try run("later", work: 3)
        #expect(ids(first) == [] && ids(second) == [2])
        try run("bill", work: 4)
        #expect(ids(first) == [])
        var follower = try Replica(KindRuntime(WorkTests.Till.self))
        try follower.follow(leader.log)
        #expect(follower.machine.allWork == leader.replica.machine.allWork)
    }

    @Test mutating func `every flow waits for the work of an old entry, which names no flow`() throws {
        try Self.runInOldFormat(WorkTests.command("bill"), on: &leader)
        try run("pay", work: 1)
        #expect(ids(.flow(of: "a", LogIndex(2))) == [2] && ids(.flow(of: "b", LogIndex(2))) == [])
    }

    @Test mutating func `lists and erasures find their items`() throws {
        for entity in ["a", "b", "c"] {
            try run("later", on: entity)
            try run("bill", on: entity)
        }
        leader.replica.machine.perform([.park(Parked(work: 3, reason: "no"))], of: [], at: .zero)
        #expect(ids(nil, after: 1, limit: 4) == [2, 3, 4, 5] && ids(nil, after: .max) == [])
        #expect(ids(.outbox) == [2, 3, 4, 6] && ids(.timers(of: "b")) == [3] && ids(.timers(of: "b"), after: 3) == [])
        let pepper = UniqueID(high: 1, low: 2)
        for entity in ["a", "b"] {
            let hash = Erasure.hash(Array(entity.utf8), pepper)
            let erasure = Erasure(entity: hash, pepper: pepper, revision: 2, entries: [], keys: [])
            leader.replica.machine.perform([.erase(erasure)], of: [], at: .zero)
            try run("stop", on: "d")
            _ = try checkpoint()
        }
        #expect(leader.replica.journal.work.keys.sorted() == [5, 6] && ids(.timers(of: "c")) == [5])
    }

    @Test mutating func `an entity that has only a timer can be erased after its entries are trimmed`() throws {
        try run("later", on: "a")
        var machine = leader.replica.machine
        let entity = Array("b".utf8)
        machine.perform([machine.allWork[0].order], of: entity, at: .zero)
        let submission = machine.submitErasure(
            of: entity, .init(through: 0, entries: [], keys: [], first: .zero), later: [], wall: .zero, at: .zero,
            salt: .zero)
        guard case .propose = submission else { throw Unexpected("\(submission)") }
    }

    /// Swift calls the two ids equal.
    @Test(arguments: [["jos\u{e9}", "jose\u{301}"], ["jose\u{301}", "jos\u{e9}"]])
    mutating func `ids that differ only in their bytes have their own timers, and older entries keep their meaning`(
        ids: [String]
    )
        throws
    {
        var old = leader
        for id in ids { try run("later", on: id) }
        _ = try checkpoint()
        try run("stop", on: ids[1])
        #expect(leader.replica.machine.allWork.map { Array($0.entity.utf8) } == [Array(ids[0].utf8)])

        for id in ids {
            var command = WorkTests.command("later")
            command.entity = Array(id.utf8)
            try Self.runInOldFormat(command, on: &old)
        }
        #expect(old.replica.machine.allWork.map { Array($0.entity.utf8) } == [Array(ids[1].utf8)])
    }

    @Test mutating func `ids that differ only in their bytes are quarantined and released separately`() throws {
        let ids = ["jos\u{e9}", "jose\u{301}"]
        leader.replica.machine.perform(ids.map(Action.quarantine) + [.release(ids[0])], of: [], at: .zero)
        #expect(leader.replica.machine.quarantines == [Array(ids[1].utf8)])
    }

    @Test mutating func `messages of ids that differ only in their bytes do not wait for each other`() throws {
        for id in ["jos\u{e9}", "jose\u{301}"] { try run("pay", on: id) }
        #expect(leader.replica.machine.takeWork(at: .zero, wall: .zero).count == 2)
    }

    @Test mutating func `a timer that is retried, or given back, fires again after later ones`() throws {
        for entity in ["a", "b", "c"] { try run("later", on: entity) }
        var machine = leader.replica.machine
        func due(_ seconds: Int64) -> [UInt64] {
            machine.takeWork(at: .zero + .seconds(seconds), wall: WallTime(milliseconds: seconds * 1_000)).map(\.id)
        }
        #expect(due(20) == [1, 2, 3])
        machine.giveBack(2, because: "no", at: .zero + .seconds(20), first: .seconds(5), longest: .seconds(5))
        machine.perform([.park(Parked(work: 1, reason: "no")), .retry(1)], of: [], at: .zero)
        #expect(due(21) == [1] && due(25) == [2] && due(99) == [])
    }

    @Test mutating func `after the clocks jumped ahead and back, timers wait twice as long`() throws {
        _ = try leader.run(WorkTests.command("later"), wall: WallTime(milliseconds: 7_200_000), at: .zero)
        #expect(leader.replica.machine.takeWork(at: .zero + .seconds(19), wall: .zero).isEmpty)
        #expect(leader.replica.machine.takeWork(at: .zero + .seconds(20), wall: .zero).count == 1)
    }

    private struct Probe: Entity {
        static let kind = "probe"
        static let commands: Commands<Self> = ["look": Look.self]
        static let seen = Mutex<Context?>(nil)
        func apply(_: Never) {}

        struct Look: Command {
            func decide(_: Probe, in context: Context) -> Decision<Never, Done> {
                Probe.seen.withLock { $0 = context }
                return .reply(Done())
            }
        }
    }

    @Test func `the trial of a follow-up sees the answer that may have crashed it`() throws {
        var owner = try Leader(KindRuntime(Probe.self))
        owner.replica.machine.beginWork(clusterHash: 7)
        try owner.send(WorkTests.command("look"))
        owner.replica.machine.keep(WorkAnswer(to: .cancel("any"), refusalMessage: "no"), of: 1)
        owner.replica.machine.dryRun(WorkTests.command("look", work: 1))
        let context = try #require(Probe.seen.withLock { $0 })
        #expect(context.isOwn && context.refusalMessage == "no")
    }

    @Test func `a late message passes a session that later ones have filled`() throws {
        var settings = ShardSettings()
        settings.sessionRepliesMax = 2
        var receiver = try Leader(settings: settings)
        func message(_ number: UInt64, oldest: UInt64 = 1) -> CommandRequest {
            var command = CommandRequest.increment("a", by: 1)
            command.request = .session(
                SessionRequest(
                    client: 1, opened: SessionRequest.channelEpoch, number: number, acknowledgedBelow: oldest))
            return command
        }
        for number: UInt64 in [2, 3] { _ = try receiver.run(message(number)) }
        #expect(try receiver.send(message(4)).code == .overloaded)
        #expect(try receiver.run(message(1))?.revision == 3)
        #expect(try receiver.run(message(4, oldest: 4))?.revision == 4)
    }

    @Test func `a record's caller has the same bytes as from Codable`() throws {
        for (caller, traceparent) in [("till/", nil), (nil, "00-ab"), ("\"Jörg\"\n", "00-ab")] as [(String?, String?)] {
            let metadata = RecordMetadata(caller: caller, traceparent: traceparent)
            #expect(try RecordMetadata.coder.encode(metadata) == JSON.encode(metadata))
            #expect(EntryRecord.caller(in: try JSON.encode(metadata)) == caller)
        }
    }

    @Test func `a sorted map that was emptied fills again`() {
        var map = SortedMap<Int, Int>()
        for count in [1, 300, 2] {
            for key in 0..<count { map[key] = key }
            #expect(map.elements(from: 0).map(\.value) == Array(0..<count))
            for key in 0..<count { map[key] = nil }
            #expect(map.first == nil && map[0] == nil && map.count(below: count) == 0)
            #expect(Array(map.elements(from: 0)).isEmpty)
        }
    }

    @Test func `a sorted map agrees with a dictionary while it grows and shrinks`() {
        var generator = RandomGenerator(seed: 1)
        var (map, model) = (SortedMap<Int, Int>(), [Int: Int]())
        for step in 0..<12_000 {
            let key = step < 300 ? step * 3 : Int.random(in: 0..<1_000, using: &generator)
            #expect(map[key] == model[key])
            model[key] = step < 3_000 || step.isMultiple(of: 200) ? step : nil
            map[key] = model[key]
            guard step.isMultiple(of: 100) else { continue }
            #expect(map.elements(from: key).map(\.key) == model.keys.filter { $0 >= key }.sorted())
            #expect(map.count(below: key) == model.keys.count { $0 < key })
            #expect(map.count == model.count && map.first?.key == model.keys.min())
        }
    }
}
