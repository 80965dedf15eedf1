import ArgumentParser
import Foundation
import HoldfastCrashTesting
import HoldfastOperations
import HoldfastProcesses

struct CrashTestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crash-test",
        abstract: "Kill real nodes in mid-workload, and prove that nothing was lost, doubled or reordered.",
        discussion: """
            Starts nodes of this program on 127.0.0.1, loads them with concurrent callers, some over HTTP, and injects \
            faults drawn from a seed. Each increment has one request id and is retried until it is answered.

            Then it checks that each counter's history is linearizable, that each answered request is in every \
            replica's journal exactly once, that balances are the sums of the events, and that the journals are equal. \
            If a check fails, it keeps all files and prints the seed and the folder.

            Faults (`all` is all but netns and upgrade):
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
              old        an old copy of a folder is put back
              twice      two processes run on one folder
              reader     another program keeps a read transaction open
              locker     another program holds the write lock
              clock      wall clocks jump by minutes to decades, or to their limit
              gone       a running node's files are moved, deleted or truncated
              trap       an entity's code traps
              loop       an entity's code never returns
              upgrade    nodes switch between --earlier and this program
            """)

    @Option(number: "How many nodes. Default: 3.", in: 1...9)
    var nodes = 3

    @Option(help: "How long faults go on.")
    var seconds = Seconds(30)

    @Option(help: ArgumentHelp("Which faults.", valueName: "kill,killall,pause,…|all"), transform: Self.parseFaults)
    var faults: [Fault] = [.kill, .killall]

    @Option(number: "Decides which faults come when, and to whom. Default: a new one for each run.")
    var seed: UInt64?

    @Option(
        number: "Divides the pause between faults. Default: 1.",
        in: 1...100)
    var pace: Int64 = 1

    @Option(number: "Concurrent callers. Default: 24.", in: 1...10_000)
    var callers = 24

    @Option(number: "Counters. Default: 200.", in: 1...1_000_000)
    var entities = 200

    @Option(
        help: ArgumentHelp(
            "Where to keep journals and logs. Default: a new folder, which is deleted if the run passes.",
            valueName: "dir"))
    var folder: String?

    @Option(
        help: ArgumentHelp(
            "An earlier version of this program: the nodes begin with it, go on with either, and end with this one.",
            valueName: "program"))
    var earlier: String?

    @OptionGroup var output: OutputOptions

    static func parseFaults(_ text: String) throws -> [Fault] {
        if text == "all" { return Fault.allCases.filter { $0 != .netns && $0 != .upgrade } }
        return try text.split(separator: ",").map { name in
            guard let fault = Fault(rawValue: String(name)) else {
                let known = Fault.allCases.map(\.rawValue).joined(separator: ", ")
                throw ValidationError("there is no fault “\(name)”; there are \(known).")
            }
            return fault
        }
    }

    func validate() throws {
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

    func run() async throws {
        // An interrupted run has no result, so its journals are deleted.
        let temporary =
            folder == nil
            ? try DurableFile.makeTemporaryFolder("holdfast-crash-test", otherwise: "Name another one with --folder.")
            : nil
        defer { temporary?.keep() }
        // One of the two exists.
        let path = folder ?? temporary!.path
        var settings = CrashTestSettings(seed: seed ?? UInt64.random(in: 1..<1_000_000_000), folder: path)
        settings.nodes = nodes
        settings.duration = seconds.duration
        settings.faults = faults
        // `validate` found it in the working folder, while a name without a slash would be started from PATH.
        settings.earlierProgram = earlier.map { $0.contains("/") ? $0 : "./" + $0 }
        if earlier != nil, !faults.contains(.upgrade) { settings.faults.append(.upgrade) }
        settings.pace = pace
        settings.callers = callers
        settings.entities = entities
        settings.httpCallers = min(settings.httpCallers, callers / 4)
        try DurableFile.makeFolder(path, otherwise: "Name another one with --folder.")
        var load = CounterLoad()
        var report: CrashTestReport
        do {
            report = try await CrashTest.run(&load, settings: settings) { StandardError.line($0) }
        } catch {
            throw CommandFailure(
                .unavailable, "crash-test", "the crash test could not be set up: \(error)\nIts folder: \(path)")
        }
        if report.passed, folder == nil {
            try? FileManager.default.removeItem(atPath: path)
        } else {
            load.writeHistory(in: path)
            report.folder = path
        }
        output.show(report, lines: report.lines)
        guard report.passed else {
            throw CommandFailure(
                .journal, "crash-test-failed", "the proof failed; seed \(settings.seed), everything is in \(path)")
        }
    }
}
