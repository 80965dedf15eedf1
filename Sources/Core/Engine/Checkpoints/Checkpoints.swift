internal import HoldfastPrimitives
internal import HoldfastRaft

/// Decides when a replica's next checkpoint is due, and tracks which ones are durable on the group's members.
///
/// A *checkpoint* stores a group's state as of one log entry. It saves a restart from replaying the log, and allows
/// trimming. Each replica writes its own: when `isDue`, and if it is idle at an entry at which replicas are compared
/// (`EngineSettings.comparisonInterval`). A replica is *dirty* while it has changes that no checkpoint has begun to
/// store.
///
/// A checkpoint goes from the stage `idle` to `writing`, and back to `idle` once it is durable. A follower that lacks
/// some states passes through `loading` first. Installing a leader's checkpoint ends any stage (`abandon`).
///
/// - A replica has at most one checkpoint in progress (`begin`, `beginForComparison`).
/// - If the node has the kind's code, a checkpoint becomes due for every change (`noteChanges`). The simulator checks
///   that through `Engine.accountProblem`.
/// - `written`, on which trimming and erasure rely, names only a checkpoint that is durable (`noteDurable`).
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
        /// This program does not run the kind, or its code is refused.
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
    /// The number that `CheckpointScheduler` gave to the last checkpoint, if that was written in slices.
    private var slicingNumber: UInt64?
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

    func isSliced(as number: UInt64) -> Bool { slicingNumber == number }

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
        assert(stage == .idle, "a checkpoint begins during another")
        dirtySince = nil
        dueSince = nil
        hasMissedComparison = false
        hasFinal = isFinal
    }

    mutating func beginForComparison() {
        assert(stage == .idle, "a checkpoint begins during another")
        dirtySince = nil
        dueSince = nil
    }

    /// The next checkpoint is due at once, so that the next comparison need not wait for it.
    mutating func missComparison() { hasMissedComparison = true }

    mutating func load(for point: SnapshotPoint) {
        assert(stage == .idle || stage == .loading(point), "states are loaded for a checkpoint during another")
        stage = .loading(point)
    }

    /// - Parameter slicingNumber: nil if the journal writes it in one transaction.
    mutating func write(_ point: SnapshotPoint, slicingNumber: UInt64?) {
        assert(stage == .idle || stage == .loading(point), "a checkpoint is written during another")
        stage = .writing(point.index)
        self.slicingNumber = slicingNumber
    }

    mutating func noteDurable(_ index: LogIndex) {
        stage = .idle
        written = index
    }

    /// A leader's checkpoint replaces the state, and the checkpoint in progress.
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
