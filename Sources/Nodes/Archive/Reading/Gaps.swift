import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

/// Finds the entries that a fetch has not met, and between which times they were recorded.
struct Gaps {
    struct Gap {
        /// Nil for all shards, up to the end.
        var shard: (id: ShardID, entries: ClosedRange<LogIndex>)?
        /// Nil where there is no bound.
        var from, through: WallTime?
        /// Nil if the archive never had them, or they are pruned.
        var damage: String?
        /// If the entries are there, but ahead of the cluster's clock: the latest of their times.
        var recordedUpTo: WallTime?

        var sentence: String {
            let times = (from.map { " after \($0.text)" } ?? "") + (through.map { " up to \($0.text)" } ?? "")
            guard let (id, entries) = shard else {
                return damage == nil
                    ? "The archive has nothing\(times): the cluster has been idle since, or is not archived further."
                    : "All shards may lack entries\(times), as the archive is damaged."
            }
            if let recordedUpTo {
                return
                    "Entries \(entries.lowerBound) to \(entries.upperBound) of \(id) were made\(times), but have times "
                    + "up to \(recordedUpTo.text), as a clock was ahead."
            }
            let cause =
                damage == nil ? "were trimmed before they were archived, or are pruned" : "are in a damaged object"
            return "\(id) lacks entries \(entries.lowerBound) to \(entries.upperBound), which \(cause)."
                + (times.isEmpty ? "" : " They were recorded\(times).")
        }
    }

    /// What was passed over since the last round that was read.
    var damage: String?
    private var ends: [GroupID: LogPlace] = [:]
    /// All that was answered before this time is read, or in `found`.
    private var completeThrough: WallTime?
    /// For each shard whose entries are left to a later history, the value of `completeThrough` when that began. A
    /// shard is removed at the end of the first round in which none of its entries were postponed.
    private var postponed: [GroupID: WallTime?] = [:]
    private var postponedInRound: Set<GroupID> = []
    private var found: [Gap] = []
    /// The positions in `found` of the gaps that no record has followed yet.
    private var open: [GroupID: [Int]] = [:]
    /// What each shard has recorded since the last round.
    private var recorded: [GroupID: Gap] = [:]
    private var forks: [(shard: ShardID, index: LogIndex)] = []
    private var shardCounts: [String: Int] = [:]

    /// What precedes these runs is too old to be selected.
    mutating func skip(to runs: [Run]) {
        for run in runs where run.start.index > (ends[run.group]?.index ?? .zero) { ends[run.group] = run.start }
    }

    /// Notes that a group's next entries are not taken, because a later history should have them. If that one is
    /// damaged, they are missing from this point on, however far the other shards are read.
    mutating func postpone(_ group: GroupID) {
        guard group != .directory else { return }
        if !postponed.keys.contains(group) { postponed.updateValue(completeThrough, forKey: group) }
        postponedInRound.insert(group)
    }

    mutating func add(_ run: Run) {
        guard run.group != .directory, let shard = ShardID(run.name) else { return }
        shardCounts[shard.kind] = max(shardCounts[shard.kind] ?? 0, shard.number + 1)
        let end = ends[run.group] ?? LogPlace()
        if run.start.index > end.index {
            open[run.group, default: []].append(found.count)
            let from = postponed[run.group] ?? completeThrough
            found.append(Gap(shard: (shard, end.index.next...run.start.index), from: from, damage: damage))
        } else if run.start.index == end.index, run.start.checksum != end.checksum {
            forks.append((shard, end.index))
        }
        ends[run.group] = run.end
        if let latest = run.entries.compactMap(\.recordedAt).max() {
            let first = min(recorded[run.group]?.shard?.entries.lowerBound ?? run.end.index, run.start.index.next)
            let time = max(latest, recorded[run.group]?.recordedUpTo ?? latest)
            recorded[run.group] = Gap(shard: (shard, first...run.end.index), from: completeThrough, recordedUpTo: time)
        }
        guard open[run.group] != nil, let time = run.entries.lazy.compactMap(\.recordedAt).first else { return }
        for position in open.removeValue(forKey: run.group) ?? [] { limit(position, to: time) }
    }

    /// The gaps that no record has followed yet end by this time.
    mutating func limitOpenGaps(to time: WallTime) {
        for position in open.values.joined() { limit(position, to: time) }
    }

    private mutating func limit(_ position: Int, to time: WallTime) {
        found[position].through = min(found[position].through ?? time, time)
    }

    /// A piece of the log has a run for every shard, so all gaps before it are known.
    /// - Parameter time: the newest moment so far; nil if a wrong clock has named it.
    mutating func endRound(at time: WallTime?, hasRecordsAhead: Bool) {
        damage = nil
        let still = exchange(&postponedInRound, with: [])
        postponed = postponed.filter { still.contains($0.key) }
        guard let time, time != completeThrough else { return }
        limitOpenGaps(to: time)
        for var gap in exchange(&recorded, with: [:]).values where hasRecordsAhead {
            guard let latest = gap.recordedUpTo, latest > time.adding(Timeline.tolerance) else { continue }
            gap.through = time
            found.append(gap)
        }
        open = [:]
        completeThrough = time
    }

    /// The gaps that may have selected entries.
    /// - Parameter end: the archive's last moment.
    func missing(from selection: FetchSelection, end: WallTime) -> [Gap] {
        var all = found
        if let damage {
            // The gap concerns all shards, so it begins at the earliest of their times. Nil precedes every time.
            let from = ([completeThrough] + postponed.values).min { $0 ?? .zero < $1 ?? .zero } ?? nil
            all.append(Gap(from: from, damage: damage))
        }
        if let last = selection.until ?? selection.since, last > end { all.append(Gap(from: end)) }
        return all.filter { gap in
            guard gap.shard.map({ isSelected($0.id, selection) }) ?? true else { return false }
            if let recorded = gap.recordedUpTo, recorded.isWithin(until: selection.until) { return false }
            if let since = selection.since, let through = gap.through, through < since { return false }
            // A lower bound after the upper one is of a wrong clock.
            guard let until = selection.until, let from = gap.from, from.isWithin(until: gap.through) else {
                return true
            }
            return from <= until
        }
    }

    /// Notes on shards whose later history continues another log.
    func undone(in selection: FetchSelection) -> [String] {
        forks.filter { isSelected($0.shard, selection) }.map {
            "\($0.shard) may have entries up to \($0.index) that a recovery has undone."
        }
    }

    private func isSelected(_ shard: ShardID, _ selection: FetchSelection) -> Bool {
        if let kind = selection.kind, kind != shard.kind { return false }
        // Damage may have hidden some of the kind's shards.
        guard let entity = selection.entity, let id = try? EntityID(entity), damage == nil,
            let count = shardCounts[shard.kind]
        else { return true }
        // The gaps do not say whether the kind has tags, so both possible shards count.
        return [false, true].contains { Sharding(shards: count, isTagged: $0).shard(of: id.bytes) == shard.number }
    }
}
