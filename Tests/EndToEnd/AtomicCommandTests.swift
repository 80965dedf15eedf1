import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct AtomicCommandTests {
        @Test func `the command line reports refused changes and unknown fields`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(
                    arguments: ["--shards", "1"])
                func send(_ kind: String, _ command: String, _ payload: String, _ options: String...) async throws
                    -> Stage.Result
                {
                    let file = stage.folder + "/request.json"
                    try #"{"kind":"\#(kind)","commands":[{"id":"@a","command":"\#(command)","payload":\#(payload)}]}"#
                        .write(toFile: file, atomically: true, encoding: .utf8)
                    return try await stage.run(["entity", "atomic", file] + options, at: node)
                }
                _ = try await stage.run(["cluster", "wait", "1", "--settled"], at: node)
                let delivered = try await send("ledger", "add", #"{"by":-1,"also":[{"id":"b","by":1}]}"#)
                #expect(delivered.exit == .code(0) && delivered.errors.isEmpty, "\(delivered)")
                let refused = try await send("ledger", "add", #"{"by":-1,"also":[{"id":"b","by":1,"hold":"none"}]}"#)
                #expect(refused.exit == .code(1) && refused.errors.contains("“b” has refused"), "\(refused)")
                #expect(refused.output.hasPrefix("@a\t"))

                let atomic = try await send("counter", "increment", #"{"by":1,"ttl":60}"#, "--wait", "60")
                #expect(atomic.exit != .code(0) && atomic.errors.contains("“ttl”"), "\(atomic)")
                let single = try await stage.run(
                    ["entity", "send", "counter", "@a", "increment", #"{"by":1,"key":"k"}"#], at: node)
                #expect(single.exit != .code(0) && single.errors.contains("“key”"), "\(single)")
                #expect(try await stage.run(["counter", "get", "@a"], at: node).line == "0")
            }
        }

        @Test func `the command line points out tags that do not do what they seem to`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1", arguments: ["--tagged-kinds", "counter", "--shards", "3"])
                launch.environment["HOLDFAST_KINDS_WITHOUT_TAGS"] = "1"
                let node = try await stage.start(launch)
                func run(_ line: String) async throws -> Stage.Result {
                    try await stage.run(line.components(separatedBy: " "), at: node)
                }
                _ = try await run("cluster wait 1 --settled")
                let file = stage.folder + "/users.csv"
                let rows = (1...120).map { "rate:@user:\($0),1\n" }.joined()
                try ("id,by\nrate:@users,1\n" + rows).write(toFile: file, atomically: true, encoding: .utf8)
                #expect(try await run("counter load \(file)").exit == .code(0))
                #expect(try await run("ledger add credit:@acme 37").exit == .code(0))

                let findings = try await run("doctor").output
                #expect(findings.contains("120 of the 121 entities of “counter” have the tag “@user”"), "\(findings)")
                #expect(findings.contains("“ledger” has no tags, but stores IDs that look tagged"), "\(findings)")

                #expect(try await run("counter sum --tag @user").line == "120")
                #expect(try await run("entity erase counter --prefix rate:@user").errors.contains("--tag @user"))
                #expect(try await !run("entity erase counter --prefix rate:@user:").errors.contains("inside a tag"))
                #expect(try await run("entity erase counter --tag @users --yes --count 1").exit == .code(0))
                let create = ["token", "create", "--role", "read", "--file", stage.folder + "/tokens.json"]
                #expect(try await stage.run(create + ["b", "--tag", "12"]).exit == .code(64))
            }
        }

        @Test func `the command line rejects a condition inside the payload of an increment`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                let file = stage.folder + "/request.json"
                try
                    #"{"kind":"counter","commands":[{"id":"@a","command":"increment","payload":{"by":1,"ifRevision":9}}]}"#
                    .write(toFile: file, atomically: true, encoding: .utf8)
                let result = try await stage.run(["entity", "atomic", file], at: node)
                #expect(result.exit == .code(64) && result.errors.contains("ifRevision"), "\(result)")
            }
        }
    }
}
