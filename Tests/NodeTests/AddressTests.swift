import Foundation
import Holdfast
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastNode
import HoldfastProtocol
import HoldfastTransport
import TestSupport
import Testing

/// The addresses that a node listens on and tells others, and how nodes find it again.
@Suite(.queued, .endsIfHung)
struct AddressTests {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path

    func configuration(_ name: String, listen: String = "127.0.0.1:0", seeds: [String] = []) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = listen
        configuration.seeds = seeds
        configuration.isInsecureAllowed = true
        return configuration
    }

    @Test(arguments: ["0.0.0.0:0", "[::]:0"])
    func `a node that listens on all addresses advertises a reachable one`(_ listen: String) async throws {
        let node = try await Node.start(configuration("a", listen: listen), kinds: [Counter.self])
        try await node.waitUntilReady()
        let advertised = try #require(try await node.clusterMap().members.first).address.description
        #expect(advertised == node.advertisedAddress)
        #expect(try !NetworkAddress(parsing: advertised).isWildcard, "\(advertised)")
        let cluster = try await Cluster.connect(to: [advertised])
        #expect(try await cluster.clusterMap().members.count == 1)
        await cluster.close()
        await node.stop()
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test(arguments: ["0.0.0.0:7400", "[::]:7400", "0:7400", "[::ffff:0.0.0.0]:7400", "db1"])
    func `an unreachable address is not advertised`(_ address: String) async throws {
        var configuration = configuration("b")
        configuration.advertisedAddress = address
        let error = await #expect(throws: NodeError.self) { _ = try await Node.start(configuration) }
        #expect(error?.code == .configuration, "\(String(describing: error))")
        #expect(!FileManager.default.fileExists(atPath: folder), "a setting is refused before anything is made")
    }

    @Test func `a node on localhost is reached at both of its addresses`() async throws {
        let node = try await Node.start(configuration("c", listen: "localhost:0"))
        try await node.waitUntilReady()
        let port = try NetworkAddress(parsing: node.address).port
        let hasIPv6 = (try? PortReservation(NetworkAddress(host: "::1", port: 0)))?.end() != nil
        for host in ["127.0.0.1", "localhost"] + (hasIPv6 ? ["[::1]"] : []) {
            let cluster = try await Cluster.connect(to: ["\(host):\(port)"], timeout: hangLimit)
            await cluster.close()
        }
        await node.stop()
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test func `nodes that come back on each other's addresses at once find each other without seeds`() async throws {
        let one = try await Node.start(configuration("one"), kinds: [Counter.self])
        try await one.waitUntilReady()
        let two = try await Node.start(configuration("two", seeds: [one.address]), kinds: [Counter.self])
        try await one.waitFor(members: 2)
        let counters = try await one.entities(Counter.self, shards: 2)
        try await one.waitUntilSettled()
        _ = try await counters["alice"].send(Counter.Increment(by: 7))
        let addresses = [one.address, two.address]
        await one.stop()
        await two.stop()

        async let first = Node.start(configuration("one", listen: addresses[1]), kinds: [Counter.self])
        async let second = Node.start(configuration("two", listen: addresses[0]), kinds: [Counter.self])
        let back = try await [first, second]
        for node in back { try await node.waitUntilReady() }
        let same = try await back[1].entities(Counter.self, shards: 2)
        #expect(try await same["alice"].ask(Counter.Balance()) == 7)
        for node in back { await node.stop() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test(arguments: 0..<4) func `seeds that each list themselves first still found one cluster`(_ round: Int)
        async throws
    {
        let reservations = try (0..<3).map { _ in try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0)) }
        let addresses = reservations.map { "127.0.0.1:\($0.port)" }
        for reservation in reservations { reservation.end() }
        let nodes = try await withThrowingTaskGroup(of: Node.self) { group in
            for (position, address) in addresses.enumerated() {
                var configuration = configuration("\(round)-\(position)", listen: address)
                configuration.seeds = [address] + addresses.filter { $0 != address }
                configuration.foundsAsFirstSeed = true
                group.addTask { [configuration] in try await Node.start(configuration) }
            }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        for node in nodes { try await node.waitUntilReady() }
        var clusters: Set<String> = []
        for node in nodes { clusters.insert("\(try await node.clusterMap().cluster)") }
        #expect(clusters.count == 1)
        for node in nodes { await node.stop() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test func `a request for one replica names the advertised address that cannot be reached`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let closed = try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0))
        defer { closed.end() }
        var configuration = configuration("tunnel", listen: "127.0.0.1:0")
        configuration.advertisedAddress = "127.0.0.1:\(closed.port)"
        try await withNode(configuration) { node in
            try await node.waitUntilReady()
            let cluster = try await Cluster.connect(to: [node.address], timeout: hangLimit)
            let failure = await #expect(throws: Failure.self) {
                try await cluster.replicaStatus(of: .directory, on: node.id, timeout: .milliseconds(100))
            }
            #expect(failure?.message.contains("advertised address \(node.advertisedAddress)") == true)
            await cluster.close()
        }
    }

    @Test func `a cluster is founded although a seed is slow to answer`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let reservations = try (0..<2).map { _ in try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0)) }
        let ports = reservations.map(\.port)
        for reservation in reservations { reservation.end() }
        try await LoopbackServer.run {
            try await LoopbackServer.relay($0, to: ports[1], after: .milliseconds(400))
        } during: { slow in
            let nodes = try await withThrowingTaskGroup(of: Node.self) { group in
                for port in ports {
                    var configuration = configuration(
                        "\(port)", listen: "127.0.0.1:\(port)", seeds: [ports[0], slow].map { "127.0.0.1:\($0)" })
                    (configuration.foundsAsFirstSeed, configuration.joinTimeout) = (true, .seconds(30))
                    group.addTask { [configuration] in try await Node.start(configuration) }
                }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(try await nodes[0].waitFor(members: 2) == 2)
            for node in nodes { await node.stop() }
        }
    }
}
