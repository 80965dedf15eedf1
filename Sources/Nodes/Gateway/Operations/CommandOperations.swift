internal import Foundation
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
            "Ask one {kind} for “{query}”, with members as parameters",
            role: .read, scope: .entities, label: "command", parameters: [.consistency, .members],
            responses: queryResponses, isLimitedByShard: true, firstStep: queryFromURL),
        HTTPOperation(
            .post, "/v1/entities/{kind}/{id}/{query}", id: "{kind}-{query}", "Ask one {kind} for “{query}”, with JSON",
            role: .read, scope: .entities, label: "command", parameters: [.consistency],
            body: .optional("{payload}"), responses: queryResponses, isLimitedByShard: true, firstStep: queryFromBody),
    ]
}

// MARK: Commands

extension Parameter {
    static let idempotencyKey = Parameter(
        "Idempotency-Key", in: .header,
        "The request takes effect once under this key, and every retry gets the first answer. For a command, that has "
            + "`Idempotent-Replayed: true`.",
        ["type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]+$"])
    fileprivate static let flowLimit = Parameter(
        "wait",
        "Seconds to wait for the end of the command's messages and effects, and of the commands that follow them.",
        .integer(in: 0...60))
    static let ifMatch = Parameter(
        "If-Match", in: .header,
        "Nothing happens unless the entity is at one of these revisions: the ETag of its state. Weak tags never match.",
        .matching(#"((W/)?"[0-9]{1,19}"(, ?(W/)?"[0-9]{1,19}")*|\*)"#))
}

private let receipt = JSONValue.record(["shard": .text, "index": .count, "term": .count, "revision": .count])
private let commandResponses = Responses.common.errors(413, 415)
    .adding(200, "Durable on a majority of the shard's replicas", .record(["reply": "{reply}", "receipt": receipt]))
    .adding(
        202, "Durable, but what it began has not ended, or a ledger's `also` was refused: `unfinished` says which",
        .record(["reply": "{reply}", "receipt": receipt, "unfinished": .text])
    )
    .adding(409, "The key was used for another command")
    .adding(410, "The entity was erased after the command with this key")
    .adding(412, "The entity's revision does not fit If-Match or If-None-Match")
    .adding(422, "The entity refused; with Retry-After if an expiry is pending", .error(["refusal": "{refusal}"]))
    .adding(500, "The entity's code made something that cannot be stored")
    .adding(504, "It may have happened: retry under the same key to find out")

private func command(_ request: APIRequest) throws -> AnswerStep {
    let target = request.target
    try EntityID.validate(target.id)
    let key = try idempotencyKey(request.fields)
    let condition = try RevisionCondition(match: request.fields[.ifMatch], noneMatch: request.fields[.ifNoneMatch])
    let wait = target.query.isEmpty ? nil : try request.number(.flowLimit)
    return try request.withBody { payload in
        if request.takesAmounts { try request.limits.checkAmounts(in: payload, ofLedger: target.id) }
        guard let condition else { return send(request, payload, key: key, revision: nil, wait: wait) }
        if let revision = condition.onlyRevision {
            return send(request, payload, key: key, revision: revision, wait: wait)
        }
        return .task {
            let revision = try await condition.revision(for: request)
            return try await request.loop.answer(
                after: send(request, payload, key: key, revision: revision, wait: wait))
        }
    }
}

private func send(_ request: APIRequest, _ payload: [UInt8], key: RequestID?, revision: UInt64?, wait: UInt64?)
    -> AnswerStep
{
    var command = EntityCommand(
        kind: request.target.kind, entity: request.target.id, name: request.target.name, payload: payload, request: key,
        expectedRevision: revision, caller: request.caller?.name)
    command.traceparent = request.fields.traceparent
    return .call(.command(command)) { [hasKey = key != nil] response in
        if wait != nil || response.isUnknownCommand {
            return .task { try await followUp(response, of: request, hasKey: hasKey, wait: wait) }
        }
        return .answer(Answer(toCommand: response, kind: request.target.kind, hasKey: hasKey, id: request.id))
    }
}

extension APIRequest {
    /// Whether the command may have a ledger's `by` and `also`. Routing has looked up the kind's names.
    fileprivate var takesAmounts: Bool {
        Ledger.takesAmounts(kind: target.kind, command: target.name)
            && responder.kinds.knownNames(of: target.kind)?.mayBeLedger ?? true
    }
}

extension Response {
    fileprivate var isUnknownCommand: Bool {
        guard case .failed(let failed) = self else { return false }
        return failed.outcome != .unknown && failed.failure.code == .unknownCommand
    }
}

/// Answers a command that may be a query, or whose caller waits for its messages and effects.
private func followUp(_ response: Response, of request: APIRequest, hasKey: Bool, wait: UInt64?) async throws -> Answer
{
    let target = request.target
    // Without the kind's code, this node cannot tell a query from a command.
    if response.isUnknownCommand, await !request.responder.kinds.names(of: target.kind).isRunning {
        do {
            return try await request.loop.answer(after: queryFromBody(request))
        } catch let error as Failure where error.code == .unknownQuery {}
    }
    var unfinished: String?
    if let wait, case .replied(let receipt) = CommandResponse(response, kind: target.kind) {
        do throws(Failure) {
            try await request.backend.waitForFlow(
                of: target.id, in: receipt.shard, at: receipt.index, timeout: .seconds(wait))
            if request.takesAmounts {
                unfinished = try await request.backend.undeliveredChanges(
                    of: target.id, at: receipt.revision, timeout: request.timeout)
            }
        } catch {
            unfinished = error.message
        }
    }
    return Answer(toCommand: response, kind: target.kind, hasKey: hasKey, id: request.id, unfinished: unfinished)
}

extension Answer {
    /// - Parameters:
    ///   - id: the request id for an error.
    ///   - unfinished: why the wait for the command's messages and effects ended before they did.
    init(toCommand response: Response, kind: String, hasKey: Bool, id: String, unfinished: String? = nil) {
        switch CommandResponse(response, kind: kind) {
        case .replied(let receipt):
            var body: [UInt8] = []
            body.reserveCapacity(128 + receipt.reply.count)
            body.append(receipt)
            if let unfinished {
                body.insert(
                    contentsOf: #","unfinished":"#.utf8 + JSONValue.string(unfinished).serialized(), at: body.count - 1)
            }
            self = Answer(unfinished == nil ? .ok : .accepted, encoded: body)
        case .refused(let json, let message):
            var error = GatewayError.refused(message, json: json)
            if kind == Counter.kind {
                error.fields[.retryAfter] = secondsUntilExpiry(in: json, isReplayed: response.isReplayed)?.description
            }
            self = error.answer(requestID: id)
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

/// How long a refused caller must wait for the end of the counter's window; nil if it has none.
private func secondsUntilExpiry(in refusal: [UInt8]?, isReplayed: Bool) -> Int64? {
    guard let refusal, let end = (try? JSON.decode(Counter.OutOfRange.self, from: refusal))?.expiresAt else {
        return nil
    }
    let seconds = ((end - Moment(Date())) + .milliseconds(999)).components.seconds
    // The window of a remembered refusal may be long over. That of a new one is not, whatever this node's clock says.
    return isReplayed && seconds < 1 ? nil : max(1, seconds)
}

func idempotencyKey(_ fields: RequestFields) throws(Failure) -> RequestID? {
    let valid: [UInt8]? = fields.withValue(of: .idempotencyKey) { value in
        guard let value, Limits.requestKeyBytes.contains(value.count), value.isVisibleASCII else { return nil }
        return Array(UnsafeBufferPointer(rebasing: value))
    }
    if let valid { return .key(valid) }
    guard let text = fields[.idempotencyKey] else { return nil }
    guard text.isVisibleASCII else {
        throw Failure(.malformed, "the Idempotency-Key may only have visible ASCII characters, and no spaces")
    }
    return try RequestID(key: text)
}

extension [UInt8] {
    /// Appends the body of a command's answer.
    mutating func append(_ receipt: Receipt<[UInt8]>) {
        append(text: #"{"reply":"#)
        append(contentsOf: receipt.reply)
        append(text: #","receipt":{"shard":""#)
        // A kind's name needs no escaping.
        receipt.shard.kind.withBytes { append(contentsOf: UnsafeBufferPointer(rebasing: $0)) }
        append(text: "/", UInt64(receipt.shard.number))
        append(text: #"","index":"#, receipt.index.rawValue)
        append(text: #","term":"#, receipt.term.rawValue)
        append(text: #","revision":"#, receipt.revision)
        append(text: "}}")
    }
}

// MARK: Queries

extension Parameter {
    fileprivate static let members = Parameter(
        "members", in: .restOfQuery, "The query's members by name, each read as its type.",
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
    try request.withBody { body in
        guard body.first != urlPayloadPrefix else { throw GatewayError.malformed("the body is not JSON") }
        return .call(try request.query(request.target.name, payload: body)) { .answer(try QueryResult($0).answer) }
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
