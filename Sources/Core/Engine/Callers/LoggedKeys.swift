internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// A node never reports a command as not committed while its own log has that command's idempotency key (hazard
/// pending-original).
///
/// Only a shard's leader looks for earlier attempts, and only when it decides a command. A refusal for overload, a move
/// or a lost majority comes before that, so every refusal is checked here. Commands of sessions need no check, because
/// all their attempts belong to one `Call`, which remembers an unknown outcome.
///
/// A node cannot know about an entry that only other nodes have. Its refusal then describes only the current attempt.
extension Engine {
    /// The failure to report for a request: one with an unknown outcome if an earlier attempt is in the log.
    func checkedAgainstLog(_ failure: RequestFailure, of request: Request) -> RequestFailure {
        guard failure.outcome == .notCommitted, case .command(let command) = request, let key = request.key,
            command.name != StableName.keyLookup, !settings.broken.contains(.ignoreLoggedKeys),
            let replica = group(of: request).flatMap(shardReplica)
        else { return failure }
        // An atomic request that takes effect stores its key with every entity, so the first one stands for all.
        let isLogged =
            replica.shard.mayHaveApplied(key: key, to: command.entity)
            || replica.unappliedKeys.contains(key, of: command.entity, in: replica.raft, after: replica.applied)
        return isLogged ? failure.withEarlierAttempt : failure
    }
}

/// The idempotency keys in the part of a replica's log that is not applied yet.
///
/// It is filled only when a command is refused, and then keeps what it has read. Otherwise each refusal of an
/// overloaded node would read thousands of entries.
struct UnappliedKeys {
    /// A collision only turns a refusal into an unknown outcome.
    private var hashes: Set<UInt64> = []
    /// The last entry that has been read.
    private var end: LogPosition?
    /// The last entry of the first read. Starting again once it is applied bounds the memory, and reads no entry more
    /// than twice.
    private var expiry = LogIndex.zero

    mutating func contains(_ key: [UInt8], of entity: [UInt8], in raft: RaftGroup, after applied: LogIndex) -> Bool {
        // Another leader may have replaced the entries.
        if let end, raft.term(at: end.index) != end.term { self = UnappliedKeys() }
        if end == nil { expiry = raft.lastIndex }
        let start = max(end?.index ?? applied, raft.windowBase)
        for entry in raft.entries(from: start.next, through: raft.lastIndex) where entry.type == .record {
            entry.payload.withUnsafeBytes { bytes in
                var record = BorrowedRecord()
                guard record.read(bytes, isIntact: true), case .key(let logged) = record.request else { return }
                hashes.insert(KeyIndex.hash(entity: Array(record.entity), key: Array(logged)))
            }
        }
        end = LogPosition(term: raft.lastTerm, index: raft.lastIndex)
        return hashes.contains(KeyIndex.hash(entity: entity, key: key))
    }

    mutating func expire(applied: LogIndex) {
        if end != nil, applied >= expiry { self = UnappliedKeys() }
    }
}
