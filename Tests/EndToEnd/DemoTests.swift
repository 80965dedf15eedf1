import Foundation
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct DemoRun {
        private static let beginning = """
            ── Cluster formed (2 nodes) ──

            ── Sending increments ──
              [alice] 0 + 10 = 10
              [alice] 10 + 5 = 15
              [bob] 0 + 100 = 100
              [carol] 0 + 42 = 42

            ── Querying balances ──
              alice: 15
              bob: 100
              carol: 42

            """

        @Test func `the demo prints its steps, kills the owner of alice, and loses no increment`() async throws {
            try await Stage.run { stage in
                let folder = stage.folder + "/demo"
                let demo = try await stage.run(["demo", "--folder", folder])
                #expect(demo.exit == .code(0), "\(demo)")
                #expect(demo.output.hasPrefix(Self.beginning), "\(demo)")
                let rest = demo.output.dropFirst(Self.beginning.count)
                #expect(rest.contains("kill -9"), "\(demo)")
                #expect(rest.contains("  alice: 15\n  bob: 100\n  carol: 42\n"), "\(demo)")
                #expect(rest.contains("  [alice] 15 + 1 = 16\n"), "\(demo)")
                // The journal that the output names contains alice's increments, including the last one.
                let line = try #require(rest.split(separator: "\n").last { $0.contains("sqlite3 -readonly ") })
                let journal = try #require(line.split(separator: " ").first { $0.hasSuffix("/journal.db") })
                let data = String(journal.dropLast("/journal.db".count))
                let events = try await stage.run(["journal", "events", "--entity", "alice", "--data", data])
                #expect(events.output.split(separator: "\n").count == 3, "\(events)")
            }
        }

        @Test func `an interrupted demo stops its nodes`() async throws {
            try await Stage.run { stage in
                let folder = stage.folder + "/demo"
                let demo = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: Stage.executable, arguments: ["demo", "--folder", folder],
                        errorFile: stage.folder + "/demo.err"))
                _ = await waitUntil(within: hangLimit) { demo.output.contains("[carol]") }
                demo.signal(SIGINT)
                #expect(await demo.waitForExit(timeout: hangLimit) == .code(130))
                // Their folders are unlocked: a node that was still running would keep the lock.
                for node in ["node-1", "node-2"] {
                    let log = "\(stage.folder)/\(node).again"
                    _ = try stage.begin(
                        ChildNode.Launch(
                            executable: Stage.executable, data: "\(folder)/\(node)", port: try FreePorts.pick(1)[0],
                            logFile: log))
                    let isOpen = await waitUntil(within: hangLimit) {
                        (try? String(contentsOfFile: log, encoding: .utf8))?.contains("the journal is open") ?? false
                    }
                    #expect(isOpen, "\(node)")
                }
            }
        }

        /// The examples' demo, with all of its files in the test's folder.
        private func examplesDemo(_ stage: Stage) throws -> (demo: ChildProcess, temporary: String) {
            let temporary = stage.folder + "/it's temporary"
            try FileManager.default.createDirectory(atPath: temporary, withIntermediateDirectories: true)
            var launch = ChildProcess.Launch(
                executable: try builtProgram("holdfast-examples"), arguments: ["demo"],
                errorFile: stage.folder + "/demo.err")
            launch.environment = ["TMPDIR": temporary]
            return (try ChildProcess.start(launch), temporary)
        }

        /// Checks that no process and no file is left.
        private func expectNothingLeft(_ stage: Stage, _ temporary: String) async throws {
            let isEmpty = await waitUntil(within: hangLimit) {
                (try? FileManager.default.contentsOfDirectory(atPath: temporary))?.isEmpty ?? false
            }
            #expect(isEmpty, "files are left in \(temporary)")
            let list = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: "/bin/ps", arguments: ["-A", "-o", "args"], errorFile: stage.folder + "/ps.err"))
            #expect(await list.waitForExit(timeout: hangLimit) == .code(0))
            #expect(!list.output.contains(temporary), "a node still runs")
        }

        @Test func `the examples' demo moves money across a kill, and expires an order while no node runs`()
            async throws
        {
            try await Stage.run { stage in
                let (demo, temporary) = try examplesDemo(stage)
                #expect(await demo.waitForExit(timeout: hangLimit) == .code(0), "\(demo.output)")
                #expect(demo.output.contains("kill -9") && demo.output.contains("\n  alice: 400\n"), "\(demo.output)")
                #expect(demo.output.hasSuffix("\n  revision 1: placed\n  revision 2: expired\n"), "\(demo.output)")
                try await expectNothingLeft(stage, temporary)
            }
        }

        @Test(arguments: EndToEnd.cases([SIGINT, SIGKILL], long: [SIGTERM, SIGHUP]))
        func `an interrupted demo of the examples leaves neither nodes nor files`(signal: Int32) async throws {
            try await Stage.run { stage in
                let (demo, temporary) = try examplesDemo(stage)
                _ = await waitUntil(within: hangLimit) { demo.output.contains("kill -9") }
                demo.signal(signal)
                let exit = await demo.waitForExit(timeout: hangLimit)
                #expect(exit == ([SIGINT, SIGTERM].contains(signal) ? .code(128 + signal) : .signal(signal)))
                try await expectNothingLeft(stage, temporary)
            }
        }
    }
}
