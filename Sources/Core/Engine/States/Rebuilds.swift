internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Callers that wait until entities are rebuilt from their events; decides when each has its answer.
struct Rebuilds {
    /// For each request, as the node's loop replays them one after the other.
    static let entitiesMax = 256

    private var callers: [(pending: OpenRequest, waiting: Set<[UInt8]>, report: RebuildReport)] = []

    var origins: [Origin] { callers.map(\.pending.origin) }

    func isAwaited(_ entity: [UInt8]) -> Bool { callers.contains { $0.waiting.contains(entity) } }

    mutating func add(_ pending: OpenRequest, _ entities: [[UInt8]]) {
        callers.append((pending, Set(entities), RebuildReport(remade: 0, kept: [])))
    }

    /// - Parameter stored: what the journal returned: nil if the entity does not exist, with a state if events are missing.
    /// - Returns: the callers that wait for nothing more.
    mutating func finish(_ entity: [UInt8], _ stored: StoredState?) -> [(pending: OpenRequest, report: RebuildReport)] {
        for position in callers.indices where callers[position].waiting.remove(entity) != nil {
            guard let stored else { continue }
            if stored.state.isEmpty {
                callers[position].report.remade += 1
            } else {
                callers[position].report.kept.append(String(decoding: entity, as: UTF8.self))
            }
        }
        defer { callers.removeAll { $0.waiting.isEmpty } }
        return callers.filter(\.waiting.isEmpty).map { ($0.pending, $0.report) }
    }

    mutating func take(where isOver: (_ arrived: Instant) -> Bool) -> [Origin] {
        guard !callers.isEmpty else { return [] }
        defer { callers.removeAll { isOver($0.pending.arrived) } }
        return callers.filter { isOver($0.pending.arrived) }.map(\.pending.origin)
    }
}

/// Rebuilds states from their events, on this replica alone.
extension Engine {
    func rebuild(_ entities: [[UInt8]], _ pending: OpenRequest, _ replica: Replica) {
        guard replica.isShard, !entities.isEmpty, entities.count <= Rebuilds.entitiesMax else {
            return reject(pending, .malformed("1 to \(Rebuilds.entitiesMax) entities of a shard are rebuilt at once"))
        }
        // States made by other code would be wrong.
        guard mayServe(replica) else { return reject(pending, unserved(replica)) }
        for entity in entities { replica.shard!.rebuild(entity) }
        replica.rebuilds.add(pending, entities)
        keepActive(replica)
        advanceRebuilds(of: replica)
    }

    /// Few at a time, so that other requests are not delayed.
    private static let rebuildsAtOnce = 16

    func advanceRebuilds(of replica: Replica) {
        guard replica.shard?.hasRebuilds ?? false, !replica.isInstalling else { return }
        let underWay = replica.callers.parked.keys.count { $0.isRebuild }
        for load in replica.shard!.loadsForRebuilds(limit: Self.rebuildsAtOnce - underWay) { want(load, replica) }
    }

    /// An entity's events have been read, if they all exist.
    func rebuildLoaded(_ load: LoadRequest, _ result: LoadResult, _ replica: Replica) {
        let entity = load.entity
        // The next tick asks for further events.
        keepActive(replica)
        guard !replica.shard!.isRebuilding(entity) else {
            // Too late: the journal has newer events.
            if replica.rebuilds.isAwaited(entity) { replica.shard!.rebuild(entity) }
            return
        }
        let name = String(decoding: entity, as: UTF8.self)
        if replica.servingTerm != nil, replica.shard!.quarantines.contains(name) {
            note(.release(name), in: replica)
            recordNotes()
        }
        if result.state?.state.isEmpty ?? true { quarantine.remove(entity, of: replica.group) }
        for caller in replica.rebuilds.finish(entity, result.state) {
            let response = Response.json(caller.report)
            // The answer also means that a quarantine is over, so it waits for the commit.
            if replica.servingTerm != nil {
                respondOnceConfirmed(response, after: replica.raft.lastIndex, for: caller.pending, in: replica)
            } else {
                respond(to: caller.pending.origin, response)
            }
        }
        advanceRebuilds(of: replica)
    }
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
    func noteQuarantine(of entity: [UInt8], _ reason: String, _ replica: Replica) {
        guard quarantine.insert(entity, of: replica.group, because: reason) else { return }
        notice("an entity is in quarantine", group: replica.group, detail: reason)
    }
}
