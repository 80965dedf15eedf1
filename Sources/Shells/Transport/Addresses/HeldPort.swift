import Synchronization

/// A port that can be reserved, and then opened, before its server exists.
///
/// Once it is open, the system accepts connections and keeps them waiting until the server takes the sockets. Each
/// method includes the steps before it, and blocks while a host's name is looked up.
package final class HeldPort: Sendable {
    private enum State {
        case free
        case reserved(PortReservation)
        case open([CInt])
    }

    private let address: NetworkAddress
    private let state = Mutex(State.free)

    package init(_ address: NetworkAddress) { self.address = address }

    deinit {
        switch state.withLock({ $0 }) {
        case .free: break
        case .reserved(let reservation): reservation.end()
        case .open(let sockets): closeSockets(sockets)
        }
    }

    /// Checks that the port can be used, and keeps it. Connections are still refused.
    package func reserve() throws(TransportError) {
        try state.withLock { (state) throws(TransportError) in try reserve(&state) }
    }

    package func open() throws(TransportError) {
        try state.withLock { (state) throws(TransportError) in try open(&state) }
    }

    /// The listening sockets, which then belong to the caller.
    package func takeSockets() throws(TransportError) -> [CInt] {
        try state.withLock { (state) throws(TransportError) -> [CInt] in
            try open(&state)
            guard case .open(let sockets) = exchange(&state, with: .free) else {
                preconditionFailure("the port \(address) is not open")
            }
            return sockets
        }
    }

    private func reserve(_ state: inout State) throws(TransportError) {
        if case .free = state { state = .reserved(try PortReservation(address)) }
    }

    private func open(_ state: inout State) throws(TransportError) {
        try reserve(&state)
        guard case .reserved(let reservation) = state else { return }
        let reserved = NetworkAddress(host: address.host, port: reservation.port)
        state = .open(try PortReservation.listeningSockets(on: reserved))
        reservation.end()
    }
}
