package import HoldfastDirectory
package import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft

/// Decides a recovery from a lost majority, and its next step, from the surveys of all remaining nodes.
///
/// 1. Every node stores the new lineage, and freezes the directory and the shards that cannot elect an owner.
/// 2. Once that is durable everywhere, those logs cannot change. The node with the best log of the directory takes it
///    over, and appends the `RecoveryRecord`.
/// 3. Nodes that apply the record take over the shards that it gives them.
///
/// The caller surveys, plans, sends `requests`, and repeats. It keeps no state, so it may stop and begin again at any
/// moment; after step 2 the nodes finish without it. If two callers with different plans leave a group frozen that the
/// record omits, another recovery with the same lineage follows.
package struct RecoveryPlan: Sendable {
    /// What will be done, or was. Until the logs are frozen, they may still grow.
    package let record: RecoveryRecord
    package let kinds: [KindRecord]
    /// The nodes that have not done step 1.
    private var unfrozen: [NodeID] = []
    private var isTakeoverDue = false
    /// Whether a node has the new lineage, so that there is no way back.
    package let hasBegun: Bool
    /// Whether every group of the record has an owner again.
    package private(set) var isDone = false

    /// - Parameters:
    ///   - surveys: one of each node that answered.
    ///   - lost: the nodes that a person declares stopped for good.
    package init(_ surveys: [Survey], lost: [NodeID], broken: BrokenRules = []) throws(RecoveryRefusal) {
        let surveys = surveys.sorted { $0.node < $1.node }
        let lineage = Set(lost + surveys.flatMap(\.lineage)).sorted()
        let logs = Dictionary(grouping: surveys.flatMap(\.logs), by: \.group)
        try Self.checkStopped(lost, surveys, broken)
        guard let directory = Self.newestDirectory(surveys, logs, broken) else { throw .noDirectory }
        kinds = directory.kinds
        hasBegun = surveys.contains { $0.lineage == lineage }

        let epochs = directory.recoveries.epochs
        let groups = (0...directory.shardCount).map { GroupID(UInt32($0)) }.map { group in
            Remains(group: group, logs: logs[group] ?? [], epoch: epochs[group] ?? 0, broken: broken)
        }
        var epoch = Self.epoch(of: lineage, surveys)
        if let decided = Self.merged(directory.recoveries.filter { $0.lineage == lineage }) {
            let isServing = decided.takeovers.allSatisfy { logs[$0.group]?.contains(where: \.isServing) ?? false }
            let isRepeated = groups[0].isStranded || (isServing && groups.contains(where: \.isStranded))
            guard isRepeated else {
                record = decided
                isDone = isServing
                return
            }
            epoch = max(epoch, min(decided.epoch, Term.epochMax) + 1)
        }
        // A recovery that is already recorded skips this check: new nodes may have joined since, and need not answer.
        try Self.checkMembers(surveys, directory, lineage, broken)
        guard !lineage.isEmpty, !groups.allSatisfy(\.canElect) || broken.contains(.recoverWithMajority) else {
            throw .majorityAlive(groups.compactMap(\.majority), kinds)
        }
        let nodes = surveys.map(\.node)
        let takeovers = groups.compactMap { remains -> Takeover? in
            if remains.group == .directory { return remains.takeover(by: directory.node) }
            guard !remains.canElect || remains.isAheadOfDirectory else { return nil }
            return remains.takeover(by: remains.best?.node ?? nodes[Int(remains.group.rawValue) % nodes.count])
        }
        record = RecoveryRecord(lineage: lineage, epoch: epoch, takeovers: takeovers)
        let taken = takeovers.flatMap { logs[$0.group] ?? [] }
        unfrozen = surveys.filter { survey in
            survey.lineage != lineage || taken.contains { $0.node == survey.node && $0.term.epoch < epoch }
        }.map(\.node)
        isTakeoverDue = unfrozen.isEmpty && (taken.allSatisfy(\.isDurable) || broken.contains(.takeOverBeforeDurable))
    }

    /// What to send next; nothing while the nodes are at work.
    /// - Parameter source: who asks, for the log of operators' acts.
    package func requests(source: String) -> [(node: NodeID, request: RecoveryRequest)] {
        if isTakeoverDue { return [(record.takeovers[0].node, .takeOver(record: record, source: source))] }
        let groups = record.takeovers.map(\.group)
        return unfrozen.map { ($0, .freeze(lineage: record.lineage, epoch: record.epoch, groups: groups)) }
    }

    /// The records of one lineage as one. A group's first takeover is the one that may have lost entries.
    private static func merged(_ records: [RecoveryRecord]) -> RecoveryRecord? {
        guard var merged = records.last else { return nil }
        let first = Dictionary(records.flatMap(\.takeovers).map { ($0.group, $0) }) { first, _ in first }
        merged.takeovers = first.values.sorted { $0.group < $1.group }
        return merged
    }

    /// The same in every attempt. It skips one epoch for each lost node, as those may have had recoveries of their own.
    private static func epoch(of lineage: [NodeID], _ surveys: [Survey]) -> UInt64 {
        func newest(_ surveys: [Survey]) -> UInt64? { surveys.flatMap(\.logs).map(\.term.epoch).max() }
        let logged = min(surveys.map(\.epoch).max() ?? 0, Term.epochMax)
        return newest(surveys.filter { $0.lineage == lineage })
            ?? max(logged + UInt64(lineage.count), newest(surveys) ?? 0)
    }

    /// A replica proves that its shard's registration was committed, even if its node has forgotten that in a restart.
    private static func newestDirectory(
        _ surveys: [Survey], _ logs: [GroupID: [Survey.Log]], _ broken: BrokenRules
    ) -> Survey? {
        let lost = surveys.map { $0.recoveries.last?.lineage.count ?? 0 }
        let shards = Int(logs.keys.max()?.rawValue ?? 0)
        let fit = zip(surveys, lost).filter { $1 == lost.max() && $0.shardCount >= shards && !$0.members.isEmpty }
        let candidates = (logs[.directory] ?? []).filter { log in fit.contains { $0.0.node == log.node } }
        let best = Remains(group: .directory, logs: candidates, epoch: 0, broken: broken).best
        return surveys.first { $0.node == best?.node }
    }

    private static func checkStopped(
        _ lost: [NodeID], _ surveys: [Survey], _ broken: BrokenRules
    ) throws(RecoveryRefusal) {
        for survey in surveys {
            if let other = surveys.first(where: { $0.lineage.contains(survey.node) }) {
                throw .givenUp(survey.node, by: other.node)
            }
        }
        for survey in surveys where !broken.contains(.giveUpRunningNode) {
            if lost.contains(survey.node) { throw .running(survey.node, reachedBy: nil) }
            if let peer = survey.peers.first(where: { $0.isInReach && lost.contains($0.node) }) {
                throw .running(peer.node, reachedBy: survey.node)
            }
        }
    }

    /// Every node that anybody knows must answer or be given up: any of them may have the best log of a group.
    private static func checkMembers(
        _ surveys: [Survey], _ directory: Survey, _ lineage: [NodeID], _ broken: BrokenRules
    ) throws(RecoveryRefusal) {
        var known = Set(directory.members.map(\.id))
        for survey in surveys {
            let member = directory.members.first { $0.id == survey.node }
            guard let member, member.file == survey.file, member.status != .removed else {
                throw .notMember(survey.node)
            }
            known.formUnion(survey.peers.map(\.node) + survey.logs.flatMap { $0.voters + $0.learners })
        }
        if let node = Set(lineage).subtracting(known).subtracting(surveys.flatMap(\.lineage)).min() {
            throw .unknown(node)
        }
        guard lineage.count <= Limits.lostNodesMax else { throw .tooManyLost }
        let removed = directory.members.filter { $0.status == .removed }.map(\.id)
        let silent = known.subtracting(removed + lineage + surveys.map(\.node))
        guard silent.isEmpty || broken.contains(.recoverWithoutEveryNode) else { throw .silent(silent.sorted()) }
    }
}

/// The remaining replicas of one group.
private struct Remains {
    let group: GroupID
    let logs: [Survey.Log]
    /// The epoch of its last takeover, according to the directory.
    let epoch: UInt64
    let committed: LogPosition
    /// The most up-to-date log of those that have `committed`. Without a majority, one with a later term may lack it
    /// (Raft, figure 8).
    let best: Survey.Log?

    init(group: GroupID, logs: [Survey.Log], epoch: UInt64, broken: BrokenRules) {
        let committed = logs.map(\.commit).max() ?? LogPosition(term: .zero, index: .zero)
        self.group = group
        self.logs = logs
        self.epoch = epoch
        self.committed = committed
        best =
            broken.contains(.keepAnyLog)
            ? logs.last
            : logs.filter { $0.has(committed) || broken.contains(.ignoreKnownCommit) }.max {
                ($0.last, $1.node) < ($1.last, $0.node)
            }
    }

    /// Whether the group goes on by itself: a voter of its newest members may campaign, and would win.
    var canElect: Bool {
        let newest = max(epoch, logs.map(\.term.epoch).max() ?? 0)
        return logs.contains { log in
            if let promised = log.promised, promised > log.last { return false }
            return log.voters == best?.voters && log.voters.contains(log.node) && log.last.term.epoch == newest
                && log.hasMajority(among: logs)
        }
    }

    /// Whether it is frozen in an epoch in which no record gives it an owner.
    var isStranded: Bool {
        let newest = logs.map(\.term.epoch).max() ?? 0
        return newest > epoch && logs.allSatisfy { $0.last.term.epoch < newest }
    }

    /// Whether the record of its last takeover is lost, so that the directory may have members from before it.
    var isAheadOfDirectory: Bool { (best?.last.term.epoch ?? 0) > epoch }

    var majority: RecoveryRefusal.Majority? {
        best.map { .init(group: group, voters: $0.voters, answering: logs.map(\.node).filter($0.voters.contains)) }
    }

    func takeover(by node: NodeID) -> Takeover {
        let log = logs.first { $0.node == node }
        let voters = Set(logs.map(\.node)).intersection(log?.voters ?? []).union([node])
        return Takeover(
            group: group, node: node, committed: committed.index, kept: log?.last.index ?? .zero,
            isComplete: log.map { $0.last.term.epoch >= epoch && $0.hasMajority(among: logs) } ?? false,
            voters: voters.sorted(), learners: logs.map(\.node).filter { !voters.contains($0) })
    }
}

extension Survey {
    fileprivate var shardCount: Int { kinds.reduce(0) { $0 + $1.shards } }
}

/// Why a recovery cannot go on.
package enum RecoveryRefusal: Error, Hashable, Sendable {
    /// Every group has a majority.
    case majorityAlive([Majority], [KindRecord])
    /// A node that is named as lost answers, or another node can reach it.
    case running(NodeID, reachedBy: NodeID?)
    /// A node answers that another one has given up in a recovery.
    case givenUp(NodeID, by: NodeID)
    /// These neither answer nor are named.
    case silent([NodeID])
    /// A node answers that the newest remaining directory does not list.
    case notMember(NodeID)
    /// No remaining node knows a node that is named.
    case unknown(NodeID)
    case noDirectory
    case tooManyLost

    /// The proof that a group has a majority.
    package struct Majority: Hashable, Sendable {
        package var group: GroupID
        package var voters: [NodeID]
        package var answering: [NodeID]
    }
}
