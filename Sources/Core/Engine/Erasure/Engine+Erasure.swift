internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
package import HoldfastShards

/// Connects `PendingErasure`, `ErasureQueue`, `ErasureIndexing` and `Wipes` to callers, the log and the journal.
extension Engine {
    // MARK: The leader proposes an erasure

    func erase(_ request: ErasureRequest, _ pending: OpenRequest, _ replica: ShardReplica) {
        guard
            var erasure = PendingErasure(
                request, pending, group: replica.group, term: replica.raft.term)
        else { return reject(pending, .malformed("the traces of the entity cannot be read")) }
        if let step = erasure.begin(in: replica.shard, replica.raft, erasureConditions(of: replica), settings) {
            _ = perform(step, for: pending, in: replica)
            return
        }
        let pepper = replica.shard.erasurePepper(orElse: salt())
        let token = read(.traces(of: erasure.entity), of: replica, for: pending.origin, pepper: pepper)
        erasures.add(erasure, as: token)
        reads.markAsErasure(token)
    }

    /// A command's entry was appended. A search that is in progress does not find it.
    func noteForErasures(_ index: LogIndex, of entity: [UInt8], in replica: ShardReplica) {
        erasures.noteAppended({ replica.raft.entries(from: index, through: index) }, of: entity, in: replica.group)
    }

    /// The result of `JournalRead.Subject.traces`.
    package func tracesRead(_ token: UInt64, _ traces: ShardMachine.Traces) {
        guard reads.contains(token), let group = erasures.group(of: token) else { return }
        if erasures.searchEnded(token, in: group, finding: traces) { continueErasures(in: group) }
    }

    /// Call it with each tick.
    func continueErasures() {
        for group in erasures.readyGroups { continueErasures(in: group) }
    }

    private func continueErasures(in group: GroupID) {
        while var next = erasures.takeNext(in: group) {
            guard advance(next.erasure, with: &next.ready.traces) else {
                reads.renew(next.ready.token, now: now)
                return erasures.putBack(next.ready, in: group)
            }
            _ = endRead(next.ready.token)
        }
    }

    /// - Returns: false if the erasure goes on with the next tick.
    private func advance(_ erasure: PendingErasure, with traces: inout ShardMachine.Traces) -> Bool {
        guard let replica = shardReplica(erasure.group), replica.servingTerm == erasure.term, mayServe(replica) else {
            reject(erasure.request, .moving)
            return true
        }
        let conditions = erasureConditions(of: replica)
        let step = erasure.nextStep(
            with: &traces, in: &replica.shard, indexing: &erasureIndexing, conditions, settings, salt: salt)
        return perform(step, for: erasure.request, in: replica)
    }

    private func erasureConditions(of replica: ShardReplica) -> PendingErasure.Conditions {
        PendingErasure.Conditions(
            isFenced: isFenced(replica), diskFailure: disk.isImpaired ? disk.failure : nil,
            time: time, now: now)
    }

    /// - Returns: false if the erasure goes on with the next tick.
    private func perform(_ step: PendingErasure.Step, for pending: OpenRequest, in replica: ShardReplica) -> Bool {
        switch step {
        case .load(let load): park(pending, load, replica)
        case .waitForFence: enqueue(pending, in: replica)
        case .reject(let failure): reject(pending, failure)
        case .refuse(let failure, let awaitsProposals):
            let index = awaitsProposals ? replica.raft.lastIndex : replica.applied
            respondOnceConfirmed(.failed(failure), after: index, for: pending, in: replica)
        case .respond(let earlier): respond(to: pending, with: earlier, in: replica)
        case .keepIndexing: return false
        case .proposeKeys(let record):
            if propose(record, in: replica) != nil { return false }
            reject(pending, .moving)
        case .propose(let keys, let record, let revision):
            // Keys without their erasure change nothing.
            guard keys.allSatisfy({ propose($0, in: replica) != nil }),
                let (index, term) = propose(record.payload, in: replica)
            else {
                reject(pending, .moving)
                break
            }
            replica.shard.proposed(record, at: index, term: term)
            notice("erases an entity", group: replica.group, isMinor: true)
            respond(to: pending, with: ErasureEntry(index: index, term: term, revision: revision), in: replica)
        }
        return true
    }

    private func respond(to pending: OpenRequest, with erasure: ErasureEntry, in replica: ShardReplica) {
        let term = erasure.term ?? replica.raft.snapshotPoint(at: erasure.index)?.term ?? replica.raft.term
        let receipt = ErasureReceipt(index: erasure.index, term: term, revision: erasure.revision)
        respondOnceCommitted(.json(receipt), at: erasure.index, for: pending, in: replica)
    }

    // MARK: A follower applies it

    /// The next committed entry, unless the replica must defer it; see `ErasureIndexing`.
    /// - Parameter start: the last entry that the replica had applied before this step.
    @inline(__always)
    func nextEntryToApply(in replica: ShardReplica, since start: LogIndex) -> Entry? {
        guard let entry = replica.raft.committedEntry(after: replica.applied) else {
            replica.hasDeferredEntries = false
            return nil
        }
        // A leader begins to serve only when it has applied all earlier entries, and it has indexed for its own.
        guard replica.servingTerm != replica.raft.term, mustDefer(entry, in: replica, since: start) else {
            return entry
        }
        replica.hasDeferredEntries = true
        keepActive(replica)
        return nil
    }

    private func mustDefer(_ entry: Entry, in replica: ShardReplica, since start: LogIndex) -> Bool {
        // The entries that have gathered meanwhile would be a long step too.
        if replica.hasDeferredEntries, entry.index - start > settings.deferredEntriesPerStep { return true }
        guard let pepper = replica.shard.firstPepper(in: entry) else { return false }
        return !erasureIndexing.index(&replica.shard, by: pepper, settings)
    }

    /// Call it with each tick.
    func applyDeferredEntries() {
        erasureIndexing.beginTick()
        for replica in activeReplicas.shards where replica.hasDeferredEntries {
            applyCommitted(replica)
            followRole(replica)
        }
    }

    // MARK: The nodes report their wipes

    /// The shell calls it before each tick. The state must include every batch that `persisted` has reported.
    package func wipeReported(_ state: WipeState) { wipes.journalReported(state) }

    /// Responds with what the nodes have reported so far, and asks again those that are not clean.
    func answerErasureProgress(_ index: LogIndex, _ pending: OpenRequest, _ replica: ShardReplica) {
        let replicas = replica.raft.configuration.members
        let members = (directory?.members ?? []).filter { $0.status != .removed }.map(\.id)
        let nodes = Set(members + replicas).sorted().map { id in
            Wipes.Node(
                id: id, isReplica: replicas.contains(id), isReachable: isReachable(id),
                isDiskImpaired: id == node ? disk.isImpaired : !isFit(id))
        }
        let progress = wipes.progress(of: index, in: replica.group, on: nodes)
        for member in progress.pending.map(\.node) {
            if member == node {
                checkWipe(of: replica.group, through: index, for: node)
            } else {
                post(.wipeWanted(group: replica.group, index: index), to: member)
            }
        }
        respondOnceConfirmed(.json(progress), after: replica.applied, for: pending, in: replica)
    }

    /// A replica begins its check only when it has a checkpoint after the erasure. The leader asks again until then.
    func checkWipe(of group: GroupID, through index: LogIndex, for leader: NodeID) {
        let replica = replica(group)
        if let replica, replica.checkpoints.written < index { return }
        let report = WipeReport(group: group, index: index, hasReplica: replica != nil)
        wipes.check(report, for: leader, batches: disk.batchesGiven, now: now)
    }

    /// Call it with each tick.
    func reportWipes() {
        for (leader, report) in wipes.tick(batches: disk.batchesDurable, now: now) {
            if leader == node { wipes.heard(report, from: node) } else { post(.wipe(report: report), to: leader) }
        }
    }
}
