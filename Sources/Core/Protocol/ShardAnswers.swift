package import HoldfastEntities
public import HoldfastPrimitives

/// Which code version serves a shard, and which entities it cannot read. From the shard's owner, for operators.
public struct ShardCode: Codable, Hashable, Sendable {
    /// The newest version that has decided there.
    public var version: UInt32
    public var owner: NodeID
    /// The version in the owner's program.
    public var running: UInt32
    public var quarantined: [Quarantined]
    /// The effects that the owner's program has handlers for.
    public var effects: [String]
    /// Timers that were due before a restore and wait for an operator; nil if there are none.
    public var heldTimers: SuspendedTimers?
    package var keys: ShardKeys
    package var time: ShardTime
    /// The schema of the serving code; nil until the shard has recorded one.
    package var form: KindForm?

    public struct Quarantined: Codable, Hashable, Sendable {
        public var entity: String
        public var reason: String

        package init(entity: String, reason: String) {
            self.entity = entity
            self.reason = reason
        }
    }

    package init(
        version: UInt32, owner: NodeID, running: UInt32, quarantined: [Quarantined], effects: [String],
        heldTimers: SuspendedTimers?, keys: ShardKeys, time: ShardTime, form: KindForm?
    ) {
        self.version = version
        self.owner = owner
        self.running = running
        self.quarantined = quarantined
        self.effects = effects
        self.heldTimers = heldTimers
        self.keys = keys
        self.time = time
        self.form = form
    }
}

/// Timers that were due before the cluster was restored from a backup, and wait for an operator.
public struct SuspendedTimers: Codable, Hashable, Sendable {
    public var count: Int
    /// When the first of them was due, in milliseconds since 1970.
    public var oldest: Int64

    package init(count: Int, oldest: Int64) {
        self.count = count
        self.oldest = oldest
    }

    /// The sum for two shards.
    public static func + (left: SuspendedTimers?, right: SuspendedTimers) -> SuspendedTimers {
        guard var sum = left else { return right }
        sum.count += right.count
        sum.oldest = min(sum.oldest, right.oldest)
        return sum
    }
}

/// The kinds that a member's program runs, as far as the coordinator knows.
package struct RunningKinds: Codable, Hashable, Sendable {
    package var node: NodeID
    package var kinds: [Version]

    package struct Version: Codable, Hashable, Sendable {
        package var kind: String
        package var version: UInt32
        /// Why its code is refused, or how it differs from the code that serves under the same version.
        package var problem: String?

        package init(kind: String, version: UInt32) {
            self.kind = kind
            self.version = version
        }
    }

    package init(node: NodeID, kinds: [Version]) {
        self.node = node
        self.kinds = kinds
    }
}

/// A message, timer or effect that is not done yet, for operators.
public struct ShardWork: Codable, Hashable, Sendable {
    /// Unique in the shard, and never reused.
    public var number: UInt64
    /// The entity that asked for it.
    public var entity: String
    /// `message`, `timer` or `effect`.
    public var type: String
    /// The timer's name, or the effect's.
    public var name: String?
    /// The receiver of a message.
    public var toKind: String?
    public var toEntity: String?
    /// The command for the receiver, or for the entity itself.
    public var command: String?
    /// The command, or the effect, as JSON text.
    public var payload: String
    /// Milliseconds since 1970: the time of the decision, and the time at which a timer is due.
    public var since: Int64
    public var due: Int64?
    /// The interval of a repeating timer, in milliseconds.
    public var every: Int64?
    /// The cron expression of a repeating timer, and its time zone.
    public var cron: String?
    public var zone: String?
    /// Failed attempts of the current owner.
    public var attempts: Int
    /// Why the last of them failed.
    public var problem: String?
    /// Why it waits for an operator; nil if it proceeds by itself.
    public var parked: String?

    /// Whether it is an effect of this handler.
    public func isEffect(of handler: String) -> Bool { type == "effect" && name == handler }

    /// The most items in one answer.
    public static let pageMax = 1_024

    package init(
        number: UInt64, entity: String, type: String, name: String? = nil, toKind: String? = nil,
        toEntity: String? = nil, command: String? = nil, payload: String, since: Int64, due: Int64? = nil,
        every: Int64? = nil, cron: String? = nil, zone: String? = nil, attempts: Int, problem: String? = nil,
        parked: String? = nil
    ) {
        self.number = number
        self.entity = entity
        self.type = type
        self.name = name
        self.toKind = toKind
        self.toEntity = toEntity
        self.command = command
        self.payload = payload
        self.since = since
        self.due = due
        self.every = every
        self.cron = cron
        self.zone = zone
        self.attempts = attempts
        self.problem = problem
        self.parked = parked
    }
}

/// Where the erasure of an entity stands in its shard's log.
public struct ErasureReceipt: Codable, Hashable, Sendable {
    public var index: LogIndex
    public var term: Term
    /// The erasure's revision, one more than the last event's. New events continue from it.
    public var revision: UInt64

    package init(index: LogIndex, term: Term, revision: UInt64) {
        self.index = index
        self.term = term
        self.revision = revision
    }
}

/// Which members have removed an erased entity from their journals.
public struct ErasureProgress: Codable, Hashable, Sendable {
    public var clean: [NodeID]
    public var pending: [PendingNode]

    /// A node whose files may still contain erased data.
    public struct PendingNode: Codable, Hashable, Sendable {
        /// The node's number.
        public var node: NodeID
        /// Why, such as “it cannot be reached”.
        public var reason: String

        package init(node: NodeID, reason: String) {
            self.node = node
            self.reason = reason
        }
    }

    package init(clean: [NodeID], pending: [PendingNode]) {
        self.clean = clean
        self.pending = pending
    }
}
