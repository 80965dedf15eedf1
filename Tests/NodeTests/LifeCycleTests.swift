import Foundation
import Holdfast
import ServiceLifecycle
import TestSupport
import Testing

/// A node and a client inside an application.
@Suite(.queued, .endsIfHung) struct LifeCycleTests {
    private struct Broken: Error, Service {
        func run() async throws { throw self }
    }

    private struct Finished: Service {
        func run() {}
    }

    private struct Twin: Entity {
        static let kind = Counter.kind
        static let commands: Commands<Self> = [:]
        enum Event: Codable { case happened }
        func apply(_ event: Event) {}
    }

    private func expectClosed(_ cluster: some ClusterAccess) async {
        let failure = await #expect(throws: Failure.self) { try await cluster.status(timeout: hangLimit) }
        #expect(failure?.code == .closed)
    }

    enum Ending: CaseIterable { case shutdown, failingService, cancelledRun, cancelledStop, secondStop }

    private func end(_ service: some Service, by ending: Ending, stop: @escaping @Sendable () async -> Void)
        async throws
    {
        let logger = NodeDirectory().configuration().logger
        switch ending {
        case .shutdown:
            let last = ServiceGroupConfiguration.ServiceConfiguration(
                service: Finished(), successTerminationBehavior: .gracefullyShutdownGroup)
            try await ServiceGroup(configuration: .init(services: [.init(service: service), last], logger: logger))
                .run()
        case .failingService:
            let group = ServiceGroup(services: [service, Broken()], logger: logger)
            await #expect(throws: Broken.self) { try await group.run() }
        case .cancelledRun: try? await inCancelledTask { try await service.run() }
        case .cancelledStop: try await inCancelledTask(stop)
        case .secondStop:
            let (stops, continuation) = AsyncStream.makeStream(of: Void.self)
            for _ in 1...2 { Task { continuation.yield(await stop()) } }
            for await _ in stops { break }
        }
    }

    private func inCancelledTask<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws
        -> Value
    {
        try await Task {
            withUnsafeCurrentTask { $0?.cancel() }
            return try await body()
        }.value
    }

    @Test(arguments: Ending.allCases)
    func `a client and a node are closed however they end, and the data directory is free`(ending: Ending) async throws
    {
        let directory = NodeDirectory()
        let node = try await Node.start(directory.configuration())
        try await node.waitUntilReady()
        let cluster = try await Cluster.connect(to: [node.address])
        try await end(cluster, by: ending) { await cluster.close() }
        await expectClosed(cluster)
        try await end(node, by: ending) { await node.stop() }
        await expectClosed(node)
        try await withNode(directory.configuration()) { try await $0.waitUntilReady() }
    }

    @Test func `a node that fails reports why, and frees its port`() async throws {
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        let node = try await Node.start(configuration)
        try await node.waitUntilReady()
        try FileManager.default.removeItem(atPath: directory.path)
        let error = await #expect(throws: NodeError.self) { try await node.run() }
        #expect(error?.code == .journal)
        await expectClosed(node)
        configuration.listenAddress = node.address
        try await withNode(configuration) { try await $0.waitUntilReady() }
    }

    @Test func `the scoped forms close after an error, and nothing keeps the node's thread`() async throws {
        let directory = NodeDirectory()
        let configuration = directory.configuration()
        var escaped: [any ClusterAccess] = []
        weak var stopped: Node?
        await #expect(throws: Broken.self) {
            try await withNode(configuration, kinds: [Counter.self]) { node in
                let counters = try await node.entities(Counter.self)
                try await counters["alice"].send(Counter.Increment(by: 1))
                try await withCluster(at: [node.address]) { cluster in
                    escaped = [node, cluster]
                    stopped = node
                    throw Broken()
                }
            }
        }
        while let cluster = escaped.popLast() { await expectClosed(cluster) }
        try await wait("the node is released") { stopped == nil }
    }

    @Test func `a cancelled task still looks up a kind, sends and erases, unless it opts out`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Counter.self]) { node in
            try await inCancelledTask {
                let counters = try await node.entities(Counter.self)
                let error = await #expect(throws: CommandError<Counter.Increment.Refusal>.self) {
                    try await counters["alice"].withCancellation().send(Counter.Increment(by: 1), requestID: "call-1")
                }
                guard case .notCommitted? = error else { throw Broken() }
                #expect(try await counters["alice"].send(Counter.Increment(by: 5)).reply == 5)
                #expect(try await counters["alice"].erase().revision == 2)
            }
            try await wait("a read in a cancelled task gets its response") {
                (try? await inCancelledTask { try await node.clusterMap() }) != nil
            }
        }
    }

    @Test func `a command in a cancelled task is retried until its node is back`() async throws {
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        let node = try await Node.start(configuration)
        _ = try await node.entities(Counter.self, shards: 1)
        configuration.listenAddress = node.address
        try await withCluster(at: [node.address]) { cluster in
            let counter = try await cluster.entities(Counter.self, timeout: hangLimit)["alice"]
            await node.stop()
            let command = Task { try await counter.send(Counter.Increment(by: 1)).reply }
            command.cancel()
            let failure = await #expect(throws: Failure.self) {
                try await inCancelledTask { try await counter.ask(Counter.Balance()) }
            }
            #expect(failure?.code == .unavailable)
            let reply = try await withNode(configuration, kinds: [Counter.self]) { _ in try await command.value }
            #expect(reply == 1)
        }
    }

    @Test(arguments: [nil, 3]) func `a kind that the node was started with needs no number of shards`(chosen: Int?)
        async throws
    {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Counter.self]) { node in
            let failure = await #expect(throws: Failure.self) { try await node.entities(Twin.self) }
            #expect(failure?.code == .unknownKind)
            if let chosen { _ = try await node.entities(Counter.self, shards: chosen) }
            #expect(try await node.entities(Counter.self)["alice"].send(Counter.Increment(by: 1)).reply == 1)
            #expect(try await node.clusterMap().kinds.map(\.shards) == [chosen ?? 10])
        }
    }

    @Test func `a node rejects two types with the same kind`() async throws {
        let directory = NodeDirectory()
        let configuration = directory.configuration()
        let error = await #expect(throws: NodeError.self) {
            try await Node.start(configuration, kinds: [Counter.self, Twin.self])
        }
        #expect(error?.code == .configuration && !FileManager.default.fileExists(atPath: configuration.dataDirectory))
        try await withNode(configuration, kinds: [Counter.self, Counter.self]) { node in
            let failure = await #expect(throws: Failure.self) { try await node.entities(Twin.self, shards: 1) }
            #expect(failure?.message.contains("both have the kind “counter”") == true)
        }
    }
}
