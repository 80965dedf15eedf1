import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import TestSupport
import Testing

@testable import HoldfastArchive

/// What operators do with an archive: wait for it, stop its node, replace it, copy it, and delete from it.
@Suite(.queued, .endsIfHung) struct ArchiveOperationTests {
    /// Runs `body` while an archiver has the node's lease.
    private func archiving(_ test: ArchivedNode, _ body: () async throws -> Void) async throws {
        let (archiver, node) = (test.archiver(), test.node)
        let task = Task {
            try await node.whileArchiving(to: "here", logger: node.logger) { try await archiver.run(lease: $0) }
        }
        do { try await body() } catch { Issue.record(error) }
        task.cancel()
        _ = await task.result
    }

    private func copy(_ test: ArchivedNode, to target: FolderStore, only isCopied: (String) -> Bool = { _ in true })
        async throws
    {
        try await target.open(creating: true)
        for name in try await test.objects() where isCopied(name) {
            try await target.put(name, bytes: try #require(try await FolderStore(test.path).get(name)))
        }
    }

    @Test func `after a wait, the archive has every answered command, and reaches that moment even if idle`()
        async throws
    {
        try await ArchivedNode.run { test in
            try await archiving(test) {
                try await test.add(3)
                for _ in 0..<2 {
                    let moment = try await test.moment()
                    try await test.node.awaitRound(.wait, timeout: hangLimit)
                    #expect(try await test.restored(until: moment) == [3])
                    #expect(
                        try await test.fetched(
                            "SELECT count(*) FROM events", FetchSelection(kind: "wallet", until: moment)) == 3)
                }
                // It returns only when the archive is whole again.
                try test.lose(try await test.objects("log/")[0])
                try await test.node.awaitRound(.wait, timeout: hangLimit)
                #expect(try await test.restored() == [3])
            }
            let failure = await #expect(throws: Failure.self) {
                try await test.node.awaitRound(.wait, timeout: .seconds(1))
            }
            #expect(failure?.code == .timedOut)
        }
    }

    @Test func `a fetch counts a message as in flight only if it was at the end of the fetched time`() async throws {
        try await ArchivedNode.run { test in
            var times: [WallTime] = []
            for _ in 0..<2 {
                try await test.wallets["a"].send(Wallet.Pay(to: "b"))
                while try await !test.node.questions(about: Wallet.kind).work().isEmpty {
                    try await Task.sleep(for: .milliseconds(10))
                }
                times.append(try await test.moment())
            }
            try await test.archiver().round()
            let count = "SELECT messages_under_way FROM journal_status"
            for selection in [FetchSelection(), .init(entity: "a"), .init(since: times[0]), .init(until: times[0])] {
                #expect(try await test.fetched(count, selection) == 0, "\(selection)")
            }
            #expect(try await test.fetched("SELECT complete FROM journal_status", FetchSelection(entity: "a")) == 0)

            func timeOfFirst(_ action: String) async throws -> Int64 {
                let query = "SELECT min(recorded_at) FROM journal WHERE instr(actions, '\"\(action)\":')"
                return try #require(try await test.fetched(query))
            }
            let (sent, done) = (try await timeOfFirst("tell"), try await timeOfFirst("done"))
            let inFlight: Int64 = sent < done ? 1 : 0
            #expect(try await test.fetched(count, FetchSelection(until: WallTime(milliseconds: sent))) == inFlight)
        }
    }

    @Test func `a fetch has the requested history, and balances only if they are right`() async throws {
        try await ArchivedNode.run { test in
            let counters = try await test.node.entities(Counter.self, shards: 2)
            for id in ["a", "b"] { try await counters[id].send(Counter.Increment(by: 5)) }
            let between = try await test.moment()
            try await counters["a"].send(Counter.Increment(by: 1))
            _ = try await test.moment()
            try await test.archiver().round()
            let cases: [(FetchSelection, history: Int64, balances: Int64?)] = [
                (.init(), 11, 11), (.init(kind: "counter"), 11, 11), (.init(entity: "a"), 6, nil),
                (.init(since: between), 1, nil), (.init(until: between), 10, nil), (.init(kind: Wallet.kind), 0, nil),
            ]
            for (selection, history, balances) in cases {
                #expect(try await test.fetched("SELECT total(amount) FROM counter_history", selection) == history)
                let sum = try? await test.fetched("SELECT total(balance) FROM counters", selection)
                #expect(sum == balances, "\(selection)")
            }
        }
    }

    @Test func `a node that stops archives what it has answered`() async throws {
        try await ArchivedNode.run { test in
            await test.node.stop()
            var configuration = NodeConfiguration(dataDirectory: test.folder + "/node")
            (configuration.listenAddress, configuration.handOverTimeout) = ("127.0.0.1:0", hangLimit)
            configuration.logger.logLevel = .error
            try configuration.archive(to: test.path)
            test.node = try await Node.start(configuration, kinds: [Wallet.self, Counter.self])
            try await test.node.awaitRound(.wait, timeout: hangLimit)
            test.wallets = try await test.node.entities(Wallet.self, timeout: hangLimit)
            try await test.add(20)
            let stopped = try await test.moment()
            await test.node.stop()
            #expect(try await test.restored(until: stopped) == [20])
        }
    }

    @Test func `a new archive begins while the node runs, with all that the lost one had not let it trim`() async throws
    {
        try await ArchivedNode.run(retaining: 20) { test in
            try await archiving(test) {
                try await test.node.awaitRound(.wait, timeout: hangLimit)
                let refusal = await #expect(throws: Failure.self) {
                    try await test.node.beginNewArchive(timeout: hangLimit)
                }
                #expect(refusal?.code == .conflict)
                let old = try await test.archive.id
                try FileManager.default.moveItem(atPath: test.path, toPath: test.folder + "/lost")
                try FileManager.default.createDirectory(atPath: test.path, withIntermediateDirectories: false)
                try await test.add(60)
                #expect(try await test.objects() == [])
                #expect(try await test.node.beginNewArchive(timeout: hangLimit) == "here")
                try await test.node.awaitRound(.wait, timeout: hangLimit)
                #expect(try await test.archive.id != old)
                #expect(try await test.hasFetched(60))
                try await test.awaitTrimming(through: 30)
            }
            // A copy job puts the new archive over the copy of the lost one.
            let both = FolderStore(test.folder + "/lost")
            try await both.delete("archive.json")
            try await copy(test, to: both)
            let status = try await Archive.open(both).verify()
            #expect(status.problems == [] && status.histories.count == 2)
        }
    }

    @Test(arguments: [nil, 20], ["log/", "ends/"])
    func `when the oldest objects expire, the metric stops, and the archive is repaired`(retained: Int?, left: String)
        async throws
    {
        try await ArchivedNode.run(retaining: retained) { test in
            let archiver = test.archiver { $0.roundsPerMerge = 1_000 }
            for _ in 0..<3 {
                try await test.add(15)
                try await archiver.round()
            }
            let newest = try await [test.objects("ends/").last, test.objects(left).last]
            for name in try await test.objects() where !newest.contains(name) { try test.lose(name) }
            #expect(try await test.archive.status().histories.isEmpty)
            #expect(await archiver.keepUp())
            #expect(await archiver.problemTypes == [.archiveDamaged])
            #expect(await archiver.restorable == .zero)
            try await archiver.round()
            #expect(try await test.restored() == [45])
        }
    }

    @Test func `a stop notices without a listing that the oldest objects have expired`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await test.add(5)
            try await archiver.round()
            for name in try await test.objects() where name != "archive.json" && !name.hasPrefix("ends/") {
                try test.lose(name)
            }
            try await archiver.round(for: [.stop])
            #expect(await archiver.problemTypes == [.archiveDamaged])
            #expect(try await test.restored() == [5])
        }
    }

    @Test func `an archiver reads a copy before it continues it, and repairs a file that is cut short`() async throws {
        try await ArchivedNode.run { test in
            let first = test.archiver()
            for _ in 0..<3 {
                try await test.add(5)
                try await first.round()
            }
            let (target, cut) = (FolderStore(test.folder + "/copy"), try await test.objects("log/")[0])
            try await copy(test, to: target) { $0 != cut }
            try await target.put(cut, bytes: Array(try #require(try await FolderStore(test.path).get(cut)).prefix(50)))
            let store = WatchedStore(target.address)
            let second = test.archiver(to: store)
            try await second.round()
            #expect(await second.problemTypes == [.archiveDamaged])
            #expect(try await test.restored(from: target) == [15])

            let (before, copied) = (store.names(.get).count, try await test.objects("log/"))
            try await test.archiver(to: store).round()
            let read = Set(store.names(.get).dropFirst(before))
            #expect(!read.isSuperset(of: copied), "the next archiver does not read it all again")
        }
    }

    @Test(arguments: [false, true], [false, true])
    func `the next archiver finds a file that was cut short, whenever that happened`(
        wasChecked: Bool, hasLaterRound: Bool
    ) async throws {
        try await ArchivedNode.run { test in
            let first = test.archiver { $0.roundsPerMerge = 16 }
            for _ in 0..<3 {
                try await test.add(5)
                try await first.round()
            }
            if wasChecked { #expect(await first.keepUp()) }
            let (store, cut) = (FolderStore(test.path), try await test.objects("log/")[1])
            let bytes = try #require(try await store.get(cut))
            try await store.delete(cut)
            try await store.put(cut, bytes: Array(bytes.prefix(50)))
            _ = try await test.moment()
            try await test.add(5)
            if hasLaterRound { try await first.round() }
            let second = test.archiver()
            try await second.round()
            #expect(await second.problemTypes == [.archiveDamaged])
            #expect(try await test.restored() == [20])
        }
    }

    @Test(arguments: ["archive.json", "ends/", "erasures/", "snapshots/", "starts/"], [false, true])
    func `a copy without a marker or list restores what the original does`(missing: String, isPruned: Bool) async throws
    {
        try await ArchivedNode.run(retaining: 20) { test in
            try await test.add(50)
            try await test.awaitTrimming(through: 32)
            let archiver = test.archiver { ($0.pieceBytes, $0.reach, $0.prunes) = (1_000, .zero, isPruned) }
            try await archiver.round()
            for _ in 0..<2 {
                try await test.add(10)
                try await archiver.round()
                #expect(await archiver.keepUp())
            }
            #expect(await archiver.keepUp())
            try #require(try await test.objects("starts/").isEmpty != isPruned)
            try await test.add(to: "alice")
            let before = try await test.moment()
            try await archiver.round()
            _ = try await test.wallets["alice"].erase()
            try await archiver.round()
            let target = FolderStore(test.folder + "/copy")
            try await copy(test, to: target) { !$0.hasPrefix(missing) }
            #expect(try await Archive.open(target).cluster == test.archive.cluster)
            for until in [nil, before] {
                #expect(try await test.restored(["a", "alice"], until: until, from: target) == [70, 0])
            }
        }
    }

    @Test func `a copy that keeps what the original has pruned still restores it`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver { ($0.pieceBytes, $0.reach, $0.prunes) = (1_000, .zero, true) }
            let target = FolderStore(test.folder + "/copy")
            try await test.add(5)
            let early = try await test.moment()
            for step in 1...4 {
                try await archiver.round()
                try await copy(test, to: target)
                try await test.add(15)
                try await archiver.round()
                if step > 1 { try await test.awaitTrimming(through: UInt64(step * 15 - 25)) }
                for _ in 0..<2 {
                    try await copy(test, to: target)
                    await archiver.keepUp()
                    #expect(await archiver.upkeep.failing == [])
                }
            }
            try await copy(test, to: target)
            #expect(await failureCode { try await test.restore(until: early) } == "too-early")
            #expect(try await test.restored(until: early, from: target) == [5])
            #expect(try await Archive.open(target).status().from == nil)
        }
    }
}
