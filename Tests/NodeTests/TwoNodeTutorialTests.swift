import Foundation
import Holdfast
import TestSupport
import Testing

private struct Account: Entity {
    static let kind = "account"
    static let commands: Commands<Self> = ["increment": Increment.self]
    static let queries: Queries<Self> = ["balance": GetBalance.self]
    var balance = 0

    enum Event: Codable { case incremented(amount: Int) }
    struct Overflow: Error, Codable {}

    mutating func apply(_ event: Event) {
        if case .incremented(let amount) = event { balance += amount }
    }

    struct Increment: Command {
        var amount: Int

        func decide(_ account: Account) throws(Overflow) -> Decision<Event, Int> {
            let (sum, overflows) = account.balance.addingReportingOverflow(amount)
            guard !overflows else { throw Overflow() }
            return Decision(.incremented(amount: amount), reply: sum)
        }
    }

    struct GetBalance: Query {
        func answer(_ account: Account) -> Int { account.balance }
    }
}

/// Runs the code of docs/start/two-node-cluster.md, and compares its output with the page.
@Suite(.queued, .endsIfHung) struct TwoNodeTutorialTests {
    private func run(in directory: String, print: (String) -> Void) async throws {
        var first = NodeConfiguration(dataDirectory: "\(directory)/node1")
        first.listenAddress = "127.0.0.1:0"
        let node1 = try await Node.start(first, kinds: [Account.self])

        var second = NodeConfiguration(dataDirectory: "\(directory)/node2")
        second.listenAddress = "127.0.0.1:0"
        second.seeds = [node1.address]
        let node2 = try await Node.start(second, kinds: [Account.self])

        let members = try await node1.waitFor(members: 2)
        print("── Cluster formed (\(members) nodes) ──")

        let accounts = try await node1.entities(Account.self, shards: 10)
        try await node1.waitUntilSettled(members: 2)

        print("\n── Sending increments ──")
        for (id, amount) in [("alice", 10), ("alice", 5), ("bob", 100), ("carol", 42)] {
            let receipt = try await accounts.send(ShardEnvelope(id, Account.Increment(amount: amount)))
            print("  [\(id)] \(receipt.reply - amount) + \(amount) = \(receipt.reply)")
        }

        print("\n── Querying balances ──")
        let accountsOnNode2 = try await node2.entities(Account.self)
        for id in ["alice", "bob", "carol"] {
            let balance = try await accountsOnNode2.ask(ShardEnvelope(id, Account.GetBalance()))
            print("  \(id): \(balance)")
        }

        await node2.stop()
        await node1.stop()
    }

    @Test(.needs("sqlite3", "bash")) func `both runs and the SQL query print what the page shows`() async throws {
        let directory = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let file = URL(fileURLWithPath: #filePath).appending(components: "..", "..", "..").appending(
            path: "docs/start/two-node-cluster.md")
        let page = try String(contentsOf: file.standardizedFileURL, encoding: .utf8)
        func blocks(_ language: String) -> [String] {
            page.components(separatedBy: "```\(language)\n").dropFirst().map { $0.components(separatedBy: "```")[0] }
        }

        var outputs = ["", ""]
        for number in outputs.indices { try await run(in: directory + "/data") { outputs[number] += $0 + "\n" } }
        let query = try #require(blocks("sh").first { $0.hasPrefix("sqlite3") })
        outputs.append(try runTool("bash", [], on: "cd '\(directory)'\n\(query)").output)
        #expect(outputs == blocks("text"))
    }
}
