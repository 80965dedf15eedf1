internal import Foundation
internal import HoldfastDirectory
package import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol

/// A consumer in a list.
package struct ListedConsumer: Sendable {
    package var name: String
    /// The kind whose events it reads.
    package var feed: String
    package var position: FeedPosition?
    /// The current or last reader; nil since the last reset.
    package var reader: String?
    package var acknowledgedAt: Moment?
    /// How many log entries it has not acknowledged; nil if its position belongs to another history.
    package var behind: UInt64?
    /// These two are set by `addingControls`.
    package var pause: ConsumerControl.Pause?
    package var failing: [FailingEvent] = []

    /// Nil if the consumer does not exist.
    init?(_ name: String, _ record: ConsumerRecord) {
        guard let feed = record.feed else { return nil }
        self.name = name
        self.feed = feed
        position = record.position.flatMap { try? FeedPosition($0) }
        reader = record.readers
        acknowledgedAt = record.acknowledgedAt
    }
}

/// The cluster's consumers.
package struct ConsumerTable: Sendable {
    let records: EntityCollection<ConsumerRecord>

    /// One shard is enough for thousands of consumers that acknowledge once a second.
    private static let shards = 1

    package init(_ channel: any ClusterAccess, timeout: Duration) {
        records = EntityCollection(channel: channel, timeout: timeout)
    }

    /// Takes the name for this process.
    /// - Parameter start: where a new consumer begins.
    package func open(_ name: String, feed: String, from start: FeedStart) async throws(Failure) -> ConsumerLease {
        try Self.check(name, feed)
        _ = try await questions(feed)
        let command = ConsumerRecord.Open(
            feed: feed, reader: Self.ownProcess(), start: try await position(at: start, in: feed)?.description)
        let lease = try await sendRegistering(command, to: name, isCancellable: true)
        return ConsumerLease(
            number: lease.number,
            position: try lease.position.map { (text) throws(Failure) in try FeedPosition(text) })
    }

    func record(_ name: String) async throws(Failure) -> ConsumerRecord { try await state(name).state }

    /// - Throws: `.notFound`.
    func existing(_ name: String) async throws(Failure) -> ListedConsumer {
        guard let consumer = ListedConsumer(name, try await record(name)) else { throw Self.failure(.missing, name) }
        return consumer
    }

    func state(_ name: String) async throws(Failure) -> (state: ConsumerRecord, revision: UInt64) {
        try Self.check(name)
        do throws(Failure) { return try await records[name].state() } catch {
            // No consumer was ever used.
            guard error.code == .unknownKind else { throw error }
            return (ConsumerRecord(), 0)
        }
    }

    func leave(_ name: String, _ member: String) async throws(Failure) {
        _ = try await send(ConsumerRecord.Leave(member: member), to: name, isCancellable: true)
    }

    /// Moves a consumer to another position.
    /// - Returns: the new position.
    @discardableResult
    package func reset(_ name: String, to start: FeedStart) async throws(Failure) -> FeedPosition? {
        let position = try await self.position(at: start, in: try await existing(name).feed)
        try await noteIfUsed(.reset, of: name)
        _ = try await send(ConsumerRecord.Reset(position: position?.description), to: name)
        return position
    }

    package func delete(_ name: String) async throws(Failure) {
        // First, so that a failure in between leaves no pause to the next consumer with this name.
        try await noteIfUsed(.deleted, of: name)
        do throws(Failure) { _ = try await send(ConsumerRecord.Delete(), to: name) } catch {
            throw error.code == .unknownKind ? Self.failure(.missing, name) : error
        }
    }

    /// For each kind, the last entry of each shard that all consumers have acknowledged. Ignores consumers whose
    /// position belongs to another history, as they must restart anyway.
    package func consumed() async throws(Failure) -> [String: [LogIndex]] {
        var consumed: [String: [LogIndex]] = [:]
        for (feed, consumers) in Dictionary(grouping: try await recorded(), by: \.feed) {
            let beginning = try await questions(feed).beginning
            for position in consumers.map({ $0.position ?? beginning }) where position.isOfHistory(of: beginning) {
                let indexes = position.cursors.map { $0?.index ?? .zero }
                consumed[feed] = consumed[feed].map { zip($0, indexes).map(min) } ?? indexes
            }
        }
        return consumed
    }

    /// All consumers by name, with how far they are behind.
    package func list() async throws(Failure) -> [ListedConsumer] {
        var found = try await recorded()
        for feed in Set(found.map(\.feed)) {
            let questions = try await questions(feed)
            let end: FeedPosition
            do throws(FeedError) { end = try await questions.end() } catch { throw error.failure }
            for index in found.indices where found[index].feed == feed {
                let position = found[index].position ?? questions.beginning
                if position.isOfHistory(of: end) { found[index].behind = position.entries(to: end) }
            }
        }
        return found.sorted { $0.name < $1.name }
    }

    package func recorded() async throws(Failure) -> [ListedConsumer] {
        try await Self.states(in: records, matching: "state->>'feed' IS NOT NULL").compactMap {
            ListedConsumer($0.name, $0.state)
        }
    }

    static func states<E>(in entities: EntityCollection<E>, matching condition: EntityExpression)
        async throws(Failure) -> [(name: String, state: E)]
    {
        var found: [(name: String, state: E)] = []
        var next: String?
        do throws(Failure) {
            repeat {
                let page = try await entities.list(matching: condition, limit: 1_024, after: next)
                found += page.items.map { ($0.id, $0.state) }
                next = page.next
            } while next != nil
        } catch {
            // The kind is registered at its first use.
            guard error.code == .unknownKind else { throw error }
        }
        return found
    }

    /// Turns a start into a position.
    /// - Throws: `.positionOfAnotherHistory`, `.positionGone`.
    package func position(at start: FeedStart, in feed: String) async throws(Failure) -> FeedPosition? {
        if start == .oldest { return nil }
        // A short read validates the position.
        let questions = try await questions(feed)
        let batch: FeedBatch
        do throws(FeedError) { batch = try await questions.feed(start, limit: 1, isFresh: true) } catch {
            throw error.failure
        }
        guard case .after(let position) = start else { return batch.position }
        return try await questions.withCursorsOnly(position)
    }

    // MARK: The records

    func questions(_ kind: String) async throws(Failure) -> KindQuestions {
        try await records.channel.questions(about: kind, timeout: records.timeout)
    }

    func send<C: Command<ConsumerRecord>>(_ command: C, to name: String, isCancellable: Bool = false)
        async throws(Failure) -> C.Reply
    where C.Refusal == ConsumerRefusal {
        try await Self.send(command, to: isCancellable ? records[name].withCancellation() : records[name], name)
    }

    static func send<E, C: Command<E>>(_ command: C, to record: EntityReference<E>, _ name: String)
        async throws(Failure) -> C.Reply
    where C.Refusal == ConsumerRefusal {
        do throws(CommandError<ConsumerRefusal>) { return try await record.send(command).reply } catch {
            switch error {
            case .refused(let refusal): throw Self.failure(refusal, name)
            case .notCommitted(let failure): throw failure
            // All these commands can be repeated safely, so it does not matter whether this attempt had an effect.
            case .outcomeUnknown(let unknown):
                let failure = unknown.failure
                throw Failure(.timedOut, failure.message, retryAfterMilliseconds: failure.retryAfterMilliseconds ?? 100)
            }
        }
    }

    /// The first use of a consumer registers the kind.
    func sendRegistering<C: Command<ConsumerRecord>>(_ command: C, to name: String, isCancellable: Bool)
        async throws(Failure)
        -> C.Reply where C.Refusal == ConsumerRefusal
    {
        do throws(Failure) { return try await send(command, to: name, isCancellable: isCancellable) } catch {
            guard error.code == .unknownKind else { throw error }
            try await register(ConsumerRecord.kind)
            return try await send(command, to: name, isCancellable: isCancellable)
        }
    }

    func register(_ kind: String) async throws(Failure) {
        let command = DirectoryCommand.registerKind(name: kind, shards: Self.shards, replication: nil)
        // A change of the directory cannot be cancelled, but a cancelled reader need not wait for it.
        let registered = Latch()
        Task {
            do {
                _ = try await records.channel.change(command, timeout: records.timeout)
                registered.open()
            } catch { registered.open(.failure(error)) }
        }
        do { try await registered.wait() } catch { throw error as? Failure ?? .cancelled }
        // The other nodes learn of it a moment later.
        _ = try await questions(kind)
    }

    static func check(_ name: String, _ feed: String) throws(Failure) {
        try check(name)
        guard !StableName.isReserved(feed) else {
            throw Failure(
                .malformed, "“\(feed)” has the consumers' own positions: one that read them would never come to an end")
        }
    }

    static func check(_ name: String) throws(Failure) {
        guard StableName.isValid(name) else {
            let shown = name.count > 80 ? "\(name.prefix(80))…" : name
            throw Failure(.malformed, "“\(shown)” cannot be a consumer's name: \(StableName.rule)")
        }
    }

    /// Describes this process to people who look for a reader.
    static func ownProcess() -> String {
        let host = localHostName()
        return "process \(getpid())" + (host.isEmpty ? "" : " on \(host)")
    }

    static func lateAcknowledgement(_ name: String) -> Failure {
        Failure(
            .consumerTaken,
            "the acknowledgement is late: this reader of “\(name)” was silent for \(ConsumerRecord.Share.length) or more, and other "
                + "readers have taken over some of its shards. They repeat what it had not acknowledged. Read again to continue"
        )
    }

    static func movedShard(_ name: String) -> Failure {
        Failure(
            .consumerTaken,
            "the change is not acknowledged: its shard has moved to another reader of “\(name)”, which gets it again. "
                + "To avoid that, acknowledge a change before you ask for the next one")
    }

    static func failure(_ refusal: ConsumerRefusal, _ name: String) -> Failure {
        switch refusal {
        case .missing: Failure(.notFound, "there is no consumer “\(name)”; the first reader under a name makes it")
        case .taken(let reader?):
            Failure(
                .consumerTaken,
                "another reader has taken the name “\(name)”: \(reader). What is not acknowledged is read again there. Readers that each want every event "
                    + "need names of their own")
        case .taken:
            Failure(
                .consumerTaken, "the consumer “\(name)” was reset to another position; read again to go on from there")
        case .otherFeed(let kind):
            Failure(.conflict, "the consumer “\(name)” reads the events of “\(kind)”; choose another name")
        case .crowded(let limit):
            Failure(.overloaded, "\(limit) readers share the name “\(name)” already, which is the limit")
        case .otherHistory:
            Failure(
                .positionOfAnotherHistory,
                "the position of the consumer “\(name)” belongs to another history: the cluster was set back by a restore. "
                    + "`holdfast consumer reset \(name) --to oldest` restarts it from the beginning")
        }
    }
}

/// The right of a single reader to move a consumer's position, until another one takes over.
package struct ConsumerLease: Sendable {
    let number: UInt64
    /// The position to continue from; nil for the oldest event.
    package let position: FeedPosition?
}
