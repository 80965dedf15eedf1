package import HoldfastPrimitives

/// Nodes that may fail together, such as a rack or a data centre.
package struct Zone: Hashable, Codable, Sendable, CustomStringConvertible {
    package var name: String
    /// Whether the node should own the shards that it has replicas of.
    package var isPreferred: Bool

    package init(name: String, isPreferred: Bool = false) {
        self.name = name
        self.isPreferred = isPreferred
    }

    package var description: String { isPreferred ? "\(name) (preferred)" : name }
}

extension DirectoryState {
    /// The event that records the zone that a member runs with; nil if it is known.
    package func zoneChange(of node: NodeID, to zone: Zone?, at time: Int64) -> DirectoryEvent? {
        guard let member = member(node), member.zone != zone else { return nil }
        return .zoneChanged(node: node, zone: zone?.name, isPreferred: zone?.isPreferred ?? false, time: time)
    }

    /// Why the cluster would not survive the loss of a zone, and what to do; nil if it would, or has no zones.
    package var zoneWarning: String? {
        let present = members.filter(\.status.isActive)
        let names = Set(present.compactMap { $0.zone?.name }).sorted()
        guard !names.isEmpty else { return nil }
        if let member = present.first(where: { $0.zone == nil }) {
            return "node \(member.id) has no zone, so it counts as a zone of its own: restart it with --zone"
        }
        guard names.count < 3 else { return nil }
        return "all nodes are in \(names.count == 1 ? "zone" : "zones") \(names.joined(separator: " and ")), so the "
            + "loss of one zone stops shards: add nodes until there are three zones"
    }
}

/// The members' zones as numbers. A member without a zone is alone in one.
struct ZoneMap {
    /// By `NodeID.slot`.
    private let numbers: [Int]

    init(_ members: [Member], isIgnored: Bool = false) {
        let named = members.compactMap { member in member.zone.map { ($0.name, member.id.slot) } }
        let first = isIgnored ? [:] : Dictionary(named) { first, _ in first }
        numbers = members.map { member in member.zone.flatMap { first[$0.name] } ?? member.id.slot }
    }

    /// A report may name a node that the directory does not know yet.
    subscript(node: NodeID) -> Int { numbers.indices.contains(node.slot) ? numbers[node.slot] : node.slot }

    /// How many of `nodes` are in the zone of `node`.
    func count(_ nodes: [NodeID], beside node: NodeID) -> Int { nodes.count { self[$0] == self[node] } }

    /// `nodes` in their order, without those beyond the first `quota` of each zone.
    func limit(_ nodes: [NodeID], to quota: Int) -> [NodeID] {
        var counts: [Int: Int] = [:]
        return nodes.filter { node in
            counts[self[node], default: 0] += 1
            return counts[self[node], default: 0] <= quota
        }
    }

    /// The fewest replicas that one zone must have if `count` of `nodes` get one each.
    func quota(for count: Int, among nodes: [NodeID]) -> Int {
        var quota = 1
        while limit(nodes, to: quota).count < min(count, nodes.count) { quota += 1 }
        return quota
    }

    /// 1, 3 or 5 voters for the directory: one more would not survive more failures. Three if a single zone would have
    /// the majority of five, but not of three.
    func directoryVoterCount(among nodes: [NodeID]) -> Int {
        guard nodes.count >= 5 else { return nodes.count < 3 ? 1 : 3 }
        return quota(for: 5, among: nodes) > 2 && quota(for: 3, among: nodes) == 1 ? 3 : 5
    }
}
