/// Versions of everything that Holdfast writes and sends: log entries, checkpoints, the directory's events, and
/// messages.
///
/// A cluster's *floor* is the version that every member can read. Until an operator raises it, newer programs write and
/// send what older ones read, so that a rolling upgrade can be reversed.
public enum FormatVersion {
    /// The floor of a directory that has recorded none.
    public static let first: UInt32 = 1
    package static let second: UInt32 = 2
    package static let third: UInt32 = 3
    package static let fourth: UInt32 = 4
    package static let seventh: UInt32 = 7
    package static let eighth: UInt32 = 8
    package static let ninth: UInt32 = 9
    /// The oldest version that this program writes and sends, which is the newest of the previous release. A cluster
    /// with a lower floor rises to it at its start.
    public static let oldest: UInt32 = 9
    public static let newest: UInt32 = 10

    /// The releases whose newest wire version this is, for messages.
    package static func releases(withVersion version: UInt16) -> String {
        let names = ["0.1", "0.2", "0.3", "0.4", "0.5", "0.6", "0.7 or 0.8", "0.9 or 0.10", "0.11", "0.12"]
        return names.indices.contains(Int(version) - 1) ? "release \(names[Int(version) - 1])" : "a later release"
    }
}

// The first version that has each feature. Compare floors and peers with these, so that the code says what it asks.
extension FormatVersion {
    /// Messages, timers and effects are rows of the journal, which allows many timers.
    package static var workRows: UInt32 { third }
    /// A message names the command that began its flow.
    package static var flows: UInt32 { third }
    /// An effect's key has a nonce.
    package static var effectNonces: UInt32 { third }
    /// Shards record the form of their kind.
    package static var forms: UInt32 { third }
    /// Members have zones.
    package static var zones: UInt32 { third }
    /// Replicas are placed in copysets.
    package static var copysets: UInt32 { third }
    /// The directory records recoveries.
    package static var recoveries: UInt32 { third }
    /// The directory records operators' acts.
    package static var operatorLog: UInt32 { third }
    /// Nodes exchange control messages, and report their groups by digest.
    package static var controlMessages: UInt32 { third }
    /// A node reports the problems of its own disk.
    package static var diskReports: UInt32 { third }
    /// A request has its trace parent.
    package static var traces: UInt32 { third }
    /// A list of a shard's work can be filtered.
    package static var workFilters: UInt32 { third }
    /// A list can select members of states.
    package static var selections: UInt32 { third }

    /// Journals and backups may have schema 8.
    package static var schema8: UInt32 { fourth }
    /// Erasures are rows of the journal.
    package static var erasureRows: UInt32 { fourth }
    /// An erasure has an idempotency key.
    package static var erasureKeys: UInt32 { fourth }
    /// An erasure need not list its entity's history, so any length fits.
    package static var longErasures: UInt32 { fourth }
    /// A node reports when it has overwritten erased data.
    package static var wipeReports: UInt32 { fourth }
    /// Keys are kept in the order of the log, for a time that each kind chooses.
    package static var keyWindows: UInt32 { fourth }
    /// A checkpoint may be written in slices.
    package static var slicedCheckpoints: UInt32 { fourth }
    /// Timers' names are compared as bytes.
    package static var bytewiseTimers: UInt32 { fourth }
    /// A timer can be set unless one is pending.
    package static var pendingTimers: UInt32 { fourth }
    /// A node keeps the states that its program cannot rebuild.
    package static var keptStates: UInt32 { fourth }
    /// A new replica gets the retained entries.
    package static var retainedTransfers: UInt32 { fourth }
    /// The cluster can have an archive.
    package static var archives: UInt32 { fourth }
    /// The directory recognizes a repeated request.
    package static var directoryRequestIDs: UInt32 { fourth }
    /// A lineage can be recovered a second time.
    package static var repeatedRecoveries: UInt32 { fourth }
    /// A shard can sort and aggregate.
    package static var aggregates: UInt32 { fourth }
    /// An answer says whether it is replayed.
    package static var replayMarks: UInt32 { fourth }
    /// A backup can pause trimming.
    package static var trimPauses: UInt32 { fourth }

    /// A shard can aggregate by groups.
    package static var groupedAggregates: UInt32 { 5 }
    /// A shard can list the ids that have no events.
    package static var idsWithoutEvents: UInt32 { 6 }
    /// A message can name the one that must be decided before it.
    package static var pipelinedMessages: UInt32 { 6 }
    /// An owner can keep a question until a flow has ended.
    package static var flowWaits: UInt32 { 6 }
    /// A command can say that nobody has checked its targets against the caller's token.
    package static var commandTargets: UInt32 { 6 }

    /// Kinds can be tagged, and logs can contain the runs of atomic requests.
    package static var atomicRequests: UInt32 { seventh }
    /// A response with an entity's state names the version of the code that made it.
    package static var stateVersions: UInt32 { seventh }

    /// A failure says whether its shard cannot commit.
    package static var cannotCommit: UInt32 { eighth }
    /// Consumers can be paused, and their bad events are recorded.
    package static var consumerControl: UInt32 { eighth }

    /// Checkpoints store the times of erasures.
    package static var erasureTimes: UInt32 { ninth }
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
