internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

extension HTTPOperation {
    /// Listing, aggregating, reading and erasing entities.
    static let entities: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/entities/{kind}", id: "{kind}-list", "List the entities that have events",
            role: .read, scope: .entities, label: "list",
            parameters: listParameters.map(Parameter.init) + [.limit, .after],
            responses: .read(
                .record(["entities": .list(of: listedEntity), "next": .nullable(.text)], optional: ["note": .text]),
                """
                The body contains one page of entities, and `next` is null on the last page. With `select`, each \
                state contains only the selected data
                """),
            handler: list),
        HTTPOperation(
            .delete, "/v1/entities/{kind}", id: "{kind}-erase-many",
            "Erase all entities that match a filter, provided that their number equals `count`",
            role: .operate, scope: .erasure, label: "list",
            parameters: (ListParameter.filters + [.parameters]).map(Parameter.init) + [.count, .idempotencyKey],
            responses: .read(erasureReport, "All matching entities were erased, and their data is gone from every node")
                .adding(
                    202,
                    """
                    With `unfinished`, some matching entities were not erased, so count again and repeat the request. \
                    With `pending`, all are erased, but those nodes may still have the data, so do not repeat it
                    """, erasureReport
                )
                .adding(409, "The number of matching entities differs from `count`, so nothing was erased"),
            handler: eraseMany),
        HTTPOperation(
            .get, "/v1/aggregates/{kind}", id: "{kind}-aggregate",
            "Count the entities that match, and get a sum, minimum or maximum, optionally for each group",
            role: .read, scope: .entities, label: "list", parameters: aggregateParameters.map(Parameter.init),
            responses: .read(
                .record(
                    ["count": .count],
                    optional: [
                        "sum": ["type": "integer"], "min": .reference("Any"), "max": .reference("Any"), "note": .text,
                        "groups": .list(of: aggregateGroup),
                    ]
                ).named("Aggregate"),
                "The body contains the result over all shards. `min` and `max` are null if no entity has a value"),
            handler: aggregate),
        HTTPOperation(
            .get, "/v1/entities/{kind}/{id}", id: "{kind}-state", "Read an entity's current or earlier state",
            role: .read, scope: .entities, label: "state", parameters: [.consistency, .revision, .at],
            responses: .read(.record(["state": "{state}", "revision": .count]))
                .adding(304, "If-None-Match names the entity's current revision", .null)
                .adding(409, "The state at that time is not known, because a clock was ahead")
                .adding(412, "If-Match does not name the entity's current revision"),
            isLimitedByShard: true, firstStep: state),
        HTTPOperation(
            .delete, "/v1/entities/{kind}/{id}", id: "{kind}-erase", "Erase an entity on all nodes",
            role: .operate, scope: .erasure, label: "state", parameters: [.idempotencyKey, .ifMatch],
            responses: .read(.reference("Any"), "The entity is erased, and its data is gone from every node")
                .adding(
                    202,
                    "The erasure is committed, but the nodes in `pending` may still have the data. `advice` says how to wait",
                    .reference("Any")
                )
                .adding(409, "The entity's shard is too busy").adding(
                    504, "The entity may have been erased. Retry with the same idempotency key."
                )
                .adding(412, "The entity's revision does not satisfy If-Match"),
            handler: erase),
    ]
}

// MARK: Lists

extension Parameter {
    fileprivate init(_ parameter: ListParameter) {
        var schema: JSONObject = ["type": "string"]
        if aggregatedValues.contains(parameter) { schema["minLength"] = 1 }
        if ![.prefix, .tag, .parameters].contains(parameter) { schema["maxLength"] = 1_024 }
        if parameter == .tag { schema["pattern"] = "^@[^:]*$" }
        let isDeclared = ![.tag, .parameters].contains(parameter)
        self.init(parameter.rawValue, parameter.summary, .object(schema), isDeclared: isDeclared)
    }

    fileprivate static let after = Parameter("after", "The value of `next` on the previous page.")
}

private let listParameters: [ListParameter] = [.condition, .select, .prefix, .tag, .order, .parameters]
private let aggregatedValues: [ListParameter] = [.sum, .min, .max, .group]
private let aggregateParameters = aggregatedValues + ListParameter.filters + [.parameters]
private let aggregateGroup = JSONValue.record(
    ["key": .reference("Any"), "count": .count],
    optional: ["sum": ["type": "integer"], "min": .reference("Any"), "max": .reference("Any")]
).named("AggregateGroup")

extension APIRequest {
    /// These parameters of the URL, narrowed to the ids that the token allows.
    fileprivate func listQuery(_ parameters: [ListParameter]) throws(GatewayError) -> ListQuery {
        var query = ListQuery()
        for parameter in parameters { query[parameter] = text(Parameter(parameter)) }
        let allowed = try limits.selection(prefix: query[.prefix] ?? "", tag: query[.tag])
        query[.prefix] = allowed.prefix
        query[.tag] = allowed.tag
        return query
    }
}

/// A document with a member `note` if a parameter is empty, as a variable that is not set would leave it.
private struct Noted<Document: Encodable>: Encodable {
    private enum CodingKeys: CodingKey { case note }

    private let document: Document
    private let empty: [ListParameter]

    init(_ document: Document, _ request: APIRequest, _ parameters: [ListParameter]) {
        self.document = document
        empty = parameters.filter { request.text(Parameter($0)) == "" }
    }

    func encode(to encoder: any Encoder) throws {
        try document.encode(to: encoder)
        guard !empty.isEmpty else { return }
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(
            "empty, and without effect: " + empty.map(\.rawValue).joined(separator: ", "), forKey: .note)
    }
}

private let listedEntity = JSONValue.record(
    ["id": .text, "revision": .count, "state": ["anyOf": ["{state}", .reference("Any")]]]
).named("{kind}-listed-entity")

private func list(_ request: APIRequest) async throws -> Answer {
    struct Page: Encodable {
        var entities: [ListedEntity]
        @ExplicitNull var next: String?
    }
    let limit = try request.limit()
    let query = try request.listQuery(listParameters)
    let after = request.text(.after)
    let page = try await request.scan { try await $0.list(query, after: after, limit: limit) }
    return Answer(json: Noted(Page(entities: page.entities, next: page.next), request, listParameters))
}

private func aggregate(_ request: APIRequest) async throws -> Answer {
    for parameter in aggregatedValues { try parameter.require(request.text(Parameter(parameter))) }
    let query = try request.listQuery(aggregateParameters)
    let result = try await request.scan { try await $0.aggregate(query) }
    return Answer(json: Noted(result, request, aggregateParameters))
}

// MARK: States

extension Parameter {
    fileprivate static let revision = Parameter("revision", "Return the state after this many events.", .revision)
    fileprivate static let at = Parameter(
        "at",
        """
        Return the state after the events that were recorded up to this time, or to the end of this day in UTC. This \
        cannot be combined with `revision`.
        """,
        ["type": "string", "format": "date-time"])
}

private func state(_ request: APIRequest) throws -> AnswerStep {
    let wanted = try request.number(.revision)
    if let text = request.text(.at) {
        guard wanted == nil else { throw GatewayError.malformed("give either at or revision") }
        guard let time = WallTime(timeOrDate: text, .last) else {
            throw GatewayError.malformed(
                "at is “\(text.prefix(100))”; it must be a date, or a time with its zone, as in 2026-12-22T00:00:00Z. In a URL, + is %2B"
            )
        }
        // Checked, although every read of a time is linearizable.
        _ = try request.consistency()
        return .task { try answer(try await state(at: Moment(time), request), to: request) }
    }
    // The query without a name gives the state.
    return .call(try request.query("", payload: [])) { response in
        let now = try QueryResult(response)
        guard let wanted, wanted != now.revision else { return .answer(try answer(now, to: request)) }
        guard wanted < now.revision else { throw Failure.unknownRevision(wanted, newest: now.revision) }
        return .task {
            try answer(QueryResult(reply: try await replay(to: wanted, request), revision: wanted), to: request)
        }
    }
}

/// The ETag is the value for a command's `If-Match`. Conditional requests follow RFC 9110 §13.2.2.
private func answer(_ state: QueryResult, to request: APIRequest) throws(GatewayError) -> Answer {
    var tag: String { "\"\(state.revision)\"" }
    if let wanted = request.fields[.ifMatch], !isListed(tag, in: wanted) {
        throw GatewayError(
            .preconditionFailed, Failure.Code.revisionMismatch.rawValue,
            "the state is of revision \(state.revision), and If-Match asks for \(wanted.prefix(100))")
    }
    var answer = Answer(encoded: state.json(naming: "state"), revision: state.revision)
    if let known = request.fields[.ifNoneMatch], isListed(tag, in: known, orWeakly: true) {
        answer.fields[.contentType] = nil
        answer.status = .notModified
        answer.body = .bytes([])
    }
    return answer
}

/// Whether a list of entity tags contains this one.
private func isListed(_ tag: String, in list: String, orWeakly: Bool = false) -> Bool {
    list.split(separator: ",").contains { part in
        let part = part.filter { $0 != " " && $0 != "\t" }
        return part == "*" || part == tag || orWeakly && part == "W/" + tag
    }
}

/// A client that disconnects is only noticed when its answer is written, so replays are limited in number and time.
private let replays = Allowance(4)
private let replayTimeout = Duration.seconds(10)

/// The caller must release `replays`.
private func beginReplay(_ request: APIRequest) async throws -> KindRuntime {
    let kind = request.target.kind
    guard let runtime = await request.backend.runningKinds().first(where: { $0.name == kind }) else {
        throw GatewayError(
            .serviceUnavailable, "kind-not-running",
            "this node does not run “\(kind)”, and so cannot rebuild an earlier state")
    }
    guard replays.acquire() else {
        throw GatewayError.overloaded(
            "\(replays.limit) earlier states are being rebuilt already; this attempt had no effect. Ask again a little later."
        )
    }
    return runtime
}

private func state(at time: Moment, _ request: APIRequest) async throws -> QueryResult {
    let runtime = try await beginReplay(request)
    defer { replays.release() }
    var replay = EntityReplay(runtime)
    let deadline = ContinuousClock.now + replayTimeout
    let state = PastState(of: runtime.entity, request.target.id, at: time, request.backend, timeout: request.timeout)
    let past = try await state.read { (event) throws(Failure) in
        guard ContinuousClock.now < deadline else {
            throw Failure(
                .timedOut,
                "rebuilding the state only reached revision \(event.revision) in \(replayTimeout). "
                    + "This attempt had no effect; `entity get --at` has no such limit.")
        }
        try replay.apply(event.event.bytes, of: event.version ?? 1)
    }
    return QueryResult(reply: JSONText(checked: try past.known?.value ?? replay.state()), revision: past.revision)
}

/// Rebuilds an earlier state.
/// - Complexity: all events up to that revision.
private func replay(to revision: UInt64, _ request: APIRequest) async throws -> JSONText {
    var replay = EntityReplay(try await beginReplay(request))
    defer { replays.release() }
    var from = LogIndex.zero
    let deadline = ContinuousClock.now + replayTimeout
    while replay.revision < revision {
        guard ContinuousClock.now < deadline else {
            throw Failure(
                .timedOut,
                "rebuilding revision \(revision) only reached revision \(replay.revision) in \(replayTimeout). "
                    + "This attempt had no effect; `journal events` reads a copy of the journal without this limit.")
        }
        let page = try await request.events(after: replay.revision, from: from, limit: 1_000, request.consistency())
        for event in page.events where replay.revision < revision {
            guard event.revision == replay.revision + 1 else { throw Failure.trimmed(through: event.revision - 1) }
            try replay.apply(event.event.bytes, of: event.version ?? 1)
            from = event.index
        }
        // With local reads, another replica may have reported a revision that this one has not applied yet.
        guard !page.isLast || replay.revision >= revision else {
            throw Failure(.unavailable, "the replica that was asked is behind; this attempt had no effect. Ask again.")
        }
    }
    return JSONText(checked: try replay.state())
}

// MARK: Erasure

private func erase(_ request: APIRequest) async throws -> Answer {
    guard let entity = String(validating: request.target.id, as: UTF8.self) else {
        throw GatewayError.malformed("the entity id is not UTF-8")
    }
    let key = request.fields[.idempotencyKey]
    _ = try idempotencyKey(request.fields)
    let condition = try RevisionCondition(match: request.fields[.ifMatch], noneMatch: request.fields[.ifNoneMatch])
    var revision = condition?.onlyRevision
    if revision == nil { revision = try await condition?.revision(for: request) }
    let document = try await request.erase(
        entity, of: request.target.kind, key: key, ifRevision: revision, patience: ErasureStatus.patience)
    var answer = Answer(json: document)
    if !document.pending.isEmpty { answer.status = .accepted }
    return answer
}

extension Parameter {
    fileprivate static let count = Parameter(
        "count",
        """
        The number of entities that you expect to erase. It is required, and you can get it from \
        /v1/aggregates/{kind}.
        """,
        .integer(in: 0...bulkErasureMax))
}

private let bulkErasureMax: Int64 = 100_000

private let erasureReport = JSONValue.record(
    ["counted": .count, "erased": .count, "changed": .count, "unknown": .count, "remaining": .count],
    optional: [
        "unfinished": .text, "erasedWithoutEvents": .count, "note": .text, "otherKinds": .list(of: .text),
        "pending": .list(of: .record(["node": .count, "reason": .text])), "advice": .text,
    ]
).named("ErasureReport")

/// Proxies give up on a silent request, and then nobody learns what was erased.
private let bulkErasureTime = Duration.seconds(20)

private func eraseMany(_ request: APIRequest) async throws -> Answer {
    guard (request.fields[.ifMatch] ?? "*") == "*", request.fields[.ifNoneMatch] == nil else {
        throw GatewayError.malformed(
            "If-Match and If-None-Match are for one entity; for many, put revision into where. Nothing was erased")
    }
    _ = try idempotencyKey(request.fields)
    let given = ListParameter.filters.filter { request.text(Parameter($0)) != nil }
    for parameter in given { try parameter.require(request.text(Parameter(parameter))) }
    if let count = request.text(.count).flatMap({ UInt64(decimal: $0) }), count > bulkErasureMax {
        throw GatewayError.malformed(
            "count is \(count), but one request can erase at most \(bulkErasureMax) entities, so nothing was erased. "
                + "Narrow prefix or where and erase them in parts, or use `entity erase` on the command line")
    }
    guard !given.isEmpty, let count = try request.number(.count) else {
        throw GatewayError.malformed(
            "erasing many entities needs tag, prefix or where, and count: the number that /v1/aggregates/\(request.target.kind) "
                + "gives for them. Nothing was erased")
    }
    let kind = request.target.kind
    let query = try request.listQuery(given + [.parameters])
    let erasure = try await request.questions(about: kind).prepareErasure(query, expecting: Int(count))
    let deadline = ContinuousClock.now + bulkErasureTime
    var report = await request.erase(erasure, of: kind, key: request.fields[.idempotencyKey]) {
        guard request.isStillAuthorized else { return "the token was revoked or changed" }
        return ContinuousClock.now < deadline ? nil : "one request erases for \(bulkErasureTime) at most"
    }
    // The search covers all IDs with the tag, which a token that is limited to prefixes may not see.
    if request.isStillAuthorized, request.limits.prefixes == nil {
        await erasure.addOtherKinds(to: &report, where: request.limits.allows(kind:))
    }
    let status = await erasure.status(after: report, until: .now + ErasureStatus.patience)
    report.add(status, toWait: ErasureStatus.waitCommand(for: [kind]))
    var answer = Answer(json: report)
    if report.unfinished != nil || report.pending != nil { answer.status = .accepted }
    return answer
}
