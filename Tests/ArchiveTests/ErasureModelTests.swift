import Foundation
import HoldfastClient
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastArchive

/// Customers are erased and sign up again, while their cluster is restored from any of its backups. Applying the list
/// to any copy must remove no living customer, and must remove or name every erased one.
@Suite(.queued, .endsIfHung) struct ErasureModelTests {
    enum Hazard: Sendable {
        /// Some restores get no list.
        case forgottenList
        /// Some erasures are mistakes, and are undone at once by a restore of the last backup.
        case undoneErasure
        /// Another cluster erases customers, and the nightly job saves its list into the file.
        case stagingCopy, unrelatedCluster
        /// The cluster is sometimes replaced by an import of its export. This must cause no warning.
        case imports
        /// The lists have what these releases have saved.
        case listsOf090, listsOf0100
    }

    struct Case: Sendable {
        var seed: UInt64
        /// Whether the operator saves each list into one file. Otherwise every restore gets a new list, which must have
        /// inherited all earlier ones.
        var keepsFile = true
        var retained: Int?
        /// A history without any is healthy, and must cause no warning.
        var hazards: [Hazard] = []
    }

    static let cases: [Case] = [
        Case(seed: 12, keepsFile: false), Case(seed: 1, retained: 5),
        Case(seed: 3, hazards: [.undoneErasure]),
        Case(seed: 5, retained: 5, hazards: [.forgottenList, .undoneErasure]),
        Case(seed: 2, hazards: [.stagingCopy]), Case(seed: 4, hazards: [.unrelatedCluster]),
        Case(seed: 6, hazards: [.listsOf090]), Case(seed: 7, hazards: [.listsOf0100]),
        Case(seed: 8, keepsFile: false, hazards: [.imports]),
    ]

    /// Each new seed repeats one of the cases.
    static let newCases: [Case] = modelSeeds(fixed: [], new: 16).map { seed in
        var run = cases[Int(seed % UInt64(cases.count))]
        run.seed = seed
        return run
    }

    @Test(arguments: cases + newCases)
    func `a list removes no living customer, and removes or names every erased one`(run: Case) async throws {
        try await ArchivedNode.run(retaining: run.retained, isTagged: true) { test in
            var life = Life(run, file: try await test.node.erasures())
            try await life.backUp(test)
            for _ in 0..<Life.steps { try await life.advance(&test) }
            try await life.finish(test)
            for backup in life.backups {
                let (folder, report) = try await test.restore(backup.path, with: life.file)
                let expected = life.check(backup.copy, report.removed, report.notErased, report.notes)
                #expect(try await ArchivedNode.balances(Life.ids, in: folder) == expected.balances)
            }
            let archived = try #require(life.archived)
            let plan = try await test.archive.erase(life.file, isDryRun: true)
            let done = try await test.archive.erase(life.file)
            #expect(plan.removed?.map(\.id) == done.removed?.map(\.id) && plan.kept?.map(\.id) == done.kept?.map(\.id))
            let expected = life.check(archived, done.removed, done.kept, done.notes)
            #expect(try await test.restored(Life.ids) == expected.balances)
        }
    }
}

/// What the operator has done so far, and what that means for each copy. It knows steps, but no times or clusters.
private struct Life {
    /// The wallets of a cluster or of a copy, each with the step that has created it.
    struct Copy {
        var wallets: [String: (balance: Int, created: Int)] = [:]
        var shards = 2
        /// The step in which the copy was taken.
        var taken = 0

        var balances: [Int] { Life.ids.map { wallets[$0]?.balance ?? 0 } }
    }

    static let steps = 40
    static let tags = ["@a", "@b"]
    static let ids = tags.flatMap { tag in (0..<2).map { "\($0):\(tag)" } }

    private let run: ErasureModelTests.Case
    private var random: RandomGenerator
    private var step = 0
    private var live = Copy()
    /// The step in which the cluster of production was last replaced.
    private var restored = 0
    /// The last step in which production has erased each ID.
    private var erasures: [String: Int] = [:]
    private(set) var file: ErasureList
    private(set) var backups: [(path: String, copy: Copy)] = []
    private(set) var archived: Copy?

    init(_ run: ErasureModelTests.Case, file: ErasureList) {
        self.run = run
        self.file = file
        random = RandomGenerator(seed: run.seed)
    }

    /// Checks what a restore or `archive erase` has reported.
    /// - Returns: what must be left of the copy.
    func check(
        _ copy: Copy, _ removed: [RestoreReport.Removed]?, _ kept: [RestoreReport.NotErased]?, _ notes: [String]?
    )
        -> Copy
    {
        let (removed, kept) = (Set((removed ?? []).map(\.id)), Set((kept ?? []).map(\.id)))
        let context: Comment = "the copy of step \(copy.taken), in step \(step)"
        // A wallet that its cluster still had after an erasure was brought back by a restore, and lives there.
        let erasedSince = Set(copy.wallets.keys.filter { erasures[$0] ?? -1 > copy.taken })
        let everErased = Set(copy.wallets.filter { erasures[$0] ?? -1 > $1.created }.keys)
        #expect(removed.isSubset(of: erasedSince), context)
        #expect(everErased.isSubset(of: removed.union(kept)), context)
        #expect(removed.isDisjoint(with: kept), context)
        // The copy of an earlier cluster cannot tell production from a staging copy that ran beside it.
        let hasRival = run.hazards.contains(.stagingCopy) && copy.taken <= restored
        if !hasRival, Set(run.hazards).isDisjoint(with: [.listsOf090, .listsOf0100]) {
            #expect(removed == erasedSince, context)
        }
        if run.hazards.allSatisfy({ $0 == .imports }) { #expect(kept.isEmpty && notes == nil, context) }
        var left = copy
        for id in removed { left.wallets[id] = nil }
        return left
    }

    mutating func advance(_ test: inout ArchivedNode) async throws {
        step += 1
        let id = try #require(Self.ids.randomElement(using: &random))
        switch Int.random(in: 0..<13, using: &random) {
        case 0..<5:
            let count = Int.random(in: 1...4, using: &random)
            try await test.add(count, to: id)
            live.wallets[id, default: (0, step)].balance += count
        case 5..<7: try await backUp(test)
        case 7: try await erase(id, byTag: true, &test)
        case 8..<10: if live.wallets[id] != nil { try await erase(id, byTag: false, &test) }
        case 10: try await eraseElsewhere(id, test)
        default: try await restore(&test)
        }
        try await save(listOf: test.node)
    }

    mutating func backUp(_ test: ArchivedNode) async throws {
        try await trim(test)
        live.taken = step
        backups.append((try await test.backUp(), live))
    }

    /// Takes the last copies. Nothing shows that production has outlived the erasures that other clusters make next.
    mutating func finish(_ test: ArchivedNode) async throws {
        // The customer of the very last erasure must be alive, whatever the seed.
        step += 1
        let last = try #require(Self.ids.last)
        try await test.add(1, to: last)
        live.wallets[last, default: (0, step)].balance += 1
        try await backUp(test)
        try await archiveOnce(test)
        for id in Self.ids { try await eraseElsewhere(id, test) }
    }

    private mutating func erase(_ id: String, byTag: Bool, _ test: inout ArchivedNode) async throws {
        let isMistake = run.hazards.contains(.undoneErasure) && Bool.random(using: &random)
        if isMistake {
            try await backUp(test)
            step += 1
        }
        if byTag { try await Self.eraseTag(of: id, in: test.wallets) } else { try await test.wallets[id].erase() }
        for other in Self.ids where byTag ? other.hasSuffix(id.suffix(2)) : other == id {
            (live.wallets[other], erasures[other]) = (nil, step)
        }
        try await trim(test)
        guard isMistake, let backup = backups.last else { return }
        try await save(listOf: test.node)
        live = backup.copy
        try await test.goOn(with: try test.restoreWithoutList(backup.path).folder, retaining: run.retained)
        try await backUp(test)
    }

    private mutating func archiveOnce(_ test: ArchivedNode) async throws {
        guard archived == nil else { return }
        try await test.archiver().round()
        live.taken = step
        archived = live
    }

    private mutating func restore(_ test: inout ArchivedNode) async throws {
        if step > Self.steps / 3 { try await archiveOnce(test) }
        // The newest backups are the likeliest to have what is erased.
        let backup = try #require(backups.suffix(3).randomElement(using: &random))
        let shards = backup.copy.shards < 8 && Bool.random(using: &random) ? 2 * backup.copy.shards : nil
        let folder: String
        if run.hazards.contains(.forgottenList), Bool.random(using: &random) {
            live = backup.copy
            folder = try test.restoreWithoutList(backup.path, shards: shards).folder
        } else if run.hazards.contains(.imports), Bool.random(using: &random) {
            restored = step
            return try await test.goOn(
                with: try test.importExport(of: try await test.backUp()), retaining: run.retained)
        } else {
            let plan = try await test.restore(backup.path, with: file, shards: shards, isDryRun: true).report
            let report: RestoreReport
            (folder, report) = try await test.restore(backup.path, with: file, shards: shards)
            #expect(plan.removed?.map(\.id) == report.removed?.map(\.id) && plan.notes == report.notes)
            live = check(backup.copy, report.removed, report.notErased, report.notes)
        }
        live.shards = shards ?? live.shards
        restored = step
        try await test.goOn(with: folder, retaining: run.retained)
    }

    /// Erases a customer in a cluster that runs beside production.
    private mutating func eraseElsewhere(_ id: String, _ test: ArchivedNode) async throws {
        var folder = test.folder + "/" + UUID().uuidString
        if run.hazards.contains(.stagingCopy) {
            folder = try test.restoreWithoutList(try #require(backups.randomElement(using: &random)).path).folder
        } else if !run.hazards.contains(.unrelatedCluster) {
            return
        }
        let (node, wallets) = try await ArchivedNode.start(folder, isTagged: true)
        try await wallets[id].send(Wallet.Add(amount: 1))
        // The file must show that both clusters ran, or else the copy looks like the successor of production.
        try await save(listOf: test.node)
        if Bool.random(using: &random) {
            try await wallets[id].erase()
        } else {
            try await Self.eraseTag(of: id, in: wallets)
        }
        try await save(listOf: node)
        await node.stop()
    }

    private static func eraseTag(of id: String, in wallets: EntityCollection<Wallet>) async throws {
        #expect(try await wallets.prepareErasure(tag: String(id.suffix(2))).erase().unfinished == nil)
    }

    /// Pushes everything that the customers have done out of the logs.
    private func trim(_ test: ArchivedNode) async throws {
        guard run.retained != nil else { return }
        let sharding = Sharding(shards: live.shards, isTagged: true)
        for shard in Set(Self.ids.map { sharding.shard(of: Array($0.utf8)) }) {
            let filler = (0...).lazy.map { "filler\($0)" }.first { sharding.shard(of: Array($0.utf8)) == shard }
            try await test.add(20, to: try #require(filler))
        }
        try await test.awaitTrimming(leaving: 20)
    }

    private mutating func save(listOf node: Node) async throws {
        var list = try await node.erasures()
        let isOf090 = run.hazards.contains(.listsOf090)
        if isOf090 { (list.completeUntil, list.restoredFrom, list.mayLack) = (nil, nil, nil) }
        for shard in list.shards.indices where isOf090 || run.hazards.contains(.listsOf0100) {
            for position in list.shards[shard].erased.indices {
                // Release 0.10.0 has no times for trimmed entries, for which these stand.
                let isTrimmed = list.shards[shard].erased[position].index?.rawValue.isMultiple(of: 2) == true
                if isOf090 || isTrimmed { list.shards[shard].erased[position].time = nil }
            }
        }
        file = run.keepsFile ? list.keeping(file) : list
    }
}
