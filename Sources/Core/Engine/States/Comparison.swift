internal import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Decides when a shard's owner compares the replicas' states, and what it does if they differ. Lasts for one term.
///
/// Replicas that apply the same entries with the same code have the same states. A flipped bit in memory, an `apply`
/// that depends on more than its events, or changed code without a new version breaks this, and callers would notice
/// only after a failover (hazard differing-states).
///
/// So a shard's owner now and then appends an empty entry, at which every replica takes a checkpoint, and compares
/// hashes of their states. Differing states are rebuilt from their events on every replica, as none is presumed right.
/// If they still differ, the entity is quarantined, and the rest of the shard goes on. The journals' threads for bulk
/// reads do the work.
struct Comparison {
    /// The shard as its owner sees it now.
    struct Shard {
        /// The owner first, then the reachable voters that run the same code.
        var members: [NodeID]
        var voterCount: Int
        /// The owner's newest durable checkpoint.
        var written: LogIndex
        var quarantines: Set<String> = []
    }

    enum Action: Equatable {
        case askForDigests(at: LogIndex, after: [UInt8], members: [NodeID])
        case rebuild([[UInt8]], members: [NodeID])
        case quarantine([UInt8])
    }

    private struct Round {
        /// The entry at which each replica takes a checkpoint.
        var point: LogIndex
        var begun: Instant
        /// Whose answer is awaited.
        var asked: Set<NodeID> = []
        var pages: [NodeID: StateDigests] = [:]
        var isRebuilding = false
    }

    private var round: Round?
    /// When the last round ended; at first, when this node became the owner.
    private var lastEnd: Instant?
    /// All states as of this entry have been compared.
    private(set) var through = LogIndex.zero
    /// An unfinished comparison continues after this id.
    private var after: [UInt8] = []
    /// Entities that differed and have been rebuilt since.
    private var rebuilt: Set<[UInt8]> = []

    var isUnderWay: Bool { round != nil }
    var hasUncheckedRebuilds: Bool { !rebuilt.isEmpty }

    /// The first call starts the interval.
    mutating func isDue(applied: LogIndex, now: Instant, _ settings: EngineSettings) -> Bool {
        defer { lastEnd = lastEnd ?? now }
        // No new entries, no new states.
        return lastEnd.map { now - $0 >= settings.comparisonInterval } ?? false && applied > through
    }

    mutating func begin(at point: LogIndex, now: Instant) { round = Round(point: point, begun: now) }

    mutating func end(isComplete: Bool = false, now: Instant) {
        // States that differ after an unfinished rebuild are no reason for a quarantine.
        if round!.isRebuilding { rebuilt = [] }
        if isComplete { (through, after, rebuilt) = (round!.point, [], []) }
        (round, lastEnd) = (nil, now)
    }

    /// The next step of the round under way.
    /// - Parameter compared: grows by the number of states that it compares.
    mutating func advance(_ shard: Shard, now: Instant, _ settings: EngineSettings, compared: inout UInt64) -> Action? {
        guard let round else { return nil }
        // A rebuild takes checkpoints of its own.
        guard now - round.begun < settings.comparisonPatience, shard.written <= round.point || round.isRebuilding else {
            end(now: now)
            return nil
        }
        guard !round.isRebuilding, shard.written == round.point else { return nil }
        let missing = shard.members.filter { round.pages[$0] == nil }
        guard missing.isEmpty else { return .askForDigests(at: round.point, after: after, members: ask(missing)) }
        // Some may already have a later checkpoint.
        let pages = round.pages.filter { $0.value.index == round.point }
        guard pages.count > 1, pages[shard.members[0]] != nil else {
            end(now: now)
            return nil
        }
        let members = pages.keys.sorted()
        let found = StateDigests.compare(members.map { pages[$0]! })
        compared += UInt64(found.count)
        let differing = found.differing.filter { !shard.quarantines.contains(String(decoding: $0, as: UTF8.self)) }
        guard !differing.isEmpty, !settings.broken.contains(.trustStates) else {
            (self.round!.pages, after) = ([:], found.through ?? [])
            // Replicas that were away are compared next time.
            if found.through == nil { end(isComplete: members.count == shard.voterCount, now: now) }
            return nil
        }
        if let entity = differing.first(where: rebuilt.contains) {
            end(isComplete: true, now: now)
            // One is enough for an alarm. If the code is wrong, all entities may differ; the others are still served.
            return shard.quarantines.isEmpty ? .quarantine(entity) : nil
        }
        let entities = Array(differing.prefix(Rebuilds.entitiesMax))
        rebuilt.formUnion(entities)
        self.round!.isRebuilding = true
        return .rebuild(entities, members: ask(members))
    }

    /// - Returns: those that have no open question.
    private mutating func ask(_ members: [NodeID]) -> [NodeID] { members.filter { round!.asked.insert($0).inserted } }

    /// A replica has sent its digests, or has rebuilt some states.
    mutating func receive(_ response: Response, from member: NodeID, now: Instant, _ settings: EngineSettings) {
        guard round?.asked.remove(member) != nil else { return }
        guard round!.isRebuilding else {
            // A replica that has not reached the entry, or could not answer, is asked again with the next tick.
            if let page = StateDigests(response), page.index >= round!.point { round!.pages[member] = page }
            return
        }
        guard case .document = response else { return end(now: now) }
        // Compare again at once, to see whether the rebuild helped.
        if round!.asked.isEmpty { (round, lastEnd) = (nil, now + settings.comparisonInterval * -1) }
    }
}

extension Engine {
    func compareStates(among swept: ArraySlice<Replica>) {
        guard !isStopping, !disk.isImpaired else { return }
        let last = comparedGroup.flatMap(replica)
        if let last, last.comparison.isUnderWay { return advanceComparison(of: last) }
        let repaired = [last].compactMap { $0 }.filter(\.comparison.hasUncheckedRebuilds)
        for replica in repaired + swept where replica.servingTerm != nil && replica.isShard {
            guard replica.comparison.isDue(applied: replica.applied, now: now, settings), mayServe(replica),
                !isFenced(replica), !comparable(replica).isEmpty, let index = appendComparisonPoint(to: replica)
            else { continue }
            replica.comparison.begin(at: index, now: now)
            return comparedGroup = replica.group
        }
    }

    /// Appends an empty entry; nil if that is not possible now.
    private func appendComparisonPoint(to replica: Replica) -> LogIndex? {
        let payload = replica.shard!.versionRecord(replica.shard!.version, wall: time, at: now, salt: salt())
        return propose(payload, in: replica)?.index
    }

    /// For a tool that compares the replicas from outside.
    func answerComparisonPoint(_ pending: OpenRequest, _ replica: Replica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired, let index = appendComparisonPoint(to: replica) else {
            return reject(pending, .moving)
        }
        respondOnceConfirmed(.document(Array("\(index)".utf8)), after: index, for: pending, in: replica)
    }

    /// The other members that run the same code.
    private func comparable(_ replica: Replica) -> [NodeID] {
        replica.raft.configuration.voters.filter {
            $0 != node && isFit($0) && version(of: replica.kind, on: $0) == replica.shard!.runtime.version
                && !hasOtherForm(replica, on: $0)
        }
    }

    private func advanceComparison(of replica: Replica) {
        guard replica.servingTerm != nil, mayServe(replica) else { return replica.comparison.end(now: now) }
        let shard = Comparison.Shard(
            members: [node] + comparable(replica), voterCount: replica.raft.configuration.voters.count,
            written: replica.checkpoints.written, quarantines: replica.shard!.quarantines)
        switch replica.comparison.advance(shard, now: now, settings, compared: &tally.statesCompared) {
        case nil: break
        case .askForDigests(let point, let after, let members):
            ask(.states(at: point, after: after), of: members, replica.group)
        case .rebuild(let entities, let members):
            tally.statesDiffering += UInt64(entities.count)
            notice(
                "replicas differ in states, which are rebuilt from their events", group: replica.group,
                detail: "\(entities.count) entities, the first is “\(String(decoding: entities[0], as: UTF8.self))”")
            ask(.remake(entities), of: members, replica.group)
        case .quarantine(let entity):
            let name = String(decoding: entity, as: UTF8.self)
            note(.quarantine(name), in: replica)
            noteQuarantine(of: entity, ShardMachine.quarantineMessage(name, of: replica.kind), replica)
        }
    }

    private func ask(_ question: ReplicaInquiry.Question, of members: [NodeID], _ group: GroupID) {
        for member in members {
            let request = Request.cluster(.replica(ReplicaInquiry(node: member, group: group, question: question)))
            let pending = OpenRequest(
                request: request, origin: Origin(caller: .comparison(group, member)), arrived: now)
            if member == node { dispatch(pending) } else { forward(pending, to: member, of: group) }
        }
    }

    /// The newest entry up to which this replica's states are known to equal the others'. For the simulator.
    package func comparedThrough(_ group: GroupID) -> LogIndex? { replica(group)?.comparison.through }
}
