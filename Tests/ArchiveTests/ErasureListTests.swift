import Foundation
import HoldfastClient
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastArchive

/// The newest list of erasures erases, from every earlier copy, everything that was erased, and nothing newer.
@Suite(.queued, .endsIfHung) struct ErasureListTests {
    @Test(arguments: [nil, 20])
    func `a tag that is erased after a restore leaves the copies of the old cluster`(retained: Int?) async throws {
        try await ArchivedNode.run(retaining: retained, isTagged: true) { test in
            let archiver = test.archiver()
            let ids = ["credit:@acme", "usage:@acme:2", "credit:@acme-labs"]
            try await test.add(to: ids[0], note: "secret")
            let early = try await test.backUp()
            try await archiver.round()
            for id in ids { try await test.add(30, to: id, note: id == ids[2] ? "" : "secret") }
            try await archiver.round()
            let late = try await test.backUp()

            try await test.goOn(with: try await test.restore(early, shards: 4).folder)
            #expect(try await test.wallets.prepareErasure(tag: "@acme").erase().erased == 1)
            for id in ids { try await test.add(2, to: id) }
            let reused = try await test.backUp()

            let (folder, report) = try await test.restore(late)
            #expect(report.erased == 2 && report.notErased == nil)
            #expect(!["secret", ids[1]].contains { test.hasBytes($0, in: folder) })
            #expect(try await ArchivedNode.balances(ids, in: folder) == [0, 0, 30])
            #expect(try await ArchivedNode.balances(ids, in: try await test.restore(reused).folder) == [2, 2, 2])

            let list = try await test.node.erasures()
            #expect(try await test.archive.erase(list).entities == 2)
            #expect(try await test.archive.erase(list).entities == 0)
            #expect(!["secret", ids[1]].contains { test.hasBytes($0, in: test.path) })
            #expect(try await test.restored(ids) == [0, 0, 30])
        }
    }

    @Test func `what another cluster has written since a tag's erasure is kept and reported`() async throws {
        try await ArchivedNode.run(isTagged: true) { test in
            let ids = ["old:@acme", "new:@acme"]
            let (node, wallets) = try await ArchivedNode.start(try await test.restore(try await test.backUp()).folder)
            try await test.add(to: ids[0])
            _ = try await test.moment()
            #expect(try await wallets.prepareErasure(tag: "@acme").erase().unfinished == nil)
            let list = try await node.erasures()
            await node.stop()
            _ = try await test.moment()
            try await test.add(to: ids[1])
            try await test.archiver().round()

            let (folder, report) = try await test.restore(try await test.backUp(), with: list)
            #expect(report.notErased?.map(\.id) == [ids[1]])
            #expect(try await ArchivedNode.balances(ids, in: folder) == [0, 1])
            let erased = try await test.archive.erase(list)
            #expect(erased.entities == 1 && erased.notErased == 1)
            #expect(try await test.restored(ids) == [0, 1])
        }
    }

    @Test(arguments: [nil, 4])
    func `an erasure from before a kind got tags does not cover a later entity with that ID`(shards: Int?) async throws
    {
        try await ArchivedNode.run { test in
            let ids = (0..<12).map { "credit:@c\($0)" }
            if let shards {
                try await test.goOn(with: try await test.restore(try await test.backUp(), shards: shards).folder)
            }
            for id in ids { try await test.add(3, to: id) }
            let fork = try await test.restore(try await test.backUp(), addsTags: true).folder
            for id in ids { try await test.wallets[id].erase() }
            let untagged = try await test.node.erasures()

            try await test.goOn(with: try await test.restore(try await test.backUp(), addsTags: true).folder)
            for id in ids { try await test.add(to: id) }
            try await test.archiver().round()
            let (reused, own) = (try await test.backUp(), try await test.node.erasures())
            for list in [untagged, own] {
                let (folder, report) = try await test.restore(reused, with: list)
                #expect(report.erased == 0 && report.notErased == nil)
                #expect(try await ArchivedNode.balances(ids, in: folder) == ids.map { _ in 1 })
            }
            // This copy has tags too, but it still has the old entities.
            #expect(try await test.restore(fork + "/journal.db", with: own).report.erased == ids.count)

            try await test.goOn(with: try await test.restore(reused, shards: 8).folder)
            for id in ids.prefix(6) { try await test.wallets[id].erase() }
            let expected = ids.indices.map { $0 < 6 ? 0 : 1 }
            #expect(try await ArchivedNode.balances(ids, in: try await test.restore(reused).folder) == expected)
            #expect(try await test.archive.erase(try await test.node.erasures()).entities == 6)
            #expect(try await test.restored(ids) == expected)
        }
    }

    @Test func `a restore to a time when the shards were empty keeps all erasures`() async throws {
        try await ArchivedNode.run { test in
            let archiver = test.archiver()
            try await archiver.round()
            let (backup, moment) = (try await test.backUp(), try await test.moment())
            for id in ["a", "b", "c", "d"] {
                try await test.add(to: id)
                try await test.wallets[id].erase()
            }
            try await archiver.round()
            for folder in [try await test.restore(until: moment), try await test.restore(backup).folder] {
                let (node, wallets) = try await ArchivedNode.start(folder)
                #expect(try await node.erasures().count == 4)
                #expect(try await wallets["a"].send(Wallet.Add(amount: 1)).revision == 3)
                await node.stop()
            }
        }
    }

    @Test func `a restore says so if it cannot take over an erasure`() async throws {
        try await ArchivedNode.run { test in
            let backup = try await test.backUp()
            try await test.add(to: "a")
            try await test.wallets["a"].erase()
            var list = try await test.node.erasures()
            #expect(try await test.restore(backup, with: list).report.notes == nil)

            // Its shard has another key, as in a cluster that was restored without a list.
            list.shards[0].pepper = .random()
            let otherKey = try await test.restore(try await test.backUp(), with: list).report.notes
            #expect(otherKey?.first?.contains("may lack some erasures of wallet") == true)
            list.shards[0].shard = "later/0"
            #expect(try await test.restore(backup, with: list).report.notes?.first?.contains("of later") == true)
        }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `after any restores and erasures, each backup has what was not erased since`(seed: UInt64) async throws {
        try await ArchivedNode.run(retaining: seed == 3 ? 5 : nil, isTagged: true) { test in
            var random = RandomGenerator(seed: seed)
            let tags = ["@a", "@b", "@c"]
            let ids = tags.flatMap { tag in (0..<3).map { "\($0):\(tag)" } }
            var balances: [String: Int] = [:]
            var backups = [(path: try await test.backUp(), balances: balances)]
            for _ in 0..<30 {
                switch Int.random(in: 0..<10, using: &random) {
                case 0..<5:
                    let id = try #require(ids.randomElement(using: &random))
                    try await test.add(3, to: id)
                    balances[id, default: 0] += 3
                case 5..<7: backups.append((try await test.backUp(), balances))
                case 7..<9:
                    let tag = try #require(tags.randomElement(using: &random))
                    #expect(try await test.wallets.prepareErasure(tag: tag).erase().unfinished == nil)
                    for id in ids where id.hasSuffix(tag) {
                        balances[id] = nil
                        for position in backups.indices { backups[position].balances[id] = nil }
                    }
                default:
                    let backup = try #require(backups.randomElement(using: &random))
                    try await test.goOn(with: try await test.restore(backup.path).folder)
                    balances = backup.balances
                }
            }
            for backup in backups {
                let (folder, report) = try await test.restore(backup.path)
                #expect(report.notErased == nil && report.notes == nil)
                #expect(try await ArchivedNode.balances(ids, in: folder) == ids.map { backup.balances[$0] ?? 0 })
            }
        }
    }

    /// Both lists are from a cluster in which `@acme` was erased, with its only ledger, `credit:@acme`.
    @Test(arguments: [("0.8.0", false), ("0.9.0", true)])
    func `the lists of each release are understood`(release: String, hasTags: Bool) throws {
        let folder = URL(filePath: #filePath).deletingLastPathComponent().path
        let list = try ErasureList(file: "\(folder)/Golden/erasures-\(release).json")
        let shard = try #require(list.shards.first)
        let hash = String(Erasure.hash(Array("credit:@acme".utf8), shard.pepper), radix: 16)
        #expect(list.count == 1 && shard.erased.contains { $0.entity == hash && $0.revision == 2 })
        var tags = ErasedTags()
        tags.add(shard.erased, pepper: shard.pepper)
        func verdict(_ id: String, year: Int64) -> ErasedTags.Verdict {
            let time = WallTime(milliseconds: (year - 1970) * 365 * 86_400_000)
            return tags.verdict(on: Array(id.utf8), writtenAt: time) { _ in nil }
        }
        #expect(verdict("usage:@acme:1", year: 2026) == (hasTags ? .covered : .unaffected))
        #expect(verdict("usage:@acme:1", year: 2028) == (hasTags ? .writtenLater : .unaffected))
        #expect(verdict("usage:@acme-labs:1", year: 2026) == .unaffected)
    }
}

extension ArchivedNode {
    fileprivate func backUp() async throws -> String {
        let target = folder + "/" + UUID().uuidString
        let cluster = try await Cluster.connect(to: [node.address])
        try await Backups.take(of: cluster, to: target)
        await cluster.close()
        return target
    }

    /// - Parameter list: nil for that of the running cluster.
    fileprivate func restore(
        _ backup: String, with list: ErasureList? = nil, shards: Int? = nil, addsTags: Bool = false
    ) async throws -> (folder: String, report: RestoreReport) {
        let target = folder + "/" + UUID().uuidString
        let erasures = if let list { list } else { try await node.erasures() }
        try Data(try JSON.encode(erasures)).write(to: URL(filePath: target + ".json"))
        var options = RestoreOptions()
        options.erasuresFile = target + ".json"
        options.kinds = [Wallet.self]
        options.shards[Wallet.kind] = shards
        if addsTags { options.taggedKinds = [Wallet.kind] }
        return (target, try Backups.restore(backup, to: target, options: options))
    }

    /// Replaces the cluster with a restored one.
    fileprivate mutating func goOn(with restored: String) async throws {
        await node.stop()
        (node, wallets) = try await Self.start(restored)
    }
}
