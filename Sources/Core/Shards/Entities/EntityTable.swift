import HoldfastEntities
import HoldfastPrimitives

/// The entities that a shard keeps in memory: all that changed since the last written checkpoint, and as many others as
/// its limits allow.
struct EntityTable: Sendable {
    var slots: [EntitySlot] = []
    private var free: [Int] = []
    private var index = SlotIndex()
    /// Slots that can be evicted, least recently used first.
    private var evictable = RecencyList()
    private var evictableBytes = 0
    /// Those of them whose size is a guess. Their number is limited, as a short event can make a large state.
    private var unmeasured = RecencyList()
    private static let unmeasuredMax = 1_024
    private var pinned: [Int] = []
    /// The slots by the `Erasure.hash` of their ids. Empty without a pepper, that is until the shard's first erasure.
    private var erasureIndex = SlotIndex()
    private var pepper: UniqueID?
    /// Indexes of slots that changed since the last checkpoint began, each once.
    private(set) var changed: [Int] = []
    /// Whether all entities are in memory: the shard began empty, and nothing was evicted.
    private(set) var isComplete: Bool
    /// The estimated memory of all slots. A changed one counts as it was before, until its checkpoint is written.
    private(set) var memoryBytes = 0
    var memoryBytesMax = Int.max
    private let countMax: Int
    private let bytesMax: Int

    init(settings: ShardSettings, isComplete: Bool) {
        countMax = settings.cleanEntitiesMax
        bytesMax = settings.cleanBytesMax
        self.isComplete = isComplete
    }

    var count: Int { slots.count - free.count }

    @inline(__always)
    func position(of entity: [UInt8]) -> Int? { index.position(of: entity, in: slots) }

    /// The slot that an erasure concerns.
    mutating func position(erasedBy erasure: Erasure) -> Int? {
        if pepper != erasure.pepper { indexForErasures(by: erasure.pepper) }
        return erasureIndex.position(of: UInt32(truncatingIfNeeded: erasure.entity)) {
            Erasure.hash(slots[$0].id, erasure.pepper) == erasure.entity
        }
    }

    /// - Complexity: linear in the slots.
    mutating func indexForErasures(by pepper: UniqueID) {
        self.pepper = pepper
        erasureIndex = SlotIndex()
        for position in slots.indices where !slots[position].id.isEmpty {
            erasureIndex.insert(erasureHash(of: position, pepper), at: position)
        }
    }

    private func erasureHash(of position: Int, _ pepper: UniqueID) -> UInt32 {
        UInt32(truncatingIfNeeded: Erasure.hash(slots[position].id, pepper))
    }

    /// Adds a slot for an entity without one.
    mutating func add(_ slot: consuming EntitySlot) -> Int {
        let position = free.popLast() ?? slots.count
        if position < slots.count { slots[position] = slot } else { slots.append(slot) }
        index.insert(SlotIndex.hash(slots[position].id), at: position)
        if let pepper { erasureIndex.insert(erasureHash(of: position, pepper), at: position) }
        measure(position)
        return position
    }

    /// Call it after a slot was used or changed. Evicts others if there are too many.
    @inline(__always)
    mutating func settle(_ position: Int) {
        // A changed slot is not in the list of evictable ones.
        if !slots[position].isChanged { relist(position) }
    }

    private mutating func relist(_ position: Int) {
        precondition(!slots[position].id.isEmpty, "the slot \(position) was evicted")
        unlist(position)
        guard slots[position].isEvictable else { return }
        measure(position)
        evictableBytes += Int(slots[position].counted.bytes)
        evictable.use(position)
        if case .value(let value, _) = slots[position].base, !value.isMeasured { unmeasured.use(position) }
        if unmeasured.count > Self.unmeasuredMax { evict(unmeasured.oldest) }
        evictExcess(atMost: 8)
    }

    private mutating func unlist(_ position: Int) {
        guard evictable.contains(position) else { return }
        evictable.remove(position)
        unmeasured.remove(position)
        evictableBytes -= Int(slots[position].counted.bytes)
    }

    private mutating func measure(_ position: Int) {
        let size = slots[position].size()
        let memory = UInt32(clamping: size.memory)
        memoryBytes += Int(memory) - Int(slots[position].counted.memory)
        slots[position].counted = (UInt32(clamping: size.bytes), memory)
    }

    /// Keeps the newest slot, which a request may be about to use.
    /// - Returns: how many it evicted.
    @discardableResult
    mutating func evictExcess(atMost limit: Int) -> Int {
        var evicted = 0
        while evicted < limit, evictable.count > 1,
            evictable.count > countMax || evictableBytes > bytesMax || memoryBytes > memoryBytesMax
        {
            evict(evictable.oldest)
            evicted += 1
        }
        return evicted
    }

    mutating func pin(_ position: Int) {
        guard !slots[position].isPinned else { return }
        slots[position].isPinned = true
        pinned.append(position)
        unlist(position)
    }

    /// - Returns: whether any slot stays pinned.
    mutating func unpin(except kept: Set<[UInt8]>) -> Bool {
        for position in pinned where !kept.contains(slots[position].id) {
            slots[position].isPinned = false
            settle(position)
        }
        pinned = pinned.filter { slots[$0].isPinned }
        return !pinned.isEmpty
    }

    /// Evicts a slot if the journal has all of it.
    mutating func forget(_ position: Int) -> Bool {
        guard evictable.contains(position) else { return false }
        evict(position)
        return true
    }

    /// A checkpoint with all of the slot's state has been written.
    mutating func settleAfterCheckpoint(_ position: Int) {
        slots[position].checkpointPosition = -1
        // A busy entity never becomes evictable, and may grow all the same.
        if slots[position].isEvictable { relist(position) } else { measure(position) }
    }

    private mutating func evict(_ position: Int) {
        unlist(position)
        memoryBytes -= Int(slots[position].counted.memory)
        index.remove(SlotIndex.hash(slots[position].id), at: position)
        if let pepper { erasureIndex.remove(erasureHash(of: position, pepper), at: position) }
        // Frees the state now, not when the slot is reused.
        slots[position] = EntitySlot(id: [], base: .notLoaded(revision: 0))
        free.append(position)
        isComplete = false
    }

    /// The slot has committed changes that the checkpoint lacks.
    mutating func markChanged(_ position: Int) {
        guard !slots[position].isChanged else { return }
        slots[position].isChanged = true
        changed.append(position)
        unlist(position)
    }

    /// Call it at each step of a pass over many slots. It reads the next ones, with their ids and states, into the
    /// processor's cache: plain loads overlap, whereas each retain waits for its object before the next one begins.
    @inline(__always)
    func prefetch(at step: Int, of count: Int, position: (_ step: Int) -> Int) {
        guard step % Self.prefetchCount == 0 else { return }
        var sum = 0
        slots.withUnsafeBufferPointer { slots in
            for next in step..<min(step + Self.prefetchCount, count) {
                let position = position(next)
                sum &+= slots[position].id.count &+ slots[position].checkpointPosition
                guard case .value(let value, _) = slots[position].base else { continue }
                sum &+= Unmanaged<AnyObject>.passUnretained(value).toOpaque().load(as: Int.self)
            }
        }
        Self.use(sum)
    }

    private static let prefetchCount = 64

    /// Keeps the optimizer from removing the loads that gave `value`.
    @inline(never) @_optimize(none)
    private static func use(_ value: Int) {}

    /// Returns the changed slots for a new checkpoint, and clears the list.
    mutating func takeChanged() -> [Int] {
        let taken = changed
        changed.removeAll(keepingCapacity: true)
        for position in taken { slots[position].isChanged = false }
        return taken
    }
}

/// The positions of slots by their ids: a hash table with linear probing.
///
/// Unlike a dictionary it stores the hashes, so it reads no id when it grows, and only the matching one in a look-up.
private struct SlotIndex: Sendable {
    private struct Cell {
        var hash: UInt32 = 0
        var position: Int32 = -1
        var isUsed: Bool { position >= 0 }
    }

    /// Their number is a power of two, and at most three quarters are used.
    private var cells = [Cell()]
    private var count = 0
    private var mask: Int { cells.count - 1 }

    /// `Hasher` has a secret key, so callers cannot choose ids that collide.
    static func hash(_ id: [UInt8]) -> UInt32 {
        var hasher = Hasher()
        id.withUnsafeBytes { hasher.combine(bytes: $0) }
        return UInt32(truncatingIfNeeded: hasher.finalize())
    }

    func position(of id: [UInt8], in slots: [EntitySlot]) -> Int? {
        position(of: Self.hash(id)) { slots[$0].id == id }
    }

    @inline(__always)
    func position(of hash: UInt32, where isWanted: (_ position: Int) -> Bool) -> Int? {
        let cell = cells[probe(from: hash) { !$0.isUsed || ($0.hash == hash && isWanted(Int($0.position))) }]
        return cell.isUsed ? Int(cell.position) : nil
    }

    @inline(__always)
    private func probe(from hash: UInt32, until isFound: (Cell) -> Bool) -> Int {
        var index = Int(hash) & mask
        while !isFound(cells[index]) { index = (index + 1) & mask }
        return index
    }

    mutating func insert(_ hash: UInt32, at position: Int) {
        count += 1
        if 4 * count > 3 * cells.count {
            let old = cells
            cells = Array(repeating: Cell(), count: 2 * old.count)
            for cell in old where cell.isUsed { put(cell) }
        }
        put(Cell(hash: hash, position: Int32(position)))
    }

    private mutating func put(_ cell: Cell) { cells[probe(from: cell.hash) { !$0.isUsed }] = cell }

    mutating func remove(_ hash: UInt32, at position: Int) {
        count -= 1
        var gap = probe(from: hash) { Int($0.position) == position }
        var index = (gap + 1) & mask
        while cells[index].isUsed {
            // Moves a cell into the gap if a look-up would stop there before it.
            if (index - Int(cells[index].hash)) & mask >= (index - gap) & mask {
                cells[gap] = cells[index]
                gap = index
            }
            index = (index + 1) & mask
        }
        cells[gap] = Cell()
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
    /// Its position in the checkpoint under way, or -1.
    var checkpointPosition = -1
    /// The `size` that the table's sums currently include.
    fileprivate var counted: (bytes: UInt32, memory: UInt32) = (0, 0)
    /// The revision at which it was erased, while it has no newer events.
    var erasedAt: UInt64?
    var isErased: Bool { erasedAt == revision }
    /// Whether its state derives from a stored state without a code version.
    var isUnversioned = false
    /// Whether it changed since the last checkpoint began, and is in the table's list of changes.
    var isChanged = false
    /// Whether a forked copy is going to try a request on it.
    var isPinned = false

    enum Base: Sendable {
        /// In the journal, at `revision` minus the events in `unapplied`.
        case notLoaded(revision: UInt64)
        case value(any EntityValue, revision: UInt64)
        /// This program cannot read the journal's state.
        indirect case unreadable(StoredState, reason: String)

        var revision: UInt64 {
            switch self {
            case .notLoaded(let revision), .value(_, let revision): revision
            case .unreadable(let state, _): state.revision
            }
        }
    }

    init(id: [UInt8], base: Base) {
        self.id = id
        self.base = base
        revision = base.revision
        newestRevision = base.revision
    }

    /// The slot, its entries in the index and the list of evictable slots, and the allocation of its id.
    private static var overhead: Int { MemoryLayout<Self>.stride + 16 + 24 + 48 }

    /// The approximate bytes of its id and its state's JSON, and an estimate of all the memory that it takes.
    /// `mutating`, so that the call does not copy the slot.
    mutating func size() -> (bytes: Int, memory: Int) {
        let own = unapplied.reduce(id.count) { $0 + $1.events.count }
        let memory = Self.overhead + own + 64 * unapplied.count
        switch base {
        case .notLoaded: return (own, memory)
        case .value(let value, _): return (own + value.bytes, memory + value.memoryBytes)
        case .unreadable(let stored, let reason):
            return (own + stored.state.count, memory + own + stored.state.count + reason.utf8.count)
        }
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
    var isEvictable: Bool { !isChanged && checkpointPosition < 0 && proposals == 0 && !isPinned }

    /// From now on keeps events without running the entity's code.
    mutating func halt(version: UInt32, reason: String) {
        guard readsEvents, case .value(let value, let revision) = base else { return }
        base = .unreadable(
            StoredState(revision: revision, state: (try? value.encoded()) ?? StoredState.lost, version: version),
            reason: reason)
    }

    /// Adds committed events. They are applied if the state is loaded and can read them.
    /// - Parameter count: the number of events, if known.
    /// - Throws: if the events are not a JSON array.
    mutating func append(_ run: EventRun, count: Int? = nil) throws(MalformedBytes) {
        if case .value(let value, let baseRevision) = base, unapplied.isEmpty {
            do throws(Unreadable) {
                let (next, count) = try value.applying(run)
                revision = baseRevision + UInt64(count)
                base = .value(next, revision: revision)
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
