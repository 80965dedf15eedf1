internal import HoldfastPrimitives

/// The time that shards use, from more than one clock: the lower median of the clocks of a majority of members, this
/// node's included. So a wrong clock, or several short of a majority, cannot make a timer early.
///
/// With one or two members, or while fewer than a majority report their time, it is this node's own clock.
struct ClusterClock {
    private(set) var time: WallTime
    /// The last median, and when it was taken. This node's monotonic clock advances it until the next one.
    private var median: (at: Instant, time: WallTime)?
    private var lastSent = Instant.zero

    init(_ time: WallTime) { self.time = time }

    /// - Parameters:
    ///   - own: this node's wall clock.
    ///   - members: the size of the cluster.
    mutating func read(now: Instant, own: WallTime, peers: Peers, members: Int, settings: EngineSettings) {
        guard members > 2 else { return time = own }
        if median.map({ now - $0.at >= settings.tickInterval }) ?? true {
            median = (now, Self.median(of: own, peers, members, now, settings.clockInterval))
        }
        time = median!.time + (now - median!.at)
    }

    private static func median(
        of own: WallTime, _ peers: Peers, _ members: Int, _ now: Instant, _ interval: Span
    ) -> WallTime {
        let readings = ([own] + peers.times(now: now, interval: interval)).sorted()
        return readings.count > members / 2 ? readings[(readings.count - 1) / 2] : own
    }

    /// Whether it is time to send the other members this node's time.
    mutating func isExchangeDue(now: Instant, interval: Span) -> Bool {
        guard now - lastSent >= interval else { return false }
        lastSent = now
        return true
    }
}
