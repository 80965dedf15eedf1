import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct TimerMemoryTests {
    @Test func `a node without memory for more timers rejects them until some have fired`() throws {
        var settings = EngineSettings()
        settings.machineMemoryBytes = 12 * ShardMemory.bytesPerTimer
        let node = try LoneNode(settings: settings, shards: 3)
        func add(to id: String, _ payload: String = #"{"by":1,"expiresIn":600}"#) throws -> Failure? {
            let later = node.now + .seconds(1)
            try node.pass(.seconds(2)) { node.now > later }
            let command = EntityCommand(
                kind: Counter.kind, entity: Array(id.utf8), name: "add", payload: Array(payload.utf8), request: nil)
            let token = node.ask(.command(command))
            guard case .failed(let rejection) = try #require(node.responses[token]) else { return nil }
            return rejection.failure
        }
        for number in 1...10 { #expect(try add(to: "\(number)") == nil) }
        let failure = try #require(try add(to: "11"))
        #expect(failure.code == .backlogFull && failure.message.contains("no memory for more timers"))
        #expect(try add(to: "1") == nil && add(to: "11", #"{"by":1}"#) == nil)
        #expect(node.engine.health.memory["timers", default: 0] > 0)
        node.wall = WallTime(milliseconds: 3_600_000)
        try node.pass(.seconds(5)) { node.engine.health.memory["timers"] == 0 }
        #expect(try add(to: "12") == nil)
    }
}
