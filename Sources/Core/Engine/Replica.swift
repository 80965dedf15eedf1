internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// This node's member of one Raft group: a `ShardReplica` or the `DirectoryReplica`.
///
/// A replica is not a part itself. It holds the parts that exist once for each group, and what the engine notes about
/// the group between two steps. A function that needs a state machine takes one of the two subclasses.
///
/// Members are `final`, so that they are accessed in place. Those that each request uses many times are checked for
/// exclusive access only in debug builds, as in `Engine`.
class Replica {
    final let group: GroupID
    /// Empty for the directory.
    final let kind: String
    /// The shard's number within its kind; 0 for the directory.
    final let shardNumber: UInt32
    final let tally: KindCounters

    // MARK: Parts

    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var raft: RaftGroup
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var callers = WaitingCallers()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var checkpoints: Checkpoints
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var copies = OutgoingCopies()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var receiver = CheckpointReceiver()
    final var retention = Retention()
    /// What has kept the group from committing, and since when.
    final var blocked: (cause: Blockage, since: Instant)?

    // MARK: The engine's notes

    /// Outputs of the group that the engine has not performed yet.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    final var outputs = Outputs()
    /// Whether `raft` may have something to send, or `outputs` something to perform.
    final var isDirty = false
    /// How many more ticks visit it at least; 0 if it is at rest. Only `Groups` changes it.
    final var visits: UInt8 = 0
    /// Whether its state may have changed since the last report to the coordinator.
    final var isReportDue = false
    /// The term in which this node leads and serves; nil otherwise.
    final var servingTerm: Term?
    /// The newest leader that this node has known.
    final var lastLeader: NodeID?
    /// How often this node will still stand for election in a new group that it should lead.
    final var campaigns = 0
    /// The commit index that the journal has been given.
    final var journaledCommit: LogIndex
    /// Whether `CommitPace` lists the group.
    final var hasNewCommit = false
    /// The newest commit index that this node has sent ahead of a heartbeat, if it led.
    final var announcedCommit = LogIndex.zero

    fileprivate init(_ raft: RaftGroup, shardNumber: UInt32, tally: KindCounters, checkpoint: LogIndex) {
        group = raft.group
        kind = tally.counts.kind
        self.shardNumber = shardNumber
        self.tally = tally
        self.raft = raft
        journaledCommit = raft.commit
        checkpoints = Checkpoints(written: checkpoint)
    }
}

/// The replica of a shard of entities.
final class ShardReplica: Replica {
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var shard: ShardMachine
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var rebuilds = Rebuilds()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var migration = StateMigration()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var comparison = Comparison()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var activation = VersionActivation()
    var unappliedKeys = UnappliedKeys()
    var fence: BackupFence?

    /// The last record that this process has applied.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var lastRecord = LogIndex.zero
    /// Whether committed entries wait to be applied; see `ErasureIndexing`.
    var hasDeferredEntries = false
    /// On the leader: no receiver has refused a message of a flow that began after this entry.
    var refusalsThrough = LogIndex.zero
    /// The shard's time when this node became its leader, if that followed the loss of a peer.
    var failoverTime: WallTime?

    // MARK: Whether it lacks committed entries

    /// The commit index that the leader has sent with entries or a checkpoint; nil once it has had no leader.
    /// A heartbeat does not tell it, as it has only what this node has acknowledged.
    var leaderCommit: LogIndex?
    /// A term whose leader has said that it leads no more.
    var endedTerm: Term?
    /// Whether other replicas on this node prove that it lacks entries; see `MessageGaps`.
    var lacksMessages = false
    /// What the journal has been told; see `Engine.noteLag`.
    var isJournaledAsBehind: Bool?

    /// - Parameter checkpoint: the index of the checkpoint from which `shard` was restored.
    init(_ raft: RaftGroup, _ shard: ShardMachine, number: UInt32, tally: KindCounters, checkpoint: LogIndex) {
        assert(raft.group != .directory, "`asShard` goes by the group's number")
        self.shard = shard
        super.init(raft, shardNumber: number, tally: tally, checkpoint: checkpoint)
    }

    /// Whether this program does not run the shard's kind: it stores, votes and hands the shard over.
    var isAbsent: Bool { shard.runtime.isAbsent }
}

/// The replica of the cluster directory, which every node has.
final class DirectoryReplica: Replica {
    var directory: DirectoryMachine

    init(_ raft: RaftGroup, _ directory: DirectoryMachine, tally: KindCounters) {
        assert(raft.group == .directory, "`asDirectory` goes by the group's number")
        self.directory = directory
        super.init(raft, shardNumber: 0, tally: tally, checkpoint: directory.applied)
    }
}

extension Replica {
    var isShard: Bool { group != .directory }

    /// Nil for the directory. The group's number determines the subclass, so this needs no dynamic cast.
    @inline(__always)
    var asShard: ShardReplica? { isShard ? unsafeDowncast(self, to: ShardReplica.self) : nil }

    /// Nil for a shard.
    @inline(__always)
    var asDirectory: DirectoryReplica? { isShard ? nil : unsafeDowncast(self, to: DirectoryReplica.self) }

    /// `counter/7`, or `directory`.
    var name: String { isShard ? "\(kind)/\(shardNumber)" : "directory" }

    var applied: LogIndex { asShard?.shard.applied ?? asDirectory?.directory.applied ?? .zero }

    /// Whether it has changed since its last checkpoint began.
    var hasUnsavedChanges: Bool { (asShard?.shard.dirtyEntries ?? asDirectory?.directory.dirtyEntries ?? 0) > 0 }

    /// Whether callers wait for a commit, a read round or a leader.
    var hasCallers: Bool {
        !(callers.entries.isEmpty && callers.rounds.isEmpty && callers.confirmed.isEmpty && callers.queue.isEmpty)
    }

    var isInstalling: Bool { receiver.installing != nil }

    /// Whether one of its parts has work in progress that needs every tick.
    var hasBusyParts: Bool {
        if checkpoints.stage != .idle || copies.isSending || receiver.bufferedBytes > 0 || blocked != nil {
            return true
        }
        guard let replica = asShard else { return false }
        return replica.fence != nil || replica.migration.isUnderWay || !replica.rebuilds.isEmpty
            || replica.shard.hasRebuilds || replica.shard.hasScrubs
    }

    /// Whether it is in `Groups.active`.
    var isActive: Bool { visits > 0 }

    /// Reads a computed property of `raft` in place. A plain access copies the group and retains each of its arrays.
    func readRaft<Value>(_ read: (inout RaftGroup) -> Value) -> Value { Self.call(read, with: &raft) }

    @inline(never)
    private static func call<Value>(_ read: (inout RaftGroup) -> Value, with raft: inout RaftGroup) -> Value {
        read(&raft)
    }
}

extension Sequence<Replica> {
    /// The replicas without the directory's. It allocates nothing.
    var shards: ShardReplicas<Iterator> { ShardReplicas(replicas: makeIterator()) }
}

struct ShardReplicas<Base: IteratorProtocol<Replica>>: Sequence, IteratorProtocol {
    fileprivate var replicas: Base

    mutating func next() -> ShardReplica? {
        while let replica = replicas.next() {
            if let shard = replica.asShard { return shard }
        }
        return nil
    }
}
