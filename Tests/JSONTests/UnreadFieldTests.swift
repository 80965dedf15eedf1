import HoldfastJSON
import TestSupport
import Testing

@Suite(.queued) struct UnreadFieldTests {
    private struct Line: Codable { var count: Int? }

    private struct Order: Codable {
        var lines: [Line]?
        var byCustomer: [String: Line]?
        var anything: JSONValue?
        var price: Price?
    }

    /// Writes a constant that it never reads.
    private struct Price: Codable {
        init(from decoder: any Decoder) throws {}
        func encode(to encoder: any Encoder) throws { try ["currency": "EUR"].encode(to: encoder) }
    }

    @Test(arguments: [
        (#"{"lines":[{"count":1}],"anything":{"a":{"b":1}}}"#, [String]()),
        (#"{"tip":5,"note":{"a":1},"gift":null}"#, ["note", "tip"]),
        (#"{"lines":[{},{"note":"a"},{"note":"b"}]}"#, ["lines.*.note"]),
        (#"{"byCustomer":{"jane@example.com":{"note":"a"}}}"#, ["byCustomer.*.note"]),
        (#"{"byCustomer":{"a":{},"b":{"x.y":1}}}"#, ["byCustomer.*.x.y"]),
        (#"{"price":{"currency":"EUR"}}"#, []),
        (#"{"price":{"currency":"USD"}}"#, ["price.currency"]),
    ])
    func `each lost field is reported by a path that removes it`(json: String, paths: [String]) throws {
        let coder = JSONCoder<Order>()
        #expect(try coder.unreadFields(in: Array(json.utf8)) == paths)
        let rest = try paths.reduce(JSONValue.parse(json)) { $0.removingField($1) }
        #expect(try coder.unreadFields(in: rest.serialized()) == [])
        #expect(try coder.encode(coder.decode(rest.serialized())) == coder.encode(coder.decode(Array(json.utf8))))
    }
}
