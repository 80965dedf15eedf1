package import HoldfastClient
internal import HoldfastEntities
package import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol

/// An event as HTTP and `--json` show it.
package struct EventDocument: Encodable, Sendable {
    /// Its position in a node's journal; only for events read from a journal.
    package var position: Int64?
    package var shard: String?
    /// Absent if one entity's events were requested.
    package var kind: String?
    package var entity: String?
    package var revision: UInt64
    /// The event's name, which is the only key of its object; absent if it has another form.
    package var type: String?
    package var data: JSONText
    package var index: UInt64
    package var term: UInt64
    /// The id that the client sent.
    package var requestID: String?
    /// Who sent the command (`Context.caller`); absent if the node requires no authentication.
    package var caller: String?
    /// ISO 8601, by the clock of the shard's owner.
    package var recordedAt: String

    package init(
        revision: UInt64, type: String?, data: JSONText, index: UInt64, term: UInt64, requestID: String?,
        recordedAt: String
    ) {
        self.revision = revision
        self.type = type
        self.data = data
        self.index = index
        self.term = term
        self.requestID = requestID
        self.recordedAt = recordedAt
    }

    /// An event after the upcasts of the cluster's code: usually one, several if it was split, none if it was dropped.
    package static func documents(of event: EntityEvent) -> [EventDocument] {
        (event.today ?? [event.event]).map { EventDocument(event, $0) }
    }

    private init(_ event: EntityEvent, _ text: JSONText) {
        let named = text.onlyMember
        self.init(
            revision: event.revision, type: named?.key, data: named?.value ?? text, index: event.index.rawValue,
            term: event.term.rawValue, requestID: event.requestID,
            recordedAt: Timestamp.iso8601(milliseconds: event.recordedAt))
        caller = event.caller
    }
}

/// A consumer, as HTTP and the command line show it.
package struct ConsumerDocument: Encodable, Sendable {
    package var name: String
    /// The kind whose events it reads.
    package var kind: String
    /// The position after the last acknowledged event; null if there is none.
    @ExplicitNull package var position: String?
    /// How many log entries it is behind, over all shards; null if its position belongs to another history.
    @ExplicitNull package var behind: UInt64?
    /// ISO 8601; null if it never acknowledged anything.
    @ExplicitNull package var acknowledgedAt: String?
    /// The current or last reader.
    @ExplicitNull package var reader: String?

    package init(_ consumer: ListedConsumer) {
        (name, kind) = (consumer.name, consumer.feed)
        (behind, reader) = (consumer.behind, consumer.reader)
        position = consumer.position.map { "\($0)" }
        acknowledgedAt = consumer.acknowledgedAt.map { Timestamp.iso8601(milliseconds: $0.milliseconds) }
    }
}

/// A read model, as HTTP and the command line show it.
package struct ReadModelDocument: Encodable, Sendable {
    package var name: String
    /// The file or the schema that contains it.
    package var path: String
    package var version: Int?
    /// How many log entries it is behind, over all shards; nil if its tables do not exist yet or belong to another
    /// history.
    package var behind: UInt64?
    package var isRebuilding: Bool
    package var stopped: [ReadModelStanding.Stop]
    package var problem: String?
    /// A summary for people.
    package var state: String

    /// Compares these read models with the newest events of a cluster.
    package static func list(
        _ models: [ReadModelStanding], of cluster: any ClusterAccess, timeout: Duration
    ) async throws -> [ReadModelDocument] {
        var ends: [String: FeedPosition] = [:]
        for kind in Set(models.flatMap(\.positions.keys)).sorted() {
            ends[kind] = try await cluster.questions(about: kind, timeout: timeout).end()
        }
        return models.map { ReadModelDocument($0, ends: ends) }
    }

    private init(_ model: ReadModelStanding, ends: [String: FeedPosition]) {
        (name, path, version) = (model.name, model.path, model.version)
        (isRebuilding, stopped, problem) = (model.isRebuilding, model.stops, model.problem)
        behind = 0
        for (kind, position) in model.positions {
            guard let position, let end = ends[kind], position.isOfHistory(of: end) else {
                behind = nil
                break
            }
            behind = behind.map { $0 &+ position.entries(to: end) }
        }
        state = Self.state(of: model, hasHistory: behind != nil)
    }

    private static func state(of model: ReadModelStanding, hasHistory: Bool) -> String {
        if let problem = model.problem { return "cannot be read: \(problem)" }
        if model.isRebuilding { return "is being rebuilt" }
        if let stop = model.stops.first {
            return "waits at \(stop.kind)/\(stop.id), revision \(stop.revision): \(stop.error)"
        }
        if model.version == nil { return "is not there yet" }
        return hasHistory ? "follows" : "is of another history"
    }
}
