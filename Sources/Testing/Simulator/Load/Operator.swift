internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// An operator's tasks, each repeated until it is done.
struct OperatorTasks {
    /// The upper bits of its tokens.
    static let tokens: UInt64 = 0xFFFF

    enum Goal: Hashable {
        case register(shards: Int)
        /// Lets a machine with an empty disk join.
        case join(host: Int)
        case remove(NodeID)
        case move(GroupID, NodeID)
        /// Checks whether the cluster is complete again.
        case status
        /// Uses an entity for a while and then erases it.
        case erase(Int)
        /// Activates the newest version of the kind's code for a shard, whatever most of its nodes run.
        case activate(shard: UInt32)
        /// Sets a shard's key window, in seconds.
        case rememberKeys(shard: UInt32, Int64)
        /// Ends the upgrade from the previous release's format.
        case finalize
        /// Rebuilds an entity on one node, while it gets commands, messages and timers.
        case rebuild([UInt8], GroupID, NodeID)
    }

    struct OpenTask {
        var goal: Goal
        var token: UInt64?
        var sent: Instant = .zero
    }

    var open: [OpenTask] = []
    private var nextToken: UInt64 = 1

    mutating func ask(_ goal: Goal) {
        guard !open.contains(where: { $0.goal == goal }) else { return }
        open.append(OpenTask(goal: goal))
    }

    mutating func newToken() -> UInt64 {
        nextToken += 1
        return Self.tokens << 40 | nextToken
    }

    func goal(_ token: UInt64) -> Goal? { open.first { $0.token == token }?.goal }

    mutating func finish(_ token: UInt64) -> Goal? {
        guard let position = open.firstIndex(where: { $0.token == token }) else { return nil }
        return open.remove(at: position).goal
    }

    /// Called when there was no answer: the next round sends the task again.
    mutating func release(_ token: UInt64) {
        guard let position = open.firstIndex(where: { $0.token == token }) else { return }
        open[position].token = nil
    }
}

/// Founding, joining, leaving, moving: an operator's tasks.
extension Simulation {
    func found() {
        let founder = addHost()
        startCallers()
        startReaders(readersWanted)
        startErasures()
        startKeyWindows()
        startFaults()
        boot(founder, node: NodeID(1)) { $0.found(name: "node-1", address: address(of: founder)) }
        for _ in 1..<scenario.nodes { joinNewHost() }
        // Some clusters create their shards while the founder is alone.
        if chance(1, of: 3) { operatorTasks.ask(.register(shards: scenario.shards)) }
        after(.milliseconds(60)) { $0.operate() }
        after(scenario.chaos) { $0.checkProgress() }
        // After the restart, the last reads show what the rebuilds have written.
        if scenario.load == .purses, scenario.endsWithRestart { after(.seconds(1)) { $0.askForRebuilds() } }
    }

    private func askForRebuilds() {
        guard isChaos else { return }
        after(span(50, 500)) { $0.askForRebuilds() }
        guard let entity = pick(scenario.entityIDs + erasures.map { Array($0.name.utf8) }),
            let group = watch.group(of: entity)
        else {
            return
        }
        for host in hosts where host.disk.groups[group] != nil && chance(2, of: 3) {
            if let node = host.node { operatorTasks.ask(.rebuild(entity, group, node)) }
        }
    }

    func joinNewHost() { operatorTasks.ask(.join(host: addHost().number)) }

    private func operate() {
        if unregisteredKind != nil, watch.directory.membersUp.count >= min(3, scenario.nodes) {
            operatorTasks.ask(.register(shards: scenario.shards))
        }
        if !isChaos, recovery.named == nil { removeLostJoiners() }
        for position in operatorTasks.open.indices { sendTask(position) }
        after(.milliseconds(120)) { $0.operate() }
    }

    /// A request to join may be accepted after its machine is lost.
    private func removeLostJoiners() {
        for member in watch.directory.members where member.status != .removed && member.status != .leaving {
            guard hosts.contains(where: { $0.isLost && $0.node == nil && $0.disk.identity.file == member.file }) else {
                continue
            }
            operatorTasks.ask(.remove(member.id))
        }
    }

    func activateEarly() {
        guard let kind = watch.directory.kinds.first else { return }
        tally.note(.earlyActivation)
        for shard in 0..<kind.shards { operatorTasks.ask(.activate(shard: UInt32(shard))) }
    }

    private func sendTask(_ position: Int) {
        guard position < operatorTasks.open.count else { return }
        let task = operatorTasks.open[position]
        guard task.token == nil || now - task.sent > .milliseconds(1_800) else { return }
        guard let host = pick(hosts.filter { $0.isResponsive && !$0.isDamaged }),
            let request = request(for: task.goal)
        else { return }
        let token = operatorTasks.newToken()
        operatorTasks.open[position].token = token
        operatorTasks.open[position].sent = now
        turn(host) { $0.request(request, token: token) }
        if case .erase(let number) = task.goal, host.isResponsive { race(erasures[number], on: host) }
    }

    private func request(for goal: OperatorTasks.Goal) -> Request? {
        let command: DirectoryCommand
        switch goal {
        case .status: return .cluster(.status)
        case .erase(let number): return request(for: erasures[number])
        case .activate(let shard):
            return .shard(
                ShardQuestion(
                    kind: runtime.name, shard: shard, .operation(.activate(version: runtime.version, isDryRun: false))))
        case .rememberKeys(let shard, let seconds):
            guard let change = try? KeyWindowChange(seconds: seconds, keepsLonger: false) else { return nil }
            return .shard(ShardQuestion(kind: runtime.name, shard: shard, .operation(.setKeyWindow(change))))
        case .rebuild(let entity, let group, let node):
            return .cluster(.replica(ReplicaInquiry(node: node, group: group, .rebuild([entity]))))
        case .register(let shards):
            command = .registerKind(
                name: unregisteredKind ?? runtime.name, shards: shards, replication: scenario.replication)
            var change = DirectoryChange(command, request: .zero)
            change.isTagged = isAtomic
            return DirectoryRequest.change(change).request
        case .finalize: command = .finalizeFormat(floor: FormatVersion.newest)
        case .remove(let node): command = .remove(node: node)
        case .move(let group, let node): command = .move(group: group, node: node)
        case .join(let number):
            let host = hosts[number]
            command = .join(
                file: host.disk.identity.file, name: "", address: address(of: host),
                startCounter: host.disk.identity.starts.count + 1, process: host.process)
        }
        guard let body = try? JSON.encode(command) else { return nil }
        return .cluster(.directory(body))
    }

    func operatorAnswered(_ token: UInt64, _ response: Response) {
        if case .erase(let number)? = operatorTasks.goal(token) {
            if advance(erasures[number], by: response) {
                _ = operatorTasks.finish(token)
            } else {
                operatorTasks.release(token)
            }
            return
        }
        switch response {
        case .document(let body):
            guard let goal = operatorTasks.finish(token) else { return }
            switch goal {
            case .join(let number): joined(hosts[number], body)
            case .status: settled(body)
            case .register, .remove, .move, .erase, .activate, .rememberKeys, .finalize, .rebuild: break
            }
        case .failed(let failure) where failure.outcome == .invalid:
            // The directory refused the task, which may be obsolete.
            guard let goal = operatorTasks.finish(token) else { return }
            // A lost machine must be removed, however long it takes.
            if case .remove(let node) = goal, hostOfNode[node]?.isGone == true { operatorTasks.ask(goal) }
            log("the directory refuses \(goal): \(failure.failure.message)")
        default: operatorTasks.release(token)
        }
    }

    private func joined(_ host: SimulatedHost, _ body: [UInt8]) {
        guard !host.isRunning, let map = try? JSON.decode(ClusterMap.self, from: body),
            let member = map.members.first(where: { $0.file == host.disk.identity.file })
        else { return operatorTasks.ask(.join(host: host.number)) }
        boot(host, node: member.id) { engine in
            engine.adopt(name: "")
            engine.giveUp(map.lineage ?? [])
            engine.learnPeers(
                map.members.filter { $0.status != .removed }.map {
                    EngineOutputs.PeerAddress(node: $0.id, address: $0.address.description)
                })
        }
    }

    /// Removes the node of a machine whose disk is unusable, and lets an empty disk join instead.
    func replace(_ host: SimulatedHost) {
        guard !host.isGone else { return }
        host.isGone = true
        if let node = host.node { operatorTasks.ask(.remove(node)) }
        if hosts.count < network.hostsMax { joinNewHost() }
    }
}
