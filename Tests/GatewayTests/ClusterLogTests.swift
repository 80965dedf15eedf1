import Foundation
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct ClusterLogTests {
    @Test func `acts are listed to operators with the token's name, and without entities' ids`() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var list = AccessTokens()
        let ops = list.create(name: "ops", role: .operate, created: "2026-01-01T00:00:00Z")
        let reader = list.create(name: "reader", role: .read, created: "2026-01-01T00:00:00Z")
        try Data(try JSON.encode(list)).write(to: file)
        try await GatewayStage.runNode {
            $0.tokensFile = file.path
        } _: { address in
            func ask(_ method: String, _ path: String, _ body: String? = nil, as token: String?) async throws
                -> HTTPAnswer
            {
                try await HTTPAnswer.to(
                    method, "/v1/" + path, ["Authorization: Bearer \(token ?? "")"], body: body, at: address)
            }
            for (path, body) in [
                ("entities/counter/alice/increment", #"{"by":1}"#),
                ("entity/rebuild", #"{"kind":"counter","id":"alice"}"#),
                ("cluster/move", #"{"shard":"counter/0","node":1}"#), ("cluster/finalize", ""),
                ("outbox/retry", #"{"all":true}"#), ("timers/release", ""),
            ] {
                #expect(try await ask("POST", path, body, as: ops).status < 300, "\(path)")
            }
            #expect(try await ask("POST", "cluster/remove", #"{"node":9}"#, as: ops).status == 404)
            #expect(try await ask("DELETE", "entities/counter/alice", as: ops).status == 200)
            #expect(try await ask("GET", "cluster/log", as: reader).status == 403)
            let log = try await ask("GET", "cluster/log", as: ops).json
            let acts = try #require(log["acts"]?.array)
            #expect(acts.map { $0["action"] } == ["rebuild", "move", "finalize", "retry", "release", "erase"])
            #expect(acts.allSatisfy { $0["caller"] == "ops" && $0["source"] == "http" })
            #expect(!String(decoding: log.serialized(), as: UTF8.self).contains("alice"))
        }
    }
}
