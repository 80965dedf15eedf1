internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
package import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastShards

extension HTTPOperation {
    /// Listing, reading and erasing entities.
    static let entities: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/entities/{kind}", id: "{kind}-list", "List the entities that have events",
            role: .read, scope: .entities, label: "list",
            parameters: ListParameter.allCases.map(Parameter.init) + [.limit, .after],
            responses: .read(
                .record(["entities": .list(of: listedEntity), "next": .nullable(.text)]),
                "A page; next is null on the last one. With select, each state is the selected value instead"),
            handler: list),
        HTTPOperation(
            .get, "/v1/entities/{kind}/{id}", id: "{kind}-state", "Read an entity's current or earlier state",
            role: .read, scope: .entities, label: "state", parameters: [.consistency, .revision],
            responses: .read(.record(["state": "{state}", "revision": .count]))
                .adding(304, "If-None-Match names its revision", .null)
                .adding(412, "If-Match does not name its revision"),
            isLimitedByShard: true, handler: state),
        HTTPOperation(
            .delete, "/v1/entities/{kind}/{id}", id: "{kind}-erase", "Erase an entity on all nodes",
            role: .operate, scope: .erasure, label: "state", parameters: [.idempotencyKey],
            responses: .read(.reference("Any"), "The nodes that have erased it, and those that have not yet")
                .adding(409, "Its shard is too busy").adding(504, "It may have been erased: retry with the same key"),
            handler: erase),
    ]
}

// MARK: Lists

extension Parameter {
    fileprivate init(_ parameter: ListParameter) {
        let isBounded = ListParameter.packed.contains(parameter)
        self.init(parameter.rawValue, parameter.summary, isBounded ? ["type": "string", "maxLength": 1_024] : .text)
    }

    fileprivate static let after = Parameter("after", "The value of next on the previous page.")
}

/// Quarantined entities are listed without a state.
private let listedEntity = JSONValue.record(
    ["id": .text, "revision": .count, "state": ["anyOf": ["{state}", .reference("Any")]]],
    optional: ["quarantined": .flag])

private func list(_ request: APIRequest) async throws -> Answer {
    struct Page: Encodable {
        var entities: [ListedEntity]
        @ExplicitNull var next: String?
    }
    let limit = try request.limit()
    var query = ListQuery()
    for parameter in ListParameter.allCases { query[parameter] = request.text(Parameter(parameter)) }
    query[.prefix] = try request.limits.prefix(within: query[.prefix] ?? "")
    let after = request.text(.after)
    let page = try await request.questions(about: request.target.kind).list(query, after: after, limit: limit)
    return Answer(json: Page(entities: page.entities, next: page.next))
}

// MARK: States

extension Parameter {
    fileprivate static let revision = Parameter("revision", "The state after that many events.", .revision)
}

private struct StateDocument: Encodable {
    var state: JSONText
    var revision: UInt64
}

private func state(_ request: APIRequest) async throws -> Answer {
    let wanted = try request.number(.revision)
    // The query without a name gives the state.
    let now = try await request.query("", payload: [])
    let revision = wanted ?? now.revision
    guard revision <= now.revision else { throw Failure.unknownRevision(revision, newest: now.revision) }
    let state = revision == now.revision ? now.reply : try await replay(to: revision, request)
    return try answer(StateDocument(state: state, revision: revision), to: request)
}

/// The ETag is the value for a command's `If-Match`. Conditional requests follow RFC 9110 §13.2.2.
private func answer(_ state: StateDocument, to request: APIRequest) throws(GatewayError) -> Answer {
    let tag = "\"\(state.revision)\""
    if let wanted = request.fields[.ifMatch], !isListed(tag, in: wanted) {
        throw GatewayError(
            .preconditionFailed, Failure.Code.revisionMismatch.rawValue,
            "the state is of revision \(state.revision), and If-Match asks for \(wanted.prefix(100))")
    }
    var answer = Answer(json: state)
    answer.fields[.eTag] = tag
    if let known = request.fields[.ifNoneMatch], isListed(tag, in: known, orWeakly: true) {
        answer.fields[.contentType] = nil
        (answer.status, answer.body) = (.notModified, .bytes([]))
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
private let replays = Quota(4)
private let replayTimeout = Duration.seconds(10)

/// Rebuilds an earlier state.
/// - Complexity: all events up to that revision.
private func replay(to revision: UInt64, _ request: APIRequest) async throws -> JSONText {
    let kind = request.target.kind
    guard let runtime = await request.backend.runningKinds().first(where: { $0.name == kind }) else {
        throw GatewayError(
            .serviceUnavailable, "kind-not-running",
            "this node does not run “\(kind)”, and so cannot rebuild an earlier state")
    }
    guard replays.acquire() else {
        throw GatewayError.overloaded(
            "\(replays.limit) earlier states are being rebuilt already; nothing happened. Ask again a little later.")
    }
    defer { replays.release() }
    var replay = EntityReplay(runtime)
    var from = LogIndex.zero
    let deadline = ContinuousClock.now + replayTimeout
    while replay.revision < revision {
        guard ContinuousClock.now < deadline else {
            throw Failure(
                .timedOut,
                "rebuilding revision \(revision) only reached revision \(replay.revision) in \(replayTimeout). "
                    + "Nothing happened; `journal events` reads a copy of the journal without this limit.")
        }
        let page = try await request.events(after: replay.revision, from: from, limit: 1_000, request.consistency())
        for event in page.events where replay.revision < revision {
            guard event.revision == replay.revision + 1 else { throw Failure.trimmed(before: event.revision) }
            try replay.apply(event.event.bytes, of: event.version ?? 1)
            from = event.index
        }
        // With local reads, another replica may have reported a revision that this one has not applied yet.
        guard !page.isLast || replay.revision >= revision else {
            throw Failure(.unavailable, "the replica that was asked is behind; nothing happened. Ask again.")
        }
    }
    return JSONText(checked: try replay.state())
}

// MARK: Erasure

private func erase(_ request: APIRequest) async throws -> Answer {
    guard let entity = String(validating: request.target.id, as: UTF8.self) else {
        throw GatewayError.malformed("the entity id is not UTF-8")
    }
    let key = request.fields.value(of: .idempotencyKey)
    _ = try idempotencyKey(request.fields)
    return Answer(json: try await request.erase(entity, of: request.target.kind, key: key, patience: .seconds(1)))
}

/// The result of an erasure, as HTTP and `--json` show it.
package struct ErasureDocument: Encodable, Sendable {
    package var receipt: Receipt
    /// The nodes whose journals no longer contain anything of the entity.
    package var clean: [NodeID]
    package var pending: [ErasureProgress.PendingNode]

    package struct Receipt: Encodable, Sendable {
        package var shard: String
        package var index: LogIndex
        package var term: Term
        package var revision: UInt64
    }
}
