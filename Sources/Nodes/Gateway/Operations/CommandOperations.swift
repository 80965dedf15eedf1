internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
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
        they trigger.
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
    ["reply": "{reply}", "receipt": .receipt], optional: ["unfinished": .text, "ignored": .list(of: .text)])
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
                `unfinished` has the details.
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
        let (key, condition, wait) = options
        let target = request.target
        var command = EntityCommand(
            kind: target.kind, entity: target.id, name: target.name, payload: payload, request: key,
            caller: request.caller?.name)
        command.traceparent = request.fields.traceparent
        if let limits = request.caller?.limits {
            command.hasUncheckedTargets = try limits.checkTargets(of: target.name, payload, to: target.id, request.kind)
        }
        if target.name == "settle", let text = request.fields[.settlementKey], request.kind.code == Ledger.self,
            SettlementKey.replaces(key) || SettlementKey.applies(toSettlement: payload)
        {
            let settlementKey = try SettlementKey(text)
            return .task { [command] in
                try await settlementKey.settle(beside: key, on: [target.id], for: request) { finalKey in
                    var settlement = command
                    settlement.request = finalKey
                    var revision = condition?.onlyRevision
                    if revision == nil { revision = try await condition?.revision(for: request) }
                    return try send(settlement, of: request, revision: revision, wait: wait)
                }
            }
        }
        guard let condition else { return try send(command, of: request, revision: nil, wait: wait) }
        if let revision = condition.onlyRevision {
            return try send(command, of: request, revision: revision, wait: wait)
        }
        return .task { [command] in
            let revision = try await condition.revision(for: request)
            return try await request.open.take(send(command, of: request, revision: revision, wait: wait))
        }
    }
}

private func send(_ command: consuming EntityCommand, of request: APIRequest, revision: UInt64?, wait: UInt64?)
    throws(Failure) -> AnswerStep
{
    command.expectedRevision = revision
    let ignored = IgnoredFields.mayExist(in: command) ? try IgnoredFields.of(command, request.kind) : []
    let hasKey = command.request != nil
    return .call(.command(command)) { response in
        if response.isUnknownCommand { return .task { try await tryAsQuery(response, of: request, hasKey: hasKey) } }
        if case .refused(let refused) = response, let end = request.kind.expiry(of: refused, to: request.target.name) {
            let advised = request.kind.advising(response, to: request.target.name, hasKey: hasKey)
            return request.refuse(
                with: request.answer(to: advised, hasKey: hasKey), until: end, for: request.target.id,
                of: request.target.kind)
        }
        guard let wait, case .replied(let receipt) = CommandResponse(response, kind: request.target.kind) else {
            return .answer(request.answer(to: response, hasKey: hasKey, ignored: ignored))
        }
        let deadline = request.responder.beginWait(of: request.open, seconds: wait)
        let flow = CommandFlow(entity: request.target.id, receipt: receipt, deadline: deadline)
        // Most flows end well, and need no task.
        return .call(flow.request) { progress in
            if flow.hasEndedWell(progress) {
                return .answer(request.answer(to: response, hasKey: hasKey, ignored: ignored))
            }
            return .task {
                request.answer(
                    to: response, hasKey: hasKey, unfinished: await flow.unfinished(asked: request), ignored: ignored)
            }
        }
    }
}

extension APIRequest {
    fileprivate var kind: KindNames.Names { responder.kinds.routedNames(of: target.kind) }

    fileprivate func answer(to response: Response, hasKey: Bool, unfinished: String? = nil, ignored: [String] = [])
        -> Answer
    {
        Answer(toCommand: response, kind: target.kind, hasKey: hasKey, id: id, unfinished: unfinished, ignored: ignored)
    }

    /// Responds with a refusal and its `Retry-After`.
    func refuse(with refusal: Answer, until end: Moment, for entity: [UInt8], of kind: String) -> AnswerStep {
        @Sendable func retry(after duration: Duration) -> Answer {
            let seconds = (duration + .milliseconds(999)).components.seconds
            var answer = refusal
            // The window of a stored refusal may be long over.
            if seconds >= 1 || refusal.fields[.idempotentReplayed] == nil {
                answer.fields[.retryAfter] = "\(max(1, seconds))"
            }
            return answer
        }
        if let duration = responder.clocks.knownDuration(until: end, for: entity, of: kind) {
            return .answer(retry(after: duration))
        }
        return .task { [self] in
            let duration = await responder.clocks.duration(until: end, for: entity, of: kind, timeout: timeout)
            return retry(after: duration ?? .zero)
        }
    }
}

extension KindNames.Names {
    /// Until when a refusal holds, in the shard's time.
    func expiry(of refused: Refused, to command: String) -> Moment? {
        code?.command(named: command)?.expiringRefusal(from: refused.json)?.expiresAt
    }

    /// A sentence to append to a refusal that invites a retry, but would be replayed under its key; otherwise empty.
    func retryAdvice(after refused: Refused, to command: String, hasKey: Bool) -> String {
        guard hasKey, expiry(of: refused, to: command) != nil else { return "" }
        return ". This refusal is stored under the idempotency key, so a retry after the wait needs a new key"
    }

    /// The response with that sentence.
    func advising(_ response: Response, to command: String, hasKey: Bool) -> Response {
        guard case .refused(var refused) = response else { return response }
        refused.message += retryAdvice(after: refused, to: command, hasKey: hasKey)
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

/// The messages and effects of a command whose caller waits for them.
struct CommandFlow: Sendable {
    var entity: [UInt8]
    var receipt: Receipt<[UInt8]>
    var deadline: ContinuousClock.Instant

    private var remaining: Duration { max(deadline - .now, .zero) }

    var request: Request { .wait(for: entity, in: receipt.shard, at: receipt.index, upTo: remaining) }

    /// Whether the answer to `request` leaves nothing to report.
    func hasEndedWell(_ response: Response) -> Bool {
        (try? response.decoded() as FlowProgress).map { $0.open == nil && !$0.mayHaveRefusals && $0.hasDrops != true }
            ?? false
    }

    /// Waits, and returns what is still open, or was refused or dropped; nil if nothing is.
    func unfinished(asked http: APIRequest) async -> String? {
        do throws(Failure) {
            let query = await http.responder.kinds.names(of: receipt.shard.kind).code?.refusedMessagesQuery
            return try await http.backend.undeliveredMessages(
                of: entity, receipt, by: query, waiting: remaining, timeout: http.timeout)
        } catch {
            return error.message
        }
    }
}

extension Answer {
    /// - Parameters:
    ///   - id: the request id for an error.
    ///   - unfinished: why the wait for the command's messages and effects ended before they did.
    ///   - ignored: the fields of the payload that had no effect.
    init(
        toCommand response: Response, kind: String, hasKey: Bool, id: String, unfinished: String? = nil,
        ignored: [String] = []
    ) {
        switch CommandResponse(response, kind: kind) {
        case .replied(let receipt):
            var body: [UInt8] = []
            body.reserveCapacity(128 + receipt.reply.count)
            body.append(receipt, unfinished: unfinished, ignored: ignored)
            self = Answer(unfinished == nil ? .ok : .accepted, encoded: body)
        case .refused(let json, let message):
            self = GatewayError.refused(message, json: json).answer(requestID: id)
        case .notCommitted(let failure): self = GatewayError(failure).answer(requestID: id)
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
    mutating func append(_ receipt: Receipt<[UInt8]>, unfinished: String? = nil, ignored: [String] = []) {
        append(UInt8(ascii: "{"))
        append(fieldsOf: receipt, unfinished: unfinished, ignored: ignored)
        append(UInt8(ascii: "}"))
    }

    /// Appends that body without its braces.
    mutating func append(fieldsOf receipt: Receipt<[UInt8]>, unfinished: String?, ignored: [String]) {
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
        if let unfinished {
            append(text: #","unfinished":"#)
            appendJSON(unfinished)
        }
        if !ignored.isEmpty {
            append(text: #","ignored":"#)
            append(contentsOf: JSONValue.array(ignored.map { .string($0) }).serialized())
        }
    }
}

// MARK: Queries

extension Parameter {
    fileprivate static let members = Parameter(
        "members", in: .restOfQuery,
        "Each field of the query is a parameter of the same name, and is parsed as the field's type.",
        ["type": "object", "additionalProperties": .text])
}

private let queryResponses = Responses.read(.record(["reply": "{reply}", "revision": .count])).errors(413, 415)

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

    var answer: Answer { Answer(encoded: json(naming: "reply")) }

    func json(naming name: StaticString) -> [UInt8] {
        JSON.object { json in
            json.member(name, reply)
            json.member("revision", revision)
        }
    }
}

extension QueryResult {
    init(_ response: Response) throws {
        switch response {
        case .answered(let answered): self.init(reply: JSONText(checked: answered.value), revision: answered.revision)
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
                kind: target.kind, entity: target.id, name: name, payload: payload, consistency: try consistency()))
    }
}
