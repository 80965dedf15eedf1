import HoldfastPrimitives

extension Planner {
    /// Places replicas and leaders: first repairs, then, when all shards have what they need, balance.
    mutating func planPlacements() {
        guard !directory.shards.isEmpty, nodes.contains(where: { $0.isHost }) else { return }
        var replicas = ReplicaPlan(directory, nodes, settings.placementsMax)
        replicas.repair()
        if replicas.isComplete { replicas.evenOut() }

        var placements: [ShardPlacement] = []
        let leaders = preferredLeaders(replicas)
        for (offset, shard) in directory.shards.enumerated() {
            var placement = shard.placement
            if let nodes = replicas.changed[offset] { placement.replicas = nodes }
            placement.preferredLeader = leaders[offset] ?? shard.preferredLeader
            if let leader = placement.preferredLeader, !placement.replicas.contains(leader) {
                placement.preferredLeader = nil
            }
            guard placement != shard.placement else { continue }
            placements.append(placement)
            replaced[offset] = true
        }
        if !placements.isEmpty { steps.append(.propose(.place(placements: placements))) }
    }
}

/// Where all shards' replicas should be, with as few changes as the rules allow.
struct ReplicaPlan {
    fileprivate let shards: [ShardRecord]
    fileprivate let kinds: [KindRecord]
    private let nodes: [NodeView]
    private let changesMax: Int
    /// Replicas wanted per host, by slot.
    private var loads: [Int]
    /// The new replicas of the shards that change, by offset. Looked up, never iterated.
    private(set) var changed: [Int: [NodeID]] = [:]
    /// Whether nothing had to be repaired.
    var isComplete: Bool { changed.isEmpty }

    init(_ directory: DirectoryState, _ nodes: [NodeView], _ changesMax: Int) {
        shards = directory.shards
        kinds = directory.kinds
        self.nodes = nodes
        self.changesMax = changesMax
        loads = Array(repeating: 0, count: nodes.count)
        for shard in shards {
            for node in shard.replicas where nodes[node.slot].isHost && nodes[node.slot].runs(shard.kind) {
                loads[node.slot] += 1
            }
        }
    }

    func replicas(_ offset: Int) -> [NodeID] { changed[offset] ?? shards[offset].replicas }
    private func isHost(_ node: NodeID, of kind: String) -> Bool {
        nodes[node.slot].isHost && nodes[node.slot].runs(kind)
    }

    // MARK: - Repair

    /// Gives every shard as many replicas on hosts as its kind wants, if there are enough hosts. Lost nodes keep
    /// replicas only while there is no spare, and leaving nodes until a host can take over. A host whose program no
    /// longer runs the kind still stores and votes, and is replaced when there is a better one.
    mutating func repair() {
        var gaps: [Gap] = []
        for kind in kinds {
            // A kind that no node runs stays where it is, as one may run it again.
            let hosts = nodes.count { $0.isHost && $0.runs(kind.name) }
            guard hosts > 0 else { continue }
            let wanted = min(kind.replication, hosts)
            for offset in kind.offsets where gaps.count < changesMax {
                let current = shards[offset].replicas
                let runners = current.count { isHost($0, of: kind.name) }
                if runners == wanted, current.count <= kind.replication, current.allSatisfy({ nodes[$0.slot].isHost }) {
                    continue
                }
                gaps.append(gap(offset, wanted, kind.replication))
            }
        }
        guard !gaps.isEmpty else { return }
        fill(&gaps)
        for gap in gaps {
            let replicas = replicas(gap)
            if replicas != shards[gap.offset].replicas, !replicas.isEmpty { changed[gap.offset] = replicas }
        }
    }

    /// A shard with too few replicas on hosts, or too many.
    private struct Gap {
        var offset: Int
        var wanted: Int
        var replication: Int
        var chosen: [NodeID]
        /// Nodes that could take the missing replica.
        var takers: [Int] = []
    }

    private mutating func gap(_ offset: Int, _ wanted: Int, _ replication: Int) -> Gap {
        let shard = shards[offset]
        var gap = Gap(
            offset: offset, wanted: wanted, replication: replication,
            chosen: shard.replicas.filter { isHost($0, of: shard.kind) })
        while gap.chosen.count > wanted, let given = surplus(shard, gap.chosen) {
            gap.chosen.removeAll { $0 == given }
            loads[given.slot] -= 1
        }
        return gap
    }

    /// Replaces missing replicas by ones on nodes that are ready. A replica that its node still has is kept. The others
    /// are spread together, as placing one shard at a time would cause more moves later.
    private mutating func fill(_ gaps: inout [Gap]) {
        for number in gaps.indices {
            let shard = shards[gaps[number].offset]
            while gaps[number].chosen.count < gaps[number].wanted {
                let takers = nodes.filter { $0.canTake && $0.runs(shard.kind) && !gaps[number].chosen.contains($0.id) }
                    .map(\.id)
                let here = takers.filter { shard.reported.contains($0) }
                let isLast = gaps[number].chosen.count + 1 == gaps[number].wanted
                if isLast, here.isEmpty {
                    gaps[number].takers = takers.map(\.slot)
                    break
                }
                let emptiest = (here.isEmpty ? takers : here).min { (loads[$0.slot], $0) < (loads[$1.slot], $1) }
                guard let emptiest else { break }
                gaps[number].chosen.append(emptiest)
                loads[emptiest.slot] += 1
            }
        }
        var spread = EvenAssignment(loads: loads)
        for gap in gaps { spread.add(at: nil, candidates: gap.takers) }
        spread.balance(changesMax: .max)
        loads = spread.loads
        for number in gaps.indices {
            if let slot = spread.node(of: number) { gaps[number].chosen.append(nodes[slot].id) }
        }
    }

    private func replicas(_ gap: Gap) -> [NodeID] {
        let current = shards[gap.offset].replicas
        var replicas = gap.chosen
        func fill(to count: Int, where isWanted: (NodeView) -> Bool) {
            replicas += current.filter { !gap.chosen.contains($0) && isWanted(nodes[$0.slot]) }.prefix(
                max(0, count - replicas.count))
        }
        fill(to: gap.replication) { $0.isHost && !$0.runs(shards[gap.offset].kind) }
        fill(to: gap.replication) { $0.isLost }
        fill(to: gap.wanted) { !$0.isHost && !$0.isLost }
        return replicas.sorted()
    }

    private func surplus(_ shard: ShardRecord, _ chosen: [NodeID]) -> NodeID? {
        chosen.filter { $0 != shard.pinnedLeader }
            .max { (loads[$0.slot], $0) < (loads[$1.slot], $1) }
    }

    // MARK: - Balance

    /// Moves replicas from fuller hosts to emptier ones until no two differ by more than one. Each move reduces the
    /// difference, so a new node gets its share and nothing else moves.
    mutating func evenOut() {
        let fullest = nodes.filter { $0.isHost }.map { loads[$0.id.slot] }.max() ?? 0
        let emptiest = nodes.filter { $0.canTake }.map { loads[$0.id.slot] }.min() ?? fullest
        guard fullest - emptiest >= 2 else { return }

        var choice = MoveChoice(shards, kinds, slots: nodes.count) { [nodes] kind, node in nodes[node.slot].runs(kind) }
        while changed.count < changesMax, let move = nextMove(&choice) {
            var replicas = replicas(move.offset)
            replicas.removeAll { $0 == move.from }
            replicas.append(move.to)
            replicas.sort()
            changed[move.offset] = replicas
            loads[move.from.slot] -= 1
            loads[move.to.slot] += 1
        }
    }

    private struct Move {
        var offset: Int
        var from: NodeID
        var to: NodeID
    }

    private func nextMove(_ choice: inout MoveChoice) -> Move? {
        let sources = nodes.filter { $0.isHost }.map(\.id).sorted { (loads[$1.slot], $0) < (loads[$0.slot], $1) }
        let targets = nodes.filter { $0.canTake }.map(\.id).sorted { (loads[$0.slot], $0) < (loads[$1.slot], $1) }
        for from in sources {
            for to in targets where loads[from.slot] - loads[to.slot] >= 2 {
                if let offset = choice.next(from, to) { return Move(offset: offset, from: from, to: to) }
            }
        }
        return nil
    }
}

extension KindRecord {
    /// The kind's shards in `DirectoryState.shards`.
    var offsets: Range<Int> {
        let first = Int(firstGroup.rawValue) - 1
        return first..<first + shards
    }
}

/// Chooses the best shard to move from one node to another, for many calls.
///
/// Preferred are shards whose data is already at the target, then those whose data is not at the source yet, then those
/// that the source does not lead. Among equals, it takes the kind that is most unevenly spread between the two. Each
/// shard is returned once.
struct MoveChoice {
    private let shards: [ShardRecord]
    private let kinds: Int
    private var kindOf: [Int]
    /// Offsets by node slot.
    private var held: [[Int]]
    /// `counts[slot × kinds + kind]`: replicas per node and kind.
    private var counts: [Int]
    private var isGiven: [Bool]
    /// By source and target slot; sorted at the first use.
    private var queues: [Int: Queues] = [:]
    private let slots: Int
    private let runs: (String, NodeID) -> Bool

    /// The shards that could move from one node to another, by cost and kind, cheapest first.
    private struct Queues {
        /// `offsets[price × kinds + kind]`, the next one last.
        var offsets: [[Int]]
        var price = 0
    }
    private static let prices = 8

    init(_ shards: [ShardRecord], _ kinds: [KindRecord], slots: Int, runs: @escaping (String, NodeID) -> Bool) {
        self.runs = runs
        self.shards = shards
        self.kinds = kinds.count
        self.slots = slots
        kindOf = Array(repeating: 0, count: shards.count)
        held = Array(repeating: [], count: slots)
        counts = Array(repeating: 0, count: slots * kinds.count)
        isGiven = Array(repeating: false, count: shards.count)
        for (number, kind) in kinds.enumerated() {
            for offset in kind.offsets {
                kindOf[offset] = number
                for node in shards[offset].replicas {
                    held[node.slot].append(offset)
                    counts[node.slot * kinds.count + number] += 1
                }
            }
        }
    }

    /// The offset of the shard to move, which counts as moved; nil if there is none left for these two.
    mutating func next(_ from: NodeID, _ to: NodeID) -> Int? {
        let key = from.slot * slots + to.slot
        var queues = queues.removeValue(forKey: key) ?? sorted(from, to)
        defer { self.queues[key] = queues }
        while queues.price < Self.prices {
            var best: (surplus: Int, kind: Int)?
            for kind in 0..<kinds {
                let place = queues.price * kinds + kind
                while let last = queues.offsets[place].last, isGiven[last] { queues.offsets[place].removeLast() }
                guard !queues.offsets[place].isEmpty else { continue }
                let surplus = counts[from.slot * kinds + kind] - counts[to.slot * kinds + kind]
                if best.map({ surplus > $0.surplus }) ?? true { best = (surplus, kind) }
            }
            guard let kind = best?.kind else {
                queues.price += 1
                continue
            }
            let offset = queues.offsets[queues.price * kinds + kind].removeLast()
            isGiven[offset] = true
            counts[from.slot * kinds + kind] -= 1
            counts[to.slot * kinds + kind] += 1
            return offset
        }
        return nil
    }

    private func sorted(_ from: NodeID, _ to: NodeID) -> Queues {
        var queues = Queues(offsets: Array(repeating: [], count: Self.prices * kinds))
        for offset in held[from.slot].reversed() where !isGiven[offset] {
            let shard = shards[offset]
            if shard.pinnedLeader == from || shard.replicas.contains(to) || !runs(shard.kind, to) { continue }
            var price = shard.preferredLeader == from ? 1 : 0
            if shard.reported.contains(from) { price += 2 }
            if !shard.reported.contains(to) { price += 4 }
            queues.offsets[price * kinds + kindOf[offset]].append(offset)
        }
        return queues
    }
}
