import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastExpressions

@Suite(.queued) struct ExpressionTextTests {
    @Test func `any sequence of tokens is analyzed without a trap`() {
        let words = "( ) , id 5 'a' ifnull json_extract state -> ->> || - < = IN BETWEEN AND NOT IS CASE END".split(
            separator: " ")
        var random = RandomGenerator(seed: 1)
        for _ in 0..<5_000 {
            let text = (0..<Int.random(in: 0...9, using: &random)).map { _ in words.randomElement(using: &random)! }
                .joined(separator: " ")
            #expect(CheckedExpression(text).text.sql == text)
        }
    }

    @Test func `deep nesting is analyzed in bounded time`() {
        func nested(_ depth: Int) -> String {
            String(repeating: "ifnull(", count: depth) + "n" + String(repeating: ",0)", count: depth) + " < '1'"
        }
        #expect(CheckedExpression(nested(100)).text.comparedMembers.map(\.name) == ["n"])
        #expect(CheckedExpression(nested(10_000)).text.comparedMembers.isEmpty)
    }
}
