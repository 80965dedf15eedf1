import HoldfastNode

/// What happened to some commands of one role that never got a final response: the fault that struck them, what the
/// cluster did with them, and what their sender did next.
struct CommandStory {
    typealias Entry = UnansweredCommands.Entry

    /// They differ only in their IDs, keys and times.
    let entries: [Entry]

    private static let examplesMax = 3

    private var first: Entry { entries[0] }
    var role: String { first.role }

    /// Whether a correct service does the same.
    var isHarmless: Bool { first.countsAttempts || first.next == .refused }

    /// In the order of their first commands, with the harmless ones last.
    static func all(of entries: [Entry]) -> [CommandStory] {
        func plot(_ entry: Entry) -> [AnyHashable] {
            [entry.role, entry.fault, entry.outcome, entry.next, entry.countsAttempts]
        }
        var groups = Dictionary(grouping: entries, by: plot)
        let stories = entries.compactMap { groups.removeValue(forKey: plot($0)).map(CommandStory.init) }
        return stories.filter { !$0.isHarmless } + stories.filter(\.isHarmless)
    }

    /// As in "during `errors`".
    static func time(of fault: String?) -> String { fault.map { "during `\($0)`" } ?? "between the faults" }

    var text: String {
        let outcome =
            switch first.outcome {
            case .committed: "committed without a response"
            case .unknown: "may have committed"
            case .notCommitted: "did not commit"
            }
        let next =
            switch first.next {
            case .committedWithoutKey: "A like command then committed without a key"
            case .committedWithGeneratedKey: "A like command then committed with a generated key"
            case .committedWithOtherKey: "A like command then committed with another key"
            case .refused: "A like command was then refused"
            case .none: "No like command followed"
            }
        let note = first.countsAttempts ? ", which is no bug for a window or a hold" : ""
        return "\(counted(entries.count, "command")) \(outcome) \(Self.time(of: first.fault)). \(next)\(note)."
    }

    var examples: [String] {
        entries.prefix(Self.examplesMax).map { entry in
            let key = entry.key.map { ", key \(quoted($0))" } ?? ""
            let attempts = entry.attempts > 1 ? ", \(entry.attempts) attempts" : ""
            let next = entry.nextKey.map { ", then key \(quoted($0))" } ?? ""
            return
                "\(RunClock.timeOfDay(in: entry.sentAt)) \(entry.command) on \(quoted(entry.id))\(key)\(attempts)\(next)"
        }
    }
}
