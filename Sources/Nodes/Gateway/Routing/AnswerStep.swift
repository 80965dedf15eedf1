internal import HoldfastClient
internal import HoldfastProtocol
internal import Synchronization

/// What remains to be done for a request's answer.
///
/// Commands and reads say so step by step instead of awaiting, as a task would cost more than the rest of their work.
enum AnswerStep: Sendable {
    case answer(Answer)
    /// Sends a request to the node, and goes on with its response.
    case call(Request, then: @Sendable (Response) throws -> AnswerStep)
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
        var slot: ShardQuota.Slot?
        /// See `Responder.beginWait`.
        var waiterWeight = 0
        /// Set while a batch or an atomic request counts as running.
        var ticket: Admission.Ticket?
    }

    let head: RequestHead
    let body: Body
    /// As in `X-Request-ID`.
    let id: String
    let loop: GatewayLoop
    /// Nil in an application's own server.
    let connection: ConnectionHandler.Bound?
    let begun = ContinuousClock.now
    let routing = Mutex(Routing())
    let admission: Admission
    private let hasLeft = Atomic(false)
    private let wasRefused = Atomic(false)
    private let queuedMilliseconds = Atomic(0)

    init(
        _ head: RequestHead, _ body: Body, id: String, on loop: GatewayLoop, from connection: ConnectionHandler.Bound?,
        admission: Admission
    ) {
        self.admission = admission
        self.connection = connection
        self.head = head
        self.body = body
        self.id = id
        self.loop = loop
    }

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

    /// If the request has spent its caller's time in the queue, the requests behind it will meet the same end.
    func noteGivingUp() {
        let hasWaited = queuedMilliseconds.load(ordering: .relaxed) > 0
        if hasWaited, routing.withLock({ $0.ticket != nil }) { admission.noteOverload() }
    }

    /// Whether the cluster has kept up with this request so far.
    var wasServed: Bool { !isGone && !wasRefused.load(ordering: .relaxed) }

    func waitsOutOverload() -> Bool {
        wasRefused.store(true, ordering: .relaxed)
        return admission.mayRetry(since: begun, isGone: isGone)
    }

    /// The time for each call to the node, which is shorter if the request has waited for its turn.
    var timeout: Duration { admission.timeout - .milliseconds(queuedMilliseconds.load(ordering: .relaxed)) }

    /// Takes the step once the node has room for this number of commands and queries. It needs no task if it need not
    /// wait.
    func inTurn(size: Int, _ step: AnswerStep) -> AnswerStep {
        let sizes = [routing.withLock { $0.slot?.shard } ?? .unknown: size]
        if startAtOnce(sizes) { return step }
        return .task { [self] in
            try await waitForTurn(sizes)
            return try await take(step)
        }
    }

    func startAtOnce(_ sizes: RequestSizes) -> Bool {
        guard let ticket = admission.startAtOnce(sizes) else { return false }
        routing.withLock { $0.ticket = ticket }
        return true
    }

    func waitForTurn(_ sizes: RequestSizes) async throws(GatewayError) {
        let start = ContinuousClock.now
        let ticket = try await admission.wait(sizes, for: self)
        routing.withLock { $0.ticket = ticket }
        queuedMilliseconds.store(Int((ContinuousClock.now - start) / .milliseconds(1)), ordering: .relaxed)
    }

    /// Frees the room of a batch's requests to one shard, the last of which has got this response.
    func finishPart(in shard: ShardKey, with response: Response) {
        guard let ticket = routing.withLock({ $0.ticket }) else { return }
        let hasResponded = if case .failed(let failure) = response { failure.outcome == .invalid } else { true }
        admission.finish(ticket, in: shard, wasServed: wasServed && hasResponded)
    }
}
