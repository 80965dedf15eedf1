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

/// A list of erasures removes what the copy's own cluster has erased, and asks the operator about all other clusters.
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
            #expect(try await test.archive.erase(list, applying: [list.cluster]).entities == 2)
            #expect(try await test.archive.erase(list).entities == 0)
            #expect(!["secret", ids[1]].contains { test.hasBytes($0, in: test.path) })
            #expect(try await test.restored(ids) == [0, 0, 30])
        }
    }

    @Test(arguments: [-1, 1])
    func `another cluster's erasure changes nothing until the operator has decided`(days: Int) async throws {
        try await ArchivedNode.run(isTagged: true) { test in
            let ids = ["old:@acme", "new:@acme"]
            try await test.add(to: ids[0])
            let copy = try test.restoreWithoutList(try await test.backUp()).folder
            let (node, wallets) = try await ArchivedNode.start(copy, skew: .days(days))
            try await wallets.prepareErasure(tag: "@acme").eraseAll()
            let list = try await node.erasures()
            await node.stop()
            _ = try await test.moment()
            try await test.add(to: ids[1])
            try await test.archiver().round()
            let (backup, objects) = (try await test.backUp(), try await test.objects())
            let files = Paths.entries(in: test.folder).sorted()

            var failures: [OperationFailure?] = []
            for isDryRun in [false, true] {
                failures += [
                    await #expect(throws: OperationFailure.self) {
                        try await test.restore(backup, with: list, .none, isDryRun: isDryRun)
                    },
                    await #expect(throws: OperationFailure.self) {
                        try await test.archive.erase(list, isDryRun: isDryRun)
                    },
                ]
            }
            let failure = try #require(failures[0])
            #expect(failures.allSatisfy { $0 == failure } && failure.code == "erasures-undecided")
            let names = "wallet/new:@acme\(days < 0 ? " (looks newer)" : ""), wallet/old:@acme."
            #expect(failure.message.contains("Cluster \(list.cluster) has 2 erasures (1 of tags), from 20"))
            #expect(failure.message.contains("They name 2 entities of the copy: \(names)"))
            #expect(
                failure.remedies.map(\.options) == ["apply", "ignore"].map { ["--\($0)-erasures", list.cluster] })
            #expect(try await test.objects() == objects)
            #expect(Paths.entries(in: test.folder).filter { !$0.hasSuffix(".json") }.sorted() == files)

            for (decision, balances) in [(ArchivedNode.Decision.ignore, [1, 1]), (.apply, [0, 0])] {
                let (node, wallets) = try await ArchivedNode.start(
                    try await test.restore(backup, with: list, decision).folder)
                for (id, balance) in zip(ids, balances) {
                    #expect(try await wallets[id].state().state.balance == balance)
                }
                #expect(try await node.erasures().erasures.isEmpty == (decision == .ignore))
                await node.stop()
            }
            #expect(try await test.archive.erase(list, ignoring: [list.cluster]).entities == 0)
            #expect(try await test.archive.erase(list, applying: [list.cluster.uppercased()]).entities == 2)
            #expect(try await test.restored(ids) == [0, 0])
        }
    }

    @Test func `a cluster on which nobody has decided passes no erasure on`() async throws {
        try await ArchivedNode.run { test in
            let backup = try await test.backUp()
            try await test.goOn(with: try test.restoreWithoutList(backup).folder)
            try await test.add(to: "guest")
            try await test.wallets["guest"].erase()
            let list = try await test.node.erasures()
            for (decision, count) in [(ArchivedNode.Decision.none, 0), (.apply, 1)] {
                try await test.goOn(with: try await test.restore(backup, with: list, decision).folder)
                #expect(try await test.node.erasures().count == count)
            }
        }
    }

    @Test func `a decision on an unknown cluster, or both decisions on one, are refused`() async throws {
        try await ArchivedNode.run { test in
            let list = try await test.node.erasures()
            for (applied, ignored) in [(["typo"], []), ([list.cluster], [list.cluster])] {
                let failure = #expect(throws: OperationFailure.self) {
                    try ErasuresForCopy(list, cluster: .zero, applying: applied, ignoring: ignored)
                }
                #expect(failure?.kind == .usage)
            }
        }
    }

    @Test func `an erasure that follows one from a faster clock covers the ID's second life, but not its third`()
        async throws
    {
        try await ArchivedNode.run { test in
            let empty = try await test.backUp()
            try await test.goOn(with: try test.restoreWithoutList(empty).folder, skew: .days(1))
            try await test.add()
            try await test.wallets["a"].erase()
            try await test.goOn(with: try await test.restore(empty).folder)
            let first = try await test.node.erasures()
            try await test.add()
            let second = try await test.backUp()
            try await test.wallets["a"].erase()
            try await test.add()
            #expect(try await test.restore(second).report.erased == 1)
            #expect(try await test.restore(try await test.backUp(), with: first, .none).report.erased == 0)
        }
    }

    @Test(arguments: [nil, 5])
    func `a restore without a list is refused once the copy records an erasure`(retained: Int?) async throws {
        try await ArchivedNode.run(retaining: retained) { test in
            func restore(_ backup: String, fetched: ErasureList? = nil) throws -> RestoreReport {
                var options = RestoreOptions()
                options.isDryRun = true
                options.fetchedErasures = fetched.map { .success($0) }
                return try Backups.restore(backup, to: test.folder + "/new", options: options)
            }
            // Added shards share a hash key, which they record like an erasure.
            let wider = try test.restoreWithoutList(try await test.backUp(), shards: 4).folder + "/journal.db"
            #expect(try restore(wider).notes == nil)
            for id in ["a", "b"] { try await test.add(to: id) }
            let clean = try await test.backUp()
            #expect(try restore(clean, fetched: try await test.node.erasures()).erased == nil)

            try await test.wallets["a"].erase()
            try await test.add(40)
            if retained != nil { try await test.awaitTrimming(through: 20) }
            try await test.archiver().round()
            let backup = try await test.backUp()
            try await test.wallets["b"].erase()
            var list = try await test.node.erasures()
            #expect(await failureCode { try restore(backup) } == "erasures-missing")
            let (archive, target) = (test.path, test.folder + "/new")
            #expect(await failureCode { try await Backups.restore(archive: archive, to: target) } == "erasures-missing")
            #expect(try restore(backup, fetched: list).removed?.map(\.id) == ["b"])

            list.cluster = UniqueID.random().description
            #expect(await failureCode { try restore(backup, fetched: list) } == "erasures-missing")
            let report = try restore(clean, fetched: list)
            #expect(report.erased == nil && report.notes?.first?.contains("are not applied") == true)

            var options = RestoreOptions()
            options.fetchedErasures = .failure(.usage("no such CA"))
            #expect(try Backups.restore(clean, to: target, options: options).notes?.first?.hasSuffix("CA") == true)
            list.shards = []
            let unrelated = try await test.restore(backup, with: list, .none).report
            #expect(unrelated.notes?.first?.contains("only other clusters' erasures") == true)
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
            let report = try await test.restore(try await test.backUp(), with: list.keeping(first), .none).report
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
                let (folder, report) = try await test.restore(reused, with: list, .none)
                #expect(report.erased == 0 && report.notErased == nil)
                #expect(try await ArchivedNode.balances(ids, in: folder) == ids.map { _ in 1 })
            }
            // This copy has tags too, but it still has the old entities.
            #expect(try await test.restore(fork + "/journal.db", with: own, .apply).report.erased == ids.count)

            try await test.goOn(with: try await test.restore(reused, shards: 8).folder)
            for id in ids.prefix(6) { try await test.wallets[id].erase() }
            let expected = ids.indices.map { $0 < 6 ? 0 : 1 }
            #expect(try await ArchivedNode.balances(ids, in: try await test.restore(reused).folder) == expected)
            let last = try await test.node.erasures()
            #expect(try await test.archive.erase(last, applying: [last.cluster]).entities == 6)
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
            let other = try await test.restore(backup, with: try await test.node.erasures().keeping(list), .apply)
                .report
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

    @Test func `an erasure without a time needs a decision unless its revision orders it`() async throws {
        try await ArchivedNode.run { test in
            try await test.add(to: "a")
            let backup = try await test.backUp()
            try await test.archiver().round()
            try await test.wallets["a"].erase()
            var list = try await test.node.erasures()
            list.shards[0].erased[0].time = nil
            #expect(try await test.restore(backup, with: list, .none).report.erased == 1)

            // As if a recovery had lost the erasure, and the entity had gone on.
            list.shards[0].erased[0].revision = 0
            let failure = await #expect(throws: OperationFailure.self) {
                try await test.restore(backup, with: list, .none)
            }
            #expect(failure?.message.contains("the copy's own, has 1 erasure, 1 without a time") == true)
            #expect(await failureCode { try await test.archive.erase(list) } == "erasures-undecided")
            #expect(try await test.restore(backup, with: list, .ignore).report.erased == 0)
            #expect(try await test.restore(backup, with: list, .apply).report.erased == 1)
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
        let cluster = try #require(UniqueID(list.cluster))
        for part in try ErasuresForCopy(list, cluster: cluster).parts { listed.add(part.erasures) }
        func verdict(_ name: String, year: Int64) -> ErasureVerdict {
            let (id, time) = (Array(name.utf8), WallTime(milliseconds: (year - 1970) * 365 * 86_400_000))
            return Judgement(of: id, LastWrite(time: time, revision: 1), by: listed.listings(of: id)) { _ in [] }
                .verdict
        }
        #expect(verdict("credit:@acme", year: 2026) == .covered)
        #expect(verdict("usage:@acme:1", year: 2026) == (hasTags ? .covered : .unaffected))
        #expect(verdict("usage:@acme:1", year: 2028) == (hasTags ? .undecided : .unaffected))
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

    /// What the operator says about the cluster that has saved a list last.
    enum Decision { case none, apply, ignore }

    /// - Parameter list: nil for that of the running cluster.
    func restore(
        _ backup: String, with list: ErasureList? = nil, _ decision: Decision = .apply, shards: Int? = nil,
        addsTags: Bool = false, isDryRun: Bool = false
    ) async throws -> (folder: String, report: RestoreReport) {
        let erasures = if let list { list } else { try await node.erasures() }
        var options = RestoreOptions()
        options.erasuresFile = try save(erasures)
        if decision == .apply { options.appliedErasures = [erasures.cluster] }
        if decision == .ignore { options.ignoredErasures = [erasures.cluster] }
        if addsTags { options.taggedKinds = [Wallet.kind] }
        options.isDryRun = isDryRun
        return try restore(backup, options, shards: shards)
    }

    func restoreWithoutList(_ backup: String, shards: Int? = nil) throws -> (folder: String, report: RestoreReport) {
        try restore(backup, .withoutList, shards: shards)
    }

    func restore(_ backup: String, _ options: RestoreOptions, shards: Int?) throws -> (
        folder: String, report: RestoreReport
    ) {
        let target = folder + "/" + UUID().uuidString
        var options = options
        options.kinds = [Wallet.self]
        options.shards[Wallet.kind] = shards
        return (target, try Backups.restore(backup, to: target, options: options))
    }

    /// - Returns: the file's path.
    func save(_ list: ErasureList) throws -> String {
        let file = "\(folder)/\(UUID().uuidString).json"
        try Data(try JSON.encode(list)).write(to: URL(filePath: file))
        return file
    }

    /// Replaces the cluster with a restored one.
    mutating func goOn(with restored: String, retaining count: Int? = nil, skew: Duration = .zero) async throws {
        await node.stop()
        (node, wallets) = try await Self.start(restored, retaining: count, skew: skew)
    }
}
