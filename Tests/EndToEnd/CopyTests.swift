import Foundation
import Holdfast
import HoldfastPrimitives
import HoldfastProcesses
import TestSupport
import Testing

@testable import HoldfastExamples

extension EndToEnd {
    /// Compares backups, restores, exports and verifications of random histories.
    @Suite struct Copies {
        private static let seeds = modelSeeds(fixed: [1], new: 2)
        private static let program = (Stage.executable as NSString).deletingLastPathComponent + "/holdfast-examples"

        /// What a seed decides: the nodes' settings and their faults.
        private struct Draw {
            var random: RandomGenerator
            let nodes: Int
            let settings: String
            let shards: Int
            let rounds: Int

            init(seed: UInt64) {
                random = RandomGenerator(seed: seed)
                // Every second seed has several nodes, some of which are behind.
                nodes = seed.isMultiple(of: 2) ? 3 : 1
                let checkpoint = [4, 60, 100_000].randomElement(using: &random)!
                let retain = ["", #", "retain": 1"#, #", "retain": 25"#].randomElement(using: &random)!
                settings = "{\"checkpoint-entries\": \(checkpoint)\(retain)}"
                shards = Int.random(in: 1...4, using: &random)
                rounds = Int.random(in: 1...3, using: &random)
            }
        }

        private func command(_ arguments: [String], _ stage: Stage, at node: ChildNode? = nil) async throws
            -> Stage.Result
        {
            let result = try await stage.run(arguments, at: node, executable: Self.program)
            #expect(result.exit == .code(0), "\(arguments): \(result)")
            return result
        }

        /// Every entity's revision and state, after all pending messages.
        private func entities(_ stage: Stage, at node: ChildNode) async throws -> [String] {
            var lines: [String] = []
            let isSettled = await waitUntil(within: hangLimit, every: .milliseconds(50)) {
                lines = []
                for kind in ["account", "order"] {
                    lines +=
                        (try? await stage.run(["entity", "list", kind], at: node))?.output.split(separator: "\n").map(
                            String.init) ?? ["?"]
                }
                return !lines.contains { $0 == "?" || $0.contains("\"inFlight\":") && !$0.contains("\"inFlight\":0") }
            }
            #expect(isSettled, "\(lines)")
            return lines.sorted()
        }

        private func use(_ cluster: Cluster, round: Int, _ random: inout RandomGenerator) async throws {
            let accounts = try await cluster.entities(BankAccount.self)
            let orders = try await cluster.entities(Order.self)
            for number in 0..<60 {
                let id = "a\(Int.random(in: 0..<6, using: &random))"
                let cents = Int64.random(in: 1...50, using: &random)
                switch Int.random(in: 0..<6, using: &random) {
                case 0: _ = try? await accounts[id].send(BankAccount.Withdraw(cents: cents))
                case 1, 2:
                    _ = try? await accounts[id].send(
                        BankAccount.Transfer(to: "a\(Int.random(in: 0..<6, using: &random))", cents: cents))
                case 3:
                    try await accounts[id].send(BankAccount.Deposit(cents: cents), requestID: "key-\(round)-\(number)")
                // With a timer that is not due yet.
                case 4:
                    try await orders["o\(round)-\(number)"].send(
                        Order.Place(
                            items: [Order.Item(sku: id, quantity: 1, cents: cents)], expiresAfterMilliseconds: 3_600_000
                        ))
                default: try await accounts[id].send(BankAccount.Deposit(cents: cents))
                }
            }
            let guest = "guest-\(round)"
            try await accounts[guest].send(BankAccount.Deposit(cents: 7), requestID: "key-of-\(guest)")
            try await accounts[guest].erase()
        }

        private func hasGuests(in path: String) throws -> Bool {
            let files = try FileManager.default.contentsOfDirectory(atPath: path).map { path + "/" + $0 }
            return files.contains { FileManager.default.contents(atPath: $0)?.range(of: Data("guest-".utf8)) != nil }
        }

        @Test(arguments: seeds)
        func `every kind of copy of a random history has the same entities`(seed: UInt64) async throws {
            try await Stage.run { stage in
                var draw = Draw(seed: seed)
                let settings = stage.folder + "/settings.json"
                try Data(draw.settings.utf8).write(to: URL(fileURLWithPath: settings))
                func launch(_ name: String, seeds: [String] = []) throws -> ChildNode.Launch {
                    var launch = try stage.launch(
                        name, seeds: seeds, arguments: ["--config", settings, "--shards", "\(draw.shards)"])
                    launch.executable = Self.program
                    return launch
                }
                var nodes = [try await stage.start(launch("n0"))]
                for number in 1..<draw.nodes {
                    nodes.append(try await stage.start(launch("n\(number)", seeds: [nodes[0].address])))
                }
                _ = try await command(
                    ["cluster", "wait", "\(draw.nodes)", "--settled", "--timeout", hangLimit.argument], stage,
                    at: nodes[0])
                for round in 1...draw.rounds {
                    let cluster = try await Cluster.connect(to: nodes.map(\.address))
                    try await use(cluster, round: round, &draw.random)
                    await cluster.close()
                    let fallen = Int.random(in: 0..<draw.nodes, using: &draw.random)
                    if Bool.random(using: &draw.random) { await nodes[fallen].stop() } else { nodes[fallen].kill() }
                    _ = await nodes[fallen].waitForExit()
                    // One of three may stay down until the end, with a journal that is behind.
                    if draw.nodes == 1 || round < draw.rounds {
                        nodes[fallen] = try await stage.restart(nodes[fallen])
                    } else {
                        nodes.remove(at: fallen)
                    }
                }
                let expected = try await entities(stage, at: nodes[0])
                #expect(!expected.isEmpty && !expected.contains { $0.contains("guest") })

                let (backup, file, export) = (
                    stage.folder + "/backup", stage.folder + "/backup.db", stage.folder + "/export"
                )
                _ = try await command(["cluster", "backup", "--to", backup], stage, at: nodes[0])
                _ = try await command(["journal", "export", "--from", backup, "--to", export], stage)
                var copies = [
                    ("restored", ["restore", "--from", backup, "--erasures", "none"]),
                    ("imported", ["import", "--from", export]),
                ]
                if draw.nodes == 1 {
                    _ = try await command(["journal", "backup", "--to", file, "--data", nodes[0].launch.data], stage)
                    copies.append(("restored-file", ["restore", "--from", file, "--erasures", "none"]))
                }
                for source in [backup, file] where FileManager.default.fileExists(atPath: source) {
                    _ = try await command(["journal", "verify", "--from", source], stage)
                    _ = try await command(["check", "--from", source], stage)
                }
                #expect(try !hasGuests(in: backup))
                for (name, arguments) in copies {
                    let copy = try launch(name)
                    _ = try await command(["journal"] + arguments + ["--data", copy.data], stage)
                    _ = try await command(["journal", "verify", "--data", copy.data], stage)
                    let node = try await stage.start(copy)
                    #expect(
                        try await entities(stage, at: node) == expected,
                        "\(name), \(draw.settings), \(draw.shards) shards")
                    await node.stop()
                    _ = try await command(["journal", "verify", "--data", copy.data], stage)
                    #expect(try !hasGuests(in: copy.data), "\(name)")
                }
                for node in nodes { await node.stop() }
                for node in nodes { _ = try await command(["journal", "verify", "--data", node.launch.data], stage) }
            }
        }
    }
}
