internal import HoldfastDirectory
public import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol
package import HoldfastTransport
public import Logging
internal import NIOCore
internal import NIOPosix
public import ServiceLifecycle
internal import Tracing

/// A client's connection to a cluster. It sends requests to the shards' owners, follows moves, and retries under one
/// request id.
///
/// ```swift
/// let cluster = try await Cluster.connect(to: ["127.0.0.1:7400"])
/// let counters = try await cluster.entities(Counter.self)
/// try await counters["alice"].send(Counter.Increment(by: 10))
/// await cluster.close()
/// ```
public final class Cluster: ClusterAccess, RequestSender, Service {
    private let loop: any EventLoop
    let core: NIOLoopBound<ClusterLoop>
    /// The tracer that was bootstrapped when the connection was made.
    private let tracer = bootstrappedTracer()
    private let closed = Latch()
    /// Nil without TLS, and for a node's own client, as the node watches its files itself.
    private let certificates: CertificateWatch?

    /// The thread of the connections. Tasks with this executor preference (`withTaskExecutorPreference`) call the
    /// cluster without switching threads, which saves much of a call's time. While such a task computes, nothing is
    /// sent or received.
    package let executor: any TaskExecutor

    private init(loop: any EventLoop, core: NIOLoopBound<ClusterLoop>, certificates: CertificateWatch?) {
        self.certificates = certificates
        self.loop = loop
        self.core = core
        executor = LoopExecutor(loop)
    }

    /// Connects to a cluster through any of its nodes.
    ///
    /// - Parameters:
    ///   - addresses: `host:port` of one or more nodes; one that answers is enough. An element may be a
    ///     comma-separated list, as for `--connect`.
    ///   - timeout: how long to try.
    ///   - tls: required if the nodes use TLS. If the files are replaced, the client reloads them within five seconds.
    /// - Throws: `.malformed` for an invalid address or unusable certificates; `.unavailable` if no node answers,
    ///   with the reason.
    public static func connect(
        to addresses: [String], timeout: Duration = .seconds(10), tls: TLSFiles? = nil,
        logger: Logger = Logger(label: "holdfast.client")
    ) async throws(Failure) -> Cluster {
        var seeds: [NetworkAddress] = []
        var network = TransportSettings()
        do throws(TransportError) {
            network.security = try await tls?.load()
            for address in addresses.flatMap(Self.list) { seeds.append(try NetworkAddress(parsing: address)) }
        } catch {
            throw Failure(.malformed, error.message)
        }
        guard !seeds.isEmpty else { throw Failure(.malformed, "no address is given; name a node as HOST:PORT") }
        return try await connect(to: seeds, timeout: timeout, network, watchesCertificates: true, logger: logger)
    }

    private static func list(_ text: String) -> [String] {
        text.split(separator: ",", omittingEmptySubsequences: false).map { part in
            String(part.drop { $0 == " " }.reversed().drop { $0 == " " }.reversed())
        }
    }

    package static func connect(
        to seeds: [NetworkAddress], timeout: Duration, _ network: TransportSettings, watchesCertificates: Bool = false,
        logger: Logger
    ) async throws(Failure) -> Cluster {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let mapped = loop.makePromise(of: Void.self)
        let start = loop.submit {
            let core = ClusterLoop(loop: loop, seeds: seeds, settings: network, logger: logger)
            core.start { mapped.succeed() }
            loop.assumeIsolated().scheduleTask(in: .nanoseconds(timeout.span.nanoseconds)) {
                mapped.fail(core.calls.obstacle?.failure ?? Failure(.unavailable, Self.explain(seeds, core.lastError)))
            }
            return NIOLoopBound(core, eventLoop: loop)
        }
        var cluster: Cluster?
        do {
            let core = try await start.get()
            let watched = watchesCertificates ? network.security : nil
            let certificates = watched.map { CertificateWatch($0, on: loop, logger: logger) }
            let started = Cluster(loop: loop, core: core, certificates: certificates)
            cluster = started
            try await mapped.futureResult.get()
            return started
        } catch {
            await cluster?.close()
            throw error as? Failure ?? Failure(.unavailable, "\(error)")
        }
    }

    private static func explain(_ seeds: [NetworkAddress], _ error: String?) -> String {
        let list = seeds.map(\.description).joined(separator: ", ")
        return "no node responds at \(list)" + (error.map { " (\($0))" } ?? "")
            + ". Start a node, or use a different address."
    }

    /// The entities of an existing kind.
    public func entities<E: Entity>(
        _ kind: E.Type, timeout: Duration = .seconds(10)
    ) async throws(Failure) -> EntityCollection<E> {
        try await requireKind(kind.kind, timeout: timeout)
        return EntityCollection(channel: self, timeout: timeout)
    }

    /// The entities of a kind. Registers it with this number of shards if the cluster does not have it.
    /// - Throws: if the kind exists with another number of shards.
    public func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        if let flaw = E.flawOfKind { throw Failure(.malformed, flaw) }
        let timeout = Duration.seconds(10)
        var change = DirectoryChange(.registerKind(name: E.kind, shards: shards, replication: nil), request: .random())
        // A cluster with an old format rejects tags, even for a kind that it has.
        let existing = try await clusterMap(timeout: timeout).kinds.map(\.name)
        change.isTagged = E.hasTags || !existing.contains(E.kind)
        let map: ClusterMap = try await perform(DirectoryRequest.change(change).request, timeout: timeout).decoded()
        if E.hasTags, map.kinds.contains(where: { $0.name == E.kind && !$0.isTagged }) { throw .notTagged(E.kind) }
        return EntityCollection(channel: self, timeout: timeout)
    }

    /// The connection to the cluster, which only Holdfast can use.
    public var requestChannel: RequestChannel { RequestChannel(self) }

    package func perform(_ request: Request, timeout: Duration) async -> Response {
        guard let tracer else { return await untraced(request, timeout: timeout) }
        return await RequestTrace.span(request, tracer) { await untraced($0, timeout: timeout) }
    }

    // Inlined, as each async call looks up the task's executor twice.
    @inline(__always)
    private func untraced(_ request: Request, timeout: Duration) async -> Response {
        if let problem = request.sizeProblem { return .failed(problem) }
        let span = timeout.span
        let caller = CancellableCaller(of: request)
        // An unchecked continuation, for speed: `Calls` removes each completion from its table before it runs it.
        return await withUnsafeContinuation { continuation in
            guard !loop.inEventLoop else {
                return core.value.calls.begin(request, timeout: span, caller: caller) {
                    continuation.resume(returning: $0)
                }
            }
            loop.execute { [core] in
                core.value.calls.begin(request, timeout: span, caller: caller) { continuation.resume(returning: $0) }
            }
        }
    }

    /// The same without a task, whose suspension costs a third of a call. `completion` must not block, and may run
    /// before this returns.
    package func perform(_ request: Request, timeout: Duration, completion: @escaping @Sendable (Response) -> Void) {
        guard tracer == nil, loop.inEventLoop, request.sizeProblem == nil else {
            Task(executorPreference: executor) { completion(await self.perform(request, timeout: timeout)) }
            return
        }
        core.value.calls.begin(request, timeout: timeout.span, completion: completion)
    }

    /// Sends requests in their order, without waiting for each other, and returns their answers in that order.
    ///
    /// One entity's queries and commands with keys are decided in that order too, unless one has to be sent again.
    package func perform(together requests: [Request], timeout: Duration) async -> [Response] {
        let span = timeout.span
        return await withCheckedContinuation { continuation in
            loop.execute { [core] in
                core.value.begin(together: requests, timeout: span) { continuation.resume(returning: $0) }
            }
        }
    }

    /// Keeps the client open until its service group shuts down, its task is cancelled, or ``close()`` is called. The
    /// client is closed when this returns. List it before the services that use it, so that it shuts down after them.
    public func run() async {
        try? await cancelWhenGracefulShutdown { [closed] in try await closed.wait() }
        await close()
    }

    /// Closes every connection. Calls in flight end as *not committed* or *outcome unknown*, and later calls fail at
    /// once with the code `.closed`.
    public func close() async {
        certificates?.stop()
        try? await loop.submit { [core] in core.value.close() }.get()
        closed.open()
    }
}

/// Connects to a cluster, runs `body`, and closes the client, even if `body` throws or the task is cancelled.
///
/// The parameters are those of ``Cluster/connect(to:timeout:tls:logger:)``.
public nonisolated(nonsending) func withCluster<Value>(
    at addresses: [String], timeout: Duration = .seconds(10), tls: TLSFiles? = nil,
    logger: Logger = Logger(label: "holdfast.client"), _ body: nonisolated(nonsending) (Cluster) async throws -> Value
) async throws -> Value {
    let cluster = try await Cluster.connect(to: addresses, timeout: timeout, tls: tls, logger: logger)
    let result: Result<Value, any Error>
    do { result = .success(try await body(cluster)) } catch { result = .failure(error) }
    await cluster.close()
    return try result.get()
}
