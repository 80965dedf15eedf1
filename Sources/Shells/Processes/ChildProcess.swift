internal import CHoldfastPlatform
internal import Foundation
internal import Synchronization

/// How a process ended.
package enum ExitStatus: Hashable, Sendable, CustomStringConvertible {
    case code(Int32)
    case signal(Int32)

    package var description: String {
        switch self {
        case .code(let code): "exit code \(code)"
        case .signal(let signal): "signal \(signal)"
        }
    }

    /// Waits until a child has ended. Its process id stays its own.
    static func awaitEnd(of pid: pid_t) {
        var information = siginfo_t()
        while waitid(P_PID, id_t(pid), &information, WEXITED | WNOWAIT) != 0, errno == EINTR {}
    }

    /// The status of a child that has ended. From now on another process may have its id.
    init(reaping pid: pid_t) {
        Lifeline.shared.remove(pid)
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0 {
            guard errno != EINTR else { continue }
            // Other code has taken the status, so success is not known.
            self = .code(-1)
            return
        }
        let signal = status & 0x7f
        self = signal == 0 ? .code((status >> 8) & 0xff) : .signal(signal)
    }
}

/// Why a process could not be started, or did not reach an expected state in time.
package struct ChildError: Error, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// A child process whose output is collected. It never outlives this process; see `Lifeline`.
///
/// Signals cannot reach a later process with the same number, as the child is reaped only under the lock that `signal`
/// takes.
package final class ChildProcess: Sendable {
    package struct Launch: Sendable {
        package var executable: String
        package var arguments: [String]
        /// Added to this process's environment, or set again in it.
        package var environment: [String: String] = [:]
        /// Standard error is appended to this file.
        package var errorFile: String

        package init(executable: String, arguments: [String], errorFile: String) {
            self.executable = executable
            self.arguments = arguments
            self.errorFile = errorFile
        }
    }

    private struct State {
        var output: [UInt8] = []
        /// When the first line of output was complete.
        var firstLineAt: ContinuousClock.Instant?
        var exit: ExitStatus?
        var exitedAt: ContinuousClock.Instant?
    }

    /// Output beyond this is dropped.
    private static let outputBytesMax = 16 << 20

    package let pid: Int32
    package let startedAt: ContinuousClock.Instant
    private let state = Mutex(State())

    private init(pid: pid_t) {
        self.pid = pid
        startedAt = ContinuousClock.now
    }

    /// Starts a process with standard input from `/dev/null`, in a process group of its own.
    package static func start(_ launch: Launch) throws(ChildError) -> ChildProcess {
        var pipe: [Int32] = [-1, -1]
        guard Foundation.pipe(&pipe) == 0 else { throw ChildError("pipe: \(errorText())") }
        let pid: pid_t
        do throws(ChildError) {
            pid = try Spawn.start(launch, output: pipe[1])
        } catch {
            close(pipe[0])
            close(pipe[1])
            throw error
        }
        close(pipe[1])
        Lifeline.shared.add(pid)
        let child = ChildProcess(pid: pid)
        let reading = pipe[0]
        let thread = Thread { child.collect(from: reading) }
        thread.name = "child-\(pid)"
        thread.start()
        return child
    }

    /// Reads the output to its end and takes the exit status. The process's own thread.
    private func collect(from reading: Int32) {
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = read(reading, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            state.withLock { state in
                if state.output.count < Self.outputBytesMax { state.output += buffer[..<count] }
                if state.firstLineAt == nil, buffer[..<count].contains(UInt8(ascii: "\n")) {
                    state.firstLineAt = ContinuousClock.now
                }
            }
        }
        close(reading)
        ExitStatus.awaitEnd(of: pid)
        state.withLock { state in
            state.exit = ExitStatus(reaping: pid)
            state.exitedAt = ContinuousClock.now
        }
    }

    /// Sends a signal; does nothing once the process has ended.
    /// - Parameter isForGroup: also to what the process has started.
    package func signal(_ number: Int32, isForGroup: Bool = false) {
        state.withLock { state in
            if state.exit == nil { _ = Foundation.kill(isForGroup ? -pid : pid, number) }
        }
    }

    /// Nil while the process lives.
    package var exit: ExitStatus? { state.withLock { $0.exit } }
    package var exitedAt: ContinuousClock.Instant? { state.withLock { $0.exitedAt } }
    package var firstLineAt: ContinuousClock.Instant? { state.withLock { $0.firstLineAt } }

    /// Everything on standard output so far.
    package var output: String { state.withLock { String(decoding: $0.output, as: UTF8.self) } }

    /// Waits for the end; nil if it has not come after `timeout`.
    package func waitForExit(timeout: Duration) async -> ExitStatus? {
        _ = await waitUntil(within: timeout) { exit != nil }
        return exit
    }
}

/// Waits until `condition` holds. False if it does not within `limit`.
package func waitUntil(
    within limit: Duration, every pause: Duration = .milliseconds(2), _ condition: () async -> Bool
) async -> Bool {
    let end = ContinuousClock.now + limit
    while true {
        if await condition() { return true }
        guard ContinuousClock.now < end else { return false }
        do { try await Task.sleep(for: pause) } catch { return await condition() }
    }
}

/// Writes all of `bytes`, waiting for room if the file does not block. On false, `errno` has the reason.
package func writeAll(_ bytes: [UInt8], to file: Int32) -> Bool {
    var rest = bytes[...]
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { write(file, $0.baseAddress, $0.count) }
        if count > 0 {
            rest.removeFirst(count)
        } else if count < 0, errno == EAGAIN {
            var wanted = pollfd(fd: file, events: Int16(POLLOUT), revents: 0)
            _ = poll(&wanted, 1, -1)
        } else if count == 0 || errno != EINTR {
            return false
        }
    }
    return true
}

/// The system's message for an error.
package func errorText(_ code: Int32 = errno) -> String { String(cString: strerror(code)) }

/// Runs a shell command with `input` on its standard input, and waits for its end. It shares this process's output, and
/// never outlives this process; see `Lifeline`.
package func runShell(_ command: String, input: [UInt8]) async throws(ChildError) -> ExitStatus {
    let (pid, writing) = try Spawn.shell(command, output: STDOUT_FILENO, errors: STDERR_FILENO)
    Lifeline.shared.add(pid)
    // On its own thread, as writing to the pipe and waiting for the end both block.
    return await withCheckedContinuation { continuation in
        let thread = Thread {
            // Fails if the command does not read all of its input, which is allowed.
            _ = writeAll(input, to: writing)
            close(writing)
            ExitStatus.awaitEnd(of: pid)
            continuation.resume(returning: ExitStatus(reaping: pid))
        }
        thread.name = "command-\(pid)"
        thread.start()
    }
}

/// `posix_spawn` with clean signals, a process group of its own and no files but standard input, output and error.
enum Spawn {
    /// Starts a shell command that reads from a pipe. The caller closes `input`, the pipe's writing end.
    static func shell(_ command: String, output: Int32?, errors: Int32?) throws(ChildError) -> (
        pid: pid_t, input: Int32
    ) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw ChildError("pipe: \(errorText())") }
        // While this process has the reading end open, writes would block after the command has ended.
        defer { close(ends[0]) }
        do throws(ChildError) {
            return (try start(["/bin/sh", "-c", command], input: ends[0], output: output, errors: errors), ends[1])
        } catch {
            close(ends[1])
            throw error
        }
    }

    static func start(_ launch: ChildProcess.Launch, output: Int32) throws(ChildError) -> pid_t {
        let errors = open(launch.errorFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard errors >= 0 else { throw ChildError("\(launch.errorFile) cannot be written: \(errorText())") }
        defer { close(errors) }
        return try start(
            [launch.executable] + launch.arguments, adding: launch.environment, input: nil, output: output,
            errors: errors)
    }

    /// `nil` stands for `/dev/null`. The program is looked for in `PATH` if it has no slash.
    private static func start(
        _ arguments: [String], adding variables: [String: String] = [:], input: Int32?, output: Int32?, errors: Int32?
    ) throws(ChildError) -> pid_t {
        keepExitStatuses()
        #if canImport(Darwin)
            var actions: posix_spawn_file_actions_t?
            var attributes: posix_spawnattr_t?
        #else
            var actions = posix_spawn_file_actions_t()
            var attributes = posix_spawnattr_t()
        #endif
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
        }
        for (number, (file, mode)) in [(input, O_RDONLY), (output, O_WRONLY), (errors, O_WRONLY)].enumerated() {
            if let file {
                posix_spawn_file_actions_adddup2(&actions, file, Int32(number))
            } else {
                posix_spawn_file_actions_addopen(&actions, Int32(number), "/dev/null", mode, 0)
            }
        }
        let closingFlag = holdfast_spawn_closing_files
        if closingFlag == 0 {
            for file in closeOtherFiles(by: &actions) { posix_spawn_file_actions_addclose(&actions, file) }
        }
        // Signals that this process ignores or blocks, such as SIGPIPE, must work normally in the child.
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        for signal in [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE, SIGCHLD] { sigaddset(&signals, signal) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setpgroup(&attributes, 0)
        let flags = POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP | closingFlag
        posix_spawnattr_setflags(&attributes, Int16(flags))

        let argumentPointers = arguments.map { strdup($0) } + [nil]
        let environment = ProcessInfo.processInfo.environment.merging(variables) { $1 }
        let assignments = environment.map { "\($0.key)=\($0.value)" }.sorted()
        let environmentPointers = assignments.map { strdup($0) } + [nil]
        defer { for pointer in argumentPointers + environmentPointers { free(pointer) } }
        var pid: pid_t = 0
        var result = ETXTBSY
        // A program that was just written may still be open for writing in other children that are being started, until
        // they run their own program.
        for attempt in 0..<busyAttempts where result == ETXTBSY {
            if attempt > 0 { pauseWhileBusy() }
            result = posix_spawnp(&pid, arguments[0], &actions, &attributes, argumentPointers, environmentPointers)
        }
        guard result == 0 else { throw ChildError("\(arguments[0]) cannot be started: \(errorText(result))") }
        return pid
    }

    private static let busyAttempts = 100
    /// A test replaces it, to act between two attempts.
    @TaskLocal static var pauseWhileBusy: @Sendable () -> Void = { usleep(10_000) }

    /// The system discards exit statuses while SIGCHLD is ignored, which a process inherits from its parent.
    private static func keepExitStatuses() {
        if holdfast_is_signal_ignored(SIGCHLD) { signal(SIGCHLD, SIG_DFL) }
    }

    /// An inherited file keeps a port in use, a pipe from ending, or a new program from being run. The child closes
    /// them itself, as other threads may open more until it starts.
    /// - Returns: the files that need an action of their own.
    private static func closeOtherFiles(by actions: UnsafeMutableRawPointer) -> [Int32] {
        typealias CloseFrom = @convention(c) (UnsafeMutableRawPointer, Int32) -> Int32
        if let symbol = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np") {
            _ = unsafeBitCast(symbol, to: CloseFrom.self)(actions, STDERR_FILENO + 1)
            return []
        }
        // Before glibc 2.34, only the files that are open now can be closed.
        let open = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        return open.compactMap { Int32($0) }.filter { $0 > STDERR_FILENO }
    }
}
