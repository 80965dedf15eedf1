import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastJournal

/// Maintenance on a real file, with many shards, large rows, readers and small disks.
@Suite(.queued) final class MaintenanceTests {
    private let (folder, disk) = (Folder(), FaultyDisk())
    private var logs: [GroupID: LogMaker] = [:]
    private var newest: [GroupID: Entry] = [:]

    private func open(shards: UInt32, _ change: (inout JournalOptions) -> Void = { _ in }) throws -> JournalFile {
        var options = disk.options
        options.rowsPerFlush = 256
        options.rowsPerStep = 64
        options.walIdleBytes = 64 << 10
        options.walBytesMax = 1 << 20
        options.walAlarmBytes = 2 << 20
        options.reserveBytes = 1 << 20
        change(&options)
        let (file, _) = try JournalFile.opened(folder, options)
        file.copier = try WALCopier(path: file.path, options)
        try file.write(
            batch { batch in
                for number in 1...shards {
                    batch.createGroup(descriptor(number))
                    batch.hardState(GroupID(number), term: Term(1), vote: nil)
                    logs[GroupID(number)] = LogMaker()
                }
            })
        return file
    }

    /// Appends to each shard.
    private func entries(_ count: Int, bytes: Int = 20) -> WriteBatch {
        batch { batch in
            for group in logs.keys.sorted() {
                let entries = (0..<count).map { _ in logs[group]!.entry(1, .record, Array(repeating: 9, count: bytes)) }
                newest[group] = entries.last
                batch.append(group, entries)
            }
        }
    }

    /// Leaves each shard its last entry.
    private func trims() -> WriteBatch {
        batch { batch in
            for (group, entry) in newest.sorted(by: { $0.key < $1.key }) {
                let (point, state) = checkpoint(entry)
                batch.checkpoint(group, at: point, state)
                batch.trim(group, before: point.index)
            }
        }
    }

    /// As a writer that is never idle. The batch ends in the future, so that the clock cuts nothing short.
    private func write(_ batch: WriteBatch, to file: JournalFile) throws {
        try file.write(batch)
        while try file.maintain(after: .max) { try copyWAL(of: file) }
        try copyWAL(of: file)
    }

    private func copyWAL(of file: JournalFile) throws {
        if try file.planWALCopy() { file.copier?.run() }
    }

    private func count(_ query: String, in file: JournalFile) throws -> Int {
        Int(try #require(try file.connection.integer(query)))
    }

    // MARK: Trimming

    @Test func `trimming keeps up with a load on many shards that are trimmed again and again`() throws {
        let file = try open(shards: 40)
        defer { file.kill() }
        for _ in 0..<40 {
            try write(entries(4), to: file)
            try write(trims(), to: file)
            #expect(try count("SELECT count(*) FROM journal", in: file) < 800)
        }
    }

    @Test func `shards take turns, and the debt counts what is left`() throws {
        let file = try open(shards: 8)
        defer { file.kill() }
        try file.write(entries(101))
        try file.write(trims())
        #expect(try file.debt(of: .trimming) == 800)
        for _ in 0..<2 { #expect(try file.step(.trimming)) }
        let untouched = "SELECT count(*) FROM journal WHERE log_index = 1"
        #expect(try count(untouched, in: file) == 0)
        #expect(try file.debt(of: .trimming) == count("SELECT count(*) FROM journal", in: file) - 8)
        while try file.reclaim() {}
        #expect(try file.debt(of: .trimming) == 0)
    }

    @Test func `an erasure waits for the rows that were trimmed before it, and not for later ones`() throws {
        let file = try open(shards: 4)
        defer { file.kill() }
        try file.write(entries(41))
        try file.write(trims())
        file.discardsHaveErasedData = true
        for _ in 0..<8 where file.discardsHaveErasedData {
            #expect(try file.step(.trimming))
            try file.write(entries(64))
            try file.write(trims())
        }
        #expect(!file.discardsHaveErasedData)
        #expect(try count("SELECT min(log_index) FROM journal", in: file) >= 41)
        #expect(try file.debt(of: .trimming) > 0 && file.walHasErasedData)
    }

    @Test(arguments: [true, false]) func `a step writes few pages, however large the rows are`(isRetired: Bool) throws {
        let file = try open(shards: 1) { $0.bytesPerFlush = isRetired ? .max : 1 }
        defer { file.kill() }
        try file.write(entries(20, bytes: 100_000))
        var (point, state) = checkpoint(try #require(newest[group1]))
        let large = StoredState(revision: 1, state: Array(repeating: UInt8(ascii: "1"), count: 100_000))
        state.entities = (0..<20).map { EntityRow(entity: Array("e\($0)".utf8), stored: large) }
        state.slicingNumber = 1
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        func finish() throws {
            var frames = file.connection.walFrames
            while try file.reclaim() {
                #expect(file.connection.walFrames - frames < 200)
                frames = file.connection.walFrames
            }
        }
        try finish()
        try file.write(batch { [point] in isRetired ? $0.retireGroup(group1) : $0.trim(group1, before: point.index) })
        try finish()
        #expect(try count("SELECT count(*) FROM journal", in: file) == (isRetired ? 0 : 1))
        #expect(try count("SELECT count(*) FROM entities", in: file) == (isRetired ? 0 : 20))
    }

    // MARK: Small disks

    @Test(arguments: [20, 30_000])
    func `a disk that a long read has filled is free again when the read ends`(entryBytes: Int) throws {
        let file = try open(shards: 1)
        defer { file.kill() }
        disk.setCapacity(6 << 20)
        let shell = try Connection(path: file.path, access: .readOnly, file.options)
        try shell.execute("BEGIN; SELECT count(*) FROM journal")
        while !file.health.isFull { try write(entries(1, bytes: entryBytes), to: file) }
        #expect(file.health.isWALHeld)
        shell.close()
        // Skips the pause after a blocked copy.
        file.scheduler.walHistory = Scheduler.WALHistory()
        for _ in 0..<2 { try copyWAL(of: file) }
        #expect(!file.health.isFull && !file.health.isWALHeld)
        #expect(try #require(disk.size(file.path + "-wal")) < 64 << 10)
    }

    @Test func `trimming does not fill a disk that is low`() throws {
        let file = try open(shards: 4)
        defer { file.kill() }
        for _ in 0..<10 { try write(entries(100, bytes: 500), to: file) }
        file.walHasErasedData = true
        try copyWAL(of: file)
        disk.setCapacity(try #require(disk.size(file.path)) + (3 << 19))
        try file.write(trims())
        for step in 0..<1_000 where !file.dueJobs.isEmpty {
            _ = try file.maintain(after: nil)
            try #require(!file.health.isFull && file.health.freeBytes >= 1 << 20, "step \(step)")
            try copyWAL(of: file)
        }
        #expect(try count("SELECT count(*) FROM journal", in: file) == 4)
    }

    @Test(arguments: [false, true])
    func `trimming ends a disk that is full beyond half of the reserve`(isOffline: Bool) throws {
        let file = try open(shards: 4) { $0.reserveBytes = 2 << 20 }
        defer { file.kill() }
        for _ in 0..<20 { try write(entries(100, bytes: 500), to: file) }
        let trim = batch { batch in for (group, entry) in newest { batch.trim(group, before: entry.index) } }
        try file.write(
            batch { batch in
                for (group, entry) in newest {
                    let (point, state) = checkpoint(entry)
                    batch.checkpoint(group, at: point, state)
                }
            })
        file.walHasErasedData = true
        try copyWAL(of: file)
        disk.setCapacity(try #require(disk.size(file.path)) + (1_000 << 10))
        #expect(file.health.isFull)
        #expect(throws: JournalError.self) { try file.write(entries(100, bytes: 500)) }
        try file.write(trim)
        if isOffline { try file.reclaimAll() }
        for _ in 0..<1_000 where !file.dueJobs.isEmpty {
            _ = try file.maintain(after: nil)
            try copyWAL(of: file)
        }
        #expect(try count("SELECT count(*) FROM journal", in: file) == 4 && !file.health.isFull)
    }

    // MARK: The node's own reads

    /// Each batch is written while a list is in its read transaction, and the next list always waits.
    @Test func `the WAL starts over although lists follow each other without a gap`() async throws {
        try JournalFile.withGroup(folder).close()
        var options = JournalOptions()
        options.walIdleBytes = 64 << 10
        options.walBytesMax = 512 << 10
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let (journal, _) = try Journal.open(directory: folder.path, options: options, logger: logger, hop: { $0() })
        defer { journal.close() }
        let log = Mutex(LogMaker())
        let state = StoredState(revision: 1, state: Array("{}".utf8))
        let rows = (0..<64).map { EntityRow(entity: Array("e\($0)".utf8), stored: state) }
        let left = Mutex(200)
        for _ in 0..<200 {
            let calls = Mutex(0)
            let write: @Sendable () -> Bool = {
                // The first call comes before the transaction.
                guard calls.withLock({ exchange(&$0, with: $0 + 1) }) == 1 else { return true }
                // Made only now, as a list whose time is over ends without this call, and the log must have no gap.
                let entry = log.withLock { $0.entry(1, .record, Array(repeating: 9, count: 20_000)) }
                let written = DispatchSemaphore(value: 0)
                journal.write(batch { $0.append(group1, [entry]) }) { _ in written.signal() }
                written.wait()
                return true
            }
            journal.entities(group1, EntitySelection(limit: 100), changed: rows, isWanted: write) { _ in
                left.withLock { $0 -= 1 }
            }
        }
        try await wait("the lists") { left.withLock { $0 } == 0 }
        #expect(try #require(Int(folder.rows("SELECT count(*) FROM journal")[0])) > 100)
        // The header counts how often it has started over.
        let header = try #require(folder.bytes("journal.db-wal"))
        #expect(header[15] >= 4 && header.count < 2 << 20)
    }
}
