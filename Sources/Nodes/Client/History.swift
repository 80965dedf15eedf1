public import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
package import HoldfastProtocol

/// An event in an entity's history.
public struct RecordedEvent<E: Entity>: Encodable, Sendable {
    /// The entity's revision after the event. The parts of an event that an upcast has split share it.
    public var revision: UInt64
    /// The event, in the form of this program's version.
    public var event: E.Event
    /// The event's entry in the shard's log.
    public var index: LogIndex
    /// The shard's time at the decision.
    public var recordedAt: Moment
    /// The request id that the command had, if any.
    public var requestID: String?
    /// Who sent the command, as in `Context.caller`.
    public var caller: String?
}

extension EntityReference {
    /// The entity's events up to now, oldest first, fetched page by page.
    ///
    /// The sequence throws a `Failure`: `.historyTrimmed` or `.erased` if it would begin with a gap,
    /// `.positionOfAnotherHistory` if the entity has not reached `revision`, `.unreadableReply` for an unknown event.
    public func events(after revision: UInt64 = 0, consistency: ReadConsistency = .linearizable)
        -> some AsyncSequence<RecordedEvent<E>, any Error> & Sendable
    {
        PagedSequence(cursor: history(after: revision, consistency)) { history in
            let page = try await channel.events(history, timeout: timeout)
            if page.events.isEmpty, history.after > 0 {
                try await channel.checkRevision(history.after, of: E.kind, bytes, timeout: timeout)
            }
            return (try page.events.flatMap(decode), history.continued(after: page))
        }
    }

    /// The entity's state after so many events, rebuilt by this program's `apply`.
    /// - Throws: `.unknownRevision` if the entity has not reached it; `.historyTrimmed` or `.erased` if events are gone.
    /// - Complexity: all events up to that revision.
    public func state(at revision: UInt64) async throws(Failure) -> E {
        let now = try await state()
        guard revision <= now.revision else { throw .unknownRevision(revision, newest: now.revision) }
        if revision == now.revision { return now.state }
        var (state, reached) = (E(), UInt64(0))
        var next: EntityHistory? = history(after: 0, .linearizable)
        while reached < revision {
            guard var history = next else { throw .trimmed(before: now.revision + 1) }
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            history.limit = min(history.limit, UInt32(clamping: revision - reached))
            let page = try await channel.events(history, timeout: timeout)
            for stored in page.events where stored.revision <= revision {
                for part in try decode(stored) { state.apply(part.event) }
                reached = stored.revision
            }
            next = history.continued(after: page)
        }
        return state
    }

    /// The entity's state after all events that were recorded up to a time, and its revision then.
    ///
    /// The times are the shard's, as in `RecordedEvent.recordedAt`. A future time gives the current state.
    /// - Throws: `.historyTrimmed` or `.erased` if events are gone that the answer depends on.
    /// - Complexity: all events up to that time, unless there are no later ones.
    public func state(asOf time: Moment) async throws(Failure) -> (state: E, revision: UInt64) {
        var state = E()
        let past = try await PastState(of: E.kind, bytes, at: time, channel, timeout: timeout).read {
            (stored) throws(Failure) in
            for part in try decode(stored) { state.apply(part.event) }
        }
        guard let json = past.state else { return (state, past.revision) }
        do throws(JSONError) { return (try JSON.decode(E.self, from: json), past.revision) } catch {
            throw Failure(.unreadableReply, "the state is not a \(E.self): \(error)")
        }
    }

    private func history(after revision: UInt64, _ consistency: ReadConsistency) -> EntityHistory {
        EntityHistory(
            kind: E.kind, entity: bytes, after: revision, limit: EntityHistory.limitMax, consistency: consistency)
    }

    private func decode(_ stored: EntityEvent) throws(Failure) -> [RecordedEvent<E>] {
        do throws(JSONError) {
            return try E.read(stored.event.bytes, of: stored.version ?? 1, by: JSONCoder()).map {
                RecordedEvent(
                    revision: stored.revision, event: $0, index: stored.index,
                    recordedAt: Moment(milliseconds: stored.recordedAt), requestID: stored.requestID,
                    caller: stored.caller)
            }
        } catch {
            throw Failure(
                .unreadableReply, "this program cannot read the event of revision \(stored.revision): \(error)")
        }
    }
}

extension EntityHistory {
    /// The request for the next page; nil after the last.
    fileprivate func continued(after page: EventPage) -> EntityHistory? {
        guard !page.isLast, let last = page.events.last else { return nil }
        var next = self
        next.after = last.revision
        next.from = last.index
        return next
    }
}

extension ClusterAccess {
    /// A page of an entity's events.
    /// - Throws: `.historyTrimmed` if the first of them is gone.
    package func events(_ history: EntityHistory, timeout: Duration) async throws(Failure) -> EventPage {
        try EntityID.validate(history.entity)
        let page: EventPage = try await perform(.history(history), timeout: timeout).decoded()
        if let next = page.events.first(where: { $0.revision > history.after }), next.revision - history.after > 1 {
            throw .trimmed(before: next.revision)
        }
        return page
    }
}

extension Failure {
    package static func trimmed(before first: UInt64) -> Failure {
        Failure(.historyTrimmed, "the events before revision \(first) are no longer kept on the node that was asked")
    }

    package static func unknownRevision(_ revision: UInt64, newest: UInt64) -> Failure {
        Failure(.unknownRevision, "the entity is at revision \(newest); there is no revision \(revision) yet")
    }
}
