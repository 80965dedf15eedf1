import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct CounterExpiryTests {
    private static let id = Array("a".utf8)
    private let add = Counter.Add(by: 1, max: 3, expiresIn: 10)

    private func request(_ command: some Command<Counter>) throws -> Request {
        let message = try command.encodedMessage()
        return .command(
            EntityCommand(
                kind: Counter.kind, entity: Self.id, name: message.name, payload: message.payload, request: nil))
    }

    private func text(_ response: Response?) -> String {
        switch response {
        case .committed(let committed)?: String(decoding: committed.reply, as: UTF8.self)
        case .answered(let answered)?: String(decoding: answered.value, as: UTF8.self)
        case .refused?: "refused"
        case .failed(let failed)?: failed.failure.code.rawValue
        case .document?, nil: "no answer"
        }
    }

    /// Sends the requests in one turn of the owner, so that none is committed before the next is decided.
    private func send(_ requests: Request..., to cluster: ThreeEngines) throws -> [String] {
        let owner = try owner(in: cluster).node
        let tokens = requests.map { cluster.ask($0, at: owner) }
        try cluster.deliver()
        return tokens.map { text(cluster.responses[$0]) }
    }

    private func owner(in cluster: ThreeEngines) throws -> Engine {
        try #require(cluster.running.first { $0.replica(GroupID(1))?.servingTerm != nil })
    }

    private func balance(_ cluster: ThreeEngines) throws -> String {
        let query = EntityQuery(
            kind: Counter.kind, entity: Self.id, name: "balance", payload: [], consistency: .linearizable)
        return try send(.query(query), to: cluster)[0]
    }

    @Test func `an expiry keeps its time through later steps and a failover`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        #expect(try send(request(add), request(Counter.Add(by: 1, expiresIn: 1)), to: cluster) == ["1", "2"])
        try cluster.pass(.seconds(4))
        cluster.kill(try owner(in: cluster).node.rawValue)
        try cluster.pass(.seconds(5))
        cluster.performs = { engine, outputs in
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.trials.isEmpty
        }
        #expect(try send(request(add), request(add), to: cluster) == ["3", "refused"])
        try cluster.pass(.milliseconds(900))
        #expect(try balance(cluster) == "3")
        try cluster.pass(.milliseconds(300))
        #expect(try balance(cluster) == "0")
        #expect(try owner(in: cluster).openWork.isEmpty)
    }

    @Test func `a restore suspends no timer of a built-in kind`() throws {
        var runtime = KindRuntime(Counter.self)
        runtime.isBuiltIn = true
        let cluster = try ThreeEngines(runtime, shards: 1)
        #expect(try send(request(Counter.Add(by: 3, expiresIn: 1)), to: cluster) == ["3"])
        try cluster.order(.holdTimers(before: cluster.now.nanoseconds / 1_000_000 + 2_000))
        try cluster.pass(.seconds(3))
        #expect(try owner(in: cluster).openWork.isEmpty)
        #expect(try balance(cluster) == "0")
    }

    /// The kind counts as an application's here. Its timer is suspended, so it is late however many ticks pass.
    @Test func `a command after the window's end counts in a new one, although the timer is late`() throws {
        let later = [(try request(add), "1"), (try request(Counter.Increment(by: 1)), "1")]
        for (command, reply) in later + [(try request(Counter.SetBalance(to: 1)), "0")] {
            let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
            #expect(try send(request(Counter.Add(by: 3, expiresIn: 1)), to: cluster) == ["3"])
            try cluster.order(.holdTimers(before: cluster.now.nanoseconds / 1_000_000 + 2_000))
            try cluster.pass(.seconds(3))
            #expect(try balance(cluster) == "3")
            #expect(try send(command, request(add), to: cluster) == [reply, "2"])
            try cluster.order(.releaseTimers)
            try cluster.pass(.seconds(9))
            #expect(try balance(cluster) == "2")
            try cluster.pass(.seconds(2))
            #expect(try balance(cluster) == "0")
        }
    }

    @Test func `a command is turned away if its window has ended before the first one is committed`() throws {
        let node = try LoneNode()
        let add = try request(Counter.Add(by: 1, expiresIn: 1))
        node.turn { engine in
            engine.request(add, token: 1_001)
            engine.beginTurn(now: node.now, wall: WallTime(milliseconds: 60_000))
            engine.request(add, token: 1_002)
        }
        #expect([text(node.responses[1_001]), text(node.responses[1_002])] == ["1", "overloaded"])
    }

    @Test func `set cancels an expiry, and the next step starts another`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let set = try request(Counter.SetBalance(to: .min))
        #expect(try send(request(add), set, to: cluster) == ["1", "1"])
        try cluster.pass(.seconds(11))
        #expect(try balance(cluster) == "\(Int64.min)")
        _ = try send(request(Counter.Add(by: 0, expiresIn: 100)), to: cluster)
        _ = try send(set, request(Counter.Add(by: 0, expiresIn: 1)), to: cluster)
        try cluster.pass(.seconds(2))
        #expect(try balance(cluster) == "0")
    }

    @Test func `a step right behind an uncommitted expiry starts the next one`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let add = try request(Counter.Add(by: 1, expiresIn: 1))
        #expect(try send(add, to: cluster) == ["1"])
        try cluster.pass(.milliseconds(900))
        cluster.loses = { _, _ in true }
        try cluster.pass(.milliseconds(200))
        let token = cluster.ask(add, at: try owner(in: cluster).node)
        cluster.loses = { _, _ in false }
        try cluster.pass(.milliseconds(500))
        #expect(text(cluster.responses[token]) == "1")
        try cluster.pass(.seconds(1))
        #expect(try balance(cluster) == "0")
    }

    @Test func `a step right behind an uncommitted erasure starts an expiry of its own`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let add = try request(Counter.Add(by: 1, expiresIn: 1))
        #expect(try send(add, to: cluster) == ["1"])
        let (engine, last) = (try owner(in: cluster), try owner(in: cluster).replica(GroupID(1))!.raft.lastIndex)
        cluster.performs = { engine, outputs in
            let traces = ShardMachine.Traces(through: last.rawValue, entries: [last.rawValue], keys: [], first: .zero)
            for read in outputs.reads { engine.tracesRead(read.token, traces) }
            return !outputs.reads.isEmpty
        }
        cluster.loses = { _, _ in true }
        let erasure = ErasureRequest(entity: Self.id, traces: Array(#"{"through":\#(last.rawValue)}"#.utf8))
        _ = cluster.ask(
            .shard(ShardQuestion(kind: Counter.kind, shard: 0, .operation(.erase(erasure)))), at: engine.node)
        try cluster.pass(.milliseconds(50))
        let token = cluster.ask(add, at: engine.node)
        cluster.loses = { _, _ in false }
        try cluster.pass(.milliseconds(500))
        #expect(text(cluster.responses[token]) == "1")
        try cluster.pass(.seconds(1))
        #expect(try balance(cluster) == "0")
    }

    @Test func `a refusal starts a window only if it asks for one`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        _ = try send(request(Counter.SetBalance(to: 3)), to: cluster)
        for (command, expected) in [(Counter.Add(by: 1, max: 3), "3"), (add, "0")] {
            _ = try send(request(command), to: cluster)
            try cluster.pass(.seconds(11))
            #expect(try balance(cluster) == expected)
        }
    }

    /// An application's own window, with two timers of which one repeats.
    private struct Bucket: Entity {
        static let kind = "bucket"
        static let commands: Commands<Self> = ["open": Open.self, "take": Take.self, "refill": Refill.self]
        static let timersBeforeCommands = ["bonus", "refill"]
        var tokens = 0
        enum Event: Codable, Sendable { case changed(Int) }
        mutating func apply(_ event: Event) { if case .changed(let count) = event { tokens += count } }

        struct Open: Command {
            func decide(_: Bucket) -> Decision<Event, Done> {
                Decision(.changed(0)).after(.seconds(10), as: "refill", send: Refill(), every: .seconds(10))
                    .after(.seconds(12), as: "bonus", send: Refill()).after(.seconds(5), as: "late", send: Refill())
            }
        }

        struct Refill: OwnCommand {
            func decide(_: Bucket) -> Decision<Event, Done> { Decision(.changed(1)) }
        }

        struct Take: Command {
            struct Empty: ExpiringRefusal { var expiresAt: Moment? }
            func decide(_ bucket: Bucket) throws(Empty) -> Decision<Event, Int> {
                guard bucket.tokens > 0 else { throw Empty() }
                return Decision(.changed(-1), reply: bucket.tokens - 1)
            }
        }
    }

    @Test func `an application's timers fire before its commands, and its refusals say when the next is due`() throws {
        let node = try LoneNode(runtime: KindRuntime(Bucket.self))
        func request(_ name: String) -> Request {
            .command(EntityCommand(kind: Bucket.kind, entity: Self.id, name: name, payload: [], request: nil))
        }
        node.wall = WallTime(milliseconds: 100_000)
        _ = node.ask(request("open"))
        node.turn { engine in
            engine.beginTurn(now: node.now, wall: WallTime(milliseconds: 115_000))
            for token: UInt64 in 1_001...1_003 { engine.request(request("take"), token: token) }
        }
        #expect([text(node.responses[1_001]), text(node.responses[1_002])] == ["1", "0"])
        guard case .refused(let refusal)? = node.responses[1_003] else { throw LoneNode.Unanswered() }
        let empty = try JSON.decode(Bucket.Take.Empty.self, from: refusal.json)
        #expect(empty.expiresAt == Moment(milliseconds: 120_000))
    }

    @Test func `a read after the window's end shows 0, although the timer is late`() throws {
        let node = try LoneNode()
        _ = node.ask(try request(Counter.Add(by: 1, expiresIn: 1)))
        let query = EntityQuery(
            kind: Counter.kind, entity: Self.id, name: "balance", payload: [], consistency: .linearizable)
        node.turn { engine in
            engine.beginTurn(now: node.now, wall: WallTime(milliseconds: 60_000))
            engine.request(.query(query), token: 1_001)
        }
        #expect(text(node.responses[1_001]) == "0")
    }
}
