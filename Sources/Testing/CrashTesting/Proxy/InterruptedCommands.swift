/// Tells when callers have got over a fault: each command that was in flight or had failed has got a final response.
struct InterruptedCommands: Sendable {
    /// Sent since the last fault ended, and still without a final response.
    private var open: Set<ProxiedCommand> = []
    private var awaited: Set<ProxiedCommand> = []

    var areDone: Bool { awaited.isEmpty }
    var hasOpen: Bool { !open.isEmpty }

    mutating func noteAttempt(of command: ProxiedCommand) {
        if open.count < UnansweredCommands.entriesMax { open.insert(command) }
    }

    mutating func noteResponse(to command: ProxiedCommand) {
        open.remove(command)
        awaited.remove(command)
    }

    /// Forgets the commands of earlier faults that nobody has retried, so that each delays only one fault.
    mutating func noteEndOfFault() {
        awaited = open
        open = []
    }
}
