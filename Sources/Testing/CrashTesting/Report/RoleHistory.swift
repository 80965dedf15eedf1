import HoldfastNode

/// The faults that one role has met, and what it did next.
struct RoleHistory {
    let name: String
    /// The faults that were aimed at it.
    let met: [String]
    /// How many of its commands came again with their keys, by fault.
    let retried: [String?: Int]
    let stories: [CommandStory]

    /// The roles with doubled commands come first, and then the others that have left commands without a response.
    static func all(of report: CrashTestReport) -> [RoleHistory] {
        let rows = report.roles?.all ?? []
        let retried = report.workload?.unanswered?.retried ?? [:]
        let stories = report.workload?.unanswered?.stories ?? []
        let storiesByRole = Dictionary(grouping: stories, by: \.role)
        var named: Set<String> = []
        let doubled = report.workload?.unanswered?.doubled.map(\.role) ?? []
        let names = doubled + stories.filter { !$0.isHarmless }.map(\.role) + rows.map(\.name) + stories.map(\.role)
        return (names + retried.keys.sorted()).filter { named.insert($0).inserted }.map { name in
            RoleHistory(
                name: name, met: rows.first { $0.name == name }?.metNames ?? [], retried: retried[name] ?? [:],
                stories: storiesByRole[name] ?? [])
        }
    }

    /// Nil if no command came again with its key.
    var retriesText: String? {
        guard !retried.isEmpty else { return nil }
        let counts = retried.sorted { $0.key ?? "" < $1.key ?? "" }.map { "\($1) \(CommandStory.time(of: $0))" }
        return "Failed and retried with the same key: \(counts.joined(separator: ", "))."
    }

    var lines: [String] {
        let heading = met.isEmpty ? name : "\(name) met \(met.joined(separator: ", "))"
        return [heading] + (stories.map(\.text) + [retriesText].compactMap { $0 }).map { "  " + $0 }
    }
}
