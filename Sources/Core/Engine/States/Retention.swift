internal import HoldfastDirectory
public import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft

extension EngineSettings {
    /// How many entries a shard of this kind keeps at least; nil if it keeps the whole history.
    package func retainedEntries(of kind: String) -> Int? { retainedEntriesByKind[kind] ?? retainedEntries }

    package var trimsAnyKind: Bool { retainedEntries != nil || !retainedEntriesByKind.isEmpty }
}

/// Decides which entries of a replica are trimmed, on nodes that keep a limited history.
///
/// It trims behind a checkpoint that a majority of the voters has, so that the state survives the loss of this disk.
struct Retention {
    /// The replica's log as it is now.
    struct Log {
        var kind: String
        var first: LogIndex
        var applied: LogIndex
        /// The newest durable checkpoint here, and on each voter.
        var checkpoint: LogIndex
        var votersCheckpoints: [LogIndex]
        var consumed: Consumed
        /// The last entry that is known to be archived; nil if the cluster has no archive.
        var archived: LogIndex?
        /// The oldest entry that a follower needs; see `KeptLog`.
        var needed: LogIndex?
    }

    /// How far the consumers of a shard have read.
    enum Consumed: Equatable {
        /// There is no report since the last tick, so nothing counts as read.
        case unknown
        case noConsumers
        /// The last entry that every consumer has acknowledged.
        case through(LogIndex)
    }

    /// How far the log is trimmed, and how far it would be if no follower needed entries. Both name the first entry to keep.
    struct Bounds {
        var trimming: LogIndex
        var wanted: LogIndex
    }

    /// Entries before this one are trimmed, or about to be.
    private(set) var trimming: LogIndex = .zero
    /// What `trimming` would be if no follower needed entries.
    private var firstWanted: LogIndex = .zero
    /// A consumer is so far behind that entries are trimmed before it has read them.
    private(set) var isLeavingConsumers = false
    /// The last committed entry of this log that was reported to be in an archive.
    fileprivate var archived: (archive: UniqueID, through: LogIndex)?

    var bounds: Bounds { Bounds(trimming: trimming, wanted: firstWanted) }

    /// - Returns: the first entry to keep; nil if there is nothing new to trim.
    mutating func trim(_ log: Log, _ settings: EngineSettings) -> LogIndex? {
        guard let retained = settings.retainedEntries(of: log.kind), log.applied.rawValue >= retained,
            !log.votersCheckpoints.isEmpty
        else { return nil }
        let expired = LogIndex(log.applied.rawValue - UInt64(max(retained, 0)))
        let unwanted = min(
            lastUnwanted(upTo: expired, log.consumed, unreadMax: settings.unreadEntriesMax), log.archived ?? expired)
        if case .through(let read) = log.consumed, read >= unwanted { isLeavingConsumers = false }
        let onMajority = log.votersCheckpoints.sorted(by: >)[log.votersCheckpoints.count / 2]
        let wanted = min(onMajority, log.checkpoint, unwanted).next
        // A new consumer moves it back, but a tick without a report does not.
        firstWanted = log.consumed == .unknown ? max(firstWanted, wanted) : wanted
        let kept = min(wanted, log.needed ?? wanted)
        guard kept > log.first, kept > trimming else { return nil }
        trimming = kept
        return kept
    }

    /// The last expired entry that no consumer needs. At most `unreadMax` expired entries stay for consumers.
    private mutating func lastUnwanted(upTo expired: LogIndex, _ consumed: Consumed, unreadMax: Int) -> LogIndex {
        guard unreadMax > 0, consumed != .noConsumers else { return expired }
        let bound = LogIndex(expired.rawValue - min(expired.rawValue, UInt64(unreadMax)))
        guard case .through(let read) = consumed else { return bound }
        isLeavingConsumers = read < bound
        return min(expired, max(read, bound))
    }
}

/// How far all consumers have read, and which backups are reading.
struct ConsumerPositions {
    /// By kind and shard; nil if not reported since the last tick.
    fileprivate var through: [String: [LogIndex]]?
    /// Until when each backup has paused trimming.
    fileprivate var backups: [UInt64: Instant] = [:]

    fileprivate func consumed(of replica: Replica) -> Retention.Consumed {
        guard replica.isShard else { return .noConsumers }
        guard let through else { return .unknown }
        guard let shards = through[replica.kind], replica.shardNumber < shards.count else { return .noConsumers }
        return .through(shards[Int(replica.shardNumber)])
    }
}

extension Engine {
    func trim() {
        guard settings.trimsAnyKind else { return }
        // Valid for one tick, as there may be new consumers.
        defer { consumers.through = nil }
        guard !consumers.backups.values.contains(where: { $0 > now }) else { return }
        // The serving code may need the entries to make the checkpoint's states, so a migration comes first.
        for replica in consumers.through == nil ? activeReplicas : replicas
        where !replica.isInstalling && isMigrated(replica) {
            trim(replica)
        }
    }

    func pauseTrimming(_ pause: ReplicaInquiry.TrimPause) {
        let time = Span.milliseconds(Int64(min(pause.milliseconds, ReplicaInquiry.TrimPause.millisecondsMax)))
        consumers.backups[pause.backup] = now + time
        consumers.backups = consumers.backups.filter { $0.value > now }
    }

    private func trim(_ replica: Replica) {
        let isKept = !settings.broken.contains(.trimDuringCatchUp) || replica.copies.isSending
        let log = Retention.Log(
            kind: replica.kind, first: replica.raft.firstAvailable, applied: replica.raft.applied,
            checkpoint: replica.checkpoints.written,
            votersCheckpoints: replica.raft.configuration.voters.map {
                replica.checkpoints.written(on: $0, seenFrom: node)
            },
            consumed: consumers.consumed(of: replica), archived: lastArchived(of: replica),
            needed: isKept ? replica.copies.firstClaimed : nil)
        let wasLeavingConsumers = replica.retention.isLeavingConsumers
        if let kept = replica.retention.trim(log, settings) {
            disk.batch.trim(replica.group, before: kept)
            disk.after.trims.append((replica.group, kept))
        }
        if replica.retention.isLeavingConsumers, !wasLeavingConsumers {
            notice(
                "events are trimmed that a consumer has not acknowledged: it is further behind than is kept for it",
                group: replica.group)
        }
    }

    /// Nil if the replica need not wait for an archive.
    func lastArchived(of replica: Replica) -> LogIndex? {
        // Entries that the directory has yet to apply, as after a start, may begin an archive.
        guard let own = directoryReplica, own.applied >= own.raft.commit else { return .zero }
        guard let archive = directory?.archiving.archive else { return settings.expectsArchive ? .zero : nil }
        return replica.retention.archived.flatMap { $0.archive == archive ? $0.through : nil } ?? .zero
    }

    /// The groups whose positions in the archive this node needs; none if the cluster has no archive.
    package var groupsAwaitingArchive: [GroupID] {
        guard directory?.archiving.archive != nil else { return [] }
        return replicas.compactMap { replica in
            guard let archived = lastArchived(of: replica), archived < replica.applied else { return nil }
            return replica.group
        }
    }

    /// Whether the cluster has an archive, or this node is to begin one.
    package var isArchived: Bool { directory?.archiving.archive != nil || settings.expectsArchive }

    /// How many shards have records here that are not known to be in the archive.
    package var unarchivedShards: Int {
        replicas.shards.count { (lastArchived(of: $0) ?? $0.lastRecord) < $0.lastRecord }
    }

    /// Reports how far the archive goes.
    package func noteArchived(_ answer: ArchiveAnswer) {
        guard let archive = answer.record.archive else { return }
        archiveWatch.inherited = (archive, answer.restorable, answer.delay.map { now + .milliseconds(-$0) })
        for position in answer.positions {
            // A recovery may have replaced entries that were archived in an earlier epoch.
            guard let replica = replica(position.group), let last = replica.raft.term(at: replica.raft.lastIndex),
                last.epoch <= position.term.epoch
            else { continue }
            replica.retention.archived = (archive, min(position.index, replica.raft.commit))
        }
    }

    /// Reports how far all consumers have read: by kind, for each shard the last entry that every consumer has
    /// acknowledged. Valid until the next tick; without a report nothing counts as read.
    public func noteConsumed(_ through: [String: [LogIndex]]) { consumers.through = through }
}
