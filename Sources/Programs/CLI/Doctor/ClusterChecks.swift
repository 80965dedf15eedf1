import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// The problems that a cluster reports, and what else an operator should know of it.
struct ClusterChecks {
    /// The coordinator's answer, or why there is none.
    var status: Result<ClusterStatus, Failure>
    /// As any one node knows them.
    var problems: [Problem] = []
    var suspendedTimers: SuspendedTimers?
    var pausedEffects: [String] = []
    var kinds: [KindRecord] = []

    static func read(_ cluster: Cluster, timeout: Duration) async -> ClusterChecks {
        do throws(Failure) {
            let (map, status) = try await cluster.health(timeout: timeout)
            var checks = ClusterChecks(
                status: status, problems: map.problems, pausedEffects: map.pausedEffects, kinds: map.kinds)
            if let status = try? status.get() {
                checks.suspendedTimers = await cluster.suspendedTimers(status, timeout: timeout)
            }
            return checks
        } catch {
            return ClusterChecks(status: .failure(error))
        }
    }

    var findings: [Finding] {
        switch status {
        case .failure(let failure):
            return [.problem(.cluster, failure.message, nil)] + problems.map(Finding.init)
        case .success(let status):
            let reported = status.problems
            // A single check cannot wait to see whether a problem lasts.
            let seen = status.diagnosis + status.copyProblems(of: kinds)
            let fresh = seen.filter { problem in !reported.contains { $0.id == problem.id } }
            let found = (reported + fresh).map(Finding.init)
            return found + passed(status).filter { note in !found.contains { $0.check == note.check } }
        }
    }

    /// The result of each check if it has found no problem.
    private func passed(_ status: ClusterStatus) -> [Finding] {
        let members = status.members.count { $0.status != .removed }
        var notes: [Finding] = [
            .ok(
                .members, "\(counted(members, "node is", "nodes are")) in the cluster and up",
                members < 3 ? "It takes three nodes to survive the loss of one." : nil),
            .ok(
                .shards, "every shard has a leader",
                status.unsettledReason.map { "The cluster has not settled: \($0). Do not stop a node meanwhile." }),
            .ok(.clocks, "the nodes' clocks are less than a second apart"),
            .ok(.disks, "the nodes' disks have space and accept writes"),
            .ok(
                .versions, "all nodes that can be reached run the same versions",
                status.untilFinalized),
            .ok(.kinds, "no leader reports unserved kinds or quarantines"),
        ]
        if let suspendedTimers {
            notes.append(
                .ok(
                    .timers,
                    "\(counted(suspendedTimers.count, "timer is", "timers are")) suspended since the restore, the first due at "
                        + "\(Timestamp.iso8601(milliseconds: suspendedTimers.oldest))",
                    "If they should still fire, run `holdfast timers release`."))
        }
        if !pausedEffects.isEmpty {
            notes.append(
                .ok(
                    .effects, "effects of \(Problem.list(pausedEffects)) are paused",
                    "`holdfast effects resume HANDLER` resumes them."))
        }
        return notes
    }
}

extension Finding {
    fileprivate init(_ problem: Problem) {
        let check: Check =
            switch problem.type {
            case .twoClusters, .nodeUnreachable: .members
            case .recoveryUnfinished, .noMajority, .noOwner, .replicaBehind, .sharedHost: .shards
            case .diskFull, .diskStalled, .diskLow, .walHeld, .maintenanceBehind: .disks
            case .openFiles: .openFiles
            case .tokensUnusable: .configuration
            case .certificateExpiring, .certificateUnusable: .certificates
            case .clocksApart, .shardTimeAhead: .clocks
            case .versionsDiffer, .formsDiffer: .versions
            case .kindUnserved, .tooFewCopies, .quarantine, .keysFull, .keysHigh: .kinds
            case .backlogFull, .workFailing, .workParked: .outbox
            case .consumerFailing, .consumerBehind, .consumerStopped, .readModelBehind, .readModelStopped: .readers
            case .archiveBehind, .archiveDamaged, .archiveSecondWriter, .archiveErasureOverdue, .archiveUpkeepFailing:
                .readers
            case nil: .cluster
            }
        self = .problem(check, problem.message + (problem.since.map { " (since \($0))" } ?? ""), problem.advice)
    }
}
