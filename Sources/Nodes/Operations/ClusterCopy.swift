import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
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

    /// Messages between entities that were sent before the cut, and may arrive after it.
    package var messagesUnderWay: Int { shards.reduce(0) { $0 &+ ($1.point.messages ?? 0) } }

    /// A pause expires after this long, in case this process dies.
    private static let pauseMilliseconds: UInt32 = 1_000
    private static let timeLimit = Duration.milliseconds(1_000)

    /// - Parameter pause: a delay between two shards, for tests.
    package static func take(of cluster: Cluster, within timeout: Duration, pause: Duration = .zero) async throws
        -> ConsistentCut
    {
        try await retrying(within: timeout) { try await attempt(cluster, pause) }
    }

    /// Repeats a step towards a cut until it succeeds.
    static func retrying<Value>(within timeout: Duration, _ step: () async throws -> Value) async throws -> Value {
        let clock = ContinuousClock()
        let end = clock.now + timeout
        var last = "no leader responded"
        repeat {
            do {
                return try await step()
            } catch let failure as Failure {
                last = failure.message
            }
            try await clock.sleep(for: .milliseconds(100))
        } while clock.now < end
        throw OperationFailure(
            .unavailable, "no-cut",
            "the shards could not all be paused at the same time: \(last). Nothing was made. `holdfast cluster "
                + "status` shows whether every shard has a leader. Try again when it has, from a machine that can "
                + "reach every node.")
    }

    private static func attempt(_ cluster: Cluster, _ pause: Duration) async throws -> ConsistentCut {
        let clock = ContinuousClock()
        let status = try await cluster.status()
        var shards: [ShardEnd] = []
        for shard in status.shards where shard.group != .directory {
            guard let owner = shard.owner else { throw Failure(.unavailable, "\(shard.shard) has no leader") }
            guard ShardID(shard.shard) != nil else {
                throw Failure(.unreadableReply, "“\(shard.shard)” is not a shard")
            }
            shards.append(
                ShardEnd(
                    name: shard.shard, group: shard.group, owner: owner, voters: shard.voters,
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
            guard released.map(\.point.checksum) == shards.map(\.point.checksum) else {
                throw Failure(.unavailable, "a shard accepted commands while it was paused")
            }
            return ConsistentCut(
                cluster: status.cluster, shards: released, directory: directory.committed,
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

/// Keeps the members of a cluster from trimming while a backup or a verification reads their entries.
package struct TrimmingPause {
    private let cluster: any ClusterAccess
    private let nodes: [NodeID]
    private let backup = UInt64.random(in: .min ... .max)

    private static let renewalInterval = Duration.seconds(10)

    /// Runs `body` during a pause. Members that do not respond go on trimming; the copy notices if that concerns it.
    package static func of<Value>(
        _ cluster: any ClusterAccess, _ status: ClusterStatus, during body: () async throws -> Value
    ) async throws -> Value {
        let members = status.members.filter(\.isReachable)
        let pause = TrimmingPause(cluster: cluster, nodes: members.map(\.node))
        await pause.send(ReplicaInquiry.TrimPause.millisecondsMax)
        let renewals = Task {
            while (try? await Task.sleep(for: renewalInterval)) != nil {
                await pause.send(ReplicaInquiry.TrimPause.millisecondsMax)
            }
        }
        let result: Result<Value, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        renewals.cancel()
        // In a task of its own, as this one may be cancelled.
        await Task {
            await renewals.value
            await pause.send(0)
        }.value
        return try result.get()
    }

    private func send(_ milliseconds: UInt32) async {
        await withDiscardingTaskGroup { group in
            for node in nodes {
                group.addTask {
                    let pause = ReplicaInquiry.TrimPause(backup: backup, milliseconds: milliseconds)
                    let inquiry = ReplicaInquiry(node: node, group: .directory, .pauseTrimming(pause))
                    _ = await cluster.perform(.cluster(.replica(inquiry)), timeout: .seconds(2))
                }
            }
        }
    }
}

/// Copies every shard's log up to a consistent cut into one journal, from the healthy replicas with the most history;
/// among equals the owners come last.
///
/// A replica has only its newest checkpoint, which must not be after the cut. So `copyCheckpoints` comes before the
/// cut, and `copyLogs` after it. A trimmed log cannot do without its checkpoint. Any other shard has one so that the
/// SQL views need not replay its history, and is copied without it if no replica sends one without placeholders.
struct ClusterCopy {
    /// The name that a cluster's backup has in place of a node's.
    static let nodeName = "backup"

    private let cluster: Cluster
    private var replicas: ReplicaLogs
    private let file: JournalFile
    private let progress: OperationProgress
    /// The logs that `copyCheckpoints` has begun, or that are copied up to an earlier cut.
    private var begun: [GroupID: Log] = [:]
    /// The replica of each group that has the most history.
    private var sources: [GroupID: NodeID] = [:]
    /// The checkpoints of untrimmed shards that wait for their entries. Their rows are staged in the file.
    private var staged: [GroupID: (node: NodeID, checkpoint: WholeCheckpoint)] = [:]
    /// Entries that are copied or trimmed, and all that are known.
    private var (entries, total): (Int64, Int64) = (0, 0)
    /// The cluster has had writes since the copy began.
    private var isThrottled = false
    /// The erased entries that were copied since the cut, until an erasure that lists them is copied.
    private var blanks: [GroupID: Set<LogIndex>] = [:]
    /// Whether there were more than an erasure can list.
    private var hasTooManyBlanks = false
    private var hasIdentity = false

    /// Whether an erasure after the cut may have overwritten entries before it. The copy would have only a part of that
    /// entity's history, so it must go on to a later cut, which includes the erasure.
    var needsLaterCut: Bool { hasTooManyBlanks || blanks.values.contains { !$0.isEmpty } }

    init(of cluster: Cluster, to file: JournalFile, progress: @escaping OperationProgress) {
        self.cluster = cluster
        replicas = ReplicaLogs(of: cluster, timeLimit: .seconds(10))
        self.file = file
        self.progress = progress
    }

    /// A group's log, and how much of it has been copied.
    private struct Log {
        var name: String
        var group: GroupID
        var end = LogPlace()
        var batch = WriteBatch()

        var next: LogIndex { end.index.next }

        init(_ name: String, _ group: GroupID, voters: [NodeID]) {
            self.name = name
            self.group = group
            let id = group == .directory ? nil : ShardID(name)
            batch.createGroup(
                GroupDescriptor(
                    group: group, kind: id?.kind ?? "", number: id?.number ?? 0,
                    configuration: Configuration(voters: voters.sorted())))
        }
    }

    /// Copies the shards' checkpoints, and the trimmed logs up to them. A trimmed log that no replica sends now is left
    /// to `copyLogs`.
    mutating func copyCheckpoints(_ status: ClusterStatus) async throws {
        total = status.shards.reduce(0) { $0 &+ Int64(clamping: $1.commit?.rawValue ?? 0) }
        replicas.avoidUnreachable(in: status)
        for shard in status.shards {
            var log = Log(shard.shard, shard.group, voters: shard.voters)
            for replica in await replicas.longestReplicas(of: shard) {
                do {
                    if replica.first > log.next {
                        try await copyStart(of: &log, from: replica.node, through: nil)
                    } else if shard.group != .directory {
                        try await stageCheckpoint(of: &log, from: replicas.nodes(of: shard).reversed())
                    }
                    sources[shard.group] = replica.node
                    break
                } catch is Failure {
                    continue
                }
            }
            // Its batch is empty once the group is in the file.
            if log.batch.isEmpty { begun[shard.group] = log }
        }
    }

    /// Stages the checkpoint of the first of the nodes that has one, and has not trimmed its log.
    private mutating func stageCheckpoint(of log: inout Log, from nodes: [NodeID]) async throws {
        let group = log.group
        for node in nodes {
            guard await replicas.replica(of: group, on: node)?.first == LogIndex(1) else { continue }
            try write(&log.batch)
            do {
                var last = try await checkpoint(of: group, on: node, through: nil)
                // Otherwise the last parts of all shards would be in memory together.
                log.batch.stage(group, last.state)
                try write(&log.batch)
                let meta = last.state.meta
                last.state = last.state.emptyPart
                last.state.meta = meta
                return staged[group] = (node, last)
            } catch is Failure {
                log.batch.stage(group, nil)
                try write(&log.batch)
            }
        }
    }

    mutating func copyLogs(through cut: ConsistentCut) async throws {
        total = cut.shards.reduce(Int64(clamping: cut.directory.rawValue)) {
            $0 &+ Int64(clamping: $1.point.index.rawValue)
        }
        // Their erasures were committed before this cut.
        blanks = [:]
        hasTooManyBlanks = false
        if !exchange(&hasIdentity, with: true) {
            var batch = WriteBatch()
            // No node has this number, so the copy cannot be used as a node's folder.
            batch.adoptCluster(cut.cluster, node: NodeID(.max), name: Self.nodeName)
            try file.writeCopy(batch)
        }
        // The views read the file from the first entry that is after a checkpoint, so all such entries come last.
        for shard in cut.shards { try await completeCheckpoint(of: shard.group, through: shard.point.index) }
        let members = [cut.coordinator] + cut.directoryMembers.filter { $0 != cut.coordinator }
        try await copy(
            begun[.directory] ?? Log("directory", .directory, voters: members), through: cut.directory, from: members)
        for shard in cut.shards {
            try await copy(
                begun[shard.group] ?? Log(shard.name, shard.group, voters: shard.voters), through: shard.point.index,
                checksum: shard.point.checksum, from: shard.voters.filter { $0 != shard.owner } + [shard.owner])
        }
        try file.tightenViewBounds()
        try file.reclaimAll()
    }

    /// Copies the entries up to a staged checkpoint. If its node fails, the checkpoint is dropped, and `copy` gets the
    /// whole log from any replica.
    private mutating func completeCheckpoint(of group: GroupID, through end: LogIndex) async throws {
        guard let (node, start) = staged.removeValue(forKey: group), var log = begun[group] else { return }
        let before = entries
        do {
            let replica = try await cluster.replicaStatus(of: group, on: node, timeout: .seconds(2))
            if replica.committed > end { isThrottled = true }
            // Only a recovery can have shortened the log since.
            guard start.point.index <= end else { throw Failure(.unavailable, "its checkpoint is newer than the cut") }
            try await copyEntries(of: &log, after: LogPlace(), upTo: start, from: node)
        } catch is Failure {
            entries = before
            log.batch.stage(group, nil)
            try write(&log.batch)
        }
        begun[group] = log
    }

    private mutating func copy(_ log: Log, through end: LogIndex, checksum: UInt64? = nil, from nodes: [NodeID])
        async throws
    {
        var log = log
        let source = sources[log.group]
        let nodes = nodes.filter { $0 == source } + nodes.filter { $0 != source }
        var failures: [String] = []
        for node in nodes {
            do {
                try await copyRest(of: &log, through: end, from: node)
            } catch let failure as Failure {
                // Another replica continues where this one ended, as their logs are equal up to the cut.
                failures.append("node \(node): \(failure.message)")
                continue
            }
            if let checksum, checksum != log.end.checksum {
                throw OperationFailure.corrupt(
                    "\(log.name) on node \(node) differs from its leader's copy at entry \(end). Nothing was made. "
                        + "`holdfast journal verify --connect` finds the first difference.")
            }
            // A node may have failed after some of the entries before its checkpoint.
            log.batch.stage(log.group, nil)
            try write(&log.batch)
            begun[log.group] = log
            return
        }
        throw OperationFailure(
            .unavailable, "no-replica",
            "no replica could send \(log.name) up to entry \(end): \(failures.joined(separator: "; ")). "
                + "Nothing was made; try again.")
    }

    private mutating func copyRest(of log: inout Log, through end: LogIndex, from node: NodeID) async throws {
        let group = log.group
        let replica = try await cluster.replicaStatus(of: group, on: node, timeout: .seconds(2))
        if replica.committed > end { isThrottled = true }
        if replica.first > log.next, log.next <= end { try await copyStart(of: &log, from: node, through: end) }
        while log.next <= end {
            let read = try await page(of: log, on: node, after: log.end, through: end)
            let last = read[read.count - 1]
            log.batch.append(group, read)
            log.batch.hardState(group, term: last.term, vote: nil)
            log.batch.commit(group, last.index)
            log.end = LogPlace(of: last)
            try writeIfFull(&log.batch)
        }
    }

    /// Replaces what is copied of a log by a node's checkpoint, and the entries that the node has kept before it.
    private mutating func copyStart(of log: inout Log, from node: NodeID, through end: LogIndex?) async throws {
        let group = log.group
        let before = try await cluster.replicaStatus(of: group, on: node)
        // Another node may have sent some parts and entries.
        log.batch.stage(group, nil)
        try write(&log.batch)
        let start = try await checkpoint(of: group, on: node, through: end)
        let replica = try await cluster.replicaStatus(of: group, on: node)
        if replica.committed > before.committed { isThrottled = true }
        let place = try await replicas.start(of: group, on: node, upTo: start.point)
        entries &+= Int64(clamping: place.index - log.end.index)
        try await copyEntries(of: &log, after: place, upTo: start, from: node)
    }

    /// Stages the entries up to a staged checkpoint, and makes both the beginning of the log.
    ///
    /// Both come from one node, the entries last: only there are the entities that the checkpoint has erased blank.
    private mutating func copyEntries(
        of log: inout Log, after first: LogPlace, upTo start: WholeCheckpoint, from node: NodeID
    ) async throws {
        let group = log.group
        var (place, batch) = (first, WriteBatch())
        while place.index < start.point.index {
            let read = try await page(of: log, on: node, after: place, through: start.point.index)
            // Nodes do not tell the term of a trimmed entry. Only the first entry of a backup's log depends on it, by
            // not having a lower one.
            let term = place.index == .zero ? Term.zero : read[0].term
            batch.stage(
                group, entries: RetainedEntries(previousTerm: term, previousChecksum: place.checksum, entries: read))
            place = LogPlace(of: read[read.count - 1])
            try writeIfFull(&batch)
        }
        guard place.checksum == start.point.checksum else {
            throw Failure(.unreadableReply, "its checkpoint does not match its entry \(start.point.index)")
        }
        batch.startLog(group, after: start)
        try file.writeCopy(batch)
        log.end = place
    }

    /// The next entries after a place, at least one.
    private mutating func page(of log: Log, on node: NodeID, after place: LogPlace, through last: LogIndex) async throws
        -> [Entry]
    {
        let (group, started) = (log.group, ContinuousClock.now)
        let read: [Entry]
        do {
            read = try await replicas.page(of: group, after: place, through: last, from: [node])
        } catch let gap as ReplicaLogs.Gap {
            throw Failure(.unavailable, gap.reason(at: place.index.next, of: log.name))
        }
        if group != .directory { noteErasures(in: read, of: group) }
        entries &+= Int64(read.count)
        progress(min(entries, total), total)
        // If the cluster is being written to, the copy reads for at most half of the time.
        if isThrottled { try await Task.sleep(for: ContinuousClock.now - started) }
        return read
    }

    private mutating func noteErasures(in entries: [Entry], of group: GroupID) {
        var open = blanks.removeValue(forKey: group) ?? []
        for entry in entries where entry.type == .record {
            if BlankRecord(entry.payload) != nil {
                if open.count < ShardMachine.Traces.listedMax {
                    open.insert(entry.index)
                } else {
                    hasTooManyBlanks = true
                }
            } else if !open.isEmpty {
                for erasure in Erasure.all(in: entry) { open.subtract(erasure.indexes) }
            }
        }
        blanks[group] = open
    }

    private func writeIfFull(_ batch: inout WriteBatch) throws {
        if batch.payloadBytes >= JournalFile.copyBatchBytes { try write(&batch) }
    }

    private func write(_ batch: inout WriteBatch) throws {
        try file.writeCopy(batch)
        batch.removeAll()
    }

    /// Stages the states and keys of a node's checkpoint, and returns its last part.
    private func checkpoint(of group: GroupID, on node: NodeID, through end: LogIndex?) async throws -> WholeCheckpoint
    {
        var remote = RemoteCheckpoint(of: group, on: node, in: cluster, partBytes: RemoteCheckpoint.usualPartBytes)
        while true {
            let (part, isLast) = try await remote.next()
            if let end, part.point.index > end {
                throw Failure(
                    .unavailable,
                    "it has trimmed its log during the backup, and its checkpoint (entry \(part.point.index)) is newer "
                        + "than the cut (\(end))")
            }
            if isLast { return part }
            var batch = WriteBatch()
            batch.stage(group, part.state)
            try file.writeCopy(batch)
        }
    }
}

extension JournalReader {
    /// The shards, as a restore uses them. Those of a cluster's backup count as having no checkpoint unless they are
    /// trimmed. The restore then rebuilds their states, so its result does not depend on the code or the replica that
    /// computed the states in the backup.
    func shardsToRestore() throws -> [ShardStatus] {
        let identity = try identity()
        let isClusterBackup = identity.node == NodeID(.max) && identity.name == ClusterCopy.nodeName
        return try shards().filter { $0.group != .directory }.map { shard in
            var shard = shard
            if isClusterBackup, shard.firstIndex == LogIndex(1) { shard.checkpointIndex = .zero }
            return shard
        }
    }
}
