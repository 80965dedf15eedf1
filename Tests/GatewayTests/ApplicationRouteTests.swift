import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

/// An application's own routes.
@Suite(.queued, .endsIfHung) struct ApplicationRouteTests {
    private struct Secret: Error {}

    private let routes: [HTTPRoute] = [
        .get("/echo/{kind}/{n}") {
            [
                try $0.parameter("kind"),
                "\(try $0.parameter("n", as: Int.self) + ($0.query("plus", as: Int.self) ?? 0))",
            ]
        },
        .get("/echo/fixed/{n}") { $0.header("x-word") ?? "none" },
        .put("/counters/{id}") { request in
            try await request.entities(Counter.self)[request.parameter("id")]
                .send(request.body(as: Counter.Increment.self), requestID: request.idempotencyKey).reply
        },
        .post("/sign") { try await $0.entities(Note.self)["a"].send($0.body(as: Note.Sign.self)).reply },
        .post("/print") { try await $0.entities(Note.self)["b"].waiting(upTo: .zero).send(Note.Print()).reply },
        .delete("/all", access: .operate) { _ in Done() },
        .patch("/twice") { request in
            try await request.entities(Counter.self)["a"].send(Counter.Increment(by: 1))
            throw Failure(.timedOut, "too late")
        },
        HTTPRoute("GET", "/raw/{case}", access: .anybody) { request in
            switch try request.parameter("case") {
            case "page":
                HTTPRoute.Response(status: 201, contentType: "text/plain", headers: ["X-A": "b\r\nX-B: c"], body: [65])
            case "empty": HTTPRoute.Response(status: 204, body: [65])
            case "status": HTTPRoute.Response(status: 1_000)
            case "length": HTTPRoute.Response(headers: ["content-length": "7"])
            case "name": try HTTPRoute.Response(json: request.parameter("other"))
            case "nan": try HTTPRoute.Response(json: Double.nan)
            case "own": throw HTTPRoute.Rejection(status: 402, code: "unpaid", message: "pay first")
            case "missing": throw Failure(.notFound, "no such concert")
            default: throw Secret()
            }
        },
    ]

    @Test func `a handler gets parameters, fields and body, and its errors are answered as usual`() async throws {
        try await GatewayStage.runNode(change: { $0.routes = routes }) { address in
            func ask(_ method: String, _ path: String, _ fields: [String] = [], body: String? = nil) async throws
                -> HTTPAnswer
            {
                try await HTTPAnswer.to(method, path, fields, body: body, at: address)
            }
            #expect(try await ask("GET", "/echo/a%2Fb/2?plus=3").body == #"["a/b","5"]"#)
            #expect(try await ask("GET", "/echo/fixed/2", ["X-Word: w"]).body == #""w""#)
            for _ in 1...2 {
                #expect(try await ask("PUT", "/counters/c", ["Idempotency-Key: k"], body: #"{"by":4}"#).body == "4")
            }
            #expect(try await ask("PUT", "/counters/c", body: #"{"by":4,"bye":1}"#).status == 400)
            #expect(try await ask("POST", "/sign", body: #"{"bye":1}"#).status == 400)
            let key = ["Idempotency-Key: s"]
            let (own, builtIn) = (
                try await ask("POST", "/sign", key), try await ask("POST", "/v1/entities/note/a/sign", key)
            )
            #expect(own.status == 422 && own.body == builtIn.body)
            #expect(try await ask("POST", "/sign", ["Origin: https://other.example"]).errorCode == "foreign-origin")

            let page = try await ask("GET", "/raw/page")
            #expect(page.status == 201 && page.body == "A" && page.fields["x-a"] != nil && page.fields["x-b"] == nil)
            #expect(try await ask("GET", "/raw/empty").body == "")
            #expect(try await ask("HEAD", "/raw/page").body == "")
            let broken = ["status", "length", "name", "nan", "secret"].map {
                ("GET", "/raw/\($0)", 500, "route-failed")
            }
            for (method, path, status, code) in broken + [
                ("GET", "/echo/a/x", 400, "malformed"), ("GET", "/echo/a/1?plus=x", 400, "malformed"),
                ("GET", "/echo/%FF/1", 400, "malformed"), ("GET", "/echo//1", 404, "not-found"),
                ("PUT", "/counters/c", 400, "malformed"), ("GET", "/sign", 405, "method-not-allowed"),
                ("GET", "/raw/own", 402, "unpaid"), ("GET", "/raw/missing", 404, "not-found"),
                ("PATCH", "/twice", 504, "outcome-unknown"), ("POST", "/print", 504, "unfinished"),
            ] {
                let answer = try await ask(method, path)
                #expect(answer.status == status && answer.errorCode == code, "\(path): \(answer)")
                #expect(!answer.body.contains("Secret"))
            }
            let described = try await ask("GET", "/openapi.json").json["paths"]?["/echo/{kind}/{n}"]?["get"]
            #expect(described?["parameters"]?.array?.compactMap { $0["name"]?.string } == ["kind", "n"])
            #expect(try await ask("GET", "/metrics").body.contains(#"route="/counters/{id}""#))
        }
    }

    @Test(arguments: [(RequestFailure.Outcome.notCommitted, 503), (.unknown, 504)])
    func `a command without an answer says whether it may have happened`(outcome: RequestFailure.Outcome, status: Int)
        async throws
    {
        let backend = ScriptedBackend { _ in .failed(RequestFailure(outcome, .timedOut, "no answer")) }
        try await GatewayStage.run(backend, change: { $0.routes = routes }) { address async throws in
            #expect(try await HTTPAnswer.to("POST", "/sign", at: address).status == status)
        }
    }

    @Test func `routes count towards the limit of requests, and probes do not`() async throws {
        let backend = ScriptedBackend { _ in .document([]) }
        try await GatewayStage.run(backend, change: { ($0.routes, $0.requestsMax) = (routes, 0) }) {
            address async throws in
            #expect(try await HTTPAnswer.to("GET", "/raw/page", at: address).errorCode == "overloaded")
            #expect(try await HTTPAnswer.to("GET", "/healthz", at: address).status == 200)
        }
    }

    @Test func `with tokens a route is closed unless it says otherwise, and commands name the caller`() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var list = AccessTokens()
        let tokens =
            [nil] + AccessRole.allCases.map { list.create(name: $0.rawValue, role: $0, created: "") }
            + [list.create(name: "limited", role: .operate, limits: AccessLimits(kinds: ["note"]), created: "")]
        try Data(try JSON.encode(list)).write(to: file)
        try await GatewayStage.runNode(change: { ($0.routes, $0.tokensFile) = (routes, file.path) }) { address in
            for (method, path, statuses) in [
                ("GET", "/raw/page", [201, 201, 201, 201, 201]), ("GET", "/echo/a/1", [401, 200, 200, 200, 403]),
                ("POST", "/sign", [401, 403, 200, 422, 403]), ("DELETE", "/all", [401, 403, 403, 200, 403]),
            ] {
                for (token, status) in zip(tokens, statuses) {
                    let answer = try await HTTPAnswer.to(
                        method, path, token.map { ["Authorization: Bearer \($0)"] } ?? [], at: address)
                    #expect(answer.status == status, "\(path): \(answer)")
                    if status == 422 { #expect(answer.message == "it is signed by write") }
                }
            }
        }
    }

    @Test(arguments: [
        ("GET", "/", "own paths"), ("POST", "/healthz", "own paths"), ("GET", "/v1/new", "own paths"),
        ("GET", "/{any}", "own paths"), ("PUT", "/counters/{name}", "clashes with PUT /counters/{id}"),
        ("GET", "/counters/{name}", "as in /counters/{id}"), ("GET", "a/b", "slash"), ("GET", "", "slash"),
        ("GET", "/a/", "segment"), ("GET", "/a/:id", "“:id”"), ("GET", "/a/{x}/{x}", "same name"),
        ("get", "/a", "method"),
    ])
    func `a route that clashes or is malformed is named before the node starts`(
        method: String, path: String, words: String
    ) throws {
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        configuration.routes = routes + [HTTPRoute(method, path) { _ in HTTPRoute.Response() }]
        let error = try #require(throws: NodeError.self) { try GatewayPort(configuration) }
        #expect(error.message.contains("\(method) \(path) ") && error.message.contains(words), "\(error)")
    }
}
