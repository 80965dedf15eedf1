package import HoldfastEntities
package import HoldfastNode
package import HoldfastPrimitives
package import HoldfastProtocol
package import HoldfastRaft

/// An entry's place in its log.
package struct LogPlace: Hashable, Sendable {
    package var index: LogIndex
    /// Zero if the entry is trimmed, as nodes do not tell its term.
    package var term: Term
    package var checksum: UInt64

    package init(index: LogIndex = .zero, term: Term = .zero, checksum: UInt64 = 0) {
        self.index = index
        self.term = term
        self.checksum = checksum
    }

    package init(of entry: Entry) { self.init(index: entry.index, term: entry.term, checksum: entry.checksum) }
}

/// Reads the logs of a running cluster's replicas, for a backup or an archive.
package struct ReplicaLogs: Sendable {
    /// Why no replica continues a log.
    package enum Gap: Error {
        case trimmed, differs, unanswered
    }

    private let cluster: any ClusterAccess
    private let timeLimit: Duration
    /// Nodes that are not chosen again, so that each costs one time-out at most.
    private var silent: Set<NodeID> = []

    private static let statusLimit = Duration.seconds(2)

    /// - Parameter timeLimit: for a page of entries, and for a replica that has not reached them.
    package init(of cluster: any ClusterAccess, timeLimit: Duration) {
        self.cluster = cluster
        self.timeLimit = timeLimit
    }

    package mutating func avoidUnreachable(in status: ClusterStatus) {
        silent.formUnion(status.members.filter { !$0.isReachable }.map(\.node))
    }

    /// The owner first, as it is the first to have new entries.
    package func nodes(of shard: ClusterStatus.ShardState) -> [NodeID] {
        (shard.voters.filter { $0 == shard.owner } + shard.voters.filter { $0 != shard.owner })
            .filter { !silent.contains($0) }
    }

    /// Nil if the node has no replica, or does not respond.
    mutating func replica(of group: GroupID, on node: NodeID) async -> ReplicaStatus? {
        do { return try await cluster.replicaStatus(of: group, on: node, timeout: Self.statusLimit) } catch {
            if [.timedOut, .unavailable].contains(error.code) { silent.insert(node) }
            return nil
        }
    }

    /// The replicas with the most history first, and where their logs begin. Among equals the owner comes last.
    ///
    /// Nodes may retain different amounts.
    package mutating func longestReplicas(of shard: ClusterStatus.ShardState) async -> [(node: NodeID, first: LogIndex)]
    {
        var found: [(node: NodeID, first: LogIndex)] = []
        for node in nodes(of: shard).reversed() where found.last?.first != LogIndex(1) {
            if let replica = await replica(of: shard.group, on: node) { found.append((node, replica.first)) }
        }
        return found.sorted { $0.first < $1.first }
    }

    /// The next entries after a place, at least one, from the first of the nodes that has them.
    /// - Throws: a `Gap`, or a cancellation.
    package mutating func page(of group: GroupID, after place: LogPlace, through last: LogIndex, from nodes: [NodeID])
        async throws -> [Entry]
    {
        let (next, limit) = (place.index.next, ContinuousClock.now + timeLimit)
        repeat {
            var firsts: [LogIndex] = []
            for node in nodes where nodes.count == 1 || !silent.contains(node) {
                guard let replica = await replica(of: group, on: node) else { continue }
                firsts.append(replica.first)
                guard replica.first <= next, replica.committed >= next,
                    let page = try? await cluster.entries(
                        of: group, on: node, from: next, through: min(last, replica.committed), timeout: timeLimit),
                    page.first?.index == next
                else { continue }
                // The node has verified them against its own log.
                let checksums = [place.checksum] + page.map(\.checksum)
                guard zip(page, checksums).allSatisfy({ $0.follows($1) }) else { throw Gap.differs }
                return page
            }
            if let first = firsts.min(), first > next { throw Gap.trimmed }
            // An entry is committed a moment before it is on the owner's disk.
            try await Task.sleep(for: .milliseconds(20))
        } while ContinuousClock.now < limit
        throw Gap.unanswered
    }

    /// The place before the first entry that a node has kept, given its checkpoint.
    package func start(of group: GroupID, on node: NodeID, upTo point: SnapshotPoint) async throws -> LogPlace {
        let limit = ContinuousClock.now + Self.statusLimit
        while true {
            // A node can tell the checksum before its first entry, but not that of entry 0.
            let before = max(try await cluster.replicaStatus(of: group, on: node).first.previous, LogIndex(1))
            if before == point.index { return LogPlace(index: before, term: point.term, checksum: point.checksum) }
            guard before < point.index else { throw Self.trimmed(before) }
            do { return LogPlace(index: before, checksum: try await checksum(of: group, at: before, on: node)) } catch {
                // A node that has missed the pause of trimming may have trimmed since its status.
                guard ContinuousClock.now < limit else { throw error }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    package func checksum(of group: GroupID, at index: LogIndex, on node: NodeID) async throws(Failure) -> UInt64 {
        let digest = try await cluster.digest(of: group, on: node, from: index, through: index)
        guard digest.damage == nil else { throw Self.trimmed(index) }
        return digest.checksum
    }

    private static func trimmed(_ index: LogIndex) -> Failure {
        Failure(.unavailable, "entry \(index) was trimmed meanwhile")
    }
}

extension ReplicaLogs.Gap {
    package func reason(at index: LogIndex, of shard: String) -> String {
        switch self {
        case .trimmed: "entry \(index) of \(shard) is trimmed"
        case .differs: "the entries of \(shard) from \(index) on do not continue those that are copied"
        case .unanswered: "no replica sent entry \(index) of \(shard)"
        }
    }
}
