import HoldfastPrimitives
import HoldfastShards

/// A shard's checkpoints, in memory.
struct FakeJournal: Equatable {
    var index = LogIndex.zero
    var term = Term.zero
    var checksum: UInt64 = 0
    var entities: [[UInt8]: StoredState] = [:]
    var sessions: [UInt64: SessionRow] = [:]
    var keys: [[[UInt8]]: KeyRow] = [:]
    var forgottenOpened = Int64.min
    var keysForgottenThrough = LogIndex.zero
    var meta: [UInt8] = []
    var work: [UInt64: WorkItem] = [:]
    var tombstones: [UInt64: TombstoneRow] = [:]
    /// How many loads were answered.
    var loads = 0

    mutating func write(_ checkpoint: ShardCheckpoint) {
        precondition(checkpoint.index >= index)
        index = checkpoint.index
        term = checkpoint.term
        checksum = checkpoint.checksum
        for row in checkpoint.entities { entities[row.entity] = row.stored() }
        for client in checkpoint.sessionsRemoved { sessions[client] = nil }
        for row in checkpoint.sessions {
            precondition(!checkpoint.sessionsRemoved.contains(row.client))
            sessions[row.client] = row
        }
        for row in checkpoint.keys { keys[[row.entity, row.key]] = row }
        let horizons = checkpoint.keyHorizons
        keys = keys.filter { horizons.remember($0.value.key, recordedAt: $0.value.reply.index) }
        forgottenOpened = checkpoint.forgottenOpened
        keysForgottenThrough = checkpoint.keysForgottenThrough
        meta = checkpoint.meta
        for id in checkpoint.workRemoved { work[id] = nil }
        for item in checkpoint.work { work[item.id] = try? WorkItem(json: item.json) }
        for row in checkpoint.tombstones {
            tombstones[row.entity] = try? TombstoneRow(
                entity: row.entity, revision: row.revision, index: row.index, requestIDs: row.requestIDs, time: row.time
            )
        }
        tombstones = tombstones.mapValues { $0.forgettingKeys(through: checkpoint.keysForgottenThrough) }
    }

    mutating func answer(_ request: LoadRequest) -> LoadResult {
        loads += 1
        var result = LoadResult(
            state: request.wantsState ? entities[request.entity] : nil,
            key: request.key.flatMap { keys[[request.entity, $0]]?.reply }.flatMap {
                request.keyCandidates?.contains($0.index) ?? true ? $0 : nil
            })
        result.tombstone = request.tombstoneHash.flatMap { tombstones[$0] }
        return result
    }

    var restored: RestoredShard {
        var shard = RestoredShard(
            index: index, term: term, checksum: checksum,
            sessions: sessions.values.sorted { $0.client < $1.client }, forgottenOpened: forgottenOpened,
            keysForgottenThrough: keysForgottenThrough, meta: meta)
        shard.work = .init(work.values)
        var index = KeyIndexes(forgottenThrough: keysForgottenThrough)
        index.insert(keys.values.sorted { $0.reply.index < $1.reply.index })
        shard.keyIndex = RestoredKeyIndex(index)
        return shard
    }

    static func == (left: FakeJournal, right: FakeJournal) -> Bool {
        left.index == right.index && left.term == right.term && left.checksum == right.checksum
            && left.entities == right.entities && left.sessions == right.sessions && left.keys == right.keys
            && left.forgottenOpened == right.forgottenOpened && left.work == right.work
            && left.keysForgottenThrough == right.keysForgottenThrough && left.meta == right.meta
            && left.tombstones == right.tombstones
    }
}
