public import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
internal import HoldfastProtocol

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
    /// The sequence throws a `Failure`: `.positionOfAnotherHistory` if the entity has not reached `revision`,
    /// `.unreadableReply` for an unknown event, and `.historyTrimmed` or `.erased` at a gap. To read the events after a
    /// gap, pass that failure's `resumeAfter`.
    public func events(after revision: UInt64 = 0, consistency: ReadConsistency = .linearizable)
        -> some AsyncSequence<RecordedEvent<E>, any Error> & Sendable
    {
        let forms = servingForms
        return PagedSequence(cursor: history(after: revision, consistency)) { history in
            let page = try await channel.events(history, timeout: timeout)
            var events: [RecordedEvent<E>] = []
            for stored in page.events { events += try await decode(stored, forms) }
            return (events, history.continued(after: page))
        }
    }

    /// The entity's state after so many events, rebuilt by this program's `apply`.
    /// - Throws: `.unknownRevision` if the entity has not reached it; `.historyTrimmed` or `.erased` if events are gone.
    /// - Complexity: all events up to that revision.
    public func state(at revision: UInt64) async throws(Failure) -> E {
        let now = try await state()
        guard revision <= now.revision else { throw .unknownRevision(revision, newest: now.revision) }
        if revision == now.revision { return now.state }
        return try await rebuild(through: revision, newest: now.revision)
    }

    /// Applies the entity's first events to the initial state.
    func rebuild(through revision: UInt64, newest: UInt64) async throws(Failure) -> E {
        let forms = servingForms
        var (state, reached) = (E(), UInt64(0))
        var next: EntityHistory? = history(after: 0, .linearizable)
        while reached < revision {
            guard var history = next else { throw .trimmed(through: newest) }
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            history.limit = min(history.limit, UInt32(clamping: revision - reached))
            let page = try await channel.events(history, timeout: timeout)
            for stored in page.events where stored.revision <= revision {
                for part in try await decode(stored, forms) { state.apply(part.event) }
                reached = stored.revision
            }
            next = history.continued(after: page)
        }
        return state
    }

    /// The entity's state after all events that were recorded up to a time, and its revision then.
    ///
    /// The times are the shard's, as in `RecordedEvent.recordedAt`. A future time gives the current state.
    /// - Throws: `.historyTrimmed` or `.erased` if events are gone that the answer depends on; `shard-time-ahead`
    ///   if a clock was ahead, and the result depends on when an event with a future timestamp really happened.
    /// - Complexity: logarithmic for a ``Counter``. Other kinds apply all events up to that time, unless there are no
    ///   later ones.
    public func state(asOf time: Moment) async throws(Failure) -> (state: E, revision: UInt64) {
        var state = E()
        let forms = servingForms
        let past = try await PastState(of: E.self, bytes, at: time, channel, timeout: timeout).read {
            (stored) async throws(Failure) in
            for part in try await decode(stored, forms) { state.apply(part.event) }
        }
        guard let known = past.known else { return (state, past.revision) }
        return (try await self.state(from: known), past.revision)
    }

    private func history(after revision: UInt64, _ consistency: ReadConsistency) -> EntityHistory {
        EntityHistory(
            kind: E.kind, entity: bytes, after: revision, limit: EntityHistory.limitMax, consistency: consistency)
    }

    private func decode(_ stored: EntityEvent, _ forms: ServingForms) async throws(Failure) -> [RecordedEvent<E>] {
        let (json, version, coder) = (stored.event.bytes, stored.version ?? 1, JSONCoder<E.Event>())
        let form = version > E.versionNumber ? try await forms.form(of: version, serving: bytes) : nil
        do throws(JSONError) {
            let events = try form == nil ? E.read(json, of: version, by: coder) : [coder.decode(event: json, of: form)]
            return events.map {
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

extension Failure {
    package static func unknownRevision(_ revision: UInt64, newest: UInt64) -> Failure {
        Failure(.unknownRevision, "the entity is at revision \(newest); there is no revision \(revision) yet")
    }
}
