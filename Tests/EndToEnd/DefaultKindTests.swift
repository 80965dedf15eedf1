import Holdfast
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// The kinds that the standard binary runs without options.
    @Suite struct DefaultKinds {
        private struct OwnLedger: Entity {
            static let kind = "ledger"
            static let commands: Commands<Self> = ["book": Book.self]
            var lines = 0
            enum Event: Codable { case booked }
            mutating func apply(_: Event) { lines += 1 }

            struct Book: Command {
                func decide(_: OwnLedger) -> Decision<Event, Done> { Decision(.booked) }
            }
        }

        private let addCredit = ["ledger", "add", "credit:@acme", "--by", "5"]

        @Test func `a new cluster has counters and ledgers with tags as soon as it is ready`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                #expect(try await stage.run(addCredit, at: node).exit == .code(0))
                let kinds = try await stage.run(["kinds", "list"], at: node).output
                #expect(kinds.contains("counter has tags") && kinds.contains("ledger has tags"), "\(kinds)")
            }
        }

        @Test func `an existing cluster gets ledgers only once every member runs them`() async throws {
            try await Stage.run { stage in
                let first = try await stage.startOne(arguments: ["--kinds", "counter", "--shards", "1"])
                var joiner = try stage.launch("node2", seeds: [first.address])
                let port = try FreePorts.pick(1)[0]
                joiner.httpPort = port
                let second = try await stage.start(joiner)
                // Otherwise a load balancer would lose every upgraded node until the cluster is finalized.
                try await wait("readiness without ledgers") {
                    let probe = ["--silent", "--fail", "http://127.0.0.1:\(port)/readyz"]
                    return try await stage.run(probe, executable: "curl").exit == .code(0)
                }
                let refused = try await stage.run(addCredit, at: second)
                #expect(refused.exit != .code(0) && refused.errors.contains("ledger"), "\(refused)")
                #expect(try await !stage.run(["kinds", "list"], at: second).output.contains("ledger has tags"))

                first.kill()
                _ = await first.waitForExit()
                var launch = first.launch
                launch.extraArguments = []
                _ = try await stage.start(launch)
                try await wait("the ledgers") { try await stage.run(addCredit, at: second).exit == .code(0) }
            }
        }

        @Test func `the kind ledger of an application stays its own`() async throws {
            try await Stage.run { stage in
                var configuration = NodeConfiguration(dataDirectory: stage.folder + "/own")
                configuration.listenAddress = "127.0.0.1:0"
                configuration.name = "own"
                func book(then body: (Node) async throws -> Void) async throws -> Int {
                    let node = try await Node.start(configuration, kinds: [OwnLedger.self])
                    try await node.waitUntilReady()
                    let ledger = try await node.entities(OwnLedger.self, shards: 1)["a"]
                    try await ledger.send(OwnLedger.Book())
                    let lines = try await ledger.state().state.lines
                    try await body(node)
                    await node.stop()
                    return lines
                }
                func expectOnlyCounters(on node: ChildNode) async throws {
                    let cluster = try await Cluster.connect(to: [node.address])
                    let programs = try await cluster.status().programs.map { Set($0.kinds.map(\.kind)) }
                    #expect(programs.filter { $0.contains("counter") }.map { $0.contains("ledger") } == [false])
                    await cluster.close()
                }
                #expect(try await book { _ in } == 1)
                let standard = try await stage.start(stage.launch("own"))
                try await expectOnlyCounters(on: standard)
                standard.kill()
                _ = await standard.waitForExit()
                let lines = try await book { own in
                    try await expectOnlyCounters(on: stage.start(stage.launch("joiner", seeds: [own.address])))
                }
                #expect(lines == 2)
            }
        }
    }
}
