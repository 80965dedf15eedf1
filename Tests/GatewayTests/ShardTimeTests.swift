import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

/// A shard whose time is ahead, because a clock once was.
@Suite(.queued, .endsIfHung) struct ShardTimeTests {
    private static let path = "/v1/entities/counter/a"

    /// Runs a gateway before a node whose shards report that the clocks show the year 2001.
    private func runAhead(_ body: @escaping @Sendable (_ address: String) async throws -> Void) async throws {
        try await GatewayStage.runNodeAlone { node in
            let backend = ScriptedBackend { request in
                let response = await node.perform(request, timeout: hangLimit)
                guard case .document(let json) = response, var status = try? JSON.decode(ShardCode.self, from: json)
                else { return response }
                status.time.clocks = Moment(milliseconds: 1_000_000_000_000)
                return .document(try! JSON.encode(status))
            }
            try await GatewayStage.run(backend, body)
        }
    }

    @Test(arguments: [(0, 60), (10, 70), (60, 120), (31_536_000, 120)])
    func `a minute of the shard lasts longer until the clocks have caught up`(lead: Int, seconds: Int) {
        let clocks = Moment(milliseconds: 5_000)
        let time = ShardTime(shard: clocks + .seconds(lead), clocks: clocks)
        #expect(time.duration(until: time.shard + .seconds(60)) == .seconds(seconds))
    }

    @Test func `a refusal tells the real time until its window ends`() async throws {
        try await runAhead { address in
            let call = #"{"by":1,"max":1,"expiresIn":36000}"#
            _ = try await HTTPAnswer.to("POST", Self.path + "/add", body: call, at: address)
            for _ in 0..<2 {
                let refused = try await HTTPAnswer.to("POST", Self.path + "/add", body: call, at: address)
                let seconds = try #require(refused.fields["retry-after"].flatMap { Int($0) }, "\(refused)")
                #expect((70_000...72_000).contains(seconds))
            }
        }
    }

    @Test func `a past state is not guessed from timestamps that are in the future`() async throws {
        try await runAhead { address in
            func get(_ suffix: String) async throws -> HTTPAnswer {
                try await .to("GET", Self.path + suffix, at: address)
            }
            var times: [String] = []
            while Set(times).count < 2 {
                _ = try await HTTPAnswer.to("POST", Self.path + "/increment", body: #"{"by":1}"#, at: address)
                times = try #require(await get("/events").json["events"]?.array).compactMap { $0["recordedAt"]?.string }
            }
            let present = try await get("?at=2001-09-09T01:46:40Z")
            #expect(present.status == 409 && present.errorCode == "shard-time-ahead", "\(present)")
            let recorded = try await get("?at=\(times[0])")
            #expect(recorded.json["revision"]?.integer == Int64(times.count - 1), "\(recorded)")
        }
    }
}
