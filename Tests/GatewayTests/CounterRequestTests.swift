import HoldfastJSON
import TestSupport
import Testing

@Suite(.queued, .timeLimit(.minutes(2))) struct CounterRequestTests {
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
}
