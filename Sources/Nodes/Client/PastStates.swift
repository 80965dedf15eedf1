package import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol

/// Finds out what an entity's state was at a time, for Swift, HTTP and the command line.
package struct PastState {
    private let channel: any ClusterAccess
    private let kind: String
    private let entity: [UInt8]
    private let time: Moment
    private let timeout: Duration

    package init(of kind: String, _ entity: [UInt8], at time: Moment, _ channel: any ClusterAccess, timeout: Duration) {
        self.channel = channel
        self.kind = kind
        self.entity = entity
        self.time = time
        self.timeout = timeout
    }

    /// Gets the current state if it was the same then. Otherwise passes the events up to that time to `apply`, which
    /// begins with the initial state.
    /// - Returns: the revision at that time, and the response with the state unless that is the result of `apply`.
    /// - Throws: `.historyTrimmed` or `.erased` if events are gone that the answer depends on; `shard-time-ahead`
    ///   if it depends on when an event with a timestamp in the future really happened.
    package func read(applying apply: (EntityEvent) async throws(Failure) -> Void) async throws(Failure) -> (
        revision: UInt64, current: Answered?
    ) {
        let now = try await current()
        if try await isUnchanged(now) { return (now.revision, now) }
        let origin = try await origin()
        var revision = origin
        var from = LogIndex.zero
        var lastIncluded: Moment?
        // A shard's time never goes back, and the newest event is known to be later.
        while revision < now.revision {
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            let page = try await events(after: revision, from: from, limit: EntityHistory.limitMax)
            guard !page.isEmpty else { throw trimmed }
            for event in page {
                guard event.revision == revision + 1 else { throw trimmed }
                guard event.recordedAt <= time.milliseconds else {
                    // The time may be before the erasure.
                    if origin > 0, revision == origin { throw erased }
                    try await checkCut(between: lastIncluded, and: event, in: now.shard)
                    return (revision, nil)
                }
                try await apply(event)
                revision = event.revision
                from = event.index
                lastIncluded = Moment(milliseconds: event.recordedAt)
            }
        }
        return (revision, nil)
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

    /// Whether the entity's newest event is not after the time.
    private func isUnchanged(_ now: Answered) async throws(Failure) -> Bool {
        guard now.revision > 0 else { return true }
        if let newest = try await events(after: now.revision - 1).first {
            return newest.recordedAt <= time.milliseconds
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
        return true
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

    private func events(after revision: UInt64, from: LogIndex = .zero, limit: UInt32 = 1) async throws(Failure)
        -> [EntityEvent]
    {
        let history = EntityHistory(
            kind: kind, entity: entity, after: revision, from: from, limit: limit, consistency: .linearizable)
        do throws(Failure) { return try await channel.events(history, checksEnd: false, timeout: timeout).events } catch
        {
            throw error.code == .erased ? erased : error.code == .historyTrimmed ? trimmed : error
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
