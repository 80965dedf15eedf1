import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastProcesses
import Synchronization
import TestSupport
import Testing

extension EndToEnd {
    /// Restarts, moves and other operations while clients keep sending.
    @Suite struct Running {
        /// Clients that increment without pause, and their results.
        private final class Load: Sendable {
            private struct State {
                var failures: [String] = []
                var sums: [String: Int64] = [:]
                var isEnding = false
            }

            private let state = Mutex(State())

            func end() { state.withLock { $0.isEnding = true } }
            private var isEnding: Bool { state.withLock { $0.isEnding } }

            func run(_ cluster: Cluster, callers: Int) async throws {
                let counters = try await cluster.entities(Counter.self, timeout: hangLimit)
                await withTaskGroup(of: Void.self) { group in
                    for caller in 0..<callers {
                        group.addTask {
                            let id = "load-\(caller)"
                            while !self.isEnding {
                                do {
                                    _ = try await counters[id].send(Counter.Increment(by: 1))
                                    self.answered(id)
                                } catch {
                                    self.failed("\(error)")
                                }
                            }
                        }
                    }
                }
            }

            private func answered(_ id: String) { state.withLock { $0.sums[id, default: 0] += 1 } }

            private func failed(_ error: String) { state.withLock { $0.failures.append(error) } }

            var failures: [String] { state.withLock { $0.failures } }
            var sums: [String: Int64] { state.withLock { $0.sums } }

            func waitForAnswers(_ count: Int64) async throws {
                let wanted = sums.values.reduce(count, +)
                try await wait("\(count) more answers") { sums.values.reduce(0, +) >= wanted }
            }
        }

        /// `InterruptionTests` shows that a hand-over waits for no time-out.
        @Test func `a rolling restart of three nodes fails no request`() async throws {
            try await Stage.run { stage in
                var nodes = try await stage.startThree()
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                let load = Load()
                let calling = Task { try await load.run(cluster, callers: 8) }
                defer { load.end() }
                for position in nodes.indices {
                    try await load.waitForAnswers(50)
                    nodes[position].terminate()
                    #expect(await nodes[position].waitForExit() == .code(0))
                    nodes[position] = try await stage.restart(nodes[position])
                    let other = nodes[(position + 1) % 3]
                    let wait = try await stage.run(["cluster", "wait", "3", "--settled"], at: other)
                    #expect(wait.exit == .code(0), "\(wait)")
                }
                load.end()
                try await calling.value
                #expect(load.failures == [])
                let counters = try await cluster.entities(Counter.self, timeout: hangLimit)
                for (id, sum) in load.sums { #expect(try await counters[id].ask(Counter.Balance()) == sum) }
                await cluster.close()
            }
        }

        @Test func `a lost node is removed and replaced without loss of data`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                for number in 0..<10 { _ = try await stage.increment("c\(number)", by: 7, at: nodes[0]) }
                nodes[2].kill()
                _ = await nodes[2].waitForExit()
                let new = try await stage.start(stage.launch("node4", seeds: [nodes[0].address]))
                let remove = try await stage.run(["cluster", "remove", "3"], at: nodes[0])
                #expect(remove.exit == .code(0), "\(remove)")
                let wait = try await stage.run(["cluster", "wait", "3", "--settled"], at: nodes[0])
                #expect(wait.exit == .code(0), "\(wait)")
                // The new node is a full replica, so any one node may fail now.
                nodes[0].kill()
                _ = await nodes[0].waitForExit()
                for number in 0..<10 { #expect(try await stage.get("c\(number)", at: new).line == "7") }
                // A removed node stays out.
                let stray = try stage.begin(nodes[2].launch)
                #expect(await stray.waitForExit(timeout: hangLimit) == .code(76), "\(stray.endOfLog())")
                #expect(stray.endOfLog().contains("removed"), "\(stray.endOfLog())")
            }
        }
    }
}
