internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

extension HTTPOperation {
    /// Needs only the role of a query: each request in it is authorized by itself.
    static let batch = HTTPOperation(
        .post, "/v1/batch", id: "batch",
        "Send up to \(Batch.requestsMax) commands and queries, each of which succeeds or fails independently",
        role: .read, scope: .entities, label: "batch", parameters: [.flowLimit],
        body: .required(.record(["requests": Batch.schema]).closed),
        responses: Responses().errors(400, 401, 403, 413, 415, 503).adding(
            200, "The batch was processed. Each request has its own status and body in `results`",
            .record(["results": .list(of: resultSchema)])),
        handler: { try await Batch($0).answer() })
}

private let resultSchema = JSONValue.record(
    ["status": .integer(in: 200...599), "body": ["type": "object"]],
    optional: ["replayed": .flag, "retryAfter": .count]
).named("BatchResult")

/// Answers `POST /v1/batch`.
struct Batch {
    static let requestsMax = 1_000
    /// Of all long replies of one answer: as much as a single answer can have.
    static let replyBytesMax = 4 << 20
    /// Shorter replies always fit.
    static let longReplyBytes = 1_024

    fileprivate static let schema: JSONValue = [
        "type": "array", "maxItems": .integer(Int64(requestsMax)),
        "items": .record(
            ["kind": .name, "id": .entityID],
            optional: [
                "command": .name, "query": .name, "payload": [:], "key": Parameter.idempotencyKey.schema,
                "ifRevision": .revision, "outcomeOf": Parameter.idempotencyKey.schema,
            ]
        ).closed.named("BatchItem"),
    ]

    private let http: APIRequest
    private let replyBytes = ReplyBytes()

    fileprivate init(_ http: APIRequest) { self.http = http }

    private var admission: Admission { http.responder.admission }
    private var share: Quota.Share { http.open.lane == .bulk ? .bulkBatches : .smallBatches }

    fileprivate func answer() async throws -> Answer {
        for name in [RequestFields.Name.idempotencyKey, .ifMatch, .ifNoneMatch] where http.fields.contains(name) {
            throw GatewayError.malformed(
                "a batch takes no \(name.text), and nothing happened: give each command its own “key” or “ifRevision”")
        }
        let wait = try http.number(.flowLimit)
        let body = try await http.body()
        try admission.checkDelay(in: http.open.lane)
        let items = try Self.items(in: body)
        var refusals: [Int: Answer] = [:]
        var admitted: [Admitted] = []
        admitted.reserveCapacity(items.count)
        var overloaded: Set<BatchItem.Subject> = []
        // An application may have its own kinds of these names.
        let hasCounters = await http.responder.kinds.names(of: Counter.kind).isBuiltIn
        let hasLedgers = await http.responder.kinds.names(of: Ledger.kind).isBuiltIn
        for (position, item) in items.enumerated() {
            var key: String?
            do {
                let item = try item.get()
                key = item.key
                let kind = item.subject.kind
                let isBuiltIn = kind == Counter.kind ? hasCounters : hasLedgers && kind == Ledger.kind
                var request = try request(for: item, isBuiltIn: isBuiltIn)
                if item.isCommand, !http.limits.isEmpty { request = try await checkingTargets(of: request) }
                let slot = try acquireSlot(for: item.subject, unless: &overloaded)
                admitted.append(Admitted(item: item, isBuiltIn: isBuiltIn, request: request, slot: slot))
            } catch {
                refusals[position] = GatewayError(error).answer(requestID: key ?? http.id)
            }
        }
        let sizes = Self.sizes(of: admitted)
        try await waitForTurn(with: admitted, sizes)
        let responses =
            if let rounds = rounds(of: admitted) {
                await perform(admitted, inRounds: rounds)
            } else {
                await perform(admitted.map { ($0.request, $0.slot) }, sizes)
            }
        await noteRetryTimes(of: &admitted, responses)
        await waitForFlows(of: &admitted, responses, seconds: wait)
        return Answer(encoded: json(of: responses, to: admitted, among: refusals))
    }

    // MARK: Requests

    private struct Admitted {
        var item: BatchItem
        var isBuiltIn: Bool
        var request: Request
        var slot: Quota.Slot
        /// As in the answer to a single command.
        var unfinished: CommandFlow.Unfinished?
        var retryAfter: UInt64?
    }

    /// The room that the requests take in the window.
    private static func sizes(of admitted: [Admitted]) -> Window.Sizes {
        admitted.reduce(into: Window.Sizes()) { $0[$1.slot.shard, default: 0] += 1 }
    }

    /// Each request of a batch, or why it cannot be read.
    static func items(in body: [UInt8]) throws(GatewayError) -> [Result<BatchItem, GatewayError>] {
        var items: [Result<BatchItem, GatewayError>] = []
        do {
            try JSON.read(body, isWhole: true) { json in
                try json.member("requests").forEachElement { request in
                    guard items.count < requestsMax else { throw JSONError(.tooLarge, "has too many requests") }
                    items.append(.success(try BatchItem(json: request)))
                }
            }
            return items
        } catch {
            // Again one by one, which is slower: only the faulty ones fail, with messages about their own text.
            return try split(body).map { text in Result { () throws(GatewayError) in try BatchItem(text) } }
        }
    }

    /// The requests' texts, which need not be valid JSON.
    static func split(_ body: [UInt8]) throws(GatewayError) -> [[UInt8]] {
        var outline = BatchOutline(body)
        var texts: [[UInt8]] = []
        var count = 0
        do throws(JSONError) {
            try JSON.read(outline.bytes, isWhole: true) { json in
                try json.member("requests").forEachElement { request in
                    count += 1
                    let text = request.text().bytes
                    if count <= requestsMax { texts.append(outline.original(of: text)) }
                }
            }
        } catch {
            throw .malformed("the body cannot be read: \(error)")
        }
        guard count <= requestsMax else {
            throw GatewayError(
                .contentTooLarge, Failure.Code.tooLarge.rawValue,
                "the batch has \(count) requests, and the limit is \(requestsMax); nothing happened. Send it in parts")
        }
        return texts
    }

    /// Checks what the route of a single request checks.
    private func request(for item: BatchItem, isBuiltIn: Bool) throws -> Request {
        let (kind, id) = (item.subject.kind, item.subject.id)
        try http.caller?.require(item.isCommand ? .write : .read)
        try http.caller?.limits.check(kind: kind, id: id, name: item.name, item.isCommand ? .command : .entities)
        try Responder.checkUnreserved(kind)
        try EntityID.validate(id)
        let payload = isBuiltIn ? item.payload : JSON.markedAsExternal(item.payload)
        let request: Request =
            item.isCommand || item.isLookup
            ? .command(
                EntityCommand(
                    kind: kind, entity: id, name: item.name, payload: payload,
                    request: try item.key.map(RequestID.init(key:)), expectedRevision: item.revision,
                    caller: http.caller?.name))
            : .query(
                EntityQuery(kind: kind, entity: id, name: item.name, payload: payload, consistency: .linearizable))
        if let problem = request.lengthProblem { throw problem.failure }
        return http.fields.traceparent.map(request.traced) ?? request
    }

    private func checkingTargets(of request: Request) async throws -> Request {
        guard case .command(var command) = request else { return request }
        let kind = await http.responder.kinds.names(of: command.kind)
        command.hasUncheckedTargets = try http.limits.checkTargets(
            of: command.name, command.payload, to: command.entity, kind)
        return .command(command)
    }

    /// - Parameter overloaded: entities with a request that found no slot. Their later ones would overtake it.
    private func acquireSlot(for subject: BatchItem.Subject, unless overloaded: inout Set<BatchItem.Subject>)
        throws(GatewayError) -> Quota.Slot
    {
        guard overloaded.isEmpty || !overloaded.contains(subject) else {
            let message =
                "an earlier request for this entity found no room; this attempt had no effect. Send both again later."
            throw admission.refusing(message)
        }
        do throws(GatewayError) {
            return try admission.acquire(share, inShardOf: subject.kind, subject.id, for: http.open.lane)
        } catch {
            overloaded.insert(subject)
            throw error
        }
    }

    private func waitForTurn(with admitted: [Admitted], _ sizes: Window.Sizes) async throws(GatewayError) {
        guard !admitted.isEmpty else { return }
        do throws(GatewayError) { try await http.open.waitForTurn(sizes) } catch {
            for sent in admitted { admission.release(sent.slot) }
            throw error
        }
    }

    /// As `BatchOrder.rounds`.
    private func rounds(of admitted: [Admitted]) -> [Int]? {
        let effects = admitted.indices.map { position -> BatchOrder.Effect in
            guard admitted[position].item.isCommand else { return .read }
            return admitted[position].isBuiltIn && admitted[position].item.isPlainAddition ? .increment : .other
        }
        return BatchOrder.rounds(of: effects) { admitted[$0].item.subject }
    }

    /// Each shard has its own rounds, so that a slow shard delays only its own requests.
    private func perform(_ admitted: [Admitted], inRounds rounds: [Int]) async -> [Response] {
        // The node may have learnt a kind's shards between two requests for one entity.
        let shards = Dictionary(admitted.map { ($0.item.subject, $0.slot.shard) }) { first, _ in first }
        return await withTaskGroup(of: [(position: Int, response: Response)].self) { group in
            for positions in Dictionary(grouping: admitted.indices, by: { shards[admitted[$0].item.subject] }).values {
                let own = Dictionary(grouping: positions) { rounds[$0] }.sorted { $0.key < $1.key }.map(\.value)
                group.addTask { await perform(admitted, oneAfterAnother: own) }
            }
            return await group.reduce(into: []) { $0 += $1 }.sorted { $0.position < $1.position }.map(\.response)
        }
    }

    private func perform(_ admitted: [Admitted], oneAfterAnother rounds: [[Int]]) async -> [(
        position: Int, response: Response
    )] {
        let deadline = ContinuousClock.now + http.open.timeout
        var results: [(position: Int, response: Response)] = []
        var blocked: Set<BatchItem.Subject> = []
        for (number, round) in rounds.enumerated() {
            // A command with little time would end with an unknown outcome for no reason.
            let remaining = deadline - .now
            let isLate = number > 0 && remaining < http.open.timeout / 2
            var positions: [Int] = []
            for position in round {
                if isLate || blocked.contains(admitted[position].item.subject) {
                    admission.release(admitted[position].slot)
                    results.append((position, .failed(BatchOrder.notRun)))
                } else {
                    positions.append(position)
                }
            }
            let sent = positions.map { admitted[$0] }
            // Later rounds wait for commits, not for room, so they do not keep the batch's turn.
            let responses = await perform(
                sent.map { ($0.request, $0.slot) }, number == 0 ? Self.sizes(of: sent) : [:], timeout: remaining)
            for (position, response) in zip(positions, responses) {
                results.append((position, response))
                if !BatchOrder.isFinal(response) { blocked.insert(admitted[position].item.subject) }
            }
        }
        return results
    }

    /// Hands all requests to the node at once. Each frees its room as it ends, so a slow shard holds only its own.
    /// - Parameter sizes: the room that the requests take in the window.
    private func perform(
        _ admitted: [(request: Request, slot: Quota.Slot?)], _ sizes: Window.Sizes = [:], timeout: Duration? = nil
    ) async -> [Response] {
        guard !admitted.isEmpty else { return [] }
        let admission = admission
        return await withCheckedContinuation { continuation in
            let responses = BatchResponses(count: admitted.count, sizes, replyBytes, continuation)
            let calls = admitted.enumerated().map {
                [open = http.open, timeout = timeout ?? http.open.timeout] position, sent in
                NodeCall(sent.request, timeout: timeout, for: open) { [slot = sent.slot] response in
                    admission.release(slot)
                    if responses.isLast(in: slot?.shard) { open.endTurn(in: slot?.shard, with: response) }
                    responses.set(response, at: position)
                }
            }
            http.backend.perform(together: calls)
        }
    }

    /// Gives refusals what the header `Retry-After` would have.
    private func noteRetryTimes(of admitted: inout [Admitted], _ responses: [Response]) async {
        var ends: [(position: Int, end: Moment)] = []
        for position in responses.indices {
            guard case .refused(let refused) = responses[position], admitted[position].item.isCommand else { continue }
            let item = admitted[position].item
            let end = http.responder.kinds.routedNames(of: item.subject.kind).expiry(of: refused, to: item.name)
            if let end { ends.append((position, end)) }
        }
        // A shard's time is read once for its latest end, and then serves the earlier ones.
        for (position, end) in ends.sorted(by: { $0.end > $1.end }) {
            let subject = admitted[position].item.subject
            let duration = await http.responder.clocks.duration(
                until: end, for: subject.id, of: subject.kind, timeout: http.timeout)
            admitted[position].retryAfter = APIRequest.retrySeconds(
                after: duration, isReplayed: responses[position].isReplayed)
        }
    }

    /// Each entity's last command comes first. The others have mostly ended by then, and so need no waiter.
    /// - Parameter seconds: nil waits only for the commands that do so by default.
    private func waitForFlows(of admitted: inout [Admitted], _ responses: [Response], seconds: UInt64?) async {
        var waits: [(position: Int, seconds: UInt64)] = []
        for position in admitted.indices where admitted[position].item.isCommand {
            let wait =
                seconds
                ?? CommandFlow.defaultWait(
                    for: admitted[position].item.payload,
                    to: http.responder.kinds.routedNames(of: admitted[position].item.subject.kind))
            if let wait { waits.append((position, wait)) }
        }
        guard let first = waits.first else { return }
        let deadline = http.responder.beginWait(of: http.open, seconds: first.seconds, commands: admitted.count)
        var lasts: [(position: Int, flow: CommandFlow)] = []
        var others = lasts
        var seen: Set<BatchItem.Subject> = []
        for (position, _) in waits.reversed() {
            let subject = admitted[position].item.subject
            guard case .replied(let receipt) = CommandResponse(responses[position], kind: subject.kind) else {
                continue
            }
            let flow = CommandFlow(entity: subject.id, receipt: receipt, deadline: deadline)
            if seen.insert(subject).inserted { lasts.append((position, flow)) } else { others.append((position, flow)) }
        }
        for flows in [lasts, others] where !flows.isEmpty {
            let progress = await perform(flows.map { ($0.flow.request, nil) })
            await withTaskGroup(of: (Int, CommandFlow.Unfinished?).self) { [http] group in
                for ((position, flow), response) in zip(flows, progress) where !flow.hasEndedWell(response) {
                    group.addTask { (position, await flow.unfinished(asked: http)) }
                }
                for await (position, reason) in group { admitted[position].unfinished = reason }
            }
        }
    }

    // MARK: Results

    private func answer(to item: BatchItem, _ response: Response, unfinished: CommandFlow.Unfinished?) -> Answer {
        if item.isCommand {
            let hasKey = item.key != nil
            let kind = http.responder.kinds.routedNames(of: item.subject.kind)
            return Answer(
                toCommand: kind.advising(response, to: item.name, key: item.key), kind: item.subject.kind,
                hasKey: hasKey, id: item.key ?? http.id, unfinished: unfinished)
        }
        do {
            guard item.isLookup else { return try QueryResult(response).answer }
            let body: JSONValue = ["outcome": .string(try Self.outcome(ofLookup: response))]
            return Answer(encoded: body.serialized())
        } catch {
            return GatewayError(error).answer(requestID: http.id)
        }
    }

    /// Without the reply, which a token that may only read could not have got.
    private static func outcome(ofLookup response: Response) throws -> String {
        switch response {
        case .committed: return "accepted"
        case .refused: return "refused"
        case .answered: return "unused"
        case .document: throw GatewayError.unexpectedReply
        case .failed(let failed):
            if [.revisionMismatch, .fatal].contains(failed.failure.code) { return "refused" }
            throw failed.failure
        }
    }

    /// - Parameter refusals: the answers to the requests that were not admitted, by their positions in the batch.
    private func json(of responses: [Response], to admitted: [Admitted], among refusals: [Int: Answer]) -> [UInt8] {
        var json: [UInt8] = []
        // Room for short replies.
        json.reserveCapacity(128 * (admitted.count + 1))
        json.append(text: #"{"results":["#)
        var next = 0
        for position in 0..<admitted.count + refusals.count {
            if position > 0 { json.append(text: ",") }
            if let refusal = refusals[position] {
                Self.appendResult(refusal, isReplayed: false, to: &json)
            } else {
                appendResult(responses[next], of: admitted[next], to: &json)
                next += 1
            }
        }
        json.append(text: "]}")
        return json
    }

    private func appendResult(_ response: Response, of sent: Admitted, to json: inout [UInt8]) {
        let item = sent.item
        let isReplayed = item.isCommand && response.isReplayed
        // Most results are receipts, which need no answer of their own.
        guard item.isCommand, sent.unfinished == nil,
            case .replied(let receipt) = CommandResponse(response, kind: item.subject.kind)
        else {
            let answer = answer(to: item, response, unfinished: sent.unfinished)
            return Self.appendResult(answer, isReplayed: isReplayed, retryAfter: sent.retryAfter, to: &json)
        }
        Self.appendResult(.ok, isReplayed: isReplayed, to: &json) { $0.append(receipt) }
    }

    private static func appendResult(
        _ answer: Answer, isReplayed: Bool, retryAfter: UInt64? = nil, to json: inout [UInt8]
    ) {
        appendResult(answer.status, isReplayed: isReplayed, to: &json) {
            if case .bytes(let body) = answer.body { $0 += body }
            if let retryAfter { $0.append(text: #","retryAfter":"#, retryAfter) }
        }
    }

    private static func appendResult(
        _ status: HTTPResponse.Status, isReplayed: Bool, to json: inout [UInt8], body: (inout [UInt8]) -> Void
    ) {
        json.append(text: #"{"status":"#, UInt64(status.code))
        json.append(text: #","body":"#)
        body(&json)
        json.append(text: isReplayed ? #","replayed":true}"# : "}")
    }
}

/// Keeps the long replies of all rounds of a batch within `Batch.replyBytesMax`.
private final class ReplyBytes: Sendable {
    private let used = Mutex(0)

    /// False if they do not fit.
    func take(_ bytes: Int) -> Bool {
        used.withLock { used in
            guard used + bytes <= Batch.replyBytesMax else { return false }
            used += bytes
            return true
        }
    }
}

/// Collects the node's responses to requests that were sent together.
private final class BatchResponses: Sendable {
    private struct State {
        var responses: [Response?]
        var open: Int
        var openByShard: Window.Sizes
    }

    private let state: Mutex<State>
    private let replyBytes: ReplyBytes
    private let continuation: CheckedContinuation<[Response], Never>

    init(
        count: Int, _ sizes: Window.Sizes, _ replyBytes: ReplyBytes,
        _ continuation: CheckedContinuation<[Response], Never>
    ) {
        state = Mutex(State(responses: Array(repeating: nil, count: count), open: count, openByShard: sizes))
        self.replyBytes = replyBytes
        self.continuation = continuation
    }

    /// Counts a response from the shard, and returns whether no other is due from it.
    func isLast(in shard: Int?) -> Bool {
        state.withLock { state in
            state.openByShard[shard]? -= 1
            return state.openByShard[shard] == 0
        }
    }

    func set(_ response: Response, at position: Int) {
        let length =
            switch response {
            case .committed(let committed): committed.reply.count
            case .answered(let answered): answered.value.count
            case .refused(let refused): refused.json.count + refused.message.utf8.count
            case .failed, .document: 0
            }
        let fits = length <= Batch.longReplyBytes || replyBytes.take(length)
        let all: [Response]? = state.withLock { state in
            state.responses[position] = fits ? response : .failed(Self.tooLarge(response))
            state.open -= 1
            return state.open == 0 ? state.responses.compactMap { $0 } : nil
        }
        if let all { continuation.resume(returning: all) }
    }

    private static func tooLarge(_ response: Response) -> RequestFailure {
        let reason = "does not fit the \(Batch.replyBytesMax) bytes that a batch's replies may have"
        guard case .committed = response else {
            return RequestFailure(.invalid, .tooLarge, "the reply \(reason); nothing happened. Send it alone.")
        }
        return RequestFailure(
            .unknown, .tooLarge,
            "the command took effect, but its reply \(reason). Send it again with the same key to get the reply.")
    }
}
