internal import HoldfastDirectory
internal import HoldfastJSON
public import HoldfastPrimitives
public import HoldfastRaft
public import HoldfastShards

/// A replica's checkpoints on their way to followers, and the one that it gets itself.
struct CheckpointTransfers {
    fileprivate var sendings: [NodeID: CheckpointSending] = [:]
    fileprivate var staging: CheckpointStaging?
    /// One that was installed and is not yet durable: until then the journal has the state of another log.
    fileprivate(set) var installing: LogIndex?

    var isSending: Bool { !sendings.isEmpty }
}

/// A checkpoint in place of trimmed entries: read from the leader's journal, sent on the bulk stream so that heartbeats
/// do not wait, and stored by the follower in parts that stay invisible until the last one (hazard snapshot).
extension Engine {
    // MARK: The leader

    /// The answer to `EngineOutputs.checkpointLoads`: the journal's newest checkpoint of the group, encoded, with the
    /// XXH64 of the bytes; nil if it could not be read.
    public func checkpointRead(
        _ group: GroupID, for peer: NodeID, _ found: (point: SnapshotPoint, bytes: [UInt8], digest: UInt64)?
    ) {
        guard let replica = replica(group) else { return }
        guard let found, replica.raft.role == .leader, peers[peer]?.isConnected ?? false else {
            return replica.raft.snapshotFailed(to: peer)
        }
        notice("sends its checkpoint", group: group, node: peer)
        keepActive(replica)
        replica.transfers.sendings[peer] = CheckpointSending(
            point: found.point, bytes: found.bytes, digest: found.digest, lastProgress: now)
        sendPieces(of: replica, to: peer)
    }

    /// Sends as much as the window allows. The receiver's acknowledgements move it, so no queue grows.
    private func sendPieces(of replica: Replica, to peer: NodeID) {
        guard var sending = replica.transfers.sendings[peer] else { return }
        while sending.sent < sending.bytes.count, sending.sent - sending.received < settings.checkpointWindowBytes {
            let end = min(sending.bytes.count, sending.sent + settings.checkpointPieceBytes)
            if replica.isCopied(to: peer) {
                guard !copyBudget.isSpent else {
                    // The follower owes no answer, so the transfer is not stale.
                    if sending.sent == sending.received { sending.lastProgress = now }
                    break
                }
                copyBudget.spend(end - sending.sent)
            }
            let piece = CheckpointPiece(
                index: sending.point.index, term: sending.point.term, digest: sending.digest,
                total: UInt64(sending.bytes.count), offset: UInt64(sending.sent),
                bytes: Array(sending.bytes[sending.sent..<end]))
            post(.checkpointPiece(replica.group, piece), to: peer, isBulk: true)
            sending.sent = end
        }
        replica.transfers.sendings[peer] = sending
    }

    func checkpointProgressed(_ group: GroupID, at peer: NodeID, index: LogIndex, bytes: UInt64) {
        guard let replica = replica(group), let sending = replica.transfers.sendings[peer],
            sending.point.index == index,
            let received = Int(exactly: bytes), received <= sending.bytes.count, received >= sending.received
        else { return }
        guard received > sending.received else {
            // All pieces have arrived, and the follower is storing them.
            replica.transfers.sendings[peer]!.lastProgress = now
            return
        }
        replica.transfers.sendings[peer]!.received = received
        // The follower may already have pieces of an earlier attempt.
        replica.transfers.sendings[peer]!.sent = max(sending.sent, received)
        replica.transfers.sendings[peer]!.lastProgress = now
        guard received == sending.bytes.count else { return sendPieces(of: replica, to: peer) }
        replica.transfers.sendings[peer] = nil
        guard let offer = replica.raft.snapshotOffer(at: sending.point) else {
            return replica.raft.snapshotFailed(to: peer)
        }
        send(offer, of: group, to: peer, isBulk: true)
        replica.raft.snapshotSent(to: peer, point: sending.point)
    }

    /// Sends what waited for `CopyBudget`. Gives up if pieces were lost with a connection, or this node leads no more:
    /// the group asks again if it must.
    func advanceSendings() {
        for replica in activeReplicas where replica.transfers.isSending {
            for peer in replica.transfers.sendings.keys.sorted() {
                let isStale = now - replica.transfers.sendings[peer]!.lastProgress > settings.checkpointPatience
                if isStale || replica.raft.role != .leader { abandonSending(of: replica, to: peer) }
                sendPieces(of: replica, to: peer)
            }
        }
    }

    func abandonSending(of replica: Replica, to peer: NodeID) {
        guard replica.transfers.sendings.removeValue(forKey: peer) != nil else { return }
        replica.raft.snapshotFailed(to: peer)
    }

    // MARK: The follower

    func received(_ piece: CheckpointPiece, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group), let total = Int(exactly: piece.total), piece.bytes.count <= total,
            piece.offset <= piece.total
        else { return }
        guard piece.index > replica.raft.commit else {
            if let staging = replica.transfers.staging, staging.index <= replica.raft.commit {
                abandonStaging(of: replica)
            }
            // This replica already has these entries, and the leader does not know. Acknowledge everything, so that the
            // leader makes its offer, which the group then answers with its own position.
            let through = piece.offset + UInt64(piece.bytes.count)
            return post(.checkpointProgress(group, index: piece.index, bytes: through), to: peer)
        }
        if replica.transfers.staging?.isOf(piece, from: peer) != true {
            // Pieces of two leaders' checkpoints are never mixed: the newest transfer wins.
            guard piece.offset == 0 else { return }
            abandonStaging(of: replica)
            replica.transfers.staging = CheckpointStaging(
                from: peer, index: piece.index, term: piece.term, digest: piece.digest, total: total)
        }
        if let bytes = replica.transfers.staging!.add(piece) {
            let isTrusted = settings.broken.contains(.installUnverified)
            outputs.checkpointArrivals.append(
                CheckpointArrival(group: group, digest: piece.digest, bytes: bytes, isTrusted: isTrusted))
        }
        acknowledgePieces(of: replica)
    }

    /// The last byte is acknowledged only once everything is verified and stored, as the leader then makes its offer.
    private func acknowledgePieces(of replica: Replica) {
        guard let staging = replica.transfers.staging else { return }
        let bytes = staging.stage == .stored ? staging.total : min(staging.received, max(0, staging.total - 1))
        post(.checkpointProgress(replica.group, index: staging.index, bytes: UInt64(bytes)), to: staging.from)
    }

    /// The answer to `EngineOutputs.checkpointArrivals`.
    ///
    /// - Parameter state: the result of `CheckpointArrival.verified()`.
    public func checkpointVerified(_ group: GroupID, digest: UInt64, _ state: ShardCheckpoint?) {
        guard let replica = replica(group), let staging = replica.transfers.staging, staging.digest == digest,
            staging.stage == .verifying
        else { return }
        guard let state, state.index == staging.index, state.term == staging.term,
            replica.directory == nil || DirectoryMachine(checkpoint: state) != nil
        else { return refuseCheckpoint(of: replica) }
        replica.transfers.staging!.stage = .storing
        replica.transfers.staging!.state = state
        storePart(of: replica)
    }

    private func refuseCheckpoint(of replica: Replica) {
        notice("received a checkpoint that is damaged", group: replica.group, node: replica.transfers.staging?.from)
        abandonStaging(of: replica)
    }

    /// Writes the next part of a large checkpoint; the rest is written with its installation.
    private func storePart(of replica: Replica) {
        guard let staging = replica.transfers.staging, let state = staging.state else { return }
        let (entities, keys) = (state.entities.count - staging.entitiesStored, state.keys.count - staging.keysStored)
        let rows = settings.checkpointRowsPerBatch
        defer { acknowledgePieces(of: replica) }
        guard entities + keys + state.work.count - staging.workStored > rows else {
            if staging.hasParts {
                replica.transfers.staging!.state!.entities.removeFirst(staging.entitiesStored)
                replica.transfers.staging!.state!.keys.removeFirst(staging.keysStored)
                replica.transfers.staging!.state!.work = Array(state.work[staging.workStored...])
            }
            replica.transfers.staging!.stage = .stored
            return
        }
        var part = ShardCheckpoint(
            index: state.index, term: state.term, checksum: state.checksum, forgottenOpened: state.forgottenOpened,
            keysForgottenThrough: state.keysForgottenThrough, meta: [])
        part.entities = Array(state.entities[staging.entitiesStored...].prefix(rows))
        part.keys = Array(state.keys[staging.keysStored...].prefix(rows - part.entities.count))
        part.work = Array(state.work[staging.workStored...].prefix(rows - part.entities.count - part.keys.count))
        if !staging.hasParts { disk.batch.stage(replica.group, nil) }
        disk.batch.stage(replica.group, part)
        disk.after.parts.append((replica.group, staging.digest))
        replica.transfers.staging!.hasParts = true
        replica.transfers.staging!.entitiesStored += part.entities.count
        replica.transfers.staging!.keysStored += part.keys.count
        replica.transfers.staging!.workStored += part.work.count
    }

    func partStored(_ group: GroupID, digest: UInt64) {
        guard let replica = replica(group), let staging = replica.transfers.staging, staging.digest == digest,
            staging.stage == .storing
        else { return }
        storePart(of: replica)
    }

    private func abandonStaging(of replica: Replica) {
        if replica.transfers.staging?.hasParts == true { disk.batch.stage(replica.group, nil) }
        replica.transfers.staging = nil
    }

    /// Whether an offer may go to the group: the whole checkpoint is here and has the right hash. An offer that is
    /// ignored is repeated.
    func isStaged(_ offer: SnapshotOffer, in replica: Replica) -> Bool {
        // A checkpoint of committed entries is not needed; the group acknowledges the offer itself.
        guard offer.snapshot.index > replica.raft.commit else { return true }
        guard let staging = replica.transfers.staging, staging.index == offer.snapshot.index,
            staging.term == offer.snapshot.term,
            staging.stage == .stored, let state = staging.state
        else { return false }
        guard state.checksum == offer.snapshot.checksum else {
            refuseCheckpoint(of: replica)
            return false
        }
        return true
    }

    /// The group's log now begins at the staged checkpoint. The state machine restarts from it, and reads nothing from
    /// the journal until the journal has it.
    func install(_ point: SnapshotPoint, in replica: Replica) {
        guard var state = replica.transfers.staging?.state, state.index == point.index else {
            return fail("group \(replica.group) took in a checkpoint at \(point.index) that is not here")
        }
        replica.transfers.staging = nil
        if settings.broken.contains(.forgetIDsAtSnapshot) {
            (state.sessions, state.keys) = ([], [])
            state.parsed?.restored.sessions = []
        }
        disk.batch.installSnapshot(replica.group, at: point, state)
        disk.after.installations.append((replica.group, point.index))
        replica.transfers.installing = point.index
        replica.checkpoints.abandon()
        replica.migration = StateMigration()
        replica.journaledCommit = point.index
        notice("installs a checkpoint", group: replica.group)
        if replica.directory != nil {
            replica.directory = DirectoryMachine(checkpoint: state)
            directoryChanged()
            return
        }
        do throws(MalformedBytes) {
            let parsed = if let parsed = state.parsed { parsed } else { try ParsedShard(RestoredShard(state)) }
            replica.shard = ShardMachine(runtime: replica.shard!.runtime, settings: settings.shard, parsed)
        } catch {
            fail("the checkpoint of group \(replica.group) cannot be read: \(error)")
        }
    }

    func installed(_ group: GroupID, _ index: LogIndex) {
        guard let replica = replica(group), replica.transfers.installing == index else { return }
        replica.transfers.installing = nil
        replica.checkpoints.noteDurable(index)
        announceCheckpoint(of: replica)
        followRole(replica)
    }
}

/// A complete checkpoint from a leader, to be verified on another thread: a large one would block the node's loop.
public struct CheckpointArrival: Sendable {
    public var group: GroupID
    public var digest: UInt64
    var bytes: [UInt8]
    var isTrusted: Bool

    /// Nil if it is damaged.
    public func verified() -> ShardCheckpoint? {
        guard isTrusted || Checksum.xxh64(bytes, seed: 0) == digest else { return nil }
        guard var state = try? ShardCheckpoint(encoded: bytes) else { return nil }
        state.parsed = try? ParsedShard(RestoredShard(state))
        return state
    }
}

/// A checkpoint on its way to a follower.
private struct CheckpointSending {
    var point: SnapshotPoint
    var bytes: [UInt8]
    var digest: UInt64
    var sent = 0
    /// Bytes that the follower has acknowledged.
    var received = 0
    var lastProgress: Instant
}

/// A checkpoint on its way from a leader.
private struct CheckpointStaging {
    var from: NodeID
    var index: LogIndex
    var term: Term
    var digest: UInt64
    var total: Int
    var received = 0
    /// Bytes received so far; empty once they are being verified.
    var bytes: [UInt8] = []

    enum Stage { case receiving, verifying, storing, stored }
    var stage = Stage.receiving
    /// Set once it is complete and verified.
    var state: ShardCheckpoint?
    /// Rows that are already in the journal.
    var entitiesStored = 0
    var keysStored = 0
    var workStored = 0
    var hasParts = false

    /// Adds the piece if it is the next one.
    /// - Returns: all bytes, once they are there.
    mutating func add(_ piece: CheckpointPiece) -> [UInt8]? {
        guard stage == .receiving, piece.offset == UInt64(received), received + piece.bytes.count <= total else {
            return nil
        }
        bytes.append(contentsOf: piece.bytes)
        received += piece.bytes.count
        guard received == total else { return nil }
        defer { (stage, bytes) = (.verifying, []) }
        return bytes
    }

    func isOf(_ piece: CheckpointPiece, from peer: NodeID) -> Bool {
        from == peer && index == piece.index && term == piece.term && digest == piece.digest
            && UInt64(total) == piece.total
    }
}

extension RestoredShard {
    /// The part of a complete checkpoint that stays in memory; entities and keys are loaded from the journal as usual.
    init(_ state: ShardCheckpoint) {
        self.init(
            index: state.index, term: state.term, checksum: state.checksum, sessions: state.sessions,
            forgottenOpened: state.forgottenOpened, keysForgottenThrough: state.keysForgottenThrough, meta: state.meta)
        work = state.work
    }
}
