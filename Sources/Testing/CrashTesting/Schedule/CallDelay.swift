/// Bounds how long the faults have delayed any call that is still in progress.
///
/// The proxy cannot see where a service's calls begin. So after a fault, the callers advance in turns of one command
/// each, and a call has begun no earlier than `callLength` turns ago.
struct CallDelay: Sendable {
    /// The guide allows a call five requests: the one that is struck, and so many before or after it.
    static let callLength = 4

    /// For how long the faults have held up the test in the whole run. The marks below are values of it.
    private(set) var total = Duration.zero
    /// When a call may have begun that has sent its first command in each of the last turns, the current one last.
    private var marks: [Duration] = []
    /// Nil once no call in progress can have met a fault.
    private var turnsSinceFault: Int?
    private var firstResponse: Duration?
    private var serverDowntime = Duration.zero

    /// The most that a call in progress has waited.
    var longest: Duration { total - (marks.min() ?? total) }
    /// Whether the callers must advance in turns.
    var isCounting: Bool { turnsSinceFault != nil }
    /// Whether a command of this turn has got its final response.
    var hasResponse: Bool { firstResponse != nil }

    mutating func add(_ time: Duration) { total += time }

    /// - Parameter waited: how long a call has waited already.
    mutating func noteFault(after waited: Duration = .zero) {
        if marks.isEmpty { marks = [total - waited] }
        turnsSinceFault = 0
    }

    mutating func noteResponse() { if isCounting { firstResponse = firstResponse ?? total } }

    mutating func noteRestart(after downtime: Duration) { serverDowntime = downtime }

    /// A new call begins after a response to its caller's previous one, or unseen while the server is down.
    /// - Parameter arrival: `total` when the oldest command of the next turn arrived.
    mutating func endTurn(nextArrivedAt arrival: Duration) {
        guard let turns = turnsSinceFault else { return }
        guard turns <= Self.callLength else { return reset() }
        turnsSinceFault = turns + 1
        marks = marks.suffix(Self.callLength) + [min(arrival, firstResponse ?? total, total - serverDowntime)]
        firstResponse = nil
        serverDowntime = .zero
    }

    /// A call has begun again, so all its commands may still be to come.
    mutating func repeatTurns() {
        marks = marks.min().map { [$0] } ?? []
        firstResponse = nil
        noteFault()
    }

    /// All delayed calls have finished.
    mutating func reset() { self = CallDelay(total: total) }
}
