import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Messages between shards on different nodes: their order, the callers who wait for them, and a third node's journal.
@Suite(.queued) struct FlowTests {
    struct Post: Entity {
        static let kind = "post"
        static let commands: Commands<Self> = ["send": Send.self, "receive": Receive.self, "note": Note.self]
        var received: [Int] = []
        var noted: [Int] = []
        enum Event: Codable, Sendable { case sent, received(Int), noted(Int) }

        mutating func apply(_ event: Event) {
            if case .received(let number) = event { received.append(number) }
            if case .noted(let number) = event { noted.append(number) }
        }

        struct Send: TargetedCommand {
            var to: String
            var count: Int
            func targets(of id: String) -> [CommandTarget] { [CommandTarget(kind: Post.kind, id: to, commands: [])] }
            func decide(_: Post) -> Decision<Event, Done> {
                (0..<count).reduce(Decision(Event.sent)) {
                    $0.tell(Post.self, to, Receive(number: $1), replied: Note(number: $1), refused: Note(number: $1))
                }
            }
        }

        struct Receive: Command {
            var number: Int
            struct Unlucky: Error, Codable {}
            func decide(_: Post) throws(Unlucky) -> Decision<Event, Done> {
                guard number != 13 else { throw Unlucky() }
                return Decision(.received(number))
            }
        }

        struct Note: Command {
            var number: Int
            func decide(_: Post) -> Decision<Event, Done> { Decision(.noted(number)) }
        }
    }

    /// Each node owns one shard, which has the entity of the same position.
    private struct Stage {
        let cluster: ThreeEngines
        var ids: [String] = []
        var groups: [GroupID] = []

        init(settings: EngineSettings = EngineSettings()) throws {
            cluster = try ThreeEngines(KindRuntime(Post.self), shards: 3, settings: settings)
            for engine in cluster.engines {
                let group = try #require(engine.replicas.first { $0.isShard && $0.servingTerm != nil }).group
                let names = (0..<100).map(String.init)
                groups.append(group)
                ids.append(
                    try #require(names.first { engine.router.group(kind: "post", entity: Array($0.utf8)) == group }))
            }
        }

        func request(sending count: Int, from: Int = 0, to: Int = 1) throws -> EntityCommand {
            let message = try Post.Send(to: ids[to], count: count).encodedMessage()
            return EntityCommand(
                kind: Post.kind, entity: Array(ids[from].utf8), name: message.name, payload: message.payload,
                request: nil)
        }

        /// - Returns: the index of the command's entry.
        @discardableResult
        func send(_ count: Int, from: Int = 0, to: Int = 1) throws -> LogIndex {
            let token = cluster.ask(
                .command(try request(sending: count, from: from, to: to)), at: cluster.engines[from].node)
            try cluster.deliver()
            guard case .committed(let committed)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
            return committed.index
        }

        func state(_ position: Int) throws -> Post {
            let query = EntityQuery(
                kind: Post.kind, entity: Array(ids[position].utf8), name: "", payload: [], consistency: .linearizable)
            let token = cluster.ask(.query(query))
            try cluster.deliver()
            guard case .answered(let answered)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
            return try JSON.decode(Post.self, from: answered.value)
        }

        /// Asks the third node about a flow of the first one's entity.
        func wait(for index: LogIndex, milliseconds: UInt32) throws -> UInt64 {
            let wait = FlowWait(entity: ids[0], index: index, milliseconds: milliseconds)
            let question = ShardQuestion(kind: Post.kind, shard: groups[0].rawValue - 1, .read(.flow(wait)))
            let token = cluster.ask(.shard(question), at: NodeID(3))
            try cluster.deliver()
            return token
        }

        func progress(_ token: UInt64) throws -> FlowProgress {
            guard case .document(let json)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
            return try JSON.decode(FlowProgress.self, from: json)
        }

        func loseMessages() {
            cluster.loses = { _, message in if case .forward(_, _, .command) = message { true } else { false } }
        }
    }

    // MARK: Order

    @Test func `messages to one receiver share their flushes`() throws {
        let stage = try Stage()
        stage.cluster.batches = 0
        try stage.send(200)
        #expect(stage.cluster.batches < 30)
        #expect(try stage.state(1).received == (0..<200).filter { $0 != 13 })
        #expect(try stage.state(0).noted == Array(0..<200))
    }

    @Test(arguments: [true, false])
    func `a lost message or answer is overtaken by neither messages nor follow-ups`(isAnswer: Bool) throws {
        let stage = try Stage()
        var count = 0
        stage.cluster.loses = { _, message in
            switch message {
            case .forward(_, _, .command) where !isAnswer, .reply where isAnswer: count += 1
            default: return false
            }
            return count == 5
        }
        try stage.send(10)
        #expect(try stage.state(1).received == Array(0..<(isAnswer ? 10 : 4)))
        #expect(try stage.state(0).noted == Array(0..<4))
        try stage.cluster.pass(.seconds(6))
        #expect(try stage.state(1).received == Array(0..<10) && stage.state(0).noted == Array(0..<10))
    }

    @Test func `a receiver that does not answer leaves room for the messages to others`() throws {
        let stage = try Stage()
        stage.cluster.loses = { [id = Array(stage.ids[1].utf8)] _, message in
            if case .forward(_, _, .command(let command)) = message { command.entity == id } else { false }
        }
        try stage.send(4_000)
        try stage.send(3, to: 2)
        #expect(try stage.state(2).received == [0, 1, 2])
    }

    // MARK: Waiting

    @Test func `one question waits for a flow, also for longer than a request's time-out`() throws {
        let stage = try Stage()
        stage.loseMessages()
        let index = try stage.send(3)
        let (short, long) = (
            try stage.wait(for: index, milliseconds: 500), try stage.wait(for: index, milliseconds: 60_000)
        )
        try stage.cluster.pass(.seconds(8))
        #expect(try stage.progress(short).open?.toEntity == stage.ids[1] && stage.cluster.responses[long] == nil)
        #expect(stage.cluster.engines.allSatisfy { $0.accountProblem == nil })
        stage.cluster.loses = { _, _ in false }
        try stage.cluster.pass(.seconds(6))
        #expect(try stage.progress(long).open == nil && !stage.progress(long).mayHaveRefusals)
    }

    @Test func `a waiter learns that a message may have been refused`() throws {
        let stage = try Stage()
        let (refused, later) = (try stage.send(14), try stage.send(1))
        #expect(try stage.progress(stage.wait(for: refused, milliseconds: 0)).mayHaveRefusals)
        #expect(try !stage.progress(stage.wait(for: later, milliseconds: 0)).mayHaveRefusals)
    }

    @Test func `waiters are bounded, and an owner that steps down sends them on`() throws {
        var settings = EngineSettings()
        settings.waitingRequestsMax = 8
        let stage = try Stage(settings: settings)
        stage.loseMessages()
        let index = try stage.send(1)
        let tokens = try (0..<5).map { _ in try stage.wait(for: index, milliseconds: 60_000) }
        #expect(tokens.map { stage.cluster.responses[$0] != nil } == [false, false, false, false, true])
        stage.cluster.engines[0].handOver()
        try stage.cluster.pass(.milliseconds(100))
        #expect(stage.cluster.engines[0].flowWaiters.count == 0)
        #expect(stage.cluster.engines.allSatisfy { $0.accountProblem == nil })
    }

    // MARK: Tokens

    @Test func `an owner refuses a command whose targets no node has checked`() throws {
        let stage = try Stage()
        var command = try stage.request(sending: 1)
        command.hasUncheckedTargets = true
        let token = stage.cluster.ask(.command(command), at: NodeID(3))
        try stage.cluster.deliver()
        guard case .failed(let failed)? = stage.cluster.responses[token] else { throw LoneNode.Unanswered() }
        #expect(try failed.failure.code.rawValue == "forbidden" && stage.state(1).received.isEmpty)
    }

    // MARK: The third node's journal

    private func groupsBehind(on stage: Stage, during steps: () throws -> Void) throws -> Set<GroupID> {
        var behind: Set<GroupID> = []
        stage.cluster.performs = { engine, outputs in
            for (group, isBehind) in outputs.batch?.isBehind ?? [:] where engine.node == NodeID(3) {
                if isBehind { behind.insert(group) } else { behind.remove(group) }
            }
            return false
        }
        try steps()
        let found = behind
        stage.cluster.brokenLinks = []
        try stage.cluster.pass(.seconds(3))
        #expect(behind.isEmpty, "once the link works again")
        return found
    }

    @Test(arguments: [(0, 1), (1, 0)])
    func `a journal that has half of a message says at once which shard is behind`(from: Int, to: Int) throws {
        let stage = try Stage()
        let behind = try groupsBehind(on: stage) {
            stage.cluster.brokenLinks = [[NodeID(1), NodeID(3)]]
            try stage.send(1, from: from, to: to)
            try stage.cluster.pass(.milliseconds(100))
        }
        #expect(behind == [stage.groups[0]])
    }

    @Test func `a journal says that a shard is behind which has gone to a node out of reach`() throws {
        let stage = try Stage()
        let owner = stage.cluster.engines[1]
        let behind = try groupsBehind(on: stage) {
            stage.cluster.brokenLinks = [[NodeID(1), NodeID(3)]]
            let replica = try #require(owner.replica(stage.groups[1]))
            owner.step(replica) { try? $0.transferLeadership(to: NodeID(1), now: owner.now, into: &$1) }
            try stage.cluster.deliver()
            try #require(replica.raft.role == .follower)
            try stage.send(0, from: 2)
        }
        #expect(behind == [stage.groups[1]])
    }
}
