internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// An attempt of a command whose idempotency key was in the log of the node that it reached.
struct LoggedRetry {
    var command: EntityCommand
    var place: Place

    /// A replica does not remove an entry and get it back within one term. So if two places are equal, the entry was in
    /// the log for all the time between them.
    struct Place: Equatable {
        var index: LogIndex
        var term: Term
        var incarnation: UInt64
    }
}

/// Checks that no node reports a command in its log as not committed (hazard pending-original).
///
/// It judges each attempt. The result of a whole call would hide the fault, because a `CallTable` remembers that an
/// earlier attempt had no response. An application that repeats a key in a new call has no such memory.
extension Simulation {
    /// Called before the engine gets the attempt.
    func noteArrival(of request: Request, token: UInt64, at engine: Engine) {
        guard case .command(let command) = request, case .key(let key)? = command.request else { return }
        // Searching a log is slow, and no log has a key before its first attempt.
        guard !sentKeys.insert(key).inserted else { return }
        loggedRetries[token] = place(of: command, in: engine).map { LoggedRetry(command: command, place: $0) }
    }

    func checkAttempt(_ token: UInt64, _ response: Response, by host: SimulatedHost) {
        guard let retry = loggedRetries.removeValue(forKey: token), case .failed(let failed) = response,
            failed.outcome == .notCommitted, let engine = host.engine,
            place(of: retry.command, in: engine) == retry.place
        else { return }
        let name = retry.command.isAtomic ? "atomic request" : "command"
        fail(
            "node \(host.name) has the \(name) \(retry.command.request?.description ?? "") in entry "
                + "\(retry.place.index), and reports it as not committed: \(failed.failure.message)")
    }

    private func place(of command: EntityCommand, in engine: Engine) -> LoggedRetry.Place? {
        guard let group = engine.group(of: .command(command)), let raft = engine.raft(of: group),
            let applied = engine.applied(of: group), !isRolledBack(command.entity)
        else { return nil }
        func isOriginal(_ entry: Entry) -> Bool {
            entry.hasKey(command.request) && entry.decodedRecord?.entity == command.entity
        }
        var original = raft.entries(from: max(applied, raft.windowBase).next, through: raft.lastIndex)
            .first(where: isOriginal)
        // With a short key window, a shard may have forgotten the key of an applied entry.
        if original == nil, scenario.keyWindows.isEmpty {
            original = watch.log(group).prefix(Int(applied.rawValue)).last(where: isOriginal)
        }
        return original.map {
            LoggedRetry.Place(index: $0.index, term: raft.term, incarnation: raft.persistencePoint.incarnation)
        }
    }
}
