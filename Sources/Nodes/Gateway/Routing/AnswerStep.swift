internal import HoldfastClient
internal import HoldfastNode
internal import HoldfastProtocol
internal import NIOCore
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
        /// Its part of the quota besides the connection's, which `Responder.close` releases.
        var slot: Quota.Slot?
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
    let lane: Lane
    private let admission: Admission
    private let hasLeft = Atomic(false)

    init(
        _ head: RequestHead, _ body: Body, id: String, on loop: GatewayLoop, from connection: ConnectionHandler.Bound?,
        admission: Admission
    ) {
        self.admission = admission
        lane = head.lane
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
            try await take(then(await loop.perform(request, in: lane, for: self)))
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

    func waitsOutOverload() -> Bool { !isGone && admission.mayRetry(in: lane, after: .now - begun) }

    /// Releases the request's slots, and keeps `slot` instead. Call it on the request's event loop.
    func exchangeSlots(for slot: Quota.Slot) {
        admission.release(routing.withLock { exchange(&$0.slot, with: slot) })
        connection?.value.releaseSlot()
    }
}

extension RequestHead {
    /// A batch with a longer body has about thirty commands or more.
    private static let bulkBytes = 2_048

    /// A single command is small, however long its body is.
    var lane: Lane {
        if case .known(let bytes) = length, bytes <= Self.bulkBytes { return .small }
        return target.hasPrefix("/v1/batch") || target.hasPrefix("/v1/atomic") ? .bulk : .small
    }
}
