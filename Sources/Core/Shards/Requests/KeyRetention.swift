import DequeModule
package import HoldfastPrimitives

/// For each sort of key, the entry up to which a shard has forgotten them.
package typealias KeyHorizons = BySort<LogIndex>

extension KeyHorizons {
    /// - Parameter generated: nil for a shard that keeps both sorts equally long.
    package init(chosen: LogIndex, generated: LogIndex?) { self.init { $0 == .chosen ? chosen : generated ?? chosen } }

    @inline(__always)
    package func remember(_ key: [UInt8], recordedAt index: LogIndex) -> Bool { index > self[KeySort(of: key)] }
}

/// Decides when a shard forgets its idempotency keys. It depends on the log alone, so all replicas forget alike.
///
/// Keys are counted in buckets, and pass through two queues, oldest first. A bucket leaves `recent` once there are at
/// least `keysMin` newer keys, and the shard has aged by a period since the bucket's newest (hazard clocks). That
/// forgets its generated keys. Its chosen keys stay until it leaves `older`, after the whole `window`.
///
/// - A bucket counts the keys of both sorts, because an erased entry does not show which sort it had (`count`).
/// - Until an entry calls for `separate`, both periods are the window, so old logs replay as they always have.
/// - `older` stays short however many keys there are, because its buckets are merged (`age`).
/// - Entries of format 1 have no age, so their recorded times count until the first entry that has one (`advance`).
struct KeyRetention: Sendable {
    /// Consecutively recorded keys. Checkpoints store it as JSON.
    struct Bucket: Codable, Hashable, Sendable {
        var through: LogIndex
        var count: Int
        /// The value of `KeyRetention.newest` when the newest of them was recorded.
        var newest: Int64
    }

    /// What a checkpoint stores in addition once the sorts are separated.
    struct Separation: Codable, Hashable, Sendable {
        var generatedForgottenThrough: LogIndex
        var olderBuckets: [Bucket]
    }

    private(set) var horizons: KeyHorizons
    private(set) var recent: Deque<Bucket>
    private var older: Deque<Bucket>
    private var recentCount: Int
    private var olderCount: Int
    /// The shard's age as of the newest entry; before the first age, the newest recorded time of all keys. In
    /// milliseconds; never goes back.
    private(set) var newest: Int64
    /// Whether `newest` is an age.
    private var hasAge: Bool
    /// What an entry has set; nil for the default.
    private(set) var chosenWindow: Span?
    private(set) var isSeparated: Bool
    private let memory: ShardSettings.Memory

    /// A bucket of `older` spans at most this part of the window, by which a key can outlast it.
    private static let bucketsPerWindow: Int64 = 256

    init(_ memory: ShardSettings.Memory, forgottenThrough: LogIndex, _ meta: ShardMeta) {
        self.memory = memory
        horizons = KeyHorizons(chosen: forgottenThrough, generated: meta.keySeparation?.generatedForgottenThrough)
        recent = Deque(meta.buckets)
        older = Deque(meta.keySeparation?.olderBuckets ?? [])
        recentCount = recent.reduce(0) { $0 + $1.count }
        olderCount = older.reduce(0) { $0 + $1.count }
        newest = meta.newestKey
        hasAge = meta.age != nil
        chosenWindow = meta.keyWindow
        isSeparated = meta.keySeparation != nil
    }

    var separation: Separation? {
        isSeparated ? Separation(generatedForgottenThrough: horizons.generated, olderBuckets: Array(older)) : nil
    }

    /// How long each key of a sort is remembered at least.
    func window(of sort: KeySort) -> Span {
        let chosen = chosenWindow ?? (isSeparated ? memory.chosenKeysFor : memory.keysFor)
        return sort == .generated && isSeparated ? min(chosen, memory.keysFor) : chosen
    }

    /// The keys of both sorts that were recorded after a sort's horizon.
    func count(after sort: KeySort) -> Int { sort == .generated ? recentCount : recentCount + olderCount }

    /// How long until the oldest keys of a sort are forgotten, if the shard reaches `age` now; zero if only an entry is
    /// missing.
    func timeUntilRoom(for sort: KeySort, at age: ShardAge) -> Span {
        guard hasAge, let first = (sort == .chosen ? older.first : nil) ?? surplus else { return window(of: sort) }
        return max(.zero, window(of: sort) + .milliseconds(-(age - ShardAge(milliseconds: first.newest)).milliseconds))
    }

    // MARK: Following the log

    /// A longer window does not bring back what is forgotten.
    mutating func choose(window: Span) {
        chosenWindow = window
        forget()
    }

    mutating func separate() {
        isSeparated = true
        forget()
    }

    mutating func count(at index: LogIndex, recordedAt: WallTime) {
        if !hasAge { newest = max(newest, recordedAt.milliseconds) }
        if let last = recent.last, last.count < memory.keysPerBucket {
            recent[recent.count - 1] = Bucket(through: index, count: last.count + 1, newest: newest)
        } else {
            recent.append(Bucket(through: index, count: 1, newest: newest))
        }
        recentCount += 1
        forget()
    }

    /// The shard has reached `age`.
    mutating func advance(to age: ShardAge) {
        if !hasAge {
            // Keys with a recorded time of some leader's clock count as recorded now, so they are kept longer, never
            // shorter.
            hasAge = true
            newest = age.milliseconds
            for position in recent.indices { recent[position].newest = newest }
        }
        newest = max(newest, age.milliseconds)
        forget()
    }

    private mutating func forget() {
        while let first = surplus, hasExpired(first, .generated) {
            recent.removeFirst()
            recentCount -= first.count
            horizons.generated = first.through
            age(first)
        }
        while let first = older.first, hasExpired(first, .chosen) {
            older.removeFirst()
            olderCount -= first.count
            horizons.chosen = first.through
        }
    }

    private mutating func age(_ bucket: Bucket) {
        olderCount += bucket.count
        let span = max(1, window(of: .chosen).milliseconds / Self.bucketsPerWindow)
        // A merged bucket has the age of its newest key, which must not keep what is due already.
        guard let last = older.last, last.newest / span == bucket.newest / span, !hasExpired(last, .chosen) else {
            return older.append(bucket)
        }
        older[older.count - 1] = Bucket(
            through: bucket.through, count: last.count + bucket.count, newest: bucket.newest)
    }

    /// The first of `recent`, if there are enough newer keys.
    private var surplus: Bucket? {
        guard recent.count > 1, let first = recent.first, recentCount - first.count >= memory.keysMin else {
            return nil
        }
        return first
    }

    private func hasExpired(_ bucket: Bucket, _ sort: KeySort) -> Bool {
        // Recorded times come from other nodes' clocks, so the subtraction may overflow.
        let (age, isOverflow) = newest.subtractingReportingOverflow(bucket.newest)
        return isOverflow || age >= window(of: sort).milliseconds
    }
}
