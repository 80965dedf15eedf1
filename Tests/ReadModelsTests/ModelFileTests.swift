import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode
@testable import HoldfastReadModels

@Suite(.queued) struct ModelFileTests {
    let folder: TestFolder
    let feed = MadeUpFeed(batches: 6)

    init() throws { folder = try TestFolder() }

    private func open(_ name: String = "sums.db", _ projection: Projection = .sums) throws -> ModelFile {
        try ModelFile("\(folder.path)/\(name)", for: projection)
    }

    @Test func `only the owner may read the files, until an operator changes that`() async throws {
        let storage = ModelFolder(path: "\(folder.path)/sums.db", projection: .sums)
        let paths = ["", "-wal", "-shm", ".lock"].map { storage.path + $0 }
        func modes(_ paths: [String]) throws -> Set<Int?> {
            Set(try paths.map { try FileManager.default.attributesOfItem(atPath: $0)[.posixPermissions] as? Int })
        }
        let reader: DatabaseQueue
        do {
            let (file, rebuild) = (try #require(try storage.open()), try storage.openForRebuild())
            #expect(try modes(paths + [rebuild.path, rebuild.path + "-wal"]) == [0o600])
            // Keeps the write-ahead log.
            reader = file.writer
        }
        for path in paths { chmod(path, 0o644) }
        try #require(try storage.open()).close()
        #expect(try modes(paths) == [0o644])

        // As release 0.11 has left it.
        try await reader.write { try $0.execute(sql: "ALTER TABLE holdfast_model DROP COLUMN upcasts") }
        try #require(try storage.open()).close()
        #expect(try modes(paths) == [0o600])
        try reader.close()
    }

    @Test func `the parts of an event that a node has split have different keys`() async throws {
        let keys = Mutex<[String]>([])
        let projection = Projection("keys") { _ in }.following(Counter.self, erased: .keepRows) { change, _ in
            keys.withLock { $0.append(change.key) }
        }
        let (start, whole) = feed.batches[0]
        var split = whole
        split.events.insert(whole.events[0], at: 1)
        for (name, batch) in [("split.db", split), ("whole.db", whole)] {
            let file = try open(name, projection)
            _ = try await file.position(of: "counter", from: start)
            _ = try await file.write(batch, from: start, by: projection.sources[0], retried: [])
        }
        var parts = keys.withLock { Array($0.prefix(split.events.count)) }
        #expect(Set(parts).count == parts.count)
        parts.remove(at: 1)
        #expect(parts == keys.withLock { Array($0.suffix(whole.events.count)) })
    }

    /// Copies the files at that moment, which is what a kill would leave.
    @Test func `each change counts once, whatever statement the writer is killed at`() async throws {
        let file = try open()
        let copies = Mutex(0)
        let path = folder.path
        _ = try await file.position(of: "counter", from: feed.beginning)
        try await file.writer.writeWithoutTransaction { database in
            database.trace { _ in
                copies.withLock { count in
                    for suffix in ["", "-wal"] {
                        try? FileManager.default.copyItem(
                            atPath: "\(path)/sums.db\(suffix)", toPath: "\(path)/\(count).db\(suffix)")
                    }
                    count += 1
                }
            }
        }
        try await feed.write(into: file, by: Projection.sums.sources[0])
        try await file.writer.writeWithoutTransaction { $0.trace(options: []) }
        let count = copies.withLock { $0 }
        #expect(count > 60)
        for copy in 0..<count {
            let survivor = try open("\(copy).db")
            try await feed.write(into: survivor, by: Projection.sums.sources[0])
            let sums = try await survivor.writer.read { try $0.sums() }
            #expect(sums == feed.sums, "killed at statement \(copy)")
            survivor.close()
        }
    }

    @Test func `of two writers with one position only one moves it`() async throws {
        let (one, two) = (try open(), try open())
        _ = try await one.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        _ = try await one.write(batch, from: start, by: Projection.sums.sources[0], retried: [])
        await #expect(throws: ModelFault.overtaken) {
            try await two.write(batch, from: start, by: Projection.sums.sources[0], retried: [])
        }
        // Each continues where the other one is.
        try await feed.write(into: two, by: Projection.sums.sources[0])
        #expect(try await one.writer.read { try $0.sums() } == feed.sums)
    }

    @Test func `a stale writer cannot write into rows that were rebuilt meanwhile`() async throws {
        let (old, new) = (try open(), try open("new.db"))
        for file in [old, new] { _ = try await file.position(of: "counter", from: feed.beginning) }
        #expect(try await old.replace(with: new))
        let (start, batch) = feed.batches[0]
        await #expect(throws: ModelFault.overtaken) {
            try await old.write(batch, from: start, by: Projection.sums.sources[0], retried: [])
        }
    }

    private struct Broken: Error {}

    /// Throws at the third event of an entity in the second of three shards, which is the first event of an entry.
    private func fragile(until isMended: @escaping @Sendable () -> Bool = { false }) -> Projection {
        Projection("sums", makeTables: Projection.sums.makeTables).following(Counter.self, erased: .keepRows) {
            change, database in
            try Projection.add(change, database)
            if change.id == "e11", change.revision == 3, !isMended() { throw Broken() }
        }
    }

    @Test func `a change that cannot be applied stops its shard, and no other one`() async throws {
        let isMended = Mutex(false)
        let projection = fragile { isMended.withLock { $0 } }
        let file = try open()
        _ = try await file.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        let written = try await file.write(batch, from: start, by: projection.sources[0], retried: [])
        #expect(written.stopped.keys.sorted() == [1])
        #expect(written.stopped[1]?.item.event.revision == 3)
        #expect(
            written.position.cursors[0] == batch.position.cursors[0]
                && written.position.cursors[2] == batch.position.cursors[2])
        // The rows contain everything up to the previous entry, and nothing of the next one.
        #expect(written.position.cursors[1] == batch.events.first { $0.shard == 1 }?.event.cursor)
        #expect(try await file.writer.read { try $0.sums() } == ["e01": 6, "e11": 3, "e21": 6])
        #expect(try await file.stoppedShards(of: "counter") == [1])

        isMended.withLock { $0 = true }
        var rest = batch
        rest.events = batch.events.filter { $0.shard == 1 && $0.event.revision >= 3 }
        let again = try await file.write(rest, from: written.position, by: projection.sources[0], retried: [1])
        #expect(again.stopped.isEmpty && again.position == batch.position)
        #expect(try await file.writer.read { try $0.sums() } == ["e01": 6, "e11": 6, "e21": 6])
        #expect(try await file.stoppedShards(of: "counter").isEmpty)
    }

    @Test func `an operator can skip a change that cannot be applied`() async throws {
        let projection = fragile()
        let file = try open()
        _ = try await file.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        let written = try await file.write(batch, from: start, by: projection.sources[0], retried: [])
        try await file.writer.write { try $0.execute(sql: "UPDATE holdfast_stopped SET skip = 1") }
        var rest = batch
        rest.events = batch.events.filter { $0.shard == 1 && $0.event.revision >= 3 }
        let again = try await file.write(rest, from: written.position, by: projection.sources[0], retried: [1])
        #expect(again.stopped.isEmpty)
        #expect(try await file.writer.read { try $0.sums() } == ["e01": 6, "e11": 5, "e21": 6])
    }

    @Test func `a full disk is not blamed on a change`() async throws {
        let projection = Projection("sums", makeTables: Projection.sums.makeTables).following(
            Counter.self, erased: .keepRows
        ) { _, _ in
            throw DatabaseError(resultCode: .SQLITE_FULL)
        }
        let file = try open()
        _ = try await file.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        await #expect(throws: DatabaseError.self) {
            try await file.write(batch, from: start, by: projection.sources[0], retried: [])
        }
        #expect(try await file.position(of: "counter", from: feed.beginning) == start)
    }

    @Test func `another program's database is left alone`() async throws {
        let other = try DatabaseQueue(path: folder.path + "/sums.db")
        try await other.write { try $0.execute(sql: "CREATE TABLE theirs(x)") }
        #expect(throws: ModelFault.self) { try open() }
        #expect(try await other.read { try String.fetchAll($0, sql: "SELECT name FROM sqlite_schema") } == ["theirs"])
        #expect(try await ReadModels([.sums], in: folder.path).standings().first?.problem != nil)
    }
}
