internal import DequeModule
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
/// So a shard's owner regularly appends a record without an entity, where every replica takes a checkpoint, and compares
/// hashes of their states. Differing states are rebuilt from their events on every replica, as none is presumed right.
/// If they still differ, the entity is quarantined, and the rest of the shard goes on. It is released when a comparison
/// finds it equal on all replicas. The journals' threads for bulk reads do the work.
struct Comparison {
    /// The shard as its owner sees it now.
    struct Shard {
        /// The owner first, then the reachable voters that run the same code.
        var members: [NodeID]
        var voterCount: Int
        /// The owner's newest durable checkpoint.
        var written: LogIndex
        var quarantines: Set<[UInt8]> = []
        /// A replica that is still being copied is not compared, and may have a wrong state.
        var hasLearners = false
    }

    enum Action: Equatable {
        case askForDigests(at: LogIndex, after: [UInt8], members: [NodeID])
        case rebuild([[UInt8]], members: [NodeID])
        case quarantine([UInt8])
        case release([[UInt8]])
        /// The one entity of the round differs, or not all replicas can be compared.
        case keepQuarantine([UInt8])
    }

    private struct Round {
        /// The entry at which each replica takes a checkpoint.
        var point: LogIndex
        var begun: Instant
        /// The only entity that it compares; nil for all.
        var target: [UInt8]?
        /// The next page begins after this id.
        var after: [UInt8]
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

    /// Whether it is in the node's `ComparisonQueue`.
    var isQueued = false

    var isUnderWay: Bool { round != nil }
    var target: [UInt8]? { round?.target }
    var hasUncheckedRebuilds: Bool { !rebuilt.isEmpty }

    /// The first call starts the interval.
    mutating func isDue(applied: LogIndex, now: Instant, _ settings: EngineSettings) -> Bool {
        defer { lastEnd = lastEnd ?? now }
        // No new entries, no new states.
        return lastEnd.map { now - $0 >= settings.comparisonInterval } ?? false && applied > through
    }

    /// - Parameter target: a quarantined entity to compare alone. Its round interrupts one for all, which continues later.
    mutating func begin(at point: LogIndex, of target: [UInt8]? = nil, now: Instant) {
        if round?.isRebuilding == true { rebuilt = [] }
        round = Round(point: point, begun: now, target: target, after: target?.dropLast() ?? after)
    }

    mutating func end(isComplete: Bool = false, now: Instant) {
        guard round!.target == nil else { return round = nil }
        // States that differ after an unfinished rebuild are no reason for a quarantine.
        if round!.isRebuilding { rebuilt = [] }
        if isComplete {
            through = round!.point
            after = []
            rebuilt = []
        }
        round = nil
        lastEnd = now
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
        guard missing.isEmpty else { return .askForDigests(at: round.point, after: round.after, members: ask(missing)) }
        // Some may already have a later checkpoint.
        let members = shard.members.filter { round.pages[$0]!.index == round.point }
        guard round.target == nil ? members.count > 1 && members[0] == shard.members[0] : members == shard.members
        else {
            end(now: now)
            return nil
        }
        let pages = members.map { round.pages[$0]! }
        let found = StateDigests.compare(pages)
        compared += UInt64(found.count)
        func isReached(_ entity: [UInt8]) -> Bool { !(found.through?.lexicographicallyPrecedes(entity) ?? false) }
        let isWhole = members.count == shard.voterCount
        let equal = shard.quarantines.filter {
            isWhole && !shard.hasLearners && isReached($0) && !found.differing.contains($0)
                && StateDigests.areComparable($0, in: pages)
        }
        if let target = round.target {
            guard isReached(target) else {
                self.round!.pages = [:]
                self.round!.after = found.through!
                return nil
            }
            end(now: now)
            return equal.contains(target) ? .release([target]) : .keepQuarantine(target)
        }
        let differing = found.differing.filter { !shard.quarantines.contains($0) }
        guard !differing.isEmpty, !settings.broken.contains(.trustStates) else {
            after = found.through ?? []
            self.round!.pages = [:]
            self.round!.after = after
            // Replicas that were away are compared next time.
            if found.through == nil { end(isComplete: isWhole, now: now) }
            return equal.isEmpty ? nil : .release(equal.sorted { $0.lexicographicallyPrecedes($1) })
        }
        if let entity = differing.first(where: rebuilt.contains) {
            // The next round continues behind it, or it would hide all later entities.
            after = differing.last(where: rebuilt.contains)!
            rebuilt = []
            end(isComplete: found.through == nil && after == pages[0].states.last?.entity, now: now)
            // One is enough for an alarm. If the code is wrong, all entities may differ; the others are still served.
            return shard.quarantines.isEmpty ? .quarantine(entity) : nil
        }
        let entities = Array(differing.prefix(Rebuilds.entitiesMax))
        rebuilt.formUnion(entities)
        self.round!.isRebuilding = true
        return .rebuild(entities, members: ask(members.sorted()))
    }

    /// - Returns: those that have no open question.
    private mutating func ask(_ members: [NodeID]) -> [NodeID] { members.filter { round!.asked.insert($0).inserted } }

    /// A replica has sent its digests, or has rebuilt some states.
    mutating func receive(_ response: Response, from member: NodeID, now: Instant, _ settings: EngineSettings) {
        guard round?.asked.remove(member) != nil else { return }
        guard round!.isRebuilding else {
            // A replica that has not reached the entry, or could not answer, is asked again with the next tick.
            guard let page = StateDigests(response), page.index >= round!.point else { return }
            // An empty page that is not the last answers a question of an earlier round.
            if page.index > round!.point || page.isLast || !page.states.isEmpty { round!.pages[member] = page }
            return
        }
        guard case .document = response else { return end(now: now) }
        // Compare again at once, to see whether the rebuild helped.
        if round!.asked.isEmpty {
            round = nil
            lastEnd = now + settings.comparisonInterval * -1
        }
    }
}

/// The shards whose comparison is due, in the order in which they became due. A node compares one at a time.
struct ComparisonQueue {
    fileprivate var waiting: Deque<GroupID> = []
    /// The last one whose comparison began.
    fileprivate var last: GroupID?
}

extension Engine {
    func compareStates(among swept: ArraySlice<Replica>) {
        guard !isStopping, !disk.isImpaired else { return }
        for replica in swept.shards where !replica.comparison.isQueued && isComparisonDue(replica) {
            replica.comparison.isQueued = true
            comparisons.waiting.append(replica.group)
        }
        if let last = comparisons.last.flatMap(shardReplica) {
            if last.comparison.isUnderWay { return advanceComparison(of: last) }
            if last.comparison.hasUncheckedRebuilds, beginComparison(of: last) { return }
        }
        while let group = comparisons.waiting.popFirst() {
            guard let replica = shardReplica(group) else { continue }
            replica.comparison.isQueued = false
            if beginComparison(of: replica) { return }
        }
    }

    private func isComparisonDue(_ replica: ShardReplica) -> Bool {
        replica.servingTerm != nil && replica.comparison.isDue(applied: replica.applied, now: now, settings)
    }

    private func beginComparison(of replica: ShardReplica) -> Bool {
        guard isComparisonDue(replica), replica.rebuilds.isEmpty, mayServe(replica), !isFenced(replica),
            !comparable(replica).isEmpty, let index = propose(.comparisonPoint, in: replica)?.index
        else { return false }
        replica.comparison.begin(at: index, now: now)
        comparisons.last = replica.group
        return true
    }

    /// Finds out whether a quarantined entity can be released, ahead of the queue. Call it with every tick until then.
    func compare(_ entity: [UInt8], in replica: ShardReplica) {
        guard replica.comparison.target != entity else { return advanceComparison(of: replica) }
        guard !isStopping, !disk.isImpaired, mayServe(replica), !isFenced(replica),
            let index = propose(.comparisonPoint, in: replica)?.index
        else { return }
        replica.comparison.begin(at: index, of: entity, now: now)
    }

    /// For a tool that compares the replicas from outside.
    func answerComparisonPoint(_ pending: OpenRequest, _ replica: ShardReplica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired, let index = propose(.comparisonPoint, in: replica)?.index else {
            return reject(pending, .moving)
        }
        respondOnceConfirmed(.document(Array("\(index)".utf8)), after: index, for: pending, in: replica)
    }

    /// The other members that run the same code.
    func comparable(_ replica: ShardReplica) -> [NodeID] {
        replica.raft.configuration.voters.filter {
            $0 != node && isFit($0) && version(of: replica.kind, on: $0) == replica.shard.runtime.version
                && !hasOtherForm(replica, on: $0)
        }
    }

    private func advanceComparison(of replica: ShardReplica) {
        guard replica.servingTerm != nil, mayServe(replica) else { return replica.comparison.end(now: now) }
        let shard = Comparison.Shard(
            members: [node] + comparable(replica), voterCount: replica.raft.configuration.voters.count,
            written: replica.checkpoints.written, quarantines: replica.shard.quarantines,
            hasLearners: !replica.raft.configuration.learners.isEmpty)
        switch replica.comparison.advance(shard, now: now, settings, compared: &tally.statesCompared) {
        case nil: break
        case .askForDigests(let point, let after, let members):
            ask(.stateDigests(at: point, after: after), of: members, replica.group)
        case .rebuild(let entities, let members):
            tally.statesDiffering += UInt64(entities.count)
            notice(
                "replicas differ in states, which are rebuilt from their events", group: replica.group,
                detail: "\(entities.count) entities, the first is “\(String(decoding: entities[0], as: UTF8.self))”")
            ask(.rebuild(entities), of: members, replica.group)
        case .quarantine(let entity):
            let name = String(decoding: entity, as: UTF8.self)
            note(.quarantine(name), in: replica)
            noteQuarantine(of: entity, ShardMachine.quarantineMessage(name, of: replica.kind), replica)
        case .release(let entities):
            for entity in entities { note(.release(String(decoding: entity, as: UTF8.self)), in: replica) }
            notice("a quarantine ends, as the entity's replicas are equal", group: replica.group)
        case .keepQuarantine(let entity): replica.rebuilds.noteUnequal(entity)
        }
    }

    private func ask(_ request: ReplicaRequest, of members: [NodeID], _ group: GroupID) {
        for member in members {
            let inquiry = ReplicaInquiry(node: member, group: group, request)
            let pending = OpenRequest(
                request: .cluster(.replica(inquiry)), origin: Origin(caller: .comparison(group, member)), arrived: now)
            if member == node { dispatch(pending) } else { forward(pending, to: member, of: group) }
        }
    }

    /// The newest entry up to which this replica's states are known to equal the others'. For the simulator.
    package func comparedThrough(_ group: GroupID) -> LogIndex? { shardReplica(group)?.comparison.through }
}
