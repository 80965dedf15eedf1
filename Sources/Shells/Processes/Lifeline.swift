internal import Foundation
internal import Synchronization

/// Ends every child, with the processes of its group, and undoes changes to the machine when this process ends in any
/// way, including `kill -9`.
///
/// A small shell script holds the reading end of a pipe. Its end of file means that this process is dead; the script
/// then kills the processes on its list. A process is removed from the list before its number can be reused.
package final class Lifeline: Sendable {
    package static let shared = Lifeline()

    private static let script = """
        trap '' INT TERM HUP QUIT
        pids=' '
        undo=
        while read -r verb pid; do
          case $verb in
            undo) undo="$pid; $undo" ;;
            add) pids="$pids$pid " ;;
            remove) case $pids in *" $pid "*) pids="${pids%% $pid *} ${pids#* $pid }" ;; esac ;;
          esac
        done
        for pid in $pids; do kill -9 "-$pid" 2>/dev/null; done
        eval "$undo" 2>/dev/null
        """

    private let writing = Mutex<Int32?>(nil)

    func add(_ pid: pid_t) { send("add \(pid)\n") }
    func remove(_ pid: pid_t) { send("remove \(pid)\n") }

    /// Runs a shell command after this process and its children have ended: newest first. It must be harmless if there
    /// is nothing left to undo.
    package func undoAtEnd(_ command: String) { send("undo \(command)\n") }

    /// A path as one word for `undoAtEnd`; nil if it has a line break, as each command is one line.
    package static func quoted(_ path: String) -> String? {
        path.utf8.contains(UInt8(ascii: "\n")) ? nil : "'" + path.replacingOccurrences(of: "'", with: #"'\''"#) + "'"
    }

    private func send(_ line: String) {
        writing.withLock { writing in
            if writing == nil { writing = Self.start() }
            guard let file = writing else { return }
            _ = writeAll(Array(line.utf8), to: file)
        }
    }

    private static func start() -> Int32? {
        // If the script is gone, a write must fail instead of raising a signal.
        signal(SIGPIPE, SIG_IGN)
        return try? Spawn.shell(script, output: nil, errors: nil).input
    }
}

/// A new folder that is deleted when this process ends in any way, including `kill -9`, unless `keep` is called.
package struct TemporaryFolder: Sendable {
    package let path: String
    /// Tells `Lifeline` that the folder stays.
    private var keepFile: String { path + "/over" }

    /// - Parameter name: what the folder is for, as its name begins.
    package init(_ name: String) throws {
        path =
            FileManager.default.temporaryDirectory.appendingPathComponent(
                "\(name)-\(UUID().uuidString.prefix(8).lowercased())"
            ).path
        if let quoted = Lifeline.quoted(path) { Lifeline.shared.undoAtEnd("[ -e \(quoted)/over ] || rm -rf \(quoted)") }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    package func delete() { try? FileManager.default.removeItem(atPath: path) }

    /// Keeps the folder after this process has ended.
    package func keep() { _ = FileManager.default.createFile(atPath: keepFile, contents: nil) }
}
