import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastArchive

/// What goes wrong with an archive becomes a problem, and is repaired where the nodes still can.
@Suite(.queued, .endsIfHung) struct ArchiveRepairTests {
    @Test(arguments: ["log/", "parts/", "erasures/", "archive.json"], [false, true])
    func `a running archiver notices an object that is lost or altered, and repairs it`(prefix: String, isLost: Bool)
        async throws
    {
        try await ArchivedNode.run { test in
            let archiver = test.archiver { $0.roundsPerMerge = 1_000 }
            try await test.add(to: "alice", note: "secret")
            try await test.add()
            let early = try await test.moment()
            try await archiver.round()
            _ = try await test.wallets["alice"].erase()
            try await archiver.round()
            for _ in 0..<2 { #expect(await archiver.keepUp()) }
            #expect(await archiver.problemTypes == [])

            let name = try #require(try await test.objects(prefix).first)
            try isLost ? test.lose(name) : test.alter(name)
            #expect(await failureCode { try await test.restore() } == (prefix == "log/" ? "corrupt" : nil))
            #expect(await archiver.keepUp())
            #expect(await archiver.problemTypes == [.archiveDamaged])
            if prefix != "archive.json" { #expect(await archiver.restorable == .zero) }
            try await test.add()
            try await archiver.round()
            #expect(await archiver.restorable ?? .zero > early)
            #expect(try await test.restored(["a", "alice"]) == [2, 0])
            #expect(try await test.restored(["a", "alice"], until: early) == [1, 0])
            #expect(try await test.hasFetched(2))
            #expect(await archiver.keepUp())
            #expect(await archiver.upkeep.unrepaired == [])
        }
    }

    @Test func `an object that is altered before the first check is found, also by the next archiver`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver { $0.roundsPerMerge = 1_000 }
            for _ in 0..<3 {
                try await test.add(15)
                try await archiver.round()
            }
            try await test.awaitTrimming(through: 20)
            try test.alter(try await test.objects("log/")[1])
            #expect(await archiver.keepUp())
            try await archiver.round()
            let next = test.archiver { $0.roundsPerMerge = 1_000 }
            try await next.round()
            #expect(await next.keepUp())
            #expect(await [archiver.problemTypes, next.problemTypes] == [[.archiveDamaged], [.archiveDamaged]])
        }
    }

    @Test func `a piece that is put back from a copy is searched for erased entities again`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver { $0.roundsPerMerge = 1_000 }
            try await test.add(to: "alice")
            try await archiver.round()
            let (store, name) = (FolderStore(test.path), try await test.objects("log/")[0])
            let copy = try #require(try await store.get(name))
            _ = try await test.wallets["alice"].erase()
            try await archiver.round()
            #expect(await archiver.keepUp())
            try await store.put(name, bytes: copy)
            #expect(try await test.archive.status().pendingErasures == 1)
            #expect(try await test.archive.erase(try await test.node.erasures()).objects == 1)
            #expect(!test.hasBytes("alice", in: test.path))
        }
    }

    @Test(arguments: [false, true])
    func `a clock that is set back hides no earlier moment`(beginsHistory: Bool) async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver()
            try await test.add(5)
            let moment = try await test.moment()
            try await test.add(5)
            try await archiver.round()
            test.clocks.set(cluster: .seconds(-3_600), archiver: .seconds(-3_600))
            try await test.add(beginsHistory ? 40 : 1)
            if beginsHistory { try await test.awaitTrimming(through: 32) }
            try await archiver.round()
            #expect(try await test.restored(until: moment) == [5])
            test.clocks.set()
            try await archiver.round()
            #expect(try await test.restored(until: moment) == [5])
        }
    }

    @Test func `merging hides no correction of the clock`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            var moments: [WallTime] = []
            // The second round is a day ahead, and the fourth is well after the third.
            for ahead in [.zero, .days(1), .zero, .seconds(600)] as [Duration] {
                test.clocks.set(cluster: ahead)
                try await test.add()
                moments.append(try await test.moment())
                try await archiver.round()
                if moments.count == 2 { #expect(await archiver.keepUp()) }
            }
            let range = FetchSelection(since: moments[1], until: moments[2])
            for _ in 0..<2 {
                // The first two rounds then have no room for others.
                let bytes = try await test.archive.names(LogName.self).values.max() ?? 0
                #expect(await test.archiver { $0.pieceBytes = Int(bytes) }.keepUp())
                #expect(try await test.restored(until: moments[2]) == [3])
                #expect(try await test.fetched("SELECT count(*) FROM events WHERE kind = 'wallet'", range) == 1)
            }
        }
    }

    /// With the cluster's clock behind, its records look like those after a clock that was ahead.
    @Test(arguments: [3_600, 30])
    func `records that are ahead of the clock are restored by their rounds, or refused`(seconds: Int) async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            test.clocks.set(cluster: .seconds(-seconds))
            var rounds: [WallTime] = []
            for _ in 0..<2 {
                try await test.add(2)
                try await archiver.round()
                rounds.append(try #require(await archiver.head?.through))
            }
            #expect(try await test.restored(until: rounds[0]) == [2])
            let between = rounds[0].adding(.milliseconds(1))
            #expect(await failureCode { try await test.restore(until: between) } == "too-early")
            let range = FetchSelection(since: rounds[0], until: rounds[1])
            #expect(await failureCode { try await test.fetched("SELECT 1", range) } == "too-early")
        }
    }

    @Test func `an altered snapshot is passed over for an older one`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver { $0.pieceBytes = 1_000 }
            for _ in 0..<3 {
                try await test.add(15)
                try await archiver.round()
            }
            try await test.awaitTrimming(through: 10)
            #expect(await archiver.keepUp())
            let parts = try await test.archive.names(PartName.self).keys
            let newest = try #require(parts.max())
            try #require(parts.contains { $0.snapshot < newest.snapshot })
            try test.alter(newest.text)
            let target = test.folder + "/new"
            let report = try await Backups.restore(archive: test.path, to: target)
            #expect(report.notes?.contains { $0.contains(newest.text) } == true)
            #expect(try await ArchivedNode.balances(["a"], in: target) == [45])
        }
    }

    @Test func `a fetch of a range that the archive lacks is refused, unless it may be partial`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let early = try await test.moment()
            try await test.add(50)
            try await test.awaitTrimming(through: 32)
            try await test.archiver().round()
            let late = try await test.moment()
            try await test.add(2)
            try await test.archiver().round()
            let count = "SELECT count(*) FROM events WHERE kind = 'wallet'"
            let after = try await test.moment()
            let incomplete = [
                (FetchSelection(since: early), "too-early"), (FetchSelection(until: late), "too-early"),
                (FetchSelection(since: late, until: after), "too-late"), (FetchSelection(since: after), "too-late"),
            ]
            for (var selection, code) in incomplete {
                #expect(await failureCode { try await test.fetched(count, selection) } == code)
                selection.isPartial = true
                #expect(try await test.archive.fetch(selection, into: "\(test.folder)/\(UUID())").notes.count == 1)
            }
            #expect(try await test.fetched(count, FetchSelection(since: late)) == 2)
            let shard = try EntityID("a").shard(of: 2)
            let other = try #require(["b", "c", "d", "e", "f"].first { try EntityID($0).shard(of: 2) != shard })
            #expect(try await test.fetched(count, FetchSelection(entity: other, since: early)) == 0)
        }
    }

    @Test func `an idle cluster's archive notes that it is complete, and costs few requests`() async throws {
        try await ArchivedNode.run { test in
            let store = WatchedStore(test.path)
            let archiver = test.archiver(to: store)
            try await test.add()
            try await archiver.round()
            #expect(await archiver.keepUp())
            let before = store.requests
            test.clocks.set(cluster: .seconds(901))
            for _ in 0..<2 { try await archiver.round() }
            let marking = store.requests - before
            #expect(try await test.restored(until: WallTime.now.adding(.seconds(600))) == [1])
            #expect(await archiver.keepUp())
            let listing = store.requests - before - marking

            var upkeep = await archiver.upkeep
            // Up to a TiB. S3 lists a thousand objects at once, a put first reads, and two markers are read 360 times.
            for objects in [10, 13_000, 131_000] {
                upkeep.objects = objects
                let runs = Duration.days(1) / upkeep.pause(shortest: .seconds(30), eraseWithin: .days(1))
                #expect(runs * Double(listing + objects / 1_000) + 96 * Double(marking + 1) + 720 < 2_000)
            }
        }
    }

    @Test(arguments: ["snapshots/", "ends/"])
    func `an idle archive's metric stays under three minutes, and two probes notice a lost marker`(lost: String)
        async throws
    {
        let delayMax = Duration.milliseconds(ArchiveRequest.delayMax.milliseconds)
        #expect(ArchiveSettings().probeInterval + delayMax < .seconds(180))
        try await ArchivedNode.run { test in
            let store = WatchedStore(test.path)
            let archiver = test.archiver(to: store) { $0.probeInterval = .zero }
            try await test.add()
            try await archiver.round()
            for seconds in [120, 240] {
                let (requests, due) = (store.requests, try await test.moment().adding(.seconds(seconds - 60)))
                test.clocks.set(cluster: .seconds(seconds))
                try await archiver.round()
                #expect(await archiver.restorable ?? .zero > due)
                #expect(store.requests == requests + 1)
            }
            try test.lose(try await test.objects(lost)[0])
            for _ in 0..<2 { try await archiver.round() }
            #expect(try await test.objects(lost).count == 1)
        }
    }

    @Test(arguments: [(0, 60), (60, 60), (-60, -60)])
    func `a wrong clock prunes nothing`(clusterDays: Int, archiverDays: Int) async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver { ($0.pieceBytes, $0.reach, $0.prunes) = (1_000, .days(30), true) }
            try await test.add(15)
            let early = try await test.moment()
            try await archiver.round()
            for step in 1...3 {
                if step == 2 { test.clocks.set(cluster: .days(clusterDays), archiver: .days(archiverDays)) }
                try await test.add(15)
                try await archiver.round()
                if step > 1 { try await test.awaitTrimming(through: UInt64(step * 15 - 20)) }
                for _ in 0..<2 { #expect(await archiver.keepUp()) }
            }
            test.clocks.set()
            try await archiver.round()
            #expect(await archiver.keepUp())
            try #require(try await test.objects("snapshots/").count > 1)
            #expect(try await test.objects("starts/") == [])
            #expect(try await test.restored(until: early) == [15])
            #expect(await failureCode { try await test.restore(until: WallTime.now.adding(.days(1))) } == "too-late")
        }
    }

    @Test func `a history whose clock was ahead does not answer for a later one`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            test.clocks.set(cluster: .days(1))
            try await test.archiver().round()
            test.clocks.set()
            try await test.add(50)
            try await test.awaitTrimming(through: 32)
            let archiver = test.archiver()
            try await archiver.round()
            let moment = try await test.moment()
            try await test.add()
            try await archiver.round()
            #expect(try await test.restored(until: moment) == [50])
        }
    }

    @Test func `a copy of the cluster is reported, and does not take the archive over`() async throws {
        try await ArchivedNode.run { test in
            await test.node.stop()
            try FileManager.default.copyItem(atPath: test.folder + "/node", toPath: test.folder + "/copy")
            var copy = test
            (test.node, test.wallets) = try await ArchivedNode.start(test.folder + "/node")
            (copy.node, copy.wallets) = try await ArchivedNode.start(test.folder + "/copy")
            let (own, other) = (test.archiver(), copy.archiver { $0.quietTime = .seconds(60) })
            for _ in 0..<2 {
                try await test.add()
                try await own.round()
                try await copy.add(3, note: "copy")
                #expect(await failureCode { try await other.round() } == "unavailable")
            }
            await copy.node.stop()
            #expect(await other.problemTypes == [.archiveSecondWriter])
            #expect(try await test.archive.status().histories.count == 1)
            #expect(try await test.restored() == [2])
        }
    }

    @Test func `a search that fails goes on where it was, and is reported meanwhile`() async throws {
        try await ArchivedNode.run { test in
            let isFailing = Atomic(false)
            let store = WatchedStore(test.path) { (operation, name) throws(OperationFailure) in
                guard operation == .get, name.hasPrefix("log/"), name.contains("-3-3-") else { return }
                if isFailing.load(ordering: .relaxed) { throw .storeUnavailable("refused") }
            }
            let archiver = test.archiver(to: store) { ($0.eraseWithin, $0.roundsPerMerge) = (.seconds(60), 1_000) }
            for id in ["a", "a", "alice"] {
                try await test.add(to: id)
                try await archiver.round()
            }
            for _ in 0..<6 { #expect(await archiver.keepUp()) }
            _ = try await test.wallets["alice"].erase()
            try await archiver.round()
            isFailing.store(true, ordering: .relaxed)
            #expect(await !archiver.keepUp())
            #expect(await archiver.problemTypes == [])
            test.clocks.set(cluster: .seconds(61))
            let read = store.names(.get).count
            #expect(await !archiver.keepUp())
            #expect(await archiver.problemTypes == [.archiveErasureOverdue, .archiveUpkeepFailing])
            isFailing.store(false, ordering: .relaxed)
            #expect(await archiver.keepUp())
            #expect(await archiver.problemTypes == [])
            #expect(!store.names(.get)[read...].contains { $0.hasPrefix("log/") && $0.contains("-1-1-") })
            #expect(!test.hasBytes("alice", in: test.path))
        }
    }

    @Test func `entities are erased from an archive that is no longer written`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(to: "bob", note: "hidden")
            _ = try await test.wallets["bob"].erase()
            for id in ["a", "alice", "bob"] { try await test.add(2, to: id, note: id == "alice" ? "secret" : "") }
            try await test.archiver().round()
            var options = RestoreOptions.withoutList
            options.shards = ["wallet": 8]
            try await Backups.restore(archive: test.path, to: test.folder + "/new", options: options)
            let (node, wallets) = try await ArchivedNode.start(test.folder + "/new")
            _ = try await wallets["alice"].erase()
            let list = try await node.erasures()
            await node.stop()

            #expect(try await test.archive.erase(list, applying: [list.cluster]).entities == 1)
            #expect(!["alice", "secret", "hidden"].contains { test.hasBytes($0, in: test.path) })
            let again = try await test.archive.erase(list)
            #expect(again.entities == 0 && again.objects == 0)
            #expect(try await test.archive.verify().pendingErasures == 0)
            #expect(try await test.restored(["a", "alice", "bob"]) == [2, 0, 2])
            try test.alter(try await test.objects("parts/")[0])
            #expect(await failureCode { try await test.archive.erase(list) } == "corrupt")
        }
    }

    @Test func `an archiver does not continue a history from which entities were erased by hand`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await test.add(2)
            try await archiver.round()
            let (node, wallets) = try await ArchivedNode.start(try await test.restore())
            _ = try await wallets["a"].erase()
            let list = try await node.erasures()
            #expect(try await test.archive.erase(list, applying: [list.cluster]).entities == 1)
            await node.stop()
            try await test.add()
            try await archiver.round()
            #expect(try await test.restored() == [3])
        }
    }

    @Test func `the restorable moment advances only when the store has answered`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            test.clocks.set(cluster: .seconds(50))
            try await archiver.round()
            test.clocks.set()
            try await archiver.round()
            let confirmed = try #require(await archiver.restorable)
            #expect(try await confirmed <= test.moment())
            try await archiver.round()
            #expect(await archiver.restorable == confirmed)
        }
    }

    @Test func `a large checkpoint is archived, erased from and restored in parts`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            for number in 0..<150 {
                try await test.wallets["w\(number % 30)"].send(Wallet.Add(amount: 1), requestID: "key\(number)")
            }
            try await test.awaitTrimming(leaving: 20)
            let archiver = test.archiver { $0.pieceBytes = 1_000 }
            try await archiver.round()
            let before = try await test.moment()
            let parts = try await test.archive.names(PartName.self)
            #expect(parts.count > 4 && parts.values.allSatisfy { $0 < 6_000 })
            _ = try await test.wallets["w17"].erase()
            try await archiver.round()
            #expect(await archiver.keepUp())
            #expect(!test.hasBytes("w17", in: test.path))
            let (node, wallets) = try await ArchivedNode.start(try await test.restore(until: before))
            try await wallets["w3"].send(Wallet.Add(amount: 1), requestID: "key3")
            #expect(try await wallets["w3"].state().state.balance == 5)
            #expect(try await wallets["w17"].state().state.balance == 0)
            await node.stop()
        }
    }
}
