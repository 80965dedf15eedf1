public import HoldfastClient
public import HoldfastEntities
internal import HoldfastProtocol

/// Tests atomic requests in memory, with an ``EntityTester`` for each id.
///
/// ```swift
/// let accounts = AtomicTester<BankAccount>()
/// try accounts["cash:@ann"].send(BankAccount.Deposit(cents: 500))
/// try accounts.atomically(
///     .send(BankAccount.Withdraw(cents: 200), to: "cash:@ann"), .send(BankAccount.Deposit(cents: 200), to: "savings:@ann"))
/// #expect(accounts["savings:@ann"].state.balance == 200)
/// ```
public final class AtomicTester<E: Entity> {
    /// By the bytes of their ids, as a cluster compares them.
    private var testers: [[UInt8]: EntityTester<E>] = [:]

    /// Entities without events.
    public init() {}

    /// The tester of one entity, whose decisions see this id.
    public subscript(id: String) -> EntityTester<E> {
        if let tester = testers[Array(id.utf8)] { return tester }
        let tester = EntityTester<E>()
        tester.context = Context(id: id)
        testers[Array(id.utf8)] = tester
        return tester
    }

    /// Applies all commands or none, and returns their replies.
    /// - Throws: `AtomicRefusal`; `Failure` for a request that a cluster would reject; ``EntityFlaw``.
    @discardableResult
    public func atomically<each Reply>(_ commands: repeat AtomicCommand<E, each Reply>) throws -> (repeat each Reply) {
        var addressed: [AddressedCommand<E>] = []
        repeat addressed.append((each commands).addressed)
        try checkAccepted(addressed)
        return (repeat try send(each commands))
    }

    /// The same for a list of commands that have the same type of reply.
    @discardableResult
    public func atomically<Reply>(_ commands: [AtomicCommand<E, Reply>]) throws -> [Reply] {
        try checkAccepted(commands.map(\.addressed))
        return try commands.map(send)
    }

    private func checkAccepted(_ commands: [AddressedCommand<E>]) throws {
        _ = try AtomicRequest(commands)
        for item in commands where item.revision != nil && item.revision != self[item.id].revision {
            throw Failure(.revisionMismatch, "“\(item.id)” is at revision \(self[item.id].revision); nothing happened")
        }
        for (index, item) in commands.enumerated() {
            guard let reason = refusal(of: item.command, by: self[item.id]) else { continue }
            throw AtomicRefusal(index: index, id: item.id, reason: reason)
        }
    }

    private func refusal(of command: some Command<E>, by tester: EntityTester<E>) -> (any Error)? {
        var context = tester.context
        context.revision = tester.revision
        do { _ = try command.decide(tester.state, in: context) } catch { return error }
        return nil
    }

    private func send<Reply>(_ command: AtomicCommand<E, Reply>) throws -> Reply {
        let reply: Any = try self[command.addressed.id].send(command.addressed.command)
        guard let typed = reply as? Reply else { throw EntityFlaw(.coding, "\(reply) is not a \(Reply.self)") }
        return typed
    }
}
