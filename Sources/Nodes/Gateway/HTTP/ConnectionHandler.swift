internal import HTTPTypes
internal import HoldfastNode
internal import HoldfastProtocol
internal import NIOCore

/// Handles one connection: reads a request, takes the steps to its answer on the connection's event loop, writes the
/// answer, and continues with the next request.
///
/// After an event, `parse` moves input into the current `Exchange`, and `advance` starts the work on it, closes the
/// connection or reads on. Pipelined requests stay in the input buffer until the previous answer is written.
///
/// Limits are enforced here, right after reading: under overload, refusing a request must cost much less than answering
/// it. Every wait for the client has a time limit.
final class ConnectionHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A connection only moves down this list.
    private enum State: Comparable {
        case open
        /// The gateway shuts down, so the current request is the last. A new connection still gets its first: a proxy
        /// cannot tell whether a request that it has sent took effect, so it must not send it to another node.
        case draining
        /// The input is invalid or too slow, so nothing more is parsed. The answer to it is the last.
        case failed
        /// The last answer is written, and further input is dropped.
        case closing
    }

    private let responder: Responder
    private let loop: GatewayLoop
    private var channel: ObjectIdentifier?
    /// Nil once the connection has ended.
    private var context: ChannelHandlerContext?
    /// This handler for other tasks, as long as `context` is set.
    private var bound: Bound?
    /// As the channel last reported it. Asking the channel takes a lock.
    private var isWritable = true
    private var state = State.open
    // No access to these three calls back into this handler, so the checks at run time would only cost time.
    @exclusivity(unchecked) private var parser: RequestParser
    /// Bytes that are not parsed yet.
    @exclusivity(unchecked) private var input = ByteBuffer()
    @exclusivity(unchecked) private var exchange: Exchange?
    /// Whether no request has begun yet.
    private var isNew = true
    /// Whether the first request has waited long before the connection was accepted, and is not answered yet.
    private var isLate = false
    /// The request that is being answered. It can outlive the connection.
    private var current: OpenRequest?
    private var isWorking: Bool { current != nil }
    /// Keeps `parse` from being entered again when it finishes an exchange.
    private var isParsing = false
    /// Whether bytes have arrived since the last `channelReadComplete`.
    private var hasRead = false
    private var isReadPaused = false
    /// Whether the client has closed its sending side. Requests in `input` are still answered.
    private(set) var isInputClosed = false

    /// When the current request, idle time or wait for the client's close began.
    private var waitingSince: NIODeadline
    private var lastInput: NIODeadline
    /// The number of unsent bytes, and since when it has not changed.
    private var unsent: (bytes: Int, since: NIODeadline)

    init(_ responder: Responder, on loop: GatewayLoop) {
        self.responder = responder
        self.loop = loop
        waitingSince = loop.now
        lastInput = waitingSince
        unsent = (0, waitingSince)
        let configuration = responder.configuration
        parser = RequestParser(
            bytesMax: configuration.headerBytesMax, fieldsMax: configuration.headerFieldsMax,
            bodyBytesMax: configuration.bodyBytesMax)
    }

    // MARK: The connection

    func handlerAdded(context: ChannelHandlerContext) {
        guard responder.connections.add(context.channel) else { return context.close(promise: nil) }
        self.context = context
        bound = Bound(self, eventLoop: context.eventLoop)
        isWritable = context.channel.isWritable
        channel = ObjectIdentifier(context.channel)
        isLate = responder.acceptQueue.noteAccepted(context.channel)
        loop.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        bound = nil
        loop.remove(self)
        abandon()
        if !isWorking { unregister() }
    }

    private func unregister() {
        if let channel { responder.connections.remove(channel) }
        channel = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        abandon()
        context.fireChannelInactive()
    }

    /// Called when the connection has ended. Its request is dropped wherever it has to wait before it is decided.
    private func abandon() {
        current?.noteDisconnection()
        guard let exchange = exchange.take() else { return }
        // Only a caller that has got no response has given up.
        if case .working = exchange.stage {
            current?.noteGivingUp()
            // A probe gives up after any short pause, so it says nothing about the load.
            if isLate, exchange.lane != nil { responder.acceptQueue.shorten() }
        }
        exchange.releaseSlot(in: responder.admission)
        exchange.body.fail(.incomplete)
        exchange.closeStream()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case let event as ChannelEvent where event == .inputClosed:
            isInputClosed = true
            if state == .closing { return context.close(promise: nil) }
            guard let exchange else { return advance() }
            if !exchange.hasArrived { failBody(.incomplete) }
            if isLate || loop.now - waitingSince > Self.probeDelay { probe(exchange) }
            exchange.closeStream()
        case is ChannelShouldQuiesceEvent:
            state = max(state, .draining)
            advance()
        default: context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard state != .closing else { return }
        hasRead = true
        var bytes = Self.unwrapInboundIn(data)
        lastInput = loop.now
        if exchange == nil, !parser.isWithinHead(input) { waitingSince = lastInput }
        if input.readableBytes == 0 { input = bytes } else { input.writeBuffer(&bytes) }
        parse()
    }

    /// Usually a whole request has arrived by now. If not, its head may be enough for an answer.
    func channelReadComplete(context: ChannelHandlerContext) {
        // NIO also calls this at the end of the input, and then asserts that no answer has closed the channel.
        if hasRead {
            hasRead = false
            advance()
            loop.runReadyTasks()
        }
        context.fireChannelReadComplete()
    }

    func read(context: ChannelHandlerContext) {
        isReadPaused = input.readableBytes > 0 && !mayParse && state != .closing
        if !isReadPaused { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isWritable = context.channel.isWritable
        if isWritable {
            parse()
            advance()
        }
        context.fireChannelWritabilityChanged()
    }

    /// Whether to parse more input. Not while a complete request waits for its answer, nor while the client does not
    /// read its answers.
    private var mayParse: Bool {
        guard state < .failed, context != nil else { return false }
        guard let exchange else { return isWritable }
        return !exchange.hasArrived
    }

    /// Whether a request's head has arrived in part.
    private var isWithinHead: Bool { exchange == nil && mayParse && parser.isWithinHead(input) }

    /// Parses the available input of the current or next request.
    private func parse() {
        guard !isParsing else { return }
        isParsing = true
        do throws(GatewayError) {
            while mayParse, let part = try parser.next(&input) { handle(part) }
        } catch {
            fail(error)
        }
        isParsing = false
        // Frees the buffer's memory.
        if input.readableBytes == 0 { input = ByteBuffer() }
    }

    private func handle(_ part: RequestParser.Part) {
        switch part {
        case .head(let head):
            isNew = false
            exchange = Exchange(head, responder)
            if let error = acquireSlot() { refuse(error) }
        case .body(let part): exchange?.body.append(part)
        case .end:
            if case .answered = exchange?.stage ?? .answered { return finishExchange() }
            exchange?.hasArrived = true
            exchange?.body.end()
            startWork()
        }
    }

    /// Acts on what was parsed: starts work, closes the connection or reads on.
    private func advance() {
        guard !isParsing else { return }
        startWork()
        guard let context, state != .closing else { return }
        if exchange == nil, isInputClosed || (state == .draining && !isNew) {
            if input.readableBytes == 0, !parser.isWithinHead(input) { return close() }
            // The client closed the connection within a request.
            if isInputClosed, isWithinHead { return fail(.incomplete) }
        }
        guard isReadPaused, input.readableBytes == 0 || mayParse else { return }
        isReadPaused = false
        context.read()
    }

    /// Called when a request is read and answered completely.
    private func finishExchange() {
        exchange = nil
        isLate = false
        waitingSince = loop.now
        lastInput = waitingSince
        if input.readableBytes > 0 { parse() }
        advance()
    }

    /// Returns the error to respond with if the request is not admitted.
    private func acquireSlot() -> GatewayError? { exchange?.acquireSlot(in: responder.admission, isLate: isLate) }

    func releaseSlot() { exchange?.releaseSlot(in: responder.admission) }

    /// Answers with an error without starting any work.
    private func refuse(_ error: GatewayError) {
        exchange?.stage = .working
        write(responder.refusal(error, of: exchange?.fields ?? RequestFields()))
    }

    /// Answers invalid or incomplete input, after which no further request can be read.
    private func fail(_ error: GatewayError) {
        state = max(state, .failed)
        switch exchange?.stage {
        case nil:
            exchange = Exchange(invalidAfter: parser.fields, responder)
            refuse(error)
        case .waiting, .working: failBody(error)
        // An error response cannot be written inside another answer.
        case .streaming, .answered: close()
        }
    }

    private func failBody(_ error: GatewayError) {
        exchange?.body.fail(error)
        exchange?.keepsAlive = false
        startWork()
    }

    // MARK: Work

    typealias Bound = NIOLoopBound<ConnectionHandler>

    /// Starts to answer the current request, unless that has begun. A loop, as pipelined requests may all be answered
    /// at once.
    private func startWork() {
        while !isWorking, let exchange, case .waiting = exchange.stage, let head = exchange.head, let bound {
            exchange.stage = .working
            let request = responder.open(head, Self.body(of: exchange, bound), on: loop, from: bound)
            current = request
            take(responder.firstStep(of: request), of: request, bound)
        }
        if !isWorking, context == nil { unregister() }
    }

    private static func body(of exchange: Exchange, _ bound: Bound) -> OpenRequest.Body {
        if let bytes = exchange.body.whole { return .arrived(bytes) }
        return .awaited { () throws(GatewayError) in
            let body = try await withUnsafeContinuation { bound.value.awaitBody($0) }.get()
            if let error = bound.value.acquireSlot() { throw error }
            return body
        }
    }

    private func take(_ step: consuming AnswerStep, of request: OpenRequest, _ bound: Bound) {
        switch consume step {
        case .answer(let answer):
            write(responder.close(request, with: answer))
            current = nil
        case .call(let call, let then): loop.send(call, for: request, then: then)
        case .task(let work): loop.executor.run { await Self.run(work, for: request, bound) }
        }
    }

    /// Continues a request with the node's response to its `AnswerStep.call`.
    static func resume(_ request: OpenRequest, with response: Response, then: AnswerStep.Continuation) {
        guard let bound = request.connection else { return }
        let connection = bound.value
        connection.take(request.step { try then(response) }, of: request, bound)
        // The next request may have arrived meanwhile.
        connection.startWork()
    }

    private static func run(
        _ work: @escaping @Sendable () async throws -> Answer, for request: OpenRequest, _ bound: Bound
    ) async {
        let found = await request.answer(after: .task(work))
        let answer = bound.value.responder.close(request, with: found)
        bound.value.write(answer)
        if case .stream(let stream) = answer.body {
            // Each `send` completes when the socket has accepted the bytes. So a client that does not read only delays
            // its own stream, and is eventually disconnected.
            try? await stream.write { try await bound.value.send($0).get() }
            bound.value.endStream()
        }
        bound.value.current = nil
        bound.value.startWork()
    }

    /// Frees the request's slot until the body has arrived, so that slow clients do not block others.
    private func awaitBody(_ waiter: RequestBody.Waiter) {
        guard let exchange else { return waiter.resume(returning: .failure(.incomplete)) }
        if exchange.body.isArriving {
            // Tells the client to send its body (RFC 9110 §10.1.1).
            if exchange.expectsContinue {
                exchange.expectsContinue = false
                context?.writeAndFlush(
                    Self.wrapOutboundOut(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n")), promise: nil)
            }
            releaseSlot()
        }
        exchange.body.notify(waiter)
    }

    // MARK: Writing

    /// Writes the whole answer, or the head of a stream. Only tasks answer with streams.
    private func write(_ answer: Answer) {
        switch answer.body {
        case .bytes(let bytes): write(answer, bytes)
        case .stream(let stream): beginStream(answer, stream)
        }
    }

    private func write(_ answer: Answer, _ bytes: [UInt8]) {
        // The connection may have ended.
        guard context != nil, let exchange else { return }
        let isStream = exchange.isHead && answer.fields[.contentType] == EventStream.fields[.contentType]
        finish(with: begin(answer, isStream ? .none : .length(bytes.count), followedBy: exchange.isHead ? [] : bytes))
    }

    /// Encodes the head of the answer. The request then no longer counts towards `requestsMax`.
    private func begin(_ answer: Answer, _ framing: AnswerHead.Framing, followedBy body: [UInt8] = []) -> ByteBuffer {
        var buffer = loop.takeBuffer()
        guard let exchange else { return buffer }
        // The unread rest of a body may be too long to skip, or never arrive.
        let leavesTooMuch =
            !exchange.hasArrived
            && (exchange.expectsContinue || (parser.bodyLeft ?? .max) > responder.configuration.bodyBytesMax)
        let isLast =
            state != .open || answer.closesConnection || !exchange.keepsAlive || framing == .untilClose
            || isInputClosed && input.readableBytes == 0 || leavesTooMuch
        let connection: StaticString =
            isLast ? "Connection: close\r\n" : exchange.isHTTP10 ? "Connection: keep-alive\r\n" : ""
        AnswerHead(framing: framing, date: responder.date.text, connection: connection)
            .write(answer, followedBy: body, to: &buffer)
        if exchange.isProbed { buffer.moveReaderIndex(forwardBy: AnswerHead.start.utf8CodeUnitCount) }
        exchange.releaseSlot(in: responder.admission)
        exchange.keepsAlive = !isLast
        return buffer
    }

    /// Writes the end of the answer, and closes the connection if it is the last one.
    private func finish(with buffer: ByteBuffer) {
        guard let context, let exchange else { return }
        exchange.stage = .answered
        // The gateway may have started to shut down while a long answer was written.
        guard exchange.keepsAlive, state == .open else { return close(after: buffer) }
        context.writeAndFlush(Self.wrapOutboundOut(buffer), promise: nil)
        loop.reuse(buffer)
        if exchange.hasArrived { finishExchange() }
    }

    /// Writes the last bytes and closes the connection: at once if the client has finished sending, otherwise after a
    /// short time. Meanwhile it drops what the client sends, as closing with unread bytes resets the connection, and
    /// the client may lose the last answer (RFC 9112 §9.6).
    private func close(after buffer: ByteBuffer = ByteBuffer()) {
        guard let context, state != .closing else { return }
        state = .closing
        let isSilent = isInputClosed || input.readableBytes == 0 && exchange?.hasArrived ?? true
        input = ByteBuffer()
        waitingSince = loop.now
        let sent = context.eventLoop.makePromise(of: Void.self)
        let channel = context.channel
        sent.futureResult.whenComplete { _ in channel.close(mode: isSilent ? .all : .output, promise: nil) }
        // The promise of an empty write also completes after all earlier writes.
        context.writeAndFlush(Self.wrapOutboundOut(buffer), promise: sent)
        // Reading may have been paused.
        if !isSilent { context.read() }
    }

    private func beginStream(_ answer: Answer, _ stream: EventStream) {
        guard let context, let exchange else { return }
        exchange.stage = .streaming(stream)
        context.writeAndFlush(
            Self.wrapOutboundOut(begin(answer, exchange.isHTTP10 ? .untilClose : .chunks)), promise: nil)
    }

    private func send(_ bytes: [UInt8]) throws -> EventLoopFuture<Void> {
        guard let context, let exchange, state != .closing else { throw ChannelError.ioOnClosedChannel }
        return context.writeAndFlush(Self.wrapOutboundOut(exchange.isHTTP10 ? ByteBuffer(bytes: bytes) : .chunk(bytes)))
    }

    private func endStream() { finish(with: exchange?.isHTTP10 == true ? ByteBuffer() : .lastChunk) }

    // MARK: Time limits

    /// The limit for a request that keeps arriving but never ends.
    private static let requestMax = TimeAmount.minutes(10)
    /// How long the client may read the last answer before the connection closes.
    private static let lingering = TimeAmount.seconds(5)

    /// Closes the connection if a limit is exceeded. The event loop calls it four times a second.
    func checkTimeouts(at now: NIODeadline) {
        guard let context else { return }
        let pauseMax = TimeAmount(responder.configuration.pauseTimeout)
        let buffered = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        if buffered != unsent.bytes || buffered == 0 { unsent = (buffered, now) }
        // No error response: the client does not read.
        guard now - unsent.since <= pauseMax else { return context.close(promise: nil) }
        let waited = now - waitingSince
        if state == .closing {
            if buffered > 0 { waitingSince = now } else if waited > Self.lingering { context.close(promise: nil) }
        } else if let exchange {
            if !exchange.hasArrived, now - lastInput > pauseMax || waited > Self.requestMax { fail(.tooSlow("body")) }
            if isInputClosed, waited > Self.probeDelay { probe(exchange) }
        } else if isWithinHead {
            if waited > pauseMax { fail(.tooSlow("head")) }
        } else if waited > TimeAmount(responder.configuration.idleTimeout) {
            context.close(promise: nil)
        }
    }

    /// A client may close its connection right after a request, so a node that keeps up does not ask whether it has.
    private static let probeDelay = TimeAmount.milliseconds(250)

    /// Finds out whether a client that has closed its sending side still reads. TCP shows that only when bytes arrive
    /// there, so this sends those with which every response begins. A client that is gone resets the connection.
    private func probe(_ exchange: Exchange) {
        guard case .working = exchange.stage, exchange.hasArrived, !exchange.isProbed else { return }
        exchange.isProbed = true
        context?.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(staticString: AnswerHead.start)), promise: nil)
    }
}

extension GatewayError {
    fileprivate static let incomplete = malformed("the request did not arrive whole")

    fileprivate static func tooSlow(_ part: String) -> GatewayError {
        GatewayError(
            .requestTimeout, "too-slow",
            "the \(part) of the request has stopped arriving, or takes too long; nothing happened")
    }
}
