import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import Synchronization
import TestSupport
import Testing

@testable import HoldfastArchive

/// The real archiver against a store that loses, expires, alters, delays and refuses objects, with pruning and wrong clocks.
@Suite(.queued, .endsIfHung) struct ArchiveModelTests {
    /// With the last fixed seed, a fetch leaves entries to a later history that has lost them.
    @Test(arguments: modelSeeds(fixed: [1, 2, 3, 583_976_702], new: 37))
    func `each restore and fetch equals the model, or is refused as announced`(seed: UInt64) async throws {
        // The node trims whatever is archived, so histories break too.
        try await ArchivedNode.run(retaining: seed % 4 == 0 ? nil : 20) { test in
            var run = ModelRun(test, seed: seed)
            for _ in 0..<24 { try await run.step() }
            try await run.finish()
        }
    }
}

private struct ModelRun {
    /// How many deposits each wallet had got at a time.
    private struct Noted {
        var time: WallTime
        var counts: [String: Int]
    }

    private final class Weather: Sendable {
        let state: Mutex<(dice: RandomGenerator, isBad: Bool)>

        init(seed: UInt64) { state = Mutex((RandomGenerator(seed: ~seed), false)) }
    }

    private let test: ArchivedNode
    private let seed: UInt64
    private let weather: Weather
    private var dice: RandomGenerator
    private var archiver: Archiver?
    /// What a lease would tell each archiver.
    private var archiveID: UniqueID?
    private var ids = ["w0", "w1", "w2"]
    private var counts = ["w0": 0, "w1": 0, "w2": 0]
    /// Whether each erasure is known to be archived.
    private var erased: [String: Bool] = [:]
    /// Those that are archived, and the later ones.
    private var (archived, waiting): ([Noted], [Noted]) = ([], [])
    /// The cluster's clock is ahead, or the archive has not seen it corrected. Times since then mean nothing.
    private var (isAhead, wasAhead) = (false, false)
    private var mayDamage = false

    /// Other seeds have a reach that nothing outlives, so they must prune nothing.
    private var hasShortReach: Bool { seed % 2 == 1 }

    init(_ test: ArchivedNode, seed: UInt64) {
        (self.test, self.seed, weather, dice) = (test, seed, Weather(seed: seed), RandomGenerator(seed: seed))
    }

    private mutating func roll(_ sides: Int) -> Int { Int.random(in: 0..<sides, using: &dice) }

    mutating func step() async throws {
        for _ in 0..<1 + roll(8) {
            let id = ids[roll(ids.count)]
            try await test.add(to: id)
            counts[id, default: 0] += 1
        }
        waiting.append(Noted(time: try await test.moment(), counts: counts))
        switch roll(11) {
        case 0: try await erase()
        case 1, 2: try await damage()
        case 3: archiver = nil
        case 4: test.clocks.set(cluster: .days(isAhead ? 60 : 0), archiver: .days(roll(2) == 0 ? 60 : -60))
        case 5:
            isAhead.toggle()
            test.clocks.set(cluster: .days(isAhead ? 60 : 0), archiver: .days(isAhead ? 60 : 0))
        case 6 where !isAhead: test.clocks.set()
        case 7: try await expire()
        default: break
        }
        wasAhead = wasAhead || isAhead
        let isBad = roll(3) == 0
        weather.state.withLock { $0.isBad = isBad }
        await archive()
        if roll(2) == 0 { try await compare() }
    }

    /// With a healthy store the archiver must have the newest moment again.
    mutating func finish() async throws {
        (isAhead, archiver) = (false, nil)
        test.clocks.set()
        weather.state.withLock { $0.isBad = false }
        // A new archiver finds an altered object when its turn comes.
        for _ in 0..<(try await test.objects().count) {
            await archive()
            if await failureCode({ try await test.restore() }) == nil, waiting.isEmpty { break }
        }
        #expect(try await test.restored(ids) == ids.map { counts[$0] ?? 0 }, "seed \(seed)")
        if !hasShortReach { #expect(try await test.objects("starts/") == [], "seed \(seed)") }
    }

    private mutating func erase() async throws {
        let offset = roll(ids.count)
        guard counts[ids[offset]] != 0 else { return }
        _ = try await test.wallets[ids[offset]].erase()
        erased[ids[offset]] = false
        ids[offset] = "w\(counts.count)"
        counts[ids[offset]] = 0
    }

    /// One object at a time: nothing can notice that the last piece is lost together with its marker.
    private mutating func damage() async throws {
        let names = try await test.objects()
        guard mayDamage, let name = names.randomElement(using: &dice) else { return }
        mayDamage = false
        try roll(2) == 0 ? test.lose(name) : test.alter(name)
        try await compare()
    }

    /// Deletes by age, as a bucket's rule does. The newest marker stays, or the place would look like a missing disk.
    private mutating func expire() async throws {
        let objects = try await FolderStore(test.path).list("").map { (name: $0.name, time: written($0.name)) }
        guard mayDamage, let limit = objects.map(\.time).randomElement(using: &dice) else { return }
        mayDamage = false
        for object in objects where object.time <= limit && !object.name.hasPrefix("ends/") {
            try test.lose(object.name)
        }
        try await compare()
    }

    private func written(_ name: String) -> Date {
        (try? FileManager.default.attributesOfItem(atPath: "\(test.path)/\(name)")[.modificationDate] as? Date) ?? .now
    }

    private mutating func archive() async {
        let store = WatchedStore(test.path) { [weather] (_, _) throws(OperationFailure) in
            let number = weather.state.withLock { $0.isBad ? Int.random(in: 0..<25, using: &$0.dice) : .max }
            if number == 0 { throw .storeUnavailable("refused") }
            if number == 1 { try? await Task.sleep(for: .milliseconds(20)) }
        }
        let reach = hasShortReach ? Duration.milliseconds(500) : .days(30)
        let archiver =
            archiver ?? test.archiver(to: store) { ($0.pieceBytes, $0.reach, $0.prunes) = (2_000, reach, true) }
        if self.archiver == nil {
            guard let opened = try? await archiver.open(expecting: archiveID) else { return }
            archiveID = opened.id
        }
        self.archiver = archiver
        let isKeptUp = await archiver.keepUp()
        guard let round = try? await archiver.round(), round.problem == nil else { return }
        mayDamage = isKeptUp
        erased = erased.mapValues { _ in true }
        if !wasAhead { archived += waiting }
        (waiting, wasAhead) = ([], isAhead)
    }

    // MARK: Comparing

    private mutating func compare() async throws {
        guard let first = archived.randomElement(using: &dice), let second = archived.randomElement(using: &dice) else {
            return
        }
        let (early, late) = first.time <= second.time ? (first, second) : (second, first)
        let status = try await test.archive.verify()
        func isAnnounced(_ code: String, from: Noted) -> Bool {
            let isCovered = status.histories.contains {
                $0.from ?? "" <= from.time.text && late.time.text <= $0.through
            }
            return !status.problems.isEmpty || (code != "corrupt" && !isCovered)
        }
        // An erasure that is on its way may or may not show.
        let known = counts.keys.filter { erased[$0] != false }.sorted()
        func expected(_ noted: Noted) -> [Int] { known.map { erased[$0] == true ? 0 : noted.counts[$0] ?? 0 } }
        let context = "seed \(seed), \(early.time.text) to \(late.time.text), \(status), \(try await test.objects())"

        do {
            let restored = try await test.restored(known, until: late.time)
            #expect(restored == expected(late), "\(context)")
        } catch let refusal as OperationFailure {
            #expect(isAnnounced(refusal.code, from: late), "\(refusal.message) \(context)")
        }
        do {
            let folder = "\(test.folder)/\(UUID())"
            _ = try await test.archive.fetch(FetchSelection(since: early.time, until: late.time), into: folder)
            let fetched = try known.map { id in
                try ArchivedNode.value(
                    of: "SELECT count(*) FROM events WHERE entity = '\(id)'", in: folder + "/journal.db")
            }
            #expect(fetched == zip(expected(late), expected(early)).map { Int64($0 - $1) }, "\(context)")
        } catch let refusal as OperationFailure {
            #expect(isAnnounced(refusal.code, from: early), "\(refusal.message) \(context)")
        }
    }
}
