import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastJournal

/// A writer without a file: each step pays off a debt, and takes as long as the test says.
private struct ModelWriter {
    var scheduler = Scheduler(JournalOptions())
    var debts: [MaintenanceJob: Int] = [:]
    var rowsPerMillisecond = 200
    private(set) var now: Int64 = 0
    private(set) var steps: [Scheduler.Step] = []
    private(set) var maintenanceMilliseconds: Int64 = 0
    private(set) var longestPause: Int64 = 0

    private var situation: Scheduler.Situation {
        Scheduler.Situation(now: now, due: MaintenanceJob.allCases.filter { debts[$0, default: 0] > 0 })
    }

    mutating func write(entries: Int) {
        now += 1
        scheduler.appended(rows: entries, in: situation)
        for step in scheduler.stepsInBatch(situation) { take(step) }
        let end = now
        while let step = scheduler.stepBetweenBatches(situation, batchEnd: end) { take(step) }
        longestPause = max(longestPause, now - end)
    }

    private mutating func take(_ step: Scheduler.Step) {
        let rows = min(step.rows, debts[step.job, default: 0])
        let began = now
        debts[step.job, default: 0] -= rows
        now += Int64(rows / rowsPerMillisecond)
        maintenanceMilliseconds += now - began
        scheduler.finished(step, rows: rows, began: began, now: now)
        steps.append(step)
    }
}

private let mebibyte = 1 << 20

@Suite(.queued) struct SchedulerTests {
    private var scheduler = Scheduler(JournalOptions())

    @Test(arguments: 1...3, [100, 400, 10_000])
    func `no debt grows without a bound, whatever the batches and the disk`(seed: UInt64, rowsPerMillisecond: Int) {
        var generator = RandomGenerator(seed: seed)
        var writer = ModelWriter(rowsPerMillisecond: rowsPerMillisecond)
        var highest = 0
        for _ in 0..<600 {
            let offered = Int.random(in: 1...[8, 600, 20_000][Int(seed) - 1], using: &generator)
            let entries = min(offered, writer.scheduler.entriesPerTransactionMax)
            writer.debts[.checkpoint, default: 0] += 3 * entries
            for job in [MaintenanceJob.trimming, .keys, .index] { writer.debts[job, default: 0] += entries }
            writer.write(entries: entries)
            highest = max(highest, writer.debts.values.max() ?? 0)
        }
        #expect(highest < 150_000)
        #expect(writer.longestPause < 250)
    }

    @Test func `a large debt that shrinks does not slow commands`() {
        var writer = ModelWriter(debts: [.trimming: 100_000_000])
        for _ in 0..<200 {
            writer.write(entries: 1_000)
            #expect(!writer.scheduler.slowsCommands)
        }
        #expect(writer.debts[.trimming, default: 0] <= 100_000_000 - 2 * 199 * 1_000)
    }

    @Test func `commands are slowed while credit piles up, and no longer`() {
        var writer = ModelWriter(debts: [.trimming: 1_000_000])
        writer.write(entries: 60_000)
        #expect(writer.scheduler.entriesPerTransactionMax == 4_096)
        for _ in 0..<10 { writer.write(entries: 100) }
        #expect(writer.scheduler.entriesPerTransactionMax == .max)
    }

    @Test func `under a light load the jobs take turns, and leave half of the time to batches`() {
        var writer = ModelWriter(
            debts: [.erasure: 1 << 30, .trimming: 1 << 30, .keys: 1 << 30], rowsPerMillisecond: 25)
        for _ in 0..<240 { writer.write(entries: 1) }
        #expect(writer.steps.map(\.job) == [.erasure, .trimming, .keys, .erasure, .trimming, .keys])
        #expect(writer.maintenanceMilliseconds <= writer.now / 2)
    }

    @Test func `jobs that batches keep going take no transactions of their own`() {
        var writer = ModelWriter(debts: [.checkpoint: 1 << 30, .index: 1 << 30], rowsPerMillisecond: 2_000)
        for _ in 0..<100 { writer.write(entries: 512) }
        #expect(writer.steps.count == 200 && !writer.steps.contains(where: \.isTurn))
    }

    @Test(arguments: [
        (200, 60, ["checkpoint", "erasure", "trimming", "keys", "index"]),
        (100, 1, ["checkpoint", "erasure", "trimming", "keys"]),
        (100, 5, ["checkpoint"]),
        (31, 1, ["erasure", "trimming", "keys"]),
        (15, 1, []),
    ])
    func `the less space there is, the more jobs wait`(freeMiB: Int, walMiB: Int, jobs: [String]) {
        var situation = Scheduler.Situation(now: 0, due: MaintenanceJob.allCases)
        situation.space.freeBytes = UInt64(freeMiB * mebibyte)
        situation.wal.fileBytes = walMiB * mebibyte
        #expect(situation.due.filter { scheduler.obstacle(to: $0, in: situation) == nil }.map(\.rawValue) == jobs)
    }

    @Test mutating func `while the WAL is held, only steps with credit make it longer`() {
        let situation = Scheduler.Situation(now: 0, due: [.trimming], wal: wal(mebibytes: 200, uncopied: 190))
        #expect(scheduler.idleStep(situation) == nil)
        #expect(scheduler.causeOfGrowth(of: .trimming, in: situation) == .longRead)
        scheduler.appended(rows: 512, in: situation)
        #expect(scheduler.stepBetweenBatches(situation, batchEnd: 0) == Scheduler.Step(job: .trimming, rows: 1_024))
    }

    // MARK: The WAL

    private func wal(mebibytes: Int, uncopied: Int) -> Scheduler.WALState {
        let bytes = mebibytes * mebibyte
        return Scheduler.WALState(bytes: bytes, uncopiedBytes: uncopied * mebibyte, fileBytes: bytes)
    }

    /// Sizes in MiB: the WAL, its uncopied part, free space, and the database's growth.
    @Test(arguments: [
        ([3, 3, 999, 3], "nothing"), ([9, 5, 999, 5], "copier"), ([17, 1, 999, 1], "copier"),
        ([24, 1, 999, 1], "rest"),
        ([24, 0, 999, 0], "nothing"), ([500, 0, 999, 0], "restart"), ([9, 5, 99, 5], "restart"),
        ([157, 157, 63, 9], "copier"), ([157, 0, 54, 0], "restart"), ([157, 157, 63, 64], "nothing"),
    ])
    func `the writer copies only a short rest, and nobody copies without space`(sizes: [Int], action: String) {
        let space = DiskSpace(freeBytes: UInt64(sizes[2] * mebibyte), promisedBytes: UInt64(sizes[3] * mebibyte))
        let situation = Scheduler.Situation(now: 0, space: space, wal: wal(mebibytes: sizes[0], uncopied: sizes[1]))
        let other = scheduler.wantsCopier(situation) ? "copier" : "nothing"
        #expect((scheduler.ownCopy(situation).map { "\($0)" } ?? other) == action)
    }

    @Test func `an idle node copies even one page of its WAL, once`() {
        var situation = Scheduler.Situation(now: 0)
        (situation.wal.bytes, situation.wal.uncopiedBytes, situation.wal.idleMilliseconds) = (4_120, 4_120, 1_999)
        #expect(!scheduler.wantsCopier(situation))
        situation.wal.idleMilliseconds = 2_000
        #expect(scheduler.wantsCopier(situation))
        situation.wal.uncopiedBytes = 0
        #expect(!scheduler.wantsCopier(situation) && scheduler.ownCopy(situation) == nil)
    }

    @Test mutating func `a copy that a reader has blocked is tried again without a new batch`() {
        var situation = Scheduler.Situation(now: 0, wal: wal(mebibytes: 200, uncopied: 1))
        scheduler.beganOwnCopy(situation)
        #expect(scheduler.ownCopy(situation) == nil && !scheduler.wantsCopier(situation))
        situation.now = 250
        #expect(scheduler.ownCopy(situation) == .rest)
    }

    @Test func `a closed gate holds reads back, but not behind a long one, and not forever`() {
        func read(at time: Int64, isUrgent: Bool = false) -> ReadGate.Read { .init(began: time, isUrgent: isUrgent) }
        var gate = ReadGate.State(running: [read(at: 0)], closedUntil: 500, patience: 250)
        #expect(!gate.admits(read(at: 250)) && gate.admits(read(at: 251)))
        #expect(gate.admits(read(at: 10, isUrgent: true)))
        gate.running = []
        #expect(!gate.admits(read(at: 499, isUrgent: true)) && gate.admits(read(at: 500)))
    }

    // MARK: Growing debts

    /// - Returns: the seconds of five minutes in which the debt counts as growing.
    private func secondsGrowing(_ debt: (Int) -> Int) -> [Int] {
        var trend = DebtTrend()
        return (0..<300).filter { second in
            trend.note(debt(second), now: Int64(second) * 1_000)
            return trend.isGrowing
        }
    }

    @Test func `a debt counts as growing after a minute, in spite of bursts, until it shrinks`() {
        let seconds = secondsGrowing { $0 < 200 ? 1 + 100 * $0 + 9_000 * ($0 % 2) : 5 }
        #expect(seconds == Array(79..<200))
    }

    @Test func `bursts and one large debt that shrinks do not count as growing`() {
        #expect(secondsGrowing { $0 % 10 * 10_000 + 1 }.isEmpty)
        #expect(secondsGrowing { $0 < 20 ? 1 : 100_000_000 - 1_000 * $0 }.isEmpty)
    }
}
