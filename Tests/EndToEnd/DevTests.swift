import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// `dev` with a fake `swift` that builds at once: the source file's text decides what the program does.
    @Suite struct Dev {
        private struct Bench {
            let stage: Stage
            let port: Int
            let process: ChildProcess
            private let source: String

            private static let swift = """
                #!/bin/sh
                cd "$DEV_PACKAGE"
                echo "$$" > build.pid
                program=.build/debug/holdfast
                case $(cat Sources/App/Entity.swift) in
                *error*) echo "[1/2] Compiling Entity.swift"; echo "Entity.swift:3:5: error: cannot find 'x' in scope"; exit 1 ;;
                *broken*) printf '#!/bin/sh\\necho no such kind >&2\\nexit 3\\n' > new && chmod +x new ;;
                *slow*) sleep 1000 & echo $! > build.child; wait ;;
                *same*) exit ;;
                *) cp "$DEV_PROGRAM" new ;;
                esac
                mv new $program
                """

            init(_ stage: Stage, _ arguments: String...) throws {
                self.stage = stage
                let package = stage.folder + "/package"
                source = package + "/Sources/App/Entity.swift"
                for folder in ["package/Sources/App", "package/.build/debug", "tools", "temporary"] {
                    try FileManager.default.createDirectory(
                        atPath: "\(stage.folder)/\(folder)", withIntermediateDirectories: true)
                }
                try "".write(toFile: package + "/Package.swift", atomically: true, encoding: .utf8)
                try "first".write(toFile: source, atomically: true, encoding: .utf8)
                try Self.swift.write(toFile: stage.folder + "/tools/swift", atomically: true, encoding: .utf8)
                chmod(stage.folder + "/tools/swift", 0o755)
                try FileManager.default.copyItem(atPath: Stage.executable, toPath: package + "/.build/debug/holdfast")
                let ports = (0..<100).lazy.map { _ in Int.random(in: 15_000..<29_000) }
                port = try #require(
                    ports.first { port in
                        (0..<3).allSatisfy { FreePorts.isFree(port + $0) && FreePorts.isFree(port + 80 + $0) }
                    })
                var launch = ChildProcess.Launch(
                    executable: package + "/.build/debug/holdfast",
                    arguments: ["dev", "--json", "--port", "\(port)"] + arguments, errorFile: stage.folder + "/dev.err")
                launch.environment = [
                    "PATH": "\(stage.folder)/tools:/usr/bin:/bin", "TMPDIR": stage.folder + "/temporary",
                    "DEV_PACKAGE": package, "DEV_PROGRAM": Stage.executable,
                ]
                process = try ChildProcess.start(launch)
            }

            func save(_ text: String) throws { try text.write(toFile: source, atomically: true, encoding: .utf8) }

            /// The output lines about a step.
            func told(_ step: String) -> [Substring] {
                process.output.split(separator: "\n").filter { $0.contains("\"step\":\"\(step)\"") }
            }

            @discardableResult
            func wait(for step: String, times: Int = 1) async throws -> String {
                _ = await waitUntil(within: hangLimit) { told(step).count >= times || process.exit != nil }
                let errors = (try? String(contentsOfFile: stage.folder + "/dev.err", encoding: .utf8)) ?? ""
                return String(try #require(told(step).dropFirst(times - 1).first, "\(process.output)\n\(errors)"))
            }

            func increment() async throws -> String {
                let nodes = (0..<3).map { "127.0.0.1:\(port + $0)" }.joined(separator: ",")
                let result = try await stage.run(["counter", "increment", "alice", "--connect", nodes])
                #expect(result.exit == .code(0), "\(result)")
                return result.line
            }

            /// The nodes' process ids, from the output of `dev`.
            func processes() throws -> [Int32] {
                let list = try #require(told("ready").first?.firstMatch(of: /"processes":\[([\d,]+)\]/)).output.1
                return list.split(separator: ",").compactMap { Int32($0) }
            }
        }

        private func isThere(_ process: Int32) -> Bool { kill(process, 0) == 0 }

        @Test
        func
            `a saved change is built and rolled out node by node, and a broken one changes nothing else`()
            async throws
        {
            try await Stage.run { stage in
                let bench = try Bench(stage)
                try await bench.wait(for: "ready")
                let first = try bench.processes()
                #expect(first.count == 3 && first.allSatisfy(isThere))
                #expect(try await bench.increment() == "1")

                try bench.save("error")
                let failed = try await bench.wait(for: "build-failed")
                #expect(failed.contains("cannot find 'x' in scope") && !failed.contains("[1/2]"), "\(failed)")
                try bench.save("same")
                try await bench.wait(for: "same")
                #expect(first.allSatisfy(isThere))

                try bench.save("second")
                var count = 1
                while bench.told("done").isEmpty, bench.process.exit == nil, bench.told("restart-failed").isEmpty {
                    count += 1
                    #expect(try await bench.increment() == "\(count)")
                }
                #expect(bench.told("restarted").count == 3 && bench.told("done").count == 1, "\(bench.process.output)")
                #expect(!first.contains(where: isThere) && count > 2)

                try bench.save("broken")
                let stopped = try await bench.wait(for: "restart-failed")
                #expect(stopped.contains("node-1") && stopped.contains("no such kind"), "\(stopped)")
                #expect(try await bench.increment() == "\(count + 1)")
                try bench.save("third")
                try await bench.wait(for: "done", times: 2)
                #expect(try await bench.increment() == "\(count + 2)")

                bench.process.signal(SIGINT)
                #expect(await bench.process.waitForExit(timeout: hangLimit) == .code(0))
                #expect(try FileManager.default.contentsOfDirectory(atPath: stage.folder + "/temporary") == [])
                #expect((0..<3).allSatisfy { FreePorts.isFree(bench.port + $0) })
            }
        }

        @Test(arguments: [SIGINT, SIGKILL])
        func `ending the command ends its build, and keeps a folder that the user named`(
            _ signal: Int32
        ) async throws {
            try await Stage.run { stage in
                let data = stage.folder + "/data"
                let bench = try Bench(stage, "--nodes", "1", "--data", data)
                try await bench.wait(for: "ready")
                try bench.save("slow")
                let child = stage.folder + "/package/build.child"
                #expect(
                    await waitUntil(within: hangLimit) {
                        (try? String(contentsOfFile: child, encoding: .utf8))?.hasSuffix("\n") ?? false
                    })
                let sleeper = try #require(Int32(try String(contentsOfFile: child, encoding: .utf8).dropLast()))
                let node = try bench.processes()[0]
                #expect(isThere(sleeper) && isThere(node))
                bench.process.signal(signal)
                #expect(
                    await bench.process.waitForExit(timeout: hangLimit)
                        == (signal == SIGINT ? .code(0) : .signal(SIGKILL)))
                #expect(await waitUntil(within: hangLimit) { !isThere(sleeper) && !isThere(node) })
                #expect(FileManager.default.fileExists(atPath: data + "/node-1/journal.db"))
            }
        }

        @Test func `a node that ends by itself is started again, and a port that is taken is named`() async throws {
            try await Stage.run { stage in
                let bench = try Bench(stage, "--nodes", "1")
                try await bench.wait(for: "ready")
                let second = try await stage.run(["dev", "--port", "\(bench.port)"])
                #expect(
                    second.exit == .code(69) && second.errors.contains("port \(bench.port) of 127.0.0.1 is in use"),
                    "\(second)")
                #expect(try await bench.increment() == "1")
                kill(try bench.processes()[0], SIGKILL)
                #expect(try await bench.wait(for: "ended").contains("signal 9"))
                #expect(try await bench.increment() == "2")
                bench.process.signal(SIGTERM)
                #expect(await bench.process.waitForExit(timeout: hangLimit) == .code(0))
            }
        }
    }
}
