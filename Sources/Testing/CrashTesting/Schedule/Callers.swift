/// The callers of a test as the proxy sees them: their attempts, whether they are back from a fault, and for how long
/// the faults have delayed their calls.
struct Callers: Sendable {
    /// How long a turn waits for a caller that may have finished.
    private static let turnTime = Duration.seconds(1)

    var gate = CommandGate()
    var budget: DelayBudget
    private(set) var delay = CallDelay()
    /// How many callers should come back to the gate.
    var expected = 0
    /// Since when nothing has changed for them.
    var quietSince: Duration
    /// Whether no turn has ended since the server was killed.
    private(set) var isRetryAfterKill = false
    private(set) var undisturbedSince: Duration
    /// When a request last failed, or had been in flight for longer than a turn.
    private var troubledAt = Duration.zero
    private var readFailedAt: Duration?
    /// False while a kill has shown for each role that it repeats its commands with their keys.
    private var mayChangeKeys = false

    init(hasServer: Bool, at now: Duration) {
        budget = DelayBudget(hasServer: hasServer)
        quietSince = now
        undisturbedSince = now
    }

    /// Whether a call in progress can wait for this fault too.
    func canBear(_ fault: Fault) -> Bool { budget.allows(fault, after: delay.longest) }

    func isAnybodyStuck(at now: Duration) -> Bool {
        !gate.inFlight.isEmpty || gate.hasInterrupted || isReaderAway(at: now)
    }

    /// Whether a caller may be about to repeat a read that has failed.
    private func isReaderAway(at now: Duration) -> Bool { readFailedAt.map { now - $0 < NemesisPlan.pause } ?? false }

    /// - Parameter patience: how long to wait for a caller that is missing while no other waits.
    func haveRecovered(at now: Duration, patience: Duration) -> Bool {
        let isReaderAway = isReaderAway(at: now)
        let isMissing = gate.awaitsResponse || gate.hasInterrupted || isReaderAway
        let quiet = now - quietSince
        guard gate.hasWaiting else { return !isMissing || quiet >= patience }
        let count = gate.waiting.count
        if count >= expected, !gate.awaitsResponse {
            // A caller that returns from a pause must not be taken for another one that is in the middle of its call.
            if count >= gate.callersMax { return true }
            if !isReaderAway, gate.dropped.isEmpty {
                return !(delay.isCounting && gate.isTurnComplete) || quiet >= Self.turnTime / 2
            }
        }
        guard isMissing, delay.longest < budget.delayMax else { return quiet >= Self.turnTime }
        return quiet >= (gate.awaitsResponse ? TestSchedule.patience : NemesisPlan.pause)
    }

    // MARK: Requests

    /// - Parameter keepsKeys: whether a kill has shown that the attempt's role repeats its commands with their keys.
    /// - Returns: whether it has brought the first final response to a command.
    mutating func noteEnd(
        of attempt: CommandGate.Attempt, acknowledged: Set<Int>, isByFault: Bool, keepsKeys: Bool, at now: Duration
    ) -> Bool {
        if acknowledged.count < max(1, attempt.commands.count) { troubledAt = now }
        if attempt.role == nil, acknowledged.isEmpty, delay.isCounting { readFailedAt = now }
        guard gate.end(attempt.ticket, acknowledged: acknowledged, isByFault: isByFault) else { return false }
        delay.noteResponse()
        if !keepsKeys { mayChangeKeys = true }
        quietSince = now
        return true
    }

    mutating func note(_ news: ServerWatch.News, at now: Duration) {
        if let time = news.firstStart {
            budget.noteFirstStart(took: time)
            if !delay.isCounting { delay.noteFault(after: min(time, DelayBudget.startMax)) }
        }
        if let downtime = news.downtime {
            delay.noteRestart(after: downtime)
            quietSince = now
        }
    }

    // MARK: Turns

    mutating func endTurn() {
        if !gate.dropped.isEmpty {
            gate.forgetDropped()
            mayChangeKeys = true
            delay.repeatTurns()
        }
        if gate.isTurnComplete, delay.hasResponse, let arrival = gate.waiting.map(\.delayAtArrival).min() {
            delay.endTurn(nextArrivedAt: arrival)
            isRetryAfterKill = false
        }
        gate.stopAwaiting()
    }

    mutating func releaseTurn(at now: Duration) {
        expected = gate.waiting.count
        quietSince = now
        gate.releaseAll()
    }

    // MARK: Faults

    /// The faults have held the callers up for so long.
    mutating func noteDelay(_ time: Duration, until now: Duration) {
        delay.add(time)
        undisturbedSince = now
    }

    /// A fault begins or ends, so the callers advance in turns from here.
    mutating func noteFault() { delay.noteFault() }

    /// All delayed calls have finished.
    mutating func forgetDelay() { delay.reset() }

    mutating func noteInForce(at now: Duration) {
        expected = gate.waiting.count
        quietSince = now
        troubledAt = now
    }

    mutating func noteKill() {
        expected = max(expected, gate.waiting.count)
        isRetryAfterKill = true
        gate.stopAwaiting()
        // The calls begin again, and commands with new keys would count as further turns.
        if mayChangeKeys { delay.repeatTurns() }
    }

    /// - Parameter isNodeAway: if so, callers that have had no trouble for a while have got around the silent node.
    mutating func watchOpenFault(isNodeAway: Bool, at now: Duration) {
        if gate.inFlight.contains(where: { now - $0.sentAt > Self.turnTime }) { troubledAt = now }
        guard isNodeAway, now - troubledAt >= TestSchedule.patience else { return }
        delay.reset()
        delay.noteFault()
        gate.forgetDropped()
    }
}
