import Dispatch
import HoldfastPrimitives
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastTransport

@Suite(.queued, .endsIfHung) final class HostLookupTests: Sendable {
    /// Resolves every name to loopback, but those that begin with "slow" only once they are released.
    private final class NameServer: Sendable {
        let lookups = Mutex<[String: Int]>([:])
        let held = DispatchGroup()

        init() { held.enter() }

        func resolve(_ host: String) -> [SocketAddress] {
            lookups.withLock { $0[host, default: 0] += 1 }
            if host.hasPrefix("slow") { held.wait() }
            return [try! SocketAddress(ipAddress: "127.0.0.1", port: 0)]
        }
    }

    private let server = NameServer()
    private let lookups: HostLookups
    private let loop = MultiThreadedEventLoopGroup.singleton.next()

    init() { lookups = HostLookups(resolve: server.resolve) }

    private func ask(_ host: String, port: Int = 1, within limit: Span = .seconds(180)) -> EventLoopFuture<
        [SocketAddress]
    > {
        lookups.addresses(of: NetworkAddress(host: host, port: port), within: limit, on: loop)
    }

    @Test func `names that hang delay no other, however many there are`() async throws {
        let hanging = (0..<100).map { ask("slow\($0)") }
        #expect(try await ask("fast", port: 7).get().map(\.port) == [7])
        server.held.leave()
        for lookup in hanging { #expect(try await lookup.get().count == 1) }
    }

    @Test func `callers share the lookup in flight, and those that gave up leave nothing behind`() async throws {
        for _ in 0..<20 {
            let error = await #expect(throws: TransportError.self) { try await ask("slow", within: .zero).get() }
            #expect(error?.code == .timedOut)
        }
        #expect(lookups.waiting(for: "slow") == 0)
        let patient = [1, 2].map { ask("slow", port: $0) }
        server.held.leave()
        #expect(try await EventLoopFuture.whenAllSucceed(patient, on: loop).get().map { $0[0].port } == [1, 2])
        #expect(server.lookups.withLock { $0 } == ["slow": 1])
        // A name may get another address at any time.
        _ = try await ask("slow").get()
        #expect(server.lookups.withLock { $0 } == ["slow": 2])
    }

    @Test func `a loop that shuts down ends its waits`() async throws {
        defer { server.held.leave() }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let hasFailed = Atomic(false)
        lookups.addresses(of: NetworkAddress(host: "slow", port: 1), within: .seconds(180), on: group.next())
            .whenFailure { _ in hasFailed.store(true, ordering: .relaxed) }
        try await group.shutdownGracefully()
        let didFail = hasFailed.load(ordering: .relaxed)
        #expect(didFail && lookups.waiting(for: "slow") == 0)
    }

    @Test func `a dead member's name delays neither another peer nor a client`() async throws {
        defer { server.held.leave() }
        var settings = Network.settings
        settings.lookups = lookups
        try await Network.run { network in
            let (one, two) = (try await network.node(1, settings: settings), try await network.node(2))
            let dead = PeerEndpoint(node: NodeID(3), address: NetworkAddress(host: "slow", port: 1))
            let named = NetworkAddress(host: "two", port: two.address.port)
            one.setPeers([dead, PeerEndpoint(node: NodeID(2), address: named)])
            try await one.until { one.events.contains(.up(2, start: 1, .outbound)) }

            let stuck = network.client(to: dead.address, settings: settings)
            let client = network.client(to: named, settings: settings)
            try await client.until { client.welcome != nil }
            client.connection.close()
            try await stuck.until { stuck.end != nil }
            #expect(
                stuck.end?.code == .timedOut && stuck.end?.message.contains("looking up the host of slow:1") == true)
        }
        #expect(server.lookups.withLock { $0["slow"] } == 1)
    }
}
