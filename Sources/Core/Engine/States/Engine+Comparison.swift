internal import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// A comparison of the states that a shard's replicas made from the same entries.
struct Comparison {
    /// The entry at which each of them takes a checkpoint.
    var mark: LogIndex
    var begun: Instant
    /// Whose answer is awaited.
    var asked: Set<NodeID> = []
    var pages: [NodeID: StateDigests] = [:]
    /// Differing states are being rebuilt from their events.
    var isRemaking = false
}

/// What a shard's owner knows about comparisons in its term.
struct ComparedStates {
    /// When the last one ended; at first, when this node became the owner.
    var at: Instant?
    /// All states as of this entry have been compared.
    var through = LogIndex.zero
    /// An unfinished comparison continues after this id.
    var after: [UInt8] = []
    /// Entities that differed and have been rebuilt since.
    var remade: Set<[UInt8]> = []
}

/// Replicas that apply the same entries with the same code have the same states. A flipped bit in memory, an `apply`
/// that depends on more than its events, or changed code without a new version breaks this, and callers would notice
/// only after a failover (hazard differing-states).
///
/// So a shard's owner now and then appends an empty entry, at which every replica takes a checkpoint, and compares
/// hashes of their states. Differing states are rebuilt from their events on every replica, as none is presumed right.
/// If they still differ, the entity is quarantined, and the rest of the shard goes on. The journals' threads for bulk
/// reads do the work.
extension Engine {
    func compareStates() {
        guard !isStopping, !disk.isImpaired else { return }
        if let replica = replicas.first(where: { $0.comparison != nil }) { return compare(replica) }
        for replica in replicas where isComparisonDue(replica) {
            guard let index = appendMark(to: replica) else { continue }
            replica.comparison = Comparison(mark: index, begun: now)
            return
        }
    }

    private func isComparisonDue(_ replica: Replica) -> Bool {
        guard replica.servingTerm != nil, replica.shard != nil else { return false }
        guard let last = replica.compared.at else {
            replica.compared.at = now
            return false
        }
        // No new entries, no new states.
        return now - last >= settings.comparisonInterval && replica.applied > replica.compared.through
            && mayServe(replica) && !isHeld(replica)
            && !comparable(replica).isEmpty
    }

    /// Appends an empty entry; nil if that is not possible now.
    private func appendMark(to replica: Replica) -> LogIndex? {
        let payload = replica.shard!.versionRecord(replica.shard!.version, wall: time, at: now, salt: salt())
        guard case .appended(let index, _) = replica.raft.propose(.record, payload, into: &replica.outputs) else {
            return nil
        }
        touch(replica)
        return index
    }

    /// For a tool that compares the replicas from outside.
    func mark(_ pending: Pending, _ replica: Replica) {
        guard !isHeld(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired, let index = appendMark(to: replica) else {
            return respond(to: pending.origin, .failed(.moving))
        }
        hold(.document(Array("\(index)".utf8)), after: index, for: pending, in: replica)
    }

    /// The other members that run the same code.
    private func comparable(_ replica: Replica) -> [NodeID] {
        replica.raft.configuration.voters.filter {
            $0 != node && isFit($0) && version(of: replica.kind, on: $0) == replica.shard!.runtime.version
        }
    }

    private func compare(_ replica: Replica) {
        let (mark, begun) = (replica.comparison!.mark, replica.comparison!.begun)
        guard replica.servingTerm != nil, mayServe(replica), now - begun < settings.comparisonPatience,
            replica.checkpoints.written <= mark
        else {
            return end(replica)
        }
        guard !replica.comparison!.isRemaking, replica.checkpoints.written == mark else { return }
        let members = [node] + comparable(replica)
        let missing = members.filter { replica.comparison!.pages[$0] == nil }
        guard !missing.isEmpty else { return judge(replica) }
        ask(.states(at: mark, after: replica.compared.after), of: missing, replica)
    }

    private func ask(_ question: ReplicaInquiry.Question, of members: [NodeID], _ replica: Replica) {
        let members = members.filter { !replica.comparison!.asked.contains($0) }
        // Some may answer at once.
        replica.comparison!.asked.formUnion(members)
        for member in members {
            let request = Request.cluster(
                .replica(ReplicaInquiry(node: member, group: replica.group, question: question)))
            let pending = Pending(
                request: request, origin: Origin(caller: .comparison(replica.group, member)), hops: 0, arrived: now)
            if member == node { dispatch(pending) } else { forward(pending, to: member, of: replica.group) }
        }
    }

    /// A replica has sent its hashes, or has rebuilt some states.
    func compared(_ group: GroupID, _ member: NodeID, _ response: Response) {
        guard let replica = replica(group), replica.comparison?.asked.remove(member) != nil else { return }
        if replica.comparison!.isRemaking {
            guard replica.comparison!.asked.isEmpty else { return }
            // Compare again at once, to see whether the rebuild helped.
            replica.comparison = nil
            replica.compared.at = now + settings.comparisonInterval * -1
            return
        }
        // A replica that has not reached the entry, or could not answer, is asked again with the next tick.
        guard case .document(let body) = response, let page = try? StateDigests(encoded: body),
            page.index >= replica.comparison!.mark
        else { return }
        replica.comparison!.pages[member] = page
    }

    private func judge(_ replica: Replica) {
        let mark = replica.comparison!.mark
        // Some may already have a later checkpoint.
        let members = replica.comparison!.pages.filter { $0.value.index == mark }
        guard members.count > 1, members[node] != nil else { return end(replica) }
        let found = StateDigests.compare(members.keys.sorted().map { members[$0]! })
        tally.statesCompared += UInt64(found.count)
        let differing = found.differing.filter {
            !replica.shard!.quarantines.contains(String(decoding: $0, as: UTF8.self))
        }
        guard !differing.isEmpty, !settings.broken.contains(.trustStates) else {
            replica.comparison!.pages = [:]
            replica.compared.after = found.through ?? []
            // Replicas that were away are compared next time.
            if found.through == nil {
                end(replica, isComplete: members.count == replica.raft.configuration.voters.count)
            }
            return
        }
        if let entity = differing.first(where: replica.compared.remade.contains) {
            quarantine(entity, replica)
            return end(replica, isComplete: true)
        }
        let entities = Array(differing.prefix(Self.remakesMax))
        tally.statesDiffering += UInt64(entities.count)
        notice(
            "replicas differ in states, which are made again from their events", group: replica.group,
            detail: "\(entities.count) entities, the first is “\(String(decoding: entities[0], as: UTF8.self))”")
        replica.compared.remade.formUnion(entities)
        replica.comparison!.isRemaking = true
        ask(.remake(entities), of: members.keys.sorted(), replica)
    }

    /// One quarantined entity is enough for an alarm: if the code is wrong, all entities may differ, and the others are
    /// served as before.
    private func quarantine(_ entity: [UInt8], _ replica: Replica) {
        guard replica.shard!.quarantines.isEmpty else { return }
        let name = String(decoding: entity, as: UTF8.self)
        note(.quarantine(name), in: replica)
        noteQuarantine(of: entity, ShardMachine.quarantineMessage(name, of: replica.kind), replica)
    }

    private func end(_ replica: Replica, isComplete: Bool = false) {
        if isComplete {
            replica.compared.through = replica.comparison!.mark
            replica.compared.after = []
            replica.compared.remade = []
        }
        replica.comparison = nil
        replica.compared.at = now
    }

    /// The newest entry up to which this replica's states are known to equal the others'. For the simulator.
    package func comparedThrough(_ group: GroupID) -> LogIndex? { replica(group)?.compared.through }
}
