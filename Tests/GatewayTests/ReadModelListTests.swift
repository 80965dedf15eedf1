import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import ServiceLifecycle
import TestSupport
import Testing

@testable import HoldfastGateway

/// `GET /v1/projections`, with read models in predefined states.
@Suite(.queued) struct ReadModelListTests {
    private struct Models: ReadModelSet {
        var given: [ReadModelStanding]

        func services(beside node: Node) -> [any Service] { [] }
        func standings() -> [ReadModelStanding] { given }
        func rebuild(_ name: String) throws { if name == "new" { throw Failure(.unavailable, "no file yet") } }
        func skip(_ name: String) -> [ReadModelStanding.Stop] { given.first { $0.name == name }?.stops ?? [] }
        func accept(_ name: String) -> Bool { false }
    }

    @Test func `read models are listed with what is wrong, and can be rebuilt and unblocked`() async throws {
        let stop = ReadModelStanding.Stop(kind: "counter", id: "a", revision: 2, error: "too much")
        func readModel(_ name: String, version: Int? = 1, stops: [ReadModelStanding.Stop] = []) -> ReadModelStanding {
            ReadModelStanding(
                name: name, path: "\(name).db", version: version, positions: ["counter": nil], stops: stops,
                isRebuilding: false)
        }
        var broken = readModel("broken")
        broken.problem = "disk I/O error"
        let models = Models(given: [readModel("new", version: nil), readModel("stopped", stops: [stop]), broken])
        try await GatewayStage.runNode(change: { $0.readModels = models }) { address in
            let answer = try await HTTPAnswer.to("GET", "/v1/projections", [], body: nil, at: address)
            let listed = try #require(answer.json["projections"]?.array)
            #expect(
                listed.map { $0["state"]?.string } == [
                    "is not there yet", "waits at counter/a, revision 2: too much", "cannot be read: disk I/O error",
                ])
            #expect(listed[1]["stopped"]?.array?.first?["id"]?.string == "a" && listed[1]["behind"] == nil)
            let cases = [
                ("rebuild", "stopped", 202, "rebuilding"), ("rebuild", "new", 503, "no file yet"),
                ("rebuild", "other", 404, "there are: new, stopped, broken"), ("skip", "stopped", 200, "too much"),
                ("skip", "new", 404, "nothing was skipped"),
            ]
            for (verb, name, status, words) in cases {
                let answer = try await HTTPAnswer.to(
                    "POST", "/v1/projections/\(verb)", [], body: #"{"name":"\#(name)"}"#, at: address)
                #expect(answer.status == status && answer.body.contains(words), "\(answer)")
            }
        }
        try await GatewayStage.runNode { address in
            let answer = try await HTTPAnswer.to("GET", "/v1/projections", [], body: nil, at: address)
            #expect(answer.body == #"{"projections":[]}"#)
        }
    }
}
