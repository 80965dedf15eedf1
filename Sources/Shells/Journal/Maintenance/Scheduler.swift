/// Work that the journal's writer does besides writing batches.
package enum MaintenanceJob: String, CaseIterable, Sendable {
    /// Writes a large checkpoint in slices.
    case checkpoint
    /// Overwrites erased entities.
    case erasure
    /// Deletes the rows of trimmed, retired and replaced logs.
    case trimming
    /// Deletes forgotten idempotency keys.
    case keys
    /// Extends the index by entity.
    case index

    /// The rows of work that each appended row pays for. A row causes at most three in a checkpoint (its state twice, and
    /// a key), 1.25 in the index, and one in the others. The surplus pays off old debts.
    var share: Int {
        switch self {
        case .checkpoint: 4
        case .trimming, .keys, .index: 2
        case .erasure: 1
        }
    }

    /// Whether its steps go into a batch's transaction, which saves a flush. The others touch more pages, so they wait
    /// until the batch is answered.
    var joinsBatches: Bool { self == .checkpoint || self == .index }
}

/// Decides which maintenance the journal's writer does next, and how much of it. It does no I/O and reads no clock.
///
/// Work is counted in rows; a large row counts once more for each of its pages. A job gets a step in three ways:
/// - Each appended row gives it **credit**, which it spends in the batch or right after it. So debts shrink under any load.
///   If the writer finds no time for that, it takes fewer batches at once, which slows commands.
/// - A busy writer gives one job a **turn** every 20 ms, and at most half of its time. So a light load delays nothing.
/// - An idle writer takes turns without a pause.
///
/// `Scheduler+WAL.swift` has the rules for the write-ahead log.
struct Scheduler {
    /// What the decisions depend on.
    struct Situation {
        /// In milliseconds of a monotonic clock, as all times here.
        var now: Int64
        /// The jobs that have work.
        var due: [MaintenanceJob] = []
        var space = DiskSpace()
        var wal = WALState()
    }

    struct Step: Equatable {
        var job: MaintenanceJob
        var rows: Int
        /// Whether it is taken without credit.
        var isTurn = false
    }

    let options: JournalOptions
    private var credit: [MaintenanceJob: Int] = [:]
    private var steppedAt: [MaintenanceJob: Int64] = [:]
    /// The job with the last step in a transaction of its own.
    private var previous = MaintenanceJob.index
    private var nextTurnAt = Int64.min
    var walHistory = WALHistory()

    init(_ options: JournalOptions) { self.options = options }

    private static let turnMilliseconds: Int64 = 20
    /// No step begins when the next batch has waited this long. The engine takes a second for a stalled disk.
    private static let pauseMilliseconds: Int64 = 20
    private static let slowedPauseMilliseconds: Int64 = 200

    /// The usual size of a step. A smaller one is not worth a flush.
    func stepRows(_ job: MaintenanceJob) -> Int { job == .index ? options.indexRowsPerStep : options.rowsPerStep }

    // MARK: Credit

    /// Whether a job has so much unspent credit that commands must wait for it.
    var slowsCommands: Bool { credit.contains { $0.value > 32 * stepRows($0.key) } }

    /// Waiting batches share a transaction up to this many entries.
    var entriesPerTransactionMax: Int { slowsCommands ? 4 * options.rowsPerStep : .max }

    /// Notes a batch. A job that has no work or must wait saves no credit for later.
    mutating func appended(rows: Int, in situation: Situation) {
        guard !situation.due.isEmpty || !credit.isEmpty else { return }
        for job in MaintenanceJob.allCases {
            let isReady = situation.due.contains(job) && !lacksSpace(for: job, in: situation)
            credit[job] = isReady ? credit[job, default: 0] + rows * job.share : nil
        }
    }

    /// Notes the end of a step.
    /// - Parameter rows: what it has done, which may differ from what it was given.
    mutating func finished(_ step: Step, rows: Int, began: Int64, now: Int64) {
        credit[step.job] = credit[step.job].map { max(0, $0 - max(rows, 1)) }
        steppedAt[step.job] = now
        if step.isTurn { nextTurnAt = now + max(Self.turnMilliseconds, now - began) }
    }

    // MARK: Choosing steps

    /// The steps for the transaction of the batch that was last `appended`.
    func stepsInBatch(_ situation: Situation) -> [Step] {
        situation.due.compactMap { job in
            guard job.joinsBatches, let credit = credit[job] else { return nil }
            let rows = min(credit, 16 * stepRows(job))
            // A shard keeps its changed states in memory until the last slice, so even a small batch takes one.
            if job == .checkpoint { return Step(job: job, rows: max(rows, stepRows(job) / 4, 1)) }
            return rows >= stepRows(job) ? Step(job: job, rows: rows) : nil
        }
    }

    /// The next step before another batch is written; nil if the batch goes first.
    /// - Parameter batchEnd: when the last batch was durable.
    mutating func stepBetweenBatches(_ situation: Situation, batchEnd: Int64) -> Step? {
        let pauseMax = slowsCommands ? Self.slowedPauseMilliseconds : Self.pauseMilliseconds
        guard situation.now - batchEnd < pauseMax else { return nil }
        let paid = situation.due.filter {
            credit[$0, default: 0] >= stepRows($0) && !lacksSpace(for: $0, in: situation)
        }
        if let job = next(among: paid) {
            let rowsMax = isLow(situation.space) ? stepRows(job) : 2 * stepRows(job)
            return Step(job: job, rows: min(credit[job, default: 0], rowsMax))
        }
        guard situation.now >= nextTurnAt else { return nil }
        let neglected = situation.due.filter { job in
            let isRecent = steppedAt[job].map { situation.now - $0 < Self.turnMilliseconds } ?? false
            return !isRecent && obstacle(to: job, in: situation) == nil
        }
        return turn(among: neglected)
    }

    /// The next step while no batch waits; nil if there is none, or all must wait.
    mutating func idleStep(_ situation: Situation) -> Step? {
        let ready = situation.due.filter { obstacle(to: $0, in: situation) == nil }
        return turn(among: ready)
    }

    mutating func turn(among jobs: [MaintenanceJob]) -> Step? {
        guard let job = next(among: jobs) else { return nil }
        return Step(job: job, rows: stepRows(job), isTurn: true)
    }

    /// Goes round the jobs.
    private mutating func next(among jobs: [MaintenanceJob]) -> MaintenanceJob? {
        guard !jobs.isEmpty else { return nil }
        let all = MaintenanceJob.allCases
        let later = all.drop { [previous] in $0 != previous }.dropFirst()
        previous = later.first(where: jobs.contains) ?? all.first(where: jobs.contains) ?? previous
        return previous
    }

    // MARK: Waiting

    /// What keeps a job from its turns. Only a lack of space also stops the steps that it has credit for.
    func obstacle(to job: MaintenanceJob, in situation: Situation) -> MaintenanceDebt.Cause? {
        if lacksSpace(for: job, in: situation) { return .lowSpace }
        // An orderly stop waits for the checkpoint.
        guard job != .checkpoint else { return nil }
        let wal = situation.wal
        return wal.bytes > options.walBytesMax / 2 && wal.uncopiedBytes > 0 ? .longRead : nil
    }

    func causeOfGrowth(of job: MaintenanceJob, in situation: Situation) -> MaintenanceDebt.Cause {
        let obstacle = obstacle(to: job, in: situation) ?? .load
        // A slow disk lets the WAL get long too, but not that long.
        return obstacle == .longRead && situation.wal.bytes <= options.walAlarmBytes ? .load : obstacle
    }

    func isLow(_ space: DiskSpace) -> Bool { space.spareBytes / 2 < options.reserveBytes }

    private func lacksSpace(for job: MaintenanceJob, in situation: Situation) -> Bool {
        guard isLow(situation.space) else { return false }
        let (space, reserve) = (situation.space, options.reserveBytes)
        switch job {
        case .checkpoint: return !space.allowsWrites(reserve: reserve)
        // It only adds pages, and nothing depends on it.
        case .index: return true
        // They need space only for the WAL, which is shortened between their steps.
        case .erasure, .trimming, .keys:
            return !space.allowsRecovery(reserve: reserve) || situation.wal.fileBytes > shortWALBytes
        }
    }
}

/// The free space of the journal's disk.
struct DiskSpace {
    var freeBytes = UInt64.max
    /// What the database grows by when the WAL is copied into it.
    var promisedBytes: UInt64 = 0
    /// The free pages within the database, which new rows use before it grows. Counted only on a low disk.
    var reusableBytes: UInt64 = 0

    /// What new writes may use, so that the WAL can always be copied.
    var spareBytes: UInt64 { freeBytes - min(freeBytes, promisedBytes) }
    var allowsCopy: Bool { freeBytes >= promisedBytes }

    /// Commands are refused below the reserve. Free pages count, while the WAL has room.
    func allowsCommands(reserve: UInt64) -> Bool { has(reserve, forTheWAL: reserve / 8 * 3) }

    /// What the node has accepted is written until half of the reserve is used.
    func allowsWrites(reserve: UInt64) -> Bool { has(reserve / 2, forTheWAL: reserve / 4) }

    /// The next quarter is for the small writes by which a node serves reads again and frees pages: elections and
    /// trimming.
    func allowsRecovery(reserve: UInt64) -> Bool { spareBytes >= reserve / 4 }

    private func has(_ bytes: UInt64, forTheWAL least: UInt64) -> Bool {
        spareBytes >= max(least, bytes - min(bytes, reusableBytes))
    }
}
