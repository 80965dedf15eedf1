public import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// Decides which entries of a replica are trimmed, on nodes that keep a limited history.
///
/// It trims behind a checkpoint that a majority of the voters has, so that the state survives the loss of this disk.
struct Retention {
    /// The replica's log as it is now.
    struct Log {
        var first: LogIndex
        var applied: LogIndex
        /// The newest durable checkpoint here, and on each voter.
        var checkpoint: LogIndex
        var votersCheckpoints: [LogIndex]
        var consumed: Consumed
    }

    /// How far the consumers of a shard have read.
    enum Consumed: Equatable {
        /// There is no report since the last tick, so nothing counts as read.
        case unknown
        case noConsumers
        /// The last entry that every consumer has acknowledged.
        case through(LogIndex)
    }

    /// Entries before this one are trimmed, or about to be.
    private(set) var trimming: LogIndex = .zero
    /// A consumer is so far behind that entries are trimmed before it has read them.
    private(set) var isLeavingConsumers = false

    /// - Returns: the first entry to keep; nil if there is nothing new to trim.
    mutating func trim(_ log: Log, _ settings: EngineSettings) -> LogIndex? {
        guard let retained = settings.retainedEntries, log.applied.rawValue >= retained, !log.votersCheckpoints.isEmpty
        else { return nil }
        let expired = LogIndex(log.applied.rawValue - UInt64(max(retained, 0)))
        let unwanted = lastUnwanted(upTo: expired, log.consumed, unreadMax: settings.unreadEntriesMax)
        let onMajority = log.votersCheckpoints.sorted(by: >)[log.votersCheckpoints.count / 2]
        let kept = min(onMajority, log.checkpoint, unwanted).next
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
        guard settings.retainedEntries != nil else { return }
        // Valid for one tick, as there may be new consumers.
        defer { consumers.through = nil }
        guard !consumers.backups.values.contains(where: { $0 > now }) else { return }
        // The serving code may need the entries to make the checkpoint's states, so a migration comes first. A follower
        // that is sent a checkpoint needs those before and after it.
        for replica in consumers.through == nil ? activeReplicas : replicas
        where !replica.isInstalling && !replica.sender.isSending && isMigrated(replica) {
            trim(replica)
        }
    }

    func pauseTrimming(_ pause: ReplicaInquiry.TrimPause) {
        let time = Span.milliseconds(Int64(min(pause.milliseconds, ReplicaInquiry.TrimPause.millisecondsMax)))
        consumers.backups[pause.backup] = now + time
        consumers.backups = consumers.backups.filter { $0.value > now }
    }

    private func trim(_ replica: Replica) {
        let log = Retention.Log(
            first: replica.raft.firstAvailable, applied: replica.raft.applied, checkpoint: replica.checkpoints.written,
            votersCheckpoints: replica.raft.configuration.voters.map {
                replica.checkpoints.written(on: $0, seenFrom: node)
            },
            consumed: consumers.consumed(of: replica))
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

    /// Reports how far all consumers have read: by kind, for each shard the last entry that every consumer has
    /// acknowledged. Valid until the next tick; without a report nothing counts as read.
    public func noteConsumed(_ through: [String: [LogIndex]]) { consumers.through = through }
}
