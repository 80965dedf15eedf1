internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// One group's member on this node: its Raft state, its state machine, and the callers who wait for it.
final class Replica {
    let group: GroupID
    /// The shard's number within its kind; 0 for the directory.
    let shardNumber: UInt32
    let kind: String
    // Checked for exclusive access in debug builds only, as each request uses these many times.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var raft: RaftGroup
    /// Outputs of the group that the engine has not performed yet.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var outputs = Outputs()
    /// Exactly one of the two is set: a shard of entities, or the directory.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var shard: ShardMachine?
    var directory: DirectoryMachine?

    /// Whether `raft` may have something to send, or `outputs` something to perform.
    var isDirty = false
    /// How many more ticks visit it at least; 0 if it is at rest.
    fileprivate var visits: UInt8 = 0
    /// Whether its state may have changed since the last report to the coordinator.
    var isReportDue = false
    let tally: KindCounters
    /// The term in which this node leads and serves; nil otherwise.
    var servingTerm: Term?
    /// The newest leader that this node has known.
    var lastLeader: NodeID?
    /// How often this node will still stand for election in a new group that it should lead.
    var campaigns = 0
    /// The last record that this process has applied.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var lastRecord = LogIndex.zero
    /// The commit index that the journal has been given.
    var journaledCommit: LogIndex
    /// Whether committed entries wait to be applied; see `ErasureIndexing`.
    var hasDeferredEntries = false
    /// Whether `CommitPace` lists the group.
    var hasNewCommit = false
    /// The newest one that this node has sent ahead of a heartbeat, if it led.
    var announcedCommit = LogIndex.zero
    /// The commit index that the leader has sent with entries or a checkpoint; nil once it has had no leader.
    /// A heartbeat does not tell it, as it has only what this node has acknowledged.
    var leaderCommit: LogIndex?
    /// A term whose leader has said that it leads no more.
    var endedTerm: Term?
    /// Whether other replicas on this node prove that it lacks entries; see `MessageGaps`.
    var lacksMessages = false
    /// On the owner: no receiver has refused a message of a flow that began after this entry.
    var refusalsThrough = LogIndex.zero
    /// What the journal has been told; see `Engine.noteLag`.
    var isJournaledAsBehind: Bool?
    // Unchecked: as in `Engine`.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var callers = WaitingCallers()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var checkpoints: Checkpoints
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var sender = CheckpointSender()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var receiver = CheckpointReceiver()
    var retention = Retention()
    var keptLog = KeptLog()
    var catchUps = CatchUpWatch()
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
    var fence: BackupFence?
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var majority = MajorityWatch()
    /// The shard's time when this node became its leader, if that followed the loss of a peer.
    var failoverTime: WallTime?

    init(group: GroupID, tally: KindCounters, shardNumber: UInt32, raft: RaftGroup, writtenCheckpoint: LogIndex) {
        self.group = group
        self.tally = tally
        kind = tally.counts.kind
        self.shardNumber = shardNumber
        self.raft = raft
        journaledCommit = raft.commit
        checkpoints = Checkpoints(written: writtenCheckpoint)
    }

    /// Whether this program does not run the shard's kind: it stores, votes and hands the shard over.
    var isAbsent: Bool { shard?.runtime.isAbsent ?? false }

    var isShard: Bool { group != .directory }

    /// Whether it has changed since its last checkpoint began.
    var hasUnsavedChanges: Bool { (shard?.dirtyEntries ?? directory?.dirtyEntries ?? 0) > 0 }

    /// `counter/7`, or `directory`.
    var name: String { group == .directory ? "directory" : "\(kind)/\(shardNumber)" }

    var applied: LogIndex { shard?.applied ?? directory?.applied ?? .zero }

    /// Whether callers wait for a commit, a read round or an owner.
    var hasCallers: Bool {
        !(callers.entries.isEmpty && callers.rounds.isEmpty && callers.confirmed.isEmpty && callers.queue.isEmpty)
    }

    var isInstalling: Bool { receiver.installing != nil }

    /// Whether work on its states needs every tick.
    var isBusyWithStates: Bool {
        checkpoints.stage != .idle || migration.isUnderWay || sender.isSending || receiver.bufferedBytes > 0
            || shard?.hasRebuilds ?? false || shard?.hasScrubs ?? false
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

/// The groups that have a replica on this node, and which of them a tick visits.
///
/// A tick visits the active replicas. It also sweeps over a few of the others, so a missed `keepActive` only delays.
struct Groups {
    /// Sorted by group, so that every walk over them is in one order.
    private(set) var all: [Replica] = []
    /// Those that were used since the last tick, or wait for something.
    private(set) var active: [Replica] = []
    private var ticks = 0
    /// Something has changed that concerns every replica: the next tick sweeps over all.
    var isFullSweepDue = false
    /// For the simulator: few replicas are swept as rarely as many.
    var sweepsSlowly = false
    /// A tick sweeps over about this many replicas, or more if a whole sweep would take more than this many ticks.
    private static let (sweptPerTick, sweepTicksMax) = (16, 64)
    /// Cached, as every request needs it.
    private(set) var directory: Replica?
    /// Groups that were retired here and have no replica: they are never recreated from their first configuration.
    var tombstones: [GroupID: Tombstone] = [:]
    /// Low group numbers are looked up by index, without hashing, as each request and message needs one.
    private var first: [Replica?] = []
    private var others: [GroupID: Replica] = [:]
    private static let firstMax: UInt32 = 65_536

    subscript(group: GroupID) -> Replica? {
        guard group.rawValue < Self.firstMax else { return others[group] }
        return group.rawValue < first.count ? first[Int(group.rawValue)] : nil
    }

    mutating func insert(_ replica: Replica) {
        all.insert(replica, at: all.firstIndex { $0.group > replica.group } ?? all.endIndex)
        index(replica, replica.group)
    }

    mutating func remove(_ replica: Replica) {
        all.removeAll { $0 === replica }
        active.removeAll { $0 === replica }
        // So that `keepActive` does not add it again.
        replica.visits = 1
        index(nil, replica.group)
    }

    /// Two visits by default, as a tick may be under way.
    mutating func keepActive(_ replica: Replica, visits: UInt8 = 2) {
        if replica.visits == 0 { active.append(replica) }
        replica.visits = max(replica.visits, visits)
    }

    /// Begins a tick. Returns the replicas whose turn it is, which are active for this tick.
    mutating func sweep() -> ArraySlice<Replica> {
        let parts = sweepsSlowly ? Self.sweepTicksMax : min(Self.sweepTicksMax, all.count / Self.sweptPerTick + 1)
        let part = ticks % parts
        let swept = isFullSweepDue ? all[...] : all[all.count * part / parts..<all.count * (part + 1) / parts]
        ticks = ticks + 1
        isFullSweepDue = false
        for replica in swept { keepActive(replica, visits: 1) }
        if swept.count == all.count { active = all }
        return swept
    }

    /// Ends a tick. `isWaiting` must not use the groups.
    mutating func endVisits(unless isWaiting: (Replica) -> Bool) {
        active.removeAll { replica in
            if replica.visits > 1 || !isWaiting(replica) { replica.visits -= 1 }
            return replica.visits == 0
        }
    }

    private mutating func index(_ replica: Replica?, _ group: GroupID) {
        if group == .directory { directory = replica }
        guard group.rawValue < Self.firstMax else { return others[group] = replica }
        let slot = Int(group.rawValue)
        if slot >= first.count { first += repeatElement(nil, count: slot + 1 - first.count) }
        first[slot] = replica
    }
}

/// Replicas with something to do at the end of the turn.
struct DueWork {
    /// They have something to send or to do.
    var steps: [Replica] = []
    /// Their `loadsWanted` are passed to the journal.
    var loads: [Replica] = []
    /// They have something to record that concerns no entity.
    var notes: [Replica] = []
}
