import HoldfastPrimitives

/// What the proxy does to one attempt of a command. The raw value is for the report.
enum AnswerFault: String, CaseIterable, Sendable {
    case unavailable = "503"
    case unknownBeforeCommit = "504 without a commit"
    case unknownAfterCommit = "504 after a commit"
    case brokenBeforeCommit = "broken without a commit"
    case brokenAfterCommit = "broken after a commit"

    /// If so, the node gets the command, and any answer but a commit passes. Otherwise the node never sees it.
    var followsCommit: Bool { self == .unknownAfterCommit || self == .brokenAfterCommit }

    /// Nil if the connection breaks.
    var status: Int? {
        switch self {
        case .unavailable: 503
        case .unknownBeforeCommit, .unknownAfterCommit: 504
        case .brokenBeforeCommit, .brokenAfterCommit: nil
        }
    }
}

/// Decides which requests the proxy fails.
///
/// Each command of each entity has its own turns, so that a busy caller cannot use up the faults of a quiet one.
struct AnswerFaults: Sendable {
    enum Mode: Equatable {
        case none
        /// The fault `answers`.
        case dropping
        /// The fault `errors`.
        case errors
        /// Chooses the commands of the fault `withhold`, which stay withheld in later modes.
        case withholding
        /// The same for the fault `doubt`.
        case doubting
        /// The server's commands get no answer, and their connections break when the stall is over.
        case stalling(afterCommit: Bool)
    }

    /// Longer than the 30 seconds for which clients retry by default.
    static let withholdTime = Duration.seconds(35)
    /// Shorter than those 30 seconds, so that a short test can leave its retries to the client.
    static let doubtTime = Duration.seconds(20)
    /// Most retries pass, so that callers get on to their next commands.
    static let errors: [AnswerFault?] = [
        .unknownAfterCommit, nil, .unavailable, nil, .unknownBeforeCommit, nil, .brokenBeforeCommit, nil,
        .brokenAfterCommit, .unavailable, nil,
    ]
    private static let errorStarts = [0, 2, 4, 6, 8]
    /// Each command meets them in this order. The first reveals most, and a single caller may meet no other.
    static let withholdings: [AnswerFault] = [.unknownAfterCommit, .unknownBeforeCommit, .unavailable]
    /// For how many entities one fault withholds commands, or fails a read.
    private static let entitiesMax = 32
    /// For how many commands of entities it knows what `withhold` has given them.
    private static let subjectsMax = 1_000
    /// The fault `reads` spares what was read less often, such as the result that a test looks at in the end.
    static let repeatedReadsMin = 3

    /// What has its own turns: a command of an entity, or the batches or atomic requests that begin with it.
    private struct Subject: Hashable {
        /// Without its key.
        var command: ProxiedCommand
        var isBatch: Bool

        /// Nil if the request has no command.
        init?(_ request: ProxiedRequest) {
            guard let first = request.commands.min(by: { $0.key < $1.key }) else { return nil }
            command = first.value
            command.key = nil
            command.countsAttempts = false
            isBatch = request.commands.count > 1
        }

        /// Stands for all entities of its family.
        var family: Subject {
            var family = self
            family.command.id = ProxiedCommand.family(of: command.id)
            return family
        }

        var text: String {
            let start = command.isAtomic ? "atomic requests with " : isBatch ? "batches that begin with " : ""
            return start + "\(command.name) on \(command.kind) `\(command.id)`"
        }
    }

    private struct Sent {
        /// Commands, without their retries.
        var count = 0
        var lastKey: String?
        var withholdings: [AnswerFault: Int] = [:]

        /// Too few for each answer of `withhold`. Such entities share the answers with their family.
        var areFew: Bool { count < AnswerFaults.withholdings.count }
        var lacksWithholdings: Bool { AnswerFaults.withholdings.contains { withholdings[$0, default: 0] == 0 } }
    }

    var mode = Mode.none {
        didSet {
            turns = [:]
            failedReads = []
            errorsGiven = [:]
            struckRoles = []
        }
    }
    private var turns: [Subject: Int] = [:]
    /// Whether only the requests of a test's server fail.
    var sparesTest = false
    /// A response without a commit that `withhold` gives each command first, instead of the one that it has had least
    /// often. Otherwise a single caller with several commands would get the same response each time.
    var firstWithholding: AnswerFault?
    /// The roles of the commands that were stalled in this mode.
    private(set) var struckRoles: Set<ProxiedCommand> = []
    /// What the fault `errors` has given to each family in this mode.
    private var errorsGiven: [ProxiedCommand: Set<AnswerFault>] = [:]
    private var failedReads: Set<Substring> = []
    /// Varies the first error, as many entities get only one command.
    private var errorsStarted = 0
    /// `isCounted` is false for `doubt`, which is too short to count as a response of `withhold`.
    private var withheld: [ProxiedCommand: (fault: AnswerFault, until: Int64, isCounted: Bool)] = [:]
    /// For the whole run.
    private var subjects: [Subject: Sent] = [:]
    /// The answers of `withhold` to each family of entities, for the whole run.
    private var familyWithholdings: [Subject: [AnswerFault: Int]] = [:]
    /// By `ProxiedRequest.read`, for the whole run.
    private var readCounts: [Substring: Int] = [:]
    /// The paths of the fault `reads`.
    private var withheldReads: Set<Substring> = []
    /// Counts from the first read that it fails.
    private(set) var readsFailUntil: Int64?
    private var generator: RandomGenerator

    init(seed: UInt64) { generator = RandomGenerator(seed: seed) }

    /// When the last withheld command can get its answer, on the run's clock.
    var withheldUntil: Int64? { withheld.values.map(\.until).max() }

    /// The commands that lack an answer of `withhold`, of the entities or families that were sent enough for each.
    var partlyWithheld: [String] {
        var all = subjects.filter { !$0.value.areFew }
        for (subject, sent) in subjects where sent.areFew {
            all[subject.family, default: Sent(withholdings: familyWithholdings[subject.family] ?? [:])].count += 1
        }
        return all.filter { !$0.value.areFew && $0.value.lacksWithholdings }.keys
            .map(\.text).sorted()
    }

    /// How many entities the fault `reads` spares.
    var rareReadCount: Int { readCounts.count - repeatedReads.count }
    var hasReads: Bool { !readCounts.isEmpty }
    var repeatedReads: Set<Substring> { Set(readCounts.filter { $0.value >= Self.repeatedReadsMin }.keys) }

    mutating func failRepeatedReads() {
        withheldReads = repeatedReads
        readsFailUntil = nil
    }

    /// Ends the fault `reads` if no read has come.
    /// - Returns: `readsFailUntil`.
    mutating func endChoiceOfReads() -> Int64? {
        if readsFailUntil == nil { withheldReads = [] }
        return readsFailUntil
    }

    var isStalling: Bool { if case .stalling = mode { true } else { false } }

    func hasGivenAllErrors(to families: Set<ProxiedCommand>) -> Bool {
        families.allSatisfy { errorsGiven[$0]?.count == AnswerFault.allCases.count }
    }

    mutating func heal() {
        mode = .none
        withheld = [:]
        withheldReads = []
    }

    private mutating func failsRead(of path: Substring, at now: Int64) -> Bool {
        if withheldReads.contains(path) {
            let end = readsFailUntil ?? now + Self.withholdTime.nanoseconds
            readsFailUntil = end
            return now < end
        }
        if mode == .errors, failedReads.count < Self.entitiesMax, failedReads.insert(path).inserted { return true }
        if readCounts[path] != nil || readCounts.count < Self.subjectsMax { readCounts[path, default: 0] += 1 }
        return false
    }

    /// The faults of one attempt, by the positions of its commands. A batch takes one turn, for one of its commands.
    mutating func choose(for request: ProxiedRequest, at now: Int64) -> [Int: AnswerFault] {
        if sparesTest || isStalling, !request.isOfServer { return [:] }
        if let read = request.read { return failsRead(of: read, at: now) ? [0: .unavailable] : [:] }
        let commands = request.commands.sorted { $0.key < $1.key }
        guard let first = commands.first?.value, let subject = Subject(request) else { return [:] }
        if subjects[subject] != nil || subjects.count < Self.subjectsMax,
            first.key == nil || first.key != subjects[subject]?.lastKey
        {
            subjects[subject, default: Sent()].count += 1
            subjects[subject]?.lastKey = first.key
        }
        let retries = request.commands.compactMapValues { withheld[$0] }.filter { now < $0.value.until }
        guard retries.isEmpty, mode != .none else { return retries.mapValues(\.fault) }
        guard let (position, command) = commands.randomElement(using: &generator) else { return [:] }
        switch mode {
        case .none, .dropping: return [:]
        case .stalling(let afterCommit):
            struckRoles.insert(first.role)
            return [position: afterCommit ? .brokenAfterCommit : .brokenBeforeCommit]
        case .errors:
            let turn = turns[subject] ?? Self.errorStarts[errorsStarted % Self.errorStarts.count]
            if turns.updateValue(turn + 1, forKey: subject) == nil { errorsStarted += 1 }
            guard let fault = Self.errors[turn % Self.errors.count] else { return [:] }
            errorsGiven[first.family, default: []].insert(fault)
            return [position: fault]
        case .withholding, .doubting:
            let turn = turns[subject] ?? 0
            guard turn < Self.withholdings.count, turn > 0 || turns.count < Self.entitiesMax else { return [:] }
            turns[subject] = turn + 1
            let isCounted = mode == .withholding
            let preferred = turn == 0 ? firstWithholding : nil
            let fault = isCounted ? preferred ?? rarestWithholding(of: subject) : .unknownAfterCommit
            if isCounted { count(fault, of: subject, by: 1) }
            let time = isCounted ? Self.withholdTime : Self.doubtTime
            if command.key != nil { withheld[command] = (fault, now + time.nanoseconds, isCounted) }
            return [position: fault]
        }
    }

    /// The node has refused a command whose commit was to be withheld, so the next command takes its turn.
    ///
    /// While another commit is withheld, the turn stays used. Otherwise an entity that refuses everything would never
    /// meet the other responses.
    mutating func noteRefusal(of request: ProxiedRequest, at position: Int) {
        guard let command = request.commands[position], let subject = Subject(request),
            let refused = withheld.removeValue(forKey: command), !isWithholdingCommit
        else { return }
        turns[subject]? -= 1
        if refused.isCounted { count(.unknownAfterCommit, of: subject, by: -1) }
    }

    var isWithholdingCommit: Bool { withheld.values.contains { $0.fault.followsCommit } }

    private func rarestWithholding(of subject: Subject) -> AnswerFault {
        let sent = subjects[subject] ?? Sent()
        let shared = sent.areFew ? familyWithholdings[subject.family] : nil
        func uses(_ fault: AnswerFault) -> (Int, Int) { (sent.withholdings[fault] ?? 0, shared?[fault] ?? 0) }
        return Self.withholdings.min { uses($0) < uses($1) } ?? .unknownAfterCommit
    }

    private mutating func count(_ fault: AnswerFault, of subject: Subject, by change: Int) {
        subjects[subject]?.withholdings[fault, default: 0] += change
        familyWithholdings[subject.family, default: [:]][fault, default: 0] += change
    }
}
