import HoldfastEntities
package import HoldfastPrimitives

/// What a list or a copy knows about the erasure of an ID or a tag.
package struct ErasureFacts: Hashable, Sendable {
    package var revision: UInt64
    /// The erasure's entry; nil in the lists of release 0.3.
    package var index: LogIndex?
    /// Nil if the erasure of an ID is from release 0.9 or earlier, or if it was trimmed below format floor 9.
    package var time: WallTime?

    /// - Parameter time: in milliseconds since 1970. Without it, a tag's erasure has the time in its revision.
    package init(revision: UInt64, index: LogIndex?, time: Int64?) {
        self.revision = revision
        self.index = index
        self.time = time.map { WallTime(milliseconds: $0) } ?? TagErasure.time(ofRevision: revision)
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
    /// The erasure's cluster shares no known history with the copy.
    case unrelated
    /// Nothing shows which came first.
    case undecidable
    /// The copy lacks the erasure, and may have written the entity since.
    case writtenLater
    /// Another cluster ran after the erasure, or beside the erasure's cluster. It may have been undone on purpose, or
    /// made in a staging copy.
    case leftBehind
    case covered

    /// Such an entity is kept, and reported.
    package var isInDoubt: Bool { self != .unaffected && self != .covered }
}

/// How the cluster that has saved a list relates to one backup or archive.
package struct ListOrigin: Hashable, Sendable {
    /// Whether both descend from one cluster, by restores or imports.
    package var isRelated: Bool
    /// The time up to which the copy's records belong to the same history as the list; nil if they may all belong to
    /// another one.
    package var sharedUntil: WallTime?
    /// When the list's cluster is known to have run, in milliseconds since 1970.
    package var lifetime: Range<Int64>
    /// The same for the other related clusters. Empty if the list is from the copy's own cluster.
    package var otherLifetimes: [Range<Int64>]
    /// When a restore or an import has made the copy's cluster, unless that is the list's. It may never have run.
    package var copyBegan: Int64

    package init(
        isRelated: Bool, sharedUntil: WallTime?, lifetime: Range<Int64>, otherLifetimes: [Range<Int64>],
        copyBegan: Int64 = .min
    ) {
        self.isRelated = isRelated
        self.sharedUntil = sharedUntil
        self.lifetime = lifetime
        self.otherLifetimes = otherLifetimes
        self.copyBegan = copyBegan
    }
}

/// An erasure in a list, as it relates to one backup or archive.
///
/// ``verdict(on:own:ownOfTag:)`` is the only place that decides whether a list removes an entity from such a copy.
package struct ListedErasure: Hashable, Sendable {
    package var facts: ErasureFacts
    package var origin: ListOrigin

    package init(_ facts: ErasureFacts, from origin: ListOrigin) {
        self.facts = facts
        self.origin = origin
    }

    /// An erasure covers an entity only if it was certainly meant for that data: the entity was written before it, and
    /// it was made by the copy's own cluster, or by a related one that is not known to have run beside another.
    /// - Parameters:
    ///   - own: the copy's last erasure of the same ID or tag.
    ///   - ownOfTag: the copy's last erasure of the entity's tag.
    package func verdict(on write: LastWrite, own: ErasureFacts?, ownOfTag: ErasureFacts?) -> ErasureVerdict {
        let byOrder = order(of: write, own: own, ownOfTag: ownOfTag)
        guard byOrder != .unaffected else { return .unaffected }
        guard origin.isRelated else { return .unrelated }
        return byOrder == .covered && isLeftBehind ? .leftBehind : byOrder
    }

    /// Two clusters that have run together may still have done so at the erasure, because a lifetime ends with the last
    /// backup or list, not with the cluster. A cluster that begins without an erasure has left it behind too.
    var isLeftBehind: Bool {
        wasPossiblyMade(in: .min..<origin.copyBegan)
            || origin.otherLifetimes.contains { $0.overlaps(origin.lifetime) || wasPossiblyMade(in: $0) }
    }

    /// An erasure without a time may have been made whenever its cluster ran.
    private func wasPossiblyMade(in period: Range<Int64>) -> Bool {
        facts.time.map { period.contains($0.milliseconds) } ?? period.overlaps(origin.lifetime)
    }

    /// Whether the write came before the erasure. Times decide that if the erasure has one. Otherwise revisions do, but
    /// only within one history, because a restore makes a cluster use the same revisions again.
    private func order(of write: LastWrite, own: ErasureFacts?, ownOfTag: ErasureFacts?) -> ErasureVerdict {
        if isCertainlyIncluded(in: own) { return .unaffected }
        if let time = facts.time {
            if write.time <= time { return .covered }
            // The copy's erasure of the whole tag stands for that of an ID which it did not have then.
            return isIncluded(in: own) || isIncluded(in: ownOfTag) ? .unaffected : .writtenLater
        }
        let isComparable = origin.sharedUntil.map { write.time <= $0 } ?? false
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
        return (own.time == nil || facts.time == nil) && origin.sharedUntil != nil && own.revision >= facts.revision
    }

    private func isCertainlyIncluded(in own: ErasureFacts?) -> Bool {
        guard let own else { return false }
        if let time = facts.time, let ownTime = own.time { return ownTime >= time }
        return own.revision == facts.revision && own.index == facts.index
    }

    /// The revision with which the copy may record the erasure. One from another history is dropped, because later
    /// lists would compare it with the revisions of this history.
    package var revisionInCopy: UInt64 {
        origin.sharedUntil != nil || TagErasure.isRevision(facts.revision) ? facts.revision : 0
    }
}
