import CHoldfastSQLite
import HoldfastEngine

/// Copies the WAL into the database, starts it over, and removes it when the file is closed.
extension JournalFile {
    var walBytes: Int { connection.walFrames * WALExtent.frameBytes }
    var uncopiedBytes: Int { connection.walExtent()?.uncopiedBytes ?? walBytes }

    var space: DiskSpace {
        let free = options.files.freeBytes(directory) ?? .max
        var space = DiskSpace(freeBytes: free, promisedBytes: UInt64(uncopiedBytes))
        // The rest only matters on a low disk, so others save the calls.
        guard scheduler.isLow(space) else { return space }
        // Most frames repeat pages. A copy that a reader has cut short may have left holes in the file.
        if let wal = connection.walExtent(), let size = options.files.size(path) {
            let growth = max(0, wal.pages * Self.pageBytes - size) + options.walIdleBytes
            space.promisedBytes = min(space.promisedBytes, UInt64(growth))
        }
        if failure == nil, let pages = try? connection.integer("PRAGMA freelist_count") {
            space.reusableBytes = UInt64(clamping: pages) * UInt64(Self.pageBytes)
        }
        return space
    }

    /// - Throws: if a copy has failed.
    func walState(_ space: DiskSpace) throws(JournalError) -> Scheduler.WALState {
        var state = Scheduler.WALState(hasErasedData: walHasErasedData)
        state.idleMilliseconds = monotonicMilliseconds() - writtenAt
        if let wal = connection.walExtent() {
            state.round = wal.salt
            state.bytes = wal.bytes
            state.uncopiedBytes = wal.uncopiedBytes
        }
        if scheduler.isLow(space) { state.fileBytes = options.files.size(path + "-wal") ?? 0 }
        state.bytesAtRequest = try watchingCopier { () throws(JournalError) in try copier?.bytesAtRequest() }
        return state
    }

    /// Copies the WAL into the database if it is longer than its limit, which is lower when nothing waits.
    ///
    /// Does not wait for readers; what they still need is copied next time.
    /// - Returns: whether anything was copied.
    @discardableResult
    public func copyWAL(isIdle: Bool) throws(JournalError) -> Bool {
        try requireHealthy()
        if walHasErasedData, scheduler.isWipeDue(now: monotonicMilliseconds()), space.allowsCopy, try restartWAL() {
            return true
        }
        guard uncopiedBytes > (isIdle ? options.walIdleBytes : options.walBytesMax), space.allowsCopy else {
            return false
        }
        try requireFolder()
        try copyWAL(SQLITE_CHECKPOINT_PASSIVE)
        return true
    }

    /// Does for the WAL what the scheduler decides.
    /// - Returns: whether the caller must have another thread call `copier.run`.
    func planWALCopy() throws(JournalError) -> Bool {
        try requireHealthy()
        let situation = try situation()
        let copy = scheduler.ownCopy(situation)
        let needsGap = copy == .rest || copy == .restart
        let isWaiting = needsGap && !readGate.close(patience: scheduler.readPatience(situation))
        scheduler.walHistory.isWaitingForReads = isWaiting
        defer { if !isWaiting { readGate.open() } }
        if let copy, !isWaiting {
            scheduler.beganOwnCopy(situation)
            if copy == .restart {
                _ = try restartWAL()
            } else {
                try requireFolder()
                try copyWAL(SQLITE_CHECKPOINT_PASSIVE)
            }
            return false
        }
        guard let copier, scheduler.wantsCopier(situation) else { return false }
        try requireFolder()
        scheduler.requestedCopier(situation)
        return try watchingCopier { () throws(JournalError) in try copier.request(walBytes: situation.wal.bytes) }
    }

    /// After a copy has failed, the file's state is unknown.
    private func watchingCopier<Value>(_ body: () throws(JournalError) -> Value) throws(JournalError) -> Value {
        do throws(JournalError) { return try body() } catch { throw fail(error) }
    }

    /// Starts the WAL over and truncates the old frames, which frees their space and removes erased data.
    ///
    /// Not by SQLite's truncating checkpoint, which truncates before it writes the new header. After a power cut in
    /// between, a file system may have kept a part of the old round, which would look like damage.
    /// - Returns: false if a reader still needs the frames, or erased data is left.
    func restartWAL() throws(JournalError) -> Bool {
        if walHasErasedData { scheduler.walHistory.wipeTriedAt = monotonicMilliseconds() }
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
        guard walHasErasedData else { return true }
        // SQLite ignores a truncation that fails.
        let size = options.files.size(path + "-wal") ?? 0
        walHasErasedData = size > WALExtent.offset(ofFrame: connection.walFrames)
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
    /// the WAL stays and is valid. It is not truncated first, for the reason that `restartWAL` gives.
    func releaseWAL() throws(JournalError) {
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
}
