import Foundation
import Holdfast
import HoldfastOperations
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct Loading {
        private static let lines = 30_000

        private struct Counts: Decodable {
            let applied: Int
            let repeated: Int
        }

        /// Adds 1 to each of 100 counters in turn.
        private func usage(in stage: Stage) throws -> String {
            let path = stage.folder + "/usage.csv"
            let text = "id,by\n" + (0..<Self.lines).map { "c\($0 % 100),1\n" }.joined()
            try text.write(toFile: path, atomically: true, encoding: .utf8)
            return path
        }

        private func balances(at node: ChildNode) async throws -> [Int64] {
            try await Cluster.connect(to: [node.address]).closing { cluster in
                var found: [Int64] = []
                for try await item in try await cluster.entities(Counter.self).all() {
                    found.append(item.state.balance)
                }
                return found
            }
        }

        /// Returns once more than `applied` lines have taken effect.
        private func startLoading(_ path: String, in stage: Stage, at node: ChildNode, beyond applied: Int64 = 0)
            async throws -> ChildProcess
        {
            let loader = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: Stage.executable, arguments: ["counter", "load", path, "--connect", node.address],
                    errorFile: stage.folder + "/loader.err"))
            while try await balances(at: node).reduce(0, +) <= applied {
                guard let exit = await loader.waitForExit(timeout: .milliseconds(50)) else { continue }
                try #require(exit == .code(0))
                break
            }
            return loader
        }

        @Test func `each line counts once, although the loader and a node are killed`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                let path = try usage(in: stage)
                let killed = try await startLoading(path, in: stage, at: nodes[0])
                killed.signal(SIGKILL)
                _ = await killed.waitForExit(timeout: hangLimit)

                // Lines of the killed loader may still arrive, but only those of its step.
                let step = min(try await balances(at: nodes[0]).reduce(0, +) / 10_000 + 1, 2)
                let loader = try await startLoading(path, in: stage, at: nodes[1], beyond: step * 10_000)
                nodes[1].kill()
                let exit = await loader.waitForExit(timeout: hangLimit)
                let errors = try String(contentsOfFile: stage.folder + "/loader.err", encoding: .utf8)
                #expect(exit == .code(0), "\(errors)")
                #expect(try await balances(at: nodes[0]) == Array(repeating: Int64(Self.lines / 100), count: 100))
                let again = try await stage.run(["counter", "load", path], at: nodes[2])
                #expect(again.line == "0 applied, 30,000 repeated, 0 refused", "\(again)")
            }
        }

        @Test func `a load whose also is refused ends with 1, and says so in its JSON`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: ["--kinds", "counter,ledger"])
                _ = try await stage.run(["cluster", "wait", "1", "--settled"], at: node)
                let path = stage.folder + "/transfers.jsonl"
                let line = #"{"id":"a","by":-1,"also":[{"id":"b","by":1,"hold":"unknown"}]}"#
                try line.write(toFile: path, atomically: true, encoding: .utf8)
                let load = try await stage.run(["entity", "load", "ledger", "add", path, "--json"], at: node)
                #expect(load.exit == .code(1) && load.line.contains(#""undelivered":1"#), "\(load)")
            }
        }

        @Test func `a load that Ctrl-C has stopped is completed in a restored cluster`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                let path = try usage(in: stage)
                let loader = try await startLoading(path, in: stage, at: node)
                loader.signal(SIGINT)
                let exit = await loader.waitForExit(timeout: hangLimit)
                let done = Int(try await balances(at: node).reduce(0, +))
                #expect(done.isMultiple(of: 10_000) && exit == .code(done < Self.lines ? 130 : 0))

                let backup = stage.folder + "/backup"
                #expect(try await stage.run(["cluster", "backup", "--to", backup], at: node).exit == .code(0))
                node.kill()
                let restore = ["journal", "restore", "--from", backup, "--data", stage.folder + "/new"]
                #expect(try await stage.run(restore).exit == .code(0))
                let new = try await stage.start(stage.launch("new"))
                #expect(try await balances(at: new).reduce(0, +) == Int64(done))
                let rest = try await stage.run(["counter", "load", path, "--json"], at: new)
                let counts = try JSONDecoder().decode(Counts.self, from: Data(rest.line.utf8))
                // A line also counts as repeated if its response was late, and the loader has sent it again.
                #expect(counts.repeated >= done && counts.applied + counts.repeated == Self.lines, "\(rest)")
                #expect(try await balances(at: new) == Array(repeating: Int64(Self.lines / 100), count: 100))
            }
        }
    }
}
