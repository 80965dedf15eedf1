internal import HoldfastEntities
internal import HoldfastPrimitives

/// Tells which states in the journal's checkpoint are out of date, although memory has no newer ones.
public struct StaleStates: Sendable {
    /// By hash, the revisions of erasures whose entities were not in memory, and are in the journal until the next
    /// checkpoint.
    var erased: [UInt64: UInt64] = [:]
    var pepper: UniqueID?
    /// The serving code's ids: it gets another when its form is recorded. Empty if the kind has never changed.
    var codeIDs: [UInt32] = []

    /// No state is out of date.
    public init() {}

    package func isErased(_ row: EntityRow) -> Bool {
        guard let pepper, let revision = erased[Erasure.hash(row.entity, pepper)] else { return false }
        return row.revision <= revision
    }

    /// Whether it is still to be rebuilt: its members may have other names or meanings, or it is a placeholder from a
    /// program without the kind.
    package func isOfOtherCode(_ stored: StoredState) -> Bool {
        stored.state == StoredState.lost || (!codeIDs.isEmpty && stored.version.map(codeIDs.contains) == false)
    }
}

extension ShardMachine {
    /// Take it together with `changedEntities`.
    package var staleStates: StaleStates {
        var stale = StaleStates()
        for scrub in (checkpoint?.checkpoint.scrubs ?? []) + scrubs where scrub.entity == nil {
            (stale.pepper, stale.erased[scrub.hash]) = (scrub.pepper, scrub.revision)
        }
        if runtime.version > 1 || forms.isMixed {
            stale.codeIDs =
                [codeID] + [runtime.version, runtime.form?.id ?? codeID].filter { forms.isOwn($0, runtime) }
        }
        return stale
    }
}
