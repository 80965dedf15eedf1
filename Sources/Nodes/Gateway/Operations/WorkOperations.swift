internal import HTTPTypes
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension HTTPOperation {
    /// Pending messages, effects and timers.
    static let work: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/outbox", id: "outbox", "List pending messages and effects",
            role: .read, scope: .entities, label: "outbox", parameters: [.kind, .parked],
            responses: .read(.record(["items": .objects]).named("Outbox")), handler: outbox),
        HTTPOperation(
            .post, "/v1/outbox/retry", id: "retryWork",
            "Retry parked messages and effects, which are no longer retried automatically",
            role: .operate,
            body: .required(selectionSchema),
            handler: retry),
        HTTPOperation(
            .post, "/v1/outbox/drop", id: "dropWork", "Delete a pending message or effect without delivering it",
            role: .operate, body: .required(.record(["id": workID]))
        ) { try await settle($0.body(as: WorkSelection.self), isDropped: true, $0) },
        HTTPOperation(
            .get, "/v1/effects", id: "effects",
            "List the effect handlers, the nodes that run them, and their pending effects",
            role: .read, label: "outbox", responses: .read()
        ) { Answer(json: ["handlers": try await $0.backend.handlers(timeout: $0.timeout)]) },
        HTTPOperation(
            .post, "/v1/effects/pause", id: "pauseEffects", "Pause a handler's effects",
            role: .operate, body: .required(.record(["handler": .name]))
        ) { try await setPaused(true, $0) },
        HTTPOperation(
            .post, "/v1/effects/resume", id: "resumeEffects", "Resume a handler's effects",
            role: .operate, body: .required(.record(["handler": .name]))
        ) { try await setPaused(false, $0) },
        HTTPOperation(
            .post, "/v1/entity/timers", id: "entityTimers", "List an entity's timers, or cancel one",
            role: .operate,
            body: .required(.record(["kind": .name, "id": .entityID], optional: ["cancel": .nullable(.text)])),
            handler: timers),
        HTTPOperation(
            .get, "/v1/timers/{kind}/{id}", id: "{kind}-timers",
            "List an entity's timers, such as its expiry",
            role: .read, scope: .entities, label: "timers", responses: .read(.record(["timers": .objects])),
            handler: listTimers),
        HTTPOperation(
            .post, "/v1/timers/release", id: "releaseTimers", "Resume the timers that a restore suspended",
            role: .operate
        ) { Answer(json: ["released": try await $0.releaseTimers()]) },
    ]
}

// MARK: The outbox

extension Parameter {
    fileprivate static let kind = Parameter("kind", "Include only items from entities of this kind.")
    fileprivate static let parked = Parameter(
        "parked", "Include only parked items, which wait for an operator.", .oneOf(["true", "false"]))
}

/// Lists at most one full page.
private func outbox(_ request: APIRequest) async throws -> Answer {
    let isParkedOnly = try request.choice(.parked) == "true"
    let limits = request.limits
    let kinds: [String]
    if let kind = request.text(.kind) {
        try limits.check(kind: kind)
        kinds = [kind]
    } else {
        kinds = try await request.backend.clusterMap(timeout: request.timeout).kinds.map(\.name)
    }
    var items: [WorkDocument] = []
    for kind in kinds where limits.allows(kind: kind) {
        let questions = try await request.questions(about: kind)
        let work = try await questions.work(
            .outbox, isParkedOnly: isParkedOnly, limit: Parameter.pageSizeMax - items.count
        ) {
            limits.allows($0.entity.utf8)
        }
        items += work.map { WorkDocument($0.shard, $0.work) }
    }
    return Answer(json: ["items": items])
}

/// A shard and a number in it, such as `account/3-17`.
private let workID = JSONValue.matching(JSONValue.shardPattern + "-(0|[1-9][0-9]{0,17})")

/// Either an id, or what selects many.
private let selectionSchema: JSONValue = {
    let many: [JSONValue] = [.record(["all": ["const": true]]), .record(["kind": .text]), .record(["handler": .text])]
    let members: JSONObject = [
        "id": .nullable(workID), "all": .nullable(.flag), "kind": .nullable(.text), "handler": .nullable(.text),
    ]
    // Either one item or many. With `oneOf`, code generators would make a type for each alternative.
    let isForMany: JSONValue = ["anyOf": .array(many)]
    return JSONValue.record([:], optional: members).adding("if", .record(["id": .text]))
        .adding("then", ["not": isForMany]).adding("else", isForMany)
}()

private struct WorkSelection: Codable {
    var id: String?
    var all: Bool?
    var kind: String?
    var handler: String?

    var isForMany: Bool { all == true || kind != nil || handler != nil }
}

private func retry(_ request: APIRequest) async throws -> Answer {
    let body = try await request.body(as: WorkSelection.self)
    guard body.id == nil else { return try await settle(body, isDropped: false, request) }
    guard body.isForMany else { throw GatewayError.malformed("the body needs an “id”, “all”, “kind” or “handler”") }
    return Answer(json: ["retried": try await request.retryWork(ofKind: body.kind, handler: body.handler)])
}

/// Retries or drops one item.
private func settle(_ body: WorkSelection, isDropped: Bool, _ request: APIRequest) async throws -> Answer {
    guard let id = body.id else { throw GatewayError.malformed("the body needs an “id”") }
    guard !body.isForMany else {
        throw GatewayError.malformed("an “id” names one item: leave it out, or “all”, “kind” and “handler”")
    }
    guard let (shard, number) = WorkDocument.parseID(id) else {
        throw GatewayError.malformed("the id “\(id.prefix(200))” is not written KIND/SHARD-NUMBER, as in account/3-17")
    }
    try await request.settleWork(in: shard, number, isDropped: isDropped)
    return Answer(json: body)
}

// MARK: Effects

private func setPaused(_ isPaused: Bool, _ request: APIRequest) async throws -> Answer {
    struct Body: Codable { var handler: String }
    let body = try await request.body(as: Body.self)
    try await request.pauseEffects(of: body.handler, isPaused)
    return Answer(json: body)
}

// MARK: Timers

private func timers(_ request: APIRequest) async throws -> Answer {
    struct Body: Decodable {
        var kind: String
        var id: String
        var cancel: String?
    }
    let body = try await request.body(as: Body.self)
    return Answer(json: ["timers": try await request.timers(of: body.id, kind: body.kind, cancelling: body.cancel)])
}

private func listTimers(_ request: APIRequest) async throws -> Answer {
    try EntityID.validate(request.target.id)
    let id = String(decoding: request.target.id, as: UTF8.self)
    var timers: [WorkDocument] = []
    for (shard, timer) in try await request.questions(about: request.target.kind).timers(of: id) {
        var document = WorkDocument(shard, timer)
        if let due = timer.due {
            document.dueInMilliseconds = try await request.milliseconds(until: Moment(milliseconds: due))
        }
        timers.append(document)
    }
    return Answer(json: ["timers": timers])
}

extension APIRequest {
    /// The real time until the shard of the entity in the path reaches this time; 0 if it has.
    fileprivate func milliseconds(until end: Moment) async throws(Failure) -> Int64 {
        let duration = await responder.clocks.duration(until: end, for: target.id, of: target.kind, timeout: timeout)
        guard let duration else { throw Failure(.unavailable, "the shard's leader has not reported its time") }
        return max(0, Int64((duration / .milliseconds(1)).rounded(.up)))
    }
}
