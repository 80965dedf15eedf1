import CFaultyDisk
import Foundation
import Logging
import TestSupport
import Testing

@testable import HoldfastJournal

/// The name of a VFS that behaves as Apple's SQLite is reported to.
let appleSQLite = String(cString: apple_sqlite_register(0))

@Suite(.queued) struct AppleSQLiteTests {
    private let folder = Folder()
    private var options = JournalOptions()

    init() { options.vfs = appleSQLite }

    @Test(arguments: [[], ["-shm"], ["-wal", "-shm"]])
    func `a journal is created, read and opened again, whichever side files are missing`(missing: [String]) throws {
        try JournalFile.open(directory: folder.path, options: options).close()
        func removeSideFiles() {
            for suffix in missing { try? FileManager.default.removeItem(atPath: folder.file + suffix) }
        }
        removeSideFiles()
        let before = folder.bytes()
        let reader = try JournalReader(path: folder.file, index: nil, options: options)
        #expect(try reader.verify().isSound)
        reader.close()
        #expect(folder.bytes() == before)
        removeSideFiles()
        try JournalFile.open(directory: folder.path, options: options).close()
    }

    @Test func `a stopped node leaves an empty WAL, which sqlite3 -readonly needs`() throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let opened = try Journal.open(directory: folder.path, options: options, logger: logger, hop: { $0() })
        #expect(opened.journal.close() == nil)
        #expect(folder.bytes("journal.db-wal") == [] && folder.bytes("journal.db-shm") != nil)
    }
}
