/// One fault of a test, from its beginning until the callers have recovered.
struct Episode: Sendable {
    /// A command that the fault is aimed at.
    struct Target: Sendable {
        let attempt: CommandGate.Attempt
        let role: Role
        let strike: Strike
        let position: Int

        /// Nil if it has no key, so that its retries cannot be recognized.
        var command: ProxiedCommand? { attempt.commands[position].flatMap { $0.key == nil ? nil : $0 } }
    }

    /// How long a command is stalled before the kill, so that a server that responds first has done so.
    private static let stallTime = Duration.seconds(1)

    let step: PlannedFault
    let beganAt: Duration
    let targets: [Target]
    private(set) var hits: [(role: Role, strike: Strike)] = []
    private(set) var lastHitAt = Duration.zero

    init(_ step: PlannedFault, at now: Duration, targets: [Target]) {
        self.step = step
        beganAt = now
        self.targets = targets
    }

    /// Whether a command has failed, and not only been followed by a kill.
    var hasFailedCommand: Bool { hits.contains { $0.strike.response != nil } }

    /// When the server is to be killed. After a response, that is a random point of what it does next.
    var killTime: Duration { lastHitAt + (hasFailedCommand ? Self.stallTime : .milliseconds(step.choices % 100)) }

    /// Whether the callers come back as soon as they can, so that the time until then measures their recovery.
    var showsRecovery: Bool { step.fault.isQuick && (!step.fault.strikesRoles || hasFailedCommand) }

    /// What it has struck, for the line of progress.
    var detail: String {
        guard let (role, strike) = hits.first else { return "" }
        let others = Set(hits.map(\.role)).count - 1
        return ", \(strike.text): \(role.text)" + (others > 0 ? " and \(others) more" : "")
    }

    mutating func noteHit(of role: Role, by strike: Strike, at now: Duration) {
        hits.append((role, strike))
        lastHitAt = now
    }
}
