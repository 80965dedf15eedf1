import HoldfastPrimitives

/// A network error with a message for operators.
public struct TransportError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Code: String, Sendable, CustomStringConvertible {
        /// Another process listens on the port.
        case portInUse = "port-in-use"
        /// The system does not let this user listen on the port.
        case portForbidden = "port-forbidden"
        /// The address to listen on is not one of this machine's.
        case addressUnavailable = "address-unavailable"
        case unknownHost = "unknown-host"
        case cannotListen = "cannot-listen"
        case invalidAddress = "invalid-address"
        /// Nothing answers at the address, or it is unreachable.
        case cannotConnect = "cannot-connect"
        /// The connection or its handshake took longer than it may.
        case timedOut = "timed-out"
        /// The other side refused the handshake; see `TransportError.rejection`.
        case rejected
        /// The other side broke the protocol: malformed, damaged or oversized frames.
        case protocolViolation = "protocol-violation"
        /// An established connection broke or was closed by the other side.
        case lost
        /// The other side did not read for so long that its queue was full.
        case tooSlow = "too-slow"
        /// A file with a certificate or a key cannot be used.
        case certificates
        /// One side does not accept the other's certificate, or only one of them speaks TLS.
        case untrusted
        /// This side closed the connection.
        case closed

        public var description: String { rawValue }
    }

    public var code: Code
    public var message: String
    /// The other side's message, for `.rejected`.
    public var rejection: Rejection?
    /// Whether a node has refused because it is still starting. That happens in every join, so it is no warning.
    var isTooEarly = false

    init(_ code: Code, _ message: String, rejection: Rejection? = nil) {
        self.code = code
        self.message = message
        self.rejection = rejection
        isTooEarly = rejection?.code == .notReady
    }

    public var description: String { message }

    // MARK: Messages

    public static func portInUse(_ address: NetworkAddress) -> TransportError {
        TransportError(
            .portInUse,
            "cannot listen on \(address): another process uses the port; stop it, or choose another port")
    }

    static func portForbidden(_ address: NetworkAddress) -> TransportError {
        TransportError(
            .portForbidden,
            "cannot listen on \(address): the system does not allow it for this user; choose a port above 1023")
    }

    static func addressUnavailable(_ address: NetworkAddress) -> TransportError {
        TransportError(
            .addressUnavailable,
            "cannot listen on \(address): this machine does not have that address; use one of its own, or 0.0.0.0 for all"
        )
    }

    static func unknownHost(_ address: NetworkAddress) -> TransportError {
        TransportError(.unknownHost, "no address is known for the host of \(address); check the name")
    }

    static func cannotListen(_ address: NetworkAddress, _ reason: String) -> TransportError {
        TransportError(.cannotListen, "cannot listen on \(address): \(reason)")
    }

    static func invalidAddress(_ text: String, _ reason: String) -> TransportError {
        TransportError(.invalidAddress, "\"\(text.prefix(320))\" is not an address: \(reason)")
    }

    static func cannotConnect(_ address: NetworkAddress, _ reason: String) -> TransportError {
        TransportError(.cannotConnect, "cannot connect to \(address): \(reason)")
    }

    static func rejected(by address: String, _ rejection: Rejection) -> TransportError {
        TransportError(.rejected, "\(address) refused the connection: \(rejection.message)", rejection: rejection)
    }

    static func certificates(_ reason: String) -> TransportError { TransportError(.certificates, reason) }
    static func untrusted(_ reason: String) -> TransportError { TransportError(.untrusted, reason) }
    static func protocolViolation(_ reason: String) -> TransportError { TransportError(.protocolViolation, reason) }
    static let closedHere = TransportError(.closed, "the connection was closed on this side")

    /// This side rejected the other's handshake.
    static func rejectedHere(_ rejection: Rejection) -> TransportError {
        var error = TransportError(.rejected, "the handshake was refused: \(rejection.message)")
        error.isTooEarly = rejection.code == .notReady
        return error
    }

    static func timedOut(_ what: String, after limit: Span) -> TransportError {
        TransportError(.timedOut, "\(what) took longer than \(limit)")
    }

    static func lost(_ reason: String) -> TransportError { TransportError(.lost, reason) }

    static func tooSlow(_ bytes: Int) -> TransportError {
        TransportError(.tooSlow, "the other side does not read: \(bytes) bytes wait for it")
    }
}
