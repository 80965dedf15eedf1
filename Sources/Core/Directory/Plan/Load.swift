package import HoldfastPrimitives

/// Measures the shards' load, in committed entries a second, from the commit indexes in their leaders' reports.
package struct LoadMeter {
    /// A burst does not last this many windows.
    private static let windows = 3

    private var start: (time: Instant, commits: [GroupID: LogIndex])?
    private var rates: [[GroupID: Double]] = []

    package init() {}

    /// - Returns: at the end of a window, the rates of the last three; otherwise none.
    package mutating func measure(_ groups: [GroupReport], now: Instant, window: Span) -> [[GroupID: Double]] {
        if let start, now - start.time <= window { return [] }
        defer { start = (now, Dictionary(groups.map { ($0.group, $0.commit) }) { first, _ in first }) }
        guard let start else { return [] }
        let seconds = Double((now - start.time).nanoseconds) / 1e9
        var newest: [GroupID: Double] = [:]
        for report in groups {
            guard let before = start.commits[report.group], report.commit > before else { continue }
            newest[report.group] = Double(report.commit.rawValue - before.rawValue) / seconds
        }
        rates = (rates + [newest]).suffix(Self.windows)
        return rates.count == Self.windows ? rates : []
    }
}

extension Planner {
    /// Only the busiest shards are worth a move.
    private static let busyShardsMax = 32

    /// Exchanges a busy shard of a busy node for a quieter one of another node.
    ///
    /// An exchange leaves the counts as even as they are, so no other rule reverses it. It must relieve the busier of
    /// the two nodes by a tenth in every window, so noise does not reverse it either.
    func exchangeByLoad(_ plan: OwnerPlan) -> [ShardPlacement] {
        let shards = directory.shards
        guard !report.rates.isEmpty, shards.allSatisfy({ $0.reported.voters == $0.replicas }) else { return [] }
        let windows = report.rates.map { rates in LoadWindow(shards.map { rates[$0.group] ?? 0 }, plan, nodes.count) }
        let movable = shards.indices.compactMap { offset -> OwnedShard? in
            let isFree =
                shards[offset].pinnedLeader == nil && shards[offset].replicas.allSatisfy { view($0).acceptsReplicas }
            return isFree ? plan.owners[offset].map { (offset, $0) } : nil
        }
        let busiest = movable.filter { shard in windows.allSatisfy { $0.isBusy(shard.owner) } }
            .sorted { windows[0].shards[$0.offset] > windows[0].shards[$1.offset] }.prefix(Self.busyShardsMax)
        func canHandOver(_ shard: OwnedShard, for other: OwnedShard) -> Bool {
            let kind = plan.kindOf[shard.offset]
            return plan.candidates[shard.offset].contains(other.owner)
                && (kind == plan.kindOf[other.offset]
                    || plan.counts[shard.owner, kind].kind > plan.counts[other.owner, kind].kind)
        }

        var best: (rank: (Int, Double), placements: [ShardPlacement])?
        for busy in busiest {
            for quiet in movable where quiet.owner != busy.owner {
                let gain = windows.reduce(Double.infinity) { min($0, $1.gain(busy, quiet)) }
                guard gain >= settings.loadGainMin else { continue }
                // Shards of one kind can exchange all their replicas, but that copies data.
                let isByOwners = canHandOver(busy, for: quiet) && canHandOver(quiet, for: busy)
                let rank = (isByOwners ? 1 : 0, gain)
                guard isByOwners || plan.kindOf[busy.offset] == plan.kindOf[quiet.offset],
                    best.map({ rank > $0.rank }) ?? true
                else { continue }
                let placements = [(busy, quiet), (quiet, busy)].map { shard, other in
                    ShardPlacement(
                        group: shards[shard.offset].group,
                        replicas: shards[isByOwners ? shard.offset : other.offset].replicas,
                        preferredLeader: other.owner)
                }
                best = (rank, placements)
            }
        }
        return best?.placements ?? []
    }
}

private typealias OwnedShard = (offset: Int, owner: NodeID)

/// The entries a second of one window: of each shard, and of the shards that each node owns.
private struct LoadWindow {
    let shards: [Double]
    private var nodes: [Double]
    private let mean: Double

    init(_ shards: [Double], _ plan: OwnerPlan, _ slots: Int) {
        self.shards = shards
        mean = shards.reduce(0, +) / Double(max(1, plan.nodes.count))
        nodes = Array(repeating: 0, count: slots)
        for case (let rate, let owner?) in zip(shards, plan.owners) { nodes[owner.slot] += rate }
    }

    /// The margin keeps shards from moving for small changes of the load.
    func isBusy(_ node: NodeID) -> Bool { nodes[node.slot] > mean * 1.25 }

    /// How much an exchange lowers the higher load of the two owners; zero if by less than a tenth.
    func gain(_ busy: OwnedShard, _ quiet: OwnedShard) -> Double {
        let shift = shards[busy.offset] - shards[quiet.offset]
        let gain = min(shift, nodes[busy.owner.slot] - nodes[quiet.owner.slot] - shift)
        return gain >= nodes[busy.owner.slot] / 10 ? gain : 0
    }
}
