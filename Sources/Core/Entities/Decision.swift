public import HoldfastJSON
public import HoldfastPrimitives

/// What a command does: events, none or some, and a reply.
public struct Decision<Event, Reply> {
    /// In the order in which they happen. All of them take effect, or none.
    public var events: [Event]
    /// What the caller gets.
    public var reply: Reply
    /// Messages, timers and effects.
    @inline(__always) package var actions: [Action] { chain?.all ?? [] }
    @usableFromInline var chain: ActionChain?
    /// Why the command fails instead, as a clause to follow “because”.
    @usableFromInline package var problem: Failure?

    // Inlinable, so that the compiler specializes them for an application's types as it does for the counter's.

    /// Events, none or some, and a reply.
    @inlinable public init(events: [Event], reply: Reply) {
        self.events = events
        self.reply = reply
    }

    /// One event and a reply.
    @inlinable public init(_ event: Event, reply: Reply) {
        self.init(events: [event], reply: reply)
    }

    /// Several events and a reply: `Decision(.used(units: 5), .warned, reply: left)`.
    @inlinable public init(_ first: Event, _ second: Event, _ more: Event..., reply: Reply) {
        self.init(events: [first, second] + more, reply: reply)
    }

    /// A reply; nothing changes.
    @inlinable public static func reply(_ reply: Reply) -> Decision { Decision(events: [], reply: reply) }
}

extension Decision where Reply == Done {
    /// Events, with `Done` as the reply.
    @inlinable public init(_ events: Event...) { self.init(events: events, reply: Done()) }
}

/// The reply of a command that returns no value. `{}` as JSON.
public struct Done: DirectJSON, Hashable {
    /// Creates the only value.
    public init() {}

    public init(json: JSONReader) throws { try json.requireObject() }
    public func write(to json: inout JSONWriter) { json.object { _ in } }
}

extension Decision: Sendable where Event: Sendable, Reply: Sendable {}
extension Decision: Equatable where Event: Equatable, Reply: Equatable {}

// Work that a decision starts beside its events. It is committed with them or not at all, so no message can be lost
// after money has left an account.

extension Decision {
    /// Sends a command to another entity of any kind, exactly once, in the order in which this entity sends to that
    /// one.
    ///
    /// ```swift
    /// Decision(.sent(cents: 5), reply: balance - 5)
    ///     .tell(Account.self, "bob", Deposit(cents: 5), refused: Refund(cents: 5))
    /// ```
    /// Only a command whose `decide` does not throw can be sent without `refused:`. If it fails in another way, for
    /// example by trapping, the message is parked for an operator.
    /// - Parameter id: 1 to 512 bytes of UTF-8. The entity need not exist yet.
    public func tell<C: Command>(_: C.Target.Type, _ id: String, _ command: C) -> Decision where C.Refusal == Never {
        telling(id, command) { _ throws(Failure) in }
    }

    /// The same; if the receiver refuses, this entity gets the command `refused`, which can read
    /// ``Context/refusal(of:)``.
    public func tell<C: Command, R: Command>(_: C.Target.Type, _ id: String, _ command: C, refused: R) -> Decision
    where R.Target.Event == Event {
        telling(id, command) { message throws(Failure) in message.refused = FollowUp(try refused.encodedMessage()) }
    }

    /// The same; if the receiver refuses, nothing more happens.
    public func tell<C: Command>(_: C.Target.Type, _ id: String, _ command: C, refused: IgnoredRefusal) -> Decision {
        telling(id, command) { message throws(Failure) in message.refused = .ignore }
    }

    /// The same; once the receiver has accepted it, this entity gets the command `replied`, which can read
    /// ``Context/reply(to:)``.
    public func tell<C: Command, A: Command>(_: C.Target.Type, _ id: String, _ command: C, replied: A) -> Decision
    where C.Refusal == Never, A.Target.Event == Event {
        telling(id, command) { message throws(Failure) in message.replied = FollowUp(try replied.encodedMessage()) }
    }

    /// The same; this entity gets the command `replied`, or nothing if the receiver refuses.
    public func tell<C: Command, A: Command>(
        _: C.Target.Type, _ id: String, _ command: C, replied: A, refused: IgnoredRefusal
    ) -> Decision where A.Target.Event == Event {
        telling(id, command) { message throws(Failure) in
            message.replied = FollowUp(try replied.encodedMessage())
            message.refused = .ignore
        }
    }

    /// Exists for its message. The compiler's own would only say that two types differ.
    @available(
        *, unavailable, message: "the receiver can refuse this command: add `refused:` with a command or `.ignore`"
    )
    public func tell<C: Command>(_: C.Target.Type, _ id: String, _ command: C, replied: (any Command)? = nil)
        -> Decision
    {
        self
    }

    /// The same; this entity gets a command in either case.
    public func tell<C: Command, A: Command, R: Command>(
        _: C.Target.Type, _ id: String, _ command: C, replied: A, refused: R
    ) -> Decision
    where A.Target.Event == Event, R.Target.Event == Event {
        telling(id, command) { message throws(Failure) in
            message.replied = FollowUp(try replied.encodedMessage())
            message.refused = FollowUp(try refused.encodedMessage())
        }
    }

    /// Sends this entity a command later: once, never early by the shard's time, also after restarts and failovers.
    ///
    /// - Parameters:
    ///   - delay: from now on; zero is at once.
    ///   - name: 1 to 64 bytes. A timer of that name that the entity has is replaced.
    ///   - every: the interval of repetitions. Those that were missed while nobody served the shard are done once.
    ///   - unlessPending: whether a timer of that name that has not fired yet keeps its time and command instead.
    public func after<C: Command>(
        _ delay: Duration, as name: String, send command: C, every: Duration? = nil, unlessPending: Bool = false
    ) -> Decision where C.Target.Event == Event {
        setting(name, command) { order throws(Failure) in
            order.after = max(0, delay.wholeMilliseconds)
            order.every = every?.wholeMilliseconds
            order.unlessPending = unlessPending
            if let interval = order.every, interval <= 0 {
                throw Failure(.malformed, "a timer cannot repeat every \(interval) ms")
            }
        }
    }

    /// Sends this entity a command whenever a cron expression is due in a time zone.
    ///
    /// ```swift
    /// Decision(.opened).at(cron: "0 3 * * MON-FRI", in: "Europe/Berlin", as: "nightly", send: Close())
    /// ```
    /// A time is due when the clocks first show it or a later one. So times that a clock change skips are due right
    /// after it, and times that occur twice are due at the first. Only an expression for every hour, such as
    /// `*/10 * * * *`, runs at both. Runs that were missed while nobody served the shard are done once.
    ///
    /// A timer that is set again with the same expression and zone keeps its time, even if it is overdue. So a program
    /// can set it at every start.
    ///
    /// The command fails with ``Failure/Code/malformed`` if the expression is invalid or never due, or if the zone does
    /// not exist. So both may come from a caller, who then gets HTTP 400 and the reason.
    /// - Parameters:
    ///   - cron: minute, hour, day of the month, month, weekday. Each is `*` or a list of numbers and ranges, with
    ///     steps and names: `*/15`, `1,15`, `9-17`, `MON-FRI`. Where both the day and the weekday are restricted, one
    ///     of them is enough.
    ///   - zone: as the tz database names it: `UTC`, `Europe/Berlin`. The owner's program decides which rules it has.
    ///   - name: 1 to 64 bytes. A timer of that name that the entity has is replaced.
    /// - SeeAlso: crontab(5)
    public func at<C: Command>(cron: String, in zone: String, as name: String, send command: C) -> Decision
    where C.Target.Event == Event {
        let schedule = Schedule(cron: cron, zone: zone)
        do throws(Failure) { _ = try schedule.next(after: Moment(milliseconds: 0)) } catch { return failing(error) }
        return setting(name, command) { order throws(Failure) in order.schedule = schedule }
    }

    /// Cancels the entity's timer of that name, if it has one.
    public func cancel(_ name: String) -> Decision { adding { () throws(Failure) in .cancel(name) } }

    /// Performs an effect outside the cluster, by the program's handler: at least once, with the same key each time, in
    /// the order of the entity's decisions.
    public func perform<E: Effect>(_ effect: E) -> Decision { performing(effect) { _ throws(Failure) in } }

    /// The same; this entity gets the command `done` once the handler has succeeded, or `failed` if it gives up.
    public func perform<E: Effect, D: Command, F: Command>(_ effect: E, done: D, failed: F) -> Decision
    where D.Target.Event == Event, F.Target.Event == Event {
        performing(effect) { order throws(Failure) in
            order.done = FollowUp(try done.encodedMessage())
            order.failed = FollowUp(try failed.encodedMessage())
        }
    }

    private func telling<C: Command>(
        _ id: String, _ command: C, _ complete: (inout EntityMessage) throws(Failure) -> Void
    ) -> Decision {
        adding { () throws(Failure) in
            try EntityID.validate(Array(id.utf8))
            let encoded = try command.encodedMessage()
            if let denial = C.denial(named: encoded.name, isOwn: false, isMessage: true) { throw denial }
            var message = EntityMessage(
                kind: C.Target.kind, id: id, command: encoded.name, payload: JSONText(checked: encoded.payload))
            try complete(&message)
            return .tell(message)
        }
    }

    private func setting<C: Command>(
        _ name: String, _ command: C, _ complete: (inout TimerOrder) throws(Failure) -> Void
    ) -> Decision {
        adding { () throws(Failure) in
            guard (1...64).contains(name.utf8.count) else {
                throw Failure(.malformed, "a timer's name has 1 to 64 bytes")
            }
            let message = try command.encodedMessage()
            var order = TimerOrder(
                name: name, after: 0, command: message.name, payload: JSONText(checked: message.payload))
            try complete(&order)
            return .timer(order)
        }
    }

    private func performing<E: Effect>(_ effect: E, _ complete: (inout EffectOrder) throws(Failure) -> Void) -> Decision
    {
        adding { () throws(Failure) in
            let payload: [UInt8]
            do throws(JSONError) { payload = try JSON.encode(effect, depth: JSON.depthMax) } catch {
                throw Failure(.unstorable, "\(E.name) has no JSON: \(error)")
            }
            var order = EffectOrder(effect: E.name, payload: JSONText(checked: payload))
            try complete(&order)
            return .perform(order)
        }
    }

    private func adding(_ action: () throws(Failure) -> Action) -> Decision {
        var decision = self
        do throws(Failure) { decision.chain = ActionChain(chain, adding: try action()) } catch {
            return failing(Failure(.unstorable, error.message))
        }
        return decision
    }

    private func failing(_ failure: Failure) -> Decision {
        invalid(Failure(failure.code, "its messages, timers or effects cannot be recorded: \(failure.message)"))
    }

    /// Makes the command fail. Unlike a refusal, that leaves its idempotency key unused.
    ///
    /// The first error is kept and fails the whole decision later, so that an author can chain calls without `try`.
    package func invalid(_ failure: Failure) -> Decision {
        var decision = self
        decision.problem = problem ?? failure
        return decision
    }
}

/// The argument of `tell` for a sender that does not need to know of a refusal.
public enum IgnoredRefusal: Sendable {
    /// The message ends if the receiver's `decide` throws. It is still parked if it fails in another way.
    case ignore
}

/// A decision's actions, in pages that its copies share. With one array, a chain of thousands of `tell` calls would copy
/// all earlier actions at each call, and stall the node.
@usableFromInline final class ActionChain: Equatable, Sendable {
    private let earlier: ActionChain?
    private let page: [Action]

    init(_ chain: ActionChain?, adding action: Action) {
        if let chain, chain.page.count < 256 {
            earlier = chain.earlier
            page = chain.page + [action]
        } else {
            earlier = chain
            page = [action]
        }
    }

    var all: [Action] { earlier == nil ? page : sequence(first: self) { $0.earlier }.reversed().flatMap { $0.page } }

    @usableFromInline static func == (left: ActionChain, right: ActionChain) -> Bool { left.all == right.all }
}

/// Something to do outside the cluster, such as sending a mail: a value that is recorded, and that a program's handler
/// performs.
public protocol Effect: Codable, Sendable {
    /// The stable name, 1 to 64 bytes.
    static var name: String { get }
}

/// What a decision may know beside the entity's state. All of it is recorded with the decision, except the answer to a
/// message or effect.
///
/// ```swift
/// func decide(_ lease: Lease, in context: Context) throws(Denial) -> Decision<Event, Reply> {
///     guard lease.isFree(at: context.now) else { throw .taken }
/// ```
public struct Context: Sendable {
    // Unlike `T?`, `Optional<T>` does not start as nil. Overwriting that nil makes `init` copy the whole value.

    /// UTF-8.
    package var entity: [UInt8]
    /// The entity's revision before the command.
    public var revision: UInt64
    /// The shard's time: never earlier than at a previous decision, on any node.
    public var now: Moment
    /// Who sent the command: the name of a token or certificate, or, for a message of another entity, the sender's kind
    /// and a slash, as in `account/`; nil if authentication is off.
    public var caller: Optional<String>
    /// Whether the entity sent the command itself, by a timer or as the answer to a message or effect. Callers cannot
    /// forge this.
    public var isOwn = false
    package var answer: WorkAnswer?
    /// For `ExpiringRefusal`. Not recorded, so `decide` must not see it.
    package var expiry: Moment?
    package var hasUncheckedTargets = false
    /// Whether the command is a message, timer or follow-up, and not a client's.
    package var isWork = false
    /// False while a node of the previous release may have to read the decision.
    package var isFinalized = true
    package var request: Optional<RequestID>
    package var salt: UniqueID
    private var span: Optional<Traceparent>
    /// The type of the command whose default `decide(_:)` has made this context.
    @usableFromInline var defaultedCommand: ObjectIdentifier?

    package init(
        entity: [UInt8], revision: UInt64, now: Moment, caller: String? = nil, request: RequestID? = nil,
        salt: UniqueID = .zero, span: Traceparent? = nil
    ) {
        self.entity = entity
        self.revision = revision
        self.now = now
        self.caller = caller
        self.request = request
        self.salt = salt
        self.span = span
    }

    /// A context for a test.
    public init(id: String, revision: UInt64 = 0, now: Moment = Moment(milliseconds: 0), caller: String? = nil) {
        self.init(entity: Array(id.utf8), revision: revision, now: now, caller: caller)
    }

    /// The entity's id.
    public var id: String { String(decoding: entity, as: UTF8.self) }

    /// The request's `traceparent` (W3C Trace Context); nil if its caller does not trace. Put it into an event or an
    /// effect to continue the trace there.
    public var traceparent: String? { span?.description }

    /// The caller's idempotency key; nil without one.
    public var requestID: String? {
        if case .key(let key) = request { String(decoding: key, as: UTF8.self) } else { nil }
    }

    /// Random numbers that are the same if the command is decided again. Copy the generator into a variable and draw
    /// from it.
    public var random: RandomGenerator { RandomGenerator(seed: salt.high ^ salt.low) }
}

extension Context {
    /// In the `replied` command of a message: the receiver's reply.
    ///
    /// Nil if this command follows no message of that type, or if the receiver refused it, or was erased before its
    /// reply got through.
    ///
    /// If this code cannot decode the reply, or does not know the message's command name, the result is nil too. But
    /// Holdfast then discards the decision, and keeps the follow-up pending until a version can read the reply. So do
    /// not force-unwrap the result.
    public func reply<C: Command>(to _: C.Type) -> C.Reply? { answer?.value(of: C.self, isRefusal: false) }

    /// In the `refused` command of a message: the error that the receiver threw.
    ///
    /// Nil as for ``reply(to:)``, and if the receiver failed in another way, for example because the command's
    /// `init(from:)` rejected a value; ``refusalMessage`` explains it.
    public func refusal<C: Command>(of _: C.Type) -> C.Refusal? { answer?.value(of: C.self, isRefusal: true) }

    /// In the `refused` command of a message or the `failed` command of an effect: the reason, for a person.
    public var refusalMessage: String? { answer?.refusalMessage }
}

/// How a message or effect ended, for the command that follows it. A class, so that other contexts stay small.
package final class WorkAnswer: Sendable {
    private let order: Action
    /// The receiver's reply or refusal.
    private let json: [UInt8]
    /// Nil if the receiver accepted the message, or the handler succeeded.
    fileprivate let refusalMessage: String?
    /// Why `decide` could not read the reply or refusal. Only the deciding thread uses it, during that call.
    nonisolated(unsafe) private var problem: String?
    /// Whether `decide` has asked for the message's own command type; nil if it has asked for none of that kind.
    nonisolated(unsafe) private var hasAskedForOwnType: Bool?
    /// A field of the reply or refusal that the type which `decide` has asked for does not have.
    nonisolated(unsafe) private var ignoredField: String?

    package init(to order: Action, json: [UInt8] = [], refusalMessage: String? = nil) {
        self.order = order
        self.json = json
        self.refusalMessage = refusalMessage
    }

    /// The command that the entity wants for this answer.
    package var followUp: FollowUp? {
        switch order {
        case .tell(let message): refusalMessage == nil ? message.replied : message.refusalFollowUp
        case .perform(let effect): refusalMessage == nil ? effect.done : effect.failed
        default: nil
        }
    }

    fileprivate func value<C: Command, Value: Codable & Sendable>(of _: C.Type, isRefusal: Bool) -> Value? {
        guard isRefusal == (refusalMessage != nil), case .tell(let message) = order, message.kind == C.Target.kind
        else { return nil }
        func note(_ reason: String) {
            problem = "the \(isRefusal ? "refusal of" : "reply to") \(message.command) cannot be read: \(reason)"
        }
        guard let listed = C.Target.commands.listed.first(where: { $0.name == message.command }) else {
            note("in this program, \(message.kind) has no command of that name")
            return nil
        }
        hasAskedForOwnType = hasAskedForOwnType == true || listed.type == C.self
        guard listed.type == C.self else { return nil }
        if let value = try? JSON.decode(Value.self, from: json, isWhole: true) { return value }
        do throws(JSONError) {
            let value = try JSON.decode(Value.self, from: json)
            ignoredField = (try? JSONCoder<Value>().unreadFields(in: json))?.first
            return value
        } catch {
            // There is no value if the receiver was erased, or failed in another way than by its own refusal.
            if !json.isEmpty, !json.elementsEqual("null".utf8) { note("\(error)") }
            return nil
        }
    }

    /// The message's command, if `decide` has missed a field of its result, or has asked only for the results of the
    /// receiver's other commands.
    ///
    /// Neither makes the follow-up wait, because a newer program may have removed the field or the call on purpose.
    package var missed: (command: String, field: String?)? {
        guard hasAskedForOwnType == false || ignoredField != nil, case .tell(let message) = order else { return nil }
        return (message.command, ignoredField)
    }

    /// Call it after the follow-up's `decide`, whose result must not count if this throws.
    /// - Throws: `.malformed` if `decide` has asked for a reply or refusal that its code cannot read.
    package func checkRead() throws(Failure) {
        guard let reason = problem else { return }
        problem = nil
        throw Failure(.malformed, reason)
    }
}
