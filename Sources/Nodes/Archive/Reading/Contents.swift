import HoldfastOperations
import HoldfastPrimitives

/// The objects of an archive, with their sizes.
struct Contents: Sendable {
    let ends: [EndName: Int64]
    let starts: [StartName: Int64]
    let snapshots: [SnapshotName: Int64]
    private(set) var parts: [PartName: Int64]
    private(set) var log: [LogName: Int64]
    let erasureBytes: [ErasuresName: Int64]
    /// For each name, a number that changes if somebody overwrites the object.
    let tags: [String: Int]
    private var partsBySnapshot: [UInt64: [PartName]]

    /// Lists in the reverse order of writing, so that what a listed object refers to is listed too.
    init(of archive: Archive) async throws {
        var tags: [String: Int] = [:]
        ends = try await archive.names(EndName.self, tags: &tags)
        starts = try await archive.names(StartName.self, tags: &tags)
        snapshots = try await archive.names(SnapshotName.self, tags: &tags)
        parts = try await archive.names(PartName.self, tags: &tags)
        log = try await archive.names(LogName.self, tags: &tags)
        erasureBytes = try await archive.names(ErasuresName.self, tags: &tags)
        self.tags = tags
        partsBySnapshot = Dictionary(grouping: parts.keys, by: \.snapshot)
    }

    /// As if these pieces were missing.
    func without(_ names: Set<String>) -> Contents {
        guard !names.isEmpty else { return self }
        var rest = self
        rest.log = log.filter { !names.contains($0.key.text) }
        rest.parts = parts.filter { !names.contains($0.key.text) }
        rest.partsBySnapshot = Dictionary(grouping: rest.parts.keys, by: \.snapshot)
        return rest
    }

    var pieces: [any PieceName] { log.keys.sorted() + parts.keys.sorted() }

    func bytes(of name: any PieceName) -> Int64 {
        (name as? LogName).flatMap { log[$0] } ?? (name as? PartName).flatMap { parts[$0] } ?? 0
    }

    var erasureLists: Set<ErasuresName> { Set(erasureBytes.keys) }

    /// How many erasures the archive must have.
    var erasures: UInt64 { (log.keys.map(\.erasures) + parts.keys.map(\.erasures)).max() ?? 0 }

    /// Oldest first, without what is pruned.
    var histories: [History] {
        let start = starts.keys.max()
        let ids = Set(ends.keys.map(\.history) + snapshots.keys.map(\.history) + log.keys.map(\.history))
        var all = ids.filter { $0 >= (start?.history ?? 0) }.sorted().map { id in
            let first = id == start?.history ? start?.snapshot : nil
            let own = snapshots.keys.filter { $0.history == id && $0.id >= (first ?? 0) }.sorted()
            return History(
                id: id, snapshots: own, first: own.first.flatMap { $0.id == first || $0.round == 0 ? $0 : nil },
                log: log.keys.filter { $0.history == id }.sorted(), end: ends.keys.filter { $0.history == id }.max())
        }
        let limit = all.last(where: \.isComplete)?.through.adding(HistoryReader.margin)
        for offset in all.indices { all[offset].limit = limit }
        return all
    }

    /// One object for each part that is there, by its number.
    func presentParts(of snapshot: SnapshotName) -> [UInt64: PartName] {
        let own = partsBySnapshot[snapshot.id]?.filter { $0.history == snapshot.history } ?? []
        return Dictionary(own.map { ($0.number, $0) }, uniquingKeysWith: max)
    }

    /// One object for each part, in order; nil if one is missing.
    func parts(of snapshot: SnapshotName) -> [PartName]? {
        let newest = presentParts(of: snapshot).values.sorted()
        return newest.lazy.map(\.number).elementsEqual(0..<snapshot.parts) ? newest : nil
    }

    /// The objects that a history lacks.
    func problems(of history: History) -> [String] {
        var problems = history.first == nil ? [history.missingStart] : []
        for snapshot in history.snapshots where parts(of: snapshot) == nil {
            problems.append("one of \(PartName.folder)/\(history.id)-\(snapshot.id)-… is missing")
        }
        let rounds = Set(history.snapshots.compactMap(history.missingRound))
        return problems
            + rounds.sorted().map { "the piece of \(LogName.folder)/\(history.id)-… with round \($0) is missing" }
    }

    /// The moments for which all objects are there, oldest first: one range for each history that lacks none.
    var restorable: [ClosedRange<WallTime>] {
        let histories = histories.filter { $0.moments != nil }
        return histories.enumerated().flatMap { offset, history in
            let next = histories.dropFirst(offset + 1).first?.begun
            var ranges: [ClosedRange<WallTime>] = []
            for snapshot in history.snapshots where parts(of: snapshot) != nil {
                guard let own = history.moments(from: snapshot), own.lowerBound.isWithin(until: next) else {
                    continue
                }
                let range = own.lowerBound...min(own.upperBound, next ?? own.upperBound)
                if let last = ranges.last, last.overlaps(range) {
                    ranges[ranges.count - 1] =
                        min(last.lowerBound, range.lowerBound)...max(last.upperBound, range.upperBound)
                } else {
                    ranges.append(range)
                }
            }
            return ranges
        }
    }
}

/// A stretch of the archive in which every log continues without a break.
///
/// A new one begins when `cluster recover` has replaced archived entries, when nodes have trimmed entries that were not
/// archived, or when the archive is found damaged.
struct History: Sendable {
    var id: UInt64
    /// Oldest first.
    var snapshots: [SnapshotName]
    /// The snapshot with which it begins; nil if that is missing.
    var first: SnapshotName?
    /// In the order in which to read them.
    var log: [LogName]
    var end: EndName?
    /// Later times are of a clock that was ahead, as the newest history has not reached them.
    var limit: WallTime?

    var missingStart: String { "the first of \(SnapshotName.folder)/\(id)-… is missing" }

    /// Whether its first copy is.
    var isComplete: Bool { (end?.through ?? .zero) > .zero || log.contains { $0.through > .zero } }

    /// Its last moment; zero if there is none. An earlier round may have a later time, by a wrong clock.
    var through: WallTime {
        var rounds = log.map { (round: $0.lastRound, isEnd: 0, through: $0.through) }
        if let end { rounds.append((end.round, 1, end.through)) }
        return rounds.filter { $0.through.isWithin(until: limit) }.max { $0 < $1 }?.through ?? .zero
    }

    /// The latest time in it. That is after `through` if a clock was set back.
    var peak: WallTime { log.map { max($0.time, $0.through) }.reduce(end?.through ?? .zero, max) }

    /// From this time on it replaces earlier histories. Its id may be later, as ids never go back after a wrong clock.
    var begun: WallTime {
        min(WallTime(of: id), log.first { $0.through > .zero }?.through ?? WallTime(of: id))
    }

    /// The moments that it has, if no object is missing; nil if the first copy is not complete.
    var moments: ClosedRange<WallTime>? {
        let through = through
        guard through > .zero else { return nil }
        return min(snapshots.first?.from ?? through, through)...through
    }

    /// The moments that a snapshot and the log after it reach; nil if there are none.
    func moments(from snapshot: SnapshotName) -> ClosedRange<WallTime>? {
        guard let hole = missingRound(after: snapshot) else {
            return snapshot.from <= through && through > .zero ? snapshot.from...through : nil
        }
        let last = log.filter { $0.lastRound < hole && $0.lastRound >= snapshot.round }.max {
            ($0.lastRound, $0.through) < ($1.lastRound, $1.through)
        }
        let end = min(last?.through ?? .zero, through)
        return end > .zero && snapshot.from <= end ? snapshot.from...end : nil
    }

    /// The first round that no piece has, from a snapshot on; nil if none is missing.
    func missingRound(after snapshot: SnapshotName) -> UInt64? {
        var next = max(snapshot.round, 1)
        for name in log where name.firstRound <= next { next = max(next, name.lastRound + 1) }
        return next <= max(end?.round ?? 0, log.last?.firstRound ?? 0) ? next : nil
    }
}

extension WallTime {
    /// Both bounds count as within, and nil is no bound.
    func isWithin(since: WallTime? = nil, until: WallTime?) -> Bool {
        if let since, self < since { return false }
        if let until, self > until { return false }
        return true
    }
}
