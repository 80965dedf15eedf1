import HoldfastDirectory
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

import struct Foundation.TimeZone
import struct Foundation.UUID

@testable import HoldfastEngine
@testable import HoldfastEntities
@testable import HoldfastShards

/// Messages, timers and follow-ups whose commands, replies or refusals the serving code cannot decode.
@Suite(.queued) struct UnreadableCommandTests {
    protocol Code: Sendable { static var readsAll: Bool { get } }
    enum Strict: Code { static let readsAll = false }
    enum Lenient: Code { static let readsAll = true }

    struct Log<Version: Code>: Entity {
        static var kind: String { "log" }
        static var commands: Commands<Self> {
            [
                "begin": Begin.self, "note": Note.self, "echo": Echo.self, "heard": Heard.self, "pay": Pay.self,
                "repeat": Repeat.self, "misdirect": Misdirect.self,
            ]
        }
        static var timersBeforeCommands: [String] { ["bell"] }

        var notes: [Int] = []
        enum Event: Codable, Sendable { case noted(Int) }
        mutating func apply(_ event: Event) { if case .noted(let number) = event { notes.append(number) } }

        enum Begin: Command {
            case messages, timer, followUps, replies, refusals, effect, invalidWithFollowUp, invalid
            case ignored, unexpected, unstorable, unstorableAndIgnored

            func decide(_: Log) -> Decision<Event, Done> {
                let decision = Decision<Event, Done>.reply(Done())
                return switch self {
                case .messages: decision.tell(Log.self, "b", Note(-1)).tell(Log.self, "b", Note(2))
                case .timer: decision.after(.zero, as: "bell", send: Note(-1))
                case .followUps:
                    decision.tell(Log.self, "b", Note(1), replied: Note(-1))
                        .tell(Log.self, "b", Note(2), replied: Note(2))
                case .replies, .refusals:
                    [-1, 2].reduce(decision) {
                        $0.tell(
                            Log.self, "b", Echo(number: $1, refuses: self == .refusals), replied: Heard(),
                            refused: Heard())
                    }
                case .effect: decision.perform(Ring(), done: Note(-1), failed: Note(0))
                case .invalidWithFollowUp:
                    decision.tell(Log.self, "b", Pay(cents: -1), refused: Note(7)).tell(Log.self, "b", Note(2))
                case .invalid: decision.tell(Log.self, "b", Pay(cents: -1)).tell(Log.self, "b", Note(2))
                case .ignored: decision.tell(Log.self, "b", Repeat(), refused: .ignore).tell(Log.self, "b", Note(2))
                case .unexpected: Self.repeatWithoutFollowUp.tell(Log.self, "b", Note(2))
                case .unstorable: decision.tell(Log.self, "b", Misdirect()).tell(Log.self, "b", Note(2))
                case .unstorableAndIgnored:
                    decision.tell(Log.self, "b", Misdirect(), refused: .ignore).tell(Log.self, "b", Note(2))
                }
            }

            /// Only release 0.11 could send this message.
            private static var repeatWithoutFollowUp: Decision<Event, Done> {
                let payload = JSONText(checked: Array("{}".utf8))
                var decision = Decision<Event, Done>.reply(Done())
                decision.chain = ActionChain(
                    nil, adding: .tell(EntityMessage(kind: kind, id: "b", command: "repeat", payload: payload)))
                return decision
            }
        }

        /// Refused until there is a note.
        struct Repeat: Command {
            func decide(_ log: Log) throws(Note) -> Decision<Event, Done> {
                guard let last = log.notes.last else { throw Note(0) }
                return Decision(.noted(last))
            }
        }

        /// It never throws, but its decision cannot be stored.
        struct Misdirect: Command {
            func decide(_: Log) -> Decision<Event, Done> { Decision(.noted(0)).tell(Log.self, "", Note(0)) }
        }

        struct Ring: Effect { static var name: String { "ring" } }

        struct Echo: Command {
            var number: Int
            var refuses: Bool

            func decide(_: Log) throws(Note) -> Decision<Event, Note> {
                if refuses { throw Note(number) }
                return .reply(Note(number))
            }
        }

        /// No version accepts a negative amount.
        struct Pay: Command {
            var cents: Int

            init(cents: Int) { self.cents = cents }
            init(from decoder: any Decoder) throws {
                let fields = try decoder.container(keyedBy: CodingKeys.self)
                cents = try fields.decode(Int.self, forKey: .cents)
                guard cents < 0 else { return }
                throw DecodingError.dataCorruptedError(forKey: .cents, in: fields, debugDescription: "is negative")
            }

            func decide(_: Log) -> Decision<Event, Done> { Decision(.noted(cents)) }
        }

        /// It asks for both answers, so one of them is always nil. Without either, it refuses or notes a 0.
        struct Heard: Command {
            func decide(_: Log, in context: Context) throws(Note) -> Decision<Event, Done> {
                let answer = context.reply(to: Echo.self) ?? context.refusal(of: Echo.self)
                if answer == nil, context.refusalMessage != nil { throw Note(0) }
                return Decision(.noted(answer?.number ?? 0))
            }
        }

        /// The strict code cannot read a negative number.
        struct Note: Command, Error {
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
            for run in outputs.effects { engine.effectEnded(run.group, run.work, .done) }
            return !outputs.loads.isEmpty || !outputs.trials.isEmpty || !outputs.effects.isEmpty
        }
        try cluster.send(begin)
        try cluster.pass(.seconds(8))
        return cluster
    }

    @Test(arguments: [
        (Log<Strict>.Begin.messages, "b", [-1, 2], "note"), (.timer, "a", [-1], "note"),
        (.followUps, "a", [-1, 2], "note"), (.replies, "a", [-1, 2], "the reply to echo"),
        (.refusals, "a", [-1, 2], "the refusal of echo"), (.effect, "a", [-1], "its follow-up note"),
    ])
    func `it is reported, and takes effect in order once a leader can read it`(
        begin: Log<Strict>.Begin, receiver: String, expected: [Int], subject: String
    ) throws {
        let cluster = try cluster(after: begin)
        #expect(try cluster.notes(of: receiver) == [])
        let outbox = try cluster.outbox()
        #expect(outbox.count == expected.count && outbox.allSatisfy { $0.parked == nil })
        #expect(outbox.first?.problem?.hasPrefix("\(subject) cannot be read") == true)
        let problems = cluster.running.flatMap { engine in
            engine.findProblems(adding: [])
            return engine.problems
        }
        #expect(problems.contains { $0.type == .workFailing && $0.message.contains("\(subject) cannot be read") })

        try cluster.join(running: KindRuntime(Log<Lenient>.self))
        try cluster.pass(.seconds(3))
        try cluster.order(.move(group: GroupID(1), node: NodeID(4)))
        try cluster.pass(.seconds(15))
        #expect(try cluster.notes(of: receiver) == expected)
        #expect(try cluster.outbox().isEmpty)
    }

    @Test(
        arguments: [
            ("log", "echo", #"{"number":1}"#, 1, true), ("log", "echo", #"{"number":-1}"#, nil, false),
            ("log", "renamed", #"{"number":1}"#, nil, false), ("log", "echo", "null", nil, true),
            ("log", "echo", "", nil, true), ("log", "note", "{}", nil, true), ("other", "renamed", "{}", nil, true),
        ] as [(String, String, String, Int?, Bool)])
    func `a reply is nil without an error only if there is none of that type`(
        kind: String, command: String, json: String, number: Int?, isRead: Bool
    ) {
        let message = EntityMessage(kind: kind, id: "b", command: command, payload: JSONText(checked: Array("{}".utf8)))
        var context = Context(id: "a")
        context.answer = WorkAnswer(to: .tell(message), json: Array(json.utf8))
        #expect(context.reply(to: Log<Strict>.Echo.self)?.number == number)
        #expect(((try? context.answer?.checkRead()) != nil) == isRead)
    }

    @Test(arguments: [true, false])
    func `a message that its own decoder rejects is refused or parked, and delays no other`(hasFollowUp: Bool) throws {
        let cluster = try cluster(after: hasFollowUp ? .invalidWithFollowUp : .invalid)
        #expect(try cluster.notes(of: "b") == [2])
        #expect(try cluster.notes(of: "a") == (hasFollowUp ? [7] : []))
        let isParked = try cluster.outbox().map { $0.parked?.contains("is negative") == true }
        #expect(isParked == (hasFollowUp ? [] : [true]))
    }

    @Test(arguments: [Log<Strict>.Begin.ignored, .unexpected, .unstorable, .unstorableAndIgnored])
    func `a refused message is parked and reported, unless its sender ignores what the receiver threw`(
        begin: Log<Strict>.Begin
    ) throws {
        let cluster = try cluster(after: begin)
        #expect(try cluster.notes(of: "b") == [2])
        let isParked = try cluster.outbox().map { $0.parked?.hasPrefix("the receiver refused it") == true }
        #expect(isParked == (begin == .ignored ? [] : [true]))
        let problems = cluster.running.flatMap { engine in
            engine.findProblems(adding: [])
            return engine.problems
        }
        #expect(problems.contains { $0.type == .workParked } == (begin != .ignored))
    }

    @Test func `an operator's retry of a refused message is decided again, and takes effect once`() throws {
        let cluster = try cluster(after: .unexpected)
        try cluster.settle(try #require(try cluster.outbox().first), isDropped: false)
        #expect(try cluster.notes(of: "b") == [2, 2] && cluster.outbox().isEmpty)
    }

    @Test func `an ignored refusal is no command that a program must read`() throws {
        let decision = Log<Strict>.Begin.ignored.decide(Log())
        var review = WorkReview(for: [KindRuntime(Log<Strict>.self)], effects: [:])
        for action in try Action.list(from: Action.json(of: decision.actions)) {
            review.check(WorkItem(id: 1, entity: "a", order: action, since: 0, due: nil), of: "log")
        }
        #expect(review.unreadable.isEmpty)
    }

    @Test func `only an error of the application's own code counts as a rejection`() {
        enum Color: String, Codable, CodingKeyRepresentable { case red }
        enum Shape: Codable { case round }
        struct Picky: Decodable {
            struct Never: Error {}
            init(from _: any Decoder) throws { throw Never() }
        }
        func isRejection<Value: Decodable>(_ json: String, as _: Value.Type) -> Bool? {
            do throws(JSONError) { _ = try JSON.decode(Value.self, from: Array(json.utf8)) } catch {
                return error.isRejection
            }
            return nil
        }
        typealias Pay = Log<Strict>.Pay
        #expect(isRejection(#"{"cents":-1}"#, as: Pay.self) == true && isRejection("[1]", as: [Picky].self) == true)
        let mismatches = [
            isRejection("{}", as: Pay.self), isRejection(#"{"cents":"1"}"#, as: Pay.self),
            isRejection("[-1]", as: [UInt8].self), isRejection(#"["blue"]"#, as: [Color].self),
            isRejection(#"{"square":{}}"#, as: Shape.self), isRejection(#"{"blue":1}"#, as: [Color: Int].self),
            isRejection("[true]", as: [Bool: Int].self), isRejection(#"["abc"]"#, as: [UUID].self),
            isRejection(#"{"identifier":"Nowhere"}"#, as: TimeZone.self),
        ]
        #expect(mismatches.allSatisfy { $0 == false }, "\(mismatches)")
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
        #expect(parked.parked?.contains("note cannot be read") == true)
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
