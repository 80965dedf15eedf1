import Foundation
import HoldfastClient
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastArchive

@Suite(.queued, .endsIfHung) struct ArchiveErasureTests {
    @Test(arguments: [nil, 20])
    func `an erased entity leaves restores and fetches at once, and the objects with the next search`(retained: Int?)
        async throws
    {
        try await ArchivedNode.run(retaining: retained) { test in
            let archiver = test.archiver { ($0.pieceBytes, $0.roundsPerMerge) = (1_000, 1_000) }
            for step in 0..<3 {
                try await test.add(15, to: "alice", note: "secret")
                try await test.add()
                try await archiver.round()
                if step == 2, retained != nil { try await test.awaitTrimming(through: 10, of: "alice") }
                #expect(await archiver.keepUp())
            }
            #expect((try await test.objects("snapshots/").count > 1) == (retained != nil))
            // The erasure will not list the entries whose answers the snapshots have.
            for _ in 0..<(retained == nil ? 0 : 2) {
                try await test.add(12, to: "alice", note: "secret")
                try await archiver.round()
            }
            if retained != nil { try await test.awaitTrimming(through: 50, of: "alice") }
            let before = try await test.moment()
            let revision = try await test.wallets["alice"].erase().revision
            try await archiver.round()
            #expect(test.hasBytes("secret", in: test.path))
            #expect(try await test.archive.status().pendingErasures == 1)

            for isRewritten in [false, true] {
                if isRewritten { #expect(await archiver.keepUp()) }
                #expect(try await test.fetched("SELECT count(*) FROM journal WHERE entity = 'alice'") == 0)
                for until in [before, nil] {
                    let folder = try await test.restore(until: until)
                    #expect(!test.hasBytes("secret", in: folder) && !test.hasBytes("alice", in: folder))
                    let (node, wallets) = try await ArchivedNode.start(folder)
                    #expect(try await wallets["a"].state().state.balance == 3)
                    #expect(try await wallets["alice"].send(Wallet.Add(amount: 1)).revision == revision + 1)
                    await node.stop()
                }
            }
            #expect(!test.hasBytes("secret", in: test.path) && !test.hasBytes("alice", in: test.path))
            let status = try await test.archive.verify()
            #expect(status.problems == [] && status.erasures == 1 && status.pendingErasures == 0)

            // The id may be used again.
            try await test.add(2, to: "alice")
            try await archiver.round()
            #expect(await archiver.keepUp())
            #expect(try await test.restored(["alice"]) == [2])
        }
    }

    /// More keys than an erasure's own entry lists are in entries before it.
    @Test(arguments: [2, 8_200])
    func `retries stay retries after a restore to a moment before two erasures`(count: Int) async throws {
        func countErased(in wallets: EntityCollection<Wallet>) async -> Int {
            await withTaskGroup { group in
                for caller in 0..<100 {
                    group.addTask {
                        var erased = 0
                        for key in stride(from: caller, to: count, by: 100) {
                            do throws(CommandError<Wallet.Add.Refusal>) {
                                try await wallets["alice"].send(Wallet.Add(amount: 1), requestID: "\(key)")
                            } catch { if error.failure?.code == .erased { erased += 1 } }
                        }
                        return erased
                    }
                }
                return await group.reduce(0, +)
            }
        }
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await archiver.round()
            #expect(await countErased(in: test.wallets) == 0)
            let before = try await test.moment()
            _ = try await test.node.questions(about: "wallet").erase("alice", key: "first")
            try await test.add(to: "alice")
            _ = try await test.wallets["alice"].erase()
            // Each page of entries is a piece, and the archiver fails between an erasure's keys and the erasure.
            let failing = WatchedStore(test.path) { (operation, name) throws(OperationFailure) in
                if operation == .put, name.hasPrefix("erasures/") { throw .storeUnavailable("refused") }
            }
            let oneByOne = WatchedCluster(node: test.node) { [node = test.node] request in
                guard case .cluster(.replica(var inquiry)) = request,
                    case .entries(let from, let through) = inquiry.request
                else { return nil }
                inquiry.request = .entries(
                    from: from, through: through - from > 8 ? LogIndex(through.rawValue - 8) : from)
                return await node.perform(.cluster(.replica(inquiry)), timeout: hangLimit)
            }
            #expect(
                await failureCode { try await test.archiver(of: oneByOne, to: failing) { $0.pieceBytes = 1 }.round() }
                    != nil)
            #expect(try await test.objects("keys/").isEmpty == (count == 2))
            try await archiver.round()
            #expect(try await test.objects("keys/") == [])

            let (node, wallets) = try await ArchivedNode.start(try await test.restore(until: before))
            #expect(await countErased(in: wallets) == count)
            try await wallets["alice"].send(Wallet.Add(amount: 5))
            _ = try await node.questions(about: "wallet").erase("alice", key: "first")
            #expect(try await wallets["alice"].state().state.balance == 5)
            await node.stop()
        }
    }

    @Test func `the archive is searched at most twice within the time for erasures`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver { ($0.eraseWithin, $0.roundsPerMerge) = (.seconds(3_600), 1_000) }
            for id in ["alice", "bob"] { try await test.add(to: id) }
            try await archiver.round()
            for id in ["alice", "bob"] {
                _ = try await test.wallets[id].erase()
                try await archiver.round()
                #expect(await archiver.keepUp())
            }
            #expect(!test.hasBytes("alice", in: test.path) && test.hasBytes("bob", in: test.path))
            #expect(await test.archiver { $0.roundsPerMerge = 1_000 }.keepUp())
            #expect(!test.hasBytes("bob", in: test.path))
        }
    }

    @Test func `a round includes an erasure that overwrites entries before they are read`() async throws {
        try await ArchivedNode.run { test in
            let isArmed = Atomic(false)
            let (wallets, journal) = (test.wallets, test.folder + "/node/journal.db")
            // The first question to a replica comes after the ends of the shards are read.
            let archiver = test.archiver(
                of: WatchedCluster(node: test.node) { request in
                    guard case .cluster(.replica) = request, isArmed.exchange(false, ordering: .relaxed) else {
                        return nil
                    }
                    _ = try? await wallets["alice"].erase()
                    let query = "SELECT count(*) FROM journal WHERE entity = 'alice'"
                    while (try? ArchivedNode.value(of: query, in: journal)) != 0 {
                        try? await Task.sleep(for: .milliseconds(20))
                    }
                    return nil
                })
            try await test.add(to: "alice")
            try await archiver.round()
            try await test.add(to: "alice")
            isArmed.store(true, ordering: .relaxed)
            try await archiver.round()
            #expect(try await test.restored(["alice"]) == [0])
        }
    }

    @Test(arguments: ["alice", "bob"])
    func `a message under way is not lost with a sender, nor brings back a receiver, that is erased later`(
        erased: String
    ) async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            func time(of id: String) async throws -> Int64? {
                try await archiver.round()
                return try await test.fetched("SELECT max(recorded_at) FROM journal WHERE entity = '\(id)'")
            }
            var (count, sent, arrived): (Int, Int64?, Int64?) = (0, nil, nil)
            // Until a message takes more than a millisecond.
            while sent == arrived {
                try await test.wallets["alice"].send(Wallet.Pay(to: "bob"))
                count += 1
                while try await !test.node.questions(about: "wallet").work().isEmpty {
                    try await Task.sleep(for: .milliseconds(10))
                }
                (sent, arrived) = (try await time(of: "alice"), try await time(of: "bob"))
            }
            _ = try await test.wallets[erased].erase()
            try await archiver.round()
            let moment = WallTime(milliseconds: try #require(sent))
            #expect(
                try await test.restored(["alice", "bob"], until: moment)
                    == (erased == "alice" ? [0, count] : [-count, 0]))
        }
    }

    @Test func `an erasure that rewrites pieces while a restore reads them is in that restore`() async throws {
        try await ArchivedNode.run { test in
            let (archiver, wallets) = (test.archiver { $0.roundsPerMerge = 1_000 }, test.wallets)
            for _ in 0..<3 {
                try await test.add(to: "alice", note: "secret")
                try await test.add()
                try await archiver.round()
            }
            let store = WatchedStore(test.path) { operation, name in
                guard operation == .get, name.hasPrefix("log/"), name.contains("-2-2-") else { return }
                _ = try? await wallets["alice"].erase()
                _ = try? await archiver.round()
                await archiver.keepUp()
            }
            let folder = try await test.restore(from: store)
            #expect(!test.hasBytes("secret", in: folder))
            #expect(try await ArchivedNode.balances(["alice", "a"], in: folder) == [0, 3])
        }
    }
}
