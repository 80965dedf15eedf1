import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastShards

extension JournalReader {
    /// Checks that a shard's entities stay in it if their kind gets tags.
    /// - Complexity: reads the whole log, and the checkpoint if the log is trimmed.
    func requireNoTags(in replica: ShardStatus, of kind: String) throws {
        func check(_ id: [UInt8]) throws {
            guard Sharding.tag(of: id) != nil else { return }
            throw OperationFailure(
                .refused, "tag-in-use",
                "“\(kind)” cannot get tags, because its id “\(String(decoding: id, as: UTF8.self))” already has a part "
                    + "that begins with @, and would move to another shard. Nothing was made. Keep this backup, which "
                    + "has the events, and load the balances into a new cluster, as the manual's page “Older clusters” "
                    + "shows.")
        }
        func check(_ state: ShardCheckpoint) throws {
            for row in state.entities { try check(row.entity) }
            for row in state.keys { try check(row.entity) }
            for item in state.work { try check(Array(item.entity.utf8)) }
        }
        try forEachBatch(of: replica, from: replica.firstIndex) { entries in
            for entry in entries where entry.type == .record {
                if let record = try? EntryRecord(encoded: entry.payload) { try check(record.entity) }
            }
        }
        guard replica.firstIndex > LogIndex(1), let checkpoint = try residentCheckpoint(of: replica.group) else {
            return
        }
        try check(checkpoint.state)
        guard try forEachPart(of: checkpoint, in: replica.group, check) else {
            throw OperationFailure(
                .unavailable, "in-use",
                "a running node has changed \(path). Nothing was made; restore a backup instead.")
        }
    }
}
