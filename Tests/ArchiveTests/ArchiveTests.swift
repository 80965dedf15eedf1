import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastArchive

/// Archiving, restoring and fetching, when nothing fails.
@Suite(.queued, .endsIfHung) struct ArchiveTests {
    @Test func `a round ships only what is new, and nothing of an idle cluster`() async throws {
        try await ArchivedNode.run { test in
            let store = WatchedStore(test.path)
            try await test.add(20)
            let earlier = test.archiver(to: store)
            try await earlier.round()
            #expect(await earlier.keepUp())
            let (first, deleted) = (store.names(.put), store.names(.delete))
            // As after a failover.
            let archiver = test.archiver(to: store)
            for _ in 0..<2 {
                try await archiver.round()
                #expect(await archiver.keepUp())
            }
            #expect(store.names(.put) == first && store.names(.delete) == deleted)

            try await test.add()
            try await archiver.round()
            let newest = try #require(try await test.archive.names(LogName.self).keys.max())
            #expect(try await test.archive.read(newest)?.runs.flatMap(\.entries).count == 1)
            #expect(try await test.restored() == [21])
        }
    }

    @Test func `a restore goes to any moment, and refuses one outside the archive`() async throws {
        let before = WallTime.now.adding(.seconds(-1))
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            var moments: [WallTime] = []
            for count in 1...4 {
                try await test.add()
                moments.append(try await test.moment())
                if count.isMultiple(of: 2) { try await archiver.round() }
            }
            for (offset, moment) in moments.enumerated() {
                #expect(try await test.restored(until: moment) == [offset + 1])
            }
            #expect(await failureCode { try await test.restore(until: before) } == "too-early")
            #expect(await failureCode { try await test.restore(until: test.moment()) } == "too-late")
        }
    }

    @Test func `a kind that is registered later is archived from its first entry`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await archiver.round()
            try await test.node.entities(Counter.self, shards: 3)["c"].send(Counter.Increment(by: 7))
            try await archiver.round()
            #expect(await archiver.keepUp())
            let (node, _) = try await ArchivedNode.start(try await test.restore())
            #expect(try await node.entities(Counter.self, shards: 3)["c"].state().state.balance == 7)
            await node.stop()
        }
    }

    @Test func `merging leaves few pieces, also while a restore reads them`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            for _ in 0..<11 {
                try await test.add()
                try await archiver.round()
            }
            let store = WatchedStore(test.path) { operation, name in
                if operation == .get, name.hasPrefix("log/"), name.contains("-3-3-") { await archiver.keepUp() }
            }
            #expect(try await test.restored(from: store) == [11])
            let rounds = try await test.archive.names(LogName.self).keys.sorted().map { $0.firstRound...$0.lastRound }
            #expect(rounds == [1...8, 9...10, 11...11])
            #expect(try await test.hasFetched(11))
        }
    }

    @Test func `a fetch selects a kind, an entity and a range of time`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(2)
            let since = try await test.moment()
            try await test.add(3, to: "b")
            try await test.node.entities(Counter.self, shards: 1)["a"].send(Counter.Increment(by: 1))
            let until = try await test.moment()
            try await test.add(5)
            try await test.archiver().round()
            let count = "SELECT count(*) FROM events WHERE kind != 'directory'"
            #expect(try await test.fetched(count) == 11)
            #expect(try await test.fetched(count, FetchSelection(kind: "wallet")) == 10)
            #expect(try await test.fetched(count, FetchSelection(entity: "a")) == 8)
            #expect(try await test.fetched(count, FetchSelection(since: since, until: until)) == 4)
            #expect(try await test.fetched(count, FetchSelection(kind: "wallet", entity: "a", since: since)) == 5)
            #expect(await failureCode { try await test.fetched(count, FetchSelection(kind: "walet")) } == "not-found")
            let misspelt = FetchSelection(kind: "walet", until: until)
            #expect(await failureCode { try await test.fetched(count, misspelt) } == "not-found")
        }
    }

    @Test func `a restore of a trimmed cluster reads only the last snapshot and what follows, and a fetch all`()
        async throws
    {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver { ($0.pieceBytes, $0.reach) = (1_000, .zero) }
            var moments: [WallTime] = []
            for step in 1...6 {
                try await test.add(15)
                moments.append(try await test.moment())
                try await archiver.round()
                if step > 2 { try await test.awaitTrimming(through: UInt64(step * 15 - 35)) }
                #expect(await archiver.keepUp())
            }
            let contents = try await Contents(of: test.archive)
            try #require(contents.snapshots.count > 1 && contents.histories.count == 1)
            let store = WatchedStore(test.path)
            #expect(try await test.restored(from: store) == [90])
            #expect(store.names(.get).count { $0.hasPrefix("log/") } <= contents.log.count / 2)
            #expect(try await test.restored(until: moments[0]) == [15])
            #expect(try await test.restored(until: moments[4]) == [75])
            #expect(try await test.hasFetched(90))

            // Only now may anything be deleted.
            #expect(await test.archiver { ($0.reach, $0.prunes) = (.seconds(3_600), true) }.keepUp())
            #expect(try await test.hasFetched(90))
            #expect(await test.archiver { ($0.reach, $0.prunes) = (.zero, true) }.keepUp())
            #expect(try await test.objects("snapshots/").count == 1)
            #expect(try await test.archive.verify().problems == [])
            #expect(try await test.restored() == [90])
            #expect(await failureCode { try await test.restore(until: moments[0]) } == "too-early")
        }
    }

    @Test func `an archive of a cluster that is trimmed already has all that the nodes keep`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let early = try await test.moment()
            try await test.add(50)
            try await test.awaitTrimming(through: 32)
            try await test.archiver { $0.pieceBytes = 1_000 }.round()
            #expect(try await test.restored() == [50])
            #expect(try await test.fetched("SELECT count(*) FROM events WHERE kind = 'wallet'") == 20)
            #expect(await failureCode { try await test.restore(until: early) } == "too-early")
            let fetched = try await test.archive.fetch(FetchSelection(), into: test.folder + "/fetched")
            #expect(fetched.notes.count == 1 && fetched.notes[0].contains("lacks entries 1 to 32"))
        }
    }

    @Test func `an archive of format 1 stays readable`() async throws {
        let golden = FolderStore(URL(filePath: #filePath).deletingLastPathComponent().path + "/Golden/format-1")
        let folder = FileManager.default.temporaryDirectory.path + "/holdfast-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let archive = try await Archive.open(golden)
        let status = try await archive.verify()
        #expect(status.problems == [] && status.erasures == 1 && status.pendingErasures == 0)
        let restored = try await ArchivedNode.restore(golden, until: nil, in: folder)
        #expect(try await ArchivedNode.balances(["a", "b", "erased"], in: restored) == [44, 1, 0])
        _ = try await archive.fetch(FetchSelection(kind: "wallet"), into: folder + "/fetched")
        #expect(try ArchivedNode.value(of: "SELECT count(*) FROM events", in: folder + "/fetched/journal.db") == 47)
    }
}
