import HoldfastJSON
import HoldfastLedger

/// The commands whose callers have got no final response so far, each with the fault that struck it and with what its
/// caller did next. Most bugs of recovery begin with one of them.
struct UnansweredCommands: Sendable {
    /// What the proxy knows, in the order in which one attempt overrules another.
    enum Outcome: String, CaseIterable, Encodable, Sendable {
        case committed, unknown, notCommitted
    }

    /// What became of the next like command; see `ProxiedRequest.Likeness`.
    enum Sequel: String, CaseIterable, Encodable, Sendable {
        case committedWithoutKey, committedWithGeneratedKey, committedWithOtherKey, none, refused

        /// Whether its key does not show that it belongs to another call.
        var mayBeRetry: Bool { self == .committedWithoutKey || self == .committedWithGeneratedKey }
    }

    struct Entry: Encodable, Sendable {
        /// That of its request.
        var role: String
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
        /// The name of the fault that struck the last attempt.
        var fault: String?
        var isOfServer: Bool
        var next = Sequel.none
        var nextKey: String?
        /// The log entries that nodes have named for it, and for the next like command.
        var indexes: [Int64] = []
        var nextIndexes: [Int64] = []
        /// Whether the proxy has stalled it until the server was dead.
        var hasOutlivedServer = false
        /// Only the journals can show this, so `UnansweredReport` sets it.
        var isDoubled = false

        var proxied: ProxiedCommand {
            ProxiedCommand(
                kind: kind, id: id, name: command, key: key, isAtomic: isAtomic, countsAttempts: countsAttempts)
        }

        private enum CodingKeys: CodingKey {
            case role, kind, id, command, key, sentAt, outcome, attempts, isAtomic, countsAttempts, fault, isOfServer
            case next, nextKey, isDoubled
        }
    }

    /// Of commands with keys, and of those without.
    static let entriesMax = 5_000

    /// By a number that counts the entries as they are noted. It orders those that were sent in the same millisecond.
    private var numbered: [Int: (entry: Entry, likeness: ProxiedRequest.Likeness)] = [:]
    private var numbersOfKeyed: [ProxiedCommand: Int] = [:]
    /// The entries that a like command can still follow.
    private var awaitingNext: [ProxiedRequest.Likeness: Set<Int>] = [:]
    /// The settlements among the entries, by their ledger and call.
    private var settlements: [[String]: ProxiedCommand] = [:]
    private var notedCount = 0
    /// How many commands have come again with their keys until they got a final response, by role and fault.
    private(set) var retried: [String: [String?: Int]] = [:]
    /// The roles in which a key has come again after a restart of the server. Their keys come from their calls, however
    /// random they look.
    private(set) var keepingKeys: Set<Role> = []
    /// False once a command has found no room.
    private(set) var isComplete = true

    var entries: [Entry] {
        numbered.sorted { ($0.value.entry.sentAt, $0.key) < ($1.value.entry.sentAt, $1.key) }.map(\.value.entry)
    }

    /// - Parameter fault: the name of the fault that is to blame if the request has failed.
    mutating func note(
        _ ending: HTTPProxy.Ending, of request: ProxiedRequest, sentAt: @autoclosure () -> String, fault: String?
    ) {
        let commands = request.commands.sorted { $0.key < $1.key }
        // First, so that no command follows another one of its own batch.
        for (position, command) in commands where !awaitingNext.isEmpty {
            guard let result = ending.results?[position] else { continue }
            follow(request.likeness(at: position), with: command, result)
        }
        lazy var role = Role(of: request.commands)?.text ?? ""
        for (position, command) in commands {
            let hold = command.kind == Ledger.kind ? request.payloads[position]?["hold"]?.string : nil
            let call = hold.flatMap(Ledger.call(ofHold:)).map { [command.id, String($0)] }
            guard let outcome = ending.unansweredOutcome(at: position) else {
                resolve(command)
                // The retry of a paid call learns from its reservation that it is settled, and settles nothing.
                if let call, command.name != "release", let settlement = settlements.removeValue(forKey: call) {
                    resolve(settlement)
                }
                continue
            }
            let result = ending.results?[position]
            let entry = Entry(
                role: role, kind: command.kind, id: command.id, command: command.name, key: command.key,
                sentAt: sentAt(), outcome: outcome, isAtomic: command.isAtomic, countsAttempts: command.countsAttempts,
                fault: fault, isOfServer: request.isOfServer, indexes: result?.indexes ?? [],
                hasOutlivedServer: fault == Fault.workload.rawValue && !ending.faults.isEmpty)
            noteFailure(entry, request.likeness(at: position), isReplayed: result?.isReplayed == true)
            if let call, command.name == "settle", numbersOfKeyed[command] != nil { settlements[call] = command }
        }
    }

    private mutating func follow(
        _ likeness: ProxiedRequest.Likeness, with command: ProxiedCommand, _ result: ProxiedRequest.Result
    ) {
        guard result.status < 500, let numbers = awaitingNext[likeness] else { return }
        let own = numbersOfKeyed[command]
        // A replay is news only if no earlier attempt is known to have committed.
        if result.isReplayed, own.flatMap({ numbered[$0]?.entry.outcome }) ?? .committed == .committed { return }
        let mayBeGenerated = command.key.map { GeneratedKey.isGenerated($0) } ?? false
        for number in numbers where number != own {
            guard var entry = numbered[number]?.entry else { continue }
            let next: Sequel =
                switch command.key {
                case _ where !result.isCommitted: .refused
                case nil: .committedWithoutKey
                case let key? where mayBeGenerated && GeneratedKey.isGenerated(key, after: entry.key):
                    .committedWithGeneratedKey
                default: .committedWithOtherKey
                }
            guard entry.next == .none || next.mayBeRetry else { continue }
            entry.next = next
            entry.nextKey = command.key
            entry.nextIndexes = result.indexes
            numbered[number]?.entry = entry
            // A chosen key may be that of a concurrent call, so the retry may still come.
            if next != .committedWithOtherKey { stopAwaiting(number, likeness) }
        }
    }

    private mutating func resolve(_ command: ProxiedCommand) {
        guard let number = numbersOfKeyed.removeValue(forKey: command),
            let (entry, likeness) = numbered.removeValue(forKey: number)
        else { return }
        stopAwaiting(number, likeness)
        guard retried[entry.role] != nil || retried.count < RoleCoverage.entriesMax else { return }
        retried[entry.role, default: [:]][entry.fault, default: 0] += 1
        if entry.hasOutlivedServer { keepingKeys.insert(Role(of: command)) }
    }

    /// - Parameter isReplayed: whether the node knew the key. Without an entry, the caller has had its response before.
    private mutating func noteFailure(_ failure: Entry, _ likeness: ProxiedRequest.Likeness, isReplayed: Bool) {
        let command = failure.proxied
        if let number = numbersOfKeyed[command], case (var entry, let likeness)? = numbered[number] {
            entry.attempts += 1
            entry.fault = failure.fault
            if failure.hasOutlivedServer { entry.hasOutlivedServer = true }
            if failure.outcome == .committed || entry.outcome == .notCommitted { entry.outcome = failure.outcome }
            // The caller was still retrying, so a like command before this attempt was another caller's.
            entry.next = .none
            entry.nextKey = nil
            numbered[number]?.entry = entry
            awaitingNext[likeness, default: []].insert(number)
            return
        }
        // Without a key, the right retry after 503 cannot be told from none.
        guard !isReplayed, command.key != nil || failure.outcome != .notCommitted else { return }
        let count = command.key == nil ? numbered.count - numbersOfKeyed.count : numbersOfKeyed.count
        guard count < Self.entriesMax else { return isComplete = false }
        notedCount += 1
        numbered[notedCount] = (failure, likeness)
        if command.key != nil { numbersOfKeyed[command] = notedCount }
        awaitingNext[likeness, default: []].insert(notedCount)
    }

    private mutating func stopAwaiting(_ number: Int, _ likeness: ProxiedRequest.Likeness) {
        awaitingNext[likeness]?.remove(number)
        if awaitingNext[likeness]?.isEmpty == true { awaitingNext[likeness] = nil }
    }
}
