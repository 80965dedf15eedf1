internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Lists of a shard's entities and pages of its events: the journal's data merged with newer data in memory.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ question: ShardQuestion) {
        guard let kind = router.kinds[question.kind] else { return denyKind(question.kind, pending) }
        guard question.shard < UInt32(clamping: kind.shards) else {
            let message = "“\(kind.name)” has \(kind.shards) shards, from 0 on; there is no shard \(question.shard)"
            return reject(pending, .malformed(message))
        }
        dispatch(pending, to: GroupID(kind.firstGroup.rawValue + question.shard), isLocal: question.isLocal)
    }

    /// This node leads the shard. For linearizable answers it first confirms that it still does.
    func answer(_ question: ShardQuestion, _ pending: OpenRequest, _ replica: Replica) {
        switch question.topic {
        case .entities(let selection):
            if let last = prefetch(selection, replica) { return park(pending, last, replica) }
        case .traces where formatFloor >= FormatVersion.fourth:
            let position = ShardMachine.Traces(through: replica.applied.rawValue, entries: [], keys: [], first: .zero)
            return respondOnceConfirmed(.json(position), after: replica.applied, for: pending, in: replica)
        case .events, .traces: break
        case .work(let after, let isParkedOnly):
            return listWork(pending, replica, question.workFilter, after: after, isParkedOnly: isParkedOnly)
        case .settle(let work, let isDropped): return settleWork(pending, replica, work, isDropped: isDropped)
        case .code: return answerVersions(pending, replica)
        case .erase(let entity, let traces): return erase(entity, traces, question, pending, replica)
        case .erasure(let index): return answerErasureProgress(index, pending, replica)
        case .activate(let version, let isDryRun): return activate(version, isDryRun: isDryRun, pending, replica)
        case .mark: return answerComparisonPoint(pending, replica)
        case .erasures(let first):
            return respondOnceConfirmed(
                .json(replica.shard?.erasures(from: first)), after: replica.applied, for: pending, in: replica)
        }
        respondOnceConfirmed(.shard(question), after: replica.applied, for: pending, in: replica)
    }

    /// Loads states that the list needs and this replica never computed, as it has only stored their events. Some at a
    /// time.
    /// - Returns: the last of them, which comes after all others; nil if nothing is missing.
    private func prefetch(_ selection: EntitySelection, _ replica: Replica) -> LoadRequest? {
        guard let loads = replica.shard?.loadsForListing(limit: Self.listingLoadsMax, where: selection.takes),
            let last = loads.last
        else { return nil }
        for load in loads.dropLast() { want(load, replica) }
        return last
    }

    private static let listingLoadsMax = 256

    /// Asks the journal for everything through the last entry that this replica has applied.
    func load(_ question: ShardQuestion, for origin: Origin, from replica: Replica) {
        guard let shard = replica.shard else { return respond(to: origin, .failed(.notLeader)) }
        switch question.topic {
        case .entities(let selection):
            // Entities that changed since the checkpoint; the journal has all others.
            guard let changed = shard.changedEntities(where: selection.takes) else {
                return respond(to: origin, .failed(.notLeader))
            }
            read(.list(selection, changed: changed, quarantined: shard.quarantines), of: replica, for: origin)
        case .traces(let entity): read(.traces(of: entity), of: replica, for: origin)
        case .work, .settle, .code, .erase, .erasure, .activate, .mark, .erasures:
            return respond(to: origin, .failed(.notLeader))
        case .events(let selection):
            let end = LogCursor(index: replica.applied, term: shard.appliedTerm)
            // A reader at the end needs nothing from the disk.
            if selection.start == .end || selection.start == .after(end) {
                return respond(to: origin, .document(FeedPage(through: end, isLast: true).encoded()))
            }
            if case .after(let cursor) = selection.start,
                cursor.index > end.index || (cursor.index == end.index && cursor.term != end.term)
            {
                return respond(
                    to: origin, .document(FeedPage(through: end, isLast: true, status: .otherLog).encoded()))
            }
            read(.feed(selection), of: replica, for: origin)
        }
    }
}
