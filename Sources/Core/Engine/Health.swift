internal import HoldfastDirectory
internal import HoldfastEntities
public import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft
package import HoldfastShards

/// What a node's engine has done since its start: plain counters, read on demand.
public struct EngineCounters: Sendable {
    /// By kind, sorted.
    public internal(set) var kinds: [KindCounters.Counts] = []
    /// Requests answered as not committed, by cause.
    public internal(set) var notCommitted: UInt64 = 0
    public internal(set) var unknown: UInt64 = 0
    public internal(set) var invalid: UInt64 = 0
    /// Of these, refused because a limit was reached.
    public package(set) var overloaded: UInt64 = 0
    public internal(set) var forwarded: UInt64 = 0
    /// Requests forwarded again because the node that had them fell silent or lost the shard.
    public internal(set) var rerouted: UInt64 = 0
    /// Requested entities that this program cannot read; counted up to 1,024.
    public internal(set) var quarantined: UInt64 = 0
    /// States compared with other replicas', and those that differed.
    public internal(set) var statesCompared: UInt64 = 0
    public internal(set) var statesDiffering: UInt64 = 0
    /// Forked copies in which executions were tried.
    public internal(set) var trials: UInt64 = 0
    public internal(set) var leadershipsGained: UInt64 = 0
    public internal(set) var leadershipsLost: UInt64 = 0
    /// From a command's arrival at the shard's owner to its commit, in nanoseconds.
    public internal(set) var commitLatency = Histogram.latencies
    /// Operations of a batch for the disk.
    public internal(set) var batchOperations = Histogram.sizes
}

/// The results of one kind's requests on this node. Shared by the replicas of its shards.
public final class KindCounters {
    public struct Counts: Sendable {
        public var kind: String
        /// Commands that changed their entity.
        public var committed: UInt64 = 0
        /// Commands that their entity refused.
        public var refused: UInt64 = 0
        /// Commands with a reply and no events.
        public var unchanged: UInt64 = 0
        /// Retries of commands that were committed before.
        public var repeated: UInt64 = 0
        /// Commands and reads that were invalid, or exceeded a limit.
        public var rejected: UInt64 = 0
        public var reads: UInt64 = 0
    }

    var counts: Counts

    init(kind: String) { counts = Counts(kind: kind) }
}

/// A node's state at one moment.
package struct EngineHealth: Sendable {
    package var tally: EngineCounters
    /// Groups with a replica here, and those that this node leads.
    package var replicas = 0
    package var led = 0
    /// Requests accepted and not yet answered. Of these: commands in the log that are not committed, and requests that
    /// wait for an entity from disk, for a leader, or for another node's answer.
    package var pending = 0
    package var uncommitted = 0
    package var loading = 0
    package var ownerless = 0
    package var forwarding = 0
    /// Peers with a connection.
    package var peersConnected = 0
    /// For each peer that follows a group led here: how many entries it lacks in all groups, and in the worst one.
    package var lag: [PeerLag] = []
    package var isDiskImpaired = false
    /// Open work of the shards led here, by kind and type; without kinds that never had any.
    package var work: [Work] = []
    /// The share of its bound that the fullest shard led here uses, by kind, type and target of the work.
    package var backlogs: [[String]: Double] = [:]
    /// By kind: the idempotency keys of the replicas here, and the share of its bound that the fullest one uses.
    package var keys: [String: (count: Int, ratio: Double)] = [:]
    /// As `Engine.memoryInUse`.
    package var memory: [String: Int] = [:]
    /// Nil while this node is cut off, or no coordinator is elected.
    package var coordinator: NodeID?
    /// How often a process has started on this node's journal.
    package var starts: UInt64 = 0
    /// The newest moment that the archive can restore, in milliseconds since 1970. Only the coordinator knows it.
    package var archiveRestorable: Int64?

    package struct Work: Sendable {
        package var kind: String
        /// `message`, `timer` or `effect`.
        package var type: String
        /// Items that proceed by themselves, and items that wait for an operator.
        package var waiting: Int
        package var parked: Int
        /// The age of the oldest item that proceeds by itself: since its decision, or, for a timer, since it was due.
        package var longest: Span
    }

    package struct PeerLag: Sendable {
        package var node: NodeID
        package var total: UInt64
        package var largest: UInt64
    }
}

extension Engine {
    /// The current state. Walks over the groups, which is cheap enough for every few seconds.
    package var health: EngineHealth {
        var health = EngineHealth(tally: tally)
        health.tally.kinds = kindCounters.keys.sorted().map { kindCounters[$0]!.counts }
        health.tally.quarantined = UInt64(quarantine.count)
        health.replicas = replicas.count
        health.pending = admission.count
        health.forwarding = forwarded.items.count
        health.peersConnected = addressBook.addresses.count { peers[$0.node]?.isConnected ?? false }
        health.isDiskImpaired = disk.isImpaired
        health.coordinator = coordinatorInReach
        health.memory = memoryInUse
        health.starts = identity.starts.count
        health.archiveRestorable = directoryReplica?.servingTerm.flatMap { archiveWatch.restorable(in: $0) }
        var lag: [NodeID: EngineHealth.PeerLag] = [:]
        let nodeKeysRatio = Double(max(keyCount(of: .chosen), keyCount(of: .generated))) / Double(max(1, nodeKeysMax))
        for replica in replicas {
            health.uncommitted += replica.callers.entries.count
            for case .decision in replica.callers.confirmed.lazy.map(\.content) { health.uncommitted += 1 }
            health.loading += replica.callers.parkedCount
            health.ownerless += replica.callers.queue.count
            if let replica = replica.asShard {
                let counts = BySort { replica.shard.keyCount(of: $0) }
                let ratio = Double(max(counts.chosen, counts.generated)) / Double(max(1, settings.shard.keysMax))
                let known = health.keys[replica.kind] ?? (0, nodeKeysRatio)
                health.keys[replica.kind] = (known.count + counts.chosen + counts.generated, max(known.ratio, ratio))
            }
            guard replica.raft.role == .leader else { continue }
            health.led += 1
            for backlog in replica.asShard?.shard.backlogs() ?? [] {
                let key = [replica.kind, backlog.queue.type.rawValue, backlog.queue.target]
                let ratio = backlog.limit > 0 ? Double(backlog.count) / Double(backlog.limit) : 1
                health.backlogs[key] = max(health.backlogs[key] ?? 0, ratio)
            }
            for peer in replica.raft.progress {
                let behind = UInt64(max(0, replica.raft.lastIndex - peer.matching))
                var known = lag[peer.node] ?? EngineHealth.PeerLag(node: peer.node, total: 0, largest: 0)
                known.total = known.total &+ behind
                known.largest = max(known.largest, behind)
                lag[peer.node] = known
            }
        }
        health.work = work()
        health.lag = lag.values.sorted { $0.node < $1.node }
        return health
    }

    private func work() -> [EngineHealth.Work] {
        var result: [EngineHealth.Work] = []
        for replica in replicas.shards where replica.servingTerm != nil {
            for (type, shard) in replica.shard.workSummaries() {
                let position =
                    result.firstIndex { $0.kind == replica.kind && $0.type == type.rawValue } ?? result.endIndex
                if position == result.endIndex {
                    result.append(
                        EngineHealth.Work(
                            kind: replica.kind, type: type.rawValue, waiting: 0, parked: 0, longest: .zero))
                }
                result[position].waiting += shard.waiting
                result[position].parked += shard.parked
                if let oldest = shard.oldest { result[position].longest = max(result[position].longest, time - oldest) }
            }
        }
        return result
    }

    func tally(of kind: String) -> KindCounters {
        let tally = kindCounters[kind] ?? KindCounters(kind: kind)
        kindCounters[kind] = tally
        return tally
    }

    /// How often this node has gained and lost the leadership of a group since its start.
    public var leaderships: (gained: UInt64, lost: UInt64) { (tally.leadershipsGained, tally.leadershipsLost) }
}

/// The engine's state for monitoring.
extension Engine {
    /// The kind's runtime, if this process runs the kind.
    package func runtime(of kind: String) -> KindRuntime? { runtimes[kind] }

    /// Every kind that this process runs, by name.
    package var runningKinds: [KindRuntime] { runtimes.values.sorted { $0.name < $1.name } }

    /// Whether the node must catch up again before it is ready.
    package func isCutOff(from scope: ReadinessScope) -> Bool {
        replicas.contains { hasLostMajority($0) } && (scope == .all || !servesAnyShard)
    }

    /// Why this node should get no requests now, as messages for operators; empty if it serves.
    public var obstacles: [String] { obstacles(hasCaughtUp: false) }

    /// - Parameter hasCaughtUp: whether the node has been ready since it started or lost its majority. Elections and new
    ///   replicas then do not count, because they affect many nodes at once, which all keep serving the other shards.
    package func obstacles(hasCaughtUp: Bool, scope: ReadinessScope = .all) -> [String] {
        if isStopping { return ["the node is shutting down"] }
        var obstacles: [String] = []
        if !isReady { obstacles.append("the node has not joined its cluster yet") }
        // Unlike the list of problems, readiness follows at once.
        for type in diskProblems.compactMap(\.type) { obstacles.append(type.headline(nodes: [node])) }
        let lost = Set(replicas.filter { hasLostMajority($0) }.flatMap(lostVoters))
        let servesEnough = scope == .any && servesAnyShard
        if !lost.isEmpty, !servesEnough { obstacles.append(ProblemType.noMajority.headline(nodes: lost.sorted())) }
        let lacksLeader = replicas.contains {
            awaitsLeader($0) && !hasLostMajority($0) && !(hasCaughtUp && mayElectSoon($0))
        }
        let lacksShard = hasCaughtUp ? isCutOffFromShard : unservedKinds.contains { router.kinds[$0] != nil }
        if lacksLeader || (isReady && lacksShard), !(servesEnough && hasCaughtUp) {
            obstacles.append(ProblemType.noOwner.headline(nodes: []))
        }
        for kind in runtimes.keys.sorted() where router.kinds[kind] == nil && awaitsRegistration(of: kind) {
            obstacles.append("the kind \(kind) of this program is not registered in the cluster yet")
        }
        return obstacles
    }
}

extension Engine {
    func lostVoters(of replica: Replica) -> [NodeID] {
        replica.raft.configuration.voters.filter { !isReachable($0) }
    }

    func awaitsLeader(_ replica: Replica) -> Bool {
        replica.raft.leader == nil && replica.raft.configuration.voters.contains(node)
    }

    func reachesMajority(_ replica: Replica) -> Bool {
        2 * lostVoters(of: replica).count < replica.raft.configuration.voters.count
    }

    private func mayElectSoon(_ replica: Replica) -> Bool {
        reachesMajority(replica) && lastingBlockage(of: replica) == nil
    }

    /// Whether a majority of some shard's nodes can be reached. That is also true during the shard's elections.
    private var servesAnyShard: Bool {
        router.replicas.values.contains { nodes in 2 * nodes.count(where: isReachable) > nodes.count }
    }

    /// Whether a shard of this program's kinds has no replica on this node or on any within reach.
    private var isCutOffFromShard: Bool {
        runtimes.keys.compactMap { router.kinds[$0] }.contains { kind in
            (0..<kind.shards).contains { number in
                let group = GroupID(kind.firstGroup.rawValue + UInt32(number))
                return !(router.replicas[group] ?? []).contains(where: isReachable)
            }
        }
    }
}
