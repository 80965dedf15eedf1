import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Messages, timers and follow-ups whose commands the serving code cannot decode.
@Suite(.queued) struct UnreadableCommandTests {
    protocol Code: Sendable { static var readsAll: Bool { get } }
    enum Strict: Code { static let readsAll = false }
    enum Lenient: Code { static let readsAll = true }

    struct Log<Version: Code>: Entity {
        static var kind: String { "log" }
        static var commands: Commands<Self> { ["begin": Begin.self, "note": Note.self] }
        static var timersBeforeCommands: [String] { ["bell"] }

        var notes: [Int] = []
        enum Event: Codable, Sendable { case noted(Int) }
        mutating func apply(_ event: Event) { if case .noted(let number) = event { notes.append(number) } }

        enum Begin: Command {
            case messages, timer, followUps

            func decide(_: Log) -> Decision<Event, Done> {
                let decision = Decision<Event, Done>.reply(Done())
                return switch self {
                case .messages: decision.tell(Log.self, "b", Note(-1)).tell(Log.self, "b", Note(2))
                case .timer: decision.after(.zero, as: "bell", send: Note(-1))
                case .followUps:
                    decision.tell(Log.self, "b", Note(1), replied: Note(-1))
                        .tell(Log.self, "b", Note(2), replied: Note(2))
                }
            }
        }

        /// The strict code cannot read a negative number.
        struct Note: Command {
            var number: Int

            init(_ number: Int) { self.number = number }
            init(from decoder: any Decoder) throws {
                let fields = try decoder.container(keyedBy: CodingKeys.self)
                number =
                    Version.readsAll
                    ? try fields.decode(Int.self, forKey: .number) : Int(try fields.decode(UInt8.self, forKey: .number))
            }

            func decide(_: Log) -> Decision<Event, Done> { Decision(.noted(number)) }
        }
    }

    /// Three nodes with the strict code, and one shard.
    private func cluster(after begin: Log<Strict>.Begin, broken: BrokenRules = []) throws -> ThreeEngines {
        var settings = EngineSettings()
        settings.breakRules(broken)
        let cluster = try ThreeEngines(KindRuntime(Log<Strict>.self), shards: 1, settings: settings)
        cluster.performs = { engine, outputs in
            for load in outputs.loads {
                engine.loaded(
                    load.group, load.requests, load.requests.map { _ in LoadResult() }, isCheckpoint: load.isCheckpoint)
            }
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.loads.isEmpty || !outputs.trials.isEmpty
        }
        try cluster.send(begin)
        try cluster.pass(.seconds(8))
        return cluster
    }

    @Test(arguments: [(Log<Strict>.Begin.messages, "b", [-1, 2]), (.timer, "a", [-1]), (.followUps, "a", [-1, 2])])
    func `it is reported, and takes effect in order once a leader can read it`(
        begin: Log<Strict>.Begin, receiver: String, expected: [Int]
    ) throws {
        let cluster = try cluster(after: begin)
        #expect(try cluster.notes(of: receiver) == [])
        let outbox = try cluster.outbox()
        #expect(outbox.count == expected.count && outbox.allSatisfy { $0.parked == nil && $0.isInOutbox })
        #expect(outbox.first?.problem?.hasPrefix("note cannot be read") == true)
        let problems = cluster.running.flatMap { engine in
            engine.findProblems(adding: [])
            return engine.problems
        }
        #expect(problems.contains { $0.type == .workFailing && $0.message.contains("note cannot be read") })

        try cluster.join(running: KindRuntime(Log<Lenient>.self))
        try cluster.pass(.seconds(3))
        try cluster.order(.move(group: GroupID(1), node: NodeID(4)))
        try cluster.pass(.seconds(15))
        #expect(try cluster.notes(of: receiver) == expected)
        #expect(try cluster.outbox().isEmpty)
    }

    @Test func `dropping the message lets the next one arrive`() throws {
        let cluster = try cluster(after: .messages)
        try cluster.settle(try #require(try cluster.outbox().first), isDropped: true)
        #expect(try cluster.notes(of: "b") == [2] && cluster.outbox().isEmpty)
    }

    @Test func `an entity's commands do not wait for its unreadable timer`() throws {
        let cluster = try cluster(after: .timer)
        try cluster.send(Log<Strict>.Note(5))
        #expect(try cluster.notes(of: "a") == [5] && cluster.outbox().count == 1)
    }

    @Test func `a message that release 0.7 has refused as unreadable is parked, and retried under a new number`() throws
    {
        let cluster = try cluster(after: .messages, broken: .refuseUnreadable)
        let parked = try #require(try cluster.outbox().first)
        #expect(parked.parked?.contains("0.7") == true)
        try cluster.settle(parked, isDropped: false)
        let again = try cluster.outbox()
        #expect(again.map(\.payload) == [parked.payload] && again.allSatisfy { $0.number > parked.number })
        #expect(again.first?.entity == "a" && again.first?.parked != nil)
    }
}

extension ThreeEngines {
    private func response(to request: Request) throws -> Response {
        let token = ask(request)
        try pass(.seconds(1))
        return try #require(responses[token])
    }

    private func document(for question: ShardQuestion) throws -> [UInt8] {
        guard case .document(let json) = try response(to: .shard(question)) else { throw LoneNode.Unanswered() }
        return json
    }

    fileprivate func send(_ command: some Command) throws {
        let message = try command.encodedMessage()
        let request = EntityCommand(
            kind: "log", entity: Array("a".utf8), name: message.name, payload: message.payload, request: nil)
        if case .failed(let failure) = try response(to: .command(request)) { throw failure }
    }

    fileprivate func notes(of id: String) throws -> [Int]? {
        let query = EntityQuery(kind: "log", entity: Array(id.utf8), name: "", payload: [], consistency: .linearizable)
        guard case .answered(let state) = try response(to: .query(query)) else { return nil }
        return try JSON.decode([String: [Int]].self, from: state.value)["notes"]
    }

    fileprivate func outbox() throws -> [ShardWork] {
        let question = ShardQuestion(
            kind: "log", shard: 0, .read(.work(after: 0, isParkedOnly: false, filter: .outbox)))
        return try JSON.decode([ShardWork].self, from: document(for: question))
    }

    fileprivate func settle(_ work: ShardWork, isDropped: Bool) throws {
        let question = ShardQuestion(
            kind: "log", shard: 0, .operation(.settle(work: work.number, isDropped: isDropped)))
        _ = try document(for: question)
    }
}
