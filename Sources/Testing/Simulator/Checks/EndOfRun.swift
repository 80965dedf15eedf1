internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLinearizability
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Which nodes have reached the owner of which shards since the cluster settled. All must.
struct RouteCheck {
    /// The upper bits of its tokens.
    static let tokens: UInt64 = 0xFFFE

    var asked = Instant.zero
    private(set) var done: Set<UInt64> = []

    static func token(_ host: SimulatedHost, _ shard: ShardRecord) -> UInt64 {
        tokens << 40 | UInt64(host.number) << 32 | UInt64(shard.group.rawValue)
    }

    mutating func answered(_ token: UInt64, _ response: Response) {
        if case .document = response { done.insert(token) }
    }
}

/// The end of a run without faults: every caller must get an answer, the cluster must become complete, and logs must
/// agree.
extension Simulation {
    /// The longest time for each phase after the last fault.
    private static let bound: Span = .seconds(30)

    func checkProgress() {
        if let authorsMistake { return fail(authorsMistake) }
        switch phase {
        case .chaos: return endChaos()
        case .catchingUp(let since):
            guard let missing = missingProgress() else { return endLoad() }
            if now - since >= Self.bound, copiesSingleEntries, areLearnersGaining() {
                phase = .catchingUp(since: now)
            } else if now - since >= Self.bound {
                logReplicas()
                let seconds = Self.bound.milliseconds / 1_000
                return fail("no progress under load: \(missing), at least \(seconds) s after the last fault")
            }
        case .healing(let until):
            if hasRecovered { return scenario.endsWithRestart ? restartAll() : finish() }
            if now >= until, isThrottled, areLearnersGaining() {
                phase = .healing(until: now + Self.bound)
            } else if now >= until {
                return fail(
                    endlessWork ?? "no progress: \(obstacle) \(Self.bound.milliseconds / 1_000) s after the load ended")
            }
        case .restarted(let until):
            if hasRecovered { return finish() }
            if now >= until { return fail("no progress after a restart of all nodes: \(obstacle)") }
        case .over: return
        }
        if isSettled { askEveryNode() }
        after(.milliseconds(50)) { $0.checkProgress() }
    }

    private func endChaos() {
        log("faults are over")
        phase = .catchingUp(since: now)
        network.healAll()
        for host in hosts {
            host.nextWriteFails = false
            host.freeSpace()
            host.stuckUntil = .zero
            resume(host)
            verify(host)
            if host.runsOlderCode || load?.interim != nil { crash(host, isNoticed: true, because: "upgrade") }
            if !host.isRunning, !host.isGone, host.starts > 0 { restart(host, after: span(1, 200)) }
        }
        // An application's commands may cause any amount of work, so nothing says that its replicas can keep up.
        guard scenario.load != .application else { return endLoad() }
        after(.milliseconds(50)) { $0.checkProgress() }
    }

    private func endLoad() {
        log("the load is over")
        phase = .healing(until: now + Self.bound)
        for (offset, entity) in scenario.entityIDs.enumerated() {
            callers[offset % callers.count].required.append(
                Caller.RequiredOperation(action: .increment(by: 1), entity: entity))
            callers[(offset + 1) % callers.count].required.append(
                Caller.RequiredOperation(action: .read, entity: entity))
        }
        awaitRecovery()
    }

    private func awaitRecovery() {
        for number in callers.indices where callers[number].operation == nil { next(number, after: span(1, 20)) }
        isSettled = false
        routes = RouteCheck()
        operatorTasks.ask(.status)
        after(.milliseconds(50)) { $0.checkProgress() }
    }

    func settled(_ body: [UInt8]) {
        guard !isChaos, let status = try? JSON.decode(ClusterStatus.self, from: body) else { return }
        isSettled = status.unsettledReason == nil
        if !isSettled {
            lastStatus = status
            operatorTasks.ask(.status)
        }
    }

    // MARK: Routes

    private var openRoutes: [(host: SimulatedHost, shard: ShardRecord)] {
        hosts.filter { $0.isRunning && !watch.isRemoved($0.node) }.flatMap { host in
            watch.directory.shards.filter { !routes.done.contains(RouteCheck.token(host, $0)) }.map { (host, $0) }
        }
    }

    private func askEveryNode() {
        guard now - routes.asked >= .milliseconds(500) else { return }
        routes.asked = now
        for (host, shard) in openRoutes where host.isResponsive { askRoute(to: shard, through: host) }
    }

    func askRoute(to shard: ShardRecord, through host: SimulatedHost) {
        let question = ShardQuestion(
            kind: shard.kind, shard: UInt32(shard.number), .read(.status), consistency: .linearizable)
        turn(host) { $0.request(.shard(question), token: RouteCheck.token(host, shard)) }
    }

    // MARK: Recovery

    private var hasRecovered: Bool {
        isSettled && callers.allSatisfy { $0.operation == nil && $0.required.isEmpty } && straggler == nil
            && areReadersDone && isWrongStateCompared && recovery.named == nil && misplacement == nil
            && operatorTasks.open.isEmpty && unfinishedWork == nil && openRoutes.isEmpty && placeholder == nil
            && hosts.allSatisfy { !$0.isRunning || $0.writing.isEmpty }
    }

    /// A placeholder from a time without the kind's code, which every node has again by now.
    private var placeholder: String? {
        guard scenario.has(.unknownKind) else { return nil }
        for host in hosts where host.isRunning && !watch.isRemoved(host.node) {
            let groups = host.disk.groups.filter { $0.value.tables.states.values.contains(where: \.isPlaceholder) }
            if let group = groups.keys.min() { return "node \(host.name) has a placeholder in group \(group)," }
        }
        return nil
    }

    /// A replica that has not applied everything that is committed.
    private var straggler: String? {
        // A removed node may not have learned of it.
        for host in hosts where host.isRunning && !watch.isRemoved(host.node) {
            for group in host.disk.groups.keys.sorted() {
                guard let applied = host.engine?.applied(of: group), applied.rawValue < watch.count(group) else {
                    continue
                }
                let raft = host.engine?.raft(of: group)
                return "node \(host.name) has applied \(applied) of \(watch.count(group)) entries of group \(group): "
                    + "term \(raft?.term ?? .zero), \(raft?.role ?? .follower), leader \(raft?.leader?.description ?? "unknown"), "
                    + "last \(raft?.lastIndex ?? .zero), commit \(raft?.commit ?? .zero), members \(raft?.configuration.members ?? [])"
                    + (raft?.isQuiescent == true ? ", idle," : ",")
            }
        }
        return nil
    }

    private var obstacle: String {
        logReplicas()
        if recovery.named != nil { return "the recovery is not done" }
        if let number = callers.firstIndex(where: { $0.operation != nil || !$0.required.isEmpty }) {
            let what = callers[number].operation.map { "\($0.entity.text), \($0.attempts) attempts" }
            return "caller \(number) still waits for a response (\(what ?? "not begun")),"
        }
        if operatorTasks.open.contains(where: { $0.goal != .status }) {
            return "\(operatorTasks.open.map { "\($0.goal)" }) is not done"
        }
        if !isSettled {
            let shards = (lastStatus?.shards ?? []).filter {
                $0.owner == nil || $0.voters != $0.wanted || !$0.learners.isEmpty
            }
            let open = shards.map {
                "\($0.shard): leader \($0.owner?.description ?? "none"), voters \($0.voters), learners \($0.learners), wanted \($0.wanted)"
            }
            let members = (lastStatus?.members ?? []).map {
                "\($0.node) \($0.status)\(hostOfNode[$0.node]?.isRunning == true ? "" : " (no process)")"
            }
            return
                "the cluster is not whole (\(lastStatus?.unsettledReason ?? "no status"); \(open.joined(separator: "; ")); members \(members.joined(separator: ", "))),"
        }
        if !isWrongStateCompared { return "the replicas of group \(wrongState!.group) have not been compared," }
        if let (host, shard) = openRoutes.first { return "node \(host.name) does not respond for \(shard.name)," }
        return straggler ?? unfinishedWork ?? misplacement ?? placeholder ?? "nothing is wrong,"
    }

    /// Logs the state of every replica, and the coordinator's view.
    private func logReplicas() {
        for host in hosts where host.isRunning {
            for group in host.disk.groups.keys.sorted() {
                guard let raft = host.engine?.raft(of: group) else { continue }
                log(
                    "node \(host.name) group \(group): \(raft.role) in term \(raft.term), last \(raft.lastIndex), commit \(raft.commit), "
                        + "voters \(raft.configuration.voters), learners \(raft.configuration.learners) since \(raft.configurationIndex)"
                        + (raft.isQuiescent ? ", idle" : ""))
                for peer in raft.progress {
                    log(
                        "  node \(peer.node) has \(peer.matching)\(peer.isActive ? "" : ", silent"): \(raft.flow(to: peer.node))"
                    )
                }
            }
            for line in host.engine.map({ $0.waiting + $0.planning }) ?? [] { log(line) }
        }
    }

    private func restartAll() {
        log("every process is killed once more")
        phase = .restarted(until: now + Self.bound)
        for host in hosts where host.isRunning {
            crash(host, isNoticed: true, because: "the end")
            restart(host, after: span(1, 300))
        }
        let limited = Set(history.map(\.entity).filter { $0.hasPrefix("limit") }).sorted().map { Array($0.utf8) }
        for (offset, entity) in (scenario.entityIDs + limited).enumerated() {
            callers[offset % callers.count].required.append(Caller.RequiredOperation(action: .read, entity: entity))
        }
        awaitRecovery()
    }

    private func finish() { phase = .over }
}

/// Checks at the end of a run.
extension Simulation {
    func checkEnd() {
        if isAtomic { checkAtomicRequests() }
        if let load { judge(load) }
        for result in CounterCheck().judgeAll(history.filter { !isRolledBack(Array($0.entity.utf8)) }) {
            switch result {
            case .linearizable: break
            case .violated(let violation):
                logRecords(of: Array(violation.entity.utf8))
                fail("not linearizable: \(violation)")
            case .undecided(let entity, let reason): fail("\(entity) could not be judged: \(reason)")
            }
        }
        for shard in watch.directory.shards where violation == nil {
            checkIDs(shard.group)
            if !scenario.keyWindows.isEmpty { checkKeyWindows(shard.group) }
            checkReplay(shard.group)
        }
        if violation == nil { checkErasures() }
        for host in hosts where violation == nil && host.isRunning && !watch.isRemoved(host.node) { checkDisk(host) }
    }

    /// Logs the committed records of an entity.
    private func logRecords(of entity: [UInt8]) {
        guard let group = watch.group(of: entity) else { return }
        for (entry, record) in watch.records(group) where record.entity == entity {
            log(
                "entry \(entry.index) of term \(entry.term): revision \(record.firstRevision), \(record.events.text) for "
                    + "\(record.request?.description ?? "nobody"), reply \(record.reply.text)")
        }
    }

    /// Lets the author's load check what callers saw.
    private func judge(_ load: EntityLoad) {
        var records: [String: [EntryRecord]] = [:]
        for shard in watch.directory.shards {
            for (_, record) in watch.records(shard.group) where !record.entity.isEmpty {
                records[shard.kind, default: []].append(record)
            }
        }
        if let problem = load.judge(records, observations) { fail(problem) }
    }

    /// No request id may take effect twice, and older code must not decide after newer.
    private func checkIDs(_ group: GroupID) {
        struct Key: Hashable {
            var entity: [UInt8]
            var request: RequestID
        }
        var known: [Key: LogIndex] = [:]
        var version: UInt32 = 1
        for (entry, record) in watch.records(group) {
            if let own = record.details?.version {
                guard own >= version || record.entity.isEmpty else {
                    return fail(
                        "entry \(entry.index) of group \(group) was decided by version \(own) of the kind's code after version \(version) had been activated"
                    )
                }
                version = max(version, own)
            }
            guard let request = record.request?.identity else { continue }
            // An idempotency key is valid for one entity, a session for the whole shard.
            let entity: [UInt8] = if case .key = request { record.entity } else { [] }
            if let first = known.updateValue(entry.index, forKey: Key(entity: entity, request: request)) {
                return fail("a request took effect twice in group \(group): in entries \(first) and \(entry.index)")
            }
        }
    }

    /// Every checkpoint must equal a replay of the log: states, sessions, keys.
    private func checkReplay(_ group: GroupID) {
        let log = watch.log(group)
        let written = hosts.compactMap { host -> (host: SimulatedHost, disk: SimulatedDisk.Group)? in
            guard !host.isDamaged, !host.isLost, let disk = host.disk.groups[group] else { return nil }
            return disk.base.index > .zero && disk.base.index.rawValue <= log.count ? (host, disk) : nil
        }.sorted { $0.disk.base.index < $1.disk.base.index }
        guard !written.isEmpty else { return }
        let runtime = runtime(of: group)
        do throws(MalformedBytes) {
            var machine = try ShardMachine(runtime: runtime, settings: scenario.settings.shard, restored: .newborn)
            var tables = SimulatedDisk.Tables()
            for (host, disk) in written {
                while machine.applied < disk.base.index {
                    _ = try machine.apply(log[Int(machine.applied.rawValue)])
                }
                checkpoint(&machine, into: &tables)
                var stored = disk.tables
                if let entity = undetectableWrongState(of: host, group) {
                    stored.states[entity] = tables.states[entity]
                }
                if let difference = tables.difference(from: stored, by: runtime) {
                    return fail(
                        "the checkpoint of group \(group) at \(disk.base.index) on node \(host.name) is not what a replay of its log gives: "
                            + difference)
                }
            }
        } catch {
            fail("the log of group \(group) cannot be replayed: \(error)")
        }
    }

    private func checkpoint(_ machine: inout ShardMachine, into tables: inout SimulatedDisk.Tables) {
        guard let index = machine.beginCheckpoint() else { return }
        while true {
            let loads = machine.loadsForCheckpoint(limit: 1_024)
            guard !loads.isEmpty else { break }
            for load in loads {
                var result = LoadResult(state: tables.states[load.entity])
                result.tombstone = load.tombstoneHash.flatMap { tables.tombstones[$0] }
                do throws(MalformedBytes) { try machine.loaded(load, result) } catch {
                    return fail("a replay's own checkpoint cannot be read: \(error)")
                }
            }
        }
        guard let checkpoint = machine.makeCheckpoint() else { return fail("a replay's checkpoint is not complete") }
        tables.apply(checkpoint)
        for scrub in checkpoint.scrubs { tables.scrub(scrub) }
        machine.checkpointWritten(index)
    }

    /// Each undamaged disk must have the committed log, as far as it goes.
    private func checkDisk(_ host: SimulatedHost) {
        guard !host.isDamaged else { return }
        for (group, disk) in host.disk.groups.sorted(by: { $0.key < $1.key }) {
            let log = watch.log(group)
            for (mine, theirs) in zip(disk.entries, log.dropFirst(Int(disk.before.index.rawValue)))
            where mine.checksum != theirs.checksum {
                return fail("entry \(mine.index) of group \(group) on node \(host.name) is not the committed one")
            }
        }
    }
}

extension SimulatedDisk.Tables {
    /// Describes how another checkpoint differs from this one; nil if they agree. Ignores states from other code
    /// versions, which are rebuilt before use.
    fileprivate func difference(from other: SimulatedDisk.Tables, by runtime: KindRuntime) -> String? {
        var (own, others) = (withoutErased(like: other), other.withoutErased(like: self))
        for entity in Set(states.keys).union(other.states.keys) {
            guard [states[entity], other.states[entity]].contains(where: { $0.map { !runtime.isOwn($0) } ?? false })
            else { continue }
            own.states[entity] = nil
            others.states[entity] = nil
        }
        guard own != others else { return nil }
        func text(_ state: StoredState?) -> String {
            state.map { "\($0.state.text) at \($0.revision) by version \($0.version ?? 0)" } ?? "nothing"
        }
        if let (entity, state) = own.sortedStates.first(where: { others.states[$0.key] != $0.value }) {
            return "\(entity.text) is \(text(others.states[entity])), not \(text(state))"
        }
        if own.meta != others.meta { return "its meta value is \(others.meta.text), not \(own.meta.text)" }
        return "it is \(others), not \(own)"
    }
}
