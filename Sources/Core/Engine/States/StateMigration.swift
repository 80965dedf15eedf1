internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// After a rollout, walks over a replica's stored states page by page, and decides which are rebuilt with the serving
/// code next. This includes entities that nobody asks for.
///
/// The shard's log is not trimmed until that is done and on disk: the states may have to be rebuilt from its events
/// (hazard foreign-state).
struct StateMigration {
    private struct Pass {
        /// The next page begins after this id; nil if there is no further page.
        var after: [UInt8]? = []
        /// The journal has been asked for a page.
        var isListing = false
        /// Entities of the newest page that are still to be loaded, last one first, and those being loaded.
        var waiting: [[UInt8]] = []
        var loading: Set<[UInt8]> = []

        var isIdle: Bool { !isListing && waiting.isEmpty && loading.isEmpty }
    }

    /// Enough to find the events of many entities in one pass through the log, and few enough not to delay callers.
    private static let loadsMax = 64

    private var pass: Pass?
    /// The code id of all states on disk, once a pass has ended.
    private(set) var codeID: UInt32 = 0

    var isUnderWay: Bool { pass != nil }
    var mayAdvance: Bool { pass?.isListing == false }
    /// All states are rebuilt; the last of them may still have to be written.
    var awaitsCheckpoint: Bool { pass.map { $0.after == nil && $0.isIdle } ?? false }

    /// Begins a pass, or repeats the loads that are lost: one that failed or was tried in a copy may never be answered.
    mutating func resume(isLoading: ([UInt8]) -> Bool) {
        if pass == nil { pass = Pass() }
        for entity in pass!.loading.sorted(by: { $0.lexicographicallyPrecedes($1) }) where !isLoading(entity) {
            pass!.loading.remove(entity)
            pass!.waiting.append(entity)
        }
    }

    mutating func abandon() { pass = nil }
    mutating func finish(codeID: UInt32) {
        pass = nil
        self.codeID = codeID
    }

    /// The id after which to list states now; nil until the last page is migrated, and at the end.
    mutating func nextPage() -> [UInt8]? {
        guard pass?.isIdle == true, let after = pass?.after else { return nil }
        pass!.isListing = true
        return after
    }

    /// - Parameter page: nil if the read failed; `nextPage` then repeats it.
    /// - Returns: whether the page was accepted.
    mutating func listed(_ page: StateDigests?, codeID: UInt32) -> Bool {
        guard pass?.isListing == true else { return false }
        pass!.isListing = false
        guard let page else { return false }
        pass!.after = page.isLast ? nil : page.states.last?.entity
        pass!.waiting = page.states.filter { $0.version != codeID }.map(\.entity).reversed()
        return true
    }

    mutating func nextEntity() -> [UInt8]? {
        (pass?.loading.count ?? 0) < Self.loadsMax ? pass?.waiting.popLast() : nil
    }

    mutating func beginLoad(of entity: [UInt8]) { pass?.loading.insert(entity) }

    /// - Returns: whether the pass waited for it.
    mutating func endLoad(of entity: [UInt8]) -> Bool { pass?.loading.remove(entity) != nil }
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
        guard !isStopping, !disk.isImpaired else { return }
        migrationBudget.refill(hasCallers: admission.count > 0)
        let waiting = activeReplicas.shards.filter(isMigrationDue)
        for replica in waiting { keepActive(replica) }
        guard let replica = activeReplicas.shards.first(where: \.migration.isUnderWay) ?? waiting.first else { return }
        guard isMigrationDue(replica) else { return replica.migration.abandon() }
        replica.migration.resume { entity in replica.callers.parked.keys.contains { $0.entity == entity } }
        advanceMigration(of: replica)
    }

    private func isMigrationDue(_ replica: ShardReplica) -> Bool {
        replica.mayHaveOtherStates && !replica.isInstalling && mayServe(replica)
    }

    private func advanceMigration(of replica: ShardReplica) {
        guard replica.migration.mayAdvance else { return }
        while !migrationBudget.isSpent, replica.shard.dirtyEntities < settings.checkpointEntities,
            let entity = replica.migration.nextEntity()
        {
            load(entity, toMigrateIn: replica)
        }
        if let after = replica.migration.nextPage() {
            read(.states(at: .zero, after: after), of: replica, for: Origin(caller: .migration(replica.group)))
        } else if replica.migration.awaitsCheckpoint, !replica.shard.hasUnwrittenMigrations {
            replica.migration.finish(codeID: replica.shard.codeID)
        }
    }

    private func load(_ entity: [UInt8], toMigrateIn replica: ShardReplica) {
        guard let load = replica.shard.migrate(entity) else { return noteUnsavedChanges(of: replica) }
        replica.migration.beginLoad(of: entity)
        want(load, replica)
    }

    /// The journal has listed the stored states.
    func migrationListed(_ group: GroupID, _ response: Response) {
        guard let replica = shardReplica(group) else { return }
        let codeID = replica.shard.codeID
        if replica.migration.listed(StateDigests(response), codeID: codeID) { advanceMigration(of: replica) }
    }

    /// Something of an entity has been loaded: either its state is there now, or its events are needed next.
    func migrationLoaded(_ entity: [UInt8], _ result: LoadResult, _ replica: ShardReplica) {
        migrationBudget.spend(result.state?.unappliedCount ?? 0)
        guard replica.migration.endLoad(of: entity) else { return }
        load(entity, toMigrateIn: replica)
        advanceMigration(of: replica)
    }

    /// Whether the serving code made all states in the shard's checkpoint, so that their events may be trimmed.
    func isMigrated(_ replica: Replica) -> Bool {
        guard let replica = replica.asShard else { return true }
        return mayServe(replica) && !replica.mayHaveOtherStates
    }
}

extension ShardReplica {
    /// Whether the shard's checkpoint may have states made by other code. A kind that has never changed has none.
    fileprivate var mayHaveOtherStates: Bool {
        // Runs for every shard at every tick: read properties, do not copy the machine.
        (shard.runtime.version > 1 || shard.forms.isMixed) && migration.codeID != shard.codeID
    }
}
