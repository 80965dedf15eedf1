import Foundation
import HoldfastNode
import HoldfastProcesses
import Logging
import Synchronization

/// Logs to standard error, one event per line:
/// `2026-03-01T12:00:00.123Z INFO  the journal is open groups=11 path=data/1/journal.db`
struct LineLogHandler: LogHandler {
    var logLevel = Logger.Level.info
    var metadata = Logger.Metadata()
    var metadataProvider: Logger.MetadataProvider?

    private let program: Program

    init(program: Program) { self.program = program }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        var all = metadata
        if let provider = metadataProvider { all.merge(provider.get()) { $1 } }
        if let own = event.metadata { all.merge(own) { $1 } }
        StandardError.line(program.naming(Self.line(Date(), event.level, "\(event.message)", all)))
    }

    static func line(_ time: Date, _ level: Logger.Level, _ message: String, _ metadata: Logger.Metadata) -> String {
        let stamp = time.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
        let name = level.rawValue.uppercased()
        let padded = name.padding(toLength: max(7, name.count), withPad: " ", startingAt: 0)
        let pairs = metadata.sorted { $0.key < $1.key }.map { " \($0.key)=\(quoted("\($0.value)"))" }.joined()
        return "\(stamp) \(padded) \(escaped(message))\(pairs)"
    }

    /// Quotes values with spaces, so that programs can parse the line.
    private static func quoted(_ value: String) -> String {
        let text = escaped(value)
        guard text.isEmpty || text.contains(where: { $0 == " " || $0 == "\"" }) else { return text }
        return "\"" + text.replacing("\"", with: "\\\"") + "\""
    }

    /// Escapes control characters, as values may come from clients.
    private static func escaped(_ text: String) -> String {
        Printable.escaping(text) { "\\u{\($0)}" }
    }
}

/// Writes the log to standard error on its own thread, so that a blocked reader does not block the node.
///
/// Limits how many bytes wait. Further lines are dropped, and their number is logged when there is room again.
///
/// `@unchecked Sendable`: `condition` protects everything mutable.
final class LogOutput: @unchecked Sendable {
    private let condition = NSCondition()
    private var waiting: [UInt8] = []
    private var lost = 0
    private var isWriting = false
    private let file: Int32
    private let bytesMax: Int

    /// How many bytes of lines may wait.
    static let bytesMax = 1 << 20
    static let standardError = LogOutput(STDERR_FILENO)

    init(_ file: Int32, bytesMax: Int = LogOutput.bytesMax) {
        self.file = file
        self.bytesMax = bytesMax
        let thread = Thread { [self] in run() }
        thread.name = "holdfast-log"
        thread.stackSize = 512 << 10
        thread.start()
    }

    /// Does not block. Safe on any thread.
    func line(_ text: String) {
        condition.lock()
        defer { condition.unlock() }
        guard waiting.count + text.utf8.count < bytesMax else {
            lost += 1
            return
        }
        waiting.append(contentsOf: text.utf8)
        waiting.append(UInt8(ascii: "\n"))
        condition.signal()
    }

    /// Waits for a limited time until all lines are written, as the reader may have stopped reading.
    func flush(within seconds: Double = 1) {
        let end = Date(timeIntervalSinceNow: seconds)
        condition.lock()
        defer { condition.unlock() }
        while isWriting || !waiting.isEmpty || lost > 0 {
            guard condition.wait(until: end) else { return }
        }
    }

    private func run() {
        while true {
            condition.lock()
            isWriting = false
            condition.broadcast()
            while waiting.isEmpty, lost == 0 { condition.wait() }
            var bytes = waiting
            if lost > 0 {
                // After the lines that were accepted before.
                let warning = LineLogHandler.line(
                    Date(), .warning, "log lines were lost: nobody read them in time", ["lines": "\(lost)"])
                bytes += (warning + "\n").utf8
            }
            waiting = []
            lost = 0
            isWriting = true
            condition.unlock()
            // Errors are ignored: a node must run without its log.
            _ = writeAll(bytes, to: file)
        }
    }
}
