import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct AtomicRouteTests {
    private func item(_ id: String, _ fields: String = #""command":"add","payload":{"by":1}"#) -> String {
        #"{"id":"\#(id)",\#(fields)}"#
    }

    private func post(
        _ items: [String], kind: String = "counter", query: String = "", _ fields: [String] = [], at address: String
    ) async throws -> HTTPAnswer {
        let body = #"{"kind":"\#(kind)","commands":[\#(items.joined(separator: ","))]}"#
        return try await HTTPAnswer.to("POST", "/v1/atomic" + query, fields, body: body, at: address)
    }

    private func run(tokens: String? = nil, _ body: @escaping @Sendable (String) async throws -> Void) async throws {
        try await GatewayStage.runNodeAlone(taggedKinds: ["counter", "ledger"]) { node in
            _ = try await node.entities(Ledger.self, shards: 2)
            try await GatewayStage.run(node, change: { $0.tokensFile = tokens }, body)
        }
    }

    @Test func `a request has a result for each command, and a refusal names its command`() async throws {
        try await run { (address) async throws in
            let items = [
                item("usage:@a"), item("rate:@a", #""command":"add","payload":{"by":2,"max":2,"expiresIn":3600}"#),
            ]
            let first = try await post(items, ["Idempotency-Key: k"], at: address)
            let results = try #require(first.json["results"]?.array, "\(first)")
            #expect(results.map { $0["id"]?.string } == ["usage:@a", "rate:@a"])
            #expect(results.map { $0["reply"]?.integer } == [1, 2] && first.fields["idempotent-replayed"] == nil)

            let again = try await post(items.reversed(), ["Idempotency-Key: k"], at: address)
            #expect(again.json["results"]?.array == Array(results.reversed()))
            #expect(again.fields["idempotent-replayed"] == "true")

            let refused = try await post(items, at: address)
            let error = try #require(refused.json["error"])
            #expect(refused.status == 422 && error["id"]?.string == "rate:@a" && error["index"]?.integer == 1)
            #expect(error["refusal"]?["balance"]?.integer == 2)
            #expect((3_000...3_600).contains(Int(refused.fields["retry-after"] ?? "") ?? 0))

            let read = try await post([item("usage:@a", #""query":"balance""#)], at: address)
            #expect(read.body == #"{"results":[{"id":"usage:@a","reply":1,"revision":1}]}"#)
        }
    }

    @Test func `the stored key tells a retry from another call`() async throws {
        try await run { (address) async throws in
            func send(_ command: String, _ hold: String, _ amounts: String, key: String, to id: String = "a:@t")
                async throws -> (status: Int, payment: String?)
            {
                let payload = #""command":"\#(command)","payload":{"hold":"attempt~\#(hold)",\#(amounts)}"#
                let fields = ["Idempotency-Key: \(key)", "Settlement-Key: paid"]
                let answer = try await post([item(id, payload)], kind: "ledger", fields, at: address)
                return (answer.status, (answer.json["error"] ?? answer.json)["payment"]?["outcome"]?.string)
            }
            let (shape, other) = (".all.0123456789abcdef", ".all.fedcba9876543210")
            #expect(try await send("reserve", "c~1" + shape, #""by":-5"#, key: "1") == (200, "unpaid"))
            #expect(try await send("settle", "c~1" + shape, #""by":-5"#, key: "paid") == (200, nil))
            #expect(try await send("reserve", "c~2" + shape, #""by":-9,"min":0"#, key: "2") == (422, "paid"))
            #expect(try await send("reserve", "c~3" + shape, #""by":-9"#, key: "3") == (200, "paid"))
            #expect(try await send("settle", "c~3" + shape, #""by":-9"#, key: "paid") == (409, "paid"))
            #expect(try await send("reserve", "c~4" + other, #""by":-5"#, key: "4") == (200, "other-call"))

            // Without a digest of the ledgers, the call's name and the sign decide.
            #expect(try await send("reserve", "c~1", #""by":-5"#, key: "1", to: "b:@t") == (200, "unpaid"))
            #expect(try await send("settle", "c~1", #""by":0"#, key: "paid", to: "b:@t") == (200, nil))
            #expect(try await send("reserve", "c~2", #""by":-1"#, key: "2", to: "b:@t") == (200, "paid"))
            #expect(try await send("reserve", "c~3", #""by":5"#, key: "3", to: "b:@t") == (200, "other-call"))

            // A reply that names no call, like those of release 0.7, decides nothing.
            _ = try await post([item("c:@t")], kind: "ledger", ["Idempotency-Key: paid"], at: address)
            #expect(try await send("reserve", "c~1", #""by":-5"#, key: "1", to: "c:@t") == (200, nil))
            #expect(try await post([item("d:@t")], ["Settlement-Key: paid"], at: address).status == 400)
        }
    }

    /// Reserves or settles 37 on the ledger `a:@t`, as one attempt of the same call.
    private func pay(_ command: String, attempt: Int, _ fields: [String], isAtomic: Bool = true, at address: String)
        async throws -> HTTPAnswer
    {
        let payload = #"{"hold":"attempt~call~\#(attempt)","by":-37}"#
        guard isAtomic else {
            let path = "/v1/entities/ledger/a:@t/\(command)"
            return try await HTTPAnswer.to("POST", path, fields, body: payload, at: address)
        }
        let part = item("a:@t", #""command":"\#(command)","payload":\#(payload)"#)
        return try await post([part], kind: "ledger", fields, at: address)
    }

    @Test(arguments: [nil, "auto~", "random-"], [true, false])
    func `a settlement is stored under its Settlement-Key`(keyPrefix: String?, isAtomic: Bool) async throws {
        try await run { (address) async throws in
            let call = ["Settlement-Key: call"]
            func settle(attempt: Int, request: Int) async throws -> HTTPAnswer {
                let key = keyPrefix.map { ["Idempotency-Key: \($0)\(request)"] } ?? []
                return try await pay("settle", attempt: attempt, call + key, isAtomic: isAtomic, at: address)
            }
            _ = try await pay("reserve", attempt: 1, call, at: address)
            #expect(try await settle(attempt: 1, request: 1).status == 200)
            let repeated = try await settle(attempt: 1, request: 2)
            #expect(repeated.status == 200 && repeated.fields["idempotent-replayed"] == "true")

            let retry = try await pay("reserve", attempt: 2, call, at: address)
            #expect(retry.json["payment"]?["outcome"]?.string == "paid")
            #expect(try await settle(attempt: 2, request: 3).status == 409)
        }
    }

    @Test(arguments: [true, false], [[], ["Idempotency-Key: auto~1-proxy"]])
    func `the settlement of an ordinary hold keeps its own key, if it has one`(isAtomic: Bool, proxyFields: [String])
        async throws
    {
        try await run { (address) async throws in
            for hold in ["input", "output", "call"] {
                let (path, payload) = ("/v1/entities/ledger/a:@t/", #"{"hold":"\#(hold)","by":-3}"#)
                func settle(_ fields: [String]) async throws -> HTTPAnswer {
                    guard isAtomic else {
                        return try await HTTPAnswer.to("POST", path + "settle", fields, body: payload, at: address)
                    }
                    let part = item("a:@t", #""command":"settle","payload":\#(payload)"#)
                    return try await post([part], kind: "ledger", fields, at: address)
                }
                _ = try await HTTPAnswer.to("POST", path + "reserve", [], body: payload, at: address)
                let own = hold == "call" ? proxyFields : ["Idempotency-Key: \(hold)"]
                #expect(try await settle(own + ["Settlement-Key: call"]).status == 200)
                #expect(try await settle(["Idempotency-Key: \(hold)"]).fields["idempotent-replayed"] == "true")
            }
        }
    }

    @Test(arguments: [true, false])
    func `a settlement that release 0.8 has stored under its Idempotency-Key counts once`(isAtomic: Bool) async throws {
        try await run { (address) async throws in
            let (own, both) = (["Idempotency-Key: own"], ["Idempotency-Key: own", "Settlement-Key: call"])
            _ = try await pay("reserve", attempt: 1, [], at: address)
            #expect(try await pay("settle", attempt: 1, own, isAtomic: isAtomic, at: address).status == 200)
            let repeated = try await pay("settle", attempt: 1, both, isAtomic: isAtomic, at: address)
            #expect(repeated.status == 200 && repeated.fields["idempotent-replayed"] == "true")

            _ = try await pay("reserve", attempt: 2, [], at: address)
            #expect(try await pay("settle", attempt: 2, both, isAtomic: isAtomic, at: address).status == 409)
        }
    }

    @Test(arguments: [
        RequestFailure(.notCommitted, .unavailable, "stuck"), RequestFailure(.unknown, .timedOut, "late"),
    ])
    func `a settlement has an unknown outcome if its own key cannot be looked up`(failure: RequestFailure) throws {
        let own = try RequestID(key: "own")
        let choice = try SettlementKey("call").choice(beside: own, stored: [.failed(failure)])
        let reported = #expect(throws: RequestFailure.self) { try choice.get() }
        #expect(reported?.outcome == .unknown)
    }

    @Test(arguments: ["counter", "ledger"])
    func `the only limit of an add is an error if the amount moves away from it`(kind: String) async throws {
        let cases = [
            (#"{"by":37,"min":0}"#, 400), (#"{"max":99, "by" : -1}"#, 400), (#"{"by":-1,"min":-99}"#, 200),
            (#"{"by":1,"max":999}"#, 200), (#"{"by":1,"min":0,"max":999}"#, 200), (#"{"by":1,"min":null}"#, 200),
        ]
        try await run { (address) async throws in
            for (payload, status) in cases {
                let fields = #""command":"add","payload":\#(payload)"#
                let atomic = try await post([item("a:@t", fields)], kind: kind, at: address)
                #expect(atomic.status == status, "\(atomic)")
                let single = try await HTTPAnswer.to(
                    "POST", "/v1/entities/\(kind)/a:@t/add", body: payload, at: address)
                #expect(single.status == status, "\(single)")
                let body = #"{"requests":[{"kind":"\#(kind)","id":"a:@t",\#(fields)}]}"#
                let batch = try await HTTPAnswer.to("POST", "/v1/batch", body: body, at: address)
                #expect(batch.json["results"]?[0]?["status"] == .integer(Int64(status)), "\(batch)")
            }
        }
    }

    @Test func `a stored refusal with a wait asks for a new key`() async throws {
        try await run { (address) async throws in
            let payload = #"{"by":1,"max":1,"expiresIn":3600}"#
            let fields = #""command":"add","payload":\#(payload)"#
            _ = try await post([item("a:@t", fields)], at: address)
            let batch = #"{"requests":[{"kind":"counter","id":"a:@t","key":"3",\#(fields)}]}"#
            let refusals = [
                try await post([item("a:@t", fields)], ["Idempotency-Key: 1"], at: address),
                try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/a:@t/add", ["Idempotency-Key: 2"], body: payload, at: address),
                try await HTTPAnswer.to("POST", "/v1/batch", body: batch, at: address),
            ]
            for refusal in refusals { #expect(refusal.body.contains("needs a new key"), "\(refusal)") }
            let unstored = try await post([item("a:@t", fields)], at: address)
            #expect(unstored.status == 422 && !unstored.body.contains("new key"))
        }
    }

    @Test func `each broken rule has an error that names it`() async throws {
        let first = item("a:@t")
        let cases: [(items: [String], status: Int, words: String)] = [
            ([], 400, "is empty"), ([first, item("b")], 400, "has no tag"),
            ([first, item("b:@u")], 400, "different tags"),
            ([first, first], 400, "twice"), ((0...100).map { item("\($0):@t") }, 413, "the limit is 100"),
            ((0..<9).map { item("\($0 % 7):@t") }, 400, "“0:@t” twice"),
            ([first, item("b:@t", #""query":"balance""#)], 400, "both commands and queries"),
            ([first, item("b:@t", #""command":"add","key":"k""#)], 400, "key"),
            ([first, item("b:@t", #""command":"double""#)], 404, "b:@t"),
            ([first, item("b:@t", #""command":"increment","payload":{"by":1,"ifRevision":3}"#)], 400, "ifRevision"),
            ([first, item("b:@t", #""command":"set","payload":{"to":1},"ifRevision":3"#)], 412, "b:@t"),
        ]
        try await run { (address) async throws in
            for (items, status, words) in cases {
                let response = try await post(items, at: address)
                #expect(response.status == status && response.body.contains(words), "\(response)")
            }
            let untagged = try await post([item("a:@t", #""command":"clear""#)], kind: "note", at: address)
            #expect(untagged.status == 400 && untagged.body.contains("--tagged-kinds note"))
            #expect(try await post([first], ["If-Match: \"0\""], at: address).status == 400)
            #expect(try await post([first], at: address).body.contains(#""reply":1,"#))
        }
    }

    @Test func `a wait covers the messages of every command`() async throws {
        try await run { (address) async throws in
            let sent = item("a:@t", #""command":"add","payload":{"by":-1,"also":[{"id":"x","by":1}]}"#)
            let lost = item("b:@t", #""command":"add","payload":{"by":-1,"also":[{"id":"y","by":1,"hold":"none"}]}"#)
            let response = try await post([sent, lost], kind: "ledger", query: "?wait=60", at: address)
            #expect(response.status == 202, "\(response)")
            #expect(response.json["results"]?.array?.map { $0["unfinished"]?.string != nil } == [false, true])
            #expect(try await HTTPAnswer.to("GET", "/v1/entities/ledger/x", at: address).body.contains(#""balance":1"#))
        }
    }

    @Test func `a token must allow every command and its targets`() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var list = AccessTokens()
        let limits = AccessLimits(kinds: ["ledger"], commands: ["add"], prefixes: ["mine"])
        let fields = [AccessRole.read, .write].map {
            [
                "Authorization: Bearer \(list.create(name: "\($0)", role: $0, limits: $0 == .read ? AccessLimits() : limits, created: "2026-01-01T00:00:00Z") ?? "")"
            ]
        }
        try Data(try JSON.encode(list)).write(to: file)
        try await run(tokens: file.path) { (address) async throws in
            let own = item("mine:@t")
            let forbidden = [
                item("other:@t"), item("mine2:@t", #""command":"release","payload":{"hold":"h"}"#),
                item("mine2:@t", #""command":"add","payload":{"by":1,"also":[{"id":"other","by":1}]}"#),
            ]
            for other in forbidden {
                #expect(try await post([own, other], kind: "ledger", fields[1], at: address).status == 403)
            }
            #expect(try await post([own], kind: "ledger", fields[0], at: address).status == 403)
            #expect(try await post([item("a:@t", #""query":"balance""#)], fields[0], at: address).status == 200)
            #expect(try await post([own], kind: "ledger", fields[1], at: address).body.contains(#""revision":1}"#))
        }
    }
}
