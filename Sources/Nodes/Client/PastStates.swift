package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol

/// Finds out what an entity's state was at a time, for Swift, HTTP and the command line.
///
/// Its methods throw `.historyTrimmed` or `.erased` if events are gone that the result depends on, and
/// `shard-time-ahead` if it depends on when an event with a timestamp in the future really happened.
package struct PastState {
    /// Where the time lies in the entity's history.
    private enum Place {
        /// The entity has not changed since.
        case current
        case beforeFirstEvent
        /// After this event, and before the next one. The entity's events begin after the revision `origin`.
        case after(EntityEvent, origin: UInt64)
    }

    private let channel: any ClusterAccess
    private let type: any Entity.Type
    private let entity: [UInt8]
    private let time: Moment
    private let timeout: Duration
    private var kind: String { type.kind }

    package init(
        of type: any Entity.Type, _ entity: [UInt8], at time: Moment, _ channel: any ClusterAccess, timeout: Duration
    ) {
        self.channel = channel
        self.type = type
        self.entity = entity
        self.time = time
        self.timeout = timeout
    }

    /// The last event up to the time; nil if there is none, or if the entity has not changed since.
    /// - Complexity: reads a logarithmic number of events.
    package func lastEvent() async throws(Failure) -> EntityEvent? {
        if case .after(let event, _) = try await place(given: current()) { event } else { nil }
    }

    /// Gets the state without a replay where that is possible. Otherwise passes the events up to the time to `apply`,
    /// which begins with the initial state.
    /// - Returns: the revision at that time, and the response with the state unless that is the result of `apply`.
    package func read(applying apply: (EntityEvent) async throws(Failure) -> Void) async throws(Failure) -> (
        revision: UInt64, known: Answered?
    ) {
        var answer = try await current()
        switch try await place(given: answer) {
        case .current: return (answer.revision, answer)
        case .beforeFirstEvent: return (0, nil)
        case .after(let last, let origin):
            // An application's own kind may have the name and the events of the built-in counter, but another state.
            guard type == Counter.self, let balance = last.counterChange?.balance else {
                try await replay(after: origin, through: last.revision, apply)
                return (last.revision, nil)
            }
            answer.revision = last.revision
            answer.value = JSON.object { $0.member("balance", balance) }
            return (last.revision, answer)
        }
    }

    /// A binary search over the revisions, which works because a shard's time never goes back.
    private func place(given now: Answered) async throws(Failure) -> Place {
        guard var next = try await newestEventAfterTime(now) else { return .current }
        let origin = try await origin()
        var last: EntityEvent?
        while case let low = last?.revision ?? origin, next.revision > low + 1 {
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            let middle = low + (next.revision - low) / 2
            // If that revision is trimmed, this is the oldest event that is left.
            guard let event = try await storedEvents(after: middle - 1, from: last?.index ?? .zero).first else {
                throw trimmed
            }
            if event.recordedAt <= time.milliseconds {
                last = event
            } else if event.revision == middle {
                next = event
            } else {
                throw trimmed
            }
        }
        // The time may be before the erasure.
        if last == nil, origin > 0 { throw erased }
        try await checkCut(between: last.map { Moment(milliseconds: $0.recordedAt) }, and: next, in: now.shard)
        return last.map { .after($0, origin: origin) } ?? .beforeFirstEvent
    }

    private func replay(after origin: UInt64, through end: UInt64, _ apply: (EntityEvent) async throws(Failure) -> Void)
        async throws(Failure)
    {
        var (revision, from) = (origin, LogIndex.zero)
        while revision < end {
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            let limit = min(UInt32(clamping: end - revision), EntityHistory.limitMax)
            let page = try await storedEvents(after: revision, from: from, limit: limit)
            guard !page.isEmpty else { throw trimmed }
            for event in page {
                guard event.revision == revision + 1 else { throw trimmed }
                try await apply(event)
                (revision, from) = (event.revision, event.index)
            }
        }
    }

    /// An event with a timestamp in the future may really have happened before the requested time. Leaving it out is
    /// right only if the caller evidently means the shard's time: it names an event's timestamp, or a time among the
    /// future ones.
    private func checkCut(between lastIncluded: Moment?, and next: EntityEvent, in shard: UInt32) async throws(Failure)
    {
        guard lastIncluded != time else { return }
        let question = ShardQuestion(kind: kind, shard: shard, .read(.status))
        let status: ShardCode = try await channel.perform(.shard(question), timeout: timeout).decoded()
        let now = status.time
        guard now.isAhead(Moment(milliseconds: next.recordedAt)) else { return }
        if let lastIncluded, now.isAhead(lastIncluded) { return }
        throw Failure(
            Failure.Code("shard-time-ahead"),
            "\(unknown): a clock was ahead, so revision \(next.revision) has the future timestamp "
                + "\(Timestamp.iso8601(milliseconds: next.recordedAt)), and may really be from before that time. Read "
                + "the current state, or list the entity's events and ask for the timestamp of one of them")
    }

    /// The entity's newest event, if that is after the time.
    private func newestEventAfterTime(_ now: Answered) async throws(Failure) -> EntityEvent? {
        guard now.revision > 0 else { return nil }
        if let newest = try await storedEvents(after: now.revision - 1).first {
            guard newest.revision == now.revision else { throw trimmed }
            return newest.recordedAt <= time.milliseconds ? nil : newest
        }
        // All its events are trimmed, so they are not later than the shard's oldest one. That holds only on one
        // replica, and unless the entity is erased meanwhile.
        let question = ShardQuestion(
            kind: kind, shard: now.shard, .read(.events(EventSelection(start: .oldest, limit: 1))))
        let page = try await channel.perform(.shard(question), timeout: timeout).decoded(by: FeedPage.init(encoded:))
        let after = try await current()
        guard after.term == now.term, after.revision == now.revision else {
            throw Failure(.unavailable, "the entity or its shard's leader has changed during the read; ask again")
        }
        guard let oldest = page.events.first, Moment(oldest.recordedAt) <= time else { throw trimmed }
        return nil
    }

    /// The revision of the entity's last erasure, or 0.
    private func origin() async throws(Failure) -> UInt64 {
        let first = EntityHistory(kind: kind, entity: entity, after: 0, limit: 1, consistency: .linearizable)
        do throws(Failure) { _ = try await channel.storedEvents(first, timeout: timeout) } catch {
            guard error.code == .erased else { throw error }
            guard let revision = error.resumeAfter else { throw erased }
            return revision
        }
        return 0
    }

    private func current() async throws(Failure) -> Answered {
        try EntityID.validate(entity)
        let query = EntityQuery(kind: kind, entity: entity, name: "", payload: [], consistency: .linearizable)
        switch await channel.perform(.query(query), timeout: timeout) {
        case .answered(let answered): return answered
        case .failed(let failure): throw failure.failure
        case .committed, .refused, .document: throw .unexpectedAnswer
        }
    }

    private func storedEvents(after revision: UInt64, from: LogIndex = .zero, limit: UInt32 = 1) async throws(Failure)
        -> [EntityEvent]
    {
        let history = EntityHistory(
            kind: kind, entity: entity, after: revision, from: from, limit: limit, consistency: .linearizable)
        do throws(Failure) { return try await channel.storedEvents(history, timeout: timeout).events } catch {
            throw error.code == .erased ? erased : error
        }
    }

    private var unknown: String { "the state at \(Timestamp.iso8601(milliseconds: time.milliseconds)) is not known" }

    private var trimmed: Failure {
        Failure(
            .historyTrimmed,
            "\(unknown): it needs events that are no longer kept, because of the setting `retain` or `retain-kinds`")
    }

    private var erased: Failure {
        Failure(.erased, "\(unknown): the entity was erased, and no event up to that time is left")
    }
}
