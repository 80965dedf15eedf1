internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
package import HoldfastShards

/// A request to erase an entity, while the owner's journal looks for the entity's entries.
struct ErasureSearch {
    var pending: OpenRequest
    var group: GroupID
    var term: Term
    var entity: [UInt8]
    /// As in `ShardMachine.erasure(answering:begun:key:)`.
    var begun: LogIndex
    var key: [UInt8]?
    var expectedRevision: UInt64?
    /// The entity's entries that are too new for the search, and perhaps others.
    var later: [Entry] = []
}

/// Erases entities on their shard's owner.
extension Engine {
    func erase(_ request: ErasureRequest, _ pending: OpenRequest, _ replica: Replica) {
        let entity = request.entity
        // Of the traces, only their position is used.
        struct Position: Decodable { var through: UInt64 }
        guard let begun = try? JSON.decode(Position.self, from: request.traces).through else {
            return reject(pending, .malformed("the traces of the entity cannot be read"))
        }
        // Members of release 0.3 would not remember the key.
        var search = ErasureSearch(
            pending: pending, group: replica.group, term: replica.raft.term, entity: entity, begun: LogIndex(begun),
            key: formatFloor >= FormatVersion.fourth ? request.key : nil,
            expectedRevision: request.expectedRevision)
        guard mayErase(search, replica) else { return }
        if let load = replica.shard!.loadBeforeRead(of: entity, on: .newest) { return park(pending, load, replica) }
        if replica.applied < replica.raft.lastIndex {
            search.later = replica.raft.entries(from: replica.applied.next, through: replica.raft.lastIndex)
        }
        reads.searches[read(.traces(of: entity), of: replica, for: pending.origin)] = search
    }

    /// Answers or queues the request if it needs no erasure, or cannot have one now.
    private func mayErase(_ search: ErasureSearch, _ replica: Replica) -> Bool {
        if !settings.broken.contains(.eraseAgain),
            let earlier = replica.shard!.erasure(answering: search.entity, begun: search.begun, key: search.key)
        {
            answer(search.pending, with: earlier, replica)
        } else if isFenced(replica) {
            enqueue(search.pending, in: replica)
        } else if disk.isImpaired {
            reject(search.pending, disk.failure)
        } else {
            do throws(Failure) {
                try replica.shard!.checkErasure(of: search.entity)
                return true
            } catch {
                reject(search.pending, RequestFailure(rejection: error))
            }
        }
        return false
    }

    /// Otherwise the request is refused, or waits for the entity.
    private func isAtExpectedRevision(_ search: ErasureSearch, _ replica: Replica) -> Bool {
        guard let expected = search.expectedRevision else { return true }
        if let load = replica.shard!.loadBeforeRead(of: search.entity, on: .newest) {
            park(search.pending, load, replica)
            return false
        }
        guard replica.shard!.newestRevision(of: search.entity) != expected else { return true }
        let failure = RequestFailure(
            .invalid, .revisionMismatch, "the entity is no longer at revision \(expected), so it was not erased")
        // Once the newer revision is committed, no other copy of the request can take effect either.
        respondOnceConfirmed(.failed(failure), after: replica.raft.lastIndex, for: search.pending, in: replica)
        return false
    }

    /// A command's entry was appended; a search that is under way does not find it.
    func noteForErasures(_ index: LogIndex, of entity: [UInt8], in replica: Replica) {
        for (token, search) in reads.searches where search.group == replica.group && search.entity == entity {
            reads.searches[token]!.later += replica.raft.entries(from: index, through: index)
        }
    }

    /// The journal's answer to `JournalRead.Subject.traces`.
    package func tracesRead(_ token: UInt64, _ traces: ShardMachine.Traces) {
        guard let search = reads.searches[token] else { return readEnded(token, .json(traces)) }
        _ = reads.end(token)
        let pending = search.pending
        guard let replica = replica(search.group), replica.servingTerm == search.term, mayServe(replica) else {
            return reject(pending, .moving)
        }
        guard mayErase(search, replica), isAtExpectedRevision(search, replica) else { return }
        switch replica.shard!.submitErasure(
            of: search.entity, traces, later: search.later, key: search.key, wall: time, at: now, salt: salt(),
            floor: formatFloor)
        {
        case .propose(let keys, let record, let revision):
            // Keys without their erasure change nothing.
            guard keys.allSatisfy({ propose($0, in: replica) != nil }),
                let (index, term) = propose(record.payload, in: replica)
            else { return reject(pending, .moving) }
            replica.shard!.proposed(record, at: index, term: term)
            notice("erases an entity", group: replica.group)
            answer(pending, with: ErasureEntry(index: index, term: term, revision: revision), replica)
        case .done(let earlier): answer(pending, with: earlier, replica)
        case .needs(let load): park(pending, load, replica)
        case .reject(let failure):
            let refusal = Response.failed(RequestFailure(rejection: failure))
            respondOnceConfirmed(refusal, after: replica.applied, for: pending, in: replica)
        }
    }

    private func answer(_ pending: OpenRequest, with erasure: ErasureEntry, _ replica: Replica) {
        let term = erasure.term ?? replica.raft.snapshotPoint(at: erasure.index)?.term ?? replica.raft.term
        let receipt = ErasureReceipt(index: erasure.index, term: term, revision: erasure.revision)
        respondOnceCommitted(.json(receipt), at: erasure.index, for: pending, in: replica)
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
