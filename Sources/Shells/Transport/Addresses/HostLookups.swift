import Dispatch
package import HoldfastPrimitives
package import NIOCore
import NIOPosix
import Synchronization

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// Looks up host names, so that one name never delays another, and lookups never pile up.
///
/// The system's resolver blocks, and cannot be cancelled. NIO calls it on one serial queue for each event loop, where a
/// name that takes seconds to fail delays all others. Here each name has at most one lookup in flight, on a queue of its
/// own, and all callers that ask for it meanwhile share the result. No result is cached.
package final class HostLookups: Sendable {
    /// The lookups of this process.
    package static let system = HostLookups(resolve: systemAddresses)

    private typealias Waiters = [ObjectIdentifier: EventLoopPromise<[SocketAddress]>]

    private let resolve: @Sendable (String) -> [SocketAddress]
    /// Has an entry for each name whose lookup is in flight, even if nobody waits for it any longer.
    private let inFlight = Mutex<[String: Waiters]>([:])

    /// - Parameter resolve: returns a name's addresses, or none if it is unknown. It may block for any time.
    package init(resolve: @escaping @Sendable (String) -> [SocketAddress]) { self.resolve = resolve }

    /// The socket addresses of `address`, at least one. Fails with `.unknownHost` or `.timedOut`.
    package func addresses(of address: NetworkAddress, within limit: Span, on loop: any EventLoop)
        -> EventLoopFuture<[SocketAddress]>
    {
        let host = address.host
        let waiter = loop.makePromise(of: [SocketAddress].self)
        let isFirst = inFlight.withLock { inFlight in
            defer { inFlight[host, default: [:]][ObjectIdentifier(waiter.futureResult)] = waiter }
            return inFlight[host] == nil
        }
        if isFirst { DispatchQueue(label: "holdfast-lookup").async { self.lookUp(host) } }
        let deadline = loop.scheduleTask(in: .nanoseconds(limit.nanoseconds)) {}
        // Also runs if the loop shuts down, so no caller is left waiting. A promise ignores all but its first result.
        deadline.futureResult.whenComplete { _ in
            _ = self.inFlight.withLock {
                $0[host]?.removeValue(forKey: ObjectIdentifier(waiter.futureResult))
            }
            waiter.fail(TransportError.timedOut("looking up the host of \(address)", after: limit))
        }
        return waiter.futureResult.flatMapThrowing { found in
            deadline.cancel()
            guard !found.isEmpty else { throw TransportError.unknownHost(address) }
            return found.map { found in
                var found = found
                found.port = address.port
                return found
            }
        }
    }

    /// How many callers wait for `host`; nil if no lookup of it is in flight.
    func waiting(for host: String) -> Int? { inFlight.withLock { $0[host]?.count } }

    private func lookUp(_ host: String) {
        let found = resolve(host)
        let waiters = inFlight.withLock { $0.removeValue(forKey: host) } ?? [:]
        for waiter in waiters.values { waiter.succeed(found) }
    }

    private static func systemAddresses(of host: String) -> [SocketAddress] {
        // Without a protocol, each address would be listed for TCP, UDP and raw sockets.
        var hints = addrinfo()
        hints.ai_protocol = NIOBSDSocket.OptionLevel.tcp.rawValue
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &list) == 0, let list else { return [] }
        defer { freeaddrinfo(list) }
        return sequence(first: list.pointee) { $0.ai_next?.pointee }.compactMap { entry in
            guard let bytes = UnsafeRawPointer(entry.ai_addr) else { return nil }
            switch entry.ai_family {
            case AF_INET: return SocketAddress(bytes.load(as: sockaddr_in.self), host: host)
            case AF_INET6: return SocketAddress(bytes.load(as: sockaddr_in6.self), host: host)
            default: return nil
            }
        }
    }
}

/// Gives the result of a lookup to NIO, which tries the addresses as RFC 8305 describes.
struct LookupResult: Resolver, Sendable {
    let addresses: EventLoopFuture<[SocketAddress]>

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses.map { $0.filter { $0.protocol == .inet } }
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses.map { $0.filter { $0.protocol == .inet6 } }
    }

    /// The lookup has its own time limit.
    func cancelQueries() {}
}
