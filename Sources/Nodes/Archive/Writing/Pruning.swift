import HoldfastOperations
import HoldfastPrimitives
import Logging

/// The only step that deletes what no other object has.
extension Archiver {
    /// The parts of an unfinished snapshot stay this long, as a paused archiver may still finish it.
    private static let abandonedAfter = Duration.seconds(86_400)

    /// Deletes what comes before the newest snapshot from which all moments within the reach can be restored.
    func prune(in archive: Archive, _ contents: Contents) async throws {
        let time = try await readLogs().time
        if let doubt = time.doubt {
            guard settings.prunes, exchange(&upkeep.loggedDoubt, with: doubt) != doubt else { return }
            return logger.warning("the archive is not pruned while clocks disagree", metadata: ["reason": "\(doubt)"])
        }
        upkeep.loggedDoubt = nil
        let finished = Set(contents.snapshots.keys.map(\.id))
        try await archive.delete(
            contents.parts.keys.filter {
                !finished.contains($0.snapshot) && WallTime(of: $0.snapshot).adding(Self.abandonedAfter) < time.now
                    && $0.snapshot < (finished.max() ?? 0)
            })
        guard let reach = settings.reach,
            let (kept, first) = start(in: Coverage(intact(contents)), reach: reach, at: time)
        else {
            return
        }
        let (history, start) = (first.history, StartName(history: first.history, snapshot: first.id))
        let log = contents.log.filter { ($0.key.history, $0.key.lastRound) < (history, first.round) }
        let parts = contents.parts.filter { ($0.key.history, $0.key.snapshot) < (history, first.id) }
        let snapshots = contents.snapshots.keys.filter { $0 < first }
        guard !log.isEmpty || !parts.isEmpty || !snapshots.isEmpty else { return }
        let metadata: Logger.Metadata = [
            "objects": "\(log.count + parts.count)",
            "bytes": "\(log.values.reduce(0, &+) &+ parts.values.reduce(0, &+))",
        ]
        guard settings.prunes else {
            if exchange(&upkeep.suggestedStart, with: first) != first {
                logger.info(
                    "no restore within the reach needs some objects; pruning would delete them", metadata: metadata)
            }
            return
        }
        // The older objects are the only other way to these moments.
        var reader = HistoryReader(archive, contents, kept, from: first)
        do { while reader.isInSnapshot { _ = try await reader.next() } } catch  where error.isDamage {
            // The next check reads them again.
            for part in contents.parts(of: first) ?? [] { upkeep.tags?[part.text] = nil }
            throw error
        }
        try await archive.mark(start)
        try await archive.delete(contents.ends.keys.filter { $0.history < history })
        try await archive.delete(contents.starts.keys.filter { $0 < start })
        try await archive.delete(snapshots)
        try await archive.delete(parts.keys)
        try await archive.delete(log.keys)
        upkeep.hasChanges = true
        logger.info("pruned the archive", metadata: metadata)
    }

    /// The newest intact snapshot that is older than the reach, even if the clock has jumped once since.
    private func start(in coverage: Coverage, reach: Duration, at time: ClusterTime) -> (History, SnapshotName)? {
        let histories = coverage.histories
        for (offset, history) in histories.enumerated().reversed() where history.times.through > .zero {
            for snapshot in coverage.wholePlans(in: history).map(\.snapshot) {
                // A history without trimmed shards can go back further than it exists, but lacks what it has replaced.
                let taken = max(snapshot.from, history.times.begun)
                guard taken.adding(reach) <= time.now else { continue }
                let later =
                    history.readings(after: snapshot) + histories[(offset + 1)...].flatMap { $0.readings(after: nil) }
                if Timeline.provenLength(of: [taken] + later + [time.now]) >= reach { return (history, snapshot) }
            }
        }
        return nil
    }
}

extension History {
    /// The cluster's time whenever an object was written after a snapshot, in that order.
    fileprivate func readings(after start: SnapshotName?) -> [WallTime] {
        let rounds = log.filter { $0.lastRound > (start?.round ?? 0) }.map { ($0.lastRound, 0, $0.through) }
        let later = snapshots.filter { $0.id > (start?.id ?? 0) }.map { ($0.round, 1, $0.from) }
        return (rounds + later).sorted { ($0.0, $0.1) < ($1.0, $1.1) }.map(\.2).filter { $0 > .zero }
    }
}
