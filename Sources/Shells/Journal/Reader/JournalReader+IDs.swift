import HoldfastPrimitives
import HoldfastProtocol
import HoldfastQueries
import HoldfastShards
import HoldfastTestSwitches

/// Finds the ids that a journal stores although they have no events, such as those of refused commands.
extension JournalReader {
    /// A command that was recorded without events, and its entity's revision.
    private typealias Sighting = (index: LogIndex, id: [UInt8], revision: UInt64)

    private var entriesPerStep: Int { 4 * options.rowsPerStep }
    private static let pageTime = Duration.milliseconds(50)

    /// A page of `ListResult.idsWithoutEvents`. It goes by the log's indexes, which are the same after a failover.
    func idsWithoutEvents(_ id: GroupID, _ selection: EntitySelection, _ stale: StaleStates) throws(JournalError)
        -> Result<EntityPage, ConditionError>
    {
        var page = EntityPage(entities: [], next: nil)
        let evaluator: RowEvaluator?
        do throws(ConditionError) { evaluator = try RowEvaluator(ofIDsIn: selection) } catch { return .failure(error) }
        guard let evaluator else { return .success(page) }
        var cursor: LogIndex? = LogIndex(min(UInt64(String(decoding: selection.after, as: UTF8.self)) ?? 0, 1 << 62))
        var seen: Set<[UInt8]> = []
        var bytes = 0
        let end = ContinuousClock.now + Self.pageTime
        while let start = cursor {
            let step = try reading(findsEntries: true) { () throws(JournalError) in
                let (found, next) = try sightings(in: id, of: selection.prefix, from: start)
                return (found: try beforeFirstEvents(found, in: id, stale), next: next)
            }
            cursor = step.next
            for (index, entity, revision) in step.found.sorted(by: { $0.index < $1.index }) {
                guard bytes < EntitySelection.pageBytesMax else {
                    cursor = index
                    break
                }
                guard index >= start, entity.starts(with: selection.prefix), selection.admitsTag(of: entity),
                    seen.insert(entity).inserted
                else { continue }
                do throws(ConditionError) {
                    guard try evaluator.holds(id: entity, revision: revision, state: nil) else { continue }
                } catch { return .failure(error) }
                page.entities.append(
                    ListedEntity(id: String(decoding: entity, as: UTF8.self), revision: revision, state: nil))
                // With the JSON around it.
                bytes += entity.count + 64
            }
            if bytes >= EntitySelection.pageBytesMax || PageTimeLimit.hasPassed(end) { break }
        }
        page.next = cursor.map { "\($0.rawValue)" }
        return .success(page)
    }

    /// The commands that came after their entities' last erasures, and before any event since.
    private func beforeFirstEvents(_ sightings: [Sighting], in id: GroupID, _ stale: StaleStates) throws(JournalError)
        -> [Sighting]
    {
        guard let replica = try group(id)?.replica else { return [] }
        var found: [Sighting] = []
        for one in sightings {
            let stored = try tombstone(stale.tombstoneHash(of: one.id), of: replica)
            if stale.isBeforeFirstEvent(of: one.id, one.index, revision: one.revision, stored: stored) {
                found.append(one)
            }
        }
        return found
    }

    /// One step through the keys of trimmed entries, the index by entity, or the entries that it does not list yet.
    /// Of each id with the prefix and without events, it finds at least one command; it may find others too.
    private func sightings(in id: GroupID, of prefix: [UInt8], from start: LogIndex) throws(JournalError)
        -> (found: [Sighting], next: LogIndex?)
    {
        guard let group = try group(id), let replica = group.replica else { return ([], nil) }
        if start < group.first { return try keySightings(in: replica, start..<group.first) }
        let positions = try log.positions(replica, from: start, limit: entriesPerStep)
        guard let first = positions.first else { return ([], nil) }
        var found: [Sighting] = []
        func note(_ entry: Entry) {
            guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload), !record.entity.isEmpty,
                record.events.elementsEqual("[]".utf8)
            else { return }
            found.append((entry.index, record.entity, record.firstRevision &- 1))
        }
        guard let indexed = try log.indexedEnd(replica, from: start),
            let run = try log.entities?.run(at: first, prefix: prefix, in: replica)
        else {
            for offset in try offsetsWithoutEvents(among: positions) {
                let position = positions[positions.startIndex + offset]
                if let entry = try log.entry(replica, start + offset, at: position) { note(entry) }
            }
            return (found, start + positions.count)
        }
        for position in run.newest { note(try log.indexedEntry(replica, at: position)) }
        // A binary search for the first entry after the run.
        var (low, high) = (start.next, indexed.index)
        while low < high {
            let middle = low + (high - low) / 2
            let position = try log.positions(replica, from: middle, limit: 1).first ?? .max
            if position > run.end { high = middle } else { low = middle.next }
        }
        return (found, low)
    }

    /// The offsets of the rows that may be commands without events. They are rare, and SQLite skips the others several
    /// times faster than they can be decoded.
    func offsetsWithoutEvents(among positions: ArraySlice<Int64>) throws(JournalError) -> [Int] {
        // A payload that does not fit the columns is stored as a BLOB.
        let row = try connection.prepare(
            "SELECT position FROM journal WHERE position BETWEEN ?1 AND ?2 AND (events = '[]' OR typeof(events) = 'blob')"
        )
        var offsets: [Int] = []
        var start = positions.startIndex
        for end in positions.indices where end + 1 == positions.endIndex || positions[end + 1] != positions[end] + 1 {
            row.bind(1, positions[start])
            row.bind(2, positions[end])
            while try row.step() {
                // SQLite trusts the order of a damaged page.
                guard (positions[start]...positions[end]).contains(row.integer(0)) else { continue }
                offsets.append(start - positions.startIndex + Int(row.integer(0) - positions[start]))
            }
            row.reset()
            start = end + 1
        }
        return offsets
    }

    private func keySightings(in replica: Int64, _ trimmed: Range<LogIndex>) throws(JournalError)
        -> (found: [Sighting], next: LogIndex?)
    {
        let start = max(trimmed.lowerBound, try checkpointRow(replica).keysForgottenThrough.next)
        let end = min(trimmed.upperBound, start + entriesPerStep)
        var found: [Sighting] = []
        for table in ["request_keys"] + (statements.keyAnswer == nil ? [] : ["key_answers"]) {
            let row = try connection.prepare(
                "SELECT log_index, entity, revision FROM \(table) WHERE \(KeyList.rows(of: replica)) "
                    + "AND log_index >= \(start) AND log_index < \(end)")
            while try row.step() { found.append((LogIndex(row.unsigned(0)), row.bytes(1), row.unsigned(2))) }
        }
        return (found, end)
    }
}
