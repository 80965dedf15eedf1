/// The attempts that wait in the proxy or are in flight, and how far each of their commands has come.
///
/// `TestSchedule` decides which attempts wait. The retry of a command that has passed never does, so a caller can
/// always recover from a fault.
struct CommandGate: Sendable {
    /// Identifies one attempt.
    typealias Ticket = Int

    struct Attempt: Sendable {
        let ticket: Ticket
        let commands: [Int: ProxiedCommand]
        /// Nil for a read.
        let role: Role?
        let sentAt: Duration
        /// `CallDelay.total` at its arrival.
        let delayAtArrival: Duration
        /// What the proxy does to it, by the positions of its commands. Nil while it waits.
        fileprivate(set) var faults: [Int: AnswerFault]?
        fileprivate(set) var strike: Strike?
        /// Whether others have gone on while it waited.
        fileprivate var isPassedOver = false

        /// The commands whose retries can be recognized.
        var keyed: [ProxiedCommand] { commands.values.filter { $0.key != nil } }
    }

    private enum Progress: Comparable {
        /// It was struck without reaching a node.
        case struck
        /// It was struck, and may have committed.
        case forwarded
        /// No strike is aimed at it any more.
        case passed
        case acknowledged
    }

    /// Bounds the memory of a long run. A forgotten command's retry waits like a new command.
    private static let commandsMax = 5_000

    private var attempts: [Ticket: Attempt] = [:]
    private var lastTicket = 0
    /// The retry of a batch may lack its first command, but keeps its role.
    private var known: [ProxiedCommand: (progress: Progress, role: Role)] = [:]
    /// The commands that have passed since the last decision, and have no final response yet.
    private var awaited: Set<ProxiedCommand> = []
    /// The commands that a fault has failed, and that have no final response yet.
    private var interrupted: Set<ProxiedCommand> = []
    /// The most callers that have had an attempt here at the same time.
    private(set) var callersMax = 0

    subscript(ticket: Ticket) -> Attempt? { attempts[ticket] }

    var waiting: [Attempt] { Self.distinct(attempts.values.filter { $0.faults == nil }) }
    var hasWaiting: Bool { attempts.values.contains { $0.faults == nil } }
    var inFlight: [Attempt] { attempts.values.filter { $0.faults != nil } }
    var hasInterrupted: Bool { !interrupted.isEmpty }

    /// Whether a command can still get its response without passing the gate again.
    var awaitsResponse: Bool { !awaited.isEmpty || inFlight.contains { !isAcknowledged($0) } }

    /// Whether each caller has finished its command of this turn.
    var isTurnComplete: Bool { !hasInterrupted && !awaitsResponse && !attempts.values.contains(where: \.isPassedOver) }

    func hasPassed(_ attempt: Attempt) -> Bool {
        attempt.commands.values.allSatisfy { known[$0]?.progress ?? .struck >= .passed }
    }

    /// The positions of the commands that a strike can be aimed at.
    func targets(of strike: Strike, in attempt: Attempt) -> [Int] {
        attempt.commands.filter { _, command in
            guard let progress = known[command]?.progress else { return true }
            if strike == .killAfterFirstAttempt { return false }
            return progress <= (strike.precedesCommit ? .struck : .forwarded)
        }.keys.sorted()
    }

    /// Oldest first. Concurrent attempts with the same keys count once.
    private static func distinct(_ attempts: [Attempt]) -> [Attempt] {
        var seen: Set<[Int: ProxiedCommand]> = []
        return attempts.sorted { $0.ticket < $1.ticket }.filter {
            $0.keyed.isEmpty || seen.insert($0.commands).inserted
        }
    }

    private func isAcknowledged(_ attempt: Attempt) -> Bool {
        attempt.commands.values.allSatisfy { known[$0]?.progress == .acknowledged }
    }

    // MARK: Attempts

    /// The attempt waits until it is released.
    mutating func arrive(_ commands: [Int: ProxiedCommand], at now: Duration, delay: Duration) -> Attempt {
        lastTicket += 1
        let earlierRole = commands.sorted { $0.key < $1.key }.lazy.compactMap { [known] in known[$0.value]?.role }.first
        let attempt = Attempt(
            ticket: lastTicket, commands: commands, role: earlierRole ?? Role(of: commands), sentAt: now,
            delayAtArrival: delay)
        attempts[lastTicket] = attempt
        if attempts.count > callersMax { callersMax = max(callersMax, Self.distinct(Array(attempts.values)).count) }
        return attempt
    }

    /// Lets an attempt go on that has just arrived.
    mutating func pass(_ attempt: Attempt, with faults: [Int: AnswerFault] = [:]) {
        attempts[attempt.ticket]?.faults = faults
        if faults.isEmpty { advance(attempt.keyed, to: .passed, as: attempt.role) }
    }

    /// Lets a waiting attempt go on, with all others that have the same keys, one of which may have replaced it.
    mutating func release(_ attempt: Attempt, with strike: Strike? = nil, at position: Int = 0) {
        let response = strike?.response
        let hasKeys = !attempt.keyed.isEmpty
        for other in attempts.values
        where other.faults == nil && (hasKeys ? other.commands == attempt.commands : other.ticket == attempt.ticket) {
            attempts[other.ticket]?.faults = response.map { [position: $0] } ?? [:]
            attempts[other.ticket]?.strike = strike
        }
        guard let response else { return expect(attempt.keyed, as: attempt.role) }
        advance(attempt.keyed, to: response.followsCommit ? .forwarded : .struck, as: attempt.role)
    }

    /// Lets the retries of these commands pass, and waits for their responses.
    mutating func expect(_ commands: [ProxiedCommand], as role: Role?) {
        advance(commands, to: .passed, as: role)
        awaited.formUnion(commands.filter { known[$0]?.progress != .acknowledged })
    }

    /// - Parameters:
    ///   - acknowledged: the positions of the commands that have got a final response.
    ///   - isByFault: whether a fault is to blame for the others.
    /// - Returns: whether that was the first final response to any of them.
    mutating func end(_ ticket: Ticket, acknowledged: Set<Int>, isByFault: Bool) -> Bool {
        guard let attempt = attempts.removeValue(forKey: ticket) else { return false }
        var isNews = false
        for (position, command) in attempt.commands where known[command]?.progress != .acknowledged {
            guard acknowledged.contains(position) else {
                if isByFault, interrupted.count < Self.commandsMax { interrupted.insert(command) }
                continue
            }
            isNews = true
            guard command.key != nil else { continue }
            advance([command], to: .acknowledged, as: attempt.role)
            awaited.remove(command)
            interrupted.remove(command)
        }
        return isNews
    }

    // MARK: Turns

    /// The interrupted commands that have not come again with their keys.
    var dropped: Set<ProxiedCommand> { interrupted.subtracting(attempts.values.flatMap(\.keyed)) }

    mutating func forgetDropped() { interrupted.subtract(dropped) }

    /// Nobody waits any longer for the responses that are missing now.
    mutating func stopAwaiting() { awaited = [] }

    /// Notes that only some of the waiting attempts have gone on.
    mutating func passOverWaiting() {
        for attempt in attempts.values where attempt.faults == nil { attempts[attempt.ticket]?.isPassedOver = true }
    }

    mutating func releaseAll() {
        for attempt in waiting { release(attempt) }
    }

    private mutating func advance(_ commands: [ProxiedCommand], to progress: Progress, as role: Role?) {
        guard let role else { return }
        if known.count >= Self.commandsMax { known = known.filter { $0.value.progress != .acknowledged } }
        if known.count >= Self.commandsMax { known = [:] }
        for command in commands { known[command] = (max(progress, known[command]?.progress ?? progress), role) }
    }
}
