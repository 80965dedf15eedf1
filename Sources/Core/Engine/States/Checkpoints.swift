public import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// A replica's checkpoints: when the next one is due, and which are durable where.
struct Checkpoints {
    fileprivate var stage = Stage.idle
    /// Since when there are changes that no checkpoint has.
    fileprivate var dirtySince: Instant?
    /// Whether the one for the shutdown was begun.
    fileprivate var hasLast = false
    /// It could not take a checkpoint at the common entry. The next one is taken soon, so that a comparison need not
    /// wait.
    fileprivate var hasMissedComparison = false
    /// The newest one that is durable here, and those that the other members reported.
    private(set) var written: LogIndex
    private(set) var held: [NodeID: LogIndex] = [:]

    init(written: LogIndex) { self.written = written }

    mutating func noteChanges(now: Instant) { if dirtySince == nil { dirtySince = now } }
    mutating func note(_ index: LogIndex, heldBy peer: NodeID) { held[peer] = index }
    mutating func noteDurable(_ index: LogIndex) { (stage, written) = (.idle, index) }

    /// A leader's checkpoint replaces the state, and the checkpoint under way.
    mutating func abandon() { (stage, dirtySince) = (.idle, nil) }

    enum Stage: Equatable {
        case idle
        /// Entities for which this follower has events but no state are being loaded. The point is taken at the
        /// beginning, as the log's window may move past it.
        case loading(SnapshotPoint)
        case writing(LogIndex)
    }
}

extension Replica {
    /// Whether work on its states needs every tick.
    var isBusyWithStates: Bool {
        checkpoints.stage != .idle || migration.isUnderWay || transfers.isSending || shard?.hasRebuilds ?? false
    }
}

/// Checkpoints, so that a restart need not replay the log from its beginning.
extension Engine {
    /// One group at a time, as a checkpoint is bulk work.
    func beginCheckpoints() {
        let waiting = activeReplicas.filter { $0.transfers.installing == nil && isCheckpointDue($0) }
        for replica in waiting { keepActive(replica) }
        guard !activeReplicas.contains(where: { $0.checkpoints.stage != .idle }) else { return }
        for replica in waiting {
            replica.checkpoints.dirtySince = nil
            replica.checkpoints.hasMissedComparison = false
            replica.checkpoints.hasLast = isStopping
            if replica.directory != nil { return checkpointDirectory(replica) }
            guard let point = replica.raft.snapshotPoint(at: replica.applied),
                replica.shard!.beginCheckpoint(floor: formatFloor) != nil
            else { continue }
            return advanceCheckpoint(replica, to: point)
        }
    }

    /// Every reason for a checkpoint, but the entry at which replicas are compared. `EngineSettings` has the thresholds.
    private func isCheckpointDue(_ replica: Replica) -> Bool {
        guard let since = replica.checkpoints.dirtySince, mayWriteStates(of: replica) else { return false }
        if isLastCheckpointDue(replica) { return !isHandingOver }
        // Without the kind's code, the state will be rebuilt from events. A checkpoint only makes room.
        let isAbsent = replica.isAbsent
        // During a migration, the next shard waits until this one's states are on disk.
        if !isAbsent,
            replica.checkpoints.hasMissedComparison || replica.migration.awaitsCheckpoint
                || now - since >= settings.checkpointInterval
        {
            return true
        }
        guard replica.isShard else { return false }
        if replica.shard!.hasScrubs || replica.shard!.dirtyBytes >= settings.checkpointBytes { return true }
        return !isAbsent
            && replica.shard!.needsCheckpoint(
                entries: settings.checkpointEntries, entities: settings.checkpointEntities)
    }

    /// A node that stops writes a last checkpoint of its shards. This shortens the next start, and the journal shows
    /// the newest states meanwhile.
    private func isLastCheckpointDue(_ replica: Replica) -> Bool {
        isStopping && replica.checkpoints.dirtySince != nil && !replica.checkpoints.hasLast && !replica.isAbsent
            && mayWriteStates(of: replica)
    }

    /// States that the serving code cannot read are no loss while their events are kept. Where events are trimmed, only
    /// the serving code writes states.
    private func mayWriteStates(of replica: Replica) -> Bool {
        !needsMigration && (settings.retainedEntries == nil || mayServe(replica))
    }

    /// Every replica writes a checkpoint at exactly this entry. One that cannot is left out of the comparison.
    func checkpointForComparison(_ replica: Replica) {
        guard membership.isRestored, !isStopping, mayServe(replica) else { return }
        guard replica.checkpoints.stage == .idle, replica.transfers.installing == nil,
            let point = replica.raft.snapshotPoint(at: replica.applied),
            replica.shard!.beginCheckpoint(floor: formatFloor) != nil
        else { return replica.checkpoints.hasMissedComparison = true }
        replica.checkpoints.dirtySince = nil
        advanceCheckpoint(replica, to: point)
    }

    /// Whether a stop has checkpoints to wait for.
    public var isCheckpointing: Bool {
        replicas.contains {
            $0.transfers.installing == nil && ($0.checkpoints.stage != .idle || isLastCheckpointDue($0))
        }
    }

    /// Loads missing states, and writes the checkpoint once it has all.
    private func advanceCheckpoint(_ replica: Replica, to point: SnapshotPoint) {
        // Its loads are still being tried in forked copies.
        guard !crashGuard.isTryingLoads(of: replica.group) else { return }
        let loads = replica.shard!.loadsForCheckpoint(limit: settings.checkpointLoadsMax)
        if !loads.isEmpty {
            replica.checkpoints.stage = .loading(point)
            outputs.loads.append(EngineOutputs.StateLoad(group: replica.group, requests: loads, isCheckpoint: true))
            return
        }
        guard let state = replica.shard!.makeCheckpoint() else {
            return fail("group \(replica.group) misses something for its checkpoint that it did not ask for")
        }
        write(state, at: point, of: replica)
    }

    private func checkpointDirectory(_ replica: Replica) {
        guard let machine = replica.directory, let point = replica.raft.snapshotPoint(at: machine.applied) else {
            return
        }
        var state = ShardCheckpoint(
            index: point.index, term: point.term, checksum: point.checksum, forgottenOpened: .min,
            keysForgottenThrough: .zero, meta: [])
        state.entities = [
            EntityRow(
                entity: DirectoryMachine.entity,
                stored: StoredState(revision: machine.applied.rawValue, state: machine.encoded()))
        ]
        replica.directory!.checkpointed()
        write(state, at: point, of: replica)
    }

    private func write(_ state: ShardCheckpoint, at point: SnapshotPoint, of replica: Replica) {
        precondition(state.index == point.index, "a checkpoint of \(state.index) at \(point.index)")
        replica.checkpoints.stage = .writing(point.index)
        for scrub in state.scrubs { crashGuard.forget(where: scrub.isOf) }
        disk.batch.checkpoint(replica.group, at: point, state)
        disk.after.checkpoints.append((replica.group, point.index))
    }

    func checkpointLoaded(_ replica: Replica) {
        guard case .loading(let point) = replica.checkpoints.stage else { return }
        advanceCheckpoint(replica, to: point)
    }

    func checkpointWritten(_ group: GroupID, _ index: LogIndex) {
        guard let replica = replica(group), replica.checkpoints.stage == .writing(index) else { return }
        replica.checkpoints.noteDurable(index)
        // The next one may be due already.
        keepActive(replica)
        announceCheckpoint(of: replica)
        replica.shard?.checkpointWritten(index)
        advanceRebuilds(of: replica)
        if replica.hasUnsavedChanges { replica.checkpoints.dirtySince = now }
        // Do not wait for the next tick during a shutdown.
        if isStopping { beginCheckpoints() }
    }

    /// Tells the group's other members which checkpoint is durable here.
    func announceCheckpoint(of replica: Replica) {
        guard replica.checkpoints.written > .zero else { return }
        for peer in replica.raft.configuration.members where peer != node {
            post(.checkpointHeld(replica.group, index: replica.checkpoints.written), to: peer)
        }
    }
}

/// Decides which entries of a replica are trimmed, on nodes that keep a limited history.
struct Retention {
    /// Entries before this one are trimmed, or about to be.
    fileprivate var trimming: LogIndex = .zero
    /// A consumer is so far behind that entries are trimmed before it has read them.
    fileprivate var isLeavingConsumers = false
}

/// How far all consumers have read.
struct ConsumerPositions {
    /// By kind and shard; nil if not reported since the last tick.
    fileprivate var through: [String: [LogIndex]]?
}
extension Engine {

    func trim() {
        guard settings.retainedEntries != nil else { return }
        for replica in consumers.through == nil ? activeReplicas : replicas { trim(replica) }
        // Valid for one tick, as there may be new consumers.
        consumers.through = nil
    }

    /// Trims behind a checkpoint that a majority of the voters holds, so that the state survives the loss of this disk.
    /// It waits until the serving code has made the checkpoint's states, as it may need these entries for that.
    private func trim(_ replica: Replica) {
        guard let retained = settings.retainedEntries, replica.transfers.installing == nil, isMigrated(replica) else {
            return
        }
        let oldest = replica.raft.applied.rawValue.subtractingReportingOverflow(UInt64(max(retained, 0)))
        guard !oldest.overflow else { return }
        var held = replica.raft.configuration.voters.map { voter in
            voter == node ? replica.checkpoints.written : replica.checkpoints.held[voter] ?? .zero
        }
        guard !held.isEmpty else { return }
        held.sort(by: >)
        let limit = min(
            held[held.count / 2], replica.checkpoints.written, oldestWanted(of: replica, LogIndex(oldest.partialValue)))
        guard limit.next > replica.raft.firstAvailable, limit.next > replica.retention.trimming else { return }
        replica.retention.trimming = limit.next
        disk.batch.trim(replica.group, before: limit.next)
        disk.after.trims.append((replica.group, limit.next))
    }

    /// The oldest entry that consumers still need, within a limit.
    /// - Parameter oldest: what may be trimmed without consumers.
    private func oldestWanted(of replica: Replica, _ oldest: LogIndex) -> LogIndex {
        guard settings.unreadEntriesMax > 0, !replica.kind.isEmpty else { return oldest }
        let consumed = consumers.through
        var read = LogIndex.zero
        if let consumed {
            // The kind has no consumers.
            guard let shards = consumed[replica.kind], shards.indices.contains(Int(replica.shardNumber)) else {
                return oldest
            }
            read = shards[Int(replica.shardNumber)]
        }
        let bound = LogIndex(oldest.rawValue - min(oldest.rawValue, UInt64(settings.unreadEntriesMax)))
        let isLeaving = consumed != nil && read < bound
        if isLeaving, !replica.retention.isLeavingConsumers {
            notice(
                "events are trimmed that a consumer has not acknowledged: it is further behind than is kept for it",
                group: replica.group)
        }
        if consumed != nil { replica.retention.isLeavingConsumers = isLeaving }
        return min(oldest, max(read, bound))
    }

    /// Reports how far all consumers have read: by kind, for each shard the last entry that every consumer has
    /// acknowledged. Valid until the next tick; without a report nothing counts as read.
    public func noteConsumed(_ through: [String: [LogIndex]]) { consumers.through = through }

}
