import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The entries that follow a checkpoint to a new replica.
@Suite(.queued) struct RetainedTransferTests {
    private let leader = NodeID(1)
    private let follower = NodeID(2)
    private let log: [Entry]
    private let point: SnapshotPoint
    private var receiver = CheckpointReceiver()

    /// The receiver has a checkpoint at the last of 6 entries.
    init() {
        var log: [Entry] = []
        for index in UInt64(1)...6 {
            log.append(
                Entry(
                    following: log.last?.checksum ?? 0, term: Term(1), index: LogIndex(index), type: .empty, payload: []
                )
            )
        }
        self.log = log
        point = SnapshotPoint(index: LogIndex(6), term: Term(1), checksum: log[5].checksum, configuration: .none)
        let piece = CheckpointPiece(index: point.index, term: point.term, digest: 9, total: 1, offset: 0, bytes: [1])
        let state = ShardCheckpoint(
            index: point.index, term: point.term, checksum: point.checksum, forgottenOpened: 0,
            keysForgottenThrough: .zero, meta: [])
        let incoming = IncomingCheckpoint(digest: nil, keepsRows: false)
        for case .decode(let arrival) in receiver.receive(piece, from: leader, commit: .zero, into: incoming) {
            _ = receiver.decoded(state, of: arrival, rowsMax: 9)
        }
    }

    private mutating func receive(_ range: ClosedRange<Int>, first: UInt64 = 2, isDamaged: Bool = false) -> [String] {
        let retained = RetainedEntries(
            previousTerm: Term(1), previousChecksum: isDamaged ? 1 : log[range.lowerBound - 2].checksum,
            entries: range.map { log[$0 - 1] })
        let page = RetainedPage(index: point.index, digest: 9, first: LogIndex(first), retained: retained)
        return receiver.receive(page, from: leader, commit: .zero).map { action in
            switch action {
            case .storeRetained(let retained, _): "store \(retained.entries.count)"
            case .acknowledgeRetained(_, let through, _): "has \(through)"
            case .discardParts: "discard"
            case .reportDamage: "damaged"
            default: "other"
            }
        }
    }

    @Test func `a new replica learns of the checkpoints that the other voters already have`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        for engine in cluster.engines { engine.replica(GroupID(1))?.checkpoints.noteDurable(LogIndex(1)) }
        try cluster.join()
        try cluster.pass(.seconds(3))
        try cluster.order(.move(group: GroupID(1), node: NodeID(4)))
        try cluster.pass(.seconds(10))
        let replica = try #require(cluster.engines[3].replica(GroupID(1)))
        let others = replica.raft.configuration.voters.filter { $0 != NodeID(4) }
        #expect(others.map { replica.checkpoints.written(on: $0, seenFrom: NodeID(4)) } == [LogIndex(1), LogIndex(1)])
    }

    @Test func `the offer waits until the follower has stored the last entry`() {
        var sender = CheckpointSender()
        sender.begin(point, BytesInMemory([1]), digest: 9, first: LogIndex(2), to: follower, now: .zero)
        func load() -> ClosedRange<LogIndex>? { sender.nextLoad(for: follower, isThrottled: false, now: .zero) }
        func acknowledge(_ index: UInt64) -> CheckpointSender.Progress? {
            sender.acknowledge(through: LogIndex(index), of: point.index, from: follower, now: .zero)
        }
        var loads = [load()]
        var steps = [sender.acknowledge(1, of: point.index, from: follower, now: .zero)]
        loads += [load(), load()]
        steps.append(acknowledge(4))
        loads.append(load())
        steps += [acknowledge(4), acknowledge(6)]
        #expect(loads == [nil, LogIndex(2)...LogIndex(6), nil, LogIndex(5)...LogIndex(6)])
        #expect(steps == [.windowMoved, .windowMoved, nil, .complete(point)])
    }

    @Test mutating func `pages are stored once and in order`() {
        let actions = [receive(4...5), receive(2...3), receive(2...3), receive(6...6), receive(4...6)]
        let isComplete = receiver.check(offer: point).isComplete
        #expect(actions == [[], ["discard", "store 2"], ["has 3"], [], ["store 3"]])
        #expect(isComplete && receiver.firstRetained == LogIndex(2))
    }

    @Test mutating func `entries that stop short of the checkpoint are not installed`() {
        _ = receive(2...3)
        let isComplete = receiver.check(offer: point).isComplete
        #expect(!isComplete && receiver.firstRetained == nil)
    }

    @Test mutating func `a leader that has trimmed since its last attempt starts over`() {
        let actions = [receive(2...3), receive(5...6, first: 5)]
        #expect(actions == [["discard", "store 2"], ["discard"]])
    }

    @Test mutating func `a page with a wrong checksum is reported`() {
        let actions = receive(2...3, isDamaged: true)
        #expect(actions == ["damaged"])
    }
}
