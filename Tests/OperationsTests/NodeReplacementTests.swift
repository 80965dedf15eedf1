import Foundation
import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@Suite(.queued, .endsIfHung)
struct NodeReplacementTests {
    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID())"

    private func configuration(_ name: String, seeds: [String]) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        (configuration.listenAddress, configuration.seeds, configuration.name) = ("127.0.0.1:0", seeds, name)
        return configuration
    }

    private func startThree() async throws -> (Node, Node, Node) {
        let one = try await Node.start(configuration("one", seeds: []), kinds: [Counter.self])
        _ = try await one.entities(Counter.self, shards: 2)
        let two = try await Node.start(configuration("two", seeds: [one.address]), kinds: [Counter.self])
        let three = try await Node.start(configuration("three", seeds: [one.address]), kinds: [Counter.self])
        try await one.waitUntilSettled(members: 3)
        return (one, two, three)
    }

    @Test func `a repair that times out after it has replaced the node has an unknown outcome, and keeps the pins`()
        async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (one, two, three) = try await startThree()
        _ = try await one.change(.move(group: one.clusterMap().group("counter/1"), node: three.id))
        await three.stop()
        let failure = await #expect(throws: OperationFailure.self) {
            _ = try await NodeReplacement.run(
                configuration("three", seeds: [one.address]), kinds: [Counter.self], timeout: .zero)
        }
        #expect(failure?.kind == .outcomeUnknown)
        #expect(try await one.status().shards.compactMap(\.pinned) == [NodeID(4)])
        for node in [two, one] { await node.stop() }
    }

    @Test(arguments: [false, true])
    func `a repair that was killed after it had set the files aside can be run again`(isWithin: Bool) async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (one, two, three) = try await startThree()
        await three.stop()
        let aside = "\(folder)/three\(isWithin ? "/" : ".")set-aside-20260301T120000Z"
        if isWithin { try FileManager.default.createDirectory(atPath: aside, withIntermediateDirectories: false) }
        let moved = isWithin ? "/journal.db" : ""
        try FileManager.default.moveItem(atPath: "\(folder)/three\(moved)", toPath: aside + moved)

        let again = configuration("three", seeds: [one.address])
        let done = try await NodeReplacement.run(again, kinds: [Counter.self])
        #expect(done.replaced == three.id.rawValue && done.setAside.hasSuffix("set-aside-20260301T120000Z"))

        // The files of a completed repair do not stand in for a lost journal.
        for name in ["journal.db", "journal.db-wal"] { unlink("\(folder)/three/\(name)") }
        let failure = await #expect(throws: OperationFailure.self) {
            _ = try await NodeReplacement.run(again, kinds: [Counter.self])
        }
        #expect(failure?.message.contains("no journal") == true)
        for node in [two, one] { await node.stop() }
    }

    @Test func `a repair gives the old node's pins and name to the new one`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (one, two, three) = try await startThree()
        _ = try await one.change(.move(group: one.clusterMap().group("counter/1"), node: three.id))
        await three.stop()

        let done = try await NodeReplacement.run(configuration("three", seeds: [one.address]), kinds: [Counter.self])
        #expect(done.newName == "three" && done.pinned == ["counter/1"])
        #expect(try await one.clusterMap().node("three").id == NodeID(4))
        #expect(try await one.status().shards.compactMap(\.pinned) == [NodeID(4)])
        for node in [two, one] { await node.stop() }
    }
}
