import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastLoads

extension FileLoad.Options {
    fileprivate init(
        label: String = "", hasGrown: Bool = false, skipsDoubtful: Bool = false, refusedPath: String? = nil
    ) {
        self.init()
        self.label = label
        self.hasGrown = hasGrown
        self.skipsDoubtful = skipsDoubtful
        self.refusedPath = refusedPath
    }
}

/// Loads into a node that forgets all but its newest keys at once.
@Suite(.queued, .endsIfHung) struct LoaderTests {
    private struct Fixture: Sendable {
        let cluster: Cluster
        let folder: String
        var name: String?

        var refusedPath: String { folder + "/refused" }
        var refusedText: String { get throws { try String(contentsOfFile: refusedPath, encoding: .utf8) } }

        /// The same cluster, for which every file has this name.
        func naming(_ name: String) -> Fixture { Fixture(cluster: cluster, folder: folder, name: name) }

        func prepare(_ text: String, _ command: String = "counter increment", with options: FileLoad.Options = .init())
            throws -> FileLoad
        {
            let path = folder + "/" + (name ?? "\(UUID())")
            try Data(text.utf8).write(to: URL(fileURLWithPath: path))
            let names = command.split(separator: " ").map(String.init)
            var load = try FileLoad(
                path, command: names[1], ofKind: names[0], knownKinds: [Counter.self, Notebook.self, Ledger.self],
                options: options)
            load.file.step = 10
            return load
        }

        /// - Parameter stop: interrupts the step that begins there.
        func report(
            _ text: String, _ command: String = "counter increment", with options: FileLoad.Options = .init(),
            stop: Int = .max
        ) async throws -> FileLoad.Report {
            let reached = Mutex<[Int64]>([])
            return try await prepare(text, command, with: options).send(to: cluster) { done, _ in
                reached.withLock { $0.append(done) }
            } until: {
                // Progress is first shown before any line may be sent.
                reached.withLock { $0.dropFirst().contains { $0 >= stop } }
            }
        }

        /// Applied, repeated and refused.
        @discardableResult
        func load(
            _ text: String, _ command: String = "counter increment", with options: FileLoad.Options = .init(),
            stop: Int = .max
        ) async throws -> [Int] {
            let report = try await report(text, command, with: options, stop: stop)
            return [report.applied, report.repeated, report.refused]
        }

        /// Leaves what a loader leaves that is killed when it has sent `sent` lines of the second step.
        func crash(_ text: String, _ command: String = "counter increment", sent: Int) async throws {
            try await load(text, command, stop: 0)
            let prepared = try prepare(text, command)
            let file = prepared.file
            let table = try await LoadTable(cluster, kind: file.target.kind, timeout: .seconds(60))
            var record = try await table.record(file.id)
            record = try await table.advance(file.id, record, done: 10, sent: 20, refused: 0)
            var lines = Spool.Reader(prepared.spool)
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

        func rememberKeys(seconds: Int64) async throws {
            let change = try KeyWindowChange(seconds: seconds, keepsLonger: false)
            try await cluster.changeKeyWindow(of: Counter.kind, change, timeout: hangLimit)
        }

        func balance(_ id: String = "a") async throws -> Int64 {
            try await cluster.entities(Counter.self)[id].state().state.balance
        }

        func failure(
            of text: String, _ command: String = "counter increment", with settings: FileLoad.Options = .init()
        )
            async -> OperationFailure?
        {
            do { try await load(text, command, with: settings) } catch { return .describing(error) }
            return nil
        }
    }

    private static let keysMin = 40

    private func run(
        format: UInt32 = FormatVersion.newest, hasLedgers: Bool = false, _ body: (Fixture) async throws -> Void
    ) async throws {
        let folder = NSTemporaryDirectory() + "/holdfast-loader-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder + "/data")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger.logLevel = .critical
        configuration.engine.formats = FormatVersion.oldest...format
        configuration.engine.shard.memory.keysMin = Self.keysMin
        configuration.engine.shard.memory.keysPerBucket = 4
        configuration.engine.shard.memory.keysFor = .zero
        configuration.engine.shard.memory.chosenKeysFor = .zero
        let node = try await Node.start(configuration)
        do {
            _ = try await node.entities(Counter.self, shards: 1)
            _ = try await node.entities(Notebook.self, shards: 2)
            if hasLedgers { _ = try await node.entities(Ledger.self, shards: 2) }
            let cluster = try await Cluster.connect(to: [node.address], logger: configuration.logger)
            try await cluster.closing { try await body(Fixture(cluster: $0, folder: folder)) }
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    /// Adds 1, 2, 3 and so on to the counter `a`.
    private func file(_ amounts: some Sequence<Int>, isKeyed: Bool = false) -> String {
        ([isKeyed ? "id,by,key" : "id,by"] + amounts.map { "a,\($0)" + (isKeyed ? ",k\($0)" : "") }).map { $0 + "\n" }
            .joined()
    }

    @Test func `a finished load is not applied again after its keys are forgotten, unless it has a new label`()
        async throws
    {
        try await run { (it) async throws in
            #expect(try await it.load(file(1...25)) == [25, 0, 0])
            try await it.forgetKeys()
            #expect(try await it.load(file(1...25)) == [0, 25, 0])
            #expect(try await it.balance() == 325)
            #expect(try await it.load(file(1...25), with: .init(label: "again")) == [25, 0, 0])
            #expect(try await it.balance() == 650)
        }
    }

    @Test func `a program loads a file with two calls`() async throws {
        try await run { (it) async throws in
            let path = it.folder + "/usage.csv"
            let cluster = it.cluster
            try "id,by\na,10\na,2\n".write(toFile: path, atomically: false, encoding: .utf8)
            let load = try FileLoad(path, command: "increment", of: Counter.self)
            let report = try await load.send(to: cluster)
            #expect(report.applied == 2 && report.remaining == 0 && report.notes.count == 2)
            #expect(try await load.send(to: cluster).repeated == 2)
            #expect(try await it.balance() == 12)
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

    @Test func `another day with the same commands does not complete an interrupted load`() async throws {
        func fees(_ day: String) -> String { "day,id,by\n" + (1...25).map { "\(day),a,\($0)\n" }.joined() }
        try await run { (it) async throws in
            try await it.load(fees("Monday"), stop: 10)
            #expect(await it.failure(of: fees("Tuesday"))?.code == "similar-load")
            #expect(try await it.load(file(1...25)) == [5, 20, 0])
            #expect(try await it.balance() == 325)
        }
    }

    @Test func `a log goes on growing past the lines that every day begins with`() async throws {
        func log(_ day: Int, calls: Int) -> String {
            "time,id,by\n" + (1...calls).map { "\(day)T\($0),a,1\n" }.joined()
        }
        try await run { (it) async throws in
            for (day, calls) in [(1, 150), (2, 50), (2, 120), (2, 200)] {
                try await it.load(log(day, calls: calls), with: .init(hasGrown: true))
            }
            #expect(try await it.balance() == 350)
        }
    }

    @Test func `a file of refused lines is not corrected twice`() async throws {
        func corrected(_ first: Int) -> String { "load_mark,load_error,id,by\nm-1,e,a,\(first)\nm-2,e,a,10\n" }
        try await run { (it) async throws in
            try await it.load(corrected(1))
            #expect(await it.failure(of: corrected(2))?.message.contains("2 would count again") == true)
            #expect(try await it.balance() == 11)
            try await it.load(corrected(3), with: .init(label: "May"))
            #expect(
                await it.failure(of: corrected(4) + "m-3,e,a,5\n", with: .init(label: "May"))?.code == "similar-load")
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
            #expect(failure?.code == "in-doubt" && failure?.message.hasPrefix("lines 12 to 21 of ") == true)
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

    @Test func `a grown file with other unused values stops, and has an option for each reading`() async throws {
        func log(_ day: Int, calls: Int) -> String {
            "time,id,by,status\n" + (1...calls).map { "\(day)T\($0),a,1,\($0 < calls ? "done" : "open")\n" }.joined()
        }
        try await run { (it) async throws in
            var grown = FileLoad.Options(hasGrown: true)
            try await it.load(log(1, calls: 3), with: grown)
            for text in [log(1, calls: 5), log(2, calls: 4)] {
                let message = try #require(await it.failure(of: text, with: grown)).message
                #expect(message.contains("--ignore-unused") && message.contains("--label"))
            }
            #expect(try await it.load(log(2, calls: 4), with: .init(label: "2", hasGrown: true)) == [4, 0, 0])
            grown.ignoresUnused = true
            #expect(try await it.load(log(1, calls: 5), with: grown) == [2, 3, 0])
            #expect(try await it.load(log(3, calls: 6)) == [6, 0, 0])
            #expect(try await it.balance() == 15)
        }
    }

    @Test func `of two versions that plan at once, only one begins`() async throws {
        try await run { (it) async throws in
            let table = try await LoadTable(it.cluster, kind: Counter.kind, timeout: hangLimit)
            for count in [5, 8] {
                let version = try it.prepare(file(1...count)).file
                let plan = LoadRecord.Plan(content: version.content, step: 10, previous: nil, skipped: 0)
                try await table.begin(version.id, plan, claiming: 1)
            }
            #expect(try await it.load(file(1...8), with: .init(hasGrown: true)) == [8, 0, 0])
            #expect(try await it.load(file(1...5)) == [0, 5, 0])
            async let shorter = it.failure(of: file(1...9), with: .init(hasGrown: true))
            async let longer = it.failure(of: file(1...10), with: .init(hasGrown: true))
            let failures = await (shorter, longer)
            #expect(failures.1 == nil)
            #expect(try await it.balance() == 55)
        }
    }

    @Test(arguments: [false, true])
    func `exports that overlap count each call once, in any order`(isFromLine: Bool) async throws {
        try await run { (it) async throws in
            var random = RandomGenerator(seed: 1)
            let options = FileLoad.Options.with {
                $0.makesKeyFromLine = isFromLine
                $0.keyColumns = isFromLine ? [] : ["day", "call"]
                $0.ignoredColumns = isFromLine ? ["call", "exported"] : []
                // Some exports have the same amounts.
                $0.isConfirmed = true
            }
            let calls = (0..<60).map { (day: $0 / 5, call: $0 % 5, by: Int64.random(in: 1...2, using: &random)) }
            let exports = (0..<10).map { day in
                "day,call,id,by,exported\n"
                    + calls[day * 5..<day * 5 + 15].shuffled(using: &random).map {
                        "\($0.day),\($0.call),a,\($0.by),\(day)\n"
                    }.joined()
            }
            #expect(await it.failure(of: exports[0], with: options)?.message.contains("--remember-keys 35d") == true)
            #expect(try await it.balance() == 0)
            try await it.rememberKeys(seconds: 86_400)
            for text in exports.shuffled(using: &random) + [exports.joined()] {
                #expect(try await it.load(text, with: options)[2] == 0)
            }
            #expect(try await it.balance() == calls.map(\.by).reduce(0, +))
        }
    }

    @Test(arguments: [false, true])
    func `two columns of amounts in one file get different keys`(isFromLine: Bool) async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            let text = "day,id,debit,credit\n1,a,20,\n1,a,,20\n2,a,,5\n"
            var options = FileLoad.Options.with {
                ($0.makesKeyFromLine, $0.keyColumns) = (isFromLine, isFromLine ? [] : ["day"])
                ($0.columns, $0.skipsEmpty) = (["by=debit"], true)
            }
            try await it.load(text, with: options)
            options.columns = ["by=credit"]
            #expect(await it.failure(of: text, with: options)?.code == "similar-load")
            options.hasNewColumns = true
            try await it.load(text, with: options)
            #expect(try await it.balance() == 45)
        }
    }

    @Test func `a longer time for keys does not hide that some are forgotten`() async throws {
        try await run { (it) async throws in
            var options = FileLoad.Options.with { $0.makesKeyFromLine = true }
            // A first load, which this node's short time for keys would not have allowed.
            let first = try it.prepare(file(1...3), with: options).file
            let plan = LoadRecord.Plan(content: first.content, step: 10, previous: nil, skipped: 0)
            try await LoadTable(it.cluster, kind: Counter.kind, timeout: hangLimit).begin(first.id, plan, claiming: nil)
            try await it.forgetKeys()
            try await it.rememberKeys(seconds: 86_400)
            let failure = await it.failure(of: file(3...5), with: options)
            #expect(failure?.code == "in-doubt" && failure?.message.contains("--overlap") == true)
            #expect(try await it.balance() == 0)
            options.overlap = .nanoseconds(1)
            #expect(try await it.load(file(3...5), with: options) == [3, 0, 0])
        }
    }

    @Test func `lines do not count again under other keys`() async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            let whole = FileLoad.Options.with { $0.makesKeyFromLine = true }
            var part = whole
            part.ignoredColumns = ["tx"]
            let others = [part, .with { $0.keyColumns = ["tx"] }, .with { $0.columns = ["key=tx"] }]
            for (text, first, second) in [
                ("id,by,tx\na,1,t\n", .init(), whole), ("id,by,tx\na,2,u\n", whole, FileLoad.Options()),
            ] {
                try await it.load(text, with: first)
                for options in others + [second] {
                    #expect(await it.failure(of: text, with: options)?.code == "similar-load")
                }
            }
            let wider = "id,by,tx,new\na,2,u,x\na,4,v,x\n"
            #expect(await it.failure(of: wider, with: whole)?.code == "similar-load")
            part.ignoredColumns = ["new"]
            #expect(try await it.load(wider, with: part) == [1, 1, 0])
            var labelled = whole
            labelled.label = "Tuesday"
            let object = #"{"id":"a","by":9,"tx":"w","tier":1}"#
            #expect(await it.failure(of: object, with: labelled)?.message.contains("--new-columns") == true)
            labelled.hasNewColumns = true
            #expect(try await it.load(object, with: labelled) == [1, 0, 0])
        }
    }

    @Test func `a refusal in exports that overlap is corrected once, and in its unit`() async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            var cents = FileLoad.Options.with { $0.decimals = ["by": 2, "max": 2] }
            var options = cents
            options.makesKeyFromLine = true
            options.refusedPath = it.refusedPath
            try await it.load("day,id,by,max\nMon,a,7,5\n", "counter add", with: options)
            let second = try await it.report("day,id,by,max\nTue,a,8,5\nMon,a,7,5\n", "counter add", with: options)
            #expect(second.refused == 2)
            let corrected = try it.refusedText.replacing(",5\n", with: ",50\n")
            for (wrong, advice) in [
                (options, "without --key-from"), (.init(), "--decimals by=2"), (cents, "--skip-line 3"),
            ] {
                #expect(await it.failure(of: corrected, "counter add", with: wrong)?.message.contains(advice) == true)
            }
            cents.skippedLines = [3]
            try await it.load(corrected, "counter add", with: cents)
            #expect(try await it.balance() == 800)
        }
    }

    @Test func `a revised or erased line is not simply loaded again`() async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            var options = FileLoad.Options(refusedPath: it.refusedPath)
            options.keyColumns = ["day"]
            options.isConfirmed = true
            try await it.load("day,id,by,key\nMon,a,10,api\nMon,b,7,api\n", with: options)
            try await it.cluster.entities(Counter.self)["b"].erase()
            #expect(try await it.load("day,id,by,key\nMon,a,15,api\nMon,b,7,api\n", with: options) == [0, 0, 2])
            let refused = try it.refusedText
            let message = try #require(await it.failure(of: refused)).message
            #expect(message.contains("--skip-line 2") && message.contains("--skip-line 3"))
            #expect(refused.contains(",\"unused_key\"\n") && refused.contains("load the difference"))
        }
    }

    @Test func `a refused line is noted if it goes to another entity`() async throws {
        try await run { (it) async throws in
            var options = FileLoad.Options(refusedPath: it.refusedPath)
            options.columns = ["id=customer"]
            try await it.load("id,customer,by,max\ncharge,1.10,9,5\n", "counter add", with: options)
            let refused = try it.refusedText
            for (text, columns, isNoted) in [
                (refused, options.columns, false), (refused, [], true),
                (refused.replacing("1.10", with: "1.1"), options.columns, true),
            ] {
                let notes = try it.prepare(text, "counter add", with: .with { $0.columns = columns }).file.notes
                #expect(notes.contains { $0.contains("refused by another entity") } == isNoted, "\(notes)")
            }
        }
    }

    @Test func `other content under a known name must continue it, or have a label or keys`() async throws {
        try await run { (unnamed) async throws in
            let it = unnamed.naming("usage.csv")
            let (first, edited) = ("id,by\ngil,10\nhal,5\nivy,7\njo,3\n", "id,by\ngil,10\nhal,5\nivy,7\njo,30\n")
            try await it.load(first)
            for text in [edited, "id,by\ngil,10\n", "id,by\nx,1\n"] {
                for hasGrown in [false, true] {
                    let failure = await it.failure(of: text, with: .init(hasGrown: hasGrown))
                    #expect(failure?.code == "similar-load")
                }
            }
            #expect(try await it.balance("gil") == 10)
            #expect(try await it.load(first + "jo,1\n", with: .init(hasGrown: true)) == [1, 4, 0])
            #expect(try await it.load(edited, with: .init(label: "April")) == [4, 0, 0])
            #expect(await it.failure(of: file([1]), with: .init(label: "April"))?.code == "similar-load")
            #expect(try await it.load(file([1], isKeyed: true)) == [1, 0, 0])

            // A repeated load makes its name known too.
            #expect(try await unnamed.naming("copy.csv").load(first) == [0, 4, 0])
            #expect(await unnamed.naming("copy.csv").failure(of: edited)?.code == "similar-load")
        }
    }

    @Test func `a file that was loaded with its subtotals does not count again without them`() async throws {
        try await run { (it) async throws in
            let text = "id,by\na,10\na Total,10\nb,7\nb Total,7\n"
            try await it.load(text, with: .with { $0.isAsWritten = true })
            let failure = await it.failure(of: text, with: .with { $0.skipsTotals = true })
            #expect(failure?.message.contains("together with its subtotals") == true)
        }
    }

    @Test(arguments: [
        "id,by\na,\"1,674,306\"\nb,\"653,868\"\nc,12\n", "id,by\nc,12\nb,\"653,868\"\na,\"1,674,306\"\n",
        "id;by\nb;653.868\na;1.674.306\nc;12\n",
    ])
    func `a column settles its decimal mark, unless it has both`(text: String) async throws {
        try await run { (it) async throws in
            #expect(try await it.load(text) == [3, 0, 0])
            #expect(try await [it.balance("a"), it.balance("b"), it.balance("c")] == [1_674_306, 653_868, 12])
            #expect(await it.failure(of: "id;by\na;1,0\nb;1.0\nc;1.000\n")?.message.contains("ambiguous") == true)
        }
    }

    @Test func `a refused change of another ledger is reported, also by a repeated load`() async throws {
        try await run(hasLedgers: true) { (it) async throws in
            let lines = ["", #","hold":"unknown""#, ""].map { #"{"id":"a","by":-1,"also":[{"id":"b","by":1\#($0)}]}"# }
            let report = try await it.report(lines.joined(separator: "\n"), "ledger add")
            #expect(report.applied == 3 && report.undelivered == 1)
            #expect(report.notes.last?.hasPrefix("line 2: it took effect, but ledger “b” has refused 1") == true)
            let again = try await it.report(lines.joined(separator: "\n"), "ledger add")
            #expect(again.repeated == 3 && again.undelivered == 1)
            #expect(again.notes.last?.hasPrefix("line 2: it took effect in an earlier run") == true)
        }
    }

    @Test func `the refused lines of a file without quotes are loaded with the same options`() async throws {
        try await run { (it) async throws in
            var options = FileLoad.Options(refusedPath: it.refusedPath)
            options.hasQuotes = false
            #expect(try await it.load("id,by,max\na,1,5\na,9,5\n", "counter add", with: options) == [1, 0, 1])
            options.refusedPath = nil
            try await it.load(try it.refusedText.replacing(",9,5", with: ",2,5"), "counter add", with: options)
            #expect(try await it.balance() == 3)
        }
    }

    @Test func `a repeated load in another order names no line as refused`() async throws {
        try await run { (it) async throws in
            try await it.load("id,key,by,max\nz,k1,9,5\na,k2,1,5\n", "counter add")
            let again = try await it.report("id,key,by,max\na,k2,1,5\nz,k1,9,5\n", "counter add")
            #expect(again.refused == 1 && !again.notes.contains { $0.hasPrefix("line ") })
        }
    }

    @Test func `a repeated load names its refused lines, and writes them to a private file`() async throws {
        try await run { (it) async throws in
            let text = "id,by,max\n" + (1...25).map { "n\($0),\($0 % 12 == 0 ? 9 : 1),5\n" }.joined()
            #expect(try await it.load(text, "counter add") == [23, 0, 2])
            let again = try await it.report(text, "counter add", with: .init(refusedPath: it.refusedPath))
            #expect(again.refused == 2 && again.notes.suffix(2).map { $0.prefix(8) } == ["line 13:", "line 25:"])
            #expect(try it.refusedText.ranges(of: "check first").count == 2 && it.refusedText.contains(#""n24",9,5"#))
            let mode = try FileManager.default.attributesOfItem(atPath: it.refusedPath)[.posixPermissions]
            #expect(mode as? Int == 0o600)
        }
    }

    @Test func `a step does not count as done if the log has lost its entries`() async throws {
        try await run { (it) async throws in
            let id = try await it.report(file(1...25), stop: 0).load
            let table = try await LoadTable(it.cluster, kind: Counter.kind, timeout: hangLimit)
            let record = try await table.record(id)
            var lost = NewestEntries()
            lost.add(LogCursor(index: LogIndex(3), term: Term(77)), in: 0)
            let advanced = try? await table.advance(id, record, done: 20, sent: 25, refused: 0, entries: lost)
            #expect(advanced == nil)
            #expect(try await it.load(file(1...25)) == [15, 10, 0])
        }
    }

    @Test func `a grown file keeps its refusals, and they are not called repeated`() async throws {
        try await run { (it) async throws in
            let options = FileLoad.Options(hasGrown: true, refusedPath: it.refusedPath)
            var text = "\u{FEFF}id,by,max,note\na,1,5,\na,9,5,=1+1\n"
            #expect(try await it.load(text, "counter add", with: options) == [1, 0, 1])
            for (line, expected) in [
                ("a,2,5,\n", [1, 1, 0, 1]), ("a,8,5,\n", [0, 2, 1, 1]), ("a,1,5,\n", [1, 2, 0, 2]),
            ] {
                text += line
                let report = try await it.report(text, "counter add", with: options)
                #expect([report.applied, report.repeated, report.refused, report.refusedEarlier] == expected)
                #expect(!report.notes.contains { $0.contains(it.refusedPath) }, "\(report.notes)")
            }
            let bytes = Array(try Data(contentsOf: URL(fileURLWithPath: it.refusedPath)))
            let refused = String(decoding: bytes, as: UTF8.self)
            #expect(bytes.starts(with: TextLines.byteOrderMark) && refused.contains(#""a",9,5,"=""=1+1""""#))
            #expect(try await it.load(refused, "counter add") == [0, 0, 2])
            let other = try await it.report("id,by\nb,1\n", "counter add", with: options)
            #expect(other.notes.last?.contains("has replaced") == true)
        }
    }

    @Test func `lines that repeat a key are named`() async throws {
        try await run { (it) async throws in
            let report = try await it.report("id,by,key\na,1,secret\na,1,secret\na,1,secret\n")
            #expect(report.applied == 1 && report.notes.last?.contains("--remember-keys") == true, "\(report)")
            #expect(report.notes[1].hasPrefix("2 lines have a key") && report.notes[1].contains("“secret” in line 3"))
        }
    }

    /// A log of calls, and how many of its first ones have counted.
    private struct Log {
        var calls: [(time: Int, id: String, by: Int64)] = []
        var counted = 0
        var label = ""

        func text(delimiter: String = ",", end: String = "\n", timePrefix: String = "") -> String {
            let rows = [["id", "by", "time"]] + calls.map { [$0.id, "\($0.by)", "\(timePrefix)\($0.time)"] }
            return rows.map { $0.joined(separator: delimiter) + end }.joined()
        }
    }

    private enum Change: CaseIterable {
        case none, growth, rotation, savedAgain, cutOff, sortedAgain, newestFirst, timesRewritten
    }

    /// Few customers and amounts, so that days often begin alike. The job always passes `--grown`, and labels a new day
    /// at the latest when that is refused.
    @Test(arguments: modelSeeds(fixed: 1...4, new: 20))
    func `in any sequence of files, each call counts once, or the load stops`(seed: UInt64)
        async throws
    {
        try await run { (unnamed) async throws in
            let it = unnamed.naming("calls.csv")
            var random = RandomGenerator(seed: seed)
            var model: [String: Int64] = ["a": 0, "b": 0]
            var log = Log()
            var time = 0
            var exactLoads = 0
            for step in 0..<40 {
                let change = (Change.allCases + [.growth, .growth, .rotation]).randomElement(using: &random)!
                if change == .rotation { log = Log(label: Bool.random(using: &random) ? "day \(step)" : "") }
                for _ in 0..<(change == .none ? 0 : Int.random(in: 1...4, using: &random)) {
                    time += 1
                    log.calls.append(
                        (time, Bool.random(using: &random) ? "a" : "b", .random(in: 1...2, using: &random)))
                }
                var shown = log
                if change == .sortedAgain { shown.calls[..<log.counted].shuffle(using: &random) }
                if change == .newestFirst { shown.calls.reverse() }
                let text =
                    switch change {
                    case .savedAgain: "\u{FEFF}" + shown.text(delimiter: ";", end: "\r\n")
                    case .cutOff: String(shown.text().dropLast("\(time)".count + 2))
                    case .timesRewritten: shown.text(timePrefix: "T")
                    default: shown.text()
                    }
                let what = "seed \(seed), step \(step), \(change): \(text)"
                let isChanged = [.sortedAgain, .newestFirst, .timesRewritten].contains(change)
                let calls = log.calls[log.counted...]
                do {
                    let report = try await it.report(text, with: .init(label: log.label, hasGrown: true))
                    #expect(change != .cutOff && report.remaining == 0, "\(what)")
                    #expect(report.repeated == log.counted, "\(what)")
                    exactLoads += 1
                    for call in calls { model[call.id, default: 0] += call.by }
                    log.counted = log.calls.count
                    if isChanged { log = Log() }
                } catch let failure as OperationFailure {
                    #expect(failure.code == (change == .cutOff ? "malformed" : "similar-load"), "\(what) \(failure)")
                    if log.counted == 0, change != .cutOff { log.label = "\(step)" }
                }
                #expect(try await ["a": it.balance("a"), "b": it.balance("b")] == model, "\(what)")
            }
            #expect(isNewSeed(seed) || exactLoads >= 10)
        }
    }

    @Test func `a load in a new unit sends nothing until it is confirmed`() async throws {
        try await run(hasLedgers: true) { (it) async throws in
            var cents = FileLoad.Options.with { $0.decimals = ["by": 2] }
            let february = try it.prepare("id,by\na,$27.50\n", "counter add", with: cents)
            #expect(try await february.warnings(in: it.cluster).isEmpty)
            #expect(try await !LoadTable.exists(in: it.cluster, timeout: hangLimit))
            try await it.load("id,by\na,$10.00\n")

            let warnings = try await february.warnings(in: it.cluster)
            #expect(warnings.count == 1 && "\(warnings)".contains("with --decimals by=2, but"), "\(warnings)")
            for _ in 1...2 {
                let failure = await #expect(throws: OperationFailure.self) { try await february.send(to: it.cluster) }
                #expect(failure?.code == "similar-load" && failure?.message.contains("--confirm") == true)
            }
            #expect(try await it.balance() == 10)
            // Other kinds have their own units.
            try await it.load("id,by\na,$1.50\n", "ledger add", with: cents)

            cents.isConfirmed = true
            #expect(try await it.report("id,by\na,$27.50\n", "counter add", with: cents).warnings == warnings)
            cents.isConfirmed = false
            try await it.load("id,by\na,$0.40\n", with: cents)
            try await it.load("id,by\na,200\n")
            #expect(try await it.balance() == 3_000)
        }
    }

    @Test func `key dates that are spelled differently are refused, and other dates are not`() async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            let options = FileLoad.Options.with { $0.keyColumns = ["day"] }
            func export(_ days: [String], from first: Int = 2) -> String {
                "day,id,by\n" + days.enumerated().map { "\($1),fay,\(($0 + first) * 10)\n" }.joined()
            }
            try await it.load(export(["2026-03-01", "2026-03-02", "2026-03-03"], from: 1), with: options)
            for days in [["3/2/2026", "3/3/2026", "3/4/2026"], ["2026-3-2"], ["46083"], ["2026-03-02 00:00"]] {
                let failure = await it.failure(of: export(days), with: options)
                #expect(failure?.message.contains("rewritten the dates") == true, "\(days)")
            }
            #expect(try await it.load(export(["2026-03-02", "2026-03-03", "2026-03-04"]), with: options) == [1, 2, 0])
            #expect(try await it.balance("fay") == 100)
            // The next month may have the same amounts.
            #expect(try await it.load(export(["2026-04-02", "2026-04-03", "2026-04-04"]), with: options) == [3, 0, 0])
        }
    }

    @Test func `an export that was saved again or edited is refused if its keys have changed`() async throws {
        try await run { (it) async throws in
            try await it.rememberKeys(seconds: 86_400)
            let options = FileLoad.Options.with { $0.keyColumns = ["tx"] }
            let (rows, newRow) = ("001,ann,10\n002,ann,20\n003,bob,30\n", "004,bob,41\n")
            func message(_ rows: String) async -> String {
                await it.failure(of: "tx,id,by\n" + rows, with: options)?.message ?? ""
            }
            #expect(await message(rows).isEmpty)
            for text in [rows, rows + newRow, newRow + rows] {
                #expect(await message(text.replacing("00", with: "")).contains("rewritten"), "\(text)")
                #expect(await message(text.replacing("ann", with: "anne")).contains("changed id"), "\(text)")
            }
            #expect(await message(newRow + rows).isEmpty)
            #expect(try await [it.balance("ann"), it.balance("bob"), it.balance("anne")] == [30, 71, 0])
        }
    }

    @Test func `a changed copy of a load is refused under a new name`() async throws {
        try await run { (it) async throws in
            try await it.load(file(1...120))
            let otherDay = file(1...120).replacing("by\na,1\n", with: "by,day\na,1,Monday\n") + "\n"
            for text in [file((1...120).reversed()), file(1...110), file(Array(1...119) + [7]), otherDay] {
                #expect(await it.failure(of: text)?.code == "similar-load")
            }
            for text in [file([121] + Array(1...120)), file([1, 9, 2])] {
                #expect(await it.failure(of: text, with: .init(hasGrown: true))?.code == "similar-load")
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
            let settings = FileLoad.Options(refusedPath: it.refusedPath)
            try "of another load\n".write(toFile: it.refusedPath, atomically: false, encoding: .utf8)
            #expect(try await it.load(text, "notebook write", with: settings, stop: 10) == [17, 0, 3])
            let early = try it.refusedText
            #expect(try await it.load(text, "notebook write", with: settings) == [4, 17, 4])
            let whole = try it.refusedText
            #expect(try await it.load(text, "notebook write", with: settings) == [0, 21, 4])
            #expect(try it.refusedText == whole)

            var ids: [String] = []
            let source = try it.prepare(text, "notebook write").file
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
            #expect(records.count == 6 && !"\(records)".contains("alice"))
        }
    }

    @Test func `a record that is ahead of the entities has its lines sent again`() async throws {
        try await run { (it) async throws in
            let (text, records) = (file(1...25), try await it.cluster.questions(about: Counter.kind))
            try await it.load(text, stop: 0)
            // As after `--until`: the record says 25 lines and names an entry that the log does not have.
            var position = try await records.end()
            position.cursors[0] = LogCursor(index: LogIndex(1_000), term: Term(1))
            try await it.cluster.entities(LoadRecord.self)[try it.prepare(text).file.id].send(
                LoadRecord.Advance(from: 10, done: 25, sent: 25, refused: 0, position: "\(position)"))
            #expect(try await it.load(text) == [15, 10, 0])
            #expect(try await it.load(text) == [0, 25, 0])
            #expect(try await it.balance() == 325)
        }
    }
}
