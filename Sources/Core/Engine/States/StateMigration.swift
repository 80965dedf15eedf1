internal import HoldfastPrimitives
internal import HoldfastShards

/// The migration of a replica's stored states to this program's version of the kind's code.
struct Renewal {
    fileprivate var pass: Pass?
    /// The version that made all states on disk, once a pass has ended.
    fileprivate var version: UInt32 = 0

    var isUnderWay: Bool { pass != nil }
    var awaitsCheckpoint: Bool { pass?.isComplete ?? false }
}

/// How many events all migrations may still replay before the next tick.
struct RenewalBudget {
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
    private static let renewalsAtOnce = 64
    /// Events that are replayed between two ticks while callers wait. This costs at most a fifth of the throughput.
    private static let renewedEventsPerTick = 500

    func renewStates() {
        guard !isStopping, !disk.isImpaired else { return }
        // What exceeded the last allowance is deducted from this one.
        renewalBudget.events = admission.count > 0 ? min(renewalBudget.events, 0) + Self.renewedEventsPerTick : .max
        guard let replica = replicas.first(where: { $0.renewal.isUnderWay }) ?? replicas.first(where: isRenewalDue)
        else {
            return
        }
        guard isRenewalDue(replica) else { return replica.renewal.pass = nil }
        if replica.renewal.pass == nil { replica.renewal.pass = Pass() }
        // A load that was tried in a copy, or that failed, may never be answered, so ask again.
        for entity in replica.renewal.pass!.loading.sorted(by: { $0.lexicographicallyPrecedes($1) })
        where !replica.callers.parked.keys.contains(where: { $0.entity == entity }) {
            replica.renewal.pass!.loading.remove(entity)
            replica.renewal.pass!.waiting.append(entity)
        }
        advanceRenewal(of: replica)
    }

    /// Whether the shard's checkpoint may have states made by other code. A kind whose first version still serves has
    /// none.
    private func mayHaveOtherStates(_ replica: Replica) -> Bool {
        // Runs for every shard at every tick: read properties, do not copy the machine.
        guard let version = replica.shard?.runtime.version else { return false }
        return version > 1 && replica.renewal.version != version
    }

    private func isRenewalDue(_ replica: Replica) -> Bool {
        mayHaveOtherStates(replica) && replica.transfers.installing == nil && mayServe(replica)
    }

    private func advanceRenewal(of replica: Replica) {
        guard let renewal = replica.renewal.pass, !renewal.isAsked else { return }
        while renewalBudget.events > 0, replica.renewal.pass!.loading.count < Self.renewalsAtOnce,
            replica.shard!.dirtyEntities < settings.checkpointEntities,
            let entity = replica.renewal.pass!.waiting.popLast()
        {
            load(entity, toRenewIn: replica)
        }
        if replica.hasUnsavedChanges { replica.checkpoints.noteChanges(now: now) }
        guard replica.renewal.pass!.waiting.isEmpty, replica.renewal.pass!.loading.isEmpty else { return }
        if !renewal.isLast {
            replica.renewal.pass!.isAsked = true
            read(.states(at: .zero, after: renewal.after), of: replica, for: Origin(caller: .renewal(replica.group)))
        } else if !replica.shard!.hasUnwrittenRenewals {
            replica.renewal.pass = nil
            replica.renewal.version = replica.shard!.runtime.version
        }
    }

    private func load(_ entity: [UInt8], toRenewIn replica: Replica) {
        guard let load = replica.shard!.renew(entity) else { return }
        replica.renewal.pass!.loading.insert(entity)
        want(load, replica)
    }

    /// The journal has listed the stored states.
    func renewalAnswered(_ group: GroupID, _ response: Response) {
        guard let replica = replica(group), replica.renewal.pass?.isAsked ?? false else { return }
        replica.renewal.pass!.isAsked = false
        // After a failed read, ask again with the next tick.
        guard replica.shard != nil, case .document(let body) = response, let page = try? StateDigests(encoded: body)
        else { return }
        let version = replica.shard!.runtime.version
        replica.renewal.pass!.after = page.states.last?.entity ?? replica.renewal.pass!.after
        replica.renewal.pass!.isLast = page.isLast || page.states.isEmpty
        replica.renewal.pass!.waiting = page.states.filter { $0.version != version }.map(\.entity).reversed()
        advanceRenewal(of: replica)
    }

    /// Something of an entity has been loaded: either its state is there now, or its events are needed next.
    func renewalLoaded(_ entity: [UInt8], _ result: LoadResult, _ replica: Replica) {
        renewalBudget.events -= max(1, result.state?.unappliedCount ?? 0)
        guard replica.renewal.pass?.loading.remove(entity) != nil else { return }
        load(entity, toRenewIn: replica)
        advanceRenewal(of: replica)
    }

    /// Whether the serving code made all states in the shard's checkpoint, so that their events may be trimmed.
    func isRenewed(_ replica: Replica) -> Bool {
        replica.shard == nil || (mayServe(replica) && !mayHaveOtherStates(replica))
    }
}
