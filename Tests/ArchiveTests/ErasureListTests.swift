import Foundation
import HoldfastClient
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastArchive

/// A list of erasures removes from a copy what was certainly erased, and names what may have been.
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

    @Test func `a staging copy's erasure covers only the backups that cannot show that production ran on`() async throws
    {
        try await ArchivedNode.run(isTagged: true) { test in
            let ids = ["old:@acme", "new:@acme"]
            try await test.add(to: ids[0])
            let before = try await test.backUp()
            let (node, wallets) = try await ArchivedNode.start(try await test.restore(before).folder)
            _ = try await test.moment()
            try await test.add(to: "other:@globex")
            let beside = try await test.backUp()
            _ = try await test.moment()
            #expect(try await wallets.prepareErasure(tag: "@acme").erase().unfinished == nil)
            let list = try await node.erasures()
            await node.stop()
            _ = try await test.moment()
            try await test.add(to: ids[1])
            try await test.archiver().round()

            let (folder, report) = try await test.restore(try await test.backUp(), with: list)
            #expect(report.notErased?.map(\.id).sorted() == ids.sorted())
            #expect(try await ArchivedNode.balances(ids, in: folder) == [1, 1])
            let erased = try await test.archive.erase(list)
            #expect(erased.entities == 0 && erased.kept?.map(\.id) == ids.sorted())
            #expect(try await test.restored(ids) == [1, 1])

            // This backup precedes the erasure, but shows that both clusters ran.
            #expect(try await test.restore(beside, with: list).report.notErased?.map(\.id) == [ids[0]])
            // By themselves, this backup and this list look like those of a cluster and its successor.
            #expect(try await test.restore(before, with: list).report.removed?.map(\.id) == [ids[0]])
            let file = try await test.node.erasures().keeping(list)
            #expect(try await test.restore(before, with: file).report.notErased?.map(\.id) == [ids[0]])
        }
    }

    @Test(arguments: [true, false])
    func `the advice on a kept entity works, whether its erasure is still wanted or not`(isWanted: Bool) async throws {
        try await ArchivedNode.run(isTagged: true) { test in
            let id = "credit:@acme"
            // An earlier erasure gives all clusters the same hash key, without which none could take an erasure over.
            try await test.add(to: "trial:@acme")
            try await test.wallets["trial:@acme"].erase()
            try await test.add(to: id)
            let monday = try await test.backUp()
            #expect(try await test.wallets.prepareErasure(tag: "@acme").erase().erased == 1)
            let file = try await test.node.erasures()
            try await test.goOn(with: try test.restoreWithoutList(monday, shards: 8).folder)
            try await test.archiver().round()
            // The new cluster must not take the erasure over, not even in the shards that lack the entity.
            let (folder, report) = try await test.restore(try await test.backUp(), with: file)
            #expect(report.erased == 0 && report.notErased?.map(\.id) == [id] && report.notes == nil)
            #expect(try await test.archive.erase(file).kept?.map(\.id) == [id])

            try await test.goOn(with: folder)
            if isWanted { try await test.wallets[id].erase() }
            // With a new file, nothing may ask for the old one, which would repeat an erasure that was undone.
            let erased = try await test.archive.erase(try await test.node.erasures())
            #expect(erased.kept == nil && erased.removed?.map(\.id) == (isWanted ? [id] : nil) && erased.notes == nil)
            #expect(try await test.restored([id]) == [isWanted ? 0 : 1])
            let later = try await test.restore(monday).report
            #expect(later.removed?.map(\.id) == (isWanted ? [id] : nil) && later.notes == nil)
        }
    }

    @Test func `an ID that is used again after a restore causes no warning once its erasure is trimmed`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(to: "a")
            let monday = try await test.backUp()
            try await test.add(3, to: "a")
            try await test.wallets["a"].erase()
            let first = try await test.node.erasures()
            try await test.goOn(with: try await test.restore(monday, with: first).folder, retaining: 5)
            try await test.add(40, to: "a")
            try await test.awaitTrimming(through: 20)
            let list = try await test.node.erasures()
            #expect(list.shards.flatMap(\.erased).map(\.time) == first.shards.flatMap(\.erased).map(\.time))
            let report = try await test.restore(try await test.backUp(), with: list.keeping(first)).report
            #expect(report.erased == 0 && report.notErased == nil && report.notes == nil)
        }
    }

    @Test func `an imported cluster's erasures cover the copies of all clusters that it continues`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(to: "a")
            var backups = [try await test.backUp()]
            for imports in [false, true, true] {
                let last = try #require(backups.last)
                try await test.goOn(
                    with: imports ? try test.importExport(of: last) : try await test.restore(last).folder)
                backups.append(try await test.backUp())
            }
            try await test.wallets["a"].erase()
            for backup in backups {
                let report = try await test.restore(backup).report
                #expect(report.removed?.map(\.id) == ["a"] && report.notes == nil)
            }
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
            let otherKey = try await test.restore(try await test.backUp(), with: list)
            #expect(otherKey.report.notes?.first?.contains("may lack some erasures of wallet") == true)
            list.shards[0].shard = "later/0"
            #expect(try await test.restore(backup, with: list).report.notes?.first?.contains("of later") == true)

            // Every later restore says so too, whether it gets that cluster's list or its backup.
            try await test.goOn(with: otherKey.folder)
            let own = try await test.backUp()
            let next = try await test.restore(backup)
            try await test.goOn(with: next.folder)
            var reports = [next.report, try await test.restore(backup).report, try test.restoreWithoutList(own).report]
            try await test.goOn(with: try test.importExport(of: own))
            reports.append(try await test.restore(backup).report)
            for report in reports {
                #expect(report.notes?.first?.contains("could not take over some erasures of wallet") == true)
            }
        }
    }

    @Test func `a restore says until when it has the erasures`() async throws {
        try await ArchivedNode.run { test in
            func time(_ report: RestoreReport) throws -> WallTime {
                try #require(report.erasuresCompleteUntil.flatMap { WallTime(iso8601: $0) })
            }
            try await test.add()
            let (backup, between) = (try await test.backUp(), try await test.moment())
            try await test.add(to: "b")
            var list = try await test.node.erasures()
            let plain = try test.restoreWithoutList(backup)
            #expect(try time(plain.report) < between && plain.report.laterErasures == nil)
            let listed = try await test.restore(backup, with: list).report
            #expect(try time(listed).milliseconds == list.completeUntil && listed.laterErasures == nil)

            // Another cluster's list says nothing about what the backup's cluster has erased since.
            try await test.goOn(with: plain.folder)
            let other = try await test.restore(backup, with: try await test.node.erasures().keeping(list)).report
            #expect(try time(other) == time(listed) && other.laterErasures?.cluster == plain.report.cluster)
            list.completeUntil = nil
            let undated = try await test.restore(backup, with: list).report
            #expect(try time(undated) < between && undated.adviceOnErasures.contains("does not say when"))
        }
    }

    @Test func `shards that are added before the first erasure share their hash key`() async throws {
        try await ArchivedNode.run { test in
            let ids = (0..<12).map { "c\($0)" }
            let first = try await test.backUp()
            try await test.goOn(with: try await test.restore(first, shards: 4).folder)
            for id in ids { try await test.add(to: id) }
            let second = try await test.backUp()
            for id in ids { try await test.wallets[id].erase() }
            #expect(Set(try await test.node.erasures().shards.map(\.pepper)).count == 1)
            try await test.goOn(with: try await test.restore(first).folder)
            let report = try await test.restore(second).report
            #expect(report.erased == ids.count && report.notes == nil)
        }
    }

    @Test func `erasures without times cover the copies of their own history, and name the others`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(to: "a")
            let ancestor = try await test.backUp()
            try await test.archiver().round()
            let sibling = try test.restoreWithoutList(ancestor).folder + "/journal.db"
            try await test.goOn(with: try test.restoreWithoutList(ancestor).folder)
            let own = try await test.backUp()
            try await test.wallets["a"].erase()
            var list = try await test.node.erasures()
            list.shards[0].erased[0].time = nil
            var old = list
            old.completeUntil = nil
            old.restoredFrom = nil
            for (backup, list, isErased) in [
                (own, list, true), (ancestor, list, true), (sibling, list, false), (own, old, true),
                (ancestor, old, false),
            ] {
                let report = try await test.restore(backup, with: list).report
                #expect(report.erased == (isErased ? 1 : 0) && report.notErased?.map(\.id) == (isErased ? nil : ["a"]))
            }
            #expect(try await test.archive.erase(old).kept?.map(\.id) == ["a"])
            #expect(try await test.archive.erase(list).entities == 1)
        }
    }

    @Test func `a start deletes the draft of a killed restore in its data directory`() async throws {
        try await ArchivedNode.run { test in
            let draft = "\(test.folder)/new/.\(DraftName.make(for: "restore"))"
            try FileManager.default.createDirectory(atPath: draft + "/archive", withIntermediateDirectories: true)
            try await test.goOn(with: test.folder + "/new")
            #expect(!FileManager.default.fileExists(atPath: draft))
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
        var listed = ListedErasures()
        let copy = CopyOrigin(cluster: try #require(UniqueID(list.cluster)), copiedUntil: nil)
        for part in list.parts(for: copy) { listed.add(part.erasures) }
        func verdict(_ name: String, year: Int64) -> ErasureVerdict {
            let (id, time) = (Array(name.utf8), WallTime(milliseconds: (year - 1970) * 365 * 86_400_000))
            return Judgement(of: id, LastWrite(time: time, revision: 1), by: listed.listings(of: id)) { _ in nil }
                .verdict
        }
        #expect(verdict("credit:@acme", year: 2026) == .covered)
        #expect(verdict("usage:@acme:1", year: 2026) == (hasTags ? .covered : .unaffected))
        #expect(verdict("usage:@acme:1", year: 2028) == (hasTags ? .writtenLater : .unaffected))
        #expect(verdict("usage:@acme-labs:1", year: 2026) == .unaffected)
    }
}

extension ArchivedNode {
    func backUp() async throws -> String {
        let target = folder + "/" + UUID().uuidString
        let cluster = try await Cluster.connect(to: [node.address])
        try await Backups.take(of: cluster, to: target)
        await cluster.close()
        return target
    }

    /// Exports a backup, and imports that export.
    /// - Returns: the new data directory.
    func importExport(of backup: String) throws -> String {
        let target = folder + "/" + UUID().uuidString
        var text: [UInt8] = []
        let source = try BackupSource(backup)
        defer { source.reader.close() }
        _ = try Exporter.write(source.reader) { text += $0 }
        try Data(text).write(to: URL(filePath: target + ".jsonl"))
        var (lines, importer) = (try LineSource(path: target + ".jsonl"), Importer(name: "export"))
        defer { lines.end() }
        try importer.write(&lines, to: target) { _ in }
        return target
    }

    /// - Parameter list: nil for that of the running cluster.
    func restore(
        _ backup: String, with list: ErasureList? = nil, shards: Int? = nil, addsTags: Bool = false,
        isDryRun: Bool = false
    ) async throws -> (folder: String, report: RestoreReport) {
        let file = "\(folder)/\(UUID().uuidString).json"
        let erasures = if let list { list } else { try await node.erasures() }
        try Data(try JSON.encode(erasures)).write(to: URL(filePath: file))
        return try restore(backup, erasuresFile: file, shards: shards, addsTags: addsTags, isDryRun: isDryRun)
    }

    func restoreWithoutList(_ backup: String, shards: Int? = nil) throws -> (folder: String, report: RestoreReport) {
        try restore(backup, erasuresFile: nil, shards: shards, addsTags: false, isDryRun: false)
    }

    private func restore(_ backup: String, erasuresFile: String?, shards: Int?, addsTags: Bool, isDryRun: Bool) throws
        -> (
            folder: String, report: RestoreReport
        )
    {
        let target = folder + "/" + UUID().uuidString
        var options = RestoreOptions()
        options.erasuresFile = erasuresFile
        options.kinds = [Wallet.self]
        options.isDryRun = isDryRun
        options.shards[Wallet.kind] = shards
        if addsTags { options.taggedKinds = [Wallet.kind] }
        return (target, try Backups.restore(backup, to: target, options: options))
    }

    /// Replaces the cluster with a restored one.
    mutating func goOn(with restored: String, retaining count: Int? = nil) async throws {
        await node.stop()
        (node, wallets) = try await Self.start(restored, retaining: count)
    }
}
