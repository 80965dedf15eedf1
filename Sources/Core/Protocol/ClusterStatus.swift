public import HoldfastDirectory
public import HoldfastPrimitives

/// What a client or a joining node needs for routing: members, kinds, and the shards' owners as the answering node
/// knows them.
package struct ClusterMap: Codable, Sendable {
    package var cluster: UniqueID
    /// The node that answered.
    package var node: NodeID
    /// The index of the newest directory entry that it has applied.
    package var directoryIndex: UInt64
    package var members: [Member]
    package var kinds: [KindRecord]
    /// The owner of group `n + 1`; 0 if unknown.
    package var owners: [UInt32]
    /// Handlers whose effects an operator has paused.
    package var pausedEffects: [String]
    /// The nodes that recoveries have given up; nil before the first.
    package var lineage: [NodeID]?
    /// As the answering node knows them, also without a coordinator.
    package var problems: [Problem]

    package init(
        cluster: UniqueID, node: NodeID, directoryIndex: UInt64, members: [Member], kinds: [KindRecord],
        owners: [UInt32], pausedEffects: [String] = [], lineage: [NodeID]? = nil, problems: [Problem] = []
    ) {
        self.cluster = cluster
        self.node = node
        self.directoryIndex = directoryIndex
        self.members = members
        self.kinds = kinds
        self.owners = owners
        self.pausedEffects = pausedEffects
        self.lineage = lineage
        self.problems = problems
    }
}

/// Members, owners, and how far replicas are behind.
public struct ClusterStatus: Codable, Sendable {
    package var cluster: UniqueID
    /// The directory's leader, which answered.
    public var coordinator: NodeID
    public var members: [MemberState]
    public var shards: [ShardState]
    /// What each reachable member runs.
    package var programs: [RunningKinds]
    /// Timers that were due before this, in milliseconds since 1970, wait for an operator; nil if none do.
    public var timersHeldBefore: Int64?
    /// The format that every member can read, and that the cluster writes.
    public var format: UInt32
    package var problems: [Problem]
    /// See `DirectoryState.zoneWarning`.
    package var zoneWarning: String?
    /// What the coordinator still waits for or plans, although members and shards look complete.
    package var nextChange: String?
    /// The longest time since a member's last message, in milliseconds.
    package var silenceMax: Int64 = 0
    /// The coordinator's wall clock, in milliseconds since 1970.
    package var time: Int64 = 0

    public struct MemberState: Codable, Sendable {
        public var node: NodeID
        public var name: String
        public var address: String
        public var status: MemberStatus
        public var isReachable: Bool
        /// Shards that it owns, and shards of which it has a replica.
        public var owned: Int
        public var replicas: Int
        /// How far its wall clock is ahead of the coordinator's, in milliseconds; nil without a recent message.
        public var clockAhead: Int64?
        /// Its disk is full or cannot be written; nil if unknown.
        public var isDiskImpaired: Bool?
        /// The newest format that its program can read; nil if unknown.
        public var format: UInt32?
        package var details: Details

        /// Further fields of a member, which `GET /v1/cluster` and `cluster status --json` show under these names. Each
        /// is optional, so that a coordinator of the previous release need not send a new one.
        package struct Details: Codable, Sendable {
            package var zone: String?
            /// Whether that is the preferred zone.
            package var preferred: Bool?
        }

        package init(_ member: Member, isReachable: Bool, owned: Int, replicas: Int) {
            node = member.id
            name = member.name
            address = member.address.description
            status = member.status
            details = Details(zone: member.zone?.name, preferred: member.zone?.isPreferred)
            self.isReachable = isReachable
            self.owned = owned
            self.replicas = replicas
        }
    }

    public struct ShardState: Codable, Sendable {
        /// `counter/7`; `directory` for group 0.
        public var shard: String
        package var group: GroupID
        public var owner: NodeID?
        package var term: Term?
        public var voters: [NodeID]
        public var learners: [NodeID]
        /// The nodes that should have replicas.
        public var wanted: [NodeID]
        /// How many replicas there will be with the members that are up. More than `wanted` has, until the coordinator
        /// has planned.
        public var copies: Int
        public var commit: LogIndex?
        /// How many entries each member was behind at the owner's last report.
        public var behind: [Lag]
        /// The owner that an operator chose.
        package var pinned: NodeID?

        package init(
            shard: String, group: GroupID, owner: NodeID? = nil, term: Term? = nil, voters: [NodeID],
            learners: [NodeID], wanted: [NodeID], copies: Int, commit: LogIndex? = nil, behind: [Lag]
        ) {
            self.shard = shard
            self.group = group
            self.owner = owner
            self.term = term
            self.voters = voters
            self.learners = learners
            self.wanted = wanted
            self.copies = copies
            self.commit = commit
            self.behind = behind
        }

        fileprivate var unsettledReason: String? {
            guard owner != nil else { return "\(shard) has no leader" }
            let isComplete = voters == wanted && voters.count >= copies && (learners.isEmpty || group == .directory)
            return isComplete ? nil : "replicas of \(shard) are being created or moved"
        }
    }

    public struct Lag: Codable, Hashable, Sendable {
        public var node: NodeID
        public var entries: UInt64

        package init(node: NodeID, entries: UInt64) {
            self.node = node
            self.entries = entries
        }
    }

    /// Whether every shard has an owner and all wanted replicas, and no change is under way. A member may be down;
    /// `unsettledReason` also considers that.
    public var isSettled: Bool { shards.allSatisfy { $0.unsettledReason == nil } }

    /// Why `holdfast cluster status` does not call the cluster settled; nil if all members answer, every shard has an
    /// owner and its replicas, and no move is planned or under way.
    public var unsettledReason: String? {
        let present = members.filter { $0.status != .removed }
        let silent = present.filter { !$0.isReachable }.map(\.node)
        guard silent.isEmpty else {
            return "\(Problem.list(nodes: silent)) \(silent.count == 1 ? "does" : "do") not respond"
        }
        if let member = present.first(where: { $0.status != .up }) {
            return "node \(member.node) is \(member.status == .down ? "coming back" : member.status.rawValue)"
        }
        return shards.lazy.compactMap(\.unsettledReason).first ?? nextChange
    }

    package init(
        cluster: UniqueID, coordinator: NodeID, members: [MemberState], shards: [ShardState],
        programs: [RunningKinds] = [], timersHeldBefore: Int64? = nil, format: UInt32 = FormatVersion.oldest,
        problems: [Problem] = []
    ) {
        self.cluster = cluster
        self.coordinator = coordinator
        self.members = members
        self.shards = shards
        self.programs = programs
        self.timersHeldBefore = timersHeldBefore
        self.format = format
        self.problems = problems
    }
}
