import HoldfastEntities
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastGateway

/// Kinds and commands may have the names of the gateway's own operations.
@Suite(.queued, .endsIfHung) struct NameTests {
    struct Visit: Entity {
        static let kind = "visit"
        static let commands: Commands<Self> = ["events": Begin.self, "list": End.self, "state": Pause.self]
        var count = 0

        enum Event: Codable, Sendable { case begun }
        mutating func apply(_ event: Event) { count += 1 }

        struct Begin: Command {
            func decide(_ visit: Visit) -> Decision<Event, Int> { Decision(.begun, reply: visit.count + 1) }
        }
        struct End: Command { func decide(_ visit: Visit) -> Decision<Event, Int> { .reply(-1) } }
        struct Pause: Command { func decide(_ visit: Visit) -> Decision<Event, Int> { .reply(-2) } }
    }

    /// Its command has the id of the other kind's “list”.
    struct VisitList: Entity {
        static let kind = "visit-list"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Sendable { case begun }
        mutating func apply(_ event: Event) {}
    }

    @Test func `a command is reached whatever its name, and the description lists it once`() async throws {
        let prepare = { (node: Node) in
            _ = try await node.entities(Visit.self, shards: 1)
            _ = try await node.entities(VisitList.self, shards: 1)
        }
        try await GatewayStage.runNode(prepare: prepare) { address in
            let path = "/v1/entities/visit/a"
            for (name, reply) in [("events", 1), ("list", -1), ("state", -2)] {
                let answer = try await HTTPAnswer.to("POST", "\(path)/\(name)", body: "{}", at: address)
                #expect(answer.status == 200 && answer.json["reply"]?.integer == Int64(reply), "\(answer)")
            }
            let events = try await HTTPAnswer.to("GET", "\(path)/events", at: address)
            #expect(events.json["events"]?.array?.count == 1, "\(events)")
            let other = try await HTTPAnswer.to("PUT", "\(path)/events", at: address)
            #expect(other.status == 405 && other.fields["allow"] == "GET, HEAD, POST", "\(other)")

            let description = try await HTTPAnswer.to("GET", "/openapi.json", at: address).json
            let item = description["paths"]?["/v1/entities/visit/{id}/events"]
            #expect(item?["get"] != nil && item?["post"] != nil, "\(description)")
            let paths = try #require(description["paths"]?.object).members
            let ids = paths.flatMap { $0.value.object?.members ?? [] }.compactMap { $0.value["operationId"]?.string }
            #expect(Set(ids).count == ids.count && ids.contains("visit-list"), "\(ids.sorted())")
        }
    }
}
