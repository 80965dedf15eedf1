import HoldfastEntities
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastShards

/// Checks that the journals are equal, and have the entry of each receipt. It keeps nothing for each entry.
struct WorkloadProof {
    private(set) var findings = Findings()
    private(set) var entriesCompared = 0
    private(set) var replicas = 0
    private(set) var hasBlankEntries = false
    /// Those whose entries some replica has not trimmed.
    private(set) var receiptsChecked = 0
    private var commandsByShard: [String: Int] = [:]

    /// The callers' commands that had an effect, as far as they are neither trimmed nor erased.
    var commands: Int { commandsByShard.values.reduce(0, +) }

    /// What is kept of one replica's committed entries.
    private struct Replica {
        let node: String
        /// Where any replica's committed entries begin or end. So each has the entries between two, or none of them.
        let bounds: [Int64]
        /// The terms that receipts name, by index, until the log has shown them.
        var unconfirmed: [Int64: Set<UInt64>] = [:]
        /// Of the entries from each bound up to the next.
        var digests: [Int64: UInt64] = [:]
        var commands = 0

        init(_ group: JournalScan.Group, on node: String, among all: [JournalScan.Group], _ receipts: Receipts) {
            self.node = node
            bounds = Set(all.flatMap { [$0.first, $0.commit + 1] }).sorted()
            for bound in bounds where bound >= group.first && bound <= group.commit { digests[bound] = 0 }
            for (term, range) in receipts.ranges[group.shard] ?? [:] where range.upperBound >= group.first {
                unconfirmed[max(range.lowerBound, group.first), default: []].insert(term)
                unconfirmed[range.upperBound, default: []].insert(term)
            }
        }

        mutating func add(_ entry: JournalScan.Entry) {
            guard entry.index <= entry.group.commit, let bound = bounds.last(where: { $0 <= entry.index }) else {
                return
            }
            digests[bound, default: 0] &+= entry.digest
            unconfirmed[entry.index]?.remove(entry.term)
            // Timers have no request id, and refusals no events.
            guard let record = entry.record, record.request != nil, record.events.count > "[]".count else { return }
            // Holdfast's own kinds keep the records of loads and consumers.
            if StableName.isReserved(entry.group.kind) { return }
            // A message from another entity is a part of the command that sent it.
            if case .session(let request)? = record.request, request.isFromShard { return }
            commands += 1
        }
    }

    init(folders: [String], receipts: Receipts) throws(ChildError) {
        var nodes: [(scan: JournalScan, groups: [JournalScan.Group])] = []
        for folder in folders {
            let scan = try JournalScan(folder: folder)
            nodes.append((scan, try scan.groups()))
        }
        let all = Dictionary(grouping: nodes.flatMap(\.groups), by: \.group)
        var copies: [UInt32: [Replica]] = [:]
        for (position, node) in nodes.enumerated() {
            let name = nodeName(position)
            var own: [UInt32: Replica] = [:]
            for group in node.groups {
                own[group.group] = Replica(group, on: name, among: all[group.group] ?? [], receipts)
            }
            let damage = try node.scan.entries(of: name) { entry in
                own[entry.group.group]?.add(entry)
                if entry.isBlank { hasBlankEntries = true }
            }
            findings.add(damage)
            for (group, replica) in own { copies[group, default: []].append(replica) }
        }
        for (number, groups) in all.sorted(by: { $0.key < $1.key }) {
            judge(copies[number] ?? [], of: groups[0].shard)
            receiptsChecked += receipts.count(in: groups[0].shard, from: groups.map(\.first).min() ?? 0)
        }
    }

    private mutating func judge(_ copies: [Replica], of shard: String) {
        replicas += copies.count
        commandsByShard[shard] = copies.map(\.commands).max()
        for copy in copies {
            for (index, terms) in copy.unconfirmed.sorted(by: { $0.key < $1.key }) {
                for term in terms.sorted() {
                    findings.add(
                        "\(copy.node) lacks a command that was acknowledged: \(shard):\(index) in term \(term)")
                }
            }
        }
        let bounds = copies.first?.bounds ?? []
        for (from, end) in zip(bounds, bounds.dropFirst()) {
            let holders = copies.filter { $0.digests[from] != nil }
            for other in holders.dropFirst() {
                if other.digests[from] == holders[0].digests[from] {
                    entriesCompared += Int(end - from)
                } else {
                    findings.add(
                        "\(shard): entries \(from) to \(end - 1) are not the same on \(holders[0].node) and \(other.node)"
                    )
                }
            }
        }
    }
}
