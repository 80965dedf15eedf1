import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastProcesses

/// Leads from a failed run to its cause: the commands whose callers never got a final answer.
struct UnansweredReport: Encodable, Sendable {
    typealias Entry = UnansweredCommands.Entry

    let commands: [Entry]
    let isComplete: Bool
    /// A shell command that shows an entity's events from the first command in `lines` on.
    private(set) var query: String?

    private static let fileName = "unanswered.jsonl"
    private static let commandsShown = 3

    /// - Parameter folders: the nodes' data.
    init(_ unanswered: UnansweredCommands, folders: [String]) {
        commands = unanswered.entries
        isComplete = unanswered.isComplete
        query = groups.first.flatMap { Self.query(from: $0[0], folders: folders) }
    }

    func write(in folder: String) throws {
        guard !commands.isEmpty else { return }
        let bytes: [UInt8] = try commands.flatMap { try JSON.encode($0) + [UInt8(ascii: "\n")] }
        try Data(bytes).write(to: URL(fileURLWithPath: "\(folder)/\(Self.fileName)"))
    }

    /// Every group, with its first commands.
    var examples: [(summary: String, commands: [String])] {
        groups.map { group in
            let commands = group.prefix(Self.commandsShown).map { entry in
                let name = "\(entry.command) on `\(entry.id)`" + (entry.isAtomic ? " in an atomic request" : "")
                let key = entry.key.map { ", key \($0)" } ?? ""
                let attempts = entry.attempts > 1 ? ", \(entry.attempts) attempts" : ""
                return "\(RunClock.timeOfDay(in: entry.sentAt)) \(name)\(key)\(attempts)"
            }
            return (Self.summary(of: [group]), commands)
        }
    }

    /// For each story: its first command, and a sentence that names all its groups. Rate limits are left out.
    var suspects: [(first: Entry, text: String)] {
        let suspected = groups.filter { !$0[0].countsAttempts }
        var byStory = Dictionary(grouping: suspected) { Self.story(of: $0[0], isPlural: true) }
        return suspected.compactMap { group in
            byStory.removeValue(forKey: Self.story(of: group[0], isPlural: true))
                .map { (group[0], Self.summary(of: $0) + ".") }
        }
    }

    /// What `examples` leaves out.
    var omissions: [String] {
        var notes: [String] = []
        if examples.map(\.commands.count).reduce(0, +) < commands.count {
            notes.append("\(Self.fileName) in the run's directory lists all \(commands.count)")
        }
        if !isComplete { notes.append("there may be more: only \(UnansweredCommands.entriesMax) are followed at once") }
        return notes
    }

    var lines: [String] {
        var lines = examples.flatMap { [$0.summary] + $0.commands.map { "  " + $0 } }
        lines += omissions
        if let query { lines += ["to see what followed the first one:", "  " + query] }
        return lines.map { Printable.text($0) }
    }

    /// - Parameter groups: with the same story.
    private static func summary(of groups: [[Entry]]) -> String {
        let subjects = groups.map { group in
            let first = group[0]
            let ids = group.allSatisfy { $0.id == first.id } ? first.id : ProxiedCommand.family(of: first.id)
            return "\(counted(group.count, "`\(first.command)` command")) on \(first.kind) `\(ids)`"
        }
        let story = story(of: groups[0][0], isPlural: groups.joined().count > 1)
        return "\(subjects.joined(separator: ", ")) \(story)"
    }

    /// The commands with the same name and story on one family of IDs. Committed ones come first, and rate limits last.
    private var groups: [[Entry]] {
        let byAge = Dictionary(grouping: commands) { entry in
            [
                entry.kind, ProxiedCommand.family(of: entry.id), entry.command, Self.story(of: entry, isPlural: true),
                "\(entry.countsAttempts)",
            ]
        }.values.sorted { ($0[0].sentAt, $0[0].id, $0[0].command) < ($1[0].sentAt, $1[0].id, $1[0].command) }
        let groups = UnansweredCommands.Outcome.allCases.flatMap { outcome in
            byAge.filter { $0[0].outcome == outcome }
        }
        return groups.filter { !$0[0].countsAttempts } + groups.filter { $0[0].countsAttempts }
    }

    private static func story(of entry: Entry, isPlural: Bool) -> String {
        let outcome =
            switch entry.outcome {
            case .committed: "\(isPlural ? "were" : "was") committed without a response"
            case .unknown: "may have been committed without a response"
            case .notCommitted: "\(isPlural ? "were" : "was") turned away without a commit"
            }
        if entry.key == nil { return "\(outcome), and had no key" }
        if entry.attempts > 1 { return "\(outcome), and no retry succeeded" }
        return "\(outcome), and never repeated under \(isPlural ? "their" : "its") key"
    }

    private static func query(from entry: Entry, folders: [String]) -> String? {
        let rows = "FROM entity_events WHERE kind = \(literal(entry.kind)) AND entity = \(literal(entry.id))"
        // In a larger cluster, only some nodes have the entity.
        let counts = folders.map { folder in
            var count: Int64 = 0
            try? SQLiteFile(folder: folder).run("SELECT count(*) \(rows)") { count = $0.integer(0) }
            return count
        }
        guard let folder = zip(folders, counts).max(by: { $0.1 < $1.1 })?.0 else { return nil }
        return Lifeline.quoted(folder + "/journal.db").map { file in
            "sqlite3 -readonly \(file) \"SELECT recorded_at, request_id, type, data \(rows) "
                + "AND recorded_at >= '\(entry.sentAt)' ORDER BY revision LIMIT 20\""
        }
    }

    /// A text in SQL that is also safe within a shell's double quotes.
    static func literal(_ text: String) -> String {
        let isPlain = text.utf8.allSatisfy { (0x20..<0x7F).contains($0) && !#"'"$`\!"#.utf8.contains($0) }
        return isPlain ? "'\(text)'" : "CAST(x'\(text.utf8.map { String(format: "%02x", $0) }.joined())' AS TEXT)"
    }
}
