import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// The time to which a restore takes a backup back, and the kinds that keep all their entries instead.
struct RestoreTime {
    let until: WallTime
    let exceptKinds: Set<String>

    private func isExcepted(_ shard: ShardStatus) -> Bool { exceptKinds.contains(shard.kindName) }

    /// Where each shard ends, before messages are considered.
    /// - Throws: `.refused`, with the earliest possible moment, if a shard was trimmed after the requested one.
    func points(of replicas: [ShardStatus], in source: JournalReader, _ progress: OperationProgress) throws
        -> [GroupID: RestorePoint]
    {
        var points: [GroupID: RestorePoint] = [:]
        var trimmed: [ShardStatus] = []
        for replica in replicas {
            progress(Int64(points.count), Int64(replicas.count))
            let isTrimmed = replica.firstIndex > LogIndex(1)
            if isTrimmed, !isExcepted(replica) { trimmed.append(replica) }
            let start = isTrimmed ? try source.residentCheckpoint(of: replica.group)?.point.index : nil
            let end = isExcepted(replica) ? WallTime(milliseconds: .max) : until
            points[replica.group] = try RestorePoint(of: replica, in: source, until: end, checkpoint: start)
        }
        // A trimmed shard without records has no time of its own, so use the others'.
        let newest = points.values.compactMap(\.newest).max()
        let late = trimmed.map { (replica: $0, start: points[$0.group]?.earliest ?? newest ?? until) }
            .filter { $0.start > until }
        guard let latest = late.max(by: { $0.start < $1.start }) else { return points }
        let kinds = exceptKinds.union(late.map(\.replica.kindName)).sorted()
        let others = replicas.compactMap { ShardID($0.shard)?.kind }.filter { !kinds.contains($0) }
        let alternative =
            kinds.contains(where: { StableName.isReserved($0) }) || others.allSatisfy({ StableName.isReserved($0) })
            ? "" : ", or pass --except-kinds \(kinds.joined(separator: ",")) to take only the other kinds back"
        throw OperationFailure(
            .refused, "too-early",
            "\(latest.replica.shard) is trimmed (--retain or --retain-kind), so it cannot go back before its "
                + "checkpoint: the states of earlier moments are gone, even where their events are kept. The oldest "
                + "moment that this journal can be restored to is "
                + "\(Timestamp.iso8601(milliseconds: latest.start.milliseconds)). Nothing was made; restore an earlier "
                + "backup or an archive\(alternative).")
    }

    /// Moves the ends forward until they split no message.
    ///
    /// Among the kinds that go back, that only makes up for the differences between clocks. A message to or from an
    /// excepted kind could move an end all the way to the backup's, and so restore what the user wants to undo.
    /// - Throws: `.refused` for such a message.
    func cut(of shards: [ShardStatus], in source: JournalReader, from ends: [GroupID: LogIndex]) throws -> MessageCut {
        let earlier = try MessageCut(completing: shards.filter { !isExcepted($0) }, in: source, from: ends)
        if exceptKinds.isEmpty { return earlier }
        let wanted = ends.merging(earlier.ends) { $1 }
        let whole = try MessageCut(completing: shards, in: source, from: wanted)
        let needed = whole.ends
        let moved = shards.filter { needed[$0.group] != wanted[$0.group] }
        if moved.isEmpty { return whole }
        let kinds = Set(moved.map(\.kindName)).sorted()
        throw OperationFailure(
            .refused, "too-early",
            "\(Problem.list(kinds)) cannot go back to that time without \(Problem.list(exceptKinds.sorted())), because "
                + "later messages between those kinds would be lost or doubled. Nothing was made. Choose a later time, "
                + "add the kind to --except-kinds, or restore an earlier backup or an archive.")
    }

    /// The time to which each of the application's kinds is restored; nil if it is the same for all.
    func times(of kinds: [String], _ points: [GroupID: RestorePoint]) -> [String: WallTime]? {
        guard !exceptKinds.isEmpty else { return nil }
        let newest = points.values.compactMap(\.newest).max() ?? until
        let times = kinds.filter { !StableName.isReserved($0) }.map { ($0, exceptKinds.contains($0) ? newest : until) }
        return Dictionary(uniqueKeysWithValues: times)
    }
}

extension MessageCut {
    /// The first ends, at or after these, that split no message between the shards.
    init(completing shards: [ShardStatus], in source: JournalReader, from ends: [GroupID: LogIndex]) throws {
        self.init(source)
        for shard in shards {
            let end = ends[shard.group] ?? shard.lastIndex
            add(shard.group, name: shard.shard, base: shard.base, end: end, last: shard.lastIndex)
        }
        try completeMessages()
    }
}

extension ShardStatus {
    /// The checkpoint with which a trimmed log begins; zero for a whole log.
    var base: LogIndex { firstIndex > LogIndex(1) ? checkpointIndex : .zero }

    fileprivate var kindName: String { ShardID(shard)?.kind ?? shard }
}
