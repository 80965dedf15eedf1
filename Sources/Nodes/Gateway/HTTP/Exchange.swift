internal import HTTPTypes

/// A request that has arrived at least in part, and how far its answer is.
final class Exchange {
    enum Stage {
        /// Nothing has been done to answer it.
        case waiting(RequestHead)
        case working
        case streaming(EventStream)
        /// The rest of the body, if any, is read and dropped.
        case answered
    }

    var stage: Stage
    let fields: RequestFields
    let body: RequestBody
    private(set) var isHead = false
    private(set) var isHTTP10 = false
    /// Whether the connection stays open after the answer.
    var keepsAlive = false
    /// Whether the client waits for `100 Continue` before it sends the body.
    var expectsContinue = false
    /// Whether the request has been read to its end.
    var hasArrived = false
    /// Whether `AnswerHead.start` has been sent ahead of the rest of the answer.
    var isProbed = false
    /// Nil if the request is never rejected for overload.
    private(set) var lane: Lane?
    private var hasSlot = false

    init(_ head: RequestHead, _ responder: Responder) {
        stage = .waiting(head)
        fields = head.fields
        body = RequestBody(head.length, responder)
        isHead = head.method == .head
        isHTTP10 = head.isHTTP10
        keepsAlive = head.keepsAlive
        expectsContinue = head.expectsContinue
        lane = responder.limitedLane(of: head)
    }

    /// For a head that is invalid after these fields. The error response is the connection's last answer.
    init(invalidAfter fields: RequestFields, _ responder: Responder) {
        stage = .working
        self.fields = fields
        body = RequestBody(.known(0), responder)
    }

    /// Counts the request towards the limit of concurrent requests, once.
    /// - Returns: the error to respond with if it is not admitted.
    func acquireSlot(in admission: Admission, isLate: Bool) -> GatewayError? {
        guard !hasSlot else { return nil }
        let refusal = admission.enter(lane, isLate: isLate)
        hasSlot = refusal == nil
        return refusal
    }

    func releaseSlot(in admission: Admission) {
        if hasSlot { admission.leave(lane) }
        hasSlot = false
    }

    func closeStream() { if case .streaming(let stream) = stage { stream.close() } }
}

/// A request's body while it arrives. Used only on its connection's event loop, which completes or fails it.
final class RequestBody {
    typealias Waiter = UnsafeContinuation<Result<[UInt8], GatewayError>, Never>

    /// Nil while more is expected.
    private(set) var result: Result<[UInt8], GatewayError>?
    private var bytes: [UInt8] = []
    private var waiter: Waiter?
    private let bytesMax: Int
    private let memory: Allowance

    fileprivate init(_ length: RequestHead.BodyLength, _ responder: Responder) {
        bytesMax = responder.configuration.bodyBytesMax
        memory = responder.arrivingBytes
        if case .known(let length) = length, length > bytesMax { fail(.bodyTooLarge(bytesMax)) }
    }

    deinit { memory.release(bytes.count) }

    func append(_ part: [UInt8]) {
        guard result == nil else { return }
        guard bytes.count + part.count <= bytesMax else { return fail(.bodyTooLarge(bytesMax)) }
        guard memory.acquire(part.count) else {
            let message =
                "too many bodies are on their way to this node; this attempt had no effect. Send it again later."
            return fail(.overloaded(message).closingConnection())
        }
        // Most bodies are one part, which needs no copy.
        if bytes.isEmpty { bytes = part } else { bytes += part }
    }

    func end() { finish(.success(bytes)) }

    /// Fails the body, as the rest will not arrive or is not wanted.
    func fail(_ error: GatewayError) { finish(.failure(error)) }

    /// Resumes `waiter` with the result, at once if there is one.
    func notify(_ waiter: Waiter) {
        if let result { waiter.resume(returning: result) } else { self.waiter = waiter }
    }

    private func finish(_ result: Result<[UInt8], GatewayError>) {
        guard self.result == nil else { return }
        self.result = result
        // From now on, the limit of concurrent requests bounds its memory.
        memory.release(bytes.count)
        bytes = []
        waiter.take()?.resume(returning: result)
    }
}
