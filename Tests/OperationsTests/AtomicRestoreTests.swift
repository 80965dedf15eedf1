import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastOperations

/// Tags and atomic requests through backups, restores, exports and erasures.
@Suite(.queued, .endsIfHung) final class AtomicRestoreTests {
    private let folder = FileManager.default.temporaryDirectory.path + "/holdfast-\(UUID().uuidString)"
    private let tags = (0..<8).map { "@t\($0)" }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func withCounters(
        in name: String, isTagged: Bool = true, _ body: (EntityCollection<Counter>, Node) async throws -> Void
    ) async throws {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.taggedKinds = isTagged ? ["counter"] : []
        configuration.createsKindsWithoutTags = !isTagged
        let node = try await Node.start(configuration, kinds: [Counter.self])
        do {
            try await node.waitUntilReady()
            try await body(try await node.entities(Counter.self, shards: 2), node)
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    private func backUp(_ node: Node) async throws {
        let cluster = try await Cluster.connect(to: [node.address])
        try await Backups.take(of: cluster, to: "\(folder)/backup")
        await cluster.close()
    }

    @discardableResult
    private func transfer(_ tag: String, key: String, in counters: EntityCollection<Counter>) async throws -> Receipt<
        Int64
    > {
        try await counters.atomically(
            .send(Counter.Add(by: -5), to: "a:\(tag)"), .send(Counter.Increment(by: 5), to: "b:\(tag)"), requestID: key
        ).1
    }

    private func exported() throws -> [String] {
        let reader = try JournalReader(file: "\(folder)/backup/shards.db")
        defer { reader.close() }
        var lines: [String] = []
        _ = try Exporter.write(reader) { lines.append(String(decoding: $0, as: UTF8.self)) }
        return lines
    }

    private func runImport(_ text: [String]) throws {
        try text.joined().write(toFile: "\(folder)/export", atomically: false, encoding: .utf8)
        var lines = try LineSource(path: "\(folder)/export")
        defer { lines.end() }
        var importer = Importer(name: "export")
        try importer.write(&lines, to: "\(folder)/imported") { _ in }
    }

    @Test func `tags, keys and erasures survive more shards and an export`() async throws {
        try await withCounters(in: "one") { counters, node in
            for tag in tags + ["@gone"] { try await transfer(tag, key: "1", in: counters) }
            try await counters["a:@gone"].erase()
            try await backUp(node)
        }
        try Backups.restore(
            "\(folder)/backup", to: "\(folder)/wider",
            options: RestoreOptions(shards: ["counter": 6], kinds: [Counter.self]).withoutList)
        try runImport(try exported())
        for name in ["wider", "imported"] {
            try await withCounters(in: name) { (counters, _) async throws in
                for tag in tags {
                    #expect(try await transfer(tag, key: "1", in: counters).isReplayed)
                    #expect(try await transfer(tag, key: "2", in: counters).reply == 10)
                }
                let error = await #expect(throws: CommandError<AtomicRefusal>.self) {
                    try await transfer("@gone", key: "1", in: counters)
                }
                #expect(error?.notCommitted?.code == .erased)
                #expect(try await counters["b:@gone"].ask(Counter.Balance()) == 5)
            }
        }
    }

    @Test func `an export that ends inside a request is not imported`() async throws {
        try await withCounters(in: "one") { counters, node in
            try await transfer("@t", key: "1", in: counters)
            try await backUp(node)
        }
        let lines = try exported()
        let kept = lines[...(try #require(lines.firstIndex { $0.contains(#""continues":true"#) }))]
        let failure = #expect(throws: OperationFailure.self) {
            try runImport(kept + [#"{"end":true,"lines":\#(kept.count)}"#])
        }
        #expect(failure?.message.contains("ends inside an atomic request") == true)
    }

    @Test func `a kind gets tags only through a restore`() async throws {
        try await withCounters(in: "one", isTagged: false) { counters, node in
            try await counters["ann@example.org"].send(Counter.Increment(by: 7))
            try await backUp(node)
        }
        let failure = await #expect(throws: Failure.self) { try await withCounters(in: "one") { _, _ in } }
        #expect(failure?.code == .kindNotTagged)

        var options = RestoreOptions()
        options.taggedKinds = ["counter"]
        try Backups.restore("\(folder)/backup", to: "\(folder)/two", options: options)
        try await withCounters(in: "two") { (counters, _) async throws in
            #expect(try await counters["ann@example.org"].ask(Counter.Balance()) == 7)
            #expect(try await transfer("@ann", key: "1", in: counters).reply == 5)
        }
    }
}
