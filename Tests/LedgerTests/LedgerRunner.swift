import HoldfastEntities

@testable import HoldfastLedger

/// Runs one ledger and its timers. `EntityTester` replays all events after each command, which takes too long for many.
struct LedgerRunner {
    private(set) var state = Ledger()
    var timers: [String: Moment] = [:]
    var now: Moment

    init(now: Moment = Moment(milliseconds: 0)) { self.now = now }

    /// When the first timer is due.
    var timer: Moment? { timers.values.min() }

    @discardableResult
    mutating func send<C: Command<Ledger>>(_ command: C) throws(C.Refusal) -> C.Reply {
        let decision = try command.decide(state, in: Context(id: "runner", now: now))
        for event in decision.events { state.apply(event) }
        for action in decision.actions {
            if case .timer(let order) = action { timers[order.name] = now + .milliseconds(order.after) }
            if case .cancel(let name) = action { timers[name] = nil }
        }
        return decision.reply
    }

    /// Advances the time until the first timer is due, and fires it.
    mutating func fire() {
        guard let (name, due) = timers.min(by: { ($0.value, $0.key) < ($1.value, $1.key) }) else { return }
        (now, timers[name]) = (max(now, due), nil)
        send(Ledger.Expire())
    }
}
