internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

extension EngineSettings {
    /// How many entries a shard of this kind keeps at least; nil if it keeps the whole history.
    package func retainedEntries(of kind: String) -> Int? { retainedEntriesByKind[kind] ?? retainedEntries }

    package var trimsAnyKind: Bool { retainedEntries != nil || !retainedEntriesByKind.isEmpty }
}

/// Decides which entries of a replica are trimmed, on nodes that keep a limited history.
///
/// An entry is *expired* if it is older than the entries that the settings retain. `trim` keeps an expired entry while:
///
/// - no checkpoint after it is durable here and on a majority of the voters, so the state survives the loss of this
///   disk;
/// - the cluster has an archive that lacks it;
/// - a consumer has not acknowledged it, up to `EngineSettings.unreadEntriesMax`;
/// - a follower has a claim on it (`KeptLog`).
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

    /// How far the log is trimmed, and how far it would be if no follower needed entries. Both name the first entry to
    /// keep.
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
    private var archived: (archive: UniqueID, through: LogIndex)?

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
        assert(kept <= log.checkpoint.next, "a restart would need entries that are trimmed")
        trimming = kept
        return kept
    }

    /// The last entry that is known to be in this archive.
    func lastArchived(in archive: UniqueID) -> LogIndex {
        archived.flatMap { $0.archive == archive ? $0.through : nil } ?? .zero
    }

    mutating func noteArchived(_ position: ArchivePosition, in archive: UniqueID, of raft: RaftGroup) {
        // A recovery may have replaced entries that were archived in an earlier epoch.
        guard let last = raft.term(at: raft.lastIndex), last.epoch <= position.term.epoch else { return }
        archived = (archive, min(position.index, raft.commit))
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
