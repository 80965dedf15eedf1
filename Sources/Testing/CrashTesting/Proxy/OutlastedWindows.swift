import HoldfastJSON

/// Finds the windows of `expiresIn` that have ended only because the faults have delayed commands.
///
/// The window of a counter begins with a commit, and is shared by the commands that follow. Any other command has a
/// window of its own.
struct OutlastedWindows: Sendable {
    struct Finding: Sendable {
        let command: ProxiedCommand
        let seconds: Int64
        let delay: Duration
    }

    private struct Window {
        let seconds: Int64
        let openedAt: Duration
        let delayAtOpening: Duration
    }

    private static let windowsMax = 5_000

    private var open: [ProxiedCommand: Window] = [:]
    /// The first one of each role.
    private(set) var findings: [Finding] = []

    /// Notes what a node has responded to a command, whether or not the caller gets it.
    /// - Parameter delay: for how long the faults have held up the test in the whole run.
    mutating func note(
        _ result: ProxiedRequest.Result, of command: ProxiedCommand, payload: JSONValue?, at now: Duration,
        delay: Duration
    ) {
        guard let seconds = payload?["expiresIn"]?.integer, seconds > 0 else { return }
        let holder = command.kind == "counter" ? ProxiedCommand(kind: command.kind, id: command.id, name: "") : command
        guard holder.kind == "counter" || holder.key != nil else { return }
        if let window = open[holder], now - window.openedAt >= .seconds(window.seconds) {
            open[holder] = nil
            let waited = delay - window.delayAtOpening
            let isByFaults = now - window.openedAt - waited < .seconds(window.seconds)
            if isByFaults, !findings.contains(where: { Role(of: $0.command) == Role(of: command) }) {
                findings.append(Finding(command: command, seconds: window.seconds, delay: waited))
            }
        }
        guard result.isCommitted, !result.isReplayed, open[holder] == nil else { return }
        if open.count >= Self.windowsMax { open = [:] }
        open[holder] = Window(seconds: seconds, openedAt: now, delayAtOpening: delay)
    }
}
