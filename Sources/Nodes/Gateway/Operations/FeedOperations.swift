internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
package import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

extension HTTPOperation {
    /// The events of all entities of a kind, and the consumers and read models that follow them.
    static let feeds: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/events/{kind}", id: "{kind}-feed-get",
            "List a kind's events, or stream them with `Accept: text/event-stream`",
            role: .read, scope: .entities, label: "feed", parameters: [.after, .limit, .type], responses: feedResponses
        ) { try await feed(FeedQuery(url: $0), $0) },
        HTTPOperation(
            .post, "/v1/events/{kind}", id: "{kind}-feed",
            "List a kind's events with the parameters in the body, in case the feed position is too long for a URL",
            role: .read, scope: .entities, label: "feed", body: .optional(FeedQuery.schema), responses: feedResponses,
            allowsForeignPages: true
        ) { try await feed(FeedQuery(body: $0.body()), $0) },
        HTTPOperation(
            .get, "/v1/consumers", id: "consumers", "List consumers, their positions and lag",
            role: .read, scope: .entities, label: "cluster",
            responses: .read(.record(["consumers": .list(of: consumerSchema.named("Consumer"))]).named("Consumers")),
            handler: consumers),
        HTTPOperation(
            .get, "/v1/projections", id: "projections", "List this node's read models and their lag",
            role: .read, label: "cluster",
            responses: .read(
                .record(["projections": .list(of: readModelSchema.named("Projection"))]).named("Projections")),
            handler: readModels),
        HTTPOperation(
            .post, "/v1/projections/rebuild", id: "rebuildProjection", "Rebuild one of this node's read models",
            role: .operate, body: .required(.record(["name": .text])), handler: rebuildReadModel),
        HTTPOperation(
            .post, "/v1/projections/skip", id: "skipChanges",
            "Skip the events that a read model fails to apply, so that it can continue",
            role: .operate, body: .required(.record(["name": .text])), handler: skipChanges),
    ]
}

// MARK: Feeds

extension Parameter {
    fileprivate static let after = Parameter(
        "after", "The `position` of an earlier response, to continue from there, or `now` for new events only.")
    fileprivate static let type = Parameter("type", "Include only events with these names, separated by commas.")
}

private let eventSchema = JSONValue.record(
    ["id": .text, "revision": .count, "data": "{event}", "shard": .text, "index": .count, "recordedAt": .text],
    optional: ["type": .text, "requestID": .text, "caller": .text]
).named("{kind}-feed-event")
private let feedResponses = Responses.read(
    .record(["events": .list(of: eventSchema), "position": .text, "more": .flag]).named("{kind}-feed-page"),
    "The body contains a page of events, and the position from which to continue"
)
.errors(413, 415).adding(
    409, "The feed position in `after` belongs to another cluster or kind, or dates from before a restore")

private func feed(_ query: FeedQuery, _ request: APIRequest) async throws -> Answer {
    guard query.types.count <= EventSelection.typesMax else {
        throw GatewayError.malformed("at most \(EventSelection.typesMax) types can be named")
    }
    if !query.types.isEmpty {
        let runtime = await request.backend.runningKinds().first { $0.name == request.target.kind }
        try EventSelection.check(types: query.types, against: runtime?.eventNames ?? [])
    }
    return try await request.readEvents { try await firstPage(query, request) }
}

private func firstPage(_ query: FeedQuery, _ request: APIRequest) async throws -> Answer {
    let questions = try await KindQuestions(request.target.kind) { [open = request.open] question in
        open.isGone ? .failed(.abandoned) : await open.loop.perform(question)
    }
    let after = request.lastEventID ?? query.after
    let start: FeedStart = try after.map { $0 == "now" ? .now : .after(try FeedPosition($0)) } ?? .oldest
    let batch = try await questions.feed(start, types: query.types, limit: query.limit, isFresh: true)
        .limited(to: request.limits)
    guard request.wantsStream else { return Answer(type: "application/json", batch.json(of: request.target.kind)) }
    return try EventStream.answer(
        request,
        with: KindEvents(
            questions: questions, types: query.types, limits: request.limits, first: batch, position: batch.position))
}

private struct FeedQuery {
    var after: String?
    var limit = Parameter.pageSize
    var types: [String] = []

    static let schema: JSONValue = [
        "type": "object", "additionalProperties": false,
        "properties": [
            "after": .nullable(.text), "limit": .nullable(Parameter.limit.schema),
            // With `anyOf`, the generated Java client would not compile.
            "type": ["type": ["string", "array", "null"], "items": .text],
        ],
    ]

    init(url request: APIRequest) throws(GatewayError) {
        after = request.text(.after)
        limit = try request.limit()
        types = request.text(.type)?.split(separator: ",").map(String.init) ?? []
    }

    init(body: [UInt8]) throws(GatewayError) {
        guard !body.isEmpty else { return }
        let value: JSONValue
        do throws(JSONError) { value = try JSONValue.parse(body) } catch {
            throw .malformed("the body is not JSON: \(error)")
        }
        // Generated clients send `null` for an omitted body.
        if value.isNull { return }
        guard let members = value.object?.members else {
            throw .malformed("the body must be an object with after, limit, type")
        }
        for member in members {
            switch (member.key, member.value) {
            case ("after", .null), ("limit", .null), ("type", .null): break
            case ("after", .string(let text)): after = text
            case ("after", _): throw .malformed("after must be a position, as text")
            case ("limit", let value):
                // Accepts whole numbers written as 100.0 or 1e2.
                guard let number = value.double.flatMap({ Int(exactly: $0) }),
                    (1...Parameter.pageSizeMax).contains(number)
                else { throw .malformed("limit must be a whole number from 1 to \(Parameter.pageSizeMax)") }
                limit = number
            case ("type", .string(let type)): types = [type]
            case ("type", .array(let list)) where list.allSatisfy({ $0.string != nil }):
                types = list.compactMap(\.string)
            case ("type", _): throw .malformed("type must be the name of an event, or an array of names")
            default: throw .malformed("the member \(member.key) is not known; there is after, limit, type")
            }
        }
    }
}

extension FeedBatch {
    /// Without the events that the token does not allow. The position is after them as well.
    fileprivate func limited(to limits: AccessLimits) -> FeedBatch {
        guard limits.limitsIDs else { return self }
        var batch = self
        batch.events.removeAll { !limits.allows($0.event.entity) }
        return batch
    }

    /// `{"events":[…],"position":"…","more":false}`, with the position to continue from.
    fileprivate func json(of kind: String) -> [UInt8] {
        var text = Array(#"{"events":["#.utf8)
        for (offset, item) in events.enumerated() {
            if offset > 0 { text.append(UInt8(ascii: ",")) }
            text += FeedEventDocument(item, kind: kind).json
        }
        // Positions need no escaping.
        text += #"],"position":"\#(position)","more":\#(hasMore)}"#.utf8
        return text
    }
}

/// A stream of a kind's events. The last event of each batch has the position after the batch as its id.
private struct KindEvents: StreamedEvents {
    let questions: KindQuestions
    let types: [String]
    let limits: AccessLimits
    /// The first batch, read before the stream began.
    var first: FeedBatch?
    var position: FeedPosition
    /// The last position that the client received.
    var last: FeedPosition?

    /// Otherwise every commit would query all shards of the kind, for each client.
    var gatheringTime: Duration? { .milliseconds(8) }

    var watched: WatchedEntity { WatchedEntity(kind: questions.kind, entity: []) }

    /// Sends the position if it has moved past filtered events, so that a client that reconnects does not scan them
    /// again.
    var heartbeat: [UInt8] { last == position ? Array(":\n\n".utf8) : positionOnly }

    private var positionOnly: [UInt8] { Array("id: \(position)\n\n".utf8) }

    func isBehind() async throws -> Bool { try await questions.end().cursors != position.cursors }

    mutating func next(isFresh: Bool) async throws -> (text: [UInt8], hasMore: Bool) {
        // The position lets a client resume if it disconnects before the first event.
        if let first = first.take() { return (first.events.isEmpty ? positionOnly : text(of: first), true) }
        let batch = try await questions.feed(
            .after(position), types: types, limit: Parameter.pageSizeMax, isFresh: isFresh
        ).limited(to: limits)
        position = batch.position
        return (text(of: batch), batch.hasMore)
    }

    private mutating func text(of batch: FeedBatch) -> [UInt8] {
        var text: [UInt8] = []
        for (offset, item) in batch.events.enumerated() {
            let isLast = offset == batch.events.count - 1
            text.appendEvent(id: isLast ? "\(position)" : nil, json: FeedEventDocument(item, kind: questions.kind).json)
            if isLast { last = position }
        }
        return text
    }
}

/// An event in a kind's feed, as HTTP and the command line show it.
package struct FeedEventDocument {
    /// Absent for an erasure.
    package var id: String?
    package var revision: UInt64
    /// The event's name, which is the only key of its object; absent if it has another form.
    package var type: String?
    var data: JSONText
    var shard: String
    var index: UInt64
    /// ISO 8601, by the clock of the shard's owner.
    package var recordedAt: String
    var requestID: String?
    /// Who sent the command (`Context.caller`); absent if the node requires no authentication.
    var caller: String?
    /// The position after the event; only for the last event of a batch, on the command line.
    package var position: String?

    package init(_ item: FeedItem, kind: String) {
        let event = item.event
        id = event.entity.isEmpty ? nil : String(decoding: event.entity, as: UTF8.self)
        revision = event.revision
        shard = "\(kind)/\(item.shard)"
        index = event.cursor.index.rawValue
        recordedAt = Timestamp.iso8601(milliseconds: event.recordedAt.milliseconds)
        requestID = event.requestKey.map { String(decoding: $0, as: UTF8.self) }
        caller = event.caller
        let whole = JSONText(checked: event.event)
        (type, data) = whole.onlyMember.map { ($0.key, $0.value) } ?? (nil, whole)
    }

    /// Written by hand, as `Codable` is several times slower and a page has a thousand events.
    package var json: [UInt8] {
        JSON.object { json in
            if let id { json.member("id", id) }
            json.member("revision", revision)
            if let type { json.member("type", type) }
            json.member("data", data)
            json.member("shard", shard)
            json.member("index", index)
            json.member("recordedAt", recordedAt)
            if let requestID { json.member("requestID", requestID) }
            if let caller { json.member("caller", caller) }
            if let position { json.member("position", position) }
        }
    }

    /// The event's payload as JSON.
    package var dataText: String { data.description }
}

// MARK: Consumers

private let consumerSchema = JSONValue.record([
    "name": .text, "kind": .text, "position": .nullable(.text), "behind": .nullable(.count),
    "acknowledgedAt": .nullable(.text), "reader": .nullable(.text),
])

private func consumers(_ request: APIRequest) async throws -> Answer {
    let all = try await request.backend.consumers(timeout: request.timeout).list()
    return Answer(json: ["consumers": all.filter { request.limits.allows(kind: $0.feed) }.map(ConsumerDocument.init)])
}

// MARK: Read models

private let readModelSchema = JSONValue.record(
    ["name": .text, "path": .text, "state": .text, "isRebuilding": .flag, "stopped": .objects],
    optional: ["version": .count, "behind": .count, "problem": .text])

private func readModels(_ request: APIRequest) async throws -> Answer {
    let models = try await request.responder.configuration.readModels?.standings() ?? []
    return Answer(json: [
        "projections": try await ReadModelDocument.list(models, of: request.backend, timeout: request.timeout)
    ])
}

/// Answers before the rebuild has finished.
private func rebuildReadModel(_ request: APIRequest) async throws -> Answer {
    let (models, name) = try await readModel(of: request)
    try await request.rebuildReadModel(name, of: models)
    return Answer(.accepted, json: ["rebuilding": name])
}

private func skipChanges(_ request: APIRequest) async throws -> Answer {
    let (models, name) = try await readModel(of: request)
    return Answer(json: ["skipped": try await request.skipChanges(ofReadModel: name, of: models)])
}

private func readModel(of request: APIRequest) async throws -> (models: any ReadModelSet, name: String) {
    struct Body: Codable { var name: String }
    let name = try await request.body(as: Body.self).name
    let models = request.responder.configuration.readModels
    let names = try await models?.standings().map(\.name) ?? []
    guard let models, names.contains(name) else {
        let others = names.isEmpty ? "this node has none" : "there are: \(names.joined(separator: ", "))"
        throw Failure(.notFound, "there is no read model “\(name.prefix(80))”; \(others)")
    }
    return (models, name)
}
