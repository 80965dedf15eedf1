internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// The operator who runs `cluster recover`.
struct SimulatedRecovery {
    static let token: UInt64 = 1 << 63

    /// The nodes named as lost; nil while there is nothing to do.
    var named: Set<NodeID>?
    var surveys: [NodeID: Survey] = [:]
    /// Groups that lost committed entries, whose effects callers may have seen.
    var rolledBack: Set<GroupID> = []
    /// The most entries that such a group had committed before.
    var committedBefore: [GroupID: Int] = [:]
}

/// Loses machines for good, recovers the cluster amid the other faults, and checks the report against the committed
/// logs (hazard lost-majority).
extension Simulation {
    /// Loses any machines but one. They are partitioned first, so that they have entries that the others lack.
    func loseMachines() {
        let up = hosts.filter { $0.engine?.isReady == true && $0.disk.groups.count > 1 }
        guard readersWanted == 0, up.count > 1, let kept = pick(up) else {
            return continueFault(after: span(100, 300)) { $0.loseMachines() }
        }
        let victims = up.filter { $0 !== kept && chance(2, of: 3) }
        for other in up where !victims.contains(where: { $0 === other }) {
            let directions = victims.flatMap { both($0, other) }
            continueFault(after: span(0, 400)) { $0.partition(directions, for: .seconds(1)) }
        }
        continueFault(after: span(0, 1_000)) { run in
            if run.recovery.named == nil { run.surveyLater() }
            run.recovery.named = (run.recovery.named ?? []).union(victims.compactMap(\.node))
            for host in victims { run.lose(host) }
            if run.chance(1, of: 2) { run.continueFault(after: run.span(0, 800)) { $0.loseMachines() } }
        }
    }

    private func lose(_ host: SimulatedHost) {
        if host.isRunning { tally.note(.crash) }
        crash(host, isNoticed: chance(3, of: 4), because: "its machine is lost")
        host.isGone = true
        host.isLost = true
        operatorTasks.open.removeAll { $0.goal == .join(host: host.number) }
    }

    // MARK: The operator

    private func later(_ span: Span, _ action: @escaping (Simulation) -> Void) {
        after(span) { run in run.drawing(for: .recovery) { action(run) } }
    }

    private func send(_ request: RecoveryRequest, to host: SimulatedHost) {
        if !host.isPaused { turn(host) { $0.request(request.request, token: SimulatedRecovery.token) } }
    }

    func surveyed(_ response: Response) {
        guard case .document(let body) = response, let survey = try? JSON.decode(Survey.self, from: body) else {
            return
        }
        recovery.surveys[survey.node] = survey
    }

    /// Nodes answer at the same moment, or each at its own.
    private func surveyLater() {
        later(span(1, 100)) { run in
            run.recovery.surveys = [:]
            guard run.chance(1, of: 2) else {
                for host in run.hosts { run.send(.survey, to: host) }
                return run.planRecovery(isOfOneMoment: true)
            }
            for host in run.hosts { run.later(run.span(0, 30)) { $0.send(.survey, to: host) } }
            run.later(.milliseconds(30)) { $0.planRecovery(isOfOneMoment: false) }
        }
    }

    private func planRecovery(isOfOneMoment: Bool) {
        guard let named = recovery.named?.sorted() else { return }
        let surveys = Array(recovery.surveys.values)
        if let running = pick(recovery.surveys.keys.sorted()),
            (try? RecoveryPlan(surveys, lost: named + [running], broken: broken)) != nil
        {
            return fail("a recovery would give up node \(running), which responds")
        }
        do throws(RecoveryRefusal) {
            let plan = try RecoveryPlan(surveys, lost: named, broken: broken)
            if isOfOneMoment { checkNeed(of: plan) }
            if plan.isDone { return recovered() }
            // The command is interrupted now and then, and a request may be late.
            for (node, request) in plan.requests(source: "simulator") where chance(3, of: 4) {
                log("recovery: node \(node) gets \(request)")
                let host = hostOfNode[node]!
                if case .takeOver = request { checkTakeovers(of: plan) }
                later(chance(1, of: 6) ? span(0, 300) : .zero) { $0.send(request, to: host) }
            }
        } catch {
            log("recovery: refused: \(error)")
            follow(error, named)
        }
        if recovery.named != nil { surveyLater() }
    }

    /// Follows the advice in the refusal.
    private func follow(_ refusal: RecoveryRefusal, _ named: [NodeID]) {
        switch refusal {
        case .majorityAlive:
            for node in named where !watch.isRemoved(node) { operatorTasks.ask(.remove(node)) }
            if watch.directory.membersUp.allSatisfy({ named.contains($0.id) }) { addMachine() }
            if named.allSatisfy(watch.isRemoved) { recovery.named = nil }
        case .silent(let nodes):
            for node in nodes {
                let file = recovery.surveys.values.flatMap(\.members).filter { $0.id == node }.map(\.file).max()
                let host = hosts.first { $0.disk.identity.file == file } ?? hostOfNode[node]
                // A node that has not stored its number cannot start without the directory.
                if let host, host.isGone || host.node != node { nameAsLost(node, host) }
            }
        case .notMember(let node) where isEverybodySurveyed: nameAsLost(node, hostOfNode[node]!)
        case .unknown(let node): recovery.named?.remove(node)
        case .noDirectory where isEverybodySurveyed:
            // Only a backup would help.
            if hosts.contains(where: { !$0.isGone && $0.disk.groups.count > 1 }) { fail("no directory is found") }
            phase = .over
        case .tooManyLost: fail("the recovery is refused: \(refusal)")
        case .running, .givenUp, .notMember, .noDirectory: break
        }
    }

    private var isEverybodySurveyed: Bool {
        hosts.filter { !$0.isGone }.compactMap(\.node).allSatisfy { recovery.surveys[$0] != nil }
    }

    private func nameAsLost(_ node: NodeID, _ host: SimulatedHost) {
        lose(host)
        recovery.named?.insert(node)
    }

    private func addMachine() {
        guard hosts.count < network.hostsMax, !hosts.contains(where: { $0.node == nil && !$0.isGone }) else { return }
        joinNewHost()
    }

    private func recovered() {
        log("recovery: done")
        recovery.named = nil
        for lost in hosts where lost.isLost && lost.lineage != watch.directory.lineage {
            for other in hosts where other.isRunning && refusal(of: lost, by: other) == nil {
                fail("node \(other.engine!.node) would accept node \(lost.node!), which a recovery gave up")
            }
        }
        addMachine()
    }

    // MARK: Checks

    private func checkNeed(of plan: RecoveryPlan) {
        let logs = recovery.surveys.keys.compactMap { hostOfNode[$0]!.engine?.raft(of: .directory) }
        guard !plan.hasBegun, plan.record.takeovers.count == 1, let voters = logs.first?.configuration.voters,
            logs.allSatisfy({ $0.configuration.voters == voters && !$0.isFrozen }),
            2 * logs.count(where: { voters.contains($0.node) }) > voters.count
        else { return }
        fail("a recovery begins although every group has a majority")
    }

    /// The record is final: every remaining disk must be frozen, and the report must be true. What it gives up no
    /// longer counts as committed.
    private func checkTakeovers(of plan: RecoveryPlan) {
        tally.note(.recovery)
        let record = plan.record
        let members = recovery.surveys[record.takeovers[0].node]!.members.filter { $0.status != .removed }
        for host in hosts
        where host.isGone || (host.starts > 0 && !members.map(\.file).contains(host.disk.identity.file)) {
            lose(host)
        }
        operatorTasks.open.removeAll { if case .remove = $0.goal { true } else { false } }
        for takeover in record.takeovers { check(takeover, epoch: record.epoch) }
        // Shards whose registration is lost.
        for slot in watch.logs.indices.dropFirst(plan.kinds.reduce(1) { $0 + $1.shards }) {
            rollBack(GroupID(UInt32(slot)), to: 0)
        }
    }

    private func check(_ takeover: Takeover, epoch: UInt64) {
        let group = takeover.group
        let committed = watch.log(takeover.group)
        let source = hostOfNode[takeover.node]!.disk
        let end = source.groups[group]?.last ?? SimulatedDisk.Position()
        // An earlier request has arrived since the survey.
        guard end.term.epoch < epoch else { return }
        let kept = committed.prefix { source.contains(group, $0.index, $0.checksum) }.count
        guard end.index == takeover.kept, kept >= takeover.committed.rawValue,
            kept == committed.count || !takeover.isComplete
        else { return fail("\(takeover) keeps \(end.index) entries, and \(kept) of \(committed.count) committed ones") }
        for host in hosts where !host.isGone {
            guard let disk = host.disk.groups[group] else { continue }
            if disk.term.epoch < epoch { fail("\(takeover) begins before the disk of node \(host.name) is frozen") }
            if disk.last.term == end.term, disk.last.index > end.index {
                fail("\(takeover) drops entries that node \(host.name) has")
            }
        }
        if kept < committed.count { rollBack(group, to: kept) }
    }

    private func rollBack(_ group: GroupID, to count: Int) {
        log("recovery: group \(group) keeps \(count) of \(watch.count(group)) committed entries")
        tally.note(hazard: .lostMajority)
        recovery.rolledBack.insert(group)
        recovery.committedBefore[group] = max(recovery.committedBefore[group] ?? 0, watch.count(group))
        watch.rollBack(group, to: count)
        for number in callers.indices {
            callers[number].operation?.floor = 0
            callers[number].operation?.history?.committed = .zero
        }
    }

    /// Whether a recovery has lost entries of the entity's shard.
    func isRolledBack(_ entity: [UInt8]) -> Bool {
        !recovery.rolledBack.isEmpty && watch.group(of: entity).map(recovery.rolledBack.contains) ?? true
    }
}
