import Foundation
import HoldfastCLI
import HoldfastCrashTesting
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    /// Short runs of `holdfast crash-test`, for what no other end-to-end test covers.
    @Suite struct CrashTestRuns {
        /// Each occurs once. Faults that replace a node or run broken code take too long here.
        @Test func `faults other than kills neither lose nor duplicate a command`() async throws {
            try await Stage.run { stage in
                let faults = "pause,terminate,point,cut,delay,full,twice,reader,locker,clock"
                let result = try await stage.run(
                    [
                        "crash-test", "--seconds", "1", "--pace", "5", "--callers", "8", "--seed", "11", "--json",
                        "--faults", faults,
                        "--folder", stage.folder + "/crash-test",
                    ],
                    environment: CrashTestMinimum(faults: 10, commands: 50).environment)
                #expect(result.exit == .code(0), "\(result)")
                let report = try JSONValue.parse(result.output)
                #expect(report["passed"] == true)
                #expect(report["entriesCompared"]?.integer ?? 0 > 500, "\(result.output)")
                #expect(report["transfersAcknowledged"]?.integer ?? 0 > 0, "\(result.output)")
                let possible = result.output.contains("full: skipped") ? 9 : 10
                #expect(report["faults"]?.object?.count == possible, "\(result.output)")
            }
        }

        @Test(.crashTestMinimum(faults: 1, commands: 50))
        func `the nodes of an application's crash test accept its atomic requests`() async throws {
            var counters = Workload<Counter>(
                command: { _ in Counter.Increment(by: 1) }, invariant: { $0.balance >= -10 })
            counters.atomicCommands = { random in
                let ids = ["a:@t", "b:@t", "c:@t"].shuffled(using: &random)
                return [(ids[0], Counter.Increment(by: 4)), (ids[1], Counter.Add(by: -4, min: -10))]
            }
            let workload = MixedWorkload(counters) { history in
                let balances = try history.states(of: Counter.self).filter { $0.key.hasSuffix("@t") }.map(
                    \.value.balance)
                return !balances.isEmpty && balances.reduce(0, +) == 0 ? [] : ["the balances are \(balances)"]
            }
            let summary = try await workload.crashTest(program: Stage.executable, nodes: 1, for: .seconds(1), seed: 1)
            #expect(summary.replies > 0)
            // Both strike, although one second is too short for that.
            #expect(Set(summary.faults.keys) == ["kill", "killall"])
        }

        @Test func `a user's command does not get the certificates of another cluster`() async throws {
            try await Stage.run { stage in
                var environment = CrashTestMinimum(faults: 1, commands: 1).environment
                for name in ["CA", "CERTIFICATE", "KEY"] { environment["HOLDFAST_TLS_\(name)"] = "other.pem" }
                let increment = "'\(Stage.executable)' counter increment a"
                let result = try await stage.run(
                    [
                        "crash-test", "--faults", "kill", "--seconds", "1", "--grace", "2", "--seed", "1",
                        "--run", "while :; do \(increment); done", "--check", increment,
                        "--folder", stage.folder + "/crash-test",
                    ], environment: environment)
                #expect(result.exit == .code(0), "\(result)")
            }
        }

        @Test(.long) func `ten thousand callers are all answered when an owner dies, and each increment counts once`()
            async throws
        {
            try await Stage.run(isAlone: true) { stage in
                let result = try await stage.run(
                    [
                        "crash-test", "--nodes", "3", "--seconds", "1", "--faults", "kill", "--callers", "10000",
                        "--entities", "2000",
                        "--seed", "30", "--json",
                    ], environment: CrashTestMinimum(faults: 2, commands: 1000).environment)
                #expect(result.exit == .code(0), "\(result)")
                #expect(result.output.contains(#""kill":"#), "\(result)")
            }
        }

        @Test(.long) func `packet loss between network namespaces loses no answered command`() async throws {
            try await Stage.run { stage in
                let result = try await stage.run(
                    ["crash-test", "--seconds", "1", "--faults", "netns", "--seed", "5", "--json"],
                    environment: CrashTestMinimum(faults: 3, commands: 100).environment)
                #expect(result.exit == .code(0), "\(result)")
                #expect(result.output.contains(#""netns":"#) || result.output.contains("netns: skipped"), "\(result)")
            }
        }
    }
}

extension Trait where Self == ConditionTrait {
    /// For tests that only the release gate runs.
    static var long: Self {
        .enabled(if: isLongRun, "needs HOLDFAST_LONG=1")
    }
}

/// Gives a minimum to the crash tests that a suite runs through the public API, which only takes a time.
struct CrashTestMinimumTrait: SuiteTrait, TestTrait, TestScoping {
    let minimum: CrashTestMinimum

    var isRecursive: Bool { true }

    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        try await CrashTestMinimum.$current.withValue(minimum) { try await function() }
    }
}

extension Trait where Self == CrashTestMinimumTrait {
    static func crashTestMinimum(faults: Int, commands: Int) -> Self {
        Self(minimum: CrashTestMinimum(faults: faults, commands: commands))
    }
}
