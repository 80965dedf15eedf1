import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards
import Logging

/// The archiver's work on what is stored. Each step stores a replacement before it deletes anything, except for pruning.
extension Archiver {
    /// Lists of erasures are merged until they have this size.
    private static let erasuresBytes: Int64 = 1 << 20
    /// The parts of an unfinished snapshot stay this long, as a paused archiver may still finish it.
    private static let abandonedAfter = Duration.seconds(86_400)

    /// Runs every step. One that fails is logged, and runs again the next time.
    /// - Returns: whether all have succeeded.
    @discardableResult
    func keepUp() async -> Bool {
        var listed: (archive: Archive, contents: Contents)?
        var isDone = await attempt("list") {
            let archive = try await archive
            let contents = try await Contents(of: archive)
            try await loadErasures(of: archive, for: contents)
            listed = (archive, contents)
        }
        guard let (archive, contents) = listed else { return false }
        // Each passes over objects that an earlier step has replaced.
        if await !attempt("merge", { try await merge(in: archive, contents) }) { isDone = false }
        if await !attempt("erase", { try await erase(in: archive, contents) }) { isDone = false }
        if await !attempt("snapshot", { try await takeSnapshotIfDue(in: archive, contents) }) { isDone = false }
        return await attempt("prune") { try await prune(in: archive, contents) } && isDone
    }

    private func attempt(_ step: String, _ body: () async throws -> Void) async -> Bool {
        do {
            try Task.checkCancellation()
            try await body()
            return true
        } catch {
            guard !Task.isCancelled else { return false }
            logger.warning(
                "the archive's upkeep failed; trying again later",
                metadata: ["step": "\(step)", "error": "\(OperationFailure.describing(error).message)"])
            return false
        }
    }

    // MARK: Merging

    private func merge(in archive: Archive, _ contents: Contents) async throws {
        var damage: (any Error)?
        for history in contents.histories {
            for names in mergeable(in: history, contents) {
                do { try await merge(names, in: archive) } catch  where error.isDamage { damage = error }
            }
        }
        let small = try await archive.names(ErasuresName.self).filter { $0.value < Self.erasuresBytes }.keys
        if small.count >= settings.roundsPerMerge {
            var all: [ArchivedErasure] = []
            for name in small { all += try await archive.read(name) ?? [] }
            _ = try await archive.put(all)
            try await archive.delete(small)
        }
        if let damage { throw damage }
    }

    /// Neighbouring pieces within the largest complete block of 16, 256, 4,096… rounds, up to the size of a piece.
    ///
    /// So an entry is rewritten a few times at most, and there are about two pieces for each `pieceBytes`.
    private func mergeable(in history: History, _ contents: Contents) -> [[LogName]] {
        let (newest, factor) = (history.log.map(\.lastRound).max() ?? 0, settings.roundsPerMerge)
        func block(of name: LogName) -> Range<UInt64>? {
            var (size, found): (UInt64, Range<UInt64>?) = (factor, nil)
            while size <= newest, case let first = (name.lastRound - 1) / size * size, first + size <= newest {
                found = first..<first + size
                size = size.multipliedReportingOverflow(by: factor).overflow ? .max : size * factor
            }
            return found
        }
        var sets: [[LogName]] = []
        var open: (block: Range<UInt64>?, bytes: Int64, lastRound: UInt64) = (nil, 0, 0)
        for name in history.log where name.lastRound >= history.snapshots.first?.round ?? 0 {
            let (block, bytes) = (block(of: name), contents.log[name] ?? 0)
            // A piece whose rounds another has too is merged whatever their size, or it would stay forever.
            let fits = name.firstRound == open.lastRound + 1 && open.bytes &+ bytes <= settings.pieceBytes
            if !sets.isEmpty, name.firstRound <= open.lastRound || (block != nil && block == open.block && fits) {
                sets[sets.count - 1].append(name)
                open = (open.block, open.bytes &+ bytes, max(open.lastRound, name.lastRound))
            } else {
                sets.append([name])
                open = (block, bytes, name.lastRound)
            }
        }
        return sets.filter { $0.count > 1 }
    }

    private func merge(_ names: [LogName], in archive: Archive) async throws {
        var (runs, moment, merged): ([GroupID: Run], RestorableMoment?, LogName) = ([:], nil, names[0])
        var pieces: [Piece] = []
        for name in names {
            // Another archiver has replaced it.
            guard let piece = try await archive.read(name) else { return }
            pieces.append(piece)
            if let found = piece.moment, found.time >= moment?.time ?? .zero { moment = found }
            merged.lastRound = max(merged.lastRound, name.lastRound)
            (merged.time, merged.through) = (max(merged.time, name.time), max(merged.through, name.through))
        }
        for run in pieces.flatMap(\.runs).sorted(by: { $0.start.index < $1.start.index }) {
            var all = runs.removeValue(forKey: run.group) ?? Run(run.group, name: run.name, after: run.start)
            guard run.following(all.end)?.entries.allSatisfy({ all.append($0) }) == true else {
                throw archive.damaged("the pieces from \(names[0].text) on do not continue \(run.name)")
            }
            runs[run.group] = all
        }
        let piece = Piece(runs: runs.values.sorted { $0.group < $1.group }, moment: moment)
        try await archive.put(piece, as: merged, without: erasures)
        try await archive.delete(names)
    }

    // MARK: Erasing

    /// Rewrites the pieces that have erased entities.
    ///
    /// An erasure has only a hash of the id, and may not list all entries, so this reads every older piece. It begins at
    /// most twice within `eraseWithin`, which leaves it half of that time to finish.
    private func erase(in archive: Archive, _ contents: Contents) async throws {
        let (known, begun) = (erasures, WallTime.now)
        let all: [any PieceName] = contents.log.keys.sorted() + contents.parts.keys.sorted()
        var unsearched = all.filter { $0.erasures < known.count }
        guard !unsearched.isEmpty else { return }
        var clean: Set<String> = []
        var time = begun
        if let last = try await archive.lastSearch() {
            if last.name.erasures == known.count {
                // Pieces may have been stored during that search, by an archiver that knew fewer erasures.
                (clean, time) = (last.clean.intersection(all.map(\.text)), last.name.time.adding(.milliseconds(1)))
                unsearched.removeAll { clean.contains($0.text) }
            } else if last.name.time <= begun, begun < last.name.time.adding(settings.eraseWithin / 2) {
                return
            }
        }
        guard !unsearched.isEmpty else { return }
        var filters: [UInt64: [GroupID: ErasureFilter]] = [:]
        var damage: (any Error)?
        for name in unsearched {
            try Task.checkCancellation()
            let own = filters[name.history] ?? known.filters(for: name.history)
            filters[name.history] = own
            do {
                guard var piece = try await archive.read(name) else { continue }
                if try piece.apply(own) {
                    try await archive.put(piece, as: name, without: known)
                    try await archive.store.delete(name.text)
                } else {
                    clean.insert(name.text)
                }
            } catch  where error.isDamage { damage = error }
        }
        let old = try await archive.names(SearchName.self).keys
        let bytes = Array(clean.sorted().joined(separator: "\n").utf8) + [UInt8(ascii: "\n")]
        let search = SearchName(erasures: known.count, time: time, hash: Checksum.xxh64(bytes))
        try await archive.store.put(search.text, bytes: bytes)
        try await archive.delete(old.filter { $0 < search })
        if let damage { throw damage }
        logger.info("erased entities are removed from the archive", metadata: ["erasures": "\(known.distinctCount)"])
    }

    // MARK: Pruning

    /// Deletes what comes before the newest snapshot from which all moments within the reach can be restored.
    private func prune(in archive: Archive, _ contents: Contents) async throws {
        let finished = Set(contents.snapshots.keys.map(\.id))
        try await archive.delete(
            contents.parts.keys.filter {
                !finished.contains($0.snapshot) && WallTime(of: $0.snapshot).adding(Self.abandonedAfter) < .now
                    && $0.snapshot < finished.max() ?? 0
            })
        guard let reach = settings.reach else { return }
        let oldest = WallTime.now.adding(.zero - reach)
        let usable = contents.histories.filter { $0.moments != nil }.compactMap { history in
            history.snapshots.last {
                // A history without trimmed shards can go back further than it exists, but lacks what it has replaced.
                max($0.from, WallTime(of: history.id)) <= oldest && contents.parts(of: $0) != nil
                    && history.missingRound(after: $0) == nil
            }.map { (history, $0) }
        }
        guard let (kept, first) = usable.last else { return }
        let (history, start) = (first.history, StartName(history: first.history, snapshot: first.id))
        let log = contents.log.filter { ($0.key.history, $0.key.lastRound) < (history, first.round) }
        let parts = contents.parts.filter { ($0.key.history, $0.key.snapshot) < (history, first.id) }
        let snapshots = contents.snapshots.keys.filter { $0 < first }
        guard !log.isEmpty || !parts.isEmpty || !snapshots.isEmpty else { return }
        let metadata: Logger.Metadata = [
            "objects": "\(log.count + parts.count)",
            "bytes": "\(log.values.reduce(0, &+) &+ parts.values.reduce(0, &+))",
        ]
        guard settings.prunes else {
            if exchange(&suggestedStart, with: first) != first {
                logger.info(
                    "no restore within the reach needs some objects; pruning would delete them", metadata: metadata)
            }
            return
        }
        // The older objects are the only other way to these moments.
        var reader = HistoryReader(archive, contents, kept, from: first, without: ArchivedErasures())
        while reader.isInSnapshot { _ = try await reader.next() }
        try await archive.mark(start)
        try await archive.delete(contents.ends.keys.filter { $0.history < history })
        try await archive.delete(contents.starts.keys.filter { $0 < start })
        try await archive.delete(snapshots)
        try await archive.delete(parts.keys)
        try await archive.delete(log.keys)
        logger.info("pruned the archive", metadata: metadata)
    }
}
