import Foundation
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProcesses

/// The commands whose callers never got a final response, with what the journals prove about them.
struct UnansweredReport: Encodable, Sendable {
    typealias Entry = UnansweredCommands.Entry

    private(set) var commands: [Entry]
    let isComplete: Bool
    /// A shell command that shows an entity's events from the first doubled command on, or else from the first story.
    private(set) var query: String?
    /// See `UnansweredCommands.retried`.
    let retried: [String: [String?: Int]]
    /// The commands that lost their response after a commit, and were followed by one that may be their retry.
    private(set) var repeated: [Entry] = []

    private enum CodingKeys: CodingKey { case commands, isComplete, query }

    private static let fileName = "unanswered.jsonl"

    /// - Parameter folders: the nodes' data.
    init(_ unanswered: UnansweredCommands, receipts: Receipts, folders: [String]) {
        let entities = Set(unanswered.entries.map { [$0.kind, $0.id] })
        // A journal that cannot be read proves nothing, and fails the run by itself.
        let changes = folders.flatMap { (try? JournalScan(folder: $0).changes(of: entities)) ?? [] }
        self.init(unanswered, receipts: receipts, changes: changes)
        query = (doubled.first ?? stories.first?.entries[0]).flatMap { Self.query(from: $0, folders: folders) }
    }

    /// - Parameter changes: at least those of the commands' entities.
    init(_ unanswered: UnansweredCommands, receipts: Receipts, changes: [JournalScan.Change]) {
        let byEntity = Dictionary(grouping: changes) { [$0.kind, $0.entity] }
        isComplete = unanswered.isComplete
        retried = unanswered.retried
        commands = []
        for var entry in unanswered.entries {
            let changes = byEntity[[entry.kind, entry.id]] ?? []
            func hasChanged(_ key: String?, _ indexes: [Int64]) -> Bool {
                changes.contains { key == nil ? indexes.contains($0.index) : $0.key == key }
            }
            // Without a key or a receipt, a command is at best one of the changes that nobody has heard of.
            var mayBeUnseenChange: Bool {
                entry.key == nil && entry.outcome == .unknown
                    && changes.contains { $0.key == nil && !receipts.contains(shard: $0.shard, index: $0.index) }
            }
            let isChange = hasChanged(entry.key, entry.indexes)
            if isChange { entry.outcome = .committed }
            if entry.next.mayBeRetry, !entry.countsAttempts, entry.outcome == .committed || mayBeUnseenChange {
                let isOtherCall =
                    entry.nextKey.map(GeneratedKey.isMarked) == false
                    && unanswered.keepingKeys.contains(Role(of: entry.proxied))
                entry.isDoubled = isChange && !isOtherCall && hasChanged(entry.nextKey, entry.nextIndexes)
                repeated.append(entry)
            }
            commands.append(entry)
        }
    }

    /// Those of `repeated` whose two copies have both changed the entity.
    var doubled: [Entry] { repeated.filter(\.isDoubled) }

    var stories: [CommandStory] { CommandStory.all(of: commands) }

    func write(in folder: String) throws {
        guard !commands.isEmpty else { return }
        let bytes: [UInt8] = try commands.flatMap { try JSON.encode($0) + [UInt8(ascii: "\n")] }
        try Data(bytes).write(to: URL(fileURLWithPath: "\(folder)/\(Self.fileName)"))
    }

    /// Where to find what the stories' examples leave out.
    var omissions: [String] {
        var notes: [String] = []
        if stories.map(\.examples.count).reduce(0, +) < commands.count {
            notes.append("\(Self.fileName) in the run's directory lists all \(commands.count) commands.")
        }
        if !isComplete {
            notes.append("There may be more: only \(UnansweredCommands.entriesMax) are followed at once.")
        }
        return notes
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
        return isPlain ? "'\(text)'" : "CAST(x'\(hexadecimal(bytes: text.utf8))' AS TEXT)"
    }
}
