import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Testing

@testable import HoldfastEngine

/// A cluster of one node with an instant disk and one shard of a kind (group 1), by default of counters.
final class LoneNode {
    let engine: Engine
    private(set) var responses: [UInt64: Response] = [:]
    /// Frames sent to clients.
    private(set) var clientFrames: [[UInt8]] = []
    /// Reads of histories that were cancelled.
    private(set) var abandoned: [UInt64] = []
    /// Trials that have not ended.
    private var trials: [TrialRun] = []
    /// Effects that were handed out, the newest last.
    private(set) var effects: [EngineOutputs.EffectRun] = []
    /// The number of executions in the first trial.
    var onTrial: Int? { trials.first?.count }
    /// Whether trials wait for `endTrial`.
    var trialsTakeTime = false
    /// What the disk answers to every load.
    var stored = LoadResult()
    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    /// The wall clock, which only the test moves.
    var wall = WallTime.zero
    private var nextToken: UInt64 = 1

    init(
        settings: EngineSettings = EngineSettings(), runtime: KindRuntime = KindRuntime(Counter.self), seed: UInt64 = 1,
        shards: Int = 1, isTagged: Bool = false
    ) throws {
        engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .random(), cluster: nil, node: nil, name: nil,
                    starts: StartHistory(count: 1, process: .random()))),
            cluster: .random(), node: NodeID(1), runtimes: [runtime], settings: settings, seed: seed,
            now: now, wall: .zero)
        let address = try NodeAddress("a:1")
        turn { $0.found(name: "a", address: address) }
        var change = DirectoryChange(
            .registerKind(name: runtime.name, shards: shards, replication: nil), request: .zero)
        change.isTagged = isTagged
        let registration = try JSON.encode(change)
        var token = ask(.cluster(.directory(registration)))
        try pass(.seconds(10)) {
            if case .failed? = self.responses[token] { token = self.ask(.cluster(.directory(registration))) }
            guard case .document? = self.responses[token] else { return false }
            return self.engine.replica(GroupID(1))?.servingTerm != nil
        }
    }

    func turn(after span: Span = .zero, _ body: (Engine) -> Void) {
        now = now + span
        engine.beginTurn(now: now, wall: wall)
        body(engine)
        drain()
    }

    /// Ends the turn even if `body` throws.
    func turnThrowing(_ body: (Engine) throws -> Void) throws {
        let result = Result {
            engine.beginTurn(now: now, wall: wall); try body(engine)
        }
        drain()
        try result.get()
    }

    /// Moves the clock forward in ticks until `condition` holds.
    func pass(_ limit: Span, step: Span = .milliseconds(50), until condition: () throws -> Bool) throws {
        let end = now + limit
        while try !condition() {
            try #require(now < end)
            turn(after: step) { $0.tick() }
        }
    }

    func ask(_ request: Request) -> UInt64 {
        let token = nextToken
        nextToken += 1
        turn { $0.request(request, token: token) }
        return token
    }

    /// The JSON document that a request was answered with.
    func document<Value: Decodable>(_ token: UInt64) throws -> Value {
        guard case .document(let body)? = responses[token] else { throw Unanswered() }
        return try JSON.decode(Value.self, from: body)
    }

    struct Unanswered: Error {}

    func endTrial() {
        endTrial(.survived)
    }

    func endTrial(at position: Int = 0, _ end: TrialEnd) {
        guard trials.indices.contains(position) else { return }
        let run = trials.remove(at: position)
        turn { $0.tried(run, end) }
    }

    private func drain() {
        for round in 0... {
            precondition(round < 10_000, "the node never comes to rest")
            var outputs = EngineOutputs()
            engine.flush(into: &outputs)
            if let problem = engine.accountProblem { Issue.record("the node has lost count: \(problem)") }
            for item in outputs.localResponses { responses[item.token] = item.response }
            abandoned += outputs.readsAbandoned
            clientFrames += outputs.clientFrames.map(\.bytes)
            effects += outputs.effects
            for load in outputs.loads {
                engine.loaded(
                    load.group, load.requests, load.requests.map { _ in stored }, isCheckpoint: load.isCheckpoint)
            }
            if trialsTakeTime {
                trials += outputs.trials
            } else {
                for run in outputs.trials { engine.tried(run, .survived) }
            }
            if outputs.batch != nil {
                engine.persisted()
            } else if outputs.loads.isEmpty, outputs.trials.isEmpty {
                return
            }
        }
    }
}
