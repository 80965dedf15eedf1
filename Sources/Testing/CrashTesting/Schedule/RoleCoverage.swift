/// Which strikes each role of command has met, and which it is still to meet.
struct RoleCoverage: Sendable {
    /// Why a role no longer waits for a strike.
    enum Obstacle: String, CaseIterable, Sendable {
        case time = "it did not fit into the time that was left. Raise --seconds"
        case refusals = "too many commands in a row were refused or rejected. Let the test send some that commit"
        case tooManyRoles = "the run has too many roles. Run fewer tests at once"
    }

    struct Entry: Sendable {
        let role: Role
        /// What the verdict expects of it.
        fileprivate(set) var promised: Set<Strike>
        fileprivate(set) var wanted: Set<Strike>
        fileprivate(set) var given: Set<Strike> = []
        fileprivate(set) var obstacles: [Fault: Obstacle] = [:]
        fileprivate var missesInARow = 0
        fileprivate var errorsInARow = 0

        var missed: [Strike] { promised.subtracting(given).sorted() }
    }

    /// So many roles meet the faults. With `withholdingsMax`, this bounds the run of a service with very many roles.
    static let struckMax = 32
    /// How often the roles may wait for a long strike. Concurrent callers share one wait.
    static let withholdingsMax = 16
    /// So many roles are named in the report.
    static let entriesMax = 1_000
    /// A strike after a commit waits for so many commands that do not commit.
    static let missesMax = 32
    /// A client that retries twice outlasts `errors`.
    static let errorsInARowMax = 2

    private(set) var entries: [Entry] = []
    /// False once a role has found no room.
    private(set) var isComplete = true
    private var positions: [Role: Int] = [:]
    private var withholdings = 0

    subscript(role: Role) -> Entry? { positions[role].map { entries[$0] } }

    /// The strikes that a role is to meet next.
    ///
    /// If IDs have the names of customers, each role may end before a long strike can reach it. So once a family has
    /// had more such roles than one call has commands, its next role first takes the long strikes that all others have
    /// missed.
    func wanted(by role: Role) -> Set<Strike> {
        guard let position = positions[role], case let entry = entries[position], !entry.wanted.isEmpty else {
            return []
        }
        let relatives = entries[..<position].filter { $0.role.isRelative(of: role) }
        let short = relatives.count {
            !$0.wanted.contains(where: \.isFirst) && !$0.given.contains(where: \.fault.isLong)
        }
        guard short > CallDelay.callLength else { return entry.wanted }
        let owed = entry.wanted.filter { strike in
            strike.fault.isLong && relatives.allSatisfy { $0.missed.contains(strike) }
        }
        return owed.isEmpty ? entry.wanted : owed
    }

    /// Whether a command of the role is due to pass without another error.
    func hasHadEnoughErrors(_ role: Role) -> Bool { self[role]?.errorsInARow ?? 0 >= Self.errorsInARowMax }

    /// A command of the role has got its final response.
    mutating func noteResponse(of role: Role) { change(role) { $0.errorsInARow = 0 } }

    /// Does nothing if the role is known.
    mutating func add(_ role: Role, faults: [Fault]) {
        guard positions[role] == nil else { return }
        guard entries.count < Self.entriesMax else { return isComplete = false }
        let strikes = Set(faults.flatMap(Strike.all))
        positions[role] = entries.count
        entries.append(Entry(role: role, promised: strikes.filter(\.isPromised), wanted: strikes))
        if entries.count > Self.struckMax { drop(of: role, for: .tooManyRoles) { _ in true } }
        if withholdings >= Self.withholdingsMax { drop(of: role, for: .tooManyRoles, where: \.fault.isLong) }
    }

    /// Lets a role meet strikes in a later pass.
    mutating func want(_ strikes: [Strike], of role: Role) { change(role) { $0.wanted.formUnion(strikes) } }

    mutating func drop(of role: Role, for obstacle: Obstacle, where isDropped: (Strike) -> Bool) {
        change(role) { entry in
            for strike in entry.wanted where isDropped(strike) {
                entry.wanted.remove(strike)
                entry.obstacles[strike.fault] = obstacle
            }
        }
    }

    /// Notes strikes that have come at the same time.
    mutating func note(_ hits: [(role: Role, strike: Strike)]) {
        let isNewWithholding = hits.contains { $0.strike.fault.isLong && self[$0.role]?.missed.isEmpty == false }
        for (role, strike) in hits {
            change(role) { entry in
                entry.given.insert(strike)
                entry.wanted.remove(strike)
                entry.missesInARow = 0
            }
        }
        for role in Set(hits.filter { $0.strike.fault == .errors }.map(\.role)) {
            change(role) { $0.errorsInARow += 1 }
        }
        guard isNewWithholding else { return }
        withholdings += 1
        guard withholdings == Self.withholdingsMax else { return }
        for entry in entries { drop(of: entry.role, for: .tooManyRoles, where: \.fault.isLong) }
    }

    /// The role's caller has retried a command until `withheldAfterCommit` was over.
    mutating func noteRetriesToTheEnd(of role: Role) {
        change(role) { entry in
            entry.promised.remove(.withheldBeforeCommit)
            entry.wanted.remove(.withheldBeforeCommit)
        }
    }

    /// A command was to be struck after its commit, but has not committed.
    mutating func noteMiss(of role: Role) {
        change(role) { $0.missesInARow += 1 }
        guard self[role]?.missesInARow ?? 0 >= Self.missesMax else { return }
        drop(of: role, for: .refusals) { $0.response?.followsCommit != false }
    }

    private mutating func change(_ role: Role, _ body: (inout Entry) -> Void) {
        if let position = positions[role] { body(&entries[position]) }
    }
}
