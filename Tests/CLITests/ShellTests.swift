import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct ShellTests {
    /// What the shell shows after these bytes, with a bar for the cursor; an accepted line ends in ⏎.
    private func type(_ bytes: String, history: [String] = []) -> String {
        var keys = KeyReader()
        var line = EditedLine(history: history, words: ["get", "events", "exit", "members"])
        for byte in bytes.utf8 {
            guard let key = keys.feed(byte) else { continue }
            switch line.handle(key) {
            case .editing, .clear: continue
            case .line(let text): return text + "⏎"
            case .cancelled: return "^C"
            case .end: return "^D"
            }
        }
        return String(line.characters[..<line.cursor]) + "|" + String(line.characters[line.cursor...])
    }

    @Test func `typed characters appear in the line, including non-ASCII ones`() {
        #expect(type("get zoë 🐢\r") == "get zoë 🐢⏎")
    }

    @Test func `the cursor moves, and characters are inserted at it`() {
        #expect(type("ac\u{1B}[Db") == "ab|c")
        #expect(type("abc\u{01}x") == "x|abc")
        #expect(type("abc\u{1B}[H\u{1B}[3~") == "|bc")
        #expect(type("abc\u{1B}OD\u{7F}") == "a|c")
        #expect(type("abc\u{1B}[D\u{05}d") == "abcd|")
    }

    @Test func `Ctrl-W deletes a word, and Ctrl-K and Ctrl-U delete up to an end of the line`() {
        #expect(type("get one two \u{17}") == "get one |")
        #expect(type("get one\u{1B}[D\u{1B}[D\u{0B}") == "get o|")
        #expect(type("get one\u{15}") == "|")
    }

    @Test func `browsing the history keeps the line that is being typed`() {
        #expect(type("n\u{1B}[A", history: ["a", "b"]) == "b|")
        #expect(type("n\u{1B}[A\u{1B}[A\u{1B}[A", history: ["a", "b"]) == "a|")
        #expect(type("n\u{1B}[A\u{1B}[B", history: ["a", "b"]) == "n|")
    }

    @Test func `Tab completes a first word`() {
        #expect(type("g\t") == "get |")
        #expect(type("e\t") == "e|")
        #expect(type("ev\t") == "events |")
        #expect(type("get e\t") == "get e|")
    }

    @Test func `Ctrl-C throws a line away, Ctrl-D ends an empty one`() {
        #expect(type("abc\u{03}") == "^C")
        #expect(type("\u{04}") == "^D")
        #expect(type("abc\u{01}\u{04}") == "|bc")
    }

    @Test func `a key that is not known, and broken UTF-8, change nothing`() {
        #expect(type("a\u{1B}[15~b") == "ab|")
        var keys = KeyReader()
        for byte: UInt8 in [0xFF, 0xFE, 0xFF, 0xFE] { #expect(keys.feed(byte) == nil) }
        #expect(keys.feed(UInt8(ascii: "a")) == .character("a"))
    }

    @Test func `words are split at blanks outside quotes`() throws {
        #expect(try ShellInterpreter.words("  get   alice ") == ["get", "alice"])
        #expect(try ShellInterpreter.words(#"get "two words" "a\"b" """#) == ["get", "two words", "a\"b", ""])
        #expect(throws: CommandFailure.self) { try ShellInterpreter.words(#"get "open"#) }
        #expect(try ShellInterpreter.words("") == [])
        #expect(
            try ShellInterpreter.words(#"send account "two words" deposit  {"note": "a b\"c"} "#)
                == ["send", "account", "two words", "deposit", #"{"note": "a b\"c"}"#])
        #expect(try ShellInterpreter.words("send account alice close ") == ["send", "account", "alice", "close"])
    }
}

@Suite(.queued) struct TerminalTests {
    @Test func `colour is used only on terminals that allow it`() {
        #expect(Terminal.hasColor(isTerminal: true, environment: [:]))
        #expect(!Terminal.hasColor(isTerminal: false, environment: [:]))
        #expect(!Terminal.hasColor(isTerminal: true, environment: ["NO_COLOR": "1"]))
        #expect(Terminal.hasColor(isTerminal: true, environment: ["NO_COLOR": ""]))
        #expect(!Terminal.hasColor(isTerminal: true, environment: ["TERM": "dumb"]))
    }
}
