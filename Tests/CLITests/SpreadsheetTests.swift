import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct SpreadsheetTests {
    @Test func `numbers and ordinary texts are plain cells`() {
        let row = Spreadsheet.row(["acme:2026-12", -5, 2.5, .null, true, "a,\"b\"", [1, 2]])
        #expect(row == #""acme:2026-12","-5",2.5,,true,"a,""b""","[1,2]""#)
    }

    @Test func `a control character is a term of a formula, so that the text keeps it`() {
        #expect(Spreadsheet.row(["a\r\u{200F}"]) == #""=""a""&CHAR(13)&""""&UNICHAR(8207)&""""""#)
    }

    @Test(arguments: [
        "007", "7.0", "+4930", "=1+1", "@a", "-", "2026-12", "Dec-1", "Mon Jan 5 2026", "TRUE", " a", "a ", "'a", "",
    ])
    func `a text that a spreadsheet would change is a formula of that text`(text: String) {
        #expect(Spreadsheet.row([.string(text)]) == "\"=\"\"\(text)\"\"\"")
    }

    @Test func `no text can end its formula's literal`() {
        let row = Spreadsheet.row(["1\\\"\u{301}&A1"])
        #expect(row == "\"=\"\"1\"\"&CHAR(92)&\"\"\"\"&CHAR(34)&\"\"\u{301}&A1\"\"\"")
    }

    @Test func `an integer of more than 15 digits is not rounded`() {
        let row = Spreadsheet.row([999_999_999_999_999, 9_007_199_254_740_993])
        #expect(row == "999999999999999,\"=\"\"9007199254740993\"\"\"")
    }
}
