public import Logging
public import NIOCore

/// A connection dialed by a client, or by a node that wants to join: it sends and receives frames.
///
/// Bound to its event loop: created, configured and used there. To reconnect, create another one (`Backoff` has the
/// pauses). The closures are called from the loop, never from within a call to this object, and are released after
/// `onClose`.
public final class ClientConnection {
    public let loop: any EventLoop
    public let address: NetworkAddress

    /// The handshake succeeded; frames may be sent.
    public var onOpen: ((Welcome) -> Void)?
    /// A frame's payload.
    public var onFrame: (([UInt8]) -> Void)?
    /// All frames that could be read in this turn have been delivered.
    public var onReadCycleEnd: (() -> Void)?
    /// After `send` returned false: the queue is half empty again.
    public var onWritable: (() -> Void)?
    /// Called exactly once, even if the connection was never opened. `.closed` if this side closed it.
    public var onClose: ((TransportError) -> Void)?

    private let settings: TransportSettings
    private let logger: Logger
    private let hello: Hello
    private var connection: Connection?
    private var hasEnded = false
    private var isClosing = false

    /// - Parameter hello: of the role `.client` or `.joiner`.
    public init(
        to address: NetworkAddress, hello: Hello, loop: any EventLoop, settings: TransportSettings, logger: Logger
    ) {
        precondition(hello.role == .client || hello.role == .joiner, "a connection of the role \(hello.role)")
        settings.check()
        self.address = address
        self.hello = hello
        self.loop = loop
        self.settings = settings
        self.logger = logger
    }

    public var isOpen: Bool { connection?.isOpen ?? false }
    /// Bytes of frames that wait to be written.
    public var bytesWaiting: Int { connection?.bytesWaiting ?? 0 }

    /// Dials. Call once, after the closures are set.
    ///
    /// Errors are passed to `onClose`: `.cannotConnect`, `.unknownHost`, `.timedOut`, `.rejected` (with the rejection),
    /// or `.protocolViolation` if the other side is not a node.
    public func connect() {
        loop.preconditionInEventLoop()
        precondition(connection == nil && !hasEnded, "a connection is dialed twice")
        let connection = Connection(
            id: ConnectionID(rawValue: 0), machine: .dialing(hello), queueBytesMax: settings.clientQueueBytesMax,
            owner: self, handshakeTimeout: settings.handshakeTimeout, counters: Counters())
        self.connection = connection
        Sockets.dial(address, on: loop, settings, connection, isShuffled: settings.shufflesAddresses)
            .assumeIsolated().whenFailure { [self] error in endLater(Sockets.dialError(address, error)) }
    }

    /// Queues one frame; it leaves with the next `flush()`.
    ///
    /// - Parameter bytes: 1 byte to `TransportSettings.clientFrameBytesMax`.
    /// - Returns: false if the frame was dropped: not open, the queue is full
    ///   (`TransportSettings.clientQueueBytesMax`), or its size is out of bounds.
    public func send(_ bytes: [UInt8]) -> Bool {
        loop.assertInEventLoop()
        guard (1...settings.clientFrameBytesMax).contains(bytes.count) else { return false }
        return connection?.send(bytes) ?? false
    }

    /// Writes what was queued since the last flush, with one write.
    public func flush() {
        loop.assertInEventLoop()
        connection?.flush()
    }

    /// Stops reading, for a receiver that cannot keep up.
    public func pauseReading() { connection?.pauseReading(for: .owner) }

    public func resumeReading() { connection?.resumeReading(for: .owner) }

    /// Closes after what is queued, as far as it can be written at once; `onClose` follows.
    public func close() {
        loop.preconditionInEventLoop()
        guard !isClosing, !hasEnded else { return }
        isClosing = true
        connection?.close()
        endLater(.closedHere)
    }

    /// Later, as callers do not expect a callback during their call.
    private func endLater(_ error: TransportError) {
        loop.assumeIsolated().execute { [self] in end(error) }
    }

    private func end(_ error: TransportError) {
        guard !hasEnded else { return }
        hasEnded = true
        logger.debug(
            "a connection to a node has ended", metadata: ["remote.address": "\(address)", "error": "\(error)"])
        let callback = onClose
        // Breaks a reference cycle: the connection holds this object as its owner.
        connection = nil
        onOpen = nil
        onFrame = nil
        onReadCycleEnd = nil
        onWritable = nil
        onClose = nil
        callback?(isClosing ? .closedHere : error)
    }
}

@available(*, unavailable) extension ClientConnection: Sendable {}

extension ClientConnection: DialingOwner {
    var identity: HandshakeIdentity { hello.identity }

    func opened(_ connection: Connection, _ welcome: Welcome) {
        connection.acceptFrames(upTo: settings.frameBytesMax)
        onOpen?(welcome)
    }

    func received(_ frame: [UInt8], on connection: Connection) { onFrame?(frame) }

    func readCompleted(on connection: Connection) { onReadCycleEnd?() }

    func drained(_ connection: Connection) {
        loop.assumeIsolated().execute { [self] in onWritable?() }
    }

    func closed(_ connection: Connection, _ error: TransportError) { endLater(error) }
}
