import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastCLI
@testable import HoldfastOperations

/// Saving a list of erasures never loses one.
@Suite(.queued) struct ErasureFileTests {
    private func list(of cluster: String, until: Int, _ erased: String...) throws -> ErasureList {
        let shard = #"{"shard":"ledger/0","pepper":"\#(UniqueID.zero)","erased":[\#(erased.joined(separator: ","))]}"#
        let json = #"{"cluster":"\#(cluster)","completeUntil":\#(until),"shards":[\#(erased.isEmpty ? "" : shard)]}"#
        return try JSON.decode(ErasureList.self, from: Array(json.utf8))
    }

    private func save(_ list: ErasureList, to path: String, timeout: Duration = hangLimit) throws {
        _ = try ErasureFile.save(list, to: path, timeout: timeout)
    }

    private func erasure(_ hash: String, revision: Int = 2, time: Int? = nil) -> String {
        #"{"entity":"\#(hash)","revision":\#(revision),"keys":[],"index":\#(revision)"#
            + (time.map { #","time":\#($0)}"# } ?? "}")
    }

    private func withFile(_ content: String, _ body: (String) throws -> Void) throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("list-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        try Data(content.utf8).write(to: folder.appendingPathComponent("list.json"))
        try body(folder.path + "/list.json")
    }

    @Test func `the empty list of a new cluster keeps the lost cluster's erasures and time`() throws {
        try withFile("") { path throws in
            try save(try list(of: "lost", until: 10, erasure("a")), to: path)
            for until in [20, 30] { try save(try list(of: "new", until: until), to: path) }
            let saved = try ErasureList(file: path)
            #expect(saved.count == 1)
            #expect(
                saved.sections.map(\.cluster) == ["new", "lost"] && saved.sections.map(\.completeUntil) == [30, 10])
        }
    }

    @Test func `a cluster's next list replaces the last one, but keeps trimmed times and undone erasures`() throws {
        let old = try list(
            of: "one", until: 10, erasure("a", time: 1), erasure("b", time: 2), erasure("c", time: 3),
            erasure("d", time: 4))
        let new = try list(
            of: "one", until: 20, erasure("a"), erasure("b", revision: 4, time: 12), erasure("c", revision: 4))
        let saved = new.keeping(new.keeping(old))
        #expect(saved.shards[0].erased.map(\.time) == [1, 12, nil])
        #expect(saved.earlier?.map { $0.shards[0].erased.map(\.entity) } == [["c", "d"]])
        #expect(new.keeping(new).earlier == nil)
    }

    @Test func `a list of release 0.11 opens, although it names its ancestors`() throws {
        let shard = #"{"shard":"ledger/0","pepper":"\#(UniqueID.zero)","erased":[\#(erasure("a", time: 5))]}"#
        let json = #"{"cluster":"two","shards":[\#(shard)],"restoredFrom":[{"cluster":"one","time":1}]}"#
        try withFile(json) { path throws in #expect(try ErasureList(file: path).count == 1) }
    }

    @Test func `saving ignores the user's locks, and waits for another save only until the timeout`() throws {
        try withFile("") { path throws in
            let (folder, list) = (DurableFile.parent(of: path), try list(of: "one", until: 10))
            let locks = [open(folder, O_RDONLY), open(path, O_RDONLY), open(path + ".lock", O_RDONLY | O_CREAT, 0o600)]
            defer { for lock in locks { close(lock) } }
            try #require(locks.allSatisfy { flock($0, LOCK_EX | LOCK_NB) == 0 })
            try save(list, to: path, timeout: .zero)
            let failure = #expect(throws: OperationFailure.self) {
                try FileLock.holding(beside: path, timeout: .zero) {
                    try save(list, to: path, timeout: .milliseconds(20))
                }
            }
            #expect(failure?.kind == .unavailable)
            #expect(Paths.entries(in: folder).sorted() == ["list.json", "list.json.lock"])
        }
    }

    @Test func `saves at the same time lose no erasure`() throws {
        let lists = try (0..<8).map { try list(of: "\($0)", until: 10, erasure("\($0)")) }
        try withFile("") { path throws in
            DispatchQueue.concurrentPerform(iterations: lists.count) { _ = try? save(lists[$0], to: path) }
            #expect(try ErasureList(file: path).count == lists.count)
        }
    }

    /// These files never end, so only their beginning can be the reason.
    @Test(arguments: ["/dev/zero", "/dev/urandom"])
    func `a large file that is neither a list nor an export is refused by its beginning`(path: String) throws {
        let refusal = #expect(throws: OperationFailure.self) { try ErasureList(file: path) }
        #expect(refusal?.kind == .usage)
        var (lines, importer) = (try LineSource(path: path), Importer(name: path))
        defer { lines.end() }
        let failure = #expect(throws: OperationFailure.self) { try importer.write(&lines, to: "/nowhere") { _ in } }
        #expect(failure?.message.contains("not the header of an export") == true)
    }

    @Test func `a large file is read only if it begins like a list`() throws {
        var large = try list(of: "one", until: 10, erasure("a"))
        large.shards[0].erased = Array(repeating: large.shards[0].erased[0], count: 5_000)
        try withFile("") { path throws in
            try save(large, to: path)
            #expect(try ErasureList(file: path).shards[0].erased.count == 5_000)
        }
        try withFile(String(repeating: #"{"cluster":"one","shards":2}"# + "\n", count: 5_000)) { path in
            let failure = #expect(throws: OperationFailure.self) { try ErasureList(file: path) }
            #expect(failure?.message.contains("or is too long") == true)
        }
    }

    @Test func `the terminal names twenty removed entities, and counts the others`() {
        var report = RestoreReport()
        report.removed = (10..<35).map { RestoreReport.Removed(kind: "ledger", entity: Array("c\($0)".utf8)) }
        let line = report.linesOnErasures(isDryRun: true)[0]
        #expect(line.hasPrefix("To be removed: ledger/c10, ") && line.contains("ledger/c29 and 5 more"))
    }

    @Test func `a file that cannot be read as a list is not replaced`() throws {
        let damaged = #"{"cluster":"one","shards":[{"shard":"led"#
        try withFile(damaged) { path in
            let failure = #expect(throws: OperationFailure.self) {
                try save(try list(of: "one", until: 10), to: path)
            }
            #expect(failure?.message.contains("It was not changed") == true)
            #expect(FileManager.default.contents(atPath: path) == Data(damaged.utf8))
        }
    }
}
