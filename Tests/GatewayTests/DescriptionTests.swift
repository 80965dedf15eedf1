import HTTPTypes
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastGateway

/// The OpenAPI document and the HTTP reference. `tools/checks/openapi` also runs a validator.
@Suite(.queued, .endsIfHung) struct DescriptionTests {
    private struct Parcel: Entity {
        static let kind = "air-parcel"
        static let commands: Commands<Self> = [:]
        static let queries: Queries<Self> = ["fits": Fits.self]
        struct Fits: Query {
            var grams: Int, label: String?, places: [Place]?, consistency: Bool?
            func answer(_: Parcel) -> Bool { true }
        }
        enum Size: Int, Codable { case small, large }
        enum Place: Codable { case depot, van(number: Int) }
        enum Event: Codable, Sendable { case weighed(grams: Int, by: String), moved(grams: Int?, by: Int) }

        // These two are also keywords of JSON Schema.
        var title: Int16 = 0
        var type: UInt32?
        var price = 0.0
        var size = Size.small
        var places: [Place] = []

        mutating func apply(_ event: Event) {}
    }

    private let document = APIDescription(
        kinds: [KindRuntime(Counter.self), KindRuntime(Ledger.self), KindRuntime(Parcel.self)]
    ).json

    private func parts(of value: JSONValue) -> [JSONValue] {
        [value] + (value.array ?? value.object?.members.map(\.value) ?? []).flatMap(parts)
    }

    private func fields(of component: String) throws -> JSONValue {
        try #require(document["components"]?["schemas"]?[component]?["properties"])
    }

    @Test func `every integer has a width, no schema is null, and every object with fields has a name`() throws {
        for part in parts(of: document) {
            #expect(!part.isNull)
            let type = part["type"]?.string ?? part["type"]?.array?.first?.string
            if type == "integer" { #expect(["int32", "int64"].contains(part["format"]?.string), "\(part)") }
        }
        let unnamed = parts(of: document["paths"] ?? .null).filter { $0["properties"]?.object?.isEmpty == false }
        #expect(unnamed.isEmpty)
        #expect(try fields(of: "LedgerReserveReply")["until"]?["format"] == "int64")
    }

    @Test func `a ledger's commands are described with their limits, and every operation can return 414`() throws {
        #expect(try fields(of: "LedgerReserveRequest")["by"]?["not"] == ["const": 0])
        #expect(try fields(of: "LedgerAddRequest")["note"]?["maxLength"] == 256)
        #expect(try fields(of: "LedgerSettleRequest")["also"]?["maxItems"] == 1_000)
        let change = try fields(of: "LedgerAddRequestAlsoItem")
        #expect(change["id"] == .entityID && change["hold"]?["pattern"] == "^[!-~]{1,128}$")
        let responses = parts(of: document["paths"] ?? .null).compactMap { $0["responses"] }
        #expect(!responses.isEmpty && responses.allSatisfy { $0["414"] != nil })
    }

    @Test func `an application's types get widths and names too`() throws {
        let state = try fields(of: "AirParcelState")
        let formats = ["title", "type", "price", "size"].map { state[$0]?["format"]?.string }
        #expect(formats == ["int32", "int64", "double", "int64"])
        #expect(try fields(of: "AirParcelStatePlacesItem")["van"] == .reference("AirParcelStatePlacesItemVan"))
        let event = try fields(of: "AirParcelEventData")
        #expect(event["grams"]?["type"] == ["integer", "null"])
        #expect(event["by"] == [:])
    }

    @Test func `each field of a query is a parameter of its GET operation`() throws {
        let operation = document["paths"]?["/v1/entities/air-parcel/{id}/fits"]?["get"]
        let parameters = try #require(operation?["parameters"]?.array)
        #expect(parameters.map { $0["name"]?.string } == ["consistency", "grams", "label", "places"])
        #expect(parameters.map { $0["schema"]?["type"]?.string } == ["string", "integer", "string", "string"])
        #expect(parameters.map { $0["required"]?.bool } == [nil, true, false, false])
    }

    @Test(arguments: [
        ("/v1/entities/counter", "get", "tag", ["where", "select", "prefix", "order-by", "limit", "after"]),
        ("/v1/entities/counter", "delete", "tag", ["where", "prefix", "count", "Idempotency-Key"]),
        ("/v1/aggregates/counter", "get", "tag", ["sum", "min", "max", "group-by", "where", "prefix"]),
        ("/v1/aggregates/counter", "get", "params", ["sum", "min", "max", "group-by", "where", "prefix"]),
        ("/v1/atomic", "post", "Settlement-Key", ["wait", "Idempotency-Key"]),
    ])
    func `a new parameter is described without changing the signatures of generated clients`(
        path: String, method: String, added: String, released: [String]
    ) throws {
        let operation = try #require(document["paths"]?[path]?[method])
        #expect(operation["parameters"]?.array?.compactMap { $0["name"]?.string } == released)
        #expect(operation["description"]?.string?.contains("`\(added)`") == true)
    }

    @Test func `the refusal of an atomic request keeps its released name`() throws {
        #expect(try fields(of: "AtomicFailureError")["refusal"] != nil)
        #expect(document["components"]?["schemas"]?["AtomicFailure2"] == nil)
    }

    @Test func `different schemas never share a name`() {
        var components = SchemaComponents()
        let references = [("a-b", "x"), ("ab", "y"), ("a_b", "x")].map {
            components.publish(.record([$0.1: .text]), as: $0.0)
        }
        #expect(references == ["AB", "Ab2", "AB"].map(JSONValue.reference))
    }

    @Test func `every route for entities has an example, and a node responds as it shows`() async throws {
        let operations = HTTPOperation.all.filter(\.concernsEntities)
        #expect(Set(operations.map(\.id)) == Set(HTTPExample.all.map(\.operation)))
        try await GatewayStage.runNode(taggedKinds: ["counter"]) { address in
            for example in HTTPExample.all {
                let method = try #require(operations.first { $0.id == example.operation }).method.rawValue
                let answer = try await HTTPAnswer.to(
                    method, example.target, example.headers, body: example.body, at: address)
                let shown = try JSONValue.parse(Array(example.response.utf8))
                #expect(
                    answer.status == example.status.code && Self.stable(answer.json) == Self.stable(shown), "\(answer)")
            }
        }
    }

    @Test func `an optional body can be null, as generated clients send it`() async throws {
        try await GatewayStage.runNode { address in
            for path in ["/v1/entities/counter/a/balance", "/v1/events/counter"] {
                let response = try await HTTPAnswer.to("POST", path, body: "null\n", at: address)
                #expect(response.status == 200, "\(response)")
            }
        }
        let body = document["paths"]?["/v1/events/counter"]?["post"]?["requestBody"]
        // With a choice of null, generated Python clients rename the class, and fail without a body.
        #expect(body?["content"]?["application/json"]?["schema"] == .reference("CounterFeedRequest"))
    }

    /// Blanks the values that depend on the cluster or the time.
    private static func stable(_ value: JSONValue) -> JSONValue {
        let varying: Set = [
            "shard", "index", "term", "recordedAt", "position", "due", "since", "expiresAt", "clean", "pending",
            "dueInMilliseconds", "expiresIn",
        ]
        if let items = value.array { return .array(items.map(stable)) }
        guard let fields = value.object?.members else { return value }
        return .object(JSONObject(fields.map { ($0.key, varying.contains($0.key) ? .null : stable($0.value)) }))
    }
}
