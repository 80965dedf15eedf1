internal import Dispatch
internal import HoldfastClient
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

/// Admits the reads that can be long. They have lanes and shares of their own, so that too many of them make the node
/// reject no command. Call these on the request's event loop.
extension APIRequest {
    /// Reads many entities of the route's kind, only while the client waits.
    /// - Throws: `overloaded`, and what `body` throws.
    func scan<Value>(_ body: (KindQuestions) async throws -> Value) async throws -> Value {
        try responder.admission.checkDelay(in: .lists)
        try move(to: .lists, in: .lists)
        // A scan's cost is not known in advance, so all have the size of which two fill the smallest window.
        try await open.waitForTurn([nil: Window.sizeMin / 2])
        let scan = Scan(open)
        return try await body(KindQuestions(target.kind) { await scan.ask($0) })
    }

    /// Reads a page of events, or the first page of a stream, unless the client has disconnected by then.
    /// - Throws: `overloaded`, and what `body` throws.
    func readEvents(_ body: @escaping @Sendable () async throws -> Answer) async throws -> Answer {
        // A browser does not retry a stream that was rejected, and `streamsMax` limits them.
        if !wantsStream { try responder.admission.checkDelay(in: .events) }
        try move(to: .events, in: .events)
        return try await responder.admission.feedThread.run { [open] in
            if open.isGone { throw RequestFailure.abandoned.failure }
            return try await body()
        }
    }

    private func move(to share: Quota.Share, in lane: Lane) throws(GatewayError) {
        let slot = Quota.Slot(share: share)
        try responder.admission.acquire(slot, for: lane)
        open.exchangeSlots(for: slot, in: lane)
    }
}

/// A list or an aggregate that has begun. It only reads, so it ends as soon as nobody waits for it, and otherwise waits
/// for a busy leader.
private final class Scan: RemoteCaller {
    private let request: OpenRequest

    init(_ request: OpenRequest) { self.request = request }

    var isGone: Bool { request.isGone }

    func waitsOutOverload() -> Bool { !isGone }

    func ask(_ question: Request) async -> Response {
        isGone ? .failed(.abandoned) : await request.loop.perform(question, for: self)
    }
}

/// Runs every page and stream of events. A read that waits for a flush or another node does not occupy it.
///
/// Each read encodes up to a thousand events. An event loop reads its sockets only when no task is ready, so a few
/// streams that catch up on a gateway's loop would keep it from reading any command until they are done. One thread is
/// enough, as the journal also reads all feeds on one.
final class FeedThread: TaskExecutor {
    private let thread = DispatchQueue(label: "holdfast.feeds")
    private let jobs = Mutex(WaitQueue<UnownedJob>())
    private let clock = MonotonicClock()

    var delay: Span { jobs.withLock { $0.delay(now: clock.now) } }

    func run<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        try await Task(executorPreference: self) { try await body() }.value
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        jobs.withLock { $0.append(job, now: clock.now) }
        thread.async { [self] in
            jobs.withLock { $0.popOldest() }?.element.runSynchronously(on: asUnownedTaskExecutor())
        }
    }
}

extension RequestFailure {
    static let abandoned = RequestFailure(.notCommitted, .unavailable, "the client has disconnected")
}
