import CHoldfastPlatform
import Foundation
import Synchronization
import UnixSignals

/// Handles SIGINT and SIGTERM for commands that must finish something. Other commands end at once, and `Drafts` and
/// `Lifeline` clean up.
package enum Interruption {
    /// Runs `body`, and then `end`, also after a signal.
    /// - Parameter exitCode: the code after a signal; nil for 128 + its number.
    static func run(
        exitCode: Int32? = nil, _ body: @escaping @Sendable () async throws -> Void,
        end: @escaping @Sendable () async -> Void
    ) async throws {
        do {
            try await withSignalHandler(body) {
                await handle { code in
                    await end()
                    StandardOutput.flush()
                    Foundation.exit(exitCode ?? code)
                }
            }
        } catch {
            await end()
            throw error
        }
        await end()
    }

    /// Runs `body` at the first signal, with the exit code to use. The second signal ends the process at once.
    /// - Parameter includingHangUp: also handle SIGHUP, unless it is ignored, as with `nohup`.
    package static func handle(
        includingHangUp: Bool = false, _ body: @escaping @Sendable (_ exitCode: Int32) async -> Void
    ) async {
        let hangUp: [UnixSignal] = includingHangUp && !holdfast_is_signal_ignored(SIGHUP) ? [.sighup] : []
        let signals = await UnixSignalsSequence(trapping: [.sigint, .sigterm] + hangUp)
        await withDiscardingTaskGroup { group in
            var counter = SignalCounter()
            for await signal in signals {
                let exitCode = 128 + signal.rawValue
                switch counter.receive() {
                case .first: group.addTask { await body(exitCode) }
                case .duplicate: break
                case .second: Foundation._exit(exitCode)
                }
            }
        }
    }
}

/// Runs `handler` concurrently with `body`, and cancels it when `body` ends.
package func withSignalHandler(
    _ body: @escaping @Sendable () async throws -> Void, handler: @escaping @Sendable () async -> Void
) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { await handler() }
        defer { group.cancelAll() }
        try await body()
    }
}

/// Distinguishes a second signal from one that arrives twice.
///
/// `timeout`, process managers and scripts signal a process and then its whole group; a terminal signals the group, and
/// a script may forward the signal.
struct SignalCounter {
    enum Occurrence { case first, duplicate, second }

    private var first: ContinuousClock.Instant?
    /// A signal within this time is the same one.
    private static let duplicateTime = Duration.milliseconds(200)

    mutating func receive(at now: ContinuousClock.Instant = .now) -> Occurrence {
        guard let first else {
            first = now
            return .first
        }
        return now - first < Self.duplicateTime ? .duplicate : .second
    }
}

/// Set by the first signal; runs the registered actions.
final class StopSignal: Sendable {
    /// Nil once the signal has arrived.
    private let actions = Mutex<[@Sendable () -> Void]?>([])

    /// False if it was already set.
    @discardableResult
    func receive() -> Bool {
        guard let waiting = actions.withLock({ $0.take() }) else { return false }
        for action in waiting { action() }
        return true
    }

    /// Runs `action` when the signal arrives, or at once if it has arrived.
    func onReceive(_ action: @escaping @Sendable () -> Void) {
        let isReceived = actions.withLock { actions in
            actions?.append(action)
            return actions == nil
        }
        if isReceived { action() }
    }

    var isReceived: Bool { actions.withLock { $0 == nil } }
}

/// Runs the registered actions on SIGHUP.
final class ReloadSignal: Sendable {
    private let actions = Mutex<[@Sendable () -> Void]>([])

    func onReceive(_ action: @escaping @Sendable () -> Void) { actions.withLock { $0.append(action) } }

    func receive() {
        for action in actions.withLock({ $0 }) { action() }
    }
}
