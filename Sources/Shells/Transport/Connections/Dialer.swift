import HoldfastPrimitives
import Logging
import NIOCore

/// Keeps one stream to one peer open, redialing after growing pauses.
///
/// The bulk stream is dialed when it is first needed, and after a loss when it is needed again.
final class Dialer: DialingOwner {
    let node: NodeID
    let isBulk: Bool
    private(set) var address: NetworkAddress

    private let transport: Transport
    private var backoff: Backoff
    private var state = State.idle
    private var isWanted: Bool
    private var openSince = NIODeadline.uptimeNanoseconds(0)
    /// The error that was last logged.
    private var reported: TransportError.Code?
    /// The error of the previous attempt.
    private var lastFailure: TransportError.Code?
    /// Frames that wait for the stream to open, each with the start of the process that it is meant for.
    private var held: [(frame: [UInt8], start: UInt64)] = []
    private var heldBytes = 0

    private enum State {
        case idle
        case waiting(Scheduled<Void>)
        case dialing(Connection)
        case open(Connection)
        case stopped
    }

    init(to peer: PeerEndpoint, isBulk: Bool, transport: Transport) {
        node = peer.node
        address = peer.address
        self.isBulk = isBulk
        self.transport = transport
        backoff = Backoff(transport.settings.backoff)
        isWanted = !isBulk
    }

    var identity: HandshakeIdentity { transport.identity }
    var connection: Connection? { if case .open(let connection) = state { connection } else { nil } }

    /// Dials now, unless the stream is open or under way.
    func connect() {
        isWanted = true
        if case .idle = state { dial() }
    }

    /// Keeps the frame until the stream is open. If it were dropped, its sender would wait seconds to repeat it.
    ///
    /// - Returns: false if the queue is full.
    func sendOnceOpen(_ frame: [UInt8], toStart start: UInt64) -> Bool {
        let size = Frame.size(ofPayload: frame.count)
        guard heldBytes + size <= transport.settings.bulkQueueBytesMax else { return false }
        held.append((frame, start))
        heldBytes += size
        connect()
        return true
    }

    /// The peer is known to be alive: dials at once.
    func retryNow() {
        guard case .waiting(let pause) = state, isWanted else { return }
        pause.cancel()
        dial()
    }

    /// The stream leads to a process that is gone: drops it and dials again.
    func redial() {
        abandon()
        if isWanted { dial() }
    }

    /// Uses the new address for the next dial; an open stream stays.
    func setAddress(_ address: NetworkAddress) {
        guard address != self.address else { return }
        self.address = address
        backoff.reset()
        if connection == nil { redial() }
    }

    func stop() {
        abandon()
        state = .stopped
    }

    private func abandon() {
        let former = state
        state = .idle
        held = []
        heldBytes = 0
        switch former {
        case .waiting(let pause): pause.cancel()
        case .dialing(let connection), .open(let connection): connection.close()
        case .idle, .stopped: break
        }
    }

    private func dial() {
        let hello = Hello(role: isBulk ? .peerBulk : .peerMain, identity: transport.identity, expected: node)
        let settings = transport.settings
        let connection = Connection(
            id: transport.nextConnectionID(), machine: .dialing(hello),
            queueBytesMax: isBulk ? settings.bulkQueueBytesMax : settings.mainQueueBytesMax, owner: self,
            handshakeTimeout: settings.handshakeTimeout, counters: transport.counters)
        state = .dialing(connection)
        let address = address
        Sockets.dial(address, on: transport.loop, settings, connection, extraPatience: settings.extraPatience)
            .assumeIsolated().whenFailure { [self] error in failed(connection, Sockets.dialError(address, error)) }
    }

    // MARK: Events of the connection

    func opened(_ connection: Connection, _ welcome: Welcome) {
        guard case .dialing(let current) = state, current === connection else { return }
        if let rejection = transport.rejection(of: welcome, from: self) {
            // The process that answers is not the node's newest.
            connection.fail(.rejectedHere(rejection))
            return
        }
        state = .open(connection)
        connection.starts = welcome.identity.starts
        openSince = .now()
        reported = nil
        lastFailure = nil
        connection.role = .peer(node, isBulk: isBulk)
        for (frame, start) in held where start == connection.starts.count { _ = connection.send(frame) }
        held = []
        heldBytes = 0
        transport.opened(self)
        connection.flush()
    }

    func drained(_ connection: Connection) {
        if self.connection === connection { transport.notify(.writable(node, isBulk: isBulk)) }
    }

    func received(_ frame: [UInt8], on connection: Connection) {
        connection.fail(.protocolViolation("a frame came on a stream that only this node sends on"))
    }

    func closed(_ connection: Connection, _ error: TransportError) {
        if self.connection === connection {
            isWanted = !isBulk
            if NIODeadline.now() - openSince >= .nanoseconds(transport.settings.backoff.longest.nanoseconds) {
                backoff.reset()
            }
            wait()
            transport.lost(self, error)
        } else {
            failed(connection, error)
        }
    }

    func readCompleted(on connection: Connection) { transport.scheduleTurn() }

    // MARK: Trying again

    private func failed(_ connection: Connection, _ error: TransportError) {
        guard case .dialing(let current) = state, current === connection else { return }
        isWanted = !isBulk
        held = []
        heldBytes = 0
        wait()
        // A node that joins or stops closes a connection once, so only a second loss in a row is reported.
        let isFirstLoss = error.code == .lost && lastFailure != .lost
        lastFailure = error.code
        transport.failed(self, error, isNew: !isFirstLoss && reported != error.code)
        if !isFirstLoss { reported = error.code }
    }

    private func wait() {
        let pause = transport.nextPause(&backoff)
        let task = transport.loop.assumeIsolated().scheduleTask(in: .nanoseconds(pause.nanoseconds)) { [self] in
            guard case .waiting = state else { return }
            state = .idle
            if isWanted { dial() }
        }
        state = .waiting(task)
    }
}
