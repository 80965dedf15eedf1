public import HoldfastPrimitives
internal import HoldfastRaft

/// Decides which entries of a replica are trimmed, on nodes that keep a limited history.
struct Retention {
    /// Entries before this one are trimmed, or about to be.
    fileprivate var trimming: LogIndex = .zero
    /// A consumer is so far behind that entries are trimmed before it has read them.
    fileprivate var isLeavingConsumers = false
}

/// How far all consumers have read.
struct ConsumerPositions {
    /// By kind and shard; nil if not reported since the last tick.
    fileprivate var through: [String: [LogIndex]]?
}

extension Engine {
    func trim() {
        guard settings.retainedEntries != nil else { return }
        for replica in consumers.through == nil ? activeReplicas : replicas { trim(replica) }
        // Valid for one tick, as there may be new consumers.
        consumers.through = nil
    }

    /// Trims behind a checkpoint that a majority of the voters has, so that the state survives the loss of this disk.
    /// It waits until the serving code has made the checkpoint's states, as it may need these entries for that.
    private func trim(_ replica: Replica) {
        guard let retained = settings.retainedEntries, !replica.isInstalling, isMigrated(replica) else { return }
        guard replica.raft.applied.rawValue >= retained else { return }
        let oldest = LogIndex(replica.raft.applied.rawValue - UInt64(max(retained, 0)))
        let voters = replica.raft.configuration.voters
        let written = voters.map { replica.checkpoints.written(on: $0, seenFrom: node) }.sorted(by: >)
        guard !written.isEmpty else { return }
        let limit = min(written[written.count / 2], replica.checkpoints.written, oldestWanted(of: replica, oldest))
        guard limit.next > replica.raft.firstAvailable, limit.next > replica.retention.trimming else { return }
        replica.retention.trimming = limit.next
        disk.batch.trim(replica.group, before: limit.next)
        disk.after.trims.append((replica.group, limit.next))
    }

    /// The oldest entry that consumers still need, within a limit.
    /// - Parameter oldest: what may be trimmed without consumers.
    private func oldestWanted(of replica: Replica, _ oldest: LogIndex) -> LogIndex {
        guard settings.unreadEntriesMax > 0, !replica.kind.isEmpty else { return oldest }
        let consumed = consumers.through
        var read = LogIndex.zero
        if let consumed {
            // The kind has no consumers.
            guard let shards = consumed[replica.kind], shards.indices.contains(Int(replica.shardNumber)) else {
                return oldest
            }
            read = shards[Int(replica.shardNumber)]
        }
        let bound = LogIndex(oldest.rawValue - min(oldest.rawValue, UInt64(settings.unreadEntriesMax)))
        let isLeaving = consumed != nil && read < bound
        if isLeaving, !replica.retention.isLeavingConsumers {
            notice(
                "events are trimmed that a consumer has not acknowledged: it is further behind than is kept for it",
                group: replica.group)
        }
        if consumed != nil { replica.retention.isLeavingConsumers = isLeaving }
        return min(oldest, max(read, bound))
    }

    /// Reports how far all consumers have read: by kind, for each shard the last entry that every consumer has
    /// acknowledged. Valid until the next tick; without a report nothing counts as read.
    public func noteConsumed(_ through: [String: [LogIndex]]) { consumers.through = through }
}
