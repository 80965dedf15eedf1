import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Makes every call to the disk fail, once or permanently, during every operation (hazards flush-error,
/// kill-in-maintenance).
@Suite(.queued) struct FaultTests {
    @Test func `every batch is written and synced before the answer, in that order, and once`() throws {
        let (folder, disk) = (Folder(), FaultyDisk())
        let file = try JournalFile.withGroup(folder, disk.options)
        var log = LogMaker()
        for _ in 0..<5 {
            disk.forgetCalls()
            try file.write(batch { $0.append(group1, log.increments(4)) })
            let calls = disk.changes
            #expect(calls.last == "sync journal.db-wal")
            #expect(calls.dropLast().allSatisfy { $0 == "write journal.db-wal" } && calls.count > 1, "\(calls)")
            #expect(disk.unsyncedBytes == 0)
        }
        file.kill()
    }

    @Test func `a new journal and its folder are durable before it opens`() throws {
        let (folder, disk) = (Folder(), FaultyDisk())
        try JournalFile.open(directory: folder.path, options: disk.options).kill()
        let calls = disk.changes
        let rename = try #require(calls.firstIndex(of: "rename journal.db.new"))
        #expect(calls[rename + 1] == "sync folder")
        #expect(calls[..<rename].contains("sync journal.db.new"))
        disk.cutPower(.nothingUnsynced, seed: 1)
        let (again, recovery) = try JournalFile.opened(folder, disk.options)
        #expect(recovery.identity.starts.count == 2)
        again.kill()
    }

    @Test func `the WAL is copied only on request, and the database is synced with it`() throws {
        let (folder, disk) = (Folder(), FaultyDisk())
        let file = try JournalFile.withGroup(folder, disk.options)
        var log = LogMaker()
        for _ in 0..<300 { try file.write(batch { $0.append(group1, log.increments(9)) }) }
        #expect(file.connection.walFrames > 500)
        disk.forgetCalls()
        #expect(try file.copyWAL(isIdle: true))
        #expect(disk.changes.contains("write journal.db"))
        #expect(disk.changes.last == "sync journal.db")
        #expect(try !file.copyWAL(isIdle: true))
        file.kill()
    }

    // MARK: Every call of every work

    /// Work on a journal that already has data. Each step is one transaction or one maintenance call.
    struct Work: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var steps: @Sendable (inout LogMaker, [Entry]) -> [@Sendable (JournalFile) throws -> Void]
    }

    private static let birth = Work(testDescription: "birth") { _, _ in
        [
            { file in
                try file.write(
                    batch {
                        $0.createGroup(descriptor(7))
                        $0.hardState(GroupID(7), term: Term(1), vote: NodeID(1))
                    })
            }
        ]
    }

    private static let append = Work(testDescription: "append") { log, _ in
        (0..<4).map { _ in
            let entries = log.increments(5)
            return { file in try file.write(batch { $0.append(group1, entries) }) }
        }
    }

    static let otherWorks: [Work] = [
        Work(testDescription: "truncate") { log, history in
            log = LogMaker(last: LogPoint(history[17]))
            let entries = log.increments(3, of: "bob", term: 2)
            return [
                { file in
                    try file.write(
                        batch {
                            $0.hardState(group1, term: Term(2), vote: nil)
                            $0.truncate(group1, from: LogIndex(19))
                            $0.append(group1, entries)
                        })
                }
            ]
        },
        Work(testDescription: "entity checkpoint") { log, history in
            var (point, state) = checkpoint(history[13])
            state.entities = (0..<60).map {
                EntityRow(entity: Array("e\($0)".utf8), stored: StoredState(revision: 2, state: Array("{}".utf8)))
            }
            return [{ [point, state] file in try file.write(batch { $0.checkpoint(group1, at: point, state) }) }]
        },
        Work(testDescription: "WAL checkpoint") { log, _ in
            let (first, second) = (log.increments(5), log.increments(5))
            return [
                { file in try file.write(batch { $0.append(group1, first) }) },
                { file in try file.copyWAL(isIdle: true) },
                { file in try file.write(batch { $0.append(group1, second) }) },
                { file in try file.copyWAL(isIdle: true) },
            ]
        },
        Work(testDescription: "snapshot install") { log, history in
            var leader = LogMaker()
            let theirs = leader.increments(70, of: "carol", term: 2)
            var (point, state) = checkpoint(theirs[59])
            state.entities = (0..<30).map {
                EntityRow(entity: Array("i\($0)".utf8), stored: StoredState(revision: 2, state: Array("{}".utf8)))
            }
            return [
                { [point, state] file in
                    try file.write(
                        batch {
                            $0.hardState(group1, term: Term(2), vote: nil)
                            $0.installSnapshot(group1, at: point, state)
                            $0.append(group1, Array(theirs[60...]))
                        })
                },
                { file in while try file.reclaim() {} },
            ]
        },
        Work(testDescription: "trim") { log, _ in
            [
                { file in try file.write(batch { $0.trim(group1, before: LogIndex(8)) }) },
                { file in while try file.reclaim() {} },
            ]
        },
        Work(testDescription: "retire and come back") { log, _ in
            [
                { file in try file.write(batch { $0.retireGroup(group1) }) },
                { file in while try file.reclaim() {} },
                { file in
                    try file.write(
                        batch {
                            $0.createGroup(descriptor())
                            $0.hardState(group1, term: Term(3), vote: nil)
                        })
                },
            ]
        },
        Work(testDescription: "close") { log, _ in
            let entries = log.increments(5)
            return [
                { file in try file.write(batch { $0.append(group1, entries) }) },
                { file in try file.close() },
            ]
        },
    ]

    /// Writes a journal with entries inside and outside of segments, a checkpoint, and a WAL that has not been copied.
    private func prepare(_ folder: Folder) throws -> (disk: FaultyDisk, log: LogMaker, history: [Entry]) {
        let disk = FaultyDisk()
        let file = try JournalFile.withGroup(folder, disk.options)
        var log = LogMaker()
        var history: [Entry] = []
        for _ in 0..<6 {
            let entries = log.increments(5)
            history += entries
            try file.write(batch { $0.append(group1, entries) })
        }
        var (point, state) = checkpoint(history[8])
        state.entities = [EntityRow(entity: [65], stored: StoredState(revision: 5, state: Array("{}".utf8)))]
        try file.write(
            batch { [point, state] in
                $0.commit(group1, LogIndex(14))
                $0.checkpoint(group1, at: point, state)
            })
        file.kill()
        // Each run begins without the lock file's notes, so that all make the same calls.
        LocalFileSystem().remove(folder.path + "/lock")
        return (disk, log, history)
    }

    /// Runs all steps, and reports through `done` how many are complete.
    private func run(
        _ steps: [@Sendable (JournalFile) throws -> Void], _ folder: Folder, _ disk: FaultyDisk,
        _ done: (JournalFile) throws -> Void
    )
        throws
    {
        let file = try JournalFile.open(directory: folder.path, options: disk.options)
        defer { file.kill() }
        do {
            _ = try file.recover()
            try done(file)
            for step in steps {
                try step(file)
                try done(file)
            }
        } catch {
            guard let failure = file.failure else { throw error }
            // Every later call fails in the same way, and nothing more is written.
            let changes = disk.changes.count
            #expect(journalError { try file.write(batch { $0.retireGroup(group1) }) } == failure)
            #expect(journalError { try file.writeCommits() } == failure)
            #expect(journalError { try file.copyWAL(isIdle: false) } == failure)
            #expect(journalError { _ = try file.reclaim() } == failure)
            try file.close()
            #expect(disk.changes.count == changes, "written after the failure: \(disk.changes[changes...])")
            throw error
        }
    }

    /// Lets every call fail once; lets changing calls fail permanently, and with a full disk.
    private static let failures: [(failure: FaultyDisk.Failure, isLasting: Bool, calls: FaultyDisk.Calls)] = [
        (.error, false, .all), (.error, true, .changes), (.full, false, .changes), (.full, true, .changes),
    ]

    @Test func `whichever call fails in a new journal, it stops and keeps what it acknowledged`() throws {
        try failEachCall(of: Self.birth, isBirth: true)
    }

    @Test func `whichever call fails in an append, the journal stops and keeps what it acknowledged`() throws {
        try failEachCall(of: Self.append)
    }

    @Test(arguments: otherWorks)
    func `whichever call fails in other work, the journal stops and keeps what it acknowledged`(work: Work) throws {
        try failEachCall(of: work, isAbridged: !isLongRun)
    }

    /// - Parameter isBirth: whether the work begins on an empty disk.
    /// - Parameter isAbridged: whether to fail only every third call, and to leave out what the test of an append
    ///   covers: the calls that open the same journal, and lasting failures, as the journal stops at the first.
    private func failEachCall(of work: Work, isBirth: Bool = false, isAbridged: Bool = false) throws {
        let folder = Folder()
        var (prepared, log, history) = try prepare(folder)
        if isBirth { prepared = FaultyDisk() }
        let steps = work.steps(&log, history)

        // The expected contents after each step.
        let disk = FaultyDisk()
        var snapshots: [JournalSnapshot] = []
        var opening = (calls: 1, changes: 1)
        disk.copy(prepared)
        try run(steps, folder, disk) { _ in
            if snapshots.isEmpty, isAbridged { opening = (disk.callCount, disk.changes.count) }
            let elsewhere = Folder()
            snapshots.append(try JournalSnapshot(elsewhere, FaultyDisk(copying: disk, from: folder, to: elsewhere)))
        }
        let calls = disk.callCount

        for (failure, isLasting, counted) in Self.failures where !(isLasting && isAbridged) {
            let first = counted == .changes ? opening.changes : opening.calls
            var number = first
            while true {
                disk.copy(prepared)
                // The note about the WAL in the lock file belongs to another run.
                LocalFileSystem().remove(folder.path + "/lock")
                disk.forgetCalls()
                disk.fail(at: number, of: counted, isLasting: isLasting, failure)
                var done = -1
                let error = journalError { try run(steps, folder, disk) { _ in done += 1 } }
                guard disk.hasFailed else {
                    #expect(error == nil)
                    break
                }
                let context = "\(failure), call \(number), after \(done + 1) steps: \(String(describing: error))"
                disk.fail(at: nil)
                let found = try JournalSnapshot(folder, disk)
                let acknowledged = done >= 0 ? snapshots[done] : snapshots[0]
                let attempted = snapshots[min(done + 1, snapshots.count - 1)]
                let isSound = found == acknowledged || found == attempted
                #expect(isSound, "\(context): \(found.ends)")
                // The node may have reported what it recovered to others, so it must be durable even if the failed sync
                // had left it only in memory.
                disk.cutPower(.nothingUnsynced, seed: 1)
                let later = try JournalSnapshot(folder, disk)
                let isDurable = later == found
                #expect(isDurable, "\(context), then a power cut: \(later.ends) and not \(found.ends)")
                number += isAbridged ? 3 : 1
            }
            #expect(number > first + 1, "no call of the work failed")
            // Not the exact number: the slower a run is, the more often it checks the folder.
            #expect(number > (counted == .changes ? 10 : calls / 2), "\(number) calls of \(calls)")
        }
    }
}
