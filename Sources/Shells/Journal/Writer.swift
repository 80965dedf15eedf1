import HoldfastEngine
import HoldfastPrimitives
import Logging
import Synchronization

/// The journal's writing thread: puts waiting batches into one transaction, and maintains the file between them
/// as the `Scheduler` decides.
///
/// `@unchecked Sendable`: only the writing thread uses `file` and the fields below it.
final class Writer: @unchecked Sendable {
    private struct Waiting {
        var batch: WriteBatch
        var completion: Completion
    }
    typealias Completion = @Sendable (Result<Void, JournalError>) -> Void

    private let waiting = Mutex<[Waiting]>([])
    private let lastHealth = Mutex(JournalHealth())
    /// As in `JournalFile`, for other threads.
    let flushMilliseconds = Atomic<Int64>(0)
    private let isClosing = Mutex(false)
    private let hop: Journal.Hop
    private let logger: Logger
    private let copying = WorkThread(name: "journal-copy")

    private let file: JournalFile
    private var healthCheckedAt: Int64 = .min
    private var isReportedFailed = false
    /// As in `lastHealth`.
    private var (wipe, slicedThrough) = (WipeState(), UInt64(0))
    /// When the last batch was flushed.
    private var writtenAt: Int64 = 0
    private var debts = MaintenanceJob.allCases.map { MaintenanceDebt(job: $0, amount: 0) }
    private var trends: [MaintenanceJob: DebtTrend] = [:]
    private var debtsMeasuredAt: Int64 = 0
    /// Why batches wait: a full disk, or another process's lock.
    private var stall: JournalError?
    /// Why batches were given up while closing. Later ones fail too, as they would follow a gap.
    private var abandoned: JournalError?
    /// When a long read last kept the WAL from starting over; nil if no warning is active.
    private var longReadAt: Int64?

    init(_ file: JournalFile, logger: Logger, hop: @escaping Journal.Hop) {
        self.file = file
        self.logger = logger
        self.hop = hop
        file.buildsIndex = true
        refreshHealth()
    }

    var health: JournalHealth { lastHealth.withLock { $0 } }

    /// Safe on any thread. Returns true if the writing thread has no job for batches yet, so that the caller must
    /// submit one.
    func enqueue(_ batch: WriteBatch, _ completion: @escaping Completion) -> Bool {
        waiting.withLock { waiting in
            waiting.append(Waiting(batch: batch, completion: completion))
            return waiting.count == 1
        }
    }

    /// Fails the batches that came too late. Safe on any thread, after the writing thread has ended.
    func refuse() {
        for late in dequeueAll() { hop { [completion = late.completion] in completion(.failure(.closed)) } }
    }

    private func dequeueAll() -> [Waiting] {
        waiting.withLock { waiting in
            defer { waiting.removeAll(keepingCapacity: true) }
            return waiting
        }
    }

    // MARK: The writing thread

    /// The pause before another attempt when the disk is full or another process holds the lock.
    private static let retryMilliseconds: UInt32 = 50

    /// Writes all waiting batches. While the disk is full or another process holds the lock, they stay queued and
    /// `health` says why.
    func drain() {
        var due = dequeueAll()[...]
        while !due.isEmpty {
            let count = countForTransaction(due)
            commit(due.prefix(count))
            due = due.dropFirst(count)
        }
    }

    /// How many of the batches share the next transaction: all, unless the scheduler slows commands.
    private func countForTransaction(_ due: ArraySlice<Waiting>) -> Int {
        let entriesMax = file.scheduler.entriesPerTransactionMax
        var entries = 0
        for (count, waiting) in due.dropLast().enumerated() where entriesMax < .max {
            for case .append(_, let appended) in waiting.batch.operations { entries += appended.count }
            if entries >= entriesMax { return count + 1 }
        }
        return due.count
    }

    private func commit(_ due: ArraySlice<Waiting>) {
        let result = Result { () throws(JournalError) in try write(due.map(\.batch)) }
        if case .failure(let error) = result { report(error) }
        // Before the completions, as the engine must not take an earlier state for one that includes these batches.
        publishProgress()
        flushMilliseconds.store(file.flushMilliseconds, ordering: .relaxed)
        for waiting in due { hop { [completion = waiting.completion] in completion(result) } }
        guard case .success = result else { return }
        if due.contains(where: \.batch.needsFlush) {
            writtenAt = monotonicMilliseconds()
            while takeStep(after: writtenAt) { copyWAL() }
        }
        copyWAL()
        // Under load the thread is never idle.
        observe()
    }

    /// - Returns: whether it has taken one.
    private func takeStep(after batchEnd: Int64?) -> Bool {
        var hasStepped = false
        maintain { () throws(JournalError) in hasStepped = try file.maintain(after: batchEnd) }
        return hasStepped
    }

    private func copyWAL() {
        maintain { () throws(JournalError) in
            if try file.planWALCopy(), let copier = file.copier { copying.submit { copier.run() } }
        }
    }

    private func write(_ batches: [WriteBatch]) throws(JournalError) {
        if let abandoned { throw abandoned }
        while true {
            do throws(JournalError) {
                try file.write(batches)
                return setStall(nil)
            } catch {
                guard error.isRetryable else { throw error }
                setStall(error)
                if isClosing.withLock({ $0 }) {
                    abandoned = error
                    throw error
                }
                // The WAL may be what has filled the disk.
                if error.code == .full { copyWAL() }
                sleepMilliseconds(Self.retryMilliseconds)
            }
        }
    }

    func noteFinalized() { file.isFinalized = true }

    /// Makes `drain` give up on batches that cannot be written. Safe on any thread.
    func beginClosing() { isClosing.withLock { $0 = true } }

    private func setStall(_ error: JournalError?) {
        if error?.code != stall?.code {
            if let error {
                logger.error("the journal cannot be written; writes are waiting", metadata: ["error": "\(error)"])
            } else {
                logger.notice("the journal can be written again")
            }
            stall = error
            refreshHealth()
        } else if monotonicMilliseconds() - healthCheckedAt >= Self.healthMilliseconds {
            refreshHealth()
        }
    }

    private static let healthMilliseconds: Int64 = 100
    private static let debtMilliseconds: Int64 = 1_000

    /// Renews the figures that are old enough.
    private func observe() {
        let now = monotonicMilliseconds()
        if now - debtsMeasuredAt >= Self.debtMilliseconds {
            debtsMeasuredAt = now
            maintain { () throws(JournalError) in try measureDebts() }
        }
        if now - healthCheckedAt >= Self.healthMilliseconds { refreshHealth() }
    }

    private func measureDebts() throws(JournalError) {
        let situation = try file.situation()
        debts = try MaintenanceJob.allCases.map { job throws(JournalError) in
            var debt = MaintenanceDebt(job: job, amount: try file.debt(of: job))
            trends[job, default: DebtTrend()].note(debt.amount, now: situation.now)
            if trends[job]?.isGrowing == true {
                debt.causeOfGrowth = file.scheduler.causeOfGrowth(of: job, in: situation)
            }
            return debt
        }
    }

    private func refreshHealth() {
        healthCheckedAt = monotonicMilliseconds()
        var health = file.health
        wipe = health.wipe
        health.slicedThrough = slicedThrough
        health.debts = debts
        health.isBlocked = stall?.code == .blocked
        if stall?.code == .full { health.isFull = true }
        logLongRead(health)
        lastHealth.withLock { [health] in $0 = health }
    }

    /// A process that reads repeatedly releases the WAL for short moments.
    private static let longReadGapMilliseconds: Int64 = 5_000

    private func logLongRead(_ health: JournalHealth) {
        if health.isWALHeld {
            if longReadAt == nil {
                logger.warning(
                    "a long read keeps the write-ahead log from starting over; the log grows until that read ends",
                    metadata: ["bytes": "\(health.walBytes)", "path": "\(file.path)-wal"])
            }
            longReadAt = healthCheckedAt
        } else if let last = longReadAt, healthCheckedAt - last >= Self.longReadGapMilliseconds {
            longReadAt = nil
            logger.notice("the write-ahead log starts over again", metadata: ["bytes": "\(health.walBytes)"])
        }
    }

    private func report(_ error: JournalError) {
        guard !error.isRetryable else { return }
        if !isReportedFailed { logger.critical("the journal has failed", metadata: ["error": "\(error)"]) }
        isReportedFailed = true
        // After each step, as the first error may not be the one that stops the journal.
        refreshHealth()
    }

    /// Under load the next batch comes sooner than this, and would wait for work that begins meanwhile.
    private static let quietMilliseconds: Int64 = 3

    /// Maintains the file in small steps while no batches wait. Returns when to run again.
    func idle() -> Int64? {
        guard file.failure == nil else { return nil }
        guard monotonicMilliseconds() - writtenAt >= Self.quietMilliseconds else { return Self.quietMilliseconds }
        maintain { () throws(JournalError) in try file.watchFolder() }
        guard file.failure == nil else { return nil }
        maintain { () throws(JournalError) in try file.writeCommits() }
        let hasStepped = takeStep(after: nil)
        copyWAL()
        observe()
        return hasStepped ? 0 : idlePause
    }

    /// How soon the scheduler may have something to do, without a new batch.
    private var idlePause: Int64 {
        if file.scheduler.walHistory.isWaitingForReads { return 1 }
        // A job waits for a copy of the WAL, or an erasure's caller for the wipe.
        let isWaiting = !file.dueJobs.isEmpty || wipe.isPending
        return isWaiting ? Scheduler.wipePauseMilliseconds / 2 : JournalFile.watchMilliseconds
    }

    private func maintain(_ work: () throws(JournalError) -> Void) {
        do throws(JournalError) { try work() } catch { report(error) }
        publishProgress()
    }

    private func publishProgress() {
        // After a failure, the last transaction may not be durable.
        let through = file.failure == nil ? file.slicedThrough : slicedThrough
        guard file.wipe != wipe || through != slicedThrough else { return }
        wipe = file.wipe
        slicedThrough = through
        lastHealth.withLock { [wipe] in ($0.wipe, $0.slicedThrough) = (wipe, through) }
    }

    /// Returns why some of the data may not be on the disk; nil if all of it is.
    func close() -> JournalError? {
        copying.stop()
        file.connection.leaveWALAsByDefault()
        do throws(JournalError) {
            try file.close()
            return nil
        } catch {
            report(error)
            return error.isRetryable ? nil : error
        }
    }
}
