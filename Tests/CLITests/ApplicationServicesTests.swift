import Foundation
import HoldfastEntities
import HoldfastNode
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

@testable import HoldfastCLI

/// An application's services, run beside a node.
@Suite(.queued, .endsIfHung) struct ApplicationServicesTests {
    /// Increments a counter when it starts and when it is stopped.
    private struct Teller: Service {
        let counters: EntityCollection<Counter>
        let balances: Mutexed

        func run() async throws {
            balances.append(try await counters["a"].send(Counter.Increment(by: 1)).reply)
            try await gracefulShutdown()
            balances.append(try await counters["a"].send(Counter.Increment(by: 1)).reply)
        }
    }

    /// Ignores the shutdown and ends only when it is cancelled.
    private struct Stubborn: Service {
        func run() async throws { try await Task.sleep(for: .seconds(600)) }
    }

    private struct Failing: Service {
        struct Trouble: Error {}
        func run() async throws { throw Trouble() }
    }

    private struct Job: Service {
        let body: @Sendable () async throws -> Void
        func run() async throws { try await body() }
    }

    private final class Mutexed: Sendable {
        private let values = Mutex<[Int64]>([])
        func append(_ value: Int64) { values.withLock { $0.append(value) } }
        var all: [Int64] { values.withLock { $0 } }
    }

    /// Runs a node with `services` beside it until it ends.
    private func run(
        _ services: @escaping @Sendable (Node, ServiceGroup) async throws -> [any Service],
        started: @escaping @Sendable () -> Void = {}
    ) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("companions-\(UUID().uuidString)")
            .path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger = .silent
        let node = try await Node.start(configuration)
        _ = try await node.entities(Counter.self, shards: 1)
        let box = Mutex<ServiceGroup?>(nil)
        let companions = ApplicationServices(
            node: node, services: { try await services($0, box.withLock { $0! }) }, logger: .silent)
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [
                    .init(service: node),
                    .init(service: companions, failureTerminationBehavior: .gracefullyShutdownGroup),
                ], logger: .silent))
        box.withLock { $0 = group }
        let waiting = Task {
            try await companions.waitUntilStarted()
            started()
        }
        defer { waiting.cancel() }
        try await group.run()
    }

    @Test func `services start once the node serves, and end before it stops`() async throws {
        let balances = Mutexed()
        try await run { node, group in
            Task {
                while balances.all.isEmpty { try await Task.sleep(for: .milliseconds(10)) }
                await group.triggerGracefulShutdown()
            }
            return [Teller(counters: try await node.entities(Counter.self), balances: balances)]
        }
        #expect(balances.all == [1, 2])
    }

    @Test func `the node is ready only after its services have been made`() async throws {
        let steps = Mutexed()
        try await run { node, group in
            steps.append(try await node.entities(Counter.self)["a"].send(Counter.Increment(by: 1)).reply)
            Task {
                while steps.all.count < 2 { try await Task.sleep(for: .milliseconds(10)) }
                await group.triggerGracefulShutdown()
            }
            return []
        } started: {
            steps.append(2)
        }
        #expect(steps.all == [1, 2])
    }

    @Test func `a service that does not end is cancelled, and the node ends in order`() async throws {
        try await run { _, group in
            Task { await group.triggerGracefulShutdown() }
            return [Stubborn()]
        }
    }

    @Test func `a service may return while another one is being stopped`() async throws {
        let steps = Mutexed()
        try await run { _, group in
            let early = Job {
                while steps.all.isEmpty { try await Task.sleep(for: .milliseconds(10)) }
                steps.append(2)
            }
            let slow = Job {
                await group.triggerGracefulShutdown()
                try await gracefulShutdown()
                steps.append(1)
                repeat { try await Task.sleep(for: .milliseconds(100)) } while steps.all.count < 2
                steps.append(3)
            }
            return [early, slow]
        }
        #expect(steps.all == [1, 2, 3])
    }

    @Test func `a service that fails stops the node, with its error`() async throws {
        await #expect(throws: Failing.Trouble.self) { try await run { _, _ in [Failing()] } }
    }

    @Test func `metrics are bootstrapped only once in a process`() {
        _ = NodeRun.bootstrapTelemetry()
        #expect(NodeRun.bootstrapTelemetry() == nil)
    }
}
