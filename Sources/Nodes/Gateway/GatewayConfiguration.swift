public import HoldfastNode
internal import HoldfastTransport
public import Logging
internal import NIOCore
public import Tracing

/// Configures a gateway and its limits.
public struct GatewayConfiguration: Sendable {
    /// The `host:port` to listen on; port 0 selects a free one.
    public var address: String
    /// The time limit for a command or read, including retries. After it, the answer is 503 or 504.
    public var requestTimeout = Duration.seconds(10)
    /// How long a client may pause while it sends a body or reads an answer, and how long it may take to send a
    /// request's head. A slow client that keeps sending is not disconnected.
    public var pauseTimeout = Duration.seconds(30)
    /// Closes connections without a request after this time.
    public var idleTimeout = Duration.seconds(120)
    /// How long a gateway that shuts down waits for its clients.
    public var drainTimeout = Duration.seconds(2)
    /// The largest request body, in bytes.
    public var bodyBytesMax = 1 << 20
    /// The total size of all bodies being received, in bytes. Beyond it, the answer is 503. By default it is a
    /// sixteenth of the machine's or container's memory, but at least `bodyBytesMax`, and at most 128 MiB.
    public var arrivingBytesMax: Int {
        get { chosenArrivingBytesMax ?? defaultArrivingBytesMax(memory: MachineMemory.total) }
        set { chosenArrivingBytesMax = newValue }
    }
    private var chosenArrivingBytesMax: Int?
    /// The size of all header fields of a request, and of a single one, in bytes.
    public var headerBytesMax = 16 << 10
    public var headerFieldsMax = 100
    /// Open connections per listening address (`localhost` has two). Others wait to be accepted.
    public var connectionsMax = 12_288
    /// Concurrent requests, without event streams. Beyond it, the answer is 503. This limits the memory that
    /// requests use. Batches and atomic requests of more than 2 KiB have a separate limit of the same size. A batch
    /// counts once; the commands and queries in all small batches may be 16 times as many, and so may those in all
    /// large ones.
    public var requestsMax = 512
    /// Concurrent event streams. Beyond it, the answer is 503.
    public var streamsMax = 1_024
    /// How often an event stream without events sends a heartbeat, in whole seconds.
    public var heartbeatSeconds = 15
    /// The file of the accepted tokens. Without it, everybody who can reach the port may do everything.
    public var tokensFile: String?
    /// Accepts any Host field without tokens or TLS. Otherwise a gateway on loopback refuses foreign host names, as
    /// other sites could use them to reach it through a visitor's browser, and ``EntityRoutes`` requires tokens.
    public var isInsecureAllowed = false
    /// Sites whose pages may use the node from a browser, such as `https://shop.example`. They still need tokens.
    public var origins: Set<String> = []
    /// The read models of this process, whose progress HTTP shows.
    public var readModels: (any ReadModelSet)?
    /// The application's own operations.
    public var routes: [HTTPRoute] = []
    /// The application's own metrics, added to `/metrics`.
    package var telemetry: TelemetryRegistry?
    /// A test's clock for the connections' time limits; nil for the system's.
    var clock: (@Sendable () -> NIODeadline)?
    public var logger = Logger(label: "holdfast.gateway")
    /// Creates a span for each request, within the request's trace; nil for none, without overhead.
    public var tracer = bootstrappedTracer()

    public init(address: String) {
        self.address = address
    }

    func defaultArrivingBytesMax(memory: Int) -> Int { min(max(memory / 16, bodyBytesMax), 128 << 20) }
}

/// A gateway's port, tokens and routes.
///
/// Created before the node, so that a node that cannot serve HTTP does not join a cluster first.
package struct GatewayPort: Sendable {
    package var configuration: GatewayConfiguration
    let listen: NetworkAddress
    /// Nil if the port needs no tokens.
    let access: AccessList?
    let application: ApplicationRoutes
    let port: HeldPort

    /// Reads the tokens, and reserves the port until the gateway listens on it. Blocks.
    /// - Throws: `NodeError.configuration` for an invalid address or file of tokens, `.listen` for a port that cannot
    ///   be opened.
    package init(_ configuration: GatewayConfiguration) throws(NodeError) {
        try self.init(unreserved: configuration)
        do throws(TransportError) { try port.reserve() } catch { throw Self.closed(listen, error) }
    }

    /// Accepts connections from now on. Their requests wait until the gateway runs. Blocks.
    /// - Throws: `NodeError.listen`.
    package func open() throws(NodeError) {
        do throws(TransportError) { try port.open() } catch { throw Self.closed(listen, error) }
    }

    /// Only reads the tokens: a running node has its port already.
    package init(unreserved configuration: GatewayConfiguration) throws(NodeError) {
        self.configuration = configuration
        do throws(TransportError) { listen = try NetworkAddress(parsing: configuration.address) } catch {
            throw NodeError(.configuration, "the address for HTTP cannot be used: \(error.message)")
        }
        port = HeldPort(listen)
        access = try Self.access(configuration)
        application = try ApplicationRoutes(configuration.routes)
    }

    static func access(_ configuration: GatewayConfiguration) throws(NodeError) -> AccessList? {
        guard let file = configuration.tokensFile else { return nil }
        return try AccessList(file: file, logger: configuration.logger)
    }

    static func closed(_ listen: NetworkAddress, _ error: any Error) -> NodeError {
        NodeError(.listen, "HTTP cannot be served on \(listen): \(error)")
    }
}
