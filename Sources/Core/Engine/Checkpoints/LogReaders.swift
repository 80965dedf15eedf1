internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Tracks the readers for which this node delays trimming: consumers and backups.
///
/// - A report on the consumers counts for one tick, because there may be new ones (`endTick`).
/// - A backup's pause expires, because the backup may have died (`pause`).
struct LogReaders {
    /// The last entry that every consumer has acknowledged, by kind and shard; nil without a report since the last
    /// tick.
    private var consumed: [String: [LogIndex]]?
    /// Until when each backup has paused trimming.
    private var pauses: [UInt64: Instant] = [:]

    var hasReport: Bool { consumed != nil }

    func isPaused(now: Instant) -> Bool { pauses.values.contains { $0 > now } }

    func consumed(ofKind kind: String, shard: UInt32) -> Retention.Consumed {
        guard let consumed else { return .unknown }
        guard let shards = consumed[kind], shard < shards.count else { return .noConsumers }
        return .through(shards[Int(shard)])
    }

    mutating func noteConsumed(_ through: [String: [LogIndex]]) { consumed = through }

    mutating func endTick() { consumed = nil }

    mutating func pause(_ pause: ReplicaInquiry.TrimPause, now: Instant) {
        let time = Span.milliseconds(Int64(min(pause.milliseconds, ReplicaInquiry.TrimPause.millisecondsMax)))
        pauses[pause.backup] = now + time
        pauses = pauses.filter { $0.value > now }
    }
}
