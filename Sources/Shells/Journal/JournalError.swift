import CHoldfastSQLite
import HoldfastPrimitives

/// Why the journal could not do something, worded for operators.
///
/// Every message says what happened, to which file, and what to do. Commands that end with one exit with code 74, or 70
/// for a newer version's file.
public struct JournalError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The type of error. More codes may be added.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public let description: String
        private init(_ description: String) { self.description = description }

        /// The file is not an SQLite database or not a Holdfast journal. It was not changed.
        public static let notADatabase = Code("not-a-database")
        /// A newer version of Holdfast wrote the file. It was not changed.
        public static let newerVersion = Code("newer-version")
        /// Another process, or this one, already has the folder open.
        public static let inUse = Code("in-use")
        /// The folder or the file cannot be created or written.
        public static let cannotWrite = Code("cannot-write")
        /// The folder contains no journal, and the options did not allow creating one.
        public static let notFound = Code("not-found")
        /// The file belongs to another cluster. It was not changed.
        public static let otherCluster = Code("other-cluster")
        /// A checksum is wrong, or a row is missing: the file is damaged.
        public static let corrupt = Code("corrupt")
        /// Free space is below the reserve. Nothing was written.
        public static let full = Code("full")
        /// The disk was full during a write. The next start waits for space.
        public static let noSpace = Code("no-space")
        /// Another process held SQLite's write lock longer than the time-out. Nothing was written; try again.
        public static let blocked = Code("blocked")
        /// Write, flush or commit failed. The journal accepts no writes until the process restarts.
        public static let failed = Code("failed")
    }

    public var code: Code
    public var message: String

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    public var description: String { message }

    /// Whether the same call may succeed later without a repair.
    public var isTemporary: Bool { [.full, .noSpace, .blocked].contains(code) }

    /// Whether nothing was written, so that the same batch can be written again.
    var isRetryable: Bool { code == .blocked || code == .full }

    // MARK: Messages

    /// The journal error for an SQLite result code.
    /// - SeeAlso: https://www.sqlite.org/rescode.html
    static func sqlite(_ result: Int32, _ message: String, doing what: String, path: String) -> JournalError {
        let reason = "\(message) (SQLite \(result))"
        switch result & 0xff {
        case SQLITE_NOTADB: return notADatabase(path, reason)
        case SQLITE_BUSY, SQLITE_LOCKED: return blocked(path)
        case SQLITE_CORRUPT: return corrupt(path, "SQLite, \(what): \(reason)")
        case SQLITE_FULL: return noSpace(path, what)
        case SQLITE_CANTOPEN, SQLITE_READONLY, SQLITE_PERM: return cannotWrite(path, reason)
        default: return failed(path, "\(what): \(reason)")
        }
    }

    static func notADatabase(_ path: String, _ reason: String) -> JournalError {
        JournalError(
            .notADatabase,
            "\(path) is not a Holdfast journal: \(reason). It was left as it is. Use another directory, or move the "
                + "file away if it does not belong there.")
    }

    static func dump(_ path: String, applicationID: Int64, version: Int64) -> JournalError {
        JournalError(
            .notADatabase,
            "\(path) has the tables of a Holdfast journal, but not its application_id and user_version, which "
                + "sqlite3's .dump leaves out. It was left as it is. Use a copy from `holdfast journal backup`, or set "
                + "both with sqlite3: PRAGMA application_id = \(applicationID); PRAGMA user_version = \(version)")
    }

    static func newerVersion(_ path: String, found: Int, known: Int) -> JournalError {
        JournalError(
            .newerVersion,
            "\(path) has schema version \(found); this binary knows versions up to \(known). It was left as it is. Run "
                + "the version of holdfast that wrote it, or a newer one.")
    }

    static func inUse(_ directory: String, by owner: String?) -> JournalError {
        JournalError(
            .inUse,
            "The directory \(directory) is in use by \(owner ?? "another process"). One process at a time may run a node "
                + "on it: stop that process first, or use a different data directory.")
    }

    static func cannotWrite(_ path: String, _ reason: String) -> JournalError {
        JournalError(
            .cannotWrite,
            "\(path) cannot be written: \(reason). Check that the directory exists, belongs to this user and is on a "
                + "writable disk, or use a different data directory.")
    }

    static func noSpace(_ path: String, _ what: String) -> JournalError {
        JournalError(
            .noSpace,
            "The disk is full: \(path) could not be written (\(what)). Free space on it; a restarted node waits until there is enough."
        )
    }

    /// SQLite reports an I/O error if its shared memory cannot grow or a quota is used up. On a full disk this turns it
    /// into `.noSpace`.
    func explained(by freeBytes: UInt64?) -> JournalError {
        guard [.failed, .cannotWrite].contains(code), let freeBytes, freeBytes < 1 << 20 else { return self }
        return JournalError(.noSpace, "The disk is full. \(message)")
    }

    static func notFound(_ path: String) -> JournalError {
        JournalError(.notFound, "There is no journal at \(path). Check the name of the data directory.")
    }

    static func otherCluster(_ path: String, found: String, expected: String) -> JournalError {
        JournalError(
            .otherCluster,
            "\(path) belongs to cluster \(found), not to \(expected). It was left as it is. Give this node a data "
                + "directory of its own, or seeds of the cluster that the file belongs to.")
    }

    static func corrupt(_ path: String, _ problem: String) -> JournalError {
        JournalError(
            .corrupt,
            "\(path) is damaged: \(problem). If it is a backup, use another one. If it is a node's journal, "
                + "`holdfast node repair` sets the data directory aside and copies the data from the other nodes. "
                + "Without other nodes, restore a backup.")
    }

    static func wrongChecksum(_ path: String, _ index: LogIndex, of group: StoredGroup) -> JournalError {
        corrupt(path, "the checksum of entry \(index) of \(group.name) is wrong")
    }

    package static func missingDirectoryState(_ path: String) -> JournalError {
        corrupt(path, "the directory's state is missing in table `entities`")
    }

    static func full(_ path: String, free: UInt64, reserve: UInt64) -> JournalError {
        JournalError(
            .full,
            "The disk of \(path) has \(free >> 20) MiB free, under the reserve of \(reserve >> 20) MiB: nothing was "
                + "written. Free space on it; the node then continues.")
    }

    static func blocked(_ path: String) -> JournalError {
        JournalError(
            .blocked,
            "Another process holds the lock of \(path) for longer than the busy time-out: nothing was written. End "
                + "that process (a sqlite3 shell with an open write?); the node then continues.")
    }

    static let closed = JournalError(.failed, "The journal is closed.")

    static func failed(_ path: String, _ reason: String) -> JournalError {
        JournalError(
            .failed,
            "\(path) could not be written or read (\(reason)). The node stops, because only a restart can find out "
                + "what reached the disk. Check the disk, then start the node again.")
    }
}
