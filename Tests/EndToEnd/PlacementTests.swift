import Foundation
import Holdfast
import HoldfastProcesses
import HoldfastTesting
import Testing

extension EndToEnd {
    @Suite struct PlacementTests {
        @Test func `the examples' kinds have their owners spread within one on three nodes`() async throws {
            try await Stage.run { stage in
                var nodes: [ChildNode] = []
                for zone in ["a", "a", "b"] {
                    var launch = try stage.launch(
                        "node\(nodes.count + 1)", seeds: nodes.map(\.address), arguments: ["--zone", zone])
                    launch.executable = try builtProgram("holdfast-examples")
                    nodes.append(try await stage.start(launch))
                }
                var owned: [Substring: [Int]] = [:]
                var isEven: Bool { owned["lease"] != nil && owned.values.allSatisfy { $0.max()! - $0.min()! <= 1 } }
                #expect(try await stage.run(["cluster", "wait", "3", "--settled"], at: nodes[0]).exit == .code(0))
                let end = ContinuousClock.now + .seconds(30)
                while !isEven, ContinuousClock.now < end {
                    try await Task.sleep(for: .milliseconds(200))
                    owned = [:]
                    for line in try await stage.run(["cluster", "shards"], at: nodes[0]).output.split(separator: "\n") {
                        guard let match = line.prefixMatch(of: #/(\S+)\/\d+ +([123]) /#) else { continue }
                        owned[match.1, default: [0, 0, 0]][Int(match.2)! - 1] += 1
                    }
                }
                #expect(isEven && owned["account"]?.sorted() == [3, 3, 4], "\(owned)")
            }
        }
    }
}
