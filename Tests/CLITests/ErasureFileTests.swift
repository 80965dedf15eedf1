import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastCLI

/// Saving a list of erasures never loses one.
@Suite(.queued) struct ErasureFileTests {
    private func list(of cluster: String, until: Int, _ erased: String...) throws -> ErasureList {
        let shard = #"{"shard":"ledger/0","pepper":"\#(UniqueID.zero)","erased":[\#(erased.joined(separator: ","))]}"#
        let json = #"{"cluster":"\#(cluster)","completeUntil":\#(until),"shards":[\#(erased.isEmpty ? "" : shard)]}"#
        return try JSON.decode(ErasureList.self, from: Array(json.utf8))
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
        try withFile("") { path in
            _ = try ErasureFile.save(try list(of: "lost", until: 10, erasure("a")), to: path)
            for until in [20, 30] { _ = try ErasureFile.save(try list(of: "new", until: until), to: path) }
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

    @Test func `a file that cannot be read as a list is not replaced`() throws {
        let damaged = #"{"cluster":"one","shards":[{"shard":"led"#
        try withFile(damaged) { path in
            let failure = #expect(throws: OperationFailure.self) {
                try ErasureFile.save(try list(of: "one", until: 10), to: path)
            }
            #expect(failure?.message.contains("It was not changed") == true)
            #expect(FileManager.default.contents(atPath: path) == Data(damaged.utf8))
        }
    }
}
