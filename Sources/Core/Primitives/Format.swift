/// Versions of everything that Holdfast writes and sends: log entries, checkpoints, the directory's events, and
/// messages.
///
/// A cluster's *floor* is the version that every member can read. Until an operator raises it, newer programs write and
/// send what older ones read, so that a rolling upgrade can be reversed.
public enum FormatVersion {
    /// The floor of a directory that has recorded none.
    public static let first: UInt32 = 1
    /// The oldest version that this program writes and sends, which is the newest of the previous release. A cluster
    /// with a lower floor rises to it at its start.
    public static let oldest: UInt32 = 9
    package static let newest: UInt32 = 10

    /// Shards keep generated idempotency keys apart from chosen ones, which needs journal schema 11.
    package static var separateKeys: UInt32 { 10 }
    /// Ledgers have events for windows, and a response says when its entity's window ends.
    package static var windows: UInt32 { 10 }
    /// A kind's form has its `meanings`.
    package static var meanings: UInt32 { 10 }
    /// A failure can carry `Failure.resumeAfter`.
    package static var resumeAfter: UInt32 { 10 }

    /// The releases whose newest wire version this is, for messages.
    package static func releases(withVersion version: UInt16) -> String {
        let names = ["0.1", "0.2", "0.3", "0.4", "0.5", "0.6", "0.7 or 0.8", "0.9 or 0.10", "0.11", "0.12"]
        return names.indices.contains(Int(version) - 1) ? "release \(names[Int(version) - 1])" : "a later release"
    }
}

/// Sizes that formats and documentation fix. Limits of queues and batches are declared with them.
public enum Limits {
    /// UTF-8 bytes of an entity id.
    public static let entityIDBytes = 1...512
    /// Bytes of one command, query or event, encoded.
    public static let payloadBytesMax = 1 << 20
    /// Commands or queries in one atomic request.
    public static let atomicCommandsMax = 100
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
