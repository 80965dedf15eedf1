import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

private func at(_ seconds: Int64) -> Instant { .zero + .seconds(seconds) }

/// A page of states with one-byte ids.
private func page(_ states: [(id: UInt8, version: UInt32, digest: UInt64)], isLast: Bool = true) -> StateDigests {
    let digests = states.map {
        StateDigests.Digest(entity: [$0.id], revision: 1, version: $0.version, digest: $0.digest)
    }
    return StateDigests(index: LogIndex(7), states: digests, isLast: isLast)
}

@Suite(.queued) struct CheckpointScheduleTests {
    private var checkpoints = Checkpoints(written: .zero)

    private func isDue(
        _ changes: Checkpoints.Changes?, at seconds: Int64 = 0, phase: Checkpoints.NodePhase = .running
    ) -> Bool {
        checkpoints.isDue(changes, phase: phase, now: at(seconds), EngineSettings())
    }

    @Test mutating func `the checkpoint interval begins with the first change`() {
        #expect(!isDue(nil, at: 1_000))
        checkpoints.noteChanges(now: at(10))
        checkpoints.noteChanges(now: at(20))
        #expect(!isDue(nil, at: 69))
        #expect(isDue(nil, at: 70))
    }

    @Test mutating func `without the kind's code only bytes and erasures cause a checkpoint`() {
        checkpoints.noteChanges(now: at(0))
        let causes: [Checkpoints.Changes] = [
            .init(), .init(entries: Checkpoints.Default.entries), .init(entities: Checkpoints.Default.entities),
            .init(isAwaited: true), .init(bytes: Checkpoints.Default.bytes), .init(hasErasures: true),
        ]
        var (withCode, withoutCode): ([Bool], [Bool]) = ([], [])
        for var changes in causes {
            withCode.append(isDue(changes))
            changes.isAbsent = true
            withoutCode.append(isDue(changes))
        }
        #expect(withCode == [false, true, true, true, true, true])
        #expect(withoutCode == [false, false, false, false, true, true])
    }

    @Test mutating func `a node that stops takes one final checkpoint, after its handover`() {
        checkpoints.noteChanges(now: at(0))
        #expect(!isDue(nil, at: 100, phase: .handingOver))
        #expect(isDue(nil, phase: .stopping))
        checkpoints.begin(isFinal: true)
        checkpoints.noteChanges(now: at(0))
        #expect(!isDue(nil, phase: .stopping))
    }
}

@Suite(.queued) struct ComparisonTests {
    private let members = [NodeID(1), NodeID(2)]
    private let settings = EngineSettings()
    private var comparison = Comparison()
    private var compared: UInt64 = 0

    /// A round in which each member has this digest of entity 97.
    private mutating func round(_ digests: [UInt64]) -> Comparison.Action? {
        let shard = Comparison.Shard(members: members, voterCount: 2, written: LogIndex(7))
        comparison.begin(at: LogIndex(7), now: at(0))
        let question = comparison.advance(shard, now: at(0), settings, compared: &compared)
        #expect(question == .askForDigests(at: LogIndex(7), after: [], members: members))
        for (member, digest) in zip(members, digests) {
            comparison.receive(.document(page([(97, 1, digest)]).encoded()), from: member, now: at(0), settings)
        }
        return comparison.advance(shard, now: at(0), settings, compared: &compared)
    }

    @Test mutating func `equal states are compared again after the interval and a new entry`() {
        let action = round([1, 1])
        #expect(action == nil && compared == 1 && comparison.through == LogIndex(7))
        let cases: [(applied: UInt64, seconds: Int64)] = [(8, 599), (7, 600), (8, 600)]
        let due = cases.map { comparison.isDue(applied: LogIndex($0.applied), now: at($0.seconds), settings) }
        #expect(due == [false, false, true])
    }

    @Test mutating func `a differing state is rebuilt, and quarantined if it still differs`() {
        let first = round([1, 2])
        for member in members { comparison.receive(.document([]), from: member, now: at(0), settings) }
        let isDueAtOnce = comparison.isDue(applied: LogIndex(7), now: at(0), settings)
        let second = round([1, 2])
        #expect(first == .rebuild([[97]], members: members) && isDueAtOnce)
        #expect(second == .quarantine([97]))
    }

    @Test mutating func `an entity that keeps differing does not hide later ones`() {
        let shard = Comparison.Shard(members: members, voterCount: 2, written: LogIndex(7), quarantines: [[96]])
        func round(_ comparison: inout Comparison) -> [Comparison.Action?] {
            var compared: UInt64 = 0
            comparison.begin(at: LogIndex(7), now: at(0))
            let question = comparison.advance(shard, now: at(0), EngineSettings(), compared: &compared)
            for member in shard.members {
                let page = page([(97, 1, UInt64(member.rawValue))], isLast: false)
                comparison.receive(.document(page.encoded()), from: member, now: at(0), EngineSettings())
            }
            return [question, comparison.advance(shard, now: at(0), EngineSettings(), compared: &compared)]
        }
        #expect(round(&comparison)[1] == .rebuild([[97]], members: members))
        for member in members { comparison.receive(.document([]), from: member, now: at(0), settings) }
        #expect(round(&comparison)[1] == nil)
        #expect(round(&comparison)[0] == .askForDigests(at: LogIndex(7), after: [97], members: members))
    }

    @Test mutating func `a failed rebuild is no reason for a quarantine`() {
        let first = round([1, 2])
        comparison.receive(.failed(.moving), from: members[1], now: at(0), settings)
        let second = round([1, 2])
        #expect(first != nil && second == first)
    }
}

@Suite(.queued) struct StateMigrationTests {
    @Test func `states of other code are loaded page by page, and a lost load is repeated`() {
        var migration = StateMigration()
        migration.begin(codeID: 2, peers: [])
        var pages = [migration.nextPage(), migration.nextPage()]
        _ = migration.listed(page([(1, 1, 0), (2, 2, 0)], isLast: false))
        var entities = [migration.nextEntity(), migration.nextEntity()]
        migration.beginLoad(of: [1])
        pages.append(migration.nextPage())
        migration.resume { _ in false }
        entities.append(migration.nextEntity())
        pages.append(migration.nextPage())
        #expect(pages == [[], nil, nil, [2]])
        #expect(entities == [[1], nil, [1]])
        #expect(!migration.awaitsCheckpoint)
        _ = migration.listed(page([]))
        #expect(migration.awaitsCheckpoint)
    }

    @Test func `a page that could not be read is asked for again`() {
        var migration = StateMigration()
        migration.begin(codeID: 2, peers: [])
        let (first, isAccepted, second) = (migration.nextPage(), migration.listed(nil), migration.nextPage())
        #expect(first == [] && !isAccepted && second == [] && migration.delays == 1)
    }

    @Test func `a state that nobody has sent is requested again as soon as another replica is in reach`() {
        var migration = StateMigration()
        migration.begin(codeID: nil, peers: [NodeID(2), NodeID(3)])
        migration.wantCopy(of: [1])
        let first = migration.nextRequest { $0 == NodeID(3) }
        migration.received(nil)
        migration.wantCopy(of: [1])
        let second = migration.nextRequest { _ in true }
        let remaining = migration.finish(now: .zero)
        #expect(first?.peer == NodeID(3) && second == nil && remaining == 1)
        let isDue = [[NodeID(3)], [NodeID(2), NodeID(3)]].map { peers in
            migration.isRepetitionDue(now: .zero, interval: .seconds(1)) { peers }
        }
        #expect(isDue == [false, true])
    }
}

@Suite(.queued) struct TrimmingTests {
    private var retention = Retention()

    /// The first entry to keep of 1,000, of which 100 are retained, and 300 more for consumers.
    private mutating func trim(
        checkpoints: [UInt64] = [1_000, 1_000, 1_000], _ consumed: Retention.Consumed = .noConsumers,
        byKind: [String: Int] = [:]
    ) -> UInt64? {
        var settings = EngineSettings()
        (settings.retainedEntries, settings.unreadEntriesMax) = (100, 300)
        settings.retainedEntriesByKind = byKind
        let log = Retention.Log(
            kind: "counter", first: LogIndex(1), applied: LogIndex(1_000), checkpoint: LogIndex(checkpoints[0]),
            votersCheckpoints: checkpoints.map { LogIndex($0) }, consumed: consumed)
        return retention.trim(log, settings)?.rawValue
    }

    @Test mutating func `entries are trimmed only behind a checkpoint that this node and a majority have`() {
        let kept = [[1_000, 0, 0], [1_000, 200, 0], [300, 1_000, 1_000], [1_000, 1_000, 0]].map {
            trim(checkpoints: $0)
        }
        #expect(kept == [nil, 201, 301, 901])
    }

    @Test mutating func `the retention of a kind overrides the general one, for that kind only`() {
        let kept = [trim(byKind: ["counter": 400]), trim(byKind: ["ledger": 0]), trim(byKind: ["counter": 0])]
        #expect(kept == [601, 901, 1_001])
    }

    @Test mutating func `the same entries are trimmed once`() {
        let kept = [trim(), trim()]
        #expect(kept == [901, nil])
    }

    @Test mutating func `unread entries stay, up to their bound`() {
        var (kept, isLeaving): ([UInt64?], [Bool]) = ([], [])
        for consumed: Retention.Consumed in [.unknown, .through(LogIndex(5)), .unknown, .through(LogIndex(700))] {
            kept.append(trim(consumed))
            isLeaving.append(retention.isLeavingConsumers)
        }
        #expect(kept == [601, nil, nil, 701])
        #expect(isLeaving == [false, true, true, false])
    }

    @Test func `a pause is confirmed only when the trim before it is written`() throws {
        var settings = EngineSettings()
        (settings.checkpointEntries, settings.retainedEntries, settings.unreadEntriesMax) = (5, 5, 0)
        let node = try LoneNode(settings: settings)
        let replica = try #require(node.engine.replica(GroupID(1)))
        let increment = EntityCommand(
            kind: "counter", entity: [97], name: "increment", payload: Array(#"{"by":1}"#.utf8), request: nil)
        // It ends at once, so that the next tick trims again.
        let pause = ReplicaInquiry(
            node: NodeID(1), group: .directory, .pauseTrimming(ReplicaInquiry.TrimPause(backup: 1, milliseconds: 0)))
        var postponed = 0
        for token in UInt64(1_000)..<1_030 {
            _ = node.ask(.command(increment))
            node.turn(after: .seconds(1)) { engine in
                engine.tick()
                engine.request(.cluster(.replica(pause)), token: token)
                var outputs = EngineOutputs()
                engine.flush(into: &outputs)
                if replica.retention.trimming > replica.raft.firstAvailable {
                    #expect(outputs.localResponses.isEmpty)
                }
                if outputs.batch != nil { engine.persisted() }
            }
            if node.responses[token] != nil { postponed += 1 }
        }
        #expect(postponed > 0 && replica.raft.firstAvailable > LogIndex(1))
    }
}
