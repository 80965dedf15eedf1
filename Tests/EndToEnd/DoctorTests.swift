import Foundation
import HoldfastJSON
import HoldfastProcesses
import Testing

extension EndToEnd {
    @Suite struct Doctor {
        /// The result of each check, by its name.
        private func checks(_ result: Stage.Result) throws -> [String: JSONValue] {
            let checks = try #require(try JSONValue.parse(result.line)["checks"]?.array)
            return Dictionary(checks.map { ($0["check"]?.string ?? "", $0) }) { first, _ in first }
        }

        @Test(arguments: [("1", true), ("0", false), ("", false)])
        func `the doctor reports a switch for tests that is on`(value: String, isOn: Bool) async throws {
            try await Stage.run { stage in
                let result = try await stage.run(
                    ["doctor", "--data", stage.folder], environment: ["HOLDFAST_SMALL_STEPS": value])
                let lines = result.output.split(separator: "\n").filter { $0.contains("HOLDFAST_SMALL_STEPS") }
                #expect(lines.map { $0.hasPrefix("problem") } == (isOn ? [true] : []), "\(result)")
            }
        }

        @Test func `the doctor detects a wrong clock, and does not change the folder`() async throws {
            try await Stage.run { stage in
                let first = try await stage.startOne()
                var launch = try stage.launch("node2", seeds: [first.address])
                let offset = stage.folder + "/clock"
                try withUnsafeBytes(of: Int64(90_000).littleEndian) { Data($0) }.write(to: URL(fileURLWithPath: offset))
                launch.environment["HOLDFAST_CLOCK_OFFSET_FILE"] = offset
                let shifted = try await stage.start(launch)
                for (node, isWarned) in [(first, false), (shifted, true)] {
                    let log = try String(contentsOfFile: node.launch.logFile, encoding: .utf8)
                    #expect(log.contains("a switch for tests is on") == isWarned, "\(log)")
                }

                // Beside a running node. Ignores other problems of this machine.
                let data = first.launch.data
                let running = try await stage.run(["doctor", "--data", data, "--json"], at: first)
                #expect(running.exit == .code(1), "\(running)")
                let found = try checks(running)
                #expect(
                    found["clocks"]?["well"] == false
                        && found["clocks"]?["message"]?.string?.contains(" apart") ?? false, "\(running)")
                for name in ["folder", "journal", "members", "disks", "versions", "kinds"] {
                    #expect(found[name]?["well"] == true, "\(name): \(running)")
                }

                await first.stop()
                let files = try FileManager.default.contentsOfDirectory(atPath: data).sorted()
                let bytes = try stage.content(data + "/journal.db")
                let stopped = try await stage.run(["doctor", "--data", data, "--json"])
                #expect(try checks(stopped)["journal"]?["well"] == true, "\(stopped)")
                #expect(try FileManager.default.contentsOfDirectory(atPath: data).sorted() == files)
                #expect(try stage.content(data + "/journal.db") == bytes)
            }
        }
    }
}
