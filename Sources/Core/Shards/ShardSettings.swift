package import HoldfastPrimitives

/// Limits of a shard's state machine. A program may set them for each node on its own.
public struct ShardSettings: Hashable, Sendable {
    /// Unacknowledged replies of one session. Beyond it, its requests are refused as overload.
    package var sessionRepliesMax = 4_096
    /// Bytes of unacknowledged replies of one session. Beyond it, its requests are refused as overload.
    package var sessionReplyBytesMax = 8 << 20
    /// With this many idempotency keys of one sort, chosen or generated, a shard refuses commands with new ones. The
    /// node's memory may allow fewer.
    public var keysMax = 100_000_000
    /// With this many open messages to one kind, or effects for one handler, commands that add to them are refused.
    public var workMax = 16_384
    /// With this many open timers, commands that add to them are refused.
    public var timersMax = 1_000_000
    /// Results of key lookups kept in memory.
    package var cachedKeysMax = 4_096
    /// Up to this size, a checkpoint takes no longer to write than a large batch of commands, so it is not sliced.
    package var (smallCheckpointRows, smallCheckpointBytes) = (1_024, 1 << 20)
    /// Unchanged entities kept in memory, within the node's `entityMemoryBytes`. The default bounds the steps
    /// that move all of a shard's entities in memory, such as when its table grows.
    package var cleanEntitiesMax = 1 << 20
    /// The approximate bytes of their ids and JSON.
    package var cleanBytesMax = 1 << 30
    /// A shard keeps this many slots of evicted entities for reuse, or as many as it has entities in memory.
    package var spareSlotsMax = 1_024
    /// Commands cannot grow a state's JSON beyond this, as a node does nothing else while it loads one. Only a shard's
    /// owner checks it, so replicas with other values still have the same states. More than 512 MiB never fit.
    public var stateBytesMax = StateSize.max

    /// What a shard remembers of requests. Constants of the format, since replicas with other numbers would forget
    /// differently; only tests have others, for whole clusters.
    package struct Memory: Hashable, Sendable {
        /// Sessions. Beyond it, the least recently used one is forgotten.
        package var sessionsMax = 10_000
        /// Bytes of replies of all sessions. Beyond it, the least recently used session is forgotten.
        package var sessionBytesMax = 64 << 20
        /// Idempotency keys that are always remembered.
        package var keysMin = 100_000
        /// How long a generated key is remembered at least, by the shard's age. Until `Action.separateKeys`, it is also
        /// the default for chosen keys.
        package var keysFor = GeneratedKey.lifetime
        /// The default for chosen keys afterwards. It covers a monthly job, and a payment provider's retries.
        package var chosenKeysFor = Span.seconds(35 * 86_400)
        /// Keys are forgotten in buckets of this many.
        package var keysPerBucket = 4_096
    }

    package var memory = Memory()
    private var requestedKeyWindow: Span?

    /// Rules broken by a test; empty otherwise.
    package var broken: BrokenRules = []

    public init() {}
}

extension ShardSettings {
    /// How long the keys that callers choose are remembered at least, in all kinds: up to 3650 days, rounded up to
    /// seconds. The default is 35 days.
    ///
    /// A shard's leader lengthens the shard's time to this, and the shard keeps it when the setting is removed. For one
    /// kind, use `entities(_:shards:rememberKeysFor:)`. Only `holdfast kinds set` shortens the time.
    public var keysRememberedFor: Duration {
        get { Duration(requestedKeyWindow ?? Memory().chosenKeysFor) }
        set { requestedKeyWindow = newValue.span }
    }

    /// `keysRememberedFor` as the owners set it; nil for the default.
    package var keyWindow: Span? {
        guard let window = requestedKeyWindow else { return nil }
        let seconds = window.nanoseconds / 1_000_000_000 + (window.nanoseconds % 1_000_000_000 > 0 ? 1 : 0)
        return .seconds(min(max(seconds, Limits.keyWindowSeconds.lowerBound), Limits.keyWindowSeconds.upperBound))
    }
}
