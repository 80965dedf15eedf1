import Foundation
import Holdfast
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

/// What has to happen once a night in the whole cluster. There is one such entity, `main`.
struct Nightly: Entity {
    static let kind = "nightly"
    static let commands: Commands<Self> = ["start": Start.self, "stop": Stop.self, "run": Run.self]

    var runs = 0

    enum Event: Codable, Hashable, Sendable { case started, stopped, ran }

    mutating func apply(_ event: Event) { if event == .ran { runs += 1 } }

    /// Can be sent again at any time: with the same hour the timer keeps its time, with another it gets a new one, and a
    /// cancelled timer is set again.
    struct Start: Command {
        var hour: Int
        func decide(_: Nightly) -> Decision<Event, Done> {
            Decision(.started).at(cron: "0 \(hour) * * *", in: "Europe/Berlin", as: "run", send: Run())
        }
    }

    struct Stop: Command {
        func decide(_: Nightly) -> Decision<Event, Done> { Decision(.stopped).cancel("run") }
    }

    struct Run: OwnCommand {
        func decide(_: Nightly, in context: Context) -> Decision<Event, Done> {
            Decision(.ran).perform(CloseBooks(night: context.now))
        }
    }

    /// Done by the handler that the program registers for it.
    struct CloseBooks: Effect {
        static let name = "close-books"
        var night: Moment
    }
}

@Suite(.queued) struct NightlyTests {
    @Test func `the books are closed every night, at the hour that was set last`() throws {
        let nightly = EntityTester<Nightly>()
        // 24 October 2026, 12:00 in Berlin. The clocks are put back in the night that follows.
        nightly.context.now = Moment(milliseconds: 1_792_836_000_000)
        try nightly.send(Nightly.Start(hour: 3))
        #expect(nightly.timers == ["run": nightly.context.now + .seconds(16 * 3_600)])
        try nightly.fire("run")
        #expect(nightly.timers == ["run": nightly.context.now + .seconds(24 * 3_600)])
        try nightly.fire("run")
        #expect(nightly.state.runs == 2 && nightly.effects.count == 2)

        try nightly.send(Nightly.Start(hour: 4))
        #expect(nightly.timers == ["run": nightly.context.now + .seconds(1 * 3_600)])
        try nightly.send(Nightly.Stop())
        #expect(nightly.timers.isEmpty)
        try nightly.send(Nightly.Start(hour: 4))
        try nightly.fire("run")
        #expect(nightly.state.runs == 3)
    }

    @Test func `a missed night is made up for, although the program sends start whenever it starts`()
        throws
    {
        let nightly = EntityTester<Nightly>()
        nightly.context.now = Moment(milliseconds: 1_792_836_000_000)
        try nightly.send(Nightly.Start(hour: 3))
        let due = nightly.timers
        nightly.context.now = nightly.context.now + .seconds(17 * 3_600)
        try nightly.send(Nightly.Start(hour: 3))
        #expect(nightly.timers == due)
    }

    /// The recipe as it runs: a node, and an operator's word.
    @Test func `in a cluster, start sets a cancelled timer again, and a changed hour is kept`()
        async throws
    {
        let folder = NSTemporaryDirectory() + "/holdfast-nightly-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Nightly.self])
        try await node.waitUntilReady()
        let main = try await node.entities(Nightly.self, shards: 1)["main"]
        func timers(cancelling name: String? = nil) async throws -> [String?] {
            try await node.questions(about: "nightly").timers(of: "main", cancelling: name).map(\.work.cron)
        }
        for hour in [3, 4] {
            _ = try await main.send(Nightly.Start(hour: hour))
            #expect(try await timers() == ["0 \(hour) * * *"])
        }
        #expect(try await timers(cancelling: "run") == [])
        _ = try await main.send(Nightly.Start(hour: 4))
        #expect(try await timers() == ["0 4 * * *"])
        _ = try await main.send(Nightly.Stop())
        #expect(try await timers() == [])
        await #expect(throws: CommandError<Never>.self) { try await main.send(Nightly.Run()) }
        await node.stop()
    }
}
