internal import HoldfastEntities
package import HoldfastPrimitives

/// Tells which of the journal's states and entries are out of date, although memory has no newer ones.
public struct StaleStates: Sendable {
    /// By hash, the erasures that no written checkpoint has. Their entities are still in the journal.
    var erased: [UInt64: ErasureEntry] = [:]
    var pepper: UniqueID?
    /// The serving code's ids: it gets another when its form is recorded. Empty if the kind has never changed.
    var codeIDs: [UInt32] = []
    /// Empty unless the read needs them, as an erasure must copy them while a read holds them.
    var tombstones = TombstoneTable()
    var keysForgottenThrough = LogIndex.zero

    /// No state is out of date.
    public init() {}

    package var hasErasures: Bool { !erased.isEmpty }

    package func isErased(_ row: EntityRow) -> Bool {
        guard let pepper, let erasure = erased[Erasure.hash(row.entity, pepper)] else { return false }
        return row.revision <= erasure.revision
    }

    /// The hash under which the journal may have the entity's tombstone; nil if it has none.
    package func tombstoneHash(of entity: [UInt8]) -> UInt64? { tombstones.storedHash(of: entity) }

    /// Whether an entry that left the entity at this revision came after its last erasure, and before any event since.
    /// - Parameter stored: its tombstone in the journal.
    package func isBeforeFirstEvent(of entity: [UInt8], _ index: LogIndex, revision: UInt64, stored: TombstoneRow?)
        -> Bool
    {
        guard let erasure = tombstones.row(of: entity, stored: stored) else { return revision == 0 }
        return revision == erasure.revision && index > erasure.index
    }

    /// The entry as it will be once the journal has overwritten those entities.
    package func blankingErased(_ entry: Entry) -> Entry {
        guard let pepper, entry.type == .record,
            let hash = entry.payload.withUnsafeBytes({ BorrowedRecord($0).map { Erasure.hash($0.entity, pepper) } }),
            let erasure = erased[hash], entry.index < erasure.index,
            let blank = BlankRecord.payload(erasing: entry.payload)
        else { return entry }
        var entry = entry
        entry.payload = blank
        return entry
    }

    /// Whether it is still to be rebuilt: its members may have other names or meanings, or it is a placeholder from a
    /// program without the kind.
    package func isOfOtherCode(_ stored: StoredState) -> Bool {
        stored.state.withUnsafeBytes { isOfOtherCode($0, version: stored.version) }
    }

    package func isOfOtherCode(_ state: UnsafeRawBufferPointer, version: UInt32?) -> Bool {
        StoredState.isPlaceholder(state, version: version)
            || (!codeIDs.isEmpty && version.map(codeIDs.contains) == false)
    }
}

extension ShardMachine {
    /// Take it together with `changedEntities`.
    package var staleStates: StaleStates {
        var stale = StaleStates()
        for scrub in [checkpoint?.checkpoint.scrubs ?? [], scrubs].joined() {
            stale.pepper = scrub.pepper
            stale.erased[scrub.hash] = ErasureEntry(index: scrub.index, revision: scrub.revision)
        }
        if runtime.version > 1 || forms.isMixed {
            stale.codeIDs =
                [codeID] + [runtime.version, runtime.form?.id ?? codeID].filter { forms.isOwn($0, runtime) }
        }
        return stale
    }

    package var staleStatesWithTombstones: StaleStates {
        var stale = staleStates
        stale.tombstones = tombstones
        stale.keysForgottenThrough = keys.forgottenThrough
        return stale
    }
}
