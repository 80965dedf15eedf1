public import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastTestSwitches

/// Where to begin reading a kind's events.
public enum FeedStart: Hashable, Sendable {
    /// The oldest event that still exists.
    case oldest
    /// Events from now on.
    case now
    /// The events after a position.
    case after(FeedPosition)
}

/// Why a feed cannot be read from a position.
public struct FeedError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What happened, why, and what to do. The code is `.positionGone`, `.positionOfAnotherHistory`, or that of a
    /// failed request.
    public var failure: Failure
    /// With `.positionGone`: the oldest position from which no event is missing.
    public var oldest: FeedPosition?

    /// Creates an error with its reason.
    public init(_ failure: Failure, oldest: FeedPosition? = nil) {
        self.failure = failure
        self.oldest = oldest
    }

    public var description: String { failure.description }
}

/// An event in a kind's feed, not decoded yet.
package struct FeedItem: Sendable {
    package var shard: Int
    package var event: FeedEvent
    /// Whether its kind has tags.
    package var isTagged = false
    /// The event's schema, if the event is newer than the reader's code.
    var newerForm: KindForm?
    /// The shard's cursor after this event; nil if its page has more events of the same entry. That is not the event's
    /// own cursor, which lies after all events of its entry, even if the page ends before some of them.
    var through: LogCursor?

    package func isPart(ofSameEventAs other: FeedItem) -> Bool {
        shard == other.shard && event.cursor == other.event.cursor && event.revision == other.event.revision
    }
}

/// Some of a kind's events, and the position after them.
package struct FeedBatch: Sendable {
    package var events: [FeedItem] = []
    package var position: FeedPosition
    /// Whether more events existed when it was read.
    package var hasMore = false
    /// The position before the events.
    let start: FeedPosition

    init(events: [FeedItem] = [], position: FeedPosition) {
        self.events = events
        self.position = position
        start = position
    }
}

/// Reads a kind's feed, which consists of its shards' logs. The reader keeps its position, and no node stores anything
/// for it.
extension KindQuestions {
    /// The next events. Those of one shard come in log order without gaps; between shards there is no order.
    ///
    /// - Parameters:
    ///   - types: the names of the events to read; all if empty.
    ///   - limit: the most events to return.
    ///   - isFresh: whether to include every event whose command was answered before this call. If not, any replica may
    ///     answer from what it has applied.
    ///   - resting: shards to skip; their cursors in the position stay the same.
    ///   - keepsCommandsWhole: whether to separate a command's events only if they are more than `limit`.
    package func feed(
        _ start: FeedStart, types: [String] = [], limit: Int, isFresh: Bool, resting: Set<Int> = [],
        keepsCommandsWhole: Bool = false
    ) async throws(FeedError) -> FeedBatch {
        let wholeUpTo = keepsCommandsWhole ? min(UInt32(clamping: limit), EventSelection.limitMax) : nil
        switch start {
        case .oldest: return try await read(oldest, types, limit, isFresh, resting, wholeUpTo)
        case .now: return FeedBatch(position: try await end())
        case .after(let position):
            guard position.isOfHistory(of: oldest) else { throw FeedError(Self.otherHistory) }
            return try await read(position, types, limit, isFresh, resting, wholeUpTo)
        }
    }

    /// The longest pause between two reads of an idle feed. Each read asks every shard, so this limits them to a
    /// thousand requests a second.
    package var longestPause: Duration { .milliseconds(max(100, shards)) }

    /// The position before the oldest event that still exists.
    var oldest: FeedPosition { FeedPosition(history: FeedPosition.history(of: kind, in: cluster), shards: shards) }

    /// The position before the first event ever. Reading from it fails if that event is trimmed.
    package var beginning: FeedPosition {
        var position = oldest
        for shard in 0..<shards { position.cursors[shard] = LogCursor(index: .zero, term: .zero) }
        return position
    }

    /// The current end of every shard's log.
    package func end() async throws(FeedError) -> FeedPosition {
        var position = oldest
        let selection = EventSelection(start: .end, limit: 0)
        for (shard, answer) in await ask(Array(0..<shards), { _ in (selection, .linearizable) }) {
            switch answer {
            case .success(let page): position.cursors[shard] = page.through
            case .failure(let failure): throw FeedError(failure)
            }
        }
        return position
    }

    /// The same position, with a cursor in place of each “oldest event”, so that reading from it fails if those events are
    /// trimmed meanwhile. Leaves out the resting shards, and those that do not respond.
    func pinning(_ start: FeedPosition?, resting: Set<Int>) async -> FeedPosition {
        var position = start ?? oldest
        guard position.isOfHistory(of: oldest) else { return position }
        let open = (0..<shards).filter { position.cursors[$0] == nil && !resting.contains($0) }
        for (shard, answer) in await ask(open, { _ in (EventSelection(start: .oldest, limit: 0), .linearizable) }) {
            // An upcast event comes in spite of the limit, and the page then ends after it.
            if case .success(let page) = answer, page.events.isEmpty { position.cursors[shard] = page.through }
        }
        return position
    }

    /// Asks each shard for an equal share, then those that have more for the rest. So one busy shard can fill a page,
    /// but cannot exclude the others.
    private func read(
        _ start: FeedPosition, _ types: [String], _ limit: Int, _ isFresh: Bool, _ resting: Set<Int>,
        _ wholeUpTo: UInt32?
    ) async throws(FeedError) -> FeedBatch {
        var batch = FeedBatch(position: start)
        var asked = (0..<shards).map { (start.turn + $0) % shards }.filter { !resting.contains($0) }
        var gone: [Int: LogCursor] = [:]
        var problem: Failure?
        var next: Int?
        let end = ContinuousClock.now + Self.pageTime
        // Ends when half of the limit is reached, as the rest is not worth another round of requests.
        while !asked.isEmpty, 2 * batch.events.count < limit, !PageTimeLimit.hasPassed(end) {
            let share = max(1, (limit - batch.events.count) / asked.count)
            let cursors = batch.position.cursors
            let answers = await ask(asked, wholeUpTo: wholeUpTo) { shard in
                let start = cursors[shard].map { EventSelection.Start.after($0) } ?? .oldest
                return (
                    EventSelection(start: start, limit: UInt32(clamping: share), types: types),
                    isFresh ? .linearizable : .local
                )
            }
            asked = []
            for (shard, answer) in answers {
                switch answer {
                // Continues without the shard, whose cursor stays the same.
                case .failure(let failure): problem = failure
                case .success(let page):
                    switch page.status {
                    case .otherLog: throw FeedError(Self.otherHistory)
                    case .trimmed where cursors[shard] == nil:
                        // Events were trimmed while reading from the oldest one, so continue at the new oldest.
                        batch.position.advance(shard, to: page.through)
                        asked.append(shard)
                    case .trimmed: gone[shard] = page.through
                    // A whole command may exceed its shard's share, and the parts of a split event even the limit.
                    case .there where !batch.events.isEmpty && page.events.count > limit - batch.events.count:
                        batch.hasMore = true
                        next = next ?? shard
                    case .there:
                        var items = items(of: page, in: shard)
                        if let partial = start.partialEntries[shard] {
                            if page.events.contains(where: partial.isContradicted) {
                                throw FeedError(Self.otherHistory)
                            }
                            items.removeAll { partial.covers($0.event) }
                        }
                        batch.events += items
                        batch.position.advance(shard, to: page.through)
                        if !page.isLast { asked.append(shard) }
                    }
                }
            }
        }
        if !gone.isEmpty {
            var oldest = start
            for (shard, cursor) in gone { oldest.advance(shard, to: cursor) }
            throw FeedError(Self.positionGone, oldest: oldest)
        }
        if let problem, batch.events.isEmpty { throw FeedError(problem) }
        // The next page has the events of a shard that failed, or its error.
        batch.hasMore = batch.hasMore || !asked.isEmpty || problem != nil
        batch.position.turn = next ?? asked.first ?? start.turn
        return batch
    }

    private func items(of page: FeedPage, in shard: Int) -> [FeedItem] {
        page.events.enumerated().map { offset, event in
            var through: LogCursor? = page.through
            if offset + 1 < page.events.count {
                through = page.events[offset + 1].cursor == event.cursor ? nil : event.cursor
            }
            return FeedItem(
                shard: shard, event: event, isTagged: sharding.isTagged,
                newerForm: event.version > readerVersion ? forms.fetchedForm(of: event.version) : nil, through: through)
        }
    }

    /// After this time a page ends with the events found so far, as few may match.
    private static let pageTime = Duration.seconds(1)

    /// Asks several shards and returns the answers in the same order. If a local replica cannot answer, asks the
    /// shard's owner.
    /// - Parameter wholeUpTo: the size of the largest command that no page may cut; nil to accept any page.
    private func ask(
        _ shards: [Int], wholeUpTo: UInt32? = nil,
        _ question: @escaping @Sendable (Int) -> (EventSelection, ReadConsistency)
    ) async -> [(shard: Int, answer: Result<FeedPage, Failure>)] {
        let answers = await concurrently(shards) { (shard) async throws(Failure) -> FeedPage in
            var (selection, consistency) = question(shard)
            var page = try await events(in: shard, selection, consistency)
            while true {
                if page.status != .there, consistency == .local {
                    // The replica may be behind, or may have trimmed more than the owner.
                    consistency = .linearizable
                } else if let wholeUpTo, !page.endAfterLastWholeEntry(), selection.limit < wholeUpTo {
                    selection.limit = min(2 * selection.limit, wholeUpTo)
                } else {
                    break
                }
                page = try await events(in: shard, selection, consistency)
            }
            if !page.events.isEmpty, let refusal = await reader?.refusal(ofKind: kind) {
                throw Failure(.unreadableReply, "this node's code of “\(kind)” is refused: \(refusal)")
            }
            for event in page.events where event.version > readerVersion && !event.entity.isEmpty {
                _ = try await forms.form(of: event.version, serving: event.entity)
            }
            return page
        }
        return zip(shards, answers).map { ($0, $1) }
    }

    private static let otherHistory = Failure(
        .positionOfAnotherHistory,
        "the position belongs to another history: of another cluster or kind, or of this one before it was set back by a restore or recovery. What was read "
            + "there may not have happened here; start from the beginning")
    private static let positionGone = Failure(
        .positionGone,
        "some of the events behind the position are no longer kept; what is left begins at the oldest position")
}

extension FeedPage {
    /// Removes the events of an entry inside which the page ends. A node keeps to the requested limit, so only its
    /// reader can do that.
    /// - Returns: false, without a change, if the page has no other events.
    fileprivate mutating func endAfterLastWholeEntry() -> Bool {
        guard let cut = events.last?.cursor, cut.index > through.index else { return true }
        guard let last = events.lastIndex(where: { $0.cursor != cut }) else { return false }
        events.removeSubrange((last + 1)...)
        through.passed = 0
        return true
    }
}
