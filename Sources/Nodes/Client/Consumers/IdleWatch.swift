internal import HoldfastProtocol

/// Spares the readers of an idle consumer their lease renewals, each of which is a log entry.
///
/// A lease protects only unacknowledged events. While there are none, readers and standbys let their leases lapse, and
/// watch the whole feed. The next event wakes all of them, and each renews its lease before it returns a change. So a
/// reader that has died meanwhile is replaced at once.
package struct IdleWatch: Sendable {
    private let membership: ConsumerMembership
    private let questions: KindQuestions
    private var watch: (start: FeedPosition, follower: Follower<KindFeed>)?
    private var nextCheck: ContinuousClock.Instant

    package init(_ membership: ConsumerMembership, _ questions: KindQuestions) {
        self.membership = membership
        self.questions = questions
        nextCheck = .now + membership.interval
    }

    /// Whether the consumer is idle, after one look at its feed. Call it whenever the reader has no change to return,
    /// and neither read nor renew while it is true.
    ///
    /// Any error ends the rest, and is left to the reader's own requests.
    package nonisolated(nonsending) mutating func isIdle() async -> Bool {
        let wasIdle = watch != nil
        // The record shows a reset, and readers that have come or gone.
        if nextCheck <= .now {
            let position = await membership.settledPosition()
            nextCheck = .now + membership.interval
            if position != watch?.start {
                watch = position.map { ($0, KindFeed(questions, from: .after($0), types: [], limit: 1).follower()) }
            }
        }
        do {
            if let batch = try await watch?.follower.next(), !batch.events.isEmpty { watch = nil }
        } catch {
            watch = nil
        }
        membership.isIdle = watch != nil
        if wasIdle, watch == nil { await membership.rejoin() }
        return watch != nil
    }
}
