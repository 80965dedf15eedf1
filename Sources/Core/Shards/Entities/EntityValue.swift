import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// A type-erased, immutable state of an entity: commits, roll-backs and checkpoints only pass references.
protocol EntityValue: AnyObject, Sendable {
    func decide(command name: String, payload: [UInt8], in context: Context) -> Decided
    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8]
    /// The state after `run`, and the number of its events.
    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int)
    /// The state as JSON.
    func encoded() throws(Unreadable) -> [UInt8]
}

/// An entity's decision about a command.
enum Decided {
    /// `events` is a JSON array of `count` events, at least one; they lead to `next`.
    case changed(events: [UInt8], count: Int, next: any EntityValue, reply: [UInt8], [Action])
    /// No events: a reply or a refusal.
    case unchanged(Outcome, [Action])
    case failed(Failure)
}

/// The entity's type cannot read stored bytes, or cannot write a state.
struct Unreadable: Error {
    var reason: String
}
