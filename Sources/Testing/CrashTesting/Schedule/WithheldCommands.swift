/// The commands whose retries all fail during `withhold` or `doubt`.
struct WithheldCommands: Sendable {
    private var targets: [ProxiedCommand: Episode.Target] = [:]
    /// The commands whose `withheldAfterCommit` has had its whole time.
    private var doubted: [ProxiedCommand: Role] = [:]

    var isEmpty: Bool { targets.isEmpty }

    /// What the retries among these commands get.
    func faults(for commands: [Int: ProxiedCommand]) -> [Int: AnswerFault] {
        commands.compactMapValues { targets[$0]?.strike.response }
    }

    mutating func add(_ target: Episode.Target) { if let command = target.command { targets[command] = target } }

    mutating func remove(_ commands: [ProxiedCommand]) { for command in commands { targets[command] = nil } }

    mutating func removeAll() { targets = [:] }

    /// Ends the fault after its whole time.
    /// - Returns: the commands whose callers should now come back.
    mutating func expire() -> [ProxiedCommand: Role] {
        defer { removeAll() }
        for (command, target) in targets where target.strike == .withheldAfterCommit { doubted[command] = target.role }
        return targets.mapValues(\.role)
    }

    /// - Returns: the command's role, if its caller has retried it through all of `withheldAfterCommit`.
    mutating func noteResponse(to command: ProxiedCommand) -> Role? { doubted.removeValue(forKey: command) }
}
