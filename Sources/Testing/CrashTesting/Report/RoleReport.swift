import HoldfastNode

/// Which faults each role of command has met.
struct RoleReport: Encodable, Sendable {
    struct Row: Encodable, Sendable {
        /// As in "add on counter `calls:…`".
        var name: String
        var kind: String
        var id: String
        var command: String
        /// For each fault, the kills or responses that the role has met.
        var met: [String: [String]] = [:]
        /// The same for those that it has missed. A fault that it has met in full has no field.
        var missed: [String: [String]] = [:]

        var metNames: [String] { RoleReport.faults.filter { met[$0] != nil } }

        /// Each missed fault, followed by what it lacks if it has come in part.
        fileprivate var missedNames: String {
            RoleReport.faults.compactMap { fault in
                missed[fault].map { met[fault] == nil ? fault : "\(fault) (\($0.joined(separator: ", ")))" }
            }.joined(separator: ", ")
        }
    }

    /// In the order in which they first came.
    private(set) var all: [Row] = []
    /// False if the run had more roles than `all` can hold.
    let isComplete: Bool
    /// Why faults were missed, and what to do.
    private(set) var reasons: [String] = []

    private static let faults = Fault.ofTests.filter(\.strikesRoles).map(\.rawValue)
    /// The verdict must leave room for the rest of the report.
    private static let namesMax = 5

    /// Nil if no role was to meet a fault.
    init?(_ coverage: RoleCoverage) {
        isComplete = coverage.isComplete
        for entry in coverage.entries where !entry.promised.isEmpty {
            let role = entry.role
            var row = Row(name: role.text, kind: role.kind, id: role.id, command: role.command)
            for strike in entry.given.sorted() where strike.isPromised {
                row.met[strike.fault.rawValue, default: []].append(strike.text)
            }
            for strike in entry.missed {
                row.missed[strike.fault.rawValue, default: []].append(strike.text)
                let reason =
                    entry.obstacles[strike.fault].map { "\(strike.fault.rawValue): \($0.rawValue)" }
                    ?? "a role needs about 15 commands to meet every fault. Let its test send more"
                if !reasons.contains(reason) { reasons.append(reason) }
            }
            all.append(row)
        }
        if all.isEmpty { return nil }
    }

    /// One sentence for each set of missed faults, with the roles that have missed it.
    var reservations: [String] {
        let rows = all.filter { !$0.missed.isEmpty }
        var byFaults = Dictionary(grouping: rows.prefix(Self.namesMax), by: \.missedNames)
        var texts = rows.prefix(Self.namesMax).compactMap { row in
            byFaults.removeValue(forKey: row.missedNames).map { group in
                "not tested: \(row.missedNames) for \(group.map(\.name).joined(separator: ", "))"
            }
        }
        if rows.count > Self.namesMax {
            let count = (isComplete ? "" : "over ") + counted(rows.count - Self.namesMax, "more role")
            texts.append("not tested: \(count), which --json and --report list")
        }
        return texts
    }

    var columns: [String] { Self.faults.filter { fault in all.contains { $0.met[fault] ?? $0.missed[fault] != nil } } }

    /// The name of each role, followed by a text for each of `columns`.
    var table: [[String]] {
        let faults = columns
        return all.map { row in
            [row.name]
                + faults.map { fault in
                    guard let missed = row.missed[fault] else { return "tested" }
                    return row.met[fault] == nil ? "not tested" : "not tested: \(missed.joined(separator: ", "))"
                }
        }
    }
}
