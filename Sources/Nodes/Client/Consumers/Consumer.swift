public import HoldfastEntities
internal import HoldfastProtocol

/// The changes of a kind for a named reader, whose position the cluster stores.
///
/// ```swift
/// let mailer = accounts.changes(as: "mailer")
/// for try await change in mailer {
///     try await send(change)
///     try await mailer.acknowledge(change)
/// }
/// ```
/// The next reader with this name continues after the last acknowledged change: it misses nothing, and gets
/// unacknowledged changes again. A new reader takes over the name, and the previous one's next acknowledgement throws
/// `.consumerTaken`. So if several processes run the same code, as the nodes of a cluster do, use ``ConsumerService``.
///
/// Each iteration is a reader of its own, even if several tasks iterate over the same value.
///
/// Events that `types` does not name are acknowledged automatically, once all changes before them are.
///
/// With `shared: true` several readers divide the work: each gets the changes of some of the kind's shards, and so all
/// changes of an entity. A change may take any time. If a reader's process ends or loses its connection for 30 seconds,
/// the others take over its shards.
public struct Consumer<E: Entity>: AsyncSequence, Sendable {
    /// The type of the changes.
    public typealias Element = Change<E>

    /// The name under which the cluster stores the position.
    public let name: String
    let entities: EntityCollection<E>
    private let start: FeedStart
    let wanted: WantedEvents<E>
    private let isShared: Bool

    init(
        _ name: String, _ entities: EntityCollection<E>, _ start: FeedStart, _ wanted: WantedEvents<E>, isShared: Bool
    ) {
        self.name = name
        self.entities = entities
        self.start = start
        self.wanted = wanted
        self.isShared = isShared
    }

    /// Creates a reader, which takes over the name when it is first asked for a change.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(consumer: self) }

    /// Records this change and all before it as processed. Waits while the cluster is unreachable.
    ///
    /// Each acknowledgement writes a log entry. If there are many changes, acknowledge only some of them. The parts of a
    /// split event count as acknowledged only with the last one.
    /// - Throws: `.consumerTaken` if the change's reader has lost the name, or the consumer was reset or deleted. Stop
    ///   reading then. With a shared name also if another reader has the change's shard by now, or has taken over
    ///   shards because this one was disconnected for 30 seconds. That reader gets the unacknowledged changes again.
    public func acknowledge(_ change: Change<E>) async throws {
        guard let (iteration, number) = change.delivery, iteration.name == name, let position = change.position else {
            throw HoldfastEntities.Failure(
                .malformed, "the consumer “\(name)” has not delivered this change; acknowledge only those that it has")
        }
        try await iteration.acknowledge(change: number, at: position, in: change.shard.number)
    }

    /// Reads the changes in batches.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private let consumer: Consumer<E>
        private var reader: ConsumerReader<Change<E>>?
        private var running: ConsumerIteration.Running?

        init(consumer: Consumer<E>) { self.consumer = consumer }

        /// The next change; nil after the task was cancelled. Waits while the consumer is paused.
        public mutating func next() async throws -> Change<E>? {
            do {
                if reader == nil {
                    reader = try await consumer.makeReader(ReaderState.Policy(acknowledging: .byApplication))
                    running = reader.map { ConsumerIteration.Running($0.session) }
                }
                while true {
                    guard case .delivery(let changes)? = try await reader?.next() else { continue }
                    var change = changes.first
                    change?.delivery = running.map { ($0.iteration, $0.iteration.noteDelivery()) }
                    return change
                }
            } catch _ where Task.isCancelled { return nil }
        }
    }

    var table: ConsumerTable { entities.channel.consumers(timeout: entities.timeout) }

    /// The same consumer, but it receives all events and filters them itself.
    var readingAll: Consumer<E> {
        Consumer(name, entities, start, WantedEvents(wanted.given, readsAll: true), isShared: isShared)
    }

    func makeReader(_ policy: ReaderState.Policy) async throws -> ConsumerReader<Change<E>> {
        try wanted.checkNames()
        let session = try await retrying {
            try await ReaderSession(table, name: name, kind: E.kind, from: start, isShared: isShared, policy: policy)
        }
        return ConsumerReader(session, types: wanted.stored) { [wanted, name] batch, positions in
            let (changes, failure) = Change<E>.read(batch, positions, wanted, as: name)
            return (changes, changes.map { ReaderState.Item(place: EventPlace($0), events: $0.eventsDone) }, failure)
        }
    }
}

extension EntityCollection {
    /// The changes of all entities of this kind, for a named consumer, which continues where the last reader stopped.
    ///
    /// - Parameters:
    ///   - name: 1 to 64 of `a–z A–Z 0–9 - _`, beginning with a letter.
    ///   - start: where a new consumer begins; an existing one continues from its position.
    ///   - types: the names of the events to read, as the enum's cases are written; all if empty.
    ///   - shared: divides the shards among all readers of the name that set it. Otherwise the newest reader gets all
    ///     of them.
    public func changes(as name: String, from start: FeedStart = .oldest, types: [String] = [], shared: Bool = false)
        -> Consumer<E>
    {
        Consumer(name, self, start, WantedEvents(types), isShared: shared)
    }
}
