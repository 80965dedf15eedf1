import HoldfastEntities
package import HoldfastPrimitives

/// What a list or a copy knows about the erasure of an ID or a tag.
package struct ErasureFacts: Hashable, Sendable {
    package var revision: UInt64
    /// The erasure's entry; nil in the lists of release 0.3.
    package var index: LogIndex?
    /// Nil if the erasure of an ID is from release 0.9 or earlier, or if its entry has been trimmed.
    package var time: WallTime?

    /// - Parameter time: in milliseconds since 1970. A tag's erasure has its time in its revision.
    package init(revision: UInt64, index: LogIndex?, time: Int64?) {
        self.revision = revision
        self.index = index
        self.time = TagErasure.time(ofRevision: revision) ?? time.map { WallTime(milliseconds: $0) }
    }
}

/// How far a copy goes for an entity.
package struct LastWrite: Hashable, Sendable {
    /// Of the entity's last record, or of the checkpoint that has replaced that record.
    package var time: WallTime
    package var revision: UInt64
    package var index: LogIndex

    package init(time: WallTime = .zero, revision: UInt64 = 0, index: LogIndex = .zero) {
        self.time = time
        self.revision = revision
        self.index = index
    }

    package init(_ record: EntryRecord, at index: LogIndex) {
        let count = UInt64(EventArray.count(record.events) ?? 0)
        self.init(time: record.recordedAt, revision: record.firstRevision &+ count &- 1, index: index)
    }

    package mutating func advance(to other: LastWrite) {
        time = max(time, other.time)
        revision = max(revision, other.revision)
        index = max(index, other.index)
    }
}

/// What a listed erasure means for an entity in a copy. Of several verdicts on one entity, the greatest holds.
package enum ErasureVerdict: Comparable, Sendable {
    /// The copy has that erasure, so the entity is a new one.
    case unaffected
    /// Nothing shows which came first. The entity is kept, and reported.
    case undecidable
    /// The copy lacks the erasure, and may have written the entity since. The entity is kept, and reported.
    case writtenLater
    case covered
}

/// An erasure in a list, as it relates to one backup or archive.
///
/// ``verdict(on:own:)`` is the only place that decides whether a list removes an entity from such a copy.
package struct ListedErasure: Hashable, Sendable {
    package var facts: ErasureFacts
    /// The time up to which the copy's records belong to the same history as the erasure; nil if they may all belong to
    /// another one.
    package var sharedUntil: WallTime?

    package init(_ facts: ErasureFacts, sharedUntil: WallTime?) {
        self.facts = facts
        self.sharedUntil = sharedUntil
    }

    /// An erasure covers what was written before it. Times decide that if the erasure has one. Otherwise revisions do,
    /// but only within one history, because a restore makes a cluster use the same revisions again.
    /// - Parameter own: the copy's last erasure of the same ID or tag.
    package func verdict(on write: LastWrite, own: ErasureFacts?) -> ErasureVerdict {
        if isCertainlyIncluded(in: own) { return .unaffected }
        if let time = facts.time {
            if write.time <= time { return .covered }
            return isIncluded(in: own) ? .unaffected : .writtenLater
        }
        let isComparable = sharedUntil.map { write.time <= $0 } ?? false
        guard let own, isIncluded(in: own) else {
            return isComparable && write.revision <= facts.revision ? .covered : .undecidable
        }
        // Refused commands have no events, so the erasures before and after them have the same revision.
        let isErasedAgain =
            own.revision == facts.revision && write.revision <= own.revision && write.index < (facts.index ?? .zero)
        return isComparable && isErasedAgain ? .covered : .unaffected
    }

    /// Whether the copy's last erasure of the same ID or tag is this one, or a later one.
    package func isIncluded(in own: ErasureFacts?) -> Bool {
        guard let own else { return false }
        if isCertainlyIncluded(in: own) { return true }
        return (own.time == nil || facts.time == nil) && sharedUntil != nil && own.revision >= facts.revision
    }

    private func isCertainlyIncluded(in own: ErasureFacts?) -> Bool {
        guard let own else { return false }
        if let time = facts.time, let ownTime = own.time { return ownTime >= time }
        return own.revision == facts.revision && own.index == facts.index
    }

    /// The revision with which the copy may record the erasure. One from another history is dropped, because later
    /// lists would compare it with the revisions of this history.
    package var revisionInCopy: UInt64 {
        sharedUntil != nil || TagErasure.isRevision(facts.revision) ? facts.revision : 0
    }
}
