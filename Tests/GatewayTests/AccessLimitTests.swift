import Foundation
import HoldfastJSON
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastGateway

/// Tokens for some entities only: which requests are refused, and what lists leave out.
@Suite(.queued, .endsIfHung) struct AccessLimitTests {
    /// Runs a gateway with these tokens, by name; “all” has no limits.
    private func run(
        _ limits: [String: AccessLimits], _ body: @escaping @Sendable (_ ask: Bearers) async throws -> Void
    ) async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
            .path
        defer { try? FileManager.default.removeItem(atPath: file) }
        var list = AccessTokens()
        var tokens: [String: String] = [:]
        for (name, limits) in limits.merging(["all": AccessLimits()], uniquingKeysWith: { $1 }) {
            tokens[name] = list.create(name: name, role: .operate, limits: limits, created: "2026-01-01T00:00:00Z")
        }
        try Data(try JSON.encode(list)).write(to: URL(fileURLWithPath: file))
        let made = tokens
        try await GatewayStage.runNode {
            $0.tokensFile = file
        } prepare: { node in
            for kind in ["counter", "note"] {
                _ = try await node.consumers().open("\(kind)-mailer", feed: kind, from: .oldest)
            }
        } _: { address in
            try await body(Bearers(address: address, tokens: made))
        }
    }

    private struct Bearers: Sendable {
        var address: String
        var tokens: [String: String]

        func field(_ name: String) -> String { "Authorization: Bearer \(tokens[name]!)" }

        func callAsFunction(_ name: String, _ method: String, _ path: String, _ body: String?) async throws
            -> HTTPAnswer
        {
            try await HTTPAnswer.to(method, path, [field(name)], body: body, at: address)
        }
    }

    /// The result for a token whose ids begin with `mine-` when it requests something else.
    private enum Access { case open, leavesOut, refused, refusesEach }

    /// Every route in the API description. If one is missing here, the test fails: add what a limited token gets there.
    private static let accessByPath: [String: Access] = [
        "/": .open, "/healthz": .open, "/readyz": .open,
        "/openapi.json": .leavesOut, "/v1/kinds": .leavesOut, "/v1/consumers": .leavesOut, "/v1/outbox": .leavesOut,
        "/v1/entities/{kind}": .refused, "/v1/events/{kind}": .refused, "/v1/entities/{kind}/{id}": .refused,
        "/v1/entities/{kind}/{id}/events": .refused,
        "/v1/entities/{kind}/{id}/{name}": .refused,
        "/v1/batch": .refusesEach, "/v1/aggregates/{kind}": .refused, "/v1/timers/{kind}/{id}": .refused,
        "/v1/cluster": .refused, "/v1/projections": .refused, "/metrics": .refused, "/v1/effects": .refused,
        "/v1/projections/rebuild": .refused, "/v1/projections/skip": .refused,
        "/v1/effects/pause": .refused,
        "/v1/effects/resume": .refused,
        "/v1/outbox/retry": .refused, "/v1/outbox/drop": .refused, "/v1/cluster/move": .refused,
        "/v1/cluster/remove": .refused, "/v1/cluster/log": .refused,
        "/v1/timers/release": .refused, "/v1/entity/timers": .refused, "/v1/cluster/finalize": .refused,
        "/v1/cluster/erasures": .refused, "/v1/kinds/activate": .refused,
        "/v1/entity/rebuild": .refused, "/v1/kinds/set": .refused, "/v1/atomic": .refused,
    ]

    @Test func `every route refuses or hides what is outside a limited token's scope`() async throws {
        try await run(["notes": AccessLimits(kinds: ["note"], prefixes: ["mine-"])]) { (ask) async throws in
            for id in ["mine-1", "other-1"] {
                #expect(try await ask("all", "POST", "/v1/entities/note/\(id)/write", #"{"text":"x"}"#).status == 200)
                #expect(try await ask("all", "POST", "/v1/entities/note/\(id)/print", "{}").status == 200)
            }
            #expect(try await ask("all", "POST", "/v1/entities/counter/mine-1/increment", #"{"by":1}"#).status == 200)
            let description = try await ask("all", "GET", "/openapi.json", nil).json
            let paths = try #require(description["paths"]?.object).members
            var seen: Set<String> = []
            for path in paths {
                let kind = ["counter", "note"].first { path.key.contains("/\($0)/") || path.key.hasSuffix("/\($0)") }
                var template = path.key
                if let kind {
                    template = template.replacing("/\(kind)", with: "/{kind}", maxReplacements: 1)
                    if let id = template.range(of: "{id}/"), !template.hasSuffix("/events") {
                        template = String(template[..<id.upperBound]) + "{name}"
                    }
                }
                let access = try #require(
                    Self.accessByPath[template], "\(path.key) has no word here on what a limited token gets")
                seen.insert(template)
                for method in ["get", "post", "delete"] where path.value[method] != nil {
                    // Another kind, or another entity of its own kind.
                    let target = path.key.replacing("{id}", with: kind == "note" ? "other-1" : "mine-1")
                    if kind == "note", !path.key.contains("{id}") { continue }
                    let batch = #"{"requests":[{"kind":"note","id":"other-1","command":"clear"}]}"#
                    let atomic = #"{"kind":"note","commands":[{"id":"other-1:@a","command":"clear"}]}"#
                    let body = ["/v1/batch": batch, "/v1/atomic": atomic][template] ?? "{}"
                    let answer = try await ask("notes", method.uppercased(), target, method == "post" ? body : nil)
                    switch access {
                    case .refusesEach:
                        #expect(answer.json["results"]?.array?.map { $0["status"] } == [403], "\(answer)")
                    case .open: #expect(answer.status == 200, "\(method) \(target): \(answer)")
                    case .leavesOut:
                        #expect(
                            answer.status == 200 && !answer.body.contains("counter")
                                && !answer.body.contains("other-1"), "\(method) \(target): \(answer)")
                    case .refused:
                        #expect(
                            answer.status == 403 && answer.errorCode == "forbidden", "\(method) \(target): \(answer)")
                        #expect(answer.body.contains("the token is limited to"), "\(answer)")
                    }
                }
            }
            #expect(seen == Set(Self.accessByPath.keys), "some routes are there no more")
            #expect(try await ask("notes", "GET", "/v1/outbox", nil).body.contains("mine-1"))
            #expect(try await ask("notes", "GET", "/v1/consumers", nil).body.contains("note-mailer"))
            let untouched = try await ask("all", "GET", "/v1/entities/note/other-1", nil)
            #expect(untouched.json["revision"]?.integer == 1, "what was refused has changed nothing")
        }
    }

    @Test func `lists and feeds show a token only its own entities, and positions advance past the others`()
        async throws
    {
        let limits = ["mine": AccessLimits(prefixes: ["mine-"]), "two": AccessLimits(prefixes: ["a-", "b-"])]
        try await run(limits) { (ask) async throws in
            for id in ["mine-1", "other-1", "mine-2", "a-1", "b-1", "other-2"] {
                #expect(try await ask("all", "POST", "/v1/entities/note/\(id)/write", #"{"text":"x"}"#).status == 200)
            }
            func ids(_ answer: HTTPAnswer, _ list: String) -> [String] {
                (answer.json[list]?.array ?? []).compactMap { $0["id"]?.string }.sorted()
            }
            let own = ["mine-1", "mine-2"]
            #expect(ids(try await ask("mine", "GET", "/v1/entities/note", nil), "entities") == own)
            #expect(ids(try await ask("mine", "GET", "/v1/entities/note?prefix=mine-2", nil), "entities") == ["mine-2"])
            #expect(ids(try await ask("mine", "GET", "/v1/entities/note?prefix=m", nil), "entities") == own)
            #expect(try await ask("mine", "GET", "/v1/entities/note?prefix=other", nil).status == 403)
            let several = try await ask("two", "GET", "/v1/entities/note", nil)
            #expect(several.status == 403 && several.body.contains("name one of them as the prefix"), "\(several)")
            #expect(ids(try await ask("two", "GET", "/v1/entities/note?prefix=b-", nil), "entities") == ["b-1"])
            let feed = try await ask("mine", "GET", "/v1/events/note", nil)
            #expect(ids(feed, "events") == own)
            #expect(feed.json["position"] == (try await ask("all", "GET", "/v1/events/note", nil)).json["position"])
            #expect(ids(try await ask("two", "POST", "/v1/events/note", "{}"), "events") == ["a-1", "b-1"])
            let sums = try await ask("mine", "GET", "/v1/aggregates/note?sum=writes", nil)
            #expect(sums.json["count"] == 2 && sums.json["sum"] == 2, "\(sums)")
            #expect(try await ask("two", "GET", "/v1/aggregates/note", nil).status == 403)
            #expect(ids(try await ask("mine", "GET", "/v1/entities/note?order-by=id", nil), "entities") == own)
            #expect(try await ask("mine", "DELETE", "/v1/entities/note?prefix=other&count=2", nil).status == 403)
            #expect(try await ask("mine", "DELETE", "/v1/entities/note?where=true&count=2", nil).status == 200)
            #expect(try await ask("all", "GET", "/v1/aggregates/note", nil).json["count"] == 4)
        }
    }

    @Test func `a prefix that ends inside a tag allows only that tag, and erases nothing by itself`() async throws {
        let limits = ["12": AccessLimits(prefixes: ["a:@12"]), "any": AccessLimits(prefixes: ["a:@"])]
        try await run(limits) { (ask) async throws in
            let (own, other) = (["a:@12", "a:@12:x"], ["a:@123", "a:@123:x"])
            for id in own + other + ["b:@12"] {
                let path = "/v1/entities/counter/\(id)/increment"
                #expect(try await ask("12", "POST", path, #"{"by":0}"#).status == (own.contains(id) ? 200 : 403))
                #expect(try await ask("all", "POST", path, #"{"by":1}"#).status == 200)
            }
            func ids(_ token: String, _ path: String, in list: String = "entities") async throws -> Set<String> {
                Set((try await ask(token, "GET", path, nil).json[list]?.array ?? []).compactMap { $0["id"]?.string })
            }
            for query in ["", "?prefix=a:", "?prefix=a:@1", "?prefix=a:@12", "?tag=@12"] {
                #expect(try await ids("12", "/v1/entities/counter\(query)") == Set(own), "\(query)")
            }
            for query in ["prefix=a:@123", "tag=@123"] {
                #expect(try await ask("12", "GET", "/v1/entities/counter?\(query)", nil).status == 403)
            }
            #expect(try await ids("12", "/v1/events/counter", in: "events") == Set(own))
            #expect(try await ask("12", "GET", "/v1/aggregates/counter?sum=balance", nil).json["sum"] == 2)
            #expect(try await ids("any", "/v1/entities/counter") == Set(own + other))
            #expect(try await ids("any", "/v1/entities/counter?prefix=a:@12") == Set(own + other))

            let refused = try await ask("all", "DELETE", "/v1/entities/counter?prefix=a:@12&count=4", nil)
            #expect(refused.status == 400 && refused.body.contains("--tag @12"))
            #expect(try await ask("12", "DELETE", "/v1/entities/counter?prefix=a:@12&count=2", nil).status == 200)
            #expect(try await ask("all", "DELETE", "/v1/entities/counter?prefix=a:@&count=2", nil).status == 200)
            #expect(try await ids("all", "/v1/entities/counter") == ["b:@12"])
        }
    }

    @Test func `a tag selects exactly one customer, as a parameter and as the limit of a token`() async throws {
        let limits = [
            "12": AccessLimits(tags: ["@12"]), "two": AccessLimits(prefixes: ["a:"], tags: ["@12", "@123"]),
        ]
        try await run(limits) { (ask) async throws in
            let own = ["@12", "a:@12", "b:@12:x"]
            for id in own + ["a:@123", "a:@1", "a:@9:@12", "a@12", "a:12"] {
                let path = "/v1/entities/counter/\(id)/increment"
                #expect(try await ask("12", "POST", path, #"{"by":0}"#).status == (own.contains(id) ? 200 : 403))
                #expect(try await ask("all", "POST", path, #"{"by":1}"#).status == 200)
            }
            func ids(_ token: String, _ path: String, in list: String = "entities") async throws -> [String] {
                (try await ask(token, "GET", path, nil).json[list]?.array ?? []).compactMap { $0["id"]?.string }
                    .sorted()
            }
            #expect(try await ids("all", "/v1/entities/counter?tag=@12") == own)
            #expect(try await ids("12", "/v1/entities/counter") == own)
            #expect(try await ids("12", "/v1/entities/counter?where=(true)OR(true)&order-by=id") == own)
            #expect(try await Set(ids("12", "/v1/events/counter", in: "events")) == Set(own))
            #expect(try await ids("two", "/v1/entities/counter?tag=@12") == ["a:@12"])
            #expect(try await ask("12", "GET", "/v1/aggregates/counter?sum=balance", nil).json["sum"] == 3)
            #expect(try await ask("12", "GET", "/v1/entities/counter?tag=@123", nil).status == 403)
            #expect(try await ask("two", "GET", "/v1/aggregates/counter", nil).status == 403)
            for tag in ["", "12", "@12:x"] {
                #expect(try await ask("all", "GET", "/v1/entities/counter?tag=\(tag)", nil).status == 400)
                #expect(try await ask("all", "GET", "/v1/aggregates/counter?tag=\(tag)", nil).status == 400)
                #expect(try await ask("all", "DELETE", "/v1/entities/counter?tag=\(tag)&count=8", nil).status == 400)
            }
            // These two have no events.
            for id in ["r:@12", "r:@123"] {
                let refused = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/\(id)/add", [ask.field("all"), "Idempotency-Key: k"],
                    body: #"{"by":2,"max":1}"#, at: ask.address)
                #expect(refused.status == 422)
            }
            let erased = try await ask("12", "DELETE", "/v1/entities/counter?where=true&count=3", nil)
            #expect(erased.json["erased"] == 3 && erased.json["erasedWithoutEvents"] == 1, "\(erased)")
            #expect(try await ask("all", "DELETE", "/v1/entities/counter?tag=@123&count=1", nil).status == 200)
            #expect(try await ids("all", "/v1/entities/counter") == ["a:12", "a:@1", "a:@9:@12", "a@12"])
        }
    }

    @Test func `an event stream shows a token only its own entities, also for later events`() async throws {
        try await run(["mine": AccessLimits(prefixes: ["mine-"])]) { (ask) async throws in
            func write(_ ids: String...) async throws {
                for id in ids {
                    #expect(
                        try await ask("all", "POST", "/v1/entities/note/\(id)/write", #"{"text":"x"}"#).status == 200)
                }
            }
            try await write("other-1", "mine-1")
            try await HTTPConnection.with(ask.address) { reader, writer in
                try await writer.send(
                    "GET /v1/events/note HTTP/1.1\r\nHost: h\r\nAccept: text/event-stream\r\n\(ask.field("mine"))\r\n\r\n"
                )
                #expect(try await reader.read { $0.contains("mine-1") })
                try await write("other-2", "other-3", "other-4", "mine-2")
                #expect(try await reader.read { $0.contains("mine-2") })
                #expect(!String(decoding: reader.received, as: UTF8.self).contains("other"))
            }
        }
    }

    @Test func `a token for one command can read, but sends no other command`() async throws {
        try await run(["signer": AccessLimits(commands: ["sign"])]) { (ask) async throws in
            #expect(try await ask("signer", "POST", "/v1/entities/note/a/sign", "{}").status == 200)
            #expect(try await ask("signer", "POST", "/v1/entities/note/a/clear", "{}").status == 403)
            #expect(try await ask("signer", "DELETE", "/v1/entities/note/a", nil).status == 403)
            #expect(
                try await ask("signer", "GET", "/v1/entities/note/a", nil).json["state"]?["text"]?.string == "signer")
            #expect(try await ask("signer", "POST", "/v1/entities/note/a/find", #"{"text":"s"}"#).status == 200)
        }
    }

    @Test func `an entity sees its caller, can refuse others, and its events record the caller`() async throws {
        try await run(["bob": AccessLimits()]) { (ask) async throws in
            #expect(try await ask("bob", "POST", "/v1/entities/note/a/sign", "{}").json["reply"]?.string == "bob")
            let other = try await ask("all", "POST", "/v1/entities/note/a/sign", "{}")
            #expect(other.status == 422 && other.body.contains("it is signed by bob"), "\(other)")
            let events = try await ask("all", "GET", "/v1/entities/note/a/events", nil)
            #expect(events.json["events"]?.array?.map { $0["caller"]?.string } == ["bob"], "\(events)")
            let feed = try await ask("all", "GET", "/v1/events/note", nil)
            #expect(feed.json["events"]?.array?.map { $0["caller"]?.string } == ["bob"], "\(feed)")
        }
    }

    @Test func `a misspelt limit never creates an unlimited token`() throws {
        let hash = String(repeating: "0", count: 64)
        func read(_ limits: String) throws -> AccessLimits? {
            try AccessTokens(
                json: Array(
                    #"{"tokens": [{"name": "a", "role": "read", \#(limits) "sha256": "\#(hash)", "created": ""}]}"#.utf8
                )
            ).tokens[0].limits
        }
        #expect(try read("") == nil)
        #expect(try read(#""limits": {"kinds": ["note"]},"#) == AccessLimits(kinds: ["note"]))
        for wrong in [#"{"kind": ["note"]}"#, #"{"kinds": "note"}"#, "7"] {
            #expect(throws: JSONError.self, "\(wrong)") { try read(#""limits": \#(wrong),"#) }
        }
    }
}
