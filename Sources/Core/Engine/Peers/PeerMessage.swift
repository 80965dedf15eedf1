internal import HoldfastDirectory
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A message between engines that is rare or small. To add one, add a case here and handle it in `Peers.swift`.
///
/// It travels as JSON, so the names of cases and labels are permanent. A node ignores the ones that it cannot read.
enum ControlMessage: Codable {
    /// The sum of the digests of the sender's current reports, instead of repeating them.
    case reportDigest(sum: UInt64)
    /// The coordinator's answer to a sum that differs from its own.
    case reportsWanted
    /// The problems that the sender has found.
    case problems(found: [Problem])
    /// The sender's zone, if it has one.
    case zone(own: Zone?)
    /// A shard's owner asks whether the entity that an entry erased has left the receiver's files.
    case wipeWanted(group: GroupID, index: LogIndex)
    case wipe(report: WipeReport)
    /// The sender no longer leads the group. A follower at rest hears of that in no other way if it cannot reach the
    /// next leader.
    case termEnded(group: GroupID, term: Term)
}

/// A message from one node's engine to another's, in a binary layout. A frame has several.
enum PeerMessage {
    /// A message of one group.
    case raft(GroupID, Message)
    /// The sender's process is alive. Sent when there is nothing else to send, and while its disk is impaired.
    case pulse(isImpaired: Bool)
    /// A caller's request, forwarded to a node that may answer it.
    case forward(id: UInt64, hops: UInt8, Request)
    /// The answer to a forwarded request.
    case reply(id: UInt64, Response)
    /// The state of the groups that the sender leads; to the coordinator.
    case report([LeaderReport])
    /// A piece of a group's checkpoint, for a replica whose next entry is trimmed; in bulk.
    case checkpointPiece(GroupID, CheckpointPiece)
    /// How many bytes of that checkpoint have arrived without a gap.
    case checkpointProgress(GroupID, index: LogIndex, bytes: UInt64)
    /// Entries that the sender has kept before that checkpoint; in bulk.
    case retainedPage(GroupID, RetainedPage)
    /// The last of those entries that is durable on the sender.
    case retainedProgress(GroupID, index: LogIndex, through: LogIndex)
    /// The newest checkpoint of a group that is durable on the sender. Entries are trimmed only behind one that a
    /// majority has.
    case checkpointWritten(GroupID, index: LogIndex)
    /// What the sender's program runs.
    case kinds(ProgramReport)
    /// What the sender's wall clock says.
    case clock(WallTime)
    /// The coordinator's order to the leader of a group.
    case order(GroupOrder)
    /// About executions that crash processes.
    case crashNotice(CrashNotice)
    /// The JSON of a `ControlMessage`.
    case control([UInt8])

    /// Nil for other messages, and for one that only a newer program knows.
    var controlMessage: ControlMessage? {
        guard case .control(let json) = self else { return nil }
        return try? JSON.decode(ControlMessage.self, from: json)
    }
}

/// The kinds that a node's program runs. It travels as JSON, so the names of its members are permanent.
struct ProgramReport: Codable, Equatable {
    struct Kind: Codable, Equatable {
        var name: String
        /// The version of its code.
        var version: UInt32
    }

    /// Sorted by name.
    var kinds: [Kind]
    var forms: [FormReport] = []
}

/// One piece of an encoded `ShardCheckpoint`.
struct CheckpointPiece {
    /// The checkpoint's position in the log.
    var index: LogIndex
    var term: Term
    /// Of all its bytes; XXH64.
    var digest: UInt64
    var total: UInt64
    var offset: UInt64
    var bytes: [UInt8]
}

/// Some of the entries that are sent after a checkpoint's pieces.
struct RetainedPage {
    /// The checkpoint's, as in `CheckpointPiece`.
    var index: LogIndex
    var digest: UInt64
    /// The first entry of the first page.
    var first: LogIndex
    /// At least one.
    var retained: RetainedEntries
}
