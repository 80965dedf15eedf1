internal import HoldfastEntities
internal import HoldfastShards
internal import HoldfastSimulator

extension Workload {
    /// Runs simulated clusters in one thread: the production core on simulated disks, networks and clocks, with all
    /// faults of `holdfast simulate`, and callers that do this workload. Every rule of the core is checked after every
    /// step.
    ///
    /// A thousand runs take about a minute in a release build, and ten times that in a debug build.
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
        let workload = self
        let check = check
        let load = AuthorLoad(
            runtime: KindRuntime(E.self), command: { workload.drawCommand(&$0) }, query: { workload.drawQuery(&$0) },
            judge: { records, seen in check.findings(records, seen).first })
        let report = SeedNotice.during(BrokenRule.replay(seed)) {
            Simulation(seed: seed, load: load, trace: trace).run()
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
