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

/// Archivers that stop or meet, stores that lose objects, and clusters that lose entries.
@Suite(.queued, .endsIfHung) struct ArchiveFaultTests {
    /// On a busy or distant cluster, the time of a round is that of its longest chain of requests.
    @Test func `the first copy does not wait for each shard in turn`() async throws {
        try await ArchivedNode.run { test in
            let shards = 40
            _ = try await test.node.entities(Counter.self, shards: shards)
            try await test.add()
            let longestChain = Mutex(0)
            let distant = WatchedCluster(node: test.node) { [node = test.node] request in
                let before = longestChain.withLock { $0 }
                try? await Task.sleep(for: .milliseconds(20))
                let response = await node.perform(request, timeout: hangLimit)
                longestChain.withLock { $0 = max($0, before + 1) }
                return response
            }
            #expect(try await test.archiver(of: distant).round().problem == nil)
            #expect(longestChain.withLock { $0 } < 2 * shards)
            #expect(try await test.restored() == [1])
        }
    }

    /// Also a full store, and a put whose answer is lost.
    @Test func `an archiver that is killed at any step leaves an archive that the next one continues`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let settings: (inout ArchiveSettings) -> Void = {
                ($0.pieceBytes, $0.reach, $0.prunes) = (3_000, .zero, true)
            }
            try await test.add(35)
            try await test.add(to: "alice", note: "secret")
            try await test.awaitTrimming(through: 17)
            try await test.archiver(settings).round()
            // Their entries stay, as they are fewer than the node keeps.
            try await test.add(15)
            _ = try await test.wallets["alice"].erase()
            // An archive that begins while the node trims must begin again.
            try await test.awaitTrimming(leaving: 20)
            let (saved, empty) = (test.folder + "/saved", test.folder + "/empty")
            try FileManager.default.copyItem(atPath: test.path, toPath: saved)
            try FileManager.default.createDirectory(atPath: empty, withIntermediateDirectories: false)
            var seen: Set<String> = []
            for start in [empty, saved] {
                for limit in 0... {
                    try FileManager.default.removeItem(atPath: test.path)
                    try FileManager.default.copyItem(atPath: start, toPath: test.path)
                    let steps = Atomic(0)
                    let store = WatchedStore(test.path) { (operation, _) throws(OperationFailure) in
                        guard operation != .list else { return }
                        guard operation == .afterPut || operation == .delete || steps.load(ordering: .relaxed) > limit,
                            steps.add(1, ordering: .relaxed).newValue > limit
                        else { return }
                        throw .storeUnavailable("killed")
                    }
                    let killed = test.archiver(to: store, settings)
                    // The second upkeep prunes up to the snapshot of the first.
                    if (try? await killed.round()) != nil, await killed.keepUp() { await killed.keepUp() }
                    if start == saved { #expect(try await test.archive.verify().problems == [], "step \(limit)") }
                    let next = test.archiver(settings)
                    try await next.round()
                    #expect(await next.keepUp(), "step \(limit)")
                    let status = try await test.archive.verify()
                    #expect(status.problems == [] && status.histories.count == 1, "step \(limit)")
                    #expect(!test.hasBytes("secret", in: test.path), "step \(limit)")
                    #expect(try await test.fetched("SELECT max(revision) FROM events WHERE entity = 'a'") == 50)
                    _ = try await test.restore()
                    seen.formUnion(store.names(.put).map { String($0.prefix { $0 != "/" }) })
                    if steps.load(ordering: .relaxed) <= limit { break }
                }
            }
            #expect(
                seen == [
                    "archive.json", "ends", "erasures", "log", "parts", "searches", "sizes", "snapshots", "starts",
                ])
        }
    }

    @Test func `an archiver that is paused before any write, and overtaken, does no harm`() async throws {
        try await ArchivedNode.run { test in
            let other = test.archiver()
            try await other.round()
            var count = 0
            for limit in 0... {
                let steps = Atomic(0)
                let wallets = test.wallets
                let store = WatchedStore(test.path) { operation, _ in
                    guard operation == .put || operation == .delete, steps.add(1, ordering: .relaxed).oldValue == limit
                    else { return }
                    _ = try? await wallets["alice"].erase()
                    for _ in 0..<3 {
                        _ = try? await wallets["a"].send(Wallet.Add(amount: 1))
                        _ = try? await other.round()
                        await other.keepUp()
                    }
                }
                let paused = test.archiver(to: store)
                try await test.add(to: "alice", note: "secret")
                for _ in 0..<2 {
                    try await test.add()
                    try await paused.round()
                }
                await paused.keepUp()
                let wasPaused = steps.load(ordering: .relaxed) > limit
                count += wasPaused ? 5 : 2
                #expect(try await test.hasFetched(count), "step \(limit)")
                #expect(await other.keepUp())
                let status = try await test.archive.verify()
                #expect(status.problems == [] && status.histories.count == 1, "step \(limit)")
                guard wasPaused else { break }
                #expect(!test.hasBytes("secret", in: test.path), "step \(limit)")
            }
            #expect(try await test.restored() == [count])
        }
    }

    @Test func `an object that is missing, cut short or altered is reported, and no restore is partial`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await test.add(to: "alice")
            _ = try await test.wallets["alice"].erase()
            var moments: [WallTime] = []
            for _ in 0..<3 {
                try await test.add()
                moments.append(try await test.moment())
                try await archiver.round()
            }
            for name in try await test.objects() {
                let file = URL(filePath: "\(test.path)/\(name)")
                let intact = try Data(contentsOf: file)
                var altered = intact
                altered[intact.count / 3] ^= 0x40
                // Markers have no content. The log is whole without that of its end, and only archivers read the sizes.
                let isHarmless = name.hasPrefix("ends/") || name.hasPrefix("sizes/")
                let isMarker = name.hasPrefix("snapshots/") || isHarmless
                for damaged in isMarker ? [nil] : [nil, intact.prefix(intact.count / 2), altered] {
                    if let damaged { try damaged.write(to: file) } else { try FileManager.default.removeItem(at: file) }
                    // Shards that are not trimmed need no snapshot, and the log has the UUIDs and the erasure.
                    if !name.hasPrefix("log/") {
                        #expect(try await test.restored(["a", "alice"]) == [3, 0], "\(name)")
                        #expect(try await test.hasFetched(3), "\(name)")
                    } else {
                        #expect(await failureCode { try await test.restore() } == "corrupt", "\(name)")
                        #expect(await failureCode { try await test.hasFetched(3) } == "corrupt", "\(name)")
                    }
                    #expect(((try? await test.archive.verify().problems) == []) == isHarmless, "\(name)")
                }
                if name.hasPrefix("erasures/") { #expect(try await test.partlyRestored(["a", "alice"]) == [3, 0]) }
                try intact.write(to: file)
            }

            // Moments before the damage stay, and the next archiver begins again from what the nodes have.
            try await FolderStore(test.path).delete(try await test.objects("log/")[2])
            #expect(try await test.restored(until: moments[1]) == [2])
            try await test.archiver().round()
            #expect(try await test.restored() == [3])
            #expect(try await test.hasFetched(3))
        }
    }

    @Test func `another cluster, a restored one too, is refused, and so is a store that has lost the archive`()
        async throws
    {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await archiver.round()
            let (objects, id) = (try await test.objects(), try await test.archive.id)
            var other = test
            (other.node, other.wallets) = try await ArchivedNode.start(try await test.restore())
            #expect(await failureCode { try await other.archiver().round() } == "other-cluster")
            await other.node.stop()
            #expect(try await test.objects() == objects)

            for name in objects { try await FolderStore(test.path).delete(name) }
            try await test.add()
            #expect(await failureCode { try await archiver.round() } == "other-archive")
            #expect(await failureCode { try await archiver.open(expecting: id) } == "other-archive")
            #expect(try await test.objects() == [])
        }
    }

    @Test func `while a shard has no owner the others are archived, and a restore says that it leaves that out`()
        async throws
    {
        try await ArchivedNode.run { test in
            try await test.add()
            try await test.archiver().round()
            try await test.add(2)
            let silent = UInt32(1 - (try EntityID("a").shard(of: 2)))
            let cluster = WatchedCluster(node: test.node) { request in
                guard case .shard(let question) = request, question.shard == silent else { return nil }
                return .document([])
            }
            #expect(try await test.archiver(of: cluster).round().problem == "wallet/\(silent) has no leader")
            #expect(try await test.hasFetched(3))
            let notes = try await test.archive.writeJournal(in: test.folder + "/draft").notes
            #expect(notes.count == 1 && notes[0].hasPrefix("Left out: 2 later entries"))
            #expect(try await test.restored() == [1])
            #expect(try await test.partlyRestored(["a"]) == [3])
            try await test.archiver().round()
            #expect(try await test.restored() == [3])
        }
    }

    /// The node returns with an older copy of its folder, which loses entries as `cluster recover` can.
    @Test(arguments: [0, 6])
    func `a log that has lost archived entries begins a new history, and the old one stays`(newEntries: Int)
        async throws
    {
        try await ArchivedNode.run { test in
            try await test.add(2)
            try await test.add(to: "alice", note: "secret")
            await test.node.stop()
            try FileManager.default.copyItem(atPath: test.folder + "/node", toPath: test.folder + "/older")
            (test.node, test.wallets) = try await ArchivedNode.start(test.folder + "/node")
            try await test.add(3)
            try await test.add(to: "alice", note: "secret")
            let before = try await test.moment()
            try await test.archiver().round()
            await test.node.stop()

            (test.node, test.wallets) = try await ArchivedNode.start(test.folder + "/older")
            try await test.add(newEntries, note: "new")
            let archiver = test.archiver()
            try await archiver.round()
            #expect(try await test.archive.verify().histories.count == 2)
            #expect(try await test.restored() == [2 + newEntries])
            #expect(try await test.hasFetched(2 + newEntries))
            #expect(try await test.restored(["a", "alice"], until: before) == [5, 2])

            _ = try await test.wallets["alice"].erase()
            try await archiver.round()
            #expect(try await test.restored(["a", "alice"], until: before) == [5, 0])
            #expect(await archiver.keepUp())
            #expect(!test.hasBytes("secret", in: test.path))
        }
    }

    @Test func `entries that were trimmed before they were archived begin a new history`() async throws {
        try await ArchivedNode.run(retaining: 20) { test in
            let archiver = test.archiver()
            try await test.add(5)
            try await archiver.round()
            let lost = try await test.moment()
            try await test.add(45)
            try await test.awaitTrimming(through: 32)
            try await archiver.round()
            #expect(try await test.restored() == [50])
            #expect(await failureCode { try await test.restore(until: lost) } == "too-early")
            #expect(try await test.fetched("SELECT count(*) FROM events WHERE kind = 'wallet'") == 25)
        }
    }
}
