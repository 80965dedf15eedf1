/// Holds back new commands in the proxy while the next fault is prepared, so that a fast test cannot outrun the faults.
///
/// The retry of a command that has passed is never held back, so a caller can always recover from the previous fault.
struct CommandGate: Sendable {
    /// Identifies one attempt that waits.
    typealias Ticket = Int

    /// Bounds the memory of a long run. A forgotten command's retry waits like a new command.
    private static let commandsMax = 5_000

    private var isOpen = true
    private var attempts: [(ticket: Ticket, commands: [ProxiedCommand])] = []
    /// Only commands with a key, because the retry of any other cannot be recognized.
    private var passed: Set<ProxiedCommand> = []
    /// How many attempts have had to wait in the whole run.
    private(set) var heldCount = 0
    /// The `family` and the `role` of each request's first command, for the whole run.
    private(set) var families: Set<ProxiedCommand> = []
    private(set) var roles: Set<ProxiedCommand> = []

    /// The first command of each waiting request, oldest first. Concurrent attempts with one key count once.
    var waiting: [ProxiedCommand] {
        var seen: Set<ProxiedCommand> = []
        return attempts.map { $0.commands[0] }.filter { $0.key == nil || seen.insert($0).inserted }
    }

    /// - Returns: nil if the request passes at once.
    mutating func arrive(_ commands: [ProxiedCommand]) -> Ticket? {
        guard let first = commands.first else { return nil }
        if families.count < Self.commandsMax { families.insert(first.family) }
        if roles.count < Self.commandsMax { roles.insert(first.role) }
        guard !isOpen, !commands.allSatisfy(passed.contains) else {
            remember(commands)
            return nil
        }
        heldCount += 1
        attempts.append((heldCount, commands))
        return heldCount
    }

    func holds(_ ticket: Ticket) -> Bool { attempts.contains { $0.ticket == ticket } }

    /// Removes an attempt whose caller has closed its connection.
    mutating func leave(_ ticket: Ticket) { attempts.removeAll { $0.ticket == ticket } }

    /// Lets the request that has waited longest pass.
    mutating func admitOne() {
        guard !attempts.isEmpty else { return }
        remember(attempts.removeFirst().commands)
        attempts.removeAll { [passed] in $0.commands.allSatisfy(passed.contains) }
    }

    /// Lets the requests that wait now pass.
    /// - Returns: what `waiting` was.
    mutating func admitAll() -> [ProxiedCommand] {
        let admitted = waiting
        for attempt in attempts { remember(attempt.commands) }
        attempts = []
        return admitted
    }

    mutating func open() {
        isOpen = true
        _ = admitAll()
    }

    mutating func close() { isOpen = false }

    private mutating func remember(_ commands: [ProxiedCommand]) {
        if passed.count >= Self.commandsMax { passed = [] }
        passed.formUnion(commands.filter { $0.key != nil })
    }
}

extension ProxiedCommand {
    /// Stands for the commands with this name on all related entities. A service usually sends them from one place.
    var family: ProxiedCommand { ProxiedCommand(kind: kind, id: Self.family(of: id), name: name, isAtomic: isAtomic) }

    /// Tells the commands of one call apart, as those on `calls:@acme` and `calls:@acme:day`, although they are of one
    /// family. It leaves out the ID's tag and numbers, which differ from call to call.
    var role: ProxiedCommand {
        var role = family
        role.id += id.split(separator: ":").dropFirst().filter { $0.allSatisfy(\.isLetter) }.joined(separator: ":")
        return role
    }
}
