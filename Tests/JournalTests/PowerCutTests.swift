import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal

/// Cuts the power at any call: writes that were not synced are lost, torn or reordered (hazard durable-first).
@Suite(.queued) struct PowerCutTests {
    private static let seeds = modelSeeds(fixed: 1...2, new: 26)
    private static let cutsPerSeed = 150

    @Test(arguments: seeds)
    func `what was acknowledged survives power cuts, kills and failed syncs, one after the other`(run: UInt64) throws {
        var life = Lives(seed: run &* 7_919)
        while life.cuts < Self.cutsPerSeed { try life.next() }
        #expect(isNewSeed(run) || life.counts.filter { $0.value == 0 }.isEmpty, "seed \(life.seed): \(life.counts)")
    }

    @Test(arguments: seeds)
    func `a power cut within a sliced checkpoint or a copy of the WAL leaves one whole checkpoint`(run: UInt64) throws {
        var lives = SlicingLives(seed: run &* 104_729)
        for _ in 0..<Self.cutsPerSeed { try lives.next() }
        #expect(isNewSeed(run) || lives.cutsDuring == Set(SlicingLives.Activity.allCases), "seed \(lives.seed)")
    }

    @Test(arguments: seeds)
    func `after a power cut, the log and the views have all of an atomic request or none`(run: UInt64) throws {
        let seed = run &* 15_485_863
        var generator = RandomGenerator(seed: seed)
        var (folder, disk, acknowledged) = (Folder(), FaultyDisk(), LogIndex.zero)
        for cut in 1...Self.cutsPerSeed / 5 {
            if cut % 20 == 0 { (folder, disk, acknowledged) = (Folder(), FaultyDisk(), .zero) }
            let (file, recovery) = try JournalFile.opened(folder, disk.options)
            if recovery.groups.isEmpty {
                try file.write(batch { $0.createGroup(descriptor()) })
                try file.write(batch { $0.hardState(group1, term: Term(1), vote: nil) })
            }
            var log = LogMaker(last: recovery.groups.first?.log.entries.last.map { LogPoint($0) } ?? .zero)
            // The views call JSON functions, which a node's own connection does not allow there.
            try file.connection.execute("PRAGMA trusted_schema = ON")
            let shown = try #require(try file.connection.integer("SELECT count(*) FROM events"))
            #expect(
                log.last.index >= acknowledged && log.last.index.rawValue % 7 == 0 && shown % 7 == 0, "seed \(seed)")
            disk.fail(at: .random(in: 1...60, using: &generator), of: .changes, isLasting: true, .dead)
            while !disk.hasFailed {
                let next = batch {
                    $0.append(group1, log.run(of: 7))
                    $0.commit(group1, log.last.index)
                }
                guard (try? file.write(next)) != nil else { break }
                acknowledged = log.last.index
            }
            file.kill()
            try #require(disk.hasFailed)
            disk.fail(at: nil)
            disk.cutPower(FaultyDisk.Cut.allCases.randomElement(using: &generator)!, seed: generator.next())
        }
    }
}

/// The runs of a journal that writes checkpoints in slices and has a `WALCopier`, each ended by a power cut.
private struct SlicingLives {
    enum Activity: CaseIterable { case opening, staging, moving, copying, catchingUp }

    let seed: UInt64
    private var generator: RandomGenerator
    private var (folder, disk, history) = (Folder(), FaultyDisk(), CheckpointHistory())
    /// The last entry and the newest checkpoint that were reported as durable.
    private var durable = (entry: LogIndex.zero, checkpoint: LogIndex.zero)
    private var lives = 0
    private var activity: Activity?
    private(set) var cutsDuring: Set<Activity> = []

    init(seed: UInt64) {
        self.seed = seed
        generator = RandomGenerator(seed: seed)
    }

    mutating func next() throws {
        lives += 1
        if lives % 10 == 0 {
            (folder, disk, history, durable) = (Folder(), FaultyDisk(), CheckpointHistory(), (.zero, .zero))
        }
        do {
            try live()
        } catch {
            try #require(disk.hasFailed, "seed \(seed), life \(lives): \(error)")
            if let activity { cutsDuring.insert(activity) }
        }
        disk.fail(at: nil)
        disk.cutPower(FaultyDisk.Cut.allCases.randomElement(using: &generator)!, seed: generator.next())
    }

    private mutating func live() throws {
        var options = disk.options
        (options.walIdleBytes, options.walBytesMax) = (40 << 10, 256 << 10)
        options.rowsPerStep = 6
        activity = .opening
        if lives % 4 == 0 { disk.fail(at: .random(in: 1...6, using: &generator), of: .syncs, isLasting: true, .dead) }
        let file = try JournalFile.open(directory: folder.path, options: options)
        defer { file.kill() }
        let recovery = try file.recover()
        disk.fail(at: nil)
        try check(recovery, file)
        file.copier = try WALCopier(path: file.path, options)
        let calls: FaultyDisk.Calls = Bool.random(using: &generator) ? .syncs : .changes
        disk.fail(
            at: .random(in: 1...(calls == .syncs ? 40 : 400), using: &generator), of: calls, isLasting: true, .dead)
        while true { try work(file) }
    }

    private mutating func check(_ recovery: Recovery, _ file: JournalFile) throws {
        if recovery.groups.isEmpty {
            try file.write(
                batch {
                    $0.createGroup(descriptor())
                    $0.hardState(group1, term: Term(1), vote: nil)
                })
        }
        let reader = try JournalReader(path: file.path, index: file.index, options: disk.options)
        defer { reader.close() }
        let (index, contents) = try CheckpointHistory.read(reader)
        let (last, place) = (file.active(group1).last, Comment("seed \(seed), life \(lives)"))
        #expect(last.index >= durable.entry && index >= durable.checkpoint, place)
        #expect(contents == history.contents[index], place)
        #expect(try Verifier(reader) { _ in }.run().problems == [], place)
        (history.log.last, history.newest, durable) = (last, index, (last.index, index))
    }

    private mutating func work(_ file: JournalFile) throws {
        activity = file.sliced.first?.isComplete == true ? .moving : .staging
        if file.sliced.isEmpty {
            let names = (0..<80).filter { _ in Bool.random(using: &generator) }.map { "e\($0)" }
            let (entries, checkpoint) = history.changeInTwoBatches(names)
            try file.write(entries)
            try file.write(checkpoint)
        } else if Bool.random(using: &generator) {
            try file.write(history.entries(.random(in: 1...4, using: &generator)))
        } else {
            _ = try file.step(.checkpoint)
        }
        durable = (history.log.last.index, file.sliced.isEmpty ? history.newest : durable.checkpoint)
        // A copy begins some commits after its request, so that it does not reach the WAL's end.
        if Bool.random(using: &generator) {
            activity = .copying
            file.copier?.run()
            _ = try file.copier?.bytesAtRequest()
        }
        activity = .catchingUp
        _ = try file.planWALCopy()
    }
}

/// The successive runs of one journal, each ended by a fault.
private struct Lives {
    let seed: UInt64
    private var generator: RandomGenerator
    private var folder = Folder()
    private var disk = FaultyDisk()
    /// The possible contents of the journal: what it acknowledged, and what was being written when the last run ended.
    private var candidates = [JournalModel()]
    private var file: UniqueID?
    private var startCounter: UInt64 = 0
    private var lives = 0
    private(set) var counts = [
        "lost": 0, "cut while opening": 0, "cut in work": 0, "cut after work": 0, "kill": 0, "failed call": 0,
        "close": 0,
        "attempt kept": 0, "attempt lost": 0, "index checked": 0,
    ]
    private(set) var cuts = 0

    init(seed: UInt64) {
        self.seed = seed
        generator = RandomGenerator(seed: seed)
    }

    private enum Ending { case cut, kill, failure, close }

    mutating func next() throws {
        lives += 1
        if lives % 30 == 0 { startAnew() }
        let ending: Ending =
            switch Int.random(in: 0..<10, using: &generator) {
            case 0: .kill
            case 1, 2: .failure
            case 3: .close
            default: .cut
            }
        switch ending {
        case .cut, .failure:
            let calls = FaultyDisk.Calls.allCases.randomElement(using: &generator)!
            disk.fail(
                at: Int.random(in: 1...(calls == .syncs ? 15 : 100), using: &generator), of: calls,
                isLasting: ending == .cut || Bool.random(using: &generator),
                ending == .cut ? .dead : [.error, .full].randomElement(using: &generator)!)
        case .kill, .close: disk.fail(at: nil)
        }
        var isOpen = false
        do {
            try live(ending, &isOpen)
        } catch {
            try #require(disk.hasFailed, "seed \(seed), life \(lives): \(error)")
        }
        note(ending, isOpen)
        disk.fail(at: nil)
        guard ending == .cut else { return }
        cuts += 1
        let how = FaultyDisk.Cut.allCases[[0, 0, 0, 1, 2, 2, 3, 3].randomElement(using: &generator)!]
        if disk.cutPower(how, seed: generator.next()) > 0 { counts["lost"]! += 1 }
    }

    private mutating func note(_ ending: Ending, _ isOpen: Bool) {
        switch ending {
        case .cut where !disk.hasFailed: counts["cut after work"]! += 1
        case .cut: counts[isOpen ? "cut in work" : "cut while opening"]! += 1
        case .kill: counts["kill"]! += 1
        case .failure: counts["failed call"]! += 1
        case .close: counts["close"]! += 1
        }
    }

    /// Starts with a new journal, to include faults while one is created.
    private mutating func startAnew() {
        (folder, disk, candidates) = (Folder(), FaultyDisk(), [JournalModel()])
        (file, startCounter) = (nil, 0)
    }

    private mutating func live(_ ending: Ending, _ isOpen: inout Bool) throws {
        let journal = try JournalFile.open(directory: folder.path, options: disk.options)
        defer { journal.kill() }
        #expect(file == nil || journal.identity.file == file, "seed \(seed), life \(lives): another file")
        file = journal.identity.file
        #expect(journal.identity.starts.count > startCounter, "seed \(seed), life \(lives): an older start counter")
        try settle(journal.recover())
        startCounter = journal.identity.starts.count
        isOpen = true
        journal.buildsIndex = true
        if lives % 5 == 0 { try checkIndex(journal) }
        for _ in 0..<Int.random(in: 1...12, using: &generator) { try work(journal) }
        if ending == .close { try journal.close() }
    }

    /// Checks that the recovered state is one of the possible ones, which is the only one from now on.
    private mutating func settle(_ recovery: Recovery) throws {
        let differences = candidates.map { $0.difference(from: recovery, isKilled: true) }
        guard let found = differences.firstIndex(of: nil) else {
            Issue.record("seed \(seed), life \(lives): \(differences.compactMap { $0 })")
            throw JournalError(.failed, "lost")
        }
        if candidates.count > 1 { counts[found == 0 ? "attempt lost" : "attempt kept"]! += 1 }
        candidates = [candidates[found]]
        candidates[0].takeCommits(recovery)
    }

    private mutating func checkIndex(_ journal: JournalFile) throws {
        let reader = try JournalReader(path: journal.path, index: journal.index, options: disk.options)
        defer { reader.close() }
        let problems = try Verifier(reader) { _ in }.run().problems
        // A failed read is reported as a problem too.
        #expect(problems == [] || disk.hasFailed, "seed \(seed), life \(lives)")
        if try reader.log.entities?.listedThrough() != 0 { counts["index checked"]! += 1 }
    }

    private mutating func work(_ journal: JournalFile) throws {
        switch Int.random(in: 0..<10, using: &generator) {
        case 0: _ = try journal.reclaim()
        case 1: _ = try journal.copyWAL(isIdle: true)
        default:
            var next = candidates[0]
            let batch = next.nextBatch(&generator)
            candidates = [candidates[0], next]
            try journal.write(batch)
            candidates = [next]
        }
    }
}
