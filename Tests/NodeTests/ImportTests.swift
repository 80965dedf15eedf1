import Holdfast
import TestSupport
import Testing

/// This file imports only the product, and is compiled with `MemberImportVisibility`.
@Suite(.queued, .endsIfHung) struct ImportTests {
    @Test func `one import provides the types in the signatures, and their members`() async throws {
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        var settings: EngineSettings = configuration.engine
        settings.zone = "north"
        settings.shard.timersMax = 1_000
        settings.plan.downAfter = Duration.seconds(60)
        settings.raft.heartbeatInterval = RaftSettings().heartbeatInterval
        configuration.engine = settings
        try await withNode(configuration, kinds: [Counter.self]) { node in
            let counters = try await node.entities(Counter.self)
            let index: LogIndex = try await counters.send(ShardEnvelope("alice", Counter.Increment(by: 1))).index
            let status: ClusterStatus = try await node.status()
            let ids: [NodeID] = status.members.map(\.node)
            let statuses: [MemberStatus] = status.members.map(\.status)
            #expect(index.rawValue > 0 && ids == [status.coordinator] && statuses == [.up])

            let failure = await #expect(throws: Failure.self) {
                try await counters.ask(ShardEnvelope("", Counter.Balance()))
            }
            #expect(failure?.code == .malformed)
        }
    }
}
