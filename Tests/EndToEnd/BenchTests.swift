import Foundation
import HoldfastProcesses
import Testing

extension EndToEnd {
    @Suite struct Benchmarks {
        @Test func `bench leaves no entity, and refuses a kind that is in use`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: ["--shards", "2"])
                func run(_ line: String) async throws -> Stage.Result {
                    try await stage.run(line.components(separatedBy: " "), at: node)
                }
                let bench = "bench --once --entities 20 --callers 4"
                #expect(try await run(bench).exit == .code(0))
                #expect(try await run("counter sum").line == "0")

                _ = try await stage.increment("bench-7", by: 68, at: node)
                let refused = try await run(bench)
                #expect(refused.exit == .code(64) && refused.errors.contains("--keep"), "\(refused)")
                #expect(try await run("counter sum").line == "68")

                #expect(try await run(bench + " --keep").exit == .code(0))
                #expect(try await run("counter sum").line == "88")
            }
        }
    }
}
