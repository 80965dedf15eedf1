import Foundation
import Holdfast
import HoldfastEngine
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

/// Nodes with `retain`, and an archiver that only reports positions.
@Suite(.queued, .endsIfHung)
struct ArchiveLeaseTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID())").path

    private final class Archive: Sendable {
        let id = UniqueID.random()
        let end = Mutex(LogIndex.zero)
        /// The nodes whose archiver runs now.
        let writers = Mutex<Set<NodeID>>([])

        func run(on node: Node) async {
            try? await node.whileArchiving(to: "/archive", as: "node \(node.id)", logger: node.logger) { [self] lease in
                try await lease.begin(archive: id)
                writers.withLock { _ = $0.insert(node.id) }
                defer { writers.withLock { _ = $0.remove(node.id) } }
                while true {
                    lease.archived([GroupID(1): (end.withLock { $0 }, Term(1))])
                    try await Task.sleep(for: .milliseconds(100))
                }
            }
        }
    }

    private func start(_ name: String, seed: Node? = nil, archive: Archive?) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        (configuration.listenAddress, configuration.seeds) = ("127.0.0.1:0", seed.map { [$0.address] } ?? [])
        configuration.engine.checkpointEntries = 10
        (configuration.engine.retainedEntries, configuration.engine.unreadEntriesMax) = (5, 0)
        if let archive { configuration.archiver = { await archive.run(on: $0) } }
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        return node
    }

    /// Waits until a node has trimmed the counters' log up to an entry at least.
    /// - Returns: the last trimmed entry.
    private func trimmed(on name: String, atLeast wanted: UInt64) async throws -> UInt64 {
        while true {
            let reader = try JournalReader(directory: "\(folder)/\(name)")
            let first = try reader.shards().first { $0.group == GroupID(1) }?.firstIndex.rawValue ?? 0
            reader.close()
            if first > wanted { return first - 1 }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    @Test func `every replica trims exactly what is archived, until archiving is stopped`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let archive = Archive()
        let one = try await start("one", archive: archive)
        let counters = try await one.entities(Counter.self, shards: 1)
        for _ in 1...100 { try await counters["c"].send(Counter.Increment(by: 1)) }
        archive.end.withLock { $0 = LogIndex(20) }
        #expect(try await trimmed(on: "one", atLeast: 20) == 20)

        // The third node knows of the archive only from the directory.
        let two = try await start("two", seed: one, archive: archive)
        let three = try await start("three", seed: one, archive: nil)
        try await one.waitUntilSettled(members: 3)
        #expect(archive.writers.withLock { $0 } == [one.id])
        await one.abandon()
        // The others trim behind checkpoints of their own.
        let survivors = try await two.entities(Counter.self, timeout: hangLimit)
        for _ in 1...30 { try await survivors["c"].send(Counter.Increment(by: 1)) }
        archive.end.withLock { $0 = LogIndex(40) }
        for name in ["two", "three"] { #expect(try await trimmed(on: name, atLeast: 40) == 40) }
        #expect(archive.writers.withLock { $0 } == [two.id])

        let refusal = await #expect(throws: Failure.self) { try await three.stopArchiving(timeout: hangLimit) }
        #expect(refusal?.message.hasPrefix("node 2 is archiving") == true)
        await two.stop()
        let again = try await start("two", seed: three, archive: nil)
        #expect(try await three.stopArchiving(timeout: hangLimit) == "/archive")
        #expect(try await trimmed(on: "three", atLeast: 80) >= 80)
        #expect(try await three.stopArchiving(timeout: hangLimit) == nil)
        for node in [again, three] { await node.stop() }
    }
}
