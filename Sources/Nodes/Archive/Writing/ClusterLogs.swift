import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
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

    private static let timeLimit = Duration.seconds(2)
    private static let questionsAtOnce = 256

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
                    kind: id.kind, shard: UInt32(id.number), topic: .events(EventSelection(start: .end, limit: 0)))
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

    /// Appends the next page of entries to a run.
    /// - Parameter source: the only node to ask; nil for any.
    /// - Throws: `BrokenHistory`, or a `Failure` if no replica sends them in time.
    mutating func extend(
        _ run: inout Run, of shard: ClusterStatus.ShardState, through last: LogIndex, from source: NodeID? = nil
    ) async throws {
        let (end, nodes) = (run.end, source.map { [$0] } ?? replicas.nodes(of: shard))
        do {
            let page = try await replicas.page(of: shard.group, after: end, through: last, from: nodes)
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
        throw Failure(.unavailable, "no replica of \(shard.shard) answers")
    }
}
