internal import Foundation
internal import HoldfastEntities
internal import HoldfastShards
internal import HoldfastSimulator

extension Workload {
    /// Runs simulated clusters with this kind alone; see ``MixedWorkload/simulate(seeds:)``.
    /// - Throws: ``BrokenRule`` for the first seed that breaks a rule, with instructions to replay it.
    @discardableResult
    public func simulate(seeds: ClosedRange<UInt64> = 1...100) async throws -> SimulationSummary {
        try await MixedWorkload(self).simulate(seeds: seeds)
    }

    /// Runs one seed again, in this thread, with a line for every event.
    /// - Throws: ``BrokenRule``
    public func simulate(seed: UInt64, trace: @escaping (String) -> Void) throws {
        try MixedWorkload(self).simulate(seed: seed, trace: trace)
    }
}

extension MixedWorkload {
    /// Runs simulated clusters in one thread: the production core on simulated disks, networks and clocks, with all
    /// faults of `holdfast simulate`, and callers that do this workload. Every rule of the core is checked after every
    /// step.
    ///
    /// A run has three to six simulated seconds of load. It ends when all messages and effects are done, and all timers
    /// of up to 20 seconds that do not repeat. Effects succeed, fail or are given up at random, without a handler.
    ///
    /// A thousand runs of one kind take about a minute in a release build, and ten times that in a debug build.
    /// - Parameter seeds: one run each. The same seed gives the same run while the entity, the workload and Holdfast
    ///   are the same.
    /// - Throws: ``BrokenRule`` for the first seed that breaks a rule, with instructions to replay it.
    @discardableResult
    public func simulate(seeds: ClosedRange<UInt64> = 1...100) async throws -> SimulationSummary {
        let campaign = try await OwnThread.run { () throws -> Campaign in
            var campaign = Campaign()
            for seed in seeds { campaign.add(try report(seed, trace: nil)) }
            return campaign
        }
        return SimulationSummary(campaign)
    }

    /// Runs one seed again, in this thread, with a line for every event.
    /// - Throws: ``BrokenRule``
    public func simulate(seed: UInt64, trace: @escaping (String) -> Void) throws {
        _ = try report(seed, trace: trace)
    }

    private func report(_ seed: UInt64, trace: ((String) -> Void)?) throws -> RunReport {
        let kinds = loads.map {
            EntityLoad.Kind(runtime: $0.runtime(), ids: $0.ids, command: $0.command, atomic: $0.atomic, query: $0.query)
        }
        let load = EntityLoad(kinds) { records, seen in
            let findings = loads.flatMap { load in
                load.findings(records[load.kind] ?? [], seen.filter { $0.kind == load.kind }, false)
            }
            do { return try findings.first ?? problems(CommittedHistory(records: records)).first } catch {
                return "\(error)"
            }
        }
        let report = SeedNotice.during(BrokenRule.replay(seed)) {
            Simulation(seed: seed, nodes: nil, load: load, isAtomic: loads.contains { $0.atomic != nil }, trace: trace)
                .run()
        }
        if let violation = report.violation { throw BrokenRule(seed: seed, finding: violation) }
        return report
    }
}

/// The results of simulated runs.
public struct SimulationSummary: Hashable, Sendable {
    /// How many clusters were run.
    public var runs: Int
    /// Requests whose answers were checked.
    public var operations: Int
    /// Committed entries, including those of the cluster's directory.
    public var committed: Int
    /// How often each fault occurred, by name.
    public var faults: [String: Int]

    init(_ campaign: Campaign) {
        runs = campaign.runs
        operations = campaign.operations
        committed = campaign.committed
        faults = Dictionary(uniqueKeysWithValues: campaign.tally.faults.map { ($0.rawValue, campaign.tally[$0]) })
    }
}

/// A rule that a simulated run broke.
public struct BrokenRule: Error, Hashable, Sendable, CustomStringConvertible {
    /// Gives the same run again.
    public var seed: UInt64
    /// The problem.
    public var finding: String

    /// The problem, and how to replay the run.
    public var description: String {
        "seed \(seed): \(finding)\n\(Self.replay(seed))"
    }

    /// How to replay a run.
    static func replay(_ seed: UInt64) -> String {
        "The run, step by step: try workload.simulate(seed: \(seed)) { print($0) }"
    }
}

/// Reports the seed if a trap in an entity's code, or an assertion of the core, ends the process during a run.
///
/// A trap cannot be caught. So the message is prepared before the run. The signal's handler writes it, restores the
/// previous handler and returns. Then the instruction traps again, and the previous handler makes its backtrace.
private enum SeedNotice {
    private static let signals = [SIGILL, SIGTRAP]
    private static let capacity = 512
    /// Written before each run, read by the handler of a trap in that run.
    nonisolated(unsafe) private static let message = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
    nonisolated(unsafe) private static var length = 0
    nonisolated(unsafe) private static var earlier = Array(repeating: sigaction(), count: signals.count)
    /// Concurrent tests share the handler, and the first one's seed is reported.
    private static let lock = NSLock()

    static func during<Result>(_ text: String, _ body: () -> Result) -> Result {
        guard lock.try() else { return body() }
        defer { lock.unlock() }
        length = 0
        for byte in "\n\(text)\n".utf8.prefix(capacity) {
            message[length] = byte
            length += 1
        }
        for (position, number) in signals.enumerated() {
            sigaction(number, nil, &earlier[position])
            signal(number) { _ in SeedNotice.report() }
        }
        defer { restoreHandlers() }
        return body()
    }

    private static func report() {
        _ = write(STDERR_FILENO, message, length)
        restoreHandlers()
    }

    private static func restoreHandlers() {
        for (position, number) in signals.enumerated() { sigaction(number, &earlier[position], nil) }
    }
}

/// Runs long work on a thread of its own, as it would delay other tests on the threads that tasks share.
private enum OwnThread {
    static func run<Result: Sendable>(_ body: @escaping @Sendable () throws -> Result) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            let thread = Thread { continuation.resume(with: Swift.Result { try body() }) }
            thread.name = "holdfast-simulation"
            thread.stackSize = 8 << 20
            thread.start()
        }
    }
}
