import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

final class BytesInMemory: CheckpointBytes {
    private let bytes: [UInt8]

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var count: Int { bytes.count }
    func read(from offset: Int, limit: Int) -> [UInt8]? { Array(bytes[offset...].prefix(limit)) }
}

@Suite(.queued) struct CheckpointTransferTests {
    private let leader = NodeID(1)
    private let follower = NodeID(2)
    private let point = SnapshotPoint(index: LogIndex(70), term: Term(1), checksum: 5, configuration: .none)
    private var settings = EngineSettings()
    private var sender = CheckpointSender()
    private var receiver = CheckpointReceiver()
    private var staged: [ShardCheckpoint] = []
    private var mostBuffered = 0
    private var isDamaged = false

    private func checkpoint() throws -> ShardCheckpoint {
        var state = ShardCheckpoint(
            index: point.index, term: point.term, checksum: 5, forgottenOpened: 0, keysForgottenThrough: .zero,
            meta: Array(#"{"newestKey":0,"keyBuckets":[],"graveyard":{"rows":40}}"#.utf8))
        for number in UInt8(1)...40 {
            let index = LogIndex(UInt64(number))
            let reply = StoredReply(
                index: index, term: Term(1), revision: 1, fingerprint: 0, outcome: CommandResult(json: [49]))
            state.entities.append(EntityRow(entity: [number], stored: StoredState(revision: 1, state: [48])))
            state.keys.append(KeyRow(entity: [number], key: [97], recordedAt: .zero, reply: reply))
            state.tombstones.append(try TombstoneRow(entity: UInt64(number), revision: 1, index: index, requestIDs: []))
        }
        return state
    }

    private mutating func nextPieces() -> [CheckpointPiece] {
        guard let load = sender.nextPieces(for: follower, isThrottled: false, now: .zero, settings) else { return [] }
        return sender.pieces(of: load.read() ?? [], for: load, settings)
    }

    private mutating func receive(_ piece: CheckpointPiece, from node: NodeID) -> [CheckpointReceiver.Action] {
        receiver.receive(
            piece, from: node, commit: .zero, into: IncomingCheckpoint(digest: piece.digest, keepsRows: false))
    }

    /// The network is faster than the follower, which takes one step whenever the window is full.
    private mutating func transfer(_ bytes: [UInt8], digest: UInt64) {
        sender.begin(point, BytesInMemory(bytes), digest: digest, to: follower, now: .zero)
        var actions: [CheckpointReceiver.Action] = []
        while true {
            for piece in nextPieces() { actions += receive(piece, from: leader) }
            mostBuffered = max(mostBuffered, receiver.bufferedBytes)
            guard !actions.isEmpty else { return }
            switch actions.removeFirst() {
            case .acknowledge(let index, let count, _):
                _ = sender.acknowledge(count, of: index, from: follower, now: .zero)
            case .decode(let arrival):
                let isComplete = receiver.check(offer: point).isComplete
                #expect(receiver.reminders.count == 1 && sender.isSending && !isComplete)
                actions += receiver.decoded(arrival.decode(), of: arrival, rowsMax: 3)
            case .store(let part, let digest):
                staged.append(part)
                actions += receiver.storeNextPart(digest: digest, rowsMax: 3)
            case .discardParts: staged = []
            case .reportDamage: isDamaged = true
            case .storeRetained, .acknowledgeRetained: Issue.record("No entries were sent.")
            }
        }
    }

    @Test mutating func `pieces are sent as acknowledgements move the window`() {
        (settings.checkpointPieceBytes, settings.checkpointWindowBytes) = (2, 4)
        sender.begin(point, BytesInMemory([1, 2, 3, 4, 5]), digest: 9, to: follower, now: .zero)
        let first = nextPieces() + nextPieces()
        let moved = sender.acknowledge(2, of: point.index, from: follower, now: .zero + .seconds(1))
        let second = nextPieces() + nextPieces()
        #expect(first.map(\.bytes) == [[1, 2], [3, 4]])
        #expect(moved == .windowMoved && second.map(\.offset) == [4])
        #expect(!sender.isStale(follower, now: .zero + .seconds(6), settings))
        #expect(sender.isStale(follower, now: .zero + .seconds(7), settings))
        let end = sender.acknowledge(5, of: point.index, from: follower, now: .zero)
        #expect(end == .complete(point) && !sender.isSending)
    }

    @Test(arguments: [7, 100, 100_000])
    mutating func `a follower stores all rows, and holds no more than the window`(pieceBytes: Int) throws {
        (settings.checkpointPieceBytes, settings.checkpointWindowBytes) = (pieceBytes, 3 * pieceBytes)
        let state = try checkpoint()
        transfer(state.encoded(), digest: Checksum.xxh64(state.encoded()))
        let isComplete = receiver.check(offer: point).isComplete
        let installed = receiver.beginInstallation(at: point.index)
        let parts = staged + [try #require(installed)]
        #expect(isComplete && !sender.isSending && mostBuffered <= settings.checkpointWindowBytes)
        #expect(parts.flatMap(\.entities).map(\.entity) == state.entities.map(\.entity))
        #expect(parts.flatMap(\.keys) == state.keys && parts.flatMap(\.tombstones) == state.tombstones)
        for part in parts {
            #expect(part.entities.count + part.keys.count + part.tombstones.count <= 3)
        }
        let index = installed?.parsed?.restored.keyIndex.take()
        for row in state.keys {
            #expect(index?.chosen.candidates(for: KeyIndex.hash(entity: row.entity, key: row.key)) == [row.reply.index])
        }
    }

    @Test(arguments: [true, false])
    mutating func `a wrong digest or a missing tombstone discards the stored parts`(lacksRow: Bool) throws {
        (settings.checkpointPieceBytes, settings.checkpointWindowBytes) = (100, 100)
        var state = try checkpoint()
        if lacksRow { state.tombstones.removeLast() }
        transfer(state.encoded(), digest: lacksRow ? Checksum.xxh64(state.encoded()) : 9)
        let isComplete = receiver.check(offer: point).isComplete
        #expect(isDamaged && staged.isEmpty && !isComplete)
    }

    @Test mutating func `pieces and parts of two leaders are not mixed`() throws {
        var piece = CheckpointPiece(
            index: point.index, term: point.term, digest: 9, total: 4, offset: 0, bytes: [1, 2])
        let old = receive(piece, from: leader)
        _ = receive(piece, from: NodeID(3))
        piece.offset = 2
        var actions = receive(piece, from: leader)
        for case .decode(let arrival) in old { actions += receiver.decoded(try checkpoint(), of: arrival, rowsMax: 3) }
        #expect(old.count == 2 && actions.isEmpty && receiver.bufferedBytes == 2)
    }

    @Test func `a follower gets only a few checkpoints at a time`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 15)
        func led(_ engine: Engine) -> [GroupID] { engine.replicas.filter { $0.raft.role == .leader }.map(\.group) }
        let engine = try #require(cluster.engines.max { led($0).count < led($1).count })
        let peer = try #require(cluster.engines.first { $0 !== engine }).node
        let groups = led(engine)
        for group in groups { engine.sendCheckpoint(of: group, to: peer) }
        #expect(engine.outputs.checkpointLoads.map(\.group) == Array(groups[..<4]))
        engine.checkpointRead(groups[0], for: peer, (point, BytesInMemory([1]), 9))
        engine.checkpointRead(groups[1], for: peer, nil)
        engine.advanceTransfers()
        #expect(engine.outputs.checkpointLoads.map(\.group) == Array(groups[..<5]))
    }
}
