import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastOperations

/// Backups, restores, exports and imports of a cluster that trims its logs.
@Suite(.queued, .endsIfHung) struct RetainedHistoryTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    private func start(
        _ name: String, retaining count: Int?, format: UInt32 = FormatVersion.newest, seeds: [String] = []
    ) async throws
        -> Node
    {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        (configuration.engine.checkpointEntries, configuration.engine.retainedEntries) = (20, count)
        (configuration.engine.unreadEntriesMax, configuration.seeds) = (0, seeds)
        configuration.engine.formats = FormatVersion.oldest...format
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        return node
    }

    private func reading<Value>(_ path: String, _ body: (JournalReader) throws -> Value) throws -> Value {
        let reader = try JournalReader(file: "\(folder)/\(path)")
        defer { reader.close() }
        return try body(reader)
    }

    private func shard(_ path: String) throws -> ShardStatus {
        try #require(try reading(path) { try $0.shards() }.first { $0.shard == "counter/0" })
    }

    private func revisions(_ path: String) throws -> [UInt64] {
        let group = try shard(path).group
        return try reading(path) { try $0.events(group, entity: Array("c".utf8), after: 0, limit: 999) }.map(\.revision)
    }

    private func exportAndImport(_ path: String, to name: String) throws {
        var text: [UInt8] = []
        _ = try reading(path) { reader in try Exporter.write(reader) { text += $0 } }
        try Data(text).write(to: URL(fileURLWithPath: "\(folder)/export"))
        var (lines, importer) = (try LineSource(path: "\(folder)/export"), Importer(name: "export"))
        defer { lines.end() }
        try importer.write(&lines, to: "\(folder)/\(name)") { _ in }
    }

    @Test func `a backup, its restore, and the import of its export have every event that the node keeps`() async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: 100)
        let counters = try await node.entities(Counter.self, shards: 1)
        for _ in 0..<200 { try await counters["c"].send(Counter.Increment(by: 1)) }
        while try revisions("one/journal.db") != Array(101...200) { try await Task.sleep(for: .milliseconds(20)) }
        let cluster = try await Cluster.connect(to: [node.address])
        try await Backups.take(of: cluster, to: "\(folder)/backup")
        await cluster.close()
        await node.stop()

        try Backups.verify("\(folder)/backup", kinds: [Counter.self])
        try Backups.restore("\(folder)/backup", to: "\(folder)/restored")
        try exportAndImport("backup/shards.db", to: "imported")
        for path in ["backup/shards.db", "restored/journal.db", "imported/journal.db"] {
            #expect(try revisions(path) == Array(101...200), "\(path)")
        }
        #expect(try reading("backup/shards.db") { try $0.verify() }.shardEntries == 100)
        for name in ["restored", "imported"] {
            let again = try await start(name, retaining: nil)
            let counter = try await again.entities(Counter.self, shards: 1)["c"]
            #expect(try await counter.send(Counter.Increment(by: 1)).reply == 201)
            await again.stop()
        }
    }

    @Test func `an export is a snapshot even if the first trim happens while it runs`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: 20)
        let counter = try await node.entities(Counter.self, shards: 1)["c"]
        for _ in 0..<10 { try await counter.send(Counter.Increment(by: 1)) }
        let before = try shard("one/journal.db")
        try #require(before.firstIndex == LogIndex(1))

        let (lines, output) = AsyncThrowingStream.makeStream(of: [UInt8].self)
        let trimming = DispatchGroup()
        trimming.enter()
        Thread.detachNewThread {
            do {
                _ = try reading("one/journal.db") { reader in
                    try Exporter.write(reader) { line in
                        output.yield(line)
                        trimming.wait()
                    }
                }
                output.finish()
            } catch { output.finish(throwing: error) }
        }
        var exported = lines.makeAsyncIterator()
        // The export now waits after its header.
        _ = try await exported.next()
        for _ in 0..<60 { try await counter.send(Counter.Increment(by: 1)) }
        while try shard("one/journal.db").firstIndex <= before.lastIndex {
            try await Task.sleep(for: .milliseconds(20))
        }
        trimming.leave()

        var found: [Int64] = []
        do {
            while let line = try await exported.next() {
                if let revision = try JSONValue.parse(line)["revision"]?.integer { found.append(revision) }
            }
        } catch { Issue.record(error) }
        #expect(found == Array(1...10))
        await node.stop()
    }

    @Test func `a backup succeeds although checkpoints pass its cut, and trimming goes on after it`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: 5)
        let counters = try await node.entities(Counter.self, shards: 1)
        try await counters["c"].send(Counter.Increment(by: 1))
        let load = Task { while !Task.isCancelled { _ = try? await counters["c"].send(Counter.Increment(by: 1)) } }
        defer { load.cancel() }
        while try shard("one/journal.db").firstIndex == LogIndex(1) { try await Task.sleep(for: .milliseconds(20)) }
        let cluster = try await Cluster.connect(to: [node.address])
        let (manifest, _, _) = try await Backups.copy(
            cluster, into: "\(folder)/backup", within: hangLimit,
            released: {
                // Several checkpoints, and ticks that would trim behind them.
                func checkpoint() -> LogIndex { (try? shard("one/journal.db").checkpointIndex) ?? .zero }
                let end = checkpoint() + 100
                block("checkpoints after the cut") { checkpoint() >= end }
                Thread.sleep(forTimeInterval: 0.2)
            }, copying: { _, _ in })
        await cluster.close()
        // Long before the pause would expire.
        let limit = ContinuousClock.now + .seconds(30)
        while try shard("one/journal.db").firstIndex.rawValue <= manifest.shards[0].index {
            try #require(ContinuousClock.now < limit)
            try await Task.sleep(for: .milliseconds(20))
        }
        load.cancel()
        await node.stop()
    }

    @Test func `a verification does not take entries that are trimmed meanwhile for damage`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: 5)
        let counter = try await node.entities(Counter.self, shards: 1)["c"]
        // Its answer shows that the shard is in the file.
        try await counter.send(Counter.Increment(by: 1))
        let load = Task { while !Task.isCancelled { _ = try? await counter.send(Counter.Increment(by: 1)) } }
        defer { load.cancel() }
        let cluster = try await Cluster.connect(to: [node.address])
        var trims: Set<LogIndex> = []
        while trims.count < 30 {
            let report = try await ClusterVerification(cluster, isQuick: false, limit: hangLimit).run()
            try #require(report.problems == [] && report.unchecked == [])
            trims.insert(try shard("one/journal.db").firstIndex)
        }
        load.cancel()
        await cluster.close()
        await node.stop()
    }

    @Test func `a backup is taken from the replica that keeps the most`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let one = try await start("one", retaining: 100)
        let counters = try await one.entities(Counter.self, shards: 1)
        var nodes = [one]
        for name in ["two", "three"] { nodes.append(try await start(name, retaining: 0, seeds: [one.address])) }
        try await one.waitFor(members: 3)
        while try await one.status().shards.contains(where: { $0.voters.count < 3 }) {
            try await Task.sleep(for: .milliseconds(20))
        }
        for _ in 0..<150 { try await counters["c"].send(Counter.Increment(by: 1)) }
        while try ["two", "three"].contains(where: { try shard("\($0)/journal.db").firstIndex < LogIndex(100) }) {
            try await Task.sleep(for: .milliseconds(20))
        }
        let cluster = try await Cluster.connect(to: [one.address])
        try await Backups.take(of: cluster, to: "\(folder)/backup")
        await cluster.close()
        for node in nodes { await node.stop() }
        #expect(try reading("backup/shards.db") { try $0.verify() }.shardEntries >= 100)
    }

    @Test func `an id that was erased and used again is imported`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: nil)
        let counter = try await node.entities(Counter.self, shards: 1)["c"]
        try await counter.send(Counter.Increment(by: 1))
        let erasure = try await counter.erase().revision
        try await counter.send(Counter.Increment(by: 7))
        await node.stop()
        try exportAndImport("one/journal.db", to: "imported")
        #expect(try revisions("imported/journal.db") == [erasure + 1])
    }

    @Test func `a paused handler stays paused after a restore and after an import`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", retaining: nil)
        let pause = try JSON.encode(DirectoryCommand.pauseEffects(handler: "mail"))
        _ = await node.perform(.cluster(.directory(pause)), timeout: hangLimit)
        await node.stop()
        try Backups.restore("\(folder)/one/journal.db", to: "\(folder)/restored", options: RestoreOptions().withoutList)
        try exportAndImport("one/journal.db", to: "imported")
        for name in ["restored", "imported"] {
            #expect(try reading("\(name)/journal.db") { try $0.replayDirectory() }.pausedEffects == ["mail"])
        }
    }
}
