import TestSupport
import Testing

@testable import HoldfastJournal

@Suite(.queued) struct JSONArrayTests {
    private func split(_ text: String) -> [String] {
        JSONArray.elements(Array(text.utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `an array is split at the ends of its elements`() {
        #expect(split("[]") == [])
        #expect(split(#"[{"a":{"by":[1,2]}}]"#) == [#"{"a":{"by":[1,2]}}"#])
        #expect(split(#" [ 1 , "x,]\"}" ,[ 2,3 ], null ] "#) == ["1", #""x,]\"}""#, "[ 2,3 ]", "null"])
    }

    @Test(arguments: ["", "7", "{}", "[1", "[\"", "[\"\\", "]"])
    func `JSON that is not an array has no elements`(text: String) {
        #expect(split(text) == [])
    }
}
