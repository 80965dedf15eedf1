import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastShards

extension JournalReader {
    /// Returns a stored ID that belongs to another shard than `number` under this sharding, or nil if there is none.
    /// - Complexity: reads the whole log, and the checkpoint if the log is trimmed.
    func movingID(in replica: ShardStatus, number: Int, by sharding: Sharding) throws -> [UInt8]? {
        var found: [UInt8]?
        func check(_ id: [UInt8]) {
            if found == nil, sharding.newHome(of: id, from: number) != nil { found = id }
        }
        func check(_ state: ShardCheckpoint) {
            for row in state.entities { check(row.entity) }
            for row in state.keys { check(row.entity) }
            for item in state.work { check(Array(item.entity.utf8)) }
        }
        try forEachBatch(of: replica, from: replica.firstIndex) { entries in
            for entry in entries where found == nil && entry.type == .record {
                if let record = try? EntryRecord(encoded: entry.payload) { check(record.entity) }
            }
        }
        guard replica.firstIndex > LogIndex(1), let checkpoint = try residentCheckpoint(of: replica.group) else {
            return found
        }
        check(checkpoint.state)
        guard try forEachPart(of: checkpoint, in: replica.group, check) else {
            throw OperationFailure(
                .unavailable, "in-use",
                "a running node has changed \(path). Nothing was made; restore a backup instead.")
        }
        return found
    }
}

extension Sharding {
    /// The shard to which its tag moves an ID, or nil if the ID stays in the shard `number`.
    func newHome(of id: [UInt8], from number: Int) -> Int? {
        guard Self.tag(of: id) != nil, case let home = shard(of: id), home != number else { return nil }
        return home
    }
}

extension OperationFailure {
    /// An entity cannot be moved to the shard of its tag without losing something.
    static func cannotMove(_ id: [UInt8], of kind: String, because reason: String, _ advice: String) -> Self {
        OperationFailure(
            .refused, "tag-in-use",
            "“\(kind)” cannot get tags: “\(String(decoding: id, as: UTF8.self))” must move to the shard of its tag, "
                + "but \(reason). Nothing was made. \(advice)")
    }

    static let loadBalancesAdvice =
        "Keep this backup, and load the balances into a new cluster, as the changelog explains under “Move balances”."
}
