import CoreMetrics
import Foundation
import HoldfastDirectory
import HoldfastEntities
import HoldfastGateway
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import ServiceLifecycle
import UnixSignals

/// Runs a node: starts it, prints `ready`, serves until a signal or an error, hands over its shards, and ends.
struct NodeRun: Sendable {
    let configuration: NodeConfiguration
    /// The gateway's port; nil for no HTTP.
    let httpPort: GatewayPort?
    let kinds: [any Entity.Type]
    /// The kinds that it runs too, but adds to an existing cluster only once all members run them.
    let optionalKinds: [any Entity.Type]
    /// The number of shards of each kind; nil for the cluster's, or the default.
    let shards: Int?
    let isJSON: Bool
    /// The application's services, started when the node serves.
    let services: @Sendable (Node) async throws -> [any Service]

    private var logger: Logger { configuration.logger }

    static let shardsByDefault = Node.shardsByDefault
    /// Ends the process if the node has not stopped this long after a signal.
    private static let stopMax = Duration.seconds(15)
    /// The same limit for a node whose event loop is blocked, so that it cannot hand over its shards.
    private static let blockedStopMax = Duration.seconds(5)

    func run() async throws {
        // Set first, so that signals also end a node that is still looking for its seeds. SIGHUP keeps its default
        // meaning, to end the process, if there is nothing to reload.
        let trapped: [UnixSignal] =
            configuration.tls == nil && httpPort?.configuration.tokensFile == nil
            ? [.sigterm, .sigint] : [.sigterm, .sigint, .sighup]
        let signals = await UnixSignalsSequence(trapping: trapped)
        let stop = StopSignal()
        let reload = ReloadSignal()
        try await withSignalHandler {
            try await serve(stop, reload)
        } handler: {
            await handle(signals, stop, reload)
        }
    }

    /// The first signal stops the node, a second one ends the process.
    private func handle(_ signals: UnixSignalsSequence, _ stop: StopSignal, _ reload: ReloadSignal) async {
        var counter = SignalCounter()
        for await signal in signals {
            guard signal != .sighup else {
                reload.receive()
                continue
            }
            switch counter.receive() {
            case .first:
                logger.info("stopping", metadata: ["signal": "\(signal)"])
                stop.receive()
            case .duplicate: break
            case .second:
                logger.warning("exiting at once after a second signal")
                StandardError.finish()
                Foundation._exit(128 + signal.rawValue)
            }
        }
    }

    private func serve(_ stop: StopSignal, _ reload: ReloadSignal) async throws {
        // A signal must cancel both the start, which may still be looking for seeds, and the services.
        let starting = Task {
            // A client that has reached the node at its cluster port must be able to connect to its HTTP port too.
            try await Node.start(
                configuration, kinds: kinds + optionalKinds, defaultShards: shards ?? Self.shardsByDefault,
                beforeListening: { try httpPort?.open() })
        }
        stop.onReceive { starting.cancel() }
        let node: Node
        do {
            node = try await starting.value
        } catch  where stop.isReceived {
            return
        }
        stop.onReceive {
            ProcessTraps.end(bySignal: SIGTERM, after: Self.stopMax, orAfter: Self.blockedStopMax) { !node.isAlive }
        }
        reload.onReceive { node.reloadCertificates() }
        let telemetry = Self.bootstrapTelemetry()
        let gateway = httpPort.map { httpPort in
            var httpPort = httpPort
            httpPort.configuration.telemetry = telemetry
            return Gateway(node: node, httpPort: httpPort)
        }
        if let gateway { reload.onReceive { gateway.reloadTokens() } }
        if gateway == nil, !Program.current.routes.isEmpty {
            logger.warning("this node does not serve the program's routes: start it with --http")
        }
        let application = ApplicationServices(node: node, services: self.services, logger: logger)
        var services: [ServiceGroupConfiguration.ServiceConfiguration] = [
            .init(service: node, successTerminationBehavior: .gracefullyShutdownGroup),
            .mayFinishEarly(Registration(run: self, node: node, gateway: gateway, application: application)),
        ]
        // Added after the node, so that it ends first.
        if let gateway {
            services.append(.init(service: gateway, failureTerminationBehavior: .gracefullyShutdownGroup))
        }
        // Added last, so that it ends first. If the gateway takes long to end, the shards are still handed over.
        services.append(.init(service: application, failureTerminationBehavior: .gracefullyShutdownGroup))
        stop.onReceive { application.handOverInTime() }
        let group = ServiceGroup(configuration: ServiceGroupConfiguration(services: services, logger: .silent))
        stop.onReceive { Task { await group.triggerGracefulShutdown() } }
        // When the node fails, the services that use it may throw before it has closed. Its error decides the exit code.
        do { try await group.run() } catch { throw node.failure ?? error }
    }

    /// Nil if the application has set up a metrics system, as a second bootstrap in a process traps.
    static func bootstrapTelemetry() -> TelemetryRegistry? {
        guard MetricsSystem.factory is NOOPMetricsHandler else { return nil }
        let telemetry = TelemetryRegistry()
        MetricsSystem.bootstrap(telemetry)
        return telemetry
    }

    /// Registers the program's kinds in the cluster and prints `ready`.
    private struct Registration: Service {
        let run: NodeRun
        let node: Node
        let gateway: Gateway?
        let application: ApplicationServices

        func run() async throws {
            do {
                try await cancelWhenGracefulShutdown {
                    try await node.waitUntilReady()
                    var missing = try await add(run.optionalKinds)
                    for kind in run.kinds { try await retrying { () throws(Failure) in try await register(kind) } }
                    try await application.waitUntilStarted()
                    let http = await gateway?.waitUntilListening()
                    // If the gateway has no address, it has failed, and its error ends the node.
                    if gateway == nil || http != nil { announceReady(http) }
                    while !missing.isEmpty {
                        try await Task.sleep(for: .seconds(1))
                        missing = try await add(missing)
                    }
                }
            } catch is CancellationError {}
        }

        /// - Returns: the kinds that the cluster cannot take yet.
        private func add(_ kinds: [any Entity.Type]) async throws -> [any Entity.Type] {
            var missing: [any Entity.Type] = []
            for kind in kinds {
                do {
                    let isAdded = try await retrying { () throws(Failure) in try await node.addOptionalKind(kind) }
                    if !isAdded { missing.append(kind) }
                } catch let failure as Failure {
                    // For example, the cluster has no room for more shards. Its other kinds must go on.
                    run.logger.warning(
                        "the cluster cannot add a kind",
                        metadata: ["kind": "\(kind.kind)", "error": "\(failure.message)"])
                }
            }
            return missing
        }

        /// Waits for a cluster that has no majority yet.
        private func retrying<Value>(_ registration: () async throws(Failure) -> Value) async throws -> Value {
            var isFirst = true
            while true {
                do throws(Failure) {
                    return try await registration()
                } catch {
                    // Registering twice does no harm.
                    let passing: [Failure.Code] = [.unavailable, .timedOut, .overloaded, .outcomeUnknown]
                    guard passing.contains(error.code) else { throw error }
                    if isFirst {
                        run.logger.warning("waiting for the cluster", metadata: ["error": "\(error.message)"])
                    }
                    isFirst = false
                    try await Task.sleep(for: .milliseconds(100))
                }
            }
        }

        private func register<E: Entity>(_ kind: E.Type) async throws(Failure) {
            _ = try await node.entities(kind, shards: try await shardCount(of: kind.kind))
        }

        private func shardCount(of kind: String) async throws(Failure) -> Int {
            if let shards = run.shards { return shards }
            let map = try await node.clusterMap()
            return map.kinds.first { $0.name == kind }?.shards ?? NodeRun.shardsByDefault
        }

        private func announceReady(_ http: String?) {
            var metadata: Logger.Metadata = ["node.id": "\(node.id)", "address": "\(node.address)"]
            if node.advertisedAddress != node.address { metadata["advertised"] = "\(node.advertisedAddress)" }
            if let http { metadata["http"] = "\(http)" }
            run.logger.info("serving", metadata: metadata)
            if run.isJSON {
                StandardOutput.json(
                    Ready(
                        ready: true, node: node.id.rawValue, address: node.address, advertised: node.advertisedAddress,
                        http: http))
            } else {
                StandardOutput.line("ready")
            }
            StandardOutput.flushInBackground()
        }

        private struct Ready: Encodable {
            var ready: Bool
            var node: UInt32
            /// The address that the node listens on.
            var address: String
            /// The address that others use to reach it.
            var advertised: String
            var http: String?
        }
    }
}

/// The application's services. They start when the node serves, and end before it hands over its shards.
struct ApplicationServices: Service {
    let node: Node
    let services: @Sendable (Node) async throws -> [any Service]
    let logger: Logger

    private let start = Start()

    /// The last service of the group, which starts them in order.
    private struct Start: Service {
        let signal = AsyncStream.makeStream(of: Void.self)
        func run() { signal.continuation.finish() }
    }

    /// Waits until the node serves and has started the services. Call it once.
    func waitUntilStarted() async throws {
        for await _ in start.signal.stream {}
        try Task.checkCancellation()
    }

    /// How long the services may take to end before they are cancelled.
    static let stopMax = Duration.seconds(5)

    /// Returns when the node is stopping and hands over its shards.
    /// - Throws: the first error of a service.
    func run() async throws {
        defer { node.handOver() }
        do {
            try await cancelWhenGracefulShutdown { try await node.waitUntilServing() }
        } catch is CancellationError {
            return
        }
        try await run(services(node) + [start])
        try? await gracefulShutdown()
    }

    private func run(_ services: [any Service]) async throws {
        var configuration = ServiceGroupConfiguration(services: services.map { .mayFinishEarly($0) }, logger: .silent)
        configuration.maximumGracefulShutdownDuration = Self.stopMax
        do {
            try await ServiceGroup(configuration: configuration).run()
        } catch is CancellationError {
            logger.warning(
                "cancelled the application's services, as they did not stop in time",
                metadata: ["limit": "\(Self.stopMax)"])
        }
    }

    /// Makes the node hand over its shards in time, even if a service ignores its cancellation.
    func handOverInTime() {
        Task {
            try? await Task.sleep(for: Self.stopMax + .seconds(1))
            node.handOver()
        }
    }
}

extension ServiceGroupConfiguration.ServiceConfiguration {
    /// Configures a service that may return at any time, and whose error stops the group.
    fileprivate static func mayFinishEarly(_ service: any Service) -> Self {
        Self(
            service: AwaitingShutdown(service: service), successTerminationBehavior: .ignore,
            failureTerminationBehavior: .gracefullyShutdownGroup)
    }
}

/// Waits for its turn in the shutdown after the service has returned. A group fails, and cancels all its services, if
/// one of them returns while another is being stopped.
private struct AwaitingShutdown: Service {
    let service: any Service

    func run() async throws {
        try await service.run()
        try? await gracefulShutdown()
    }
}
