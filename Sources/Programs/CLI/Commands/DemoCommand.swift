import ArgumentParser
import Foundation
import HoldfastDirectory
import HoldfastEngine
package import HoldfastEntities
package import HoldfastNode
internal import HoldfastOperations
import HoldfastPrimitives
package import HoldfastProcesses
import Logging

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "See a cluster form, count, lose a node, and go on.",
        discussion: """
            Starts real nodes on free ports of 127.0.0.1, in a temporary folder that stays there to be looked into. Ends them all at \
            the end, and also if it is interrupted.
            """)

    @Option(
        help: ArgumentHelp(
            "Where to keep journals and logs. Default: a new folder under the temporary one.", valueName: "dir"))
    var folder: String?

    @OptionGroup var output: OutputOptions

    func validate() throws {
        if let folder, let content = try? FileManager.default.contentsOfDirectory(atPath: folder), !content.isEmpty {
            throw ValidationError("\(folder) is not empty; the demo starts from nothing.")
        }
    }

    func run() async throws {
        let place =
            folder
            ?? FileManager.default.temporaryDirectory.appendingPathComponent(
                "holdfast-demo-\(UUID().uuidString.prefix(8).lowercased())"
            ).path
        try DurableFile.makeFolder(place, otherwise: "Name another one with --folder.")
        try await Demo(folder: place, stage: DemoStage(isJSON: output.json)).run()
    }
}

/// A demonstration with real processes: two nodes count, a third joins, the owner of alice is killed, and nothing is
/// lost.
struct Demo: Sendable {
    let folder: String
    let stage: DemoStage

    /// Every wait ends with a message about what was missing.
    private static let patience = Duration.seconds(30)
    private static let increments: [(id: String, by: Int64)] = [
        ("alice", 10), ("alice", 5), ("bob", 100), ("carol", 42),
    ]

    func run() async throws { try await DemoNodes.run(in: folder, play) }

    private func play(_ nodes: DemoNodes) async throws {
        let first = try await nodes.start()
        try await nodes.start(seed: first.address)
        let cluster = try await Cluster.connect(to: [first.address], timeout: Self.patience, logger: .silent)
        let counters = try await cluster.entities(Counter.self)
        try await cluster.waitFor(members: 2, timeout: Self.patience)
        try await cluster.waitUntilSettled(timeout: Self.patience)
        stage.formed(nodes: 2)

        stage.heading("Sending increments")
        for (id, by) in Self.increments { try await increment(counters, id, by) }
        stage.heading("Querying balances")
        let before = try await balances(counters)

        stage.heading("A third node joins")
        let clock = ContinuousClock()
        let start = clock.now
        try await nodes.start(seed: first.address)
        try await cluster.waitFor(members: 3, timeout: Self.patience)
        try await cluster.waitUntilSettled(timeout: Self.patience)
        stage.joined(node: 3, milliseconds: Self.milliseconds(clock.now - start))

        stage.heading("The owner of alice is killed")
        try await killOwner(of: "alice", cluster, nodes)
        let killed = clock.now
        _ = try await counters["alice"].ask(Counter.Balance())
        stage.recovered(milliseconds: Self.milliseconds(clock.now - killed))

        stage.heading("Querying balances again")
        let after = try await balances(counters)
        guard before == after else {
            throw CommandFailure(.journal, "demo", "the balances were \(before) before the kill, and are \(after) now")
        }
        stage.heading("Counting on")
        try await increment(counters, "alice", 1)
        // The owner's journal shows committed events at once, a follower's a moment later.
        let owner = try await cluster.owner(of: "alice", Counter.self, timeout: Self.patience)
        await cluster.close()
        await nodes.stop()
        stage.heading("What a journal holds")
        stage.journal(nodes.journal(of: owner.name))
    }

    private func increment(_ counters: EntityCollection<Counter>, _ id: String, _ by: Int64) async throws {
        let envelope = ShardEnvelope(try EntityID(id), Counter.Increment(by: by))
        do throws(CommandError<Counter.Overflow>) {
            stage.incremented(id, by: by, to: try await counters.send(envelope).reply)
        } catch {
            throw CommandFailure(.unavailable, "demo", "[\(id)] + \(by): \(error)")
        }
    }

    private func balances(_ counters: EntityCollection<Counter>) async throws -> [Int64] {
        var balances: [Int64] = []
        for id in ["alice", "bob", "carol"] {
            let balance = try await counters.ask(ShardEnvelope(try EntityID(id), Counter.Balance()))
            stage.balance(id, balance)
            balances.append(balance)
        }
        return balances
    }

    private func killOwner(of id: String, _ cluster: Cluster, _ nodes: DemoNodes) async throws {
        let owner = try await cluster.owner(of: id, Counter.self, timeout: Self.patience)
        let process = try await nodes.kill(owner.name)
        stage.killed(node: owner.node, process: process, shard: owner.shard)
    }

    private static func milliseconds(_ duration: Duration) -> Int { Int(duration.seconds * 1_000) }
}

/// The demo's nodes: `node-1`, `node-2` and so on, each a process with a folder of its own.
package actor DemoNodes {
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

    /// Starts one more node and waits until it serves.
    @discardableResult
    package func start(seed: String? = nil) async throws -> ChildNode {
        let name = "node-\(nodes.count + 1)"
        let port = try FreePorts.pick(1)[0]
        let node = try ChildNode.start(
            ChildNode.Launch(
                data: "\(folder)/\(name)", port: port, seeds: seed.map { [$0] } ?? [], name: name))
        nodes.append(node)
        try await node.waitUntilReady()
        return node
    }

    /// `kill -9`; returns the process's number once it is gone.
    package func kill(_ name: String) async throws -> Int32 {
        guard let node = nodes.first(where: { $0.launch.name == name }) else {
            throw ChildError("there is no node \(name) to be killed")
        }
        node.kill()
        _ = await node.waitForExit()
        return node.pid
    }

    /// Ends every running node.
    package func stop() async {
        let living = nodes.filter { $0.process.exit == nil }
        await withTaskGroup(of: Void.self) { group in
            for node in living { group.addTask { await node.stop() } }
        }
    }

    /// Starts every stopped node with its old folder and address, and waits until all serve.
    package func restart() async throws {
        for position in nodes.indices where nodes[position].process.exit != nil {
            nodes[position] = try ChildNode.start(nodes[position].launch)
        }
        for node in nodes { try await node.waitUntilReady() }
    }

    nonisolated func journal(of name: String) -> String { "\(folder)/\(name)/journal.db" }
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
    package func owner<E: Entity>(of id: String, _ kind: E.Type, timeout: Duration) async throws -> ShardOwner {
        let clock = ContinuousClock()
        let end = clock.now + timeout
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
        throw CommandFailure(.unavailable, "demo", "nobody owns \(id)")
    }
}

/// The demo's output: lines for people, or one JSON object for each event.
package struct DemoStage: Sendable {
    let isJSON: Bool

    package init(isJSON: Bool) { self.isJSON = isJSON }

    package func heading(_ text: String, isFirst: Bool = false) {
        guard !isJSON else { return }
        if !isFirst { StandardOutput.line("") }
        show("── \(text) ──")
    }

    func formed(nodes: Int) {
        if isJSON { show(Happening(step: "formed", nodes: nodes)) }
        heading("Cluster formed (\(nodes) nodes)", isFirst: true)
    }

    func incremented(_ entity: String, by: Int64, to value: Int64) {
        if isJSON { return show(Happening(step: "increment", entity: entity, by: by, value: value)) }
        show("  [\(entity)] \(value - by) \(by < 0 ? "-" : "+") \(by.magnitude) = \(value)")
    }

    func balance(_ entity: String, _ value: Int64) {
        if isJSON { return show(Happening(step: "balance", entity: entity, value: value)) }
        show("  \(entity): \(value)")
    }

    func joined(node: UInt32, milliseconds: Int) {
        if isJSON { return show(Happening(step: "joined", node: node, milliseconds: milliseconds)) }
        show("  node \(node) has joined, and every shard has three replicas, after \(milliseconds) ms")
    }

    func killed(node: UInt32, process: Int32, shard: String) {
        if isJSON { return show(Happening(step: "killed", node: node, process: process, shard: shard)) }
        show("  node \(node) owns alice (\(shard)): kill -9 \(process)")
    }

    func recovered(milliseconds: Int) {
        if isJSON { return show(Happening(step: "recovered", milliseconds: milliseconds)) }
        show("  alice answers again after \(milliseconds) ms")
    }

    func journal(_ path: String) {
        if isJSON { return show(Happening(step: "journal", path: path)) }
        show("  sqlite3 -readonly \(path) 'SELECT * FROM events'")
    }

    /// An event: a line for people, or an object for programs.
    package func show(_ line: String, _ happening: some Encodable) {
        if isJSON { show(happening) } else { show(line) }
    }

    private func show(_ line: String) {
        StandardOutput.line(line)
        StandardOutput.flush()
    }

    private func show(_ happening: some Encodable) {
        StandardOutput.json(happening)
        StandardOutput.flush()
    }

    private struct Happening: Encodable {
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
}
