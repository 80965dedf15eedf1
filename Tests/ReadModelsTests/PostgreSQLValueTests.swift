import Foundation
import HoldfastPostgreSQL
import TestSupport
import Testing

@Suite(.queued) struct PostgreSQLValueTests {
    private struct Label: PostgreSQLValue { var postgreSQLText: String }

    private struct Word: PostgreSQLValue, LosslessStringConvertible {
        var description: String

        init(_ text: String) { description = text }
    }

    @Test func `values read their own text back, also those of an application's types`() {
        #expect(Bool(postgreSQLText: "t") == true && true.postgreSQLText == "true")
        #expect(Word("word").postgreSQLText == "word")
        let values: [any PostgreSQLValue] = [
            "text", 1, Int16(1), Int32(1), Int64(1), 1.5, UUID(), Decimal(1), Data([1]),
            Date(timeIntervalSince1970: 0), Label(postgreSQLText: "label"), Word("word"),
        ]
        for value in values {
            let text = value.postgreSQLText
            let read = type(of: value).init(postgreSQLText: text)?.postgreSQLText
            #expect(read == text)
        }
    }
}
