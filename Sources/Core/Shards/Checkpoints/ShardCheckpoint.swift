import HoldfastJSON
public import HoldfastPrimitives

/// The changes in a shard since its last checkpoint, as of `index`; for a snapshot, everything.
public struct ShardCheckpoint: Sendable {
    public var index: LogIndex
    /// The term of the entry at `index`.
    public var term: Term
    /// The chained checksum of the entry at `index`.
    public var checksum: UInt64
    /// Replace the rows of these entities.
    public var entities: [EntityRow] = []
    /// Replace these sessions and all their replies.
    public var sessions: [SessionRow] = []
    /// Delete the sessions of these clients. None is in `sessions`.
    public var sessionsRemoved: [UInt64] = []
    /// The highest `opened` of a session ever forgotten.
    public var forgottenOpened: Int64
    /// Add these keys, which are in the order of the log and follow all that the journal has.
    public var keys: [KeyRow] = []
    /// Delete the keys recorded at or before this index, and the request ids in the tombstones up to it.
    public var keysForgottenThrough: LogIndex
    /// Whether it takes long, and may be written in slices.
    package var allowsSlices = false
    /// If set, the journal writes it in slices after its batch, and reports this number when it is done.
    package var slicingNumber: UInt64?
    /// Replace the rows of these messages, timers and effects.
    package var work = WorkList()
    /// Delete those with these numbers. Not encoded, as a snapshot has none.
    package var workRemoved: [UInt64] = []
    /// Replace the rows of these erased entities.
    package var tombstones: [TombstoneRow] = []
    /// For a snapshot from a peer, once it is verified.
    package var parsed: ParsedShard?
    /// Erase these from this replica's journal, together with writing the checkpoint.
    public var scrubs: [Scrub] = []
    /// The rest of the shard's state, as one JSON value that `RestoredShard` returns.
    ///
    /// A checkpoint that the shard has just made encodes it at each call: use it once, on the journal's thread.
    public var meta: [UInt8] {
        get { rest?.json() ?? storedMeta }
        set {
            rest = nil
            storedMeta = newValue
        }
    }
    var rest: ShardMeta?
    private var storedMeta: [UInt8]

    public init(
        index: LogIndex, term: Term, checksum: UInt64, forgottenOpened: Int64, keysForgottenThrough: LogIndex,
        meta: [UInt8]
    ) {
        self.index = index
        self.term = term
        self.checksum = checksum
        self.forgottenOpened = forgottenOpened
        self.keysForgottenThrough = keysForgottenThrough
        storedMeta = meta
    }
}

/// An entity's row of a checkpoint.
public struct EntityRow: Sendable {
    public var entity: [UInt8]
    var content: Content
    /// The code version of a state that is not encoded yet; nil if it dates from release 0.1, which recorded none.
    var version: UInt32?

    enum Content: Sendable {
        case stored(StoredState)
        case value(any EntityValue, revision: UInt64)
        /// Quarantined: some events could not be applied to the value.
        case halted(any EntityValue, revision: UInt64, unapplied: [EventRun])
        /// The entity is erased and has no newer events.
        case nothing
    }

}

extension EntityRow {
    public init(entity: [UInt8], stored: StoredState) { self.init(entity: entity, content: .stored(stored)) }

    /// Without events that could not be applied.
    public var revision: UInt64 {
        switch content {
        case .stored(let state): state.revision
        case .value(_, let revision), .halted(_, let revision, _): revision
        case .nothing: .max
        }
    }

    /// Whether the entity is erased: ignore what the journal still has of it.
    public var isErased: Bool { if case .nothing = content { true } else { false } }

    /// The state to write. Encodes it at each call: use it once, on the journal's thread.
    ///
    /// A state that the entity's code cannot encode is stored as an earlier state and the events since, or
    /// else as a quarantined `null`. The shard goes on.
    public func stored() -> StoredState {
        switch content {
        case .stored(let state): state
        case .value(let value, let revision): stored(value, revision: revision, unapplied: nil)
        case .halted(let value, let revision, let unapplied):
            stored(value, revision: revision, unapplied: unapplied)
        case .nothing: StoredState(revision: 0, state: StoredState.lost)
        }
    }

    /// A state without a version counts as version 1. For `null` that is written out, or it would be a placeholder.
    private func version(of state: [UInt8]) -> UInt32? { version ?? (state == StoredState.lost ? 1 : nil) }

    private func stored(_ value: any EntityValue, revision: UInt64, unapplied runs: [EventRun]?) -> StoredState {
        let unapplied = runs.map { EventRun.text($0) }
        do throws(Unreadable) {
            let state = try value.encoded()
            return StoredState(revision: revision, state: state, version: version(of: state), unapplied: unapplied)
        } catch {
            if let (state, events) = value.substitute() {
                return StoredState(
                    revision: revision - UInt64(events.eventCount), state: state, version: version(of: state),
                    unapplied: EventRun.text(events + (runs ?? [])))
            }
            return StoredState(
                revision: revision, state: StoredState.lost, version: version(of: StoredState.lost),
                unapplied: unapplied ?? RecordedOutcome.noEvents)
        }
    }
}

/// A session's row of a checkpoint.
public struct SessionRow: Hashable, Sendable {
    public var client: UInt64
    public var opened: Int64
    public var acknowledgedBelow: UInt64
    /// The newest entry of this session; sessions are forgotten in this order.
    public var lastIndex: LogIndex
    /// Unacknowledged replies, by ascending request number.
    public var replies: [NumberedReply]

    public init(
        client: UInt64, opened: Int64, acknowledgedBelow: UInt64, lastIndex: LogIndex, replies: [NumberedReply]
    ) {
        self.client = client
        self.opened = opened
        self.acknowledgedBelow = acknowledgedBelow
        self.lastIndex = lastIndex
        self.replies = replies
    }
}

public struct NumberedReply: Hashable, Sendable {
    public var number: UInt64
    public var reply: StoredReply

    public init(number: UInt64, reply: StoredReply) {
        self.number = number
        self.reply = reply
    }
}

/// An idempotency key's row of a checkpoint; unique by (entity, key).
public struct KeyRow: Hashable, Sendable {
    public var entity: [UInt8]
    public var key: [UInt8]
    public var recordedAt: WallTime
    public var reply: StoredReply

    public init(entity: [UInt8], key: [UInt8], recordedAt: WallTime, reply: StoredReply) {
        self.entity = entity
        self.key = key
        self.recordedAt = recordedAt
        self.reply = reply
    }
}

/// A shard as restored from its newest checkpoint, without entities, keys and tombstones, which are loaded on demand.
public struct RestoredShard: Hashable, Sendable {
    /// Everything through here is in the checkpoint; `zero` for a newborn shard.
    public var index: LogIndex
    public var term: Term
    public var checksum: UInt64
    /// All sessions, in any order.
    public var sessions: [SessionRow]
    public var forgottenOpened: Int64
    public var keysForgottenThrough: LogIndex
    /// As in `ShardCheckpoint`; empty for a newborn shard.
    public var meta: [UInt8]
    /// All rows of messages, timers and effects.
    package var work = WorkList()
    package var keyIndex = RestoredKeyIndex()

    public init(
        index: LogIndex, term: Term, checksum: UInt64, sessions: [SessionRow], forgottenOpened: Int64,
        keysForgottenThrough: LogIndex, meta: [UInt8]
    ) {
        self.index = index
        self.term = term
        self.checksum = checksum
        self.sessions = sessions
        self.forgottenOpened = forgottenOpened
        self.keysForgottenThrough = keysForgottenThrough
        self.meta = meta
    }

    public static let newborn = RestoredShard(
        index: .zero, term: .zero, checksum: 0, sessions: [], forgottenOpened: .min, keysForgottenThrough: .zero,
        meta: [])

    /// Leaves out `keyIndex`, which follows from the checkpoint's rows.
    public static func == (left: RestoredShard, right: RestoredShard) -> Bool {
        left.index == right.index && left.term == right.term && left.checksum == right.checksum
            && left.sessions == right.sessions && left.forgottenOpened == right.forgottenOpened
            && left.keysForgottenThrough == right.keysForgottenThrough && left.meta == right.meta
            && left.work == right.work
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(index)
        hasher.combine(checksum)
    }
}

/// The slow part of restoring a shard with many timers, which can be done beside the node's loop.
package struct ParsedShard: Sendable {
    package var restored: RestoredShard
    let meta: ShardMeta
    let work: WorkTable

    package init(_ restored: RestoredShard) throws(MalformedBytes) {
        meta = try ShardMeta(json: restored.meta)
        work = try WorkTable(meta.work, rows: restored.work, pepper: meta.tombstones.pepper)
        self.restored = restored
        self.restored.work = []
    }
}
