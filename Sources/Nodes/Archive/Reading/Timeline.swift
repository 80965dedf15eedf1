import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives

/// The readings of the cluster's clock in one history. All that readers conclude about wrong clocks is in this file.
///
/// Rounds give the order of an archive; times only label them. A clock that was wrong shows as a step back, and then
/// passes some times twice. A shard's own time never goes back, so its records stay ahead of a corrected clock for a while.
struct Timeline: Sendable {
    /// In the order in which they were taken.
    private(set) var readings: [(round: UInt64, time: WallTime)]
    /// The latest time in the history. That is after `through` if a clock was set back.
    let peak: WallTime
    /// From this time on the history replaces earlier ones. Its id may be later, as ids never go back.
    let begun: WallTime
    /// The history's last moment; zero if there is none.
    private(set) var through: WallTime

    /// How far the readings of two nodes may differ without a wrong clock.
    static let tolerance = Duration.seconds(2)
    /// How long after a moment the log is read on. It covers the differences between clocks, and messages under way.
    static let margin = Duration.seconds(60)

    init(of history: UInt64, _ log: [LogName], _ end: EndName?) {
        var all = log.map { (round: $0.lastRound, isEnd: 0, time: $0.through) }
        if let end { all.append((end.round, 1, end.through)) }
        readings = all.filter { $0.time > .zero }.sorted { $0 < $1 }.map { ($0.round, $0.time) }
        peak = (log.map(\.time) + all.map(\.time)).max() ?? .zero
        begun = min(WallTime(of: history), readings.first?.time ?? WallTime(of: history))
        through = readings.last?.time ?? .zero
    }

    /// Times that the newest history has not reached are of a clock that was ahead.
    mutating func distrustTimes(after newest: Timeline) {
        through = readings.last { $0.time <= newest.through.adding(Self.margin) }?.time ?? .zero
    }

    /// The last moment of these rounds; zero if they have none.
    func through(rounds: Range<UInt64>) -> WallTime {
        min(readings[position(of: rounds.lowerBound)..<position(of: rounds.upperBound)].last?.time ?? .zero, through)
    }

    /// Where the readings from this round on begin.
    private func position(of round: UInt64) -> Int { readings.partitionPoint { $0.round < round } }

    /// The histories that should have a moment, and those that may have it by a wrong clock. Both are oldest first, as
    /// a later history lacks what a recovery has lost.
    static func histories(_ all: [History], having moment: WallTime) -> (likely: [History], unlikely: [History]) {
        let current = all.last { $0.times.begun <= moment }?.id ?? 0
        func isLikely(_ history: History) -> Bool { history.id >= current && moment <= history.times.through }
        return (all.filter(isLikely), all.filter { !isLikely($0) && moment <= $0.times.peak })
    }

    /// If a plan may reach a moment only because the clock was later set back: the time that it was set to.
    static func setBack(after plan: RestorePlan, in all: [History], around moment: WallTime) -> WallTime? {
        let own = plan.history.times
        let unread = own.readings.filter { $0.round >= (plan.hole ?? .max) }.map(\.time)
        let later = all.filter { $0.id > plan.history.id }.flatMap { [$0.times.begun] + $0.times.readings.map(\.time) }
        let reached = own.readings.filter { $0.round < (plan.hole ?? .max) }.map(\.time).max() ?? .zero
        let lower = unread.filter { $0.adding(margin) < reached } + later.filter { $0 <= moment }
        return (lower + later.filter { $0.adding(margin) < own.peak }).min()
            ?? (moment > own.through ? all.last?.times.through : nil)
    }

    /// Whether a gap between two readings of the clock counts as a jump. This is an estimate: it does if it is at least
    /// half of the later step back.
    static func isJump(_ gap: Span, beforeStepBack step: Span) -> Bool { gap.milliseconds >= step.milliseconds / 2 }

    /// The jumps of the clock over a time to which it was later set back. A plan cannot restore the times that a jump
    /// has skipped, even if the clock is ahead again.
    ///
    /// They are the same for all plans of a history that have the same hole.
    struct Jumps {
        private let times: Timeline
        private let setTo: WallTime?
        /// The number of readings before the hole.
        private let end: Int
        /// The positions of the readings that directly precede a jump.
        private var starts: [Int] = []

        init(in plan: RestorePlan, of all: [History]) {
            times = plan.history.times
            setTo = setBack(after: plan, in: all, around: .zero)
            end = times.position(of: plan.hole ?? .max)
            starts = (0..<max(0, end - 1)).filter { skips(from: times.readings[$0].time, to: $0 + 1) }
        }

        /// The last reading before the first jump that follows a snapshot.
        func lastReadingBeforeFirst(after snapshot: SnapshotName) -> WallTime? {
            let first = times.position(of: snapshot.round)
            if first < end, skips(from: snapshot.from, to: first) { return snapshot.from }
            return starts[starts.partitionPoint { $0 < first }...].first.map { times.readings[$0].time }
        }

        private func skips(from before: WallTime, to position: Int) -> Bool {
            let after = times.readings[position].time
            guard let setTo, before > .zero, before <= setTo, setTo < after else { return false }
            return isJump(after - before, beforeStepBack: times.peak - setTo)
        }
    }

    /// Whether a reader at this reading is well past a moment, and the clock is not set back in the unread pieces.
    static func hasLeft(_ moment: WallTime, at reading: WallTime?, before unread: ArraySlice<LogName>) -> Bool {
        guard let reading, reading > moment.adding(margin) else { return false }
        return !unread.contains { $0.through > .zero && $0.through.adding(margin) < reading }
    }

    /// Whether a piece's name shows a wrong clock that the one before it does not. Merging the two would hide that.
    static func showsChange(from earlier: LogName, to later: LogName) -> Bool {
        later.through.adding(tolerance) < earlier.through || later.isInTime != earlier.isInTime
    }

    /// How long it took from the first of these readings to the last, if one of the steps is a clock's jump.
    static func provenLength(of readings: [WallTime]) -> Duration {
        let steps = zip(readings, readings.dropFirst()).map { Double($1.milliseconds) - Double($0.milliseconds) }
        return .milliseconds(max(0, steps.reduce(0, +) - max(0, steps.max() ?? 0)))
    }
}

extension Timeline {
    /// Where a moment is in the logs.
    enum Location {
        /// With each group's last record up to the moment.
        case exact([GroupID: LogIndex])
        /// The time stands for more than one place. `isUsable` if these ends are all of one moment with that time.
        case ambiguous([GroupID: LogIndex], explanation: String, isUsable: Bool)
        /// The logs do not have it. They may begin at a later moment.
        case missing(next: WallTime?)
    }

    /// Locates a moment by the times of the records and rounds, in the order in which they are read.
    struct Search {
        /// What is known of the moment's place.
        private struct Findings {
            var ends: [GroupID: LogIndex] = [:]
            /// The closest readings and records on both sides of the moment.
            var before, after: WallTime?

            /// Whether the clock ran past the moment instead of jumping over it.
            func isSteady(beforeStepBack step: Span) -> Bool {
                guard let before, let after else { return false }
                return !isJump(after - before, beforeStepBack: step)
            }
        }

        private let moment: WallTime
        private var found = Findings()
        private var lastRound: (time: WallTime, found: Findings)?
        /// Each shard's latest record.
        private var latest: [GroupID: (time: WallTime, shard: String)] = [:]
        /// The last record up to each shard's checkpoint, and the cluster's first. No earlier moment can be restored.
        private var beginnings: [GroupID: WallTime] = [:]
        /// The time to which the clock stepped back after it had run past the moment. Later rounds follow the moment.
        private var stepBack: WallTime?
        /// Why the moment cannot be placed between two rounds.
        private var doubt: String?
        /// Whether a shard has a record up to the moment after a later one, which is then restored too.
        private var keepsLaterRecords = false
        private(set) var hasLaterRecords = false

        init(for moment: WallTime) { self.moment = moment }

        /// - Parameter base: the entry of the group's checkpoint; zero if it has none.
        mutating func add(_ run: Run, base: LogIndex) {
            for entry in run.entries {
                guard let time = entry.recordedAt else { continue }
                if run.group == .directory, base == .zero { beginnings[.directory] = beginnings[.directory] ?? time }
                guard entry.index > base else {
                    if run.group != .directory { beginnings[run.group] = time }
                    continue
                }
                if time > moment { hasLaterRecords = true }
                guard stepBack == nil else { continue }
                let before = latest[run.group]?.time ?? .zero
                if run.group != .directory, time > before { latest[run.group] = (time, run.name) }
                if time <= moment {
                    found.ends[run.group] = entry.index
                    if before > max(moment, time.adding(tolerance)) { keepsLaterRecords = true }
                }
                note(time)
            }
        }

        /// - Parameter hasRecordsAhead: whether the round's piece was archived with records ahead of the clock.
        mutating func end(_ round: RestorableMoment, hasRecordsAhead: Bool) {
            guard stepBack == nil, round.time != lastRound?.time else { return }
            let ahead = latest.filter { hasRecordsAhead && $0.value.time > round.time.adding(tolerance) }
            let peak = ahead.values.map(\.time).reduce(lastRound?.time ?? .zero, max)
            if let lastRound, lastRound.time >= moment, peak > round.time.adding(tolerance),
                lastRound.found.isSteady(beforeStepBack: peak - round.time)
            {
                found = lastRound.found
                return stepBack = round.time
            }
            // Only the rounds show which of these records precede the moment.
            let earlier = lastRound.flatMap { $0.time < round.time ? $0.time : nil }
            for (group, record) in ahead where (round.ends[group] ?? .zero) > (found.ends[group] ?? .zero) {
                if round.time <= moment {
                    found.ends[group] = round.ends[group]
                } else if doubt == nil, (earlier ?? .zero) < moment {
                    doubt =
                        "\(record.shard) has records with times ahead of the cluster's clock, as after a clock was ahead, "
                        + "so it may lack commands from before that time. \(Self.offer(earlier, round.time))"
                }
            }
            beginnings[.directory] = beginnings[.directory].map { min($0, round.time) }
            note(round.time)
            lastRound = (round.time, found)
        }

        private mutating func note(_ time: WallTime) {
            if time <= moment {
                found.before = max(found.before ?? time, time)
            } else {
                found.after = min(found.after ?? time, time)
            }
        }

        /// Whether no later round can change the result.
        var isSettled: Bool { stepBack != nil }

        /// - Parameter setBack: as `Timeline.setBack`, with the history's peak.
        func location(setBack: (from: WallTime, to: WallTime)?) -> Location {
            if let first = beginnings.values.max(), moment < first { return .missing(next: first) }
            if stepBack == nil, let setBack, !found.isSteady(beforeStepBack: setBack.from - setBack.to) {
                return .missing(next: nil)
            }
            if let doubt { return .ambiguous(found.ends, explanation: doubt, isUsable: false) }
            guard let setTo = stepBack ?? setBack?.to, setTo <= moment else {
                let explanation =
                    "Records with a later time are restored too, as earlier times follow: the cluster's clock was set "
                    + "back. `holdfast journal events` shows the times."
                return keepsLaterRecords
                    ? .ambiguous(found.ends, explanation: explanation, isUsable: true) : .exact(found.ends)
            }
            let explanation =
                "The cluster's clock was later set back to before this time. The earlier of the two is restored. "
                + Self.offer(setTo.adding(.milliseconds(-1)))
            return .ambiguous(found.ends, explanation: explanation, isUsable: true)
        }

        private static func offer(_ moments: WallTime?...) -> String {
            let options = moments.compactMap { $0.map { "--until \($0.text)" } }
            return (options.count == 1 ? "This moment is exact: " : "These moments are exact: ")
                + options.joined(separator: " and ") + "."
        }
    }
}

extension WallTime {
    /// Both bounds count as within, and nil is no bound.
    func isWithin(since: WallTime? = nil, until: WallTime?) -> Bool {
        self >= (since ?? self) && self <= (until ?? self)
    }
}

extension Array {
    /// The number of elements that satisfy the predicate, by a binary search. They must precede all others.
    func partitionPoint(where precedes: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if precedes(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
