internal import DequeModule
internal import HoldfastDirectory
package import HoldfastPrimitives
package import HoldfastRaft

/// One group's replica as tests see it: cheap enough to take after every turn.
package struct ReplicaView {
    package var group: GroupID
    package var term: Term
    package var role: Role
    package var commit: LogIndex
    /// The chained checksum of the entry at `commit`: two logs with the same one agree up to there.
    package var checksum: UInt64
    package var lastIndex: LogIndex
    package var lastTerm: Term
    package var configurationIndex: LogIndex
    package var isQuiescent: Bool
    /// Differs between successive replicas of one group on a node.
    package var incarnation: UInt64
}

extension Engine {
    /// Shows every group's replica here, in the order of the groups.
    package func forEachReplica(_ body: (ReplicaView) -> Void) {
        for replica in replicas {
            let commit = replica.raft.commit
            body(
                ReplicaView(
                    group: replica.group, term: replica.raft.term, role: replica.raft.role, commit: commit,
                    // The window never begins behind the commit index.
                    checksum: replica.raft.checksum(at: commit) ?? 0, lastIndex: replica.raft.lastIndex,
                    lastTerm: replica.raft.lastTerm, configurationIndex: replica.raft.configurationIndex,
                    isQuiescent: replica.raft.isQuiescent, incarnation: replica.raft.persistencePoint.incarnation))
        }
    }

    /// A copy of a group's consensus; nil if it has no replica here.
    package func raft(of group: GroupID) -> RaftGroup? { replica(group)?.raft }

    /// Whether a caller still waits for the events read under this token.
    package func awaitsEvents(_ token: UInt64) -> Bool { reads.contains(token) }

    /// Changes a group's members without a plan, within the rules of the core.
    package func change(_ group: GroupID, _ change: ConfigurationChange) {
        guard let replica = replica(group), replica.servingTerm != nil else { return }
        step(replica) { raft, outputs in _ = try? raft.changeConfiguration(change, into: &outputs) }
    }

    /// Everything of this group that is committed is applied here up to this index.
    package func applied(of group: GroupID) -> LogIndex? { replica(group)?.applied }

    /// What requests wait for, one line for each group that has any.
    package var waiting: [String] {
        replicas.compactMap { replica in
            let parts = [
                ("for entries", replica.callers.entries.count),
                ("for a round", replica.callers.rounds.reduce(0) { $0 + $1.answers.count }),
                ("for commit", replica.callers.confirmed.count),
                ("for the journal", replica.callers.parkedCount),
                ("for a leader", replica.callers.queue.count),
            ].filter { $0.1 > 0 }
            guard !parts.isEmpty else { return nil }
            return "group \(replica.group): " + parts.map { "\($0.1) wait \($0.0)" }.joined(separator: ", ")
        }
    }

    /// The coordinator's plan and its reasons, one line for each step; empty on other nodes.
    package var planning: [String] {
        guard let replica = directoryReplica, replica.servingTerm != nil else { return [] }
        let directory = replica.directory.committed
        let report = coordinator.clusterReport(observation(of: replica), settings)
        var lines = report.nodes.map { "node \($0.node): silent for \($0.silence), heard for \($0.reachableFor)" }
        lines += report.groups.map { "group \($0.group) reports \($0)" }
        lines += report.pending.map { "under way: \($0)" }
        lines += directory.shards.map { "\($0.name) wants \($0.replicas), reported \($0.reported)" }
        return lines + plan(directory, report, settings: settings.plan).map { "planned: \($0)" }
    }

    /// Compares the counts of requests and unsaved changes with what is there; nil if they agree. Walks over
    /// everything: for tests and the simulator.
    package var accountProblem: String? {
        var count = 0
        var bytes = 0
        func add(_ origin: Origin) {
            guard origin.isCounted else { return }
            count += 1
            bytes += origin.bytes
        }
        for replica in replicas {
            for origin in replica.callers.origins { add(origin) }
            for origin in replica.asShard?.rebuilds.origins ?? [] { add(origin) }
            if replica.hasUnsavedChanges, !replica.checkpoints.isDirty, replica.checkpoints.stage == .idle {
                return "group \(replica.group) has changes for which no checkpoint will be due"
            }
            let queued = replica.callers.queue.reduce(0) { $0 + $1.origin.bytes }
            if queued != replica.callers.queueBytes {
                return
                    "group \(replica.group): \(queued) bytes wait for a leader, \(replica.callers.queueBytes) are counted"
            }
            if let answer = replica.callers.confirmed.first(where: {
                $0.term != replica.raft.term || replica.raft.role != .leader
            }) {
                return
                    "group \(replica.group): a response confirmed in term \(answer.term) waits in term \(replica.raft.term)"
            }
        }
        for pending in admission.backlog.elements { add(pending.origin) }
        var loads: [NodeID: ForwardLoad] = [:]
        for item in forwarded.items.values {
            add(item.origin)
            loads[item.to, default: ForwardLoad()].add(1, bytes: item.origin.bytes)
        }
        if loads != forwarded.loads { return "\(loads) is passed on to other nodes, \(forwarded.loads) is counted" }
        if let item = forwarded.items.values.first(where: { peers[$0.to]?.isSuspected == true && $0.mayBeRerouted }) {
            return "a request waits at node \(item.to), which is silent"
        }
        for origin in flowWaiters.origins { add(origin) }
        for answer in (disk.underWay + [disk.after]).flatMap(\.answers) { add(answer.origin) }
        for read in reads.all { add(read.origin) }
        for pending in crashGuard.requests { add(pending.origin) }
        if (count, bytes) != (admission.count, admission.bytes) {
            return
                "\(count) requests of \(bytes) bytes wait, \(admission.count) of \(admission.bytes) bytes are counted"
        }
        return nil
    }
}
