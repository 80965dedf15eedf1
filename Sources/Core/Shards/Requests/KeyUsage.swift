package import HoldfastEntities
package import HoldfastPrimitives

/// How near the keys of one sort are to their limit, in one shard or in all replicas of a node.
package struct KeyUsage: Sendable {
    /// For a node, the kind that has most of the keys.
    package var kind: String
    package var sort: KeySort
    package var window: Span
    package var count: Int
    package var limit: Int
    /// How much `count` has recently grown in a second.
    package var growth: Double
    /// How long until the oldest keys are forgotten.
    package var timeUntilRoom: Span
    package var isOfNode = false

    /// What a key counts for against the node's limit. Its index takes 10 bytes, and the rest is for starts and copies.
    private static let bytesPerKey = 16

    /// Each sort may use a quarter of a node's memory.
    package static func limit(forMemory bytes: Int) -> Int { bytes / 4 / bytesPerKey }

    package var isHigh: Bool { count > (limit - 1) / 2 }
    package var isFull: Bool { count >= limit }

    /// Names the kind and the time that is left.
    package var summary: String {
        let amount = "\(count) of at most \(limit) \(sort.rawValue) idempotency keys"
        let subject =
            isOfNode
            ? "the node's memory holds \(amount), most of them of “\(kind)”" : "a shard of “\(kind)” has \(amount)"
        let outlook =
            isFull
            ? "The oldest expire in \(Self.words(Double(timeUntilRoom.milliseconds) / 1_000))"
            : growth > 0
                ? "At the present rate, the limit is reached in \(Self.words(Double(limit - count) / growth))"
                : "Their number is not growing"
        return "\(subject), which keeps each for \(Self.words(Double(window.milliseconds) / 1_000)). \(outlook)"
    }

    package var remedies: String {
        let room = isOfNode ? "Give the nodes more memory, or add nodes" : "Raise `--keys-max`"
        guard sort == .chosen else { return room + "." }
        return room + ". Or keep keys for a shorter time with `holdfast kinds set \(kind) --remember-keys TIME`, after "
            + "which an older retry is applied twice. Pass no key where no retry can outlive the call."
    }

    /// For a command that would add a key.
    package var failure: Failure {
        Failure(
            .keysFull, "there is no room for a new key, so nothing was done: \(summary). \(remedies)",
            retryAfterMilliseconds: min(max(50, timeUntilRoom.milliseconds), GeneratedKey.lifetime.milliseconds))
    }

    private static func words(_ seconds: Double) -> String {
        let units: [(name: String, seconds: Double)] = [("days", 86_400), ("hours", 3_600), ("minutes", 60)]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? ("seconds", 1)
        return "\(Int(min(seconds / unit.seconds, 1e9))) \(unit.name)"
    }
}

extension KeyUsage {
    /// The sum over a node's replicas; nil if it has none.
    package init?(ofNode shards: [KeyUsage], limit: Int) {
        var counts: [String: Int] = [:]
        for shard in shards { counts[shard.kind, default: 0] += shard.count }
        guard let largest = shards.max(by: { (counts[$0.kind]!, $0.count) < (counts[$1.kind]!, $1.count) }) else {
            return nil
        }
        self = largest
        self.limit = limit
        isOfNode = true
        count = counts.values.reduce(0, +)
        growth = shards.reduce(0) { $0 + $1.growth }
    }
}

/// Measures how fast a number of keys grows, over the last one or two lifetimes of a generated key.
struct KeyGrowth: Sendable {
    private var earlier: (age: Int64, count: Int)?
    private var later: (age: Int64, count: Int)?

    /// - Parameter age: the shard's, in milliseconds.
    @inline(__always)
    func isDue(at age: Int64) -> Bool {
        guard let later else { return true }
        return age - later.age >= GeneratedKey.lifetime.milliseconds
    }

    mutating func note(_ count: Int, at age: Int64) {
        earlier = later
        later = (age, count)
    }

    func perSecond(to count: Int, at age: Int64) -> Double {
        guard let start = earlier ?? later, age > start.age else { return 0 }
        return Double(count - start.count) * 1_000 / Double(age - start.age)
    }
}
