import CHoldfastSQLite
import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards

/// Keeps the file small and free of erased data: copies the WAL, deletes dropped rows, compacts.
extension JournalFile {
    private var walBytes: Int { connection.walFrames * WALExtent.frameBytes }
    private var uncopiedBytes: Int { connection.walExtent()?.uncopiedBytes ?? walBytes }

    /// Copying the WAL grows the database, which must not fill the disk.
    private var hasSpaceToCopyWAL: Bool { options.files.freeBytes(directory) ?? .max >= UInt64(uncopiedBytes) }

    /// The disk's current state.
    public var health: JournalHealth {
        var health = JournalHealth()
        health.freeBytes = options.files.freeBytes(directory) ?? .max
        health.walBytes = walBytes
        health.isFull = health.freeBytes < options.reserveBytes
        // Once all of the WAL is copied, the next commit starts it over.
        health.isWALHeld = health.walBytes > options.walAlarmBytes && uncopiedBytes > 0
        health.wipe = wipe
        health.failure = failure
        return health
    }

    /// Refuses writes when half of the reserve is used. The node stopped accepting commands long before; the rest is
    /// for a recovery.
    func requireSpace() throws(JournalError) {
        guard let free = options.files.freeBytes(directory), free < options.reserveBytes / 2 else { return }
        throw .full(path, free: free, reserve: options.reserveBytes)
    }

    /// Copies the WAL into the database if it is longer than its limit, which is lower when nothing waits.
    ///
    /// Does not wait for readers; what they still need is copied next time.
    /// - Returns: whether anything was copied.
    @discardableResult
    public func copyWAL(isIdle: Bool) throws(JournalError) -> Bool {
        try requireHealthy()
        if walHasErasedData, try wipeWAL() { return true }
        guard uncopiedBytes > (isIdle ? options.walIdleBytes : options.walBytesMax), hasSpaceToCopyWAL else {
            return false
        }
        try requireFolder()
        try copyWAL(SQLITE_CHECKPOINT_PASSIVE)
        return true
    }

    /// Keeps the WAL short, and leaves nearly all of the copying to `copier`.
    ///
    /// The WAL starts over only if nothing was committed since the last copy began, which never happens under load. So
    /// once it is long, this connection copies the little that the copier has left.
    /// - Returns: whether the caller must have another thread call `copier.run`.
    func planWALCopy() throws(JournalError) -> Bool {
        try requireHealthy()
        if walHasErasedData, try wipeWAL() { return false }
        guard let copier, let wal = connection.walExtent() else { return false }
        if let begun = try watchingCopier({ () throws(JournalError) in try copier.bytesAtRequest() }) {
            // The disk does not keep up, so writes must wait.
            if wal.bytes - begun > options.walBytesMax { try catchUp(with: wal) }
            return false
        }
        var excess = wal.bytes - options.walBytesMax / 4
        // A reader has kept the WAL from starting over. Another attempt after each batch would only add flushes.
        if let last = lastCatchUp, last.salt == wal.salt, wal.bytes - last.bytes < options.walIdleBytes { excess = 0 }
        guard wal.uncopiedBytes > (excess > 0 ? 0 : options.walIdleBytes) else { return false }
        // The longer the WAL, the longer a pause is acceptable.
        if wal.uncopiedBytes <= excess / 8 {
            try catchUp(with: wal)
            return false
        }
        guard hasSpaceToCopyWAL else { return false }
        try watchFolder(every: Self.commitWatchMilliseconds)
        return try watchingCopier { () throws(JournalError) in try copier.request(walBytes: wal.bytes) }
    }

    private func catchUp(with wal: WALExtent) throws(JournalError) {
        guard hasSpaceToCopyWAL else { return }
        try requireFolder()
        lastCatchUp = wal
        try copyWAL(SQLITE_CHECKPOINT_PASSIVE)
    }

    /// After a copy has failed, the file's state is unknown.
    private func watchingCopier<Value>(_ body: () throws(JournalError) -> Value) throws(JournalError) -> Value {
        do throws(JournalError) { return try body() } catch { throw fail(error) }
    }

    static let wipePauseMilliseconds: Int64 = 50

    /// Removes erased data from the WAL: starts it over and truncates the old frames. Tried again later if a reader
    /// still needs them.
    ///
    /// Not by SQLite's truncating checkpoint, which truncates before it writes the new header. After a power cut in
    /// between, a file system may have kept a part of the old round, which would look like damage.
    private func wipeWAL() throws(JournalError) -> Bool {
        guard monotonicMilliseconds() - wipeTriedAt >= Self.wipePauseMilliseconds else { return false }
        wipeTriedAt = monotonicMilliseconds()
        guard hasSpaceToCopyWAL else { return false }
        try requireFolder()
        sqlite3_busy_timeout(connection.handle, 0)
        defer { sqlite3_busy_timeout(connection.handle, options.busyTimeoutMilliseconds) }
        isWipeBlocked = try !copyWAL(SQLITE_CHECKPOINT_RESTART)
        guard !isWipeBlocked else { return false }
        // Pages in the cache still have free space that has been overwritten in the file.
        connection.forgetPages()
        do throws(JournalError) {
            // The first commit of a round truncates the WAL to this size, or to its own frames.
            _ = try connection.text("PRAGMA journal_size_limit = 0")
            defer { _ = try? connection.text("PRAGMA journal_size_limit = \(options.walBytesMax)") }
            // Writes the same value, which is still a commit.
            try connection.execute("PRAGMA user_version = \(version)")
        } catch {
            guard error.code == .blocked else { throw fail(error) }
            return false
        }
        noteWAL()
        // SQLite ignores a truncation that fails.
        walHasErasedData = options.files.size(path + "-wal") ?? 0 > WALExtent.offset(ofFrame: connection.walFrames)
        if !wipe.isPending { wipeCount += 1 }
        return !walHasErasedData
    }

    /// - Returns: whether everything was copied; false while another connection needs the WAL.
    @discardableResult
    func copyWAL(_ mode: Int32) throws(JournalError) -> Bool {
        try watchingCopier { () throws(JournalError) in
            try copier?.cancel()
            return try connection.copyWAL(mode)
        }
    }

    /// Lets SQLite remove the WAL when the connection closes, so that one file is left. If a reader has the file open,
    /// the WAL stays and is valid. It is not truncated first, for the reason that `wipeWAL` gives.
    private func releaseWAL() throws(JournalError) {
        guard try copyWAL(SQLITE_CHECKPOINT_RESTART) else { return }
        // Only the last connection to close removes the WAL.
        copier?.close()
        connection.setKeepsWAL(false)
        // The next WAL begins without a header.
        lock.note(nil)
    }

    /// Writes what waits, copies the WAL into the database, closes the file and unlocks the folder. After an earlier
    /// failure it writes nothing.
    public func close() throws(JournalError) {
        defer {
            copier?.close()
            connection.close()
            lock.release()
            if failure == nil { failure = JournalError(.failed, "The journal \(path) is closed.") }
        }
        guard failure == nil, hasRecovered else { return }
        try requireFolder()
        try writeCommits()
        try releaseWAL()
    }

    // MARK: Deleting dropped rows

    /// The most rows that one `reclaim` deletes.
    static let reclaimRowsMax = 1_024

    /// Deletes some of the rows of retired, replaced or trimmed logs, in a transaction of its own.
    /// - Returns: whether there may be more.
    public func reclaim() throws(JournalError) -> Bool { try reclaimRows() ? true : try continueIndex() }

    /// Like `reclaim`, but leaves the index by entity to the batches, which build it without flushes of its own.
    func reclaimRows() throws(JournalError) -> Bool {
        try requireHealthy()
        if try continueScrubs() { return true }
        guard hasDiscards else { return try reclaimKeys() }
        // Erased data does not wait for the next flush of positions.
        if discardsHaveErasedData { unlisted.removeAll() }
        guard let (replica, before) = try nextDiscard() else {
            hasDiscards = false
            if discardsHaveErasedData { (walHasErasedData, discardsHaveErasedData) = (true, false) }
            return !forgottenKeys.isEmpty
        }
        try transaction { () throws(JournalError) in
            var result = try reclaimEntries(replica, before: before)
            if result == .none, before == Self.wholeReplica { result = try reclaimState(replica) }
            KillPoint.pass(.reclaim)
            if result == .unlisted { unlisted.insert(replica) }
            if result == .none { try connection.execute("DELETE FROM discards WHERE replica = \(replica)") }
            if result == .unlisted, discardsHaveErasedData {
                rowsSinceFlush = max(rowsSinceFlush, options.rowsPerFlush)
            }
        }
        return hasDiscards
    }

    private func nextDiscard() throws(JournalError) -> (replica: Int64, before: LogIndex)? {
        let kept = (staged.values.compactMap(\.replica) + unlisted).map(String.init).joined(separator: ", ")
        do throws(JournalError) {
            let row = try connection.prepare(
                "SELECT replica, before_index FROM discards WHERE replica NOT IN (\(kept)) ORDER BY replica LIMIT 1")
            defer { row.reset() }
            return try row.step() ? (row.integer(0), LogIndex(row.unsigned(1))) : nil
        } catch {
            // A lock held by another process is temporary; any other error leaves the file's state unknown.
            throw error.code == .blocked ? error : fail(error)
        }
    }

    private enum ReclaimResult {
        case deleted
        /// Nothing is left to delete.
        case none
        /// No segment lists the rest yet, so it cannot be distinguished from rows that stay. It waits for the next
        /// flush of positions.
        case unlisted
    }

    private func reclaimEntries(_ replica: Int64, before: LogIndex) throws(JournalError) -> ReclaimResult {
        if let segment = try log.firstSegment(replica), segment.first < before {
            let count = min(segment.positions.count, before - segment.first, Self.reclaimRowsMax)
            for position in segment.positions[..<count] { try deleteRow(position, of: replica) }
            try rewrite(segment, keeping: count..<segment.positions.count)
            return .deleted
        }
        guard let run = index.run(replica), run.first < before else { return .none }
        guard before == Self.wholeReplica else { return .unlisted }
        for position in index.truncate(replica, from: run.first) { try deleteRow(position, of: replica) }
        return .deleted
    }

    private func reclaimState(_ replica: Int64) throws(JournalError) -> ReclaimResult {
        guard try deleteKeys(of: replica, through: Self.wholeReplica, about: Self.reclaimRowsMax) else {
            return .deleted
        }
        for (table, key) in [
            ("entities", "entity"), ("sessions", "client"), ("request_keys", "log_index"), ("work", "id"),
            ("erasures", "entity"),
        ] {
            // By a range of keys, as not every build of SQLite has DELETE … LIMIT.
            try connection.execute(
                """
                DELETE FROM \(table) WHERE replica = \(replica) AND \(key) <= (
                  SELECT \(key) FROM \(table) WHERE replica = \(replica) ORDER BY \(key) LIMIT 1 OFFSET \(Self.reclaimRowsMax))
                """)
            if connection.changes > 0 { return .deleted }
            try connection.execute("DELETE FROM \(table) WHERE replica = \(replica)")
            if connection.changes > 0 { return .deleted }
        }
        return .none
    }

    // MARK: Compacting

    /// Rewrites the journal of a stopped node without the space of deleted rows, and closes it.
    ///
    /// The new file is verified and flushed before an atomic rename replaces the old one, which any earlier failure
    /// leaves as it was. The folder stays locked until the end. Needs as much free space as the new file takes.
    /// - SeeAlso: https://www.sqlite.org/lang_vacuum.html#vacuuminto
    public func compact(verifying progress: @escaping (_ entries: Int64) -> Void = { _ in }) throws(JournalError)
        -> Compaction
    {
        // Dropped entries can be deleted only once segments list them.
        rowsSinceFlush = max(rowsSinceFlush, options.rowsPerFlush)
        try transaction {}
        while try reclaim() {}
        let draft = path + ".compact"
        options.files.removeDatabase(draft)
        var isDone = false
        defer { if !isDone { options.files.removeDatabase(draft) } }
        let verification: Verification
        do throws(JournalError) {
            try connection.execute("VACUUM INTO '\(draft.replacing("'", with: "''"))'")
            try options.files.limitToOwner(draft)
            try enterWALMode(draft)
            let reader = try JournalReader(file: draft)
            defer { reader.close() }
            verification = try reader.verify(progress: progress)
            if let problem = verification.problems.first {
                throw .corrupt(path, "its compact copy was not kept: \(problem)")
            }
        } catch {
            // Only the draft was written, so the journal itself can be closed normally.
            try close()
            throw error
        }
        // Verifying has left an empty WAL.
        options.files.removeSideFiles(of: draft)
        let before = options.files.size(path) ?? 0
        try closeForReplacement()
        defer { lock.release() }
        try options.files.rename(draft, to: path)
        isDone = true
        try options.files.flushFolder(directory)
        return Compaction(bytesBefore: before, bytesAfter: options.files.size(path) ?? 0, verification: verification)
    }

    /// Every journal is in WAL mode from the start. Changing the mode flushes the file.
    private func enterWALMode(_ draft: String) throws(JournalError) {
        let connection = try Connection(path: draft, access: .readWrite, vfs: options.vfs)
        defer { connection.close() }
        try connection.wipeFreeSpace(pageBytes: Self.pageBytes)
        try connection.setJournalMode("wal")
        connection.setKeepsWAL(false)
    }

    /// Leaves one file without a WAL, as the old file's WAL must not be applied to the new one. Keeps the lock.
    private func closeForReplacement() throws(JournalError) {
        try writeCommits()
        try releaseWAL()
        connection.close()
        failure = JournalError(.failed, "The journal \(path) is closed.")
        guard options.files.size(path + "-wal") == nil else {
            lock.release()
            throw JournalError(
                .inUse, "Another program reads \(path): nothing was replaced. Close that program, and try again.")
        }
    }
}

/// What compacting a journal saved.
public struct Compaction: Hashable, Sendable {
    public var bytesBefore: Int
    public var bytesAfter: Int
    /// The result for the new file, before it replaced the old one.
    public var verification: Verification
}
