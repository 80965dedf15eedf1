import HoldfastJSON

/// The commands whose callers have got no final response so far, each with the fault that struck it and with what its
/// caller sent next. Most bugs of recovery begin with one of them.
struct UnansweredCommands: Sendable {
    /// What the proxy knows, in the order in which one attempt overrules another.
    enum Outcome: String, CaseIterable, Encodable, Sendable {
        case committed, unknown, notCommitted
    }

    /// One failed attempt of a command.
    struct Failure {
        var outcome: Outcome
        /// Whether the node knew the key. If no attempt is open, the caller has had its response before.
        var isReplayed = false
        var sentAt: String
        var fault: Fault?
        /// Whether the proxy itself has failed it.
        var isInjected = false
        var isOfServer = false
        var payload: JSONValue?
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
        /// The fault that struck the last attempt.
        var fault: Fault?
        var isOfServer: Bool
        /// The key of the next command with the same name, entity and payload.
        var nextKey: String?
        /// Whether that command seems to be a retry of the same call, with another key or without one.
        var isRepeated = false

        var proxied: ProxiedCommand {
            ProxiedCommand(
                kind: kind, id: id, name: command, key: key, isAtomic: isAtomic, countsAttempts: countsAttempts)
        }

        /// Stands for the commands with this name on all related entities.
        var family: ProxiedCommand {
            ProxiedCommand(kind: kind, id: ProxiedCommand.family(of: id), name: command, isAtomic: isAtomic)
        }
    }

    /// What a retry has in common with the first attempt, even if its key differs.
    private struct Content: Hashable {
        var command: ProxiedCommand
        var payload: JSONValue?

        init(_ command: ProxiedCommand, _ payload: JSONValue?) {
            self.command = ProxiedCommand(kind: command.kind, id: command.id, name: command.name)
            self.payload = payload
        }
    }

    /// Of commands with keys, and of those without.
    static let entriesMax = 5_000

    /// By a number that counts the entries as they are noted. It orders those that were sent in the same millisecond.
    private var numbered: [Int: (entry: Entry, content: Content, hasNext: Bool)] = [:]
    private var numbersOfKeyed: [ProxiedCommand: Int] = [:]
    /// The entries that no equal command has followed yet, oldest first.
    private var awaitingNext: [Content: [Int]] = [:]
    /// The commands that the proxy has stalled for a kill of the server. Others may come again within the same second,
    /// when even a key that contains the time is unchanged.
    private var stalled: Set<ProxiedCommand> = []
    /// The roles in which such a command has come again with its key.
    private var keepingKeys: Set<Role> = []
    private var notedCount = 0
    /// False once a command has found no room.
    private(set) var isComplete = true

    var entries: [Entry] {
        numbered.sorted { ($0.value.entry.sentAt, $0.key) < ($1.value.entry.sentAt, $1.key) }.map { _, noted in
            var entry = noted.entry
            entry.isRepeated = noted.hasNext
            if let key = entry.key, let next = entry.nextKey {
                entry.isRepeated = KeyComparison(first: key, next: next)
                    .suggestsRetry(keepsKeys: keepingKeys.contains(Role(of: entry.proxied)))
            }
            return entry
        }
    }

    /// The commands that seem to have taken effect twice, apart from rate limits.
    var doubled: [ProxiedCommand] {
        entries.filter { !$0.countsAttempts && CommandStory($0).suspicion == .doubled }.map(\.proxied)
    }

    /// Each new command can follow one entry: the oldest of those whose keys are most like its own.
    mutating func noteArrival(of command: ProxiedCommand, payload: JSONValue?) {
        let content = Content(command, payload)
        guard numbersOfKeyed[command] == nil, let numbers = awaitingNext[content] else { return }
        let likenesses = numbers.map {
            KeyComparison(first: numbered[$0]?.entry.key ?? "", next: command.key ?? "").likeness
        }
        guard let (number, _) = zip(numbers, likenesses).min(by: { $0.1 > $1.1 }) else { return }
        numbered[number]?.entry.nextKey = command.key
        numbered[number]?.hasNext = true
        stopAwaiting(number, content)
    }

    mutating func noteAnswer(to command: ProxiedCommand) {
        guard let number = numbersOfKeyed.removeValue(forKey: command), let noted = numbered.removeValue(forKey: number)
        else { return }
        if stalled.remove(command) != nil { keepingKeys.insert(Role(of: command)) }
        stopAwaiting(number, noted.content)
    }

    mutating func note(_ failure: Failure, of command: ProxiedCommand) {
        defer {
            if failure.fault == .workload, failure.isInjected, numbersOfKeyed[command] != nil {
                stalled.insert(command)
            }
        }
        if let number = numbersOfKeyed[command], var noted = numbered[number] {
            noted.entry.attempts += 1
            noted.entry.fault = failure.fault
            if failure.outcome == .committed || noted.entry.outcome == .notCommitted {
                noted.entry.outcome = failure.outcome
            }
            // The caller was still retrying, so the command that followed was another caller's.
            if noted.hasNext { awaitingNext[noted.content, default: []].append(number) }
            noted.hasNext = false
            noted.entry.nextKey = nil
            numbered[number] = noted
            return
        }
        // Without a key, the right retry after 503 cannot be told from none.
        guard !failure.isReplayed, command.key != nil || failure.outcome != .notCommitted else { return }
        let count = command.key == nil ? numbered.count - numbersOfKeyed.count : numbersOfKeyed.count
        guard count < Self.entriesMax else { return isComplete = false }
        let entry = Entry(
            kind: command.kind, id: command.id, command: command.name, key: command.key, sentAt: failure.sentAt,
            outcome: failure.outcome, isAtomic: command.isAtomic, countsAttempts: command.countsAttempts,
            fault: failure.fault, isOfServer: failure.isOfServer)
        let content = Content(command, failure.payload)
        notedCount += 1
        numbered[notedCount] = (entry, content, false)
        if command.key != nil { numbersOfKeyed[command] = notedCount }
        awaitingNext[content, default: []].append(notedCount)
    }

    private mutating func stopAwaiting(_ number: Int, _ content: Content) {
        awaitingNext[content]?.removeAll { $0 == number }
        if awaitingNext[content]?.isEmpty == true { awaitingNext[content] = nil }
    }
}

extension ProxiedRequest {
    /// The payload of each command. The commands of an atomic request share its whole body.
    var payloads: [Int: JSONValue] {
        guard !commands.isEmpty, let body = try? JSONValue.parse(message.body) else { return [:] }
        guard isBatch else { return commands.mapValues { _ in body } }
        var payloads: [Int: JSONValue] = [:]
        for (position, item) in (body["requests"]?.array ?? []).enumerated() { payloads[position] = item["payload"] }
        return payloads
    }
}
