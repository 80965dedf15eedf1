import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Messages in great numbers and in cycles, and what a stuck receiver or handler leaves running.
@Suite(.queued) struct MessageTests {
    struct Relay: Entity {
        static let kind = "relay"
        static let commands: Commands<Self> = ["pass": Pass.self, "begin": Begin.self]
        enum Event: Codable, Sendable { case passed }
        func apply(_: Event) {}

        /// Sends `width` messages, each of which does the same until `hops` are used up.
        struct Pass: Command {
            var hops: Int
            var width = 1
            var growth = 1
            func decide(_: Relay) -> Decision<Event, Done> {
                var decision = Decision(Event.passed)
                for number in 0..<(hops > 0 ? width : 0) {
                    decision = decision.tell(
                        Relay.self, "\(number % 100)", Pass(hops: hops - 1, width: growth, growth: growth))
                }
                return decision
            }
        }

        enum Begin: Command {
            case mail, fax, count, timer(String)
            func decide(_: Relay) -> Decision<Event, Done> {
                let decision = Decision(Event.passed)
                return switch self {
                case .mail: decision.perform(Mail())
                case .fax: decision.perform(Fax())
                // The cluster has no counters.
                case .count: decision.tell(Counter.self, "a", Counter.Increment(by: 1), refused: .ignore)
                case .timer(let name): decision.after(.seconds(3_600), as: name, send: Pass(hops: 0))
                }
            }
        }

        struct Mail: Effect { static let name = "mail" }
        struct Fax: Effect { static let name = "fax" }
    }

    private func node(_ change: (inout EngineSettings) -> Void = { _ in }) throws -> LoneNode {
        var settings = EngineSettings()
        change(&settings)
        return try LoneNode(settings: settings, runtime: KindRuntime(Relay.self))
    }

    @Test func `ten thousand messages of one decision each arrive once`() throws {
        let node = try node()
        #expect(try node.send(Relay.Pass(hops: 1, width: 10_000)) == nil)
        try node.pass(.seconds(30)) { node.backlogs.allSatisfy { $0.count == 0 } }
        #expect(node.committed == 10_001)
    }

    @Test func `a long chain of actions keeps its order`() {
        let names = (0..<600).map(String.init)
        #expect(names.reduce(Decision(Relay.Event.passed)) { $0.cancel($1) }.actions == names.map(Action.cancel))
    }

    @Test func `a decision whose messages exceed an entry fails as a whole`() throws {
        let node = try node()
        #expect(try node.send(Relay.Pass(hops: 1, width: 13_000))?.failure.code == .tooLarge)
        #expect(node.committed == 0 && node.backlogs.isEmpty)
    }

    @Test func `a cycle of messages runs to its end although it fills the bound`() throws {
        let node = try node { $0.shard.workMax = 4 }
        #expect(try node.send(Relay.Pass(hops: 50, width: 4)) == nil)
        try node.pass(.seconds(30)) { node.backlogs.allSatisfy { $0.count == 0 } }
        #expect(node.committed == 1 + 4 * 50)
    }

    @Test func `a cycle that multiplies its messages stops at twice the bound, and is reported`() throws {
        let node = try node { $0.shard.workMax = 16 }
        #expect(try node.send(Relay.Pass(hops: 1_000, growth: 2)) == nil)
        try node.pass(.seconds(30)) { node.backlogs[0].failure != nil }
        #expect((32..<48).contains(node.backlogs[0].count))
        #expect(try node.send(Relay.Pass(hops: 0)) == nil)
    }

    @Test func `each receiving kind, each handler and the timers have a bound that the reply names`() throws {
        let node = try node { ($0.shard.workMax, $0.shard.timersMax) = (2, 3) }
        let cases: [([Relay.Begin], String)] = [
            ([.mail, .mail, .mail], "2 effects for the handler “mail”, and the bound is 2"),
            ([.count, .count, .count], "2 messages to the kind “counter”, and the bound is 2"),
            (["a", "b", "c", "a", "d"].map { .timer($0) }, "3 timers, and the bound is 3"),
            ([.fax, .fax, .fax], "2 effects for the handler “fax”, and the bound is 2"),
        ]
        for (commands, words) in cases {
            for command in commands.dropLast() { #expect(try node.send(command) == nil) }
            let refused = try #require(try node.send(commands[commands.count - 1]))
            #expect(refused.failure.code == .backlogFull && refused.failure.message.contains(words), "\(refused)")
            #expect(refused.outcome == .invalid, "clients report it at once")
        }
        #expect(node.backlogs.map(\.count) == node.backlogs.map(\.limit))
        #expect(try node.send(Relay.Pass(hops: 1)) == nil)
        node.turn { $0.effectEnded(GroupID(1), node.effects[0].work, .done) }
        #expect(try node.send(Relay.Begin.mail) == nil)
    }

    @Test func `a handler that hangs delays neither other handlers nor messages`() throws {
        let node = try node()
        for entity in 0..<1_030 { #expect(try node.send(Relay.Begin.mail, to: "\(entity)") == nil) }
        #expect(node.effects.count == 1_024)
        #expect(try node.send(Relay.Begin.fax) == nil && node.effects.last?.effect == "fax")
        #expect(try node.send(Relay.Pass(hops: 1)) == nil && node.backlogs.last?.count == 0)
    }
}

extension LoneNode {
    /// Nil if the command took effect.
    fileprivate func send(_ command: some Command, to entity: String = "a") throws -> RequestFailure? {
        let message = try command.encodedMessage()
        let request = EntityCommand(
            kind: "relay", entity: Array(entity.utf8), name: message.name, payload: message.payload, request: nil)
        let token = ask(.command(request))
        if case .failed(let failure) = try #require(responses[token]) { return failure }
        return nil
    }

    fileprivate var backlogs: [Backlog] { engine.shardReplica(GroupID(1))!.shard.backlogs() }
    fileprivate var committed: UInt64 { engine.tally(of: "relay").counts.committed }
}
