import HoldfastEngine
import HoldfastEntities
package import HoldfastJournal
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
package import HoldfastShards

extension JournalReader {
    /// The kinds whose code may replay this journal. An application can have a kind `ledger` of its own, so the built-in
    /// one is left out unless the journal has recorded its form.
    package func applicable(_ kinds: [KindRuntime]) throws -> [KindRuntime] {
        try kinds.filter { try $0.entity != Ledger.self || firstForm(ofKind: $0.name)?.id == $0.form?.id }
    }

    /// Whether this journal has a kind `ledger` whose events the built-in one cannot read.
    package func hasApplicationLedgers() throws -> Bool {
        guard let form = try firstForm(ofKind: Ledger.kind) else {
            // The built-in ledgers have always recorded their form, right after a shard's first entry.
            return try shards().contains { ShardID($0.shard)?.kind == Ledger.kind && $0.commitIndex > LogIndex(1) }
        }
        return !form.describesEvents || KindRuntime.withForms([Ledger.self])[0].form?.unreadEvents(of: form) != nil
    }

    /// An owner records its form before it decides much, so the first entries of a shard are enough.
    private func firstForm(ofKind kind: String) throws -> KindForm? {
        let entriesMax = 10_000
        for replica in try shards() where ShardID(replica.shard)?.kind == kind {
            var forms =
                try residentCheckpoint(of: replica.group).map { ShardForms(meta: $0.state.meta) } ?? ShardForms()
            let last = min(replica.commitIndex, replica.checkpointIndex + entriesMax)
            if forms.newest == nil, last > replica.checkpointIndex {
                try forEachBatch(of: replica, from: replica.checkpointIndex.next, through: last) { entries in
                    for entry in entries where entry.hasDetails {
                        guard let record = try? EntryRecord(encoded: entry.payload), record.entity.isEmpty else {
                            continue
                        }
                        forms.follow(metadata: record.details?.metadata ?? [])
                    }
                }
            }
            if let form = forms.newest { return form }
        }
        return nil
    }
}
