internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A group's state as its leader reports it, for the coordinator and for `cluster status`.
struct LeaderReport: Hashable {
    var report: GroupReport
    var behind: [ClusterStatus.Lag]

    /// The XXH64 of its encoding.
    var digest: UInt64 {
        var writer = ByteWriter(reserving: 160)
        writer.write(self)
        return writer.bytes.withUnsafeBytes { Checksum.xxh64($0, seed: 0) }
    }
}

extension LeaderReport {
    /// The state of a group that this node leads.
    init(of raft: RaftGroup, _ settings: EngineSettings) {
        let last = raft.lastIndex
        var caughtUp = [raft.node]
        var behind: [ClusterStatus.Lag] = []
        for peer in raft.progress {
            let lag = last.rawValue - min(last, peer.matching).rawValue
            if peer.isActive, lag <= UInt64(settings.raft.promotionLagMax) { caughtUp.append(peer.node) }
            behind.append(ClusterStatus.Lag(node: peer.node, entries: lag))
        }
        let report = GroupReport(
            group: raft.group, leader: raft.node, term: raft.term, configurationIndex: raft.configurationIndex,
            isSettled: raft.configurationIndex <= raft.commit, voters: raft.configuration.voters,
            learners: raft.configuration.learners, caughtUp: caughtUp.sorted(), commit: raft.commit)
        self.init(report: report, behind: behind)
    }
}

/// Decides what this node, as the leader of groups, reports to the coordinator, and when.
///
/// It sends a group's report only when that has changed. Every few seconds it also sends its *digest*, the sum of the
/// hashes of its current reports, so thousands of idle groups cost one message.
///
/// - A new coordinator gets every report (`begin`).
/// - A lost report is noticed, because the coordinator's sum then differs. It asks for all of them again (`repeatAll`).
/// - The digest includes only groups that this node still leads (`forget`).
struct Reporter {
    /// The digest of each led group's last report.
    private var reported: [GroupID: UInt64] = [:]
    /// The coordinator that has them; nil if all must be repeated.
    private var target: NodeID?
    private var lastReport: Instant = .zero
    private var lastFullReport: Instant

    init(now: Instant) { lastFullReport = now }

    enum Due { case changes, everything }

    /// A report may be lost with its connection, so everything is confirmed or repeated from time to time.
    mutating func due(now: Instant, _ settings: EngineSettings) -> Due? {
        guard now - lastReport >= settings.reportInterval else { return nil }
        lastReport = now
        guard now - lastFullReport >= settings.fullReportInterval else { return .changes }
        lastFullReport = now
        return .everything
    }

    /// Those of the groups' states that have not been reported yet.
    mutating func news(_ states: [LeaderReport]) -> [LeaderReport] {
        states.filter { state in
            let digest = state.digest
            return reported.updateValue(digest, forKey: state.report.group) != digest
        }
    }

    /// - Returns: whether this coordinator needs the reports of all groups.
    mutating func begin(for coordinator: NodeID) -> Bool {
        guard target != coordinator else { return false }
        reported = [:]
        target = coordinator
        return true
    }

    var digest: UInt64 { reported.values.reduce(0, &+) }

    mutating func repeatAll() { target = nil }
    mutating func forget(_ group: GroupID) { reported[group] = nil }
}
