import Foundation
import Holdfast
import HoldfastJSON
import HoldfastProcesses
import HoldfastReadModels
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

extension EndToEnd {
    /// `revenue.db` and `balances.db` of the examples, with real nodes that are killed.
    @Suite struct ReadModelFaults {
        /// Reads a file while the node writes to it.
        private func rows<Key: DatabaseValueConvertible & Hashable>(_ path: String, _ sql: String) throws -> [Key:
            Int64]
        {
            guard FileManager.default.fileExists(atPath: path) else { return [:] }
            var configuration = Configuration()
            configuration.readonly = true
            configuration.busyMode = .timeout(5)
            return try DatabaseQueue(path: path, configuration: configuration).read { database in
                try Dictionary(uniqueKeysWithValues: Row.fetchAll(database, sql: sql).map { ($0[0], $0[1]) })
            }
        }

        /// The correct contents of the files, computed from the nodes' journals.
        private struct Truth: Equatable {
            var balances: [String: Int64] = [:]
            var orders: [String: Int64] = [:]
            var cents: [String: Int64] = [:]

            init() {}

            init(journals: [String]) throws {
                var seen: Set<[String]> = []
                for path in journals {
                    var configuration = Configuration()
                    configuration.readonly = true
                    try DatabaseQueue(path: path, configuration: configuration).read { database in
                        let sql =
                            "SELECT kind, entity, revision, type, data->>'cents' AS cents, recorded_at FROM events WHERE kind IN ('account', 'order')"
                        for row in try Row.fetchAll(database, sql: sql) {
                            let (kind, entity, cents): (String, String, Int64) = (
                                row["kind"], row["entity"], row["cents"] ?? 0
                            )
                            guard seen.insert([kind, entity, "\(row["revision"] as Int64)"]).inserted else { continue }
                            switch row["type"] as String {
                            case "deposited", "returned": balances[entity, default: 0] += cents
                            case "withdrawn", "sent": balances[entity, default: 0] -= cents
                            case "arrived", "closed": balances[entity, default: 0] += 0
                            case "paid":
                                let day = String((row["recorded_at"] as String).prefix(10))
                                orders[day, default: 0] += 1
                                self.cents[day, default: 0] += cents
                            default: break
                            }
                        }
                    }
                }
            }
        }

        private func files(_ folder: String) throws -> Truth {
            var found = Truth()
            found.balances = try rows("\(folder)/balances.db", "SELECT id, cents FROM balances")
            found.orders = try rows("\(folder)/revenue.db", "SELECT day, orders FROM revenue")
            found.cents = try rows("\(folder)/revenue.db", "SELECT day, cents FROM revenue")
            return found
        }

        /// Transfers money between 20 accounts, and places and pays orders, until the task is cancelled.
        private func trade(_ number: Int, _ accounts: EntityCollection<BankAccount>, _ orders: EntityCollection<Order>)
            async
        {
            var turn = 0
            while !Task.isCancelled {
                turn += 1
                let (one, other) = ("a\((number + turn) % 20)", "a\((number * 7 + turn * 3) % 21)")
                // The answer may be lost with its node. The journals show what happened.
                _ = try? await accounts[one].send(BankAccount.Deposit(cents: Int64(turn % 90 + 10)))
                _ = try? await accounts[one].send(BankAccount.Transfer(to: other, cents: Int64(turn % 40 + 1)))
                let order = orders["o\(number)-\(turn)"]
                _ = try? await order.send(
                    Order.Place(
                        items: [Order.Item(sku: "tea", quantity: 2, cents: Int64(turn))],
                        expiresAfterMilliseconds: 600_000))
                _ = try? await order.send(Order.Pay(cents: Int64(2 * turn)))
            }
        }

        @Test
        func `read models match the journals, although their writer and an owner are killed under load`()
            async throws
        {
            try await Stage.run { stage in
                let folder = "\(stage.folder)/models"
                var nodes: [ChildNode] = []
                for number in 1...3 {
                    var launch = try stage.launch("node\(number)", seeds: nodes.isEmpty ? [] : [nodes[0].address])
                    launch.executable = try builtProgram("holdfast-examples")
                    launch.environment = ["HOLDFAST_EXAMPLES_READ_MODELS": folder]
                    nodes.append(try await stage.start(launch))
                }
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                try await cluster.waitUntilSettled()
                let (accounts, orders) = (
                    try await cluster.entities(BankAccount.self), try await cluster.entities(Order.self)
                )
                // A closed account remains, and a transfer to it is returned.
                _ = try await accounts["a20"].send(BankAccount.Close())

                func waitForOrders() async throws {
                    var first: Int?
                    try await wait("all accounts and ten more orders in the files", every: .milliseconds(50)) {
                        guard let found = try? files(folder) else { return false }
                        let count = Int(found.orders.values.reduce(0, +))
                        let before = first ?? count
                        first = before
                        return found.balances.count == 21 && count >= before + 10
                    }
                }
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for number in 0..<6 { group.addTask { await trade(number, accounts, orders) } }
                    for _ in 0..<3 {
                        try await waitForOrders()
                        // The node that writes the files also owns shards.
                        let writer = try await eventually { () -> Int? in
                            let lock = try String(contentsOfFile: "\(folder)/balances.db.lock", encoding: .utf8)
                            return nodes.firstIndex { $0.pid == Int32(lock.dropLast()) }
                        } until: {
                            $0 != nil
                        }
                        let victim = try #require(writer)
                        nodes[victim].kill()
                        _ = await nodes[victim].waitForExit()
                        try await waitForOrders()
                        nodes[victim] = try await stage.restart(nodes[victim])
                        try await cluster.waitUntilSettled()
                        let owner = nodes[(victim + 1) % 3]
                        owner.kill()
                        _ = await owner.waitForExit()
                        nodes[(victim + 1) % 3] = try await stage.restart(owner)
                        try await cluster.waitUntilSettled()
                    }
                    group.cancelAll()
                }

                var (truth, found) = (Truth(), Truth())
                _ = try await eventually(every: .milliseconds(100)) { () -> Bool in
                    let inFlight = try await accounts.list(matching: "state->>'inFlight' > 0", limit: 1).items
                    truth = try Truth(journals: nodes.map { "\($0.launch.data)/journal.db" })
                    found = try files(folder)
                    return inFlight.isEmpty && found == truth
                } until: {
                    $0
                }
                #expect(found == truth)
                #expect(found.balances["a20"] == 0 && found.balances.count == 21)
                #expect(found.orders.values.reduce(0, +) > 50)
                // The sum is right: no money was lost or counted twice.
                var total: Int64 = 0
                for id in found.balances.keys { total += try await accounts[id].state().state.balance }
                #expect(found.balances.values.reduce(0, +) == total)
                await cluster.close()

                func projection(_ words: String...) async throws -> Stage.Result {
                    try await stage.run(
                        ["projection"] + words,
                        environment: ["HOLDFAST_EXAMPLES_READ_MODELS": folder, "HOLDFAST_CONNECT": nodes[0].address],
                        executable: nodes[0].launch.executable)
                }
                #expect(try await projection("rebuild", "revenue").exit == .code(0))
                #expect(try await projection("rebuild", "nothing").exit == .code(66))
                #expect(try await projection("skip", "revenue").exit == .code(66), "it waits at nothing")
                func haveAllCaughtUp(_ list: Stage.Result) -> Bool {
                    list.output.split(separator: "\n").allSatisfy {
                        $0.contains(#""version":1,"behind":0,"isRebuilding":false,"stopped":[]"#)
                    }
                }
                let list = try await eventually {
                    try await projection("list", "--json")
                } until: {
                    haveAllCaughtUp($0)
                }
                #expect(haveAllCaughtUp(list), "\(list)")
                #expect(try files(folder) == truth)
            }
        }
    }
}
