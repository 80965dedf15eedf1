import Foundation
import Holdfast
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTransport
import InMemoryLogging
import Logging
import TestSupport
import Testing

@testable import HoldfastNode

/// Starts that would make a second cluster, and clusters that meet.
@Suite(.queued, .endsIfHung)
final class TwoClustersTests: Sendable {
    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"
    /// Held throughout, so that no other test's node gets an address that a cluster here remembers.
    private let reservations: [PortReservation]

    init() throws {
        reservations = try (0..<3).map { _ in try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0)) }
    }

    deinit {
        for reservation in reservations { reservation.end() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    private func address(_ position: Int) -> String { "127.0.0.1:\(reservations[position].port)" }

    private func configuration(_ name: String, at position: Int, seeds: [Int] = []) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = address(position)
        configuration.seeds = seeds.map(address)
        return configuration
    }

    private func start(_ configuration: NodeConfiguration) async throws -> Node {
        let node = try await Node.start(configuration)
        try await node.waitUntilReady()
        return node
    }

    private func waitForReport(on node: Node, of other: Node) async throws {
        let (own, theirs) = try await (node.clusterMap().cluster, other.clusterMap().cluster)
        let problem = try await eventually(every: .milliseconds(50)) {
            try await node.clusterMap().problems.first { $0.type == .twoClusters }
        } until: {
            $0 != nil
        }
        let message = try #require(problem).message
        #expect(problem?.subject == "\(theirs)")
        #expect(["\(own)", "\(theirs)", other.address].allSatisfy { message.contains($0) }, "\(message)")
    }

    @Test func `of three clusters that start together with the same seeds, at most one serves`() async throws {
        for position in 0..<3 { try await start(configuration("\(position)", at: position)).stop() }
        let results = await withTaskGroup(of: Result<Node, any Error>.self) { group in
            for position in 0..<3 {
                let configuration = configuration("\(position)", at: position, seeds: [0, 1, 2])
                group.addTask {
                    do { return .success(try await Node.start(configuration)) } catch { return .failure(error) }
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        let serving = results.compactMap { try? $0.get() }
        #expect(serving.count <= 1)
        for node in serving { await node.stop() }
        for case .failure(let error) in results {
            #expect((error as? NodeError)?.code == .refused)
            let advice = ["cluster log --connect", "If the seed is outdated", "If this node is", "without that seed"]
            #expect(advice.allSatisfy { "\(error)".contains($0) }, "\(error)")
        }
        // A refused start leaves the port and the data usable.
        for position in 0..<3 { try await start(configuration("\(position)", at: position)).stop() }
    }

    @Test func `the survivor reports a node that has yielded, until a member takes its address`() async throws {
        try await start(configuration("yielding", at: 1)).stop()
        let survivor = try await start(configuration("survivor", at: 0))
        await #expect(throws: NodeError.self) { try await Node.start(configuration("yielding", at: 1, seeds: [0, 1])) }
        func reportsNextYear() async throws -> [String] {
            try await survivor.onLoop { $0.otherClusters.problems(now: $0.clock.now + .seconds(365 * 86_400)) }
                .map(\.message)
        }
        #expect(try await reportsNextYear().map { $0.contains("whose start at \(address(1))") } == [true])
        try await wait("the report") {
            try await survivor.clusterMap().problems.contains { $0.type == .twoClusters }
        }
        let emptied = try await start(configuration("emptied", at: 1, seeds: [0, 1]))
        #expect(try await reportsNextYear().isEmpty)
        await emptied.stop()
        await survivor.stop()
    }

    @Test func `a copy of the only member's directory is refused while the original runs at a seed`() async throws {
        try await start(configuration("original", at: 0)).stop()
        try FileManager.default.copyItem(atPath: "\(folder)/original", toPath: "\(folder)/copy")
        var own = configuration("original", at: 0, seeds: [1])
        own.seeds.append("localhost:\(reservations[0].port)")
        let original = try await start(own)
        let error = await #expect(throws: NodeError.self) {
            try await Node.start(configuration("copy", at: 1, seeds: [0, 1])).stop()
        }
        #expect(error?.code == .refused && "\(String(describing: error))".contains("copies of each other"))
        #expect(original.failure == nil)
        await original.stop()
    }

    @Test func `a first node that has lost its disk stops, also after a restart`() async throws {
        let first = try await start(configuration("first", at: 0))
        let second = try await start(configuration("second", at: 1, seeds: [0]))
        try await second.waitFor(members: 2)
        await first.stop()
        let emptied = try await Node.start(configuration("empty", at: 0))
        try await wait("the node's end") { emptied.failure != nil }
        let failure = try #require(emptied.failure as? NodeError)
        #expect(failure.code == .refused && failure.message.contains("--seed \(address(1))"))
        await emptied.stop()
        let again = await #expect(throws: NodeError.self) { try await Node.start(configuration("empty", at: 0)).stop() }
        #expect(again?.message == failure.message)
        #expect(second.failure == nil)
        await second.stop()
    }

    @Test func `only a peer's call in the first minute of an empty cluster reveals a lost disk`() {
        let founded = WallTime(milliseconds: 1_000_000)
        func isRevealed(
            by role: Hello.Role = .peerMain, after seconds: Int64 = 59, acts: [OperatorAct] = [], hasSeeds: Bool = false
        ) -> Bool {
            SecondCluster(directory: DataDirectory(path: folder), cluster: .zero, foundedAt: hasSeeds ? nil : founded)
                .isRevealed(
                    by: Hello(role: role, identity: .client()), acts: acts,
                    now: WallTime(milliseconds: founded.milliseconds + seconds * 1_000))
        }
        #expect(isRevealed())
        #expect(!isRevealed(by: .client) && !isRevealed(by: .joiner) && !isRevealed(hasSeeds: true))
        #expect(!isRevealed(after: 60) && !isRevealed(after: -1))
        #expect(!isRevealed(acts: [.restore(of: .random())]))
    }

    @Test func `a cluster with seeds at a member's address is reported by both, and stops neither`() async throws {
        try await start(configuration("stranger", at: 2)).stop()
        let first = try await start(configuration("first", at: 0))
        let second = try await start(configuration("second", at: 1, seeds: [0]))
        try await second.waitFor(members: 2)
        await first.stop()
        let stranger = try await start(configuration("stranger", at: 0, seeds: [0]))
        try await waitForReport(on: stranger, of: second)
        try await waitForReport(on: second, of: stranger)
        #expect(stranger.failure == nil && second.failure == nil)
        await stranger.stop()
        await second.stop()
    }

    @Test func `a cluster that appears at a seed later is reported by both`() async throws {
        try await start(configuration("old", at: 0)).stop()
        let old = try await start(configuration("old", at: 0, seeds: [0, 1]))
        let new = try await start(configuration("new", at: 1))
        try await waitForReport(on: old, of: new)
        try await waitForReport(on: new, of: old)
        await old.stop()
        await new.stop()
    }

    @Test func `a node says when it creates a cluster, and only then`() async throws {
        let log = InMemoryLogHandler()
        var configuration = configuration("data", at: 0)
        configuration.logger = Logger(label: "test") { _ in log }
        for _ in 1...2 { try await start(configuration).stop() }
        let notices = log.entries.filter { "\($0.message)".contains("creating a new cluster") }
        #expect(notices.map { $0.metadata["path"]?.description } == [configuration.dataDirectory])
        #expect(DataDirectory(path: "~/data").absolutePath == FileManager.default.currentDirectoryPath + "/~/data")
    }

    @Test func `a backup's files are refused, unless there is a journal beside them`() async throws {
        let used = configuration("used", at: 0)
        let copied = configuration("copied", at: 0)
        try await start(used).stop()
        for directory in [used.dataDirectory, copied.dataDirectory] {
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            for name in ["manifest.json", "shards.db"] {
                try Data().write(to: URL(fileURLWithPath: "\(directory)/\(name)"))
            }
        }
        let error = try await #require(throws: NodeError.self) { try await Node.start(copied) }
        #expect(
            error.code == .configuration && error.message.contains("journal restore --from \(copied.dataDirectory)"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: copied.dataDirectory).count == 2)
        try await start(used).stop()
    }

    @Test(arguments: [false, true])
    func `data that was finalized to a newer format is refused`(isCheckpointed: Bool) async throws {
        var newer = configuration("data", at: 0)
        newer.engine.formats = FormatVersion.oldest...FormatVersion.newest + 1
        if isCheckpointed { newer.engine.checkpointEntries = 1 }
        let node = try await start(newer)
        _ = try await node.entities(Counter.self, shards: 1)
        if isCheckpointed { await node.stop() } else { await node.abandon() }
        let current = configuration("data", at: 0)
        let error = try await #require(throws: NodeError.self) { try await Node.start(current) }
        #expect(error.code == .newerVersion && error.message.contains("format \(FormatVersion.newest + 1)"))
    }
}

@Suite(.queued) struct OtherClustersTests {
    private let own = UniqueID(high: 1, low: 1)
    private let other = UniqueID(high: 2, low: 2)

    private func identity(_ cluster: UniqueID, node: UInt32?, port: Int) -> HandshakeIdentity {
        HandshakeIdentity(
            cluster: cluster, node: node.map { NodeID($0) }, file: .zero, starts: StartHistory(), address: "h:\(port)")
    }

    @Test func `a problem lasts as long as the meetings repeat, however many there are`() {
        var clusters = OtherClusters(cluster: own, node: NodeID(1))
        clusters.met(identity(own, node: 2, port: 1), now: .zero)
        clusters.met(identity(other, node: nil, port: 2), now: .zero)
        #expect(clusters.problems(now: .zero).isEmpty)
        for port in 1...1_000 { clusters.met(identity(other, node: 1, port: port), now: .zero) }
        let end = Instant.zero + OtherClusters.lifetime
        #expect(
            clusters.problems(now: end).map { $0.message.hasSuffix("\(OtherClusters.countMax - 3) more") } == [true])
        let later = end + .milliseconds(1)
        #expect(clusters.problems(now: later).isEmpty)
        clusters.met(identity(other, node: 1, port: 2_000), now: later)
        #expect(clusters.problems(now: later).map { $0.message.hasSuffix("h:2000") } == [true])
    }

    @Test func `a yield is not ended by late responses of that node, or by other members`() {
        var clusters = OtherClusters(cluster: own, node: NodeID(1))
        for port in 1...1_000 { clusters.yielded(identity(other, node: 1, port: port)) }
        clusters.met(identity(other, node: 1, port: 1), now: .zero)
        for port in 2...OtherClusters.countMax { clusters.admitted(identity(own, node: 2, port: port)) }
        let later = Instant.zero + OtherClusters.lifetime + .seconds(1)
        #expect(clusters.problems(now: later).map { $0.message.contains("at h:1 has failed") } == [true])
        clusters.admitted(identity(own, node: 3, port: 1))
        #expect(clusters.problems(now: later).isEmpty)
    }

    @Test func `a seed is asked only while no connected member is known to be there`() {
        var clusters = OtherClusters(cluster: own, node: NodeID(1))
        let (member, alias) = (NetworkAddress(host: "h", port: 2), NetworkAddress(host: "alias", port: 2))
        clusters.follow([PeerEndpoint(node: NodeID(2), address: member)])
        clusters.found(identity(own, node: 2, port: 2), at: alias, now: .zero)
        #expect(clusters.unexplained(among: [member, alias]) == [alias])
        clusters.connected(NodeID(2))
        clusters.found(identity(own, node: 2, port: 2), at: alias, now: .zero)
        #expect(clusters.unexplained(among: [member, alias]).isEmpty)
        clusters.follow([])
        #expect(clusters.unexplained(among: [member, alias]) == [member, alias])
    }
}
