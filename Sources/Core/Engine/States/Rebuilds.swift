internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Callers that wait until entities are rebuilt from their events; decides when each has its answer.
struct Rebuilds {
    /// For each request, as the node's loop replays them one after the other.
    static let entitiesMax = 256

    enum Stage {
        case replaying
        /// A crash would bring the former states back, so the caller waits for a checkpoint.
        case unwritten, writing
        /// On the owner, the caller still waits while a quarantine may end.
        case durable
    }

    struct Caller {
        /// Nil after it was told to ask again: its next request for these entities continues here.
        fileprivate var origin: Origin?
        /// When it asked, or was told to ask again.
        fileprivate var since: Instant
        let entities: [[UInt8]]
        /// As `Checkpoints.replacements` at its beginning.
        let replacements: Int
        fileprivate(set) var stage = Stage.replaying
        /// The entities whose events are not read yet.
        fileprivate var waiting: Set<[UInt8]>
        /// The quarantined entities that a comparison has found unequal since.
        fileprivate var unequal: Set<[UInt8]> = []
        fileprivate var report = RebuildReport(remade: 0, kept: [])
    }

    private(set) var callers: [Caller] = []

    var isEmpty: Bool { callers.isEmpty }
    var origins: [Origin] { callers.compactMap(\.origin) }
    var awaitsCheckpoint: Bool { callers.contains { $0.stage == .unwritten } }

    func isAwaited(_ entity: [UInt8]) -> Bool { callers.contains { $0.waiting.contains(entity) } }

    mutating func add(_ pending: OpenRequest, _ entities: [[UInt8]], replacements: Int) {
        callers.append(
            Caller(
                origin: pending.origin, since: pending.arrived, entities: entities, replacements: replacements,
                waiting: Set(entities)))
    }

    /// Continues the rebuild of a caller that asks again. A new one might take longer than a request each time.
    ///
    /// - Returns: whether there is one.
    mutating func resume(_ pending: OpenRequest, _ entities: [[UInt8]]) -> Bool {
        guard let position = callers.firstIndex(where: { $0.origin == nil && $0.entities == entities }) else {
            return false
        }
        callers[position].origin = pending.origin
        callers[position].since = pending.arrived
        return true
    }

    /// Forgets the callers that have not asked again.
    ///
    /// - Returns: those whose request has expired, with the report if their states are on disk.
    mutating func expire(before oldest: Instant, now: Instant) -> [(origin: Origin, report: RebuildReport?)] {
        takeCallers { $0.since < oldest }.compactMap { expired in
            guard let origin = expired.origin else { return nil }
            if expired.stage == .durable { return (origin, expired.report) }
            var caller = expired
            caller.origin = nil
            caller.since = now
            callers.append(caller)
            return (origin, nil)
        }
    }

    /// - Parameter stored: what the journal returned: nil if the entity does not exist, with a state if events are missing.
    mutating func finish(_ entity: [UInt8], _ stored: StoredState?) {
        for position in callers.indices where callers[position].waiting.remove(entity) != nil {
            if callers[position].waiting.isEmpty { callers[position].stage = .unwritten }
            guard let stored else { continue }
            if stored.state.isEmpty {
                callers[position].report.remade += 1
            } else {
                callers[position].report.kept.append(String(decoding: entity, as: UTF8.self))
            }
        }
    }

    mutating func advance(from old: Stage, to new: Stage) {
        for position in callers.indices where callers[position].stage == old { callers[position].stage = new }
    }

    mutating func noteUnequal(_ entity: [UInt8]) {
        for position in callers.indices where callers[position].stage == .durable {
            callers[position].unequal.insert(entity)
        }
    }

    mutating func takeCallers(where isOver: (Caller) -> Bool) -> [Caller] {
        guard !callers.isEmpty else { return [] }
        defer { callers.removeAll(where: isOver) }
        return callers.filter(isOver)
    }

    mutating func takeAll() -> [Origin] { exchange(&callers, with: []).compactMap(\.origin) }
}

/// Rebuilds states from their events, on this replica alone.
extension Engine {
    func rebuild(_ entities: [[UInt8]], _ pending: OpenRequest, _ replica: Replica) {
        guard let replica = replica.asShard, !entities.isEmpty, entities.count <= Rebuilds.entitiesMax else {
            return reject(pending, .malformed("1 to \(Rebuilds.entitiesMax) entities of a shard are rebuilt at once"))
        }
        // States made by other code would be wrong.
        guard mayServe(replica) else { return reject(pending, unserved(replica)) }
        if !replica.rebuilds.resume(pending, entities) {
            for entity in entities { replica.shard.rebuild(entity) }
            // It would judge the states before this rebuild.
            if replica.comparison.target != nil { replica.comparison.end(now: now) }
            replica.rebuilds.add(pending, entities, replacements: replica.checkpoints.replacements)
        }
        keepActive(replica)
        advanceRebuilds(of: replica)
    }

    /// Few at a time, so that other requests are not delayed.
    private static let rebuildsAtOnce = 16

    func advanceRebuilds(of replica: ShardReplica) {
        if !replica.rebuilds.isEmpty { answerRebuilds(of: replica) }
        guard replica.shard.hasRebuilds, !replica.isInstalling else { return }
        let underWay = replica.callers.parked.keys.count { $0.isRebuild }
        for load in replica.shard.loadsForRebuilds(limit: Self.rebuildsAtOnce - underWay) { want(load, replica) }
    }

    private func answerRebuilds(of replica: ShardReplica) {
        let replacements = replica.checkpoints.replacements
        for caller in replica.rebuilds.takeCallers(where: { $0.replacements != replacements }) {
            if let origin = caller.origin { respond(to: origin, .failed(.rebuildReplaced)) }
        }
        // An erasure ends the rebuild of its entity.
        for entity in replica.rebuilds.callers.flatMap(\.waiting) where !replica.shard.isRebuilding(entity) {
            replica.rebuilds.finish(entity, nil)
        }
        if !replica.hasUnsavedChanges {
            replica.rebuilds.advance(from: .unwritten, to: replica.checkpoints.stage == .idle ? .durable : .writing)
        }
        let quarantined = replica.servingTerm == nil ? [] : replica.shard.quarantines
        func inDoubt(_ caller: Rebuilds.Caller) -> [UInt8]? {
            caller.entities.first { quarantined.contains($0) && !caller.unequal.contains($0) }
        }
        let done = replica.rebuilds.takeCallers { $0.origin != nil && $0.stage == .durable && inDoubt($0) == nil }
        for caller in done {
            if let origin = caller.origin { respond(to: origin, .json(caller.report)) }
        }
        if let entity = replica.rebuilds.callers.filter({ $0.stage == .durable }).compactMap(inDoubt).first {
            compare(entity, in: replica)
        }
    }

    func expireRebuilds(of replica: ShardReplica, arrivedBefore oldest: Instant) {
        for (origin, report) in replica.rebuilds.expire(before: oldest, now: now) {
            respond(to: origin, report.map { .json($0) } ?? .failed(.rebuildUnfinished))
        }
    }

    /// An entity's events have been read, if they all exist.
    func rebuildLoaded(_ load: LoadRequest, _ result: LoadResult, _ replica: ShardReplica) {
        let entity = load.entity
        // The next tick asks for further events.
        keepActive(replica)
        guard !replica.shard.isRebuilding(entity) else {
            // Too late: the journal has newer events.
            if replica.rebuilds.isAwaited(entity) { replica.shard.rebuild(entity) }
            return
        }
        if result.state?.state.isEmpty ?? true { quarantine.remove(entity, of: replica.group) }
        if replica.rebuilds.isAwaited(entity), !unorderedKinds.contains(replica.kind) {
            crashGuard.willLoad(entity, of: replica.kind)
            if replica.shard.isWrittenInVaryingOrder(entity) { unorderedKinds.insert(replica.kind) }
            crashGuard.didRun()
        }
        replica.rebuilds.finish(entity, result.state)
        advanceRebuilds(of: replica)
        // A whole kind takes thousands of requests, which should not each wait for a tick.
        if replica.rebuilds.awaitsCheckpoint { beginCheckpoints() }
    }
}

extension RequestFailure {
    fileprivate static let rebuildUnfinished = RequestFailure(
        .unknown, .timedOut, "the rebuild is not on disk yet, and goes on. Ask again to learn its result.")

    fileprivate static let rebuildReplaced = RequestFailure(
        .unknown, .unavailable, "the leader's checkpoint has replaced this node's states during the rebuild. Ask again."
    )
}

/// The requested entities that this program cannot read, each with its reason, up to a limit.
struct Quarantine {
    private var reasons: [GroupID: [[UInt8]: String]] = [:]
    private static let countMax = 1_024

    var count: Int { reasons.values.reduce(0) { $0 + $1.count } }

    subscript(group: GroupID) -> [[UInt8]: String] { reasons[group] ?? [:] }

    /// - Returns: whether it was added.
    mutating func insert(_ entity: [UInt8], of group: GroupID, because reason: String) -> Bool {
        guard reasons[group]?[entity] == nil, count < Self.countMax else { return false }
        reasons[group, default: [:]][entity] = reason
        return true
    }

    mutating func remove(_ entity: [UInt8], of group: GroupID) { reasons[group]?[entity] = nil }
}

extension Engine {
    /// Logged once for each entity, so that the operator learns of it as well as the caller.
    func noteQuarantine(of entity: [UInt8], _ reason: String, _ replica: ShardReplica) {
        guard quarantine.insert(entity, of: replica.group, because: reason) else { return }
        notice("an entity is in quarantine", group: replica.group, detail: reason)
    }
}
