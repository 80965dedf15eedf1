package import HoldfastDirectory
package import HoldfastEntities
public import HoldfastPrimitives
public import HoldfastProtocol
public import HoldfastShards

/// What one turn of the engine asks of its shells. Drained and reset by the shell after every `flush`.
public struct EngineOutputs: Sendable {
    /// Hand this to the journal; report with `persisted`. Several may be under way: write and report them in order.
    public var batch: WriteBatch?
    /// One or a few frames for each peer, in order.
    public var frames: [PeerFrame] = []
    /// Frames of answers for clients, those of one client in order.
    public var clientFrames: [ClientFrame] = []
    /// Answers to requests made in this process.
    public var localResponses: [LocalResponse] = []
    /// Entities and request keys to be loaded; report with `loaded`.
    public var loads: [StateLoad] = []
    /// Entries to be read for a follower that is far behind; report with `entriesLoaded`.
    public var entryLoads: [EntryLoad] = []
    /// Checkpoints to be read for followers whose next entry is trimmed; report with `checkpointRead`.
    public var checkpointLoads: [CheckpointLoad] = []
    /// Their next bytes, to be read on another thread; report with `piecesLoaded`.
    package var pieceLoads: [(group: GroupID, load: PieceLoad)] = []
    /// Entries to be read for a follower that gets them with a checkpoint; report with `retainedLoaded`.
    package var retainedLoads: [EntryLoad] = []
    /// Bytes of leaders' checkpoints, to be decoded on another thread; report with `checkpointDecoded`.
    package var checkpointArrivals: [(group: GroupID, arrival: CheckpointArrival)] = []
    /// The state machines of replicas that were removed or replaced. Freeing a million entities would block the node's
    /// loop, so another thread drops them.
    package var discardedShards: [ShardMachine] = []
    /// What to read from the journal for callers; report with `readEnded`.
    public var reads: [JournalRead] = []
    /// Reads that nobody waits for any more.
    public var readsAbandoned: [UInt64] = []
    /// Effects for their handlers; report with `effectEnded`.
    public var effects: [EffectRun] = []
    /// Executions to run in forked copies of this process; report with `tried`.
    public var trials: [TrialRun] = []
    /// Watched entities that changed.
    package var changes: [WatchedEntity] = []
    /// Set when the members or their addresses have changed: all other nodes to stay connected to.
    public var peers: [PeerAddress]?
    /// The engine cannot go on: stop the process with this message.
    public var fault: Fault?
    /// Changes worth a log line.
    public var notices: [Notice] = []

    public init() {}

    public struct PeerFrame: Sendable {
        public var to: NodeID
        public var bytes: [UInt8]
        public var isBulk: Bool
    }

    public struct ClientFrame: Sendable {
        public var to: ClientID
        public var bytes: [UInt8]
    }

    public struct LocalResponse: Sendable {
        public var token: UInt64
        public var response: Response
    }

    public struct StateLoad: Sendable {
        public var group: GroupID
        public var requests: [LoadRequest]
        /// Whether a checkpoint waits for it, not a caller.
        public var isCheckpoint = false
    }

    /// An effect that is due, for the first time or again.
    public struct EffectRun: Sendable {
        public var group: GroupID
        public var work: UInt64
        /// The effect's stable name, and the effect as JSON.
        public var effect: String
        public var payload: [UInt8]
        /// The entity that asked for it.
        public var entity: String
        /// The same in every attempt, and unique to this effect.
        public var key: String
    }

    public struct EntryLoad: Sendable {
        public var group: GroupID
        public var peer: NodeID
        public var from: LogIndex
        public var through: LogIndex
        public var bytesMax: Int
    }

    public struct CheckpointLoad: Equatable, Sendable {
        public var group: GroupID
        public var peer: NodeID
    }

    public struct PeerAddress: Hashable, Sendable {
        public var node: NodeID
        /// `host:port`
        public var address: String

        public init(node: NodeID, address: String) {
            self.node = node
            self.address = address
        }
    }

    /// A change of state for the log: fixed message, data beside it.
    public struct Notice: Hashable, Sendable {
        public var message: String
        public var group: GroupID?
        /// `counter/7`, or `directory`.
        public var shard: String?
        public var term: Term?
        public var node: NodeID?
        /// The cause, if something is wrong.
        public var detail: String?
        /// Whether it is one of many routine messages.
        public var isMinor = false
    }
}

/// Why the node's process must stop.
public struct Fault: Hashable, Sendable, CustomStringConvertible {
    public enum Reason: Hashable, Sendable {
        /// The cluster has removed this node for good.
        case removed
        /// The directory refuses this node because its file is in doubt.
        case refused
        /// This node's data contradicts itself or the other nodes.
        case contradiction
    }

    public var reason: Reason
    /// What happened, and what to do.
    public var message: String

    public init(_ reason: Reason, _ message: String) {
        self.reason = reason
        self.message = message
    }

    public var description: String { message }
}

extension Failure.Code {
    /// Keeps the name of the directory's refusal.
    package init(_ refusal: DirectoryRefusal.Code) { self.init(refusal.rawValue) }

    /// Nil if it is not a refusal by the directory, or one that only a newer version knows.
    package var refusal: DirectoryRefusal.Code? { DirectoryRefusal.Code(rawValue: rawValue) }
}
