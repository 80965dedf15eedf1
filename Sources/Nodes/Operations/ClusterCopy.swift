internal import HoldfastDirectory
package import HoldfastEngine
package import HoldfastEntities
internal import HoldfastJournal
package import HoldfastNode
package import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// The state of every shard of a cluster at one moment.
///
/// Every owner is asked to hold commands, and reports its shard's last entry. Once all have answered, they are
/// released, and each confirms, by a quorum round begun then, that it has led and held commands since. So at one moment
/// all shards were at these indexes: what was answered before it is in the cut, what was sent after it is not.
package struct ClusterCut {
    package struct Shard: Sendable {
        package var name: String
        package var id: ShardID
        package var group: GroupID
        package var owner: NodeID
        package var voters: [NodeID]
        package var point: CutPoint
    }

    package var cluster: UniqueID
    package var shards: [Shard]
    /// The directory has all these shards from this entry on.
    package var directory: LogIndex
    package var coordinator: NodeID
    package var directoryMembers: [NodeID]
    /// From the first owner's hold to the last one's release.
    package var heldMilliseconds: Int64

    /// A hold expires after this long, in case this process dies.
    private static let holdMilliseconds: UInt32 = 1_000
    private static let patience = Duration.milliseconds(1_000)

    /// - Parameter pause: between the holds of two shards, for tests.
    package static func take(of cluster: Cluster, within timeout: Duration, pause: Duration = .zero) async throws
        -> ClusterCut
    {
        let clock = ContinuousClock()
        let end = clock.now + timeout
        var last = "no owner answered"
        repeat {
            do {
                return try await attempt(cluster, pause)
            } catch let failure as Failure {
                last = failure.message
            }
            try await clock.sleep(for: .milliseconds(100))
        } while clock.now < end
        throw OperationFailure(
            .unavailable, "no-cut",
            "the shards could not all be held still at one moment: \(last). Nothing was made. `holdfast cluster status` shows whether every "
                + "shard has an owner; try again when it has settled.")
    }

    private static func attempt(_ cluster: Cluster, _ pause: Duration) async throws -> ClusterCut {
        let clock = ContinuousClock()
        let status = try await cluster.status()
        var shards: [Shard] = []
        for shard in status.shards where shard.group != .directory {
            guard let owner = shard.owner else { throw Failure(.unavailable, "\(shard.shard) has no owner") }
            guard let id = ShardID(shard.shard) else { throw Failure(.unreadableReply, "“\(shard.shard)” is no shard") }
            shards.append(
                Shard(
                    name: shard.shard, id: id, group: shard.group, owner: owner, voters: shard.voters,
                    point: CutPoint(index: .zero, term: .zero, checksum: 0)))
        }
        guard !shards.isEmpty else {
            throw OperationFailure(
                .noSuchThing, "not-found", "the cluster has no shards yet. There is nothing to back up.")
        }
        let token = UInt64.random(in: .min ... .max)
        let begun = clock.now
        do {
            try await each(&shards, pause) { (shard) throws(Failure) in
                try await cluster.hold(
                    shard.group, on: shard.owner, cut: token, milliseconds: holdMilliseconds, timeout: patience)
            }
            // Shards created meanwhile are not held.
            let directory = try await cluster.standing(of: .directory, on: status.coordinator, timeout: patience)
            let later = try await cluster.status(timeout: patience)
            guard later.shards.map(\.group) == status.shards.map(\.group) else {
                throw Failure(.unavailable, "an entity kind was registered at this moment")
            }
            let held = shards
            try await each(&shards) { (shard) throws(Failure) in
                try await cluster.release(shard.group, on: shard.owner, cut: token, timeout: patience)
            }
            guard held.map(\.point) == shards.map(\.point) else { throw Failure(.unavailable, "a shard moved on") }
            let time = clock.now - begun
            return ClusterCut(
                cluster: status.cluster, shards: shards, directory: directory.committed,
                coordinator: status.coordinator,
                directoryMembers: status.shards.first { $0.group == .directory }?.voters ?? [],
                heldMilliseconds: time.components.seconds * 1_000 + time.components.attoseconds / 1_000_000_000_000_000)
        } catch {
            // Release the others, so that their callers need not wait until the holds expire.
            var abandoned = shards
            try? await each(&abandoned) { (shard) throws(Failure) in
                (try? await cluster.release(shard.group, on: shard.owner, cut: token, timeout: patience)) ?? shard.point
            }
            throw error
        }
    }

    /// Asks all shards' owners at once.
    private static func each(
        _ shards: inout [Shard], _ pause: Duration = .zero,
        _ ask: @escaping @Sendable (Shard) async throws(Failure) -> CutPoint
    ) async throws {
        let asked = shards
        let points = try await withThrowingTaskGroup(of: (Int, CutPoint).self) { group in
            for (position, shard) in asked.enumerated() {
                group.addTask {
                    try await ContinuousClock().sleep(for: pause * position)
                    return (position, try await ask(shard))
                }
            }
            var points: [(Int, CutPoint)] = []
            for try await point in group { points.append(point) }
            return points
        }
        for (position, point) in points { shards[position].point = point }
    }
}

/// Copies every shard's log up to a cut into one journal, from any healthy replicas; the owners come last.
struct ClusterCopy {
    let cluster: Cluster
    let cut: ClusterCut
    let progress: OperationProgress
    private(set) var entries = 0
    /// The cluster has had writes since the cut.
    private var isRestful = false
    private let total: Int64

    /// Payload bytes written in one transaction.
    private static let batchBytes = 4 << 20
    /// How long to wait for a replica that has not reached the cut.
    private static let patience = Duration.seconds(5)

    init(of cluster: Cluster, at cut: ClusterCut, progress: @escaping OperationProgress) {
        self.cluster = cluster
        self.cut = cut
        self.progress = progress
        total = cut.shards.reduce(0) { $0 &+ Int64(clamping: $1.point.index.rawValue) }
    }

    mutating func write(to file: JournalFile) async throws {
        var batch = WriteBatch()
        // No node has this number, so the copy cannot be used as a node's folder.
        batch.adoptCluster(cut.cluster, node: NodeID(.max), name: "backup")
        try file.write(batch)
        try await copy(
            .directory, kind: "", number: 0, "directory", through: cut.directory, checksum: nil,
            from: [cut.coordinator] + cut.directoryMembers.filter { $0 != cut.coordinator }, to: file)
        for shard in cut.shards {
            try await copy(
                shard.group, kind: shard.id.kind, number: shard.id.number, shard.name, through: shard.point.index,
                checksum: shard.point.checksum, from: shard.voters.filter { $0 != shard.owner } + [shard.owner],
                to: file)
        }
    }

    private mutating func copy(
        _ group: GroupID, kind: String, number: Int, _ name: String, through end: LogIndex, checksum: UInt64?,
        from nodes: [NodeID],
        to file: JournalFile
    ) async throws {
        var batch = WriteBatch()
        batch.createGroup(
            GroupDescriptor(
                group: group, kind: kind, number: number, configuration: Configuration(voters: nodes.sorted())))
        var next = LogIndex(1)
        var chain: UInt64 = 0
        var trouble: [String] = []
        for node in nodes {
            do {
                let standing = try await reach(end, of: group, on: node)
                if standing.committed > end { isRestful = true }
                if standing.first > next {
                    // The first entries are trimmed, so the copy begins with the checkpoint.
                    let start = try await checkpoint(of: group, on: node, through: end)
                    batch.hardState(group, term: start.point.term, vote: nil)
                    batch.installSnapshot(group, at: start.point, start.state)
                    next = start.point.index.next
                    chain = start.point.checksum
                }
                while next <= end {
                    let begun = ContinuousClock.now
                    let read = try await cluster.entries(of: group, on: node, from: next, through: end)
                    guard let last = read.last, read.first?.index == next else {
                        throw Failure(.unreadableReply, "it does not give entry \(next)")
                    }
                    for entry in read {
                        guard entry.follows(chain) else {
                            throw Failure(.unreadableReply, "the checksum of its entry \(entry.index) is wrong")
                        }
                        chain = entry.checksum
                    }
                    batch.append(group, read)
                    batch.hardState(group, term: last.term, vote: nil)
                    batch.commit(group, last.index)
                    next = last.index.next
                    entries += read.count
                    progress(Int64(entries), total)
                    if batch.payloadBytes >= Self.batchBytes {
                        try file.write(batch)
                        batch.removeAll()
                    }
                    // If the cluster is being written to, the copy uses at most half of the time.
                    if isRestful { try await Task.sleep(for: ContinuousClock.now - begun) }
                }
            } catch let failure as Failure {
                // Another replica continues where this one ended, as their logs are equal up to the cut.
                trouble.append("node \(node): \(failure.message)")
                continue
            }
            try file.write(batch)
            guard checksum == nil || checksum == chain else {
                throw OperationFailure(
                    .journal, "corrupt",
                    "\(name) of node \(node) is not what its owner has: the checksums at entry \(end) differ. Nothing was made. "
                        + "`holdfast journal verify --connect` says where they part.")
            }
            return
        }
        throw OperationFailure(
            .unavailable, "no-replica",
            "no replica could give all of \(name) up to entry \(end): \(trouble.joined(separator: "; ")). Nothing was made; try again."
        )
    }

    /// Waits until the node has the cut's last entry on its disk.
    private func reach(_ end: LogIndex, of group: GroupID, on node: NodeID) async throws(Failure) -> ReplicaStanding {
        let clock = ContinuousClock()
        let limit = clock.now + Self.patience
        while true {
            let standing = try await cluster.standing(of: group, on: node, timeout: .seconds(2))
            if standing.committed >= end { return standing }
            guard clock.now < limit else {
                throw Failure(.unavailable, "it is at entry \(standing.committed), the cut at \(end)")
            }
            try? await clock.sleep(for: .milliseconds(50))
        }
    }

    private func checkpoint(
        of group: GroupID, on node: NodeID, through end: LogIndex
    ) async throws(Failure) -> (point: SnapshotPoint, state: ShardCheckpoint) {
        let found = try await cluster.checkpoint(of: group, on: node)
        guard found.point.index <= end else {
            throw Failure(
                .unavailable,
                "its log is trimmed, and its checkpoint (entry \(found.point.index)) is newer than the cut (\(end)): try again, or have the "
                    + "nodes retain more entries")
        }
        do throws(MalformedBytes) {
            return (found.point, try ShardCheckpoint(encoded: found.bytes))
        } catch {
            throw Failure(.unreadableReply, "its checkpoint cannot be read: \(error)")
        }
    }
}
