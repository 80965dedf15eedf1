/// Versions of everything that Holdfast writes and sends: log entries, checkpoints, the directory's events, and
/// messages.
///
/// A cluster's *floor* is the version that every member can read. Until an operator raises it, newer programs write and
/// send what older ones read, so that a rolling upgrade can be reversed.
public enum FormatVersion {
    /// Release 0.1. Its data is read and migrated; its nodes and clients are refused.
    public static let first: UInt32 = 1
    /// Wire version 2 and entry format 2: shards have an age, entities can send messages and set timers and effects, a
    /// fingerprint is a hash of the payload's canonical JSON, and the shard assigns the epochs of sessions.
    public static let second: UInt32 = 2
    /// Wire version 3 and journal schema 7: work in rows, nonces of effects, flows, forms of kinds, zones, recoveries,
    /// operators' acts and traces.
    public static let third: UInt32 = 3
    /// Wire version 4 and journal schema 8: erasures in rows, ids compared as bytes, retained history for new replicas,
    /// and idempotency keys in the order of the log, for a time that each kind chooses.
    public static let fourth: UInt32 = 4
    /// The oldest version that this program writes and sends.
    public static let oldest: UInt32 = second
    public static let newest: UInt32 = fourth
}

/// Sizes that formats and documentation fix. Limits of queues and batches are declared with them.
public enum Limits {
    /// UTF-8 bytes of an entity id.
    public static let entityIDBytes = 1...512
    /// Bytes of one command, query or event, encoded.
    public static let payloadBytesMax = 1 << 20
    /// Bytes of an idempotency key (`Idempotency-Key`, `--request-id`).
    public static let requestKeyBytes = 1...255
    /// The times for which a kind may remember them.
    package static let keyWindowSeconds: ClosedRange<Int64> = 1...3_650 * 86_400
    public static let shardsPerKindMax = 4_096
    public static let groupsPerNodeMax = 10_000
    public static let nodesMax = 100
    /// Nodes that all recoveries of a cluster give up together; every handshake lists them.
    package static let lostNodesMax = 500
    /// UTF-8 bytes of a kind's, command's or node's name.
    public static let nameBytes = 1...64
}
