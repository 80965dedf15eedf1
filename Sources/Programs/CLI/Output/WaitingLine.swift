import Synchronization

/// Shows how long a step has taken, if its end cannot be estimated. Silent for the first two seconds, with `--json`, and
/// if standard error is not a terminal.
///
/// ```
/// scanning  12 s
/// ```
final class WaitingLine: Sendable {
    private enum State { case silent, shown, ended }

    private let state = Mutex(State.silent)

    init(_ label: String, isQuiet: Bool) {
        guard !isQuiet, StandardError.isTerminal else { return }
        let begun = ContinuousClock.now
        Task {
            for second in 2... {
                try await ContinuousClock().sleep(until: begun + .seconds(second))
                guard show("\(label)  \(second) s") else { return }
            }
        }
    }

    private func show(_ line: String) -> Bool {
        state.withLock { state in
            guard state != .ended else { return false }
            StandardError.write("\r\(line)\u{1B}[K")
            state = .shown
            return true
        }
    }

    /// Removes the line for good.
    func end() {
        state.withLock { state in
            if state == .shown { StandardError.write("\r\u{1B}[K") }
            state = .ended
        }
    }
}

extension OutputOptions {
    /// Shows a `WaitingLine` while `body` runs, which must print nothing.
    func whileWaiting<Value>(_ label: String, _ body: () async throws -> Value) async rethrows -> Value {
        let line = WaitingLine(label, isQuiet: json)
        defer { line.end() }
        return try await body()
    }
}
