internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Requests about a whole shard. Lists and pages of events merge the journal's data with newer data in memory.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ question: ShardQuestion) {
        guard let kind = router.kinds[question.kind] else { return denyKind(question.kind, pending) }
        guard question.shard < UInt32(clamping: kind.shards) else {
            let message = "“\(kind.name)” has \(kind.shards) shards, from 0 on; there is no shard \(question.shard)"
            return reject(pending, .malformed(message))
        }
        dispatch(pending, to: GroupID(kind.firstGroup.rawValue + question.shard), isLocal: question.isLocal)
    }

    /// This node leads the shard.
    func answer(_ question: ShardQuestion, _ pending: OpenRequest, _ replica: ShardReplica) {
        switch question.content {
        case .read(let read): answer(read, pending, replica)
        case .operation(let operation): perform(operation, pending, replica)
        }
    }

    private func perform(_ operation: ShardOperation, _ pending: OpenRequest, _ replica: ShardReplica) {
        switch operation {
        case .settle(let work, let isDropped): settleWork(pending, replica, work, isDropped: isDropped)
        case .erase(let request): erase(request, pending, replica)
        case .activate(let version, let isDryRun): activate(version, isDryRun: isDryRun, pending, replica)
        case .checkpointReplicas: answerComparisonPoint(pending, replica)
        case .setKeyWindow(let window): change(window, pending, replica)
        }
    }

    /// The answers are linearizable, so this node first confirms that it still leads.
    private func answer(_ read: ShardRead, _ pending: OpenRequest, _ replica: ShardReplica) {
        switch read {
        case .entities(let selection):
            if let last = prefetch(selection, replica) { return park(pending, last, replica) }
        case .traces:
            let position = ShardMachine.Traces(through: replica.applied.rawValue, entries: [], keys: [], first: .zero)
            return respondOnceConfirmed(.json(position), after: replica.applied, for: pending, in: replica)
        case .events, .erasures: break
        case .work(let after, let isParkedOnly, let filter):
            return listWork(pending, replica, filter, after: after, isParkedOnly: isParkedOnly)
        case .flow(let wait): return waitForFlow(wait, pending, replica)
        case .status: return answerStatus(pending, replica)
        case .erasureProgress(let index): return answerErasureProgress(index, pending, replica)
        }
        respondOnceConfirmed(.shard(read), after: replica.applied, for: pending, in: replica)
    }

    private func answerStatus(_ pending: OpenRequest, _ replica: ShardReplica) {
        let shard = replica.shard
        var entities = quarantine[replica.group]
        for entity in shard.quarantines {
            entities[entity] = ShardMachine.quarantineMessage(String(decoding: entity, as: UTF8.self), of: replica.kind)
        }
        let sorted = entities.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let code = ShardCode(
            version: shard.version, owner: node, running: shard.runtime.version,
            quarantined: sorted.map {
                ShardCode.Quarantined(entity: String(decoding: $0.key, as: UTF8.self), reason: $0.value)
            },
            effects: effectHandlers, heldTimers: shard.suspendedTimers.map(SuspendedTimers.init(count:oldest:)),
            keys: keys(of: replica),
            time: ShardTime(shard: Moment(shard.decisionTime(at: now, wall: time)), clocks: Moment(time)),
            form: shard.forms.newest)
        respondOnceConfirmed(.json(code), after: replica.applied, for: pending, in: replica)
    }

    /// Loads states that the list needs and this replica never computed, as it has only stored their events. Some at a
    /// time.
    /// - Returns: the last of them, which comes after all others; nil if nothing is missing.
    private func prefetch(_ selection: EntitySelection, _ replica: ShardReplica) -> LoadRequest? {
        let loads = replica.shard.loadsForListing(limit: Self.listingLoadsMax, where: selection.takes)
        guard let last = loads.last else { return nil }
        for load in loads.dropLast() { want(load, replica) }
        return last
    }

    private static let listingLoadsMax = 256

    /// Asks the journal for everything through the last entry that this replica has applied.
    func load(_ wanted: ShardRead, for origin: Origin, from replica: Replica) {
        guard let shard = replica.asShard?.shard else { return respond(to: origin, .failed(.notLeader)) }
        switch wanted {
        case .entities(let selection) where !reads.hasRoomForList:
            let list = JournalReads.WaitingList(selection: selection, term: replica.raft.term)
            reads.postpone(list, for: origin, of: replica.group, now: now)
        case .entities(var selection):
            selection.stateSchema = shard.runtime.stateSchema
            // Entities that changed since the checkpoint; the journal has all others.
            guard let changed = shard.changedEntities(where: selection.takes) else {
                return respond(to: origin, .failed(.notLeader))
            }
            read(.list(selection, changed: changed, quarantined: shard.quarantines), of: replica, for: origin)
        case .erasures(let first): read(.erasures(from: first), of: replica, for: origin)
        case .work, .flow, .status, .traces, .erasureProgress:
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
