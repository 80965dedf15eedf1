public import HoldfastPrimitives
public import HoldfastRaft
public import HoldfastShards

/// What one turn of the engine writes: operations in order, in one transaction with one flush.
///
/// All of it becomes durable or none. Operations of one group take effect in the order in which they were added.
public struct WriteBatch: Sendable {
    /// The large cases are indirect, as every append would otherwise take their size.
    public enum Operation: Sendable {
        indirect case adoptCluster(UniqueID, NodeID, name: String)
        indirect case meet(PeerIncarnation)
        indirect case createGroup(GroupDescriptor)
        case retireGroup(GroupID)
        case hardState(GroupID, Term, NodeID?)
        case truncate(GroupID, from: LogIndex)
        case append(GroupID, [Entry])
        case commit(GroupID, LogIndex)
        indirect case checkpoint(GroupID, SnapshotPoint, ShardCheckpoint)
        indirect case stage(GroupID, ShardCheckpoint?)
        indirect case stageEntries(GroupID, RetainedEntries)
        indirect case installSnapshot(GroupID, SnapshotPoint, ShardCheckpoint)
        case trim(GroupID, before: LogIndex)
    }

    public private(set) var operations: [Operation] = []
    /// Payload bytes of the appended entries, for limits.
    public private(set) var payloadBytes = 0
    /// The replicas that have begun or ceased to lack committed entries, as of the batch's end. For `journal_status`.
    package var isBehind: [GroupID: Bool] = [:]

    public init() {}

    init(reserving count: Int) { operations.reserveCapacity(count) }

    public var isEmpty: Bool { operations.isEmpty && isBehind.isEmpty }

    /// Whether it contains more than commit indexes: those alone wait for the next flush.
    public var needsFlush: Bool {
        !isBehind.isEmpty || operations.contains { if case .commit = $0 { false } else { true } }
    }

    /// Binds the file to this node and cluster. Once only: a file never changes its cluster.
    public mutating func adoptCluster(_ cluster: UniqueID, node: NodeID, name: String) {
        operations.append(.adoptCluster(cluster, node, name: name))
    }

    /// Stores which process another node is, so that an older copy of its folder is still recognized after a restart.
    public mutating func meet(_ peer: PeerIncarnation) { operations.append(.meet(peer)) }

    /// Gives the node a replica of a group, with an empty log. A group that was retired here keeps its term and vote.
    /// Traps if the group exists.
    public mutating func createGroup(_ group: GroupDescriptor) { operations.append(.createGroup(group)) }

    /// Removes the replica. Its term and vote stay, so that a returning replica cannot vote twice; its rows become
    /// invisible and are deleted gradually.
    public mutating func retireGroup(_ group: GroupID) { operations.append(.retireGroup(group)) }

    public mutating func hardState(_ group: GroupID, term: Term, vote: NodeID?) {
        operations.append(.hardState(group, term, vote))
    }

    /// Deletes the log from `from` on: a divergent tail. Traps at or below the group's commit index.
    public mutating func truncate(_ group: GroupID, from: LogIndex) { operations.append(.truncate(group, from: from)) }

    /// Appends entries that follow the group's last one, by index and by checksum.
    public mutating func append(_ group: GroupID, _ entries: [Entry]) {
        for index in entries.indices { payloadBytes += entries[index].payload.count }
        operations.append(.append(group, entries))
    }

    /// Stores how far the group is committed: at once if the batch contains more than commit indexes, otherwise with the next
    /// one, or when the journal is idle. Recovery uses it as a lower bound, and the views show entries up to it.
    public mutating func commit(_ group: GroupID, _ index: LogIndex) { operations.append(.commit(group, index)) }

    /// Writes what changed since the last checkpoint. The log stays.
    public mutating func checkpoint(_ group: GroupID, at point: SnapshotPoint, _ state: ShardCheckpoint) {
        operations.append(.checkpoint(group, point, state))
    }

    /// Writes a part of a checkpoint, invisible until `installSnapshot`. Nil discards the parts; so does a restart.
    public mutating func stage(_ group: GroupID, _ part: ShardCheckpoint?) { operations.append(.stage(group, part)) }

    /// Writes entries that a checkpoint includes, as a part of it. They must follow those staged before, and end at the
    /// checkpoint when it is installed.
    package mutating func stage(_ group: GroupID, entries retained: RetainedEntries) {
        for entry in retained.entries { payloadBytes += entry.payload.count }
        operations.append(.stageEntries(group, retained))
    }

    /// Replaces the group's log and state by a peer's checkpoint: the staged parts and entries, and `state`. The log
    /// continues after `point`.
    public mutating func installSnapshot(_ group: GroupID, at point: SnapshotPoint, _ state: ShardCheckpoint) {
        operations.append(.installSnapshot(group, point, state))
    }

    /// Drops the entries before `before`, which must not be beyond the newest checkpoint. They are deleted gradually.
    public mutating func trim(_ group: GroupID, before: LogIndex) { operations.append(.trim(group, before: before)) }

    /// Empties the batch and keeps its storage.
    public mutating func removeAll() {
        operations.removeAll(keepingCapacity: true)
        payloadBytes = 0
        isBehind = [:]
    }
}

/// Consecutive entries of a trimmed log at or before its checkpoint. No state needs them, but feeds and histories do.
public struct RetainedEntries: Hashable, Sendable {
    /// The term and the chained checksum of the entry before the first.
    package var previousTerm: Term
    package var previousChecksum: UInt64
    package var entries: [Entry]

    package init(previousTerm: Term, previousChecksum: UInt64, entries: [Entry]) {
        self.previousTerm = previousTerm
        self.previousChecksum = previousChecksum
        self.entries = entries
    }

    /// Whether terms and checksums continue from the entry before the first.
    var isChained: Bool {
        var term = previousTerm
        var checksum = previousChecksum
        for entry in entries {
            guard entry.term >= term, entry.follows(checksum) else { return false }
            term = entry.term
            checksum = entry.checksum
        }
        return true
    }
}

/// A replica's group, and the group's first members.
public struct GroupDescriptor: Hashable, Sendable {
    public var group: GroupID
    /// The entity kind; empty for the directory's group.
    public var kind: String
    /// The shard's number in its kind.
    public var number: Int
    /// The group's first members: in force before its first entry.
    public var configuration: Configuration

    public init(group: GroupID, kind: String, number: Int, configuration: Configuration) {
        self.group = group
        self.kind = kind
        self.number = number
        self.configuration = configuration
    }

    /// `counter/7`, or `directory`.
    public var shardName: String { kind.isEmpty ? "directory" : "\(kind)/\(number)" }
}

/// The identity of a journal file.
public struct FileIdentity: Hashable, Sendable {
    /// Drawn when the file was created. A copy has the same one, and is recognized by its starts.
    public var file: UniqueID
    /// Nil until the node has joined a cluster; constant from then on.
    public var cluster: UniqueID?
    public var node: NodeID?
    public var name: String?
    /// How often the file has been opened for writing, now included, and by which processes. Durable before `open`
    /// returns.
    public var starts: StartHistory

    public init(file: UniqueID, cluster: UniqueID?, node: NodeID?, name: String?, starts: StartHistory) {
        self.file = file
        self.cluster = cluster
        self.node = node
        self.name = name
        self.starts = starts
    }
}

/// What the file contained when it was opened.
public struct Recovery: Sendable {
    public var identity: FileIdentity
    /// What other nodes last reported about themselves, sorted.
    public var peers: [PeerIncarnation]
    /// Sorted by group.
    public var groups: [RecoveredGroup]
    /// Groups that were retired here, sorted; only their terms and votes are left.
    public var tombstones: [Tombstone]
    /// When the file was created.
    package var createdAt: WallTime

    package init(
        identity: FileIdentity, peers: [PeerIncarnation] = [], groups: [RecoveredGroup] = [],
        tombstones: [Tombstone] = [], createdAt: WallTime = .zero
    ) {
        self.createdAt = createdAt
        self.identity = identity
        self.peers = peers
        self.groups = groups
        self.tombstones = tombstones
    }
}

/// What another node's newest known process reported in its handshake.
public struct PeerIncarnation: Hashable, Sendable {
    public var node: NodeID
    /// Where it listens, as `host:port`.
    public var address: String
    /// The number of its journal's start.
    public var start: UInt64
    public var process: UniqueID

    public init(node: NodeID, address: String, start: UInt64, process: UniqueID) {
        self.node = node
        self.address = address
        self.start = start
        self.process = process
    }
}

/// One group as the journal found it at start.
public struct RecoveredGroup: Sendable {
    public var descriptor: GroupDescriptor
    /// Its checksum chain is verified.
    public var log: RestoredLog
    public var shard: RestoredShard
    /// For the directory's group: its state as JSON as of the newest checkpoint; nil if there is none.
    public var directoryState: [UInt8]?

    public init(
        descriptor: GroupDescriptor, log: RestoredLog, shard: RestoredShard, directoryState: [UInt8]? = nil
    ) {
        self.descriptor = descriptor
        self.log = log
        self.shard = shard
        self.directoryState = directoryState
    }
}

/// What is kept of a replica that was given up, in case it comes back: enough not to vote twice in a term, nor for a
/// log without what it acknowledged.
public struct Tombstone: Hashable, Sendable {
    public var group: GroupID
    public var term: Term
    public var vote: NodeID?
    /// Where its log ended, or an earlier one's here that was longer; see `RestoredLog.promised`.
    public var promised: LogPosition?

    public init(group: GroupID, term: Term, vote: NodeID?, promised: LogPosition?) {
        self.group = group
        self.term = term
        self.vote = vote
        self.promised = promised
    }
}
