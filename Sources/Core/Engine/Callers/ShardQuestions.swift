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
        case .events, .traces: break
        case .work(let after, let isParkedOnly):
            return listWork(pending, replica, question.workFilter, after: after, isParkedOnly: isParkedOnly)
        case .settle(let work, let isDropped): return settleWork(pending, replica, work, isDropped: isDropped)
        case .code: return answerVersions(pending, replica)
        case .erase(let entity, let traces): return erase(entity, traces, pending, replica)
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
            let quarantined = Set(shard.quarantines.map { Array($0.utf8) })
            read(.list(selection, changed: changed, quarantined: quarantined), of: replica, for: origin)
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

/// Erases entities, and reports which replicas have removed them from their journals.
extension Engine {
    func erase(_ entity: [UInt8], _ traces: [UInt8], _ pending: OpenRequest, _ replica: Replica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired else { return reject(pending, disk.failure) }
        guard let traces = try? JSON.decode(ShardMachine.Traces.self, from: traces) else {
            return reject(pending, .malformed("the traces of the entity cannot be read"))
        }
        let (through, last) = (LogIndex(traces.through), replica.raft.lastIndex)
        // Later events must still be in memory; otherwise the caller asks for the traces again.
        guard through <= last, replica.raft.snapshotPoint(at: through) != nil else {
            let message =
                "the shard has gone on too far since the entity's traces were looked up; nothing was erased: look them up again"
            return reject(pending, RequestFailure(.invalid, .conflict, message))
        }
        let later = through < last ? replica.raft.entries(from: through.next, through: last) : []
        switch replica.shard!.submitErasure(of: entity, traces, later: later, wall: time, at: now, salt: salt()) {
        case .propose(let record):
            guard let (index, term) = propose(record.payload, in: replica) else {
                return reject(pending, .moving)
            }
            replica.shard!.proposed(record, at: index, term: term)
            notice("erases an entity", group: replica.group)
            let receipt = ErasureReceipt(index: index, term: term, revision: replica.shard!.newestRevision(of: entity))
            respondOnceConfirmed(.json(receipt), after: index, for: pending, in: replica)
        case .done(let earlier):
            let receipt = ErasureReceipt(index: earlier.index, term: earlier.term, revision: earlier.revision)
            respondOnceConfirmed(.json(receipt), after: replica.applied, for: pending, in: replica)
        case .needs(let load): park(pending, load, replica)
        case .reject(let failure): reject(pending, RequestFailure(rejection: failure))
        case .answer, .attach, .mustBeTried: reject(pending, .moving)
        }
    }

    /// A member that has a checkpoint behind the erasure has removed everything before it from its journal.
    func answerErasureProgress(_ index: LogIndex, _ pending: OpenRequest, _ replica: Replica) {
        var progress = ErasureProgress(clean: [], pending: [])
        for member in replica.raft.configuration.members {
            if replica.checkpoints.written(on: member, seenFrom: node) >= index {
                progress.clean.append(member)
            } else {
                let isHere = member == node || isFit(member)
                progress.pending.append(
                    ErasureProgress.PendingNode(
                        node: member, reason: isHere ? "it has not wiped its journal yet" : "it cannot be reached"))
            }
        }
        respondOnceConfirmed(.json(progress), after: replica.applied, for: pending, in: replica)
    }

    /// The caller asks for events from before the erasure.
    func erased(_ history: EntityHistory, _ replica: Replica) -> RequestFailure? {
        guard let origin = replica.shard?.origin(of: history.entity), history.after < origin else { return nil }
        return RequestFailure(
            .invalid, .erased,
            "the entity was erased at revision \(origin), and what it was before is gone, on purpose; ask for events after revision \(origin)"
        )
    }
}
