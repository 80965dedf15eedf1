import Logging
import NIOCore
import NIOPosix
import TestSupport
import Testing

@testable import HoldfastTransport

#if os(Linux)
    import Glibc
#endif

@Suite(.queued) struct PortReservationTests {
    private func listen(_ port: Int) async throws -> any Channel {
        try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1).bind(host: "127.0.0.1", port: port).get()
    }

    @Test func `a reserved port can be listened on, and is released on request`() async throws {
        let kept = try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0))
        #expect(kept.port > 0)
        let channel = try await listen(kept.port)
        kept.end()
        // While one socket listens, no other can use the port.
        #expect(throws: TransportError.portInUse(NetworkAddress(host: "127.0.0.1", port: kept.port))) {
            try PortReservation(NetworkAddress(host: "127.0.0.1", port: kept.port))
        }
        try await channel.close()
        let again = try PortReservation(NetworkAddress(host: "127.0.0.1", port: kept.port))
        #expect(again.port == kept.port)
        again.end()
    }

    #if os(Linux)
        /// After a node has told the cluster its port, any outgoing connection on the machine could otherwise take it.
        /// That happened once in a few thousand starts with port 0.
        @Test func `no outgoing connection takes a reserved port`() async throws {
            let server = try await listen(0)
            let target = try #require(server.localAddress)
            let kept = try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0))
            // Opens a connection that may only use this port (IP_LOCAL_PORT_RANGE, Linux 6.3). Returns zero or the
            // error.
            func connect() -> CInt {
                let file = socket(AF_INET, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
                defer { close(file) }
                var range = UInt32(kept.port << 16 | kept.port)
                guard setsockopt(file, CInt(IPPROTO_IP), 51, &range, socklen_t(MemoryLayout<UInt32>.size)) == 0 else {
                    return errno
                }
                let result = target.withSockAddr { Glibc.connect(file, $0, socklen_t($1)) }
                return result == 0 ? 0 : errno
            }
            let refused = connect()
            kept.end()
            // Older systems lack this option.
            if refused != ENOPROTOOPT { #expect(refused == EADDRNOTAVAIL && connect() == 0, "\(refused)") }
            try await server.close()
        }
    #endif

    @Test func `a connection to an open port waits for the server that takes it over`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let reservation = try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0))
        defer { reservation.end() }
        let port = HeldPort(NetworkAddress(host: "127.0.0.1", port: reservation.port))
        func connect() async throws -> any Channel {
            try await ClientBootstrap(group: group).connect(host: "127.0.0.1", port: reservation.port).get()
        }
        try port.reserve()
        await #expect(throws: (any Error).self) { try await connect() }
        try port.open()
        let early = try await connect()
        let accepted = group.next().makePromise(of: Int?.self)
        let listeners = try await Sockets.listen(
            onSockets: try port.takeSockets(), group, gate: { AcceptGate(AcceptWatch(), logger: Logger(label: "test")) }
        ) { channel in
            accepted.succeed(channel.remoteAddress?.port)
            return channel.eventLoop.makeSucceededVoidFuture()
        }.get()
        #expect(try await accepted.futureResult.get() == early.localAddress?.port)
        for channel in listeners + [early] { try await channel.close() }
    }

    @Test func `a host without an address is reported`() {
        #expect(throws: TransportError.unknownHost(NetworkAddress(host: "no-such-host.invalid", port: 0))) {
            try PortReservation(NetworkAddress(host: "no-such-host.invalid", port: 0))
        }
    }
}
