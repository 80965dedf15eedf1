import DequeModule
import HoldfastPrimitives

/// The idempotency keys that a shard remembers.
///
/// In memory are those that no written checkpoint has, a bounded cache of looked-up ones, and an index of all; the rest
/// is in the journal. `KeyRetention` decides when they are forgotten.
struct KeyTable: Sendable {
    private(set) var retention: KeyRetention
    private let settings: ShardSettings
    /// A generated key that the journal stored before the upgrade was finalized is in the index of the chosen ones.
    private var indexes: KeyIndexes
    private var growths = BySort { _ in KeyGrowth() }
    /// False if the shard was restored without an index: then only the journal knows which keys are new.
    private let isIndexComplete: Bool
    /// Rows in the order of the log, so that the index finds them: those that no checkpoint has, those of the one under
    /// way, and the newest of the written ones.
    private var unsaved: [KeyRow] = []
    private var saving: [KeyRow] = []
    private var saved: Deque<KeyRow> = []
    /// The journal's answers for keys that have no such row.
    private var answers: [Key: Lookup] = [:]
    /// Their keys, oldest first, perhaps with some that have left.
    private var answered: Deque<Key> = []
    /// Results that must not leave the cache, as an atomic request still waits for the keys of its other entities.
    private var pinned: [Key: Lookup] = [:]

    struct Key: Hashable, Sendable {
        var entity: [UInt8]
        var key: [UInt8]

        var sort: KeySort { KeySort(of: key) }
        fileprivate var indexHash: UInt64 { KeyIndex.hash(entity: entity, key: key) }

        func hash(into hasher: inout Hasher) {
            entity.withUnsafeBytes { hasher.combine(bytes: $0) }
            key.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    /// Keys in memory, including those that the journal does not have.
    var residentCount: Int { unsaved.count + saving.count + saved.count + answers.count }

    var indexBytes: Int { indexes.chosen.memoryBytes + indexes.generated.memoryBytes }

    enum Lookup {
        case recorded(StoredReply)
        case absent
        /// The journal must be asked.
        case unknown
    }

    init(settings: ShardSettings, forgottenThrough: LogIndex, _ meta: ShardMeta, indexes: KeyIndexes?) {
        self.settings = settings
        retention = KeyRetention(settings.memory, forgottenThrough: forgottenThrough, meta)
        let isEmpty = retention.count(after: .chosen) == 0
        isIndexComplete = isEmpty || indexes != nil
        self.indexes = (isEmpty ? nil : indexes) ?? KeyIndexes(forgottenThrough: forgottenThrough)
        follow { _ in }
    }

    var horizons: KeyHorizons { retention.horizons }
    /// Keys of both sorts that were recorded at or before this index are forgotten.
    var forgottenThrough: LogIndex { retention.horizons.chosen }

    /// The remembered keys of a sort. It may include a few forgotten ones, and differs between replicas after an erasure.
    @inline(__always)
    func count(of sort: KeySort) -> Int { min(indexes[sort].rememberedCount, retention.count(after: sort)) }

    /// In keys per second.
    func growth(of sort: KeySort) -> Double { growths[sort].perSecond(to: count(of: sort), at: retention.newest) }

    /// Passes an entry to `retention`, and forgets what is then due.
    @inline(__always)
    mutating func follow(_ change: (inout KeyRetention) -> Void) {
        change(&retention)
        indexes.chosen.forget(through: retention.horizons.chosen)
        indexes.generated.forget(through: retention.horizons.generated)
    }

    /// The entries that may have recorded the key, beside those that the journal finds by itself; nil for any.
    @inline(__always)
    func candidates(for key: Key) -> [LogIndex]? { isIndexComplete ? listedEntries(for: key) : nil }

    private func listedEntries(for key: Key) -> [LogIndex] {
        let hash = key.indexHash
        let entries = indexes.chosen.candidates(for: hash)
        guard key.sort == .generated else { return entries }
        return (entries.filter { $0 > horizons.generated } + indexes.generated.candidates(for: hash)).sorted()
    }

    /// `mutating`, so that the call does not copy the table.
    mutating func lookup(_ key: Key) -> Lookup {
        let candidates = listedEntries(for: key)
        let horizon = retention.horizons[key.sort]
        if candidates.isEmpty, isIndexComplete, indexes.chosen.unlistedThrough <= horizon { return .absent }
        if let reply = reply(to: key, among: candidates) { return .recorded(reply) }
        if let answer = answers[key] ?? pinned[key] {
            guard case .recorded(let reply) = answer, reply.index > horizon else { return .absent }
            return answer
        }
        // The oldest keys are forgotten first, so unsaved ones are the last: if no others are remembered, the journal
        // has none.
        return retention.count(after: key.sort) <= unsaved.count + saving.count ? .absent : .unknown
    }

    /// From the key's newest row in memory.
    private func reply(to key: Key, among entries: [LogIndex]) -> StoredReply? {
        for entry in entries.reversed() {
            guard let row = unsaved.row(at: entry) ?? saving.row(at: entry) ?? saved.row(at: entry) else { continue }
            if row.key == key.key, row.entity == key.entity { return row.reply }
        }
        return nil
    }

    /// Records the reply to the command under `key`, committed at `reply.index`.
    mutating func record(_ key: Key, _ reply: StoredReply, recordedAt: WallTime) {
        // An older answer would count again once the row has left memory.
        if !answers.isEmpty { answers[key] = nil }
        if !pinned.isEmpty { pinned[key] = nil }
        unsaved.append(KeyRow(entity: key.entity, key: key.key, recordedAt: recordedAt, reply: reply))
        indexes[key.sort].insert(key.indexHash, at: reply.index)
        countKey(at: reply.index, recordedAt: recordedAt)
    }

    /// Counts a key without storing it, which is all that is left to do if its entity is erased.
    mutating func countKey(at index: LogIndex, recordedAt: WallTime) {
        follow { $0.count(at: index, recordedAt: recordedAt) }
    }

    /// Forgets the keys of erased entities. They are still counted, as the count decides when keys are forgotten.
    /// - Parameter erasure: the entry that has erased an entity, if any. Later keys stay.
    mutating func erase(before erasure: ([UInt8]) -> LogIndex?) {
        func isErased(_ row: KeyRow) -> Bool { erasure(row.entity).map { row.reply.index < $0 } ?? false }
        for key in answers.keys where erasure(key.entity) != nil { answers[key] = nil }
        pinned = pinned.filter { erasure($0.key.entity) == nil }
        saved.removeAll(where: isErased)
        unsaved.removeAll(where: isErased)
        saving.removeAll(where: isErased)
    }

    /// The shard has reached `age`: forgets keys that are due.
    mutating func advance(to age: ShardAge) {
        follow { $0.advance(to: age) }
        if growths.chosen.isDue(at: retention.newest) { noteGrowth() }
    }

    /// Apart from `advance`, which runs for every entry, because counting copies the table.
    @inline(never)
    private mutating func noteGrowth() {
        let counts = BySort(count(of:))
        growths.chosen.note(counts.chosen, at: retention.newest)
        growths.generated.note(counts.generated, at: retention.newest)
    }

    /// The journal's answer: its row for `key`, or that it has none.
    mutating func loaded(_ key: Key, _ reply: StoredReply?) {
        // The key may have been recorded while the journal was read.
        guard answers[key] == nil, self.reply(to: key, among: listedEntries(for: key)) == nil else {
            return
        }
        if saved.count + answered.count >= cacheMax, saved.popFirst() == nil { answers[answered.removeFirst()] = nil }
        answers[key] = reply.map(Lookup.recorded) ?? .absent
        answered.append(key)
    }

    /// Keeps what is known about the key until `unpin`.
    mutating func pin(_ key: Key) {
        let found = lookup(key)
        if case .unknown = found { return }
        pinned[key] = found
    }

    /// - Returns: whether any key stays pinned.
    mutating func unpin(except kept: Set<[UInt8]>) -> Bool {
        if !pinned.isEmpty { pinned = pinned.filter { kept.contains($0.key.key) } }
        return !pinned.isEmpty
    }

    /// For `saved` and `answered` together.
    private var cacheMax: Int { max(1, settings.cachedKeysMax) }
}

extension KeyTable {
    /// The keys recorded since the last call, for a checkpoint. They stay in memory until `changesWritten`.
    mutating func takeChanges() -> [KeyRow] {
        precondition(saving.isEmpty, "a checkpoint was begun before the one under way was written")
        swap(&saving, &unsaved)
        return saving
    }

    /// The rows from the last `takeChanges` are in the journal.
    mutating func changesWritten() {
        saved += saving.suffix(cacheMax)
        while saved.count + answered.count > cacheMax, let oldest = answered.popFirst() { answers[oldest] = nil }
        saved.removeFirst(max(0, saved.count - cacheMax))
        saving.removeAll()
    }
}

extension RandomAccessCollection<KeyRow> where Index == Int {
    /// A binary search among rows in the order of the log.
    fileprivate func row(at entry: LogIndex) -> KeyRow? {
        var low = startIndex
        var high = endIndex
        while low < high {
            let middle = (low + high) / 2
            if self[middle].reply.index < entry { low = middle + 1 } else { high = middle }
        }
        return low < endIndex && self[low].reply.index == entry ? self[low] : nil
    }
}
