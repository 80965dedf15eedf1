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

    /// Whether both describe one erasure. It keeps its time in every cluster that takes it over.
    fileprivate func isSame(as other: ErasureFacts) -> Bool {
        if let time, let otherTime = other.time { return time == otherTime }
        return revision == other.revision && index == other.index
    }
}

extension TombstoneRow {
    var facts: ErasureFacts { ErasureFacts(revision: revision, index: index, time: time) }
}

extension Erasure {
    /// The time to record for an erasure. It is later than that of the last erasure of the same ID or tag, which may be
    /// from another cluster's clock, so that a cluster's own erasures are always in the order of their times.
    static func time(_ time: WallTime, after last: ErasureFacts?) -> Int64 {
        max(time.milliseconds, last?.time.map { min($0.milliseconds, .max - 1) + 1 } ?? .min)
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
    /// The operator has decided to keep the entity.
    case ignored
    /// Nothing may happen until the operator has decided.
    case undecided
    case covered
}

/// The cluster that has listed an erasure, as it relates to one backup or archive.
package struct ListOrigin: Hashable, Sendable {
    package var cluster: String
    /// When the list was saved, if it is from the copy's own cluster; nil for any other cluster. A recovery may have
    /// begun another history since.
    package var ownUntil: WallTime?
    /// The operator's decision on that cluster's erasures: `covered`, `ignored` or `undecided`.
    package var decision: ErasureVerdict

    package init(cluster: String, ownUntil: WallTime?, decision: ErasureVerdict = .undecided) {
        self.cluster = cluster
        self.ownUntil = ownUntil
        self.decision = decision
    }

    package var isOwn: Bool { ownUntil != nil }
}

/// An erasure in a list, as it relates to one backup or archive.
///
/// ``verdict(on:own:)`` is the only place that decides whether a list removes an entity from such a copy. **An erasure
/// of the copy's own cluster removes what was written before it. The operator decides on every other erasure that the
/// copy lacks.** No time of one cluster is ever taken to be before or after that of another.
package struct ListedErasure: Hashable, Sendable {
    package var facts: ErasureFacts
    package var origin: ListOrigin

    package init(_ facts: ErasureFacts, from origin: ListOrigin) {
        self.facts = facts
        self.origin = origin
    }

    /// - Parameter own: the copy's erasures of the same ID or tag, oldest first.
    package func verdict(on write: LastWrite, own: [ErasureFacts]) -> ErasureVerdict {
        if own.contains(where: facts.isSame) { return .unaffected }
        if certainlyFollows(write, after: own.last) { return .covered }
        return isIncluded(in: own) ? .unaffected : origin.decision
    }

    /// Times decide if the erasure has one. Otherwise revisions do, but only within one history.
    private func certainlyFollows(_ write: LastWrite, after last: ErasureFacts?) -> Bool {
        guard let saved = origin.ownUntil else { return false }
        if let time = facts.time { return write.time <= time && last?.time.map { $0 < time } ?? true }
        guard write.time <= saved, write.revision <= facts.revision else { return false }
        guard let last, last.revision >= facts.revision else { return true }
        // Refused commands have no events, so the erasures before and after them have the same revision.
        return last.revision == facts.revision && write.index < (facts.index ?? .zero)
    }

    /// Whether the copy has this erasure. For one of its own cluster, a later erasure of the same ID or tag counts too.
    /// - Parameter own: as for `verdict`.
    package func isIncluded(in own: [ErasureFacts]) -> Bool {
        if own.contains(where: facts.isSame) { return true }
        guard origin.isOwn, let last = own.last else { return false }
        if let time = facts.time, let lastTime = last.time { return lastTime > time }
        return last.revision >= facts.revision
    }
}
