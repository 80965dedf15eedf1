package import HoldfastEntities
internal import HoldfastProtocol
internal import HoldfastTransport

/// Events that are read page by page. The value remembers how far it has read.
package protocol FollowedEvents: Sendable {
    associatedtype Page: Sendable

    /// Reads the next page, which may be empty.
    /// - Parameter isFresh: whether to ask the leaders instead of the nearest replicas.
    mutating func read(isFresh: Bool) async throws -> (page: Page, isEmpty: Bool, hasMore: Bool)
    /// Asks the leaders whether they have more than has been read.
    func isBehind() async throws -> Bool
}

/// Follows events for feeds, consumers, read models, `events follow` and HTTP streams.
///
/// - Each read resumes after the last page that was returned, whatever has failed in between.
/// - A temporary failure is returned as no page, and tried again by the next call. Other errors are thrown.
/// - Reads go to the nearest replicas, which is cheap. A replica that is cut off or has a stalled disk reports that
///   nothing has happened, so the follower asks the leaders every few seconds, and reads from them while it is behind.
package struct Follower<Events: FollowedEvents>: Sendable {
    package static var checkInterval: Duration { .seconds(5) }

    /// The events after the last page that was returned.
    package private(set) var events: Events
    /// Whether more events existed when the last page was read.
    package private(set) var hasMore = false
    /// The temporary failure that the last call has met, even if a replica could still provide a page.
    package private(set) var outage: Failure?
    /// Whether the last call has tried in vain to ask the leaders.
    package private(set) var isCutOff = false

    private let readsAhead: Bool
    private let checkInterval: Duration
    private var backoff: Backoff?
    private var nextRead: ContinuousClock.Instant?
    private var nextCheck = ContinuousClock.now
    private var isFresh = false
    private var ahead: ReadAhead<Read>?

    private struct Read: Sendable {
        var rest: Events
        var page: Events.Page
        var isEmpty: Bool
        var hasMore: Bool
    }

    /// - Parameters:
    ///   - pauses: between reads at the end of the events; they grow while nothing happens. Nil if the caller waits.
    ///   - readsAhead: whether to read one further page while the caller processes the current one.
    package init(
        _ events: Events, pauses: ClosedRange<Duration>?, readsAhead: Bool,
        checkInterval: Duration = Self.checkInterval
    ) {
        self.events = events
        self.readsAhead = readsAhead
        self.checkInterval = checkInterval
        backoff = pauses.map(Backoff.init(pauses:))
        scheduleCheck()
    }

    /// Continues with these events, instead of those after the last page.
    package mutating func resume(with events: Events) {
        self.events = events
        ahead = nil
    }

    /// The next page, after a pause if the last one was at the end; nil during an outage.
    package nonisolated(nonsending) mutating func next() async throws -> Events.Page? {
        try Task.checkCancellation()
        if let nextRead, nextRead > .now { try await Task.sleep(until: nextRead) }
        (outage, isCutOff) = (nil, false)
        if !hasMore, nextCheck <= .now { await askLeaders() }
        var read: Read?
        do {
            if let ahead = ahead.take() {
                read = try await ahead.value
            } else {
                read = try await Self.read(events, isFresh: isFresh)
            }
        } catch {
            guard let failure = Failure.of(error), failure.isTemporary else { throw error }
            outage = failure
        }
        events = read?.rest ?? events
        hasMore = read?.hasMore ?? false
        isFresh = isFresh && hasMore
        if read?.isEmpty == false { backoff?.reset() }
        nextRead = nil
        if !hasMore, let pause = backoff?.nextPause() { nextRead = .now + pause }
        if hasMore, readsAhead {
            ahead = ReadAhead { [events, isFresh] in try await Self.read(events, isFresh: isFresh) }
        }
        return read?.page
    }

    /// Without leaders, the nearest replicas may still have unread events. A lasting error is left to that read.
    private nonisolated(nonsending) mutating func askLeaders() async {
        do { isFresh = try await events.isBehind() } catch {
            isCutOff = true
            if let failure = Failure.of(error), failure.isTemporary { outage = failure }
        }
        scheduleCheck()
    }

    /// Counts from the end of a check, so that a slow one leaves time for other reads. The interval varies, because
    /// many readers may have started together.
    private mutating func scheduleCheck() { nextCheck = .now + checkInterval * Double.random(in: 0.8...1) }

    private static func read(_ events: Events, isFresh: Bool) async throws -> Read {
        var rest = events
        let (page, isEmpty, hasMore) = try await rest.read(isFresh: isFresh)
        return Read(rest: rest, page: page, isEmpty: isEmpty, hasMore: hasMore)
    }
}

/// A read in the background. It is cancelled with the task that waits for it, and when it is no longer referenced.
private final class ReadAhead<Value: Sendable>: Sendable {
    private let task: Task<Value, any Error>

    init(_ read: @escaping @Sendable () async throws -> Value) { task = Task(operation: read) }

    deinit { task.cancel() }

    var value: Value {
        get async throws {
            try await withTaskCancellationHandler {
                try await task.value
            } onCancel: {
                task.cancel()
            }
        }
    }
}
