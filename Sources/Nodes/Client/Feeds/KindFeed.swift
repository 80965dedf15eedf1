internal import HoldfastProtocol

/// The unread part of a kind's feed.
package struct KindFeed: FollowedEvents {
    package var start: FeedStart
    /// Shards to skip; their cursors in the position stay the same.
    package var resting: Set<Int>
    /// Whether every read asks the leaders.
    package var isAlwaysFresh = false
    private let questions: KindQuestions
    private let types: [String]
    private let limit: Int

    package static var defaultLimit: Int { 4_096 }

    /// - Parameter limit: the most events in a batch. Only a command that has more is divided among batches.
    package init(
        _ questions: KindQuestions, from start: FeedStart, types: [String], limit: Int = defaultLimit,
        resting: Set<Int> = []
    ) {
        self.questions = questions
        self.start = start
        self.types = types
        self.limit = limit
        self.resting = resting
    }

    /// A follower that keeps at most two batches, however slow its caller is.
    /// - Parameter pauses: by default, they are short while events keep coming.
    package func follower(pauses: ClosedRange<Duration>? = nil) -> Follower<KindFeed> {
        Follower(self, pauses: pauses ?? .milliseconds(5)...questions.longestPause, readsAhead: true)
    }

    package mutating func read(isFresh: Bool) async throws -> (page: FeedBatch, isEmpty: Bool, hasMore: Bool) {
        let batch = try await questions.feed(
            start, types: types, limit: limit, isFresh: isFresh || isAlwaysFresh, resting: resting,
            keepsCommandsWhole: true)
        start = .after(batch.position)
        return (batch, batch.events.isEmpty, batch.hasMore)
    }

    /// Reads an event of each shard, so that one shard without a leader does not hide the others.
    package func isBehind() async throws -> Bool {
        guard case .after(let position) = start else { return false }
        let batch = try await questions.feed(start, limit: questions.shards, isFresh: true, resting: resting)
        return batch.position.cursors != position.cursors
    }
}
