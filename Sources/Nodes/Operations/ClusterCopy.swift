import HoldfastDirectory
import HoldfastEngine
package import HoldfastEntities
import HoldfastJournal
package import HoldfastNode
package import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// The state of every shard of a cluster at one moment.
///
/// Every owner is asked to pause commands, and reports its shard's last entry. Once all have answered, they are
/// released, and each confirms, by a quorum round begun then, that it has led and paused commands since. So at one
/// moment all shards were at these indexes: what was answered before it is in the cut, what was sent after it is not.
package struct ConsistentCut {
    package struct ShardEnd: Sendable {
        package var name: String
        package var id: ShardID
        package var group: GroupID
        package var owner: NodeID
        package var voters: [NodeID]
        package var point: FencePoint
    }

    package var cluster: UniqueID
    package var shards: [ShardEnd]
    /// The directory has all these shards from this entry on.
    package var directory: LogIndex
    package var coordinator: NodeID
    package var directoryMembers: [NodeID]
    /// From the first owner's pause to the last one's release.
    package var heldMilliseconds: Int64

    /// A pause expires after this long, in case this process dies.
    private static let pauseMilliseconds: UInt32 = 1_000
    private static let timeLimit = Duration.milliseconds(1_000)

    /// - Parameter pause: a delay between two shards, for tests.
    package static func take(of cluster: Cluster, within timeout: Duration, pause: Duration = .zero) async throws
        -> ConsistentCut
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
            "the shards could not all be paused at the same time: \(last). Nothing was made. `holdfast cluster "
                + "status` shows whether every shard has an owner; try again when it has settled.")
    }

    private static func attempt(_ cluster: Cluster, _ pause: Duration) async throws -> ConsistentCut {
        let clock = ContinuousClock()
        let status = try await cluster.status()
        var shards: [ShardEnd] = []
        for shard in status.shards where shard.group != .directory {
            guard let owner = shard.owner else { throw Failure(.unavailable, "\(shard.shard) has no owner") }
            guard let id = ShardID(shard.shard) else {
                throw Failure(.unreadableReply, "“\(shard.shard)” is not a shard")
            }
            shards.append(
                ShardEnd(
                    name: shard.shard, id: id, group: shard.group, owner: owner, voters: shard.voters,
                    point: FencePoint(index: .zero, term: .zero, checksum: 0)))
        }
        guard !shards.isEmpty else {
            throw OperationFailure.noSuchThing("the cluster has no shards yet. There is nothing to back up.")
        }
        let token = UInt64.random(in: .min ... .max)
        let begun = clock.now
        do {
            shards = try await each(shards, pause) { (shard) throws(Failure) in
                try await cluster.fence(
                    shard.group, on: shard.owner, backup: token, milliseconds: pauseMilliseconds, timeout: timeLimit)
            }
            // Shards created meanwhile are not paused.
            let directory = try await cluster.replicaStatus(of: .directory, on: status.coordinator, timeout: timeLimit)
            let later = try await cluster.status(timeout: timeLimit)
            guard later.shards.map(\.group) == status.shards.map(\.group) else {
                throw Failure(.unavailable, "an entity kind was registered meanwhile")
            }
            let released = try await each(shards) { (shard) throws(Failure) in
                try await cluster.liftFence(shard.group, on: shard.owner, backup: token, timeout: timeLimit)
            }
            guard released.map(\.point) == shards.map(\.point) else {
                throw Failure(.unavailable, "a shard accepted commands while it was paused")
            }
            return ConsistentCut(
                cluster: status.cluster, shards: shards, directory: directory.committed,
                coordinator: status.coordinator,
                directoryMembers: status.shards.first { $0.group == .directory }?.voters ?? [],
                heldMilliseconds: Int64((clock.now - begun) / .milliseconds(1)))
        } catch {
            // Release the others, so that their callers need not wait until the pauses expire.
            _ = try? await each(shards) { (shard) throws(Failure) in
                (try? await cluster.liftFence(shard.group, on: shard.owner, backup: token, timeout: timeLimit))
                    ?? shard.point
            }
            throw error
        }
    }

    /// Asks all shards' owners concurrently, and returns the shards with the points that they answered.
    private static func each(
        _ shards: [ShardEnd], _ pause: Duration = .zero,
        _ ask: @escaping @Sendable (ShardEnd) async throws(Failure) -> FencePoint
    ) async throws -> [ShardEnd] {
        try await withThrowingTaskGroup(of: (Int, FencePoint).self) { group in
            for (position, shard) in shards.enumerated() {
                group.addTask {
                    try await ContinuousClock().sleep(for: pause * position)
                    return (position, try await ask(shard))
                }
            }
            var answered = shards
            for try await (position, point) in group { answered[position].point = point }
            return answered
        }
    }
}

/// Copies every shard's log up to a consistent cut into one journal, from any healthy replicas; the owners come last.
struct ClusterCopy {
    let cluster: Cluster
    let cut: ConsistentCut
    let progress: OperationProgress
    /// Also copies each shard's checkpoint, unless it is newer than the cut.
    let copiesStates: Bool
    private var entries = 0
    /// The cluster has had writes since the cut.
    private var isThrottled = false
    private let total: Int64

    /// How long to wait for a replica that has not reached the cut.
    private static let timeLimit = Duration.seconds(5)

    init(of cluster: Cluster, at cut: ConsistentCut, copiesStates: Bool, progress: @escaping OperationProgress) {
        self.cluster = cluster
        self.cut = cut
        self.copiesStates = copiesStates
        self.progress = progress
        total = cut.shards.reduce(0) { $0 &+ Int64(clamping: $1.point.index.rawValue) }
    }

    mutating func write(to file: JournalFile) async throws {
        var batch = WriteBatch()
        // No node has this number, so the copy cannot be used as a node's folder.
        batch.adoptCluster(cut.cluster, node: NodeID(.max), name: "backup")
        try file.write(batch)
        let followers = cut.directoryMembers.filter { $0 != cut.coordinator }
        try await copy(
            Log(name: "directory", group: .directory, end: cut.directory), from: [cut.coordinator] + followers, to: file
        )
        for shard in cut.shards {
            let log = Log(
                name: shard.name, group: shard.group, id: shard.id, end: shard.point.index,
                expectedChecksum: shard.point.checksum)
            try await copy(log, from: shard.voters.filter { $0 != shard.owner } + [shard.owner], to: file)
        }
    }

    /// A group's log, and how much of it has been copied.
    private struct Log {
        var name: String
        var group: GroupID
        /// Nil for the directory.
        var id: ShardID?
        var end: LogIndex
        var expectedChecksum: UInt64?
        var isTrimmed = false
        var next = LogIndex(1)
        var checksum: UInt64 = 0
        var batch = WriteBatch()
    }

    private mutating func copy(_ log: Log, from nodes: [NodeID], to file: JournalFile) async throws {
        var log = log
        let descriptor = GroupDescriptor(
            group: log.group, kind: log.id?.kind ?? "", number: log.id?.number ?? 0,
            configuration: Configuration(voters: nodes.sorted()))
        log.batch.createGroup(descriptor)
        var states: WholeCheckpoint?
        for node in nodes where copiesStates && log.id != nil && states == nil {
            states = try? await checkpoint(of: log.group, on: node, through: log.end)
        }
        var failures: [String] = []
        for node in nodes {
            do {
                try await copyRest(of: &log, from: node, to: file)
            } catch let failure as Failure {
                // Another replica continues where this one ended, as their logs are equal up to the cut.
                failures.append("node \(node): \(failure.message)")
                continue
            }
            if let expected = log.expectedChecksum, expected != log.checksum {
                throw OperationFailure.corrupt(
                    "\(log.name) on node \(node) differs from its owner's copy at entry \(log.end). Nothing was made. "
                        + "`holdfast journal verify --connect` finds the first difference.")
            }
            if let states, !log.isTrimmed { log.batch.checkpoint(log.group, at: states.point, states.state) }
            return try file.write(log.batch)
        }
        throw OperationFailure(
            .unavailable, "no-replica",
            "no replica could send \(log.name) up to entry \(log.end): \(failures.joined(separator: "; ")). "
                + "Nothing was made; try again.")
    }

    private mutating func copyRest(of log: inout Log, from node: NodeID, to file: JournalFile) async throws {
        let group = log.group
        let replica = try await reach(log.end, of: group, on: node)
        if replica.committed > log.end { isThrottled = true }
        if replica.first > log.next {
            // The first entries are trimmed, so the copy begins with the checkpoint.
            let start = try await checkpoint(of: group, on: node, through: log.end)
            log.batch.startLog(group, after: start)
            log.isTrimmed = true
            log.next = start.point.index.next
            log.checksum = start.point.checksum
        }
        while log.next <= log.end {
            let begun = ContinuousClock.now
            let read = try await cluster.entries(of: group, on: node, from: log.next, through: log.end)
            guard let last = read.last, read.first?.index == log.next else {
                throw Failure(.unreadableReply, "it did not send entry \(log.next)")
            }
            log.checksum = try Self.checksum(of: read, after: log.checksum)
            log.batch.append(group, read)
            log.batch.hardState(group, term: last.term, vote: nil)
            log.batch.commit(group, last.index)
            log.next = last.index.next
            entries += read.count
            progress(Int64(entries), total)
            if log.batch.payloadBytes >= JournalFile.copyBatchBytes {
                try file.write(log.batch)
                log.batch.removeAll()
            }
            // If the cluster is being written to, the copy uses at most half of the time.
            if isThrottled { try await Task.sleep(for: ContinuousClock.now - begun) }
        }
    }

    /// Verifies the chain of checksums, and returns its end.
    private static func checksum(of entries: [Entry], after previous: UInt64) throws -> UInt64 {
        try entries.reduce(previous) { previous, entry in
            guard entry.follows(previous) else {
                throw Failure(.unreadableReply, "the checksum of its entry \(entry.index) is wrong")
            }
            return entry.checksum
        }
    }

    /// Waits until the node has the cut's last entry on its disk.
    private func reach(_ end: LogIndex, of group: GroupID, on node: NodeID) async throws(Failure) -> ReplicaStatus {
        let clock = ContinuousClock()
        let limit = clock.now + Self.timeLimit
        while true {
            let replica = try await cluster.replicaStatus(of: group, on: node, timeout: .seconds(2))
            if replica.committed >= end { return replica }
            guard clock.now < limit else {
                throw Failure(.unavailable, "it is at entry \(replica.committed), the cut at \(end)")
            }
            try? await clock.sleep(for: .milliseconds(50))
        }
    }

    private func checkpoint(
        of group: GroupID, on node: NodeID, through end: LogIndex
    ) async throws(Failure) -> WholeCheckpoint {
        let found = try await cluster.checkpoint(of: group, on: node)
        guard found.point.index <= end else {
            throw Failure(
                .unavailable,
                "its log is trimmed, and its checkpoint (entry \(found.point.index)) is newer than the cut "
                    + "(\(end)): try again, or raise --retain")
        }
        do throws(MalformedBytes) {
            return WholeCheckpoint(point: found.point, state: try ShardCheckpoint(encoded: found.bytes))
        } catch {
            throw Failure(.unreadableReply, "its checkpoint cannot be read: \(error)")
        }
    }
}
