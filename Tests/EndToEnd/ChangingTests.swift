import Foundation
import Holdfast
import HoldfastCLI
import HoldfastJSON
import HoldfastProcesses
import HoldfastTesting
import Synchronization
import TestSupport
import Testing

@testable import Bank

extension EndToEnd {
    /// The tests that the guide to changing an entity shows.
    @Suite(.crashTestMinimum(faults: 6, commands: 50)) struct ChangedAccountTests {
        @Test func `what is stored keeps its form, or has a new version`() throws {
            try EntityTester<BankAccount>.checkSchema()
        }

        @Test func `data that version 1 stored is read in the current form`() throws {
            let account = try EntityTester<BankAccount>(
                stored: [
                    #"{"deposited":{"cents":500}}"#, #"{"withdrawn":{"cents":120}}"#,
                    #"{"sent":{"cents":80,"to":"bob"}}"#, #"{"returned":{"cents":80}}"#,
                ], by: 1)
            #expect(account.state.balance == 380 && account.state.inFlight == 0 && account.state.movements == 4)
            #expect(account.events.suffix(2) == [.arrived(cents: 80), .deposited(cents: 80, reference: "")])
        }

        @Test(.long) func `no cent is lost while nodes go from one version to the next and back`() async throws {
            let accounts = Workload<BankAccount> { random in
                let cents = Int64.random(in: 1...100, using: &random)
                switch Int.random(in: 0..<4, using: &random) {
                case 0: return BankAccount.Withdraw(cents: cents)
                case 1: return BankAccount.Transfer(to: "e\(Int.random(in: 0..<20, using: &random))", cents: cents)
                default: return BankAccount.Deposit(cents: cents)
                }
            } invariant: { account in
                account.balance >= 0 && account.inFlight >= 0
            }
            let bank = MixedWorkload(accounts) { history in
                let paidIn = try history.events(of: BankAccount.self).reduce(Int64(0)) { sum, event in
                    switch event.event {
                    case .deposited(let cents, _) where !event.isOwn: sum + cents
                    case .paidOut(let cents): sum - cents
                    default: sum
                    }
                }
                let held = try history.states(of: BankAccount.self).values.reduce(Int64(0)) {
                    $0 + $1.balance + $1.inFlight
                }
                return held == paidIn ? [] : ["\(paidIn) cents were paid in, and the accounts hold \(held)"]
            }
            let summary = try await bank.crashTest(programs: ["BankBefore", builtProgram("Bank")])
            #expect(summary.replies > 0 && Set(summary.faults.keys) == ["kill", "killall", "upgrade"])
        }
    }

    /// Rollouts as an operator carries them out.
    @Suite struct ChangingAnEntity {
        @Test func `accounts survive two rollouts and a rollback under load, and one customer is erased`()
            async throws
        {
            try await Stage.run { stage in
                let (before, after) = (try builtProgram("BankBefore"), try builtProgram("Bank"))
                var nodes: [ChildNode] = []
                for number in 1...3 {
                    var launch = try stage.launch("node\(number)", seeds: nodes.prefix(1).map(\.address))
                    launch.executable = before
                    nodes.append(try await stage.start(launch))
                }
                func run(_ words: String..., exit: Int32 = 0) async throws -> Stage.Result {
                    let result = try await stage.run(words, at: nodes[0], executable: after)
                    #expect(result.exit == .code(exit), "\(words): \(result)")
                    return result
                }
                /// Restarts one node after the other with kill -9.
                func roll(to program: String) async throws {
                    for position in nodes.indices {
                        nodes[position].kill()
                        _ = await nodes[position].waitForExit()
                        var launch = nodes[position].launch
                        launch.executable = program
                        nodes[position] = try await stage.start(launch)
                    }
                }
                func waitForState(_ id: String, _ wanted: String) async throws {
                    let found = try await eventually {
                        try await stage.run(["entity", "get", "account", id], at: nodes[0], executable: after).line
                    } until: {
                        $0 == wanted
                    }
                    #expect(found == wanted)
                }
                _ = try await run("cluster", "wait", "3", "--settled")

                // Version 1, with every event that is going to change.
                _ = try await run("entity", "send", "account", "nobody", "close")
                _ = try await run("entity", "send", "account", "jane-doe", "deposit", #"{"cents":500}"#)
                _ = try await run("entity", "send", "account", "jane-doe", "withdraw", #"{"cents":120}"#)
                _ = try await run("entity", "send", "account", "jane-doe", "transfer", #"{"to":"nobody","cents":80}"#)
                try await waitForState("jane-doe", #"{"balance":380,"isClosed":false,"inFlight":0}"#)

                let load = try await Load(nodes.map(\.address))
                async let paid = load.run()
                try await roll(to: after)
                try await waitForState("jane-doe", #"{"balance":380,"isClosed":false,"inFlight":0,"movements":4}"#)
                #expect(
                    try await run(
                        "entity", "send", "account", "jane-doe", "deposit", #"{"cents":20,"reference":"rent"}"#
                    ).line == "400")

                // Version 1 keeps version 2's entries without changing them.
                try await roll(to: before)
                let refused = try await run(
                    "entity", "send", "account", "jane-doe", "deposit", #"{"cents":1}"#, exit: 70)
                #expect(refused.errors.contains("Start programs of version 2 again"), "\(refused)")

                try await roll(to: after)
                try await waitForState("jane-doe", #"{"balance":400,"isClosed":false,"inFlight":0,"movements":5}"#)
                load.end()
                for (customer, cents) in try await paid {
                    #expect(cents > 0)
                    try await waitForState(
                        customer, #"{"balance":\#(cents),"isClosed":false,"inFlight":0,"movements":\#(cents)}"#)
                }
                _ = try await run("cluster", "wait", "3", "--settled")
                _ = try await run("journal", "verify")

                _ = try await run("entity", "erase", "account", "jane-doe", "--yes", "--wait")
                for node in nodes {
                    try await wait("no file has her name", every: .milliseconds(50)) {
                        try FileManager.default.contentsOfDirectory(atPath: node.launch.data).allSatisfy { file in
                            FileManager.default.contents(atPath: "\(node.launch.data)/\(file)")?.range(
                                of: Data("jane-doe".utf8)) == nil
                        }
                    }
                }
                try await waitForState("jane-doe", #"{"balance":0,"isClosed":false,"inFlight":0,"movements":0}"#)
                // Every replica's states follow from its events.
                for node in nodes {
                    node.terminate()
                    #expect(await node.waitForExit() == .code(0))
                    let verified = try await stage.run(
                        ["journal", "verify", "--data", node.launch.data], executable: after)
                    #expect(verified.exit == .code(0), "\(verified)")
                }
            }
        }

        /// Customers who keep paying in single cents and retry until each payment is answered, while nodes restart.
        private final class Load: Sendable {
            private let cluster: Cluster
            private let isOver = Atomic(false)

            init(_ addresses: [String]) async throws { cluster = try await Cluster.connect(to: addresses) }

            func end() { isOver.store(true, ordering: .relaxed) }

            /// How much each customer has paid.
            func run() async throws -> [String: Int] {
                let accounts = try await cluster.entities(BankAccount.self)
                let paid = await withTaskGroup(of: (String, Int).self) { group in
                    for number in 1...8 {
                        group.addTask { ("customer\(number)", await self.payIn(accounts["customer\(number)"])) }
                    }
                    return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
                }
                await cluster.close()
                return paid
            }

            private func payIn(_ account: EntityReference<BankAccount>) async -> Int {
                var paid = 0
                while !isOver.load(ordering: .relaxed) {
                    while (try? await account.send(BankAccount.Deposit(cents: 1), requestID: "cent-\(paid)")) == nil {
                        // About as fast as a person.
                        try? await Task.sleep(for: .milliseconds(50))
                    }
                    paid += 1
                }
                return paid
            }
        }
    }
}
