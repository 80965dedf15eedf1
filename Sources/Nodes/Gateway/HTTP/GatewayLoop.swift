internal import HoldfastClient
internal import HoldfastNode
internal import HoldfastProtocol
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// One of the gateway's event loops: answers the requests of its own connections, so that they never change threads.
///
/// Batches the requests of one turn of the loop to the node, and the node's answers, as each hand-over may have to wake
/// a thread.
final class GatewayLoop: Sendable {
    let executor: LoopExecutor
    private let loop: any EventLoop
    private let backend: any GatewayBackend
    private let timeout: Duration
    private let isTraced: Bool
    private let clock: (@Sendable () -> NIODeadline)?
    private static let batchSize = 32
    private let connections: NIOLoopBoundBox<[ObjectIdentifier: ConnectionHandler]>
    private let batch = Mutex<[NodeCall]>([])
    private let responses: ResponseQueue
    private let spareBuffer: NIOLoopBoundBox<ByteBuffer?>

    init(_ loop: any EventLoop, _ responder: Responder) {
        self.loop = loop
        executor = LoopExecutor(loop)
        backend = responder.backend
        timeout = responder.configuration.requestTimeout
        isTraced = responder.configuration.tracer != nil
        clock = responder.configuration.clock
        connections = .makeBoxSendingValue([:], eventLoop: loop)
        responses = ResponseQueue(to: loop)
        spareBuffer = .makeBoxSendingValue(nil, eventLoop: loop)
    }

    // MARK: Connections

    var now: NIODeadline { clock?() ?? .now() }

    /// Starts to check the connections' time limits, until the loop ends.
    func startCheckingTimeouts() {
        _ = loop.scheduleRepeatedTask(initialDelay: Self.checkInterval, delay: Self.checkInterval) { [self] _ in
            let now = now
            for connection in connections.value.values { connection.checkTimeouts(at: now) }
        }
    }

    private static let checkInterval = TimeAmount.milliseconds(250)

    func add(_ connection: ConnectionHandler) { connections.value[ObjectIdentifier(connection)] = connection }
    func remove(_ connection: ConnectionHandler) { connections.value[ObjectIdentifier(connection)] = nil }

    /// Room for a head and a receipt.
    private static let bufferBytes = 512

    /// An empty buffer for an answer.
    func takeBuffer() -> ByteBuffer {
        var buffer = spareBuffer.value.take() ?? ByteBufferAllocator().buffer(capacity: Self.bufferBytes)
        // This allocates a new one if the socket has not taken the last answer yet.
        buffer.clear()
        return buffer
    }

    func reuse(_ buffer: ByteBuffer) {
        if buffer.capacity == Self.bufferBytes { spareBuffer.value = buffer }
    }

    // MARK: Requests

    /// Sends a connection's request to the node, and resumes it on this loop. Not traced.
    func send(_ request: consuming Request, for caller: OpenRequest, then: @escaping AnswerStep.Continuation) {
        enqueue(
            NodeCall(request, timeout: caller.timeout, for: caller) { [responses] in
                responses.add(ResponseQueue.Waiting(response: $0, request: caller, then: then))
            })
    }

    /// - Parameter caller: nil if the request is carried out even if the client disconnects.
    func perform(_ request: Request, for caller: (any RemoteCaller)? = nil, within limit: Duration? = nil) async
        -> Response
    {
        let timeout = limit ?? timeout
        // A span belongs to the task that sends the request.
        guard !isTraced else { return await backend.perform(request, timeout: timeout, for: caller) }
        // The unsafe variant, as `completion` is called exactly once.
        return await withUnsafeContinuation { continuation in
            enqueue(NodeCall(request, timeout: timeout, for: caller) { continuation.resume(returning: $0) })
        }
    }

    private func enqueue(_ call: NodeCall) {
        let isFirst = batch.withLock { batch in
            if batch.isEmpty { batch.reserveCapacity(Self.batchSize) }
            batch.append(call)
            return batch.count == 1
        }
        // Runs after all input of this turn is read.
        if isFirst { loop.execute { self.sendBatch() } }
    }

    /// Runs tasks that can continue, between two connections' input: under load a turn reads thousands of requests, and
    /// the first ones should not wait for all of them.
    func runReadyTasks() {
        executor.runReady()
        if batch.withLock({ $0.count >= Self.batchSize }) { sendBatch() }
    }

    private func sendBatch() {
        let requests = batch.withLock { exchange(&$0, with: []) }
        guard !requests.isEmpty else { return }
        backend.perform(together: requests)
    }
}

/// Brings the responses of one turn of the node's loop to a gateway's loop together.
private final class ResponseQueue: Sendable {
    struct Waiting {
        var response: Response
        var request: OpenRequest
        var then: AnswerStep.Continuation
    }

    private let loop: any EventLoop
    private let waiting = Mutex<[Waiting]>([])

    init(to loop: any EventLoop) { self.loop = loop }

    func add(_ item: Waiting) {
        let isFirst = waiting.withLock { waiting in
            waiting.append(item)
            return waiting.count == 1
        }
        guard isFirst else { return }
        // Only after the sender's turn: a thread that is woken now may take its processor, and find one response.
        let sender = MultiThreadedEventLoopGroup.currentEventLoop ?? loop
        sender.execute { self.loop.execute { self.deliver() } }
    }

    private func deliver() {
        for item in waiting.withLock({ exchange(&$0, with: []) }) {
            ConnectionHandler.resume(item.request, with: item.response, then: item.then)
        }
    }
}

/// The open connections and the work on their requests. The gateway's threads end after the last of both.
final class OpenConnections: Sendable {
    private struct State {
        var channels: [ObjectIdentifier: any Channel] = [:]
        var isQuiescing = false
        var isOver = false
        var waiter: CheckedContinuation<Void, Never>?
    }

    private let state = Mutex(State())
    private static let interval = Duration.milliseconds(10)

    var count: Int { state.withLock { $0.channels.count } }
    var channels: [any Channel] { state.withLock { Array($0.channels.values) } }

    /// False if the gateway has ended.
    func add(_ channel: any Channel) -> Bool {
        let isQuiescing = state.withLock { state in
            if !state.isOver { state.channels[ObjectIdentifier(channel)] = channel }
            return state.isOver ? nil : state.isQuiescing
        }
        // The connection was accepted just before the shutdown.
        if isQuiescing == true { Self.quiesce(channel) }
        return isQuiescing != nil
    }

    /// Called when a connection is closed and its last request is carried out.
    func remove(_ channel: ObjectIdentifier) {
        let waiter: CheckedContinuation<Void, Never>? = state.withLock { state in
            state.channels[channel] = nil
            guard state.channels.isEmpty, let waiter = state.waiter else { return nil }
            state.waiter = nil
            state.isOver = true
            return waiter
        }
        waiter?.resume()
    }

    /// Closes each connection after its current request.
    func quiesce() {
        let channels = state.withLock { state in
            state.isQuiescing = true
            return Array(state.channels.values)
        }
        for channel in channels { Self.quiesce(channel) }
    }

    private static func quiesce(_ channel: any Channel) {
        channel.eventLoop.execute { channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
    }

    /// Waits until all clients have disconnected, for at most `limit`.
    func waitForLast(within limit: Duration) async {
        let end = ContinuousClock.now + limit
        while count > 0, ContinuousClock.now < end {
            guard (try? await Task.sleep(for: Self.interval)) != nil else { break }
        }
        for channel in channels { channel.close(promise: nil) }
    }

    /// Waits until the last work has ended. Call it once; no connections can be added afterwards.
    func waitForWork() async {
        await withCheckedContinuation { continuation in
            let isOver = state.withLock { state in
                state.isOver = state.channels.isEmpty
                if !state.isOver { state.waiter = continuation }
                return state.isOver
            }
            if isOver { continuation.resume() }
        }
    }
}
