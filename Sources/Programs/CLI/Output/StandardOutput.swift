import ArgumentParser
import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses
import Synchronization

package struct OutputOptions: ParsableArguments, Sendable {
    @Flag(help: "Print one JSON object, or one object per line. Errors are printed as JSON on standard error.")
    package var json = false

    package init() {}

    /// Prints a result: `value` with `--json`, otherwise the lines of `text`.
    package func show(_ value: some Encodable, text: String...) { show(value, lines: text) }

    package func show(_ value: some Encodable, lines: [String]) {
        guard !json else { return StandardOutput.json(value) }
        for line in lines { StandardOutput.line(line) }
    }

    /// Prints a list: one item a line with `--json`, otherwise the table.
    func show(_ items: [some Encodable], table: TextTable) {
        guard json else { return table.print() }
        for item in items { StandardOutput.json(item) }
    }

    /// Prints a step of a long command at once.
    package func step(_ line: String, _ report: some Encodable) {
        show(report, text: line)
        StandardOutput.flush()
    }

    /// Prints the title of the next steps; nothing with `--json`.
    package func heading(_ text: String, isFirst: Bool = false) {
        guard !json else { return }
        StandardOutput.line("\(isFirst ? "" : "\n")── \(text) ──")
        StandardOutput.flush()
    }

    /// Shows a progress bar while `body` runs.
    func withProgress<Value>(
        _ label: String, _ unit: ProgressBar.Unit = .count("entries"), _ body: (ProgressBar) throws -> Value
    ) rethrows -> Value {
        let bar = ProgressBar(label, unit, isQuiet: json)
        defer { bar.end() }
        return try body(bar)
    }
}

/// Standard output, by whole lines. Buffered: call `flush` before a wait and at the end.
package enum StandardOutput {
    private static let buffer = Mutex<[UInt8]>([])
    private static let bufferBytesMax = 64 << 10

    /// - Parameter isOwn: the text is this program's own and may have colours. Otherwise, control characters are
    ///   escaped, also in a pipe or a file, which may be shown later.
    package static func line(_ text: String, isOwn: Bool = false) {
        let text = isOwn ? text : Printable.text(text, keepsLines: true)
        let isFull = buffer.withLock { buffer in
            buffer.append(contentsOf: text.utf8)
            buffer.append(UInt8(ascii: "\n"))
            return buffer.count >= bufferBytesMax
        }
        if isFull { flush() }
    }

    /// A value as a line of JSON.
    package static func json(_ value: some Encodable) {
        do throws(JSONError) {
            line(String(decoding: try JSON.encode(value), as: UTF8.self))
        } catch {
            // The output of commands consists of numbers and text, which always encode.
            preconditionFailure("\(type(of: value)) has no JSON: \(error)")
        }
    }

    /// If writing fails, a `ShowingCommand` exits: with 0 if the pipe is closed, as by `head`, else with 74. Other
    /// commands continue and keep their exit code.
    package static func flush() {
        let bytes = takeBuffer()
        guard !bytes.isEmpty, !hasFailed.withLock({ $0 }), !writeAll(bytes, to: STDOUT_FILENO) else { return }
        let reason = errno
        hasFailed.withLock { $0 = true }
        if reason != EPIPE {
            StandardError.line("Error: standard output cannot be written: \(errorText(reason))")
        }
        guard isOnlyResult.withLock({ $0 }) else { return }
        (reason == EPIPE ? CommandExit.done : .journal).exit()
    }

    /// Like `flush`, for a program that keeps running, even if nobody reads its output. Returns at once.
    static func flushInBackground() {
        let bytes = takeBuffer()
        Thread.detachNewThread { _ = writeAll(bytes, to: STDOUT_FILENO) }
    }

    private static func takeBuffer() -> [UInt8] { buffer.withLock { exchange(&$0, with: []) } }

    private static let hasFailed = Mutex(false)
    private static let isOnlyResult = Mutex(false)

    /// Call it before the command runs, for `flush`.
    static func prepare(for command: some ParsableCommand) {
        isOnlyResult.withLock { $0 = command is any ShowingCommand }
    }
}

/// A command whose output is its only result, so that it fails if that cannot be written.
protocol ShowingCommand: ParsableCommand {}

/// Standard error. Unbuffered; a node writes on a thread of its own.
package enum StandardError {
    private static let isInBackground = Mutex(false)

    /// From now on, output does not wait for its reader.
    static func writeInBackground() { isInBackground.withLock { $0 = true } }

    package static func line(_ text: String) {
        let text = Printable.text(text, keepsLines: true)
        guard isInBackground.withLock({ $0 }) else { return write(text + "\n") }
        LogOutput.standardError.line(text)
    }

    /// Says something that is no error.
    static func note(_ text: String, asJSON: Bool) {
        line(asJSON ? JSONValue.object(["note": .string(text)]).description : "Note: \(text)")
    }

    /// Waits a moment until everything is written, before the process exits.
    static func finish() {
        if isInBackground.withLock({ $0 }) { LogOutput.standardError.flush() }
    }

    /// Writes without escaping, for drawing on the terminal.
    static func write(_ text: String) { _ = writeAll(Array(text.utf8), to: STDERR_FILENO) }

    static var isTerminal: Bool { isatty(STDERR_FILENO) == 1 }
}
