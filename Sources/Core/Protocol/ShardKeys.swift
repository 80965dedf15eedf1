package import HoldfastEntities
package import HoldfastPrimitives

/// The idempotency keys that a shard remembers, from its owner. The JSON keys are part of the public interface.
package struct ShardKeys: Codable, Hashable, Sendable {
    /// How long it remembers each chosen key at least.
    package var rememberSeconds: Int64
    package var count: Int
    /// With this many of one sort, it refuses commands with new keys.
    package var max: Int

    package init(window: Span, count: Int, max: Int) {
        rememberSeconds = window.milliseconds / 1_000
        self.count = count
        self.max = max
    }
}

/// Asks a shard to remember idempotency keys for another time.
package struct KeyWindowChange: Hashable, Sendable {
    package var seconds: Int64
    /// Whether a longer window that was set before stays.
    package var keepsLonger: Bool

    /// - Throws: `.malformed` outside of `Limits.keyWindowSeconds`.
    package init(seconds: Int64, keepsLonger: Bool) throws(Failure) {
        guard Limits.keyWindowSeconds.contains(seconds) else {
            throw Failure(
                .malformed,
                "keys cannot be remembered for \(seconds) s: 1 second to 3650 days are possible. Nothing was changed")
        }
        self.seconds = seconds
        self.keepsLonger = keepsLonger
    }
}
