import Foundation
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

/// Nodes of `holdfast-examples`, and programs that import the client that it prints.
struct ClientBench {
    /// A client's language. Tests name the tools of both with `.needsClientTools`.
    enum Runtime: String, CaseIterable { case python, typescript }

    var stage: Stage
    var runtime: Runtime
    var nodes: [ChildNode] = []

    var node: ChildNode { nodes[0] }
    var urls: [String] { nodes.map { "http://127.0.0.1:\($0.launch.httpPort!)" } }
    var url: String { urls[0] }

    init(_ stage: Stage, _ runtime: Runtime, nodes count: Int = 1) async throws {
        (self.stage, self.runtime) = (stage, runtime)
        for number in 1...count {
            let ports = try FreePorts.pick(2)
            var launch = try stage.launch(
                "node\(number)", port: ports[0], seeds: nodes.prefix(1).map(\.address),
                arguments: ["--shards", "3", "--tagged-kinds", "cart"])
            launch.executable = try builtProgram("holdfast-examples")
            launch.httpPort = ports[1]
            nodes.append(try await stage.start(launch))
        }
        if count > 1 { try await operate("cluster", "wait", "\(count)", "--settled", "--timeout", "60") }
        let source = try await stage.run(["client", runtime.rawValue], executable: node.launch.executable)
        #expect(source.exit == .code(0), "\(source.errors)")
        let names = ["pay", "expire"].filter { source.output.contains("\"\($0)\"") }
        #expect(names == ["pay"], "a client has no method for an own command")
        try write(source.output, to: runtime == .python ? "bank.py" : "bank.ts")
        try write(#"{"type": "module"}"#, to: "package.json")
    }

    private func write(_ text: String, to name: String) throws {
        try text.write(toFile: "\(stage.folder)/\(name)", atomically: true, encoding: .utf8)
    }

    private static let scripts = URL(filePath: #filePath).deletingLastPathComponent().path + "/Scripts"

    /// The text of a program in `Scripts`, in this language.
    func script(_ name: String) throws -> String {
        try String(contentsOfFile: "\(Self.scripts)/\(name).\(runtime == .python ? "py" : "ts")", encoding: .utf8)
    }

    /// Runs a command of the nodes' program.
    func operate(_ words: String...) async throws {
        let result = try await stage.run(words, at: node, executable: node.launch.executable)
        try #require(result.exit == .code(0), "\(result)")
    }

    /// Starts a program that imports the client.
    func start(_ program: String, _ argument: String) async throws -> ChildProcess {
        try write(program, to: runtime == .python ? "main.py" : "main.ts")
        var words = [installed("python3")!, "\(stage.folder)/main.py"]
        if runtime == .typescript {
            let compiled = try await stage.run(
                [
                    "--strict", "--skipLibCheck", "--target", "es2022", "--module", "es2022", "--outDir", stage.folder,
                    "\(stage.folder)/main.ts",
                ], executable: installed("tsc")!)
            try #require(compiled.exit == .code(0), "\(compiled)")
            // Debian 12 has Node.js 18, which needs an option for the global `crypto`.
            let isOld = try await stage.run(["--version"], executable: installed("node")!).line.hasPrefix("v18.")
            words =
                [installed("node")!] + (isOld ? ["--experimental-global-webcrypto"] : []) + ["\(stage.folder)/main.js"]
        }
        return try ChildProcess.start(
            ChildProcess.Launch(
                executable: words[0], arguments: words.dropFirst() + [argument], errorFile: "\(stage.folder)/main.err"))
    }

    /// Waits for a program to succeed, and returns its output.
    func output(of process: ChildProcess) async -> String {
        let exit = await process.waitForExit(timeout: .seconds(60))
        let errors = try? String(contentsOfFile: "\(stage.folder)/main.err", encoding: .utf8)
        #expect(exit == .code(0), "\(process.output)\n\(errors ?? "")")
        process.signal(SIGKILL)
        return process.output
    }

    func run(_ program: String, _ argument: String? = nil) async throws -> String {
        await output(of: try await start(program, argument ?? url))
    }

    /// Checks the Python program that ran last, and the client. Programs in TypeScript are checked when they start.
    func checkTypes() async throws {
        guard runtime == .python else { return }
        let words = ["--strict", "--python-version", "3.11", "--cache-dir", "/dev/null", "\(stage.folder)/main.py"]
        let checked = try await stage.run(words, executable: installed("mypy")!)
        #expect(checked.exit == .code(0), "\(checked)")
    }

    /// Starts a Python program of `Scripts` that gets the first node's URL, and prints its own.
    func startProxy(_ name: String) async throws -> ChildProcess {
        let proxy = try ChildProcess.start(
            ChildProcess.Launch(
                executable: installed("python3")!, arguments: ["\(Self.scripts)/\(name).py", url],
                errorFile: "\(stage.folder)/proxy.err"))
        #expect(await waitUntil(within: .seconds(20)) { proxy.output.contains("\n") })
        return proxy
    }
}
