import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct TextTableTests {
    @Test func `columns are as wide as their widest cell`() {
        var table = TextTable(("NODE", .right), ("NAME", .left), ("OWNS", .right))
        table.add("1", "node-1", "4")
        table.add("12", "x", "1000")
        #expect(
            table.lines == [
                "NODE  NAME    OWNS",
                "   1  node-1     4",
                "  12  x       1000",
            ])
    }

    @Test func `no line ends with blanks`() {
        var table = TextTable(("SHARD", .left), ("BEHIND", .left))
        table.add("counter/0", "")
        #expect(table.lines == ["SHARD      BEHIND", "counter/0"])
    }

    @Test func `a table that is too wide is truncated where its text is longest`() {
        var table = TextTable(("NAME", .left), ("ADDRESS", .left), ("COUNT", .right))
        table.add("short", "a-host-with-a-long-name.example:7400", "1234567890")
        #expect(table.lines(within: 40, hasColor: false).allSatisfy { $0.count <= 40 })
        #expect(table.lines(within: 40, hasColor: false)[1].hasSuffix("…  1234567890"))
        // Numbers are never cut, however narrow it is.
        #expect(table.lines(within: 10, hasColor: false)[1].hasSuffix("1234567890"))
    }

    @Test func `colour codes enclose a cell's text, but not its padding`() {
        var table = TextTable(("NODE", .right), ("STATUS", .left))
        table.style("STATUS") { $0 == "down" ? .red : nil }
        table.add("1", "down")
        table.add("2", "up")
        #expect(table.lines(within: nil, hasColor: true)[1...] == ["   1  \u{1B}[31mdown\u{1B}[0m", "   2  up"])
    }

    @Test func `an empty table prints only its titles`() {
        #expect(TextTable(("A", .left), ("B", .right)).lines == ["A  B"])
    }
}

@Suite(.queued) struct ProgressBarTests {
    @Test func `a progress bar shows the part that is done and the time left`() {
        let line = ProgressBar.line("copying", .bytes, 512 << 20, of: 2048 << 20, after: .seconds(2))
        #expect(line == "copying  [#####···············]  25 %  512 of 2,048 MiB  6 s left")
    }

    @Test func `a total that is not known is left out`() {
        #expect(
            ProgressBar.line("reading", .count("entries"), 1_234_567, of: nil, after: .zero)
                == "reading  1,234,567 entries")
    }

    @Test func `progress beyond the total is shown as the total`() {
        let line = ProgressBar.line("reading", .count("entries"), 11, of: 10, after: .seconds(5))
        #expect(line == "reading  [####################]  100 %  10 of 10 entries")
    }

    @Test func `a long time is shown in minutes`() {
        #expect(ProgressBar.line("r", .count("x"), 10, of: 100, after: .seconds(60)).hasSuffix("9 min left"))
    }
}
