package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Carries out the steps of a `ReaderState`, for `Consumer`, `ConsumerService` and the command line alike.
package struct ConsumerReader<Element> {
    /// Returns a batch's elements, up to the first event that cannot be read.
    typealias Decode = (FeedBatch, BatchPositions) -> (
        elements: [Element], items: [ReaderState.Item], failure: Failure?
    )

    package enum Turn {
        /// The next elements. The caller reports to `session` when they are processed.
        case delivery(ArraySlice<Element>)
        /// There is nothing to deliver yet, and the reader has waited briefly.
        case nothing
        /// A pause has begun.
        case paused
        case ended
    }

    package let session: ReaderSession
    /// Ends with the reader, so that one that has stopped loses its shards.
    private let heartbeat: ReaderHeartbeat?
    private let questions: KindQuestions
    private let types: [String]
    private let decode: Decode
    /// The most events in a batch.
    package var limit = KindFeed.defaultLimit
    /// Between two reads at the end of the feed.
    package var pauses: ClosedRange<Duration>
    /// Gets each temporary failure, and nil when the feed responds.
    package var onOutage: (Failure?) -> Void = { _ in }

    /// The elements of the last batch.
    private var elements: [Element] = []
    private var follower: Follower<KindFeed>?
    private var watcher: (start: FeedPosition, follower: Follower<KindFeed>)?

    init(_ session: ReaderSession, types: [String], decode: @escaping Decode) {
        self.session = session
        self.types = types
        self.decode = decode
        questions = session.questions
        heartbeat = session.startHeartbeat()
        pauses = .milliseconds(5)...questions.longestPause
    }

    /// A reader of untyped events.
    /// - Parameter elements: returns one element for each event.
    package init(_ session: ReaderSession, types: [String], elements: @escaping (FeedBatch) -> [Element]) {
        self.init(session, types: types) { batch, _ in
            let items = batch.events.enumerated().map { ReaderState.Item(place: EventPlace($1), events: $0 + 1) }
            return (elements(batch), items, nil)
        }
    }

    /// Waits while the cluster is unreachable.
    package nonisolated(nonsending) mutating func next() async throws -> Turn {
        var backoff = Backoff.duringOutage
        while true {
            try Task.checkCancellation()
            let step = session.update { $0.next(at: .now) }
            do { if let turn = try await perform(step) { return turn } } catch {
                if case .fail = step { throw error }
                guard let failure = Failure.of(error), failure.isTemporary else {
                    throw (error as? FeedError).map(explaining) ?? error
                }
                onOutage(failure)
                try await Task.sleep(for: backoff.nextPause())
            }
        }
    }

    /// - Returns: nil to go on with the next step.
    private nonisolated(nonsending) mutating func perform(_ step: ReaderState.Step) async throws -> Turn? {
        switch step {
        case .readControl:
            let control = try await session.table.control(of: session.name)
            session.update { $0.noteControl(control, at: .now) }
        case .readRecord:
            let (record, revision) = try await session.table.state(session.name)
            try session.update { try $0.noteRecord(record, revision: revision, at: .now) }
        case .send(let request):
            // What is processed is acknowledged even in a cancelled task.
            let isCancellable = request.position == nil || request.isOptional
            do { try await session.send(request, isCancellable: isCancellable) } catch _ where request.isOptional {}
        case .read(let position, let resting):
            return try await read(after: position, resting: resting) ? nil : .nothing
        case .watch(let position):
            let isQuiet = await isQuiet(after: position)
            session.update { $0.noteWatched(isQuiet: isQuiet) }
            return .nothing
        case .deliver(let range): return .delivery(elements[range])
        case .reportPause: return .paused
        case .wait(let end):
            try await Task.sleep(until: min(end, .now + pauses.upperBound))
            return .nothing
        case .fail(let failure): throw failure
        case .end: return .ended
        }
        return nil
    }

    /// - Returns: whether the batch has elements.
    private nonisolated(nonsending) mutating func read(after position: FeedPosition?, resting: Set<Int>) async throws
        -> Bool
    {
        let start = position.map(FeedStart.after) ?? .oldest
        if follower?.events.start != start || follower?.events.resting != resting {
            // A consumer that has acknowledged nothing would silently pass over events that are trimmed while its worker
            // fails. So its first batch is empty, and ends before the oldest events.
            let pinned = await questions.pinning(position, resting: resting)
            guard pinned == position ?? questions.oldest else {
                session.update { $0.noteBatch(BatchPositions(FeedBatch(position: pinned)), items: [], failure: nil) }
                return false
            }
            follower = KindFeed(questions, from: start, types: types, limit: limit, resting: resting)
                .follower(pauses: pauses)
        }
        let batch = try await follower?.next()
        onOutage(follower?.outage)
        guard let batch else { return false }
        let positions = BatchPositions(batch)
        let decoded = decode(batch, positions)
        elements = decoded.elements
        session.update { $0.noteBatch(positions, items: decoded.items, failure: decoded.failure) }
        return !elements.isEmpty
    }

    private nonisolated(nonsending) mutating func isQuiet(after position: FeedPosition) async -> Bool {
        if watcher?.start != position {
            watcher = (position, KindFeed(questions, from: .after(position), types: [], limit: 1).follower())
        }
        do { if try await watcher?.follower.next()?.events.isEmpty ?? true { return true } } catch {}
        watcher = nil
        return false
    }

    /// Adds what to do if the position can no longer be used.
    private func explaining(_ error: FeedError) -> FeedError {
        var error = error
        let reset = "`holdfast consumer reset \(session.name) --to"
        switch error.failure.code {
        case .positionGone:
            error.failure.message += "; \(reset) \(error.oldest?.description ?? "oldest")` goes on there"
        case .positionOfAnotherHistory: error.failure.message += "; \(reset) oldest` does"
        default: break
        }
        return error
    }
}
