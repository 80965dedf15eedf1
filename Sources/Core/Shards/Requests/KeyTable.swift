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
    /// Nil if the shard was restored without one: then only the journal knows which keys are new.
    private var index: KeyIndex?
    private var known: [Key: Known] = [:]
    /// Known keys that may be dropped, oldest first, perhaps with some that no longer qualify.
    private var droppable: Deque<Key> = []
    private var unsaved: [KeyRow] = []
    private var saving: [KeyRow] = []

    struct Key: Hashable, Sendable {
        var entity: [UInt8]
        var key: [UInt8]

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

    private struct Known {
        /// Nil if the journal has no such key.
        var reply: StoredReply?
        var isSaved: Bool
    }

    /// Keys in memory, including those that the journal does not have.
    var residentCount: Int { known.count }

    enum Lookup {
        case recorded(StoredReply)
        case absent
        /// The journal must be asked.
        case unknown
    }

    init(settings: ShardSettings, forgottenThrough: LogIndex, _ meta: ShardMeta, index: KeyIndex?) {
        self.settings = settings
        self.forgottenThrough = forgottenThrough
        (buckets, newest, hasAge) = (Deque(meta.buckets), meta.newestKey, meta.age != nil)
        chosenWindow = meta.keyWindow
        count = meta.buckets.reduce(0) { $0 + $1.count }
        self.index = count == 0 ? KeyIndex(forgottenThrough: forgottenThrough) : index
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
        index?.candidates(for: KeyIndex.hash(entity: key.entity, key: key.key))
    }

    func lookup(_ key: Key) -> Lookup {
        if let known = known[key] {
            guard let reply = known.reply, reply.index > forgottenThrough else { return .absent }
            return .recorded(reply)
        }
        // The oldest keys are forgotten first, so unsaved ones are the last: if no others are remembered, the journal
        // has none.
        if count <= unsaved.count + saving.count { return .absent }
        guard index?.unlistedThrough ?? .zero <= forgottenThrough else { return .unknown }
        return candidates(for: key)?.isEmpty == true ? .absent : .unknown
    }

    /// Records the reply to the command under `key`, committed at `reply.index`.
    mutating func record(_ key: Key, _ reply: StoredReply, recordedAt: WallTime) {
        known[key] = Known(reply: reply, isSaved: false)
        unsaved.append(KeyRow(entity: key.entity, key: key.key, recordedAt: recordedAt, reply: reply))
        index?.insert(KeyIndex.hash(entity: key.entity, key: key.key), at: reply.index)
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

    /// Forgets the keys of entities that `isErased` names. They are still counted, as the count decides when keys are
    /// forgotten.
    mutating func erase(where isErased: ([UInt8]) -> Bool) {
        for key in known.keys where isErased(key.entity) { known[key] = nil }
        unsaved.removeAll { isErased($0.entity) }
        saving.removeAll { isErased($0.entity) }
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
        index?.forget(through: forgottenThrough, remaining: count)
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
        guard known[key] == nil else { return }
        cache(key, reply)
    }

    private mutating func cache(_ key: Key, _ reply: StoredReply?) {
        while droppable.count >= max(1, settings.cachedKeysMax), let oldest = droppable.popFirst() {
            if known[oldest]?.isSaved == true { known[oldest] = nil }
        }
        known[key] = Known(reply: reply, isSaved: true)
        droppable.append(key)
    }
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
        for row in saving {
            let key = Key(entity: row.entity, key: row.key)
            // It was recorded again since, and the newer row is not saved yet.
            if let known = known[key], known.reply?.index == row.reply.index { cache(key, known.reply) }
        }
        saving.removeAll()
    }
}
