import HoldfastPrimitives

/// Deletes the rows of trimmed, retired and replaced logs, which the table `discards` lists.
///
/// The replicas take turns, a few rows each. Their entries share pages, so one replica at a time would write a page for
/// each row.
extension JournalFile {
    private struct Discard {
        var replica: Int64
        var before: LogIndex
    }

    private enum Outcome {
        /// There may be more.
        case deleted
        case finished
        /// No segment lists the rest yet, so it cannot be distinguished from rows that stay. It waits for the next
        /// flush of positions.
        case unlisted
    }

    /// Fewer rows are not worth rewriting a segment.
    private static let rowsPerReplicaMin = 16

    /// Takes a step in a transaction of its own.
    /// - Returns: the rows and pages that it has deleted.
    func deleteDiscarded(rows: Int) throws(JournalError) -> Int {
        // Erased data does not wait for the next flush of positions.
        if discardsHaveErasedData { unlisted.removeAll() }
        let all = try reading(discards)
        if discardsHaveErasedData { noteErasedDiscards(among: all) }
        guard !all.isEmpty else {
            hasDiscards = false
            return 0
        }
        let turns = all.filter { $0.replica > trimmedReplica } + all.filter { $0.replica <= trimmedReplica }
        var spent = 0
        try transaction { () throws(JournalError) in
            let meter = try DeletionMeter(connection)
            for discard in turns where spent < rows {
                try meter.begin(limit: min(max(rows / all.count, Self.rowsPerReplicaMin), rows - spent))
                try delete(discard, meter)
                spent += max(meter.spent, 1)
                trimmedReplica = discard.replica
            }
            KillPoint.pass(.reclaim)
        }
        return spent
    }

    /// Those that can be deleted now.
    private func discards() throws(JournalError) -> [Discard] {
        let kept = unlisted.union(staged.values.compactMap(\.replica))
        let row = try connection.prepare("SELECT replica, before_index FROM discards ORDER BY replica")
        var found: [Discard] = []
        while try row.step() { found.append(Discard(replica: row.integer(0), before: LogIndex(row.unsigned(1)))) }
        return found.filter { !kept.contains($0.replica) }
    }

    /// An erasure waits for the rows that were dropped before it. Under load there are always later ones.
    private func noteErasedDiscards(among all: [Discard]) {
        var left: [Int64: LogIndex] = [:]
        for discard in all {
            left[discard.replica] = if let erasedDiscards { erasedDiscards[discard.replica] } else { discard.before }
        }
        erasedDiscards = left
        guard left.isEmpty else { return }
        walHasErasedData = true
        discardsHaveErasedData = false
    }

    private func delete(_ discard: Discard, _ meter: DeletionMeter) throws(JournalError) {
        let replica = discard.replica
        let erasedBefore = erasedDiscards?[replica]
        let before = erasedBefore ?? discard.before
        var outcome = try deleteEntries(of: replica, before: before, meter)
        if outcome == .finished, before == Self.wholeReplica { outcome = try deleteState(of: replica, meter) }
        switch outcome {
        case .deleted: break
        case .finished:
            erasedDiscards?[replica] = nil
            if before == discard.before { try connection.execute("DELETE FROM discards WHERE replica = \(replica)") }
        case .unlisted:
            unlisted.insert(replica)
            if erasedBefore != nil { rowsSinceFlush = max(rowsSinceFlush, options.rowsPerFlush) }
        }
    }

    private func deleteEntries(of replica: Int64, before: LogIndex, _ meter: DeletionMeter) throws(JournalError)
        -> Outcome
    {
        while let segment = try log.firstSegment(replica), segment.first < before {
            let count = try deleteRows(segment.positions.prefix(before - segment.first), of: replica, meter)
            try rewrite(segment, keeping: count..<segment.positions.count)
            if meter.isUsedUp { return .deleted }
        }
        guard let run = index.run(replica), run.first < before else { return .finished }
        guard before == Self.wholeReplica else { return .unlisted }
        // From the end, as a start expects these rows without gaps.
        let count = try deleteRows(run.positions.reversed(), of: replica, meter)
        _ = index.truncate(replica, from: run.first + (run.positions.count - count))
        return meter.isUsedUp ? .deleted : .finished
    }

    /// - Returns: how many of the first ones it has deleted; at least one.
    private func deleteRows(_ positions: some Sequence<Int64>, of replica: Int64, _ meter: DeletionMeter)
        throws(JournalError) -> Int
    {
        var count = 0
        for position in positions {
            try deleteRow(position, of: replica)
            count += 1
            try meter.add(rows: 1)
            if meter.isUsedUp { break }
        }
        return count
    }

    private func deleteState(of replica: Int64, _ meter: DeletionMeter) throws(JournalError) -> Outcome {
        for list in KeyList.all(of: replica) where !meter.isUsedUp {
            try meter.add(rows: try deleteKeys(of: list, through: Self.wholeReplica, about: meter.left))
        }
        for (table, key) in [
            ("entities", "entity"), ("sessions", "client"), ("request_keys", "log_index"), ("work", "id"),
            ("erasures", "entity"),
        ] where !meter.isUsedUp {
            // Row by row, as one may have megabytes.
            let delete = try connection.prepare(
                """
                DELETE FROM \(table) WHERE replica = \(replica)
                AND \(key) = (SELECT min(\(key)) FROM \(table) WHERE replica = \(replica))
                """)
            while !meter.isUsedUp {
                try delete.run()
                guard connection.changes > 0 else { break }
                try meter.add(rows: Int(connection.changes))
            }
        }
        return meter.isUsedUp ? .deleted : .finished
    }

    /// The entries that segments list and that wait to be deleted.
    func discardedEntryCount() throws(JournalError) -> Int {
        let ends = try connection.prepare(
            """
            SELECT (SELECT min(first_index) FROM segments WHERE replica = ?1),
              (SELECT first_index + count FROM segments WHERE replica = ?1 ORDER BY first_index DESC LIMIT 1)
            """)
        var count = 0
        for discard in try discards() {
            ends.bind(1, discard.replica)
            guard try ends.step() else { continue }
            let end = min(ends.unsigned(1), discard.before.rawValue)
            // A damaged row must not make the sum overflow.
            count += Int(min(end - min(end, ends.unsigned(0)), 1 << 40))
            ends.reset()
        }
        return count
    }
}

/// Counts deleted rows, and the pages that they free. Each of those is overwritten, so a large row costs as much as
/// hundreds of small ones.
private final class DeletionMeter {
    private let freePages: Statement
    private var freePagesBefore = 0
    private var rows = 0
    private var limit = 0
    private(set) var spent = 0

    init(_ connection: Connection) throws(JournalError) { freePages = try connection.prepare("PRAGMA freelist_count") }

    var left: Int { limit - spent }
    var isUsedUp: Bool { spent >= limit }

    func begin(limit: Int) throws(JournalError) {
        self.limit = limit
        freePagesBefore = try countFreePages()
        rows = 0
        spent = 0
    }

    func add(rows count: Int) throws(JournalError) {
        rows += count
        spent = rows + max(0, try countFreePages() - freePagesBefore)
    }

    private func countFreePages() throws(JournalError) -> Int {
        defer { freePages.reset() }
        return try freePages.step() ? Int(freePages.integer(0)) : 0
    }
}
