internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// The cluster's problems as one node knows them: its own findings, and those that other nodes report.
///
/// They are not replicated, as they matter most when there is no majority.
struct ProblemList {
    /// The most urgent first.
    private(set) var all: [Problem] = []
    /// This node's findings that have lasted long enough.
    private(set) var own: [Problem] = []
    private var firstSeen: [String: (at: Instant, wall: WallTime)] = [:]
    private var reports: [NodeID: (problems: [Problem], at: Instant)] = [:]

    /// Bounds messages, answers and metrics. It applies to each type, so that none hides another.
    private static let countMax = 20
    /// A report expires, as its withdrawal may be lost.
    private static let lifetime = Span.seconds(5)

    mutating func heard(_ problems: [Problem], from peer: NodeID, now: Instant) { reports[peer] = (problems, now) }

    mutating func update(_ found: [Problem], on node: NodeID, coordinator: NodeID?, now: Instant, wall: WallTime) {
        let before = firstSeen
        firstSeen = [:]
        own = []
        for var problem in found {
            let first = before[problem.id] ?? (at: now, wall: wall)
            firstSeen[problem.id] = first
            problem.since = problem.since ?? Timestamp.iso8601(milliseconds: first.wall.milliseconds)
            if now - first.at >= (problem.type?.patience ?? .zero) { own.append(problem) }
        }
        own = Self.merged(own)
        reports[node] = (own, now)
        reports = reports.filter { now - $0.value.at <= Self.lifetime }
        // In the same order on every node, so that all show the same message. The coordinator knows most.
        let reporters = [coordinator].compactMap { $0 } + reports.keys.sorted()
        let cutOff = coordinator.map(nodes(missing:))?.filter { $0 != coordinator } ?? []
        all = Self.merged(
            reporters.flatMap { reporter in
                (reports[reporter]?.problems ?? []).filter {
                    !(cutOff.contains(reporter) && $0.type?.dependsOnReach == true)
                }
            })
    }

    /// The nodes that report that they cannot reach this one. A firewall may let their messages out, and none in.
    func nodes(missing node: NodeID) -> [NodeID] {
        reports.filter { $0.value.problems.contains { $0.type == .nodeUnreachable && $0.nodes == [node] } }.keys
            .sorted()
    }

    /// Each problem once, with its first message and its earliest time.
    private static func merged(_ problems: [Problem]) -> [Problem] {
        let byID = Dictionary(problems.map { ($0.id, $0) }) { first, other in
            var problem = first
            problem.since = [first.since, other.since].compactMap { $0 }.min()
            return problem
        }
        let byType = Dictionary(grouping: byID.sorted { $0.key < $1.key }.map(\.value), by: \.type)
        let types: [ProblemType?] = ProblemType.allCases + [nil]
        return types.flatMap { (byType[$0] ?? []).prefix(countMax) }
    }
}

extension Engine {
    /// The cluster's problems as of the last `findProblems`.
    package var problems: [Problem] { problemList.all }

    package var isCoordinator: Bool { directoryReplica?.servingTerm != nil }

    /// The coordinator, if this node reaches it and a majority of the directory's voters.
    var coordinatorInReach: NodeID? {
        guard let replica = directoryReplica, let leader = replica.raft.leader, isReachable(leader) else { return nil }
        return 2 * lostVoters(of: replica).count < replica.raft.configuration.voters.count ? leader : nil
    }

    /// Looks for problems, and sends them to the other nodes. To be called every second, within a turn.
    /// - Parameter others: what only the shell can see.
    package func findProblems(adding others: [Problem]) {
        let hadProblems = !problemList.own.isEmpty
        let status = clusterStatus(isForDiagnosis: true) ?? localStatus
        var found = status.diagnosis + diskProblems + formProblems + shardProblems + findArchiveProblems() + others
        found += status.copyProblems(of: directory?.kinds ?? [])
        found += findCatchUpProblems() + keyProblems
        if isCoordinator { found += coordinatorProblems }
        if let migrationProblem { found.append(migrationProblem) }
        if let recovery = recoveryProblem {
            // Their usual advice, to start the missing nodes, is wrong now.
            for index in found.indices where found[index].type?.dependsOnReach == true {
                found[index].advice = recovery.advice
            }
            found.append(recovery)
        }
        problemList.update(found, on: node, coordinator: coordinatorInReach, now: now, wall: time)
        guard hadProblems || !problemList.own.isEmpty else { return }
        broadcast(.problems(found: problemList.own))
    }

    /// A member as this node sees it.
    func state(of member: Member, owned: Int, replicas: Int) -> ClusterStatus.MemberState {
        var state = ClusterStatus.MemberState(
            member, isReachable: member.id == node || peers.isInReach(member.id), owned: owned, replicas: replicas)
        guard state.isReachable else { return state }
        let link = peers[member.id]
        state.clockAhead =
            member.id == node
            ? 0 : (link?.time(now: now, interval: settings.clockInterval)).map { ($0 - wall).milliseconds }
        state.isDiskImpaired = link?.isImpaired(now: now, interval: settings.impairmentInterval) ?? disk.isImpaired
        state.format = link.map { UInt32($0.version) } ?? settings.formats.upperBound
        return state
    }

    /// What a node knows without the coordinator: the members, and which groups cannot have an owner or have none.
    private var localStatus: ClusterStatus {
        var ownerless: [ClusterStatus.ShardState] = []
        func check(_ group: GroupID, _ name: @autoclosure () -> String, _ voters: [NodeID]) {
            var voters = voters
            if let replica = replica(group), replica.raft.configuration.voters.contains(node) {
                guard replica.raft.leader == nil else { return }
                voters = replica.raft.configuration.voters
            } else if voters.isEmpty || 2 * voters.count(where: isReachable) > voters.count {
                return
            }
            ownerless.append(
                ClusterStatus.ShardState(
                    shard: name(), group: group, voters: voters, learners: [], wanted: [], copies: 0, behind: []))
        }
        check(.directory, "directory", directoryReplica?.raft.configuration.voters ?? [])
        let members = directory?.members ?? []
        if members.allSatisfy({ $0.id == node || peers.isInReach($0.id) }) {
            // Every group has its majority, and a replica without a leader is active.
            for replica in activeReplicas.filter({ $0.isShard && $0.raft.leader == nil }).sorted(by: {
                $0.group < $1.group
            }) {
                check(replica.group, replica.name, [])
            }
        } else {
            for shard in directory?.shards ?? [] { check(shard.group, shard.name, shard.reported.voters) }
        }
        return ClusterStatus(
            cluster: cluster, coordinator: node, members: members.map { state(of: $0, owned: 0, replicas: 0) },
            shards: ownerless, programs: runningKinds(members.map(\.id)))
    }

    private var coordinatorProblems: [Problem] {
        let deaf = problemList.nodes(missing: node).filter(isReachable).map {
            Problem(
                .nodeUnreachable, nodes: [$0], "node \($0) gets no messages from node \(node), although it can send")
        }
        let shared = (directory?.sharedHosts ?? []).map { host in
            Problem(
                .sharedHost, nodes: host.nodes,
                "\(Problem.list(nodes: host.nodes)) run on \(host.name), whose loss would take the majority of "
                    + Problem.list(host.groups))
        }
        return deaf + shared
    }

    var diskProblems: [Problem] {
        guard disk.isImpaired else { return [] }
        let (type, state): (ProblemType, String) = disk.isFull ? (.diskFull, "full") : (.diskStalled, "stalled")
        return [Problem(type, nodes: [node], "the disk of node \(node) is \(state), so it takes no new commands")]
    }

    /// The reachable nodes that do not serve a kind because of their form.
    private var formProblems: [Problem] {
        ([node] + peers.connected).sorted().filter(isReachable).flatMap { member in
            forms(on: member).compactMap { form in
                form.problem.map { Problem(.formsDiffer, nodes: [member], subject: form.kind, "node \(member) \($0)") }
            }
        }
    }

    /// Each owner reports its shards. If several of a kind have the same problem, the first is the example.
    private var shardProblems: [Problem] {
        var found: [Problem] = []
        for replica in replicas.shards where replica.servingTerm != nil {
            let ahead = replica.shard.time - time
            let isAhead = ahead > ShardTime.tolerance
            // The other problems keep a replica active.
            guard
                replica.isActive || !replica.shard.quarantines.isEmpty || !quarantine[replica.group].isEmpty || isAhead
            else { continue }
            func add(_ type: ProblemType, target: String = "", _ message: String) {
                let subject = target.isEmpty ? replica.kind : "\(replica.kind)/\(target)"
                found.append(
                    Problem(type, nodes: [node], subject: subject, "\(replica.name) on node \(node) \(message)"))
            }
            if isAhead { add(.shardTimeAhead, "is \(ahead.nanoseconds / 1_000_000_000) s ahead of the clocks") }
            if !mayServe(replica) {
                let own = replica.isAbsent ? "lacks the kind" : "has other code"
                add(.kindUnserved, "needs version \(replica.shard.version), and the node's program \(own)")
            }
            let quarantined = replica.shard.quarantines.union(quarantine[replica.group].keys)
                .map { String(decoding: $0, as: UTF8.self) }
            if !quarantined.isEmpty {
                add(.quarantine, "has \(Problem.list(quarantined.sorted().map { "“\($0)”" })) in quarantine")
            }
            for backlog in replica.shard.backlogs() {
                let queue = backlog.queue
                if backlog.count >= backlog.limit {
                    add(.backlogFull, target: queue.target, "has reached its bound of \(backlog.limit) \(queue)")
                }
                if let failure = backlog.failure {
                    add(.workFailing, target: queue.target, "has failing \(queue): \(failure)")
                }
            }
            for (type, summary) in replica.shard.workSummaries() where summary.parked > 0 {
                add(.workParked, "has \(summary.parked) parked \(type.rawValue)\(summary.parked == 1 ? "" : "s")")
            }
        }
        return found
    }
}
