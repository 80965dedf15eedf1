internal import Foundation
internal import HoldfastCrashTesting
internal import HoldfastProcesses

extension MixedWorkload {
    /// Runs real nodes in their own processes, on loopback, with journals on disk. Callers do the workload while faults
    /// occur. Then the journals are compared with the callers' answers.
    ///
    /// Every command has a request id and is sent until it is answered. Afterwards it must be in the journals exactly
    /// once, with that answer. ``Workload`` and ``MixedWorkload`` describe the other checks.
    /// - Parameters:
    ///   - program: the path of the author's program, whose `node` command takes the options of `holdfast node`, as
    ///     `HoldfastProgram`'s does; ``builtProgram(_:)`` finds one beside the tests. A name without a slash is
    ///     looked for in the working folder, then beside the tests, then in `PATH`.
    ///   - nodes: 1 to 9.
    ///   - duration: how long faults occur under load. The test goes on until each of `faults` has struck, and
    ///     starting and checking take some seconds more.
    ///   - faults: the faults to choose from.
    ///   - callers: the number of concurrent callers.
    ///   - seed: decides the faults and the callers' requests; nil for a random one. The same seed gives a similar run,
    ///     but not the same, as timing depends on the machine.
    ///   - progress: called with a message now and then.
    /// - Throws: ``CrashTestFailure`` with the problems, and the path of the nodes' folders.
    @discardableResult
    public func crashTest(
        program: String, nodes: Int = 3, for duration: Duration = .seconds(10),
        faults: [CrashFault] = [.kill, .killAll],
        callers: Int = 8, seed: UInt64? = nil, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> CrashTestSummary {
        try await crashTest(
            programs: [program], nodes: nodes, for: duration, faults: faults, callers: callers, seed: seed,
            progress: progress)
    }

    /// The same while nodes are switched between the current program and its successor.
    ///
    /// All nodes begin with the first program. A fault called `upgrade` stops a node, in order or by `kill -9`, and
    /// starts it with the other program. After two thirds of the time, once each fault has struck, all nodes are
    /// switched to the second one. The workload uses the second program's entities; callers may only send commands
    /// that the first one knows as well.
    ///
    /// Decisions of the first program must match the callers' answers, today's code must be able to read them, and
    /// they must lead to states that satisfy the invariant. Whether they were right is for its own tests.
    /// - Parameters:
    ///   - programs: the paths of both, the older one first. Keep a copy of the program before you change it. A name
    ///     without a slash is looked for in the working folder, then beside the tests, then in `PATH`.
    ///   - nodes: 1 to 9.
    ///   - duration: how long faults occur under load.
    ///   - faults: the faults to choose from, beside `upgrade`.
    ///   - callers: the number of concurrent callers.
    ///   - seed: decides the faults and the callers' requests.
    ///   - progress: called with a message now and then.
    /// - Throws: ``CrashTestFailure`` with the problems, and the path of the nodes' folders.
    @discardableResult
    public func crashTest(
        programs: [String], nodes: Int = 3, for duration: Duration = .seconds(20),
        faults: [CrashFault] = [.kill, .killAll],
        callers: Int = 8, seed: UInt64? = nil, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> CrashTestSummary {
        precondition((1...2).contains(programs.count), "a crash test has one program, or an older one and a newer one")
        precondition((1...9).contains(nodes), "a crash test has 1 to 9 nodes")
        precondition(!faults.isEmpty, "a crash test without faults")
        precondition((1...10_000).contains(callers), "a crash test has 1 to 10000 callers")
        let folder = try TemporaryFolder("holdfast-crash-test")
        var settings = CrashTestSettings(seed: seed ?? UInt64.random(in: 1..<1_000_000_000), folder: folder.path)
        settings.executable = locateProgram(programs[programs.count - 1])
        settings.nodes = nodes
        settings.duration = duration
        settings.faults = faults.map(\.fault)
        settings.strikesEachFault = true
        if programs.count == 2 {
            settings.earlierProgram = locateProgram(programs[0])
            settings.faults.append(.upgrade)
        }
        settings.callers = callers
        var load = ApplicationLoad(self, seed: settings.seed)
        var findings: [String]
        do { findings = try await CrashTest.run(&load, settings: settings, progress: progress).findings } catch {
            findings = ["the crash test could not be run: \(error)"]
        }
        findings += load.findings
        guard findings.isEmpty else {
            folder.keep()
            throw CrashTestFailure(seed: settings.seed, findings: findings, folder: folder.path)
        }
        folder.delete()
        return load.summary
    }
}

/// The results of a crash test.
public struct CrashTestSummary: Hashable, Sendable {
    /// Gives the same faults again.
    public var seed: UInt64
    /// Answered commands, with or without effect.
    public var replies = 0
    /// Commands that the entity refused.
    public var refusals = 0
    /// Answered queries.
    public var answers = 0
    /// How often each fault occurred, by name.
    public var faults: [String: Int] = [:]
    /// Entries that were equal on another node.
    public var entriesCompared = 0
}

/// The problems that a crash test found.
public struct CrashTestFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// Gives the same faults again.
    public var seed: UInt64
    /// The problems, at least one.
    public var findings: [String]
    /// The path of the nodes' folders and logs.
    public var folder: String

    /// All of it as text.
    public var description: String {
        findings.map { "FOUND: \($0)\n" }.joined()
            + "The seed was \(seed). The nodes' journals and logs are in \(folder)"
    }
}

extension Workload {
    /// Runs real nodes under this workload of one kind while faults occur, and compares the journals with the callers'
    /// answers; see ``MixedWorkload/crashTest(program:nodes:for:faults:callers:seed:progress:)``.
    /// - Throws: ``CrashTestFailure`` with the problems, and the path of the nodes' folders.
    @discardableResult
    public func crashTest(
        program: String, nodes: Int = 3, for duration: Duration = .seconds(10),
        faults: [CrashFault] = [.kill, .killAll],
        callers: Int = 8, seed: UInt64? = nil, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> CrashTestSummary {
        try await MixedWorkload(self).crashTest(
            program: program, nodes: nodes, for: duration, faults: faults, callers: callers, seed: seed,
            progress: progress)
    }

    /// The same while nodes are switched between the current program and its successor; see
    /// ``MixedWorkload/crashTest(programs:nodes:for:faults:callers:seed:progress:)``.
    /// - Throws: ``CrashTestFailure`` with the problems, and the path of the nodes' folders.
    @discardableResult
    public func crashTest(
        programs: [String], nodes: Int = 3, for duration: Duration = .seconds(20),
        faults: [CrashFault] = [.kill, .killAll],
        callers: Int = 8, seed: UInt64? = nil, progress: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> CrashTestSummary {
        try await MixedWorkload(self).crashTest(
            programs: programs, nodes: nodes, for: duration, faults: faults, callers: callers, seed: seed,
            progress: progress)
    }
}

/// A fault of a crash test. Later versions may add more.
public struct CrashFault: Hashable, Sendable, CaseIterable, CustomStringConvertible {
    let fault: Fault

    private init(_ fault: Fault) { self.fault = fault }

    /// The name that `holdfast crash-test --faults` knows it by.
    public var description: String { fault.rawValue }

    /// `kill -9` of up to a minority of the nodes, and a restart; some are killed again while they start.
    public static let kill = CrashFault(.kill)
    /// `kill -9` of all nodes at once, and a restart of all.
    public static let killAll = CrashFault(.killall)
    /// Pauses a minority of the nodes for a while.
    public static let pause = CrashFault(.pause)
    /// SIGTERM to one node, which must transfer its shards and exit 0 within 5 seconds; then a restart.
    public static let terminate = CrashFault(.terminate)
    /// One node ends itself at a named point of its journal's work.
    public static let point = CrashFault(.point)
    /// Network partitions between nodes: complete, one-way or partial.
    public static let cut = CrashFault(.cut)
    /// Delays between nodes, and connections broken within a frame.
    public static let delay = CrashFault(.delay)
    /// Replaces a node's folder by an old copy.
    public static let old = CrashFault(.old)
    /// Another program holds the write lock of a node's file.
    public static let locker = CrashFault(.locker)
    /// Wall clocks jump by minutes, days or decades.
    public static let clock = CrashFault(.clock)
    /// A running node's folder or file is moved, deleted or truncated: the node must stop.
    public static let gone = CrashFault(.gone)

    /// All faults.
    public static let allCases: [CrashFault] = [
        .kill, .killAll, .pause, .terminate, .point, .cut, .delay, .old, .locker, .clock, .gone,
    ]
}

/// The path of a program of the tested package: an executable product that the test target depends on.
/// - Throws: if it was not built.
public func builtProgram(_ name: String) throws -> String {
    let path = buildDirectory() + "/" + name
    guard FileManager.default.isExecutableFile(atPath: path) else {
        throw ProgramNotBuilt(
            description:
                "there is no program \(path): name an executable product, and have the test target depend on it")
    }
    return path
}

/// The path of a program in the working folder or beside the tests. Other names are left to the search in `PATH`.
func locateProgram(_ name: String, workingFolder: String = FileManager.default.currentDirectoryPath) -> String {
    guard !name.contains("/") else { return name }
    let path = workingFolder + "/" + name
    // A folder counts as executable, too.
    let isFolder = FileManager.default.fileExists(atPath: path + "/.")
    if !isFolder, FileManager.default.isExecutableFile(atPath: path) { return path }
    return (try? builtProgram(name)) ?? name
}

/// There is no program of that name beside the tests.
struct ProgramNotBuilt: Error, CustomStringConvertible { var description: String }
