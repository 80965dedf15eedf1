internal import HoldfastClient
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import NIOCore
internal import Synchronization

/// What remains to be done for a request's answer.
///
/// Commands and reads say so step by step instead of awaiting, as a task would cost more than the rest of their work.
enum AnswerStep: Sendable {
    typealias Continuation = @Sendable (Response) throws -> AnswerStep

    case answer(Answer)
    /// Sends a request to the node, and goes on with its response.
    case call(Request, then: Continuation)
    /// Anything else that waits.
    case task(@Sendable () async throws -> Answer)
}

/// A request from `Responder.open` until `Responder.close`.
final class OpenRequest: RemoteCaller {
    enum Body {
        case arrived([UInt8])
        case awaited(@Sendable () async throws(GatewayError) -> [UInt8])
    }

    /// What routing has found so far.
    struct Routing {
        /// The route in metrics and spans.
        var label = "none"
        /// Its part of the quota besides the connection's, which `Responder.close` releases.
        var slot: Quota.Slot?
        /// A read moves to another lane once its route is known.
        var lane: Lane
        /// Set while it has room in its lane's window.
        var ticket: Window.Ticket?
    }

    let head: RequestHead
    let body: Body
    /// As in `X-Request-ID`.
    let id: String
    let loop: GatewayLoop
    /// Nil in an application's own server.
    let connection: ConnectionHandler.Bound?
    let begun = MonotonicClock().now
    let routing: Mutex<Routing>
    private let admission: Admission
    private let hasLeft = Atomic(false)
    private let wasRefused = Atomic(false)
    private let queuedMilliseconds = Atomic(0)

    init(
        _ head: RequestHead, _ body: Body, id: String, on loop: GatewayLoop, from connection: ConnectionHandler.Bound?,
        admission: Admission
    ) {
        self.admission = admission
        routing = Mutex(Routing(lane: head.lane))
        self.connection = connection
        self.head = head
        self.body = body
        self.id = id
        self.loop = loop
    }

    var elapsed: Span { MonotonicClock().now - begun }

    /// The step that `next` returns, or the answer to what it throws.
    func step(_ next: () throws -> AnswerStep) -> AnswerStep {
        do { return try next() } catch { return .answer(GatewayError(error).answer(requestID: id)) }
    }

    /// Takes this step and the following ones in the current task.
    func take(_ step: AnswerStep) async throws -> Answer {
        switch step {
        case .answer(let answer): answer
        case .call(let request, let then):
            try await take(then(await loop.perform(request, for: self, within: timeout)))
        case .task(let work): try await work()
        }
    }

    /// The same, with an error as the answer.
    func answer(after step: AnswerStep) async -> Answer {
        do { return try await take(step) } catch { return GatewayError(error).answer(requestID: id) }
    }

    // MARK: Overload

    var isGone: Bool { hasLeft.load(ordering: .relaxed) }

    func noteDisconnection() { hasLeft.store(true, ordering: .relaxed) }

    var lane: Lane { routing.withLock { $0.lane } }

    /// Call it when the client disconnects before it has a response. That is evidence of load only if the request has
    /// depended on a queue, which the others of its lane may still be in.
    func noteGivingUp() {
        let (lane, hasTicket) = routing.withLock { ($0.lane, $0.ticket != nil) }
        if hasTicket || lane == .events { admission.noteGivingUp(in: lane) }
    }

    func waitsOutOverload() -> Bool {
        wasRefused.store(true, ordering: .relaxed)
        return admission.mayRetry(in: lane, after: elapsed, isGone: isGone)
    }

    /// Releases the request's slots, and keeps `slot` instead. Call it on the request's event loop.
    func exchangeSlots(for slot: Quota.Slot, in lane: Lane) {
        routing.withLock { $0.lane = lane }
        admission.release(routing.withLock { exchange(&$0.slot, with: slot) })
        connection?.value.releaseSlot()
    }

    /// The time for each call to the node, which is shorter if the request has waited for its turn.
    var timeout: Duration {
        let queued = queuedMilliseconds.load(ordering: .relaxed)
        return queued == 0 ? admission.timeout : admission.timeout - .milliseconds(queued)
    }

    /// Takes the step once the window has room for this number of commands. It needs no task if it need not wait.
    func inTurn(size: Int, _ step: AnswerStep) -> AnswerStep {
        let sizes: Window.Sizes = [routing.withLock { $0.slot?.shard }: size]
        if startAtOnce(sizes) { return step }
        return .task { [self] in
            try await waitForTurn(sizes)
            return try await take(step)
        }
    }

    private func startAtOnce(_ sizes: Window.Sizes) -> Bool {
        guard let ticket = admission.startAtOnce(sizes, in: lane) else { return false }
        routing.withLock { $0.ticket = ticket }
        return true
    }

    func waitForTurn(_ sizes: Window.Sizes) async throws(GatewayError) {
        if startAtOnce(sizes) { return }
        let start = ContinuousClock.now
        let ticket = try await admission.wait(sizes, in: lane, for: self)
        routing.withLock { $0.ticket = ticket }
        queuedMilliseconds.store(Int((ContinuousClock.now - start) / .milliseconds(1)), ordering: .relaxed)
    }

    private var wasServed: Bool { !isGone && !wasRefused.load(ordering: .relaxed) }

    /// Frees its room in the window.
    func endTurn(hasFailed: Bool = false) {
        guard let ticket = routing.withLock({ $0.ticket.take() }) else { return }
        admission.finish(ticket, in: lane, wasServed: wasServed && !hasFailed)
    }

    /// Frees the room of a batch's requests to one shard, the last of which has got this response.
    func endTurn(in shard: Int?, with response: Response) {
        guard let ticket = routing.withLock({ $0.ticket }) else { return }
        let hasResponded = if case .failed(let failure) = response { failure.outcome == .invalid } else { true }
        admission.finish(ticket, in: lane, shards: [shard], wasServed: wasServed && hasResponded)
    }
}

extension RequestHead {
    /// A batch with a longer body has about thirty commands or more.
    private static let bulkBytes = 2_048

    /// A single command is small, however long its body is.
    var lane: Lane {
        if case .known(let bytes) = length, bytes <= Self.bulkBytes { return .small }
        return target.withBytes { $0.starts(withText: "/v1/batch") || $0.starts(withText: "/v1/atomic") }
            ? .bulk : .small
    }
}
