import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Logging

/// What the archiver knows of the stored objects between two runs of its upkeep.
struct Upkeep {
    /// Whether it has checked the objects since it took the lease.
    var hasChecked = false
    /// Nil until it has loaded the stored list, after it took the lease.
    var sizes: CheckedSizes?
    /// Whether anything was stored since the last listing.
    var hasChanges = true
    var objects = 0
    /// The steps of this run that have failed.
    var failing: [String] = []
    /// The first of those in the last run, and how many runs in a row had one.
    var failure: String?
    var failedRuns = 0

    /// As `Contents.tags` of the last listing; nil before the first.
    var tags: [String: Int]?
    /// The last object that was read in turn, and when the first was.
    var turn: (name: String, since: ContinuousClock.Instant)?
    /// What is wrong with objects that are listed, by their names.
    var damaged: [String: String] = [:]
    /// The store's markers of those.
    var marked: Set<AlteredName> = []
    /// The damage of which no later history has a copy.
    var unrepaired: [String] = []
    var erasuresDamage: String?
    private var repaired: (damage: String, at: ContinuousClock.Instant)?

    var search = ErasureSearch()
    /// False if another archiver may have searched on.
    var isSearchCurrent = false
    /// When the oldest erasure was archived whose entity may still be in an object.
    var pendingSince: WallTime?
    /// The snapshot before which pruning was last suggested, and why it was last put off.
    var suggestedStart: SnapshotName?
    var loggedDoubt: String?

    /// Repaired damage stays a problem for this long, so that an alert fires and somebody looks for the cause.
    private static let repairShown = Duration.seconds(3_600)
    /// Objects that nobody has touched are read again at most this often.
    private static let rereadInterval = Duration.seconds(30 * 86_400)

    mutating func noteRepair(of damage: String) { repaired = (damage, .now) }

    func problems(of address: String, at now: WallTime?, eraseWithin: Duration) -> [Problem] {
        var found: [Problem] = []
        func add(_ type: ProblemType, _ message: String) { found.append(Problem(type, nodes: [], message)) }
        if let damage = erasuresDamage ?? unrepaired.first {
            let more = unrepaired.count > 1 ? ", and \(unrepaired.count - 1) more" : ""
            add(.archiveDamaged, "the archive \(address) is damaged: \(damage)\(more)")
        } else if let repaired, .now - repaired.at < Self.repairShown {
            add(.archiveDamaged, "the archive \(address) was damaged, and has a new copy: \(repaired.damage)")
        }
        if let now, let since = pendingSince, since.adding(eraseWithin) < now {
            add(.archiveErasureOverdue, "an entity that was erased at \(since.text) may still be in \(address)")
        }
        if failedRuns > 1, let failure {
            add(.archiveUpkeepFailing, "the upkeep of \(address) has failed \(failedRuns) times in a row: \(failure)")
        }
        return found
    }

    /// The time between two runs. Each lists all objects, so it grows with their number.
    ///
    /// With a request for each thousand objects, an idle day takes fewer than 750. A busy archive of 100 GiB or more
    /// pays under a tenth of its storage for them.
    func pause(shortest: Duration, eraseWithin: Duration) -> Duration {
        let longest = Duration.seconds(1_200)
        let whileBusy = min(shortest * max(1, objects / 200), longest)
        let whileIdle = max(longest, .seconds(120) * (objects / 1_000 + 9))
        let isBusy = hasChanges || failedRuns > 0
        let pause = isBusy ? whileBusy : whileIdle
        guard pendingSince != nil else { return pause }
        // An erasure gets several runs before it is overdue.
        return min(pause, max(shortest, eraseWithin / 8))
    }

    /// The object that is read next although nobody has touched it; nil if all were read within `rereadInterval`.
    /// - Parameter names: of all objects, sorted.
    mutating func nextInTurn(of names: [String]) -> String? {
        if let current = turn, current.name >= (names.last ?? ""), .now - current.since >= Self.rereadInterval {
            turn = nil
        }
        let lastRead = turn?.name ?? ""
        guard let next = names.first(where: { $0 > lastRead }) else { return nil }
        turn = (next, turn?.since ?? .now)
        return next
    }
}

/// The archiver's work on what is stored. Each step stores a replacement before it deletes anything, except for pruning.
extension Archiver {
    func runUpkeep(_ lease: ArchiveLease) async throws {
        let shortest = max(.seconds(1), min(.seconds(30), settings.eraseWithin / 4))
        var last = ContinuousClock.now
        while true {
            try await Task.sleep(for: shortest)
            guard .now - last >= upkeep.pause(shortest: shortest, eraseWithin: settings.eraseWithin) else { continue }
            await keepUp()
            report(to: lease)
            last = .now
        }
    }

    /// Runs every step. One that fails is logged, and runs again the next time.
    /// - Returns: whether all have succeeded.
    @discardableResult
    func keepUp() async -> Bool {
        upkeep.failing = []
        var listed: (archive: Archive, contents: Contents)?
        upkeep.hasChanges = false
        await attempt("list") {
            let archive = try await archive
            let contents = try await list(archive)
            listed = (archive, contents)
            noteDamage(in: contents)
        }
        if let (archive, contents) = listed {
            // Each passes over objects that an earlier step has replaced.
            var merged: Set<String> = []
            await attempt("merge") { try await merge(in: archive, intact(contents), replaced: &merged) }
            await attempt("check") { try await check(archive, contents, except: merged) }
            await attempt("discard") { try await discardLeftovers(in: archive, contents) }
            await attempt("erase") { try await erase(in: archive, contents, at: try await readLogs().time.now) }
            await attempt("snapshot") { try await takeSnapshotIfDue(in: archive, intact(contents)) }
            await attempt("prune") { try await prune(in: archive, contents) }
            noteDamage(in: contents)
        }
        guard !Task.isCancelled else { return false }
        upkeep.failure = upkeep.failing.first
        upkeep.failedRuns = upkeep.failing.isEmpty ? 0 : upkeep.failedRuns + 1
        return upkeep.failing.isEmpty
    }

    private func attempt(_ step: String, _ body: () async throws -> Void) async {
        do {
            try Task.checkCancellation()
            try await body()
        } catch {
            guard !Task.isCancelled else { return }
            let message = OperationFailure.describing(error).message
            upkeep.failing.append("\(step): \(message)")
            logger.warning(
                "the archive's upkeep failed; trying again later", metadata: ["step": "\(step)", "error": "\(message)"])
        }
    }

    private func list(_ archive: Archive) async throws -> Contents {
        let lists = erasures.sources
        var contents = try await Contents(of: archive)
        // A listing can miss both an object and its replacement, if a paused archiver wakes up.
        for _ in 1..<Archive.listingsMax {
            let coverage = Coverage(contents)
            guard let newest = coverage.histories.last,
                !coverage.problems(of: newest).allSatisfy(upkeep.unrepaired.contains)
            else { break }
            contents = try await Contents(of: archive)
        }
        try await confirm(archive)
        try await loadErasures(of: archive, for: contents, expecting: lists)
        upkeep.objects = contents.tags.count
        upkeep.damaged = upkeep.damaged.filter { contents.tags[$0.key] != nil }
        return contents
    }
}
