public import HoldfastPrimitives
internal import HoldfastProtocol
package import HoldfastRaft
package import HoldfastShards

/// Connects `OutgoingCopies`, `CopyQueue`, `CopyBudget` and `CheckpointReceiver` to Raft, the journal and the network.
extension Engine {
    // MARK: The leader sends entries

    /// Asks the journal for entries that have left memory, as soon as the budget allows.
    func loadEntries(_ load: EngineOutputs.EntryLoad, of replica: Replica) {
        guard copyBudget.isSpent, replica.raft.limitsCopy(to: load.peer) else { return outputs.entryLoads.append(load) }
        copyBudget.postpone((load, replica.raft.term))
    }

    /// Entries from the journal for a follower that is far behind; empty if they could not be read.
    public func entriesLoaded(_ group: GroupID, for peer: NodeID, _ entries: [Entry], previousTerm: Term) {
        guard let replica = replica(group) else { return }
        if replica.raft.limitsCopy(to: peer) { copyBudget.spend(entries.reduce(0) { $0 + $1.payload.count }) }
        step(replica) { raft, outputs in
            raft.entriesLoaded(entries, previousTerm: previousTerm, for: peer, now: now, into: &outputs)
        }
    }

    /// Call it with each tick, before `advanceTransfers`.
    func resumeCopies(after span: Span) {
        for (load, term) in copyBudget.refill(after: span, bytesPerSecond: settings.copyBytesPerSecondMax) {
            if let replica = replica(load.group), replica.raft.term == term { loadEntries(load, of: replica) }
        }
    }

    // MARK: The leader sends a checkpoint

    func sendCheckpoint(of group: GroupID, to peer: NodeID) {
        copyQueue.add(EngineOutputs.CheckpointLoad(group: group, peer: peer))
        loadCheckpoints(for: peer)
    }

    private func loadCheckpoints(for peer: NodeID) {
        let sending = activeReplicas.count { $0.copies.isSending(to: peer) }
        while let load = copyQueue.takeNext(for: peer, sending: sending) {
            guard let replica = replica(load.group) else { continue }
            guard maySendCheckpoint(of: replica, to: peer) else {
                replica.raft.snapshotFailed(to: peer)
                continue
            }
            replica.copies.claimLog(for: peer, in: replica.raft, replica.retention.bounds)
            copyQueue.beginRead(load)
            outputs.checkpointLoads.append(load)
        }
    }

    private func maySendCheckpoint(of replica: Replica, to peer: NodeID) -> Bool {
        replica.raft.role == .leader && peers[peer]?.isConnected == true
    }

    /// The result of `EngineOutputs.checkpointLoads`: the journal's newest checkpoint of the group, encoded, with the
    /// XXH64 of the bytes; nil if it could not be read.
    package func checkpointRead(
        _ group: GroupID, for peer: NodeID, _ found: (point: SnapshotPoint, bytes: any CheckpointBytes, digest: UInt64)?
    ) {
        copyQueue.endRead(of: group, for: peer)
        guard let replica = replica(group) else { return }
        if found == nil { replica.copies.noteUnreadableCheckpoint(for: peer) }
        guard let found, maySendCheckpoint(of: replica, to: peer) else { return replica.raft.snapshotFailed(to: peer) }
        notice("sends its checkpoint", group: group, node: peer)
        keepActive(replica)
        replica.copies.begin(
            found, to: peer, in: replica.raft, replica.retention.bounds, now: now)
        let actions = replica.copies.nextReads(for: peer, in: replica.raft, budget: &copyBudget, now: now, settings)
        perform(actions, of: replica)
    }

    /// The result of `EngineOutputs.pieceLoads`.
    package func piecesLoaded(_ group: GroupID, _ load: PieceLoad, _ bytes: [UInt8]?) {
        guard let replica = replica(group) else { return }
        let actions = replica.copies.piecesLoaded(
            bytes, for: load, in: replica.raft, budget: &copyBudget, now: now, settings)
        perform(actions, of: replica)
    }

    /// The result of `EngineOutputs.retainedLoads`; without entries if they could not be read.
    package func retainedLoaded(_ load: EngineOutputs.EntryLoad, _ retained: RetainedEntries) {
        guard let replica = replica(load.group) else { return }
        let actions = replica.copies.retainedLoaded(
            retained, for: load, in: replica.raft, budget: &copyBudget, now: now)
        perform(actions, of: replica)
    }

    func received(_ stored: OutgoingCopies.Acknowledgement, of index: LogIndex, in group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        let actions = replica.copies.advance(
            peer, to: stored, of: index, in: replica.raft, budget: &copyBudget, now: now, settings)
        perform(actions, of: replica)
    }

    func abandonTransfer(of replica: Replica, to peer: NodeID) { perform(replica.copies.abandon(peer), of: replica) }

    /// The timed work of both sides. Call it with each tick.
    func advanceTransfers() {
        for peer in copyQueue.waitingPeers { loadCheckpoints(for: peer) }
        for replica in activeReplicas {
            perform(replica.receiver.abandon(ifWithin: replica.raft.commit), in: replica.group)
            perform(replica.receiver.reminders, in: replica.group)
            if replica.copies.hasClaims {
                let actions = replica.copies.reviewClaims(
                    in: replica.raft, replica.retention.bounds, queue: copyQueue, peers: peers,
                    isDiskFull: disk.isFull, now: now, settings)
                perform(actions, of: replica)
            }
            if replica.copies.isSending {
                let actions = replica.copies.tick(in: replica.raft, budget: &copyBudget, now: now, settings)
                perform(actions, of: replica)
            }
        }
    }

    private func perform(_ actions: [OutgoingCopies.Action], of replica: Replica) {
        for action in actions {
            switch action {
            case .readPieces(let load): outputs.pieceLoads.append((replica.group, load))
            case .readRetained(let load): outputs.retainedLoads.append(load)
            case .send(let message, let peer): post(message, to: peer, isBulk: true)
            case .offer(let offer, let point, let peer):
                send(offer, of: replica.group, to: peer, isBulk: true)
                replica.raft.snapshotSent(to: peer, point: point)
            case .fail(let peer): replica.raft.snapshotFailed(to: peer)
            case .beginNext(let peer): loadCheckpoints(for: peer)
            case .notice(let message, let peer, let detail):
                notice(message, group: replica.group, node: peer, detail: detail)
            }
        }
    }

    /// Measures the followers of the groups that this node leads. Unlike the coordinator, it also judges learners.
    func findCatchUpProblems() -> [Problem] {
        var found: [Problem] = []
        for replica in replicas {
            // A leader with a follower that is behind and in reach is always active.
            guard replica.isActive else {
                replica.copies.forgetLaggards()
                continue
            }
            let laggards = replica.copies.findLaggards(
                in: replica.raft, peers: peers, throttled: copyBudget.timeSpent, now: now, settings)
            for (follower, reason) in laggards {
                let message = "node \(follower) cannot catch up with \(replica.name): \(reason)"
                found.append(Problem(.replicaBehind, nodes: [follower], subject: replica.kind, message))
            }
        }
        return found
    }

    // MARK: The follower receives a checkpoint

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

    /// The result of `EngineOutputs.checkpointArrivals`.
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

    /// The group's log now continues after the staged checkpoint. The state machine restarts from it, and reads nothing
    /// from the journal until the journal has it.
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

    /// The installation is durable.
    /// - Parameter first: the oldest retained entry that came with the checkpoint.
    func installed(_ group: GroupID, _ index: LogIndex, first: LogIndex) {
        guard let replica = replica(group), replica.receiver.endInstallation(at: index) else { return }
        replica.raft.retained(from: first)
        replica.checkpoints.noteDurable(index)
        announceCheckpoint(of: replica)
        followRole(replica)
    }
}
