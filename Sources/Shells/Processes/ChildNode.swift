internal import CHoldfastPlatform
internal import Foundation

/// A `holdfast node`, or a program with the same command, in a child process.
///
/// ```swift
/// let node = try ChildNode.start(ChildNode.Launch(data: folder, port: try FreePorts.pick(1)[0]))
/// try await node.waitUntilReady()
/// node.kill()
/// ```
package final class ChildNode: Sendable {
    package struct Launch: Sendable {
        /// By default this program.
        package var executable: String
        package var data: String
        /// Where it listens.
        package var host = "127.0.0.1"
        package var port: Int
        /// Where HTTP is served; the node's own default if nil.
        package var httpPort: Int?
        /// `host:port` of nodes to join.
        package var seeds: [String]
        package var name: String
        package var extraArguments: [String] = []
        /// Words before the program, if another one starts it: `ip netns exec NAME`.
        package var runner: [String] = []
        /// Added to this process's environment.
        package var environment: [String: String] = [:]
        /// Gets the standard error of every start, one after the other.
        package var logFile: String

        /// - Parameter logFile: `node.log` beside the folder, with the folder's name, if nil.
        package init(
            executable: String = ownExecutable(), data: String, port: Int, httpPort: Int? = nil, seeds: [String] = [],
            name: String = "", logFile: String? = nil
        ) {
            self.executable = executable
            self.data = data
            self.port = port
            self.httpPort = httpPort
            self.seeds = seeds
            self.name = name
            self.logFile = logFile ?? data + ".log"
        }

        package var address: String { "\(host):\(port)" }

        package var arguments: [String] {
            var arguments = ["node", "--data", data, "--listen", address]
            if let httpPort { arguments += ["--http", "127.0.0.1:\(httpPort)"] }
            for seed in seeds { arguments += ["--seed", seed] }
            if !name.isEmpty { arguments += ["--name", name] }
            return arguments + extraArguments
        }
    }

    package let launch: Launch
    package let process: ChildProcess

    private init(launch: Launch, process: ChildProcess) {
        self.launch = launch
        self.process = process
    }

    /// Starts the node and returns at once.
    package static func start(_ launch: Launch) throws(ChildError) -> ChildNode {
        let words = launch.runner + [launch.executable] + launch.arguments
        var child = ChildProcess.Launch(
            executable: words[0], arguments: Array(words.dropFirst()), errorFile: launch.logFile)
        // Settings from this process's environment are not meant for these nodes.
        for variable in ProcessInfo.processInfo.environment.keys where variable.hasPrefix("HOLDFAST_") {
            child.environment[variable] = ""
        }
        child.environment.merge(launch.environment) { $1 }
        let process = try ChildProcess.start(child)
        return ChildNode(launch: launch, process: process)
    }

    package var pid: Int32 { process.pid }
    package var address: String { launch.address }

    /// Whether `ready` has been printed: the node serves.
    package var isReady: Bool { process.firstLineAt != nil && process.output.hasPrefix("ready\n") }

    /// The time from the start to `ready`; nil before it.
    package var timeToReady: Duration? { process.firstLineAt.map { $0 - process.startedAt } }

    /// - Throws: if the node ends first, or is not ready in time; the message has the end of its log.
    package func waitUntilReady(timeout: Duration = .seconds(30)) async throws(ChildError) {
        _ = await waitUntil(within: timeout) { isReady || process.exit != nil }
        guard !isReady else { return }
        let what = process.exit.map { "ended with \($0)" } ?? "was not ready after \(timeout)"
        throw ChildError(
            "node \(launch.name) (pid \(pid), \(address)) \(what) before it was ready. The end of \(launch.logFile):\n"
                + endOfLog())
    }

    /// `kill -9`.
    package func kill() { process.signal(SIGKILL) }
    /// Asks the node to hand over, flush and end.
    package func terminate() { process.signal(SIGTERM) }
    /// Suspends the process; its sockets stay open.
    package func pause() { process.signal(SIGSTOP) }
    package func resume() { process.signal(SIGCONT) }

    package func waitForExit(timeout: Duration = .seconds(10)) async -> ExitStatus? {
        await process.waitForExit(timeout: timeout)
    }

    /// Ends the process: by SIGTERM, and if that takes longer than `timeout`, by `kill -9`.
    @discardableResult
    package func stop(timeout: Duration = .seconds(6)) async -> ExitStatus? {
        resume()
        terminate()
        if let exit = await waitForExit(timeout: timeout) { return exit }
        kill()
        return await waitForExit(timeout: .seconds(5))
    }

    /// The last lines of the node's log.
    package func endOfLog(lines: Int = 12) -> String {
        guard let text = try? String(contentsOfFile: launch.logFile, encoding: .utf8) else { return "" }
        return text.split(separator: "\n").suffix(lines).joined(separator: "\n")
    }
}

/// The path of the program that runs.
package func ownExecutable() -> String {
    if let path = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe") { return path }
    return Bundle.main.executablePath ?? CommandLine.arguments[0]
}

/// The directory that contains the running tests, and the executables that were built with them.
///
/// On macOS, a helper of the toolchain loads the tests as a bundle, and `Bundle.allBundles` may not list it.
package func buildDirectory() -> String {
    let image = holdfast_own_image().map { String(cString: $0) } ?? ""
    let bundle = Bundle.allBundles.first { $0.bundlePath.hasSuffix(".xctest") }?.bundlePath
    return buildDirectory(image: image, fallback: bundle ?? ownExecutable())
}

/// The directory of the test bundle that contains `image`, or else that of `fallback`.
func buildDirectory(image: String, fallback: String) -> String {
    let bundle = image.range(of: ".xctest/", options: .backwards).map { String(image[..<$0.upperBound].dropLast()) }
    return ((bundle ?? fallback) as NSString).deletingLastPathComponent
}

/// Ports of 127.0.0.1 that nothing listens on.
package enum FreePorts {
    /// Below the range from which systems take the ports of outgoing connections: a port in that range can be taken by
    /// any connection while the node that listens on it is down.
    private static let range = 15_000..<30_000

    /// - Returns: ports that no call of this, in this process or in another running one, has returned.
    package static func pick(_ count: Int) throws(ChildError) -> [Int] {
        var ports: [Int] = []
        for _ in 0..<1_000 where ports.count < count {
            let port = Int.random(in: range)
            if isFree(port), reserve(port) { ports.append(port) }
        }
        guard ports.count == count else { throw ChildError("no \(count) free ports were found in \(range)") }
        return ports
    }

    /// Reserves the port for a node that is down for a moment, or about to start: holds the UDP port of the same number
    /// until this process ends.
    private static func reserve(_ port: Int) -> Bool {
        let file = holdfast_datagram_socket(AF_INET)
        guard file >= 0 else { return false }
        if take(port, by: file) { return true }
        close(file)
        return false
    }

    package static func isFree(_ port: Int) -> Bool {
        let file = holdfast_stream_socket(AF_INET)
        guard file >= 0 else { return false }
        defer { close(file) }
        // Connections that have just ended must not prevent listening.
        var isReused: Int32 = 1
        setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &isReused, socklen_t(MemoryLayout<Int32>.size))
        return take(port, by: file)
    }

    private static func take(_ port: Int, by file: Int32) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = in_addr_t(0x7f00_0001).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(file, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
