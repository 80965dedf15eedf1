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

/// Clusters with different clocks run beside each other, and are restored from each other's backups. Customers are
/// erased in any of them, and sign up again. All lists are saved into one file.
///
/// No restore or `archive erase` may remove a living customer or keep an erased one, unless the operator chose that.
@Suite(.queued, .endsIfHung) struct ErasureModelTests {
    struct Case: Sendable {
        var seed: UInt64
        var retained: Int?
        /// Whether the lists are those of release 0.9, which lack the times of IDs. The clocks agree then.
        var lacksTimes = false
    }

    static let cases: [Case] = [
        Case(seed: 1), Case(seed: 2), Case(seed: 3), Case(seed: 4, retained: 5), Case(seed: 5, lacksTimes: true),
    ]

    /// Each new seed repeats one of the cases.
    static let newCases: [Case] = modelSeeds(fixed: [], new: 16).map { seed in
        var run = cases[Int(seed % UInt64(cases.count))]
        run.seed = seed
        return run
    }

    @Test(arguments: cases + newCases)
    func `no living customer is removed and no erased one returns, unless the operator chose that`(run: Case)
        async throws
    {
        try await ArchivedNode.run(retaining: run.retained, isTagged: true) { test in
            var world = try await World(run, first: test)
            do { try await world.live() } catch { Issue.record(error) }
            for cluster in world.clusters { await cluster.test.node.stop() }
            if Self.cases.contains(where: { $0.seed == run.seed }) { #expect(world.decisions.count == 2) }
        }
    }
}

/// What has happened so far, and what that means for each copy. It knows steps, but no times.
private struct World {
    /// The wallets of a cluster or of a copy. A wallet's life is the step that has created it.
    struct Copy {
        var cluster: String
        var wallets: [String: (balance: Int, life: Int)] = [:]
        var shards = 2
        /// The step in which the copy was taken.
        var taken = 0

        var balances: [Int] { World.ids.map { wallets[$0]?.balance ?? 0 } }
    }

    /// What one cluster has erased.
    struct Erasures {
        var lives: Set<Int> = []
        /// The last step in which it has erased each ID, or its tag.
        var steps: [String: Int] = [:]
        /// The IDs that its list may name, which includes inherited erasures.
        var listed: Set<String> = []
    }

    static let steps = 60
    static let ids = ["@a", "@b"].flatMap { tag in (0..<2).map { "\($0):\(tag)" } }

    private let run: ErasureModelTests.Case
    private var random: RandomGenerator
    private var step = 0
    private(set) var clusters: [(test: ArchivedNode, state: Copy)]
    private var erasures: [String: Erasures] = [:]
    private var file: ErasureList
    private var backups: [(path: String, copy: Copy)] = []
    /// The answers that the operator has given, to show that a run has met both.
    private(set) var decisions: Set<Bool> = []

    init(_ run: ErasureModelTests.Case, first: ArchivedNode) async throws {
        self.run = run
        random = RandomGenerator(seed: run.seed)
        file = try await first.node.erasures()
        clusters = [(first, Copy(cluster: file.cluster))]
    }

    mutating func live() async throws {
        try await backUp(0)
        for _ in 0..<Self.steps / 2 { try await advance() }
        let (test, state) = clusters[clusters.count - 1]
        try await test.archiver().round()
        var archived = state
        archived.taken = step
        for _ in 0..<Self.steps / 2 { try await advance() }

        for backup in backups.suffix(6) {
            let (folder, left) = try await restore(backup)
            #expect(try await ArchivedNode.balances(Self.ids, in: folder) == left.balances)
        }
        let (left, _) = try await decide(on: archived) { [file] applied, ignored in
            try await test.archive.erase(file, applying: applied, ignoring: ignored).removed
        }
        #expect(try await test.restored(Self.ids) == left.balances)
    }

    private mutating func advance() async throws {
        step += 1
        let id = try #require(Self.ids.randomElement(using: &random))
        let position = Int.random(in: clusters.indices, using: &random)
        switch Int.random(in: 0..<14, using: &random) {
        case 0..<6:
            let count = Int.random(in: 1...3, using: &random)
            try await clusters[position].test.add(count, to: id)
            clusters[position].state.wallets[id, default: (0, step)].balance += count
        case 6..<8: try await backUp(position)
        case 8: try await erase(id, byTag: true, in: position)
        case 9..<12: if clusters[position].state.wallets[id] != nil { try await erase(id, byTag: false, in: position) }
        default: try await startAnotherCluster()
        }
    }

    private mutating func backUp(_ position: Int) async throws {
        try await trim(position)
        clusters[position].state.taken = step
        backups.append((try await clusters[position].test.backUp(), clusters[position].state))
    }

    /// It does not wait for the nodes, so some backups meet an unfinished erasure.
    private mutating func erase(_ id: String, byTag: Bool, in position: Int) async throws {
        let (test, state) = clusters[position]
        if byTag {
            let erasure = try await test.wallets.prepareErasure(tag: String(id.suffix(2)))
            #expect(await erasure.erase(until: { nil }).unfinished == nil)
        } else {
            _ = try await test.node.questions(about: Wallet.kind).erase(id)
        }
        var done = erasures[state.cluster] ?? Erasures()
        for other in Self.ids where byTag ? other.hasSuffix(id.suffix(2)) : other == id {
            if let wallet = clusters[position].state.wallets.removeValue(forKey: other) {
                done.lives.insert(wallet.life)
            }
            done.steps[other] = step
            done.listed.insert(other)
        }
        erasures[state.cluster] = done
        try await trim(position)
        try await save(listOf: test.node)
    }

    /// The other clusters run on, except for the oldest of three.
    private mutating func startAnotherCluster() async throws {
        // The newest backups are the likeliest to have what is erased.
        let backup = try #require(backups.suffix(4).randomElement(using: &random))
        var test = clusters[0].test
        let shards = backup.copy.shards < 8 && Bool.random(using: &random) ? 2 * backup.copy.shards : nil
        var (folder, state) = ("", backup.copy)
        var inherited = erasures[state.cluster]?.listed ?? []
        if Int.random(in: 0..<4, using: &random) == 0 {
            folder = try test.restoreWithoutList(backup.path, shards: shards).folder
        } else {
            (folder, state) = try await restore(backup, shards: shards) { inherited.formUnion($0) }
        }
        let hours = run.lacksTimes ? 0 : Int.random(in: -2...2, using: &random)
        (test.node, test.wallets) = try await ArchivedNode.start(
            folder, retaining: run.retained, skew: .seconds(3_600 * hours))
        state.cluster = try await test.node.erasures().cluster
        state.shards = shards ?? state.shards
        erasures[state.cluster] = Erasures(listed: inherited)
        clusters.append((test, state))
        if clusters.count > 3 { await clusters.removeFirst().test.node.stop() }
        try await save(listOf: test.node)
    }

    /// - Parameter inherit: gets the IDs that the applied lists may name.
    private mutating func restore(
        _ backup: (path: String, copy: Copy), shards: Int? = nil, inherit: (Set<String>) -> Void = { _ in }
    ) async throws -> (folder: String, left: Copy) {
        let test = clusters[0].test
        var (folder, options) = ("", RestoreOptions())
        options.erasuresFile = try test.save(file)
        let (left, named) = try await decide(on: backup.copy) { applied, ignored in
            options.appliedErasures = Set(applied)
            options.ignoredErasures = Set(ignored)
            let made = try test.restore(backup.path, options, shards: shards)
            folder = made.folder
            return made.report.removed
        }
        inherit(named)
        return (folder, left)
    }

    /// Runs an operation, decides at random on each cluster that it asks about, and checks what it then removes.
    /// - Returns: what must be left of the copy, and the IDs that the applied lists may name.
    private mutating func decide(
        on copy: Copy, _ operation: (_ applied: [String], _ ignored: [String]) async throws -> [RestoreReport.Removed]?
    ) async throws -> (left: Copy, named: Set<String>) {
        let context: Comment = "the copy of step \(copy.taken), in step \(step)"
        var (applied, ignored, removed) = ([String](), [String](), Set<String>())
        do {
            removed = Set(try await operation([], [])?.map(\.id) ?? [])
        } catch let failure as OperationFailure where failure.code == "erasures-undecided" {
            let asked = Set(failure.remedies.map { $0.options[1] })
            // The file has the clusters in an order that does not depend on their random IDs.
            for cluster in file.sections.map(\.cluster)
            where asked.contains(cluster) && !(applied + ignored).contains(cluster) {
                #expect(erasures[cluster]?.listed.isDisjoint(with: copy.wallets.keys) == false, context)
                #expect(cluster != copy.cluster || run.lacksTimes, context)
                let applies = Bool.random(using: &random)
                decisions.insert(applies)
                if applies { applied.append(cluster) } else { ignored.append(cluster) }
            }
            removed = Set(try await operation(applied, ignored)?.map(\.id) ?? [])
        }
        let own = Set(copy.wallets.keys.filter { erasures[copy.cluster]?.steps[$0] ?? -1 > copy.taken })
        let named = Set(applied.flatMap { erasures[$0]?.listed ?? [] })
        #expect(removed.isSubset(of: own.union(named)), context)
        #expect(own.isSubset(of: removed) || ignored.contains(copy.cluster), context)
        for (id, wallet) in copy.wallets where !removed.contains(id) {
            let erasers = erasures.filter { $0.value.lives.contains(wallet.life) }.keys
            #expect(erasers.allSatisfy(ignored.contains), "\(id) in \(context)")
        }
        var left = copy
        for id in removed { left.wallets[id] = nil }
        return (left, named)
    }

    /// Pushes everything that the customers have done out of the logs.
    private func trim(_ position: Int) async throws {
        guard run.retained != nil else { return }
        let (test, state) = clusters[position]
        let sharding = Sharding(shards: state.shards, isTagged: true)
        for shard in Set(Self.ids.map { sharding.shard(of: Array($0.utf8)) }) {
            let filler = (0...).lazy.map { "filler\($0)" }.first { sharding.shard(of: Array($0.utf8)) == shard }
            try await test.add(20, to: try #require(filler))
        }
        try await test.awaitTrimming(leaving: 20)
    }

    private mutating func save(listOf node: Node) async throws {
        var list = try await node.erasures()
        if run.lacksTimes {
            list.completeUntil = nil
            for shard in list.shards.indices {
                for position in list.shards[shard].erased.indices { list.shards[shard].erased[position].time = nil }
            }
        }
        file = list.keeping(file)
    }
}
