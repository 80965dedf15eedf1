public import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards
internal import HoldfastTransport
internal import NIOCore
internal import NIOPosix
public import ServiceLifecycle

/// Serves a node's HTTP API: entities of all registered kinds, the cluster and health checks.
///
/// ```swift
/// let gateway = try Gateway(node: node, configuration: GatewayConfiguration(address: "127.0.0.1:7480"))
/// // Both are services: run them in one group, the gateway after the node, so that it ends first.
/// ```
public final class Gateway: Service {
    let responder: Responder
    /// The number of event loops. Each request is read, answered and written on its connection's loop.
    ///
    /// Half of the cores, as the node needs the others, and more loops pass it smaller batches.
    private static var threadCount: Int { min(max(System.coreCount / 2, 1), 4) }
    private let httpPort: GatewayPort
    private let listening = AsyncStream.makeStream(of: String.self)

    /// Uses TLS with the node's own certificate, if the node has one.
    ///
    /// - Throws: `NodeError.configuration` for an invalid address, route or file of tokens.
    public convenience init(node: Node, configuration: GatewayConfiguration) throws(NodeError) {
        self.init(node: node, httpPort: try GatewayPort(unreserved: configuration))
    }

    package convenience init(node: Node, httpPort: GatewayPort) {
        self.init(backend: node, httpPort: httpPort, security: node.security)
    }

    init(backend: any GatewayBackend, httpPort: GatewayPort, security: TransportSecurity? = nil) {
        let configuration = httpPort.configuration
        self.httpPort = httpPort
        responder = Responder(
            backend, configuration, access: httpPort.access, application: httpPort.application, security: security,
            isLoopbackOnly: httpPort.listen.isLoopback && httpPort.access == nil && security == nil
                && !configuration.isInsecureAllowed)
    }

    /// Reads the file of tokens now, rather than within seconds after a change.
    public func reloadTokens() { responder.access?.reload() }

    /// Waits until the gateway accepts connections. Call it once.
    /// - Returns: `host:port` with the actual port; nil if the gateway ended before.
    public func waitUntilListening() async -> String? {
        for await address in listening.stream { return address }
        return nil
    }

    /// Serves until the service group shuts down. Then answers current requests, for at most
    /// `GatewayConfiguration.drainTimeout`, and ends event streams.
    /// - Throws: `NodeError.listen` if the address cannot be used.
    public func run() async throws {
        defer { listening.continuation.finish() }
        responder.access?.reportErrors(to: responder.backend as? Node)
        defer { responder.access?.reportErrors(to: nil) }
        let threads = MultiThreadedEventLoopGroup(numberOfThreads: Self.threadCount)
        let listeners: [any Channel]
        do {
            let sockets = try await threads.next().submit { [port = httpPort.port] in try port.takeSockets() }.get()
            listeners = try await self.listeners(on: threads, sockets: sockets).get()
        } catch {
            try? await threads.shutdownGracefully()
            throw GatewayPort.closed(httpPort.listen, error)
        }
        listening.continuation.yield(
            NetworkAddress(host: httpPort.listen.host, port: listeners[0].localAddress?.port ?? 0).description)
        let (connections, streams) = (responder.connections, responder.streams)
        responder.acceptQueue.watch(listeners)
        async let _ = responder.tick()
        // Throws if the group is cancelled; then the gateway does not wait for clients.
        let isGraceful = (try? await gracefulShutdown()) != nil
        // Before the port is closed, so that later answers carry `Connection: close`.
        connections.quiesce()
        responder.acceptQueue.watch([])
        for listener in listeners { try? await listener.close() }
        streams.end()
        await connections.waitForLast(within: isGraceful ? responder.configuration.drainTimeout : .zero)
        // Requests that still wait for the node have no client any more. They end with the node at the latest.
        Task {
            await connections.waitForWork()
            try? await threads.shutdownGracefully()
        }
    }

    /// Accepts connections, each with TLS, if configured, and a `ConnectionHandler`.
    private func listeners(on threads: any EventLoopGroup, sockets: [CInt]) -> EventLoopFuture<[any Channel]> {
        let (responder, logger) = (responder, responder.configuration.logger)
        let loops = Dictionary(
            uniqueKeysWithValues: threads.makeIterator().map { (ObjectIdentifier($0), GatewayLoop($0, responder)) })
        for loop in loops.values { loop.startCheckingTimeouts() }
        return Sockets.listen(
            onSockets: sockets, threads,
            gate: {
                AcceptGate(
                    responder.accepting, connectionsMax: responder.configuration.connectionsMax, borrows: true,
                    logger: logger)
            }
        ) { channel in
            channel.eventLoop.makeCompletedFuture {
                // A client may close its sending side and still read.
                try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
                // Per connection, so that a new certificate is used without a restart.
                try responder.security?.secureHTTP(channel, logger: logger)
                if responder.accepting.isShort { try channel.pipeline.syncOperations.addHandler(SingleRequest()) }
                // Accepted channels run on the group's event loops.
                let loop = loops[ObjectIdentifier(channel.eventLoop)]!
                try channel.pipeline.syncOperations.addHandler(ConnectionHandler(responder, on: loop))
            }
        }
    }
}

/// What a gateway needs from its node.
protocol GatewayBackend: RequestSender {
    /// Sends several requests at once.
    func perform(together calls: [NodeCall])
    /// Sends one request within the current task's span.
    func perform(_ request: Request, timeout: Duration, for caller: (any RemoteCaller)?) async -> Response
    var readDelays: ReadDelays { get }
    /// How long the node's disk currently needs for a flush.
    var flushTime: Span { get }
    /// Adds to the node's count of requests that were refused for overload.
    func countRefusal()
    /// Why the node should get no requests now; empty if it serves.
    func obstacles(to scope: ReadinessScope) async -> [String]
    /// Problems that need attention although the node serves.
    func concerns() async -> [String]
    /// Whether the node's event loop is running. Answers without waiting for it.
    var isAlive: Bool { get }
    /// The kinds that the node's process runs, by name.
    func runningKinds() async -> [KindRuntime]
    /// The node's measurements; nil if it has stopped.
    func measurements() async -> NodeMeasurements?
    /// Calls `body` after each commit of the entity that this node learns of, until the returned watch is released.
    func watch(_ entity: WatchedEntity, _ body: @escaping @Sendable () -> Void) async -> @Sendable () -> Void
}

extension Node: GatewayBackend {}
