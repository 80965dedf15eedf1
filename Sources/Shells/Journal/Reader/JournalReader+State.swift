public import HoldfastEngine
public import HoldfastPrimitives
package import HoldfastProtocol
public import HoldfastRaft
public import HoldfastShards

/// Reads the state of checkpoints, for the engine and for peers, and the digests by which replicas are compared.
extension JournalReader {
    /// Entity states and request keys as of the group's newest checkpoint, one result per request.
    ///
    /// A key that has left the checkpoint's window may be found until its row is deleted.
    public func load(_ id: GroupID, _ requests: [LoadRequest]) throws(JournalError) -> [LoadResult] {
        var results = try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica else { return requests.map { _ in LoadResult() } }
            var results: [LoadResult] = []
            results.reserveCapacity(requests.count)
            let lookup = try stateLookup(of: replica)
            for request in requests {
                var result = LoadResult()
                if request.wantsState { result.state = try entity(replica, request.entity, lookup)?.stored() }
                if let key = request.key {
                    result.key = try self.key(key, of: request.entity, among: request.keyCandidates, replica)?.reply
                }
                result.tombstone = try tombstone(request.tombstoneHash, of: replica)
                results.append(result)
            }
            return results
        }
        try loadEvents(into: &results, requests, id)
        return results
    }

    func tombstone(_ hash: UInt64?, of replica: Int64) throws(JournalError) -> TombstoneRow? {
        guard let hash, let statement = statements.tombstone else { return nil }
        return try TombstoneRows.find(hash, in: replica, with: statement)
    }

    /// A page of the shard's erased entities, including those that only `stale` has.
    func erasures(_ id: GroupID, from first: UInt64, _ stale: StaleStates, count: Int = StaleStates.erasuresPerPage)
        throws(JournalError) -> ErasurePage
    {
        let stored = try reading { () throws(JournalError) -> [TombstoneRow] in
            guard let replica = try group(id)?.replica else { return [] }
            return try TombstoneRows.page(of: replica, from: first, count: count + 1, connection)
        }
        var page = stale.erasures(from: first, stored: stored, count: count)
        for position in page.erased.indices where page.erased[position].time == nil {
            guard let index = page.erased[position].index, index > .zero else { continue }
            // An erasure without its time is still of use, so a damaged entry must not withhold the page.
            let entry = try? entries(id, from: index, through: index, bytesMax: 1).entries.first
            if let entry { page.erased[position].setTime(from: entry) }
        }
        return page
    }

    /// Replaces states that must be rebuilt by their next events. If those are trimmed, the state stays.
    private func loadEvents(into results: inout [LoadResult], _ requests: [LoadRequest], _ id: GroupID)
        throws(JournalError)
    {
        var wanted: [(slot: Int, stored: StoredState, origin: UInt64, count: UInt64)] = []
        for (slot, request) in requests.enumerated() where request.isRebuild {
            guard let stored = results[slot].state else { continue }
            let origin = max(request.origin, results[slot].tombstone?.revision ?? 0)
            let count = (stored.revision &+ UInt64(stored.unappliedCount)).subtractingReportingOverflow(origin)
            if !count.overflow { wanted.append((slot, stored, origin, count.partialValue)) }
        }
        guard !wanted.isEmpty else { return }
        let limit = max(1, options.rebuildEventsMax / wanted.count)
        let found = try events(
            id,
            wanted.map {
                EventPage(
                    entity: requests[$0.slot].entity, after: $0.origin,
                    limit: Int(min($0.count, UInt64(limit))))
            },
            committed: LogIndex(1 << 62), bytesMax: max(1, options.rebuildBytesMax / wanted.count))
        for (events, (slot, stored, origin, count)) in zip(found, wanted) {
            guard events.first?.revision == origin + 1 || count == 0 else { continue }
            results[slot].state = StoredState(events: runs(of: events), insteadOf: stored)
            results[slot].isPart = UInt64(events.count) != count
        }
    }

    /// Groups consecutive events that the same version of the code wrote.
    private func runs(of found: [StoredEvent]) -> [EventRun] {
        var runs: [EventRun] = []
        var rest = found[...]
        while let first = rest.first {
            let same = rest.prefix { $0.version == first.version }
            var events: [UInt8] = []
            for stored in same {
                events.append(UInt8(ascii: events.isEmpty ? "[" : ","))
                events += stored.event
            }
            events.append(UInt8(ascii: "]"))
            runs.append(EventRun(events, of: first.version))
            rest = rest.dropFirst(same.count)
        }
        return runs
    }

    /// The replica's row of `staged_checkpoints`; nil unless a checkpoint is being written in slices.
    func stagedCheckpoint(of replica: Int64) throws(JournalError) -> StagedCheckpointRow? {
        guard let row = statements.stagedCheckpoint else { return nil }
        row.bind(1, replica)
        guard try row.step() else { return nil }
        defer { row.reset() }
        return try StagedCheckpointRow(row)
    }

    /// Where to select the states of the replica's newest checkpoint from. Valid within one read transaction.
    func stateTable(of replica: Int64) throws(JournalError) -> String {
        try stagedCheckpoint(of: replica)?.isComplete == true ? Self.statesWithStaged : "entities"
    }

    private static let statesWithStaged = """
        (SELECT * FROM entities AS e
         WHERE NOT EXISTS (SELECT 1 FROM staged_states AS s WHERE s.replica = e.replica AND s.entity = e.entity)
         UNION ALL SELECT * FROM staged_states)
        """

    /// Selects the states of the replica's newest checkpoint for `StateRows.entity`. More conditions may follow.
    func selectStates(of replica: Int64) throws(JournalError) -> String {
        "SELECT \(try StateRows.entityColumns(connection)) FROM \(try stateTable(of: replica)) WHERE replica = \(replica)"
    }

    private func stateLookup(of replica: Int64) throws(JournalError) -> Statement {
        guard try stagedCheckpoint(of: replica)?.isComplete == true else { return statements.entity }
        return try connection.prepare(
            "SELECT \(try StateRows.entityColumns(connection)) FROM \(Self.statesWithStaged) WHERE replica = ?1 AND entity = ?2"
        )
    }

    /// - Parameter lookup: from `stateLookup`, to share it among many calls.
    func entity(_ replica: Int64, _ entity: [UInt8], _ lookup: Statement? = nil) throws(JournalError) -> EntityRow? {
        let row = if let lookup { lookup } else { try stateLookup(of: replica) }
        row.bind(1, replica)
        row.bindText(2, copying: entity)
        guard try row.step() else { return nil }
        defer { row.reset() }
        return try StateRows.entity(row, replica, path: path)
    }

    /// The group's complete state as of its newest checkpoint; nil if there is no such group or checkpoint.
    public func checkpoint(of id: GroupID) throws(JournalError) -> WholeCheckpoint? {
        try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica, var whole = try checkpointWithoutKeys(replica) else {
                return nil
            }
            try forEachKey(of: replica) { whole.state.keys.append($0) }
            return whole
        }
    }

    private func checkpointWithoutKeys(_ replica: Int64) throws(JournalError) -> WholeCheckpoint? {
        guard var whole = try residentCheckpoint(replica) else { return nil }
        let entity = try connection.prepare(try selectStates(of: replica))
        while try entity.step() { whole.state.entities.append(try StateRows.entity(entity, replica, path: path)) }
        return whole
    }

    /// The newest checkpoint without its states and keys, which may not fit in memory.
    package func residentCheckpoint(of id: GroupID) throws(JournalError) -> WholeCheckpoint? {
        try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica else { return nil }
            return try residentCheckpoint(replica)
        }
    }

    func residentCheckpoint(_ replica: Int64, includesTombstones: Bool = true) throws(JournalError) -> WholeCheckpoint?
    {
        let found = try checkpointRow(replica)
        guard found.point.index > .zero else { return nil }
        var state = ShardCheckpoint(
            index: found.point.index, term: found.point.term, checksum: found.point.checksum,
            forgottenOpened: found.forgottenOpened, keysForgottenThrough: found.keysForgottenThrough,
            meta: found.meta)
        let session = try connection.prepare(
            "SELECT \(StateRows.sessionColumns) FROM sessions WHERE replica = \(replica)")
        while try session.step() { state.sessions.append(try StateRows.session(session)) }
        let counts = ShardCheckpoint.rowCounts(in: found.meta)
        state.work = try StateRows.work(of: replica, count: counts.work ?? 0, connection)
        if includesTombstones {
            try TombstoneRows.scan(replica, count: counts.tombstones ?? 0, connection) { state.tombstones.append($0) }
        }
        return WholeCheckpoint(point: found.point, state: state)
    }

    /// Reads the states and keys that `residentCheckpoint` leaves out, in parts; see `ShardCheckpoint.emptyPart`.
    /// - Returns: false, without a part, if a running node has replaced that checkpoint.
    package func forEachPart(
        of checkpoint: WholeCheckpoint, in id: GroupID, _ body: (ShardCheckpoint) throws -> Void
    ) throws -> Bool {
        var part = checkpoint.state.emptyPart
        var bytes = 0
        var failure: (any Error)?
        func pass(ifOver limit: Int) {
            guard bytes > limit else { return }
            do { if failure == nil { try body(part) } } catch { failure = error }
            part = checkpoint.state.emptyPart
            bytes = 0
        }
        let isFound = try reading { () throws(JournalError) -> Bool in
            guard let replica = try group(id)?.replica, try checkpointRow(replica).point.index == part.index else {
                return false
            }
            let entity = try connection.prepare(try selectStates(of: replica))
            while failure == nil, try entity.step() {
                let row = try StateRows.entity(entity, replica, path: path)
                part.entities.append(row)
                bytes += row.entity.count + row.stored().state.count + Self.rowBytes
                pass(ifOver: options.checkpointPartBytes)
            }
            try forEachKey(of: replica) { key in
                part.keys.append(key)
                bytes += key.entity.count + key.key.count + key.reply.outcome.json.count + Self.rowBytes
                pass(ifOver: options.checkpointPartBytes)
            }
            return true
        }
        pass(ifOver: 0)
        if let failure { throw failure }
        return isFound
    }

    /// About what the numbers and lengths of a row take.
    private static let rowBytes = 48

    /// Checks that a replica's rows of work and of erased entities are sound and complete.
    func checkResidentRows(of replica: Int64) throws(JournalError) {
        // A damaged checkpoint has a report of its own.
        guard let checkpoint = try? checkpointRow(replica) else { return }
        let counts = ShardCheckpoint.rowCounts(in: checkpoint.meta)
        _ = try StateRows.work(of: replica, count: counts.work ?? 0, connection)
        try TombstoneRows.scan(replica, count: counts.tombstones ?? 0, connection)
    }

    func checkpointRow(_ replica: Int64) throws(JournalError) -> CheckpointRow {
        let row = try connection.prepare(CheckpointRow.select + " WHERE replica = \(replica)")
        guard try row.step() else { throw .corrupt(path, "replica \(replica) has no checkpoint") }
        return try CheckpointRow.read(row).row
    }

    // MARK: Digests

    /// Reads entries `from...through` from the disk and recomputes their checksums: at most `bytesMax` payload bytes,
    /// but at least one entry.
    ///
    /// - Returns: the checksum that the last entry has; reports damage instead of throwing it.
    package func digest(
        _ id: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int
    ) throws(JournalError) -> ReplicaDigest {
        precondition(from > .zero, "entries from index 0 of group \(id)")
        return try reading(findsEntries: true) { () throws(JournalError) in
            guard let group = try group(id), let replica = group.replica,
                let before = try start(of: from, in: group, replica)
            else {
                return ReplicaDigest(
                    index: from.previous, checksum: 0, bytes: 0,
                    damage: "entry \(from) or the one before it is not in the journal")
            }
            var digest = ReplicaDigest(index: before.index, checksum: before.checksum, bytes: 0)
            while digest.index < through, digest.bytes < bytesMax {
                let positions = try log.positions(
                    replica, from: digest.index.next, limit: min(through - digest.index, 4_096))
                for position in positions where digest.bytes < bytesMax && digest.damage == nil {
                    extend(&digest, byRow: position, of: replica, in: group)
                }
                if digest.damage != nil { break }
                if positions.isEmpty {
                    digest.damage = "entry \(digest.index.next) of \(group.name) is not in the journal"
                    break
                }
            }
            return digest
        }
    }

    /// Digests of a shard's states as of the newest checkpoint, in the order of entity ids, for some of the entities
    /// after `entity`.
    ///
    /// - Returns: nothing if the newest checkpoint is not at `index`; 0 accepts any.
    public func states(_ id: GroupID, at index: LogIndex, after entity: [UInt8]) throws(JournalError) -> StateDigests {
        try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica else { return StateDigests(index: .zero) }
            var digests = StateDigests(index: try checkpointRow(replica).point.index)
            guard index == .zero || index == digests.index else { return digests }
            let row = try connection.prepare(
                try selectStates(of: replica) + " AND entity > ?1 ORDER BY entity",
                [.text(entity)])
            defer { row.reset() }
            while try row.step() {
                guard digests.add(try StateRows.entity(row, replica, path: path)) else { return digests }
            }
            digests.isLast = true
            return digests
        }
    }

    /// The position before the first entry, or of the checkpoint that replaces it. A trimmed shard without traffic has
    /// no entry after its checkpoint, which is not damage.
    private func start(of from: LogIndex, in group: StoredGroup, _ replica: Int64) throws(JournalError) -> LogPoint? {
        if from == group.beforeFirst.index { return group.beforeFirst }
        return from < group.first ? nil : try point(before: from, in: group, replica)
    }

    private func extend(_ digest: inout ReplicaDigest, byRow position: Int64, of replica: Int64, in group: StoredGroup)
    {
        let next = digest.index.next
        do throws(JournalError) {
            guard let entry = try log.entry(replica, next, at: position) else {
                digest.damage = "row \(position) is not entry \(next) of \(group.name)"
                return
            }
            guard entry.follows(digest.checksum) else {
                digest.damage = "the checksum of entry \(next) of \(group.name) is wrong"
                return
            }
            digest.index = next
            digest.checksum = entry.checksum
            digest.bytes += entry.payload.count
        } catch {
            digest.damage = error.message
        }
    }
}

/// A group's complete state as of its newest checkpoint.
public struct WholeCheckpoint: Sendable {
    public var point: SnapshotPoint
    public var state: ShardCheckpoint

    public init(point: SnapshotPoint, state: ShardCheckpoint) {
        self.point = point
        self.state = state
    }
}
