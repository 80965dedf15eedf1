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
                let next = entry.nextKey.map { "; the next equal command had key \($0)" } ?? ""
                return "\(RunClock.timeOfDay(in: entry.sentAt)) \(name)\(key)\(attempts)\(next)"
            }
            return (Self.summary(of: [group]), commands)
        }
    }

    /// Each story that can explain a wrong result, with a text that names all its groups. Rate limits are left out.
    var suspects: [(story: CommandStory, text: String)] {
        var suspected = groups.map { (story: CommandStory($0[0]), entries: $0) }
            .filter { !$0.entries[0].countsAttempts && $0.story.suspicion != .harmless }
        // A server that loses commands when it is killed does not repeat the committed ones either.
        if suspected.contains(where: { $0.story.isKill && $0.story.suspicion == .lost }) {
            suspected.removeAll { $0.story.isKill && $0.story.suspicion == .overlooked }
        }
        var byStory = Dictionary(grouping: suspected, by: \.story)
        return suspected.compactMap { story, entries in
            guard let groups = byStory.removeValue(forKey: story) else { return nil }
            var text = Self.summary(of: groups.map(\.entries))
            if story.suspicion == .doubled, let key = entries[0].key, let next = entries[0].nextKey {
                text += " The key `\(key)` was followed by `\(next)`."
            }
            return (story, text)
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
        return CommandStory(groups[0][0])
            .text(about: subjects.joined(separator: ", "), isPlural: groups.joined().count > 1)
    }

    /// The commands of one family with the same story. The most suspicious come first, and rate limits last.
    private var groups: [[Entry]] {
        struct Group: Hashable {
            var family: ProxiedCommand
            var story: CommandStory
            var countsAttempts: Bool
        }
        func rank(_ entry: Entry) -> (Int, CommandStory.Suspicion, Int, String, String, String) {
            let outcome = UnansweredCommands.Outcome.allCases.firstIndex(of: entry.outcome) ?? 0
            let suspicion = CommandStory(entry).suspicion
            return (entry.countsAttempts ? 1 : 0, suspicion, outcome, entry.sentAt, entry.id, entry.command)
        }
        return Dictionary(grouping: commands) {
            Group(family: $0.family, story: CommandStory($0), countsAttempts: $0.countsAttempts)
        }.values.sorted { rank($0[0]) < rank($1[0]) }
    }

    private static func query(from entry: Entry, folders: [String]) -> String? {
        let rows = "FROM local_entity_events WHERE kind = \(literal(entry.kind)) AND entity = \(literal(entry.id))"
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
