import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastJournal

/// The journal's threads, and the order and time of its answers.
@Suite(.queued) struct JournalTests {
    private let folder = Folder()

    private func open(_ options: JournalOptions = JournalOptions(), lines: Lines? = nil) throws -> (Journal, Recovery) {
        var logger = Logger(label: "test") { _ in (lines as (any LogHandler)?) ?? SwiftLogNoOpLogHandler() }
        logger.logLevel = lines == nil ? .critical : .warning
        let opened = try Journal.open(directory: folder.path, options: options, logger: logger, hop: { $0() })
        return (opened.journal, opened.recovery)
    }

    private func write(_ journal: Journal, _ batch: WriteBatch) async throws {
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            journal.write(batch) { continuation.resume(with: $0) }
        }
    }

    private func birth(_ journal: Journal) async throws {
        try await write(
            journal,
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
            })
    }

    @Test(arguments: [false, true])
    func `a shard's loads come in order, and from the node's own file`(isReplaced: Bool) async throws {
        func fill(_ journal: Journal, revision: UInt64) async throws {
            try await birth(journal)
            var log = LogMaker()
            let entries = log.increments(3)
            var (point, state) = checkpoint(entries[2])
            state.entities = [EntityRow(entity: [65], stored: StoredState(revision: revision, state: [49]))]
            try await write(
                journal,
                batch { [point, state] in
                    $0.append(group1, entries)
                    $0.commit(group1, entries[2].index)
                    $0.checkpoint(group1, at: point, state)
                })
        }
        let (journal, _) = try open()
        defer { journal.close() }
        try await fill(journal, revision: 1)
        defer { try? FileManager.default.removeItem(atPath: folder.path + ".moved") }
        if isReplaced {
            try FileManager.default.moveItem(atPath: folder.path, toPath: folder.path + ".moved")
            let (other, _) = try open()
            try await fill(other, revision: 2)
            other.close()
        }
        let found = Mutex<[(number: Int, revision: UInt64?)]>([])
        let request = LoadRequest(entity: [65], wantsState: true, key: nil, checkpoint: LogIndex(3))
        for number in 0..<50 {
            journal.load(group1, [request]) { result in
                found.withLock { $0.append((number, try? result.get().first?.state?.revision)) }
            }
        }
        try await wait("50 loads") { found.withLock { $0.count == 50 } }
        #expect(found.withLock { $0.map(\.number) } == Array(0..<50))
        #expect(found.withLock { $0.allSatisfy { $0.revision == 1 } })
    }

    @Test func `completions come in the order of the batches, after which everything is durable and readable`()
        async throws
    {
        let (journal, recovery) = try open()
        #expect(recovery.groups.isEmpty)
        try await birth(journal)
        var log = LogMaker()
        let entries = log.increments(500)
        let order = Mutex<[Int]>([])
        for (number, entry) in entries.enumerated() {
            journal.write(batch { $0.append(group1, [entry]) }) { result in
                if case .success = result { order.withLock { $0.append(number) } }
            }
        }
        try await wait("500 completions") { order.withLock { $0.count == 500 } }
        #expect(order.withLock { $0 } == Array(0..<500))
        let loaded = try await withCheckedThrowingContinuation { continuation in
            journal.entries(group1, from: LogIndex(1), through: LogIndex(500), bytesMax: 1 << 20) {
                continuation.resume(with: $0)
            }
        }
        #expect(loaded.entries == entries)
        journal.close()
        let (again, found) = try open()
        #expect(found.groups[0].log.entries == entries)
        again.close()
    }

    @Test func `batches that wait together share one transaction`() async throws {
        let disk = FaultyDisk()
        var options = JournalOptions()
        options.vfs = disk.name
        options.files = disk
        let (journal, _) = try open(options)
        try await birth(journal)
        var log = LogMaker()
        let done = Mutex(0)
        disk.forgetCalls()
        for entry in log.increments(1_000) {
            journal.write(batch { $0.append(group1, [entry]) }) { _ in done.withLock { $0 += 1 } }
        }
        try await wait("1000 completions") { done.withLock { $0 == 1_000 } }
        let syncs = disk.changes.filter { $0 == "sync journal.db-wal" }.count
        #expect(syncs > 0 && syncs < 900, "\(syncs) syncs for 1000 batches")
        journal.close()
    }

    @Test func `commit indexes alone are answered at once and reach the file without another batch`() async throws {
        let (journal, _) = try open()
        try await birth(journal)
        var log = LogMaker()
        try await write(journal, batch { $0.append(group1, log.increments(3)) })
        try await write(journal, batch { $0.commit(group1, LogIndex(2)) })
        try await wait("the commit index") { try folder.rows("SELECT commit_index FROM groups") == ["2"] }
        journal.close()
    }

    @Test func `rows of retired groups are deleted while the journal is idle`() async throws {
        let (journal, _) = try open()
        try await birth(journal)
        var log = LogMaker()
        try await write(journal, batch { $0.append(group1, log.increments(300)) })
        try await write(journal, batch { $0.retireGroup(group1) })
        try await wait("empty tables") { try folder.rows("SELECT count(*) FROM journal") == ["0"] }
        journal.close()
    }

    @Test func `a lock held by another process is waited out, and health reports it`() async throws {
        var options = JournalOptions()
        options.busyTimeoutMilliseconds = 1
        let (journal, _) = try open(options)
        try await birth(journal)
        let shell = try Connection(path: folder.file, access: .readWrite)
        try shell.execute("BEGIN IMMEDIATE")
        var log = LogMaker()
        let entries = log.increments(3)
        let done = Mutex(false)
        journal.write(batch { $0.append(group1, entries) }) { result in
            if case .success = result { done.withLock { $0 = true } }
        }
        try await wait("isBlocked") { journal.health.isBlocked }
        #expect(!done.withLock { $0 })
        try shell.execute("ROLLBACK")
        shell.close()
        try await wait("the write") { done.withLock { $0 } }
        try await wait("not isBlocked") { !journal.health.isBlocked }
        #expect(journal.health.failure == nil)
        journal.close()
        let (again, found) = try open()
        #expect(found.groups[0].log.entries == entries)
        again.close()
    }

    @Test func `below its reserve the disk counts as full, nothing is written, and closing returns the batch`()
        async throws
    {
        try JournalFile.withGroup(folder).close()
        var options = JournalOptions()
        options.reserveBytes = .max / 4
        let (journal, _) = try open(options)
        #expect(journal.health.isFull)
        var log = LogMaker()
        let entries = log.increments(3)
        let answer = Mutex<JournalError?>(nil)
        journal.write(batch { $0.append(group1, entries) }) { result in
            if case .failure(let error) = result { answer.withLock { $0 = error } }
        }
        journal.close()
        #expect(answer.withLock { $0?.code } == .full)
        #expect(answer.withLock { $0?.message.contains("under the reserve") } == true)
        #expect(try folder.rows("SELECT count(*) FROM journal") == ["0"])
    }

    @Test func `somebody's long read does not stop the journal, and health reports the growing WAL`()
        async throws
    {
        var options = JournalOptions()
        (options.walIdleBytes, options.walBytesMax, options.walAlarmBytes) = (32 << 10, 64 << 10, 256 << 10)
        let lines = Lines()
        let (journal, _) = try open(options, lines: lines)
        try await birth(journal)
        let shell = try Connection(path: folder.file, access: .readOnly)
        try shell.execute("BEGIN")
        #expect(try shell.integer("SELECT count(*) FROM journal") == 0)
        var log = LogMaker()
        for _ in 0..<40 { try await write(journal, batch { $0.append(group1, log.increments(40)) }) }
        try await wait("isWALHeld") { journal.health.isWALHeld }
        #expect(lines.all.count { $0.contains("a long read keeps the write-ahead log") } == 1, "\(lines.all)")
        #expect(try shell.integer("SELECT count(*) FROM journal") == 0)
        try shell.execute("COMMIT")
        shell.close()
        var count = 40
        while journal.health.isWALHeld {
            try await write(journal, batch { $0.append(group1, log.increments(40)) })
            count += 1
            try #require(count < 1_000)
        }
        journal.close()
        #expect(try folder.rows("SELECT count(*) FROM journal") == ["\(count * 40)"])
    }

    @Test func `an idle journal finishes a sliced checkpoint, and health reports it`() async throws {
        let (journal, _) = try open()
        defer { journal.close() }
        try await birth(journal)
        var history = CheckpointHistory()
        let (entries, checkpoint) = history.changeInTwoBatches((0..<100).map { "e\($0)" })
        try await write(journal, entries)
        try await write(journal, checkpoint)
        try await wait("the checkpoint's end") { journal.health.slicedThrough == 1 }
        #expect(try folder.rows("SELECT count(*) FROM entities") == ["100"])
    }

    @Test func `a journal that is never idle deletes dropped rows all the same`() async throws {
        let (journal, _) = try open()
        defer { journal.close() }
        try await birth(journal)
        var (dropped, kept) = (LogMaker(), LogMaker())
        try await write(journal, batch { $0.append(group1, dropped.increments(1_500)) })
        let replacement = batch {
            $0.retireGroup(group1)
            $0.createGroup(descriptor())
        }
        let batches = [replacement] + (0..<3).map { _ in batch { $0.append(group1, kept.increments(600)) } }
        let path = folder.file
        // Completions run on the writing thread, so the next batch always waits.
        @Sendable func chain(from number: Int, _ done: CheckedContinuation<Int64?, any Error>) {
            guard number < batches.count else {
                let count = "SELECT count(*) FROM journal WHERE replica = 1"
                return done.resume(with: Result { try Connection(path: path, access: .readOnly).integer(count) })
            }
            journal.write(batches[number]) { _ in chain(from: number + 1, done) }
        }
        #expect(try await withCheckedThrowingContinuation { chain(from: 0, $0) } == 0)
    }

    /// While a long history is read, the states for commands are loaded all the same.
    @Test func `reads that commands need do not wait behind a read of history`() async throws {
        let (journal, _) = try open()
        try await birth(journal)
        var log = LogMaker()
        try await write(journal, batch { $0.append(group1, log.increments(3)) })
        let isReading = Mutex(false)
        let isLoaded = Mutex(false)
        let isRead = Mutex(false)
        journal.events(
            group1, entity: Array("alice".utf8), after: 0, limit: 5, from: .zero, committed: log.last.index,
            bytesMax: .max,
            isWanted: {
                isReading.withLock { $0 = true }
                while !isLoaded.withLock({ $0 }) { sched_yield() }
                return true
            }
        ) { _ in isRead.withLock { $0 = true } }
        try await wait("the history's beginning") { isReading.withLock { $0 } }
        journal.load(group1, [LoadRequest(entity: [97], wantsState: true, key: nil, checkpoint: .zero)]) { _ in
            isLoaded.withLock { $0 = true }
        }
        try await wait("the state") { isLoaded.withLock { $0 } }
        try await wait("the history") { isRead.withLock { $0 } }
        journal.close()
    }

    @Test(arguments: [FaultyDisk.Calls.changes, .syncs])
    func `after a failed write or sync every batch is refused with the same error, and health has it`(
        first: FaultyDisk.Calls
    ) async throws {
        let disk = FaultyDisk()
        var options = JournalOptions()
        options.vfs = disk.name
        options.files = disk
        let (journal, _) = try open(options)
        try await birth(journal)
        disk.fail(at: 1, of: first)
        var log = LogMaker()
        let errors = Mutex<[JournalError]>([])
        let entries = log.increments(5)
        for entry in entries {
            journal.write(batch { $0.append(group1, [entry]) }) { result in
                if case .failure(let error) = result { errors.withLock { $0.append(error) } }
            }
        }
        try await wait("five errors") { errors.withLock { $0.count == 5 } }
        #expect(Set(errors.withLock { $0 }).count == 1)
        #expect(errors.withLock { $0[0].code } == .failed)
        #expect(journal.health.failure == errors.withLock { $0[0] })
        journal.close()
        let (again, found) = try open(options)
        // Entries that were written but not flushed may exist: nobody has been answered.
        let kept = found.groups[0].log.entries
        #expect(first == .syncs ? kept == Array(entries.prefix(kept.count)) : kept.isEmpty)
        again.close()
    }

    @Test func `a closed journal has written earlier batches, refuses later ones, and unlocks the folder`()
        async throws
    {
        let (journal, _) = try open()
        try await birth(journal)
        var log = LogMaker()
        let entries = log.increments(200)
        let written = Mutex(0)
        for entry in entries {
            journal.write(batch { $0.append(group1, [entry]) }) { result in
                if case .success = result { written.withLock { $0 += 1 } }
            }
        }
        journal.close()
        #expect(written.withLock { $0 } == 200)
        await #expect(throws: JournalError.self) { try await write(journal, batch { $0.retireGroup(group1) }) }
        await #expect(throws: JournalError.self) {
            try await withCheckedThrowingContinuation { continuation in
                journal.load(group1, []) { continuation.resume(with: $0) }
            }
        }
        let (again, found) = try open()
        #expect(found.groups[0].log.entries == entries)
        again.close()
    }

    @Test func `reading beside the writer sees whole prefixes of the log`() async throws {
        var options = JournalOptions()
        options.rowsPerFlush = 50
        let (journal, _) = try open(options)
        try await birth(journal)
        var log = LogMaker()
        let entries = log.increments(600)
        let written = Mutex(0)
        for start in stride(from: 0, to: 600, by: 3) {
            journal.write(batch { $0.append(group1, Array(entries[start..<start + 3])) }) { _ in
                written.withLock { $0 += 3 }
            }
        }
        var looks = 0
        while written.withLock({ $0 < 600 }) {
            let before = written.withLock { $0 }
            let found = try await withCheckedThrowingContinuation { continuation in
                journal.entries(group1, from: LogIndex(1), through: LogIndex(600), bytesMax: 1 << 20) {
                    continuation.resume(with: $0)
                }
            }
            #expect(found.entries.count >= before)
            #expect(found.entries == Array(entries[..<found.entries.count]))
            looks += 1
        }
        #expect(looks > 0)
        journal.close()
    }
}

/// Keeps what is logged.
private final class Lines: LogHandler, Sendable {
    private let lines = Mutex<[String]>([])
    var all: [String] { lines.withLock { $0 } }

    var logLevel: Logger.Level {
        get { .warning }
        set {}
    }
    var metadata: Logger.Metadata {
        get { [:] }
        set {}
    }
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }

    func log(event: LogEvent) { lines.withLock { $0.append("\(event.message)") } }
}
