import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// Values may be nested `JSON.depthMax` levels deep. Entries that contain them are deeper, and every replica must be
/// able to read any value that was accepted.
@Suite(.queued) struct DepthTests {
    /// Objects nested to a given depth.
    enum Nest: Codable, Equatable, Sendable {
        case end
        indirect case inner(Nest)

        init(depth: Int) { self = depth > 1 ? .inner(Nest(depth: depth - 1)) : .end }

        private enum Key: CodingKey { case a }
        init(from decoder: any Decoder) throws {
            let container = try decoder.container(keyedBy: Key.self)
            self = try container.decodeIfPresent(Nest.self, forKey: .a).map { .inner($0) } ?? .end
        }
        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: Key.self)
            if case .inner(let nest) = self { try container.encode(nest, forKey: .a) }
        }
    }

    struct Deep: Entity {
        static let kind = "deep"
        static let commands: Commands<Self> = [
            "keep": Keep.self, "refuse": Refuse.self, "reply": Reply.self, "tell": Tell.self, "later": Later.self,
            "perform": Perform.self,
        ]
        var nest = Nest.end

        enum Event: Codable, Sendable { case kept(Nest), acted }
        mutating func apply(_ event: Event) { if case .kept(let nest) = event { self.nest = nest } }

        struct Refusal: Error, Codable { var nest: Nest }

        struct Keep: Command {
            var nest: Nest
            func decide(_: Deep) -> Decision<Event, Done> { Decision(.kept(nest)) }
        }
        struct Refuse: Command {
            var depth: Int
            func decide(_: Deep) throws(Refusal) -> Decision<Event, Done> { throw Refusal(nest: Nest(depth: depth)) }
        }
        struct Reply: Command {
            var depth: Int
            func decide(_: Deep) -> Decision<Event, Nest> { Decision(.acted, reply: Nest(depth: depth)) }
        }
        struct Tell: Command {
            var depth: Int
            func decide(_: Deep) -> Decision<Event, Done> {
                let keep = Keep(nest: Nest(depth: depth))
                return Decision(.acted).tell(Deep.self, "b", keep, refused: keep)
            }
        }
        struct Later: Command {
            var depth: Int
            func decide(_: Deep) -> Decision<Event, Done> {
                Decision(.acted).after(.seconds(10), as: "t", send: Keep(nest: Nest(depth: depth)))
            }
        }
        struct Mail: Effect {
            static let name = "mail"
            var nest: Nest
        }
        struct Perform: Command {
            var depth: Int
            func decide(_: Deep) -> Decision<Event, Done> { Decision(.acted).perform(Mail(nest: Nest(depth: depth))) }
        }
    }

    @Test(arguments: ["keep", "refuse", "reply", "tell", "later", "perform"], 56...66)
    func `every accepted value can be read by followers and from checkpoints`(_ command: String, depth: Int) throws {
        var leader = try Leader(KindRuntime(Deep.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        var follower = try Replica(KindRuntime(Deep.self))
        let nest = String(repeating: #"{"a":"#, count: depth - 1) + "{}" + String(repeating: "}", count: depth - 1)
        var request = WorkTests.command(command, command == "keep" ? #"{"nest":\#(nest)}"# : #"{"depth":\#(depth)}"#)
        request.request = .key("one")
        let submission = try leader.send(request)
        if depth <= 56 { #expect(submission.isProposal, "\(submission)") }
        try leader.commit()
        try follower.follow(leader.log)
        for var replica in [leader.replica, follower] {
            let state = try replica.state("a").json
            try replica.checkpoint()
            try replica.restart()
            #expect(try replica.state("a").json == state)
        }
        // Returns the first answer again.
        request.attempt = .again
        let again = try leader.send(request)
        if submission.isProposal { #expect(!again.isProposal && again.code == nil) }
    }
}
