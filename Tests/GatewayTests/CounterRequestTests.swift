import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct CounterRequestTests {
    private static let path = "/v1/entities/counter/a"

    @Test func `sixty-four callers against a quota of 1,000 get 1,000 grants, with one call each`() async throws {
        try await GatewayStage.runNode { address in
            let answers = try await withThrowingTaskGroup(of: [HTTPAnswer].self) { group in
                for _ in 0..<64 {
                    group.addTask {
                        var answers: [HTTPAnswer] = []
                        for _ in 0..<20 {
                            answers.append(
                                try await .to("POST", Self.path + "/add", body: #"{"by":1,"max":1000}"#, at: address))
                        }
                        return answers
                    }
                }
                return try await group.reduce([], +)
            }
            #expect(answers.compactMap { $0.json["reply"]?.integer }.sorted() == Array(1...1_000))
            let refusal: JSONValue = ["balance": 1_000, "by": 1, "max": 1_000]
            #expect(answers.count { $0.status == 422 && $0.json["error"]?["refusal"] == refusal } == 280)
        }
    }

    @Test func `increment refuses the members of add, and ignores others as before`() async throws {
        try await GatewayStage.runNode { address in
            for member in ["min", "max", "expiresIn", "Max", "EXPIRESIN", "expires_in", "Minimum"] {
                let answer = try await HTTPAnswer.to(
                    "POST", Self.path + "/increment", body: #"{"by":1,"\#(member)":5}"#, at: address)
                #expect(answer.status == 400 && answer.errorCode == "unknown-member", "\(answer)")
                #expect(answer.message.contains("“\(member)”") && answer.message.contains("“add”"), "\(answer)")
            }
            let other = try await HTTPAnswer.to(
                "POST", Self.path + "/increment", body: #"{"by":1,"note":5}"#, at: address)
            #expect(other.json["reply"] == 1 && other.json["ignored"] == ["note"])
        }
    }

    @Test func `increment rejects a key or revision that has no effect, and lists a caller's own fields`() async throws
    {
        try await GatewayStage.runNode { address in
            func increment(_ body: String, _ headers: [String] = []) async throws -> HTTPAnswer {
                try await .to("POST", Self.path + "/increment", headers, body: body, at: address)
            }
            for field in ["key", "Key", "ifRevision", "IFREVISION"] {
                let answer = try await increment(#"{"by":1,"\#(field)":"x"}"#)
                #expect(answer.status == 400 && answer.errorCode == "unknown-member", "\(answer)")
            }
            let proxied = try await increment(#"{"by":1,"key":"k"}"#, ["Idempotency-Key: auto~1-4711"])
            #expect(proxied.status == 400 && proxied.errorCode == "unknown-member", "\(proxied)")
            let repeated = try await increment(#"{"by":1,"id":"a","key":"k","Max":null}"#, ["Idempotency-Key: k"])
            #expect(repeated.json["reply"] == 1 && repeated.json["ignored"] == ["Max", "id", "key"], "\(repeated)")
            let own = try await increment(#"{"by":1,"id":"event-17","kind":"download","query":"shoes","payload":{}}"#)
            #expect(own.json["reply"] == 2 && own.json["ignored"] == ["id", "kind", "payload", "query"], "\(own)")
            let keyed = try await increment(#"{"by":1,"key":"photo.png"}"#, ["Idempotency-Key: other"])
            #expect(keyed.json["reply"] == 3 && keyed.json["ignored"] == ["key"], "\(keyed)")
            #expect(try await !increment(#"{"by": 1}"#).body.contains("ignored"))

            let items = ["key", "ttl"].map {
                #"{"kind":"counter","id":"a","command":"increment","payload":{"by":1,"\#($0)":"x"}}"#
            }
            let batch = try await HTTPAnswer.to(
                "POST", "/v1/batch", body: #"{"requests":[\#(items.joined(separator: ","))]}"#, at: address)
            let results = try #require(batch.json["results"]?.array)
            #expect(results[0]["status"] == 400)
            #expect(results[1]["body"]?["ignored"] == ["ttl"])
        }
    }

    @Test func `an erasure of too many entities says how to divide it`() async throws {
        try await GatewayStage.runNode { address in
            let answer = try await HTTPAnswer.to("DELETE", "/v1/entities/counter?prefix=a&count=150000", at: address)
            #expect(answer.status == 400 && answer.message.contains("Narrow prefix or where"), "\(answer)")
        }
    }

    @Test func `a caller learns when its window ends`() async throws {
        try await GatewayStage.runNode { address in
            func add(_ body: String, to path: String = Self.path) async throws -> HTTPAnswer {
                try await .to("POST", path + "/add", body: body, at: address)
            }
            let call = #"{"by":1,"max":1,"expiresIn":3600}"#
            #expect(try await add(call).status == 200)
            let refused = try await add(call)
            let seconds = try #require(refused.fields["retry-after"].flatMap { Int($0) }, "\(refused)")
            #expect(refused.status == 422 && (3_000...3_601).contains(seconds))
            let end = try #require(refused.json["error"]?["refusal"]?["expiresAt"]?.integer)
            let timers = try await HTTPAnswer.to("GET", "/v1/timers/counter/a", at: address)
            #expect(timers.json["timers"]?[0]?["due"]?.string == Timestamp.iso8601(milliseconds: end), "\(timers)")
            let left = try #require(timers.json["timers"]?[0]?["dueInMilliseconds"]?.integer, "\(timers)")
            #expect((3_000_000...3_601_000).contains(left))
            let quota = try await add(#"{"by":2,"max":1}"#, to: "/v1/entities/counter/b")
            #expect(quota.status == 422 && quota.fields["retry-after"] == nil)
        }
    }

    @Test func `the paths in the response to a wrong path work`() async throws {
        try await GatewayStage.runNode { address in
            let answer = try await HTTPAnswer.to("GET", "/v1/counters/hits", at: address)
            let calls = answer.message.matches(of: /(GET|POST) ([\w\/]+)/)
            #expect(answer.status == 404 && calls.count == 2, "\(answer)")
            for call in calls {
                let body = call.1 == "POST" ? #"{"by":1}"# : nil
                #expect(try await HTTPAnswer.to(String(call.1), String(call.2), body: body, at: address).status == 200)
            }
        }
    }

    @Test func `a misspelt member is refused with the right names`() async throws {
        try await GatewayStage.runNode { address in
            let add = try await HTTPAnswer.to("POST", Self.path + "/add", body: #"{"by":1,"maximum":5}"#, at: address)
            #expect(add.errorCode == "unknown-member" && add.message.contains("by, min, max, expiresIn"), "\(add)")
            let body = #"{"all":true,"handlr":"mail"}"#
            let retry = try await HTTPAnswer.to("POST", "/v1/outbox/retry", body: body, at: address)
            #expect(retry.status == 400 && retry.message.contains("“handler”"), "\(retry)")
        }
    }
}
