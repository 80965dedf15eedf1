import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// The newest history cannot be continued.
struct BrokenHistory: Error {
    var reason: String
    /// The history; if nil, the one that was being written.
    var history: UInt64?
    /// Whether the archive has entries that the cluster lacks.
    var hasOtherEntries = false
    /// Whether the cluster has trimmed entries that the archive lacks.
    var isTrimmed = false
}

/// Reads the logs of a running cluster, without pausing its commands.
struct ClusterLogs {
    private let cluster: any ClusterAccess
    private(set) var status: ClusterStatus
    var replicas: ReplicaLogs
    /// The pages of `readAhead` that `extend` has not taken yet.
    private var pagesAhead: [GroupID: (after: LogPlace, entries: [Entry])] = [:]

    private static let timeLimit = Duration.seconds(2)
    private static let questionsAtOnce = 256
    /// Each of them may send a whole page, which waits in memory until its turn.
    private static let logsAtOnce = 16

    init(of cluster: any ClusterAccess) async throws(Failure) {
        self.cluster = cluster
        status = try await cluster.status(timeout: Self.timeLimit)
        replicas = ReplicaLogs(of: cluster, timeLimit: Self.timeLimit)
        replicas.avoidUnreachable(in: status)
    }

    var shards: [ClusterStatus.ShardState] { status.shards.filter { $0.group != .directory } }

    /// Where each shard's log ends, with all that was committed before the call. Shards without an owner are left out.
    func ends() async -> [GroupID: LogCursor] {
        await withTaskGroup(of: (GroupID, LogCursor?).self) { [cluster] tasks in
            var ends: [GroupID: LogCursor] = [:]
            for (offset, shard) in shards.enumerated() {
                if offset >= Self.questionsAtOnce, let (group, end) = await tasks.next() { ends[group] = end }
                guard let id = ShardID(shard.shard) else { continue }
                let question = ShardQuestion(
                    kind: id.kind, shard: UInt32(id.number), .read(.events(EventSelection(start: .end, limit: 0))))
                tasks.addTask {
                    let response = await cluster.perform(.shard(question), timeout: Self.timeLimit)
                    return (shard.group, try? response.decoded(by: FeedPage.init(encoded:)).through)
                }
            }
            for await (group, end) in tasks { ends[group] = end }
            return ends
        }
    }

    /// Where the directory's log ends. Then reads the status again, so that it has every shard of that log.
    /// - Parameter known: its last archived entry. A coordinator that was just deposed may not have it.
    mutating func directoryEnd(after known: LogPlace) async throws -> LogIndex {
        let end = try await cluster.replicaStatus(of: .directory, on: status.coordinator, timeout: Self.timeLimit)
        // A recovery appends entries, so its log is longer unless it has lost some.
        if end.isLeader, end.term.epoch > known.term.epoch, end.committed <= known.index {
            throw BrokenHistory(reason: "the directory has lost entries that are archived", hasOtherEntries: true)
        }
        status = try await cluster.status(timeout: Self.timeLimit)
        return max(end.committed, known.index)
    }

    /// The directory and the shards, in sets whose replicas are asked together. On a busy or distant cluster, asking for
    /// one log after the other would take longer than an archive may be behind.
    var logSets: [[ClusterStatus.ShardState]] {
        stride(from: 0, to: status.shards.count, by: Self.logsAtOnce).map {
            Array(status.shards[$0...].prefix(Self.logsAtOnce))
        }
    }

    /// Reads the next page of several logs together. If one fails, `extend` asks for it alone, and reports the reason.
    /// - Parameter ranges: the entries that are wanted of each log.
    mutating func readAhead(
        _ set: [ClusterStatus.ShardState], _ ranges: [GroupID: (after: LogPlace, through: LogIndex)]
    ) async {
        pagesAhead = await together(set) { shard, replicas in
            guard let (place, last) = ranges[shard.group], place.index < last else { return nil }
            let nodes = replicas.nodes(of: shard)
            return try? (place, await replicas.page(of: shard.group, after: place, through: last, from: nodes))
        }
    }

    /// For each of these logs, a node that has it from its first entry on, if one responds.
    func completeReplicas(_ set: [ClusterStatus.ShardState]) async -> [GroupID: NodeID] {
        await together(set) { shard, replicas in
            await replicas.longestReplicas(of: shard).first { $0.first == LogIndex(1) }?.node
        }
    }

    private func together<Value: Sendable>(
        _ set: [ClusterStatus.ShardState],
        _ ask: @escaping @Sendable (ClusterStatus.ShardState, inout ReplicaLogs) async -> Value?
    ) async -> [GroupID: Value] {
        await withTaskGroup(of: (GroupID, Value?).self) { [replicas] tasks in
            for shard in set {
                tasks.addTask {
                    var replicas = replicas
                    return (shard.group, await ask(shard, &replicas))
                }
            }
            var values: [GroupID: Value] = [:]
            for await (group, value) in tasks { values[group] = value }
            return values
        }
    }

    /// Appends the next page of entries to a run.
    /// - Parameter source: the only node to ask; nil for any.
    /// - Throws: `BrokenHistory`, or a `Failure` if no replica sends them in time.
    mutating func extend(
        _ run: inout Run, of shard: ClusterStatus.ShardState, through last: LogIndex, from source: NodeID? = nil
    ) async throws {
        let (end, nodes) = (run.end, source.map { [$0] } ?? replicas.nodes(of: shard))
        do {
            let page =
                if let ahead = pagesAhead.removeValue(forKey: shard.group), ahead.after == end {
                    ahead.entries
                } else {
                    try await replicas.page(of: shard.group, after: end, through: last, from: nodes)
                }
            guard page.allSatisfy({ run.append($0) }) else { throw ReplicaLogs.Gap.differs }
        } catch let gap as ReplicaLogs.Gap {
            let reason = gap.reason(at: end.index.next, of: shard.shard)
            guard source == nil, gap != .unanswered else { throw Failure(.unavailable, reason) }
            throw BrokenHistory(reason: reason, hasOtherEntries: gap == .differs, isTrimmed: gap == .trimmed)
        }
    }

    /// The replica with the most history, and where its log begins.
    mutating func longestReplica(of shard: ClusterStatus.ShardState) async throws -> (node: NodeID, first: LogIndex) {
        if let longest = await replicas.longestReplicas(of: shard).first { return longest }
        throw Failure(.unavailable, "no replica of \(shard.shard) responds")
    }
}
