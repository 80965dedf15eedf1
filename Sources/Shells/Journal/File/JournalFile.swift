public import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft

/// The journal's only writing connection: opens, recovers and writes the file. Its calls block; one thread at a time
/// may use it.
///
/// Order of use: `open`, `recover` once, then `write` and the maintenance calls. After an error that leaves the disk's
/// state unknown, every call throws that error again: after a failed flush, another one may succeed without having
/// written the data.
public final class JournalFile {
    let directory: String
    let path: String
    let options: JournalOptions
    let connection: Connection
    let statements: WriterStatements
    /// The positions of the newest rows' entries; shared with readers.
    let index: PositionIndex
    let log: LogLookup
    let indexer: EntityIndexer
    let lock: FolderLock

    public internal(set) var identity: FileIdentity
    let createdAt: Int64

    /// Every group that has a row, retired ones included. Filled by `recover`.
    var replicas: [GroupID: StoredGroup] = [:]
    var hasRecovered = false
    var nextReplica: Int64
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var nextPosition: Int64 = 1
    var flushedThrough: Int64
    var rowsSinceFlush = 0
    var bytesSinceFlush = 0
    /// Whether the current transaction has deleted the row at the highest position.
    var isLastRowDeleted = false
    /// The sum of all groups' `ballots`.
    var ballots: UInt64 = 0
    /// The entity hashes of the entries being appended. A property to reuse its storage.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var hashes: [UInt32] = []

    /// Groups whose rows the current transaction must write.
    private var touched: [StoredGroup] = []
    var fileRowChanged = false
    /// Groups whose commit index is newer than the one in their row.
    private var committed: [StoredGroup] = []
    /// Groups whose rows of `view_bounds` the current transaction must write.
    var outdatedBounds: Set<GroupID> = []
    /// When the last transaction ended.
    private(set) var writtenAt = monotonicMilliseconds()
    /// How long the last commit took to flush. A slow one fades over the next few, as the commands that it has delayed
    /// may need those too.
    private(set) var flushMilliseconds: Int64 = 0

    /// Only a node's journal has one.
    var copier: WALCopier?
    /// The node's own readers pass it.
    let readGate = ReadGate()
    var scheduler: Scheduler
    /// Checkpoints that are being written in slices, oldest first.
    var sliced: [SlicedCheckpoint] = []
    /// The `slicingNumber` of the newest one that was begun.
    var lastSlicingNumber: UInt64 = 0
    var hasDiscards = true
    /// Whether the WAL may still contain erased data.
    var walHasErasedData = false
    /// Whether dropped rows that are not deleted yet may contain erased data. True at the start, as a killed process
    /// may have erased something just before.
    var discardsHaveErasedData: Bool { didSet { erasedDiscards = nil } }
    /// Which rows those are: each replica's before this index. Nil until the next step has looked them up.
    var erasedDiscards: [Int64: LogIndex]?
    /// Whether the table `scrubs` may have rows.
    var hasScrubs: Bool
    /// The pass over some of them that is under way, and the replica whose turn it was last.
    var scrubPass: ScrubPass?
    var lastScrubbedReplica: Int64 = 0
    /// Replicas whose forgotten keys, through this entry, are not all deleted yet.
    var forgottenKeys: [KeyList: LogIndex] = [:]
    /// The replicas that last had their turn to delete dropped rows, and forgotten keys.
    var trimmedReplica: Int64 = 0
    var keysList: Int64 = 0
    /// As in `WipeState`.
    var isWipeBlocked = false
    var wipeCount = UInt64(0)
    /// Replicas that store parts and entries of incoming checkpoints. Listed in `discards` until they are installed, so
    /// that a restart deletes them.
    var staged: [GroupID: StoredGroup] = [:]
    /// Replicas whose trimmed rows wait for the next flush of positions.
    var unlisted: Set<Int64> = []
    /// Whether it builds the index by entity. A running node does; a backup or restore leaves that to the first start.
    package var buildsIndex = false
    /// Whether the cluster's format rules out that the previous release opens the file again.
    package var isFinalized = false
    /// The file's `user_version`.
    var version: Int

    var failure: JournalError?
    private var watch: FolderWatch
    /// When the files were last checked.
    private var watchedAt: Int64 = 0

    init(directory: String, options: JournalOptions, connection: Connection, lock: FolderLock, row: FileRow)
        throws(JournalError)
    {
        self.directory = directory
        path = connection.path
        self.options = options
        self.connection = connection
        version = try connection.userVersion()
        self.lock = lock
        scheduler = Scheduler(options)
        statements = try WriterStatements(connection)
        index = PositionIndex()
        log = try LogLookup(connection, index)
        indexer = try EntityIndexer(connection, options)
        identity = row.identity
        createdAt = row.createdAt
        nextReplica = row.nextReplica
        flushedThrough = row.flushedThrough
        discardsHaveErasedData = identity.starts.count > 1
        hasScrubs = try connection.integer("SELECT count(*) FROM scrubs") != 0
        watch = FolderWatch(path: path, directory: directory, options.files)
    }

    /// Fails permanently if the files are no longer the ones that were opened. Called before anything relies on them.
    public func requireFolder() throws(JournalError) {
        try require(.allFiles)
        watchedAt = monotonicMilliseconds()
    }

    private func require(_ scope: FolderWatch.Scope) throws(JournalError) {
        if let failure { throw failure }
        if let problem = watch.problem(in: scope, connection, options.files) { throw fail(watch.error(problem)) }
    }

    /// Calls `requireFolder` if the last check is old enough.
    public func watchFolder(every milliseconds: Int64 = watchMilliseconds) throws(JournalError) {
        guard monotonicMilliseconds() - watchedAt >= milliseconds else { return }
        try requireFolder()
    }

    /// The interval between checks of all files when idle, and while batches are written.
    public static let (watchMilliseconds, commitWatchMilliseconds): (Int64, Int64) = (250, 20)

    /// Remembers the first error that leaves the disk's state unknown, and returns it.
    func fail(_ error: JournalError) -> JournalError {
        if let failure { return failure }
        let error = error.explained(by: options.files.freeBytes(directory))
        // After a failure inside a transaction, the journal is unusable whatever the reason was.
        let fatal = [.corrupt, .noSpace].contains(error.code) ? error : JournalError(.failed, error.message)
        failure = fatal
        return fatal
    }

    func requireHealthy() throws(JournalError) {
        if let failure { throw failure }
        precondition(hasRecovered, "the journal is written before it is recovered")
    }

    // MARK: Writing

    /// Writes batches as one transaction with one flush. On return all of them are durable.
    ///
    /// - Throws: `.blocked` and `.full` before anything was written, so the same batches can be written again. Any
    ///   other error is final.
    public func write(_ batches: [WriteBatch]) throws(JournalError) {
        try requireHealthy()
        guard batches.contains(where: \.needsFlush) else {
            for batch in batches {
                for case .commit(let group, let index) in batch.operations { noteCommit(active(group), index) }
            }
            return
        }
        try requireSpace(isSmall: batches.allSatisfy(\.isSmall))
        try watchFolder(every: Self.commitWatchMilliseconds)
        try transaction { () throws(JournalError) in
            let start = nextPosition
            for batch in batches {
                try perform(batch.operations)
                for (group, isBehind) in batch.isBehind {
                    replicas[group]?.isBehind = isBehind
                    outdatedBounds.insert(group)
                }
            }
            let pages = batches.reduce(0) { $0 + $1.payloadBytes } / Self.pageBytes
            try maintainInBatch(appended: Int(nextPosition - start) + pages)
        }
    }

    public func write(_ batch: WriteBatch) throws(JournalError) { try write([batch]) }

    /// Writes commit indexes that did not get written along with a batch.
    public func writeCommits() throws(JournalError) {
        try requireHealthy()
        if hasCommits { try transaction {} }
    }

    public var hasCommits: Bool { !committed.isEmpty }

    /// Runs `body` and commits. Any error after the transaction has begun is final.
    func transaction(_ body: () throws(JournalError) -> Void) throws(JournalError) {
        try begin()
        do {
            try body()
            try finish()
        } catch {
            throw fail(error)
        }
    }

    /// Opens the transaction. Nothing is written yet, so a lock held by another process is not a failure.
    func begin() throws(JournalError) {
        do throws(JournalError) {
            try statements.begin.run()
        } catch {
            throw error.code == .blocked ? error : fail(error)
        }
    }

    /// Writes the group rows that changed, flushes the index of positions if due, and commits.
    func finish() throws(JournalError) {
        try indexer.applyRemovals()
        for group in touched {
            group.isTouched = false
            group.writtenCommit = group.commit
            try GroupRow.write(group, with: statements.replaceGroup)
        }
        touched.removeAll(keepingCapacity: true)
        try updateCommits()
        let isDue = rowsSinceFlush >= options.rowsPerFlush || bytesSinceFlush >= options.bytesPerFlush
        let isFlushing = exchange(&isLastRowDeleted, with: false) || isDue
        if isFlushing { try flushPositions() }
        try updateBounds(ofIdleGroupsToo: isFlushing)
        if fileRowChanged {
            fileRowChanged = false
            let row = FileRow(
                identity: identity, nextReplica: nextReplica, flushedThrough: flushedThrough, createdAt: createdAt)
            try row.write(statements.replaceFile)
        }
        KillPoint.pass(.beforeCommit)
        let flushStart = monotonicMilliseconds()
        try statements.commit.run()
        flushMilliseconds = max(monotonicMilliseconds() - flushStart, flushMilliseconds / 2)
        KillPoint.pass(.committed)
        try require(.wal)
        noteWAL()
        writtenAt = monotonicMilliseconds()
        if isFlushing {
            // Until this commit, readers did not find these positions in `segments`.
            index.removeAll()
            rowsSinceFlush = 0
            bytesSinceFlush = 0
            unlisted.removeAll()
            hasDiscards = true
        }
    }

    /// Notes in the lock file how much of the WAL is acknowledged; see `WALNote`.
    func noteWAL() {
        // Another program may have started the WAL over since the commit.
        guard let wal = connection.walExtent(), wal.frames >= connection.walFrames else { return }
        let changes = UInt64(bitPattern: nextPosition &+ nextReplica) &+ ballots
        lock.note(
            WALNote(salt: UInt64(bigEndian: wal.salt), frames: connection.walFrames),
            content: ContentNote(starts: identity.starts.count, changes: changes).bytes(of: identity.file))
    }

    private func perform(_ operations: [WriteBatch.Operation]) throws(JournalError) {
        // Appends that follow each other share statements. Any other operation finds all their rows in the table.
        var entriesLeft = 0
        for index in operations.indices {
            var ahead = entriesLeft == 0 ? index : operations.count
            while ahead < operations.count, case .append(_, let entries) = operations[ahead] {
                entriesLeft += entries.count
                ahead += 1
            }
            try perform(operations[index], &entriesLeft)
        }
    }

    private func perform(_ operation: WriteBatch.Operation, _ entriesLeft: inout Int) throws(JournalError) {
        switch operation {
        case .adoptCluster(let cluster, let node, let name): try adoptCluster(cluster, node, name)
        case .meet(let peer): try PeerRow.write(peer, with: statements.replacePeer)
        case .createGroup(let descriptor): try createGroup(descriptor)
        case .retireGroup(let group): try retireGroup(group)
        case .hardState(let group, let term, let vote): setHardState(group, term, vote)
        case .truncate(let group, let from): try truncate(active(group), from: from)
        case .append(let group, let entries): try append(entries, to: active(group), &entriesLeft)
        case .commit(let group, let index): noteCommit(active(group), index)
        case .checkpoint(let group, let point, let state): try writeCheckpoint(active(group), point, state)
        case .stage(let group, let part): try stage(active(group), part)
        case .stageEntries(let group, let retained): try stage(active(group), entries: retained)
        case .installSnapshot(let group, let point, let state): try install(active(group), point, state)
        case .trim(let group, let before): try trim(active(group), before: before)
        }
    }

    /// This node's replica of a group. Traps if there is none.
    func active(_ group: GroupID) -> StoredGroup {
        guard let replica = replicas[group], replica.replica != nil else {
            preconditionFailure("the journal has no replica of group \(group)")
        }
        return replica
    }

    /// Schedules the group's row to be written at the end of the transaction.
    func touch(_ group: StoredGroup) {
        if !group.isTouched {
            group.isTouched = true
            touched.append(group)
        }
    }

    // MARK: Commit indexes

    private func noteCommit(_ group: StoredGroup, _ index: LogIndex) {
        precondition(index <= group.last.index, "group \(group.group): commit \(index) is after \(group.last.index)")
        guard index > group.commit else { return }
        group.commit = index
        guard !group.isCommitNoted else { return }
        group.isCommitNoted = true
        committed.append(group)
    }

    private func updateCommits() throws(JournalError) {
        for group in committed {
            group.isCommitNoted = false
            guard group.commit != group.writtenCommit else { continue }
            group.writtenCommit = group.commit
            try GroupRow.writeCommit(of: group, with: statements.updateCommit)
        }
        committed.removeAll(keepingCapacity: true)
    }
}

/// The writer's state of one group. A class, so that each operation looks it up once and changes it in place.
final class StoredGroup {
    var descriptor: GroupDescriptor
    /// Nil for a retired group.
    var replica: Int64?
    var term = Term.zero
    var vote: NodeID?
    var commit = LogIndex.zero
    /// The commit index in the group's row.
    var writtenCommit = LogIndex.zero
    /// The oldest entry that is kept, and the position before it.
    var first = LogIndex(1)
    var beforeFirst = LogPoint.zero
    var base = LogPoint.zero
    var last = LogPoint.zero
    /// The greatest position at which an earlier replica's log ended.
    var promised: LogPosition?
    var isTouched = false
    var isCommitNoted = false
    /// Whether `view_bounds.first_position` is that of a record, and so stays until the next checkpoint.
    var isBoundAtRecord = false
    /// The id after which the next `NameSearch` begins to scan the states.
    var nameScanStart: [UInt8] = []
    /// As `view_bounds.is_behind`; nil until the engine has said it.
    var isBehind: Bool?

    init(_ descriptor: GroupDescriptor) { self.descriptor = descriptor }

    var group: GroupID { descriptor.group }
    var name: String { descriptor.shardName }
    /// Grows with each new term, and with the vote in it.
    var ballots: UInt64 { term.rawValue &* 2 &+ (vote == nil ? 0 : 1) }

    /// Starts an empty log after `point` under a new replica number.
    func startLog(_ number: Int64, after point: LogPoint) {
        replica = number
        first = point.index.next
        beforeFirst = point
        base = point
        last = point
    }
}

/// An entry's index and term, and the checksum of the log up to it.
struct LogPoint: Hashable {
    var index: LogIndex
    var term: Term
    var checksum: UInt64

    static let zero = LogPoint(index: .zero, term: .zero, checksum: 0)
}

extension LogPoint {
    init(_ entry: Entry) { self.init(index: entry.index, term: entry.term, checksum: entry.checksum) }
    init(_ point: SnapshotPoint) { self.init(index: point.index, term: point.term, checksum: point.checksum) }
}

/// The writer's prepared statements.
struct WriterStatements {
    let begin: Statement
    let commit: Statement
    let insertEntry: RowInsert
    /// For several rows, the longest first. Starting and ending a statement costs almost as much as a row, but each row
    /// of a statement keeps a buffer for its largest payload.
    let insertEntries: [RowInsert]
    let deleteRow: Statement
    let replaceFile: Statement
    let replaceGroup: Statement
    let updateCommit: Statement
    let replacePeer: Statement
    let insertSegment: Statement
    let updateSegment: Statement
    let deleteSegment: Statement
    let replaceCheckpoint: Statement
    let deleteCheckpoint: Statement
    let replaceEntity: Statement
    let replaceSession: Statement
    let deleteSession: Statement
    let deleteKeys: Statement
    let replaceWork: Statement
    let deleteWork: Statement
    let replaceErasure: Statement
    let replaceDiscard: Statement

    init(_ connection: Connection) throws(JournalError) {
        begin = try connection.prepare("BEGIN IMMEDIATE")
        commit = try connection.prepare("COMMIT")
        insertEntry = try RowInsert(rows: 1, on: connection)
        insertEntries = try [8, 4, 2].map { (rows) throws(JournalError) in try RowInsert(rows: rows, on: connection) }
        deleteRow = try connection.prepare("DELETE FROM journal WHERE position = ?1 AND replica = ?2")
        replaceFile = try connection.prepare(FileRow.replace)
        replaceGroup = try connection.prepare(GroupRow.replace)
        updateCommit = try connection.prepare(GroupRow.updateCommit)
        replacePeer = try connection.prepare(PeerRow.replace)
        insertSegment = try connection.prepare(
            "INSERT INTO segments (replica, first_index, count, positions, entities) VALUES (?1, ?2, ?3, ?4, ?5)")
        updateSegment = try connection.prepare(
            "UPDATE segments SET first_index = ?2, count = ?3, positions = ?4, entities = ?5 WHERE id = ?1")
        deleteSegment = try connection.prepare("DELETE FROM segments WHERE id = ?1")
        replaceCheckpoint = try connection.prepare(CheckpointRow.replace)
        deleteCheckpoint = try connection.prepare("DELETE FROM checkpoints WHERE replica = ?1")
        replaceEntity = try connection.prepare(StateRows.replaceEntity)
        replaceSession = try connection.prepare(StateRows.replaceSession)
        deleteSession = try connection.prepare("DELETE FROM sessions WHERE replica = ?1 AND client = ?2")
        deleteKeys = try connection.prepare("DELETE FROM request_keys WHERE replica = ?1 AND log_index <= ?2")
        replaceWork = try connection.prepare(StateRows.replaceWork)
        deleteWork = try connection.prepare("DELETE FROM work WHERE replica = ?1 AND id = ?2")
        replaceErasure = try connection.prepare(TombstoneRows.replace)
        replaceDiscard = try connection.prepare(
            "INSERT OR REPLACE INTO discards (replica, before_index) VALUES (?1, ?2)")
    }
}
