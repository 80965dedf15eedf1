package import HoldfastDirectory
internal import HoldfastEntities
package import HoldfastPrimitives

extension ClusterStatus {
    /// A voter that lacks more entries than this is a problem.
    package static let voterLagMax = 10_000

    /// The problems that members and shards show at this moment. Each node draws them from its own view.
    package var diagnosis: [Problem] {
        var status = self
        status.members.removeAll { $0.status == .removed }
        return status.ownerProblems + status.members.flatMap(memberProblems) + status.clockProblems
            + status.versionProblems
    }

    /// The nodes with an older Holdfast, as a text, if the coordinator is one of them.
    package var olderNodes: String? {
        guard (members.first(where: { $0.node == coordinator })?.format ?? 0) < FormatVersion.newest else { return nil }
        // Only the newer nodes can tell.
        let reported = problems.first { $0.type == .versionsDiffer && $0.subject.isEmpty }?.nodes ?? []
        return reported.contains(coordinator) ? Problem.list(nodes: reported) : "node \(coordinator) and perhaps others"
    }

    /// What an upgraded cluster still lacks; nil once it is finalized.
    package var untilFinalized: String? {
        guard format < FormatVersion.newest else { return nil }
        return "Until `holdfast cluster finalize`, an idempotency key lasts ten minutes instead of 35 days, unless its "
            + "kind has a time of its own. Finalize when you no longer need to go back to the previous release."
    }

    /// Whether a node is known not to run a kind. It is unknown until the node has connected and reported its kinds.
    package func isLacking(_ kind: String, on node: NodeID) -> Bool {
        guard let kinds = programs.first(where: { $0.node == node })?.kinds else { return false }
        return !kinds.isEmpty && !kinds.contains { $0.kind == kind }
    }

    /// The kinds that run on fewer nodes than they would have replicas if all members ran them.
    ///
    /// A kind that no node runs is `kindUnserved`. The cluster's own kinds are missing only from older programs, which
    /// is `versionsDiffer`.
    package func copyProblems(of kinds: [KindRecord]) -> [Problem] {
        let up = members.filter { $0.status == .up }.map(\.node)
        return kinds.filter { !StableName.isReserved($0.name) }.compactMap { kind in
            let lacking = up.filter { isLacking(kind.name, on: $0) }
            let runners = up.count - lacking.count
            let wanted = min(kind.replication, up.count)
            guard runners > 0, runners < wanted else { return nil }
            let message =
                "“\(kind.name)” should have \(wanted) copies, but only \(runners) \(runners == 1 ? "node" : "nodes") "
                + "can serve it: it does not run on \(Problem.list(nodes: lacking))"
            return Problem(.tooFewCopies, nodes: lacking, subject: kind.name, message)
        }
    }

    var reachable: Set<NodeID> { Set(members.filter(\.isReachable).map(\.node)) }

    private var ownerProblems: [Problem] {
        let reachable = reachable
        let ownerless = Dictionary(grouping: shards.filter { $0.owner == nil }) { shard in
            !shard.voters.isEmpty && 2 * shard.voters.count(where: reachable.contains) <= shard.voters.count
        }
        func have(_ shards: [ShardState]) -> String {
            Problem.list(shards.map(\.shard)) + (shards.count == 1 ? " has" : " have")
        }
        var found: [Problem] = []
        if let lost = ownerless[true] {
            let missing = Set(lost.flatMap(\.voters)).subtracting(reachable).sorted()
            let cause = "node \(coordinator) cannot reach \(Problem.list(nodes: missing))"
            found.append(Problem(.noMajority, nodes: missing, "\(have(lost)) no majority: \(cause)"))
        }
        if let electing = ownerless[false] {
            let nodes = Set(electing.flatMap(\.voters)).sorted()
            let message = "\(have(electing)) no leader, with replicas on \(Problem.list(nodes: nodes))"
            found.append(Problem(.noOwner, nodes: nodes, message))
        }
        return found
    }

    private func memberProblems(_ member: MemberState) -> [Problem] {
        let node = member.node
        guard member.isReachable else {
            let message = "node \(node) (\(member.name)) at \(member.address) does not respond to node \(coordinator)"
            return [Problem(.nodeUnreachable, nodes: [node], message)]
        }
        var found: [Problem] = []
        // Learners are expected to be behind. Their leader reports those that come no closer.
        let behind = shards.filter { shard in
            shard.behind.contains { $0.node == node && $0.entries > Self.voterLagMax } && shard.voters.contains(node)
        }
        if !behind.isEmpty {
            let message = "node \(node) lacks more than 10,000 entries of \(Problem.list(behind.map(\.shard)))"
            found.append(Problem(.replicaBehind, nodes: [node], message))
        }
        return found
    }

    /// A second is far more than the error of NTP, or the time of a message.
    private var clockProblems: [Problem] {
        // In seconds, so that no difference overflows.
        let clocks = members.compactMap { member in
            member.clockAhead.map { (node: member.node, ahead: Double($0) / 1_000) }
        }.sorted { $0.ahead < $1.ahead }
        guard let first = clocks.first, let last = clocks.last, last.ahead - first.ahead > 1 else { return [] }
        let median = clocks[(clocks.count - 1) / 2].ahead
        let astray = clocks.filter { abs($0.ahead - median) > 1 }
        guard clocks.count > 2, astray.count == 1, let one = astray.first else {
            let nodes = [first.node, last.node].sorted()
            let seconds = Int64(last.ahead - first.ahead + 0.5)
            let message = "the clocks of \(Problem.list(nodes: nodes)) are \(seconds) s apart"
            return [Problem(.clocksApart, nodes: nodes, message)]
        }
        let distance = "\(Int64(abs(one.ahead - median) + 0.5)) s \(one.ahead > median ? "ahead of" : "behind")"
        return [Problem(.clocksApart, nodes: [one.node], "the clock of node \(one.node) is \(distance) the others'")]
    }

    private var versionProblems: [Problem] {
        var found: [Problem] = []
        let older = members.filter { ($0.format ?? .max) < FormatVersion.newest }.map(\.node)
        if older.contains(coordinator) {
            // Every node speaks the older format with it.
            let message =
                "an older Holdfast runs on node \(coordinator) and perhaps others"
            found.append(Problem(.versionsDiffer, nodes: [coordinator], message))
        } else if !older.isEmpty {
            let message = "an older Holdfast runs on \(Problem.list(nodes: older))"
            found.append(Problem(.versionsDiffer, nodes: older, message))
        }
        let reachable = reachable
        var versions: [String: [NodeID: UInt32]] = [:]
        for program in programs where reachable.contains(program.node) {
            for kind in program.kinds where !StableName.isReserved(kind.kind) {
                versions[kind.kind, default: [:]][program.node] = kind.version
            }
        }
        for (kind, running) in versions.sorted(by: { $0.key < $1.key }) {
            let newest = running.values.max() ?? 0
            let nodes = running.filter { $0.value < newest }.keys.sorted()
            guard !nodes.isEmpty else { continue }
            let message = "version \(newest) of “\(kind)” does not run on \(Problem.list(nodes: nodes)) yet"
            found.append(Problem(.versionsDiffer, nodes: nodes, subject: kind, message))
        }
        return found
    }
}
