import CHoldfastSQLite
public import HoldfastEngine
public import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Reads a journal through a read-only connection. Its calls block; one thread at a time may use it.
///
/// Works with or without a writer, in this process or another.
public final class JournalReader {
    let connection: Connection
    let log: LogLookup
    private let index: PositionIndex
    /// Whether the reader has an index of positions of its own, which it must refresh, rather than the writer's.
    private let ownsIndex: Bool
    let statements: ReaderStatements
    let options: JournalOptions
    private var isInSnapshot = false
    /// The writer's, for a node's own readers.
    var gate: ReadGate?
    /// As `ReadGate.Read.isUrgent`.
    var isUrgent = false

    public var path: String { connection.path }

    /// Opens the journal in `directory` for reading. Refuses the same files as `JournalFile.open`.
    public convenience init(directory: String) throws(JournalError) {
        try self.init(path: directory + "/" + JournalFile.fileName, index: nil)
    }

    /// Opens a journal file of any name, such as a backup, for reading.
    public convenience init(file path: String) throws(JournalError) {
        var options = JournalOptions()
        if SmallSteps.areOn { options.checkpointPartBytes = SmallSteps.checkpointPartBytes }
        try self.init(path: path, index: nil, options: options)
    }

    /// - Parameter index: the writer's, if it is in this process.
    init(path: String, index: PositionIndex?, options: JournalOptions = JournalOptions(), cacheKiB: Int = 16_384)
        throws(JournalError)
    {
        guard options.files.size(path) != nil else { throw .notFound(path) }
        if index == nil {
            _ = try JournalFile.checkedVersion(path, options, Connection.readingAccess(path, options.files))
        }
        connection = try Connection(
            path: path, access: index == nil ? Connection.readingAccess(path, options.files) : .readOnly, options)
        try connection.execute("PRAGMA query_only = ON")
        try connection.execute("PRAGMA cache_size = -\(cacheKiB)")
        try StateScan.addFunction(to: connection)
        self.options = options
        self.index = index ?? PositionIndex()
        ownsIndex = index == nil
        log = try LogLookup(connection, self.index)
        log.erased = try ErasedRows(connection, mayBeUnchecked: ownsIndex)
        statements = try ReaderStatements(connection)
    }

    public func close() { connection.close() }

    public func identity() throws(JournalError) -> FileIdentity { try FileRow.read(connection).identity }

    /// Runs `body` in one read transaction, so that it reads a consistent state.
    ///
    /// - Parameter findsEntries: whether `body` looks up entries by index.
    func reading<Value>(findsEntries: Bool = false, _ body: () throws(JournalError) -> Value) throws(JournalError)
        -> Value
    {
        if isInSnapshot { return try body() }
        let read = gate?.enter(isUrgent: isUrgent)
        defer { if let read { gate?.leave(read) } }
        // The cached segment may have been shortened since the last transaction.
        log.dropCache()
        try statements.begin.run()
        let value: Value
        do throws(JournalError) {
            if ownsIndex, findsEntries { try readIndex() }
            while true {
                if !ownsIndex { log.index = index.pinned() }
                // SQLite chooses what a transaction sees at its first statement, and the index must be of that moment.
                try log.erased?.begin()
                guard index.hasMoved(since: log.index) else { break }
                try statements.commit.run()
                try statements.begin.run()
            }
            value = try body()
        } catch {
            // A failed rollback of a read transaction loses nothing, and the original error matters more.
            sqlite3_exec(connection.handle, "ROLLBACK", nil, nil, nil)
            throw error
        }
        try statements.commit.run()
        return value
    }

    /// Runs `body` in one read transaction, so that all its reads see the file as of one moment. A writer's WAL grows
    /// meanwhile.
    package func withSnapshot<Value>(_ body: () throws -> Value) throws -> Value {
        try snapshot { Result(catching: body) }.get()
    }

    private func snapshot<Value>(_ body: () throws(JournalError) -> Value) throws(JournalError) -> Value {
        try reading(findsEntries: true) { () throws(JournalError) in
            let wasInSnapshot = exchange(&isInSnapshot, with: true)
            defer { isInSnapshot = wasInSnapshot }
            return try body()
        }
    }

    /// Reads the positions of rows that no segment lists yet, for a reader without a writer in its process.
    private func readIndex() throws(JournalError) {
        index.removeAll()
        let flushed = try FileRow.read(connection).flushedThrough
        let row = statements.tail
        row.bind(1, flushed)
        while try row.step() {
            let logIndex = LogIndex(row.unsigned(1))
            let position = row.integer(2)
            let hash = JournalRow.entityHash(row, column: 3)
            let replica = row.integer(0)
            guard position < 1 << 62, logIndex > .zero, logIndex.rawValue < 1 << 62 else {
                row.reset()
                throw .corrupt(path, "row \(position) of table `journal` belongs to no log")
            }
            if let run = index.run(replica), run.end != logIndex {
                row.reset()
                throw .corrupt(path, "row \(position) is entry \(logIndex) of replica \(replica), not \(run.end)")
            }
            index.append(replica, at: logIndex, positions: position..<position + 1, hashes: [hash])
        }
    }

    /// The group's row; nil if this node has no replica of it.
    func group(_ group: GroupID) throws(JournalError) -> StoredGroup? {
        let row = statements.group
        row.bind(1, Int64(group.rawValue))
        guard try row.step() else { return nil }
        defer { row.reset() }
        let found = try GroupRow.read(row)
        return found.replica == nil ? nil : found
    }

    /// Entries `from...through` as far as they exist: at most `bytesMax` payload bytes, but at least one entry. That
    /// limit never divides an atomic request.
    ///
    /// Verifies their checksum chain, starting with the entry before the first, so that no damaged entry reaches a
    /// peer.
    public func entries(_ id: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int) throws(JournalError)
        -> LoadedEntries
    {
        var entries: [Entry] = []
        var bytes = 0
        let term = try forEachEntry(id, from: from, through: through) { entry in
            bytes += entry.payload.count
            guard entries.last?.continuesRun ?? true || bytes <= bytesMax else { return false }
            entries.append(entry)
            return bytes < bytesMax || entry.continuesRun
        }
        return LoadedEntries(previousTerm: term, entries: entries)
    }

    /// Like `entries`, but goes beyond `through` to the end of a run, as a follower's log must not end inside one.
    func entriesForPeer(_ id: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int) throws(JournalError)
        -> LoadedEntries
    {
        try snapshot { () throws(JournalError) in
            var loaded = try entries(id, from: from, through: through, bytesMax: bytesMax)
            guard let last = loaded.entries.last, last.continuesRun else { return loaded }
            loaded.entries += try entries(
                id, from: last.index.next, through: last.index + Limits.atomicCommandsMax, bytesMax: 0
            ).entries
            // The leader asks again if nothing could be read.
            if loaded.entries.last?.continuesRun == true { loaded.entries = [] }
            return loaded
        }
    }

    /// The last index up to this one at which a log may end, because it is not inside an atomic request.
    package func endOfRun(in id: GroupID, atOrBefore index: LogIndex) throws(JournalError) -> LogIndex {
        var end = index
        while end > .zero, try entries(id, from: end, through: end, bytesMax: 0).entries.first?.continuesRun == true {
            end = end.previous
        }
        return end
    }

    /// Like `entries`, with what a journal needs to begin a log with them.
    func retainedEntries(_ id: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int) throws(JournalError)
        -> RetainedEntries
    {
        try snapshot { () throws(JournalError) in
            // Entries without a payload count for no bytes.
            let found = try entries(id, from: from, through: min(through, from + 8_191), bytesMax: bytesMax).entries
            guard !found.isEmpty, let group = try group(id), let replica = group.replica,
                let before = try point(before: from, in: group, replica)
            else { return RetainedEntries(previousTerm: .zero, previousChecksum: 0, entries: []) }
            return RetainedEntries(previousTerm: before.term, previousChecksum: before.checksum, entries: found)
        }
    }

    /// Calls `body` with entries `from...through` in order, as far as they exist and until it returns false. Verifies
    /// each one first.
    ///
    /// - Returns: the term of the entry before `from`; nil if that entry does not exist, in which case `body` is not
    ///   called.
    func forEachEntry(_ id: GroupID, from: LogIndex, through: LogIndex, _ body: (Entry) -> Bool) throws(JournalError)
        -> Term?
    {
        precondition(from > .zero, "entries from index 0 of group \(id)")
        return try reading(findsEntries: true) { () throws(JournalError) in
            guard let group = try group(id), let replica = group.replica, from >= group.first,
                let before = try verifiedPoint(before: from, in: group, replica)
            else { return nil }
            var checksum = before.checksum
            var next = from
            while next <= through {
                let positions = try log.positions(replica, from: next, limit: min(through - next + 1, 4_096))
                let isWhole = try log.forEachEntry(replica, from: next, at: positions) { entry throws(JournalError) in
                    guard entry.follows(checksum) else { throw .wrongChecksum(path, entry.index, of: group) }
                    checksum = entry.checksum
                    return body(entry)
                }
                // An entry may have been truncated meanwhile, or not be committed yet.
                guard isWhole, !positions.isEmpty else { break }
                next = next + positions.count
            }
            return before.term
        }
    }

    /// The position before an entry, with its own checksum verified. A follower compares its term, which the next
    /// entry's checksum does not cover.
    private func verifiedPoint(before index: LogIndex, in group: StoredGroup, _ replica: Int64) throws(JournalError)
        -> LogPoint?
    {
        guard index > group.first else { return try point(before: index, in: group, replica) }
        guard let entry = try log.entry(replica, index.previous),
            let earlier = try point(before: index.previous, in: group, replica)
        else {
            log.dropCache()
            return nil
        }
        guard entry.follows(earlier.checksum) else { throw .wrongChecksum(path, entry.index, of: group) }
        return LogPoint(entry)
    }

    /// The position before an entry; nil if the journal does not contain it.
    func point(before index: LogIndex, in group: StoredGroup, _ replica: Int64) throws(JournalError) -> LogPoint? {
        if index == group.first { return group.beforeFirst }
        guard let entry = try log.entry(replica, index.previous) else {
            log.dropCache()
            return nil
        }
        return LogPoint(entry)
    }
}

/// A reader's prepared statements.
struct ReaderStatements {
    let begin: Statement
    let commit: Statement
    let group: Statement
    let groups: Statement
    let tail: Statement
    let checksum: Statement
    let entity: Statement
    let key: Statement
    /// These are nil for a file that no program with their tables has opened.
    let keyAnswer: Statement?
    let tombstone: Statement?
    let stagedCheckpoint: Statement?

    /// The schema version.
    let version: Int

    init(_ connection: Connection) throws(JournalError) {
        begin = try connection.prepare("BEGIN")
        commit = try connection.prepare("COMMIT")
        version = try connection.userVersion()
        group = try connection.prepare(GroupRow.select(version: version) + " WHERE group_id = ?1")
        groups = try connection.prepare(GroupRow.select(version: version) + " ORDER BY group_id")
        tail = try connection.prepare(
            "SELECT replica, log_index, position, entity FROM journal WHERE position > ?1 ORDER BY position")
        checksum = try connection.prepare("SELECT replica, log_index, checksum FROM journal WHERE position = ?1")
        entity = try connection.prepare(
            "SELECT \(try StateRows.entityColumns(connection)) FROM entities WHERE replica = ?1 AND entity = ?2")
        key = try connection.prepare(
            "SELECT \(StateRows.keyColumns) FROM request_keys WHERE replica = ?1 AND entity = ?2 AND request_key = ?3")
        let answer = "SELECT \(StateRows.keyColumns) FROM key_answers WHERE replica = ?1 AND log_index = ?2"
        keyAnswer = try connection.hasColumn("entity", in: "key_answers") ? try connection.prepare(answer) : nil
        tombstone =
            try connection.hasColumn("entity", in: "erasures") ? try TombstoneRows.selectOne(connection) : nil
        stagedCheckpoint =
            try connection.hasColumn("replica", in: "staged_checkpoints")
            ? try connection.prepare(StagedCheckpointRow.select + " WHERE replica = ?1") : nil
    }
}

/// A run of a group's log, read for a peer.
public struct LoadedEntries: Hashable, Sendable {
    /// The term of the entry before the first; zero before the log, nil if unknown.
    public var previousTerm: Term?
    /// Contiguous entries from the requested index on; empty if that entry is trimmed, truncated or not yet written.
    public var entries: [Entry]
}
