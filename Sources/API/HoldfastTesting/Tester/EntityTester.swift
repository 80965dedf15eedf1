public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import Synchronization

/// Tests an entity in memory, and checks with every command what production relies on.
///
/// ```swift
/// let account = EntityTester<BankAccount>()
/// #expect(try account.send(BankAccount.Deposit(cents: 500)) == 500)
/// #expect(throws: BankAccount.Denial.overdrawn(balance: 500)) { try account.send(BankAccount.Withdraw(cents: 501)) }
/// #expect(account.events == [.deposited(cents: 500)])
/// ```
///
/// Each `send` and `ask` throws an ``EntityFlaw`` if the message is not listed, if a value changes by encoding and
/// decoding, if a second decision or answer differs, also on the decoded state, if the entity is changed, or if the
/// events do not lead to equal states. A `Set` or `Dictionary` in the state or an event is tried with several orders of
/// its elements, as the order differs between nodes. Two initial states must be equal too, which a default such as
/// `UUID()` or `Date()` prevents.
///
/// The tester collects the messages, timers and effects of decisions. Tests deliver, fire or conclude them by hand.
///
/// ```swift
/// let (alice, bob) = (EntityTester<BankAccount>(), EntityTester<BankAccount>())
/// try alice.send(BankAccount.Deposit(cents: 500))
/// try alice.send(BankAccount.Transfer(to: "bob", cents: 20))
/// try alice.deliver(alice.messages[0], to: bob)
/// #expect(alice.state.inFlight == 0 && bob.state.balance == 20)
/// ```
public final class EntityTester<E: Entity> {
    /// The entity's current state.
    public private(set) var state = E()
    /// All of its events, oldest first.
    public private(set) var events: [E.Event] = []
    /// The events of the newest command; empty after a refusal.
    public private(set) var newestEvents: [E.Event] = []
    /// The context of decisions, with the id `tester`. Set `now` to advance the time, and `caller` to send as a token,
    /// or as another kind: `order/`. Its `random` differs for each command, and is the same in every run of the test.
    public var context = Context(id: "tester")
    /// Unanswered commands to other entities, oldest first; see ``answer(_:isTaken:after:)``.
    public private(set) var messages: [SentMessage] = []
    /// Effects to be performed, oldest first; see ``conclude(_:isDone:after:)``.
    public private(set) var effects: [RequestedEffect] = []
    private var armed: [String: ArmedTimer] = [:]
    /// How many messages, timers and effects there have been.
    private var asked = 0
    private var salts = RandomGenerator(seed: 0)
    private let coding = EntityCoding<E>()
    /// Thrown at the first use, because `init()` cannot throw.
    private let initialFlaw = E.flawOfInitialState.map { EntityFlaw(.replay, $0) }

    /// An entity without events.
    public init() {}

    /// An entity with these events.
    /// - Throws: ``EntityFlaw``
    public init(after events: [E.Event]) throws {
        let coder = JSONCoder<E.Event>()
        for event in events { try apply([try coder.encode(event)]) }
    }

    /// An entity with events that an earlier version of its code stored, to test `upcasts`.
    ///
    /// ```swift
    /// let basket = try EntityTester<Basket>(stored: [#"{"added":{"sku":"apple"}}"#], by: 1)
    /// ```
    /// - Throws: ``EntityFlaw`` for an event that cannot be read.
    public convenience init(stored events: [String], by version: UInt32) throws {
        self.init()
        let coder = JSONCoder<E.Event>()
        for text in events {
            var current: [[UInt8]] = []
            do throws(JSONError) {
                for event in try E.read(Array(text.utf8), of: version, by: coder) {
                    current.append(try coder.encode(event))
                }
            } catch {
                throw EntityFlaw(.coding, "the stored event \(text) cannot be read: \(error)")
            }
            try apply(current)
        }
    }

    /// An entity with a state that an earlier version of its code stored, to test `upgrade`.
    ///
    /// ```swift
    /// let basket = try EntityTester<Basket>(storedState: #"{"items":{"apple":1}}"#, by: 1)
    /// ```
    /// Its revision begins at 0.
    /// - Throws: ``EntityFlaw`` for a state that cannot be read, or that `upgrade` leaves to the events.
    public convenience init(storedState: String, by version: UInt32) throws {
        self.init()
        var bytes = Array(storedState.utf8)
        if version != E.versionNumber {
            let upgraded: JSONObject?
            do { upgraded = try JSONValue.parse(bytes).object.flatMap { try E.upgrade($0, from: version) } } catch {
                throw EntityFlaw(.coding, "the state \(storedState) of version \(version) cannot be taken on: \(error)")
            }
            guard let upgraded else {
                throw EntityFlaw(
                    .coding,
                    "`upgrade` gives nothing for a state of version \(version): such states are rebuilt from their events"
                )
            }
            bytes = JSONValue.object(upgraded).serialized()
        }
        state = try coding.restored(try coding.state(bytes))
    }

    /// The number of events.
    public var revision: UInt64 { UInt64(events.count) }

    /// Lets the entity decide a command, and applies the events.
    /// - Throws: the entity's refusal, or ``EntityFlaw``.
    @discardableResult
    public func send<C: Command<E>>(_ command: C) throws -> C.Reply {
        newestEvents = []
        let arrived = try coding.transported(command)
        let name = E.commands.name(of: C.self) ?? ""
        let isMessage = context.caller?.last == "/"
        if let denial = C.denial(named: name, isOwn: context.isOwn, isMessage: isMessage) {
            throw EntityFlaw(.sender, denial.message + ". Use `fire` or `deliver`, or set `context.isOwn`")
        }
        context.revision = revision
        context.salt = UniqueID(using: &salts)
        let context = context
        let decided = try checkDeterministic("deciding \(command)") { (state: E) throws(EntityFlaw) in
            try coding.decide(arrived, on: state, in: context)
        }
        let direct = try coding.decide(command, on: state, in: context)
        guard direct == decided else {
            throw EntityFlaw(.coding, "\(command) gives \(direct), and as it comes back from its JSON \(decided)")
        }
        let decision = try arrived.decide(state, in: context)
        if let problem = decision.problem {
            throw EntityFlaw(.coding, "\(command) is invalid, because \(problem.message)")
        }
        try apply(decided.events)
        record(decision.actions)
        return decision.reply
    }

    /// Asks the entity a query.
    /// - Throws: ``EntityFlaw``
    public func ask<Q: Query<E>>(_ query: Q) throws -> Q.Reply {
        let arrived = try coding.transported(query)
        let answer = try checkDeterministic("responding to \(query)") { (state: E) throws(EntityFlaw) in
            try coding.answer(arrived, by: state)
        }
        return try coding.read(answer, JSONCoder<Q.Reply>(), "the reply")
    }

    /// Runs `body` three times, twice on the state and once on its decoded checkpoint, and returns the result if it is
    /// always the same.
    private func checkDeterministic<Result: Hashable>(_ what: String, _ body: (E) throws(EntityFlaw) -> Result)
        throws(EntityFlaw) -> Result
    {
        if let initialFlaw { throw initialFlaw }
        let before = try coding.encode(state)
        let parts = UnorderedParts(in: [state])
        let copies = try copies(of: state, parts)
        let first = try body(state)
        guard try body(state) == first else {
            throw EntityFlaw(.determinism, "\(what) on \(text(before)) twice gives different results")
        }
        for copy in copies where try body(copy) != first {
            throw EntityFlaw(
                .determinism,
                "\(what) on \(text(before)) and on the same from a checkpoint gives different results\(parts.hint)")
        }
        let after = try coding.encode(state)
        guard after == before else { throw EntityFlaw(.purity, "\(what) changed \(text(before)) to \(text(after))") }
        return first
    }

    /// Decoded copies of the state. While all of them exist, each `Set` among them has another order.
    private func copies(of state: E, _ parts: UnorderedParts) throws(EntityFlaw) -> [E] {
        var copies: [E] = []
        for _ in 0..<(parts.found.isEmpty ? 1 : 8) { copies.append(try coding.restored(state)) }
        return copies
    }

    /// Applies stored events to the state, and to its decoded copy.
    private func apply(_ stored: [[UInt8]]) throws(EntityFlaw) {
        if let initialFlaw { throw initialFlaw }
        guard !stored.isEmpty else { return }
        let before = try coding.encode(state)
        let events = try coding.events(stored)
        let parts = UnorderedParts(in: [state] + events)
        let copies = try copies(of: state, parts)
        let readings = try copies.map { _ throws(EntityFlaw) in try coding.events(stored) }
        var next = state
        for event in events { next.apply(event) }
        let list = stored.map(text).joined(separator: ", ")
        let after = try coding.encode(state)
        guard after == before else {
            throw EntityFlaw(.purity, "applying \(list) to a copy changed \(text(before)) to \(text(after))")
        }
        let one = try coding.encode(next)
        for (copy, events) in zip(copies, readings) {
            var copy = copy
            for event in events { copy.apply(event) }
            let other = try coding.encode(copy)
            guard one == other else {
                throw EntityFlaw(
                    .replay,
                    "\(list) on \(text(before)) gives \(text(one)), and on the same from a checkpoint \(text(other))\(parts.hint)"
                )
            }
        }
        _ = try coding.restored(next)
        newestEvents = events
        self.events += events
        state = next
    }

    // MARK: Messages, timers and effects

    /// When each of the entity's timers is due, by name.
    public var timers: [String: Moment] { armed.mapValues(\.due) }

    /// Advances the time until a timer is due, and fires it.
    /// - Returns: false if the entity refused the timer's command.
    /// - Throws: ``NothingPending`` if it has no timer of that name; ``EntityFlaw``.
    @discardableResult
    public func fire(_ name: String) throws -> Bool {
        guard let timer = armed[name] else {
            throw NothingPending(description: "there is no timer “\(name)”; there are \(armed.keys.sorted())")
        }
        context.now = max(context.now, timer.due)
        // The command may set a new timer of that name.
        armed[name] = nil
        if timer.order.schedule != nil { record([.timer(timer.order)]) }
        if let every = timer.order.every {
            armed[name] = ArmedTimer(order: timer.order, due: context.now + .milliseconds(every))
        }
        return try decide(timer.order.command, timer.order.payload.bytes, from: nil).refusal == nil
    }

    /// Lets the receiver decide a message of this entity, and this entity decide the follow-up, which sees the reply or
    /// refusal. To do something in between, call ``receive(_:)`` and ``answer(_:isTaken:after:)``.
    /// - Returns: false if the receiver refused it.
    /// - Throws: ``NothingPending``; ``EntityFlaw``; ``RefusedFollowUp``.
    @discardableResult
    public func deliver(_ message: SentMessage, to receiver: EntityTester<some Entity>) throws -> Bool {
        _ = try index(of: message)
        let isTaken = try receiver.receive(message)
        try answer(message, isTaken: isTaken)
        return isTaken
    }

    /// Lets the entity decide a message that another one sent. As in a cluster, the decision's `context.caller` is the
    /// sender's kind and a slash.
    /// - Returns: false if the entity refused it. Pass the result to the sender's ``answer(_:isTaken:after:)``.
    /// - Throws: ``NothingPending`` for a message to another kind; ``EntityFlaw``.
    @discardableResult
    public func receive(_ message: SentMessage) throws -> Bool {
        guard message.kind == E.kind else {
            throw NothingPending(
                description: "the message is for \(message.kind)/\(message.id), and this is a \(E.kind)")
        }
        let answer = try decide(message.command, Array(message.payload.utf8), from: message.senderKind)
        message.received.value.withLock { $0 = answer }
        return answer.refusal == nil
    }

    /// Gives the sender the answer to a message, and lets it decide the follow-up. That sees the reply or refusal if a
    /// tester has received the message with the same result.
    /// - Parameter delay: how long the answer takes; the time advances by it.
    /// - Throws: ``NothingPending`` for a message that was answered already; ``EntityFlaw``; ``RefusedFollowUp``.
    public func answer(_ message: SentMessage, isTaken: Bool, after delay: Duration = .milliseconds(1)) throws {
        messages.remove(at: try index(of: message))
        var answer: ReceivedAnswer.Value = ([], isTaken ? nil : "the receiver refused")
        if let received = message.received.value.withLock({ $0 }), isTaken == (received.refusal == nil) {
            answer = received
        }
        try follow(WorkAnswer(to: message.order, json: answer.json, refusalMessage: answer.refusal), after: delay)
    }

    private func index(of message: SentMessage) throws -> Int {
        guard let index = messages.firstIndex(of: message) else {
            throw NothingPending(description: "the message \(message.command) to \(message.id) is not on its way")
        }
        return index
    }

    /// Reports that a handler has performed an effect or given up, and lets the entity decide the follow-up.
    /// - Parameter delay: how long the effect takes; the time advances by it.
    /// - Throws: ``NothingPending`` for an effect that is over already; ``EntityFlaw``; ``RefusedFollowUp``.
    public func conclude(_ effect: RequestedEffect, isDone: Bool, after delay: Duration = .milliseconds(1)) throws {
        guard let index = effects.firstIndex(of: effect) else {
            throw NothingPending(description: "the effect \(effect.name) is not to be done")
        }
        effects.remove(at: index)
        try follow(WorkAnswer(to: effect.order, refusalMessage: isDone ? nil : "the handler gave up"), after: delay)
    }

    private func follow(_ answer: WorkAnswer, after delay: Duration) throws {
        context.now += delay
        context.answer = answer
        defer { context.answer = nil }
        guard let followUp = answer.followUp,
            try decide(followUp.command, followUp.payload.bytes, from: nil).refusal != nil
        else { return }
        throw RefusedFollowUp(command: followUp.command)
    }

    /// - Parameter kind: of the entity that sent the command; nil for this entity's own, which has no caller.
    private func decide(_ name: String, _ payload: [UInt8], from kind: String?) throws -> ReceivedAnswer.Value {
        let command = try coding.command(name, payload)
        let before = (context.caller, context.isOwn)
        context.caller = kind.map { $0 + "/" }
        context.isOwn = kind == nil
        defer { (context.caller, context.isOwn) = before }
        return try outcome(of: command)
    }

    private func outcome<C: Command<E>>(of command: C) throws -> ReceivedAnswer.Value {
        do { return (try JSONCoder().encode(send(command)), nil) } catch let refusal as C.Refusal {
            return (try JSONCoder().encode(refusal), "\(refusal)")
        }
    }

    /// Stores a decision's messages, timers and effects.
    private func record(_ actions: [Action]) {
        for action in actions {
            asked += 1
            switch action {
            case .tell(let message): messages.append(SentMessage(message, from: E.kind, number: asked))
            case .perform(let order): effects.append(RequestedEffect(order, number: asked))
            case .timer(let order):
                if order.unlessPending, armed[order.name] != nil { continue }
                // Schedules that are never due have been refused before.
                let scheduled = try? order.schedule?.next(after: context.now)
                // As in a cluster, a timer that is set again with the same schedule keeps its time.
                let kept = armed[order.name].flatMap {
                    order.schedule != nil && $0.order.schedule == order.schedule ? $0.due : nil
                }
                armed[order.name] = ArmedTimer(
                    order: order, due: kept ?? scheduled ?? context.now + .milliseconds(order.after))
            case .cancel(let name): armed[name] = nil
            // Only shards create the other actions.
            case .done, .park, .retry, .drop, .restored, .erase, .erasedKeys, .compareBytes, .rememberKeys,
                .separateKeys, .quarantine,
                .release:
                break
            }
        }
    }
}

private struct ArmedTimer: Sendable {
    var order: TimerOrder
    var due: Moment
}

/// The `Set`s and `Dictionary`s within a value. Their order differs between nodes and processes, so stored data must
/// not depend on it.
private struct UnorderedParts {
    /// Each as `“tags”, a Set`.
    private(set) var found: [String] = []
    private var visited = 0

    /// Limits on the values to look at; more elements of an array reveal nothing new.
    private static let (visitedMax, childrenMax, depthMax) = (500, 16, 12)

    init(in values: [Any]) {
        for value in values { look(at: value, named: "", depth: 0) }
    }

    /// A hint for a flaw's message; empty if there are none.
    var hint: String {
        guard !found.isEmpty else { return "" }
        return
            ". The order of \(found.joined(separator: " and ")) differs from node to node: sort what is taken from it, or keep an array"
    }

    private mutating func look(at value: Any, named name: String, depth: Int) {
        guard visited < Self.visitedMax, depth < Self.depthMax else { return }
        visited += 1
        let mirror = Mirror(reflecting: value)
        let kind: String? =
            switch mirror.displayStyle {
            case .set: "a Set"
            case .dictionary: "a Dictionary"
            default: nil
            }
        if let kind {
            let description = name.isEmpty ? kind : "“\(name)”, \(kind),"
            if !found.contains(description) { found.append(description) }
        }
        for child in mirror.children.prefix(Self.childrenMax) {
            // Tuples and elements have numeric labels or none.
            let label = child.label.flatMap { $0.first?.isLetter ?? false ? $0 : nil }
            look(at: child.value, named: label ?? name, depth: depth + 1)
        }
    }
}
