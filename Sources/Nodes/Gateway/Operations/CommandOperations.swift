internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension HTTPOperation {
    /// The commands and queries that a kind's code defines.
    static let commands: [HTTPOperation] = [
        HTTPOperation(
            .post, "/v1/entities/{kind}/{id}/{command}", id: "{kind}-{command}", "Send “{command}” to one {kind}",
            role: .write, scope: .command, label: "command", parameters: [.flowLimit, .idempotencyKey, .ifMatch],
            body: .required("{payload}"), responses: commandResponses, isLimitedByShard: true, firstStep: command),
        HTTPOperation(
            .get, "/v1/entities/{kind}/{id}/{query}", id: "{kind}-{query}-get",
            "Ask one {kind} for “{query}”, with its fields as parameters",
            role: .read, scope: .entities, label: "command", parameters: [.consistency, .members],
            responses: queryResponses, isLimitedByShard: true, firstStep: queryFromURL),
        HTTPOperation(
            .post, "/v1/entities/{kind}/{id}/{query}", id: "{kind}-{query}",
            "Ask one {kind} for “{query}”, with its fields in the body",
            role: .read, scope: .entities, label: "command", parameters: [.consistency],
            body: .optional("{payload}"), responses: queryResponses, isLimitedByShard: true, firstStep: queryFromBody),
    ]
}

// MARK: Commands

extension Parameter {
    static let idempotencyKey = Parameter(
        "Idempotency-Key", in: .header,
        """
        A unique string that makes retries safe. The request takes effect only once, and every retry with this key \
        gets the first response. The response to a retried command also has the header `Idempotent-Replayed: \
        true`.
        """,
        ["type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]+$"])
    static let flowLimit = Parameter(
        "wait",
        """
        How many seconds to wait for the command's messages and effects to finish, including the commands that \
        they trigger. By default, only a ledger's command whose `also` names a hold waits, for ten seconds.
        """,
        .integer(in: 0...60))
    static let ifMatch = Parameter(
        "If-Match", in: .header,
        """
        The request is applied only if the entity is at one of these revisions. Pass the ETag header that you \
        received when you read the entity. Weak ETags, which begin with W/, never match.
        """,
        .matching(#"((W/)?"[0-9]{1,19}"(, ?(W/)?"[0-9]{1,19}")*|\*)"#))
}

extension JSONValue {
    static let receipt = JSONValue.record(["shard": .text, "index": .count, "term": .count, "revision": .count])
        .named("Receipt")
}

/// One schema for 200 and 202, because a generated client decodes every success into the same type.
private let commandResult = JSONValue.record(
    ["reply": "{reply}", "receipt": .receipt],
    optional: ["expiresIn": .count, "unfinished": .text, "undelivered": .flag, "payment": Payment.schema])
private let commandResponses = Responses.write(
    commandResult, "The command is durable on a majority of the shard's replicas"
)
.adding(409, "The idempotency key was already used for another command")
.adding(410, "The entity was erased after the command with this key")
.adding(412, "The entity's revision does not satisfy If-Match or If-None-Match")
.adding(
    422, "The entity refused the command. The response has a Retry-After header if the entity's limit is due to reset",
    .error(["refusal": "{refusal}"])
)

extension Responses {
    /// The responses that single commands and atomic requests have in common.
    static func write(_ schema: JSONValue, _ description: String) -> Responses {
        common.errors(413, 415).adding(200, description, schema)
            .adding(
                202,
                """
                The request is durable, but a message or effect is still pending, or was refused or dropped. The field \
                `unfinished` has the details, and `undelivered` is true unless something is still pending.
                """,
                schema
            )
            .adding(500, "The entity's code produced a value that cannot be stored")
            .adding(504, "The outcome is unknown. Retry with the same idempotency key to find out.")
    }
}

private func command(_ request: APIRequest) throws -> AnswerStep {
    try EntityID.validate(request.target.id)
    let key = try idempotencyKey(request.fields)
    let condition = try RevisionCondition(match: request.fields[.ifMatch], noneMatch: request.fields[.ifNoneMatch])
    let wait = request.target.query.isEmpty ? nil : try request.number(.flowLimit)
    return try request.withBody((key, condition, wait)) { request, payload, options in
        let (key, condition, _) = options
        let kind = request.kind
        let wait = options.2 ?? CommandFlow.defaultWait(for: payload, to: kind)
        let target = request.target
        var command = EntityCommand(
            kind: target.kind, entity: target.id, name: target.name, payload: kind.external(payload), request: key,
            caller: request.caller?.name)
        command.traceparent = request.fields.traceparent
        if let limits = request.caller?.limits {
            command.hasUncheckedTargets = try limits.checkTargets(of: target.name, payload, to: target.id, kind)
        }
        let check = try PaymentCheck(command, of: request)
        if let settlementKey = check?.key, target.name == "settle", settlementKey.id != key,
            SettlementKey.replaces(key) || SettlementKey.applies(toSettlement: payload)
        {
            return .task { [command] in
                try await settlementKey.settle(beside: key, on: [target.id], for: request) { finalKey in
                    var settlement = command
                    settlement.request = finalKey
                    var revision = condition?.onlyRevision
                    if revision == nil { revision = try await condition?.revision(for: request) }
                    return send(settlement, of: request, revision: revision, wait: wait, check)
                }
            }
        }
        guard let condition else { return send(command, of: request, revision: nil, wait: wait, check) }
        if let revision = condition.onlyRevision {
            return send(command, of: request, revision: revision, wait: wait, check)
        }
        return .task { [command] in
            let revision = try await condition.revision(for: request)
            return try await request.open.take(send(command, of: request, revision: revision, wait: wait, check))
        }
    }
}

private func send(
    _ command: consuming EntityCommand, of request: APIRequest, revision: UInt64?, wait: UInt64?, _ check: PaymentCheck?
) -> AnswerStep {
    command.expectedRevision = revision
    let hasKey = command.request != nil
    return .call(.command(command)) { response in
        if response.isUnknownCommand { return .task { try await tryAsQuery(response, of: request, hasKey: hasKey) } }
        guard let check, check.isNeeded(after: response) else {
            return request.respond(to: response, hasKey: hasKey, wait: wait)
        }
        return .task {
            let payment = await check.payment(asking: request)
            return try await request.open.take(request.respond(to: response, hasKey: hasKey, payment: payment))
        }
    }
}

extension APIRequest {
    var kind: KindNames.Names { responder.kinds.routedNames(of: target.kind) }

    @inline(__always)
    fileprivate func respond(to response: Response, hasKey: Bool, wait: UInt64? = nil, payment: Payment? = nil)
        -> AnswerStep
    {
        if case .refused(let refused) = response, let end = kind.expiry(of: refused, to: target.name) {
            let advised = kind.advising(response, to: target.name, key: hasKey ? id : nil)
            return refuse(
                with: answer(to: advised, hasKey: hasKey, payment: payment), until: end, for: target.id, of: target.kind
            )
        }
        guard let wait, case .replied(let receipt) = CommandResponse(response, kind: target.kind) else {
            return .answer(answer(to: response, hasKey: hasKey, payment: payment))
        }
        let flow = CommandFlow(
            entity: target.id, receipt: receipt, deadline: responder.beginWait(of: open, seconds: wait))
        // Most flows end well, and need no task.
        return .call(flow.request) { [self] progress in
            if flow.hasEndedWell(progress) { return .answer(answer(to: response, hasKey: hasKey)) }
            return .task { [self] in
                answer(to: response, hasKey: hasKey, unfinished: await flow.unfinished(asked: self))
            }
        }
    }

    fileprivate func answer(
        to response: Response, hasKey: Bool, unfinished: CommandFlow.Unfinished? = nil, payment: Payment? = nil
    ) -> Answer {
        Answer(toCommand: response, kind: target.kind, hasKey: hasKey, id: id, unfinished: unfinished, payment: payment)
    }

    /// Responds with a refusal and its `Retry-After`.
    func refuse(with refusal: Answer, until end: Moment, for entity: [UInt8], of kind: String) -> AnswerStep {
        @Sendable func retry(after duration: Duration?) -> Answer {
            var answer = refusal
            let seconds = Self.retrySeconds(after: duration, isReplayed: refusal.fields[.idempotentReplayed] != nil)
            if let seconds { answer.fields[.retryAfter] = "\(seconds)" }
            return answer
        }
        if let duration = responder.clocks.knownDuration(until: end, for: entity, of: kind) {
            return .answer(retry(after: duration))
        }
        return .task { [self] in
            retry(after: await responder.clocks.duration(until: end, for: entity, of: kind, timeout: timeout))
        }
    }

    /// Nil for a stored refusal whose window is over.
    static func retrySeconds(after duration: Duration?, isReplayed: Bool) -> UInt64? {
        let seconds = duration?.secondsRoundedUp ?? 0
        return seconds < 1 && isReplayed ? nil : UInt64(max(1, seconds))
    }
}

extension KindNames.Names {
    /// Until when a refusal holds, in the shard's time.
    func expiry(of refused: Refused, to command: String) -> Moment? {
        code?.command(named: command)?.expiringRefusal(from: refused.json)?.expiresAt
    }

    /// A sentence to append to a refusal that invites a retry, but would be replayed under its key; otherwise empty.
    /// A generated key gets none, because the client's next call has a new one anyway.
    func retryAdvice(after refused: Refused, to command: String, key: String?) -> String {
        guard key?.hasPrefix(GeneratedKey.mark) == false, expiry(of: refused, to: command) != nil else { return "" }
        return ". This refusal is stored under the idempotency key, so a retry after the wait needs a new key"
    }

    /// The response with that sentence.
    func advising(_ response: Response, to command: String, key: String?) -> Response {
        guard case .refused(var refused) = response else { return response }
        refused.message += retryAdvice(after: refused, to: command, key: key)
        return .refused(refused)
    }
}

extension Response {
    fileprivate var isUnknownCommand: Bool {
        guard case .failed(let failed) = self else { return false }
        return failed.outcome != .unknown && failed.failure.code == .unknownCommand
    }
}

/// Without the kind's code, this node cannot tell a query from a command.
private func tryAsQuery(_ response: Response, of request: APIRequest, hasKey: Bool) async throws -> Answer {
    if await !request.responder.kinds.names(of: request.target.kind).isRunning {
        do {
            return try await request.open.take(queryFromBody(request))
        } catch let error as Failure where error.code == .unknownQuery {}
    }
    return request.answer(to: response, hasKey: hasKey)
}

extension Answer {
    /// - Parameters:
    ///   - id: the request id for an error.
    ///   - payment: for a request with a `Settlement-Key`.
    init(
        toCommand response: Response, kind: String, hasKey: Bool, id: String, unfinished: CommandFlow.Unfinished? = nil,
        payment: Payment? = nil
    ) {
        func answer(_ error: GatewayError) -> Answer {
            var error = error
            error.payment = payment
            return error.answer(requestID: id)
        }
        switch CommandResponse(response, kind: kind) {
        case .replied(let receipt):
            var body: [UInt8] = []
            body.reserveCapacity(128 + receipt.reply.count)
            body.append(receipt, unfinished: unfinished, payment: payment)
            self = Answer(unfinished == nil ? .ok : .accepted, encoded: body)
        case .refused(let json, let message): self = answer(.refused(message, json: json))
        case .notCommitted(let failure): self = answer(GatewayError(failure))
        case .outcomeUnknown(let failure):
            let advice =
                " (It came without an Idempotency-Key, so a retry would be a new command: read the entity first.)"
            self = GatewayError.outcomeUnknown(failure.message + (hasKey ? "" : advice)).answer(requestID: id)
        }
        // Not in the body, which stays the first answer's.
        if response.isReplayed { fields[.idempotentReplayed] = "true" }
    }
}

extension RequestFields {
    /// Nil unless the request has a valid idempotency key.
    func withValidKey<Value>(_ body: (Bytes) -> Value) -> Value? {
        withValue(of: .idempotencyKey) { key in
            guard let key, Limits.requestKeyBytes.contains(key.count), key.classes.contains(.visibleASCII) else {
                return nil
            }
            return body(key)
        }
    }
}

func idempotencyKey(_ fields: RequestFields) throws(Failure) -> RequestID? {
    if let valid = fields.withValidKey(\.array) { return .key(valid) }
    guard let text = fields[.idempotencyKey] else { return nil }
    guard text.isVisibleASCII else {
        throw Failure(.malformed, "the Idempotency-Key may only have visible ASCII characters, and no spaces")
    }
    return try RequestID(key: text)
}

extension [UInt8] {
    /// Appends the body of a command's answer.
    mutating func append(
        _ receipt: Receipt<[UInt8]>, unfinished: CommandFlow.Unfinished? = nil, payment: Payment? = nil
    ) {
        append(UInt8(ascii: "{"))
        append(fieldsOf: receipt, unfinished: unfinished)
        if let payment { append(payment) }
        append(UInt8(ascii: "}"))
    }

    /// Appends that body without its braces.
    mutating func append(fieldsOf receipt: Receipt<[UInt8]>, unfinished: CommandFlow.Unfinished?) {
        append(text: #""reply":"#)
        append(contentsOf: receipt.reply)
        // The fixed text has less than 64 bytes, and a kind's name needs no escaping.
        append(atMost: 64 + 4 * ByteCursor.digitsMax + receipt.shard.kind.utf8.count) { cursor in
            cursor.write(#","receipt":{"shard":""#)
            cursor.write(string: receipt.shard.kind)
            cursor.write("/")
            cursor.write(number: UInt64(receipt.shard.number))
            cursor.write(#"","index":"#)
            cursor.write(number: receipt.index.rawValue)
            cursor.write(#","term":"#)
            cursor.write(number: receipt.term.rawValue)
            cursor.write(#","revision":"#)
            cursor.write(number: receipt.revision)
            cursor.write("}")
        }
        if receipt.marks.expiresIn > 0 { append(text: #","expiresIn":"#, UInt64(receipt.marks.expiresIn)) }
        if let unfinished {
            append(text: #","unfinished":"#)
            appendJSON(unfinished.reason)
            if unfinished.isUndelivered { append(text: #","undelivered":true"#) }
        }
    }

    /// Appends a further field of an object.
    mutating func append(_ payment: Payment) {
        guard let text = try? JSON.encode(payment) else { return }
        append(text: #","payment":"#)
        append(contentsOf: text)
    }
}

// MARK: Queries

extension Parameter {
    fileprivate static let members = Parameter(
        "members", in: .restOfQuery,
        "Each field of the query is a parameter of the same name, and is parsed as the field's type.",
        ["type": "object", "additionalProperties": .text])
}

private let queryResponses = Responses.read(
    .record(["reply": "{reply}", "revision": .count], optional: ["expiresIn": .count])
).errors(413, 415)

/// Begins a payload whose members are texts from a URL.
private let urlPayloadPrefix = UInt8(ascii: "?")

private func queryFromURL(_ request: APIRequest) throws -> AnswerStep {
    let items = request.target.query.filter { $0.name != Parameter.consistency.name }
    guard items.count <= JSON.textsMax else {
        throw GatewayError.malformed("a URL may have \(JSON.textsMax) members of a query; send more by POST")
    }
    // Duplicate names were already refused.
    let members = JSONValue.object(JSONObject(items.map { ($0.name, .string($0.value)) }))
    return .call(try request.query(request.target.name, payload: [urlPayloadPrefix] + members.serialized())) {
        do { return .answer(try QueryResult($0).answer) } catch let failure as Failure where failure.code == .malformed
        {
            throw GatewayError.malformed(failure.message + " (By POST, any member can be given in a JSON body.)")
        }
    }
}

private func queryFromBody(_ request: APIRequest) throws -> AnswerStep {
    try request.withBody(()) { request, body, _ in
        guard body.first != urlPayloadPrefix else { throw GatewayError.malformed("the body is not JSON") }
        return .call(try request.query(request.target.name, payload: body)) { response in
            // Generated clients send `null` for an omitted body. It is tried first, as a query's decoder may accept it.
            guard case .failed(let failed) = response, failed.failure.code == .malformed,
                (try? JSONValue.parse(body))?.isNull == true
            else {
                return .answer(try QueryResult(response).answer)
            }
            return .call(try request.query(request.target.name, payload: [])) { .answer(try QueryResult($0).answer) }
        }
    }
}

struct QueryResult {
    var reply: JSONText
    var revision: UInt64
    var expiresIn: UInt32 = 0

    var answer: Answer { Answer(encoded: json(naming: "reply", expiresIn: expiresIn)) }

    /// - Parameter expiresIn: not for a state, whose response must not change while its ETag stays the same.
    func json(naming name: StaticString, expiresIn: UInt32 = 0) -> [UInt8] {
        JSON.object { json in
            json.member(name, reply)
            json.member("revision", revision)
            if expiresIn > 0 { json.member("expiresIn", UInt64(expiresIn)) }
        }
    }
}

extension QueryResult {
    init(_ response: Response) throws {
        switch response {
        case .answered(let answered):
            self.init(
                reply: JSONText(checked: answered.value), revision: answered.revision, expiresIn: response.expiresIn)
        case .failed(let failed): throw failed.failure
        case .committed, .refused, .document: throw GatewayError.unexpectedReply
        }
    }
}

extension APIRequest {
    /// A query to the entity in the path.
    func query(_ name: String, payload: [UInt8]) throws(GatewayError) -> Request {
        .query(
            EntityQuery(
                kind: target.kind, entity: target.id, name: name,
                payload: payload.isEmpty ? [] : kind.external(payload), consistency: try consistency()))
    }
}
