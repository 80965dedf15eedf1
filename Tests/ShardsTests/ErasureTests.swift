import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// Erasures and operators' drops against commands, messages and timers that are not committed yet.
@Suite(.queued) struct ErasureTests {
    private var leader: Leader
    private let entity = Array("a".utf8)

    init() throws {
        var settings = ShardSettings()
        (settings.memory.keysMin, settings.memory.keysPerBucket, settings.memory.keysFor) = (2, 1, .seconds(1))
        leader = try Leader(KindRuntime(WorkTests.Till.self), settings: settings)
        leader.replica.machine.beginWork(clusterHash: 7)
    }

    private func command(_ name: String, on id: String = "a", key: String? = nil, work: UInt64? = nil) -> CommandRequest
    {
        let payload =
            name == "nightly" ? #"{"cron":"* * * * *"}"# : ["pay", "back"].contains(name) ? #"{"cents":5}"# : "{}"
        var command = WorkTests.command(name, payload, work: work)
        (command.entity, command.request) = (Array(id.utf8), key.map { .key(Array($0.utf8)) })
        return command
    }

    private mutating func settle(_ settlement: ShardMachine.Settlement, _ id: UInt64) -> Failure.Code? {
        do throws(Failure) {
            let payload = try leader.replica.machine.settlementRecord(
                settlement, of: id, named: "it", wall: .zero, at: .zero, salt: .zero)
            leader.log.append(.record, payload)
            leader.replica.machine.settled(id, settlement)
            return nil
        } catch {
            return error.code
        }
    }

    @Test(arguments: ["pay", "bill"])
    mutating func `an erasure is refused while a message or effect is proposed`(name: String) throws {
        try leader.send(command(name))
        #expect(try leader.erase("a")?.code == .overloaded)
        try leader.commit()
        #expect(leader.replica.machine.allWork.count == 1)
    }

    @Test mutating func `an erasure is refused while the retry of a parked message is proposed`() throws {
        _ = try leader.run(command("pay"))
        leader.replica.machine.perform([.park(Parked(work: 1, reason: "no"))], of: [], at: .zero)
        #expect(settle(.retry, 1) == nil)
        #expect(try leader.erase("a")?.code == .overloaded)
    }

    @Test(arguments: [true, false])
    mutating func `a timer does not fire after its erasure or drop is proposed`(isErased: Bool) throws {
        _ = try leader.run(command("nightly"))
        #expect(isErased ? try leader.erase("a") == nil : settle(.drop, 1) == nil)
        #expect(try leader.send(command("back", work: 1)).code == .conflict)
        try leader.commit()
        #expect(leader.replica.machine.allWork.isEmpty)
    }

    @Test mutating func `a drop waits while its timer fires, as the timer comes back under another number`() throws {
        _ = try leader.run(command("nightly"))
        try leader.send(command("back", work: 1))
        #expect(settle(.drop, 1) == .overloaded)
        try leader.commit()
        #expect(settle(.drop, 1) == .notFound && settle(.drop, 2) == nil)
    }

    @Test mutating func `a request gets the receipt of an erasure that came after it began`() throws {
        _ = try leader.run(command("back"))
        let begun = leader.log.last
        try leader.erase("a")
        let index = leader.log.last
        #expect(leader.replica.machine.erasure(answering: entity, begun: begun, key: nil)?.revision == 2)
        #expect(try leader.erase("a")?.code == .overloaded)
        _ = try leader.run(command("back"))
        #expect(leader.replica.machine.erasure(answering: entity, begun: begun, key: nil)?.index == index)
        #expect(leader.replica.machine.erasure(answering: entity, begun: leader.log.last, key: nil) == nil)
    }

    @Test mutating func `an erasure's key outlives a later erasure and a restart`() throws {
        var receipts: [ErasureEntry] = []
        for key in ["first", "second"] {
            _ = try leader.run(command("back"))
            try leader.erase("a", key: key)
            try leader.commit()
            let revision = leader.replica.machine.unsavedOrigin(of: entity)
            receipts.append(ErasureEntry(index: leader.log.last, term: leader.log.term, revision: revision))
        }
        try leader.replica.checkpoint()
        try leader.replica.restart()
        _ = try leader.replica.state("a")
        let found = ["first", "second", "third"].map {
            leader.replica.machine.erasure(answering: entity, begun: .zero, key: Array($0.utf8))
        }
        #expect(found == receipts + [nil])
    }

    @Test mutating func `a checkpoint has only the tombstones that changed, also after one that had them inline`()
        throws
    {
        func checkpoint(inOldFormat: Bool = false) throws -> ShardCheckpoint {
            let checkpoint = try leader.replica.checkpointAndRestart(inOldFormat: inOldFormat)
            #expect(leader.replica.erasures.erased.count >= 50)
            return checkpoint
        }
        for number in 1...50 {
            _ = try leader.run(command("back", on: "\(number)"))
            try leader.erase("\(number)")
            try leader.commit()
        }
        let revisions = leader.replica.erasures.erased.map(\.revision)
        let inMeta = try checkpoint(inOldFormat: true)
        #expect(inMeta.tombstones.isEmpty && String(decoding: inMeta.meta, as: UTF8.self).contains("graves"))
        _ = try leader.run(command("back", key: "k"))
        let all = try checkpoint()
        #expect(leader.replica.erasures.erased.map(\.revision) == revisions)
        #expect(all.tombstones.count == 50 && all.meta.count < 300)
        #expect(try ShardCheckpoint(encoded: all.encoded()).tombstones == all.tombstones)
        try leader.erase("a")
        try leader.commit()
        #expect(try checkpoint().tombstones.map(\.requests.keys.count) == [1])
        #expect(try leader.send(command("back", key: "k")).code == .erased)
        // The shard forgets the key, and the journal removes it from that row.
        for second in Int64(1)...6 {
            _ = try leader.run(command("back", on: "b", key: "\(second)"), wall: WallTime(milliseconds: second * 2_000))
        }
        #expect(try checkpoint().tombstones.isEmpty)
        #expect(leader.replica.erasures.erased.allSatisfy { $0.keys.isEmpty })
    }

    @Test mutating func `a repeated erasure covers the entries before the last one, and costs no search for them`()
        throws
    {
        _ = try leader.run(command("back"))
        try leader.erase("a")
        try leader.commit()
        let last = leader.log.last
        try leader.erase("a", key: "again")
        try leader.commit()
        #expect(leader.log.entries.flatMap { Erasure.all(in: $0) }.map(\.first) == [nil, last.rawValue])
        #expect(leader.replica.machine.scrubs.map(\.first) == [.zero, .zero])
    }

    @Test(arguments: [true, false])
    mutating func `a replica knows whether it has applied all entries of an erased entity`(isRestarted: Bool) throws {
        _ = try leader.run(command("back"))
        try leader.replica.checkpoint()
        if isRestarted { try leader.replica.restart() }
        try leader.erase("a")
        try leader.commit()
        #expect(leader.replica.machine.scrubs.map(\.hasSeenAllEntries) == [!isRestarted])
    }

    @Test mutating func `until its checkpoint an erasure hides entries and keys, but not those of the id's next use`()
        throws
    {
        _ = try leader.run(command("back", key: "old"))
        let old = leader.log.last
        // An erasure that does not list the key.
        let submission = leader.replica.machine.submitErasure(
            of: entity, .init(through: old.rawValue, entries: [old.rawValue], keys: [], first: .zero), later: [],
            wall: .zero, at: .zero, salt: UniqueID(high: 1, low: 2))
        guard case .propose(_, let record, _) = submission else { throw Unexpected("\(submission)") }
        leader.log.append(.record, record.payload)
        try leader.commit()
        #expect(try leader.send(command("back", key: "old")).code == .erased)
        _ = try leader.run(command("back", key: "new"))
        let stale = leader.replica.machine.staleStates
        #expect(leader.log.entries.filter { stale.blankingErased($0) != $0 }.map(\.index) == [old])
        _ = leader.replica.machine.beginCheckpoint()
        let checkpoint = try #require(try leader.replica.finishCheckpoint())
        #expect(checkpoint.keys.map(\.key) == [Array("new".utf8)])
        #expect(ShardCheckpoint.pepperOfUncheckedErasures(in: checkpoint.meta) == nil)
    }

    @Test mutating func `keys that do not fit one entry are erased in several, also across a checkpoint`() throws {
        _ = try leader.run(command("back"))
        let keys = (0..<90_000).map { Array("key \($0)".utf8) }
        let submission = leader.replica.machine.submitErasure(
            of: entity, .init(through: 2, entries: [2], keys: keys, first: .zero), later: [], wall: .zero, at: .zero,
            salt: UniqueID(high: 1, low: 2))
        guard case .propose(let parts, let record, _) = submission else { throw Unexpected("\(submission)") }
        #expect(parts.count == 2)
        for payload in parts + [record.payload] {
            #expect(payload.count < Limits.payloadBytesMax)
            #expect(leader.replica.erasures.erased.isEmpty)
            leader.log.append(.record, payload)
            try leader.commit()
            try leader.replica.checkpoint()
            try leader.replica.restart()
        }
        _ = try leader.replica.state("a")
        let hashes = keys.map { Erasure.hash(entity, key: $0, UniqueID(high: 1, low: 2)) }
        #expect(leader.replica.machine.tombstone(of: entity)?.requests.keys == hashes.sorted())
    }
}

/// A restore with a list of erasures removes what was erased, and nothing else.
@Suite(.queued) struct LogEraserTests {
    private var leader: Leader

    init() throws { leader = try Leader(KindRuntime(WorkTests.Till.self)) }

    private mutating func run(_ name: String, key: String? = nil) throws {
        var command = WorkTests.command(name, ["pay", "back"].contains(name) ? #"{"cents":5}"# : "{}")
        command.request = key.map { .key(Array($0.utf8)) }
        _ = try leader.run(command)
    }

    private mutating func erase() throws {
        #expect(try leader.erase("a") == nil)
        try leader.commit()
    }

    /// Its list has no times, as these tests' clock stands still.
    private var eraser: LogEraser {
        var page = leader.replica.erasures
        for position in page.erased.indices { page.erased[position].time = nil }
        var eraser = LogEraser()
        let origin = ListOrigin(cluster: "own", ownUntil: WallTime(milliseconds: .max))
        let part = ListPart(shard: 0, pepper: page.pepper ?? .zero, erased: page.erased, origin: origin)
        eraser.add(part, isInherited: false)
        return eraser
    }

    /// Copies a log as a restore does, and replays the copy.
    private func restore(_ entries: [Entry], with eraser: inout LogEraser) throws -> (replica: Replica, log: SharedLog)
    {
        var log = SharedLog()
        for entry in entries { eraser.survey(entry, isCopied: true) }
        for entry in entries { log.append(entry.type, eraser.pass(entry)) }
        for record in eraser.records() { log.append(.record, record) }
        log.commit = log.last
        var replica = try Replica(leader.replica.runtime)
        try replica.follow(log)
        return (replica, log)
    }

    @Test mutating func `a reused id keeps its new history, including its records without events`() throws {
        try run("back")
        try erase()
        for name in ["stop", "back", "stop", "back"] { try run(name, key: name == "stop" ? "\(leader.log.last)" : nil) }
        var eraser = eraser
        var (replica, log) = try restore(leader.log.entries, with: &eraser)
        #expect(try replica.state("a").json == #"{"paid":-10}"#)
        #expect(eraser.removed.isEmpty && eraser.kept.isEmpty && log.last == leader.log.last)
        // The saved log still had the entry from before the erasure.
        #expect(log.entries.filter { BlankRecord($0.payload) != nil }.map(\.index) == [LogIndex(2)])
    }

    @Test(arguments: ["back", "stop"])
    mutating func `a reused id that was erased again after the backup is not restored`(name: String) throws {
        try run("back")
        try erase()
        try run(name, key: "k")
        let saved = leader.log.entries
        try erase()
        var eraser = eraser
        let (replica, log) = try restore(saved, with: &eraser)
        #expect(eraser.removed.count == 1 && log.entries.count { BlankRecord($0.payload) != nil } == 2)
        #expect(replica.erasures.erased.map(\.revision) == [name == "back" ? 4 : 2])
    }

    @Test mutating func `an entity that has lived on in another history needs a decision`() throws {
        try run("back")
        let fork = leader
        try erase()
        var eraser = eraser
        leader = fork
        for _ in 1...3 { try run("back") }
        var (replica, _) = try restore(leader.log.entries, with: &eraser)
        #expect(try replica.state("a").json == #"{"paid":-20}"#)
        #expect(eraser.kept.isEmpty && eraser.undecided().count == 1)
    }

    @Test mutating func `an entity whose message is under way in the backup is kept and reported`() throws {
        try run("pay")
        let saved = leader.log.entries
        _ = try leader.run(WorkTests.command("back", #"{"cents":5}"#, work: 1))
        let delivered = leader.log.entries
        try erase()
        var (early, late) = (eraser, eraser)
        #expect(try restore(saved, with: &early).replica.machine.allWork.count == 1)
        #expect(early.kept.count == 1)
        _ = try restore(delivered, with: &late)
        #expect(late.kept.isEmpty && late.removed.count == 1)
    }

    @Test(arguments: [false, true])
    mutating func `timers leave the checkpoint of a trimmed log, also without a stored state`(isOld: Bool) throws {
        try run("later")
        _ = leader.replica.machine.beginCheckpoint()
        var saved = try #require(try leader.replica.finishCheckpoint())
        if isOld { saved.moveRowsIntoMeta() }
        saved.entities = []
        try erase()
        var eraser = eraser
        try eraser.survey(saved)
        try eraser.strip(&saved)
        var replica = try Replica(leader.replica.runtime)
        replica.journal.write(saved)
        try replica.restart()
        #expect(replica.machine.allWork.isEmpty && eraser.records().count == 1)
    }
}
