import HoldfastPrimitives

/// The state machine of a connection's handshake. It does no I/O.
///
/// Accepting: hello → asked → open. Dialing: hello sent → open. An unexpected frame ends it.
struct ConnectionMachine: Sendable {
    private enum State {
        case accepting
        case deciding(version: UInt16)
        case dialing(Hello)
        case open(version: UInt16)
        case ended
    }

    /// What a frame asks of the connection.
    enum Action: Hashable {
        /// Deliver the frame to the owner.
        case deliver
        /// Decide on the hello, and call `decide`.
        case ask(Hello)
        /// The other side has accepted.
        case opened(Welcome)
        /// Send `Rejection`, if there is one, and close.
        case fail(TransportError, answer: Rejection?)
        /// The connection has ended: ignore the frame.
        case ignore
    }

    private var state: State

    private init(_ state: State) { self.state = state }

    static func accepting() -> ConnectionMachine { ConnectionMachine(.accepting) }
    static func dialing(_ hello: Hello) -> ConnectionMachine { ConnectionMachine(.dialing(hello)) }

    var isOpen: Bool { if case .open = state { true } else { false } }
    var isEnded: Bool { if case .ended = state { true } else { false } }

    /// The version of the protocol that both sides speak; nil until the handshake is done.
    var version: UInt16? { if case .open(let version) = state { version } else { nil } }

    /// The first frame to send, if this side dialed.
    var greeting: Hello? { if case .dialing(let hello) = state { hello } else { nil } }

    mutating func received(_ frame: [UInt8], from address: String) -> Action {
        switch state {
        case .open: return .deliver
        case .ended: return .ignore
        case .deciding:
            return fail(.protocolViolation("a frame came before the response to the handshake"))
        case .accepting:
            do { return accept(try HandshakeMessage(frame)) } catch {
                return rejectMalformed("the handshake is malformed: \(error)")
            }
        case .dialing(let hello):
            do { return conclude(hello, try HandshakeMessage(frame), address) } catch {
                return fail(.protocolViolation("the response to the handshake is malformed: \(error)"))
            }
        }
    }

    /// Applies the owner's decision on the hello. Returns the welcome to send, or the rejection to send before closing.
    mutating func decide(_ admission: Admission, as identity: HandshakeIdentity) -> HandshakeMessage {
        guard case .deciding(let version) = state else { preconditionFailure("a decision without a hello") }
        switch admission {
        case .welcome:
            state = .open(version: version)
            return .welcome(Welcome(version: version, identity: identity))
        case .reject(let rejection):
            state = .ended
            return .rejection(rejection)
        }
    }

    mutating func end() { state = .ended }

    private mutating func accept(_ message: HandshakeMessage) -> Action {
        guard case .hello(let hello) = message else { return rejectMalformed("the handshake begins with a response") }
        let ours = WireVersion.supported
        guard hello.versions.overlaps(ours) else {
            let rejection = Rejection(unsupported: hello.versions)
            return fail(.rejectedHere(rejection), answer: rejection)
        }
        state = .deciding(version: min(ours.upperBound, hello.versions.upperBound))
        return .ask(hello)
    }

    private mutating func conclude(_ hello: Hello, _ message: HandshakeMessage, _ address: String) -> Action {
        switch message {
        case .hello: return fail(.protocolViolation("the response to the handshake is another handshake"))
        case .rejection(let rejection): return fail(.rejected(by: address, rejection))
        case .welcome(let welcome):
            if let mismatch = hello.mismatch(with: welcome) { return fail(.rejected(by: address, mismatch)) }
            state = .open(version: welcome.version)
            return .opened(welcome)
        }
    }

    private mutating func rejectMalformed(_ reason: String) -> Action {
        fail(.protocolViolation(reason), answer: Rejection(.malformed, reason))
    }

    private mutating func fail(_ error: TransportError, answer: Rejection? = nil) -> Action {
        state = .ended
        return .fail(error, answer: answer)
    }
}
