import ArgumentParser
import Foundation
import HoldfastCrashTesting
import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastShards
import Synchronization

struct CrashTestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crash-test",
        abstract: "Kill real nodes in mid-workload, and prove that nothing was lost, doubled or reordered.",
        discussion: """
            Starts nodes of this binary on 127.0.0.1, increments counters from concurrent clients, and injects \
            random faults. Some of the clients use HTTP. Each increment has its own idempotency key, and is \
            retried until it is acknowledged.

            Then it checks that each counter's history is linearizable, that each acknowledged request is in every \
            replica's journal exactly once, that balances are the sums of the events, and that the journals are \
            equal. Two more callers send atomic transfers, none of which may be applied \
            in part. If a check fails, it keeps all files and prints the seed and the directory.

            With --test, it tests your own service. Its commands trigger the faults, so a test of 30 calls needs no \
            sleeps. Each new role of command meets the faults workload, errors and withhold, or the verdict names it. \
            Faults go on until the test command ends, which it must do by itself and with exit code 0. The \
            --serve command runs your server during the test, and the --check command verifies the results \
            afterwards. All three commands get the nodes' addresses in HOLDFAST_URLS (HTTP) and HOLDFAST_CONNECT, \
            separated by commas. The exit code is 1 if one of these commands fails, if the journals fail their \
            checks, if the cluster received no command, if the server sent no request, if no fault was injected, or \
            if a fault that you named never occurred. Without --check, it is also 1 if a call may have counted \
            twice. It is 69 if the crash test itself fails.

            With --faults manual, your test chooses its faults, by POST requests to the address in \
            HOLDFAST_CONTROL:
              /next-command?fault=FAULT[&command=NAME][&id=ID][&retries=true][&kill=server|leader|all]
              /kill?TARGET, /pause?TARGET, /heal
            A FAULT is unavailable, unknown-before-commit, unknown-after-commit, broken-before-commit or \
            broken-after-commit. A TARGET is node=NUMBER, all, server or leader-of=KIND/ID.

            Use --run for a load generator that does not exit by itself. It is stopped after the faults, and its \
            exit code is then ignored.

            Faults (`all` is those from kill to loop, without netns):
              kill       kill -9 of up to a minority
              killall    kill -9 of all nodes at once
              pause      SIGSTOP
              terminate  SIGTERM
              point      a node kills itself in the middle of its journal's work
              cut        a relay partitions nodes: fully, one way or partly
              netns      the same with network namespaces; needs root, and no relay
              delay      late bytes, and connections that break in mid-frame
              full       disks are filled and freed; needs root
              flip       a bit flips in a killed node's file
              old        an old copy of a directory is put back
              twice      two processes run on one directory
              reader     another process keeps a read transaction open
              locker     another process holds the write lock
              clock      wall clocks jump by minutes to decades, or to their limit
              gone       a running node's files are moved, deleted or truncated
              trap       an entity's code traps
              loop       an entity's code never returns
              upgrade    nodes switch between --earlier and this binary
              answers    HTTP responses to commands are dropped after their commit
              workload   kill -9 of the command of --serve or --run, which starts again

            Only with --test:
              doubt      some commands commit, and get 504 through all retries, for 20 s
              errors     503, 504 and broken connections, with and without a commit
              withhold   some commands get an error through all retries, for 35 s
              lag        a node that callers still reach falls behind for a few seconds
              away       a node is silent for 60 s
              reads      repeated reads get 503 through all retries, for 35 s
            """)

    @Option(number: "The number of nodes. Default: 3.", in: 1...9)
    var nodes = 3

    @Option(
        help:
            """
            How many seconds to inject faults (default: 30). With --run, the time starts at the first request. \
            With --test, this is the test's time limit instead (default: 1800), not counting the time of the \
            faults. The --check command then gets the same time limit, but at least 60 seconds.
            """
    )
    var seconds: Seconds?

    @Option(
        name: .customLong("faults"),
        help: ArgumentHelp(
            """
            The faults to inject, separated by commas. The default is `kill,killall`, to which --run adds \
            `pause,answers`. With --test, the default is `kill,killall,errors,withhold,doubt,lag,reads,away`, in \
            which --serve replaces `doubt` by `workload`. With `manual`, the test chooses its own faults.
            """,
            valueName: "kill,killall,pause,…|all|manual"), transform: Self.parseFaults)
    var chosenFaults: [Fault]?

    private var faults: [Fault] {
        if let chosenFaults { return chosenFaults }
        if test != nil { return Fault.defaultsOfTest(hasServer: serve != nil) }
        return [.kill, .killall] + (load == nil ? [] : [.pause, .answers])
    }

    @Option(
        help: ArgumentHelp(
            "A shell command that tests your service, and must exit by itself with code 0.", valueName: "command"))
    var test: String?

    @Option(
        help: ArgumentHelp(
            "With --test: a shell command that runs your server, and must not end by itself.", valueName: "command"))
    var serve: String?

    @Option(
        name: .customLong("run"),
        help: ArgumentHelp(
            "A shell command that generates load on the cluster, and does not have to exit.", valueName: "command"))
    var load: String?

    /// What takes the place of the built-in callers.
    private var command: String? { test ?? load }

    @Option(
        help: ArgumentHelp(
            """
            With --test or --run: a shell command that verifies the results after the cluster has recovered from \
            the faults. It must exit with 0, and may run for at least 60 seconds.
            """,
            valueName: "command"))
    var check: String?

    @Option(
        help: ArgumentHelp(
            """
            With --run: how many seconds the load generator may keep running after the last fault, before it gets \
            SIGTERM. The --check command gets the same time limit, but at least 60 seconds. Default: 10.
            """,
            valueName: "seconds"))
    var grace: Seconds?

    @Option(
        name: .customLong("setting"),
        help: ArgumentHelp(
            "With --test or --run: a setting for all nodes, as in shards=3. You can repeat this option.",
            valueName: "key=value"))
    var nodeSettings: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            Write the full report, with a timeline of the run, to this HTML file. With --test or --run, the default \
            is report.html in the run's directory, if that is kept.
            """,
            valueName: "file"))
    var report: String?

    @Option(
        number:
            """
            The random seed that determines the order, duration and target of the faults. Without --test, some \
            faults target the node that leads the most shards at that time. Default: a new one for each run.
            """
    )
    var seed: UInt64?

    @Option(
        number: "Inject faults more often, by dividing the pause between them by this number. Default: 1.",
        in: 1...100)
    var pace: Int64 = 1

    @Option(number: "The number of concurrent callers. Default: 24.", in: 1...10_000)
    var callers: Int?

    @Option(number: "The number of counters. Default: 200.", in: 1...1_000_000)
    var entities: Int?

    @Option(
        help: ArgumentHelp(
            "Where to keep journals and logs. Default: a new directory, which is deleted if the run passes.",
            valueName: "dir"))
    var folder: String?

    @Option(
        help: ArgumentHelp(
            """
            An earlier version of this binary, for testing upgrades. The nodes start on that version, switch \
            between the two, and finish on this one.
            """,
            valueName: "program"))
    var earlier: String?

    @OptionGroup var output: OutputOptions

    static func parseFaults(_ text: String) throws -> [Fault] {
        try text.split(separator: ",").flatMap { name -> [Fault] in
            if name == "all" {
                return Fault.allCases.filter { ![.netns, .upgrade, .answers, .workload].contains($0) && !$0.needsTest }
            }
            guard let fault = Fault(rawValue: String(name)) else {
                let known = Fault.allCases.map(\.rawValue).joined(separator: ", ")
                throw ValidationError("there is no fault “\(name)”; there are \(known).")
            }
            return [fault]
        }
    }

    /// The settings that the test chooses for each node.
    private static let ownSettings: Set = [
        "data", "listen", "advertise", "http", "seeds", "found", "heal", "name", "tls-ca", "tls-certificate", "tls-key",
    ]

    /// `--setting`, as variables of the nodes.
    private func nodeEnvironment() throws(ValidationError) -> [String: String] {
        var variables: [String: String] = [:]
        for text in nodeSettings {
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2 else { throw ValidationError("--setting: write KEY=VALUE, not “\(text)”.") }
            guard let setting = Setting.all.first(where: { $0.key == parts[0] }) else {
                let guess = NearestName.of(parts[0], among: Setting.all.map(\.key)).map { "did you mean \($0)?" }
                throw ValidationError(
                    "--setting: there is no setting “\(parts[0])”; \(guess ?? "`holdfast node --help` lists them.")")
            }
            guard !Self.ownSettings.contains(setting.key) else {
                throw ValidationError("--setting: the test chooses \(setting.key) itself; leave it out.")
            }
            guard variables.updateValue(parts[1], forKey: setting.variable) == nil else {
                throw ValidationError("--setting: \(setting.key) is given twice.")
            }
        }
        let kinds = "HOLDFAST_KINDS"
        // The previous release creates a kind with tags only on request.
        if earlier != nil {
            variables.merge(["HOLDFAST_TAGGED_KINDS": variables[kinds] ?? Counter.kind]) { own, _ in own }
        }
        if faults.contains(where: \.needsBrokenKind) { variables[kinds]? += ",\(Broken.kind)" }
        return variables
    }

    private func validateTest() throws {
        guard test != nil else {
            if serve != nil { throw ValidationError("--serve needs --test.") }
            if let fault = faults.first(where: \.needsTest) {
                throw ValidationError("the fault \(fault) needs --test.")
            }
            return
        }
        guard !faults.contains(.manual) || faults.count == 1 else {
            throw ValidationError("with --faults manual, the test chooses all faults; name no other.")
        }
        guard load == nil else { throw ValidationError("give either --test or --run; a server goes into --serve.") }
        guard grace == nil else { throw ValidationError("--grace needs --run; the time limit of --test is --seconds.") }
        guard earlier == nil else {
            throw ValidationError("--earlier needs a run whose length is known; use --run in place of --test.")
        }
        guard serve != nil || !faults.contains(.workload) else {
            throw ValidationError("with --test, the fault workload needs --serve, the server that it kills.")
        }
    }

    private func validateWorkload() throws {
        let commands = [("--test", test), ("--serve", serve), ("--run", load), ("--check", check)]
        for (option, text) in commands where text?.allSatisfy(\.isWhitespace) == true {
            throw ValidationError("\(option) needs a command, and got an empty text.")
        }
        try validateTest()
        guard command != nil else {
            guard grace == nil else { throw ValidationError("--grace needs --run.") }
            let given = [
                ("--check", check != nil), ("--setting", !nodeSettings.isEmpty),
                ("the fault workload", faults.contains(.workload)),
            ]
            if let first = given.first(where: \.1) { throw ValidationError("\(first.0) needs --run or --test.") }
            return
        }
        guard callers == nil, entities == nil else {
            throw ValidationError("--callers and --entities are for the built-in callers, which your command replaces.")
        }
        _ = try nodeEnvironment()
    }

    func validate() throws {
        try validateWorkload()
        guard !faults.contains(.netns) || (command == nil && !faults.contains(.answers)) else {
            throw ValidationError(
                "with netns the nodes serve no HTTP, which --test, --run and the fault `answers` need; use cut instead."
            )
        }
        guard command != nil || !faults.contains(.answers) || (callers ?? 4) >= 4 else {
            throw ValidationError("the fault `answers` needs --callers 4 or more, as every fourth caller uses HTTP.")
        }
        guard !faults.contains(.netns) || !faults.contains(where: \.needsRelay) else {
            throw ValidationError(
                "netns needs nodes that reach each other without the relay that cut and delay need; run them one after the other."
            )
        }
        guard !faults.contains(.upgrade) || earlier != nil else {
            throw ValidationError("upgrade needs --earlier, the program to begin with.")
        }
        guard earlier == nil || !faults.contains(where: \.needsBrokenKind) else {
            throw ValidationError(
                "an earlier program does not run the broken code of trap and loop; run them without --earlier.")
        }
        if let earlier, !FileManager.default.isExecutableFile(atPath: earlier) {
            throw ValidationError("--earlier: \(earlier) is not an executable file.")
        }
        guard !faults.isEmpty else { throw ValidationError("--faults must name at least one fault.") }
        if let folder, !Paths.entries(in: folder).isEmpty {
            throw ValidationError("\(folder) is not empty; the nodes of a crash test start from nothing.")
        }
    }

    private func settings(in path: String) throws -> CrashTestSettings {
        var settings = CrashTestSettings(seed: seed ?? UInt64.random(in: 1..<1_000_000_000), folder: path)
        settings.nodes = nodes
        settings.duration = seconds?.duration ?? .seconds(test == nil ? 30 : 1_800)
        settings.faults = faults
        // `validate` found it in the working folder, while a name without a slash would be started from PATH.
        settings.earlierProgram = earlier.map { $0.contains("/") ? $0 : "./" + $0 }
        if earlier != nil, !faults.contains(.upgrade) { settings.faults.append(.upgrade) }
        settings.pace = pace
        settings.callers = callers ?? settings.callers
        settings.entities = entities ?? settings.entities
        settings.httpCallers = min(settings.httpCallers, settings.callers / 4)
        settings.nodeEnvironment = try nodeEnvironment()
        if let command {
            var workload = WorkloadSettings(command: command)
            workload.isTest = test != nil
            workload.requiresAllFaults = chosenFaults != nil
            workload.server = serve
            for kind in Program.current.allKinds { workload.queries[kind.kind] = KindRuntime(kind).queries }
            workload.check = check
            workload.grace = grace?.duration ?? workload.grace
            settings.workload = workload
        }
        return settings
    }

    func run() async throws {
        // With the built-in callers, an interrupted run has nothing to look into, so its journals are deleted.
        guard command != nil else { return try await runAndReport() }
        let run = Task { try await runAndReport() }
        let exitCode = Mutex<Int32?>(nil)
        try await withSignalHandler {
            _ = await run.result
        } handler: {
            await Interruption.handle(includingHangUp: true) { code in
                exitCode.withLock { $0 = code }
                run.cancel()
            }
        }
        guard let code = exitCode.withLock({ $0 }) else { return try await run.value }
        StandardOutput.flush()
        Foundation.exit(code)
    }

    private func runAndReport() async throws {
        // First, as the page may go into it.
        if let folder { try DurableFile.makeFolder(folder, otherwise: "Name another one with --folder.") }
        // Nobody should wait for the run to learn that its page cannot be written. And an old one must not pass for it.
        if let report { try write("", to: report) }
        let temporary =
            folder == nil
            ? try DurableFile.makeTemporaryFolder("holdfast-crash-test", otherwise: "Name another one with --folder.")
            : nil
        defer { temporary?.keep() }
        // One of the two exists.
        let path = folder ?? temporary!.path
        let settings = try settings(in: path)
        var counters = CounterLoad()
        var workload = ShellLoad()
        var result: CrashTestReport
        do {
            let progress: @Sendable (String) -> Void = { StandardError.line($0) }
            result =
                command == nil
                ? try await CrashTest.run(&counters, settings: settings, progress: progress)
                : try await CrashTest.run(&workload, settings: settings, progress: progress)
        } catch  where Task.isCancelled {
            return StandardError.line("interrupted while the nodes started, so there is no report; logs: \(path)")
        } catch {
            throw CommandFailure(
                .unavailable, "crash-test", "the crash test could not be set up: \(error)\nIts directory: \(path)")
        }
        if result.passed, folder == nil {
            try? FileManager.default.removeItem(atPath: path)
        } else {
            if command == nil { counters.writeHistory(in: path) }
            result.folder = path
        }
        result.page = report ?? (command == nil ? nil : result.folder.map { $0 + "/report.html" })
        output.show(result, lines: result.lines)
        if let page = result.page { try write(ReportPage(result).html, to: page) }
        guard !result.passed else { return }
        let details = "seed \(settings.seed), everything is in \(path)"
        guard command != nil else {
            throw CommandFailure(.journal, "crash-test-failed", "the proof failed; \(details)")
        }
        if test != nil, result.toolFailure != nil {
            throw CommandFailure(.unavailable, "crash-test", "the crash test itself could not go on; \(details)")
        }
        let parts = (result.failed ?? ["journals"]).joined(separator: ", ")
        throw CommandFailure(.findings, "workload-failed", "failed: \(parts); \(details)")
    }

    private func write(_ page: String, to path: String) throws(OperationFailure) {
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw DurableFile.failed(path) }
        defer { close(file) }
        guard writeAll(Array(page.utf8), to: file) else { throw DurableFile.failed(path) }
    }
}
