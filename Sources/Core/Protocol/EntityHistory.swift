public import HoldfastEntities
public import HoldfastJSON
public import HoldfastPrimitives

/// Which of an entity's events are asked for.
public struct EntityHistory: Hashable, Sendable {
    public var kind: String
    /// UTF-8, `Limits.entityIDBytes` long.
    public var entity: [UInt8]
    /// Events with a higher revision than this.
    public var after: UInt64
    /// Entries below this index are skipped, as an earlier page has shown them. Zero for the first page.
    public var from: LogIndex
    /// The most events; long ones make the page shorter.
    public var limit: UInt32
    /// Linearizable: the shard's owner answers, including everything answered before. Local: any replica, with what it
    /// has applied.
    public var consistency: ReadConsistency

    public init(
        kind: String, entity: [UInt8], after: UInt64, from: LogIndex = .zero, limit: UInt32,
        consistency: ReadConsistency
    ) {
        self.kind = kind
        self.entity = entity
        self.after = after
        self.from = from
        self.limit = limit
        self.consistency = consistency
    }

    /// The most events in one answer.
    public static let limitMax: UInt32 = 1_024
    /// Bytes of events after which a page ends.
    public static let pageBytesMax = 256 << 10
}

/// Some of an entity's events, oldest first.
public struct EventPage: Codable, Hashable, Sendable {
    public var events: [EntityEvent]
    /// If `isLast`, the page covers the shard's log up to this entry.
    public var through: LogIndex
    /// Whether there were no more events.
    public var isLast: Bool

    public init(events: [EntityEvent], through: LogIndex, isLast: Bool) {
        self.events = events
        self.through = through
        self.isLast = isLast
    }
}

/// An event of an entity, and its position in the log.
public struct EntityEvent: Codable, Hashable, Sendable {
    public var revision: UInt64
    public var index: LogIndex
    public var term: Term
    /// The event as in the journal.
    public var event: JSONText
    /// The event in the form of the code that serves the shard: one event, several or none. Nil if that is `event`.
    public var today: [JSONText]?
    /// The version of the code that decided it; nil for 1.
    public var version: UInt32?
    /// The command's idempotency key, if it had one.
    public var requestID: String?
    /// The caller, as in `Context.caller`.
    public var caller: String?
    /// The shard's time at the decision, in milliseconds since 1970.
    public var recordedAt: Int64
    /// Nil for other kinds than `counter`, and if the entry does not tell.
    package var counterChange: CounterChange?

    public init(
        revision: UInt64, index: LogIndex, term: Term, event: JSONText, version: UInt32 = 1, requestID: String?,
        caller: String? = nil, recordedAt: Int64
    ) {
        self.version = version == 1 ? nil : version
        self.revision = revision
        self.index = index
        self.term = term
        self.event = event
        self.requestID = requestID
        self.caller = caller
        self.recordedAt = recordedAt
    }
}

/// An entity whose changes are reported to this process.
package struct WatchedEntity: Hashable, Sendable {
    package var kind: String
    package var entity: [UInt8]

    package init(kind: String, entity: [UInt8]) {
        self.kind = kind
        self.entity = entity
    }
}
