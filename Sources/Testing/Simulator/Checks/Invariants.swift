internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastRaft

/// What all nodes must agree on, collected during the run.
struct CommitWatch {
    private let kind: String
    /// Each group's committed entries, from the first on.
    private(set) var logs: [[Entry]] = []
    /// The process that led each term of a group.
    private var leaders: [GroupID: [Term: Leader]] = [:]
    /// Each entity's value after the newest committed entry.
    private(set) var values: [[UInt8]: Int64] = [:]
    /// The committed state of the directory.
    private(set) var directory = DirectoryState()

    struct Leader: Hashable {
        var host: Int
        var start: UInt64
    }

    init(kind: String) { self.kind = kind }

    func log(_ group: GroupID) -> [Entry] {
        let slot = Int(group.rawValue)
        return slot < logs.count ? logs[slot] : []
    }

    func count(_ group: GroupID) -> Int { log(group).count }

    /// The index of the last committed entry.
    func end(_ group: GroupID) -> LogIndex { LogIndex(UInt64(count(group))) }

    /// All committed records are readable, or `extend` has reported a violation.
    func records(_ group: GroupID) -> [(entry: Entry, record: EntryRecord)] {
        log(group).compactMap { entry in entry.decodedRecord.map { (entry, $0) } }
    }

    private mutating func slot(_ group: GroupID) -> Int {
        while logs.count <= group.rawValue { logs.append([]) }
        return Int(group.rawValue)
    }

    /// The group of an entity of the first kind.
    func group(of entity: [UInt8]) -> GroupID? { directory.kind(kind)?.group(of: entity) }

    func isRemoved(_ node: NodeID?) -> Bool { node.flatMap { directory.member($0) }?.status == .removed }

    /// Records a leader. Returns a violation, if any.
    mutating func lead(_ group: GroupID, _ term: Term, _ leader: Leader) -> String? {
        // A recovery resets the groups in `logs`, including those without a committed entry.
        _ = slot(group)
        guard let known = leaders[group, default: [:]].updateValue(leader, forKey: term), known != leader else {
            return nil
        }
        return "two leaders of group \(group) in term \(term): machines \(known.host) and \(leader.host)"
    }

    func isLeader(_ host: SimulatedHost, of group: GroupID, in term: Term) -> Bool {
        leaders[group]?[term] == Leader(host: host.number, start: host.starts)
    }

    /// The newest term in which the group had a leader.
    func newestTerm(of group: GroupID) -> Term { leaders[group]?.keys.max() ?? .zero }

    /// The checksum at a committed index; nil if nothing is known to be committed there.
    func checksum(_ group: GroupID, at index: LogIndex) -> UInt64? {
        index > .zero && index <= end(group) ? log(group)[Int(index.rawValue) - 1].checksum : nil
    }

    /// Records newly committed entries. Returns a violation, if any.
    mutating func extend(_ group: GroupID, with entries: ArraySlice<Entry>) -> String? {
        let slot = slot(group)
        for entry in entries {
            guard entry.index.rawValue == logs[slot].count + 1, entry.follows(logs[slot].last?.checksum ?? 0) else {
                return "entry \(entry.index) of term \(entry.term) does not continue the log of group \(group)"
            }
            logs[slot].append(entry)
            guard entry.type == .record else { continue }
            guard let record = entry.decodedRecord else {
                return "entry \(entry.index) of group \(group) cannot be read"
            }
            if group == .directory {
                guard let events = try? JSON.decode(DirectoryEvents.self, from: record.events) else {
                    return "directory entry \(entry.index) cannot be read"
                }
                directory.apply(all: events)
            } else if let value = Int64(record.reply.text) {
                values[record.entity] = value
            }
        }
        return nil
    }

    /// Forgets the entries after the first `count`, which a recovery has given up.
    mutating func rollBack(_ group: GroupID, to count: Int) {
        let slot = slot(group)
        var kept = logs
        kept[slot].removeSubrange(count...)
        if count == 0 { leaders[group] = nil }
        logs = kept.map { _ in [] }
        values = [:]
        directory = DirectoryState()
        for (slot, log) in kept.enumerated() { _ = extend(GroupID(UInt32(slot)), with: log[...]) }
    }
}

/// Invariants after every step. Only what has changed since the host's last turn is checked.
extension Simulation {
    func checkInvariants(of host: SimulatedHost, _ engine: Engine) {
        var seen = host.seen
        host.seen = []
        engine.forEachReplica { view in
            let group = Int(view.group.rawValue)
            while seen.count <= group { seen.append(SimulatedHost.Seen()) }
            check(view, &seen[group], host, engine)
            if isAtomic { checkRuns(view, host, engine) }
        }
        host.seen = seen
    }

    private func check(_ view: ReplicaView, _ seen: inout SimulatedHost.Seen, _ host: SimulatedHost, _ engine: Engine) {
        defer { seen.lastIndex = view.lastIndex }
        if seen.incarnation != view.incarnation {
            seen = SimulatedHost.Seen(incarnation: view.incarnation)
            checkPromise(view.group, host, engine)
        } else if seen.term == view.term, seen.role == view.role, seen.commit == view.commit,
            seen.configurationIndex == view.configurationIndex, seen.isQuiescent == view.isQuiescent
        {
            return
        }
        if view.term < seen.term { fail("the term of group \(view.group) on node \(engine.node) goes back") }
        // The index alone is not enough: a checkpoint may replace an entry that was truncated.
        let voters = engine.raft(of: view.group)?.configuration.voters ?? []
        if view.role == .leader, seen.role != .leader || seen.term != view.term {
            elected(view, host, voters, seen.voters)
        }
        if seen.role == .leader, view.role != .leader, view.lastIndex > seen.commit { tally.note(hazard: .handoff) }
        if view.isQuiescent, !seen.isQuiescent, view.role == .leader { tally.note(hazard: .manyGroups) }
        if view.role == .leader, view.configurationIndex > seen.configurationIndex, seen.configurationIndex > .zero {
            tally.note(hazard: .membership)
        }
        if view.commit < seen.commit {
            fail(
                "the commit index of group \(view.group) on node \(engine.node) goes back from \(seen.commit) to \(view.commit)"
            )
        }
        if view.commit > seen.commit {
            committed(view, host, voters, seen.voters, wasLeader: seen.role == .leader && seen.term == view.term)
        }
        seen.term = view.term
        seen.role = view.role
        seen.commit = view.commit
        seen.configurationIndex = view.configurationIndex
        seen.isQuiescent = view.isQuiescent
        seen.voters = voters
    }

    /// After its start, a node reads its directory again from an old commit index on. Meanwhile it must not give up
    /// replicas that a later entry requires.
    func checkDirectory(_ host: SimulatedHost, givingUp group: GroupID) {
        guard let end = host.directoryEnd, host.disk.entry(.directory, end.index)?.checksum == end.checksum,
            let applied = host.engine?.applied(of: .directory), applied < end.index
        else { return }
        fail(
            "node \(host.name) gives up its replica of group \(group) by a directory of entry \(applied), and had entry \(end.index) "
                + "when it started")
    }

    /// The journal's views show the entries up to the stored commit index: only committed ones, and all of a sole voter.
    func checkStoredCommits(after batch: WriteBatch, on host: SimulatedHost) {
        guard !host.isDamaged, let node = host.node else { return }
        for case .commit(let group, let index) in batch.operations where index > watch.end(group) {
            guard index.rawValue > recovery.committedBefore[group] ?? 0, let disk = host.disk.groups[group],
                disk.voters(at: index) != [node]
            else { continue }
            let checksum = disk.entry(index)?.checksum ?? disk.base.checksum
            guard !isMajority(of: disk.voters(at: index), where: { $0.contains(group, index, checksum) }) else {
                continue
            }
            fail("node \(host.name) stores entry \(index) of group \(group) as committed, which no majority has")
        }
        for case .append(let group, _) in batch.operations {
            // A recovery appends before its election, and a follower may be reading of a time when it voted alone.
            guard let disk = host.disk.groups[group], disk.commit < disk.last.index, disk.vote == node,
                watch.isLeader(host, of: group, in: disk.last.term), disk.term == disk.last.term,
                disk.voters(at: disk.last.index) == [node]
            else { continue }
            fail("node \(host.name), the only voter of group \(group), stores entry \(disk.last.index) as unconfirmed")
        }
    }

    /// A replica knows how far the logs of this node's earlier replicas of the group went.
    private func checkPromise(_ group: GroupID, _ host: SimulatedHost, _ engine: Engine) {
        guard !host.isDamaged, let farthest = host.givenUp[group], let raft = engine.raft(of: group) else { return }
        guard raft.promised.map({ $0 < farthest }) ?? true else { return }
        fail(
            "node \(engine.node) has acknowledged entries of group \(group) up to \(farthest.index) of term \(farthest.term), gave them up, and "
                + "would now vote for a log without them")
    }

    /// Whether a majority's disks satisfy the condition, or did so until a fault destroyed them.
    private func isMajority(of voters: [NodeID], where condition: (SimulatedDisk) -> Bool) -> Bool {
        let count = voters.count { voter in
            guard let host = hostOfNode[voter] else { return false }
            return condition(host.disk) || host.diskBeforeDamage.map(condition) == true
        }
        return count > voters.count / 2
    }

    private func elected(_ view: ReplicaView, _ host: SimulatedHost, _ voters: [NodeID], _ before: [NodeID]) {
        log("node \(host.name) leads group \(view.group) in term \(view.term)")
        // The last entry is the first of its own term.
        if view.lastIndex.rawValue > view.commit.rawValue + 1 { tally.note(hazard: .olderTerms) }
        let leader = CommitWatch.Leader(host: host.number, start: host.starts)
        if let problem = watch.lead(view.group, view.term, leader) { fail(problem) }
        // Votes must be on the voters' disks (Raft, figure 2). Members may have changed in the same turn.
        func hasVote(_ disk: SimulatedDisk) -> Bool { disk.hasVote(view.group, view.term, host.node) }
        guard !isMajority(of: voters, where: hasVote), !isMajority(of: before, where: hasVote) else { return }
        fail(
            "node \(host.name) leads group \(view.group) in term \(view.term) by votes that no majority of \(voters) has on its disks"
        )
    }

    /// A replica's commit index has advanced: it must agree with all others, and the new entries must be durable on a
    /// majority.
    private func committed(
        _ view: ReplicaView, _ host: SimulatedHost, _ voters: [NodeID], _ before: [NodeID], wasLeader: Bool
    ) {
        let (group, index) = (view.group, view.commit)
        if let checksum = watch.checksum(group, at: index) {
            if checksum != view.checksum {
                fail("node \(host.name) has committed another entry \(index) of group \(group) than others have")
            }
            return
        }
        // Members may have changed in the same turn: the majority is one of those before or after.
        func hasEntry(_ disk: SimulatedDisk) -> Bool { disk.contains(group, index, view.checksum) }
        // A start finds what the node has committed alone, and perhaps the promotion of a second voter after it.
        func wasCommittedAlone() -> Bool {
            guard let disk = host.disk.groups[group], disk.commit == index, hasEntry(host.disk) else { return false }
            return disk.voters(at: index) == [host.node].compactMap { $0 }
        }
        guard isMajority(of: voters, where: hasEntry) || isMajority(of: before, where: hasEntry) || wasCommittedAlone()
        else {
            return fail(
                "node \(host.name) commits entry \(index) of group \(group) in term \(view.term), which no majority of \(voters) has on its disks"
            )
        }
        let known = watch.end(group)
        defer { checkOwnTerm(view, wasLeader) }
        for candidate in hosts where !candidate.isDamaged {
            guard let disk = candidate.disk.groups[group], disk.before.index <= known,
                disk.entry(index)?.checksum == view.checksum
            else { continue }
            let news = disk.entries[(known - disk.before.index)..<(index - disk.before.index)]
            if let problem = watch.extend(group, with: news) { fail(problem) }
            return
        }
        fail("no disk has the committed entry \(index) of group \(group) undamaged")
    }

    /// A leader commits earlier terms' entries only through an entry of its own term (Raft §5.4.2).
    private func checkOwnTerm(_ view: ReplicaView, _ wasLeader: Bool) {
        guard wasLeader, view.role == .leader, violation == nil,
            let entry = watch.log(view.group).last, entry.index == view.commit, entry.term != view.term
        else { return }
        fail(
            "the leader of group \(view.group) in term \(view.term) commits entry \(entry.index) of term \(entry.term) by count"
        )
    }
}

extension SimulatedDisk.Group {
    fileprivate func voters(at index: LogIndex) -> [NodeID] {
        let change = entries.last { $0.type == .configuration && $0.index <= index }
        return (change.flatMap { try? Configuration(decoding: $0.payload) } ?? base.configuration).voters
    }
}
