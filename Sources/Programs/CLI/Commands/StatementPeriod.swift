import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Finds the beginning of a statement's period in an entity's history. The times in a shard's log never go back.
struct StatementPeriod {
    let kind: String
    let id: String
    let since: WallTime
    let cluster: any ClusterAccess
    let timeout: Duration

    /// A revision from which to read, at least one page before the period, and at most two.
    ///
    /// The earlier page may have the keys of calls that the period's first events name.
    /// - Complexity: reads a logarithmic number of events.
    func start(after first: UInt64) async throws(Failure) -> UInt64 {
        let page = UInt64(EntityHistory.limitMax)
        // The events up to `low` precede the period. The event after `high` does not, or there is none.
        var low = first
        var high = UInt64.max
        while high - low > page {
            // The distance doubles until a probe has passed the beginning, as the number of events is not known.
            let probe = low + min((high - low) / 2, max(page, low - first))
            if let event = try await event(after: probe), event.recordedAt < since.milliseconds {
                low = max(probe, min(event.revision, high))
            } else {
                high = probe
            }
        }
        return low - min(page, low - first)
    }

    /// Whether the entity's trimmed events, which end at this revision, all precede the period. They do if its shard
    /// still has an event from before the period.
    func follows(trimmedThrough revision: UInt64) async throws(Failure) -> Bool {
        guard let oldest = try await oldestTimeInShard(), oldest < since else { return false }
        // Replicas trim on their own, so a new leader may have responded with a longer log.
        return try await event(after: revision - 1)?.revision != revision
    }

    private func oldestTimeInShard() async throws(Failure) -> WallTime? {
        let questions = try await cluster.questions(about: kind, timeout: timeout)
        let shard = questions.shard(of: try EntityID(id))
        var start = EventSelection.Start.oldest
        while true {
            let response = await questions.response(shard, .events(EventSelection(start: start, limit: 1)))
            let page = try response.decoded(by: FeedPage.init(encoded:))
            // Refusals and erased entries have no events.
            guard page.events.isEmpty, !page.isLast, page.status != .otherLog else {
                return page.events.first?.recordedAt
            }
            start = .after(page.through)
        }
    }

    private func event(after revision: UInt64) async throws(Failure) -> EntityEvent? {
        let history = EntityHistory(
            kind: kind, entity: Array(id.utf8), after: revision, limit: 1, consistency: .linearizable)
        return try await cluster.storedEvents(history, timeout: timeout).events.first
    }
}
