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
final class OpenRequest: Sendable {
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

    init(_ head: RequestHead, _ body: Body, id: String, on loop: GatewayLoop, from connection: ConnectionHandler.Bound?)
    {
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
    func answer(after step: AnswerStep) async -> Answer {
        do { return try await loop.answer(after: step) } catch { return GatewayError(error).answer(requestID: id) }
    }
}
