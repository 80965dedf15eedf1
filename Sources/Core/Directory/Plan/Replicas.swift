import HoldfastPrimitives

extension Planner {
    /// Places replicas, then owners. Measured load counts only when there is nothing else to change.
    mutating func planPlacements() {
        guard !directory.shards.isEmpty, nodes.contains(where: { $0.isHost }) else { return }
        var replicas = ReplicaPlan(directory, nodes, settings, isRepairOnly: isRenamingZones)
        if replicas.copysets != directory.copysets { steps.append(.setCopysets(replicas.copysets)) }
        replicas.repair()
        replicas.evenOut()
        var owners = OwnerPlan(directory, replicas.replicas, nodes, settings)
        owners.evenOut()

        var placements: [ShardPlacement] = []
        for (offset, shard) in directory.shards.enumerated() {
            var placement = shard.placement
            placement.replicas = replicas.replicas[offset]
            placement.preferredLeader =
                owners.owners[offset] ?? placement.replicas.first { $0 == shard.preferredLeader }
            if placement != shard.placement { placements.append(placement) }
        }
        if placements.isEmpty, !isRenamingZones { placements = exchangeByLoad(owners) }
        for offset in placements.compactMap({ directory.shardOffset($0.group) }) { replaced[offset] = true }
        if !placements.isEmpty { steps.append(.propose(.place(placements: placements))) }
    }
}

/// How many replicas, or how many owners, each node has: of each kind, and in total.
struct ShardCounts {
    private var byKind: [Int]
    private var totals: [Int]

    init(_ directory: DirectoryState) {
        totals = Array(repeating: 0, count: directory.members.count)
        byKind = Array(repeating: 0, count: directory.kinds.count * totals.count)
    }

    /// Compared as a tuple, the kind counts first and the total second.
    subscript(node: NodeID, kind: Int) -> (kind: Int, total: Int) {
        (byKind[kind * totals.count + node.slot], totals[node.slot])
    }

    func total(_ node: NodeID) -> Int { totals[node.slot] }

    mutating func add(_ count: Int, _ node: NodeID, _ kind: Int) {
        byKind[kind * totals.count + node.slot] += count
        totals[node.slot] += count
    }
}

/// Where all shards' replicas should be. The rules, strongest first: a shard has all its replicas; they are in different
/// zones; they are in one copyset; each kind is spread evenly; the total is spread evenly.
///
/// Each move for balance lowers the highest count that it changes, so the moves come to an end.
struct ReplicaPlan {
    /// By the shard's offset.
    private(set) var replicas: [[NodeID]]
    private(set) var counts: ShardCounts
    let copysets: [[NodeID]]

    private let shards: [ShardRecord]
    private let nodes: [NodeView]
    private let zones: ZoneMap
    private let isRepairOnly: Bool
    private var kinds: [Kind] = []
    private var changesLeft: Int

    /// The rules for the shards of one kind.
    private struct Kind {
        var number: Int
        var record: KindRecord
        /// The nodes that keep or take its replicas.
        var hosts: [NodeID]
        var wanted: Int
        /// The most replicas of a shard in one zone.
        var quota: Int
        /// Whether every shard needs the whole quota of every zone.
        var fillsZones: Bool
        /// The copysets, or all hosts as one set.
        var sets: [[NodeID]]
        /// By `NodeID.slot`; nil if the node is no host.
        var setOf: [Int?]
    }

    init(_ directory: DirectoryState, _ nodes: [NodeView], _ settings: PlanSettings, isRepairOnly: Bool = false) {
        var counts = ShardCounts(directory)
        for (number, kind) in directory.kinds.enumerated() {
            for shard in directory.shards[kind.offsets] {
                for node in shard.replicas { counts.add(1, node, number) }
            }
        }
        // To a new coordinator, a node that was replaced long ago is a host that has just become silent.
        let known = Set(directory.copysets.joined())
        let hosts = nodes.filter { $0.isHost && ($0.status == .up || counts.total($0.id) > 0 || known.contains($0.id)) }
        let ready = hosts.filter { $0.acceptsReplicas || counts.total($0.id) > 0 || known.contains($0.id) }.map(\.id)

        self.nodes = nodes
        self.counts = counts
        self.isRepairOnly = isRepairOnly
        shards = directory.shards
        replicas = directory.shards.map(\.replicas)
        changesLeft = settings.placementsMax
        zones = ZoneMap(directory.members, isIgnored: settings.broken.contains(.ignoreZones))
        copysets =
            isRepairOnly
            ? directory.copysets : Copysets.divide(ready, from: directory.copysets, zones)
        let hasCopysets = !copysets.isEmpty && !isRepairOnly && !settings.broken.contains(.ignoreCopysets)
        for (number, record) in directory.kinds.enumerated() {
            // A kind that no node runs stays where it is, as one may run it again.
            let wanted = min(record.replication, hosts.count { $0.runs(record.name) })
            guard wanted > 0 else { continue }
            let runners = ready.filter { nodes[$0.slot].runs(record.name) }
            let isDivided = hasCopysets && record.replication == Copysets.replication && runners == ready
            let quota = zones.quota(for: wanted, among: runners)
            var kind = Kind(
                number: number, record: record, hosts: runners, wanted: wanted, quota: quota,
                fillsZones: zones.limit(runners, to: quota).count == wanted, sets: isDivided ? copysets : [runners],
                setOf: Array(repeating: nil, count: nodes.count))
            for (set, members) in kind.sets.enumerated() {
                for node in members { kind.setOf[node.slot] = set }
            }
            kinds.append(kind)
        }
    }

    private mutating func place(_ offset: Int, of kind: Kind, on chosen: [NodeID]) {
        for node in replicas[offset] { counts.add(-1, node, kind.number) }
        for node in chosen { counts.add(1, node, kind.number) }
        if replicas[offset] != shards[offset].replicas { changesLeft += 1 }
        replicas[offset] = chosen.sorted()
        if replicas[offset] != shards[offset].replicas { changesLeft -= 1 }
    }

    /// How many of these nodes would have to copy the shard.
    private func copies(_ offset: Int, _ chosen: [NodeID]) -> Int {
        chosen.count { !shards[offset].reported.contains($0) }
    }

    private func pin(_ offset: Int, _ kind: Kind) -> NodeID? {
        shards[offset].pinnedLeader.flatMap { replicas[offset].contains($0) && kind.setOf[$0.slot] != nil ? $0 : nil }
    }

    /// The best nodes for a shard, or for one more shard: those that have it, then the emptiest. May be too few.
    /// - Parameter shared: how many shards each two nodes share. The fewest win a tie, so that a lost node's replicas
    ///   can go to all others.
    private func choose(
        for offset: Int?, _ kind: Kind, among hosts: [NodeID], quota: Int, shared: [NodeID: [Int]] = [:]
    ) -> [NodeID] {
        var partners: [[Int]] = []
        let current = offset.map { replicas[$0] } ?? []
        func rank(_ node: NodeID) -> (Int, Int, Int, Int, Int, NodeID) {
            let claim = !current.contains(node) ? 2 : offset.flatMap { pin($0, kind) } == node ? 0 : 1
            let hasData = offset.map { shards[$0].reported.contains(node) } ?? false
            let count = counts[node, kind.number]
            // The total only decides who gets a new kind's last replicas. Earlier, it would group the same nodes.
            let isEarly = !shared.isEmpty && (count.kind + 2) * kind.hosts.count <= kind.record.shards * kind.wanted
            let total = isEarly ? 0 : count.total
            return (claim, hasData ? 0 : 1, count.kind, total, partners.reduce(0) { $0 + $1[node.slot] }, node)
        }
        var candidates = hosts.filter { nodes[$0.slot].acceptsReplicas || current.contains($0) }
        var chosen: [NodeID] = []
        while chosen.count < kind.wanted, let best = candidates.min(by: { rank($0) < rank($1) }) {
            chosen.append(best)
            if let row = shared[best] { partners.append(row) }
            let isFull = zones.count(chosen, beside: best) == quota
            candidates.removeAll { $0 == best || (isFull && zones[$0] == zones[best]) }
        }
        return chosen
    }

    /// Orders triples of nodes by their highest count, then the middle one, then the lowest; by kind, then by total.
    private func weight(_ triple: [NodeID], _ kind: Kind, adding extra: Int = 0) -> (Int, Int) {
        func packed(_ count: (NodeID) -> Int) -> Int {
            let a = count(triple[0]) + extra
            let b = count(triple[1]) + extra
            let c = count(triple[2]) + extra
            let high = max(max(a, b), c)
            let low = min(min(a, b), c)
            return high << 40 + (a + b + c - high - low) << 20 + low
        }
        return (packed { counts[$0, kind.number].kind }, packed(counts.total))
    }

    /// Where each set would put one more shard.
    private func offers(_ kind: Kind) -> [[NodeID]] {
        kind.sets.map { choose(for: nil, kind, among: $0, quota: kind.quota) }
    }

    /// Offers are compared only if there are copysets, so they are triples.
    private func emptiest(_ offers: [[NodeID]], _ kind: Kind) -> Int? {
        offers.indices.filter { offers[$0].count == kind.wanted }
            .min { weight(offers[$0], kind) < weight(offers[$1], kind) }
    }

    /// Places the shards of the newest kind, which have no replicas yet.
    mutating func placeNewKind() {
        guard let kind = kinds.last else { return }
        var offers = offers(kind)
        var shared: [NodeID: [Int]] = [:]
        for offset in kind.record.offsets {
            let set = emptiest(offers, kind) ?? 0
            place(offset, of: kind, on: offers[set])
            for one in offers[set] {
                for other in offers[set] { shared[one, default: nodes.map { _ in 0 }][other.slot] += 1 }
            }
            offers[set] = choose(for: nil, kind, among: kind.sets[set], quota: kind.quota, shared: shared)
        }
    }

    // MARK: - Repair

    /// Finds new nodes for the shards that break a rule, first those that lack a replica.
    mutating func repair() {
        for isUrgent in isRepairOnly ? [true] : [true, false] {
            for kind in kinds {
                for offset in kind.record.offsets where changesLeft > 0 {
                    guard isUrgent ? !isComplete(offset, kind) : isComplete(offset, kind) && !isWellPlaced(offset, kind)
                    else { continue }
                    let chosen = filledUp(home(offset, kind), offset, kind)
                    if !chosen.isEmpty { place(offset, of: kind, on: chosen) }
                }
            }
        }
    }

    private func isComplete(_ offset: Int, _ kind: Kind) -> Bool {
        replicas[offset].count == kind.wanted && replicas[offset].allSatisfy { kind.setOf[$0.slot] != nil }
    }

    private func isWellPlaced(_ offset: Int, _ kind: Kind) -> Bool {
        let current = replicas[offset]
        return current.allSatisfy {
            kind.setOf[$0.slot] == kind.setOf[current[0].slot] && zones.count(current, beside: $0) <= kind.quota
        }
    }

    /// The nodes of the copyset that needs the fewest copies. While nodes are silent, a replica outside the copyset, or
    /// even a second one in a zone, is better than none.
    private func home(_ offset: Int, _ kind: Kind) -> [NodeID] {
        let near = (pin(offset, kind).map { [$0] } ?? replicas[offset]).compactMap { kind.setOf[$0.slot] }
        let homes = Set(near).sorted().map { choose(for: offset, kind, among: kind.sets[$0], quota: kind.quota) }
        let fewest = homes.map { kind.wanted - $0.count + copies(offset, $0) }.min()
        let cheapest = homes.filter { copies(offset, $0) == fewest }
        if let best = emptiest(cheapest, kind) { return cheapest[best] }
        let spread = choose(for: offset, kind, among: kind.hosts, quota: kind.quota)
        return spread.count == kind.wanted ? spread : choose(for: offset, kind, among: kind.hosts, quota: kind.wanted)
    }

    /// Without a better node, a replica stays on one that no longer runs the kind, is lost, or is leaving.
    private func filledUp(_ chosen: [NodeID], _ offset: Int, _ kind: Kind) -> [NodeID] {
        var result = chosen
        func fill(to count: Int, where isKept: (NodeView) -> Bool) {
            result += replicas[offset].filter { isKept(nodes[$0.slot]) }.prefix(max(0, count - result.count))
        }
        fill(to: kind.record.replication) { $0.isHost && !$0.runs(kind.record.name) }
        fill(to: kind.record.replication) { $0.isLost }
        fill(to: kind.wanted) { !$0.isHost && !$0.isLost }
        return result
    }

    // MARK: - Balance

    /// Moves replicas from the fullest nodes to the emptiest, until they differ by one or a stronger rule forbids it.
    mutating func evenOut() {
        guard !isRepairOnly else { return }
        let hosts = nodes.filter(\.isHost).map(\.id)
        for kind in kinds {
            while changesLeft > 0, moveReplica(of: kind) || moveShard(of: kind, isForTotal: false) {}
        }
        while changesLeft > 0,
            moveReplicaForTotal(among: hosts) || kinds.contains(where: { moveShard(of: $0, isForTotal: true) })
        {}
    }

    private mutating func moveReplica(of kind: Kind) -> Bool {
        for set in kind.sets {
            let order = set.sorted { counts[$0, kind.number] < counts[$1, kind.number] }
            for from in order.reversed() {
                for to in order.prefix(while: { counts[$0, kind.number].kind + 2 <= counts[from, kind.number].kind }) {
                    guard let move = cheapestMove(of: kind, from, to) else { continue }
                    place(move.offset, of: kind, on: replicas[move.offset].map { $0 == from ? to : $0 })
                    return true
                }
            }
        }
        return false
    }

    private mutating func moveReplicaForTotal(among hosts: [NodeID]) -> Bool {
        let order = hosts.sorted { counts.total($0) < counts.total($1) }
        for from in order.reversed() {
            for to in order.prefix(while: { counts.total($0) + 2 <= counts.total(from) }) {
                let moves = kinds.compactMap { kind in cheapestMove(of: kind, from, to).map { (kind, $0) } }
                guard let (kind, move) = moves.min(by: { $0.1.price < $1.1.price }) else { continue }
                place(move.offset, of: kind, on: replicas[move.offset].map { $0 == from ? to : $0 })
                return true
            }
        }
        return false
    }

    /// A shard whose replica may move within its set: best one whose data is at the target, then one whose data is not
    /// at the source yet, then one that the source does not own.
    private func cheapestMove(of kind: Kind, _ from: NodeID, _ to: NodeID) -> (offset: Int, price: Int)? {
        let staysInZone = zones[from] == zones[to]
        guard nodes[to.slot].acceptsReplicas, kind.setOf[to.slot] != nil, kind.setOf[to.slot] == kind.setOf[from.slot],
            counts[from, kind.number].kind > counts[to, kind.number].kind, staysInZone || !kind.fillsZones
        else { return nil }
        var best: (offset: Int, price: Int)?
        for offset in kind.record.offsets where replicas[offset].contains(from) && !replicas[offset].contains(to) {
            guard shards[offset].pinnedLeader != from,
                staysInZone || zones.count(replicas[offset], beside: to) < kind.quota
            else { continue }
            var price = shards[offset].preferredLeader == from ? 1 : 0
            if shards[offset].reported.contains(from) { price += 2 }
            if !shards[offset].reported.contains(to) { price += 4 }
            if price < (best?.price ?? .max) { best = (offset, price) }
        }
        return best
    }

    /// Moves a shard from the fullest nodes to the emptiest copyset.
    private mutating func moveShard(of kind: Kind, isForTotal: Bool) -> Bool {
        guard kind.sets.count > 1 else { return false }
        let offers = offers(kind)
        guard let set = emptiest(offers, kind) else { return false }
        let target = weight(offers[set], kind, adding: 1)
        var best: (offset: Int, rank: (Int, Int, Int))?
        for offset in kind.record.offsets where isComplete(offset, kind) && pin(offset, kind) == nil {
            let source = weight(replicas[offset], kind)
            guard isForTotal ? target < source : target.0 < source.0,
                replicas[offset].allSatisfy({ kind.setOf[$0.slot] != set })
            else { continue }
            let rank = (source.0, source.1, copies(offset, replicas[offset]) - copies(offset, offers[set]))
            if best.map({ rank > $0.rank }) ?? true { best = (offset, rank) }
        }
        if let best { place(best.offset, of: kind, on: offers[set]) }
        return best != nil
    }
}

extension KindRecord {
    /// The kind's shards in `DirectoryState.shards`.
    var offsets: Range<Int> {
        let first = Int(firstGroup.rawValue) - 1
        return first..<first + shards
    }
}
