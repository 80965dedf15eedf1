internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastRaft

/// A message from one node's engine to another's. A frame holds several.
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
    case report([GroupStanding])
    /// A piece of a group's checkpoint, for a replica whose next entry is trimmed; in bulk.
    case checkpointPiece(GroupID, CheckpointPiece)
    /// How many bytes of that checkpoint have arrived without a gap.
    case checkpointProgress(GroupID, index: LogIndex, bytes: UInt64)
    /// The newest checkpoint of a group that is durable on the sender. Entries are trimmed only behind one that a
    /// majority has.
    case checkpointHeld(GroupID, index: LogIndex)
    /// The kinds that the sender's program runs, and `kind:version` of those above version 1.
    case kinds([String])
    /// What the sender's wall clock says.
    case clock(WallTime)
    /// The coordinator's order to the leader of a group.
    case order(GroupOrder)
    /// About executions that crash processes.
    case word(PeerWord)
}

/// One piece of an encoded `ShardCheckpoint`.
struct CheckpointPiece {
    /// The checkpoint's place in the log.
    var index: LogIndex
    var term: Term
    /// Of all its bytes; XXH64.
    var digest: UInt64
    var total: UInt64
    var offset: UInt64
    var bytes: [UInt8]
}
