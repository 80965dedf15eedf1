public import HoldfastPrimitives

/// Limits of a shard's state machine. A program may set them for each node on its own.
public struct ShardSettings: Hashable, Sendable {
    /// Unacknowledged replies of one session. Beyond it, its requests are refused as overload.
    public var sessionRepliesMax = 4_096
    /// Bytes of unacknowledged replies of one session. Beyond it, its requests are refused as overload.
    public var sessionReplyBytesMax = 8 << 20
    /// With this many keys remembered, commands with new keys are refused as overload.
    public var keysMax = 1_000_000
    /// With this many open messages to one kind, or effects for one handler, commands that add to them are refused.
    public var workMax = 16_384
    /// With this many open timers, commands that add to them are refused.
    public var timersMax = 1_000_000
    /// Results of key lookups kept in memory.
    public var cachedKeysMax = 4_096
    /// Unchanged entities kept in memory, within the node's `entityMemoryBytes`. The default bounds the time of a
    /// shard's first erasure, which hashes each id.
    public var cleanEntitiesMax = 1 << 20
    /// The approximate bytes of their ids and JSON.
    public var cleanBytesMax = 1 << 30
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
        /// How long each key is remembered at least, by the shard's age.
        package var keysFor = Span.seconds(600)
        /// Keys are forgotten in buckets of this many.
        package var keysPerBucket = 4_096
    }

    package var memory = Memory()
    /// What a program has set through the deprecated properties.
    private var requested = Memory()

    /// Rules broken by a test; empty otherwise.
    package var broken: BrokenRules = []

    public init() {}
}

extension ShardSettings {
    /// Set if the program relies on keys that a shard forgets. The node starts all the same, as it did in release 0.3.
    package var keyWindowProblem: String? {
        let fixed = Memory()
        guard requested.keysFor > fixed.keysFor || requested.keysMin > fixed.keysMin else { return nil }
        return "the program raises keysRememberedFor or keysRememberedMin, but every shard remembers its newest "
            + "\(fixed.keysMin) idempotency keys and those of \(fixed.keysFor.milliseconds / 1_000) seconds: a later "
            + "retry would be applied twice. Remove the setting, and let the entity refuse late repetitions itself"
    }

    /// The deprecated properties that the program has set in vain.
    package var ignored: [String] {
        let fixed = Memory()
        return [
            ("sessionsMax", requested.sessionsMax != fixed.sessionsMax),
            ("sessionBytesMax", requested.sessionBytesMax != fixed.sessionBytesMax),
            ("keysRememberedMin", requested.keysMin != fixed.keysMin),
            ("keysRememberedFor", requested.keysFor != fixed.keysFor),
            ("keysPerBucket", requested.keysPerBucket != fixed.keysPerBucket),
        ].filter { $0.1 }.map { $0.0 }
    }

    @available(*, deprecated, message: "The same in every cluster. A node warns if it is set.")
    public var sessionsMax: Int {
        get { Memory().sessionsMax }
        set { requested.sessionsMax = newValue }
    }

    @available(*, deprecated, message: "The same in every cluster. A node warns if it is set.")
    public var sessionBytesMax: Int {
        get { Memory().sessionBytesMax }
        set { requested.sessionBytesMax = newValue }
    }

    @available(*, deprecated, message: "The same in every cluster. A node warns if it is set.")
    public var keysRememberedMin: Int {
        get { Memory().keysMin }
        set { requested.keysMin = newValue }
    }

    @available(*, deprecated, message: "The same in every cluster. A node warns if it is set.")
    public var keysRememberedFor: Span {
        get { Memory().keysFor }
        set { requested.keysFor = newValue }
    }

    @available(*, deprecated, message: "The same in every cluster. A node warns if it is set.")
    public var keysPerBucket: Int {
        get { Memory().keysPerBucket }
        set { requested.keysPerBucket = newValue }
    }
}
