import ArgumentParser
import Foundation
import HoldfastJSON
import HoldfastOperations
import Synchronization

package struct OutputOptions: ParsableArguments {
    @Flag(help: "Print JSON: one object, or one a line. Errors too, on standard error.")
    package var json = false

    package init() {}
}

/// Standard output, by whole lines. Buffered: call `flush` before a wait and at the end.
package enum StandardOutput {
    fileprivate static let buffer = Mutex<[UInt8]>([])
    private static let bufferBytesMax = 64 << 10

    /// - Parameter isOwn: the text is this program's own and may have colours. Otherwise, control characters are
    ///   escaped on a terminal.
    package static func line(_ text: String, isOwn: Bool = false) {
        let text = isOwn || !Terminal.isOutput ? text : Printable.text(text, keepsLines: true)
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

    /// If output cannot be written, a command that has changed something keeps its exit code. One that only shows
    /// something ends here: with 0 if the reader has ended, as with `head`, else with 74.
    static func flush() {
        let bytes = buffer.withLock { buffer in
            defer { buffer.removeAll(keepingCapacity: true) }
            return buffer
        }
        guard !bytes.isEmpty, !isLost.withLock({ $0 }), !write(bytes, to: STDOUT_FILENO) else { return }
        let reason = errno
        isLost.withLock { $0 = true }
        if reason != EPIPE {
            StandardError.line("Error: standard output cannot be written: \(String(cString: strerror(reason)))")
        }
        guard isEverything.withLock({ $0 }) else { return }
        (reason == EPIPE ? CommandExit.done : .journal).exit()
    }

    /// Whether writing has failed.
    private static let isLost = Mutex(false)
    private static let isEverything = Mutex(false)

    /// Stores whether the command only shows something.
    static func expect(_ command: some ParsableCommand) {
        let isShowing = command is any ShowingCommand
        isEverything.withLock { $0 = isShowing }
    }
}

/// A command that only shows something.
protocol ShowingCommand: ParsableCommand {}

extension ClusterMembers: ShowingCommand {}
extension ClusterShards: ShowingCommand {}
extension ClusterStatusCommand: ShowingCommand {}
extension CounterGet: ShowingCommand {}
extension EntityGet: ShowingCommand {}
extension EventsFollow: ShowingCommand {}
extension EventsList: ShowingCommand {}
extension JournalEvents: ShowingCommand {}
extension JournalStatus: ShowingCommand {}
extension ManualCommand: ShowingCommand {}
extension TokenList: ShowingCommand {}

extension StandardOutput {
    /// Like `flush`, for a program that keeps running, even if nobody reads its output. Returns at once.
    static func flushAside() {
        let bytes = buffer.withLock { buffer in
            defer { buffer.removeAll(keepingCapacity: true) }
            return buffer
        }
        Thread.detachNewThread { _ = write(bytes, to: STDOUT_FILENO) }
    }
}

/// Standard error. Unbuffered; a node writes on a thread of its own.
package enum StandardError {
    private static let isAside = Mutex(false)

    /// From now on, output does not wait for its reader.
    static func writeAside() { isAside.withLock { $0 = true } }

    package static func line(_ text: String) {
        let text = isTerminal ? Printable.text(text, keepsLines: true) : text
        guard isAside.withLock({ $0 }) else { return write(text + "\n") }
        LogOutput.standardError.line(text)
    }

    /// Waits a moment until everything is written, before the process exits.
    static func finish() {
        if isAside.withLock({ $0 }) { LogOutput.standardError.flush() }
    }

    /// Writes without escaping, for drawing on the terminal.
    static func write(_ text: String) { _ = HoldfastCLI.write(Array(text.utf8), to: STDERR_FILENO) }

    static var isTerminal: Bool { isatty(STDERR_FILENO) == 1 }
}

/// Whether all of `bytes` were written; otherwise `errno` has the reason.
private func write(_ bytes: [UInt8], to file: Int32) -> Bool {
    var written = 0
    while written < bytes.count {
        let count = bytes.withUnsafeBytes {
            Foundation.write(file, $0.baseAddress! + written, bytes.count - written)
        }
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { return false }
        written += count
    }
    return true
}
