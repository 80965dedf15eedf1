internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Connects `Checkpoints` and `CheckpointScheduler` to the state machines and the journal.
extension Engine {
    /// Call this after anything that may change a state, or no checkpoint will become due for the change.
    func noteUnsavedChanges(of replica: Replica) {
        if replica.hasUnsavedChanges { replica.checkpoints.noteChanges(now: now) }
    }

    /// Begins the checkpoint whose turn it is, unless one is in progress.
    func beginCheckpoints() {
        guard !skipsFinalCheckpoints else { return }
        let phase: Checkpoints.NodePhase = !isStopping ? .running : isHandingOver ? .handingOver : .stopping
        var waiting = activeReplicas.filter {
            $0.checkpoints.isDirty && !$0.isInstalling && mayWriteStates(of: $0)
                && $0.checkpoints.isDue($0.asShard?.changes(now: now), phase: phase, now: now, settings)
        }
        for replica in waiting {
            keepActive(replica)
            replica.checkpoints.noteDue(now: now)
        }
        guard !activeReplicas.contains(where: { $0.checkpoints.stage != .idle }) else { return }
        checkpointScheduler.order(
            &waiting, dueSince: { $0.checkpoints.dueSince ?? now }, isAwaited: { $0.asShard?.rebuilds.isEmpty == false }
        )
        for replica in waiting {
            replica.checkpoints.begin(isFinal: isStopping)
            if let replica = replica.asDirectory { return checkpointDirectory(replica) }
            if let replica = replica.asShard, let point = beginCheckpoint(of: replica) {
                return advanceCheckpoint(replica, to: point)
            }
        }
    }

    /// Placeholders, and states that the serving code cannot read, are no loss while their events are kept. Where
    /// events are trimmed, or have been under other settings, only the serving code writes states.
    private func mayWriteStates(of replica: Replica) -> Bool {
        let keepsAllEvents =
            settings.retainedEntries(of: replica.kind) == nil && replica.raft.firstAvailable <= LogIndex(1)
        return !needsMigration && (keepsAllEvents || mayServe(replica))
    }

    /// A final checkpoint only shortens the next start, so it must not use up the reserve of a full disk.
    private var skipsFinalCheckpoints: Bool { isStopping && disk.isFull }

    /// Every replica writes a checkpoint at exactly this entry. One that cannot is left out of the comparison.
    func checkpointForComparison(_ replica: ShardReplica) {
        guard membership.isRestored, !isStopping, mayServe(replica) else { return }
        guard replica.checkpoints.stage == .idle, !replica.isInstalling, let point = beginCheckpoint(of: replica)
        else { return replica.checkpoints.missComparison() }
        replica.checkpoints.beginForComparison()
        advanceCheckpoint(replica, to: point)
    }

    private func beginCheckpoint(of replica: ShardReplica) -> SnapshotPoint? {
        guard let point = replica.raft.snapshotPoint(at: replica.applied) else { return nil }
        guard replica.shard.beginCheckpoint() != nil else { return nil }
        replica.rebuilds.advance(from: .unwritten, to: .writing)
        return point
    }

    /// Whether a stop has checkpoints to wait for.
    public var isCheckpointing: Bool {
        replicas.contains {
            let needsFinal =
                isStopping && !skipsFinalCheckpoints && $0.checkpoints.needsFinal
                && $0.asShard?.shard.makesStates != false
                && mayWriteStates(of: $0)
            return !$0.isInstalling && ($0.checkpoints.stage != .idle || needsFinal)
        }
    }

    /// Loads missing states, and writes the checkpoint once it has all.
    private func advanceCheckpoint(_ replica: ShardReplica, to point: SnapshotPoint) {
        // Its loads are still being tried in forked copies.
        guard !crashGuard.isTryingLoads(of: replica.group) else { return }
        let loads = replica.shard.loadsForCheckpoint(limit: settings.checkpointLoadsMax)
        if !loads.isEmpty {
            replica.checkpoints.load(for: point)
            outputs.loads.append(EngineOutputs.StateLoad(group: replica.group, requests: loads, isCheckpoint: true))
            return
        }
        guard let state = replica.shard.makeCheckpoint() else {
            return fail("group \(replica.group) misses something for its checkpoint that it did not ask for")
        }
        write(state, at: point, of: replica)
    }

    private func checkpointDirectory(_ replica: DirectoryReplica) {
        guard let point = replica.raft.snapshotPoint(at: replica.applied) else { return }
        write(replica.directory.checkpoint(at: point), at: point, of: replica)
    }

    private func write(_ state: ShardCheckpoint, at point: SnapshotPoint, of replica: Replica) {
        precondition(state.index == point.index, "a checkpoint of \(state.index) at \(point.index)")
        var state = state
        if state.allowsSlices, !isStopping {
            state.slicingNumber = checkpointScheduler.beginSlices(of: replica.group, at: point.index)
        }
        if state.slicingNumber == nil { disk.after.checkpoints.append((replica.group, point.index)) }
        replica.checkpoints.write(point, slicingNumber: state.slicingNumber)
        replica.checkpoints.noteErasures(count: state.scrubs.count, now: now)
        for scrub in state.scrubs { crashGuard.forget(where: scrub.isOf) }
        disk.batch.checkpoint(replica.group, at: point, state)
    }

    /// The journal has finished the sliced checkpoints up to this number, or dropped them with their replicas. The
    /// shell calls it at least with each tick.
    package func slicesReported(through number: UInt64) {
        while let next = checkpointScheduler.takeFinished(through: number) {
            // The group's replica may be a new one, with another checkpoint at the same index.
            guard replica(next.group)?.checkpoints.isSliced(as: next.number) == true else { continue }
            checkpointWritten(next.group, next.index)
        }
    }

    func checkpointLoaded(_ replica: ShardReplica) {
        guard case .loading(let point) = replica.checkpoints.stage else { return }
        advanceCheckpoint(replica, to: point)
    }

    func checkpointWritten(_ group: GroupID, _ index: LogIndex) {
        guard let replica = replica(group), replica.checkpoints.stage == .writing(index) else { return }
        replica.checkpoints.noteDurable(index)
        // The next one may be due already.
        keepActive(replica)
        announceCheckpoint(of: replica)
        if let replica = replica.asShard {
            replica.shard.checkpointWritten(index)
            replica.rebuilds.advance(from: .writing, to: .durable)
            advanceRebuilds(of: replica)
        }
        if replica.hasUnsavedChanges { replica.checkpoints.restartInterval(now: now) }
        // Do not wait for the next tick during a shutdown.
        if isStopping { beginCheckpoints() }
    }

    /// Reports this replica's newest durable checkpoint to the group's other members.
    func announceCheckpoint(of replica: Replica) {
        guard replica.checkpoints.written > .zero else { return }
        for peer in replica.raft.configuration.members where peer != node {
            post(.checkpointWritten(replica.group, index: replica.checkpoints.written), to: peer)
        }
    }
}

extension ShardReplica {
    /// What `Checkpoints.isDue` needs to know of a shard.
    fileprivate func changes(now: Instant) -> Checkpoints.Changes {
        let isAwaited = migration.awaitsCheckpoint || rebuilds.awaitsCheckpoint || shard.rebuildAwaitsCheckpoint()
        let hasErasures = shard.hasScrubs && !checkpoints.collectsErasures(count: shard.scrubCount, now: now)
        return Checkpoints.Changes(
            entries: shard.dirtyEntries, entities: shard.dirtyEntities, bytes: shard.dirtyBytes,
            hasErasures: hasErasures, isAwaited: isAwaited, isAbsent: !shard.makesStates)
    }
}
