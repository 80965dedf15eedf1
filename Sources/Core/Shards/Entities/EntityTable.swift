import HoldfastPrimitives

/// The entities that a shard keeps in memory: all that changed since the last written checkpoint, and a limited number
/// of others.
struct EntityTable: Sendable {
    var slots: [EntitySlot] = []
    private var free: [Int] = []
    private var positions: [ID: Int] = [:]
    /// Slots that can be evicted, least recently used first.
    private var evictable = RecencyList()
    private var evictableBytes = 0
    /// Indexes of slots that changed since the last checkpoint began, each once.
    private(set) var changed: [Int] = []
    private let countMax: Int
    private let bytesMax: Int

    /// Hashes all bytes at once, which is faster than an array's element by element.
    private struct ID: Hashable {
        var bytes: [UInt8]
        func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    init(settings: ShardSettings) {
        countMax = settings.cleanEntitiesMax
        bytesMax = settings.cleanBytesMax
    }

    var count: Int { slots.count - free.count }

    func position(of entity: [UInt8]) -> Int? { positions[ID(bytes: entity)] }

    /// Adds a slot for an entity without one.
    mutating func add(_ slot: EntitySlot) -> Int {
        let position: Int
        if let reused = free.popLast() {
            position = reused
            slots[position] = slot
        } else {
            position = slots.count
            slots.append(slot)
        }
        positions[ID(bytes: slot.id)] = position
        return position
    }

    /// Call it after a slot was used or changed. Evicts others if there are too many.
    mutating func settle(_ position: Int) {
        precondition(!slots[position].id.isEmpty, "the slot \(position) was given up")
        let wasEvictable = evictable.contains(position)
        guard slots[position].isEvictable else {
            if wasEvictable {
                evictable.remove(position)
                evictableBytes -= slots[position].bytes
            }
            return
        }
        if !wasEvictable { evictableBytes += slots[position].bytes }
        evictable.use(position)
        while evictable.count > 1, evictable.count > countMax || evictableBytes > bytesMax { evictOldest() }
    }

    /// Evicts a slot if the journal has all of it.
    mutating func forget(_ position: Int) -> Bool {
        guard evictable.contains(position) else { return false }
        evict(position)
        return true
    }

    private mutating func evictOldest() { evict(evictable.oldest) }

    /// A checkpoint with all of the slot's state has been written.
    mutating func settleAfterCheckpoint(_ position: Int) {
        slots[position].checkpointPosition = -1
        settle(position)
        // The size is an estimate that grows with each event. Once it is large, evict the slot, so that the next load
        // measures it.
        if slots[position].bytes > Self.estimateMax, evictable.contains(position) { evict(position) }
    }

    private static let estimateMax = 64 << 10

    private mutating func evict(_ position: Int) {
        evictable.remove(position)
        evictableBytes -= slots[position].bytes
        positions[ID(bytes: slots[position].id)] = nil
        // Frees the state now, not when the slot is reused.
        slots[position] = EntitySlot(id: [], base: .notLoaded(revision: 0), bytes: 0)
        free.append(position)
    }

    /// The slot has committed changes that the checkpoint lacks.
    mutating func markChanged(_ position: Int) {
        guard !slots[position].isChanged else { return }
        slots[position].isChanged = true
        changed.append(position)
        settle(position)
    }

    /// Returns the changed slots for a new checkpoint, and clears the list.
    mutating func takeChanged() -> [Int] {
        let taken = changed
        changed.removeAll(keepingCapacity: true)
        for position in taken { slots[position].isChanged = false }
        return taken
    }
}

/// What a shard keeps in memory about one entity.
struct EntitySlot: Sendable {
    var id: [UInt8]
    /// The committed state, except for the events in `unapplied`.
    var base: Base
    /// Committed events after `base`, oldest first, if the entity is not loaded or is quarantined.
    var unapplied: [EventRun] = []
    /// Why the first of them could not be applied to the loaded state.
    var unappliedReason: String?
    /// The committed revision, `unapplied` included.
    var revision: UInt64
    /// The state including everything proposed; nil if nothing with events is proposed.
    var newest: (any EntityValue)?
    var newestRevision: UInt64
    /// Proposals not yet committed, and the index of the last.
    var proposals = 0
    var lastProposal = LogIndex.zero
    /// Whether it changed since the last checkpoint began, and is in the table's list of changes.
    var isChanged = false
    /// Its place in the checkpoint under way, or -1.
    var checkpointPosition = -1
    /// Approximate bytes of its state.
    var bytes: Int
    /// The revision at which it was erased, while it has no newer events.
    var erasedAt: UInt64?
    var isErased: Bool { erasedAt == revision }
    /// Whether its state comes from one whose code version is unknown.
    var isUnversioned = false

    enum Base: Sendable {
        /// In the journal, at `revision` minus the events in `unapplied`.
        case notLoaded(revision: UInt64)
        case value(any EntityValue, revision: UInt64)
        /// This program cannot read the journal's state.
        case unreadable(StoredState, reason: String)

        var revision: UInt64 {
            switch self {
            case .notLoaded(let revision), .value(_, let revision): revision
            case .unreadable(let state, _): state.revision
            }
        }
    }

    init(id: [UInt8], base: Base, bytes: Int) {
        self.id = id
        self.base = base
        revision = base.revision
        newestRevision = base.revision
        self.bytes = bytes
    }

    /// Which requests the entity can answer now.
    enum Availability {
        case ready(any EntityValue, revision: UInt64)
        case notLoaded
        /// - Parameter reason: what could not be read, at which revision, and why.
        case quarantined(reason: String)
    }

    @inline(__always)
    func availability(on view: StateView) -> Availability {
        if view == .newest, let newest { return .ready(newest, revision: newestRevision) }
        switch base {
        case .notLoaded: return .notLoaded
        case .unreadable(let state, let reason):
            return .quarantined(reason: "its state at revision \(state.revision): \(reason)")
        case .value(let value, let revision):
            guard unapplied.isEmpty else {
                return .quarantined(
                    reason: "an event behind revision \(revision)" + (unappliedReason.map { ": \($0)" } ?? ""))
            }
            return .ready(value, revision: revision)
        }
    }

    /// Whether committed events are applied at once.
    var readsEvents: Bool { if case .value = base { unapplied.isEmpty } else { false } }

    /// Whether it can leave memory: the journal's newest checkpoint has all of it, and nothing uses it.
    var isEvictable: Bool { !isChanged && checkpointPosition < 0 && proposals == 0 }

    /// From now on keeps events without running the entity's code.
    mutating func halt(version: UInt32, reason: String) {
        guard readsEvents, case .value(let value, let revision) = base else { return }
        base = .unreadable(
            StoredState(revision: revision, state: (try? value.encoded()) ?? StoredState.lost, version: version),
            reason: reason)
    }

    /// Adds committed events. They are applied if the state is loaded and can take them.
    /// - Parameter count: the number of events, if known.
    /// - Throws: if the events are not a JSON array.
    mutating func append(_ run: EventRun, count: Int? = nil) throws(MalformedBytes) {
        bytes += run.events.count
        if case .value(let value, let baseRevision) = base, unapplied.isEmpty {
            do throws(Unreadable) {
                let (next, count) = try value.applying(run)
                base = .value(next, revision: baseRevision + UInt64(count))
                revision = base.revision
                return
            } catch {
                // Quarantine: the events are kept unchanged.
                unappliedReason = error.reason
            }
        }
        guard let count = count ?? EventArray.count(run.events) else {
            throw MalformedBytes("the events of \(String(decoding: id, as: UTF8.self)) are not a JSON array")
        }
        unapplied.append(run)
        revision += UInt64(count)
    }
}
