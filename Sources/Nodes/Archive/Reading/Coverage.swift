import HoldfastOperations
import HoldfastPrimitives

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
    var times: Timeline
    let lastRound: UInt64
    /// The rounds up to `lastRound` that no piece has, in their order.
    private let missingRounds: [ClosedRange<UInt64>]

    init(id: UInt64, snapshots: [SnapshotName], first: SnapshotName?, log: [LogName], end: EndName?) {
        (self.id, self.snapshots, self.first, self.log, self.end) = (id, snapshots, first, log, end)
        times = Timeline(of: id, log, end)
        var (missing, next): ([ClosedRange<UInt64>], UInt64) = ([], 1)
        for name in log {
            if name.firstRound > next { missing.append(next...name.firstRound - 1) }
            next = max(next, name.lastRound + 1)
        }
        lastRound = max(end?.round ?? 0, next - 1)
        missingRounds = missing + (next <= lastRound ? [next...lastRound] : [])
    }

    /// The first round from this one on that no piece has.
    func missingRound(from round: UInt64) -> UInt64? {
        missingRounds[missingRounds.partitionPoint { $0.upperBound < round }...].first.map { max($0.lowerBound, round) }
    }

    /// Whether its first copy is.
    var isComplete: Bool { !times.readings.isEmpty }
    var missingStart: String { "the first of \(SnapshotName.folder)/\(id)-… is missing" }

    func missingPiece(_ round: UInt64) -> String {
        "the piece of \(LogName.folder)/\(id)-… with round \(round) is missing"
    }
}

/// What a restore copies: a snapshot, and the log after it.
struct RestorePlan: Sendable {
    var history: History
    var snapshot: SnapshotName
    /// False if the snapshot has no marker, so that only reading it shows whether it is whole.
    var isCertain: Bool
    /// The first round after the snapshot that cannot be read; nil if there is none.
    var hole: UInt64?
    /// The last moment before that.
    var through: WallTime
    /// The damage that rules out a plan which would have been preferred.
    var avoidedDamage: String?
}

/// Why an archive cannot be restored to a moment.
enum NoPlan: Error, Sendable {
    /// Its first copy is not complete.
    case empty
    case tooEarly(next: WallTime)
    case tooLate(end: WallTime)
    /// `intactThrough` is zero if no moment before the damage is left.
    case damaged(String, intactThrough: WallTime)
}

/// Says what an archive can restore, from the names of its objects and without I/O.
///
/// Restore, fetch, status, pruning and the archiver all ask it. The archiver's metric, its repairs and the positions up
/// to which nodes trim follow from the answer.
struct Coverage: Sendable {
    let contents: Contents
    /// Oldest first, without what is pruned.
    private(set) var histories: [History] = []
    /// What a restore has found while it copied: the rounds of each history, and the snapshots, that it cannot use.
    var unreadable: [UInt64: [UInt64: String]] = [:]
    var unusable: [SnapshotName: NoPlan] = [:]

    init(_ contents: Contents) {
        self.contents = contents
        let starts = contents.starts.keys.sorted()
        histories = histories(from: starts.last)
        // A copy of an archive may still have what was pruned in the original.
        for earlier in starts.isEmpty ? [] : [nil] + starts.dropLast().map(Optional.init) {
            let more = histories(from: earlier)
            guard more.flatMap(problems) == histories.flatMap(problems) else { continue }
            histories = more
            break
        }
    }

    private func histories(from start: StartName?) -> [History] {
        let ids = contents.ends.keys.map(\.history) + contents.snapshots.keys.map(\.history)
        let kept = Set(ids + contents.log.keys.map(\.history)).filter { $0 >= (start?.history ?? 0) }
        var all = kept.sorted().map { id in
            let first = id == start?.history ? start?.snapshot : nil
            let own = contents.snapshots.keys.filter { $0.history == id && $0.id >= (first ?? 0) }.sorted()
            let log = contents.log.keys.filter { $0.history == id }.sorted()
            let end = contents.ends.keys.filter { $0.history == id }.max()
            return History(
                id: id, snapshots: own, first: own.first.flatMap { $0.id == first || $0.round == 0 ? $0 : nil },
                log: log, end: end)
        }
        guard let newest = all.last(where: \.isComplete)?.times else { return all }
        for offset in all.indices { all[offset].times.distrustTimes(after: newest) }
        return all
    }

    var complete: [History] { histories.filter(\.isComplete) }

    /// The objects that a history lacks.
    func problems(of history: History) -> [String] {
        let broken = history.snapshots.filter { contents.parts(of: $0) == nil }
        let holes = Set(history.snapshots.compactMap { hole(in: history, after: $0) })
        return (history.first == nil ? [history.missingStart] : [])
            + broken.map { "one of \(PartName.folder)/\(history.id)-\($0.id)-… is missing" }
            + holes.sorted().map(history.missingPiece)
    }

    private func hole(in history: History, after snapshot: SnapshotName) -> UInt64? {
        let found = unreadable[history.id]?.keys.filter { $0 >= snapshot.round } ?? []
        return (found + [history.missingRound(from: snapshot.round)].compactMap { $0 }).min()
    }

    /// All ways to restore a history. Newer snapshots come first, as they need less of the log, and uncertain ones last.
    func plans(in history: History) -> [RestorePlan] {
        let snapshots = history.snapshots.reversed() + unmarkedSnapshots(of: history)
        return snapshots.filter { $0.parts == 0 || contents.parts(of: $0) != nil }.map { snapshot in
            let hole = hole(in: history, after: snapshot)
            return RestorePlan(
                history: history, snapshot: snapshot, isCertain: contents.snapshots[snapshot] != nil, hole: hole,
                through: hole.map { history.times.through(rounds: snapshot.round..<$0) } ?? history.times.through)
        }
    }

    /// The plans that are certain to reach the end of a history.
    func wholePlans(in history: History) -> [RestorePlan] {
        plans(in: history).filter { $0.isCertain && $0.hole == nil }
    }

    /// What the markers would say of parts that have none. A log that begins with entry 1 also does without parts.
    private func unmarkedSnapshots(of history: History) -> [SnapshotName] {
        let marked = Set(contents.snapshots.keys.map(\.id))
        var found = contents.partsBySnapshot.sorted { $0.key > $1.key }.compactMap { id, parts -> SnapshotName? in
            guard !marked.contains(id), let last = parts.max(), last.history == history.id else { return nil }
            let from = id == history.id ? .zero : WallTime(of: id)
            let round = history.log.last { $0.through <= from }?.lastRound ?? history.log.first?.firstRound ?? 0
            return SnapshotName(
                history: history.id, id: id, round: id == history.id ? 0 : round, from: from, parts: last.number &+ 1)
        }
        if history.log.first?.firstRound == 1, (history.first?.from ?? .zero) == .zero {
            found.append(SnapshotName(history: history.id, id: 0, round: 0, from: .zero, parts: 0))
        }
        return found
    }

    /// The snapshot from which a reader gets all entries of a history; nil if only the log is left of its beginning.
    func start(of history: History) -> SnapshotName? {
        let firstRound = history.log.first?.lastRound ?? 0
        return history.first
            ?? plans(in: history).map(\.snapshot).filter { $0.parts > 0 && $0.round <= firstRound }.min()
    }

    /// The moments that have a certain plan, oldest first: one range for each history that lacks no object.
    var moments: [ClosedRange<WallTime>] {
        let complete = complete.filter { $0.times.through > .zero }
        return complete.enumerated().flatMap { offset, history in
            let next = complete.dropFirst(offset + 1).first?.times.begun
            var ranges: [ClosedRange<WallTime>] = []
            var jumpsByHole: [UInt64?: Timeline.Jumps] = [:]
            for plan in plans(in: history).reversed() where plan.isCertain {
                let jumps = jumpsByHole[plan.hole] ?? Timeline.Jumps(in: plan, of: complete)
                jumpsByHole[plan.hole] = jumps
                let limits = [next, jumps.lastReadingBeforeFirst(after: plan.snapshot)].compactMap { $0 }
                let (from, through) = (plan.snapshot.from, limits.reduce(plan.through, min))
                guard from <= through, through > .zero else { continue }
                let overlapped = ranges.last?.overlaps(from...through) == true ? ranges.popLast() : nil
                ranges.append(min(from, overlapped?.lowerBound ?? from)...max(through, overlapped?.upperBound ?? .zero))
            }
            return ranges
        }
    }

    /// - Parameter until: nil for the newest moment.
    func plan(until: WallTime?) throws(NoPlan) -> RestorePlan {
        let complete = complete
        guard let newest = complete.last else { throw .empty }
        let (likely, unlikely) = until.map { Timeline.histories(complete, having: $0) } ?? ([newest], [])
        var damage: (problem: String, intactThrough: WallTime)?
        var nextMoments: [WallTime] = []
        func note(_ problem: String, intactThrough: WallTime) {
            if damage.map({ intactThrough > $0.intactThrough }) ?? true { damage = (problem, intactThrough) }
        }
        for (offset, history) in (likely + unlikely).enumerated() {
            for var plan in plans(in: history) where plan.snapshot.from.isWithin(until: until) {
                // Parts without a marker that precede the history's start are left over from pruning, like their log.
                let isPruned = !plan.isCertain && plan.snapshot.id < (history.first?.id ?? 0)
                if let reason = unusable[plan.snapshot] {
                    if case .damaged(let problem, _) = reason, !isPruned { note(problem, intactThrough: .zero) }
                    if case .tooEarly(let next) = reason { nextMoments.append(next) }
                } else if let hole = plan.hole, until.map({ $0 > plan.through }) ?? true {
                    if isPruned { continue }
                    note(unreadable[history.id]?[hole] ?? history.missingPiece(hole), intactThrough: plan.through)
                } else {
                    plan.avoidedDamage = damage?.problem ?? (plan.isCertain ? nil : problems(of: history).first)
                    return plan
                }
            }
            let beginsLater = !(history.snapshots.map(\.from).min() ?? .zero).isWithin(until: until)
            if offset < likely.count, !beginsLater, let problem = problems(of: history).first {
                note(problem, intactThrough: .zero)
            }
        }
        if let until, likely.isEmpty, until > newest.times.through { throw .tooLate(end: newest.times.through) }
        if let damage { throw .damaged(damage.problem, intactThrough: damage.intactThrough) }
        nextMoments += complete.flatMap(\.snapshots).map(\.from).filter { $0 > (until ?? .zero) }
        throw nextMoments.min().map { .tooEarly(next: $0) } ?? .tooLate(end: newest.times.through)
    }
}
