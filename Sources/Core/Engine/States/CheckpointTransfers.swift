package import HoldfastPrimitives
package import HoldfastRaft
package import HoldfastShards

/// The checkpoints that followers wait for. Each transfer takes a file here and buffers on both nodes, so a follower
/// that needs thousands gets a few at a time.
struct CheckpointQueue {
    fileprivate var waiting: [EngineOutputs.CheckpointLoad] = []
    fileprivate var reading: [EngineOutputs.CheckpointLoad] = []

    static let transfersPerPeer = 4

    func isReading(_ replica: Replica, for peer: NodeID) -> Bool {
        reading.contains { $0.group == replica.group && $0.peer == peer }
    }
}

extension Engine {
    // MARK: The leader

    func sendCheckpoint(of group: GroupID, to peer: NodeID) {
        let load = EngineOutputs.CheckpointLoad(group: group, peer: peer)
        if !checkpointQueue.waiting.contains(load) { checkpointQueue.waiting.append(load) }
        loadCheckpoints(for: peer)
    }

    private func loadCheckpoints(for peer: NodeID) {
        var busy =
            checkpointQueue.reading.count { $0.peer == peer } + activeReplicas.count { $0.sender.isSending(to: peer) }
        while busy < CheckpointQueue.transfersPerPeer,
            let next = checkpointQueue.waiting.firstIndex(where: { $0.peer == peer })
        {
            let load = checkpointQueue.waiting.remove(at: next)
            guard maySendCheckpoint(of: load.group, to: peer) else {
                replica(load.group)?.raft.snapshotFailed(to: peer)
                continue
            }
            if let replica = replica(load.group) { keepLog(of: replica, for: peer) }
            checkpointQueue.reading.append(load)
            outputs.checkpointLoads.append(load)
            busy += 1
        }
    }

    private func maySendCheckpoint(of group: GroupID, to peer: NodeID) -> Bool {
        replica(group)?.raft.role == .leader && peers[peer]?.isConnected == true
    }

    /// The answer to `EngineOutputs.checkpointLoads`: the journal's newest checkpoint of the group, encoded, with the
    /// XXH64 of the bytes; nil if it could not be read.
    package func checkpointRead(
        _ group: GroupID, for peer: NodeID, _ found: (point: SnapshotPoint, bytes: any CheckpointBytes, digest: UInt64)?
    ) {
        checkpointQueue.reading.removeAll { $0.group == group && $0.peer == peer }
        guard let replica = replica(group) else { return }
        if found == nil { replica.catchUps.note(.unreadable, of: peer) }
        guard let found, maySendCheckpoint(of: group, to: peer) else {
            return replica.raft.snapshotFailed(to: peer)
        }
        notice("sends its checkpoint", group: group, node: peer)
        keepActive(replica)
        let takesEntries = peers[peer].map { $0.version >= FormatVersion.retainedTransfers } ?? false
        // The claim may have ended during the read.
        if replica.keptLog.first(for: peer) == nil { keepLog(of: replica, for: peer) }
        replica.keptLog.noteCopy(bytes: found.bytes.count, for: peer)
        let first = takesEntries ? replica.keptLog.first(for: peer).map { max($0, replica.retention.trimming) } : nil
        replica.sender.begin(found.point, found.bytes, digest: found.digest, first: first, to: peer, now: now)
        sendPieces(of: replica, to: peer)
    }

    private func sendPieces(of replica: Replica, to peer: NodeID) {
        let isCopy = replica.isCopied(to: peer)
        if let load = replica.sender.nextPieces(
            for: peer, isThrottled: isCopy && copyBudget.isSpent, now: now, settings)
        {
            if isCopy { copyBudget.spend(load.range.count) }
            outputs.pieceLoads.append((replica.group, load))
        }
        if let range = replica.sender.nextLoad(for: peer, isThrottled: isCopy && copyBudget.isSpent, now: now) {
            outputs.retainedLoads.append(
                EngineOutputs.EntryLoad(
                    group: replica.group, peer: peer, from: range.lowerBound, through: range.upperBound,
                    bytesMax: settings.catchUpBytesMax))
        }
    }

    /// The result of `EngineOutputs.pieceLoads`. The pieces use the bulk stream, so that heartbeats do not wait.
    package func piecesLoaded(_ group: GroupID, _ load: PieceLoad, _ bytes: [UInt8]?) {
        guard let replica = replica(group) else { return }
        guard let bytes else {
            notice("cannot read the copy of its checkpoint", group: group, node: load.peer)
            replica.catchUps.note(.unreadable, of: load.peer)
            return abandonTransfer(of: replica, to: load.peer)
        }
        for piece in replica.sender.pieces(of: bytes, for: load, settings) {
            post(.checkpointPiece(group, piece), to: load.peer, isBulk: true)
        }
        sendPieces(of: replica, to: load.peer)
    }

    /// The answer to `EngineOutputs.retainedLoads`; without entries if they could not be read.
    package func retainedLoaded(_ load: EngineOutputs.EntryLoad, _ retained: RetainedEntries) {
        guard let replica = replica(load.group) else { return }
        let bytes = retained.entries.reduce(0) { $0 + $1.payload.count }
        replica.sender.pageRead(bytes: bytes, for: load.peer, now: now)
        guard let page = replica.sender.page(of: retained, through: load.through, for: load.peer) else { return }
        replica.keptLog.noteCopy(bytes: bytes, for: load.peer)
        if replica.isCopied(to: load.peer) { copyBudget.spend(bytes) }
        post(.retainedPage(load.group, page), to: load.peer, isBulk: true)
    }

    func retainedProgressed(_ group: GroupID, at peer: NodeID, index: LogIndex, through: LogIndex) {
        guard let replica = replica(group),
            let progress = replica.sender.acknowledge(through: through, of: index, from: peer, now: now)
        else { return }
        continueTransfer(of: replica, to: peer, after: progress)
    }

    func checkpointProgressed(_ group: GroupID, at peer: NodeID, index: LogIndex, bytes: UInt64) {
        guard let replica = replica(group),
            let progress = replica.sender.acknowledge(bytes, of: index, from: peer, now: now)
        else { return }
        continueTransfer(of: replica, to: peer, after: progress)
    }

    private func continueTransfer(of replica: Replica, to peer: NodeID, after progress: CheckpointSender.Progress) {
        guard case .complete(let point) = progress else { return sendPieces(of: replica, to: peer) }
        defer { loadCheckpoints(for: peer) }
        guard let offer = replica.raft.snapshotOffer(at: point) else { return replica.raft.snapshotFailed(to: peer) }
        send(offer, of: replica.group, to: peer, isBulk: true)
        replica.raft.snapshotSent(to: peer, point: point)
        replica.keptLog.noteOffer(at: point.index, to: peer)
    }

    /// Sends what waited for `CopyBudget`. After an abandoned transfer, the group asks again if it must.
    func advanceTransfers() {
        for peer in Set(checkpointQueue.waiting.lazy.map(\.peer)).sorted() { loadCheckpoints(for: peer) }
        for replica in activeReplicas {
            perform(replica.receiver.abandon(ifWithin: replica.raft.commit), in: replica.group)
            perform(replica.receiver.reminders, in: replica.group)
            if !replica.keptLog.isEmpty { reviewKeptLog(of: replica) }
            guard replica.sender.isSending else { continue }
            for peer in replica.sender.followers {
                let isStale = replica.sender.isStale(peer, now: now, settings)
                if isStale { replica.catchUps.note(.stalled, of: peer) }
                if isStale || replica.raft.role != .leader { abandonTransfer(of: replica, to: peer) }
                sendPieces(of: replica, to: peer)
            }
        }
    }

    func abandonTransfer(of replica: Replica, to peer: NodeID) {
        if replica.sender.abandon(peer) { replica.raft.snapshotFailed(to: peer) }
    }

    // MARK: The follower

    func received(_ piece: CheckpointPiece, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        if let replica = replica.asShard {
            replica.leaderCommit = max(replica.leaderCommit ?? .zero, piece.index)
            noteLag(of: replica)
        }
        let digest = settings.broken.contains(.installUnverified) ? nil : piece.digest
        // The directory is a single row, which its state machine needs in memory.
        let actions = replica.receiver.receive(
            piece, from: peer, commit: replica.raft.commit,
            into: IncomingCheckpoint(digest: digest, keepsRows: group == .directory))
        perform(actions, in: group)
    }

    func received(_ page: RetainedPage, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.receive(page, from: peer, commit: replica.raft.commit), in: group)
    }

    func retainedStored(_ group: GroupID, digest: UInt64) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.acknowledgeRetained(digest: digest), in: group)
    }

    /// The answer to `EngineOutputs.checkpointArrivals`.
    ///
    /// - Parameter part: the result of `CheckpointArrival.decode()`.
    package func checkpointDecoded(_ group: GroupID, _ arrival: CheckpointArrival, _ part: ShardCheckpoint?) {
        guard let replica = replica(group) else { return }
        let isReadable = replica.isShard || !arrival.isLast || part.flatMap(DirectoryMachine.init(checkpoint:)) != nil
        perform(
            replica.receiver.decoded(isReadable ? part : nil, of: arrival, rowsMax: settings.checkpointRowsPerBatch),
            in: group)
    }

    func partStored(_ group: GroupID, digest: UInt64) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.storeNextPart(digest: digest, rowsMax: settings.checkpointRowsPerBatch), in: group)
    }

    /// Whether an offer may go to the group. The leader repeats one that is ignored.
    func isStaged(_ offer: SnapshotOffer, in replica: Replica) -> Bool {
        // A checkpoint of committed entries is not needed; the group acknowledges the offer itself.
        guard offer.snapshot.index > replica.raft.commit else { return true }
        let (isComplete, actions) = replica.receiver.check(offer: offer.snapshot)
        perform(actions, in: replica.group)
        return isComplete
    }

    private func perform(_ actions: [CheckpointReceiver.Action], in group: GroupID) {
        for action in actions {
            switch action {
            case .acknowledge(let index, let bytes, let leader):
                post(.checkpointProgress(group, index: index, bytes: bytes), to: leader)
            case .decode(let arrival): outputs.checkpointArrivals.append((group, arrival))
            case .store(let part, let digest):
                disk.batch.stage(group, part)
                disk.after.parts.append((group, digest))
            case .storeRetained(let retained, let digest):
                disk.batch.stage(group, entries: retained)
                disk.after.retained.append((group, digest))
            case .acknowledgeRetained(let index, let through, let leader):
                post(.retainedProgress(group, index: index, through: through), to: leader)
            case .discardParts: disk.batch.stage(group, nil)
            case .reportDamage(let leader): notice("received a checkpoint that is damaged", group: group, node: leader)
            }
        }
    }

    /// The group's log now continues after the staged checkpoint. The state machine restarts from it, and reads nothing from
    /// the journal until the journal has it.
    func install(_ point: SnapshotPoint, in replica: Replica) {
        let first = replica.receiver.firstRetained ?? point.index.next
        guard var state = replica.receiver.beginInstallation(at: point.index) else {
            return fail("group \(replica.group) took in a checkpoint at \(point.index) that is not here")
        }
        if settings.broken.contains(.forgetIDsAtSnapshot) {
            state.sessions = []
            state.keys = []
            state.parsed?.restored.sessions = []
        }
        disk.batch.installSnapshot(replica.group, at: point, state)
        disk.after.installations.append((replica.group, point.index, first))
        replica.checkpoints.abandon()
        replica.retention = Retention()
        replica.journaledCommit = point.index
        notice("installs a checkpoint", group: replica.group)
        if let replica = replica.asShard {
            restart(replica, from: state)
        } else if let replica = replica.asDirectory {
            guard let directory = DirectoryMachine(checkpoint: state) else {
                return fail("the directory's checkpoint cannot be read")
            }
            replica.directory = directory
            directoryChanged()
        }
    }

    private func restart(_ replica: ShardReplica, from state: ShardCheckpoint) {
        replica.migration = StateMigration()
        do throws(MalformedBytes) {
            let parsed = if let parsed = state.parsed { parsed } else { try ParsedShard(RestoredShard(state)) }
            outputs.discardedShards.append(replica.shard)
            replica.shard = ShardMachine(runtime: replica.shard.runtime, settings: settings.shard, parsed)
        } catch {
            fail("the checkpoint of group \(replica.group) cannot be read: \(error)")
        }
    }

    func installed(_ group: GroupID, _ index: LogIndex, first: LogIndex) {
        guard let replica = replica(group), replica.receiver.endInstallation(at: index) else { return }
        replica.raft.retained(from: first)
        replica.checkpoints.noteDurable(index)
        announceCheckpoint(of: replica)
        followRole(replica)
    }
}
