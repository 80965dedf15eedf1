public import HoldfastEntities
internal import HoldfastProtocol
internal import Synchronization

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
    private let newest = NewestReader()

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
    /// Each acknowledgement writes a log entry. If there are many changes, acknowledge only some of them.
    /// - Throws: `.consumerTaken` if another reader has taken over the name, or the consumer was reset or deleted. Stop
    ///   reading then. With a shared name also if other readers have taken over shards of this one, because it was
    ///   disconnected for 30 seconds. They get the unacknowledged changes again.
    public func acknowledge(_ change: Change<E>) async throws {
        guard let acknowledgements = newest.acknowledgements, let position = change.position else {
            throw HoldfastEntities.Failure(
                .malformed, "the consumer “\(name)” has not given this change; acknowledge what comes out of it")
        }
        try await acknowledgements.acknowledge(position)
    }

    /// Reads the changes in batches.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private let consumer: Consumer<E>
        private var changes: Changes<E>.AsyncIterator?
        private var assigned: AssignedChanges<E>?
        private var gate: ConsumerGate

        init(consumer: Consumer<E>) {
            self.consumer = consumer
            gate = ConsumerGate(consumer.table, name: consumer.name)
        }

        /// The next change; nil after the task was cancelled. Waits while the consumer is paused.
        public mutating func next() async throws -> Change<E>? {
            do {
                guard let change = try await read() else { return nil }
                guard try await gate.isPaused() else { return change }
                try await gate.waitWhilePaused()
                if let lease = consumer.newest.acknowledgements?.claim as? ConsumerLease {
                    try await retrying { try await lease.check() }
                }
                return change
            } catch _ where Task.isCancelled { return nil } catch let error as FeedError {
                throw consumer.newest.acknowledgements?.claim.explaining(error) ?? error
            }
        }

        private mutating func read() async throws -> Change<E>? {
            if consumer.isShared {
                if assigned == nil { assigned = try await consumer.join() }
                return try await assigned?.next()
            }
            if changes == nil { changes = try await consumer.open() }
            return try await changes?.next()
        }
    }

    var table: ConsumerTable { entities.channel.consumers(timeout: entities.timeout) }

    private func open() async throws -> Changes<E>.AsyncIterator {
        try wanted.checkNames()
        let lease = try await retrying { try await table.open(name, feed: E.kind, from: start) }
        let acknowledgements = Acknowledgements(lease)
        newest.acknowledgements = acknowledgements
        return Changes.AsyncIterator(
            entities: entities, start: lease.position.map(FeedStart.after) ?? .oldest, wanted: wanted,
            acknowledgements: acknowledgements)
    }

    private func join() async throws -> AssignedChanges<E> {
        let changes = try await changes(of: makeMembership())
        newest.acknowledgements = changes.acknowledgements
        return changes
    }

    /// The place of a new reader among those of the name. It joins them when it first reads.
    func makeMembership() async throws -> ConsumerMembership {
        try wanted.checkNames()
        return try await retrying { try await table.join(name, feed: E.kind, from: start, isExclusive: !isShared) }
    }

    /// The same consumer, but it receives all events and filters them itself.
    var readingAll: Consumer<E> {
        Consumer(name, entities, start, WantedEvents(wanted.given, readsAll: true), isShared: isShared)
    }

    func changes(of membership: ConsumerMembership) async throws -> AssignedChanges<E> {
        let questions = try await retrying { try await entities.questions() }
        return AssignedChanges(membership, questions, wanted)
    }

    /// Returns when no reader of `open` has the name, or when that has acknowledged nothing for `silence`. Such a
    /// reader renews no lease, so its acknowledgements are the only sign that it is alive.
    func waitForPlainReader(silence: Duration) async throws {
        try wanted.checkNames()
        var last: (revision: UInt64, since: ContinuousClock.Instant)?
        while let revision = try await retrying({ try await table.revisionWithPlainReader(name) }) {
            let since = last.flatMap { $0.revision == revision ? $0.since : nil } ?? .now
            if since + silence <= .now { return }
            last = (revision, since)
            try await Task.sleep(for: silence / 30)
        }
    }
}

/// Connects a consumer to its newest iterator, which has the right to acknowledge.
private final class NewestReader: Sendable {
    private let value = Mutex<Acknowledgements?>(nil)

    var acknowledgements: Acknowledgements? {
        get { value.withLock { $0 } }
        set { value.withLock { $0 = newValue } }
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
