internal import HTTPTypes

/// A request that has arrived at least in part, and how far its answer is.
final class Exchange {
    enum Stage {
        /// Nothing has been done to answer it.
        case waiting
        case working
        case streaming(EventStream)
        /// The rest of the body, if any, is read and dropped.
        case answered
    }

    var stage: Stage
    /// Nil if it is invalid.
    let head: RequestHead?
    /// The fields of an invalid head, as far as they were valid.
    private var validFields = RequestFields()
    var body: RequestBody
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
        stage = .waiting
        self.head = head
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
        head = nil
        validFields = fields
        body = RequestBody(.known(0), responder)
    }

    var fields: RequestFields { head?.fields ?? validFields }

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
struct RequestBody: ~Copyable {
    typealias Waiter = UnsafeContinuation<Result<[UInt8], GatewayError>, Never>

    private enum State {
        case arriving, whole
        indirect case failed(GatewayError)
    }

    private var state = State.arriving
    private var bytes: [UInt8] = []
    private var waiter: Waiter?
    private let bytesMax: Int
    private let memory: Allowance

    fileprivate init(_ length: RequestHead.BodyLength, _ responder: Responder) {
        bytesMax = responder.configuration.bodyBytesMax
        memory = responder.arrivingBytes
        if case .known(let length) = length, length > bytesMax { state = .failed(.bodyTooLarge(bytesMax)) }
    }

    deinit { if case .arriving = state { memory.release(bytes.count) } }

    var isArriving: Bool { if case .arriving = state { true } else { false } }
    /// Nil unless all of it has arrived.
    var whole: [UInt8]? { if case .whole = state { bytes } else { nil } }

    mutating func append(_ part: [UInt8]) {
        guard isArriving else { return }
        guard bytes.count + part.count <= bytesMax else { return fail(.bodyTooLarge(bytesMax)) }
        guard memory.acquire(part.count) else {
            let message =
                "too many bodies are on their way to this node; this attempt had no effect. Send it again later."
            return fail(.overloaded(message).closingConnection())
        }
        // Most bodies are one part, which needs no copy.
        if bytes.isEmpty { bytes = part } else { bytes += part }
    }

    mutating func end() { finish(.whole) }

    /// Fails the body, as the rest will not arrive or is not wanted.
    mutating func fail(_ error: GatewayError) { finish(.failed(error)) }

    /// Resumes `waiter` with the result, at once if there is one.
    mutating func notify(_ waiter: Waiter) {
        switch state {
        case .arriving: self.waiter = waiter
        case .whole: waiter.resume(returning: .success(bytes))
        case .failed(let error): waiter.resume(returning: .failure(error))
        }
    }

    private mutating func finish(_ result: State) {
        guard isArriving else { return }
        state = result
        // From now on, the limit of concurrent requests bounds its memory.
        memory.release(bytes.count)
        if case .failed = result { bytes = [] }
        if let waiter = waiter.take() { notify(waiter) }
    }
}
