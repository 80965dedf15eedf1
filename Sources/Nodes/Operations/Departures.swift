import Foundation
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastShards

/// The entities that leave one shard when their kind gets tags, found by reading the shard's log.
struct Departures {
    /// Each entity's revision, and the version of the code that wrote its newest record.
    private(set) var entities: [[UInt8]: (revision: UInt64, version: UInt32)] = [:]
    /// The entities' pending timers.
    private(set) var timers: [WorkItem] = []
    /// The numbers of all messages, timers and effects that the entities have ever created.
    private(set) var workNumbers = IndexSet()
    /// The log's terms, each with its last index, in ascending order.
    private(set) var terms: [(term: Term, through: LogIndex)] = []

    private var quarantined: Set<[UInt8]> = []
    private var version: UInt32 = 1

    init() {}

    /// - Throws: `.refused` if one of the entities cannot be moved exactly.
    init(from shard: ShardID, _ log: CopiedLog, in source: JournalReader, by sharding: Sharding) throws {
        var log = log
        var work = try SentMessages(after: nil)
        while let entry = try log.next(from: source) {
            if terms.last?.term == entry.term { terms.removeLast() }
            terms.append((entry.term, entry.index))
            guard let record = entry.wholeRecord else {
                work.follow(entry)
                continue
            }
            let first = work.next
            follow(try record.actionList(), version: record.details?.version ?? 1)
            work.follow(entry)
            guard sharding.newHome(of: record.entity, from: shard.number) != nil else { continue }
            try add(record, of: shard.kind)
            workNumbers.insert(integersIn: Int(clamping: first)..<Int(clamping: max(first, work.next)))
        }
        for item in work.pending where entities[Array(item.entity.utf8)] != nil {
            guard case .timer = item.order, item.parked == nil else {
                throw OperationFailure.cannotMove(
                    Array(item.entity.utf8), of: shard.kind,
                    because: "it has an unfinished message or effect, or a parked timer",
                    "Wait until `outbox list` shows none of its items, retry or drop those that are parked, and take "
                        + "another backup.")
            }
            timers.append(item)
        }
        if let id = quarantined.first(where: { entities[$0] != nil }) {
            throw OperationFailure.cannotMove(
                id, of: shard.kind, because: "it is quarantined",
                "End the quarantine with `entity rebuild`, and take another backup.")
        }
    }

    private mutating func follow(_ actions: [Action], version newest: UInt32) {
        // A newer version of the code ends all quarantines.
        if newest > version { (version, quarantined) = (newest, []) }
        for action in actions {
            switch action {
            case .quarantine(let id): quarantined.insert(Array(id.utf8))
            case .release(let id): quarantined.remove(Array(id.utf8))
            default: break
            }
        }
    }

    private mutating func add(_ record: EntryRecord, of kind: String) throws {
        // A tombstone has only hashes that are keyed for its own shard, so it cannot follow its entity.
        guard record.firstRevision == 1 || entities[record.entity] != nil else {
            throw OperationFailure.cannotMove(
                record.entity, of: kind, because: "it was erased and used again, and the erasure cannot move with it",
                OperationFailure.loadBalancesAdvice)
        }
        let count = UInt64(KindRuntime.count(ofEvents: record.events) ?? 0)
        entities[record.entity] = (record.firstRevision &+ count &- 1, record.details?.version ?? 1)
    }
}

extension Entry {
    /// Nil if the entry is not a record, or is blank.
    var wholeRecord: EntryRecord? {
        type == .record && BlankRecord(payload) == nil ? try? EntryRecord(encoded: payload) : nil
    }
}

extension EntryRecord {
    func actionList() throws -> [Action] {
        guard let json = details?.actions, !json.isEmpty else { return [] }
        return try Action.list(from: json)
    }

    mutating func setActions(_ actions: [Action]) throws {
        details?.actions = actions.isEmpty ? [] : try Action.json(of: actions)
    }
}
