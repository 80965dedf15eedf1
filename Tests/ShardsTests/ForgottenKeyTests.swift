import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite("Commands that say when they were first sent", .queued)
struct ForgottenKeyTests {
    @Test("a command is refused exactly if its key may be forgotten", arguments: [false, true])
    func forgotten(isRestarted: Bool) throws {
        var leader = try Leader(
            settings: SessionTests.settings {
                $0.memory.keysPerBucket = 4
                $0.memory.keysMin = 8
                $0.memory.keysFor = .zero
            })
        func command(_ key: String, after index: UInt64) -> CommandRequest {
            var command = CommandRequest.increment(by: 1, .key(key))
            command.firstSentAfter = LogIndex(index)
            return command
        }
        // Entries 2 to 15, of which the first four are forgotten.
        for number in 0..<14 { _ = try leader.run(.increment(by: 1, .key("k\(number)"))) }
        if isRestarted {
            try leader.replica.checkpoint()
            try leader.replica.restart()
        }
        #expect(try leader.send(command("k3", after: 4)).code == .sessionExpired)
        #expect(try leader.send(command("new", after: 4)).code == .sessionExpired)
        guard case .done = try leader.send(command("k4", after: 1)) else { throw Unexpected("k4 is remembered") }
        #expect(try leader.send(command("new", after: 5)).isProposal)
    }
}
