import ArgumentParser
import Foundation
import HoldfastDirectory
package import HoldfastEntities
import HoldfastJournal
package import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import Logging

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Run a demo cluster that keeps counting while one of its nodes is killed.",
        discussion: """
            Starts nodes on free ports of 127.0.0.1, and stops them at the end or when interrupted. The directory \
            with their journals and logs is kept.
            """)

    @Option(
        help: ArgumentHelp("Where to keep journals and logs. Default: a new temporary directory.", valueName: "dir"))
    var folder: String?

    @OptionGroup var output: OutputOptions

    func validate() throws {
        if let folder, !Paths.entries(in: folder).isEmpty {
            throw ValidationError("\(folder) is not empty; the demo needs an empty directory.")
        }
    }

    func run() async throws {
        let path =
            folder
            ?? FileManager.default.temporaryDirectory.appendingPathComponent(
                "holdfast-demo-\(UUID().uuidString.prefix(8).lowercased())"
            ).path
        try DurableFile.makeFolder(path, otherwise: "Name another one with --folder.")
        try await DemoNodes.run(in: path) { try await play($0, in: path) }
    }

    private static let increments: [(id: String, by: Int64)] = [
        ("alice", 10), ("alice", 5), ("bob", 100), ("carol", 42),
    ]

    /// Two nodes count, a third joins, the owner of alice is killed, and nothing is lost.
    private func play(_ nodes: DemoNodes, in folder: String) async throws {
        let cluster = try await nodes.formCluster(of: 2)
        let counters = try await cluster.entities(Counter.self)
        output.step("── Cluster formed (2 nodes) ──", StepReport(step: "formed", nodes: 2))

        output.heading("Sending increments")
        for (id, by) in Self.increments { try await increment(counters, id, by) }
        output.heading("Querying balances")
        let before = try await balances(counters)

        output.heading("A third node joins")
        let clock = ContinuousClock()
        let start = clock.now
        try await nodes.start()
        try await nodes.waitUntilSettled(cluster)
        let joining = Self.milliseconds(clock.now - start)
        output.step(
            "  node 3 has joined, and every shard has three replicas, after \(joining) ms",
            StepReport(step: "joined", node: 3, milliseconds: joining))

        output.heading("The leader of alice is killed")
        try await killOwner(of: "alice", cluster, nodes)
        let killed = clock.now
        _ = try await counters["alice"].ask(Counter.Balance())
        let recovery = Self.milliseconds(clock.now - killed)
        output.step(
            "  alice responds again after \(recovery) ms", StepReport(step: "recovered", milliseconds: recovery))

        output.heading("Querying balances again")
        let after = try await balances(counters)
        guard before == after else {
            throw CommandFailure(.journal, "demo", "the balances were \(before) before the kill, and are \(after) now")
        }
        output.heading("Counting on")
        try await increment(counters, "alice", 1)
        // The owner's journal shows committed events at once, a follower's a moment later.
        let owner = try await cluster.owner(of: "alice", Counter.self)
        await cluster.close()
        await nodes.stop()
        output.heading("What a journal holds")
        let path = "\(folder)/\(owner.name)/journal.db"
        // Reading the journal creates its WAL if that is missing, without which Apple's `sqlite3 -readonly` fails.
        try JournalReader(file: path).close()
        output.step("  sqlite3 -readonly \(path) 'SELECT * FROM events'", StepReport(step: "journal", path: path))
    }

    private func increment(_ counters: EntityCollection<Counter>, _ id: String, _ by: Int64) async throws {
        let value = try await counters[id].send(Counter.Increment(by: by)).reply
        output.step(
            "  [\(id)] \(value - by) + \(by) = \(value)",
            StepReport(step: "increment", entity: id, by: by, value: value))
    }

    private func balances(_ counters: EntityCollection<Counter>) async throws -> [Int64] {
        var balances: [Int64] = []
        for id in ["alice", "bob", "carol"] {
            let balance = try await counters[id].ask(Counter.Balance())
            output.step("  \(id): \(balance)", StepReport(step: "balance", entity: id, value: balance))
            balances.append(balance)
        }
        return balances
    }

    private func killOwner(of id: String, _ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let owner = try await cluster.owner(of: id, Counter.self)
        let process = try await nodes.kill(owner.name)
        output.step(
            "  node \(owner.node) is the leader of \(id) (\(owner.shard)): kill -9 \(process)",
            StepReport(step: "killed", node: owner.node, process: process, shard: owner.shard))
    }

    private struct StepReport: Encodable {
        var step: String
        var nodes: Int?
        var node: UInt32?
        var process: Int32?
        var shard: String?
        var entity: String?
        var by: Int64?
        var value: Int64?
        var milliseconds: Int?
        var path: String?
    }

    private static func milliseconds(_ duration: Duration) -> Int { Int(duration.seconds * 1_000) }
}

/// The nodes of this demo and of the examples': `node-1`, `node-2` and so on, each a process with a folder of its own.
package actor DemoNodes {
    /// For every wait of a demo.
    package static let timeLimit = Duration.seconds(30)

    private let folder: String
    private var nodes: [ChildNode] = []

    private init(folder: String) { self.folder = folder }

    /// Runs `play` with nodes whose journals and logs are in `folder`, and ends them in any case, also after SIGINT and
    /// SIGTERM.
    package static func run(in folder: String, _ play: @escaping @Sendable (DemoNodes) async throws -> Void)
        async throws
    {
        let nodes = DemoNodes(folder: folder)
        do {
            try await Interruption.run {
                try await play(nodes)
            } end: {
                await nodes.stop()
            }
        } catch {
            throw Invocation.failure(from: error) == nil ? CommandFailure(.unavailable, "demo", "\(error)") : error
        }
    }

    /// Starts the first nodes, and returns a connection once their cluster has settled.
    package func formCluster(of count: Int) async throws -> Cluster {
        for _ in 0..<count { try await start() }
        let cluster = try await Cluster.connect(to: nodes.map(\.address), timeout: Self.timeLimit, logger: .silent)
        try await waitUntilSettled(cluster)
        return cluster
    }

    /// Waits until all nodes are members, and all shards have their replicas.
    package func waitUntilSettled(_ cluster: Cluster) async throws {
        try await cluster.waitFor(members: nodes.count, timeout: Self.timeLimit)
        try await cluster.waitUntilSettled(timeout: Self.timeLimit)
    }

    /// Starts one more node and waits until it serves.
    func start() async throws {
        let name = "node-\(nodes.count + 1)"
        let node = try ChildNode.start(
            ChildNode.Launch(
                data: "\(folder)/\(name)", port: try FreePorts.pick(1)[0], seeds: nodes.prefix(1).map(\.address),
                name: name))
        nodes.append(node)
        try await node.waitUntilReady()
    }

    /// `kill -9`; returns the process id once it has exited.
    package func kill(_ name: String) async throws -> Int32 {
        guard let node = nodes.first(where: { $0.launch.name == name }) else {
            throw ChildError("there is no node \(name) to kill")
        }
        node.kill()
        _ = await node.waitForExit()
        return node.pid
    }

    /// Ends every running node.
    package func stop() async { await nodes.stopAll() }

    /// Starts every stopped node with its old folder and address, and waits until all serve.
    package func restart() async throws {
        for position in nodes.indices where nodes[position].process.exit != nil {
            nodes[position] = try ChildNode.start(nodes[position].launch)
        }
        for node in nodes { try await node.waitUntilReady() }
    }
}

extension [ChildNode] {
    /// Stops the running nodes concurrently.
    func stopAll() async {
        await withTaskGroup(of: Void.self) { group in
            for node in self where node.process.exit == nil { group.addTask { await node.stop() } }
        }
    }
}

/// The node that owns an entity's shard.
package struct ShardOwner: Sendable {
    package var node: UInt32
    package var name: String
    /// The entity's shard: `counter/7`.
    package var shard: String
}

extension Cluster {
    /// The coordinator learns of a new owner after a moment, so it is asked repeatedly.
    package func owner<E: Entity>(of id: String, _ kind: E.Type) async throws -> ShardOwner {
        let clock = ContinuousClock()
        let end = clock.now + DemoNodes.timeLimit
        repeat {
            let status = try await status()
            let map = try await clusterMap()
            if let kind = map.kinds.first(where: { $0.name == E.kind }),
                let shard = status.shards.first(where: { $0.group == kind.group(of: Array(id.utf8)) }),
                let owner = status.members.first(where: { $0.node == shard.owner })
            {
                return ShardOwner(node: owner.node.rawValue, name: owner.name, shard: shard.shard)
            }
            try await clock.sleep(for: .milliseconds(50))
        } while clock.now < end
        throw CommandFailure(.unavailable, "demo", "the shard of \(id) has no leader")
    }
}
