import CHoldfastSQLite
import Foundation
import HoldfastEngine
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal

@Suite(.queued) struct CompactTests {
    /// SQLite as Apple builds it: a WAL stays when its last connection closes, unless that one says otherwise.
    private static let lasting: String = {
        let name = "lasting-wal"
        let vfs = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        vfs.initialize(to: sqlite3_vfs_find(nil).pointee)
        vfs.pointee.zName = UnsafePointer(strdup(name))
        vfs.pointee.xOpen = { _, path, file, flags, outFlags in
            guard let usual = sqlite3_vfs_find(nil) else { return SQLITE_ERROR }
            let result = usual.pointee.xOpen(usual, path, file, flags, outFlags)
            var stays: Int32 = 1
            if result == SQLITE_OK, flags & SQLITE_OPEN_MAIN_DB != 0 {
                _ = file?.pointee.pMethods.pointee.xFileControl(file, SQLITE_FCNTL_PERSIST_WAL, &stays)
            }
            return result
        }
        sqlite3_vfs_register(vfs, 0)
        return name
    }()

    @Test(arguments: [nil, lasting])
    func `a compact journal replaces the old one and leaves no other file`(vfs: String?) throws {
        let folder = Folder()
        var options = JournalOptions()
        options.vfs = vfs
        let file = try JournalFile.withGroup(folder, options)
        var log = LogMaker()
        let entries = log.increments(20)
        try file.write(batch { $0.append(group1, entries) })
        #expect(try file.compact().verification.entries == 20)
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted() == ["journal.db", "lock"])
        let (again, recovery) = try JournalFile.opened(folder, options)
        #expect(recovery.groups.first?.log.entries.count == 20)
        try again.close()
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted() == ["journal.db", "lock"])
    }
}
