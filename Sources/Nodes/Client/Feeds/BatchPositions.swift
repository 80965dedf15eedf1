internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Computes positions within a batch. A position has a cursor for each shard, so it is only computed when it is read.
///
/// **A position never lies beyond an event that was not delivered** (hazard early-position). Every reader that stops
/// within a batch gets its position from here, and a shard's cursor moves only to the `through` of a delivered
/// event.
final class BatchPositions: Sendable {
    private let start: FeedPosition
    private let end: FeedPosition
    private let cursors: [LogCursor?]
    /// Consecutive events of one shard.
    private let runs: [(shard: Int, events: Range<Int>)]

    init(_ batch: FeedBatch) {
        (start, end) = (batch.start, batch.position)
        cursors = batch.events.map(\.through)
        var runs: [(shard: Int, events: Range<Int>)] = []
        for (offset, item) in batch.events.enumerated() {
            let first = runs.last?.shard == item.shard ? runs.removeLast().events.lowerBound : offset
            runs.append((item.shard, first..<offset + 1))
        }
        self.runs = runs
    }

    /// The position after the first `count` events.
    /// - Complexity: proportional to the kind's number of shards.
    func position(behind count: Int) -> FeedPosition {
        guard count < cursors.count else { return end }
        var position = start
        for run in runs where run.events.lowerBound < count {
            let delivered = cursors[run.events.clamped(to: 0..<count)]
            if case let cursor?? = delivered.last(where: { $0 != nil }) { position.advance(run.shard, to: cursor) }
        }
        return position
    }

    /// The same, but exact also if the last delivered change is not the last one of its entry.
    func position(behind count: Int, in shard: Int, _ partial: PartialEntry?) -> FeedPosition {
        var position = position(behind: count)
        if let partial, position.cursors[shard]?.index ?? .zero < partial.index {
            position.partialEntries[shard] = partial
        }
        return position
    }
}
