import HoldfastClient
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastArchive

/// Customers are erased and sign up again, while their cluster is restored from any of its backups. Each copy must lose
/// exactly what was written before an erasure, whichever history that erasure belongs to.
@Suite(.queued, .endsIfHung) struct ErasureModelTests {
    struct Case: Sendable {
        var seed: UInt64
        /// Whether the operator saves each list into one file, and sometimes restores without it. Otherwise every
        /// restore gets a new list, which must have inherited all earlier ones.
        var keepsFile: Bool
        var retained: Int?
    }

    /// The wallets of a cluster or of a copy, each with the step that has last written it.
    private struct Copy {
        var wallets: [String: (balance: Int, step: Int)] = [:]
        var shards = 2

        var balances: [Int] { ErasureModelTests.ids.map { wallets[$0]?.balance ?? 0 } }

        /// - Parameter named: the entities that the result reports as kept, which the operator then knows about.
        func applying(_ erasures: [String: Int], named: [String], at step: Int) -> Copy {
            var copy = self
            for id in named { copy.wallets[id]?.step = step }
            copy.wallets = copy.wallets.filter { $1.step > (erasures[$0] ?? -1) }
            return copy
        }
    }

    private static let tags = ["@a", "@b"]
    private static let ids = tags.flatMap { tag in (0..<2).map { "\($0):\(tag)" } }

    @Test(arguments: [
        Case(seed: 12, keepsFile: false), Case(seed: 3, keepsFile: true), Case(seed: 5, keepsFile: true, retained: 5),
    ])
    func `each copy loses what was written before an erasure, and nothing else`(run: Case) async throws {
        try await ArchivedNode.run(retaining: run.retained, isTagged: true) { test in
            var random = RandomGenerator(seed: run.seed)
            var live = Copy()
            /// The last step that has erased each ID.
            var erasures: [String: Int] = [:]
            var backups = [(path: try await test.backUp(), copy: live)]
            var archived: Copy?
            var file = try await test.node.erasures()
            /// A trimmed log does not tell when each entity was written, so it may keep more, if it says so.
            func expected(_ copy: Copy, _ kept: [RestoreReport.NotErased]?, at step: Int) -> Copy {
                copy.applying(erasures, named: run.retained == nil ? [] : (kept ?? []).map(\.id), at: step)
            }
            let steps = 40
            for step in 0..<steps {
                let id = try #require(Self.ids.randomElement(using: &random))
                switch Int.random(in: 0..<12, using: &random) {
                case 0..<5:
                    let count = Int.random(in: 1...4, using: &random)
                    try await test.add(count, to: id)
                    live.wallets[id] = ((live.wallets[id]?.balance ?? 0) + count, step)
                case 5..<7: backups.append((try await test.backUp(), live))
                case 7:
                    let tag = String(id.suffix(2))
                    #expect(try await test.wallets.prepareErasure(tag: tag).erase().unfinished == nil)
                    for id in Self.ids where id.hasSuffix(tag) { (live.wallets[id], erasures[id]) = (nil, step) }
                case 8..<10:
                    guard live.wallets[id] != nil else { continue }
                    try await test.wallets[id].erase()
                    (live.wallets[id], erasures[id]) = (nil, step)
                default:
                    if archived == nil {
                        try await test.archiver().round()
                        archived = live
                    }
                    // The newest backups are the likeliest to have what is erased.
                    let backup = try #require(backups.suffix(3).randomElement(using: &random))
                    live = backup.copy
                    if live.shards < 8, Bool.random(using: &random) { live.shards *= 2 }
                    let shards = live.shards > backup.copy.shards ? live.shards : nil
                    if run.keepsFile, Bool.random(using: &random) {
                        try await test.goOn(with: try test.restoreWithoutList(backup.path, shards: shards).folder)
                    } else {
                        let (folder, report) = try await test.restore(backup.path, with: file, shards: shards)
                        live = expected(live, report.notErased, at: step)
                        try await test.goOn(with: folder)
                    }
                }
                let list = try await test.node.erasures()
                file = run.keepsFile ? list.keeping(file) : list
            }
            for backup in backups + [(try await test.backUp(), live)] {
                let (folder, report) = try await test.restore(backup.path, with: file)
                let balances = try await ArchivedNode.balances(Self.ids, in: folder)
                #expect(balances == expected(backup.copy, report.notErased, at: steps).balances)
                guard !run.keepsFile, run.retained == nil else { continue }
                #expect(report.notErased == nil)
                #expect(report.notes == nil)
            }
            let kept = try await test.archive.erase(file).kept
            #expect(try await test.restored(Self.ids) == expected(try #require(archived), kept, at: steps).balances)
        }
    }
}
