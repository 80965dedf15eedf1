import HoldfastEntities
import HoldfastPrimitives

/// The entities that a shard keeps in memory: all that changed since the last written checkpoint, and as many others as
/// its limits allow.
struct EntityTable: Sendable {
    var slots: [EntitySlot] = []
    private var free: [Int] = []
    private var index = SlotIndex()
    /// For the slots with a `proposedPosition`.
    private var proposed: [Proposed] = []
    private var freeProposed: [Int32] = []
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
    /// `erasureIndex` has the slots below this position; `.max` once it is complete.
    private var erasureIndexEnd = Int.max
    /// Indexes of slots that changed since the last checkpoint began, each once.
    private(set) var changed: [Int] = []
    /// Their ids, as the commands brought them. Allocating them all for a checkpoint would stall the node's loop.
    private var changedIDs: [[UInt8]] = []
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
    var spareCount: Int { free.count }

    /// The same table without spare slots. No slot may have proposals, or be part of a checkpoint.
    /// - Complexity: linear in the slots.
    func compacted(_ settings: ShardSettings) -> EntityTable {
        var table = EntityTable(settings: settings, isComplete: isComplete)
        table.pepper = pepper
        table.slots.reserveCapacity(count)
        let positions = slots.map { $0.compactID.count > 0 ? table.insert($0) : -1 }
        table.evictable = evictable.moved(to: positions)
        table.unmeasured = unmeasured.moved(to: positions)
        table.pinned = pinned.map { positions[$0] }
        table.changed = changed.map { positions[$0] }
        table.changedIDs = changedIDs
        table.evictableBytes = evictableBytes
        table.memoryBytes = memoryBytes
        table.memoryBytesMax = memoryBytesMax
        return table
    }

    @inline(__always)
    func position(of entity: [UInt8]) -> Int? { index.position(of: entity, in: slots) }

    /// The slot that an erasure concerns.
    /// - Complexity: linear in the slots that `indexForErasures` has not indexed yet.
    mutating func position(erasedBy erasure: Erasure) -> Int? {
        indexForErasures(by: erasure.pepper, limit: .max)
        return erasureIndex.position(of: UInt32(truncatingIfNeeded: erasure.entity)) {
            Erasure.hash(slots[$0].id, erasure.pepper) == erasure.entity
        }
    }

    /// Indexes up to `limit` more slots by the hashes that erasures with this pepper use. The table can be read and
    /// changed between two calls.
    /// - Returns: how many slots it has visited, and whether the index is complete.
    @discardableResult
    mutating func indexForErasures(by pepper: UniqueID, limit: Int) -> (count: Int, isComplete: Bool) {
        if self.pepper != pepper {
            self.pepper = pepper
            erasureIndex = SlotIndex()
            erasureIndexEnd = 0
        }
        let positions = slots.indices.dropFirst(min(erasureIndexEnd, slots.count)).prefix(limit)
        for position in positions where slots[position].compactID.count > 0 {
            erasureIndex.insert(erasureHash(of: position, pepper), at: position)
        }
        erasureIndexEnd = positions.upperBound == slots.count ? .max : positions.upperBound
        return (positions.count, erasureIndexEnd == .max)
    }

    private func erasureHash(of position: Int, _ pepper: UniqueID) -> UInt32 {
        UInt32(truncatingIfNeeded: slots[position].compactID.withBytes { Erasure.hash($0, pepper) })
    }

    /// Adds a slot for an entity without one.
    mutating func add(_ slot: consuming EntitySlot) -> Int {
        let position = insert(slot)
        measure(position)
        return position
    }

    private mutating func insert(_ slot: consuming EntitySlot) -> Int {
        let position = free.popLast() ?? slots.count
        if position < slots.count { slots[position] = slot } else { slots.append(slot) }
        index.insert(slots[position].compactID.withBytes(SlotIndex.hash), at: position)
        if let pepper, position < erasureIndexEnd {
            erasureIndex.insert(erasureHash(of: position, pepper), at: position)
        }
        return position
    }

    /// Call it after a slot was used or changed. Evicts others if there are too many.
    @inline(__always)
    mutating func settle(_ position: Int) {
        // A changed slot is not in the list of evictable ones.
        if !slots[position].isChanged { relist(position) }
    }

    private mutating func relist(_ position: Int) {
        precondition(slots[position].compactID.count > 0, "the slot \(position) was evicted")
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
        index.remove(slots[position].compactID.withBytes(SlotIndex.hash), at: position)
        if let pepper, position < erasureIndexEnd {
            erasureIndex.remove(erasureHash(of: position, pepper), at: position)
        }
        // Frees the state now, not when the slot is reused.
        slots[position] = EntitySlot(id: [], base: .notLoaded(revision: 0))
        free.append(position)
        isComplete = false
    }

    /// The slot has committed changes that the checkpoint lacks.
    mutating func markChanged(_ position: Int, id: [UInt8]? = nil) {
        guard !slots[position].isChanged else { return }
        slots[position].isChanged = true
        changed.append(position)
        changedIDs.append(id ?? slots[position].id)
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
                sum &+= slots[position].compactID.count &+ slots[position].checkpointPosition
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

    /// Returns the changed slots and their ids for a new checkpoint, and clears the list.
    mutating func takeChanged() -> (positions: [Int], ids: [[UInt8]]) {
        let taken = changed
        changed.removeAll(keepingCapacity: true)
        for position in taken { slots[position].isChanged = false }
        return (taken, exchange(&changedIDs, with: []))
    }
}

// MARK: Proposals

extension EntityTable {
    /// What a leader has proposed for an entity, and not committed yet.
    struct Proposed: Sendable {
        var count = 0
        var last = LogIndex.zero
        /// The state including all of it; nil if none of it has events.
        var newest: (any EntityValue)?
        var newestRevision: UInt64 = 0
    }

    /// Which requests the entity can answer now.
    @inline(__always)
    func availability(of position: Int, on view: StateView) -> EntitySlot.Availability {
        let offset = Int(slots[position].proposedPosition)
        if view == .newest, offset >= 0, let newest = proposed[offset].newest {
            return .ready(newest, revision: proposed[offset].newestRevision)
        }
        return slots[position].availability
    }

    /// The entity's revision, including its proposals.
    func newestRevision(of position: Int) -> UInt64 {
        let offset = Int(slots[position].proposedPosition)
        return offset >= 0 && proposed[offset].newest != nil
            ? proposed[offset].newestRevision : slots[position].revision
    }

    /// The index of the entity's last proposal; nil if it has none.
    @inline(__always)
    func lastProposal(of position: Int) -> LogIndex? {
        slots[position].hasProposals ? proposed[Int(slots[position].proposedPosition)].last : nil
    }

    /// - Parameter value: the state that the proposal leads to; nil if it has no events.
    mutating func addProposal(of position: Int, at index: LogIndex, value: (any EntityValue)?, revision: UInt64) {
        if !slots[position].hasProposals {
            if freeProposed.isEmpty {
                freeProposed.append(Int32(proposed.count))
                proposed.append(Proposed())
            }
            slots[position].proposedPosition = freeProposed.removeLast()
        }
        let offset = Int(slots[position].proposedPosition)
        proposed[offset].count += 1
        proposed[offset].last = index
        guard let value else { return }
        proposed[offset].newest = value
        proposed[offset].newestRevision = revision
    }

    /// The entity's oldest proposal is committed.
    mutating func removeProposal(of position: Int) {
        let offset = Int(slots[position].proposedPosition)
        proposed[offset].count -= 1
        guard proposed[offset].count == 0 else { return }
        dropProposals(of: position)
        settle(position)
    }

    /// Call `settle` afterwards.
    mutating func dropProposals(of position: Int) {
        let offset = exchange(&slots[position].proposedPosition, with: -1)
        proposed[Int(offset)] = Proposed()
        freeProposed.append(offset)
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
    static func hash(_ id: UnsafeRawBufferPointer) -> UInt32 {
        var hasher = Hasher()
        hasher.combine(bytes: id)
        return UInt32(truncatingIfNeeded: hasher.finalize())
    }

    func position(of id: [UInt8], in slots: [EntitySlot]) -> Int? {
        position(of: id.withUnsafeBytes(Self.hash)) { slots[$0].compactID.equals(id) }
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
