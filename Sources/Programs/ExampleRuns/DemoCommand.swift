import ArgumentParser
import Foundation
import Holdfast
import HoldfastCLI
import HoldfastProcesses
import Logging

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "See money move between two nodes while one is killed, and an order expire while all are down.",
        discussion: """
            Starts three real nodes on free ports of 127.0.0.1, in a temporary folder. At the end, also if it is interrupted, they are stopped \
            and the folder is deleted.
            """)

    @Flag(help: "Print JSON: one object a line. Errors too, on standard error.")
    var json = false

    func run() async throws {
        let folder = try TemporaryFolder("holdfast-examples-demo")
        defer { folder.delete() }
        try await Demo(stage: DemoStage(isJSON: json)).run(in: folder.path)
    }
}

/// Messages and timers on three real processes: money reaches another node although the sender's is killed, and an
/// order expires although all nodes were down at that time.
struct Demo: Sendable {
    let stage: DemoStage

    /// Every wait ends with a message about what was missing.
    private static let patience = Duration.seconds(30)
    /// Long enough to stop three nodes before the order expires.
    private static let timeToPay = Duration.seconds(5)

    func run(in folder: String) async throws { try await DemoNodes.run(in: folder, play) }

    private func play(_ nodes: DemoNodes) async throws {
        let first = try await nodes.start()
        try await nodes.start(seed: first.address)
        let third = try await nodes.start(seed: first.address)
        let silent = Logger(label: "holdfast.demo", factory: { _ in SwiftLogNoOpLogHandler() })
        let cluster = try await Cluster.connect(
            to: [first.address, third.address], timeout: Self.patience, logger: silent)
        try await cluster.waitFor(members: 3, timeout: Self.patience)
        try await cluster.waitUntilSettled(timeout: Self.patience)
        stage.heading("Three nodes, each the owner of some accounts", isFirst: true)
        try await moveMoney(cluster, nodes)
        stage.heading("The killed node is back")
        try await nodes.restart()
        try await cluster.waitUntilSettled(timeout: Self.patience)
        stage.show("  every shard has three replicas again", Happening(step: "settled"))
        try await letExpire(cluster, nodes)
        await cluster.close()
    }

    // MARK: Messages

    private func moveMoney(_ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let accounts = try await cluster.entities(BankAccount.self)
        let (sender, receiver, id) = try await apart(cluster)
        _ = try await accounts["alice"].send(BankAccount.Deposit(cents: 500))
        for (name, owner) in [("alice", sender), (id, receiver)] {
            let cents = try await accounts[name].ask(BankAccount.Balance())
            stage.show(
                "  \(name) has \(cents) cents, on node \(owner.node) (\(owner.shard))",
                Happening(step: "balance", entity: name, cents: cents, node: owner.node))
        }

        stage.heading("alice sends money, and her node is killed while it is on its way")
        for number in 1...5 {
            let left = try await accounts["alice"].send(BankAccount.Transfer(to: id, cents: 20)).reply
            // At once, while the message may not have been sent.
            let killed = number == 3 ? try await nodes.kill(sender.name) : nil
            stage.show(
                "  [alice → \(id)] 20 cents; alice has \(left)",
                Happening(step: "transfer", entity: "alice", to: id, cents: 20))
            if let killed {
                stage.show(
                    "  node \(sender.node) owns alice: kill -9 \(killed)",
                    Happening(step: "killed", node: sender.node, process: killed))
            }
        }

        stage.heading("Every cent has arrived, once")
        let alice = try await accounts["alice"].state(until: Self.patience) { $0.inFlight == 0 }
        let other = try await accounts[id].state().state
        for (name, account) in [("alice", alice), (id, other)] {
            stage.show(
                "  \(name): \(account.balance)", Happening(step: "balance", entity: name, cents: account.balance))
        }
        guard alice.balance == 400, other.balance == 100 else {
            throw ChildError(
                "alice had 500 cents and sent 100 of them to \(id); now they have \(alice.balance) and \(other.balance)"
            )
        }
    }

    /// Alice's owner, and an account that another node owns.
    private func apart(_ cluster: Cluster) async throws -> (sender: ShardOwner, receiver: ShardOwner, id: String) {
        let end = ContinuousClock.now + Self.patience
        repeat {
            let sender = try await cluster.owner(of: "alice", BankAccount.self, timeout: Self.patience)
            for id in ["bob", "carol", "dave", "erin", "frank", "grace"] {
                let receiver = try await cluster.owner(of: id, BankAccount.self, timeout: Self.patience)
                if receiver.node != sender.node { return (sender, receiver, id) }
            }
            try await Task.sleep(for: .milliseconds(100))
        } while ContinuousClock.now < end
        throw ChildError("one node owns all accounts, \(Self.patience) after the others have joined")
    }

    // MARK: Timers

    private func letExpire(_ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let orders = try await cluster.entities(Order.self)
        stage.heading("An order is placed, and every node is stopped before it expires")
        let items = [Order.Item(sku: "tea", quantity: 2, cents: 150)]
        let milliseconds = Int64(Self.timeToPay.components.seconds) * 1_000
        let total = try await orders["o-1"].send(Order.Place(items: items, expiresAfterMilliseconds: milliseconds))
            .reply
        let due = ContinuousClock.now + Self.timeToPay
        stage.show(
            "  o-1: \(total) cents, to be paid within \(milliseconds) ms",
            Happening(step: "placed", entity: "o-1", cents: total))
        await nodes.stop()
        guard ContinuousClock.now < due else {
            throw ChildError(
                "the nodes took longer than \(Self.timeToPay) to stop: this machine is too busy for the demo")
        }
        stage.show("  all three nodes have stopped", Happening(step: "stopped"))
        try await Task.sleep(until: due + .milliseconds(200))
        stage.show("  its time is over, and nobody was there", Happening(step: "due"))
        try await nodes.restart()
        stage.show("  all three nodes run again", Happening(step: "restarted"))

        stage.heading("It has expired, once")
        _ = try await orders["o-1"].state(until: Self.patience) { $0.status != .placed }
        // Waits until a duplicate would have arrived.
        try await cluster.waitUntilSettled(timeout: Self.patience)
        let revision = try await orders["o-1"].state().revision
        var happened: [String] = []
        for try await change in orders.changes() {
            happened.append(change.event.name)
            stage.show(
                "  revision \(change.revision): \(change.event.name)",
                Happening(step: "event", entity: "o-1", event: change.event.name))
            if change.revision >= revision { break }
        }
        guard happened == ["placed", "expired"] else {
            throw ChildError("the order should have been placed and have expired, but was \(happened)")
        }
    }

    private struct Happening: Encodable {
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
