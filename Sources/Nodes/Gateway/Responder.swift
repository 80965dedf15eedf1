internal import HTTPTypes
internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastTransport
internal import NIOCore
internal import Synchronization
internal import Tracing

/// Answers requests: finds the operation, checks access, calls the handler, and adds common fields, metrics and spans.
/// Owns the state that all requests of a gateway share.
final class Responder: Sendable {
    let backend: any GatewayBackend
    let configuration: GatewayConfiguration
    /// Nil if the port needs no tokens.
    let access: AccessList?
    /// Nil without TLS.
    let security: TransportSecurity?
    let application: ApplicationRoutes
    let kinds: KindNames
    let clocks: ShardClocks
    let connections = OpenConnections()
    /// Watches whether this process can accept more connections.
    let accepting = AcceptWatch()
    let acceptQueue = AcceptQueue()
    let admission: Admission
    /// The memory of bodies being received: a single one may be large, but not all at once.
    let arrivingBytes: Allowance
    let streams: StreamTable
    let durations = RequestDurations()
    let date = DateField()
    /// The bytes of `/openapi.json`, for each part of the API that a token can see.
    let descriptions = Mutex<[DescribedAPI: [UInt8]]>([:])
    /// The scrape of `/metrics` that is in progress.
    let scrape = Mutex<Task<[UInt8], Never>?>(nil)
    private let browsers: BrowserPolicy
    private let isTraced: Bool
    private let requestIDPrefix = hexadecimal(UInt64.random(in: .min ... .max)) + "-"
    private let requestIDCount = Atomic<UInt64>(0)

    /// - Parameter isLoopbackOnly: whether only the loopback address protects it, without tokens or client certificates.
    init(
        _ backend: any GatewayBackend, _ configuration: GatewayConfiguration, access: AccessList?,
        application: ApplicationRoutes, security: TransportSecurity?, isLoopbackOnly: Bool
    ) {
        self.backend = backend
        self.configuration = configuration
        self.access = access
        self.application = application
        self.security = security
        isTraced = configuration.tracer != nil
        kinds = KindNames(backend)
        clocks = ShardClocks(backend)
        admission = Admission(configuration, backend)
        arrivingBytes = Allowance(configuration.arrivingBytesMax)
        streams = StreamTable(limit: configuration.streamsMax)
        browsers = BrowserPolicy(
            origins: configuration.origins, methods: (HTTPOperation.all + application.operations).allowedMethods,
            checksHost: isLoopbackOnly)
    }

    /// How often the file of tokens is checked. A revoked token works for at most five seconds.
    private static let tokensSeconds = 4

    /// Does the work of each second until the task is cancelled.
    func tick() async {
        for second in 1... {
            guard (try? await Task.sleep(for: .seconds(1))) != nil else { return }
            if second % Self.tokensSeconds == 0 { access?.reload() }
            // Streams check whether their tokens are still valid.
            streams.tick()
            date.tick()
            acceptQueue.tick()
        }
    }

    /// Nil if the request is never rejected for overload. Operators and probes must get through, and so must preflight
    /// requests, as a page cannot see why its browser's preflight failed.
    func limitedLane(of head: RequestHead) -> Lane? {
        guard head.method != .options else { return nil }
        let isOfEntities = head.target.withBytes { path in
            path.starts(withText: "/v1/entities/") || path.starts(withText: "/v1/batch")
                || path.starts(withText: "/v1/atomic") || path.starts(withText: "/v1/aggregates/")
        }
        return isOfEntities || application.serves(head.target) ? head.lane : nil
    }

    /// Counts the request among those to its entity's shard, until it is closed.
    func acquireSlot(of kind: String, _ id: [UInt8], for request: OpenRequest) throws(GatewayError) {
        // Its connection has already counted it in the total.
        let lane = request.lane
        let slot = try admission.acquire(.init(ofRequestsIn: lane), count: 0, inShardOf: kind, id, for: lane)
        request.routing.withLock { $0.slot = slot }
    }

    // MARK: Answers

    /// Begins to answer a request. The caller takes the steps from `firstStep`, and passes their answer to `close`.
    func open(
        _ head: RequestHead, _ body: OpenRequest.Body, on loop: GatewayLoop,
        from connection: ConnectionHandler.Bound? = nil
    ) -> OpenRequest {
        OpenRequest(head, body, id: requestID(head.fields), on: loop, from: connection, admission: admission)
    }

    func firstStep(of request: OpenRequest) -> AnswerStep {
        if let preflight = browsers.preflight(request.head) {
            request.routing.withLock { $0.label = "preflight" }
            return .answer(preflight)
        }
        guard isTraced, let tracer = configuration.tracer else { return request.step { try route(request) } }
        // A span belongs to a task.
        return .task { [self] in
            await Self.inSpan(request, tracer) { await request.answer(after: request.step { try route(request) }) }
        }
    }

    /// Counts a request whose commands are answered among the waiters instead. Its slots are then free for others, as
    /// its wait may last as long as a receiver is away.
    /// - Returns: when the wait ends; now, if there are too many waiters.
    func beginWait(of request: OpenRequest, seconds: UInt64, commands: Int = 1) -> ContinuousClock.Instant {
        request.endTurn()
        // A batch keeps all its results in memory.
        guard let slot = admission.acquireIfFree(.waiters, count: 1 + commands / 100) else { return .now }
        request.exchangeSlots(for: slot, in: request.lane)
        return .now + .seconds(seconds)
    }

    /// Counts the request as answered, and completes its answer.
    func close(_ request: OpenRequest, with answer: consuming Answer) -> Answer {
        let routing = request.routing.withLock { $0 }
        admission.release(routing.slot)
        if routing.ticket != nil { request.endTurn(hasFailed: answer.status.kind == .serverError) }
        durations.record(routing.label, answer.status, request.elapsed)
        return complete(answer, request.id, request.head.fields)
    }

    /// The answer to a request that is refused without further processing.
    /// - Parameter fields: the request's fields that have arrived.
    func refusal(_ error: GatewayError, of fields: RequestFields) -> Answer {
        let id = requestID(fields)
        durations.record("refused", error.status, .zero)
        return complete(error.answer(requestID: id), id, fields)
    }

    /// The id to find a request by in answers and logs: the client's key, or a generated one.
    private func requestID(_ fields: RequestFields) -> String {
        fields.withValidKey { String(decoding: UnsafeBufferPointer(rebasing: $0), as: UTF8.self) }
            ?? requestIDPrefix + String(requestIDCount.wrappingAdd(1, ordering: .relaxed).newValue)
    }

    private func complete(_ answer: consuming Answer, _ requestID: String, _ fields: RequestFields) -> Answer {
        browsers.share(&answer, with: fields)
        answer.headFields.complete(requestID: requestID)
        return answer
    }

    // MARK: Routing

    private func route(_ request: OpenRequest) throws -> AnswerStep {
        let head = request.head
        if head.target.count == 1, head.target[0] == UInt8(ascii: "*"), head.method == .options {
            return .answer(try Self.otherMethod(.options, than: HTTPOperation.all + application.operations))
        }
        try Self.checkImplemented(head.method)
        let target = try RequestTarget.parse(head.target, or: application.routes)
        if let names = target.name.isEmpty ? KindNames.Names.none : kinds.knownNames(of: target.kind) {
            return try route(request, to: target, names)
        }
        return .task { [self] in
            try await request.take(route(request, to: target, await kinds.names(of: target.kind)))
        }
    }

    private func route(_ open: OpenRequest, to target: RequestTarget, _ names: KindNames.Names) throws -> AnswerStep {
        let head = open.head
        var operations: [HTTPOperation] { target.route.operations(named: target.name, names) }
        let method = head.method == .head ? .get : head.method
        let operation = target.route.operation(method, named: target.name, names)
        if let label = (operation ?? operations.first)?.label { open.routing.withLock { $0.label = label } }
        let caller = try authorize(head, target, for: operation ?? target.route.leastRestricted)
        guard let operation else { return .answer(try Self.otherMethod(head.method, than: operations)) }
        if !operation.allowsForeignPages { try browsers.checkOrigin(head) }
        try operation.check(target.query)
        let request = APIRequest(open, target: target, caller: caller, responder: self)
        if operation.body != nil { try request.checkMediaType() }
        if operation.isLimitedByShard { try acquireSlot(of: target.kind, target.id, for: open) }
        return try operation.firstStep(request)
    }

    /// - Returns: nil if no token is needed.
    private func authorize(_ head: RequestHead, _ target: RequestTarget, for operation: HTTPOperation) throws
        -> AccessCaller?
    {
        try browsers.checkHost(head)
        var caller: AccessCaller?
        if let access, let role = operation.role {
            caller = try head.fields.withValue(of: .authorization) { (value) throws(GatewayError) in
                try access.admit(value, for: role)
            }
            try caller?.limits.check(
                kind: target.kind.isEmpty ? nil : target.kind, id: target.hasID ? target.id : nil, name: target.name,
                operation.scope)
        }
        try Self.checkUnreserved(target.kind)
        return caller
    }

    static func checkUnreserved(_ kind: String) throws(Failure) {
        guard StableName.isReserved(kind) else { return }
        let hint = kind == ConsumerRecord.kind ? "; GET /v1/consumers shows what it keeps" : ""
        throw Failure(
            .unknownKind, "“\(kind)” is reserved for the cluster's own records, which HTTP does not serve" + hint)
    }

    /// `OPTIONS` gets the allowed methods as an answer, other methods as an error (RFC 9110 §9.3.7).
    private static func otherMethod(_ method: HTTPRequest.Method, than operations: [HTTPOperation]) throws(GatewayError)
        -> Answer
    {
        let allowed = operations.allowedMethods
        if method == .options { return Answer(status: .noContent, fields: [.allow: allowed + ", OPTIONS"]) }
        throw GatewayError(
            .methodNotAllowed, "method-not-allowed", "this path does not take \(method.rawValue); use \(allowed)",
            fields: [.allow: allowed])
    }

    private static func checkImplemented(_ method: HTTPRequest.Method) throws(GatewayError) {
        switch method {
        case .post, .get, .head, .put, .patch, .delete, .options, .trace: return
        // A registered method that no operation uses.
        case _ where method.rawValue == "QUERY": return
        case .connect:
            throw GatewayError(.notImplemented, "not-implemented", "this server is not a proxy, so it refuses CONNECT")
        default:
            let allowed = HTTPOperation.all.allowedMethods
            throw GatewayError(
                .notImplemented, "not-implemented",
                "the method \(method.rawValue.prefix(40)) is not known; use \(allowed)", fields: [.allow: allowed])
        }
    }

    // MARK: Tracing

    /// Creates the request's span within the client's trace (W3C Trace Context, if the tracer supports it).
    private static func inSpan(_ request: OpenRequest, _ tracer: any Tracer, _ body: () async -> Answer) async -> Answer
    {
        let head = request.head
        var context = InstrumentationContext.current ?? .topLevel
        tracer.extract(head.fields, into: &context, using: FieldsExtractor())
        return await tracer.withAnySpan(head.method.rawValue, context: context, ofKind: .server) { span in
            let answer = await body()
            let route = request.routing.withLock { $0.label }
            // The route, not the path: span names should come from a fixed set, and the path names an entity.
            span.operationName = "\(head.method.rawValue) \(route)"
            span.attributes.set("http.request.method", value: .string(head.method.rawValue))
            span.attributes.set("http.route", value: .string(route))
            span.attributes.set("http.response.status_code", value: .int64(Int64(answer.status.code)))
            if answer.status.code >= 500 { span.setStatus(SpanStatus(code: .error)) }
            return answer
        }
    }

    struct FieldsExtractor: Extractor {
        func extract(key: String, from fields: RequestFields) -> String? { fields[named: key] }
    }
}
