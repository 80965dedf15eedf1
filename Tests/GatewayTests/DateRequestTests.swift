import Foundation
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastGateway

/// A number in a request is not read as a `Date`, whose number would count from 2001.
@Suite(.queued, .endsIfHung) struct DateRequestTests {
    private struct Visit: Entity {
        static let kind = "visit"
        static let commands: Commands<Self> = ["come": Come.self]
        static let queries: Queries<Self> = ["since": Since.self]

        var last: Date?

        mutating func apply(_ event: Date) { last = event }

        struct Come: Command {
            var on: Date
            func decide(_: Visit) -> Decision<Date, Date> { Decision(on, reply: on) }
        }

        struct Since: Query {
            var on: Date?
            func answer(_ visit: Visit) -> Bool { (visit.last ?? .distantPast) >= (on ?? .distantPast) }
        }
    }

    @Test func `every kind of request rejects it, and a Swift client's dates still arrive`() async throws {
        let route = HTTPRoute.post("/own") { try $0.body(as: Visit.Come.self) }
        try await GatewayStage.runNode(taggedKinds: ["visit"], change: { $0.routes = [route] }) { node in
            let visit = try await node.entities(Visit.self, shards: 1)["a:@t"]
            let date = Date(timeIntervalSince1970: 1_772_366_400)
            #expect(try await visit.send(Visit.Come(on: date)).reply == date)
            #expect(try await visit.ask(Visit.Since(on: date)))
        } _: { address in
            for (value, isValid) in [("1772366400", false), (#""2026-03-01T12:00:00Z""#, true)] {
                let (payload, entity) = (#"{"on":\#(value)}"#, "/v1/entities/visit/a:@t")
                var requests: [(path: String, body: String?)] = [
                    (entity + "/come", payload), (entity + "/since", payload), ("/own", payload),
                    (entity + "/since?on=" + value.filter { $0 != "\"" }, nil),
                ]
                for name in [#""command":"come""#, #""query":"since""#] {
                    let part = #""id":"a:@t",\#(name),"payload":\#(payload)"#
                    requests.append(("/v1/batch", #"{"requests":[{"kind":"visit",\#(part)}]}"#))
                    requests.append(("/v1/atomic", #"{"kind":"visit","commands":[{\#(part)}]}"#))
                }
                for (path, body) in requests {
                    let answer = try await HTTPAnswer.to(body == nil ? "GET" : "POST", path, body: body, at: address)
                    let isRejected = answer.body.contains("expected a time such as")
                    #expect(isValid ? !answer.body.contains("error") : isRejected, "\(path): \(answer)")
                }
            }
        }
    }
}
