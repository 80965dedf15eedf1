/// The commands whose callers have got no final answer so far. Most bugs of recovery begin with one of them.
struct UnansweredCommands: Sendable {
    /// What the proxy knows, in the order in which one attempt overrules another.
    enum Outcome: String, CaseIterable, Encodable, Sendable {
        case committed, unknown, notCommitted
    }

    struct Entry: Encodable, Sendable {
        var kind: String
        var id: String
        var command: String
        var key: String?
        /// Of the first attempt, in the form of the journal's `recorded_at`.
        var sentAt: String
        var outcome: Outcome
        var attempts = 1
        var isAtomic: Bool
        var countsAttempts: Bool
    }

    /// Of commands with keys, and of those without.
    static let entriesMax = 5_000

    /// `number` counts the entries as they are noted. It orders those that were sent in the same millisecond.
    private var keyed: [ProxiedCommand: (number: Int, entry: Entry)] = [:]
    private var unkeyed: [(number: Int, entry: Entry)] = []
    private var notedCount = 0
    /// False once a command has found no room.
    private(set) var isComplete = true

    var entries: [Entry] {
        (unkeyed + keyed.values).sorted { ($0.entry.sentAt, $0.number) < ($1.entry.sentAt, $1.number) }.map(\.entry)
    }

    mutating func noteAnswer(to command: ProxiedCommand) { keyed[command] = nil }

    /// - Parameter isReplayed: the node knew the key. If no attempt is open, the caller has had its answer before.
    mutating func noteFailure(of command: ProxiedCommand, _ outcome: Outcome, isReplayed: Bool, sentAt: String) {
        if var entry = keyed[command]?.entry {
            entry.attempts += 1
            if outcome == .committed || entry.outcome == .notCommitted { entry.outcome = outcome }
            keyed[command]?.entry = entry
            return
        }
        // Without a key, the right retry after 503 cannot be told from none.
        guard !isReplayed, command.key != nil || outcome != .notCommitted else { return }
        guard (command.key == nil ? unkeyed.count : keyed.count) < Self.entriesMax else { return isComplete = false }
        let entry = Entry(
            kind: command.kind, id: command.id, command: command.name, key: command.key, sentAt: sentAt,
            outcome: outcome, isAtomic: command.isAtomic, countsAttempts: command.countsAttempts)
        notedCount += 1
        if command.key == nil { unkeyed.append((notedCount, entry)) } else { keyed[command] = (notedCount, entry) }
    }
}
