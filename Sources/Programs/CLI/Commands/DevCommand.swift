import ArgumentParser
import Foundation
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses

struct DevCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration { Program.current.forApplications(description) }

    private static let description = CommandConfiguration(
        commandName: "dev",
        abstract: "Run a local cluster that restarts when the sources change.",
        discussion: """
            Each node serves HTTP and a dashboard. When a file under Sources is saved, `swift build` runs and the \
            nodes restart one by one, keeping their data. If the build fails, they keep running. Ctrl-C stops them.
            """)

    private static let nodesMax = 9

    @Option(number: "The number of nodes, 1 to \(nodesMax).", valueName: "nodes", in: 1...nodesMax)
    var nodes = 3

    @Option(
        help: ArgumentHelp("Where to keep journals and logs. Default: a temporary directory.", valueName: "dir"),
        completion: .directory)
    var data: String?

    @Option(
        number: """
            The first node's port. The other nodes use the following ports. Each node serves HTTP on its own port \
            plus 80.
            """, valueName: "port",
        in: 1...65_000)
    var port = 7_400

    @OptionGroup var output: OutputOptions

    func run() async throws {
        for port in (port..<port + nodes).flatMap({ [$0, $0 + DevNodes.httpOffset] }) where !FreePorts.isFree(port) {
            throw CommandFailure(
                .unavailable, "port-in-use",
                "port \(port) of 127.0.0.1 is in use: stop the program that listens there, or choose other "
                    + "ports with --port")
        }
        let program = Program.current.name
        let temporary =
            data == nil
            ? try DurableFile.makeTemporaryFolder("\(program)-dev", otherwise: "Name another one with --data.") : nil
        let folder = temporary?.path ?? URL(fileURLWithPath: data ?? "").standardizedFileURL.path
        try DurableFile.makeFolder(folder, otherwise: "Name another one with --data.")
        let executable = ownExecutable()
        let cluster = DevNodes(executable: executable, folder: folder, count: nodes, firstPort: port)
        let run = DevRun(
            program: program, nodes: cluster, package: SourcePackage(of: executable), folder: folder,
            output: output)
        do {
            try await Interruption.run(exitCode: 0) {
                try await run.follow()
            } end: {
                await cluster.stop()
                temporary?.delete()
            }
        } catch let error as ChildError {
            throw CommandFailure(.unavailable, "dev", error.description)
        }
    }
}

/// Watches the sources of `dev`: builds after each change, and restarts the nodes with the result.
private struct DevRun: Sendable {
    let program: String
    let nodes: DevNodes
    let package: SourcePackage?
    let folder: String
    let output: OutputOptions

    private static let pause = Duration.milliseconds(200)

    /// Runs until cancelled.
    func follow() async throws {
        // Read before the start, so that changes during it are noticed.
        var built = package?.sources ?? [:]
        var running = package?.program
        // The program is older than the sources, so build it first.
        if let program = running?.modified, built.values.contains(where: { ($0.modified ?? program) > program }) {
            built = [:]
        }
        try await nodes.start()
        await reportReady()
        while true {
            try await Task.sleep(for: Self.pause)
            for line in await nodes.restartExited() { output.step(line, StepReport(step: "ended", message: line)) }
            guard let package else { continue }
            let sources = package.sources
            guard sources != built else { continue }
            // Editors may save several files one after the other.
            try await Task.sleep(for: Self.pause)
            guard package.sources == sources else { continue }
            let isBuilt = try await build(package, changed: Self.changes(from: built, to: sources))
            built = sources
            // If files changed during the build, build again first.
            guard isBuilt, package.sources == sources else { continue }
            if running != nil, running == package.program {
                output.step("The program has not changed: the nodes keep running.", StepReport(step: "same"))
            } else {
                running = try await restart() ? package.program : nil
            }
        }
    }

    private func reportReady() async {
        let dashboards = nodes.dashboards
        let serve =
            dashboards.count == 1 ? "A node of \(program) serves" : "\(dashboards.count) nodes of \(program) serve"
        let watch =
            package.map { "Save a file in \($0.folder)/Sources to rebuild and restart them." }
            ?? "\(program) is not in a package, so no sources are watched."
        output.step(
            "\(serve), with a dashboard at \(dashboards.joined(separator: " "))\nJournals and logs: "
                + "\(folder)\n\(watch) Ctrl-C stops the nodes.",
            StepReport(step: "ready", dashboards: dashboards, processes: await nodes.processes, folder: folder))
    }

    private func build(_ package: SourcePackage, changed: [String]) async throws -> Bool {
        let names = changed.count > 3 ? "\(changed.count) files" : changed.joined(separator: ", ")
        output.step("Building: \(names) changed.", StepReport(step: "building", changed: changed))
        guard let errors = try await nodes.build(package, errorFile: folder + "/build.log") else { return true }
        output.step(
            "\(errors)\nThat does not build: the nodes go on as they are.",
            StepReport(step: "build-failed", message: errors))
        return false
    }

    private func restart() async throws -> Bool {
        do {
            try await nodes.restart { name, duration in
                let milliseconds = Int(duration.seconds * 1_000)
                output.step(
                    "  \(name) runs the new program, after \(milliseconds) ms",
                    StepReport(step: "restarted", node: name, milliseconds: milliseconds))
            }
            output.step("Every node runs the new program.", StepReport(step: "done"))
            return true
        } catch let error as CancellationError {
            throw error
        } catch {
            output.step(
                "\(error)\nThe other nodes are left as they are. Save a change to try again.",
                StepReport(step: "restart-failed", message: "\(error)"))
            return false
        }
    }

    private static func changes(from old: [String: SourcePackage.Stamp], to new: [String: SourcePackage.Stamp])
        -> [String]
    {
        Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted()
    }

    private struct StepReport: Encodable {
        var step: String
        var message: String?
        var changed: [String]?
        var node: String?
        var milliseconds: Int?
        var dashboards: [String]?
        var processes: [Int32]?
        var folder: String?
    }
}

/// The nodes of `dev`, with their addresses and folders, as long as the command runs.
private actor DevNodes {
    static let httpOffset = 80
    /// Long, as a new version may have to rebuild many states.
    private static let timeLimit = Duration.seconds(60)
    private static let settlingTime = Duration.seconds(5)

    private let launches: [ChildNode.Launch]
    private var nodes: [ChildNode] = []
    private var building: ChildProcess?
    /// Processes whose end has been reported.
    private var reported: Set<Int32> = []
    private var isEnding = false

    init(executable: String, folder: String, count: Int, firstPort: Int) {
        let addresses = (0..<count).map { "127.0.0.1:\(firstPort + $0)" }
        launches = (0..<count).map { offset in
            var launch = ChildNode.Launch(
                executable: executable, data: "\(folder)/node-\(offset + 1)", port: firstPort + offset,
                httpPort: firstPort + offset + Self.httpOffset, seeds: addresses,
                name: "node-\(offset + 1)")
            launch.extraArguments = ["--found"]
            return launch
        }
    }

    nonisolated var dashboards: [String] { launches.map { "http://127.0.0.1:\($0.httpPort ?? 0)/" } }
    var processes: [Int32] { nodes.map(\.pid) }

    /// Starts all nodes and waits until they serve.
    func start() async throws {
        nodes = try launches.map { try ChildNode.start($0) }
        for node in nodes { try await node.waitUntilReady(timeout: Self.timeLimit) }
        try await waitUntilSettled()
    }

    /// Waits until the cluster survives the loss of any node, if it has more than two.
    ///
    /// Limited in time, as shards of kinds that the program no longer has may never settle.
    private nonisolated func waitUntilSettled() async throws {
        let cluster = try await Cluster.connect(to: launches.map(\.address), timeout: Self.timeLimit, logger: .silent)
        try await cluster.closing { cluster in
            try await cluster.waitFor(members: launches.count, timeout: Self.timeLimit)
            try? await cluster.waitUntilSettled(timeout: Self.settlingTime)
        }
    }

    /// Restarts one node after the other, beginning with those that do not serve.
    /// - Parameter body: called for each node that serves again.
    /// - Throws: if the first node does not come back; the others keep the old program.
    func restart(_ body: @Sendable (_ name: String, _ after: Duration) -> Void) async throws {
        let isServing = nodes.map { $0.isReady && $0.process.exit == nil }
        for position in nodes.indices.filter({ !isServing[$0] }) + nodes.indices.filter({ isServing[$0] }) {
            let start = ContinuousClock.now
            await nodes[position].stop()
            try startAgain(position)
            do {
                try await nodes[position].waitUntilReady(timeout: Self.timeLimit)
                try await waitUntilSettled()
            } catch {
                reported.insert(nodes[position].pid)
                throw error
            }
            body(launches[position].name, ContinuousClock.now - start)
        }
    }

    private func startAgain(_ position: Int) throws {
        guard !isEnding else { throw CancellationError() }
        nodes[position] = try ChildNode.start(launches[position])
    }

    /// Restarts nodes that have ended by themselves, except those that never served: they need another program.
    /// - Returns: messages to show.
    func restartExited() -> [String] {
        guard !isEnding else { return [] }
        return nodes.indices.compactMap { position in
            let node = nodes[position]
            guard let exit = node.process.exit, reported.insert(node.pid).inserted else { return nil }
            let end = "\(node.launch.name) has ended with \(exit)"
            guard node.isReady else {
                return
                    "\(end) before it served. It is started again after the next build. The end of its "
                    + "log:\n\(node.endOfLog())"
            }
            do { try startAgain(position) } catch { return "\(end), and does not start again: \(error)" }
            return "\(end), and is started again. The end of its log:\n\(node.endOfLog())"
        }
    }

    /// Runs a build.
    /// - Returns: the compiler's messages, if it fails.
    func build(_ package: SourcePackage, errorFile: String) async throws -> String? {
        try? FileManager.default.removeItem(atPath: errorFile)
        let build: ChildProcess
        do { build = try package.build(errorFile: errorFile) } catch { return error.description }
        building = build
        while build.exit == nil { try await Task.sleep(for: .milliseconds(20)) }
        building = nil
        return build.exit == .code(0) ? nil : Self.errors(of: build, errorFile)
    }

    private static func errors(of build: ChildProcess, _ errorFile: String) -> String {
        var text = build.output
        // The compiler writes to standard output, the package manager to standard error.
        if !text.contains("error:") { text = ((try? String(contentsOfFile: errorFile, encoding: .utf8)) ?? "") + text }
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        // Without progress lines.
        return lines.filter { $0.prefixMatch(of: #/\[\d+/\d+\] /#) == nil }.joined(separator: "\n").trimmingCharacters(
            in: .newlines)
    }

    /// Ends everything, including a build.
    func stop() async {
        isEnding = true
        building?.signal(SIGINT, isForGroup: true)
        await nodes.stopAll()
        if await building?.waitForExit(timeout: .seconds(5)) == nil { building?.signal(SIGKILL, isForGroup: true) }
    }
}

/// The package of a program: its sources, and how to build it.
private struct SourcePackage: Sendable {
    let folder: String
    private let executable: String

    /// Detects changes of a file.
    struct Stamp: Hashable {
        private var inode: Int?
        private var size: UInt64?
        var modified: Date?

        fileprivate init(_ attributes: [FileAttributeKey: Any]) {
            inode = attributes[.systemFileNumber] as? Int
            size = (attributes[.size] as? NSNumber)?.uint64Value
            modified = attributes[.modificationDate] as? Date
        }
    }

    /// Nil for a program outside of a package, such as an installed one.
    init?(of executable: String) {
        let start = URL(fileURLWithPath: executable).deletingLastPathComponent()
        let found = Paths.nearest(from: start) { FileManager.default.fileExists(atPath: $0 + "/Package.swift") }
        guard let found else { return nil }
        folder = found
        self.executable = executable
    }

    /// The program's file after the last build.
    var program: Stamp? { stamp(executable) }

    /// The files that a build depends on: those under `Sources`, and the manifest. Without editors' temporary files and
    /// other packages.
    var sources: [String: Stamp] {
        var sources = ["Package.swift": stamp(folder + "/Package.swift")].compactMapValues { $0 }
        guard let files = FileManager.default.enumerator(atPath: folder + "/Sources") else { return sources }
        while let path = files.nextObject() as? String {
            let name = path.split(separator: "/").last ?? ""
            guard !name.hasPrefix("."), !name.hasSuffix("~"), let attributes = files.fileAttributes else { continue }
            guard attributes[.type] as? FileAttributeType != .typeDirectory else { continue }
            sources["Sources/" + path] = Stamp(attributes)
        }
        return sources
    }

    private func stamp(_ path: String) -> Stamp? {
        (try? FileManager.default.attributesOfItem(atPath: path)).map(Stamp.init)
    }

    /// Runs `swift build` with the configuration that the program was built with.
    func build(errorFile: String) throws(ChildError) -> ChildProcess {
        let file = URL(fileURLWithPath: executable)
        var arguments = ["build", "--package-path", folder, "--product", file.lastPathComponent]
        if file.deletingLastPathComponent().lastPathComponent == "release" { arguments += ["-c", "release"] }
        // In a package from `init`, this script has the options of the build in .build/quick.
        let script = folder + "/tools/swift"
        let isQuick = executable.hasPrefix(folder + "/.build/quick/") && stamp(script) != nil
        return try ChildProcess.start(
            ChildProcess.Launch(executable: isQuick ? script : "swift", arguments: arguments, errorFile: errorFile))
    }
}
