import HoldfastPrimitives
import Logging
import NIOCore

/// The connections that clients and other nodes dial.
extension Transport: ConnectionOwner {
    /// Connections beyond `TransportSettings.connectionsMax` that may still do the handshake: clients get a
    /// rejection, and nodes are always accepted.
    private static let sparesMax = 256

    /// Adds the handler to a new connection; throws, which closes it, if there is not even room for a rejection.
    func accept(_ channel: any Channel) throws {
        guard !isClosed, connections.count < settings.connectionsMax + Self.sparesMax else {
            throw TransportError.lost("there are \(connections.count) connections already")
        }
        let connection = Connection(
            id: nextConnectionID(), machine: .accepting(), queueBytesMax: settings.clientQueueBytesMax, owner: self,
            handshakeTimeout: settings.handshakeTimeout, counters: counters)
        connections[connection.id] = connection
        counters.values.connectionsAccepted += 1
        try Sockets.install(channel, connection, settings.security?.accepting())
    }

    func admit(_ hello: Hello, on connection: Connection) -> Admission {
        guard let delegate else { return .reject(Rejection(.notReady, "this node is stopping")) }
        if let rejection = identity.refusal(of: hello) {
            if rejection.code == .otherCluster, hello.identity.node != nil {
                delegate.dialedFromOtherCluster(with: hello)
            }
            return .reject(rejection)
        }
        switch hello.role {
        case .client, .joiner:
            if clientsConnected >= settings.connectionsMax {
                return .reject(
                    Rejection(.overloaded, "this node has \(clientsConnected) connections; try another node"))
            }
        case .peerMain, .peerBulk:
            if let rejection = certificateRejection(of: hello, on: connection) { return .reject(rejection) }
            // In another lineage, the same number may belong to another node.
            if hello.identity.lineage == identity.lineage, let node = hello.identity.node, let streams = peers[node],
                streams.liveness.isStale(hello.identity.starts)
            {
                return .reject(
                    Rejection(
                        .staleStart,
                        "start \(hello.identity.starts.count) of node \(node) is over: start "
                            + "\(streams.liveness.starts.count) has been seen; is an old copy of its data directory running? Start the newest one; if it is lost, `holdfast node repair`, "
                            + "with the node's options and a --seed, sets this one aside and joins again"))
            }
            if let rejection = rejection(ofRival: hello.identity) { return .reject(rejection) }
        }
        deliverNotices()
        return delegate.admit(hello)
    }

    /// Why a node's hello is rejected: its certificate does not name the host of its address. Clients' certificates
    /// name none.
    private func certificateRejection(of hello: Hello, on connection: Connection) -> Rejection? {
        guard let peer = connection.tls?.peer else { return nil }
        let host = (try? NetworkAddress(parsing: hello.identity.address))?.host ?? hello.identity.address
        guard !peer.names(host: host) else { return nil }
        return Rejection(
            .untrusted,
            "a node at \(hello.identity.address) needs a certificate that names \(host); this one names \(peer.hosts.listedHosts)"
        )
    }

    func accepted(_ hello: Hello, on connection: Connection) {
        switch (hello.role, hello.identity.node) {
        case (.peerMain, let node?): peerArrived(node, isBulk: false, hello, connection)
        case (.peerBulk, let node?): peerArrived(node, isBulk: true, hello, connection)
        default: clientArrived(hello, connection)
        }
        scheduleTurn()
    }

    private func clientArrived(_ hello: Hello, _ connection: Connection) {
        connection.role = .client
        connection.acceptFrames(upTo: settings.clientFrameBytesMax)
        connection.readPauseBytes = settings.clientQueueBytesHigh
        clientsConnected += 1
        if areClientsPaused { connection.pauseReading(for: .owner) }
        deliverNotices()
        delegate?.clientConnected(connection.id, hello: hello)
    }

    func received(_ frame: [UInt8], on connection: Connection) {
        if !notices.isEmpty { deliverNotices() }
        switch connection.role {
        case .client: delegate?.received(frame, from: connection.id)
        case .peer(let node, let isBulk):
            connection.heardAt = now
            delegate?.received(frame, from: node, isBulk: isBulk)
        case .handshaking: preconditionFailure("a frame was delivered before the end of the handshake")
        }
    }

    func readCompleted(on connection: Connection) { scheduleTurn() }

    func opened(_ connection: Connection, _ welcome: Welcome) {
        preconditionFailure("a welcome was accepted on an accepted connection")
    }

    /// Does not occur: clients with a full queue are disconnected, and nothing is sent to nodes on streams that they
    /// dialed.
    func drained(_ connection: Connection) {}

    func closed(_ connection: Connection, _ error: TransportError) {
        connections[connection.id] = nil
        count(error)
        logEnd(of: connection, error)
        switch connection.role {
        case .handshaking: break
        case .client:
            clientsConnected -= 1
            notify(.clientGone(connection.id))
        case .peer(let node, let isBulk): inboundLost(node, isBulk: isBulk, connection)
        }
    }

    func count(_ error: TransportError) {
        switch error.code {
        case .protocolViolation: counters.values.violations += 1
        case .rejected, .untrusted: counters.values.rejections += 1
        case .timedOut: counters.values.timeouts += 1
        case .tooSlow: counters.values.slowClients += 1
        default: break
        }
    }

    /// Logs a connection that ended with an error.
    private func logEnd(of connection: Connection, _ error: TransportError) {
        guard !isClosed else { return }
        let level: Logger.Level =
            switch error.code {
            case .protocolViolation, .rejected, .timedOut, .tooSlow, .untrusted: error.isTooEarly ? .debug : .warning
            default: .debug
            }
        guard level == .debug || mayLog(of: connection.remoteAddress) else { return }
        logger.log(
            level: level, "closed an accepted connection",
            metadata: ["remote.address": "\(connection.remoteAddress)", "error": "\(error)"])
    }

    /// Whether another line about this address may be logged, whatever the port.
    private func mayLog(of address: String) -> Bool {
        let now = now
        logOmitted(at: now)
        let host = address.lastIndex(of: ":").map { String(address[..<$0]) } ?? address
        return logLimiter.admits(host, at: now)
    }

    func logOmitted(at now: Instant) {
        let count = logLimiter.takeOmitted(at: now)
        guard count > 0 else { return }
        logger.warning("closed more accepted connections than were logged", metadata: ["connections": "\(count)"])
    }

    /// A client sent a malformed frame: logs it, within the limits for unknown connections, and disconnects.
    public func disconnect(_ client: ConnectionID, sent error: String) {
        guard let connection = self.client(client) else { return }
        if mayLog(of: connection.remoteAddress) {
            logger.warning(
                "a client sent a malformed frame",
                metadata: ["remote.address": "\(connection.remoteAddress)", "error": "\(error)"])
        }
        disconnect(client)
    }

    // MARK: Clients

    func client(_ id: ConnectionID) -> Connection? {
        guard let connection = connections[id], connection.role == .client else { return nil }
        return connection
    }

    /// The name in a client's certificate; nil without TLS or without a name.
    public func name(of client: ConnectionID) -> String? { self.client(client)?.tls?.peer?.name }

    /// Stops reading from all clients, so that their requests wait in their sockets. Nodes are still read.
    public func pauseClients() {
        loop.preconditionInEventLoop()
        guard !areClientsPaused else { return }
        areClientsPaused = true
        for connection in connections.values where connection.role == .client {
            connection.pauseReading(for: .owner)
        }
    }

    public func resumeClients() {
        loop.preconditionInEventLoop()
        guard areClientsPaused else { return }
        areClientsPaused = false
        for connection in connections.values where connection.role == .client {
            connection.resumeReading(for: .owner)
        }
    }
}

/// Limits log lines about accepted connections, so that strangers cannot fill a disk or hide other lines.
struct LogLimiter {
    /// Lines for each source, and for all, in one second.
    static let linesOfSourceMax = 5
    static let linesMax = 20
    private static let window = Span.seconds(1)

    private var begun = Instant(nanoseconds: .min)
    private var lines: [String: Int] = [:]
    private var total = 0
    private var omitted = 0

    /// Whether a line about this source may be written now.
    mutating func admits(_ source: String, at now: Instant) -> Bool {
        if now - begun >= Self.window {
            begun = now
            lines = [:]
            total = 0
        }
        let count = lines[source] ?? 0
        guard count < Self.linesOfSourceMax, total < Self.linesMax else {
            omitted += 1
            return false
        }
        lines[source] = count + 1
        total += 1
        return true
    }

    /// How many lines were omitted in the last second, once it is over; 0 if none. Reported once.
    mutating func takeOmitted(at now: Instant) -> Int {
        guard omitted > 0, now - begun >= Self.window else { return 0 }
        defer { omitted = 0 }
        return omitted
    }
}
