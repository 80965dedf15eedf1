internal import HoldfastPrimitives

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
    private(set) var directory: DirectoryReplica?
    /// Groups that were retired here and have no replica: they are never recreated from their first configuration.
    var tombstones: [GroupID: Tombstone] = [:]
    /// The shards that keep entities in memory for trials or atomic requests; see `Engine.releasePins`.
    var withPins: Set<GroupID> = []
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

    /// Two visits by default, as a tick may be in progress.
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
        if group == .directory { directory = replica?.asDirectory }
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
    var notes: [ShardReplica] = []
}
