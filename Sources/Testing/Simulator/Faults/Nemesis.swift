internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastLinearizability
internal import HoldfastPrimitives
internal import HoldfastRaft

/// What the faults do to network, processes and members.
extension Simulation {
    func startFaults() {
        for planned in scenario.faults {
            drawing(for: planned.fault) {
                planned.fault.definition.start?(self)
                for time in planned.times { continueFault(after: time) { $0.strike(planned.fault) } }
            }
        }
    }

    private func strike(_ fault: SimulatedFault) {
        guard fault.definition.strike?(self) == true else { return }
        tally.note(fault)
        log("fault: \(fault.rawValue)")
    }

    private var running: [SimulatedHost] { hosts.filter { $0.isRunning } }

    /// The machine for the next fault: every other time one that leads a shard, if there is one.
    private func victim(_ hosts: [SimulatedHost]) -> SimulatedHost? {
        let leaders = hosts.filter { $0.seen.dropFirst().contains { $0.role == .leader } }
        return pick(chance(1, of: 2) && !leaders.isEmpty ? leaders : hosts)
    }

    /// Directs some callers to the affected node, as otherwise few requests would reach a deposed leader.
    private func attract(to host: SimulatedHost) {
        for number in callers.indices where !callers[number].isObserver && chance(1, of: 4) {
            callers[number].host = host.number
        }
        for _ in 0..<3 { continueFault(after: span(400, 1_300)) { $0.probeForStaleReads(host) } }
    }

    /// Idle observers change an entity that this node leads, or believes to lead, through another node. After that they
    /// read it from this one.
    func probeForStaleReads(_ host: SimulatedHost) {
        guard isChaos, host.isRunning else { return }
        let others = hosts.filter { $0 !== host && $0.isResponsive }
        for number in callers.indices
        where callers[number].isObserver && callers[number].operation == nil && callers[number].required.isEmpty {
            guard let other = pick(others) else { return }
            let entity = entity(ledBy: host)
            callers[number].required = [
                Caller.RequiredOperation(action: .increment(by: 1), entity: entity, host: other.number),
                Caller.RequiredOperation(action: .read, entity: entity, host: host.number),
            ]
            next(number, after: span(0, 3))
        }
    }

    private func entity(ledBy host: SimulatedHost) -> [UInt8] {
        let names = scenario.entityIDs.filter { name in
            guard let group = watch.group(of: name) else { return false }
            return Int(group.rawValue) < host.seen.count && host.seen[Int(group.rawValue)].role == .leader
        }
        return pick(names) ?? entity()
    }

    // MARK: The network

    /// Chooses a running machine, and passes it with the others.
    func strikeLinks(_ fault: (SimulatedHost, [SimulatedHost]) -> Void) -> Bool {
        running.count > 1 && strikeProcess { one in fault(one, running.filter { $0 !== one }) }
    }

    func isolate(_ one: SimulatedHost, from others: [SimulatedHost]) {
        partition(others.flatMap { both(one, $0) }, for: span(100, 2_000))
        attract(to: one)
    }

    func partitionOneWay(_ one: SimulatedHost, from others: [SimulatedHost]) {
        let victims = chance(1, of: 2) ? others : others.filter { _ in chance(1, of: 2) }
        let isInbound = chance(1, of: 2)
        if isInbound { attract(to: one) }
        partition(victims.map { isInbound ? ($0, one) : (one, $0) }, for: span(100, 2_000))
        tally.note(hazard: .partialPartition)
    }

    func partitionOneLink(_ one: SimulatedHost, to others: [SimulatedHost]) {
        partition(both(one, generator.pick(others)), for: span(100, 2_000))
        tally.note(hazard: .partialPartition)
    }

    func reset(_ one: SimulatedHost, to others: [SimulatedHost]) {
        for other in others where chance(1, of: 2) { disconnect(one, other, within: .milliseconds(20)) }
    }

    func partitionHalves() -> Bool {
        let left = running.filter { _ in chance(1, of: 2) }
        let right = running.filter { host in !left.contains { $0 === host } }
        partition(left.flatMap { one in right.flatMap { both(one, $0) } }, for: span(100, 2_000))
        return running.count > 1
    }

    func isolateAll() -> Bool {
        for host in running { partition(running.filter { $0 !== host }.map { (host, $0) }, for: span(200, 2_000)) }
        return running.count > 1
    }

    // MARK: Processes and clocks

    func strikeProcess(_ fault: (SimulatedHost) -> Void) -> Bool {
        guard let host = victim(running) else { return false }
        fault(host)
        return true
    }

    func kill(_ host: SimulatedHost) { crashForAWhile(host, isNoticed: true) }

    func powerOff(_ host: SimulatedHost) { crashForAWhile(host, isNoticed: false) }

    func killAll() -> Bool {
        let victims = running
        for host in victims { kill(host) }
        return !victims.isEmpty
    }

    func terminate(_ host: SimulatedHost) {
        turn(host) { $0.handOver() }
        if host.isRunning { kill(host) }
    }

    func stepClock(_ host: SimulatedHost) {
        host.skew = generator.span(in: scenario.skew * -1..<scenario.skew)
        tally.note(hazard: .clocks)
    }

    private func crashForAWhile(_ host: SimulatedHost, isNoticed: Bool) {
        crash(host, isNoticed: isNoticed, because: isNoticed ? "kill" : "power")
        restart(host, after: chance(1, of: 3) ? span(1, 60) : span(60, 2_000))
    }

    /// The next process may then find a directory that does not know the replica's group yet.
    func maybeCrashAfterNewReplica(_ host: SimulatedHost) {
        drawing(for: .crash) {
            guard scenario.has(.crash), chance(1, of: 3) else { return }
            continueFault(after: span(1, 250)) { [start = host.starts] run in
                guard host.isRunning, host.starts == start else { return }
                run.tally.note(.crash)
                run.kill(host)
            }
        }
    }

    func pause(_ host: SimulatedHost) {
        guard !host.isPaused else { return }
        host.isPaused = true
        let length = chance(1, of: 2) ? span(50, 600) : span(600, 3_000)
        if length > scenario.settings.raft.electionSpan / 2 { tally.note(hazard: .pauses) }
        continueFault(after: length) { $0.resume(host) }
        attract(to: host)
    }

    // MARK: Members

    /// Only if enough other members remain.
    func removeLeader() -> Bool {
        guard !isAnyDiskDamaged else { return false }
        var choices: [(SimulatedHost, GroupID)] = []
        for host in running {
            for group in host.disk.groups.keys.sorted() {
                guard let raft = host.engine?.raft(of: group), raft.isServing, raft.configuration.voters.count > 2,
                    raft.progress.allSatisfy({ $0.isActive })
                else { continue }
                choices.append((host, group))
            }
        }
        guard let (host, group) = pick(choices), let node = host.node else { return false }
        turn(host) { $0.change(group, .remove(node)) }
        return true
    }

    private var members: [NodeID] {
        watch.directory.members.filter { $0.status == .up || $0.status == .down }.map(\.id)
    }

    func addMember() -> Bool {
        guard hosts.count < min(network.hostsMax - 2, scenario.nodes + 3) else { return false }
        joinNewHost()
        return true
    }

    func removeMember() -> Bool {
        guard members.count > 3, let member = pick(members) else { return false }
        operatorTasks.ask(.remove(member))
        if chance(1, of: 2), hosts.count < network.hostsMax - 2 { joinNewHost() }
        return true
    }

    func moveShard() -> Bool {
        guard let shard = pick(watch.directory.shards) else { return false }
        // Returns to the shard's first members, which may have given up their replica since.
        let former = members.filter { shard.initialVoters.contains($0) && !shard.replicas.contains($0) }
        guard let member = pick(chance(1, of: 2) && !former.isEmpty ? former : members) else { return false }
        operatorTasks.ask(.move(shard.group, member))
        if chance(2, of: 3) { moveBack(shard.group) }
        return true
    }

    /// Waits until a member has given up its replica, and moves the shard there (hazard removed-server).
    private func moveBack(_ group: GroupID) {
        let former = running.filter { $0.disk.tombstones[group] != nil }.compactMap(\.node).filter(members.contains)
        guard let node = pick(former) else { return continueFault(after: span(50, 300)) { $0.moveBack(group) } }
        operatorTasks.ask(.move(group, node))
    }
}
