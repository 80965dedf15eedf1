import HoldfastEngine
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastJournal

/// The WAL is copied beside the writer. The tests run the copier themselves, between commits.
@Suite(.queued) final class WALCopierTests {
    private let (folder, disk) = (Folder(), FaultyDisk())
    private let file: JournalFile
    private let copier: WALCopier
    private var log = LogMaker()

    init() throws {
        var options = disk.options
        (options.walIdleBytes, options.walBytesMax, options.rowsPerFlush) = (128 << 10, 2 << 20, 1 << 20)
        file = try JournalFile.withGroup(folder, options)
        copier = try WALCopier(path: file.path, options)
        file.copier = copier
    }

    deinit { file.kill() }

    private func commit() throws { try file.write(batch { $0.append(group1, log.increments(20)) }) }
    private func commitUntilRequest() throws { repeat { try commit() } while try !file.planWALCopy() }

    @Test func `under load the WAL starts over, and the writer copies only its last pages`() throws {
        var (restarts, ownPages, pages) = (0, 0, 0)
        for _ in 0..<400 {
            let frames = file.connection.walFrames
            try commit()
            if file.connection.walFrames < frames { restarts += 1 }
            disk.forgetCalls()
            copier.run()
            pages += disk.changes.count { $0 == "write journal.db" }
            disk.forgetCalls()
            _ = try file.planWALCopy()
            ownPages += disk.changes.count { $0 == "write journal.db" }
            #expect(file.health.walBytes < 1 << 20)
        }
        #expect(restarts > 2 && ownPages > 0 && ownPages < pages / 8, "\(restarts), \(ownPages), \(pages)")
    }

    @Test func `a copy that ends before the WAL does is flushed all the same`() throws {
        try commitUntilRequest()
        try commit()
        disk.forgetCalls()
        copier.run()
        #expect(disk.changes.contains("write journal.db") && disk.changes.last == "sync journal.db")
        #expect(file.connection.walExtent()?.uncopiedBytes ?? 0 > 0)
    }

    /// SQLite before 3.51.3 would lose transactions otherwise.
    @Test func `the WAL does not start over during a copy, even if another program has copied all of it`() throws {
        try commitUntilRequest()
        let other = try Connection(path: file.path, access: .readWrite, file.options)
        defer { other.close() }
        #expect(try other.text("PRAGMA wal_checkpoint") == "0" && file.connection.walExtent()?.uncopiedBytes == 0)
        let frames = file.connection.walFrames
        try commit()
        #expect(file.connection.walFrames > frames)
    }

    @Test func `writes wait for a copier that does not keep up`() throws {
        try commitUntilRequest()
        for _ in 0..<400 {
            try commit()
            _ = try file.planWALCopy()
            #expect(file.health.walBytes < 5 << 19)
        }
    }

    @Test(arguments: 1...2) func `a failed flush of the copier stops the journal`(flush: Int) throws {
        try commitUntilRequest()
        try commit()
        disk.fail(at: flush, of: .syncs)
        copier.run()
        let error = try #require(journalError { _ = try file.planWALCopy() })
        #expect(disk.hasFailed && file.health.failure == error)
        #expect(journalError { try commit() } == error)
    }
}
