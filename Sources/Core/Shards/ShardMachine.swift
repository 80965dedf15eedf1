import DequeModule
import HoldfastEntities
public import HoldfastPrimitives

/// The state machine of a shard, which every replica runs.
///
/// Its replicated state (entities, sessions, keys) depends on the log alone: machines that have applied the same
/// entries are equal, whether they applied all of them, decided them as leader, or started from a checkpoint. A leader
/// also has the newest state, with what is proposed and not yet committed. It decides commands on that state, and shows
/// nothing of it before it commits.
///
/// In memory are the entities that changed since the last checkpoint, and a limited number of others; `needs` requests
/// the rest.
///
/// Calling a non-mutating method may copy all fields, more than a kilobyte. So short methods on a command's path are
/// always inlined, and long ones are `mutating`.
public struct ShardMachine: Sendable {
    package private(set) var runtime: KindRuntime
    public let settings: ShardSettings
    /// The newest entry applied.
    public internal(set) var applied: LogIndex
    /// Records applied since the last checkpoint began.
    public internal(set) var dirtyEntries = 0
    /// Encoded bytes of these records.
    public internal(set) var dirtyBytes = 0
    /// The newest checkpoint that is in the journal.
    public internal(set) var writtenCheckpoint: LogIndex

    /// The term of the entry at `applied`.
    public internal(set) var appliedTerm: Term
    var appliedChecksum: UInt64
    var entities: EntityTable
    var sessions: SessionTable
    /// Answers to other shards' messages: sessions that are never forgotten.
    var channels: SessionTable
    var keys: KeyTable
    var work: WorkTable
    /// How many timers the node's memory allows in this shard. Only a leader checks it.
    var timersInMemoryMax = Int.max
    /// While this node owns the shard.
    var schedule: WorkSchedule?
    /// From `beginWork` until the leadership is lost. Stored, as a computed property would copy the machine.
    package internal(set) var isWorking = false
    /// Work items that uncommitted proposals complete.
    var completing: Set<UInt64> = []
    /// Work items that an operator drops or retries in an uncommitted entry.
    var settling: [UInt64: Settlement] = [:]
    /// Uncommitted erasures, by entity.
    var proposedErasures: [[UInt8]: (erasure: Erasure, entry: ErasureEntry)] = [:]
    /// Timers that uncommitted proposals set or cancel, and how often: their current versions must not fire.
    var changingTimers: [TimerKey: Int] = [:]
    /// While it is not nil, it collects what applied entries do with messages.
    package var messageSteps: [MessageStep]?
    /// Actions to record that concern no entity.
    var notes: [Action] = []
    /// As `Context.isFinalized`. The engine sets it before a decision.
    package var isFinalized = false
    var clock: ShardClock
    /// The time of the newest entry applied or proposed.
    package var time: WallTime { clock.now }
    /// The time that the leader would give to a decision now.
    package func decisionTime(at instant: Instant, wall: WallTime) -> WallTime {
        var clock = clock
        clock.read(at: instant, wall: wall)
        return clock.time
    }
    /// The newest code version that has decided here; older code must not decide after it.
    public internal(set) var version: UInt32
    package internal(set) var forms: ShardForms
    /// Whether this program has the serving version and form.
    package internal(set) var runsServingCode = false
    /// Why this program's code must not take over the shard.
    package internal(set) var refusal: String?
    /// False if the program lacks the kind, or its code is refused. A corrected program could have the same version and
    /// form as the refused one, and would take its wrong states for its own. So checkpoints get placeholders instead.
    package internal(set) var makesStates = false
    /// What this program writes as the version of its states; see `ShardForms`.
    package internal(set) var codeID: UInt32 = 0
    /// Entities whose replicas have different states after the same events and the same code version.
    public internal(set) var quarantines: Set<[UInt8]>
    /// The newest entry at which every replica takes a checkpoint, to compare states; see `ShardEntry`.
    public internal(set) var comparisonPoint = LogIndex.zero
    var tombstones: TombstoneTable
    /// The key of the hashes in the shard's first erasures, until one of them is committed.
    var pepper: UniqueID?
    /// What the next checkpoint must erase from the journal.
    var scrubs: [Scrub] = []
    public var hasScrubs: Bool { !scrubs.isEmpty }
    package var scrubCount: Int { scrubs.count }
    /// The checkpoint from which this machine began.
    let restoredIndex: LogIndex
    /// False only if this machine has written all of the journal's states, and has had the kind's code for that.
    package internal(set) var mayHavePlaceholders: Bool
    var proposals = Proposals()
    /// The last record that was applied; kept for its buffers.
    var lastRecord: EntryRecord?
    /// The value of `keys.horizons` when this owner last proposed an entry to make room.
    var agedFor: KeyHorizons?
    /// The newest key window that this owner has proposed.
    var proposedKeyWindow: Span?
    var hasProposedKeySeparation = false
    /// The keys of all replicas on this node, for each sort of which it has many.
    var keysOfNode = BySort<KeyUsage?> { _ in nil }
    /// Entities whose stored state this program cannot read, and that are being rebuilt from their events.
    var rebuilding: Set<[UInt8]> = []
    /// Partly rebuilt entities: long histories are read in parts, so that other requests are not delayed.
    var partlyRebuilt: [[UInt8]: EntitySlot] = [:]
    /// Entities whose readable state will be rebuilt once the journal has all their events.
    var rebuildsWanted: Set<[UInt8]> = []
    /// Whether states of other code were rebuilt since the last checkpoint began.
    var hasMigratedStates = false
    var checkpoint: CheckpointUnderWay?
    /// Entities whose events are applied only when needed, as they may have crashed a process.
    public var deferred: Set<[UInt8]> = []

    /// - Throws: if `restored.meta` is malformed.
    package init(runtime: KindRuntime, settings: ShardSettings, restored: RestoredShard) throws(MalformedBytes) {
        self.init(runtime: runtime, settings: settings, try ParsedShard(restored))
    }

    package init(runtime: KindRuntime, settings: ShardSettings, _ parsed: ParsedShard) {
        let (restored, meta) = (parsed.restored, parsed.meta)
        self.runtime = runtime
        self.settings = settings
        applied = restored.index
        appliedTerm = restored.term
        appliedChecksum = restored.checksum
        writtenCheckpoint = restored.index
        restoredIndex = restored.index
        mayHavePlaceholders = restored.index > .zero
        entities = EntityTable(settings: settings, isComplete: restored.index == .zero)
        sessions = SessionTable(
            settings: settings, restored: restored.sessions.filter { $0.opened != SessionRequest.channelEpoch },
            forgottenOpened: restored.forgottenOpened)
        var unbounded = settings
        unbounded.memory.sessionsMax = .max
        unbounded.memory.sessionBytesMax = .max
        channels = SessionTable(
            settings: unbounded, restored: restored.sessions.filter { $0.opened == SessionRequest.channelEpoch },
            forgottenOpened: .min)
        keys = KeyTable(
            settings: settings, forgottenThrough: restored.keysForgottenThrough, meta,
            indexes: restored.keyIndex.take())
        work = parsed.work
        version = meta.version
        quarantines = meta.quarantines
        tombstones = TombstoneTable(meta.tombstones)
        clock = ShardClock(age: meta.age, now: meta.now)
        forms = meta.forms
        // While the table is empty, this costs nothing.
        if let pepper = tombstones.pepper { entities.indexForErasures(by: pepper, limit: .max) }
        compareCode()
    }

    /// The program now runs a kind that it lacked before. Entities are read when they are needed.
    package mutating func begin(_ runtime: KindRuntime) {
        if self.runtime.isAbsent { self.runtime = runtime }
        compareCode()
    }

    /// The number of proposed records that are not committed.
    public var proposed: Int { proposals.queue.count }
    /// Entities that the next checkpoint will write.
    public var dirtyEntities: Int { entities.changed.count }
    /// Keeps an entity in memory until `unpin`.
    package mutating func pin(_ entity: [UInt8]) {
        if let position = entities.position(of: entity) { entities.pin(position) }
    }

    package mutating func isPinned(_ entity: [UInt8]) -> Bool {
        entities.position(of: entity).map { entities.slots[$0].isPinned } ?? false
    }

    /// - Returns: whether any entity or idempotency key stays pinned.
    package mutating func unpin(except kept: Set<[UInt8]>, keys keptKeys: Set<[UInt8]> = []) -> Bool {
        let hasKeys = keys.unpin(except: keptKeys)
        return entities.unpin(except: kept) || hasKeys
    }

    /// Whether an entity that is not in memory has no state or tombstone in the journal either.
    @inline(__always)
    var hasAllEntities: Bool { (entities.isComplete && tombstones.isComplete) || writtenCheckpoint == .zero }

    /// Drops everything proposed and not committed. Its callers get *outcome unknown*, as it may commit under another
    /// leader.
    public mutating func lostLeadership() {
        clock.lostLeadership()
        agedFor = nil
        proposedKeyWindow = nil
        hasProposedKeySeparation = false
        schedule = nil
        isWorking = false
        pepper = nil
        notes = []
        completing = []
        settling = [:]
        proposedErasures = [:]
        changingTimers = [:]
        if settings.broken.contains(.keepLostProposals) { return }
        // Each slot once: settling one may evict another that was settled before it.
        var positions: [Int] = []
        for position in proposals.queue.map(\.record.proposal.position) where entities.slots[position].hasProposals {
            entities.dropProposals(of: position)
            positions.append(position)
        }
        proposals.removeAll()
        for position in positions { entities.settle(position) }
    }

    /// The state of an entity that begins at this revision and has no events yet.
    func blank(at revision: UInt64) -> EntitySlot.Base {
        makesStates ? .value(runtime.initial, revision: revision) : .notLoaded(revision: revision)
    }

    /// An entity's content for a checkpoint or list; nil if its state must be loaded first.
    @inline(__always)
    func content(of position: Int) -> EntityRow.Content? {
        if entities.slots[position].isErased { return .nothing }
        // This program cannot build the state, so it writes a placeholder.
        if !makesStates {
            return .stored(
                StoredState(revision: entities.slots[position].revision, state: StoredState.lost, version: 0))
        }
        return entities.slots[position].checkpointContent
    }

    /// A slot for an entity that is not in memory, if it cannot exist anywhere; nil if the journal must be asked.
    mutating func newSlot(of entity: [UInt8]) -> Int? {
        guard hasAllEntities else { return nil }
        let tombstone = tombstones.row(of: entity)
        return entities.add(
            EntitySlot(id: entity, base: .value(runtime.initial, revision: tombstone?.revision ?? 0), tombstone))
    }

    /// The load to request from the journal.
    @inline(__always)
    func load(of entity: [UInt8], wantsState: Bool = true, isRebuild: Bool? = nil) -> LoadRequest {
        let isRebuild = isRebuild ?? rebuilding.contains(entity)
        var request = LoadRequest(
            entity: entity, wantsState: wantsState, key: nil, checkpoint: writtenCheckpoint, isRebuild: isRebuild,
            origin: (isRebuild ? partlyRebuilt[entity]?.revision : nil) ?? unsavedOrigin(of: entity))
        request.tombstoneHash = tombstones.storedHash(of: entity)
        return request
    }
}

/// A shard's two replicated clocks: its age, by which it forgets request ids, and the time that its decisions see.
///
/// Both follow the log and never go back. The owner advances them from the newest entry on.
struct ShardClock: Sendable {
    /// As of the newest entry applied or proposed; nil until the shard has an entry of format 2.
    private(set) var age: ShardAge?
    /// The time of the newest entry applied or proposed.
    private(set) var now: WallTime
    /// What the owner last read.
    private(set) var reading = ShardAge.zero
    private(set) var time = WallTime.zero
    /// While this node owns the shard: an instant of its monotonic clock, and the age at that instant.
    private var anchor: (instant: Instant, age: ShardAge)?
    /// The same for the time, while it is ahead of the members' clocks.
    private var timeAnchor: (instant: Instant, time: WallTime)?

    init(age: ShardAge?, now: WallTime) {
        self.age = age
        self.now = now
    }

    /// Advances both on the shard's owner.
    ///
    /// The time follows the members' clocks. If it is ahead of them, because an earlier owner's clock was, it advances
    /// at half speed until they catch up: so it neither goes back nor stops, and a timer is never early or stuck.
    /// - Parameters:
    ///   - instant: on this node's monotonic clock.
    ///   - wall: the time of the members' clocks.
    mutating func read(at instant: Instant, wall: WallTime) {
        let anchor = anchor ?? (instant, age ?? .zero)
        self.anchor = anchor
        reading = max(age ?? .zero, anchor.age + max(instant - anchor.instant, .zero))
        let timeAnchor = timeAnchor ?? (instant, now)
        let slow = timeAnchor.time + max(instant - timeAnchor.instant, .zero) / 2
        time = max(now, wall, slow)
        self.timeAnchor = wall >= slow ? (instant, time) : timeAnchor
    }

    /// Advances to the clocks of an entry.
    mutating func follow(age: ShardAge?, now: WallTime) {
        if let age { self.age = max(self.age ?? .zero, age) }
        self.now = max(self.now, now)
    }

    /// This node no longer owns the shard: the next owner's entries advance the clocks.
    mutating func lostLeadership() {
        anchor = nil
        timeAnchor = nil
    }
}
