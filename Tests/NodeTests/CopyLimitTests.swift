import Foundation
import Holdfast
import HoldfastDirectory
import HoldfastEngine
import HoldfastNode
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct CopyLimitTests {
    /// Only a lower bound of the time is checked, which a slow machine cannot break.
    @Test(arguments: [false, true])
    func `a new replica gets entries or a checkpoint no faster than the limit`(isTrimmed: Bool) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder + "/1")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.copyBytesPerSecondMax = 25_000
        (configuration.engine.catchUpBytesMax, configuration.engine.checkpointPieceBytes) = (2_000, 2_000)
        (configuration.engine.raft.windowBytesMax, configuration.engine.raft.promotionLagMax) = (1_000, 1)
        configuration.engine.plan.steadyAfter = .zero
        if isTrimmed { (configuration.engine.checkpointEntries, configuration.engine.retainedEntries) = (10, 0) }
        let one = try await Node.start(configuration)
        let counters = try await one.entities(Counter.self, shards: 1)
        // The ids alone take four seconds.
        for number in 0..<200 {
            _ = try await counters[String(repeating: "\(1_000 + number)", count: 125)].send(Counter.Increment(by: 1))
        }
        (configuration.dataDirectory, configuration.seeds) = (folder + "/2", [one.address])
        let start = ContinuousClock.now
        let two = try await Node.start(configuration)
        _ = try await two.entities(Counter.self, shards: 1)
        try await one.waitFor(members: 2)
        try await one.waitUntilSettled()
        #expect(ContinuousClock.now - start > .seconds(3.5))
        await two.stop()
        await one.stop()
    }
}
