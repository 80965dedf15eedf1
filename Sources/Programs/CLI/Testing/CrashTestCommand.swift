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
            Starts nodes of this program on ports of 127.0.0.1, loads them with concurrent callers, and strikes them by faults drawn \
            from a seed. Every increment has one request id and is retried until it is answered. After the run comes the proof: each \
            counter's history is linearizable; every answered request is exactly once in every replica's journal, as it was answered; \
            balances are the sums of the events; the replicas' journals are equal. Exit code 0 only if all of it holds; otherwise \
            everything is kept, and the seed and the folder are printed.

            Faults: kill (kill -9 of up to a minority), killall (of all nodes at once), pause (SIGSTOP), terminate (SIGTERM), point (a node \
            ends itself at a named point of its journal's work), cut (nodes cut off by a relay, whole, one way or in part), netns (the same with network namespaces; takes \
            root, and no relay beside it), delay (late bytes, \
            connections broken in mid-frame), full (disks filled and freed; takes root), flip (a bit flipped in a killed node's file), old (an \
            old copy of a folder put back), twice (two processes on one folder), reader and locker (a program from outside holds a \
            transaction on a node's file), clock (wall clocks step by minutes, days, decades, or to the end of their range), gone (a running \
            node's folder or file is moved, deleted or cut short), trap and loop (an entity's code traps or never returns), upgrade (nodes are \
            rolled between an earlier program and this one; takes --earlier). `all` is all of them but netns and upgrade. A part of the \
            callers goes through HTTP.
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
        number: "Faults follow each other after so many times less undisturbed load than usual. Default: 1.",
        in: 1...100)
    var pace: Int64 = 1

    @Option(number: "Concurrent callers. Default: 24.", in: 1...10_000)
    var callers = 24

    @Option(number: "Counters. Default: 200.", in: 1...1_000_000)
    var entities = 200

    @Option(
        help: ArgumentHelp(
            "Where to keep journals and logs, also of a run that passes. Default: a new folder, taken away after a run that passes.",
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
