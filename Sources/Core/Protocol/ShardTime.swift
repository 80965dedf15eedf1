package import HoldfastEntities
package import HoldfastPrimitives

/// A shard's time and the time of the nodes' clocks, which its leader has read together.
///
/// A shard's time never goes back, so it stays ahead after a fast clock is corrected. Expiries and the timestamps of
/// events are in the shard's time, and only such a reading relates them to real time.
package struct ShardTime: Codable, Hashable, Sendable {
    /// Well above the second by which clocks may differ, so that a change of leader does not make a shard count as ahead.
    package static let tolerance = Span.seconds(5)

    package var shard: Moment
    package var clocks: Moment

    package init(shard: Moment, clocks: Moment) {
        self.shard = shard
        self.clocks = clocks
    }

    /// The real time that passes until the shard's time is `end`; negative if it is past that.
    ///
    /// A shard that is ahead runs at half speed until the clocks catch up, and follows them from then on.
    package func duration(until end: Moment) -> Duration { min((end - shard) * 2, end - clocks) }

    /// Whether a timestamp of the shard is still in the future, and so cannot be when its event really happened.
    package func isAhead(_ timestamp: Moment) -> Bool {
        timestamp - clocks > .milliseconds(Self.tolerance.milliseconds)
    }
}
