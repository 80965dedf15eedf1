internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastPrimitives
public import HoldfastProtocol

/// The cluster's state for the command line and HTTP. The JSON keys are part of the public interface.
public struct ClusterOverview: Encodable, Sendable {
    /// The cluster's UUID.
    public var cluster: String
    /// The directory's leader, which plans placement. If none answers, it is 0, `shards` is empty, and the members'
    /// counts are 0.
    public var coordinator: UInt32
    /// All members answer, every shard has an owner and all its replicas, and no move is planned or under way.
    public var settled: Bool
    /// By node number.
    public var members: [MemberLine]
    /// By group number.
    public var shards: [ShardLine]
    /// Timers that wait for `holdfast timers release`; nil if there are none, or if they were not requested.
    public var heldTimers: HeldTimersLine?
    /// The most urgent first.
    package var problems: [Problem]
    /// Why the cluster would not survive the loss of a zone.
    package var zoneWarning: String?
    /// What waits for `holdfast cluster finalize`; nil once that has run.
    package var untilFinalized: String?
    /// Why it is not settled.
    package var unsettledReason: String?

    /// Timers that were due before the cluster was restored from a backup.
    public struct HeldTimersLine: Encodable, Sendable {
        /// How many.
        public var count: Int
        /// When the first of them was due, in ISO 8601.
        public var since: String
    }

    /// One member.
    public struct MemberLine: Encodable, Sendable {
        /// Its number.
        public var node: UInt32
        /// Its display name.
        public var name: String
        /// Where others reach it.
        public var address: String
        /// Its status in the directory: joining, up, leaving, down or removed.
        public var status: String
        /// Whether the coordinator gets messages from it.
        public var reachable: Bool
        /// How many shards it owns.
        public var owns: Int
        /// How many replicas it has.
        public var replicas: Int
        package var details: ClusterStatus.MemberState.Details

        private enum CodingKeys: CodingKey { case node, name, address, status, reachable, owns, replicas }

        /// Writes one object, which also has the member's zone.
        public func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(node, forKey: .node)
            try container.encode(name, forKey: .name)
            try container.encode(address, forKey: .address)
            try container.encode(status, forKey: .status)
            try container.encode(reachable, forKey: .reachable)
            try container.encode(owns, forKey: .owns)
            try container.encode(replicas, forKey: .replicas)
            try details.encode(to: encoder)
        }
    }

    /// One shard.
    public struct ShardLine: Encodable, Sendable {
        /// As in `counter/7`.
        public var shard: String
        /// The leader of its group, if there is one.
        public var owner: UInt32?
        /// The group's Raft term.
        public var term: UInt64?
        /// Nodes whose replicas vote.
        public var voters: [UInt32]
        /// Nodes whose replicas are still being filled.
        public var learners: [UInt32]
        /// Where replicas should be, if they are elsewhere.
        public var wanted: [UInt32]
        /// The index of the newest entry that a majority has.
        public var commit: UInt64?
        /// How many entries members are behind, without those that are up to date.
        public var behind: [String: UInt64]
    }

    /// The cluster's state, with the timers that wait for an operator. Without a coordinator, what one node knows.
    package static func of(_ cluster: some ClusterAccess, timeout: Duration) async throws(Failure) -> ClusterOverview {
        let (map, answer) = try await cluster.health(timeout: timeout)
        if case .failure = answer, let overview = ClusterOverview(map) { return overview }
        let status = try answer.get()
        var overview = ClusterOverview(status)
        if let held = await cluster.suspendedTimers(status, timeout: timeout) {
            overview.heldTimers = HeldTimersLine(count: held.count, since: Timestamp.iso8601(milliseconds: held.oldest))
        }
        return overview
    }

    /// From a node that reaches no coordinator; nil if it knows of no reason.
    private init?(_ map: ClusterMap) {
        let problems = map.problems
        guard !problems.isEmpty else { return nil }
        let silent = problems.filter { $0.type == .nodeUnreachable || $0.type == .noMajority }.flatMap(\.nodes)
        let members = map.members.map {
            ClusterStatus.MemberState(
                $0, isReachable: $0.status != .removed && !silent.contains($0.id), owned: 0, replicas: 0)
        }
        self.init(
            ClusterStatus(cluster: map.cluster, coordinator: map.node, members: members, shards: [], problems: problems)
        )
        coordinator = 0
        settled = false
        unsettledReason = "no coordinator responds"
        untilFinalized = nil
    }

    /// From the coordinator's answer.
    public init(_ status: ClusterStatus) {
        cluster = status.cluster.description
        coordinator = status.coordinator.rawValue
        unsettledReason = status.unsettledReason
        settled = unsettledReason == nil
        zoneWarning = status.zoneWarning
        untilFinalized = status.untilFinalized
        problems = status.problems
        members = status.members.map { member in
            MemberLine(
                node: member.node.rawValue, name: member.name, address: member.address,
                status: member.status.rawValue, reachable: member.isReachable, owns: member.owned,
                replicas: member.replicas, details: member.details)
        }
        shards = status.shards.map { shard in
            var behind: [String: UInt64] = [:]
            for lag in shard.behind where lag.entries > 0 { behind["\(lag.node)"] = lag.entries }
            return ShardLine(
                shard: shard.shard, owner: shard.owner?.rawValue, term: shard.term?.rawValue,
                voters: shard.voters.map(\.rawValue), learners: shard.learners.map(\.rawValue),
                wanted: shard.wanted.map(\.rawValue), commit: shard.commit?.rawValue, behind: behind)
        }
    }
}

/// `1 shard`, `2 shards`. Give the plural unless it only adds an s.
package func counted(_ count: some BinaryInteger, _ singular: String, _ plural: String? = nil) -> String {
    "\(count) \(count == 1 ? singular : plural ?? singular + "s")"
}
