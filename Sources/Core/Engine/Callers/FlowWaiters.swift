internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Callers who wait until the messages and effects of a command have ended.
///
/// Only the owner's memory has them. After a failover they ask the next owner.
struct FlowWaiters {
    struct Waiter {
        var group: GroupID
        var wait: FlowWait
        var origin: Origin
        var deadline: Instant
    }

    private struct Flow: Hashable {
        var group: GroupID
        var index: UInt64
    }

    private var byFlow: [Flow: [Waiter]] = [:]
    private(set) var count = 0

    var origins: [Origin] { byFlow.values.flatMap { $0.map(\.origin) } }

    mutating func add(_ waiter: Waiter) {
        byFlow[Flow(group: waiter.group, index: waiter.wait.index.rawValue), default: []].append(waiter)
        count += 1
    }

    mutating func take(for index: UInt64, in group: GroupID) -> [Waiter] {
        let taken = byFlow.removeValue(forKey: Flow(group: group, index: index)) ?? []
        count -= taken.count
        return taken
    }

    /// In an order that the same run repeats.
    mutating func take(where isWanted: (Waiter) -> Bool) -> [Waiter] {
        let flows = byFlow.filter { $0.value.contains(where: isWanted) }.keys
        var taken: [Waiter] = []
        for flow in flows.sorted(by: { ($0.group, $0.index) < ($1.group, $1.index) }) {
            for waiter in take(for: flow.index, in: flow.group) {
                if isWanted(waiter) { taken.append(waiter) } else { add(waiter) }
            }
        }
        return taken
    }
}

extension Engine {
    /// A flow that has ended stays so. That is why its owner need not prove that it still leads.
    func waitForFlow(_ wait: FlowWait, _ pending: OpenRequest, _ replica: ShardReplica) {
        guard wait.index <= replica.applied else {
            // Either a later owner has committed the command, or the receipt is from before a restore.
            let progress = FlowProgress(open: replica.openItem(of: wait), mayHaveRefusals: true)
            return respondOnceConfirmed(.json(progress), after: replica.applied, for: pending, in: replica)
        }
        // Without room, the caller gets the present state and asks again. Half, as a node that forwards waiters counts
        // them among its requests to this one.
        let hasRoom = flowWaiters.count < settings.waitingRequestsMax / 2
        let deadline = now + .milliseconds(hasRoom ? Int64(wait.milliseconds) : 0)
        answerOrKeep(FlowWaiters.Waiter(group: replica.group, wait: wait, origin: pending.origin, deadline: deadline))
    }

    /// Call it after entries were applied.
    func answerFlowWaiters(of replica: ShardReplica) {
        for flow in replica.shard.takeChangedFlows() where flowWaiters.count > 0 {
            let group = replica.group
            let waiters = flow == 0 ? flowWaiters.take { $0.group == group } : flowWaiters.take(for: flow, in: group)
            for waiter in waiters { answerOrKeep(waiter) }
        }
    }

    func expireFlowWaiters() {
        guard flowWaiters.count > 0 else { return }
        let now = now
        for waiter in flowWaiters.take(where: { $0.deadline <= now }) { answerOrKeep(waiter) }
    }

    private func answerOrKeep(_ waiter: FlowWaiters.Waiter) {
        guard let replica = shardReplica(waiter.group) else { return respond(to: waiter.origin, .failed(.notLeader)) }
        let item = replica.shard.openItem(in: waiter.wait.filter)
        if let item, item.parked == nil, now < waiter.deadline { return flowWaiters.add(waiter) }
        var progress = FlowProgress(
            open: item == nil ? nil : replica.openItem(of: waiter.wait),
            mayHaveRefusals: waiter.wait.index <= replica.refusalsThrough)
        if replica.shard.hasDroppedWork(of: waiter.wait.index) { progress.hasDrops = true }
        respond(to: waiter.origin, .json(progress))
    }
}

extension ShardReplica {
    fileprivate func openItem(of wait: FlowWait) -> ShardWork? {
        shard.openItem(in: wait.filter).flatMap { ShardWork($0, shard.attempts(of: $0.id)) }
    }
}
