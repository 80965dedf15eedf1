import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// The newest history cannot be continued.
struct BrokenHistory: Error {
    var reason: String
    /// The history, if it is damaged.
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
    /// Nodes that are not asked again, so that each costs one time-out at most.
    private var silent: Set<NodeID>

    private static let timeLimit = Duration.seconds(2)
    private static let questionsAtOnce = 256

    init(of cluster: any ClusterAccess) async throws(Failure) {
        self.cluster = cluster
        status = try await cluster.status(timeout: Self.timeLimit)
        silent = Set(status.members.filter { !$0.isReachable }.map(\.node))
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

    /// The owner first, as it is the first to have new entries.
    private func nodes(of shard: ClusterStatus.ShardState) -> [NodeID] {
        (shard.voters.filter { $0 == shard.owner } + shard.voters.filter { $0 != shard.owner })
            .filter { !silent.contains($0) }
    }

    private mutating func replica(of group: GroupID, on node: NodeID) async -> ReplicaStatus? {
        do { return try await cluster.replicaStatus(of: group, on: node, timeout: Self.timeLimit) } catch {
            if [.timedOut, .unavailable].contains(error.code) { silent.insert(node) }
            return nil
        }
    }

    /// Appends the next page of entries to a run.
    /// - Parameter source: the only node to ask; nil for any.
    /// - Throws: `BrokenHistory`, or a `Failure` if no replica sends them in time.
    mutating func extend(
        _ run: inout Run, of shard: ClusterStatus.ShardState, through last: LogIndex, from source: NodeID? = nil
    ) async throws {
        let (group, next) = (shard.group, run.end.index.next)
        let limit = ContinuousClock.now + Self.timeLimit
        repeat {
            var firsts: [LogIndex] = []
            for node in source.map({ [$0] }) ?? nodes(of: shard) {
                guard let replica = await replica(of: group, on: node) else { continue }
                firsts.append(replica.first)
                guard replica.first <= next, replica.committed >= next,
                    let page = try? await cluster.entries(
                        of: group, on: node, from: next, through: min(last, replica.committed), timeout: Self.timeLimit),
                    page.first?.index == next
                else { continue }
                // The node has verified them against its own log.
                guard page.allSatisfy({ run.append($0) }) else {
                    throw BrokenHistory(
                        reason: "\(shard.shard) has other entries than those that are archived", hasOtherEntries: true)
                }
                return
            }
            if source == nil, let first = firsts.min(), first > next {
                throw BrokenHistory(
                    reason: "entry \(next) of \(shard.shard) is trimmed, and not in the archive", isTrimmed: true)
            }
            // An entry is committed a moment before it is on the owner's disk.
            try await Task.sleep(for: .milliseconds(20))
        } while ContinuousClock.now < limit
        throw Failure(.unavailable, "no replica sent entry \(next) of \(shard.shard)")
    }

    /// The replica with the most history, and where its log begins. Among equals the owner comes last.
    mutating func longestReplica(of shard: ClusterStatus.ShardState) async throws(Failure) -> (
        node: NodeID, first: LogIndex
    ) {
        var best: (node: NodeID, first: LogIndex)?
        for node in nodes(of: shard).reversed() where best?.first != LogIndex(1) {
            guard let replica = await replica(of: shard.group, on: node) else { continue }
            if replica.first < (best?.first ?? LogIndex(.max)) { best = (node, replica.first) }
        }
        guard let best else { throw Failure(.unavailable, "no replica of \(shard.shard) answers") }
        return best
    }

    /// The place before the first entry that a node has kept, given its checkpoint.
    func start(of shard: ClusterStatus.ShardState, on node: NodeID, upTo point: SnapshotPoint) async throws
        -> LogPlace
    {
        let limit = ContinuousClock.now + Self.timeLimit
        while true {
            // A node can tell the checksum before its first entry, but not that of entry 0.
            let before = max(try await cluster.replicaStatus(of: shard.group, on: node).first.previous, LogIndex(1))
            if before == point.index { return LogPlace(index: before, term: point.term, checksum: point.checksum) }
            guard before < point.index else { throw Failure(.unavailable, "\(shard.shard) was trimmed meanwhile") }
            do { return LogPlace(index: before, checksum: try await checksum(of: shard, at: before, on: node)) } catch {
                // A trim that began before trimming was paused is in the file a moment before the node reports it.
                guard ContinuousClock.now < limit else { throw error }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    func checksum(of shard: ClusterStatus.ShardState, at index: LogIndex, on node: NodeID) async throws -> UInt64 {
        let digest = try await cluster.digest(of: shard.group, on: node, from: index, through: index)
        guard digest.damage == nil else { throw Failure(.unavailable, "\(shard.shard) was trimmed meanwhile") }
        return digest.checksum
    }
}
