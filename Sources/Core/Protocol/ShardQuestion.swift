public import HoldfastEntities
package import HoldfastPrimitives

/// A request about a whole shard of a kind.
public struct ShardQuestion: Hashable, Sendable {
    public var kind: String
    /// The shard's number in its kind.
    public var shard: UInt32
    /// The owner answers, except for events with `.local`, which any replica answers.
    public var consistency: ReadConsistency
    package var content: Content

    package enum Content: Hashable, Sendable {
        case read(ShardRead)
        case operation(ShardOperation)
    }

    package init(kind: String, shard: UInt32, _ content: Content, consistency: ReadConsistency = .linearizable) {
        self.kind = kind
        self.shard = shard
        self.content = content
        self.consistency = consistency
    }

    package var isLocal: Bool {
        if case .read(.events) = content { consistency == .local } else { false }
    }
}

/// What a shard can be asked. None of it writes an entry.
package enum ShardRead: Hashable, Sendable {
    /// Entities, as an `EntityPage`.
    case entities(EntitySelection)
    /// Events, as a `FeedPage`.
    case events(EventSelection)
    /// Open messages, timers and effects, as a list of at most `ShardWork.pageMax` `ShardWork`.
    case work(after: UInt64, isParkedOnly: Bool, filter: WorkFilter? = nil)
    /// Answered with a `FlowProgress` once the flow has ended or is parked, or the time is over.
    case flow(FlowWait)
    /// The serving code, quarantined entities, effect handlers, suspended timers and remembered keys, as a `ShardCode`.
    case status
    /// The first step of an erasure: the shard's position, as `ShardMachine.Traces`.
    case traces(of: [UInt8])
    /// The progress of the erasure in this entry, as an `ErasureProgress`.
    case erasureProgress(at: LogIndex)
    /// All erasures without ids, ordered by hash, from a hash on, as an `ErasurePage`.
    case erasures(from: UInt64)
}

/// Waits for the messages and effects that an entity's command began, directly or through follow-ups.
package struct FlowWait: Hashable, Sendable {
    package var entity: String
    /// Of the command's entry.
    package var index: LogIndex
    package var milliseconds: UInt32

    /// How long a caller waits beyond that for the answer.
    package static let margin = Span.milliseconds(250)

    package init(entity: String, index: LogIndex, milliseconds: UInt32) {
        self.entity = entity
        self.index = index
        self.milliseconds = milliseconds
    }

    package var filter: WorkFilter { .flow(of: entity, index) }
}

package struct FlowProgress: Codable, Sendable {
    /// One of its open items, a parked one if there is any; nil if the flow has ended.
    package var open: ShardWork?
    /// False if the owner has seen the whole flow, and no receiver has refused a message.
    package var mayHaveRefusals: Bool
    /// True if an operator has dropped one of the flow's items, and otherwise nil.
    package var hasDrops: Bool?

    /// What to tell a caller whose flow has lost an item; nil if it has not.
    package var dropNotice: String? {
        guard hasDrops == true else { return nil }
        return "the command took effect, but an operator dropped one of its messages or effects with `outbox drop`, "
            + "so that change may never be made"
    }

    package init(open: ShardWork?, mayHaveRefusals: Bool) {
        self.open = open
        self.mayHaveRefusals = mayHaveRefusals
    }
}

/// What a shard's owner can be told to do. It answers once the entry for that is committed.
package enum ShardOperation: Hashable, Sendable {
    /// Drops a work item, or retries a parked one.
    case settle(work: UInt64, isDropped: Bool)
    /// Answered with an `ErasureReceipt`.
    case erase(ErasureRequest)
    /// Activates a version of the kind's code that most nodes may not run yet. A dry run only checks whether it is
    /// possible.
    case activate(version: UInt32, isDryRun: Bool)
    /// Makes every replica take a checkpoint at one entry, for comparisons. The answer is its index.
    case checkpointReplicas
    case setKeyWindow(KeyWindowChange)

    /// Whether a caller can tell afterwards that it was done.
    var isChange: Bool {
        switch self {
        case .settle, .erase, .setKeyWindow: true
        case .activate(_, let isDryRun): !isDryRun
        case .checkpointReplicas: false
        }
    }
}

/// Erases an entity, unless that has happened since its traces were read.
package struct ErasureRequest: Hashable, Sendable {
    package var entity: [UInt8]
    /// The answer to `ShardRead.traces`.
    package var traces: [UInt8]
    /// The idempotency key.
    package var key: [UInt8]?
    /// The erasure is refused unless the entity is at this revision.
    package var expectedRevision: UInt64?

    package init(entity: [UInt8], traces: [UInt8], key: [UInt8]? = nil, expectedRevision: UInt64? = nil) {
        self.entity = entity
        self.traces = traces
        self.key = key
        self.expectedRevision = expectedRevision
    }
}
