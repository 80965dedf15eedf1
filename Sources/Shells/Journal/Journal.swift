public import HoldfastEngine
package import HoldfastEntities
public import HoldfastPrimitives
public import HoldfastProtocol
public import HoldfastQueries
public import HoldfastShards
public import Logging
import Synchronization

/// A node's journal: one SQLite file and its threads.
///
/// - One writes, and one copies the WAL.
/// - Eight load states for commands, as each waits for the disk page by page. One reads entries for followers.
/// - One does long reads such as feeds, digests and checkpoints. Another searches for an entity's entries, so that no
///   feed waits for that.
/// - Two to four evaluate lists, whose conditions are written by clients.
///
/// Calls return at once. Answers arrive through the `hop` given to `open`; for one group and one kind of call, in order.
/// After an error of write, flush or commit the journal writes nothing more, answers every batch with that error, and
/// sets `health.failure`: the process must end, and the next start recovers.
public final class Journal: Sendable {
    /// Runs a closure on the caller's executor, for a node its event loop.
    public typealias Hop = @Sendable (@escaping @Sendable () -> Void) -> Void

    private let path: String
    private let writer: Writer
    private let writing: WorkThread
    private let reads: ReadThread
    private let bulkReads: ReadThread
    private let historyReads: ReadThread
    /// Each shard's lists stay on one of them.
    private let listReads: [ReadThread]
    /// The same for its loads.
    private let loadReads: [LoadThread]
    private let traceQueue = TraceQueue()
    private let isFinalized = Atomic(false)

    /// Opens, locks and recovers the journal in `directory`; creates it if `options` allow it. Blocks, so never call it
    /// on an event loop.
    public static func open(
        directory: String, options: JournalOptions = JournalOptions(), logger: Logger, hop: @escaping Hop
    ) throws(JournalError) -> (journal: Journal, recovery: Recovery) {
        let file = try JournalFile.open(directory: directory, options: options)
        let recovery = try file.recover()
        file.copier = try WALCopier(path: file.path, options)
        func reader() throws(JournalError) -> JournalReader {
            // SQLite empties a reader's cache after each write, so a larger one would mostly be filled by scans.
            let reader = try JournalReader(path: file.path, index: file.index, options: options, cacheKiB: 4_096)
            reader.gate = file.readGate
            return reader
        }
        // Half of the cores, as commands need the others.
        let listCount = min(max(WorkThread.processorCount / 2, 2), 4)
        let lists = try (0..<listCount).map { _ throws(JournalError) in try reader() }
        let readers: Readers = try (reader(), reader(), reader(), lists)
        readers.main.isUrgent = true
        logger.info(
            "the journal is open",
            metadata: [
                "path": "\(file.path)", "sqlite": "\(JournalFile.sqliteVersion)", "groups": "\(recovery.groups.count)",
                "start-counter": "\(recovery.identity.starts.count)",
            ])
        let writer = Writer(file, logger: logger, hop: hop)
        let openReader: LoadThread.Open = {
            [path = file.path, index = file.index, gate = file.readGate, id = file.identity.file] ()
                throws(JournalError) in
            let reader = try JournalReader(path: path, index: index, options: options, cacheKiB: LoadThread.cacheKiB)
            reader.gate = gate
            reader.isUrgent = true
            if try reader.identity().file == id { return reader }
            throw .corrupt(path, "it was replaced while the node ran")
        }
        return (Journal(writer, readers, openReader, hop), recovery)
    }

    private typealias Readers = (
        main: JournalReader, bulk: JournalReader, history: JournalReader, lists: [JournalReader]
    )

    private init(_ writer: Writer, _ readers: Readers, _ openReader: @escaping LoadThread.Open, _ hop: @escaping Hop) {
        path = readers.main.path
        self.writer = writer
        writing = WorkThread(name: "journal-write", idle: { writer.idle() })
        reads = ReadThread("journal-read", readers.main, hop)
        bulkReads = ReadThread("journal-bulk", readers.bulk, hop)
        historyReads = ReadThread("journal-history", readers.history, hop)
        listReads = readers.lists.map { ReadThread("journal-list", $0, hop) }
        loadReads = (0..<LoadThread.count).map { [reads] _ in LoadThread(openReader, fallback: reads, hop) }
    }

    /// Lets the file use the newest schema once the previous release cannot open it again. Cheap if repeated.
    package func follow(formatFloor floor: UInt32) {
        guard floor > FormatVersion.oldest, !isFinalized.exchange(true, ordering: .relaxed) else { return }
        writing.submit { [writer] in writer.noteFinalized() }
    }

    /// Writes a batch in a transaction and flushes it. On success it is durable on this node.
    ///
    /// Batches are written in the order of the calls; those that wait together share a transaction. If the disk is full
    /// or another process holds a lock, the batch waits and `health` says why. A batch that only contains commit
    /// indexes is answered at once and written later.
    public func write(_ batch: WriteBatch, completion: @escaping @Sendable (Result<Void, JournalError>) -> Void) {
        guard writer.enqueue(batch, completion) else { return }
        if !writing.submit({ [writer] in writer.drain() }) { writer.refuse() }
    }

    /// Reads and verifies entries `from...through` of a group's log: at most `bytesMax` payload bytes, but at least one
    /// entry.
    public func entries(
        _ group: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int,
        completion: @escaping @Sendable (Result<LoadedEntries, JournalError>) -> Void
    ) {
        reads.run(completion) { reader throws(JournalError) in
            try reader.entries(group, from: from, through: through, bytesMax: bytesMax)
        }
    }

    /// See `JournalReader.entriesForPeer`.
    package func entriesForPeer(
        _ group: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int,
        completion: @escaping @Sendable (Result<LoadedEntries, JournalError>) -> Void
    ) {
        reads.run(completion) { reader throws(JournalError) in
            try reader.entriesForPeer(group, from: from, through: through, bytesMax: bytesMax)
        }
    }

    /// See `JournalReader.retainedEntries`.
    package func retainedEntries(
        _ group: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int,
        completion: @escaping @Sendable (Result<RetainedEntries, JournalError>) -> Void
    ) {
        reads.run(completion) { reader throws(JournalError) in
            try reader.retainedEntries(group, from: from, through: through, bytesMax: bytesMax)
        }
    }

    /// See `JournalReader.digest`.
    package func digest(
        _ group: GroupID, from: LogIndex, through: LogIndex, bytesMax: Int,
        completion: @escaping @Sendable (Result<ReplicaDigest, JournalError>) -> Void
    ) {
        bulkReads.run(completion) { reader throws(JournalError) in
            try reader.digest(group, from: from, through: through, bytesMax: bytesMax)
        }
    }

    /// See `JournalReader.states`.
    public func states(
        _ group: GroupID, at index: LogIndex, after entity: [UInt8],
        completion: @escaping @Sendable (Result<StateDigests, JournalError>) -> Void
    ) {
        bulkReads.run(completion) { reader throws(JournalError) in
            try reader.states(group, at: index, after: entity)
        }
    }

    /// Loads entity states and request keys as of the newest checkpoint, with one result per request.
    public func load(
        _ group: GroupID, _ requests: [LoadRequest],
        completion: @escaping @Sendable (Result<[LoadResult], JournalError>) -> Void
    ) {
        loadReads[Int(group.rawValue) % loadReads.count].load(group, requests, completion)
    }

    /// See `JournalReader.erasures`.
    package func erasures(
        _ group: GroupID, from first: UInt64, stale: StaleStates,
        completion: @escaping @Sendable (Result<ErasurePage, JournalError>) -> Void
    ) {
        historyReads.run(completion) { reader throws(JournalError) in try reader.erasures(group, from: first, stale) }
    }

    /// See `JournalReader.events`.
    public func events(
        _ group: GroupID, entity: [UInt8], after: UInt64, limit: Int, from: LogIndex, committed: LogIndex,
        bytesMax: Int,
        isWanted: @escaping @Sendable () -> Bool = { true },
        completion: @escaping @Sendable (Result<[StoredEvent], JournalError>) -> Void
    ) {
        historyReads.run(completion) { reader throws(JournalError) in
            guard isWanted() else { return [] }
            let start = max(from, try reader.earliestEntry(group, of: entity, after: after))
            return try reader.events(
                group, entity: entity, after: after, limit: limit, from: start, committed: committed,
                bytesMax: bytesMax, isWanted: isWanted)
        }
    }

    /// See `JournalReader.feed`.
    package func feed(
        _ group: GroupID, _ selection: EventSelection, through: LogIndex, as form: EventUpcaster?,
        stale: StaleStates = StaleStates(), isWanted: @escaping @Sendable () -> Bool = { true },
        completion: @escaping @Sendable (Result<[UInt8], JournalError>) -> Void
    ) {
        bulkReads.run(completion) { reader throws(JournalError) in
            guard isWanted() else { return [] }
            return try reader.feed(group, selection, through: through, as: form, stale: stale)
        }
    }

    /// See `JournalReader.traces`. Searches that wait together share one pass.
    /// - Parameter pepper: if given, the traces have the hashes of the keys instead of the keys.
    public func traces(
        _ group: GroupID, of entity: [UInt8], through: LogIndex, pepper: UniqueID? = nil,
        isWanted: @escaping @Sendable () -> Bool = { true },
        completion: @escaping @Sendable (Result<ShardMachine.Traces, JournalError>) -> Void
    ) {
        let request = TraceQueue.Request(
            group: group, entity: entity, through: through, pepper: pepper, isWanted: isWanted, completion: completion)
        guard traceQueue.add(request) else { return }
        historyReads.run(traceQueue.deliver) { [traceQueue] reader in traceQueue.search(with: reader) }
    }

    /// See `JournalReader.entities`.
    public func entities(
        _ group: GroupID, _ selection: EntitySelection, changed: [EntityRow], quarantined: Set<[UInt8]> = [],
        stale: StaleStates = StaleStates(), isWanted: @escaping @Sendable () -> Bool = { true },
        completion: @escaping @Sendable (Result<Result<EntityPage, ConditionError>, JournalError>) -> Void
    ) {
        listReads[Int(group.rawValue) % listReads.count].run(completion) { reader throws(JournalError) in
            guard isWanted() else { return .success(EntityPage(entities: [], next: nil)) }
            return try reader.entities(
                group, selection, changed: changed, quarantined: quarantined, stale: stale, isWanted: isWanted)
        }
    }

    /// A group's complete state as of its newest checkpoint, encoded for a peer; nil if it has none or cannot be copied.
    package func checkpoint(
        of group: GroupID,
        completion: @escaping @Sendable (Result<(file: CheckpointFile, digest: UInt64)?, JournalError>) -> Void
    ) {
        bulkReads.run(completion) { reader throws(JournalError) in
            guard let file = try reader.checkpointFile(of: group), let digest = file.digest() else { return nil }
            return (file, digest)
        }
    }

    /// The same for a backup or an archiver, which needs no digest.
    package func checkpointFile(
        of group: GroupID, completion: @escaping @Sendable (Result<CheckpointFile?, JournalError>) -> Void
    ) {
        bulkReads.run(completion) { reader throws(JournalError) in try reader.checkpointFile(of: group) }
    }

    /// The error for a file whose directory has a checkpoint, but no state in it.
    package var missingDirectoryState: JournalError { .missingDirectoryState(path) }

    /// The disk's state as of the last write or idle moment. Cheap, and safe on any thread.
    public var health: JournalHealth { writer.health }

    /// How long the disk currently needs for a flush. Safe on any thread.
    package var flushTime: Span { .milliseconds(writer.flushMilliseconds.load(ordering: .relaxed)) }

    /// Writes what waits, copies the WAL into the database, closes the file and unlocks the folder. Blocks until done,
    /// so never call it from a completion.
    /// - Returns: why some of the data may not be on the disk; nil if all of it is.
    @discardableResult
    public func close() -> JournalError? {
        writer.beginClosing()
        for thread in loadReads { thread.close() }
        for thread in [reads, bulkReads, historyReads] + listReads { thread.close() }
        writing.stop()
        return writer.close()
    }
}

/// How to open a journal. Sizes are in bytes, times in milliseconds.
public struct JournalOptions: Sendable {
    /// Creates the folder and the file if they do not exist.
    public var createsFile = true
    /// Refuses a file that belongs to another cluster. Files without a cluster pass.
    public var expectedCluster: UniqueID?
    /// Below this free space, `health.isFull` is true and batches that append records are refused. What the database
    /// needs to take in the WAL does not count as free.
    public var reserveBytes: UInt64 = 64 << 20
    /// How long a read or a write waits for a lock that another process holds.
    public var busyTimeoutMilliseconds: Int32 = 2_000
    /// The WAL is copied into the database in the background whenever this much of it is new, or the node is idle.
    public var walIdleBytes = 4 << 20
    /// Writes wait if the WAL grows by this much during one copy. Under load it starts over at a quarter of this length.
    public var walBytesMax = 64 << 20
    /// Above this length, `health.isWALHeld` reports that a long read keeps the WAL from being reset.
    public var walAlarmBytes = 128 << 20
    /// Rows between two flushes of the index of positions. Recovery scans at most this many.
    public var rowsPerFlush = 32_768
    /// The entries from before the checkpoint that an erasure lists, and those that one slice overwrites.
    package var (listedEntriesMax, scrubRowsMax) = (ShardMachine.Traces.listedMax, 4_096)
    /// The keys from before the checkpoint that an erasure lists.
    var listedKeysMax = ShardMachine.Traces.keysMax
    /// A checkpoint is copied in parts of about this size.
    package var checkpointPartBytes = ShardCheckpoint.partBytes
    /// Payload bytes between two such flushes. Trimmed rows are deleted only after one.
    var bytesPerFlush = 16 << 20
    /// The positions in a run of the index by entity. A search looks into each run, and scans the rows after the last.
    var rowsPerIndexRun: Int64 = 131_072
    /// The rows that one step adds to that index.
    package var indexRowsPerStep = 1_024
    /// The rows that one step writes of a checkpoint, or deletes.
    var rowsPerStep = 1_024
    /// The keys in a row of `key_hashes`.
    var keysPerBlock = KeyBlock.countMax
    /// A shorter block is continued, so that a quiet shard does not get one for each checkpoint.
    var continuedKeysMax = 256
    /// The events that a state which is being rebuilt gets at a time, as the node's event loop applies them.
    var rebuildEventsMax = 4_096
    var rebuildBytesMax = 1 << 20
    /// The UUID of a new file; random if nil.
    public var fileID: UniqueID?
    /// Identifies the process that opens the file; stored with each start (`FileIdentity.starts`).
    public var process = UniqueID.random()
    /// The name of a registered SQLite VFS that replaces the default one. Tests use it to inject faults.
    public var vfs: String?
    /// The file system that goes with the VFS.
    var files: any FileSystem = LocalFileSystem()

    public init() {
        if SmallSteps.areOn { SmallSteps.lower(&self) }
    }
}

/// The disk's state, which the node can read without waiting.
public struct JournalHealth: Hashable, Sendable {
    public var freeBytes: UInt64 = .max
    public var walBytes = 0
    /// Free space is below the reserve.
    public var isFull = false
    /// Another process holds the write lock; batches wait.
    public var isBlocked = false
    /// A long read keeps the WAL from being reset.
    public var isWALHeld = false
    /// How long the oldest read of the node's own threads has been running.
    package var ownReadSeconds = 0
    /// The part of the WAL that is not in the database yet.
    package var uncopiedBytes = 0
    /// One for each job, up to a second old.
    package var debts: [MaintenanceDebt] = []
    /// Batches wait so that maintenance keeps up with them.
    package var slowsCommands = false
    package var wipe = WipeState()
    /// Checkpoints in slices are finished up to this `ShardCheckpoint.slicingNumber`.
    package var slicedThrough: UInt64 = 0
    /// Set when the journal has stopped permanently.
    public var failure: JournalError?

    public init() {}
}
