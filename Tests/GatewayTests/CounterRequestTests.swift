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

    @Test func `increment is another name of add, also under a key`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            func post(_ name: String, _ body: String, _ headers: [String] = []) async throws -> HTTPAnswer {
                try await .to("POST", "\(Self.path)/\(name)", headers, body: body, at: address)
            }
            for name in ["increment", "add", "increment"] {
                #expect(try await post(name, #"{"by":1}"#, ["Idempotency-Key: k"]).json["reply"] == 1)
            }
            #expect(try await post("increment", #"{"by":1,"max":1}"#).status == 422)
            #expect(try await post("increment", #"{"by":1,"max":2}"#).json["reply"] == 2)
        }
    }

    @Test(arguments: ["increment", "add", "balance"])
    func `an unknown field or parameter is an error`(name: String) async throws {
        let amount = name == "balance" ? "" : #""by":1,"#
        try await GatewayStage.runNode { address in
            for field in ["limit", "Max", "expires_in", "key", "ifRevision", "note"] {
                let body = #"{\#(amount)"\#(field)":5}"#
                let answer = try await HTTPAnswer.to("POST", "\(Self.path)/\(name)", body: body, at: address)
                #expect(answer.status == 400 && answer.errorCode == "unknown-member", "\(answer)")
            }
            let body = name == "balance" ? "{}" : #"{"by":1}"#
            let answer = try await HTTPAnswer.to("POST", "\(Self.path)/\(name)?limit=5", body: body, at: address)
            #expect(answer.status == 400, "\(answer)")
            #expect(try await HTTPAnswer.to("GET", Self.path + "/balance", at: address).json["reply"] == 0)
        }
    }

    @Test func `a refusal starts a window if none is running`() async throws {
        try await GatewayStage.runNode { address in
            func post(_ name: String, _ body: String) async throws -> HTTPAnswer {
                try await .to("POST", "\(Self.path)/\(name)", body: body, at: address)
            }
            #expect(try await post("set", #"{"to":5}"#).json["expiresIn"] == nil)
            let refused = try await post("add", #"{"by":1,"max":5,"expiresIn":1}"#)
            #expect(refused.status == 422 && refused.fields["retry-after"] == "1", "\(refused)")
            try await wait("the window's end") { try await post("balance", "{}").json["reply"] == 0 }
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
            #expect(try await add(call).json["expiresIn"] == 3_600)
            let read = try await HTTPAnswer.to("GET", Self.path + "/balance", at: address)
            #expect((3_000...3_600).contains(read.json["expiresIn"]?.integer ?? 0), "\(read)")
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
