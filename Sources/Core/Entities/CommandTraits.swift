import HoldfastJSON

// What a kind can declare so that HTTP treats it as it does counters and ledgers: limits of tokens, `Retry-After`, and
// the answer to a caller who waits.

/// A command whose messages change entities that its caller chooses, or that has an amount whose sign matters.
///
/// Over HTTP, the caller's token must allow all targets. Only a node that runs the command can check that, so other
/// nodes refuse it for a token with limits.
///
/// ```swift
/// struct Transfer: TargetedCommand {
///     var to: String
///     func targets(of id: String) -> [CommandTarget] {
///         [CommandTarget(kind: Account.kind, id: to, commands: ["deposit"], member: "to")]
///     }
/// ```
public protocol TargetedCommand<Target>: Command {
    /// What the command changes if it is sent to the entity `id`. List that entity only to give its amount.
    func targets(of id: String) -> [CommandTarget]
}

/// An entity that a command changes, as if its caller had sent a command there.
public struct CommandTarget: Hashable, Sendable {
    /// The entity's kind.
    public var kind: String
    /// The entity's id.
    public var id: String
    /// A token that is limited to some commands must have one of these.
    public var commands: [String]
    /// For a token that may only subtract from some ids, or only add to them; nil if those limits do not apply.
    public var amount: Int64?
    /// The command's member that names the entity, for the error message.
    public var member: String?

    /// A change of the entity `id`.
    public init(kind: String, id: String, commands: [String], amount: Int64? = nil, member: String? = nil) {
        self.kind = kind
        self.id = id
        self.commands = commands
        self.amount = amount
        self.member = member
    }
}

/// A refusal that holds until the next of the entity's ``Entity/timersBeforeCommands`` fires, as a rate limit's does.
public protocol ExpiringRefusal: Error, Codable {
    /// When that timer is due. The shard sets it if one is pending, and HTTP then responds with `Retry-After`.
    var expiresAt: Moment? { get set }
}

/// A refusal that would hold forever if no timer is pending, and therefore sets one for its own `expiresAt`.
package protocol WindowStartingRefusal: ExpiringRefusal {
    func actions(startingWindowAt now: Moment) -> [Action]
}

/// A query that tells which messages of a command their receivers have refused.
///
/// If a kind lists one, a caller who waits over HTTP gets those refusals with the status 202.
public protocol RefusedMessagesQuery<Target>: Query {
    /// Asks about the command that has this revision in its receipt.
    init(of revision: UInt64?)
    /// One clause for each refusal, to follow “the command took effect, but”.
    static func refusals(in reply: Reply) -> [String]
}

/// A command that begins or ends a call whose end is stored under the caller's idempotency key, as a ledger's hold does.
///
/// A shard that has no room for more keys refuses to begin such a call, and still lets an open one end.
public protocol CallStepCommand<Target>: Command {
    /// Nil if this command is neither.
    var callStep: CallStep? { get }
}

/// Where a ``CallStepCommand`` stands in its call.
public enum CallStep: Sendable {
    /// The work has not begun, so a failure costs nothing.
    case first
    /// The work is done.
    case last
}

extension Command {
    /// An expiring refusal with the time of the pending timer, or with the actions that start one.
    package static func expiring(_ refusal: Refusal, in context: Context) -> (refusal: Refusal, actions: [Action]) {
        guard let due = context.expiry, var expiring = refusal as? any ExpiringRefusal else {
            return (refusal, (refusal as? any WindowStartingRefusal)?.actions(startingWindowAt: context.now) ?? [])
        }
        expiring.expiresAt = due
        return (expiring as? Refusal ?? refusal, [])
    }

    /// Nil if the command's refusals do not expire.
    package static func expiringRefusal(from json: [UInt8]) -> (any ExpiringRefusal)? {
        guard Refusal.self is any ExpiringRefusal.Type else { return nil }
        return (try? JSON.decode(Refusal.self, from: json)) as? any ExpiringRefusal
    }
}

extension Entity {
    package static func command(named name: String) -> (any Command.Type)? {
        commands.listed.first { $0.name == name }?.type
    }

    package static func callStep(ofCommand name: String, payload: [UInt8]) -> CallStep? {
        func step(of type: (some CallStepCommand).Type) -> CallStep? {
            (try? JSON.decode(type, from: payload))?.callStep
        }
        guard let type = command(named: name) as? any CallStepCommand.Type else { return nil }
        return step(of: type)
    }

    package static var refusedMessagesQuery: (any RefusedMessagesQuery.Type)? {
        queries.listed.lazy.compactMap { $0.type as? any RefusedMessagesQuery.Type }.first
    }
}

extension Failure {
    package static func uncheckedTargets(of command: String) -> Failure {
        Failure(
            Code("forbidden"),
            "the token has limits, and the node that got the request cannot check them, as it does not run this version "
                + "of \(command); nothing happened. Send it to a node that does")
    }
}
