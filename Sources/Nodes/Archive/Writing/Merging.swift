import HoldfastOperations
import HoldfastPrimitives

/// Merges the small objects of rounds.
extension Archiver {
    /// - Parameter replaced: gets the names of the objects that are deleted.
    func merge(in archive: Archive, _ contents: Contents, replaced: inout Set<String>) async throws {
        for history in contents.histories {
            for names in mergeable(in: history, contents) {
                guard try await merge(names, in: archive) else { continue }
                replaced.formUnion(names.map(\.text))
                upkeep.hasChanges = true
            }
        }
        let candidates = contents.erasureBytes.filter { $0.value < 1 << 20 }
        guard candidates.count >= settings.roundsPerMerge, upkeep.erasuresDamage == nil else { return }
        var bytes: Int64 = 0
        let small = candidates.keys.sorted().prefix { name in
            bytes += candidates[name] ?? 0
            return bytes <= 4 << 20
        }
        var all: [ArchivedErasure] = []
        do { for name in small { all += try await archive.read(name) ?? [] } } catch  where error.isDamage {
            return upkeep.erasuresDamage = archive.problem(in: error)
        }
        let merged = try await archive.put(all)
        erasures.add(all)
        erasures.sources = erasures.sources.subtracting(small).union([merged])
        try await archive.delete(small)
        replaced.formUnion(small.map(\.text))
        upkeep.hasChanges = true
    }

    /// Neighbouring pieces within the largest complete block of 16, 256, 4,096… rounds, up to the size of a piece.
    ///
    /// So an entry is rewritten a few times at most, and there are about two pieces for each `pieceBytes`.
    private func mergeable(in history: History, _ contents: Contents) -> [[LogName]] {
        let newest = history.log.map(\.lastRound).max() ?? 0
        let factor = settings.roundsPerMerge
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
        var previous: (name: LogName, showsChange: Bool)?
        for name in history.log where name.lastRound >= (history.snapshots.first?.round ?? 0) {
            // The first piece after a change keeps its own name, and so the time to which the clock was set.
            let showsChange = previous.map { Timeline.showsChange(from: $0.name, to: name) } ?? false
            if showsChange || previous?.showsChange == true { open.block = nil }
            previous = (name, showsChange)
            let block = block(of: name)
            let bytes = contents.log[name] ?? 0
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

    /// - Returns: false if one of them is gone or damaged.
    private func merge(_ names: [LogName], in archive: Archive) async throws -> Bool {
        var (moment, merged): (RestorableMoment?, LogName) = (nil, names[0])
        var read: [(run: Run, name: LogName)] = []
        for name in names {
            let piece: Piece
            do {
                guard let found = try await archive.read(name) else { return false }
                piece = found
            } catch  where error.isDamage {
                upkeep.damaged[name.text] = archive.problem(in: error)
                return false
            }
            read += piece.runs.map { ($0, name) }
            if let found = piece.moment, found.follows(moment) { moment = found }
            if (name.lastRound, name.through) > (merged.lastRound, merged.through) {
                merged.lastRound = name.lastRound
                merged.through = name.through
            }
            merged.time = max(merged.time, name.time)
        }
        var runs: [GroupID: Run] = [:]
        for (run, name) in read.sorted(by: { $0.run.start.index < $1.run.start.index }) {
            var all = runs.removeValue(forKey: run.group) ?? Run(run.group, name: run.name, after: run.start)
            guard run.following(all.end)?.entries.allSatisfy({ all.append($0) }) == true else {
                // Only a second writer leaves such pieces, and no reader gets past them.
                let reason = "\(name.text) does not continue \(run.name)"
                for name in names { upkeep.damaged[name.text] = reason }
                return false
            }
            runs[run.group] = all
        }
        let piece = Piece(runs: runs.values.sorted { $0.group < $1.group }, moment: moment)
        try await archive.put(piece, as: merged, without: erasures)
        try await archive.delete(names)
        return true
    }
}
