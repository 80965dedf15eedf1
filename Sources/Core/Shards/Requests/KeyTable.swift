import DequeModule
import HoldfastPrimitives

/// The idempotency keys that a shard remembers.
///
/// In memory are those that no written checkpoint has, a bounded cache of looked-up ones, and an index of all; the rest
/// is in the journal. Keys are forgotten by the log alone: in buckets, oldest first, once there are at least `keysMin`
/// newer ones and the shard has aged by `window` since the bucket's newest (hazard clocks). Entries of
/// format 1 have no age, so their recorded times count until the first entry that has one.
struct KeyTable: Sendable {
    /// Keys recorded at or before this index are forgotten.
    private(set) var forgottenThrough: LogIndex
    /// Keys remembered.
    private(set) var count = 0
    private(set) var buckets: Deque<Bucket> = []
    /// The shard's age as of the newest entry; before the first age, the newest recorded time of all keys. In
    /// milliseconds; never goes back.
    private(set) var newest: Int64
    /// Whether `newest` is an age.
    private(set) var hasAge: Bool

    /// What an entry has set; nil for the default.
    private(set) var chosenWindow: Span?

    private let settings: ShardSettings
    private var index: KeyIndex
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

        fileprivate var indexHash: UInt64 { KeyIndex.hash(entity: entity, key: key) }

        func hash(into hasher: inout Hasher) {
            entity.withUnsafeBytes { hasher.combine(bytes: $0) }
            key.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    /// Consecutively recorded keys. Checkpoints store it as JSON.
    struct Bucket: Codable, Hashable, Sendable {
        var through: LogIndex
        var count: Int
        /// The value of `KeyTable.newest` when the newest of them was recorded.
        var newest: Int64
    }

    /// Keys in memory, including those that the journal does not have.
    var residentCount: Int { unsaved.count + saving.count + saved.count + answers.count }

    var indexBytes: Int { index.memoryBytes }

    enum Lookup {
        case recorded(StoredReply)
        case absent
        /// The journal must be asked.
        case unknown
    }

    init(settings: ShardSettings, forgottenThrough: LogIndex, _ meta: ShardMeta, index: KeyIndex?) {
        self.settings = settings
        self.forgottenThrough = forgottenThrough
        buckets = Deque(meta.buckets)
        newest = meta.newestKey
        hasAge = meta.age != nil
        chosenWindow = meta.keyWindow
        count = meta.buckets.reduce(0) { $0 + $1.count }
        isIndexComplete = count == 0 || index != nil
        self.index = (count == 0 ? nil : index) ?? KeyIndex(forgottenThrough: forgottenThrough)
    }

    /// How long each key is remembered at least.
    var window: Span { chosenWindow ?? settings.memory.keysFor }

    /// A longer window does not bring back what is forgotten.
    mutating func choose(window: Span) {
        chosenWindow = window
        forget()
    }

    /// The entries that may have recorded the key, beside those that the journal finds by itself; nil for any.
    @inline(__always)
    func candidates(for key: Key) -> [LogIndex]? {
        isIndexComplete ? index.candidates(for: key.indexHash) : nil
    }

    /// `mutating`, so that the call does not copy the table.
    mutating func lookup(_ key: Key) -> Lookup {
        let candidates = index.candidates(for: key.indexHash)
        if candidates.isEmpty, isIndexComplete, index.unlistedThrough <= forgottenThrough { return .absent }
        if let reply = reply(to: key, among: candidates) { return .recorded(reply) }
        if let answer = answers[key] ?? pinned[key] {
            guard case .recorded(let reply) = answer, reply.index > forgottenThrough else { return .absent }
            return answer
        }
        // The oldest keys are forgotten first, so unsaved ones are the last: if no others are remembered, the journal
        // has none.
        return count <= unsaved.count + saving.count ? .absent : .unknown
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
        index.insert(key.indexHash, at: reply.index)
        countKey(at: reply.index, recordedAt: recordedAt)
    }

    /// Counts a key without storing it, which is all that is left to do if its entity is erased.
    mutating func countKey(at index: LogIndex, recordedAt: WallTime) {
        if !hasAge { newest = max(newest, recordedAt.milliseconds) }
        if let last = buckets.last, last.count < settings.memory.keysPerBucket {
            buckets[buckets.count - 1] = Bucket(through: index, count: last.count + 1, newest: newest)
        } else {
            buckets.append(Bucket(through: index, count: 1, newest: newest))
        }
        count += 1
        forget()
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
        if !hasAge {
            // Keys with a recorded time of some owner's clock count as recorded now, so they are kept longer, never
            // shorter.
            hasAge = true
            newest = age.milliseconds
            for position in buckets.indices { buckets[position].newest = newest }
        }
        newest = max(newest, age.milliseconds)
        forget()
    }

    private mutating func forget() {
        while let first = buckets.first, isForgettable(first, at: newest) {
            buckets.removeFirst()
            count -= first.count
            forgottenThrough = first.through
        }
        index.forget(through: forgottenThrough, remaining: count)
    }

    private func isForgettable(_ bucket: Bucket, at time: Int64) -> Bool {
        guard buckets.count > 1, count - bucket.count >= settings.memory.keysMin else { return false }
        // Recorded times come from other nodes' clocks, so the subtraction may overflow.
        let (age, isOverflow) = time.subtractingReportingOverflow(bucket.newest)
        return isOverflow || age >= window.milliseconds
    }

    /// How long until the oldest keys are forgotten, if the shard reaches `age` now; zero if only an entry is missing.
    func timeUntilRoom(at age: ShardAge) -> Span {
        guard hasAge, let first = buckets.first, buckets.count > 1, count - first.count >= settings.memory.keysMin
        else {
            return window
        }
        return max(.zero, window + .milliseconds(-(age - ShardAge(milliseconds: first.newest)).milliseconds))
    }

    /// The journal's answer: its row for `key`, or that it has none.
    mutating func loaded(_ key: Key, _ reply: StoredReply?) {
        // The key may have been recorded while the journal was read.
        guard answers[key] == nil, self.reply(to: key, among: index.candidates(for: key.indexHash)) == nil else {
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
