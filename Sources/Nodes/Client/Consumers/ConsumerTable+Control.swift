internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// An unacknowledged event at which a consumer's handler has crashed, or keeps throwing.
package struct FailingEvent: Hashable, Sendable {
    package var entity: String
    package var place: EventPlace
    package var isCrash: Bool

    package func description(in kind: String) -> String {
        "revision \(place.revision) of “\(entity)” (\(place.position(in: kind)))"
    }
}

/// Pauses, failures and skips, which `ConsumerControl` stores.
extension ConsumerTable {
    private var controls: EntityCollection<ConsumerControl> {
        EntityCollection(channel: records.channel, timeout: records.timeout)
    }

    func control(of name: String) async throws(Failure) -> ConsumerControl {
        if case .change(name, _)? = await (records.channel as? any HandlerCrashSource)?.unreportedCrash {
            var control = ConsumerControl()
            control.pause = .afterCrash
            return control
        }
        return try await storedControl(of: name)
    }

    private func storedControl(of name: String) async throws(Failure) -> ConsumerControl {
        try Self.check(name)
        do throws(Failure) { return try await controls[name].state().state } catch {
            guard error.code == .unknownKind else { throw error }
            return ConsumerControl()
        }
    }

    /// Pauses all readers of a consumer, or resumes them.
    package func setPaused(_ isPaused: Bool, _ name: String) async throws(Failure) {
        _ = try await existing(name)
        try await note(isPaused ? .paused : .resumed, of: name)
    }

    /// Lets services pass over an event at which their handler has failed.
    /// - Returns: where the event is, and whether the consumer is paused.
    /// - Throws: `.notFound` for any other event.
    package func skip(_ entity: String, revision: UInt64, of name: String) async throws(Failure) -> (
        position: String, isPaused: Bool
    ) {
        let consumer = try await existing(name)
        let control = try await storedControl(of: name)
        let failing = try await failingEvents(of: consumer, control)
        guard let event = failing.first(where: { $0.entity == entity && $0.place.revision == revision }) else {
            let others = Problem.list(failing.map { $0.description(in: consumer.feed) })
            throw Failure(
                .notFound,
                "no service of “\(name)” has reported a failure at revision \(revision) of “\(entity)”, or that event is "
                    + "skipped already, so nothing was changed" + (failing.isEmpty ? "" : ". It fails at \(others)"))
        }
        let passed = control.skipped.filter { $0.isBefore(consumer.position) }
        try await note(.skipped(place: event.place, forgotten: passed), of: name)
        return (event.place.position(in: consumer.feed), control.pause != nil)
    }

    /// Pauses a consumer whose handler has crashed a process.
    /// - Returns: the event; nil if it has since been acknowledged, skipped or erased, and nothing was paused.
    package func pause(_ name: String, afterCrashAt place: EventPlace) async throws(Failure) -> (
        kind: String, event: FailingEvent
    )? {
        guard let consumer = ListedConsumer(name, try await record(name)) else { return nil }
        let failure = ConsumerControl.HandlerFailure(place: place, isCrash: true)
        guard try await !storedControl(of: name).skipped.contains(place),
            let event = try await find(failure, of: consumer)
        else { return nil }
        try await note(.failed(failure: failure), of: name)
        return (consumer.feed, event)
    }

    /// Adds their pauses and failing events to consumers.
    package func addingControls(to consumers: [ListedConsumer]) async throws(Failure) -> [ListedConsumer] {
        let stored = try await Self.states(
            in: controls, matching: "state->>'pause' IS NOT NULL OR json_array_length(state->'failures') > 0")
        var consumers = consumers
        for (name, control) in stored {
            guard let index = consumers.firstIndex(where: { $0.name == name }) else { continue }
            consumers[index].pause = control.pause
            consumers[index].failing = try await failingEvents(of: consumers[index], control)
        }
        return consumers
    }

    private func failingEvents(of consumer: ListedConsumer, _ control: ConsumerControl) async throws(Failure)
        -> [FailingEvent]
    {
        var found: [FailingEvent] = []
        for failure in control.failures { if let event = try await find(failure, of: consumer) { found.append(event) } }
        return found
    }

    /// Reads the failure's entity from the feed. The consumer's position is at most a batch before it.
    private func find(_ failure: ConsumerControl.HandlerFailure, of consumer: ListedConsumer) async throws(Failure)
        -> FailingEvent?
    {
        let place = failure.place
        guard !place.isBefore(consumer.position) else { return nil }
        let questions = try await questions(consumer.feed)
        let position = consumer.position ?? questions.oldest
        guard position.isOfHistory(of: questions.oldest), position.cursors.indices.contains(place.shard) else {
            return nil
        }
        var cursor = position.cursors[place.shard]
        while case let read = cursor?.index.rawValue ?? 0, read < place.index {
            let limit = min(UInt32(clamping: place.index - read), EventSelection.limitMax)
            let selection = EventSelection(start: cursor.map { .after($0) } ?? .oldest, limit: limit)
            let page = try await questions.events(in: place.shard, selection, .linearizable)
            if let event = page.events.first(where: { $0.cursor.index.rawValue == place.index }) {
                let entity = String(decoding: event.entity, as: UTF8.self)
                return FailingEvent(entity: entity, place: place, isCrash: failure.isCrash)
            }
            guard page.status == .there, !page.isLast else { break }
            cursor = page.through
        }
        return nil
    }

    /// Records an event, and registers the kind at its first use.
    @discardableResult
    func note(_ event: ConsumerControl.Event, of name: String) async throws(Failure) -> ConsumerControl.Previous {
        if let previous = try await noteIfUsed(event, of: name) { return previous }
        try await register(ConsumerControl.kind)
        return try await Self.send(ConsumerControl.Record(event: event), to: controls[name].withCancellation(), name)
    }

    /// - Returns: nil if the kind is not registered, so that there is nothing to undo.
    @discardableResult
    func noteIfUsed(_ event: ConsumerControl.Event, of name: String) async throws(Failure) -> ConsumerControl.Previous?
    {
        try Self.check(name)
        do throws(Failure) {
            return try await Self.send(
                ConsumerControl.Record(event: event), to: controls[name].withCancellation(), name)
        } catch {
            guard error.code == .unknownKind else { throw error }
            return nil
        }
    }
}
