import Testing

@testable import HoldfastJournal

@Suite struct JSONArrayTests {
    private func split(_ text: String) -> [String] {
        JSONArray.elements(Array(text.utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `elements are split where they end`() {
        #expect(split("[]") == [])
        #expect(split(#"[{"a":{"by":[1,2]}}]"#) == [#"{"a":{"by":[1,2]}}"#])
        #expect(split(#" [ 1 , "x,]\"}" ,[ 2,3 ], null ] "#) == ["1", #""x,]\"}""#, "[ 2,3 ]", "null"])
    }

    @Test(arguments: ["", "7", "{}", "[1", "[\"", "[\"\\", "]"])
    func `what is no array has no elements`(text: String) {
        #expect(split(text) == [])
    }
}
