/// What happened to a command without a final response: the fault that struck it, what the cluster did with it, and what
/// its sender did next. Commands with the same story share one sentence and one advice.
struct CommandStory: Hashable {
    /// What the story can mean for the service's result, the strongest evidence first.
    enum Suspicion: Comparable {
        /// It took effect, or may have, and was then sent as a new command.
        case doubled
        /// It had no effect, and was not sent again.
        case lost
        /// It took effect, or may have, and its sender never found out.
        case overlooked
        /// It had no effect, and a new command has replaced it.
        case harmless
    }

    private let fault: Fault?
    private let outcome: UnansweredCommands.Outcome
    private let hasKey: Bool
    private let isRepeated: Bool
    private let sender: String

    init(_ entry: UnansweredCommands.Entry) {
        fault = entry.fault
        outcome = entry.outcome
        hasKey = entry.key != nil
        isRepeated = entry.isRepeated
        sender = entry.isOfServer ? "server" : "caller"
    }

    var isKill: Bool { fault == .workload }

    var suspicion: Suspicion {
        guard outcome == .notCommitted else { return isRepeated ? .doubled : .overlooked }
        return isRepeated ? .harmless : .lost
    }

    /// - Parameter commands: as in "2 `add` commands on counter `a`".
    func text(about commands: String, isPlural: Bool) -> String {
        let sequel =
            switch (isRepeated, hasKey) {
            case (true, true):
                "sent the same \(isPlural ? "commands with other keys" : "command with another key")"
            case (true, false): "sent the same \(isPlural ? "commands" : "command") again, without a key"
            case (false, true): "never sent \(isPlural ? "them again with their keys" : "it again with its key")"
            case (false, false): "had sent no key, and never sent \(isPlural ? "them" : "it") again"
            }
        guard !isKill else {
            let moment =
                switch outcome {
                case .committed: "after \(commands) had committed"
                case .unknown: "while it waited for \(commands), which may have committed"
                case .notCommitted: "before \(commands) had committed"
                }
            return "The \(sender) was killed \(moment). It \(isRepeated ? "then " : "")\(sequel)."
        }
        let effect =
            switch outcome {
            case .committed: "committed, but the response was lost"
            case .unknown: "got no final response, and may have committed"
            case .notCommitted: "failed without a commit"
            }
        let time = fault.map { "During the fault `\($0.rawValue)`" } ?? "Between the faults"
        return "\(time), \(commands) \(effect). After that, the \(sender) \(sequel)."
    }

    /// Nil if the story is harmless.
    var advice: String? {
        switch suspicion {
        case .doubled where !hasKey:
            "A retry without an idempotency key is applied a second time. Send the call's ID as the key."
        case .doubled where isKill:
            "A retried call counts twice unless it has the same key after a restart. Derive the key from the call's ID "
                + "alone. A key that contains the time, or that the client generates, is new each time. If the two keys "
                + "are of different calls, calls may be lost instead: record a call as done only after its command is "
                + "acknowledged."
        case .doubled:
            "A command that gets 504 or no response may have taken effect, so a new key applies it twice. Retry with "
                + "the same key."
        case .lost where isKill:
            "The \(sender) probably reported success, or recorded the call as done, before Holdfast had acknowledged "
                + "the command. Wait for the acknowledgement before you respond, and send every command again in a retry."
        case .lost:
            "If the \(sender) reported success for a command that failed, it has ignored the error. Pass the error on, "
                + "or retry until you get a final response."
        case .overlooked where isKill:
            "If a call is retried after a restart, it must repeat the same command with the same key. A command that "
                + "is computed from a new read builds on the first attempt's effect."
        case .overlooked:
            "If the \(sender) reported a failure for a command whose response was lost, it has mistaken an unknown "
                + "outcome for a failure. Retry with the same key to learn the result."
        case .harmless: nil
        }
    }
}
