internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Reads an entity's events, and compares them with the committed ones.
extension Simulation {
    /// An event according to the committed log.
    private struct Fact: Equatable {
        var revision: UInt64
        var index: LogIndex
        var term: Term
        var recordedAt: Int64
        var json: [UInt8]
    }

    /// An entity's events in these entries.
    private func facts(_ entity: [UInt8], in entries: some Sequence<Entry>) -> [Fact] {
        var facts: [Fact] = []
        for entry in entries {
            guard let record = entry.decodedRecord, record.entity == entity,
                let events = try? JSON.decode([JSONText].self, from: record.events)
            else { continue }
            for (offset, event) in events.enumerated() {
                facts.append(
                    Fact(
                        revision: record.firstRevision + UInt64(offset), index: entry.index, term: entry.term,
                        recordedAt: record.recordedAt.milliseconds, json: event.bytes))
            }
        }
        return facts
    }

    // MARK: The disk

    /// Like the journal's reader: uses the current replica of the group, and entries through `load.through`, which the
    /// engine knows to be committed and on disk.
    func eventsRead(_ host: SimulatedHost, _ load: JournalRead, _ history: EntityHistory) {
        let group = host.disk.groups[load.group]
        let entries = group?.entries ?? []
        if let group, verifiesChecksums, !group.isSound { return damaged(host) }
        if (group?.last.index ?? .zero) < load.through, host.engine?.awaitsEvents(load.token) ?? false {
            fail(
                "node \(host.name) would respond to a request for events of group \(load.group) through entry \(load.through), and its disk ends at "
                    + "\(group?.last.index ?? .zero)")
        }
        let after = history.after
        let limit = Int(history.limit)
        let found = facts(history.entity, in: entries.prefix { $0.index <= load.through }).filter {
            $0.revision > after
        }
        let page = EventPage(
            events: found.prefix(limit).map { fact in
                EntityEvent(
                    revision: fact.revision, index: fact.index, term: fact.term, event: JSONText(checked: fact.json),
                    requestID: nil, recordedAt: fact.recordedAt)
            }, through: load.through, isLast: found.count < limit)
        guard let body = try? JSON.encode(page) else { return fail("events cannot be written as JSON") }
        turn(host) { $0.readEnded(load.token, .document(body)) }
    }

    // MARK: The caller

    /// Events in an answer must be the committed ones, without a gap. The owner must return everything that was
    /// committed before the question.
    func checkEvents(_ body: [UInt8], _ asked: Caller.HistoryQuestion, _ operation: Caller.OpenOperation, _ number: Int)
    {
        let name = operation.entity.text
        guard let page = try? JSON.decode(EventPage.self, from: body), let group = group(of: operation) else {
            return fail("caller \(number) asked for events and got \(body.text)")
        }
        eventPages += 1
        let committed = facts(operation.entity, in: watch.log(group)).filter { $0.revision > asked.after }
        let shown = page.events.map { event in
            Fact(
                revision: event.revision, index: event.index, term: event.term, recordedAt: event.recordedAt,
                json: event.event.bytes)
        }
        // A trimmed shard has lost its oldest events, and shows this by the first revision.
        let kept = shown.first.map { first in Array(committed.drop { $0.revision < first.revision }) } ?? []
        guard shown == Array(kept.prefix(shown.count)),
            scenario.settings.retainedEntries(of: operation.kind) != nil
                || shown.first?.revision ?? asked.after + 1 == asked.after + 1
        else {
            return fail("caller \(number) got the events \(shown) of \(name), of which \(committed) are committed")
        }
        guard page.isLast else { return }
        // A reader that continues from here does not see those events again.
        let last = shown.last?.revision ?? asked.after
        if let missing = committed.last(where: { $0.index <= page.through && $0.revision > last }),
            scenario.settings.retainedEntries(of: operation.kind) == nil
        {
            fail("caller \(number) got \(name) through entry \(page.through), without revision \(missing.revision)")
        }
        if asked.consistency == .linearizable, page.through < asked.committed {
            fail(
                "caller \(number) got the events of \(name) through entry \(page.through); \(asked.committed) were committed before it asked"
            )
        }
    }
}
