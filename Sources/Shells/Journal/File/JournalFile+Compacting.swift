/// Gives the space of deleted rows back to the file system.
extension JournalFile {
    /// Of the new file, until it replaces the old one. `open` deletes what an interrupted compaction has left.
    static let compactSuffix = ".compact"

    /// Rewrites the journal of a stopped node without the space of deleted rows, and closes it.
    ///
    /// The new file is verified and flushed before an atomic rename replaces the old one, which any earlier failure
    /// leaves as it was. The folder stays locked until the end. Needs as much free space as the new file takes.
    /// - SeeAlso: https://www.sqlite.org/lang_vacuum.html#vacuuminto
    public func compact(verifying progress: @escaping (_ entries: Int64) -> Void = { _ in }) throws(JournalError)
        -> Compaction
    {
        try listAllRows()
        try reclaimAll()
        let draft = path + Self.compactSuffix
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

    /// Dropped entries can be deleted only once segments list them.
    func listAllRows() throws(JournalError) {
        rowsSinceFlush = max(rowsSinceFlush, options.rowsPerFlush)
        try transaction {}
    }

    /// Every journal is in WAL mode from the start. Changing the mode flushes the file.
    private func enterWALMode(_ draft: String) throws(JournalError) {
        let connection = try Connection(path: draft, access: .readWrite, options)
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
