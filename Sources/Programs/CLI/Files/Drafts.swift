import CHoldfastPlatform
import Dispatch
import Foundation
import HoldfastOperations
import Synchronization

/// Temporary files and folders that get their real name when they are complete. They are deleted when the process
/// ends, also by a signal.
///
/// After `kill -9` they stay until the next command of the same type deletes them; their names are never reused.
enum Drafts {
    private struct State {
        var paths: Set<String> = []
        var sources: [any DispatchSourceSignal] = []
        /// A signal has arrived.
        var isEnding = false
        var counter = SignalCounter()
        /// The process that created them, as a forked child must not delete its parent's.
        var owner: pid_t = 0
    }

    private static let state = Mutex(State())
    private static let signals = [SIGINT, SIGTERM, SIGHUP]

    static func add(_ path: String) {
        state.withLock { state in
            state.paths.insert(path)
            guard state.owner != getpid() else { return }
            state.owner = getpid()
            atexit { Drafts.deleteAll() }
            // Ignored signals stay ignored, as with `nohup`.
            for number in signals where !holdfast_is_signal_ignored(number) { state.sources.append(watch(number)) }
        }
    }

    /// Returns once the handler is installed. An earlier signal ends the process as usual, before any draft exists.
    private static func watch(_ number: Int32) -> any DispatchSourceSignal {
        let isWatched = DispatchSemaphore(value: 0)
        let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
        source.setRegistrationHandler { isWatched.signal() }
        source.setEventHandler {
            // Deleting a large draft takes time. A second signal ends the process at once.
            let occurrence = state.withLock { state in
                state.isEnding = true
                return state.counter.receive()
            }
            switch occurrence {
            case .first:
                DispatchQueue.global().async {
                    deleteAll()
                    end(by: number)
                }
            case .duplicate: break
            case .second: _exit(128 + number)
            }
        }
        source.resume()
        isWatched.wait()
        // On Linux, Dispatch installs a handler. On macOS it only observes the signal, which would still end the process.
        if holdfast_is_macos() { signal(number, SIG_IGN) }
        return source
    }

    /// Ends the process by the signal, as shells check how commands end.
    private static func end(by number: Int32) -> Never {
        signal(number, SIG_DFL)
        var own = sigset_t()
        sigemptyset(&own)
        sigaddset(&own, number)
        pthread_sigmask(SIG_UNBLOCK, &own, nil)
        raise(number)
        // The signal does not end process 1 of a container.
        _exit(128 + number)
    }

    /// The draft was renamed or deleted.
    static func remove(_ path: String) { _ = state.withLock { $0.paths.remove(path) } }

    static func deleteAll() {
        let paths = state.withLock { state in
            defer { state.paths = [] }
            return state.owner == getpid() ? state.paths : []
        }
        for path in paths {
            // The command may still be writing there.
            for _ in 0..<attemptsMax {
                try? FileManager.default.removeItem(atPath: path)
                guard FileManager.default.fileExists(atPath: path) else { break }
                usleep(10_000)
            }
        }
    }

    private static let attemptsMax = 100

    /// Blocks while a signal is ending the process, so that errors caused by deleted drafts are not reported.
    static func yieldToSignal() {
        while state.withLock({ $0.isEnding }) { usleep(10_000) }
    }
}

extension NewFolder {
    /// A folder whose draft is deleted when the command ends.
    convenience init(_ path: String, for purpose: String) throws(CommandFailure) {
        try self.init(path, for: purpose, onDraft: Drafts.add)
    }
}
