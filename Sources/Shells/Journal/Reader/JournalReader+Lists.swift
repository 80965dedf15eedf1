internal import HoldfastEngine
public import HoldfastPrimitives
public import HoldfastProtocol
public import HoldfastQueries
public import HoldfastShards
import HoldfastTestSwitches

/// Lists entities for clients, and shards and events for the command line.
extension JournalReader {
    /// Lists a shard's entities in the byte order of their ids: the newest checkpoint's states, replaced by newer ones
    /// from memory.
    ///
    /// A page ends when it is full or when the time limit is reached. `next` says where to continue, even if nothing
    /// was found.
    /// - Parameters:
    ///   - changed: entities that may match the selection and changed since the checkpoint, in any order.
    ///   - quarantined: entities whose states are not shown.
    ///   - stale: the checkpoint's states that are out of date.
    ///   - isWanted: polled during the walk, which ends when it returns false.
    /// - Returns: the page, or an error in the condition.
    public func entities(
        _ id: GroupID, _ selection: EntitySelection, changed: [EntityRow], quarantined: Set<[UInt8]> = [],
        stale: StaleStates = StaleStates(), isWanted: () -> Bool = { true }
    ) throws(JournalError) -> Result<EntityPage, ConditionError> {
        if selection.result == .idsWithoutEvents { return try idsWithoutEvents(id, selection, stale) }
        let timer = PageTimeLimit.isOn ? PageTimer(changedCount: changed.count) : nil
        let walk: EntityWalk
        do throws(ConditionError) { walk = try EntityWalk(selection, timer: timer) } catch {
            return .failure(error)
        }
        let result = withoutActuallyEscaping(isWanted) { isWanted in
            Result { () throws(JournalError) in
                var scan = StateScan(
                    walk, selection, changed: changed, quarantined: quarantined, stale: stale, isWanted: isWanted)
                return try reading { () throws(JournalError) -> Result<EntityPage, ConditionError> in
                    guard let replica = try group(id)?.replica else {
                        return .success(EntityPage(entities: [], next: nil))
                    }
                    return try scan.page(of: replica, in: self)
                }
            }
        }
        return try result.get()
    }

    // MARK: The views and the file

    /// All groups, by number.
    public func shards() throws(JournalError) -> [ShardStatus] {
        let row = try connection.prepare(
            """
            SELECT shard, group_id, term, vote, first_index, last_index, commit_index, checkpoint_index,
            checkpoint_configuration FROM shard_status
            """)
        var shards: [ShardStatus] = []
        while try row.step() {
            shards.append(
                ShardStatus(
                    shard: row.text(0), group: GroupID(UInt32(truncatingIfNeeded: row.integer(1))),
                    term: Term(row.unsigned(2)),
                    vote: row.isNull(3) ? nil : NodeID(UInt32(truncatingIfNeeded: row.integer(3))),
                    firstIndex: LogIndex(row.unsigned(4)), lastIndex: LogIndex(row.unsigned(5)),
                    commitIndex: LogIndex(row.unsigned(6)), checkpointIndex: LogIndex(row.unsigned(7)),
                    checkpointConfiguration: row.text(8)))
        }
        return shards
    }

    /// The groups in which the node was catching up, or had lost the owner. Release 0.5.0 does not record that.
    package func groupsBehind() throws(JournalError) -> Set<GroupID> {
        guard try connection.hasColumn("is_behind", in: "view_bounds") else { return [] }
        let row = try connection.prepare("SELECT group_id FROM groups JOIN view_bounds USING (replica) WHERE is_behind")
        var groups: Set<GroupID> = []
        while try row.step() { groups.insert(GroupID(UInt32(truncatingIfNeeded: row.integer(0)))) }
        return groups
    }

    /// An upper bound of the number of entries, known without counting them. For progress bars.
    public func rowCountMax() throws(JournalError) -> Int64 {
        try connection.integer("SELECT max(position) - min(position) + 1 FROM journal") ?? 0
    }

    /// The database file's size, and how much of it new rows can reuse.
    public func space() throws(JournalError) -> (bytes: Int, freeBytes: Int) {
        let page = Int(try connection.integer("PRAGMA page_size") ?? 0)
        let (pages, free) = (
            try connection.integer("PRAGMA page_count") ?? 0, try connection.integer("PRAGMA freelist_count") ?? 0
        )
        return (Int(pages) * page, Int(free) * page)
    }

    /// Passes committed events to `body`, in the order in which this node wrote them, until it returns false.
    ///
    /// - Parameter entity: only entities with this id, of any kind.
    /// - Complexity: one pass over the file; for one entity, as in `events` for each shard.
    public func forEachEvent(entity: String? = nil, _ body: (ListedEvent) -> Bool) throws(JournalError) {
        guard let entity else {
            let row = try connection.prepare(Self.listing)
            _ = try passEvents(row, to: body)
            return
        }
        try reading(findsEntries: true) { () throws(JournalError) in
            let row = try connection.prepare(Self.listing + " WHERE position = ?1 AND entity = ?2")
            row.bind(2, entity)
            for position in try positions(of: entity) {
                row.bind(1, position)
                guard try passEvents(row, to: body) else { return }
            }
        }
    }

    /// The ascending positions of this entity's rows, of any kind, committed or not. Another entity with the same hash
    /// may add rows of its own. `SELECT * FROM events WHERE position IN (…)` then reads only those rows.
    public func positionsOfEvents(entity: String) throws(JournalError) -> [Int64] {
        try reading(findsEntries: true) { () throws(JournalError) in try positions(of: entity) }
    }

    static let listing = """
        SELECT position, shard, "index", term, kind, entity, revision, type, data, request_id, recorded_at FROM events
        """

    private func positions(of entity: String) throws(JournalError) -> [Int64] {
        let hash = Array(entity.utf8).withUnsafeBytes { JournalRow.entityHash($0) }
        var found = Set(try log.entities?.positions(of: Array(entity.utf8)) ?? [])
        func add(_ run: PositionIndex.Run) {
            for (position, candidate) in zip(run.positions, run.hashes) where candidate == hash {
                found.insert(position)
            }
        }
        let replicas = try connection.prepare("SELECT DISTINCT replica FROM segments")
        let segment = try connection.prepare(Segment.select + " WHERE replica = ?1 AND first_index >= ?2")
        while try replicas.step() {
            let start = try log.indexedEnd(replicas.integer(0), from: .zero)?.index ?? .zero
            segment.bind([.integer(replicas.integer(0)), .unsigned(start.rawValue)])
            while try segment.step() {
                if Segment.has(hash, segment) { add(try Segment(segment).run) }
            }
        }
        for (_, run) in log.index.all { add(run) }
        return found.sorted()
    }

    /// Returns false when `body` does.
    private func passEvents(_ row: Statement, to body: (ListedEvent) -> Bool) throws(JournalError) -> Bool {
        defer { row.reset() }
        while try row.step() {
            let event = ListedEvent(
                position: row.integer(0), shard: row.text(1), index: LogIndex(row.unsigned(2)),
                term: Term(row.unsigned(3)), kind: row.text(4), entity: row.text(5), revision: row.unsigned(6),
                type: row.isNull(7) ? nil : row.text(7), data: row.text(8),
                requestID: row.isNull(9) ? nil : row.text(9), recordedAt: row.text(10))
            guard body(event) else { return false }
        }
        return true
    }
}

/// A group's status: a row of the view `shard_status`.
public struct ShardStatus: Hashable, Sendable {
    /// `counter/7`, or `directory`.
    public var shard: String
    public var group: GroupID
    public var term: Term
    public var vote: NodeID?
    public var firstIndex: LogIndex
    public var lastIndex: LogIndex
    /// A member of a cluster stores it a moment after the entries.
    public var commitIndex: LogIndex
    public var checkpointIndex: LogIndex
    /// The members as of the checkpoint, as JSON.
    public var checkpointConfiguration: String
}

/// A committed event: a row of the view `events`.
public struct ListedEvent: Hashable, Sendable {
    public var position: Int64
    public var shard: String
    public var index: LogIndex
    public var term: Term
    public var kind: String
    public var entity: String
    public var revision: UInt64
    /// The event's name; nil if the event is not a JSON object.
    public var type: String?
    /// The event's payload as JSON.
    public var data: String
    /// The id that the client sent.
    public var requestID: String?
    /// ISO 8601, UTC, with milliseconds.
    public var recordedAt: String
}
