package import HoldfastDirectory
package import HoldfastEntities
package import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// An operator's act, as HTTP and `--json` show it.
package struct ActDocument: Encodable, Sendable {
    /// In ISO 8601.
    package var time: String
    package var caller: String?
    package var source: String
    package var action: String
    package var subject: String

    package init(_ act: OperatorAct) {
        time = Timestamp.iso8601(milliseconds: act.time)
        caller = act.caller
        source = act.source
        action = act.action
        subject = act.subject
    }
}

/// The result of an erasure, as HTTP and `--json` show it.
package struct ErasureDocument: Encodable, Sendable {
    package var receipt: Receipt
    /// The nodes whose journals no longer contain anything of the entity.
    package var clean: [NodeID]
    package var pending: [ErasureProgress.PendingNode]
    /// Set if nodes are pending: says so, and how to wait for them.
    package var advice: String?
    /// Why a message may create the entity again; nil if none was on its way.
    package var note: String?

    package struct Receipt: Encodable, Sendable {
        package var shard: String
        package var index: LogIndex
        package var term: Term
        package var revision: UInt64
    }
}

/// A pending message, timer or effect, as HTTP and `--json` show it.
package struct WorkDocument: Encodable, Sendable {
    /// The shard and a number in it: `account/3-17`.
    package var id: String
    package var kind: String
    package var entity: String
    /// `message`, `timer` or `effect`.
    package var type: String
    package var name: String?
    package var to: Receiver?
    package var command: String?
    package var payload: JSONText
    package var since: String
    package var due: String?
    /// The real time until a timer is due, or 0 if it is late. `due` is in the shard's time, which may be ahead.
    package var dueInMilliseconds: Int64?
    package var everyMilliseconds: Int64?
    package var cron: String?
    package var zone: String?
    package var attempts: Int
    /// Why the last of them failed.
    package var problem: String?
    /// Why it waits for an operator; null if it is retried automatically.
    @ExplicitNull package var parked: String?

    package struct Receiver: Encodable, Sendable {
        package var kind: String
        package var id: String
    }

    package init(_ shard: ShardID, _ work: ShardWork) {
        id = "\(shard)-\(work.number)"
        kind = shard.kind
        entity = work.entity
        type = work.type
        name = work.name
        command = work.command
        if let kind = work.toKind, let entity = work.toEntity { to = Receiver(kind: kind, id: entity) }
        payload = JSONText(checked: Array(work.payload.utf8))
        since = Timestamp.iso8601(milliseconds: work.since)
        due = work.due.map { Timestamp.iso8601(milliseconds: $0) }
        everyMilliseconds = work.every
        cron = work.cron
        zone = work.zone
        attempts = work.attempts
        problem = work.problem
        parked = work.parked
    }

    /// Splits an id such as `account/3-17` into shard and number; nil for any other text.
    package static func parseID(_ id: String) -> (shard: ShardID, number: UInt64)? {
        guard let dash = id.lastIndex(of: "-"), let shard = ShardID(String(id[..<dash])),
            let number = UInt64(id[id.index(after: dash)...])
        else { return nil }
        return (shard, number)
    }
}
