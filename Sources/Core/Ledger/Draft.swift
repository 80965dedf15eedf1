import HoldfastEntities

/// A decision under way: the ledger as of now, and the events so far.
///
/// It begins by ending the window and the holds that have run out, so that no command depends on a punctual timer. It
/// never copies the ledger's holds.
struct Draft {
    private let ledger: Ledger
    private let context: Context
    private var events: [Ledger.Event] = []
    private var balance: Int64
    /// Of the holds that count now.
    private var sums: HoldSums
    private var openCount: Int
    /// The number of holds whose expiry it records.
    private var expiredNow = 0
    /// The end of the window that is running.
    private var windowEnd: Moment?
    private var timer = TimerChange.none
    private var changes: [Ledger.Change] = []
    private var note: String?

    private enum TimerChange {
        case none, cancel
        case set(Moment)
    }

    /// One timer serves all holds. It is never later than the next thing to do, but may be earlier.
    private static let timerName = "expiry"
    /// Further overdue holds count no more either, but the timer records their expiry.
    private static let expiriesMax = 500
    /// A settlement ends so many other attempts of its call. Further ones run out.
    private static let releasesMax = 500
    /// Expired holds are forgotten up to this much later, so that one event covers many.
    private static let forgettingDelay = Duration.hours(1)

    init(_ ledger: Ledger, in context: Context) {
        self.ledger = ledger
        self.context = context
        balance = ledger.balance
        sums = ledger.holds.sums
        openCount = ledger.holds.count
        windowEnd = ledger.window?.until
        if let end = windowEnd, end <= context.now {
            events.append(.windowEnded(by: -balance, balance: 0))
            (balance, windowEnd) = (0, nil)
        }
        for name in ledger.holds.names(endingBy: context.now) {
            guard let hold = ledger.holds[name] else { continue }
            sums.remove(hold.by)
            openCount -= 1
            if expiredNow < Self.expiriesMax {
                expiredNow += 1
                events.append(.expired(by: 0, balance: balance, hold: name, estimate: hold.by))
            }
            timer = .set(context.now)
        }
    }

    var figures: Ledger.Figures { Ledger.Figures(balance: balance, holds: sums) }

    // MARK: Steps

    /// Why a command with these members is invalid, whatever the ledger's state; nil if it is valid.
    func objection(to amount: Int64, min: Int64?, max: Int64?, window: LimitWindow?) -> Failure? {
        guard window != nil, !context.isFinalized else { return context.idleLimit(by: amount, min: min, max: max) }
        return Failure(
            .notFinalized,
            "the previous release cannot read a ledger's window. Upgrade all nodes, and run `holdfast cluster finalize`"
        )
    }

    /// Puts an amount into the window that is running, or starts one. No window's end may wipe what a caller has added
    /// without one.
    mutating func enter(_ window: LimitWindow?, by amount: Int64, isHold: Bool = false) throws(Ledger.Refusal) {
        guard let window else {
            guard ledger.window != nil else { return }
            // The settlement of a negative hold would have no limit, and could take the balance below 0.
            if amount > 0 || isHold { throw refusal(.hasWindow, by: amount) }
            return try check(amount, min: 0, max: nil)
        }
        guard ledger.window != nil || (balance == 0 && ledger.holds.count + ledger.expired.count == 0) else {
            throw refusal(.notEmpty, by: amount)
        }
        startUnlessRunning(window)
    }

    private mutating func startUnlessRunning(_ window: LimitWindow) {
        guard windowEnd == nil else { return }
        let end = window.end(startingAt: context.now)
        events.append(.windowStarted(by: 0, balance: balance, until: end, expiresIn: window.expiresIn, per: window.per))
        windowEnd = end
    }

    /// Holds count towards the limit that they move towards, so a pending top-up pays for nothing.
    /// - Parameter attempts: open holds of the same call. They do not count, as only one hold of a call is charged.
    func check(_ amount: Int64, min: Int64?, max: Int64?, attempts: [Hold] = []) throws(Ledger.Refusal) {
        let isSetAside = attempts.contains { amount < 0 ? $0.by <= amount : $0.by >= amount }
        guard !isSetAside else { return }
        var sums = sums
        for attempt in attempts { sums.remove(attempt.by) }
        let after = Int128(balance) + Int128(amount)
        if amount < 0, let min, after + sums.down < min { throw refusal(.limit, by: amount, min: min) }
        if amount > 0, let max, after + sums.up > max { throw refusal(.limit, by: amount, max: max) }
    }

    mutating func add(_ amount: Int64, note: String?, from: String? = nil, also: [Ledger.Change] = [])
        throws(Ledger.Refusal)
    {
        try charge(amount, beside: ledger.holds.sums)
        events.append(.added(by: amount, balance: balance, note: note, from: from, also: also.isEmpty ? nil : also))
        changes = also
        self.note = note
    }

    /// - Returns: when the hold runs out.
    mutating func reserve(_ command: Ledger.Reserve) throws(Ledger.Refusal) -> Moment {
        let (name, amount) = (command.hold, command.by)
        var until = context.now + .seconds(command.releaseIn ?? Ledger.Limit.defaultReleaseIn)
        if let open = ledger.holds[name], open.until > context.now {
            guard open.by == amount else { throw refusal(.holdDiffers, by: amount, hold: name, estimate: open.by) }
            until = max(until, open.until)
            events.append(
                .extended(by: 0, balance: balance, hold: name, estimate: amount, until: until, note: command.note))
            return until
        }
        let attempts = ledger.holds.otherAttempts(than: name).compactMap { ledger.holds[$0] }
        try check(amount, min: command.min, max: command.max, attempts: attempts.filter { $0.until > context.now })
        guard openCount < Ledger.Limit.openHolds, ledger.holds.count + ledger.expired.count < Ledger.Limit.keptHolds
        else { throw refusal(.tooManyHolds, by: amount, hold: name) }
        var stored = storedSums(without: name)
        stored.add(amount)
        guard stored.fit(with: Int128(balance)) else { throw refusal(.overflow, by: amount) }
        sums.add(amount)
        events.append(
            .reserved(by: 0, balance: balance, hold: name, estimate: amount, until: until, note: command.note))
        if case .none = timer, nextTask.map({ until < $0 }) ?? true { timer = .set(until) }
        return until
    }

    /// Refuses an amount that is not set aside now.
    func checkHeld(_ amount: Int64, as name: String) throws(Ledger.Refusal) {
        let hold = try find(name)
        guard hold.until > context.now else { throw refusal(.unknownHold, hold: name, estimate: hold.by) }
        let isAbove = hold.by < 0 ? amount < hold.by : amount > hold.by
        if isAbove { throw refusal(.limit, by: amount, hold: name, estimate: hold.by) }
    }

    mutating func settle(
        _ name: String, by amount: Int64, note: String?, from: String? = nil, also: [Ledger.Change] = []
    )
        throws(Ledger.Refusal) -> Ledger.Settled
    {
        let hold = try find(name)
        // A cost with the wrong sign would give credits away.
        guard amount.signum() != -hold.by.signum() else {
            throw refusal(.wrongSign, by: amount, hold: name, estimate: hold.by)
        }
        releaseOtherAttempts(than: name)
        if amount > 0, let window = ledger.window { startUnlessRunning(window) }
        try charge(amount, beside: storedSums(without: name))
        end(hold)
        let isLate = hold.until <= context.now
        events.append(
            .settled(
                by: amount, balance: balance, hold: name, estimate: hold.by, late: isLate ? true : nil, note: note,
                from: from, also: also.isEmpty ? nil : also))
        changes = also
        self.note = note
        let overrun = amount.magnitude > hold.by.magnitude ? amount.magnitude - hold.by.magnitude : 0
        return Ledger.Settled(
            figures, overrun: Int64(clamping: overrun), late: isLate,
            call: Hold.callIDs(of: name, estimate: hold.by).first, estimates: Hold.estimates(of: name))
    }

    mutating func release(_ name: String) throws(Ledger.Refusal) {
        let hold = try find(name)
        end(hold)
        events.append(.released(by: 0, balance: balance, hold: name, estimate: hold.by))
    }

    mutating func recordRefusal(of change: Ledger.Change, at revision: UInt64, because reason: String) {
        events.append(.undelivered(by: 0, balance: balance, revision: revision, change: change, reason: reason))
    }

    /// The timer's step: forgets the holds that can no longer be settled, and sets the timer for the next task.
    mutating func continueTimer() {
        let through = context.now + (.zero - Ledger.Limit.lateSettlement)
        let forgotten = ledger.expired.names(endingBy: through).count
        if forgotten > 0 { events.append(.forgotten(by: 0, balance: balance, through: through)) }
        let oldestKept = [ledger.expired.end(at: forgotten), expiredNow > 0 ? ledger.holds.end(at: 0) : nil]
        let tasks = [ledger.holds.end(at: expiredNow)] + oldestKept.map { $0.map(Self.forgettingTime) }
        timer = tasks.compactMap { $0 }.min().map(TimerChange.set) ?? .none
    }

    func decision<Reply>(_ reply: Reply) -> Decision<Ledger.Event, Reply> {
        var decision = Decision(events: events, reply: reply)
        switch timer {
        case .none: break
        case .cancel: decision = decision.cancel(Self.timerName)
        case .set(let due): decision = decision.after(due - context.now, as: Self.timerName, send: Ledger.Expire())
        }
        if let windowEnd, windowEnd != ledger.window?.until {
            decision = decision.after(windowEnd - context.now, as: Ledger.windowTimer, send: Ledger.Expire())
        }
        let revision = context.revision + UInt64(events.count)
        for change in changes {
            let refused = Ledger.RecordRefusal(change: change, revision: revision)
            if change.kind == .counter {
                decision = decision.tell(Counter.self, change.id, Counter.Add(by: change.by), refused: refused)
            } else {
                let receive = Ledger.Receive(by: change.by, hold: change.hold, note: note, from: context.id)
                decision = decision.tell(Ledger.self, change.id, receive, refused: refused)
            }
        }
        return decision
    }

    // MARK: Parts of steps

    /// When the timer has something to do next, apart from this decision.
    private var nextTask: Moment? {
        [ledger.holds.end(at: 0), ledger.expired.end(at: 0).map(Self.forgettingTime)].compactMap { $0 }.min()
    }

    private static func forgettingTime(of end: Moment) -> Moment { end + Ledger.Limit.lateSettlement + forgettingDelay }

    private func find(_ name: String) throws(Ledger.Refusal) -> Hold {
        guard let hold = ledger.holds[name] ?? ledger.expired[name],
            context.now <= hold.until + Ledger.Limit.lateSettlement
        else { throw refusal(.unknownHold, hold: name) }
        return hold
    }

    private mutating func releaseOtherAttempts(than name: String) {
        let others = ledger.holds.otherAttempts(than: name) + ledger.expired.otherAttempts(than: name)
        // One that ran out over a day ago cannot be settled anyway.
        for other in others.prefix(Self.releasesMax) { try? release(other) }
    }

    private mutating func end(_ hold: Hold) {
        if hold.until > context.now { sums.remove(hold.by) }
        if ledger.holds.count + ledger.expired.count == 1 { timer = .cancel }
    }

    /// The state's sums may still have overdue holds, so overflow is judged by them.
    private func storedSums(without name: String) -> HoldSums {
        var stored = ledger.holds.sums
        if let hold = ledger.holds[name] { stored.remove(hold.by) }
        return stored
    }

    private mutating func charge(_ amount: Int64, beside holds: HoldSums) throws(Ledger.Refusal) {
        guard holds.fit(with: Int128(balance) + Int128(amount)) else { throw refusal(.overflow, by: amount) }
        balance += amount
    }

    private func refusal(
        _ reason: Ledger.Refusal.Reason, by: Int64? = nil, min: Int64? = nil, max: Int64? = nil, hold: String? = nil,
        estimate: Int64? = nil
    ) -> Ledger.Refusal {
        let figures = figures
        return Ledger.Refusal(
            reason: reason, balance: figures.balance, held: figures.held, available: figures.available, by: by,
            min: min, max: max, hold: hold, estimate: estimate,
            expiresAt: max.flatMap { nextChance(for: by ?? 0, within: $0) })
    }

    /// When a window may have room for an amount. If only holds are in the way, that is no later than their first end.
    private func nextChance(for amount: Int64, within max: Int64) -> Moment? {
        guard let windowEnd, Int128(balance) + Int128(amount) <= max else { return windowEnd }
        return Swift.min(windowEnd, ledger.holds.end(at: ledger.holds.count - openCount) ?? windowEnd)
    }
}
