/// Tells a reader that follows events when to ask the shards' leaders.
///
/// Such a reader usually asks any replica, which is cheap. A replica that is cut off or has a stalled disk reports that
/// nothing has happened, and only its leader can contradict it.
package struct LeaderChecks: Sendable {
    package static let defaultInterval = Duration.seconds(5)

    private let interval: Duration
    private var due = ContinuousClock.now

    package init(interval: Duration = defaultInterval) {
        self.interval = interval
        restart()
    }

    package var isDue: Bool { .now >= due }

    /// Call it when a check has ended, even with an error, so that a slow one leaves time for other reads. The interval
    /// varies, because many readers may have started together.
    package mutating func restart() { due = .now + interval * Double.random(in: 0.8...1) }
}
