import HoldfastEntities
import HoldfastJSON
import TestSupport
import Testing

@Suite(.queued) struct CounterCodingTests {
    private func holdsTogether<Value: Codable & Sendable & Equatable>(_ value: Value) throws {
        let bytes = try JSON.encode(value)
        #expect(try JSONCoder<Value>().encode(value) == bytes)
        #expect(try JSONCoder<Value>().decode(bytes) == value)
        #expect(try JSON.decode(Value.self, from: bytes) == value)
    }

    @Test(arguments: [Int64.min, -1, 0, 1, 10, 123_456_789, .max])
    func `the counter's handwritten JSON equals that of Codable`(_ number: Int64) throws {
        var counter = Counter()
        counter.balance = number
        try holdsTogether(counter)
        try holdsTogether(Counter.Event.incremented(by: number))
        try holdsTogether(Counter.Increment(by: number))
        try holdsTogether(Counter.Balance())
    }

    @Test func `the counter's stored JSON never changes`() throws {
        #expect(try JSONCoder<Counter.Event>().encode(.incremented(by: 5)) == Array(#"{"incremented":{"by":5}}"#.utf8))
        #expect(try JSONCoder<Counter>().encode(Counter()) == Array(#"{"balance":0}"#.utf8))
    }

    @Test(arguments: [#"{"by": 7}"#, #"{"by":7,"x":1}"#, #"{"by":-0}"#, #"{"by":7.0}"#, #"{"by":7e1}"#, " {\"by\":7}"])
    func `other spellings are decoded as by Codable`(_ text: String) throws {
        let bytes = Array(text.utf8)
        #expect(try JSONCoder<Counter.Increment>().decode(bytes) == JSON.decode(Counter.Increment.self, from: bytes))
        let event = Array("{\"incremented\":\(text.trimmingPrefix(" "))}".utf8)
        #expect(try JSONCoder<Counter.Event>().decode(event) == JSON.decode(Counter.Event.self, from: event))
    }

    @Test(arguments: [
        #"{"by":01}"#, #"{"by":}"#, #"{"by":-}"#, #"{"by":-9223372036854775809}"#, #"{"by":"1"}"#, #"{"by":1.5}"#,
        #"{"by":9223372036854775808}"#, "{}", "[]", "1",
    ])
    func `an invalid increment gets the same error from both decoders`(_ text: String) {
        let bytes = Array(text.utf8)
        let direct = #expect(throws: JSONError.self) { try JSONCoder<Counter.Increment>().decode(bytes) }
        let plain = #expect(throws: JSONError.self) { try JSON.decode(Counter.Increment.self, from: bytes) }
        #expect(direct?.description == plain?.description)
    }
}
