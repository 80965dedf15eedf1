import HoldfastPrimitives

/// Which replica should own each shard. The rules, strongest first: the node that an operator chose; the preferred
/// zone; each kind is spread evenly; the total is spread evenly.
///
/// As each shard has its own candidates, balancing may need a chain of moves: A gives a shard to B, and B another one
/// to C. Without a chain from any node to one with two shards fewer, the spread is as even as possible (Harvey, Ladner,
/// Lovász, Tamir: Semi-matchings for bipartite graphs and load balancing, 2006).
struct OwnerPlan {
    /// By the shard's offset; nil without a candidate.
    private(set) var owners: [NodeID?]
    private(set) var candidates: [[NodeID]] = []
    private(set) var kindOf: [Int] = []
    private(set) var counts: ShardCounts
    /// The nodes that could own any shard.
    private(set) var nodes: [NodeID] = []
    /// Offsets by kind and `NodeID.slot`.
    private var owned: [[[Int]]]
    private let original: [NodeID?]
    private var changesLeft: Int

    private typealias Move = (offset: Int, to: NodeID)

    init(_ directory: DirectoryState, _ replicas: [[NodeID]], _ views: [NodeView], _ settings: PlanSettings) {
        original = directory.shards.map(\.preferredLeader)
        owners = Array(repeating: nil, count: original.count)
        counts = ShardCounts(directory)
        owned = Array(repeating: Array(repeating: [], count: views.count), count: directory.kinds.count)
        changesLeft = settings.placementsMax
        let isPreferred = directory.members.map {
            $0.zone?.isPreferred == true && !settings.broken.contains(.ignorePreferredZone)
        }
        var isCandidate = Array(repeating: false, count: views.count)
        for (number, kind) in directory.kinds.enumerated() {
            let canLead = views.map { $0.canLead && $0.runs(kind.name) }
            for offset in kind.offsets {
                var able = replicas[offset]
                able.removeAll { !canLead[$0.slot] }
                if let pinned = directory.shards[offset].pinnedLeader, able.contains(pinned) { able = [pinned] }
                if able.contains(where: { isPreferred[$0.slot] }) { able.removeAll { !isPreferred[$0.slot] } }
                for node in able { isCandidate[node.slot] = true }
                candidates.append(able)
                kindOf.append(settings.broken.contains(.ignoreKinds) ? 0 : number)
                if let owner = original[offset], able.contains(owner) { make((offset, owner)) }
            }
        }
        nodes = views.map(\.id).filter { isCandidate[$0.slot] }
    }

    private mutating func make(_ move: Move) {
        let kind = kindOf[move.offset]
        if let former = owners[move.offset] {
            counts.add(-1, former, kind)
            owned[kind][former.slot].removeAll { $0 == move.offset }
            if former != original[move.offset] { changesLeft += 1 }
        }
        owners[move.offset] = move.to
        counts.add(1, move.to, kind)
        owned[kind][move.to.slot].append(move.offset)
        if move.to != original[move.offset] { changesLeft -= 1 }
    }

    /// Finds owners for the shards without one, then evens out.
    /// - Parameter only: the one kind whose owners may change.
    mutating func evenOut(only: Int? = nil) {
        let kinds = only.map { $0..<$0 + 1 } ?? owned.indices
        for offset in owners.indices where owners[offset] == nil && changesLeft > 0 {
            let kind = kindOf[offset]
            if let node = candidates[offset].min(by: { counts[$0, kind] < counts[$1, kind] }) { make((offset, node)) }
        }
        for kind in kinds {
            while changesLeft > 0, let chain = chain(by: { counts[$0, kind].kind }, { handovers(of: kind, from: $0) }) {
                for move in chain { make(move) }
            }
        }
        while changesLeft > 0, let chain = chain(by: counts.total, { evenHandovers(of: kinds, from: $0) }) {
            for move in chain { make(move) }
        }
    }

    // MARK: - Chains

    /// Moves after which `to` has one shard more, the node that they start from one fewer, and all others as many.
    private typealias Chain = (to: NodeID, moves: [Move])

    /// A shortest chain from the fullest node that has one to a node with at least two shards fewer.
    private func chain(by count: (NodeID) -> Int, _ links: (NodeID) -> [Chain]) -> [Move]? {
        guard let least = nodes.map(count).min() else { return nil }
        let sources = nodes.filter { count($0) >= least + 2 }
            .sorted { (count($0), counts.total($0)) > (count($1), counts.total($1)) }
        // What was of no use to a fuller node is of no use to the next.
        var seen: Set<NodeID> = []
        for source in sources {
            func isGoal(_ node: NodeID) -> Bool { count(node) + 2 <= count(source) }
            let ends = search(from: source, &seen, links, until: isGoal).filter { isGoal($0.to) }
            let best = ends.min { (count($0.to), counts.total($0.to)) < (count($1.to), counts.total($1.to)) }
            if let best { return best.moves }
        }
        return nil
    }

    /// Breadth first: a shortest chain to each node.
    private func search(
        from source: NodeID, _ seen: inout Set<NodeID>, _ links: (NodeID) -> [Chain], until isGoal: (NodeID) -> Bool
    ) -> [Chain] {
        guard seen.insert(source).inserted else { return [] }
        var found: [Chain] = [(source, [])]
        var next = 0
        while next < found.count {
            let new = links(found[next].to).filter { seen.insert($0.to).inserted }
            found += new.map { ($0.to, found[next].moves + $0.moves) }
            if new.contains(where: { isGoal($0.to) }) { break }
            next += 1
        }
        return found
    }

    /// One shard for each node that could take one. The newest go first, as moving them again changes no more shards.
    private func handovers(of kind: Int, from node: NodeID) -> [Chain] {
        var result: [Chain] = []
        for offset in owned[kind][node.slot].reversed() {
            for other in candidates[offset] where other != node && !result.contains(where: { $0.to == other }) {
                result.append((other, [(offset, other)]))
            }
        }
        return result
    }

    /// Chains within one kind that leave it as even as it is.
    private func evenHandovers(of kinds: Range<Int>, from node: NodeID) -> [Chain] {
        kinds.flatMap { kind in
            var seen: Set<NodeID> = []
            return search(from: node, &seen, { handovers(of: kind, from: $0) }, until: { _ in false })
                .filter { counts[$0.to, kind].kind < counts[node, kind].kind }
        }
    }
}
