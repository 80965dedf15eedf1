internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// The migration of a replica's stored states to this program's version of the kind's code.
struct StateMigration {
    fileprivate var pass: Pass?
    /// The code id of all states on disk, once a pass has ended.
    fileprivate var codeID: UInt32 = 0

    var isUnderWay: Bool { pass != nil }
    var awaitsCheckpoint: Bool { pass?.isComplete ?? false }
}

/// How many events all migrations may still replay before the next tick.
struct MigrationBudget {
    fileprivate var events = 0
}

/// A walk over all stored states, page by page.
private struct Pass {
    /// The next page of states begins after this id.
    var after: [UInt8] = []
    /// The journal has been asked for a page.
    var isAsked = false
    /// There is no further page.
    var isLast = false
    /// Entities of the newest page that are still to be loaded, last one first, and those being loaded.
    var waiting: [[UInt8]] = []
    var loading: Set<[UInt8]> = []

    /// All states are rebuilt; the last of them may still have to be written.
    var isComplete: Bool { isLast && !isAsked && waiting.isEmpty && loading.isEmpty }
}

/// After a rollout, rebuilds the states in each shard's checkpoint with the serving code, also of entities that nobody
/// asks for.
///
/// The shard's log is not trimmed until that is done and on disk: the states may have to be rebuilt from its events
/// (hazard foreign-state).
extension Engine {
    /// Enough to find the events of many entities in one pass through the log, and few enough not to delay callers.
    private static let migrationsAtOnce = 64
    /// Events that are replayed between two ticks while callers wait. They take about a fifth of the loop's time.
    private static let replayedEventsPerTick = 1_500

    func migrateStates() {
        guard !isStopping, !disk.isImpaired else { return }
        // What exceeded the last allowance is deducted from this one.
        migrationBudget.events =
            admission.count > 0 ? min(migrationBudget.events, 0) + Self.replayedEventsPerTick : .max
        let waiting = activeReplicas.filter(isMigrationDue)
        for replica in waiting { keepActive(replica) }
        guard let replica = activeReplicas.first(where: \.migration.isUnderWay) ?? waiting.first else { return }
        guard isMigrationDue(replica) else { return replica.migration.pass = nil }
        if replica.migration.pass == nil { replica.migration.pass = Pass() }
        // A load that was tried in a copy, or that failed, may never be answered, so ask again.
        for entity in replica.migration.pass!.loading.sorted(by: { $0.lexicographicallyPrecedes($1) })
        where !replica.callers.parked.keys.contains(where: { $0.entity == entity }) {
            replica.migration.pass!.loading.remove(entity)
            replica.migration.pass!.waiting.append(entity)
        }
        advanceMigration(of: replica)
    }

    /// Whether the shard's checkpoint may have states made by other code. A kind that has never changed has none.
    private func mayHaveOtherStates(_ replica: Replica) -> Bool {
        // Runs for every shard at every tick: read properties, do not copy the machine.
        guard let version = replica.shard?.runtime.version else { return false }
        return (version > 1 || replica.shard!.forms.isMixed) && replica.migration.codeID != replica.shard!.codeID
    }

    private func isMigrationDue(_ replica: Replica) -> Bool {
        mayHaveOtherStates(replica) && replica.transfers.installing == nil && mayServe(replica)
    }

    private func advanceMigration(of replica: Replica) {
        // No copy of the pass, or each entity would copy the list of those that wait.
        guard replica.migration.pass?.isAsked == false else { return }
        while migrationBudget.events > 0, replica.migration.pass!.loading.count < Self.migrationsAtOnce,
            replica.shard!.dirtyEntities < settings.checkpointEntities,
            let entity = replica.migration.pass!.waiting.popLast()
        {
            load(entity, toMigrateIn: replica)
        }
        if replica.hasUnsavedChanges { replica.checkpoints.noteChanges(now: now) }
        guard replica.migration.pass!.waiting.isEmpty, replica.migration.pass!.loading.isEmpty else { return }
        if !replica.migration.pass!.isLast {
            replica.migration.pass!.isAsked = true
            read(
                .states(at: .zero, after: replica.migration.pass!.after), of: replica,
                for: Origin(caller: .migration(replica.group)))
        } else if !replica.shard!.hasUnwrittenMigrations {
            replica.migration.pass = nil
            replica.migration.codeID = replica.shard!.codeID
        }
    }

    private func load(_ entity: [UInt8], toMigrateIn replica: Replica) {
        guard let load = replica.shard!.migrate(entity) else { return }
        replica.migration.pass!.loading.insert(entity)
        want(load, replica)
    }

    /// The journal has listed the stored states.
    func migrationListed(_ group: GroupID, _ response: Response) {
        guard let replica = replica(group), replica.migration.pass?.isAsked ?? false else { return }
        replica.migration.pass!.isAsked = false
        // After a failed read, ask again with the next tick.
        guard replica.isShard, case .document(let body) = response, let page = try? StateDigests(encoded: body)
        else { return }
        let codeID = replica.shard!.codeID
        replica.migration.pass!.after = page.states.last?.entity ?? replica.migration.pass!.after
        replica.migration.pass!.isLast = page.isLast || page.states.isEmpty
        replica.migration.pass!.waiting = page.states.filter { $0.version != codeID }.map(\.entity).reversed()
        advanceMigration(of: replica)
    }

    /// Something of an entity has been loaded: either its state is there now, or its events are needed next.
    func migrationLoaded(_ entity: [UInt8], _ result: LoadResult, _ replica: Replica) {
        migrationBudget.events -= max(1, result.state?.unappliedCount ?? 0)
        guard replica.migration.pass?.loading.remove(entity) != nil else { return }
        load(entity, toMigrateIn: replica)
        advanceMigration(of: replica)
    }

    /// Whether the serving code made all states in the shard's checkpoint, so that their events may be trimmed.
    func isMigrated(_ replica: Replica) -> Bool {
        !replica.isShard || (mayServe(replica) && !mayHaveOtherStates(replica))
    }
}
