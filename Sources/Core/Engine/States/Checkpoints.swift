internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// A replica's checkpoints: when the next one is due, and which are durable on which member.
///
/// A checkpoint saves a restart from replaying the log. It is taken when `isDue`, and at each entry at which replicas
/// are compared (`EngineSettings.comparisonInterval`).
struct Checkpoints {
    /// The defaults of `EngineSettings.checkpointEntries` and the like. The first one reached causes a checkpoint.
    enum Default {
        static let entries = 16_384
        static let entities = 16_384
        static let bytes = 8 << 20
        static let interval = Span.seconds(60)
    }

    /// What has changed in a shard since its last checkpoint began.
    struct Changes {
        var entries = 0
        var entities = 0
        var bytes = 0
        /// Erased entities stay in the journal until a checkpoint.
        var hasErasures = false
        /// A migration or a rebuild cannot go on until the states are on disk.
        var isAwaited = false
        /// This program does not run the kind.
        var isAbsent = false
    }

    enum NodePhase { case running, handingOver, stopping }

    enum Stage: Equatable {
        case idle
        /// Entities for which this follower has events but no state are being loaded. The point is taken at the
        /// beginning, as the log's window may move past it.
        case loading(SnapshotPoint)
        case writing(LogIndex)
    }

    private(set) var stage = Stage.idle
    /// As in `SlicedCheckpoints`, if the one being written is one of them.
    fileprivate var slicingNumber: UInt64?
    /// Since when there are changes that no checkpoint has.
    private var dirtySince: Instant?
    /// Since when it waits for its turn.
    private(set) var dueSince: Instant?
    /// How often a leader's checkpoint has replaced the state.
    private(set) var replacements = 0
    /// Whether the one for the shutdown was begun.
    private var hasFinal = false
    private var hasMissedComparison = false
    /// When the last one began, if it had many erasures.
    private var manyErasuresAt: Instant?
    /// The newest one that is durable here, and those that the other members reported.
    private(set) var written: LogIndex
    private var reported: [NodeID: LogIndex] = [:]

    init(written: LogIndex) { self.written = written }

    var isDirty: Bool { dirtySince != nil }

    /// - Parameter changes: nil for the directory, which goes by time alone.
    func isDue(_ changes: Changes?, phase: NodePhase, now: Instant, _ settings: EngineSettings) -> Bool {
        guard let dirtySince else { return false }
        if phase != .running, needsFinal, changes?.isAbsent != true { return phase == .stopping }
        let isLate = hasMissedComparison || now - dirtySince >= settings.checkpointInterval
        guard let changes else { return isLate }
        if changes.hasErasures || changes.bytes >= settings.checkpointBytes { return true }
        // Without the kind's code, the states will be rebuilt from events. A checkpoint only frees memory.
        guard !changes.isAbsent else { return false }
        return isLate || changes.isAwaited || changes.entries >= settings.checkpointEntries
            || changes.entities >= settings.checkpointEntities
    }

    /// Each checkpoint with erasures costs a pass over the shard's hashes, and a wipe of the WAL. So during a stream of
    /// them the next one waits for up to a second, unless it would get too large.
    func collectsErasures(count: Int, now: Instant) -> Bool {
        guard let manyErasuresAt else { return false }
        return now - manyErasuresAt < .seconds(1) && count < 2_048
    }

    mutating func noteErasures(count: Int, now: Instant) { manyErasuresAt = count >= 64 ? now : nil }

    /// A node that stops writes a final checkpoint after its handover. This shortens the next start, and the journal
    /// shows the newest states meanwhile.
    var needsFinal: Bool { isDirty && !hasFinal }

    mutating func noteChanges(now: Instant) { if dirtySince == nil { dirtySince = now } }
    mutating func restartInterval(now: Instant) { dirtySince = now }
    mutating func noteDue(now: Instant) { if dueSince == nil { dueSince = now } }
    mutating func begin(isFinal: Bool) {
        dirtySince = nil
        dueSince = nil
        hasMissedComparison = false
        hasFinal = isFinal
    }
    mutating func beginForComparison() {
        dirtySince = nil
        dueSince = nil
    }
    /// The next checkpoint is due at once, so that the next comparison need not wait for it.
    mutating func missComparison() { hasMissedComparison = true }
    mutating func load(for point: SnapshotPoint) { stage = .loading(point) }
    mutating func write(_ index: LogIndex) { stage = .writing(index) }
    mutating func noteDurable(_ index: LogIndex) {
        stage = .idle
        written = index
    }

    /// A leader's checkpoint replaces the state, and the checkpoint under way.
    mutating func abandon() {
        stage = .idle
        dirtySince = nil
        dueSince = nil
        replacements += 1
    }

    mutating func note(_ index: LogIndex, writtenOn peer: NodeID) { reported[peer] = index }

    /// The newest checkpoint that is durable on a member, as far as `node`, this one, knows.
    func written(on member: NodeID, seenFrom node: NodeID) -> LogIndex {
        member == node ? written : reported[member] ?? .zero
    }
}

/// The large checkpoints that the journal writes in slices, between other batches. It finishes them in order.
struct SlicedCheckpoints {
    /// A shell that never reports on them gets every checkpoint in one piece.
    fileprivate var areReported = false
    fileprivate var count: UInt64 = 0
    fileprivate var underWay: [(number: UInt64, group: GroupID, index: LogIndex)] = []
}

extension Engine {
    /// Call this after anything that may change a state, or no checkpoint will become due for the change.
    func noteUnsavedChanges(of replica: Replica) {
        if replica.hasUnsavedChanges { replica.checkpoints.noteChanges(now: now) }
    }

    /// One group at a time, as a checkpoint is bulk work: the one that has been due longest. Every other turn goes to
    /// a group with a rebuild, whose caller cannot wait behind thousands.
    func beginCheckpoints() {
        guard !skipsFinalCheckpoints else { return }
        let phase: Checkpoints.NodePhase = !isStopping ? .running : isHandingOver ? .handingOver : .stopping
        var waiting = activeReplicas.filter {
            $0.checkpoints.isDirty && !$0.isInstalling && mayWriteStates(of: $0)
                && $0.checkpoints.isDue(changes(in: $0), phase: phase, now: now, settings)
        }
        for replica in waiting {
            keepActive(replica)
            replica.checkpoints.noteDue(now: now)
        }
        guard !activeReplicas.contains(where: { $0.checkpoints.stage != .idle }) else { return }
        waiting.sort { ($0.checkpoints.dueSince ?? now) < ($1.checkpoints.dueSince ?? now) }
        let preferred = hasPreferredCheckpoint ? nil : waiting.firstIndex { $0.asShard?.rebuilds.isEmpty == false }
        if let preferred { waiting.insert(waiting.remove(at: preferred), at: 0) }
        hasPreferredCheckpoint = (preferred ?? 0) > 0
        for replica in waiting {
            replica.checkpoints.begin(isFinal: isStopping)
            if let replica = replica.asDirectory { return checkpointDirectory(replica) }
            if let replica = replica.asShard, let point = beginCheckpoint(of: replica) {
                return advanceCheckpoint(replica, to: point)
            }
        }
    }

    private func changes(in replica: Replica) -> Checkpoints.Changes? {
        guard let replica = replica.asShard else { return nil }
        let isAwaited =
            replica.migration.awaitsCheckpoint || replica.rebuilds.awaitsCheckpoint
            || replica.shard.rebuildAwaitsCheckpoint()
        let hasErasures =
            replica.shard.hasScrubs
            && !replica.checkpoints.collectsErasures(count: replica.shard.scrubCount, now: now)
        return Checkpoints.Changes(
            entries: replica.shard.dirtyEntries, entities: replica.shard.dirtyEntities,
            bytes: replica.shard.dirtyBytes, hasErasures: hasErasures, isAwaited: isAwaited,
            isAbsent: replica.isAbsent)
    }

    /// States that the serving code cannot read are no loss while their events are kept. Where events are trimmed, only
    /// the serving code writes states.
    private func mayWriteStates(of replica: Replica) -> Bool {
        !needsMigration && (settings.retainedEntries(of: replica.kind) == nil || mayServe(replica))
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
        guard replica.shard.beginCheckpoint(floor: formatFloor) != nil else { return nil }
        replica.rebuilds.advance(from: .unwritten, to: .writing)
        return point
    }

    /// Whether a stop has checkpoints to wait for.
    public var isCheckpointing: Bool {
        replicas.contains {
            let needsFinal =
                isStopping && !skipsFinalCheckpoints && $0.checkpoints.needsFinal && $0.asShard?.isAbsent != true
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
        let machine = replica.directory
        guard let point = replica.raft.snapshotPoint(at: machine.applied) else {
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
        replica.directory.checkpointed()
        write(state, at: point, of: replica)
    }

    private func write(_ state: ShardCheckpoint, at point: SnapshotPoint, of replica: Replica) {
        precondition(state.index == point.index, "a checkpoint of \(state.index) at \(point.index)")
        replica.checkpoints.write(point.index)
        replica.checkpoints.noteErasures(count: state.scrubs.count, now: now)
        for scrub in state.scrubs { crashGuard.forget(where: scrub.isOf) }
        var state = state
        if state.allowsSlices, slicedCheckpoints.areReported, !isStopping {
            slicedCheckpoints.count += 1
            slicedCheckpoints.underWay.append((slicedCheckpoints.count, replica.group, point.index))
            state.slicingNumber = slicedCheckpoints.count
        } else {
            disk.after.checkpoints.append((replica.group, point.index))
        }
        replica.checkpoints.slicingNumber = state.slicingNumber
        disk.batch.checkpoint(replica.group, at: point, state)
    }

    /// The journal has finished the sliced checkpoints up to this number, or dropped them with their replicas. The shell
    /// calls it at least with each tick.
    package func slicesReported(through number: UInt64) {
        slicedCheckpoints.areReported = true
        while let next = slicedCheckpoints.underWay.first, next.number <= number {
            slicedCheckpoints.underWay.removeFirst()
            // The group's replica may be a new one, with another checkpoint at the same index.
            guard replica(next.group)?.checkpoints.slicingNumber == next.number else { continue }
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
