import Foundation
import HoldfastEngine
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastJournal

/// The WAL of a killed node is gone: somebody has removed it, or `sqlite3` has copied it into the database.
@Suite(.queued) struct MissingWALTests {
    enum Change: CaseIterable { case start, entry, term, vote, truncation, retirement }

    private let folder = Folder()

    /// Kills a journal whose WAL has nothing but this change.
    private func kill(after change: Change) throws {
        var file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        try file.write(
            batch {
                $0.hardState(group1, term: Term(2), vote: nil)
                $0.append(group1, log.increments(3))
            })
        try file.close()
        file = try JournalFile.opened(folder).0
        try file.write(batch { $0.hardState(group1, term: Term(2), vote: nil) })
        if change != .start { try folder.sql("PRAGMA wal_checkpoint(FULL)") }
        try file.write(
            batch {
                switch change {
                case .start: break
                case .entry: $0.append(group1, log.increments(1, from: 4))
                case .term: $0.hardState(group1, term: Term(3), vote: nil)
                case .vote: $0.hardState(group1, term: Term(2), vote: NodeID(2))
                case .truncation: $0.truncate(group1, from: LogIndex(2))
                case .retirement: $0.retireGroup(group1)
                }
            })
        if change == .retirement { while try file.reclaim() {} }
        file.kill()
    }

    private func removeWAL() throws {
        for suffix in ["-wal", "-shm"] { try FileManager.default.removeItem(atPath: folder.file + suffix) }
    }

    private func problems() throws -> [String] {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        return try reader.verify().problems
    }

    @Test(arguments: [Change.start, .entry, .term, .vote])
    func `a file without its WAL is refused`(change: Change) throws {
        try kill(after: change)
        try removeWAL()
        #expect(try problems().contains { $0.contains("journal.db-wal was removed") })
        #expect(try JournalStatus(ofFile: folder.file).loss?.contains("journal.db-wal was removed") == true)
        let reader = try JournalReader(directory: folder.path)
        #expect(journalError { _ = try reader.backup(to: folder.path + "/copy.db") }?.code == .corrupt)
        reader.close()
        // A refusal leaves the note in place.
        for _ in 0..<2 { #expect(journalError { _ = try JournalFile.open(directory: folder.path) }?.code == .corrupt) }
    }

    @Test(arguments: Change.allCases)
    func `a file into which the WAL was copied opens`(change: Change) throws {
        try kill(after: change)
        try folder.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        try removeWAL()
        #expect(try problems() == [])
        try JournalFile.opened(folder).0.close()
    }

    @Test func `old copies of rows that came along with the WAL are wiped`() throws {
        try kill(after: .entry)
        try folder.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        try removeWAL()
        // In the free space of the third page, which has a few rows at its end and is not written again.
        let (trace, offset) = (Data("an old copy".utf8), 2 * JournalFile.pageBytes + 200)
        var bytes = try Data(contentsOf: URL(fileURLWithPath: folder.file))
        bytes.replaceSubrange(offset..<offset + trace.count, with: trace)
        try bytes.write(to: URL(fileURLWithPath: folder.file))
        try JournalFile.opened(folder).0.close()
        #expect(Data(folder.bytes("journal.db") ?? []).range(of: trace) == nil)
        #expect(try problems() == [])
    }

    @Test func `a backup is not put beside another file's WAL`() throws {
        try kill(after: .entry)
        try FileManager.default.copyItem(atPath: folder.file + "-wal", toPath: folder.path + "/copy.db-wal")
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        #expect(journalError { _ = try reader.backup(to: folder.path + "/copy.db") }?.message.contains("-wal") == true)
    }

    @Test func `the note does not concern a new file in the same folder`() throws {
        try kill(after: .entry)
        try removeWAL()
        try FileManager.default.removeItem(atPath: folder.file)
        try JournalFile.opened(folder).0.close()
    }
}
