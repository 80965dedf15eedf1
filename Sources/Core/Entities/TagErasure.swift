package import HoldfastPrimitives

/// Records that a whole tag was erased in a kind, as an ordinary erasure of a name that no entity can have.
///
/// Its tombstone is therefore replicated, archived, listed and restored like any other, and contains only a hash of the
/// tag. It has no events to count, so its revision is `base` plus its time in milliseconds. That marks it as a
/// tag's, and supplies the time where `Erasure.time` is missing.
package enum TagErasure {
    /// Far above the revision of any entity, and low enough for a `Double` to represent every sum exactly.
    private static let base: UInt64 = 1 << 52
    /// UTF-8 does not use this byte.
    private static let marker: UInt8 = 0xFF

    /// The tag, with `marker` in place of its `@`.
    package static func name(of tag: ArraySlice<UInt8>) -> [UInt8] { [marker] + tag.dropFirst() }

    package static func isName(_ entity: [UInt8]) -> Bool {
        entity.first == marker && Limits.entityIDBytes.contains(entity.count)
    }

    package static func revision(at time: WallTime) -> UInt64 {
        base + min(UInt64(clamping: time.milliseconds), base - 1)
    }

    /// Whether an erasure with this revision is that of a tag.
    package static func isRevision(_ revision: UInt64) -> Bool { revision >= base }

    /// Nil if the revision is that of an entity.
    package static func time(ofRevision revision: UInt64) -> WallTime? {
        isRevision(revision) ? WallTime(milliseconds: Int64(clamping: revision - base)) : nil
    }

    /// Whether an erasure with this revision is `ofNothing`.
    package static func isOfNothing(_ revision: UInt64) -> Bool { revision == base }

    /// The erasure of a tag that no ID can have, before anything was written. It only fixes a shard's hash key.
    package static func ofNothing(pepper: UniqueID) -> Erasure {
        Erasure(entity: Erasure.hash([marker, marker], pepper), pepper: pepper, revision: base, entries: [], keys: [])
    }
}
