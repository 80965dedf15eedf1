import Foundation
import Logging
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct LineLogHandlerTests {
    // An eighth of a second is exact in binary, so nothing is rounded.
    private let time = Date(timeIntervalSince1970: 1_772_366_400.125)

    @Test func `a log event is one line with sorted metadata`() {
        let line = LineLogHandler.line(
            time, .info, "the journal is open", ["path": "data/1", "groups": "11", "error": "no such file"])
        #expect(
            line == #"2026-03-01T12:00:00.125Z INFO    the journal is open error="no such file" groups=11 path=data/1"#
        )
    }

    @Test func `untrusted text cannot break a log line`() {
        let line = LineLogHandler.line(time, .warning, "a\nb", ["x": "\u{1B}[2J \"q\""])
        #expect(line == #"2026-03-01T12:00:00.125Z WARNING a\u{a}b x="\u{1b}[2J \"q\"""#)
    }
}

/// A node must not wait for a log reader that is slow or has stopped.
@Suite(.queued) struct LogOutputTests {
    private func pipe() throws -> (reader: Int32, writer: Int32) {
        var ends: [Int32] = [0, 0]
        try #require(Foundation.pipe(&ends) == 0)
        return (ends[0], ends[1])
    }

    /// Reads until `isDone`, while the log's thread writes.
    private func read(_ file: Int32, until isDone: (String) -> Bool) -> String {
        var bytes: [UInt8] = []
        while true {
            var piece = [UInt8](repeating: 0, count: 65_536)
            let count = Foundation.read(file, &piece, piece.count)
            guard count > 0 else { break }
            bytes += piece[..<count]
            if isDone(String(decoding: bytes, as: UTF8.self)) { break }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test func `log lines are written in order`() throws {
        let (reader, writer) = try pipe()
        let log = LogOutput(writer)
        for number in 0..<100 { log.line("line \(number)") }
        let text = read(reader) { $0.hasSuffix("line 99\n") }
        #expect(text == (0..<100).map { "line \($0)\n" }.joined())
        log.flush()
    }

    @Test func `a stalled reader blocks nobody, and learns how many lines were lost`() throws {
        let (reader, writer) = try pipe()
        let log = LogOutput(writer, bytesMax: 100_000)
        let line = String(repeating: "x", count: 999)
        // More than the pipe and the queue hold together.
        for _ in 0..<2_000 { log.line(line) }
        log.flush(within: 0)
        let text = read(reader) { $0.contains("lines=") && $0.hasSuffix("\n") }
        let lines = text.split(separator: "\n")
        let lost = try #require(
            lines.first { $0.contains("log lines were lost") }.flatMap { Int($0.split(separator: "=").last ?? "") })
        #expect(lost > 0 && lost + lines.count - 1 <= 2_000)
        log.line("after")
        #expect(read(reader) { $0.hasSuffix("after\n") }.hasSuffix("after\n"))
    }

    @Test func `a closed log reader does not end the process`() throws {
        signal(SIGPIPE, SIG_IGN)
        let (reader, writer) = try pipe()
        let log = LogOutput(writer)
        close(reader)
        for _ in 0..<100 { log.line("nobody") }
        log.flush()
    }
}
