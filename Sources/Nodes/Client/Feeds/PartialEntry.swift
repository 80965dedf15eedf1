internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// How much a reader has delivered of a log entry that has several changes.
///
/// A node's cursor cannot say that. It counts an entry's stored events, of which a reader with a filter sees only some,
/// and it never points between the parts of a split event. So the shard's cursor stays before the entry, and the reader
/// that resumes there drops what was delivered.
struct PartialEntry: Hashable, Sendable {
    var index: LogIndex
    var term: Term
    /// That of the last delivered change.
    var revision: UInt64
    /// How many parts of that event are delivered; nil if all are, however a later version may split it.
    var parts: UInt32?

    init(index: LogIndex, term: Term, revision: UInt64, parts: UInt32?) {
        self.index = index
        self.term = term
        self.revision = revision
        self.parts = parts
    }

    init(through event: FeedEvent, parts: UInt32?) {
        self.init(index: event.cursor.index, term: event.cursor.term, revision: event.revision, parts: parts)
    }

    /// Whether all parts of an event of the same shard are delivered.
    func covers(_ event: FeedEvent) -> Bool {
        guard event.cursor.index == index else { return event.cursor.index < index }
        return event.revision < revision || (event.revision == revision && parts == nil)
    }

    /// How many parts of an event that it does not cover are delivered.
    func deliveredParts(of event: FeedEvent) -> UInt32 {
        event.cursor.index == index && event.revision == revision ? parts ?? 0 : 0
    }

    /// Whether the shard now has another entry at its place, as after a recovery.
    func isContradicted(by event: FeedEvent) -> Bool { event.cursor.index == index && event.cursor.term != term }
}

extension KindQuestions {
    /// The position with cursors alone, because a consumer's record compares and merges only those.
    /// It lies before a split event of which only some parts are delivered.
    func withCursorsOnly(_ position: FeedPosition) async throws(Failure) -> FeedPosition {
        var plain = position
        plain.partialEntries = [:]
        for (shard, partial) in position.partialEntries {
            if let cursor = try await cursor(inside: partial, of: shard) { plain.cursors[shard] = cursor }
        }
        return plain
    }

    /// Nil if the node no longer has the entry's events. The earlier cursor then stays, which misses nothing.
    private func cursor(inside partial: PartialEntry, of shard: Int) async throws(Failure) -> LogCursor? {
        // A term begins with an empty entry, so the entry before has the same term. The node checks that.
        let before = LogCursor(index: LogIndex(partial.index.rawValue - 1), term: partial.term)
        let page = try await events(in: shard, EventSelection(start: .after(before), limit: 1), .linearizable)
        guard page.status == .there, let first = page.events.first, partial.covers(first),
            first.cursor.index == partial.index
        else { return nil }
        guard page.through.index == before.index else { return page.through }
        // Each stored event has one revision.
        let lastWhole = partial.revision - (partial.parts == nil ? 0 : 1)
        let passed = UInt64(page.through.passed) + min(lastWhole - first.revision, UInt64(UInt32.max))
        return LogCursor(index: before.index, term: before.term, passed: UInt32(clamping: passed))
    }
}
