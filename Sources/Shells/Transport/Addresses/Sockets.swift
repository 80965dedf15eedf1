import CHoldfastPlatform
package import HoldfastPrimitives
package import NIOCore
import NIOPosix

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// Opens and configures sockets.
package enum Sockets {
    /// No delay for small writes, and keep-alive probes that notice a vanished peer after about 11 s and `extra`.
    private static func options(_ extra: Span) -> [(ChannelOptions.Types.SocketOption, SocketOptionValue)] {
        // Linux rejects a longer time.
        let idleSeconds = SocketOptionValue(min(5 + (extra.milliseconds + 999) / 1_000, 32_767))
        var options: [(ChannelOptions.Types.SocketOption, SocketOptionValue)] = [
            (.init(level: .tcp, name: .tcp_nodelay), 1), (.init(level: .socket, name: .so_keepalive), 1),
        ]
        options.append((.init(level: .tcp, name: .init(rawValue: holdfast_tcp_keep_idle)), idleSeconds))
        options.append((.init(level: .tcp, name: .init(rawValue: CInt(TCP_KEEPINTVL))), 2))
        options.append((.init(level: .tcp, name: .init(rawValue: CInt(TCP_KEEPCNT))), 3))
        return options
    }

    /// Milliseconds that written bytes may stay unacknowledged before the connection is closed (Linux). Otherwise a
    /// stream would go on waiting after a partition has healed, as TCP's retransmission delays grow.
    private static let unacknowledgedMilliseconds: Int64 = 10_000

    /// Dials `address`, and adds `connection` to the pipeline once the channel is open: a host with several addresses
    /// opens several channels, and all but one are dropped.
    static func dial(
        _ address: NetworkAddress, on loop: any EventLoop, _ settings: TransportSettings, _ connection: Connection,
        isShuffled: Bool = false, extraPatience: Span = .zero
    ) -> EventLoopFuture<Void> {
        let timeout = settings.connectTimeout
        var bootstrap = ClientBootstrap(group: loop).connectTimeout(.nanoseconds(timeout.nanoseconds))
            .channelInitializer { channel in channel.eventLoop.makeCompletedFuture { try closeOnExec(channel) } }
        for (option, value) in options(extraPatience) { bootstrap = bootstrap.channelOption(option, value: value) }
        if holdfast_tcp_user_timeout != 0 {
            bootstrap = bootstrap.channelOption(
                .init(level: .tcp, name: .init(rawValue: holdfast_tcp_user_timeout))
                    as ChannelOptions.Types.SocketOption,
                value: SocketOptionValue(min(unacknowledgedMilliseconds + extraPatience.milliseconds, Int64(Int32.max)))
            )
        }
        let channel: EventLoopFuture<any Channel>
        if let numeric = try? SocketAddress(ipAddress: address.host, port: address.port) {
            channel = bootstrap.connect(to: numeric)
        } else {
            let found = settings.lookups.addresses(of: address, within: timeout, on: loop)
            channel = bootstrap.resolver(LookupResult(addresses: isShuffled ? found.map { $0.shuffled() } : found))
                .connect(host: address.host, port: address.port)
        }
        return channel.assumeIsolated()
            .flatMapThrowing { try install($0, connection, try settings.security?.dialing(address.host)) }.nonisolated()
    }

    /// Adds `connection` to the channel's pipeline, behind TLS if there is any. Closes the channel if that fails.
    static func install(_ channel: any Channel, _ connection: Connection, _ tls: @autoclosure () throws -> TLSSession?)
        throws
    {
        do {
            if let tls = try tls() {
                connection.tls = tls
                try channel.pipeline.syncOperations.addHandler(tls.handler)
            }
            try channel.pipeline.syncOperations.addHandler(connection)
        } catch {
            channel.close(promise: nil)
            throw error
        }
    }

    /// Listens on all addresses of `address`, at one port; `accept` adds a connection to each new channel's pipeline.
    /// Connections are spread over `group`.
    /// - Returns: one listener for each address, at least one.
    package static func listen(
        on address: NetworkAddress, _ group: any EventLoopGroup, extraPatience: Span = .zero,
        gate: @escaping @Sendable () -> AcceptGate,
        accept: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> EventLoopFuture<[any Channel]> {
        let addresses = address.listenAddresses
        let first = bind(addresses[0], group, extraPatience, gate, accept)
        return addresses.dropFirst().reduce(first.map { [$0] }) { listeners, next in
            listeners.flatMap { listeners in
                // If any port was requested, use the one that the first address got.
                let next = NetworkAddress(host: next.host, port: listeners[0].localAddress?.port ?? next.port)
                let listener = bind(next, group, extraPatience, gate, accept)
                return listener.map { listeners + [$0] }.flatMapErrorThrowing { error in
                    // Without IPv6, localhost has only one address.
                    if (error as? TransportError)?.code == .addressUnavailable { return listeners }
                    for listener in listeners { listener.close(promise: nil) }
                    throw error
                }
            }
        }
    }

    /// Accepts the connections of a port, including those that are already waiting. Otherwise like the other `listen`.
    /// - Parameter sockets: from `HeldPort.takeSockets`. The listeners close them.
    package static func listen(
        onSockets sockets: [CInt], _ group: any EventLoopGroup, gate: @escaping @Sendable () -> AcceptGate,
        accept: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> EventLoopFuture<[any Channel]> {
        let listeners = sockets.map { socket in
            server(group, .zero, gate, accept).withBoundSocket(socket).flatMapThrowing { channel in
                // NIO has set its default length, and ignores the option for a socket that it did not bind.
                try startListening(socket)
                return channel
            }
        }
        return EventLoopFuture.whenAllSucceed(listeners, on: group.next())
    }

    /// How many connections may wait to be accepted.
    fileprivate static let backlog: CInt = 1_024

    private static func bind(
        _ address: NetworkAddress, _ group: any EventLoopGroup, _ extraPatience: Span,
        _ gate: @escaping @Sendable () -> AcceptGate,
        _ accept: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> EventLoopFuture<any Channel> {
        server(group, extraPatience, gate, accept).bind(host: address.host, port: address.port)
            .flatMapErrorThrowing { error in throw listenError(address, error) }
    }

    private static func server(
        _ group: any EventLoopGroup, _ extraPatience: Span, _ gate: @escaping @Sendable () -> AcceptGate,
        _ accept: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> ServerBootstrap {
        var bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: backlog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try closeOnExec(channel)
                    try channel.pipeline.syncOperations.addHandler(gate())
                }
            }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try closeOnExec(channel) }.flatMap { accept(channel) }
            }
        for (option, value) in options(extraPatience) { bootstrap = bootstrap.childChannelOption(option, value: value) }
        return bootstrap
    }

    /// Otherwise a child process of the host program would keep the port or the connection open.
    private static func closeOnExec(_ channel: any Channel) throws {
        _ = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }

    static func listenError(_ address: NetworkAddress, _ error: any Error) -> TransportError {
        if isUnknownHost(error) { return .unknownHost(address) }
        guard let error = error as? IOError else { return .cannotListen(address, "\(error)") }
        switch error.errnoCode {
        case EADDRINUSE: return .portInUse(address)
        case EACCES, EPERM: return .portForbidden(address)
        case EADDRNOTAVAIL, EAFNOSUPPORT: return .addressUnavailable(address)
        default: return .cannotListen(address, "\(error)")
        }
    }

    private static func isUnknownHost(_ error: any Error) -> Bool {
        error is SocketAddressError || error is SocketAddressError.UnknownHost
    }

    static func dialError(_ address: NetworkAddress, _ error: any Error) -> TransportError {
        if let error = error as? TransportError { return error }
        if let error = error as? NIOConnectionError {
            guard let cause = error.connectionErrors.first?.error ?? error.dnsAError else {
                return .unknownHost(address)
            }
            return dialError(address, cause)
        }
        if let error = error as? IOError {
            return .cannotConnect(
                address,
                error.errnoCode == ECONNREFUSED ? "nothing listens there; is the node running?" : "\(error)")
        }
        if let error = error as? ChannelError, case .connectTimeout(let limit) = error {
            return .timedOut("connecting to \(address)", after: Span(nanoseconds: limit.nanoseconds))
        }
        return .cannotConnect(address, "\(error)")
    }
}

/// Reserves a port until somebody listens on it, so that it can be announced before.
///
/// A socket that is bound but does not listen: on Linux another one may be bound beside it (SO_REUSEADDR) and listen,
/// and no outgoing connection gets its port. On other systems the port is only looked up, and may be taken meanwhile.
public struct PortReservation: Sendable {
    /// The bound port; never 0.
    public let port: Int
    private let files: [CInt]

    /// Blocks while a host's name is looked up.
    /// - Throws: as `Transport.listen`.
    public init(_ address: NetworkAddress) throws(TransportError) {
        var attempts = 0
        while true {
            do {
                (port, files) = try Self.reserve(address)
                break
            } catch let error as IOError where error.errnoCode == EADDRINUSE && address.port == 0 && attempts < 16 {
                // The port that is free on the first address is in use on the second.
                attempts += 1
            } catch {
                throw Sockets.listenError(address, error)
            }
        }
        if holdfast_is_macos() { for file in files { close(file) } }
    }

    private static func reserve(_ address: NetworkAddress) throws -> (port: Int, files: [CInt]) {
        var port = address.port
        var files: [CInt] = []
        do {
            for (position, local) in address.listenAddresses.enumerated() {
                let resolved = try SocketAddress.makeAddressResolvingHost(local.host, port: port)
                do {
                    let file = try check(holdfast_stream_socket(resolved.protocol.rawValue), "socket")
                    files.append(file)
                    if resolved.protocol == .inet6 { allowIPv4(on: file) }
                    port = try bindReusable(file, to: resolved)
                } catch let error as IOError
                    where position > 0 && [EADDRNOTAVAIL, EAFNOSUPPORT].contains(error.errnoCode)
                {
                    // Without IPv6, localhost has only one address.
                }
            }
            return (port, files)
        } catch {
            for file in files { close(file) }
            throw error
        }
    }

    /// Opens a listening socket for each of the address's hosts. The caller owns them.
    static func listeningSockets(on address: NetworkAddress) throws(TransportError) -> [CInt] {
        var files: [CInt] = []
        do {
            files = try reserve(address).files
            for file in files { try startListening(file) }
            return files
        } catch {
            closeSockets(files)
            throw Sockets.listenError(address, error)
        }
    }

    /// Makes `::` mean all addresses of both families, as it does for NIO's sockets. Not every system can.
    private static func allowIPv4(on file: CInt) {
        var isOnlyIPv6: CInt = 0
        _ = setsockopt(
            file, NIOBSDSocket.OptionLevel.ipv6.rawValue, NIOBSDSocket.Option.ipv6_v6only.rawValue, &isOnlyIPv6,
            socklen_t(MemoryLayout<CInt>.size))
    }

    /// Releases the port. Call it once.
    public func end() {
        if !holdfast_is_macos() { for file in files { close(file) } }
    }

    private static func bindReusable(_ file: CInt, to address: SocketAddress) throws -> Int {
        var isReused: CInt = 1
        try check(
            setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &isReused, socklen_t(MemoryLayout<CInt>.size)), "setsockopt")
        try check(address.withSockAddr { bind(file, $0, socklen_t($1)) }, "bind")
        return try localAddress(of: file).port ?? 0
    }
}

/// The addresses at which others reach this machine, for a node that listens on all of them and advertises none.
public enum OwnHost {
    /// Best first: the source address for packets to a seed, then that of the default route, then those of the other
    /// interfaces.
    ///
    /// Sends nothing and asks no name server. Loopback is included only if every seed is on it, or if there are neither
    /// seeds nor other interfaces.
    /// - Parameters:
    ///   - listen: a wildcard address; if it is IPv4's, only IPv4 addresses are returned.
    ///   - seeds: names among them are ignored.
    public static func addresses(listeningOn listen: NetworkAddress, seeds: [NetworkAddress]) -> [String] {
        let isIPv6 = listen.host.contains(":")
        let targets = seeds.compactMap { try? SocketAddress(ipAddress: $0.host, port: max(1, $0.port)) }
        var found = targets.compactMap(source)
        // Networks reserved for documentation (RFC 5737, RFC 3849), so the default route is used.
        found += ["192.0.2.1", "2001:db8::1"].compactMap { try? SocketAddress(ipAddress: $0, port: 9) }.compactMap(
            source)
        found += ((try? System.enumerateDevices()) ?? []).compactMap(\.address)
        var hosts: [String] = []
        for address in found {
            guard let host = address.ipAddress, isIPv6 || address.protocol == .inet, isReachable(host),
                !hosts.contains(host)
            else { continue }
            hosts.append(host)
        }
        if hosts.isEmpty, seeds.allSatisfy(\.isLoopback) { return ["127.0.0.1"] }
        return hosts
    }

    /// False for loopback and link-local addresses.
    private static func isReachable(_ host: String) -> Bool {
        let address = NetworkAddress(host: host, port: 0)
        return !address.isLoopback && !address.isWildcard && !host.hasPrefix("169.254.")
            && !host.lowercased().hasPrefix("fe80:")
    }

    /// The address of this machine that a packet to `target` would come from.
    private static func source(towards target: SocketAddress) -> SocketAddress? {
        let file = holdfast_datagram_socket(target.protocol.rawValue)
        guard file >= 0 else { return nil }
        defer { close(file) }
        // A datagram socket that is connected has only looked up its route.
        guard target.withSockAddr({ connect(file, $0, socklen_t($1)) }) == 0 else { return nil }
        return try? localAddress(of: file)
    }
}

private func startListening(_ file: CInt) throws { try check(listen(file, Sockets.backlog), "listen") }

func closeSockets(_ files: [CInt]) { for file in files { close(file) } }

@discardableResult
private func check(_ result: CInt, _ call: String) throws -> CInt {
    guard result >= 0 else { throw IOError(errnoCode: errno, reason: call) }
    return result
}

/// The address that an IPv4 or IPv6 socket is bound to.
private func localAddress(of file: CInt) throws -> SocketAddress {
    var storage = sockaddr_storage()
    var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
    let result = withUnsafeMutablePointer(to: &storage) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(file, $0, &size) }
    }
    try check(result, "getsockname")
    let isIPv4 = CInt(storage.ss_family) == AF_INET
    return withUnsafeBytes(of: storage) {
        isIPv4
            ? SocketAddress($0.loadUnaligned(as: sockaddr_in.self))
            : SocketAddress($0.loadUnaligned(as: sockaddr_in6.self))
    }
}
