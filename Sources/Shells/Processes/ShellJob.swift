internal import Foundation

/// A shell command, with everything that it starts. Nothing of it outlives this process; see `Lifeline`.
///
/// Programs such as `timeout` and daemons leave the process group. On Linux they are found by a mark that they inherit
/// even without their environment: a random limit on file locks, which the kernel no longer enforces. `su` resets
/// that limit, so the descendants of marked processes count too.
package struct ShellJob: Sendable {
    private let shell: ChildProcess
    private let mark = UInt64.random(in: 1 << 60..<1 << 62)

    /// - Parameter logFile: its output and errors are appended there.
    package init(_ command: String, environment: [String: String], logFile: String) throws(ChildError) {
        Lifeline.shared.undoAtEnd(
            "for f in $(grep -lsw \(mark) /proc/[0-9]*/limits); do f=${f#/proc/}; kill -9 ${f%/*}; done")
        // Without the trap, the shell would die of SIGTERM before its command, whose exit code would be lost.
        let script = "trap 'exit $?' TERM; " + command
        var launch = ChildProcess.Launch(
            executable: "/bin/sh", arguments: ["-c", #"exec /bin/sh -c "$0" >&2"#, script], errorFile: logFile)
        launch.environment = environment
        #if canImport(Glibc)
            // Any child that starts meanwhile would get the mark too, so callers start one at a time.
            let resource = __rlimit_resource_t(__RLIMIT_LOCKS.rawValue)
            var own = rlimit()
            getrlimit(resource, &own)
            var marked = rlimit(rlim_cur: rlim_t(mark), rlim_max: own.rlim_max)
            setrlimit(resource, &marked)
            defer { setrlimit(resource, &own) }
        #endif
        shell = try ChildProcess.start(launch)
    }

    /// How the shell has ended; nil while it runs. What it has started may run on.
    package var exit: ExitStatus? { shell.exit }

    /// Sends SIGKILL to all processes, and waits until they are gone.
    package func kill() async {
        _ = await waitUntil(within: .seconds(10), every: .milliseconds(10)) { !signal(SIGKILL) }
    }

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
        func read(_ name: String, of pid: pid_t) -> Data {
            guard let file = FileHandle(forReadingAtPath: "/proc/\(pid)/\(name)") else { return Data() }
            defer { try? file.close() }
            return (try? file.read(upToCount: 1 << 12)) ?? Data()
        }
        var found: [pid_t] = []
        var unmarkedByParent: [pid_t: [pid_t]] = [:]
        for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [] {
            guard let pid = pid_t(name) else { continue }
            if read("limits", of: pid).range(of: Data(" \(mark) ".utf8)) != nil {
                found.append(pid)
                continue
            }
            // As in `17 (a name) S 1 …`: the state and the parent follow the last bracket.
            let rest = String(decoding: read("stat", of: pid), as: UTF8.self).split(separator: ")").last ?? ""
            guard let parent = rest.split(separator: " ").dropFirst().first.flatMap({ pid_t($0) }) else { continue }
            unmarkedByParent[parent, default: []].append(pid)
        }
        var next = 0
        while next < found.count {
            found += unmarkedByParent.removeValue(forKey: found[next]) ?? []
            next += 1
        }
        // A process that has ended keeps its limits until it is reaped, but not its program.
        return found.filter { (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\($0)/exe")) != nil }
    }
}
