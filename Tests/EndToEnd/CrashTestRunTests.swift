import Foundation
import HoldfastCLI
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Short runs of `holdfast crash-test`, for what no other end-to-end test covers.
    @Suite struct CrashTestRuns {
        /// Each occurs once before any occurs again; a slow machine gets through fewer of them. Faults that replace
        /// a node or run broken code take too long here: `tools/test --long` has them.
        @Test func `faults other than kills neither lose nor duplicate a command`() async throws {
            try await Stage.run(isAlone: true) { stage in
                let faults = "pause,terminate,point,cut,delay,full,twice,reader,locker,clock"
                let result = try await stage.run(
                    [
                        "crash-test", "--seconds", "25", "--pace", "5", "--callers", "8", "--seed", "11", "--json",
                        "--faults", faults,
                        "--folder", stage.folder + "/crash-test",
                    ],
                    timeout: .seconds(150))
                #expect(result.exit == .code(0), "\(result)")
                let report = try JSONValue.parse(result.output)
                #expect(report["passed"] == true)
                #expect(report["entriesCompared"]?.integer ?? 0 > 500, "\(result.output)")
                #expect(report["faults"]?.object?.count ?? 0 >= 3, "\(result.output)")
            }
        }

        @Test(.long) func `ten thousand callers are all answered when an owner dies, and each increment counts once`()
            async throws
        {
            try await Stage.run(isAlone: true) { stage in
                let result = try await stage.run(
                    [
                        "crash-test", "--nodes", "3", "--seconds", "5", "--faults", "kill", "--callers", "10000",
                        "--entities", "2000",
                        "--seed", "30", "--json",
                    ], timeout: .seconds(180))
                #expect(result.exit == .code(0), "\(result)")
                #expect(result.output.contains(#""kill":"#), "\(result)")
            }
        }

        @Test(.long) func `packet loss between network namespaces loses no answered command`() async throws {
            try await Stage.run(isAlone: true) { stage in
                let result = try await stage.run(
                    ["crash-test", "--seconds", "8", "--faults", "netns", "--seed", "5", "--json"],
                    timeout: .seconds(120))
                #expect(result.exit == .code(0), "\(result)")
                #expect(result.output.contains(#""netns":"#) || result.output.contains("netns: skipped"), "\(result)")
            }
        }
    }
}

extension Trait where Self == ConditionTrait {
    /// For tests that only `tools/test --long` runs.
    static var long: Self {
        .enabled(if: isLongRun, "needs HOLDFAST_LONG=1")
    }
}
