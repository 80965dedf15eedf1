import Foundation
import HoldfastProcesses
import TestSupport
import Testing

private let python = installed("python3")

extension EndToEnd {
    /// `docs/feed-to-postgresql.py` with SQLite instead of PostgreSQL.
    @Suite(.needs("python3")) struct FeedReader {
        private static let script =
            URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../docs/feed-to-postgresql.py"

        private func sum(_ stage: Stage) async throws -> String {
            let question =
                "import sqlite3, sys; print(sqlite3.connect(sys.argv[1]).execute(\"SELECT COUNT(*), SUM(json_extract(data, '$.by')) FROM events\").fetchone())"
            return try await stage.run(["-c", question, "\(stage.folder)/copy.db"], executable: python!).line
        }

        @Test func `another database has each event once, no matter who is killed in between`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                launch.httpPort = try FreePorts.pick(1)[0]
                var node = try await stage.start(launch)
                func read() throws -> ChildProcess {
                    try ChildProcess.start(
                        ChildProcess.Launch(
                            executable: python!,
                            arguments: [
                                Self.script, "http://127.0.0.1:\(launch.httpPort!)", "counter",
                                "\(stage.folder)/copy.db",
                            ],
                            errorFile: "\(stage.folder)/reader.err"))
                }
                var reader = try read()
                for number in 1...12 {
                    _ = try await stage.increment("c\(number % 3)", by: Int64(number), at: node)
                    guard number % 4 == 0 else { continue }
                    reader.signal(SIGKILL)
                    _ = await reader.waitForExit(timeout: hangLimit)
                    reader = try read()
                    if number == 8 {
                        node.kill()
                        _ = await node.waitForExit()
                        node = try await stage.restart(node)
                    }
                }
                let found = try await eventually(every: .milliseconds(100)) {
                    try await sum(stage)
                } until: {
                    $0 == "(12, 78)"
                }
                #expect(found == "(12, 78)")
                reader.signal(SIGKILL)
                _ = await reader.waitForExit(timeout: hangLimit)
            }
        }
    }
}
