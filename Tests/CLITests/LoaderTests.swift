import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Logging
import TestSupport
import Testing

@testable import HoldfastCLI

/// Loads into a node that forgets all but its newest keys at once.
@Suite(.queued, .timeLimit(.minutes(2))) struct LoaderTests {
    private struct Fixture: Sendable {
        let cluster: Cluster
        let folder: String

        var refusedPath: String { folder + "/refused" }
        var refusedText: String { get throws { try String(contentsOfFile: refusedPath, encoding: .utf8) } }

        func prepare(_ text: String, _ command: String = "counter increment", label: String = "") throws -> (
            CheckedFile, Spool
        ) {
            let spool = try Spool()
            var writer = Spool.Writer(spool)
            var file = try CheckedFile(bytes: Array(text.utf8), command, label: label) { try writer.add($0, order: $1) }
            try writer.flush()
            file.step = 10
            return (file, spool)
        }

        /// Applied, repeated and refused.
        /// - Parameter stop: interrupts the step that begins there.
        @discardableResult
        func load(
            _ text: String, _ command: String = "counter increment", label: String = "",
            with settings: Loader.Settings = .init(), stop: Int = .max
        ) async throws -> [Int] {
            let (file, spool) = try prepare(text, command, label: label)
            var reached: [Int] = []
            // Progress is first shown before any line may be sent.
            var loader = try await Loader(
                file, spool, to: cluster, settings, isStopping: { reached.dropFirst().contains { $0 >= stop } },
                progress: { reached.append($0) })
            _ = try await loader.run()
            return [loader.report.applied, loader.report.repeated, loader.report.refused]
        }

        /// Leaves what a loader leaves that is killed when it has sent `sent` lines of the second step.
        func crash(_ text: String, _ command: String = "counter increment", sent: Int) async throws {
            try await load(text, command, stop: 0)
            let (file, spool) = try prepare(text, command)
            let table = try await LoadTable(cluster, kind: file.target.kind, timeout: .seconds(60))
            var record = try await table.record(file.id)
            record = try await table.advance(file.id, record, done: 10, sent: 20, refused: 0)
            var lines = Spool.Reader(spool)
            let items = try (10..<10 + sent).map { LineSender.Item(index: $0, line: try lines.line(at: $0).line) }
            let sender = LineSender(
                cluster: cluster, target: file.target, load: file.id, position: try FeedPosition(record.beforeDoubt),
                timeout: .seconds(60))
            #expect(await sender.send(items, stopsAtDoubt: true).failure == nil)
        }

        func forgetKeys() async throws {
            let keys = (0..<2 * LoaderTests.keysMin).map { "other,0,\(UUID())-\($0)" }
            try await load((["id,by,key"] + keys).joined(separator: "\n"))
        }

        func balance(_ id: String = "a") async throws -> Int64 {
            try await cluster.entities(Counter.self)[id].state().state.balance
        }

        func failure(of text: String, _ command: String = "counter increment", with settings: Loader.Settings = .init())
            async -> OperationFailure?
        {
            do { try await load(text, command, with: settings) } catch { return .describing(error) }
            return nil
        }
    }

    private static let keysMin = 40

    private func run(format: UInt32 = FormatVersion.newest, _ body: (Fixture) async throws -> Void) async throws {
        let folder = NSTemporaryDirectory() + "/holdfast-loader-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder + "/data")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger = .silent
        configuration.engine.formats = FormatVersion.oldest...format
        configuration.engine.shard.memory.keysMin = Self.keysMin
        configuration.engine.shard.memory.keysPerBucket = 4
        configuration.engine.shard.memory.keysFor = .zero
        let node = try await Node.start(configuration)
        do {
            _ = try await node.entities(Counter.self, shards: 1)
            _ = try await node.entities(Notebook.self, shards: 2)
            let cluster = try await Cluster.connect(to: [node.address], logger: .silent)
            try await cluster.closing { try await body(Fixture(cluster: $0, folder: folder)) }
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    /// Adds 1, 2, 3 and so on to the counter `a`.
    private func file(_ amounts: some Sequence<Int>, isKeyed: Bool = false) -> String {
        ([isKeyed ? "id,by,key" : "id,by"] + amounts.map { "a,\($0)" + (isKeyed ? ",k\($0)" : "") }).joined(
            separator: "\n")
    }

    @Test func `a finished load is not applied again after its keys are forgotten, unless it has a new label`()
        async throws
    {
        try await run { (it) async throws in
            #expect(try await it.load(file(1...25)) == [25, 0, 0])
            try await it.forgetKeys()
            #expect(try await it.load(file(1...25)) == [0, 25, 0])
            #expect(try await it.balance() == 325)
            #expect(try await it.load(file(1...25), label: "again") == [25, 0, 0])
            #expect(try await it.balance() == 650)
        }
    }

    @Test func `an interrupted load leaves nothing in doubt`() async throws {
        try await run { (it) async throws in
            #expect(try await it.load(file(1...25), stop: 10) == [20, 0, 0])
            try await it.forgetKeys()
            #expect(try await it.load(file(1...25)) == [5, 20, 0])
            #expect(try await it.balance() == 325)
        }
    }

    @Test func `a killed load is completed while the keys are remembered`() async throws {
        try await run { (it) async throws in
            try await it.crash(file(1...25), sent: 4)
            #expect(await it.failure(of: file((1...25).reversed()))?.code == "similar-load")
            #expect(try await it.load(file(1...25)) == [11, 14, 0])
            #expect(try await it.balance() == 325)
        }
    }

    @Test func `a killed load is refused once the keys are forgotten, and can skip the lines in doubt`() async throws {
        try await run { (it) async throws in
            try await it.crash(file(1...25), sent: 4)
            try await it.forgetKeys()
            let failure = await it.failure(of: file(1...25))
            #expect(failure?.code == "in-doubt" && failure?.message.hasPrefix("lines 12 to 21 of file") == true)
            #expect(try await it.balance() == 105)
            #expect(
                try await it.load(file(1...25), with: .init(skipsDoubtful: true, refusedPath: it.refusedPath)) == [
                    5, 10, 10,
                ])
            #expect(try await it.balance() == 105 + 115)
            #expect(try it.refusedText.ranges(of: "under the key load-").count == 10)
        }
    }

    @Test func `loaders of one file share its lines`() async throws {
        try await run { (it) async throws in
            let text = file(1...30)
            async let first = it.load(text)
            async let second = it.load(text)
            let (one, other) = try await (first, second)
            #expect(one[0] + other[0] == 30 && one[0] + one[1] == 30)
            #expect(try await it.balance() == 465)
        }
    }

    @Test func `a file that has grown sends its new lines, and completes the old ones`() async throws {
        try await run { (it) async throws in
            try await it.load(file(1...25), stop: 10)
            try await it.forgetKeys()
            #expect(await it.failure(of: file(1...30))?.message.contains("--grown") == true)
            #expect(try await it.load(file(1...30), with: .init(hasGrown: true)) == [10, 20, 0])
            #expect(try await it.load(file(1...31), with: .init(hasGrown: true)) == [1, 30, 0])
            for count in [25, 30, 31] { #expect(try await it.load(file(1...count)) == [0, count, 0]) }
            let older = await it.failure(of: file(1...28), with: .init(hasGrown: true))
            #expect(older?.code == "similar-load")
            #expect(try await it.balance() == 496)
        }
    }

    @Test func `a file that resembles a loaded one is refused`() async throws {
        try await run { (it) async throws in
            try await it.load(file(1...120))
            let otherDay = file(1...120).replacing("by\na,1\n", with: "by,day\na,1,Monday\n")
            for text in [file((1...120).reversed()), file(1...110), file(Array(1...119) + [7]), otherDay] {
                #expect(
                    await it.failure(of: text, with: .init(hasGrown: true))?.code == "similar-load")
            }
            #expect(try await it.balance() == 7_260)
            #expect(try await it.load(file([1, 2, 4])) == [3, 0, 0])
        }
    }

    @Test func `files share their keys while these are remembered`() async throws {
        try await run { (it) async throws in
            try await it.load(file(1...5, isKeyed: true))
            #expect(try await it.load(file(4...6, isKeyed: true) + "\na,9,k1\na,6,k6") == [1, 3, 1])
            try await it.forgetKeys()
            #expect(try await it.load(file((1...5).reversed(), isKeyed: true)) == [0, 5, 0])
            #expect(try await it.load(file([1, 2, 3, 4, 5, 7], isKeyed: true)) == [1, 5, 0])
            #expect(try await it.balance() == 28)
        }
    }

    @Test func `each entity gets its lines in order, one at a time`() async throws {
        try await run { (it) async throws in
            let lines = (0..<45).map { "n\($0 % 3),t\($0)" }
            #expect(try await it.load((["id,text"] + lines).joined(separator: "\n"), "notebook write") == [45, 0, 0])
            let texts = try await it.cluster.entities(Notebook.self)["n1"].state().state.texts
            #expect(texts == stride(from: 1, to: 45, by: 3).map { "t\($0)" })
        }
        let items = [1, 2, 1, 1, 2].enumerated().map { LineSender.Item(index: $0, line: LoadLine(number: 0, id: [$1])) }
        #expect(LineSender.rounds(of: items).map { $0.map(\.index) } == [[0, 1], [2, 4], [3]])
    }

    @Test(arguments: [false, true])
    func `each refused line is written once, and can be loaded`(isJSON: Bool) async throws {
        try await run { (it) async throws in
            let lines = (1...25).map { number in
                let text = number.isMultiple(of: 6) ? "" : "t"
                return isJSON ? #"{"id":"n\#(number)","text":"\#(text)"}"# : "n\(number);\(text);\"two\nlines\""
            }
            let text = ((isJSON ? [] : ["id;text;remark"]) + lines).joined(separator: "\n")
            let settings = Loader.Settings(refusedPath: it.refusedPath)
            try "of another load\n".write(toFile: it.refusedPath, atomically: false, encoding: .utf8)
            #expect(try await it.load(text, "notebook write", with: settings, stop: 10) == [17, 0, 3])
            let early = try it.refusedText
            #expect(try await it.load(text, "notebook write", with: settings) == [4, 17, 4])
            let whole = try it.refusedText
            #expect(try await it.load(text, "notebook write", with: settings) == [0, 21, 4])
            #expect(try it.refusedText == whole)

            var ids: [String] = []
            let (source, _) = try it.prepare(text, "notebook write")
            _ = try CheckedFile(bytes: Array(whole.utf8), "notebook write") { line, _ in
                ids.append(String(decoding: line.id, as: UTF8.self))
            }
            #expect(ids == ["n6", "n12", "n18", "n24"])
            // A crash may leave lines of a step that is not recorded, or a part of one.
            for left in [whole, String(whole.prefix(early.count + 5))] {
                try left.write(toFile: it.refusedPath, atomically: false, encoding: .utf8)
                #expect(try RefusedLines(path: it.refusedPath, of: source, keeping: 20).count == 3)
                #expect(try it.refusedText == early)
            }
        }
    }

    #if os(Linux)
        @Test func `a full disk loses no refused line`() async throws {
            try await run { (it) async throws in
                let text = #"{"id":"a","text":"t"}"# + "\n" + #"{"id":"b","text":""}"#
                let failure = await it.failure(of: text, "notebook write", with: .init(refusedPath: "/dev/full"))
                #expect(failure?.code == "full" && failure?.message.contains("Run it again") == true)
                #expect(
                    try await it.load(text, "notebook write", with: .init(refusedPath: it.refusedPath)) == [0, 1, 1])
                #expect(try it.refusedText.contains(#""id":"b""#))
            }
        }
    #endif

    @Test func `a load does not bring back an erased entity, and its record does not name it`() async throws {
        try await run { (it) async throws in
            let text = file(1...20).replacing("a,", with: "alice,")
            try await it.crash(text, sent: 10)
            try await it.cluster.entities(Counter.self)["alice"].erase()
            #expect(try await it.load(text) == [0, 10, 10])
            #expect(try await it.balance("alice") == 0)
            let records = try await it.cluster.entities(LoadRecord.self).list().items
            #expect(records.count == 1 && !"\(records)".contains("alice"))
        }
    }

    @Test func `a record that is ahead of the entities has its lines sent again`() async throws {
        try await run { (it) async throws in
            let (text, records) = (file(1...25), try await it.cluster.questions(about: Counter.kind))
            try await it.load(text, stop: 0)
            // As after `--until`: the record says 25 lines and names an entry that the log does not have.
            var position = try await records.end()
            position.cursors[0] = LogCursor(index: LogIndex(1_000), term: Term(1))
            try await it.cluster.entities(LoadRecord.self)[try it.prepare(text).0.id].send(
                LoadRecord.Advance(from: 10, done: 25, sent: 25, refused: 0, position: "\(position)"))
            #expect(try await it.load(text) == [15, 10, 0])
            #expect(try await it.load(text) == [0, 25, 0])
            #expect(try await it.balance() == 325)
        }
    }

    @Test func `a cluster that is not finalized gets neither lines nor the records' kind`() async throws {
        try await run(format: FormatVersion.third) { (it) async throws in
            #expect(await it.failure(of: file(1...3))?.message.contains("cluster finalize") == true)
            #expect(try await it.cluster.clusterMap().kinds.map(\.name) == ["counter", "notebook"])
            #expect(try await it.balance() == 0)
        }
    }
}
