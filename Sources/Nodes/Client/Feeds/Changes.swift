public import HoldfastEntities
package import HoldfastJSON
public import HoldfastPrimitives
internal import HoldfastProtocol

/// An event of an entity, with its position in the feed.
public struct Change<E: Entity>: Sendable {
    /// The entity's id.
    public var id: String
    /// The entity's revision after the event.
    public var revision: UInt64
    /// The event.
    public var event: E.Event
    /// The entity's shard. Changes of one shard come in log order; between shards there is no order.
    public var shard: ShardID
    /// The event's entry in the shard's log.
    public var index: LogIndex
    /// When it happened, by the clock of the shard's owner.
    public var recordedAt: Moment
    /// The request id that the command had, if any.
    public var requestID: String?
    /// The position after this change, from which a reader gets exactly the later changes. Nil in a read model, which
    /// stores its own.
    public var position: FeedPosition? {
        progress.map { $0.batch.position(behind: $0.events, in: shard.number, partialEntry) }
    }

    /// An idempotency key for the step that handles this change: 32 hexadecimal digits, which are the same whenever
    /// the change is delivered again. Add a suffix for each further command to the same entity.
    ///
    /// Each part of a split event has its own key, and the first one that the reader gets has the key of the unsplit
    /// event. Each consumer has other keys, whereas all readers without a name have the same ones.
    public var key: String {
        // Keys are stored, so these bytes must never change. The time tells apart two events of one revision, of which
        // a restore or recovery has undone the first.
        var bytes = ByteWriter(reserving: 128)
        for text in [consumer, E.kind, id] { bytes.writeLong(Array(text.utf8)) }
        bytes.write(revision)
        bytes.write(recordedAt.milliseconds)
        bytes.write(part)
        return hexadecimal(SipHash.hash(0, bytes.bytes)) + hexadecimal(SipHash.hash(1, bytes.bytes))
    }

    /// The name of the consumer that has delivered it; empty for other readers.
    fileprivate var consumer = ""
    /// How many parts of the same stored event the reader gets before this one.
    package var part: UInt32 = 0
    /// The change's batch, and how many of its events are processed after this change.
    fileprivate var progress: (batch: BatchPositions, events: Int)?
    /// What is delivered of its entry with this change.
    fileprivate var partialEntry: PartialEntry?
    /// The iteration over a consumer that has delivered it, and that alone may acknowledge it.
    var delivery: (iteration: ConsumerIteration, number: Int)?

    var eventsDone: Int { progress?.events ?? 0 }
}

/// The changes of a kind's entities: first the existing ones, then new ones as they happen. Ends when its task is
/// cancelled.
///
/// The cluster stores nothing for the reader, which can therefore be slow or pause for a day. Waits for as long as
/// the cluster is unreachable. Throws `FeedError` if the events at a position are trimmed or it belongs to another
/// history. Throws `Failure` for an event that this program cannot read, or that `types` would skip although a newer
/// version has written it, and for a name in `types` that is misspelt or has been split. Either has the code `.closed`
/// once the node or client has been shut down.
public struct Changes<E: Entity>: AsyncSequence, Sendable {
    /// The type of the changes.
    public typealias Element = Change<E>

    let entities: EntityCollection<E>
    let start: FeedStart
    let wanted: WantedEvents<E>

    /// Creates an independent reader that begins at the start.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(entities: entities, start: start, wanted: wanted) }

    /// Reads the changes in batches, and the next batch in advance.
    ///
    /// The code that runs for each change is inlinable, so that the caller's module can specialize it.
    public struct AsyncIterator: AsyncIteratorProtocol {
        @usableFromInline var batch: [Change<E>] = []
        /// The number of changes of the batch that were returned.
        @usableFromInline var count = 0
        private let entities: EntityCollection<E>
        private let wanted: WantedEvents<E>
        private let start: FeedStart
        private var follower: Follower<KindFeed>?
        /// Why the changes cannot be read beyond this batch.
        private var failure: HoldfastEntities.Failure?

        init(entities: EntityCollection<E>, start: FeedStart, wanted: WantedEvents<E>) {
            self.entities = entities
            self.start = start
            self.wanted = wanted
        }

        /// The next change; nil after the task was cancelled.
        @inlinable
        public mutating func next() async throws -> Change<E>? { try await next(isolation: nil) }

        /// The next change; nil after the task was cancelled.
        @inlinable
        public mutating func next(isolation actor: isolated (any Actor)?) async throws -> Change<E>? {
            if Task.isCancelled { return nil }
            if count == batch.count { guard try await fill() else { return nil } }
            defer { count += 1 }
            return batch[count]
        }

        /// Waits for the next batch that has changes; false after the task was cancelled.
        @usableFromInline
        nonisolated(nonsending) mutating func fill() async throws -> Bool {
            batch = []
            count = 0
            while batch.isEmpty {
                if let failure { throw failure }
                do { try await load() } catch _ where Task.isCancelled { return false }
            }
            return true
        }

        /// Reads the next batch, which may be empty.
        private nonisolated(nonsending) mutating func load() async throws {
            if follower == nil {
                try wanted.checkNames()
                let questions = try await retrying { [entities] in try await entities.questions() }
                follower = KindFeed(questions, from: start, types: wanted.stored).follower()
            }
            guard let read = try await follower?.next() else { return }
            (batch, failure) = Change<E>.read(read, BatchPositions(read), wanted)
        }
    }
}

extension Change {
    /// A batch's changes with their positions, up to the first event that cannot be read.
    static func read(
        _ batch: FeedBatch, _ positions: BatchPositions, _ wanted: WantedEvents<E>, as consumer: String = ""
    ) -> (changes: [Change<E>], failure: HoldfastEntities.Failure?) {
        let coder = JSONCoder<E.Event>()
        var changes: [Change<E>] = []
        changes.reserveCapacity(batch.events.count)
        // The parts of the current event so far. The node may have split it into several items, and the reader again.
        var parts: UInt32 = 0
        for (offset, item) in batch.events.enumerated() {
            let first = changes.count
            let deliveredParts = batch.start.partialEntries[item.shard]?.deliveredParts(of: item.event) ?? 0
            do throws(HoldfastEntities.Failure) {
                try wanted.checkVersion(of: item.event)
                try read(item, by: coder, wanted) { change in
                    parts += 1
                    guard parts > deliveredParts else { return }
                    var change = change
                    (change.consumer, change.part) = (consumer, parts - 1)
                    change.partialEntry = PartialEntry(through: item.event, parts: parts)
                    changes.append(change)
                }
            } catch {
                changes.removeSubrange(first...)
                // A service acknowledges whole entries, so it would repeat the earlier events at every attempt.
                while wanted.readsAll, let last = changes.last, last.shard.number == item.shard,
                    last.index == item.event.cursor.index
                {
                    changes.removeLast()
                }
                return (changes, error)
            }
            for part in first..<changes.count { changes[part].progress = (positions, offset) }
            let next = batch.events.indices.contains(offset + 1) ? batch.events[offset + 1] : nil
            if next?.isPart(ofSameEventAs: item) != true {
                // The last parts may be skipped, and the change before them is then the event's last one.
                if parts > deliveredParts { changes[changes.count - 1].partialEntry?.parts = nil }
                parts = 0
            }
            // An event is processed when its last part is. One that is skipped counts with the change before it, which
            // may be of the same entry and could otherwise not be acknowledged.
            if let last = changes.indices.last { changes[last].progress = (positions, offset + 1) }
        }
        return (changes, nil)
    }

    /// Decodes an event into changes: one, or for an event of older code as many as the kind's upcasts return.
    /// - Throws: `.unreadableReply` for an unknown event.
    package static func read(
        _ item: FeedItem, by coder: JSONCoder<E.Event>, _ wanted: WantedEvents<E> = WantedEvents([]),
        _ body: (Change<E>) -> Void
    ) throws(HoldfastEntities.Failure) {
        let read = item.event
        // Skips erasures, which only untyped feeds report.
        if read.entity.isEmpty { return }
        let id = String(decoding: read.entity, as: UTF8.self)
        func emit(_ event: E.Event) {
            body(
                Change(
                    id: id, revision: read.revision, event: event, shard: ShardID(kind: E.kind, number: item.shard),
                    index: read.cursor.index,
                    recordedAt: Moment(read.recordedAt),
                    requestID: read.requestKey.map { String(decoding: $0, as: UTF8.self) }))
        }
        do throws(JSONError) {
            wanted.checkFields(of: read, by: coder)
            if read.version == E.versionNumber, wanted.isFilteredByNodes {
                return emit(try coder.decode(event: read.event, of: item.newerForm))
            }
            for event in try E.upcasts.upcast(read.event, of: read.version) {
                if try wanted.selects(event, of: read.version) {
                    emit(try coder.decode(event: event, of: item.newerForm))
                } else if wanted.readsAll {
                    // Newer code may have added an event without raising the version.
                    _ = try coder.decode(event: event, of: item.newerForm)
                }
            }
        } catch {
            throw HoldfastEntities.Failure(
                .unreadableReply,
                "the event of “\(id)” at revision \(read.revision) is not one that this program knows: \(error)")
        }
    }
}

extension EntityCollection {
    /// The changes of all entities of this kind, from `start` on.
    ///
    /// ```swift
    /// for try await change in accounts.changes(.after(position)) {
    ///     try await notify(change.id, change.event)
    ///     if let position = change.position { try await keep("\(position)") }
    /// }
    /// ```
    /// - Parameter types: the names of the events to read, as the enum's cases are written; all if empty. The earlier
    ///   name of a renamed event selects it too.
    public func changes(_ start: FeedStart = .oldest, types: [String] = []) -> Changes<E> {
        Changes(entities: self, start: start, wanted: WantedEvents(types))
    }
}
