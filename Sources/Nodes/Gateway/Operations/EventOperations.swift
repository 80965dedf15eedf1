internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension HTTPOperation {
    /// One entity's events.
    static let events: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/entities/{kind}/{id}/events", id: "{kind}-events",
            "List an entity's events, oldest first, or stream them with `Accept: text/event-stream`",
            role: .read, scope: .entities, label: "events", parameters: [.consistency, .after, .limit],
            responses: .read(.record(["events": .list(of: eventSchema), "more": .flag]))
                .adding(409, "The entity has no such revision, for example after a restore")
        ) { request in try await request.readEvents { try await listEvents(request) } }
    ]
}

extension Parameter {
    fileprivate static let after = Parameter("after", "Include only events with a higher revision.", .revision)
}

private let eventSchema = JSONValue.record(
    ["revision": .count, "data": "{event}", "index": .count, "term": .count, "recordedAt": .text],
    optional: [
        "type": .text, "requestID": .text, "caller": .text, "cause": .text, "balance": .integer(in: .min ... .max),
    ]
).named("{kind}-event")

private func listEvents(_ request: APIRequest) async throws -> Answer {
    struct Page: Encodable {
        var events: [EventDocument]
        var more: Bool
    }
    var after = try request.number(.after) ?? 0
    if let last = request.lastEventID {
        guard let revision = UInt64(decimal: last) else {
            throw GatewayError.malformed("the Last-Event-ID is not the number of a revision")
        }
        after = revision
    }
    let page = try await request.events(after: after, from: .zero, limit: request.limit(), request.consistency())
    let isCounter = await request.isForBuiltInCounter()
    if request.wantsStream {
        let events = EntityEvents(request: request, isCounter: isCounter, first: page, revision: after)
        return try EventStream.answer(request, with: events)
    }
    return Answer(json: Page(events: page.events.flatMap { $0.documents(isCounter: isCounter) }, more: !page.isLast))
}

extension EntityEvent {
    fileprivate func documents(isCounter: Bool) -> [EventDocument] {
        EventDocument.documents(of: self).map { document in
            guard isCounter else { return document }
            var document = document
            document.cause = counterChange?.cause
            document.balance = counterChange?.balance
            return document
        }
    }
}

extension APIRequest {
    /// An application may have its own kind of that name, whose replies mean something else.
    fileprivate func isForBuiltInCounter() async -> Bool {
        guard target.kind == Counter.kind else { return false }
        return await responder.kinds.names(of: target.kind).code == Counter.self
    }

    /// A page of the events of the entity in the path.
    /// - Throws: 410 if the event after that revision is trimmed or erased.
    func events(
        after: UInt64, from: LogIndex, limit: Int, _ consistency: ReadConsistency, checksEnd: Bool = true
    ) async throws -> EventPage {
        let history = EntityHistory(
            kind: target.kind, entity: target.id, after: after, from: from, limit: UInt32(limit),
            consistency: consistency)
        return try await backend.events(history, checksEnd: checksEnd, timeout: timeout)
    }
}

/// A stream of one entity's events. Each event's id is its revision, so a client can resume after any of them with
/// `Last-Event-ID`.
private struct EntityEvents: StreamedEvents {
    let request: APIRequest
    let isCounter: Bool
    /// The first page, read before the stream began.
    var first: EventPage?
    var revision: UInt64
    var from = LogIndex.zero

    var watched: WatchedEntity { WatchedEntity(kind: request.target.kind, entity: request.target.id) }
    var heartbeat: [UInt8] { Array(":\n\n".utf8) }
    var gatheringTime: Duration? { nil }

    func isBehind() async throws -> Bool {
        do {
            return try await !request.events(after: revision, from: from, limit: 1, .linearizable).events.isEmpty
        } catch let error where GatewayError(error).status == .gone {
            return true
        }
    }

    mutating func next(isFresh: Bool) async throws -> (text: [UInt8], hasMore: Bool) {
        // More events may have been committed since the first page.
        if let first = first.take() { return (text(of: first), true) }
        do {
            let page = try await request.events(
                after: revision, from: from, limit: 256, isFresh ? .linearizable : .local, checksEnd: isFresh)
            return (text(of: page), !page.isLast && !page.events.isEmpty)
        } catch {
            // Erased or trimmed events do not come back, and the client must learn this.
            guard GatewayError(error).status != .gone else { throw error }
            return ([], false)
        }
    }

    private mutating func text(of page: EventPage) -> [UInt8] {
        var text: [UInt8] = []
        for event in page.events where event.revision > revision {
            let documents = event.documents(isCounter: isCounter)
            for (part, document) in documents.enumerated() {
                // Only the last part has an id, so a client that reconnects between the parts gets all of them again.
                text.appendEvent(
                    id: part == documents.count - 1 ? "\(event.revision)" : nil,
                    json: (try? JSON.encode(document)) ?? [])
            }
            revision = event.revision
            from = event.index
        }
        if page.isLast { from = max(from, page.through) }
        return text
    }
}
