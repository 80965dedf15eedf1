import ArgumentParser
import Foundation
import Holdfast
import HoldfastCLI
import HoldfastProcesses

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "See money move between two nodes while one is killed, and an order expire while all are down.",
        discussion: """
            Starts three real nodes on free ports of 127.0.0.1, in a temporary directory. At the end, also if it is \
            interrupted, they are stopped and the directory is deleted.
            """)

    @OptionGroup var output: OutputOptions

    func run() async throws {
        let folder = try TemporaryFolder("holdfast-examples-demo")
        defer { folder.delete() }
        try await DemoNodes.run(in: folder.path) { try await play($0) }
    }

    /// Long enough to stop three nodes before the order expires.
    private static let timeToPay = Duration.seconds(5)

    /// Money reaches another node although the sender's is killed, and an order expires while all nodes are down.
    private func play(_ nodes: DemoNodes) async throws {
        let cluster = try await nodes.formCluster(of: 3)
        output.heading("Three nodes, each the leader of some accounts", isFirst: true)
        try await moveMoney(cluster, nodes)
        output.heading("The killed node is back")
        try await nodes.restart()
        try await nodes.waitUntilSettled(cluster)
        output.step("  every shard has three replicas again", StepReport(step: "settled"))
        try await letExpire(cluster, nodes)
        await cluster.close()
    }

    // MARK: Messages

    private func moveMoney(_ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let accounts = try await cluster.entities(BankAccount.self)
        let (sender, receiver, id) = try await twoOwners(cluster)
        _ = try await accounts["alice"].send(BankAccount.Deposit(cents: 500))
        for (name, owner) in [("alice", sender), (id, receiver)] {
            let cents = try await accounts[name].ask(BankAccount.Balance())
            output.step(
                "  \(name) has \(cents) cents, on node \(owner.node) (\(owner.shard))",
                StepReport(step: "balance", entity: name, cents: cents, node: owner.node))
        }

        output.heading("alice sends money, and her node is killed while it is on its way")
        for number in 1...5 {
            let left = try await accounts["alice"].send(BankAccount.Transfer(to: id, cents: 20)).reply
            // At once, while the message may not have been sent.
            let killed = number == 3 ? try await nodes.kill(sender.name) : nil
            output.step(
                "  [alice → \(id)] 20 cents; alice has \(left)",
                StepReport(step: "transfer", entity: "alice", to: id, cents: 20))
            if let killed {
                output.step(
                    "  node \(sender.node) is the leader of alice: kill -9 \(killed)",
                    StepReport(step: "killed", node: sender.node, process: killed))
            }
        }

        output.heading("Every cent has arrived, once")
        let alice = try await accounts["alice"].state(until: DemoNodes.timeLimit) { $0.inFlight == 0 }
        let other = try await accounts[id].state().state
        for (name, account) in [("alice", alice), (id, other)] {
            output.step(
                "  \(name): \(account.balance)", StepReport(step: "balance", entity: name, cents: account.balance))
        }
        guard alice.balance == 400, other.balance == 100 else {
            throw ChildError(
                "alice had 500 cents and sent 100 of them to \(id); now they have \(alice.balance) and \(other.balance)"
            )
        }
    }

    /// Alice's owner, and an account that another node owns.
    private func twoOwners(_ cluster: Cluster) async throws -> (sender: ShardOwner, receiver: ShardOwner, id: String) {
        let end = ContinuousClock.now + DemoNodes.timeLimit
        repeat {
            let sender = try await cluster.owner(of: "alice", BankAccount.self)
            for id in ["bob", "carol", "dave", "erin", "frank", "grace"] {
                let receiver = try await cluster.owner(of: id, BankAccount.self)
                if receiver.node != sender.node { return (sender, receiver, id) }
            }
            try await Task.sleep(for: .milliseconds(100))
        } while ContinuousClock.now < end
        throw ChildError("one node is the leader of all accounts, \(DemoNodes.timeLimit) after the others have joined")
    }

    // MARK: Timers

    private func letExpire(_ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let orders = try await cluster.entities(Order.self)
        output.heading("An order is placed, and every node is stopped before it expires")
        let items = [Order.Item(sku: "tea", quantity: 2, cents: 150)]
        let milliseconds = Int64(Self.timeToPay.components.seconds) * 1_000
        let total = try await orders["o-1"].send(Order.Place(items: items, expiresAfterMilliseconds: milliseconds))
            .reply
        let due = ContinuousClock.now + Self.timeToPay
        output.step(
            "  o-1: \(total) cents, to be paid within \(milliseconds) ms",
            StepReport(step: "placed", entity: "o-1", cents: total))
        await nodes.stop()
        guard ContinuousClock.now < due else {
            throw ChildError(
                "the nodes took longer than \(Self.timeToPay) to stop: this machine is too busy for the demo")
        }
        output.step("  all three nodes have stopped", StepReport(step: "stopped"))
        try await Task.sleep(until: due + .milliseconds(200))
        output.step("  its deadline has passed while no node was running", StepReport(step: "due"))
        try await nodes.restart()
        output.step("  all three nodes run again", StepReport(step: "restarted"))

        output.heading("It has expired, once")
        _ = try await orders["o-1"].state(until: DemoNodes.timeLimit) { $0.status != .placed }
        // Waits until a duplicate would have arrived.
        try await nodes.waitUntilSettled(cluster)
        let revision = try await orders["o-1"].state().revision
        var happened: [String] = []
        for try await change in orders.changes() {
            happened.append(change.event.name)
            output.step(
                "  revision \(change.revision): \(change.event.name)",
                StepReport(step: "event", entity: "o-1", event: change.event.name))
            if change.revision >= revision { break }
        }
        guard happened == ["placed", "expired"] else {
            throw ChildError("the order should have been placed and have expired, but was \(happened)")
        }
    }

    private struct StepReport: Encodable {
        var step: String
        var entity: String?
        var to: String?
        var cents: Int64?
        var node: UInt32?
        var process: Int32?
        var event: String?
    }
}

extension EntityReference {
    /// The state, once it satisfies the condition.
    fileprivate func state(until limit: Duration, _ isWanted: (E) -> Bool) async throws -> E {
        let end = ContinuousClock.now + limit
        while true {
            let state = try await state().state
            if isWanted(state) { return state }
            guard ContinuousClock.now < end else { throw ChildError("after \(limit) it is still \(state)") }
            try await Task.sleep(for: .milliseconds(20))
        }
    }
}

extension Order.Event {
    fileprivate var name: String {
        switch self {
        case .placed: "placed"
        case .paid: "paid"
        case .expired: "expired"
        }
    }
}
