import HoldfastPrimitives

/// Checks that one node's journal has each acknowledged transfer whole and once, and no part of any other.
struct TransferCheck {
    private var legs: [RequestID?: [Transfer.Leg]] = [:]

    var eventCount: Int { legs.values.reduce(0) { $0 + $1.count } }

    /// - Returns: false if the row is not of a counter that takes part in transfers.
    mutating func take(_ row: JournalScan.Row) -> Bool {
        let record = row.record
        guard record.entity.starts(with: Transfer.prefix.utf8) else { return false }
        // A refusal has an entry without events.
        if record.events.count > "[]".count {
            let leg = Transfer.Leg(
                entity: record.entity, events: record.events, group: row.group.group, index: row.index)
            legs[record.request, default: []].append(leg)
        }
        return true
    }

    func findings(of transfers: [Transfer], in node: NodeLogs) -> Findings {
        var findings = Findings()
        var unexpected = legs
        for transfer in transfers {
            let found = unexpected.removeValue(forKey: transfer.key) ?? []
            // The node may have no replica of the shard, or one that began with a later checkpoint.
            let expected = transfer.legs.filter { $0.index >= (node.logs[$0.group]?.group.first ?? .max) }
            guard found != expected.sorted(by: { $0.index < $1.index }) else { continue }
            findings.add(
                "\(node.node): an atomic transfer is partial, lost or repeated: it was acknowledged with "
                    + "\(Self.text(expected)), but the journal has \(Self.text(found))")
        }
        for found in unexpected.values {
            findings.add("\(node.node): an atomic transfer that was not acknowledged has left \(Self.text(found))")
        }
        return findings
    }

    private static func text(_ legs: [Transfer.Leg]) -> String {
        let texts = legs.map { leg in
            let entity = String(decoding: leg.entity, as: UTF8.self)
            return "\(entity) \(String(decoding: leg.events, as: UTF8.self)) at \(leg.group):\(leg.index)"
        }
        return texts.isEmpty ? "nothing" : texts.joined(separator: " and ")
    }
}
