import CHoldfastSQLite
import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import Logging
import TestSupport
import Testing

@testable import HoldfastJournal

/// The files of an open journal are deleted, moved, replaced or shortened. Nothing may be reported durable afterwards
/// (hazard ground-moves).
@Suite(.queued) struct FolderWatchTests {
    /// Changes to a folder in use.
    enum Change: String, CaseIterable {
        case folderDeleted, folderMoved, folderReplaced, databaseDeleted, walDeleted, indexDeleted, lockDeleted
        case databaseEmptied, databaseHalved, walEmptied, walHalved, databaseReplaced, walReplaced, lockReplaced
        /// Overwritten in place, together with everything after it.
        case walBeginningOverwritten

        /// Whether a restart would not find a commit that was written to the open WAL.
        var affectsWAL: Bool { rawValue.hasPrefix("wal") || rawValue.hasPrefix("folder") }

        func make(_ folder: Folder) throws {
            let manager = FileManager.default
            func delete(_ name: String) throws { try manager.removeItem(atPath: folder.path + "/" + name) }
            func shorten(_ name: String, to part: (UInt64) -> UInt64) throws {
                let handle = try #require(FileHandle(forWritingAtPath: folder.path + "/" + name))
                try handle.truncate(atOffset: part(try handle.seekToEnd()))
                try handle.close()
            }
            func replace(_ name: String) throws {
                let path = folder.path + "/" + name
                try manager.copyItem(atPath: path, toPath: path + ".copy")
                _ = rename(path + ".copy", path)
            }
            switch self {
            case .folderDeleted: try manager.removeItem(atPath: folder.path)
            case .folderMoved: try manager.moveItem(atPath: folder.path, toPath: folder.path + ".moved")
            case .folderReplaced:
                try manager.moveItem(atPath: folder.path, toPath: folder.path + ".moved")
                try manager.copyItem(atPath: folder.path + ".moved", toPath: folder.path)
            case .databaseDeleted: try delete("journal.db")
            case .walDeleted: try delete("journal.db-wal")
            case .indexDeleted: try delete("journal.db-shm")
            case .lockDeleted: try delete("lock")
            case .databaseEmptied: try shorten("journal.db") { _ in 0 }
            case .databaseHalved: try shorten("journal.db") { $0 / 2 }
            case .walEmptied: try shorten("journal.db-wal") { _ in 0 }
            case .walHalved: try shorten("journal.db-wal") { $0 / 2 }
            case .databaseReplaced: try replace("journal.db")
            case .walReplaced: try replace("journal.db-wal")
            case .lockReplaced: try replace("lock")
            case .walBeginningOverwritten:
                let handle = try #require(FileHandle(forWritingAtPath: folder.path + "/journal.db-wal"))
                try handle.write(contentsOf: Data(count: 32))
                try handle.close()
            }
        }
    }

    private func waitForPeriodicCheck() { sleepMilliseconds(UInt32(JournalFile.commitWatchMilliseconds) + 1) }

    @Test(arguments: Change.allCases) func `nothing is written once the files have been replaced`(change: Change) throws
    {
        let folder = Folder()
        defer { try? FileManager.default.removeItem(atPath: folder.path + ".moved") }
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder)
        for _ in 0..<8 { try file.write(batch { $0.append(group1, maker.increments(1)) }) }
        try change.make(folder)
        if !change.affectsWAL { waitForPeriodicCheck() }
        let more = maker.increments(1)
        let error = journalError { try file.write(batch { $0.append(group1, more) }) }
        #expect(error?.code == .failed, "\(String(describing: error))")
        #expect(error?.message.contains("has changed under the running node") == true, "\(String(describing: error))")
        // This is permanent, even if the file returns.
        #expect(journalError { try file.write(batch { $0.append(group1, more) }) }?.code == .failed)
        #expect(journalError { try file.close() } == nil)
    }

    @Test func `a database that was emptied is noticed although a copy of the WAL has made it as long as before`()
        throws
    {
        let folder = Folder()
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder)
        try file.connection.copyWAL(SQLITE_CHECKPOINT_PASSIVE)
        waitForPeriodicCheck()
        try file.write(batch { $0.append(group1, maker.increments(1)) })
        let path = folder.path + "/journal.db"
        let bytes = try #require(try FileManager.default.attributesOfItem(atPath: path)[.size] as? Int)
        try #require(bytes > 3 * JournalFile.pageBytes && truncate(path, 0) == 0 && truncate(path, off_t(bytes)) == 0)
        waitForPeriodicCheck()
        let error = journalError { try file.write(batch { $0.append(group1, maker.increments(1)) }) }
        #expect(error?.message.contains("journal.db has lost its beginning") == true)
        try? file.close()
    }

    @Test func `files that cannot be opened for a moment do not count as replaced`() throws {
        let (folder, disk) = (Folder(), FaultyDisk())
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder, disk.options)
        disk.setDescriptors(false)
        for _ in 0..<8 { try file.write(batch { $0.append(group1, maker.increments(1)) }) }
        disk.setDescriptors(true)
        try file.write(batch { $0.append(group1, maker.increments(1)) })
        try file.close()
    }

    /// The files change between the checks before and after a transaction.
    @Test(arguments: Change.allCases.filter(\.affectsWAL))
    func `a batch that was written while the files were replaced is not reported durable`(change: Change) throws {
        let folder = Folder()
        defer { try? FileManager.default.removeItem(atPath: folder.path + ".moved") }
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder)
        for _ in 0..<8 { try file.write(batch { $0.append(group1, maker.increments(1)) }) }
        try file.begin()
        var entriesLeft = 1
        try file.append(maker.increments(1), to: file.active(group1), &entriesLeft)
        try change.make(folder)
        #expect(journalError { try file.finish() }?.message.contains("has changed under the running node") == true)
        #expect(file.failure != nil)
        try file.close()
    }

    @Test(arguments: [Change.databaseDeleted, .databaseReplaced, .indexDeleted, .lockReplaced])
    func `a commit checks only the WAL, and a copy of the WAL checks all files`(change: Change) throws {
        let folder = Folder()
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder)
        try file.begin()
        var entriesLeft = 1
        try file.append(maker.increments(1), to: file.active(group1), &entriesLeft)
        try change.make(folder)
        try file.finish()
        #expect(journalError { _ = try file.restartWAL() }?.message.contains("has changed under the running") == true)
        try file.close()
    }

    @Test(arguments: [Change.folderDeleted, .folderMoved, .databaseEmptied, .walDeleted, .lockReplaced])
    func `an idle journal also notices that its files were replaced`(change: Change) async throws {
        let folder = Folder()
        defer { try? FileManager.default.removeItem(atPath: folder.path + ".moved") }
        let (journal, _) = try Journal.open(
            directory: folder.path, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { $0() }
        try change.make(folder)
        try await wait("the journal's failure") { journal.health.failure != nil }
        await #expect(throws: JournalError.self) {
            try await withCheckedThrowingContinuation { continuation in
                journal.write(batch { $0.createGroup(descriptor()) }) { continuation.resume(with: $0) }
            }
        }
        journal.close()
    }

    /// Whichever step finds the bytes missing, the whole journal stops.
    @Test func `maintenance that finds no database stops the journal`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        try Change.databaseEmptied.make(folder)
        // Recovery has read the page that this step needs.
        file.connection.forgetPages()
        #expect(journalError { _ = try file.reclaim() } != nil)
        #expect(file.failure != nil)
        try? file.close()
    }

    @Test func `closing right after the folder was removed reports an error`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        try FileManager.default.removeItem(atPath: folder.path)
        #expect(journalError { try file.close() }?.message.contains("has changed under the running node") == true)
    }

    @Test func `another program's regular use of the database does not stop the journal`() throws {
        let folder = Folder()
        var maker = LogMaker()
        let file = try JournalFile.withGroup(folder)
        for sql in [
            "PRAGMA wal_checkpoint(TRUNCATE)", "PRAGMA wal_checkpoint(RESTART)", "PRAGMA wal_checkpoint(PASSIVE)",
            "BEGIN IMMEDIATE; ROLLBACK", "SELECT count(*) FROM journal",
        ] {
            try file.write(batch { $0.append(group1, maker.increments(3)) })
            try folder.sql(sql)
            try file.requireFolder()
            try file.write(batch { $0.append(group1, maker.increments(3)) })
            try file.copyWAL(isIdle: true)
            try file.requireFolder()
        }
        try file.close()
        #expect(try JournalFile.opened(folder).1.groups.first?.log.entries.last?.index == maker.last.index)
    }
}
