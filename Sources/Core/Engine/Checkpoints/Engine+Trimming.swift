internal import HoldfastDirectory
public import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft

/// Connects `Retention` and `LogReaders` to the checkpoints, the archive and the journal.
extension Engine {
    func trim() {
        guard settings.trimsAnyKind else { return }
        defer { logReaders.endTick() }
        guard !logReaders.isPaused(now: now) else { return }
        // The serving code may need the entries to make the checkpoint's states, so a migration comes first.
        for replica in logReaders.hasReport ? replicas : activeReplicas
        where !replica.isInstalling && isMigrated(replica) {
            trim(replica)
        }
    }

    private func trim(_ replica: Replica) {
        let isKept = !settings.broken.contains(.trimDuringCatchUp) || replica.copies.isSending
        let consumed =
            replica.isShard ? logReaders.consumed(ofKind: replica.kind, shard: replica.shardNumber) : .noConsumers
        let log = Retention.Log(
            kind: replica.kind, first: replica.raft.firstAvailable, applied: replica.raft.applied,
            checkpoint: replica.checkpoints.written,
            votersCheckpoints: replica.raft.configuration.voters.map {
                replica.checkpoints.written(on: $0, seenFrom: node)
            },
            consumed: consumed, archived: lastArchived(of: replica),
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
        return replica.retention.lastArchived(in: archive)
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
        archiveWatch.inherit(answer, of: archive, now: now)
        for position in answer.positions {
            guard let replica = replica(position.group) else { continue }
            replica.retention.noteArchived(position, in: archive, of: replica.raft)
        }
    }

    /// Reports how far all consumers have read: by kind, for each shard the last entry that every consumer has
    /// acknowledged. Valid until the next tick; without a report nothing counts as read.
    public func noteConsumed(_ through: [String: [LogIndex]]) { logReaders.noteConsumed(through) }
}
