import Foundation
import Holdfast
import HoldfastPrimitives
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastTransport

/// A cluster of host names, in which the lookup of one name never returns.
@Suite(.queued, .endsIfHung) final class SlowHostTests: Sendable {
    private final class NameServer: Sendable {
        /// The name that hangs, and how many lookups of it have begun.
        let slow = Mutex((name: "retired", lookups: 0))
        let held = DispatchGroup()

        init() { held.enter() }

        func resolve(_ host: String) -> [SocketAddress] {
            let isSlow = slow.withLock { slow in
                if host == slow.name { slow.lookups += 1 }
                return host == slow.name
            }
            guard isSlow else { return [try! SocketAddress(ipAddress: "127.0.0.1", port: 0)] }
            held.wait()
            return []
        }
    }

    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"
    private let reservations: [PortReservation]
    private let server = NameServer()
    private let lookups: HostLookups

    init() throws {
        reservations = try (0..<3).map { _ in try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0)) }
        lookups = HostLookups(resolve: server.resolve)
    }

    deinit {
        server.held.leave()
        for reservation in reservations { reservation.end() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    private func address(_ position: Int) -> String { "db\(position):\(reservations[position].port)" }

    private func start(_ position: Int, seeds: [String]) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(position)")
        configuration.listenAddress = "127.0.0.1:\(reservations[position].port)"
        configuration.advertisedAddress = address(position)
        configuration.seeds = seeds
        var starter = try await NodeStarter(configuration)
        starter.network.lookups = lookups
        return try await starter.start([Counter.self], on: MultiThreadedEventLoopGroup(numberOfThreads: 1))
    }

    @Test(arguments: ["retired", "db2"])
    func `the nodes restart although the name of a seed or a dead member hangs`(slow: String) async throws {
        let seeds = slow == "retired" ? ["retired:1", address(0)] : [address(0)]
        var nodes = [try await start(0, seeds: [])]
        for position in 1...2 { nodes.append(try await start(position, seeds: seeds)) }
        try await nodes[0].waitFor(members: 3)
        let counters = try await nodes[0].entities(Counter.self, shards: 1)
        try await nodes[0].waitUntilSettled(timeout: hangLimit)
        _ = try await counters["calls"].send(Counter.Increment(by: 1))
        for node in nodes { await node.abandon() }

        server.slow.withLock { $0.name = slow }
        nodes = [try await start(0, seeds: seeds), try await start(1, seeds: seeds)]
        for node in nodes { try await node.waitUntilReady() }
        let restarted = try await nodes[1].entities(Counter.self, shards: 1)
        #expect(try await restarted["calls"].state().state.balance == 1)
        #expect(server.slow.withLock { $0.lookups } == 1)
        for node in nodes { await node.abandon() }
        try await wait("the end of the dials") { lookups.waiting(for: slow) == 0 }
    }

    @Test func `a seed is not asked again while the last question is open`() async throws {
        try await start(0, seeds: []).stop()
        let node = try await start(0, seeds: ["retired:1"])
        let waiting = try await node.onLoop { [lookups] core in
            for _ in 0..<10 { core.identify(NetworkAddress(host: "retired", port: 1)) }
            return core.loop.submit { lookups.waiting(for: "retired") }
        }.get()
        #expect(try #require(waiting) <= 1)
        await node.stop()
        try await wait("the end of the probe") { lookups.waiting(for: "retired") == 0 }
    }
}
