import HoldfastPrimitives

extension Planner {
    /// The shards that get another preferred leader, by offset: the node that an operator chose, if possible, otherwise
    /// an even spread.
    func preferredLeaders(_ plan: ReplicaPlan) -> [NodeID?] {
        var result: [NodeID?] = Array(repeating: nil, count: directory.shards.count)
        guard needsLeaders(plan) else { return result }

        // Removed members would only make the tables larger.
        let present = nodes.filter { $0.status != .removed }
        var dense = Array(repeating: -1, count: nodes.count)
        for (number, node) in present.enumerated() { dense[node.id.slot] = number }
        var balance = EvenAssignment(loads: Array(repeating: 0, count: present.count))
        for (offset, shard) in directory.shards.enumerated() {
            let candidates = plan.replicas(offset).filter { view($0).canLead && view($0).runs(shard.kind) }
            if let pinned = pin(shard, candidates) {
                balance.add(at: dense[pinned.slot])
            } else {
                let leader = shard.preferredLeader.flatMap { candidates.contains($0) ? $0 : nil }
                balance.add(at: leader.map { dense[$0.slot] }, candidates: candidates.map { dense[$0.slot] })
            }
        }
        balance.balance(changesMax: settings.placementsMax)
        for (offset, shard) in directory.shards.enumerated() {
            guard let leader = balance.node(of: offset).map({ present[$0].id }) else { continue }
            if leader != shard.preferredLeader { result[offset] = leader }
        }
        return result
    }

    private func pin(_ shard: ShardRecord, _ candidates: [NodeID]) -> NodeID? {
        shard.pinnedLeader.flatMap { candidates.contains($0) ? $0 : nil }
    }

    /// Whether a shard could have a leader and has none, or two nodes differ by more than one.
    private func needsLeaders(_ plan: ReplicaPlan) -> Bool {
        var led = Array(repeating: 0, count: nodes.count)
        var canBeLed = Array(repeating: false, count: nodes.count)
        for (offset, shard) in directory.shards.enumerated() {
            let replicas = plan.replicas(offset)
            var hasCandidate = false
            for node in replicas where view(node).canLead && view(node).runs(shard.kind) {
                canBeLed[node.slot] = true
                hasCandidate = true
            }
            guard hasCandidate else { continue }
            guard let leader = shard.preferredLeader, replicas.contains(leader), view(leader).canLead,
                view(leader).runs(shard.kind)
            else {
                return true
            }
            if let pinned = shard.pinnedLeader, pinned != leader, replicas.contains(pinned), view(pinned).canLead,
                view(pinned).runs(shard.kind)
            {
                return true
            }
            led[leader.slot] += 1
        }
        let counts = led.indices.filter { canBeLed[$0] }.map { led[$0] }
        return (counts.max() ?? 0) - (counts.min() ?? 0) >= 2
    }
}

/// Assigns items to candidates so that no node gets two more than another, if possible.
///
/// The items are shards that need a leader, or replicas that need a host. As each item has its own candidates,
/// balancing may need a chain of moves: A gives an item to B, and B another one to C. Each step uses a shortest chain
/// from a fuller node to one with at least two items fewer. Without such a chain, the assignment is as even as possible
/// (Harvey, Ladner, Lovász, Tamir: Semi-matchings for bipartite graphs and load balancing, 2006). Nothing moves while
/// the loads differ by at most one.
struct EvenAssignment {
    /// In the order in which they were added.
    private var items: [Item] = []
    /// Items per node, including those that cannot move.
    private(set) var loads: [Int]
    /// Movable items by node.
    private var held: [[Int]]
    /// `edges[from × nodes + to]`: how many items of `from` could go to `to`.
    private var edges: [Int]
    private let nodes: Int
    /// How many items are not at their original node.
    private(set) var changes = 0

    private struct Item {
        var node: Int?
        var original: Int?
        /// Empty if the item cannot move.
        var candidates: [Int]
    }

    /// - Parameter loads: the existing load of each node, by node number.
    init(loads: [Int]) {
        nodes = loads.count
        self.loads = loads
        held = Array(repeating: [], count: nodes)
        edges = Array(repeating: 0, count: nodes * nodes)
    }

    /// Adds an item that must be at one of its candidates. Without candidates it stays at `node`.
    mutating func add(at node: Int?, candidates: [Int] = []) {
        let item = items.count
        items.append(Item(node: nil, original: node, candidates: candidates))
        if let node { take(item, node) }
    }

    func node(of item: Int) -> Int? { items[item].node }

    /// Finds nodes for items without one, then evens out, until `changesMax` items have changed.
    mutating func balance(changesMax: Int) {
        for item in items.indices where items[item].node == nil && !items[item].candidates.isEmpty {
            guard changes < changesMax else { return }
            // The candidates are not empty.
            let node = items[item].candidates.min { (loads[$0], $0) < (loads[$1], $1) }!
            take(item, node)
        }
        while changes < changesMax, evenOut() {}
    }

    // MARK: - Chains

    private mutating func evenOut() -> Bool {
        guard let least = loads.indices.filter({ isInPlay($0) }).map({ loads[$0] }).min() else { return false }
        let sources = loads.indices.filter { loads[$0] >= least + 2 }.sorted { (loads[$1], $0) < (loads[$0], $1) }
        for source in sources {
            if let chain = chain(from: source) {
                for (from, to) in zip(chain, chain.dropFirst()) { hand(from, to) }
                return true
            }
        }
        return false
    }

    private func isInPlay(_ node: Int) -> Bool {
        loads[node] > 0 || (0..<nodes).contains { edges[$0 * nodes + node] > 0 }
    }

    /// A shortest chain from `source` to a node with at least two items fewer.
    private func chain(from source: Int) -> [Int]? {
        var cameFrom = Array(repeating: -1, count: nodes)
        cameFrom[source] = source
        var queue = [source]
        var head = 0
        while head < queue.count {
            let node = queue[head]
            head += 1
            for next in 0..<nodes where cameFrom[next] < 0 && edges[node * nodes + next] > 0 {
                cameFrom[next] = node
                if loads[next] + 2 <= loads[source] { return path(to: next, cameFrom) }
                queue.append(next)
            }
        }
        return nil
    }

    private func path(to end: Int, _ cameFrom: [Int]) -> [Int] {
        var path = [end]
        while let first = path.first, cameFrom[first] != first { path.insert(cameFrom[first], at: 0) }
        return path
    }

    private mutating func hand(_ from: Int, _ to: Int) {
        // Prefer an item that has been moved already, so that fewer items change.
        let able = held[from].filter { items[$0].candidates.contains(to) }
        // The edge on the chain says that there is one.
        let item = able.first { items[$0].original == to } ?? able.first { items[$0].original != from } ?? able[0]
        release(item, from)
        take(item, to)
    }

    // MARK: - Bookkeeping

    private mutating func take(_ item: Int, _ node: Int) {
        items[item].node = node
        loads[node] += 1
        if node != items[item].original { changes += 1 }
        guard !items[item].candidates.isEmpty else { return }
        held[node].append(item)
        for other in items[item].candidates where other != node { edges[node * nodes + other] += 1 }
    }

    private mutating func release(_ item: Int, _ node: Int) {
        items[item].node = nil
        loads[node] -= 1
        if node != items[item].original { changes -= 1 }
        held[node].removeAll { $0 == item }
        for other in items[item].candidates where other != node { edges[node * nodes + other] -= 1 }
    }
}
