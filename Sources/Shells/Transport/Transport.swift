public import HoldfastPrimitives
public import Logging
public import NIOCore

/// A node's network: streams to and from every other node, and connections of clients, all on one event loop.
///
/// Created and used on that loop only. It calls its delegate from the loop, never during a call into the
/// transport: events that such a call causes are delivered later in the same turn.
///
/// A node sends to another only on streams that it dialed: one for the messages of all groups, and one, dialed when
/// first used, for bulk data. Clients' connections are used in both directions. `docs/reference/wire-protocol.md` has
/// the formats.
public final class Transport {
    public let loop: any EventLoop
    public let settings: TransportSettings

    /// This node's identity in handshakes. Set again when a joining node gets its number; existing connections stay.
    public var identity: HandshakeIdentity

    var delegate: (any TransportDelegate)?
    let logger: Logger
    let counters = Counters()
    var peers: [NodeID: PeerStreams] = [:]
    /// Every accepted connection.
    var connections: [ConnectionID: Connection] = [:]
    var areClientsPaused = false
    var logLimiter = LogLimiter()
    var notices: [Notice] = []
    private(set) var isClosed = false
    private var dirty: [Connection] = []
    private var listeners: [any Channel] = []
    private var isTurnScheduled = false
    private var lastConnection: UInt64 = 0
    private var generator: RandomGenerator
    private var sweeper: Scheduled<Void>?

    /// - Parameter delegate: retained until `close()`.
    public init(
        loop: any EventLoop, identity: HandshakeIdentity, settings: TransportSettings, delegate: any TransportDelegate,
        logger: Logger
    ) {
        settings.check()
        self.loop = loop
        self.identity = identity
        self.settings = settings
        self.delegate = delegate
        self.logger = logger
        generator = RandomGenerator(seed: settings.seed)
    }

    /// Clients with an open connection.
    public internal(set) var clientsConnected = 0

    package var statistics: TransportStatistics {
        var values = counters.values
        values.acceptsPaused = accepting.pauses
        return values
    }

    /// Whether new connections can be accepted, and how often they had to wait.
    public let accepting = AcceptWatch()

    /// Listens, and completes with the port that was bound (of use when `address.port` is 0).
    ///
    /// - Throws: the future fails with a `TransportError`: `.portInUse`, `.portForbidden`, `.addressUnavailable`,
    ///   `.unknownHost` or `.cannotListen`.
    public func listen(on address: NetworkAddress) -> EventLoopFuture<Int> {
        loop.preconditionInEventLoop()
        precondition(!isClosed, "the transport is closed")
        if sweeper == nil { sweepLater() }
        let bound = NIOLoopBound(self, eventLoop: loop)
        return Sockets.listen(
            on: address, loop, extraPatience: settings.extraPatience,
            gate: { [accepting, logger] in AcceptGate(accepting, logger: logger) }
        ) { channel in
            channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel) }
        }.flatMapThrowing { channels in
            let transport = bound.value
            if transport.isClosed {
                for channel in channels { channel.close(promise: nil) }
            } else {
                transport.listeners += channels
            }
            guard let port = channels[0].localAddress?.port else {
                throw TransportError.cannotListen(address, "the system does not report the bound port")
            }
            return port
        }
    }

    /// Closes one client's connection, after what is queued for it. `clientDisconnected` follows.
    public func disconnect(_ client: ConnectionID) {
        loop.preconditionInEventLoop()
        self.client(client)?.close()
    }

    /// Stops listening, writes what can be written at once, and closes every connection. The delegate is not called
    /// afterwards.
    public func close() -> EventLoopFuture<Void> {
        loop.preconditionInEventLoop()
        guard !isClosed else { return loop.makeSucceededVoidFuture() }
        flush()
        isClosed = true
        delegate = nil
        sweeper?.cancel()
        var channels = listeners
        channels += connections.values.compactMap(\.channel)
        for streams in peers.values {
            channels += [streams.main, streams.bulk].compactMap { $0?.connection?.channel }
            streams.stop()
        }
        for listener in listeners { listener.close(promise: nil) }
        for connection in connections.values { connection.close() }
        peers = [:]
        listeners = []
        dirty = []
        notices = []
        return .andAllComplete(channels.map(\.closeFuture), on: loop)
    }

    // MARK: Sending

    /// Queues one frame for `node`; it leaves with the next `flush()`.
    ///
    /// - Parameter bytes: 1 byte to `TransportSettings.frameBytesMax`.
    /// - Returns: false if the frame was dropped: the main stream is not up, or the queue is full. Then
    ///   `peerConnected` or `peerWritable` signals when to resume. The first bulk frame for a peer opens the bulk stream,
    ///   and waits for it.
    /// - Complexity: one copy of the bytes; no system call.
    public func send(_ bytes: [UInt8], to node: NodeID, bulk: Bool = false) -> Bool {
        loop.assertInEventLoop()
        guard isSendable(bytes) else { return false }
        guard let streams = peers[node], let dialer = bulk ? streams.bulk : streams.main else { return false }
        guard let connection = dialer.connection else {
            // The main stream comes first, so that the receiver knows the process.
            guard let main = streams.main?.connection else { return false }
            return dialer.sendOnceOpen(bytes, toStart: main.starts.count)
        }
        return queue(bytes, on: connection)
    }

    /// Queues one frame for a client; it leaves with the next `flush()`.
    ///
    /// - Returns: false if the client is gone. One whose queue is full is disconnected, as it must not miss a single
    ///   answer. After a disconnection it knows that outcomes are unknown, and asks again.
    public func send(_ bytes: [UInt8], toClient client: ConnectionID) -> Bool {
        loop.assertInEventLoop()
        guard let connection = self.client(client) else { return false }
        guard isSendable(bytes) else {
            connection.close()
            return false
        }
        if queue(bytes, on: connection) { return true }
        if connection.isOpen { connection.fail(.tooSlow(connection.bytesWaiting)) }
        return false
    }

    /// Writes what was queued since the last flush: one write per connection.
    public func flush() {
        loop.assertInEventLoop()
        for index in dirty.indices {
            dirty[index].isDirty = false
            dirty[index].flush()
        }
        dirty.removeAll(keepingCapacity: true)
    }

    /// A frame's size may depend on input from outside, so an oversized one is dropped like a lost message instead of
    /// trapping.
    private func isSendable(_ bytes: [UInt8]) -> Bool {
        if (1...settings.frameBytesMax).contains(bytes.count) { return true }
        logger.error("a frame is not sent: its size is out of bounds", metadata: ["bytes": "\(bytes.count)"])
        return false
    }

    private func queue(_ bytes: [UInt8], on connection: Connection) -> Bool {
        guard connection.send(bytes) else { return false }
        if !connection.isDirty {
            connection.isDirty = true
            dirty.append(connection)
        }
        return true
    }

    // MARK: Turns of the loop

    /// An event that did not come from reading a frame; delivered at the end of the turn, or before the next frame.
    enum Notice {
        case lost(NodeID)
        case writable(NodeID, isBulk: Bool)
        case clientGone(ConnectionID)
        case rejected(PeerEndpoint, Rejection)
    }

    func notify(_ notice: Notice) {
        guard !isClosed else { return }
        notices.append(notice)
        scheduleTurn()
    }

    /// Makes `readCycleEnded` follow once everything readable has been read, as the loop runs tasks after sockets.
    func scheduleTurn() {
        guard !isTurnScheduled, !isClosed else { return }
        isTurnScheduled = true
        loop.assumeIsolated().execute { [self] in
            isTurnScheduled = false
            deliverNotices()
            delegate?.readCycleEnded()
        }
    }

    /// Keeps events in order: runs before every direct call of the delegate.
    func deliverNotices() {
        while !notices.isEmpty {
            let due = notices
            notices = []
            for notice in due { deliver(notice) }
        }
    }

    private func deliver(_ notice: Notice) {
        switch notice {
        case .lost(let node): delegate?.peerDisconnected(node)
        case .writable(let node, let isBulk): delegate?.peerWritable(node, isBulk: isBulk)
        case .clientGone(let client): delegate?.clientDisconnected(client)
        case .rejected(let peer, let rejection): delegate?.rejected(by: peer, rejection)
        }
    }

    func nextConnectionID() -> ConnectionID {
        lastConnection += 1
        return ConnectionID(rawValue: lastConnection)
    }

    var now: Instant { Instant(nanoseconds: Int64(clamping: NIODeadline.now().uptimeNanoseconds)) }

    func nextPause(_ backoff: inout Backoff) -> Span { backoff.next(using: &generator) }

    /// Closes connections with a frame that has been unfinished for too long, and those whose certificate is no longer
    /// valid.
    /// - Parameter now: seconds since 1970.
    func sweep(at now: Int64) {
        for connection in connections.values { connection.sweep(settings.frameTimeout) }
        let dialed = peers.values.flatMap { [$0.main?.connection, $0.bulk?.connection] }.compactMap(\.self)
        for connection in Array(connections.values) + dialed { connection.checkCertificate(at: now) }
    }

    private func sweepLater() {
        sweeper = loop.assumeIsolated().scheduleTask(in: .nanoseconds(settings.frameTimeout.nanoseconds)) { [self] in
            guard !isClosed else { return }
            sweep(at: TransportSecurity.now)
            logOmitted(at: now)
            sweepLater()
        }
    }
}

@available(*, unavailable) extension Transport: Sendable {}

/// Traffic since the transport's start.
package struct TransportStatistics: Hashable, Sendable {
    package var framesReceived = 0
    package var framesSent = 0
    /// Bytes of frames, headers included.
    package var bytesReceived = 0
    package var bytesSent = 0
    package var connectionsAccepted = 0
    /// How often accepting was paused for lack of descriptors.
    package var acceptsPaused = 0
    /// Attempts to reach a node that did not lead to an open stream.
    package var dialsFailed = 0
    /// Connections closed because the other side broke the protocol.
    package var violations = 0
    /// Handshakes refused, by either side, those of TLS included.
    package var rejections = 0
    /// Connections that did not finish their handshake, or a frame, in time.
    package var timeouts = 0
    /// Frames refused because a queue was full.
    package var refusedFull = 0
    /// Clients disconnected because they did not read their answers.
    package var slowClients = 0

    package init() {}
}
