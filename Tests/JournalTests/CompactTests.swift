import Foundation
import HoldfastEngine
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal

@Suite(.queued) struct CompactTests {
    @Test(arguments: [nil, appleSQLite])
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

    @Test func `opening a journal deletes the copy of an interrupted compaction`() throws {
        let folder = Folder()
        try JournalFile.withGroup(folder, JournalOptions()).close()
        for suffix in ["", "-wal", "-shm"] {
            try Data("alice".utf8).write(to: URL(filePath: folder.path + "/journal.db.compact" + suffix))
        }
        try JournalFile.opened(folder, JournalOptions()).0.close()
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted() == ["journal.db", "lock"])
    }
}
