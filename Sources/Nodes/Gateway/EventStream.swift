internal import HTTPTypes
internal import HoldfastClient
internal import HoldfastProtocol
internal import Synchronization

/// Sends events as server-sent events (WHATWG HTML, §9.2): first the existing ones, then new ones as they happen.
///
/// The node's own replicas announce new events. The stream also looks once a second, for shards without a replica on
/// this node. A client that does not read only delays its own stream, for which nothing is buffered.
///
/// If its `Follower` cannot reach the leaders and this node is not ready, the stream ends for a client that has asked
/// for failover. Other streams stay open, because a browser's `EventSource` stops for good if its next request gets an
/// error status.
final class EventStream: Sendable {
    static let fields: HTTPFields = [
        .contentType: "text/event-stream", .cacheControl: "no-store", .init("X-Accel-Buffering")!: "no",
    ]
    /// How soon a client reconnects.
    private static let retryMilliseconds = 1_000

    private let request: APIRequest
    private let events: any StreamedEvents
    private let key: UInt64
    private let wakes: AsyncStream<Void>

    /// Whether an `Accept` field asks for a stream.
    static func isAccepted(by accept: String?) -> Bool { mediaRange(in: accept) != nil }

    /// Whether the client keeps reconnecting after errors, and so prefers the end of a stream to a stalled one.
    static func isFailoverRequested(by accept: String?) -> Bool {
        mediaRange(in: accept)?.contains("failover=true") ?? false
    }

    /// The media type and the parameters with which an `Accept` field asks for a stream.
    private static func mediaRange(in accept: String?) -> [Substring]? {
        accept?.lowercased().filter { $0 != " " && $0 != "\t" }.split(separator: ",")
            .map { $0.split(separator: ";") }
            .first { parts in
                // A weight of 0 means “not acceptable” (RFC 9110 §12.4.2).
                parts.first == "text/event-stream"
                    && !parts.contains { $0.hasPrefix("q=0") && $0.dropFirst(3).allSatisfy { "0.".contains($0) } }
            }
    }

    /// The stream counts towards `streamsMax` until it is closed or deallocated.
    static func answer(_ request: APIRequest, with events: some StreamedEvents) throws(GatewayError) -> Answer {
        Answer(
            status: .ok, fields: fields,
            body: request.method == .head ? .bytes([]) : .stream(try EventStream(request, events)))
    }

    private init(_ request: APIRequest, _ events: any StreamedEvents) throws(GatewayError) {
        guard let opened = request.responder.streams.open() else { throw .tooManyStreams }
        self.request = request
        self.events = events
        (key, wakes) = opened
    }

    deinit { close() }

    func close() { request.responder.streams.close(key) }

    /// Writes until the stream is closed, the token is revoked or changed, or the events can no longer be read. The
    /// client then gets the reason when it reconnects.
    /// - Throws: what `send` throws.
    func write(_ send: (_ bytes: [UInt8]) async throws -> Void) async throws {
        let stopWatching = await request.backend.watch(events.watched) { [table = request.responder.streams, key] in
            table.wake(key)
        }
        defer {
            stopWatching()
            close()
        }
        let interval = Duration.seconds(request.responder.configuration.heartbeatSeconds)
        var wakes = wakes.makeAsyncIterator()
        try await send(Array("retry: \(Self.retryMilliseconds)\n\n".utf8))
        var written = ContinuousClock.now
        var follower = Follower(
            QueuedEvents(unread: events, thread: request.responder.admission.feedThread), pauses: nil,
            readsAhead: false,
            checkInterval: min(max(interval, .seconds(1)), Follower<QueuedEvents>.checkInterval))
        let wantsFailover = Self.isFailoverRequested(by: request.fields[.accept])
        while true {
            let text: [UInt8]
            do { text = try await follower.next() ?? [] } catch { return }
            guard request.isStillAuthorized else { return }
            // A heartbeat also while there are commits, as a filter may hide all of them.
            if !text.isEmpty || ContinuousClock.now - written >= interval {
                try await send(text.isEmpty ? follower.events.unread.heartbeat : text)
                written = .now
            }
            if wantsFailover, follower.isCutOff, await !request.backend.obstacles(to: .all).isEmpty { return }
            if follower.hasMore { continue }
            if await wakes.next() == nil { return }
            if let time = events.gatheringTime, (try? await Task.sleep(for: time)) == nil { return }
        }
    }
}

/// A stream's events, which are read on the feed thread.
private struct QueuedEvents: FollowedEvents {
    var unread: any StreamedEvents
    let thread: FeedThread

    mutating func read(isFresh: Bool) async throws -> (page: [UInt8], isEmpty: Bool, hasMore: Bool) {
        let (rest, read) = try await thread.run { [unread] in
            var rest = unread
            let read = try await rest.next(isFresh: isFresh)
            return (rest, read)
        }
        unread = rest
        return (read.text, read.text.isEmpty, read.hasMore)
    }

    func isBehind() async throws -> Bool {
        try await thread.run { [unread] in try await unread.isBehind() }
    }
}

extension APIRequest {
    var wantsStream: Bool { EventStream.isAccepted(by: fields[.accept]) }

    /// Where a stream continues after its client has reconnected.
    var lastEventID: String? { wantsStream ? fields[.lastEventID].flatMap { $0.isEmpty ? nil : $0 } : nil }
}

extension [UInt8] {
    /// Appends a server-sent event.
    /// - Parameter json: compact, so that it is a single line.
    mutating func appendEvent(id: String?, json: [UInt8]) {
        if let id { self += "id: \(id)\n".utf8 }
        self += "data: ".utf8
        self += json
        self += [0x0A, 0x0A]
    }
}

/// The events of a stream, which remembers how far it has read.
protocol StreamedEvents: Sendable {
    /// The entity or kind whose commits wake the stream.
    var watched: WatchedEntity { get }
    /// What to send after a time without events.
    var heartbeat: [UInt8] { get }
    /// How long to wait for further events after a commit.
    var gatheringTime: Duration? { get }
    /// The next events as text: empty if there are none.
    /// - Parameter isFresh: whether to ask the leaders instead of the nearest replicas.
    mutating func next(isFresh: Bool) async throws -> (text: [UInt8], hasMore: Bool)
    /// Whether the leaders have more than the stream has read.
    func isBehind() async throws -> Bool
}

/// The open event streams: wakes, counts and ends them.
final class StreamTable: Sendable {
    private struct State {
        var streams: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var next: UInt64 = 1
        var hasEnded = false
    }

    private let state = Mutex(State())
    private let limit: Int

    init(limit: Int) { self.limit = limit }

    var count: Int { state.withLock { $0.streams.count } }

    /// Nil if the limit is reached or the gateway shuts down.
    func open() -> (key: UInt64, wakes: AsyncStream<Void>)? {
        // Keeps only the newest wake-up, as each one makes the stream look for all new events.
        let (wakes, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let key: UInt64? = state.withLock { state in
            guard !state.hasEnded, state.streams.count < limit else { return nil }
            state.next += 1
            state.streams[state.next] = continuation
            return state.next
        }
        return key.map { ($0, wakes) }
    }

    /// Makes the stream look for new events.
    func wake(_ key: UInt64) {
        let continuation = state.withLock { $0.streams[key] }
        continuation?.yield()
    }

    /// Removes a stream after it has ended.
    func close(_ key: UInt64) {
        let continuation = state.withLock { $0.streams.removeValue(forKey: key) }
        continuation?.finish()
    }

    /// Wakes all streams, once a second.
    func tick() {
        for continuation in state.withLock({ Array($0.streams.values) }) { continuation.yield() }
    }

    /// Ends all streams and accepts no new ones.
    func end() {
        let all = state.withLock { state in
            state.hasEnded = true
            defer { state.streams = [:] }
            return Array(state.streams.values)
        }
        for continuation in all { continuation.finish() }
    }
}
