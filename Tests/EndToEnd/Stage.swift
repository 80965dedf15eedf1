import Foundation
import Holdfast
import HoldfastOperations
import HoldfastProcesses
import TestSupport
import Testing

/// Contains all tests with real processes, of which four run at a time; see `TestQueue`.
@Suite struct EndToEnd {
    /// The cases of a test: variations of the same behaviour only run with `HOLDFAST_LONG=1`.
    static func cases<Case>(_ always: [Case], long: [Case]) -> [Case] { isLongRun ? always + long : always }
}

/// A folder for the test, the nodes started in it, and the `holdfast` program. Ends all processes and deletes the
/// folder afterwards.
final class Stage {
    let folder: String
    private var nodes: [ChildNode] = []
    private var commands = 0

    private init() throws {
        folder = NSTemporaryDirectory() + "/holdfast-end-to-end-\(UUID().uuidString.prefix(8))"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    }

    /// - Parameter isAlone: for tests that use fixed ports, or whose load would starve the others.
    static func run(isAlone: Bool = false, _ body: (Stage) async throws -> Void) async throws {
        try await TestQueue.run(isAlone: isAlone) {
            let start = ContinuousClock.now
            try await run(body)
            // The test runner's duration includes the wait for a slot.
            let seconds = Double(Int((ContinuousClock.now - start) / .milliseconds(100))) / 10
            print("Ran for \(seconds) seconds: \(Test.current?.name ?? "")")
        }
    }

    private static func run(_ body: (Stage) async throws -> Void) async throws {
        let stage = try Stage()
        do {
            try await body(stage)
            await stage.end(keeping: false)
        } catch {
            await stage.end(keeping: true)
            throw error
        }
    }

    private func end(keeping isKept: Bool) async {
        for node in nodes { node.kill() }
        for node in nodes { _ = await node.waitForExit() }
        if isKept {
            print("The nodes' files are kept in \(folder)")
        } else {
            try? FileManager.default.removeItem(atPath: folder)
        }
    }

    /// The program, in the same folder as the test bundle.
    static let executable = buildDirectory() + "/holdfast"

    // MARK: Nodes

    func launch(_ name: String, port: Int? = nil, seeds: [String] = [], arguments: [String] = []) throws
        -> ChildNode.Launch
    {
        var launch = ChildNode.Launch(
            executable: Self.executable, data: "\(folder)/\(name)", port: try port ?? FreePorts.pick(1)[0],
            seeds: seeds,
            name: name)
        launch.extraArguments = arguments
        return launch
    }

    /// Starts a node and returns at once.
    func begin(_ launch: ChildNode.Launch) throws -> ChildNode {
        let node = try ChildNode.start(launch)
        nodes.append(node)
        return node
    }

    func start(_ launch: ChildNode.Launch) async throws -> ChildNode {
        let node = try begin(launch)
        try await node.waitUntilReady()
        return node
    }

    /// Starts a node with its own cluster.
    func startOne(arguments: [String] = []) async throws -> ChildNode {
        try await start(launch("node1", arguments: arguments))
    }

    /// Starts three nodes and waits until all shards have their replicas.
    func startThree(arguments: [String] = []) async throws -> [ChildNode] {
        let first = try await startOne(arguments: arguments)
        var all = [first]
        for name in ["node2", "node3"] {
            all.append(try await start(launch(name, seeds: [first.address], arguments: arguments)))
        }
        let wait = try await run(["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: first)
        #expect(wait.exit == .code(0), "\(wait)")
        return all
    }

    func restart(_ node: ChildNode) async throws -> ChildNode { try await start(node.launch) }

    // MARK: Commands

    struct Result: CustomStringConvertible {
        var exit: HoldfastProcesses.ExitStatus
        var output: String
        var errors: String

        var line: String { output.trimmingCharacters(in: .whitespacesAndNewlines) }
        var description: String { "\(exit); output: \(output); errors: \(errors)" }
    }

    /// - Parameter runner: a command that starts the program.
    func run(
        _ arguments: [String], at node: ChildNode? = nil, through runner: [String] = [],
        environment: [String: String] = [:],
        executable: String = Stage.executable, timeout: Duration = hangLimit * 3
    ) async throws -> Result {
        commands += 1
        let errorFile = "\(folder)/command\(commands).err"
        let words = runner + [executable] + arguments + (node.map { ["--connect", $0.address] } ?? [])
        var launch = ChildProcess.Launch(
            executable: words[0], arguments: Array(words.dropFirst()), errorFile: errorFile)
        launch.environment = environment
        let process = try ChildProcess.start(launch)
        guard let exit = await process.waitForExit(timeout: timeout) else {
            process.signal(SIGKILL)
            throw ChildError("`holdfast \(arguments.joined(separator: " "))` did not end within \(timeout)")
        }
        let errors = (try? String(contentsOfFile: errorFile, encoding: .utf8)) ?? ""
        return Result(exit: exit, output: process.output, errors: errors)
    }

    /// Runs a command that must reach its `--timeout` and then print `reason`. The command may be repeated.
    func runToTimeout(_ arguments: [String], at node: ChildNode, saying reason: String) async throws -> Result {
        try await withGrowingTimeout { timeout in
            try await run(arguments + ["--timeout", timeout.argument], at: node)
        } until: {
            $0.exit == .code(0) || ($0.output + $0.errors).contains(reason)
        }
    }

    func increment(_ id: String, by amount: Int64, requestID: String? = nil, at node: ChildNode) async throws -> Result
    {
        let request = requestID.map { ["--request-id", $0] } ?? []
        return try await run(["counter", "increment", id, "--by", "\(amount)"] + request, at: node)
    }

    /// Adds 1 to the counters `prefix` + number, without starting a process for each.
    func incrementEach(_ prefix: String, _ numbers: some Sequence<Int>, at node: ChildNode) async throws {
        let cluster = try await Cluster.connect(to: [node.address])
        try await cluster.closing { cluster in
            let counters = try await cluster.entities(Counter.self, timeout: hangLimit)
            for number in numbers {
                _ = try await counters["\(prefix)\(number)"].send(
                    Counter.Increment(by: 1), requestID: UUID().uuidString)
            }
        }
    }

    /// Increments the counters `load-0`, `load-1` and so on side by side, each `times` times.
    func load(counters count: Int, times: Int, at node: ChildNode) async throws {
        try await Cluster.connect(to: [node.address]).closing { cluster in
            let counters = try await cluster.entities(Counter.self, timeout: hangLimit)
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<count {
                    group.addTask {
                        for _ in 0..<times { _ = try await counters["load-\(number)"].send(Counter.Increment(by: 1)) }
                    }
                }
            }
        }
    }

    func get(_ id: String, at node: ChildNode) async throws -> Result {
        try await run(["counter", "get", id], at: node)
    }

    // MARK: Files

    /// A file's bytes, to check that they did not change.
    func content(_ path: String) throws -> Data { try Data(contentsOf: URL(fileURLWithPath: path)) }
}

/// These take the place of the default limits, which are meant for a machine that does nothing else.
extension ChildNode {
    func waitUntilReady() async throws { try await waitUntilReady(timeout: hangLimit) }

    func waitForExit() async -> HoldfastProcesses.ExitStatus? { await waitForExit(timeout: hangLimit) }

    @discardableResult
    func stop() async -> HoldfastProcesses.ExitStatus? { await stop(timeout: hangLimit) }
}

extension Duration {
    /// In seconds, for an option of the command line.
    var argument: String { "\(self / .seconds(1))" }
}
