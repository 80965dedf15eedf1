internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

extension HTTPOperation {
    /// Needs only the role of a query, because the body says whether the request has commands.
    static let atomic = HTTPOperation(
        .post, "/v1/atomic", id: "atomic",
        """
        Send up to \(Limits.atomicCommandsMax) commands that all take effect or all fail, or send queries that \
        read the entities at one point in time
        """,
        role: .read, scope: .entities, label: "atomic", parameters: [.flowLimit, .idempotencyKey, .settlementKey],
        body: .required(.record(["kind": .name, "commands": commandsSchema]).closed), responses: atomicResponses,
        isLimitedByShard: false, firstStep: AtomicOperation.firstStep)
}

private let commandsSchema: JSONValue = [
    "type": "array", "minItems": 1, "maxItems": .integer(Int64(Limits.atomicCommandsMax)),
    "items": JSONValue.record(
        ["id": .entityID], optional: ["command": .name, "query": .name, "payload": [:], "ifRevision": .revision]
    ).closed.named("AtomicCommand"),
]

/// A command's result has a receipt, and a query's has a revision.
private let resultSchema = JSONValue.record(
    ["id": .entityID, "reply": [:]],
    optional: ["receipt": .receipt, "revision": .count, "expiresIn": .count, "unfinished": .text, "undelivered": .flag]
).named("AtomicResult")

private let resultsSchema = JSONValue.record(
    ["results": .list(of: resultSchema)], optional: ["payment": Payment.schema])

private let atomicResponses = Responses.write(
    resultsSchema, "All commands are durable on a majority of the shard's replicas"
)
// A schema with `payment` here would take the name by which generated clients know the schema of status 422.
.adding(409, "The idempotency key was already used for other commands")
.adding(410, "An entity was erased after the request with this key")
.adding(412, "An entity is not at the revision in its `ifRevision`")
.adding(
    422,
    """
    One command was refused, so none took effect. The error's field `index` identifies that command. The response \
    has a Retry-After header if the entity's limit is due to reset
    """,
    .error(["refusal": [:], "id": .entityID, "index": .count, "payment": Payment.schema])
)

/// Handles `POST /v1/atomic`. Like a single command, it needs no task unless it waits for messages.
private struct AtomicOperation: Sendable {
    let http: APIRequest
    let kind: KindNames.Names
    var key: RequestID?
    let request: AtomicRequest
    let paymentCheck: PaymentCheck?

    static func firstStep(_ http: APIRequest) throws -> AnswerStep {
        for name in [RequestFields.Name.ifMatch, .ifNoneMatch] where http.fields.contains(name) {
            throw GatewayError.malformed(
                "an atomic request takes no \(name.text), and nothing happened: give its commands an “ifRevision”")
        }
        let key = try idempotencyKey(http.fields)
        let wait = try http.number(.flowLimit)
        return try http.withBody(()) { http, body, _ in
            try http.responder.admission.checkDelay(in: http.open.lane)
            let document = try AtomicDocument(json: body)
            let isBuiltIn = http.responder.kinds.knownNames(of: document.request.kind)?.isBuiltIn ?? false
            let request = isBuiltIn ? document.request : try document.request.markedAsExternal()
            try admit(document, of: http)
            if document.isRead { return http.open.inTurn(size: request.parts.count, read(request, for: http)) }
            if let kind = http.responder.kinds.knownNames(of: request.kind) {
                return try Self(request, of: kind, key: key, http).send(waiting: wait)
            }
            return .task {
                let kind = await http.responder.kinds.names(of: request.kind)
                return try await http.open.take(Self(request, of: kind, key: key, http).send(waiting: wait))
            }
        }
    }

    /// Checks for each part what the route of a single request checks.
    private static func admit(_ document: AtomicDocument, of http: APIRequest) throws {
        let request = document.request
        try http.caller?.require(document.isRead ? .read : .write)
        for part in request.parts {
            try http.caller?.limits.check(
                kind: request.kind, id: part.entity, name: part.message.name, document.isRead ? .entities : .command)
        }
        try Responder.checkUnreserved(request.kind)
        try http.responder.acquireSlot(of: request.kind, request.parts[0].entity, for: http.open)
    }

    private static func read(_ request: AtomicRequest, for http: APIRequest) -> AnswerStep {
        .call(Request.query(request.query).traced(by: http.fields.traceparent)) { response in
            let replies = try request.replies(in: response)
            let answer = Answer(resultsOf: request) { position, json in
                json.append(text: #""reply":"#)
                json.append(contentsOf: replies[position].value)
                json.append(text: #","revision":"#, replies[position].revision)
            }
            return .answer(answer)
        }
    }

    // MARK: Commands

    private init(_ request: AtomicRequest, of kind: KindNames.Names, key: RequestID?, _ http: APIRequest) throws {
        self.http = http
        self.kind = kind
        self.key = key
        paymentCheck = try PaymentCheck(request, of: kind, http.fields)
        guard let limits = http.caller?.limits, !limits.isEmpty else {
            self.request = request
            return
        }
        let parts = try request.parts.map { part in
            var checked = part
            checked.hasUncheckedTargets = try limits.checkTargets(
                of: part.message.name, part.message.payload, to: part.entity, kind)
            return checked
        }
        self.request = try AtomicRequest(kind: request.kind, parts)
    }

    private func send(waiting seconds: UInt64?) -> AnswerStep {
        let seconds =
            seconds
            ?? request.parts.lazy.compactMap { CommandFlow.defaultWait(for: $0.message.payload, to: kind) }.first
        return http.open.inTurn(size: request.parts.count, callUnderFinalKey(waiting: seconds))
    }

    private func callUnderFinalKey(waiting seconds: UInt64?) -> AnswerStep {
        guard let paymentCheck, !paymentCheck.isReservation, paymentCheck.key.id != key,
            SettlementKey.replaces(key)
                || request.parts.contains(where: { SettlementKey.applies(toSettlement: $0.message.payload) })
        else { return call(waiting: seconds) }
        return .task {
            try await paymentCheck.key.settle(beside: key, on: request.parts.map(\.entity), for: http) { finalKey in
                var settlement = self
                settlement.key = finalKey
                return settlement.call(waiting: seconds)
            }
        }
    }

    private func call(waiting seconds: UInt64?) -> AnswerStep {
        var command = request.command(key: key, caller: http.caller?.name)
        command.traceparent = http.fields.traceparent
        return .call(.command(command)) { response in
            // The node's own retries under a generated key are no replay to the caller.
            let response = key == nil ? response.replayed(false) : response
            guard let paymentCheck, paymentCheck.isNeeded(after: response) else {
                return try respond(to: response, waiting: seconds)
            }
            // Neither a reservation nor an error has sent messages, so there is nothing to wait for.
            return .task {
                try await http.open.take(respond(to: response, payment: paymentCheck.payment(asking: http)))
            }
        }
    }

    private func respond(to response: Response, waiting seconds: UInt64? = nil, payment: Payment? = nil) throws
        -> AnswerStep
    {
        switch AtomicResponse(response, to: request) {
        case .succeeded(let responses):
            guard let seconds else { return .answer(try success(responses, payment: payment)) }
            let deadline = http.responder.beginWait(of: http.open, seconds: seconds, commands: responses.count)
            return .task { try success(responses, unfinished: await unfinishedFlows(of: responses, until: deadline)) }
        case .refused(let position, let refusal):
            var error = error(for: refusal, at: position, isReplayed: response.isReplayed)
            error.payment = payment
            return refuse(refusal, at: position, with: error)
        case .failed(let failure):
            return .answer(
                Answer(
                    toCommand: .failed(failure), kind: request.kind, hasKey: key != nil, id: http.id, payment: payment))
        }
    }

    /// By position, what the commands have left open at the deadline.
    private func unfinishedFlows(of responses: [Response], until deadline: ContinuousClock.Instant) async -> [Int:
        CommandFlow.Unfinished]
    {
        await withTaskGroup(of: (Int, CommandFlow.Unfinished?).self) { group in
            for (position, response) in responses.enumerated() {
                guard case .replied(let receipt) = CommandResponse(response, kind: request.kind) else { continue }
                let flow = CommandFlow(entity: request.parts[position].entity, receipt: receipt, deadline: deadline)
                group.addTask { (position, await flow.unfinished(asked: http)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    private func success(
        _ responses: [Response], unfinished: [Int: CommandFlow.Unfinished] = [:], payment: Payment? = nil
    ) throws
        -> Answer
    {
        var answer = try Answer(resultsOf: request, payment: payment) { position, json in
            guard case .replied(let receipt) = CommandResponse(responses[position], kind: request.kind) else {
                throw GatewayError.outcomeUnknown("the response to the atomic request cannot be read")
            }
            json.append(fieldsOf: receipt, unfinished: unfinished[position])
        }
        if !unfinished.isEmpty { answer.status = .accepted }
        if responses[0].isReplayed { answer.fields[.idempotentReplayed] = "true" }
        return answer
    }

    private func error(for refusal: Refused, at position: Int, isReplayed: Bool) -> GatewayError {
        let part = request.parts[position]
        let advice = kind.retryAdvice(after: refusal, to: part.message.name, key: key == nil ? nil : http.id)
        var error = GatewayError.refused(request.message(of: refusal, at: position) + advice, json: refusal.json)
        error.command = (part.id, position)
        if isReplayed { error.fields[.idempotentReplayed] = "true" }
        return error
    }

    private func refuse(_ refusal: Refused, at position: Int, with error: GatewayError) -> AnswerStep {
        let part = request.parts[position]
        let answer = error.answer(requestID: http.id)
        guard let end = kind.expiry(of: refusal, to: part.message.name) else { return .answer(answer) }
        return http.refuse(with: answer, until: end, for: part.entity, of: request.kind)
    }
}

extension Answer {
    /// One result for each part: its id, and then the fields that it would get as a single request.
    fileprivate init(
        resultsOf request: AtomicRequest, payment: Payment? = nil,
        appendFields: (_ position: Int, inout [UInt8]) throws -> Void
    ) rethrows {
        var json: [UInt8] = []
        json.reserveCapacity(256 * request.parts.count)
        json.append(text: #"{"results":["#)
        for position in request.parts.indices {
            json.append(text: position == 0 ? #"{"id":"# : #",{"id":"#)
            json.appendJSON(request.parts[position].id)
            json.append(UInt8(ascii: ","))
            try appendFields(position, &json)
            json.append(UInt8(ascii: "}"))
        }
        json.append(text: "]")
        if let payment { json.append(payment) }
        json.append(text: "}")
        self.init(encoded: json)
    }
}
