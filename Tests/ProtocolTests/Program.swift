import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

@testable import HoldfastProtocol

/// A client whose cluster is the test, which receives the requests and returns the answers.
struct Program {
    var table: CallTable
    var now = Instant(nanoseconds: 1_000_000_000)
    private(set) var sent: [(request: Request, correlation: UInt64, call: CallID)] = []
    private(set) var answers: [CallID: Response] = [:]
    private(set) var pauses: [(call: CallID, length: Span)] = []
    private(set) var troubles: [UInt64] = []

    init(attemptTimeout: Span = .seconds(1), seed: UInt64 = 1) {
        table = CallTable(attemptTimeout: attemptTimeout, seed: seed)
    }

    /// Takes the table's outputs.
    private mutating func drain() {
        while let output = table.nextOutput() {
            switch output {
            case .send(let request, _, let correlation, let call): sent.append((request, correlation, call))
            case .finish(let call, let response): answers[call] = response
            case .pause(let call, let length): pauses.append((call, length))
            case .trouble(let correlation): troubles.append(correlation)
            }
        }
    }

    mutating func begin(_ request: Request, to shard: UInt32 = 1, timeout: Span = .seconds(10)) -> CallID {
        let call = table.begin(request, to: GroupID(shard), timeout: timeout, now: now)
        drain()
        return call
    }

    /// Sends another command and returns its request id.
    mutating func next(to shard: UInt32 = 1) -> SessionRequest? {
        let call = begin(.increment(), to: shard)
        return session(call)
    }

    /// Answers the newest attempt of a call.
    mutating func answer(_ call: CallID, _ response: Response) {
        guard let attempt = sent.last(where: { $0.call == call }) else { return }
        table.answered(attempt.correlation, response, now: now)
        drain()
    }

    mutating func lose(_ call: CallID) {
        guard let attempt = sent.last(where: { $0.call == call }) else { return }
        table.lost([attempt.correlation], now: now)
        drain()
    }

    /// Ends the delays that the table asked for.
    mutating func resume() {
        let due = pauses
        pauses = []
        for pause in due {
            now = now + pause.length
            table.resume(pause.call, now: now)
        }
        drain()
    }

    mutating func wait(_ span: Span) {
        now = now + span
        table.tick(now: now)
        drain()
    }

    mutating func close() {
        table.close(now: now)
        drain()
    }

    /// The command in a call's newest attempt.
    func command(_ call: CallID) -> EntityCommand? {
        guard case .command(let command)? = sent.last(where: { $0.call == call })?.request else { return nil }
        return command
    }

    func session(_ call: CallID) -> SessionRequest? {
        guard case .session(let session)? = command(call)?.request else { return nil }
        return session
    }

    func failure(_ call: CallID) -> RequestFailure? {
        guard case .failed(let failure)? = answers[call] else { return nil }
        return failure
    }
}

extension Request {
    static func increment(_ entity: String = "a", key: String? = nil) -> Request {
        .command(
            EntityCommand(
                kind: "counter", entity: Array(entity.utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
                request: key.map { .key(Array($0.utf8)) }))
    }

    static let balance = Request.query(
        EntityQuery(
            kind: "counter", entity: Array("a".utf8), name: "balance", payload: Array("{}".utf8),
            consistency: .linearizable))
}

extension Response {
    static let done = Response.committed(
        Committed(group: GroupID(1), shard: 0, index: LogIndex(7), term: Term(1), revision: 1, reply: Array("1".utf8)))
    static let moving = Response.failed(
        RequestFailure(.notCommitted, .unavailable, "nothing happened", retryAfterMilliseconds: 20))
    static let unknown = Response.failed(RequestFailure(.unknown, .timedOut, "it may have taken effect"))

    static func expired(epoch: Int64?) -> Response {
        var failure = RequestFailure(.invalid, .sessionExpired, "the session is forgotten")
        failure.sessionEpoch = epoch
        return .failed(failure)
    }
}
