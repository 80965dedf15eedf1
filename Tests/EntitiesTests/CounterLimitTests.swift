import HoldfastEntities
import HoldfastJSON
import TestSupport
import Testing

@Suite(.queued) struct CounterLimitTests {
    private func counter(_ balance: Int64) -> Counter {
        var counter = Counter()
        counter.balance = balance
        return counter
    }

    /// Balance, amount, and the balance after it within 0 to 10; nil if it is refused.
    private static let steps: [(Int64, Int64, Int64?)] = [
        (9, 1, 10), (10, 1, nil), (1, -1, 0), (0, -1, nil), (20, -1, 19), (20, 1, nil), (-5, 1, -4), (-5, -1, nil),
        (20, 0, 20), (-5, 0, -5), (-5, 16, nil), (20, -21, nil), (.max, 1, nil), (.min, -1, nil), (.min, .max, -1),
    ]

    @Test(arguments: steps)
    func `a step is refused only if it crosses the limit in its own direction`(balance: Int64, by: Int64, sum: Int64?)
        throws
    {
        let add = Counter.Add(by: by, min: 0, max: 10)
        guard let sum else {
            let refusal = Counter.OutOfRange(balance: balance, by: by, min: by < 0 ? 0 : nil, max: by > 0 ? 10 : nil)
            #expect(throws: refusal) { try add.decide(counter(balance)) }
            return
        }
        #expect(try add.decide(counter(balance)) == Decision(.incremented(by: by), reply: sum))
    }

    @Test func `without limits, the bounds are those of 64 bits`() {
        #expect(throws: Counter.OutOfRange(balance: .max, by: 1)) {
            try Counter.Add(by: 1).decide(counter(.max))
        }
        #expect(throws: Counter.OutOfRange(balance: -1, by: .min)) {
            try Counter.Add(by: .min).decide(counter(-1))
        }
    }

    @Test func `a refusal names the balance and the bound`() {
        #expect(
            "\(Counter.OutOfRange(balance: 10, by: 1, max: 10))"
                == "10 + 1 is above the maximum of 10; the balance stays 10")
        #expect(
            "\(Counter.OutOfRange(balance: 1, by: -2, min: 0))"
                == "1 - 2 is below the minimum of 0; the balance stays 1")
    }

    private static let balances: [Int64] = [.min, .min + 1, -1, 0, 1, .max - 1, .max]

    @Test(arguments: balances, balances)
    func `the events of set lead from any balance to any other`(before: Int64, after: Int64) {
        var counter = counter(before)
        let decision = Counter.SetBalance(to: after).decide(counter)
        for event in decision.events { counter.apply(event) }
        #expect(decision.reply == before && counter.balance == after && (1...3).contains(decision.events.count))
    }

    @Test(arguments: [Counter.Add(by: 1), Counter.Add(by: -1, min: .min, max: .max, expiresIn: 60)])
    func `add is encoded as by Codable`(add: Counter.Add) throws {
        let bytes = try JSON.encode(add)
        #expect(try JSONCoder<Counter.Add>().encode(add) == bytes && JSONCoder<Counter.Add>().decode(bytes) == add)
    }

    @Test(arguments: [
        (#"{"by":1,"min":2,"max":1}"#, "`min`"), (#"{"by":1,"expiresIn":0}"#, "`expiresIn`"),
        (#"{"by":1,"expiresIn":9223372036854775807}"#, "`expiresIn`"), (#"{"by":1,"maximum":1}"#, "`maximum`"),
    ])
    func `invalid limits are refused, and the error names the member`(text: String, member: String) {
        let error = #expect(throws: JSONError.self) {
            try JSONCoder<Counter.Add>().decode(Array(text.utf8), isWhole: true)
        }
        #expect(error?.description.hasPrefix(member) == true)
    }
}
