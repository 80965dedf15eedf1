import CHoldfastSQLite
import HoldfastMigrations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

extension JournalReader {
    /// Copies the journal as of one moment into a new file with SQLite's backup API, finishes the erasures that were
    /// under way, and verifies the copy. A shard whose checkpoint has placeholders is copied with its log alone.
    ///
    /// The node may write meanwhile. The copy gets its final name only when it is complete, verified and flushed; after
    /// a failure it is removed.
    /// - Throws: `.cannotWrite` if the file exists; `.corrupt` if the journal has lost acknowledged changes, or has
    ///   placeholders in a trimmed shard.
    /// - SeeAlso: https://www.sqlite.org/backup.html
    /// - Parameters:
    ///   - draft: the file's name until it is complete; generated if nil.
    ///   - progress: called regularly with the number of 4 KiB pages copied, and of all pages.
    ///   - copied: called when the copy no longer needs the journal, before it is verified.
    ///   - verifying: called with the number of entries verified.
    ///   - approve: gets the verified copy, which is not kept if it throws.
    public func backup(
        to file: String, draft: String? = nil, progress: @escaping (_ copied: Int, _ total: Int) -> Void = { _, _ in },
        copied: () -> Void = {}, verifying: @escaping (_ entries: Int64) -> Void = { _ in },
        approve: (JournalReader) throws -> Void = { _ in }
    ) throws -> Verification {
        let files = LocalFileSystem()
        guard files.size(file) == nil else {
            throw JournalError.cannotWrite(file, "there is a file of that name already; a backup never overwrites one")
        }
        guard files.size(file + "-wal") ?? 0 == 0 else {
            throw JournalError.cannotWrite(
                file, "SQLite would apply \(file)-wal, which is left from another file, to the backup")
        }
        try requireNoLoss()
        let draft = draft ?? file + ".backup-\(UniqueID.random())"
        var isDone = false
        defer { if !isDone { files.removeDatabase(draft) } }
        try copy(to: draft, progress)
        try Self.makeSingleFile(draft)
        copied()
        let status = try JournalStatus(ofFile: draft)
        if status.erasuresUnderWay > 0 || status.placeholders > 0 {
            try JournalFile.clean(copy: draft, using: draft + Self.workFolderSuffix)
        }
        let copy = try JournalReader(path: draft, index: nil)
        defer { copy.close() }
        var verification = try copy.verify(progress: verifying)
        verification.noteLostStates()
        guard verification.isSound else {
            throw JournalError.corrupt(path, "the backup was not kept: \(verification.problems[0])")
        }
        try approve(copy)
        copy.close()
        guard files.size(file) == nil else {
            throw JournalError.cannotWrite(file, "there is a file of that name by now; a backup never overwrites one")
        }
        try files.rename(draft, to: file)
        isDone = true
        try files.flushFolder(LocalFileSystem.parent(of: file))
        return verification
    }

    /// A backup cleans its copy in a folder that has the draft's name with this suffix.
    package static let workFolderSuffix = "-work"

    /// Switches a journal that no process has open out of WAL mode, so that it stays a single file and can be read from
    /// a read-only disk. Flushes it.
    public static func makeSingleFile(_ path: String) throws(JournalError) {
        let connection = try Connection(path: path, access: .readWrite)
        defer { connection.close() }
        try connection.setJournalMode("delete")
    }

    /// One read transaction, so that the copy is consistent. The writer's WAL grows until it ends.
    private func copy(to draft: String, _ progress: (Int, Int) -> Void) throws(JournalError) {
        let target = try Connection(path: draft, access: .create)
        defer { target.close() }
        try LocalFileSystem().limitToOwner(draft)
        try reading { () throws(JournalError) in
            // A transaction only starts with its first read.
            _ = try connection.integer("SELECT count(*) FROM sqlite_schema")
            guard let backup = sqlite3_backup_init(target.handle, "main", connection.handle, "main") else {
                throw target.error(sqlite3_errcode(target.handle), doing: "backup")
            }
            var pace = BackupPace(LocalFileSystem.parent(of: path))
            var result: Int32
            var flushed = 0
            repeat {
                result = sqlite3_backup_step(backup, BackupPace.pagesPerStep)
                let total = Int(sqlite3_backup_pagecount(backup))
                let copied = total - Int(sqlite3_backup_remaining(backup))
                if result == SQLITE_OK, copied - flushed >= BackupPace.pagesPerFlush {
                    result = target.flushWritten()
                    flushed = copied
                    progress(copied, total)
                }
                pace.pauseIfBusy()
            } while result == SQLITE_OK
            sqlite3_backup_finish(backup)
            if result & 0xff == SQLITE_FULL {
                throw JournalError(
                    .full,
                    "The disk is full: no backup could be written to \(draft). Nothing was kept; free space there, or name another path."
                )
            }
            guard result == SQLITE_DONE else { throw target.error(result, doing: "backup") }
        }
    }
}

/// Keeps a backup from slowing down a busy node: it copies in short slices, and pauses after each one if the node has
/// written meanwhile.
///
/// A lower thread priority would not do: without idle processors the copy would hold its read transaction for as long
/// as the load lasts, and the WAL would grow.
private struct BackupPace {
    /// 128 KiB.
    static let pagesPerStep: Int32 = 32
    /// Flushes the copy after every 4 MiB: one large flush at the end would delay the node's own flushes by seconds.
    static let pagesPerFlush = 1_024
    /// Kept short: no checkpoint can reset the WAL until the copy is done, and a longer WAL makes the node's flushes
    /// slower.
    private static let pauseMilliseconds: UInt32 = 1

    private let folder: String
    private var last: WALNote?

    init(_ folder: String) { self.folder = folder }

    mutating func pauseIfBusy() {
        // The node writes its note there after every commit.
        let note = FolderLock.note(in: folder)
        if note != last { sleepMilliseconds(Self.pauseMilliseconds) }
        last = note
    }
}
