public import HoldfastPrimitives

/// What one step of a group asks of its shell, to be performed in this order:
///
/// 1. What must be persisted joins the next batch: hard state, `installedSnapshot`, `truncateFrom`, `entries`.
/// 2. `messages` are sent at once.
/// 3. `durableMessages` are sent once everything that this group has output up to now is durable.
///
/// When the shell submits a batch, it reads the `persistencePoint` of each group in it, also of one with only hard
/// state, and later reports it with `persisted(_:now:into:)`. Several calls of one group may share one `Outputs` before
/// it is drained and reused.
public struct Outputs: Sendable {
    /// The term or vote has changed: persist `group.term` and `group.vote`.
    public var hardStateChanged = false
    /// Delete the log from this index on (a divergent tail), in the same transaction as the new entries.
    public var truncateFrom: LogIndex?
    /// Append these entries; contiguous.
    public var entries: [Entry] = []
    /// Replace the whole log and the state by the checkpoint that the shell has staged. The commit index is then this
    /// point's index, also without `committed`.
    public var installedSnapshot: SnapshotPoint?

    public var messages: [Addressed] = []
    public var durableMessages: [Addressed] = []

    /// The commit index has advanced to here.
    public var committed: LogIndex?
    /// Reads whose leadership check has ended.
    public var reads: [ReadOutcome] = []
    /// Set when the role, the leader or the term has changed.
    public var statusChanged = false
    /// Entries for this peer are before the log's in-memory window: load them from the journal and pass them to
    /// `entriesLoaded(_:previousTerm:for:now:into:)`. Requested once until answered.
    public var loads: [EntryLoad] = []
    /// Peers whose next entry has been trimmed from the journal: send them a checkpoint on the bulk stream, then
    /// `snapshotOffer(at:)`. Requested once until `snapshotSent(to:point:)` or `snapshotFailed(to:)`.
    public var snapshotsWanted: [NodeID] = []

    /// This node's log contradicts its leader's: the shell must stop the node with this message.
    public var fault: String?

    public init() {}

    public struct Addressed: Hashable, Sendable {
        public var to: NodeID
        public var message: Message
        /// Old entries for a peer that is far behind use the bulk stream, so that no heartbeat waits. Later entries
        /// wait for their acknowledgement, so the order between the two streams does not matter.
        public var isBulk: Bool
        public init(to: NodeID, message: Message, isBulk: Bool = false) {
            self.to = to
            self.message = message
            self.isBulk = isBulk
        }
    }

    public struct ReadOutcome: Hashable, Sendable {
        /// The token given to `read(_:)`.
        public var token: UInt64
        /// Whether this node was the leader at some moment after the read arrived. If not, it must not answer.
        public var isConfirmed: Bool
    }

    public struct EntryLoad: Hashable, Sendable {
        public var peer: NodeID
        /// The first entry to load. Also needed is the term at `from - 1`, which the journal knows even if that entry
        /// was just trimmed or is in a checkpoint.
        public var from: LogIndex
        /// No entry after this one.
        public var through: LogIndex
    }

    /// Whether there is nothing to do. Always inlined, as a call would copy the value.
    @inlinable public var isEmpty: Bool {
        @inline(__always) get {
            entries.isEmpty && committed == nil && reads.isEmpty && isRoutine
        }
    }

    /// Whether it has nothing but `entries`, `committed` and `reads`.
    @inlinable package var isRoutine: Bool {
        @inline(__always) get {
            !hardStateChanged && !statusChanged && messages.isEmpty && durableMessages.isEmpty && truncateFrom == nil
                && loads.isEmpty && snapshotsWanted.isEmpty && installedSnapshot == nil && fault == nil
        }
    }

    /// Empties every field. Keeps small arrays' storage, but not a burst's, as there may be thousands of groups.
    public mutating func reset() {
        hardStateChanged = false
        truncateFrom = nil
        entries.removeAll(keepingCapacity: entries.capacity <= Self.keptCapacity)
        installedSnapshot = nil
        messages.removeAll(keepingCapacity: messages.capacity <= Self.keptCapacity)
        durableMessages.removeAll(keepingCapacity: true)
        committed = nil
        reads.removeAll(keepingCapacity: reads.capacity <= Self.keptCapacity)
        statusChanged = false
        loads.removeAll(keepingCapacity: true)
        snapshotsWanted.removeAll(keepingCapacity: true)
        fault = nil
    }

    /// The largest capacity that is kept, in elements.
    private static var keptCapacity: Int { 128 }
}

/// A point in the sequence of a group's outputs.
///
/// The shell reads `RaftGroup.persistencePoint` when it submits a batch with every output so far, and passes it to
/// `persisted(_:now:into:)` once that batch is durable. An index and term would not be enough: an entry may be
/// truncated and appended again, and only its first copy may be durable.
public struct PersistencePoint: Hashable, Sendable {
    /// Counts the outputs: hard state, truncations, entries, snapshots.
    public var sequence: UInt64
    /// The log's last index at that point.
    public var lastIndex: LogIndex
    /// The replica that issued it: a point of an earlier replica proves nothing about the current one.
    public var incarnation: UInt64

}
