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
            for member in ["min", "max", "expiresIn"] {
                let answer = try await HTTPAnswer.to(
                    "POST", Self.path + "/increment", body: #"{"by":1,"\#(member)":5}"#, at: address)
                #expect(answer.status == 400 && answer.errorCode == "unknown-member", "\(answer)")
                #expect(answer.message.contains("“\(member)”") && answer.message.contains("“add”"), "\(answer)")
            }
            let other = try await HTTPAnswer.to(
                "POST", Self.path + "/increment", body: #"{"by":1,"note":5}"#, at: address)
            #expect(other.json["reply"] == 1)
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
            let quota = try await add(#"{"by":2,"max":1}"#, to: "/v1/entities/counter/b")
            #expect(quota.status == 422 && quota.fields["retry-after"] == nil)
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
