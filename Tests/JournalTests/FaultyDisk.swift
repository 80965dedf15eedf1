import CFaultyDisk
import Foundation
import HoldfastPrimitives
import Synchronization

@testable import HoldfastJournal

/// A disk in memory that counts calls, makes them fail, and loses data in a power cut: an SQLite VFS together with the
/// journal's own file calls.
///
/// The folder and its lock are on the machine's disk. `@unchecked Sendable`: the C side has its own mutex.
final class FaultyDisk: FileSystem, @unchecked Sendable {
    enum Failure: CaseIterable {
        /// Every call returns an error.
        case error
        /// Writes fail because the disk is full, after a part was written. Other calls fail as with `error`.
        case full
        /// The machine is off.
        case dead
    }

    /// The calls that count towards the failing one.
    enum Calls: CaseIterable { case all, changes, syncs }

    enum Cut: CaseIterable {
        /// Each sector gets any of the contents that it had since its last sync.
        case random
        case nothingUnsynced
        case everything
        /// Like `random`, but all sectors have the contents of the same moment.
        case ordered
    }

    let name = "faulty-\(UUID().uuidString)"
    private let disk: OpaquePointer
    private let capacity = Mutex(Int.max)
    private let hasDescriptors = Mutex(true)

    init() { disk = faulty_disk_create(name) }
    deinit { faulty_disk_destroy(disk) }

    /// Options for a journal on this disk, with low limits so that short tests reach them.
    var options: JournalOptions {
        var options = JournalOptions()
        options.vfs = name
        options.files = self
        options.rowsPerFlush = 12
        (options.rowsPerIndexRun, options.indexRowsPerStep) = (16, 4)
        options.walIdleBytes = 0
        return options
    }

    // MARK: Faults

    /// Makes the `number`th call from now fail (nil: none), and all later ones if `isLasting`.
    func fail(at number: Int?, of calls: Calls = .all, isLasting: Bool = false, _ failure: Failure = .error) {
        let kind: faulty_disk_failure =
            switch failure {
            case .error: FAULTY_DISK_EIO
            case .full: FAULTY_DISK_FULL
            case .dead: FAULTY_DISK_DEAD
            }
        let counted: faulty_disk_calls =
            switch calls {
            case .all: FAULTY_DISK_ALL_CALLS
            case .changes: FAULTY_DISK_CHANGES
            case .syncs: FAULTY_DISK_SYNCS
            }
        faulty_disk_fail(disk, UInt64(number ?? 0), counted, isLasting, kind)
    }

    /// Whether more files can be opened: a process may have used up its file descriptors.
    func setDescriptors(_ areLeft: Bool) { hasDescriptors.withLock { $0 = areLeft } }

    var hasFailed: Bool { faulty_disk_has_failed(disk) }

    /// Call it after closing every connection. Returns how many sectors, sizes and names were lost.
    @discardableResult
    func cutPower(_ how: Cut = .random, seed: UInt64) -> Int {
        let kind: faulty_disk_cut =
            switch how {
            case .random: FAULTY_DISK_CUT_RANDOM
            case .nothingUnsynced: FAULTY_DISK_CUT_NOTHING
            case .everything: FAULTY_DISK_CUT_ALL
            case .ordered: FAULTY_DISK_CUT_ORDERED
            }
        return Int(faulty_disk_cut_power(disk, seed, kind))
    }

    var unsyncedBytes: Int { Int(faulty_disk_unsynced(disk)) }

    /// Only changes `freeBytes`: what the journal's file and WAL leave of these bytes.
    func setCapacity(_ bytes: Int) { capacity.withLock { $0 = bytes } }

    // MARK: Looking

    var callCount: Int { Int(faulty_disk_call_count(disk)) }
    func forgetCalls() { faulty_disk_forget_calls(disk) }

    func call(_ number: Int) -> String {
        var text = [CChar](repeating: 0, count: 80)
        let length = faulty_disk_call(disk, UInt64(number), &text, text.count)
        return String(decoding: text.prefix(length).map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// The calls that change something or make it durable, in order: `write journal.db-wal`, `sync journal.db` …
    var changes: [String] {
        (0..<callCount).map(call).filter { call in
            ["write", "truncate", "sync", "delete", "rename"].contains { call.hasPrefix($0 + " ") }
        }
    }

    func bytes(_ path: String) -> [UInt8]? {
        guard let size = size(path) else { return nil }
        return try? read(path, 0..<size)
    }

    func put(_ bytes: [UInt8], _ path: String) { faulty_disk_put(disk, path, bytes, bytes.count) }

    /// Copies another disk's current contents, as durable. Neither may have an open connection.
    func copy(_ other: FaultyDisk) { faulty_disk_copy(disk, other.disk) }

    /// Copies a journal to another folder as another disk has it now, without shared memory.
    convenience init(copying other: FaultyDisk, from: Folder, to: Folder) {
        self.init()
        for name in ["journal.db", "journal.db-wal"] {
            if let bytes = other.bytes(from.path + "/" + name) { put(bytes, to.path + "/" + name) }
        }
    }

    // MARK: FileSystem

    func makeFolder(_ path: String) throws(JournalError) { try LocalFileSystem().makeFolder(path) }

    func flushFolder(_ path: String) throws(JournalError) {
        guard faulty_disk_sync_folder(disk) else { throw .failed(path, "fsync of the directory: it was to fail") }
    }

    func rename(_ from: String, to: String) throws(JournalError) {
        guard faulty_disk_rename(disk, from, to) else { throw .cannotWrite(to, "it was to fail") }
    }

    func remove(_ path: String) { _ = faulty_disk_remove(disk, path) }

    func size(_ path: String) -> Int? {
        let size = faulty_disk_size(disk, path)
        return size < 0 ? nil : Int(size)
    }

    /// The lock is on the machine's disk, which these faults do not affect.
    func status(_ path: String) -> FileStatus? {
        path.hasSuffix("/lock")
            ? LocalFileSystem().status(path) : size(path).map { FileStatus(device: 0, inode: 0, bytes: $0) }
    }

    func read(_ path: String, _ range: Range<Int>) throws(JournalError) -> [UInt8] {
        guard hasDescriptors.withLock({ $0 }) else { throw .failed(path, "too many open files") }
        var bytes = [UInt8](repeating: 0, count: range.count)
        let count = faulty_disk_read(disk, path, UInt64(range.lowerBound), &bytes, bytes.count)
        guard count >= 0 else { throw .failed(path, "no such file") }
        bytes.removeLast(bytes.count - Int(count))
        return bytes
    }

    func rewrite(_ path: String, keeping bytes: Int) throws(JournalError) {
        guard faulty_disk_rewrite(disk, path, UInt64(bytes)) else { throw .failed(path, "rewriting it was to fail") }
    }

    func isWritable(_ path: String) -> Bool { true }
    func limitToOwner(_ path: String) throws(JournalError) {}
    func freeBytes(_ path: String) -> UInt64? {
        let used = ["/journal.db", "/journal.db-wal"].compactMap { size(path + $0) }.reduce(0, +)
        return UInt64(clamping: capacity.withLock { $0 } - used)
    }
}
