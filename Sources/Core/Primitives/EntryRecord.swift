/// What one command did, as a log entry's payload: encoded once, by the leader, and stored unchanged by every replica.
///
/// Equal records have equal bytes, so the journal can keep the fields in columns and restore the same payload with the
/// same checksum. Entries of the directory's group use it too, with an empty `entity`.
public struct EntryRecord: Hashable, Sendable {
    /// UTF-8, `Limits.entityIDBytes` long; empty in the directory's group, and in a record that concerns only the
    /// shard.
    public var entity: [UInt8]
    /// The revision that the first of `events` brings the entity to: 1 for an entity's first event ever.
    public var firstRevision: UInt64
    /// A JSON array of the events, in order, as UTF-8.
    public var events: [UInt8]
    public var request: RequestID?
    /// A hash of (entity, command name, command payload): detects a request id that is reused for another command.
    public var fingerprint: UInt64
    /// The command's reply as JSON.
    public var reply: [UInt8]
    /// The shard's time at the decision.
    public var recordedAt: WallTime
    /// The fields of format 2; nil in the directory's records, and in those of release 0.1.
    public var details: Details?

    public init(
        entity: [UInt8], firstRevision: UInt64, events: [UInt8], request: RequestID?, fingerprint: UInt64,
        reply: [UInt8], recordedAt: WallTime, details: Details? = nil
    ) {
        self.entity = entity
        self.firstRevision = firstRevision
        self.events = events
        self.request = request
        self.fingerprint = fingerprint
        self.reply = reply
        self.recordedAt = recordedAt
        self.details = details
    }

    /// The fields that format 2 added.
    public struct Details: Hashable, Sendable {
        /// How long the shard had been served at the decision. It grows from entry to entry, independent of wall
        /// clocks.
        public var age: ShardAge
        /// The version of the kind's code that decided.
        public var version: UInt32
        /// Hashed with the content, so that nobody can guess erased content by trying values against the digest.
        public var salt: UniqueID
        /// The caller and what the decision saw, as a JSON object; may be empty.
        public var metadata: [UInt8]
        /// Messages, timers and effects that follow, as JSON; may be empty.
        public var actions: [UInt8]

        public init(age: ShardAge, version: UInt32 = 1, salt: UniqueID, metadata: [UInt8] = [], actions: [UInt8] = []) {
            self.age = age
            self.version = version
            self.salt = salt
            self.metadata = metadata
            self.actions = actions
        }
    }
}

/// How long a shard has been served, in milliseconds: part of its replicated state. Its owners advance it by their
/// monotonic clocks, so it never goes back. A shard forgets request ids by its age alone.
public struct ShardAge: Hashable, Comparable, Sendable {
    public var milliseconds: Int64

    public init(milliseconds: Int64) { self.milliseconds = milliseconds }

    public static let zero = ShardAge(milliseconds: 0)
    public static func < (left: ShardAge, right: ShardAge) -> Bool { left.milliseconds < right.milliseconds }

    /// Saturates.
    public static func + (left: ShardAge, right: Span) -> ShardAge {
        let (sum, isOverflow) = left.milliseconds.addingReportingOverflow(right.milliseconds)
        return ShardAge(milliseconds: isOverflow ? .max : sum)
    }

    /// Saturates.
    public static func - (left: ShardAge, right: ShardAge) -> Span {
        let (difference, isOverflow) = left.milliseconds.subtractingReportingOverflow(right.milliseconds)
        return .milliseconds(isOverflow ? .max : difference)
    }
}
