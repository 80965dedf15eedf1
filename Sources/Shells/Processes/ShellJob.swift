internal import CHoldfastPlatform
internal import Foundation

/// A shell command, with everything that it starts. Nothing of it outlives this process; see `Lifeline`.
///
/// Programs such as `timeout` and daemons leave the process group. On Linux they are found by a mark that they inherit
/// even without their environment: a random limit on file locks, which the kernel no longer enforces. `su` resets
/// that limit, so the descendants of marked processes count too. macOS has no such limit, so the mark is an environment
/// variable there.
package struct ShellJob: Sendable {
    private let shell: ChildProcess
    private let mark = UInt64.random(in: 1 << 60..<1 << 62)
    private static let markVariable = "_HOLDFAST_JOB"

    /// - Parameter logFile: its output and errors are appended there.
    package init(_ command: String, environment: [String: String], logFile: String) throws(ChildError) {
        Lifeline.shared.undoAtEnd(
            holdfast_is_macos()
                ? "ps -AEww -o pid= -o command= | awk '/\(Self.markVariable)[=]\(mark)/ { print $1 }' | xargs kill -9"
                : "for f in $(grep -lsw \(mark) /proc/[0-9]*/limits); do f=${f#/proc/}; kill -9 ${f%/*}; done")
        // Without the trap, the shell would die of SIGTERM before its command, whose exit code would be lost.
        let script = "trap 'exit $?' TERM; " + command
        var launch = ChildProcess.Launch(
            executable: "/bin/sh", arguments: ["-c", #"exec /bin/sh -c "$0" >&2"#, script], errorFile: logFile)
        launch.environment = environment
        launch.environment[Self.markVariable] = "\(mark)"
        // Any child that starts meanwhile would get the mark too, so callers start one at a time.
        let ownLimit = holdfast_exchange_lock_limit(mark)
        defer { _ = holdfast_exchange_lock_limit(ownLimit) }
        shell = try ChildProcess.start(launch)
    }

    /// How the shell has ended; nil while it runs. What it has started may run on.
    package var exit: ExitStatus? { shell.exit }

    /// Sends SIGKILL to all processes, and waits until they are gone.
    package func kill() async {
        _ = await waitUntil(within: .seconds(10), every: .milliseconds(10)) { !signal(SIGKILL) }
    }

    /// Suspends all processes; their sockets stay open.
    package func pause() { _ = signal(SIGSTOP) }
    package func resume() { _ = signal(SIGCONT) }

    /// Sends SIGTERM to all processes, and kills those that are left after `patience`.
    /// - Returns: false if there were any.
    package func stop(patience: Duration) async -> Bool {
        _ = signal(SIGTERM)
        let hasEnded = await waitUntil(within: patience, every: .milliseconds(20)) { !signal(0) }
        await kill()
        return hasEnded
    }

    /// - Returns: whether there was a process to get it.
    private func signal(_ number: Int32) -> Bool {
        let isRunning = exit == nil
        let marked = markedProcesses()
        // A second SIGTERM would end some servers at once.
        for pid in marked where !isRunning || getpgid(pid) != shell.pid { _ = Foundation.kill(pid, number) }
        shell.signal(number, isForGroup: true)
        return isRunning || !marked.isEmpty
    }

    private func markedProcesses() -> [pid_t] {
        let processes = holdfast_is_macos() ? processesFromKernel() : processesFromProc()
        // macOS may hide the environment of its own executables, such as the shell.
        let root = exit == nil ? shell.pid : nil
        var found: [pid_t] = []
        var unmarkedByParent: [pid_t: [pid_t]] = [:]
        for process in processes {
            if process.has_mark || process.id == root {
                found.append(process.id)
            } else {
                unmarkedByParent[process.parent, default: []].append(process.id)
            }
        }
        var next = 0
        while next < found.count {
            found += unmarkedByParent.removeValue(forKey: found[next]) ?? []
            next += 1
        }
        guard !holdfast_is_macos() else { return found }
        // A process that has ended keeps its limits until it is reaped, but not its program.
        return found.filter { (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\($0)/exe")) != nil }
    }

    private func processesFromKernel() -> [holdfast_process] {
        var processes = [holdfast_process](repeating: holdfast_process(), count: 1 << 15)
        let count = holdfast_list_processes("\(Self.markVariable)=\(mark)", &processes, Int32(processes.count))
        return Array(processes.prefix(Int(count)))
    }

    private func processesFromProc() -> [holdfast_process] {
        func read(_ name: String, of pid: pid_t) -> Data {
            guard let file = FileHandle(forReadingAtPath: "/proc/\(pid)/\(name)") else { return Data() }
            defer { try? file.close() }
            return (try? file.read(upToCount: 1 << 12)) ?? Data()
        }
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return names.compactMap { pid_t($0) }.map { pid in
            let hasMark = read("limits", of: pid).range(of: Data(" \(mark) ".utf8)) != nil
            // As in `17 (a name) S 1 …`: the state and the parent follow the last bracket.
            let rest = String(decoding: read("stat", of: pid), as: UTF8.self).split(separator: ")").last ?? ""
            let parent = rest.split(separator: " ").dropFirst().first.flatMap { pid_t($0) }
            return holdfast_process(id: pid, parent: parent ?? 0, has_mark: hasMark)
        }
    }
}
