import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import Logging

/// Snapshots copy what the nodes have of each shard: its checkpoint if it is trimmed, and the entries that are kept.
extension Archiver {
    private struct Copy {
        var name: SnapshotName
        var ends: [GroupID: LogPlace] = [:]
        var sources: [GroupID: NodeID] = [:]
        var hasCheckpoints = false
    }

    /// Stores a history's first snapshot. It is empty for shards that are not trimmed: their log begins with entry 1.
    func beginHistory(in archive: Archive, after earlier: UInt64) async throws -> Head {
        let (logs, time) = try await readLogs()
        let id = uniqueTime(time.now, after: earlier)
        var copy = try await TrimmingPause.of(cluster, logs.status) { @Sendable in
            var logs = logs
            return try await self.copy(&logs, through: Head(history: id, ends: [:]), as: id, to: archive)
        }
        if copy.hasCheckpoints {
            copy.name.from = try await readLogs().time.now
            // Their entries may be trimmed, and an earlier history may have their entities.
            try await add(try await erasures(of: logs.status, history: id), at: copy.name.from, to: archive)
        }
        try await archive.mark(copy.name)
        return Head(history: id, ends: copy.ends, base: copy.name)
    }

    /// Takes a snapshot once the log since the last one is as large as that, so a restore reads about twice its result
    /// at most. While no shard is trimmed, a restore needs the whole log, and there is nothing to gain.
    func takeSnapshotIfDue(in archive: Archive, _ contents: Contents) async throws {
        guard let head, let now = time?.now, let history = contents.histories.last,
            history.id == head.history,
            let last = history.snapshots.last
        else { return }
        let since = contents.log.filter { $0.key.history == history.id && $0.key.lastRound > last.round }
        let size = contents.parts(of: last)?.reduce(0) { $0 &+ (contents.parts[$1] ?? 0) } ?? 0
        // Only what comes before a snapshot can be pruned.
        let isOld =
            settings.prunes && settings.reach.map { max(last.from, history.times.begun).adding($0) < now } == true
        guard since.values.reduce(0, &+) >= (isOld ? 1 : max(size, Int64(settings.pieceBytes))) else { return }
        var logs = try await readLogs().logs
        for shard in logs.shards where try await logs.longestReplica(of: shard).first > LogIndex(1) {
            return try await takeSnapshot(in: archive, after: last)
        }
    }

    func takeSnapshot(in archive: Archive, after earlier: SnapshotName) async throws {
        guard let before = head else { return }
        let (logs, time) = try await readLogs()
        let id = uniqueTime(time.now, after: earlier.id)
        try await TrimmingPause.of(cluster, logs.status) { @Sendable in
            var logs = logs
            var copy = try await self.copy(&logs, through: before, as: id, to: archive)
            do {
                copy.name.from = try await self.moment(including: copy, logs)
            } catch {
                try? await self.discardParts(of: copy.name, in: archive)
                throw error
            }
            try await archive.mark(copy.name)
        }
        upkeep.hasChanges = true
    }

    /// Brings the log up to a snapshot's ends, and checks that no recovery has replaced those meanwhile.
    private func moment(including copy: Copy, _ logs: ClusterLogs) async throws -> WallTime {
        try await round()
        guard let head, head.history == copy.name.history, let moment = head.moment else {
            throw Failure(.unavailable, "the log did not reach the snapshot")
        }
        for shard in logs.status.shards {
            guard let end = copy.ends[shard.group], let node = copy.sources[shard.group], end.index > .zero else {
                continue
            }
            guard end.index <= (moment.ends[shard.group] ?? .zero),
                try await logs.replicas.checksum(of: shard.group, at: end.index, on: node) == end.checksum
            else { throw Failure(.unavailable, "the log of \(shard.shard) did not reach the snapshot") }
        }
        return moment.time
    }

    /// Stores the parts of a snapshot, with each log at least up to where the archive's log ends.
    private func copy(_ logs: inout ClusterLogs, through head: Head, as id: UInt64, to archive: Archive)
        async throws -> Copy
    {
        var copy = Copy(
            name: SnapshotName(
                history: head.history, id: id, round: head.round, from: .zero, parts: 0))
        var piece = Piece()
        // A new history reads nothing of a log that is complete. Other logs choose their node when their turn comes.
        var complete: [GroupID: NodeID] = [:]
        for set in logs.logSets where head.ends.isEmpty {
            complete.merge(await logs.completeReplicas(set)) { $1 }
        }
        do {
            for shard in logs.status.shards {
                // The entries come from the same node, and later: only there are those blank that it has erased.
                let node: NodeID
                var run = Run(shard.group, name: shard.shard, after: LogPlace())
                if let known = complete[shard.group] {
                    node = known
                } else {
                    node = try await begin(&run, of: shard, &logs, in: &copy.name, to: archive)
                }
                if run.checkpoint != nil, shard.group != .directory { copy.hasCheckpoints = true }
                let last = max(run.checkpoint?.point.index ?? .zero, head.ends[shard.group]?.index ?? .zero)
                repeat {
                    if run.end.index < last { try await logs.extend(&run, of: shard, through: last, from: node) }
                    // Checkpoints take several times their size in memory.
                    let limit = run.checkpoint == nil ? settings.pieceBytes : settings.pieceBytes / 4
                    guard piece.bytes + run.bytes >= limit else { continue }
                    try await putPart(Piece(runs: piece.runs + [run]), of: &copy.name, to: archive)
                    piece = Piece()
                    run = Run(shard.group, name: shard.shard, after: run.end)
                } while run.end.index < last
                piece.runs.append(run)
                copy.ends[shard.group] = run.end
                copy.sources[shard.group] = node
            }
            try await putPart(piece, of: &copy.name, to: archive)
        } catch {
            try? await discardParts(of: copy.name, in: archive)
            throw error
        }
        return copy
    }

    /// Chooses the replica with the most history, and replaces the run by its checkpoint if its log is trimmed.
    ///
    /// A replica with placeholders is passed over. If parts of its checkpoint are stored already, the snapshot fails.
    private func begin(
        _ run: inout Run, of shard: ClusterStatus.ShardState, _ logs: inout ClusterLogs,
        in snapshot: inout SnapshotName,
        to archive: Archive
    ) async throws -> NodeID {
        var reason = "no replica of \(shard.shard) responds"
        let parts = snapshot.parts
        for (node, first) in await logs.replicas.longestReplicas(of: shard) where snapshot.parts == parts {
            do {
                if first > LogIndex(1) { run = try await start(of: shard, on: node, logs, in: &snapshot, to: archive) }
                return node
            } catch let failure as Failure where failure.code == .quarantined {
                reason = "node \(node) cannot send \(shard.shard): \(failure.message)"
            }
        }
        throw Failure(.unavailable, reason)
    }

    /// A run with a node's checkpoint, which begins before the first entry that the node has kept. Of a large checkpoint
    /// it has only the last part; the others are stored at once.
    private func start(
        of shard: ClusterStatus.ShardState, on node: NodeID, _ logs: ClusterLogs, in snapshot: inout SnapshotName,
        to archive: Archive
    ) async throws -> Run {
        var remote = RemoteCheckpoint(
            of: shard.group, on: node, in: cluster, partBytes: min(settings.pieceBytes, RemoteCheckpoint.usualPartBytes)
        )
        var known: LogPlace?
        while true {
            let (part, isLast) = try await remote.next()
            let place =
                if let known { known } else {
                    try await logs.replicas.start(of: shard.group, on: node, upTo: part.point)
                }
            known = place
            var run = Run(shard.group, name: shard.shard, after: place)
            run.checkpoint = part
            run.isCheckpointPart = !isLast
            run.bytes = remote.bytesOfLastPart
            if isLast { return run }
            try await putPart(Piece(runs: [run]), of: &snapshot, to: archive)
        }
    }

    private func putPart(_ piece: Piece, of snapshot: inout SnapshotName, to archive: Archive) async throws {
        let name = PartName(history: snapshot.history, snapshot: snapshot.id, number: snapshot.parts)
        try await archive.put(piece, as: name, without: erasures)
        snapshot.parts += 1
    }

    private func discardParts(of snapshot: SnapshotName, in archive: Archive) async throws {
        try await archive.delete(try await archive.names(PartName.self).keys.filter { $0.snapshot == snapshot.id })
    }
}
