internal import HoldfastClient
public import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastSimulator

/// A test load for entities of one kind, with an invariant for every state.
///
/// ```swift
/// let workload = Workload<BankAccount> { random in
///     let cents = Int64.random(in: 1...100, using: &random)
///     if Bool.random(using: &random) { return BankAccount.Deposit(cents: cents) }
///     return BankAccount.Withdraw(cents: cents)
/// } invariant: { account in
///     account.balance >= 0
/// }
///
/// try await workload.simulate(seeds: 1...100)
/// try await workload.crashTest(program: builtProgram("bank"), for: .seconds(10))
/// ```
///
/// Both runs also check that every answered command took effect exactly once and is in the journals, that every reply
/// and refusal is what the entity decides on its state, that queries see everything that was answered before them, and
/// that replicas are equal.
public struct Workload<E: Entity>: Sendable {
    /// Returns a random command. Use only the given generator, so that a seed can be replayed.
    public var command: @Sendable (inout RandomGenerator) -> any Command<E>
    /// Returns a random query; nil asks for the whole state.
    public var query: (@Sendable (inout RandomGenerator) -> any Query<E>)?
    /// Returns the commands of a random atomic request, for different ids with the same tag. If it is set, the kinds have
    /// tags, and about half of the requests are atomic.
    public var atomicCommands: (@Sendable (inout RandomGenerator) -> [(id: String, command: any Command<E>)])?
    /// Must be true for every state of an entity, including the first one.
    public var invariant: @Sendable (E) -> Bool
    /// The entities that callers use. Set them if commands name other entities, as a transfer does.
    ///
    /// If it is empty, a simulation uses the first one to four of `c0` to `c3`, and a crash test `e0`, `e1` and so on,
    /// by ``entities`` and ``commandsPerEntity``.
    public var ids: [String] = []
    /// The percentage of queries in a crash test.
    public var readPercent = 20
    /// How many entities the callers of a crash test use at a time.
    public var entities = 20
    /// For entities with a short life, such as orders: replaces the oldest entity by a new one after so many commands
    /// of a crash test. Nil keeps all.
    public var commandsPerEntity: Int?

    /// - Parameters:
    ///   - command: returns a random command.
    ///   - query: returns a random query; by default callers ask for the whole state.
    ///   - invariant: must be true for every state.
    public init(
        command: @escaping @Sendable (inout RandomGenerator) -> any Command<E>,
        query: (@Sendable (inout RandomGenerator) -> any Query<E>)? = nil, invariant: @escaping @Sendable (E) -> Bool
    ) {
        self.command = command
        self.query = query
        self.invariant = invariant
    }

    func drawCommand(_ random: inout RandomGenerator) -> EncodedMessage {
        let command = command(&random)
        do throws(Failure) { return try command.encodedMessage() } catch {
            preconditionFailure("the workload draws \(command), which cannot be sent: \(error.message)")
        }
    }

    func drawAtomicCommands(_ random: inout RandomGenerator) -> [AtomicRequest.Part] {
        let commands = (atomicCommands?(&random) ?? []).map { AddressedCommand<E>($0.command, to: $0.id) }
        do throws(Failure) { return try AtomicRequest(commands).parts } catch {
            preconditionFailure("the workload draws an atomic request that cannot be sent: \(error.message)")
        }
    }

    func drawQuery(_ random: inout RandomGenerator) -> EncodedMessage {
        guard let query = query?(&random) else { return .wholeState }
        do throws(Failure) { return try query.encodedMessage() } catch {
            preconditionFailure("the workload draws \(query), which cannot be sent: \(error.message)")
        }
    }
}

/// A test load for entities of several kinds, with an invariant over all of them.
///
/// ```swift
/// let bank = MixedWorkload(accounts, orders) { history in
///     let accounts = try history.states(of: BankAccount.self).values
///     let paidIn = try history.events(of: BankAccount.self).reduce(0) { $0 + ($1.event.isDeposit && !$1.isOwn ? $1.event.cents : 0) }
///     return accounts.reduce(0) { $0 + $1.balance } == paidIn ? [] : ["money was lost or made"]
/// }
/// try await bank.simulate(seeds: 1...100)
/// try await bank.crashTest(program: builtProgram("bank"), for: .seconds(10))
/// ```
///
/// Each kind's ``Workload`` is checked like a single one. The common invariant is checked at the end, once every
/// message has been delivered, every effect has been performed, and every short timer that does not repeat has fired:
/// up to 20 seconds in a simulation, and less than a minute in a crash test.
public struct MixedWorkload: Sendable {
    private(set) var loads: [KindLoad]
    let problems: @Sendable (CommittedHistory) throws -> [String]

    /// - Parameters:
    ///   - workloads: one for each kind; callers choose among them at random.
    ///   - problems: returns what is wrong with what was committed; empty if nothing is. If it throws, that is a
    ///     problem, too.
    public init<each E: Entity>(
        _ workloads: repeat Workload<each E>,
        problems: @escaping @Sendable (_ history: CommittedHistory) throws -> [String] = { _ in [] }
    ) {
        var loads: [KindLoad] = []
        repeat loads.append(KindLoad(each workloads))
        precondition(
            !loads.isEmpty && Set(loads.map(\.kind)).count == loads.count,
            "a mixed workload has one workload for each of its kinds")
        self.loads = loads
        self.problems = problems
    }

    /// Adds a kind that gets messages from other entities, but no commands from callers.
    /// - Parameters:
    ///   - kind: one that has no workload here.
    ///   - invariant: must be true for every state.
    public func including<E: Entity>(_ kind: E.Type, invariant: @escaping @Sendable (E) -> Bool = { _ in true })
        -> MixedWorkload
    {
        precondition(!loads.contains { $0.kind == E.kind }, "the mixed workload has “\(E.kind)” already")
        var workload = self
        workload.loads.append(KindLoad(invariant: invariant))
        return workload
    }
}

/// Everything that a run committed, from the journals: for invariants over several kinds.
public struct CommittedHistory: Sendable {
    /// By kind; the records of each shard in the order of its log.
    let records: [String: [EntryRecord]]

    /// The events of a kind: in order for each entity, but not between entities.
    /// - Throws: for an event that cannot be read.
    public func events<E: Entity>(of kind: E.Type) throws -> [CommittedEvent<E>] {
        let coder = JSONCoder<E.Event>()
        var events: [CommittedEvent<E>] = []
        for record in records[E.kind] ?? [] {
            for (offset, stored) in try JSONList.elements(record.events).enumerated() {
                for event in try E.read(stored, of: record.version, by: coder) {
                    events.append(
                        CommittedEvent(
                            id: text(record.entity), revision: record.firstRevision + UInt64(offset), event: event,
                            recordedAt: Moment(record.recordedAt), isOwn: record.isOfShard))
                }
            }
        }
        return events
    }

    /// The final states of a kind's entities, by id; without entities that have no events.
    /// - Throws: for an event that cannot be read.
    public func states<E: Entity>(of kind: E.Type) throws -> [String: E] {
        var states: [String: E] = [:]
        for event in try events(of: kind) { states[event.id, default: E()].apply(event.event) }
        return states
    }
}

/// An event of a ``CommittedHistory``.
public struct CommittedEvent<E: Entity>: Sendable {
    /// The entity's id.
    public var id: String
    /// The entity's revision after the event.
    public var revision: UInt64
    /// What happened.
    public var event: E.Event
    /// The shard's time.
    public var recordedAt: Moment
    /// Whether no caller sent the command: it was another entity's message, a timer, or the answer to a message or
    /// effect.
    public var isOwn: Bool
}
