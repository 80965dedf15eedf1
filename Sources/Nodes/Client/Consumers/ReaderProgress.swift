/// How far one reader of a consumer has got: what it has delivered, what is processed, and when to acknowledge that.
/// It is a part of `ReaderState`.
///
/// Only a processed position is ever acknowledged, and a position becomes processed only after it was delivered.
struct ReaderProgress: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// A position within a batch. It has a cursor for each shard, so it is computed only when it is needed.
    private struct Mark {
        var batch: BatchPositions
        var events: Int

        var position: FeedPosition { batch.position(behind: events) }
    }

    /// How long a processed event may stay unacknowledged. Each acknowledgement writes a log entry.
    private static let interval = Duration.seconds(1)

    private let acknowledging: ReaderState.Acknowledging
    /// After the last delivery; nil before the oldest event.
    private var delivered: Mark?
    private var beforeLastDelivery: Mark?
    private var deliveredAt: Instant
    /// After the last delivery, while that is not known to be processed.
    private var unconfirmed: Mark?
    private var processed: Mark?
    private var acknowledged: FeedPosition?
    private var nextPeriodic: Instant
    /// When to acknowledge `processed`; nil if that is done.
    private(set) var due: Instant?

    init(acknowledging: ReaderState.Acknowledging, from start: FeedPosition?, at now: Instant) {
        self.acknowledging = acknowledging
        acknowledged = start
        deliveredAt = now
        nextPeriodic = now
        if let start { move(to: start) }
    }

    /// Where reading continues if the rest of the batch is dropped.
    var deliveredPosition: FeedPosition? { delivered?.position }
    var processedPosition: FeedPosition? { processed?.position }

    mutating func move(to position: FeedPosition) {
        delivered = Mark(batch: BatchPositions(FeedBatch(position: position)), events: 0)
    }

    // MARK: Delivering

    mutating func begin(_ batch: BatchPositions) { delivered = Mark(batch: batch, events: 0) }

    /// Passes a batch in which the reader wants nothing. Nobody else could acknowledge it, but that must wait until the
    /// deliveries before it are processed.
    mutating func pass(_ batch: BatchPositions) {
        delivered = Mark(batch: batch, events: .max)
        guard unconfirmed == nil else { return }
        processed = delivered
        due = due ?? nextPeriodic
    }

    /// - Parameter events: how many events of the batch are delivered afterwards.
    mutating func deliver(through events: Int, at now: Instant) {
        beforeLastDelivery = delivered
        delivered?.events = events
        deliveredAt = now
        unconfirmed = delivered
    }

    mutating func undoLastDelivery() {
        delivered = beforeLastDelivery
        unconfirmed = nil
    }

    // MARK: Processing

    mutating func markProcessed(isEndOfBatch: Bool) {
        unconfirmed = nil
        mark(delivered, isEndOfBatch: isEndOfBatch)
    }

    mutating func markEarlierProcessed() { mark(beforeLastDelivery, isEndOfBatch: false) }

    private mutating func mark(_ mark: Mark?, isEndOfBatch: Bool) {
        processed = mark
        let deadline =
            switch acknowledging {
            case .eachDelivery: deliveredAt
            case .inBatches: isEndOfBatch ? deliveredAt : deliveredAt + Self.interval
            case .everySecond, .byApplication: nextPeriodic
            }
        due = min(due ?? deadline, deadline)
    }

    // MARK: Acknowledging

    /// The processed position, unless it is acknowledged already.
    mutating func unacknowledged(at now: Instant) -> FeedPosition? {
        guard due != nil, let position = processed?.position, !position.isCovered(by: acknowledged) else {
            due = nil
            return nil
        }
        nextPeriodic = now + Self.interval
        // The application's own deliveries do not depend on this acknowledgement, so a failure is not repeated at once.
        if acknowledging == .byApplication { due = nil }
        return position
    }

    mutating func noteAcknowledged(_ position: FeedPosition, at now: Instant) {
        acknowledged = acknowledged?.merged(with: position) ?? position
        nextPeriodic = now + Self.interval
        if processed?.position.isCovered(by: acknowledged) == true { due = nil }
        if acknowledging == .byApplication, unconfirmed?.position.isCovered(by: position) == true { unconfirmed = nil }
    }

    /// The record ignores the cursors of other readers' shards, so it knows best what is acknowledged.
    mutating func noteStored(_ position: FeedPosition?) { acknowledged = position }
}

extension FeedPosition {
    /// Whether `other` is at least as far in every shard.
    fileprivate func isCovered(by other: FeedPosition?) -> Bool {
        guard let other else { return cursors.allSatisfy { $0 == nil } }
        return other.merged(with: self).cursors == other.cursors
    }

    /// Whether `other` is at least as far in this shard.
    func isCovered(by other: FeedPosition?, in shard: Int) -> Bool {
        guard let other, other.isOfHistory(of: self) else { return cursors[shard] == nil }
        return other.merged(with: self).cursors[shard] == other.cursors[shard]
    }
}
