internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Walks over a replica's stored states page by page, and decides which are rebuilt with the serving code next: the
/// placeholders, and after a rollout the states of other code. This includes entities that nobody asks for.
///
/// The shard's log is not trimmed until that is done and on disk: the states may have to be rebuilt from its events
/// (hazard foreign-state). Releases up to 0.8 did trim the events of placeholders, so such a state is copied from
/// another replica. If none has it, the pass ends anyway, as the rest of the log cannot help, and is repeated later.
struct StateMigration {
    private struct Pass {
        /// As in `isDone`.
        let codeID: UInt32?
        /// The replicas that may have the states of placeholders.
        var peers: [NodeID]
        /// The next page begins after this id; nil if there is no further page.
        var after: [UInt8]? = []
        /// The journal has been asked for a page.
        var isListing = false
        /// Entities of the newest page that are still to be loaded, last one first, and those being loaded.
        var waiting: [[UInt8]] = []
        var loading: Set<[UInt8]> = []
        /// Its placeholders whose events are trimmed. One is requested at a time, as a response names no entity.
        var lacking: [[UInt8]] = []
        var requested: [UInt8]?
        var asked: [[UInt8]: Set<NodeID>] = [:]
        var copies: [[UInt8]: StoredState] = [:]
        /// How many placeholders no peer could replace.
        var remaining = 0

        var isIdle: Bool { !isListing && waiting.isEmpty && loading.isEmpty && lacking.isEmpty && requested == nil }
    }

    /// Enough to find the events of many entities in one pass through the log, and few enough not to delay callers.
    private static let loadsMax = 64

    private var pass: Pass?
    /// What the last complete pass had, and when it ended.
    private var last: (codeID: UInt32?, peers: [NodeID], remaining: Int, end: Instant)?
    /// How often a pass could not go on. Other shards then go first, so that a damaged row cannot hold them all up.
    private(set) var delays = 0

    var isUnderWay: Bool { pass != nil }
    var mayAdvance: Bool { pass?.isListing == false }
    /// All states are rebuilt; the last of them may still have to be written.
    var awaitsCheckpoint: Bool { pass.map { $0.after == nil && $0.isIdle } ?? false }

    /// - Parameter codeID: the code id that all states must have; nil if only placeholders are replaced.
    func isDone(codeID: UInt32?) -> Bool { last != nil && last?.codeID == codeID }

    /// Placeholders that remain are tried again after the interval, or as soon as another replica can be asked.
    func isRepetitionDue(now: Instant, interval: Span, peers: () -> [NodeID]) -> Bool {
        guard let last, last.remaining > 0 else { return false }
        return now - last.end >= interval || !peers().allSatisfy(last.peers.contains)
    }

    mutating func begin(codeID: UInt32?, peers: [NodeID]) { pass = Pass(codeID: codeID, peers: peers) }

    /// Repeats the loads that are lost: one that failed or was tried in a copy may never be answered.
    mutating func resume(isLoading: ([UInt8]) -> Bool) {
        for entity in pass!.loading.sorted(by: { $0.lexicographicallyPrecedes($1) }) where !isLoading(entity) {
            pass!.loading.remove(entity)
            pass!.waiting.append(entity)
        }
    }

    mutating func abandon() { pass = nil }

    /// - Returns: how many placeholders remain.
    mutating func finish(now: Instant) -> Int {
        guard let ended = pass.take() else { return 0 }
        last = (ended.codeID, ended.peers, ended.remaining, now)
        return ended.remaining
    }

    /// The id after which to list states now; nil until the last page is migrated, and at the end.
    mutating func nextPage() -> [UInt8]? {
        guard pass?.isIdle == true, let after = pass?.after else { return nil }
        pass!.isListing = true
        (pass!.asked, pass!.copies) = ([:], [:])
        return after
    }

    /// - Parameter page: nil if the read failed; `nextPage` then repeats it.
    /// - Returns: whether the page was accepted.
    mutating func listed(_ page: StateDigests?) -> Bool {
        guard pass?.isListing == true else { return false }
        pass!.isListing = false
        guard let page else {
            delays += 1
            return false
        }
        let codeID = pass!.codeID
        let due = page.states.filter { $0.mayBePlaceholder || (codeID != nil && $0.version != codeID) }
        pass!.after = page.isLast ? nil : page.states.last?.entity
        pass!.waiting = due.map(\.entity).reversed()
        return true
    }

    mutating func nextEntity() -> [UInt8]? {
        (pass?.loading.count ?? 0) < Self.loadsMax ? pass?.waiting.popLast() : nil
    }

    mutating func beginLoad(of entity: [UInt8]) { pass?.loading.insert(entity) }

    /// - Returns: whether the pass waited for it.
    mutating func endLoad(of entity: [UInt8]) -> Bool { pass?.loading.remove(entity) != nil }

    // MARK: Copies from other replicas

    var awaitsCopy: Bool { pass?.requested != nil }

    mutating func wantCopy(of entity: [UInt8]) { pass?.lacking.append(entity) }

    /// Which state to request from whom; nil if a request is open, or none is needed.
    mutating func nextRequest(isReachable: (NodeID) -> Bool) -> (entity: [UInt8], peer: NodeID)? {
        guard pass != nil, !awaitsCopy else { return nil }
        while let entity = pass!.lacking.popLast() {
            pass!.peers.removeAll { !isReachable($0) }
            let asked = pass!.asked[entity] ?? []
            guard let peer = pass!.peers.first(where: { !asked.contains($0) }) else {
                pass!.remaining += 1
                continue
            }
            pass!.asked[entity] = asked.union([peer])
            pass!.requested = entity
            return (entity, peer)
        }
        return nil
    }

    /// The entity is loaded again, as it may have left memory meanwhile.
    /// - Parameter copy: nil if the peer has sent no state.
    mutating func received(_ copy: StoredState?) {
        guard let entity = pass?.requested.take() else { return }
        pass!.copies[entity] = copy
        pass!.waiting.append(entity)
    }

    mutating func takeCopy(of entity: [UInt8]) -> StoredState? { pass?.copies.removeValue(forKey: entity) }

    /// Keeps a copy that is ahead of this replica until the next `resume`. A newer copy might always be ahead.
    mutating func postpone(_ copy: StoredState, of entity: [UInt8]) {
        pass?.copies[entity] = copy
        beginLoad(of: entity)
        delays += 1
    }
}

/// How many events all migrations may still replay before the next tick.
struct MigrationBudget {
    /// While callers wait. They take about a fifth of the loop's time.
    private static let eventsPerTick = 1_500
    private var events = 0

    var isSpent: Bool { events <= 0 }

    /// What exceeded the last allowance is deducted from this one.
    mutating func refill(hasCallers: Bool) { events = hasCallers ? min(events, 0) + Self.eventsPerTick : .max }
    mutating func spend(_ count: Int) { events -= max(1, count) }
}

extension Engine {
    func migrateStates() {
        migrationBudget.refill(hasCallers: admission.count > 0)
        resumeNextMigration()
    }

    /// Shards take turns, and a pass keeps its turn unless it is delayed.
    private func resumeNextMigration() {
        guard !isStopping, !disk.isImpaired else { return }
        var ready: [ShardReplica] = []
        for replica in activeReplicas.shards {
            guard isMigrationDue(replica) else {
                if replica.migration.isUnderWay { replica.migration.abandon() }
                continue
            }
            keepActive(replica)
            // A checkpoint that began without the kind's code may still be adding placeholders.
            if replica.migration.isUnderWay || replica.checkpoints.stage == .idle { ready.append(replica) }
        }
        func rank(_ replica: ShardReplica) -> (Int, Int) {
            (replica.migration.delays, replica.migration.isUnderWay ? 0 : 1)
        }
        guard let replica = ready.min(by: { rank($0) < rank($1) }) else { return }
        if !replica.migration.isUnderWay { beginMigration(of: replica) }
        replica.migration.resume { entity in replica.callers.parked.keys.contains { $0.entity == entity } }
        advanceMigration(of: replica)
    }

    private func isMigrationDue(_ replica: ShardReplica) -> Bool {
        let isDue =
            replica.mayHaveOtherStates
            || replica.migration.isRepetitionDue(now: now, interval: settings.comparisonInterval) {
                comparable(replica)
            }
        return isDue && !replica.isInstalling && mayServe(replica)
    }

    private func beginMigration(of replica: ShardReplica) {
        // A late response to an abandoned pass would be taken for another page, or for another entity's state.
        let caller = Origin.Caller.migration(replica.group)
        for id in forwarded.ids(where: { $0.origin.caller == caller }) { _ = forwarded.take(id) }
        abandonReads(.moving) { $0.origin.caller == caller }
        replica.migration.begin(codeID: replica.requiredCodeID, peers: comparable(replica))
    }

    private func advanceMigration(of replica: ShardReplica) {
        guard replica.migration.mayAdvance else { return }
        while !migrationBudget.isSpent, replica.shard.dirtyEntities < settings.checkpointEntities,
            let entity = replica.migration.nextEntity()
        {
            load(entity, toMigrateIn: replica)
        }
        if let (entity, peer) = replica.migration.nextRequest(isReachable: isFit) {
            requestState(of: entity, from: peer, for: replica)
        } else if let after = replica.migration.nextPage() {
            read(.states(at: .zero, after: after), of: replica, for: Origin(caller: .migration(replica.group)))
        } else if replica.migration.awaitsCheckpoint, !replica.shard.hasUnwrittenMigrations {
            let remaining = replica.migration.finish(now: now)
            if remaining > 0 {
                notice(
                    "has placeholders whose events are trimmed, and no reachable replica has sent their states",
                    group: replica.group, detail: "entities: \(remaining); the node will ask again")
            }
            resumeNextMigration()
        }
    }

    private func load(_ entity: [UInt8], toMigrateIn replica: ShardReplica) {
        if let load = replica.shard.migrate(entity) {
            replica.migration.beginLoad(of: entity)
            return want(load, replica)
        }
        if replica.shard.hasPlaceholder(of: entity) { replacePlaceholder(of: entity, in: replica) }
        noteUnsavedChanges(of: replica)
    }

    private func replacePlaceholder(of entity: [UInt8], in replica: ShardReplica) {
        guard let copy = replica.migration.takeCopy(of: entity) else { return replica.migration.wantCopy(of: entity) }
        crashGuard.willLoad(entity, of: replica.kind)
        let replacement = replica.shard.replacePlaceholder(of: entity, by: copy)
        crashGuard.didRun()
        switch replacement {
        case .done: quarantine.remove(entity, of: replica.group)
        case .tooEarly: replica.migration.postpone(copy, of: entity)
        case .unusable: replica.migration.wantCopy(of: entity)
        }
    }

    /// This is an ordinary local read.
    private func requestState(of entity: [UInt8], from peer: NodeID, for replica: ShardReplica) {
        let query = EntityQuery(kind: replica.kind, entity: entity, name: "", payload: [], consistency: .local)
        // The pass chooses the next peer itself.
        let origin = Origin(caller: .migration(replica.group), reroutes: Forwarded.reroutesMax)
        forward(OpenRequest(request: .query(query), origin: origin, arrived: now), to: peer, of: replica.group)
    }

    /// The journal has listed the stored states, or a peer has responded to `requestState`.
    func migrationListed(_ group: GroupID, _ response: Response) {
        guard let replica = shardReplica(group) else { return }
        guard replica.migration.awaitsCopy else {
            if replica.migration.listed(StateDigests(response)) { advanceMigration(of: replica) }
            return
        }
        let version = replica.shard.runtime.version
        if case .answered(let answer) = response, (answer.stateVersion.number ?? version) == version {
            replica.migration.received(StoredState(revision: answer.revision, state: answer.value, version: version))
        } else {
            replica.migration.received(nil)
        }
        // Any other failure may be this node's own, so the next request waits for a tick.
        if case .failed(let failed) = response, failed.failure.code != .quarantined { return }
        advanceMigration(of: replica)
    }

    /// Something of an entity has been loaded: either its state is there now, or its events are needed next.
    func migrationLoaded(_ entity: [UInt8], _ result: LoadResult, _ replica: ShardReplica) {
        migrationBudget.spend(result.state?.unappliedCount ?? 0)
        guard replica.migration.endLoad(of: entity) else { return }
        load(entity, toMigrateIn: replica)
        advanceMigration(of: replica)
    }

    /// Whether no state in the shard's checkpoint is still to be rebuilt, so that the events may be trimmed.
    func isMigrated(_ replica: Replica) -> Bool {
        guard let replica = replica.asShard else { return true }
        return mayServe(replica) && !replica.mayHaveOtherStates
    }
}

// These run for every shard at every tick: read properties, do not copy the machine.
extension ShardReplica {
    /// Nil for a kind that has never changed, as no other code can have made its states.
    fileprivate var requiredCodeID: UInt32? { shard.runtime.version > 1 || shard.forms.isMixed ? shard.codeID : nil }

    /// Whether the shard's checkpoint may have placeholders, or states made by other code, that no pass has seen.
    fileprivate var mayHaveOtherStates: Bool {
        (shard.mayHavePlaceholders || requiredCodeID != nil) && !migration.isDone(codeID: requiredCodeID)
    }

    /// Nil unless the load makes this code read what other code has stored.
    func converter(of request: LoadRequest, _ result: LoadResult) -> CrashGuard.Converter? {
        guard let codeID = requiredCodeID, !migration.isDone(codeID: codeID), let stored = result.state,
            request.isRebuild || (shard.runtime.mayUpgradeStates && stored.version != codeID)
        else { return nil }
        return servingTerm == nil ? .follower : .leader
    }
}
