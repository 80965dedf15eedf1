import HoldfastEngine

/// Tells the `Scheduler` what is due, and takes the steps that it chooses.
extension JournalFile {
    /// The disk's current state.
    public var health: JournalHealth {
        let space = space
        var health = JournalHealth()
        health.freeBytes = space.freeBytes
        health.walBytes = walBytes
        health.uncopiedBytes = uncopiedBytes
        health.isFull = !space.allowsCommands(reserve: options.reserveBytes)
        // Once all of the WAL is copied, it starts over. Without the space for that, no reader is to blame.
        health.isWALHeld = health.walBytes > options.walAlarmBytes && health.uncopiedBytes > 0 && space.allowsCopy
        health.ownReadSeconds = Int(readGate.longestMilliseconds / 1_000)
        health.slowsCommands = scheduler.slowsCommands
        health.wipe = wipe
        health.failure = failure
        return health
    }

    func requireSpace(isSmall: @autoclosure () -> Bool = false) throws(JournalError) {
        let space = space
        if space.allowsWrites(reserve: options.reserveBytes) { return }
        if space.allowsRecovery(reserve: options.reserveBytes), isSmall() { return }
        throw .full(path, free: space.spareBytes, reserve: options.reserveBytes)
    }

    // MARK: What is due

    var dueJobs: [MaintenanceJob] { MaintenanceJob.allCases.filter(isDue) }

    /// Cheap, as it is asked with each batch. A job may find that it has nothing to do.
    private func isDue(_ job: MaintenanceJob) -> Bool {
        switch job {
        case .checkpoint: !sliced.isEmpty
        case .erasure: hasScrubs
        case .trimming: hasDiscards
        case .keys: !forgottenKeys.isEmpty
        case .index: isIndexDue
        }
    }

    /// See `MaintenanceDebt.amount`.
    /// - Complexity: a few lookups for each replica.
    func debt(of job: MaintenanceJob) throws(JournalError) -> Int {
        try requireHealthy()
        guard isDue(job) else { return 0 }
        return try reading { () throws(JournalError) in
            switch job {
            case .checkpoint: sliced.reduce(0) { $0 + $1.rowsLeft }
            case .erasure: Int(try connection.integer("SELECT count(*) FROM scrubs") ?? 0)
            case .trimming: try discardedEntryCount()
            case .keys: try forgottenKeyCount()
            case .index: indexer.rowsLeft(through: flushedThrough)
            }
        }
    }

    /// Runs queries outside of a transaction. A lock held by another process is temporary; any other error leaves the
    /// file's state unknown.
    func reading<Value>(_ body: () throws(JournalError) -> Value) throws(JournalError) -> Value {
        do throws(JournalError) { return try body() } catch { throw error.code == .blocked ? error : fail(error) }
    }

    func situation() throws(JournalError) -> Scheduler.Situation {
        let space = space
        return Scheduler.Situation(now: monotonicMilliseconds(), due: dueJobs, space: space, wal: try walState(space))
    }

    // MARK: Taking steps

    /// Gives the jobs their credit, and takes the steps that belong into the batch's transaction.
    func maintainInBatch(appended rows: Int) throws(JournalError) {
        let situation = dueJobs.isEmpty ? Scheduler.Situation(now: 0) : try situation()
        scheduler.appended(rows: rows, in: situation)
        for step in scheduler.stepsInBatch(situation) {
            let done = step.job == .index ? try extendIndex(rows: step.rows) : try writeSlice(rows: step.rows)
            scheduler.finished(step, rows: done, began: situation.now, now: monotonicMilliseconds())
        }
    }

    /// Takes a step in a transaction of its own.
    /// - Parameter batchEnd: when the last batch was durable; nil if the writer is idle.
    /// - Returns: false if the scheduler has none.
    func maintain(after batchEnd: Int64?) throws(JournalError) -> Bool {
        try requireHealthy()
        guard !dueJobs.isEmpty else { return false }
        let situation = try situation()
        let step =
            if let batchEnd { scheduler.stepBetweenBatches(situation, batchEnd: batchEnd) } else {
                scheduler.idleStep(situation)
            }
        guard let step else { return false }
        try take(step)
        return true
    }

    /// Takes one step of maintenance, such as deleting some rows of trimmed logs, in a transaction of its own. For a
    /// file without a node, whose caller copies the WAL.
    /// - Returns: whether there may be more.
    public func reclaim() throws(JournalError) -> Bool {
        try requireHealthy()
        let isLow = scheduler.isLow(space)
        let jobs = dueJobs.filter { $0 != .index || !isLow }
        guard let step = scheduler.turn(among: jobs) else { return false }
        try take(step)
        return true
    }

    /// Takes all those steps. On a low disk it keeps the WAL short, as a node does.
    package func reclaimAll() throws(JournalError) {
        while try reclaim() {
            let situation = try situation()
            if situation.wal.fileBytes > scheduler.shortWALBytes, situation.space.allowsCopy, try restartWAL() {
                continue
            }
            try copyWAL(isIdle: false)
        }
    }

    func take(_ step: Scheduler.Step) throws(JournalError) {
        let began = monotonicMilliseconds()
        var done = 0
        switch step.job {
        case .checkpoint: try transaction { () throws(JournalError) in done = try writeSlice(rows: step.rows) }
        case .index: try transaction { () throws(JournalError) in done = try extendIndex(rows: step.rows) }
        case .keys: try transaction { () throws(JournalError) in done = try deleteForgottenKeys(rows: step.rows) }
        case .trimming: done = try deleteDiscarded(rows: step.rows)
        // It chooses the size of its steps itself.
        case .erasure: done = try continueScrubs() ? options.scrubRowsMax : 0
        }
        scheduler.finished(step, rows: done, began: began, now: monotonicMilliseconds())
    }
}

extension WriteBatch {
    /// Whether it has no states, and few bytes of entries.
    var isSmall: Bool {
        payloadBytes <= 64 << 10
            && operations.allSatisfy {
                switch $0 {
                case .checkpoint, .stage, .installSnapshot: false
                default: true
                }
            }
    }
}
