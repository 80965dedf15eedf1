import HoldfastPrimitives

/// Divides the nodes into disjoint sets of three or a few more. A shard with three replicas has them in one set, so two
/// nodes of different sets share no shard.
struct Copysets {
    static let replication = 3

    private let zones: ZoneMap
    private let quota: Int
    /// The first three nodes of each set keep the quota of each zone.
    private var sets: [[NodeID]]
    private var free: [NodeID]

    /// As many sets as the zones allow, changed as little as possible; none if all nodes make one set.
    static func divide(_ nodes: [NodeID], from previous: [[NodeID]], _ zones: ZoneMap) -> [[NodeID]] {
        let quota = zones.quota(for: replication, among: nodes)
        var count = nodes.count / replication
        while zones.limit(nodes, to: quota * count).count < replication * count { count -= 1 }
        guard count > 1 else { return [] }

        var previous = previous.map { $0.filter(nodes.contains) }
        func core(_ set: [NodeID]) -> [NodeID] { Array(zones.limit(set, to: quota).prefix(replication)) }
        while previous.count > count,
            let weakest = previous.indices.min(by: { core(previous[$0]).count < core(previous[$1]).count })
        {
            previous.remove(at: weakest)
        }
        previous += repeatElement([], count: count - previous.count)
        let cores = previous.map(core)
        let placed = Set(cores.joined())
        var result = Copysets(zones: zones, quota: quota, sets: cores, free: nodes.filter { !placed.contains($0) })
        for set in 0..<count {
            while result.sets[set].count < replication, result.grow(set) {}
        }
        result.addRemainder(previous)
        return result.sets
    }

    private func fits(_ node: NodeID, _ set: Int) -> Bool { zones.count(sets[set], beside: node) < quota }

    /// Adds a free node, or a node of another set that a free one can replace.
    private mutating func grow(_ set: Int) -> Bool {
        let fitting = free.filter { fits($0, set) }
        if let node = fitting.min(by: { zones.count(free, beside: $0) > zones.count(free, beside: $1) }) {
            free.removeAll { $0 == node }
            sets[set].append(node)
            return true
        }
        for (position, node) in free.enumerated() {
            for other in sets.indices where other != set && fits(node, other) {
                guard let offset = sets[other].firstIndex(where: { fits($0, set) }) else { continue }
                sets[set].append(sets[other][offset])
                sets[other][offset] = free.remove(at: position)
                return true
            }
        }
        return false
    }

    /// The remaining nodes go where their zone has the fewest. Otherwise they stay together, as two sets of four
    /// cannot always have equal shares.
    private mutating func addRemainder(_ previous: [[NodeID]]) {
        for node in free {
            func rank(_ set: Int) -> (Int, Int, Int) {
                (
                    zones.count(sets[set], beside: node), previous[set].contains(node) ? 0 : 1,
                    -max(sets[set].count, previous[set].count)
                )
            }
            if let set = sets.indices.min(by: { rank($0) < rank($1) }) { sets[set].append(node) }
        }
    }
}
