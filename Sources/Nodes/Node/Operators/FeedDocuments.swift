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
    /// The fields of a `CounterChange`; only over HTTP, and only for a built-in counter.
    package var cause: String?
    package var balance: Int64?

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
    /// True or absent; only on the command line.
    package var paused: Bool?
    /// True if its handler has crashed or keeps throwing at an event, and otherwise absent; only on the command line.
    package var blocked: Bool?

    package init(_ consumer: ListedConsumer) {
        name = consumer.name
        kind = consumer.feed
        behind = consumer.behind
        reader = consumer.reader
        paused = consumer.pause == nil ? nil : true
        blocked = consumer.failing.isEmpty ? nil : true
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
        var feeds: [String: (questions: KindQuestions, end: FeedPosition)] = [:]
        for kind in Set(models.flatMap(\.positions.keys)).sorted() {
            let questions = try await cluster.questions(about: kind, timeout: timeout)
            feeds[kind] = (questions, try await questions.end())
        }
        var documents: [ReadModelDocument] = []
        for model in models {
            var behind: UInt64 = 0
            var obstacle: Failure.Code?
            for (kind, position) in model.positions where obstacle == nil {
                guard let position, let feed = feeds[kind] else {
                    obstacle = .positionOfAnotherHistory
                    break
                }
                obstacle = try await feed.questions.obstacle(after: position)
                behind &+= position.entries(to: feed.end)
            }
            documents.append(ReadModelDocument(model, behind: behind, obstacle))
        }
        return documents
    }

    /// - Parameter obstacle: why a feed cannot be read from the model's position.
    private init(_ model: ReadModelStanding, behind: UInt64, _ obstacle: Failure.Code?) {
        name = model.name
        path = model.path
        version = model.version
        isRebuilding = model.isRebuilding
        stopped = model.stops
        problem = model.problem
        self.behind = obstacle == .positionOfAnotherHistory ? nil : behind
        state = Self.state(of: model, obstacle)
    }

    private static func state(of model: ReadModelStanding, _ obstacle: Failure.Code?) -> String {
        if let problem = model.problem { return "cannot be read: \(problem)" }
        if model.needsAcceptance { return "has rows of other upcasts, and waits for `projection accept`" }
        if let stop = model.stops.first {
            return (model.isRebuilding ? "is being rebuilt, and " : "")
                + "waits at \(stop.kind)/\(stop.id), revision \(stop.revision): \(stop.error)"
        }
        if model.isRebuilding { return "is being rebuilt" }
        if model.version == nil { return "is not there yet" }
        if obstacle == .positionGone { return "needs events that are no longer kept" }
        return obstacle == nil ? "follows" : "is of another history"
    }
}

extension KindQuestions {
    /// Why the feed cannot be read from a position; nil if it can. Only its shards know whether a recovery has lost
    /// the entries before it.
    fileprivate func obstacle(after position: FeedPosition) async throws(FeedError) -> Failure.Code? {
        do throws(FeedError) {
            _ = try await feed(.after(position), limit: shards, isFresh: false)
            return nil
        } catch {
            guard [.positionGone, .positionOfAnotherHistory].contains(error.failure.code) else { throw error }
            return error.failure.code
        }
    }
}
