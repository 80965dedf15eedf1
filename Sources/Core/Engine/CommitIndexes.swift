package import HoldfastPrimitives
internal import HoldfastRaft

/// Limits what a busy node spends on storing commit indexes: the more it has stored at once, the longer the next ones wait.
struct CommitPace {
    /// Whether a commit index has advanced since the disk was last quiet.
    var hasNews = false
    /// For the simulator: wait as long as after this many, at least.
    var countMin: Int64 = 0
    /// The groups whose commit indexes have advanced since they were last stored, so that a batch need not visit the others.
    fileprivate var advanced: [GroupID] = []
    fileprivate var storedAt: Instant
    fileprivate var storedCount: Int64 = 0

    /// About a hundred times what it costs to store one.
    private static let pauseForEach = Span(nanoseconds: 250_000)

    init(now: Instant) { storedAt = now }

    fileprivate var pause: Span { Self.pauseForEach * max(storedCount, countMin) }
}

/// Passes commit indexes to the journal, whose views show the entries up to them.
///
/// - A sole voter stores its commit index with the entries, so its views never lag.
/// - A member of a larger group learns of a commit later, and stores it with its next batch.
/// - If no batch follows, it stores the commit index alone, and a leader tells its followers.
extension Engine {
    /// When the shell should run another turn, so that new commit indexes need not wait for the next tick; nil if
    /// there are none.
    package var commitDelay: Span? { commitPace.hasNews ? Disk.quietSpan : nil }

    /// Call it when the batch has all entries of the turn.
    func gatherCommits() {
        let isBatchReady = disk.isBatchReady(earlyBytes: settings.earlyBatchBytes)
        if isBatchReady, !disk.outOfTouch.isEmpty { markShardsOutOfTouch() }
        if isBatchReady { markMessageGaps() }
        let waited = now - commitPace.storedAt
        if isStopping || (commitPace.hasNews && disk.isQuiet(now: now)) {
            commitPace.hasNews = false
            storeCommits(besides: activeReplicas)
            announceCommits()
        } else if waited >= settings.commitFlushInterval {
            storeCommits(besides: activeReplicas)
        } else if isBatchReady, waited >= commitPace.pause {
            storeCommits(besides: disk.after.points.compactMap { replica($0.0) })
        } else if isBatchReady {
            for (group, _) in disk.after.points {
                guard let replica = replica(group), replica.commitOnceDurable > replica.raft.commit else { continue }
                storeCommit(of: replica)
            }
        }
    }

    func noteCommit(of replica: Replica) {
        if !exchange(&replica.hasNewCommit, with: true) { commitPace.advanced.append(replica.group) }
    }

    /// Tells the journal whether the replica may lack committed entries. Shards catch up separately, so without this a
    /// file with one new entry would look current.
    ///
    /// A shard without a leader is marked only if the file has a record that is newer than the last word from that
    /// leader. Otherwise the file is merely old, as is that of the last node of a cluster that stops.
    func noteLag(of replica: ShardReplica) {
        if replica.endedTerm == replica.raft.term {
            replica.leaderCommit = nil
        } else if replica.raft.role == .leader || replica.raft.isQuiescent {
            replica.leaderCommit = .zero
        } else if replica.raft.leader == nil {
            replica.leaderCommit = replica.raft.isSoleVoter ? LogIndex.zero : nil
        }
        if replica.lacksMessages {
            mark(replica, isBehind: true)
        } else if let leaderCommit = replica.leaderCommit {
            mark(replica, isBehind: replica.raft.commit < leaderCommit)
        } else if hasRecordSinceSilence(of: replica) {
            mark(replica, isBehind: true)
        } else {
            disk.outOfTouch.insert(replica.group)
        }
    }

    /// A silence is noticed late, and other shards may have written meanwhile.
    private func hasRecordSinceSilence(of replica: ShardReplica) -> Bool {
        guard replica.endedTerm != replica.raft.term, let newest = disk.newestRecordAt,
            let heard = replica.lastLeader.flatMap({ peers[$0]?.lastHeard })
        else { return false }
        return newest > heard
    }

    /// Call it when this node stops serving the group.
    func announceEndOfTerm(of replica: Replica) {
        guard replica.isShard, replica.raft.role != .leader, let term = replica.servingTerm else { return }
        for voter in replica.raft.configuration.voters where voter != node {
            post(.termEnded(group: replica.group, term: term), to: voter)
        }
    }

    func noteEnd(of term: Term, in group: GroupID) {
        guard let replica = shardReplica(group), replica.raft.term == term, replica.raft.role != .leader else { return }
        replica.endedTerm = term
        noteLag(of: replica)
    }

    private func markShardsOutOfTouch() {
        let hasRecord = disk.batch.operations.contains {
            guard case .append(let group, let entries) = $0 else { return false }
            return group != .directory && entries.contains { $0.type == .record }
        }
        guard hasRecord else { return }
        for group in exchange(&disk.outOfTouch, with: []) {
            if let replica = shardReplica(group), replica.leaderCommit == nil { mark(replica, isBehind: true) }
        }
    }

    private func mark(_ replica: ShardReplica, isBehind: Bool) {
        guard isBehind != replica.isJournaledAsBehind else { return }
        replica.isJournaledAsBehind = isBehind
        disk.batch.isBehind[replica.group] = isBehind
    }

    /// - Parameter others: at least the sole voters with entries in the batch.
    private func storeCommits(besides others: [Replica]) {
        markMessageGaps()
        let before = disk.batch.operations.count
        for group in commitPace.advanced {
            guard let replica = replica(group) else { continue }
            replica.hasNewCommit = false
            storeCommit(of: replica)
        }
        commitPace.advanced.removeAll(keepingCapacity: true)
        for replica in others { storeCommit(of: replica) }
        commitPace.storedAt = now
        commitPace.storedCount = Int64(disk.batch.operations.count - before)
    }

    private func storeCommit(of replica: Replica) {
        let commit = replica.commitOnceDurable
        guard commit > replica.journaledCommit else { return }
        replica.journaledCommit = commit
        disk.batch.commit(replica.group, commit)
    }

    private func announceCommits() {
        for replica in activeReplicas where replica.raft.commit > replica.announcedCommit {
            replica.announcedCommit = replica.raft.commit
            var announcement = Outputs()
            replica.readRaft { $0.announceCommit(into: &announcement) }
            for item in announcement.messages { send(item.message, of: replica.group, to: item.to) }
        }
    }
}

extension Replica {
    fileprivate var commitOnceDurable: LogIndex { readRaft { $0.commitOnceDurable } }
}
