import HoldfastEntities

@testable import HoldfastLedger

/// Runs one ledger and its timer. `EntityTester` replays all events after each command, which takes too long for many.
struct LedgerRunner {
    private(set) var state = Ledger()
    private(set) var timer: Moment?
    var now = Moment(milliseconds: 0)

    @discardableResult
    mutating func send<C: Command<Ledger>>(_ command: C) throws(C.Refusal) -> C.Reply {
        let decision = try command.decide(state, in: Context(id: "runner", now: now))
        for event in decision.events { state.apply(event) }
        for action in decision.actions {
            if case .timer(let order) = action { timer = now + .milliseconds(order.after) }
            if case .cancel = action { timer = nil }
        }
        return decision.reply
    }

    /// Advances the time until the timer is due, and fires it.
    mutating func fire() {
        guard let due = timer else { return }
        (now, timer) = (max(now, due), nil)
        send(Ledger.Expire())
    }
}
