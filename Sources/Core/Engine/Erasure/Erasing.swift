internal import DequeModule
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol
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

/// The erasures that are not proposed yet, by the tokens of their reads.
struct ErasureSearches {
    private var byToken: [UInt64: ErasureSearch] = [:]
    private var tokens: [[UInt8]: [UInt64]] = [:]
    /// For each shard, the searches that have ended, in the order in which they are proposed. They wait for
    /// `ErasureIndexing`, and behind one with very many keys, as an entry of keys belongs to the next erasure in the log.
    fileprivate var ended: [GroupID: Deque<(token: UInt64, traces: ShardMachine.Traces)>] = [:]

    var isEmpty: Bool { byToken.isEmpty }

    fileprivate subscript(token: UInt64) -> ErasureSearch? { byToken[token] }

    fileprivate mutating func add(_ search: ErasureSearch, as token: UInt64) {
        byToken[token] = search
        tokens[search.entity, default: []].append(token)
    }

    mutating func remove(_ token: UInt64) {
        guard let entity = byToken.removeValue(forKey: token)?.entity else { return }
        let rest = tokens[entity, default: []].filter { $0 != token }
        tokens[entity] = rest.isEmpty ? nil : rest
    }

    fileprivate mutating func note(_ entries: () -> [Entry], of entity: [UInt8], in group: GroupID) {
        for token in tokens[entity] ?? [] where byToken[token]?.group == group { byToken[token]?.later += entries() }
    }
}

/// Erases entities on their shard's owner.
extension Engine {
    func erase(_ request: ErasureRequest, _ pending: OpenRequest, _ replica: ShardReplica) {
        let entity = request.entity
        // Of the traces, only their position is used.
        struct Position: Decodable { var through: UInt64 }
        guard let begun = try? JSON.decode(Position.self, from: request.traces).through else {
            return reject(pending, .malformed("the traces of the entity cannot be read"))
        }
        // Members of release 0.3 would not remember the key.
        var search = ErasureSearch(
            pending: pending, group: replica.group, term: replica.raft.term, entity: entity, begun: LogIndex(begun),
            key: formatFloor >= FormatVersion.erasureKeys ? request.key : nil,
            expectedRevision: request.expectedRevision)
        if let load = replica.shard.loadBeforeRead(of: entity, on: .newest) { return park(pending, load, replica) }
        guard mayErase(search, replica) else { return }
        if replica.shard.hasProposals(of: entity) {
            search.later = replica.raft.entries(from: replica.applied.next, through: replica.raft.lastIndex)
        }
        let pepper = replica.shard.erasurePepper(orElse: salt())
        let token = read(.traces(of: entity), of: replica, for: pending.origin, pepper: pepper)
        reads.searches.add(search, as: token)
        reads.markAsErasure(token)
    }

    /// Answers or queues the request if it needs no erasure, or cannot have one now.
    private func mayErase(_ search: ErasureSearch, _ replica: ShardReplica) -> Bool {
        if !settings.broken.contains(.eraseAgain),
            let earlier = replica.shard.erasure(answering: search.entity, begun: search.begun, key: search.key)
        {
            answer(search.pending, with: earlier, replica)
        } else if isFenced(replica) {
            enqueue(search.pending, in: replica)
        } else if disk.isImpaired {
            reject(search.pending, disk.failure)
        } else {
            do throws(Failure) {
                try replica.shard.checkErasure(of: search.entity)
                return true
            } catch {
                reject(search.pending, RequestFailure(rejection: error))
            }
        }
        return false
    }

    /// Otherwise the request is refused, or waits for the entity.
    private func isAtExpectedRevision(_ search: ErasureSearch, _ replica: ShardReplica) -> Bool {
        guard let expected = search.expectedRevision else { return true }
        if let load = replica.shard.loadBeforeRead(of: search.entity, on: .newest) {
            park(search.pending, load, replica)
            return false
        }
        guard replica.shard.newestRevision(of: search.entity) != expected else { return true }
        let failure = RequestFailure(
            .invalid, .revisionMismatch, "the entity is no longer at revision \(expected), so it was not erased")
        // Once the newer revision is committed, no other copy of the request can take effect either.
        respondOnceConfirmed(.failed(failure), after: replica.raft.lastIndex, for: search.pending, in: replica)
        return false
    }

    /// A command's entry was appended; a search that is under way does not find it.
    func noteForErasures(_ index: LogIndex, of entity: [UInt8], in replica: ShardReplica) {
        reads.searches.note({ replica.raft.entries(from: index, through: index) }, of: entity, in: replica.group)
    }

    /// The journal's answer to `JournalRead.Subject.traces`.
    package func tracesRead(_ token: UInt64, _ traces: ShardMachine.Traces) {
        // Otherwise the caller has given up, and encoding a million keys would hold the loop.
        guard reads.contains(token) else { return }
        guard let group = reads.searches[token]?.group else { return readEnded(token, .json(traces)) }
        let isNext = reads.searches.ended[group] == nil
        reads.searches.ended[group, default: []].append((token, traces))
        if isNext { continueErasures(in: group) }
    }

    /// With each tick, a shard's first erasure indexes some more, and one with very many keys proposes another entry.
    func continueErasures() {
        for group in reads.searches.ended.keys.sorted() { continueErasures(in: group) }
    }

    private func continueErasures(in group: GroupID) {
        while var next = reads.searches.ended[group]?.popFirst() {
            // Otherwise the caller has given up.
            guard let search = reads.searches[next.token] else { continue }
            guard advance(search, &next.traces) else {
                reads.renew(next.token, now: now)
                reads.searches.ended[group]?.prepend(next)
                return
            }
            _ = reads.end(next.token)
        }
        reads.searches.ended[group] = nil
    }

    /// - Returns: false if the request goes on with the next tick.
    private func advance(_ search: ErasureSearch, _ traces: inout ShardMachine.Traces) -> Bool {
        guard let replica = shardReplica(search.group), replica.servingTerm == search.term, mayServe(replica) else {
            reject(search.pending, .moving)
            return true
        }
        guard mayErase(search, replica), isAtExpectedRevision(search, replica) else { return true }
        let pepper = replica.shard.erasurePepper(orElse: salt())
        guard indexForErasures(by: pepper, in: replica) else { return false }
        guard traces.hasExcessKeys, formatFloor >= FormatVersion.longErasures else {
            submit(search, traces, replica)
            return true
        }
        do throws(Failure) {
            let record = try replica.shard.excessKeysRecord(from: &traces, wall: time, at: now, salt: salt())
            if propose(record, in: replica) != nil { return false }
            reject(search.pending, .moving)
        } catch {
            reject(search.pending, RequestFailure(rejection: error))
        }
        return true
    }

    private func submit(_ search: ErasureSearch, _ traces: ShardMachine.Traces, _ replica: ShardReplica) {
        let pending = search.pending
        switch replica.shard.submitErasure(
            of: search.entity, traces, later: search.later, key: search.key, wall: time, at: now, salt: salt(),
            floor: formatFloor)
        {
        case .propose(let keys, let record, let revision):
            // Keys without their erasure change nothing.
            guard keys.allSatisfy({ propose($0, in: replica) != nil }),
                let (index, term) = propose(record.payload, in: replica)
            else { return reject(pending, .moving) }
            replica.shard.proposed(record, at: index, term: term)
            notice("erases an entity", group: replica.group, isMinor: true)
            answer(pending, with: ErasureEntry(index: index, term: term, revision: revision), replica)
        case .done(let earlier): answer(pending, with: earlier, replica)
        case .needs(let load): park(pending, load, replica)
        case .reject(let failure):
            let refusal = Response.failed(RequestFailure(rejection: failure))
            respondOnceConfirmed(refusal, after: replica.applied, for: pending, in: replica)
        }
    }

    private func answer(_ pending: OpenRequest, with erasure: ErasureEntry, _ replica: ShardReplica) {
        let term = erasure.term ?? replica.raft.snapshotPoint(at: erasure.index)?.term ?? replica.raft.term
        let receipt = ErasureReceipt(index: erasure.index, term: term, revision: erasure.revision)
        respondOnceCommitted(.json(receipt), at: erasure.index, for: pending, in: replica)
    }

}

extension EntityHistory {
    /// The failure for a caller who asks for events from before an erasure at this revision.
    package func failure(ifErasedAt origin: UInt64?) -> RequestFailure? {
        guard let origin, after < origin else { return nil }
        return RequestFailure(
            .invalid, .erased,
            "the entity was erased at revision \(origin), and what it was before is gone, on purpose; ask for events after revision \(origin)"
        )
    }
}
