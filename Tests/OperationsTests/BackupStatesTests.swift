import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal
@testable import HoldfastOperations

/// A cluster's backup has the states of untrimmed shards, and its restore does not depend on them.
@Suite(.queued, .endsIfHung) struct BackupStatesTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    private struct Tally: Entity {
        static let kind = "tally"
        static let commands: Commands<Self> = ["mark": Mark.self]
        enum Event: Codable { case marked }
        var marks = 0
        mutating func apply(_ event: Event) { marks += 1 }

        struct Mark: Command {
            func decide(_ tally: Tally) -> Decision<Event, Done> { Decision(.marked) }
        }
    }

    /// The same kind and version, with another `apply`.
    private struct DoubleTally: Entity {
        static let kind = "tally"
        static let commands: Commands<Self> = ["mark": Mark.self]
        enum Event: Codable { case marked }
        var marks = 0
        mutating func apply(_ event: Event) { marks += 2 }

        struct Mark: Command {
            func decide(_ tally: DoubleTally) -> Decision<Event, Done> { Decision(.marked) }
        }
    }

    private func start(_ name: String, _ kind: any Entity.Type = Counter.self) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [kind])
        try await node.waitUntilReady()
        return node
    }

    /// Adds 1 to each of the counters `times` times, and restarts the node, which makes it write its checkpoints.
    private func startWithStates(of ids: [String], times: Int = 3) async throws -> Node {
        let node = try await start("one")
        let counters = try await node.entities(Counter.self, shards: 2)
        for _ in 0..<times { for id in ids { try await counters[id].send(Counter.Increment(by: 1)) } }
        await node.stop()
        return try await start("one")
    }

    private func backUp(_ node: Node, released: () -> Void = {}) async throws {
        let cluster = try await Cluster.connect(to: [node.address])
        _ = try await Backups.copy(
            cluster, into: "\(folder)/backup", within: hangLimit, released: released, copying: { _, _ in })
        await cluster.close()
        await node.stop()
    }

    /// The first column of each row.
    private func rows(_ query: String, in path: String = "backup/shards.db") throws -> [String] {
        let connection = try Connection(path: "\(folder)/\(path)", access: .readOnly)
        defer { connection.close() }
        let row = try connection.prepare(query)
        var rows: [String] = []
        while try row.step() { rows.append(row.text(0)) }
        return rows
    }

    private func balances(in path: String = "backup/shards.db") throws -> [String] {
        try rows("SELECT entity || ' ' || balance FROM counters ORDER BY entity", in: path)
    }

    @Test func `the views of a backup read no entry that a state includes`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let ids = ["a", "b", "c", "d", "e", "f"]
        let node = try await startWithStates(of: ids)
        try await node.entities(Counter.self, shards: 2)["a"].send(Counter.Increment(by: 10))
        try await backUp(node)
        #expect(try balances() == ["a 13", "b 3", "c 3", "d 3", "e 3", "f 3"])
        #expect(try rows("SELECT count(*) FROM entity_states WHERE kind = 'counter'") == ["6"])
        #expect(try rows("SELECT count(*) FROM events WHERE kind = 'counter'") == ["19"])
        #expect(try rows("SELECT complete || ' ' || shards_trimmed FROM journal_status") == ["1 0"])
        let readInVain = """
            SELECT count(*) FROM journal AS j JOIN checkpoints AS c USING (replica)
            WHERE j.log_index <= c.log_index AND j.position >= (SELECT min(first_position) FROM view_bounds)
            """
        #expect(try rows(readInVain) == ["0"])
        try Backups.verify("\(folder)/backup", kinds: [Counter.self])
    }

    @Test func `a restore to any time before or after the states is exact`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await startWithStates(of: ["a"])
        try await node.entities(Counter.self, shards: 2)["a"].send(Counter.Increment(by: 1))
        try await backUp(node)
        let times = try rows("SELECT recorded_at FROM journal WHERE entity = 'a'").compactMap { Int64($0) }
        try #require(times.count == 4)
        for time in Set(times) {
            let until = Moment(WallTime(milliseconds: time))
            try Backups.restore("\(folder)/backup", to: "\(folder)/\(time)", options: RestoreOptions(until: until))
            #expect(try balances(in: "\(time)/journal.db") == ["a \(times.count { $0 <= time })"])
        }
    }

    @Test func `an entity that is erased after its state was copied is not in the backup`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await startWithStates(of: ["erased-id", "kept"])
        let counter = try await node.entities(Counter.self, shards: 2)["erased-id"]
        var erasure: Task<UInt64, any Error>?
        try await backUp(node) {
            erasure = erasure ?? Task { try await counter.erase().revision }
            block("the overwriting") {
                (try? rows("SELECT 1 FROM journal WHERE entity = 'erased-id'", in: "one/journal.db")) == []
            }
        }
        #expect(try balances() == ["kept 3"])
        #expect(try rows("SELECT entity FROM entity_states WHERE kind = 'counter'") == ["kept"])
        let bytes = try #require(FileManager.default.contents(atPath: "\(folder)/backup/shards.db"))
        #expect(bytes.range(of: Data("erased-id".utf8)) == nil)
    }

    @Test func `a restore rebuilds the states with its own code`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one", Tally.self)
        try await node.entities(Tally.self, shards: 1)["t"].send(Tally.Mark())
        await node.stop()
        try await backUp(try await start("one", Tally.self))
        let marks = "SELECT json_extract(state, '$.marks') FROM entity_states WHERE kind = 'tally'"
        #expect(try rows(marks) == ["1"])
        #expect(throws: OperationFailure.self) { try Backups.verify("\(folder)/backup", kinds: [DoubleTally.self]) }

        var options = RestoreOptions()
        options.kinds = [DoubleTally.self]
        try Backups.restore("\(folder)/backup", to: "\(folder)/two", options: options.withoutList)
        let restored = try await start("two", DoubleTally.self)
        #expect(try await restored.entities(DoubleTally.self, shards: 1)["t"].state().state.marks == 2)
        await restored.stop()
    }

    /// Leaves the journal of a node whose tally “t” has two marks, and a placeholder for its state.
    private func writePlaceholder(isTrimmed: Bool) async throws {
        let node = try await start("one", Tally.self)
        for _ in 0..<2 { try await node.entities(Tally.self, shards: 1)["t"].send(Tally.Mark()) }
        await node.stop()
        let reader = try JournalReader(directory: "\(folder)/one")
        let group = try #require(try reader.shards().first { $0.shard == "tally/0" }).group
        var checkpoint = try #require(try reader.residentCheckpoint(of: group))
        reader.close()
        let placeholder = StoredState(revision: 2, state: Array("null".utf8), version: 0)
        checkpoint.state.entities = [EntityRow(entity: Array("t".utf8), stored: placeholder)]
        var batch = WriteBatch()
        batch.checkpoint(group, at: checkpoint.point, checkpoint.state)
        if isTrimmed { batch.trim(group, before: checkpoint.point.index) }
        let file = try JournalFile.openRecovered(directory: "\(folder)/one")
        try file.write(batch)
        try file.close()
    }

    @Test func `a backup has the log instead of a checkpoint with placeholders`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await writePlaceholder(isTrimmed: false)
        try await backUp(try await start("one"))
        #expect(try rows("SELECT state FROM entity_states WHERE kind = 'tally'") == [])
        #expect(try rows("SELECT count(*) FROM events WHERE kind = 'tally'") == ["2"])
    }

    @Test func `a state that is lost fails backups until its entity is erased`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await writePlaceholder(isTrimmed: true)
        let node = try await start("one", Tally.self)
        let cluster = try await Cluster.connect(to: [node.address])
        let failure = await #expect(throws: OperationFailure.self) {
            try await Backups.take(of: cluster, to: "\(folder)/refused", timeout: hangLimit)
        }
        #expect(failure?.message.contains("placeholder") == true)
        await cluster.close()
        _ = try await node.entities(Tally.self, shards: 1)["t"].erase()
        await node.stop()
        try await backUp(try await start("one", Tally.self))
    }

    @Test func `a file with a lost state fails verification, and is restored with a note`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await writePlaceholder(isTrimmed: true)
        #expect(throws: OperationFailure.self) { try Backups.verify("\(folder)/one/journal.db") }
        let report = try Backups.restore(
            "\(folder)/one/journal.db", to: "\(folder)/two", options: RestoreOptions().withoutList)
        #expect(report.notes?.contains { $0.contains("placeholder") } == true)
    }
}
