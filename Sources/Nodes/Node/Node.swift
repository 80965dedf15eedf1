internal import HoldfastDirectory
public import HoldfastEngine
public import HoldfastEntities
internal import HoldfastJournal
public import HoldfastPrimitives
public import HoldfastProtocol
internal import HoldfastRaft
public import HoldfastShards
public import HoldfastTransport
public import Logging
internal import NIOCore
internal import NIOPosix
public import ServiceLifecycle
internal import Synchronization

/// One node of a cluster, in this process.
///
/// ```swift
/// let node = try await Node.start(NodeConfiguration(dataDirectory: "data"))
/// try await node.waitFor(members: 2)
/// let counters = try await node.entities(Counter.self, shards: 10)
/// ```
public final class Node: ClusterAccess, Service {
    /// The node's number in its cluster.
    public let id: NodeID
    /// `host:port` that it listens on.
    public let address: String
    /// `host:port` at which others reach it.
    public let advertisedAddress: String

    /// The node's logger, for services that run beside it.
    public var logger: Logger { configuration.logger }
    var configuredName: String { configuration.name }

    private let group: MultiThreadedEventLoopGroup
    private let loop: any EventLoop
    private let core: NIOLoopBound<NodeLoop>
    let journal: Journal
    private let configuration: NodeConfiguration
    /// Nil if the node's connections have no TLS.
    public let security: TransportSecurity?
    private let certificates: CertificateWatch?
    private let consumerWatch = Mutex<Task<Void, Never>?>(nil)
    private let archiveWatch = Mutex<Task<Void, Never>?>(nil)
    private let archiving = Mutex<Task<Void, Never>?>(nil)
    let monitor = Monitor()
    private let monitoring = Mutex<Task<Void, Never>?>(nil)
    private let ready: Latch
    private let ended: Latch
    private let watchdog: Watchdog
    private let isStopped = Atomic(false)
    private let handOverBegan = Mutex<ContinuousClock.Instant?>(nil)

    init(
        id: NodeID, address: String, advertisedAddress: String, group: MultiThreadedEventLoopGroup,
        core: NIOLoopBound<NodeLoop>, journal: Journal, watchdog: Watchdog, ready: Latch, ended: Latch,
        security: TransportSecurity?, configuration: NodeConfiguration
    ) {
        self.id = id
        self.address = address
        self.advertisedAddress = advertisedAddress
        self.group = group
        loop = core.eventLoop
        self.core = core
        self.journal = journal
        self.watchdog = watchdog
        self.ready = ready
        self.ended = ended
        self.security = security
        self.configuration = configuration
        certificates = security.map { CertificateWatch($0, logger: configuration.logger) }
        certificates?.start(on: loop)
        loop.execute { [self] in core.value.node = self }
        monitoring.withLock { $0 = Task { await monitor.run(self) } }
        if configuration.engine.retainedEntries != nil {
            consumerWatch.withLock { $0 = Task { await watchConsumers() } }
        }
        archiveWatch.withLock { $0 = Task { await watchArchive() } }
        if let archiver = configuration.archiver { archiving.withLock { $0 = Task { await archiver(self) } } }
    }

    /// Reports to the engine how far the archive goes. It trims nothing beyond that.
    private func watchArchive() async {
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            guard let groups = await groupsAwaitingArchive(),
                let answer = try? await ask(.archivePositions(groups: groups), .seconds(2))
            else { continue }
            loop.execute { [core] in core.value.engine.noteArchived(answer) }
        }
    }

    /// Nil if the cluster is not archived.
    private func groupsAwaitingArchive() async -> [GroupID]? {
        try? await onLoop { $0.engine.isArchived ? $0.engine.groupsAwaitingArchive : nil }
    }

    /// Waits for a last round of the archiver, wherever that runs.
    /// - Returns: why there was none, if so.
    private func archiveLastCommands(of groups: [GroupID]) async -> String? {
        do {
            let answer = try await awaitRound(.stop, groups: groups, timeout: configuration.handOverTimeout)
            loop.execute { [core] in core.value.engine.noteArchived(answer) }
        } catch {
            return error.message
        }
        // Other nodes that are stopping must hear of the round too, and this one may be their coordinator.
        try? await Task.sleep(for: .milliseconds(200))
        return nil
    }

    /// Reports the consumers' positions to an engine that trims its logs, so that unread events are kept longer.
    /// Without a report, it keeps as much as for a consumer that has read nothing.
    private func watchConsumers() async {
        while !Task.isCancelled {
            if let consumed = try? await consumers().consumed() {
                loop.execute { [core] in core.value.engine.noteConsumed(consumed) }
            }
            try? await Task.sleep(for: .seconds(2))
        }
    }

    /// Opens the journal, recovers, listens, and finds the cluster: founds it, joins it, or returns to it.
    ///
    /// Returns once the node listens and knows its cluster; `waitUntilReady` waits until it serves.
    /// - Throws: `NodeError`, with a message that says what is wrong and what to do. If the start fails, the node's
    ///   file is unchanged.
    public static func start(_ configuration: NodeConfiguration, kinds: [any Entity.Type] = []) async throws -> Node {
        for flaw in kinds.compactMap({ $0.flawOfKind }) { throw NodeError(.configuration, flaw) }
        var configuration = configuration
        configuration.engine.expectsArchive = configuration.archiver != nil
        let starter = try await NodeStarter(configuration)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        do { return try await starter.start(kinds, on: group) } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }

    /// Waits until the node is a member of its cluster and answers requests.
    public func waitUntilReady() async throws { try await ready.wait() }

    /// Waits until the next request of any kind that this process runs is answered here.
    ///
    /// Does not wait for shards that have lost their majority: `obstacles()` names them. Does wait for a kind that the
    /// cluster does not have: register it first, with `entities(_:shards:)`.
    public func waitUntilServing() async throws {
        while !(try await onLoop { !$0.hasStopped && $0.engine.isServing }) {
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Reads the certificates again now, instead of within seconds of a change. If they are unusable, that is logged,
    /// and the old ones stay in use.
    public func reloadCertificates() {
        guard let certificates else { return }
        BlockingThread.run("holdfast-certificates") { certificates.reload(isForced: true) }
    }

    /// Runs until the node fails or its service group shuts down; then transfers its shards, flushes and closes.
    public func run() async throws {
        try await withGracefulShutdownHandler {
            try await ended.wait()
        } onGracefulShutdown: { [self] in
            Task { await stop() }  // The bridge from a signal to async code; `run` waits for its end.
        }
    }

    /// Begins to transfer this node's shards to others, and still forwards requests: for a program that closes its
    /// clients' connections before it calls `stop`, which does the same.
    public func handOver() {
        if !isStopped.load(ordering: .acquiring) { beginHandOver() }
    }

    private func beginHandOver() {
        handOverBegan.withLock { $0 = $0 ?? .now }
        loop.execute { [core] in core.value.turn { $0.handOver() } }
    }

    /// Transfers this node's shards, flushes, and closes. Idempotent.
    ///
    /// If the cluster has an archive, it waits up to `handOverTimeout` until that has all answered commands. It logs a
    /// warning if some may be missing there.
    public func stop() async {
        guard !isStopped.exchange(true, ordering: .acquiringAndReleasing) else { return }
        beginHandOver()
        let clock = ContinuousClock()
        var end = (handOverBegan.withLock { $0 } ?? clock.now) + configuration.handOverTimeout
        var obstacle: String?
        if let groups = await groupsAwaitingArchive() {
            obstacle = await archiveLastCommands(of: groups)
            // The coordinator may have given shards back meanwhile.
            beginHandOver()
            end = max(end, clock.now + min(configuration.handOverTimeout, .seconds(1)))
        }
        archiving.withLock { $0 }?.cancel()
        while clock.now < end {
            let isBusy = try? await onLoop {
                $0.engine.isHandingOver || $0.engine.isWriting || $0.engine.isCheckpointing
            }
            guard isBusy ?? false else { break }
            try? await clock.sleep(for: .milliseconds(10))
        }
        if let shards = try? await onLoop({ $0.engine.isArchived ? $0.engine.unarchivedShards : 0 }), shards > 0 {
            logger.warning(
                "the archive may lack the last commands; they stay in the journals until an archiver has stored them",
                metadata: ["shards": "\(shards)", "reason": "\(obstacle ?? "commands came after its last round")"])
        }
        // Announces an orderly shutdown, so that the peers do not suspect the last commands of a crash.
        try? await onLoop { $0.turn { $0.announceExit() } }
        await close()
        ready.open(.failure(NodeError(.fault, "the node was stopped before it was ready")))
        ended.open()
    }

    /// Closes without transferring shards, like a crash: for tests.
    package func abandon() async {
        guard !isStopped.exchange(true, ordering: .acquiringAndReleasing) else { return }
        await close()
        ready.open(.failure(NodeError(.fault, "the node was abandoned before it was ready")))
        ended.open()
    }

    private func close() async {
        let core = core
        certificates?.stop()
        consumerWatch.withLock { $0 }?.cancel()
        let tasks = [monitoring.withLock { $0 }, archiveWatch.withLock { $0 }, archiving.withLock { $0 }]
        for task in tasks { task?.cancel() }
        try? await loop.flatSubmit {
            core.value.stop()
            core.value.node = nil
            return core.value.transport.close()
        }.get()
        // They use the loop, which ends below.
        for task in tasks { await task?.value }
        let error = await BlockingThread.value("holdfast-close") { [journal] in journal.close() }
        // A requested stop fails if acknowledged data did not reach the disk.
        if let error { ended.open(.failure(NodeError(error))) }
        try? await group.shutdownGracefully()
    }

    // MARK: Requests

    /// The entities of an existing kind. Once a node serves, it knows every kind that it was started with and that a
    /// program has registered.
    public func entities<E: Entity>(_ kind: E.Type, timeout: Duration = .seconds(10)) async throws(Failure)
        -> EntityCollection<E>
    {
        try await requireKind(kind.kind, timeout: timeout)
        return EntityCollection(channel: self, timeout: timeout)
    }

    /// The entities of a kind, which this node runs from now on. Registers it with this number of shards if the cluster
    /// does not have it.
    public func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        if let flaw = E.flawOfKind { throw Failure(.malformed, flaw) }
        let runtime = KindRuntime.withForms([kind])[0]
        try? await onLoop { $0.turn { $0.register(runtime) } }
        try await register(E.kind, shards: shards, isTagged: configuration.taggedKinds.contains(E.kind))
        return EntityCollection(channel: self, timeout: .seconds(10))
    }

    /// Passes several requests to the node's loop at once, as each pass may have to wake a thread. Not traced.
    ///
    /// - Parameter requests: each with a completion, which is called once, on the node's loop.
    package func perform(
        together requests: [(request: Request, completion: @Sendable (Response) -> Void)], timeout: Duration
    ) {
        let span = timeout.span
        loop.execute { [core] in
            for (request, completion) in requests {
                core.value.calls.begin(request, timeout: span, completion: completion)
            }
        }
    }

    public func perform(_ request: Request, timeout: Duration) async -> Response {
        guard let tracer = configuration.tracer else { return await untraced(request, timeout: timeout) }
        return await RequestTrace.span(request, tracer) { await untraced($0, timeout: timeout) }
    }

    func untraced(_ request: Request, timeout: Duration) async -> Response {
        if let problem = request.lengthProblem { return .failed(problem) }
        let span = timeout.span
        // An unchecked continuation, for speed: `Calls` removes each completion from its table before it runs it.
        return await withUnsafeContinuation { continuation in
            loop.execute { [core] in
                core.value.calls.begin(request, timeout: span) { continuation.resume(returning: $0) }
            }
        }
    }
}

/// What a gateway in the same process needs beside requests.
extension Node {
    /// The cluster's problems, one line for each; `holdfast cluster status` has the details.
    public func concerns() async -> [String] {
        ((try? await onLoop { $0.engine.problems }) ?? []).map { problem in
            (problem.type?.headline(nodes: problem.nodes) ?? problem.name)
                + (problem.since.map { " since \($0)" } ?? "")
        }
    }

    /// Whether the node's loop makes progress. Needs no other thread, so it works while the loop is stuck.
    public var isAlive: Bool { !watchdog.isStill }

    /// The kinds that this process runs, by name.
    public func runningKinds() async -> [KindRuntime] { (try? await onLoop { $0.engine.runningKinds }) ?? [] }

    /// Calls `body` after each commit of the entity that a replica on this node applies; on the node's event loop, so
    /// it must be short.
    ///
    /// Not called without a replica of the entity's shard on this node, nor for changes in an installed checkpoint.
    /// - Returns: ends the watch.
    public func watch(
        _ entity: WatchedEntity, _ body: @escaping @Sendable () -> Void
    ) async -> @Sendable () -> Void {
        guard let key = try? await onLoop({ $0.watch(entity, body) }) else { return {} }
        return { [loop, core] in loop.execute { core.value.unwatch(entity, key) } }
    }

    /// The node's current figures; nil if it has stopped.
    public func measurements() async -> NodeMeasurements? {
        let health = journal.health
        let readers = monitor.lags.withLock { $0 }
        return try? await onLoop { core in
            NodeMeasurements(
                node: core.engine.node, engine: core.engine.health, transport: core.transport.statistics,
                clients: core.transport.clientsConnected, journalLatency: core.journalLatency,
                walBytes: health.walBytes, isWALHeld: health.isWALHeld, freeBytes: health.freeBytes,
                problems: core.engine.problems, readers: readers, uncopiedWALBytes: health.uncopiedBytes,
                debts: health.debts.map { ($0.job.rawValue, $0.amount) }, isSlowed: health.slowsCommands)
        }
    }

    func onLoop<Value: Sendable>(_ body: @escaping @Sendable (NodeLoop) -> Value) async throws -> Value {
        try await loop.submit { [core] in body(core.value) }.get()
    }
}

/// A node's counters, since its start, and measurements.
public struct NodeMeasurements: Sendable {
    /// The node's number.
    public var node: NodeID
    /// Groups, callers and peers.
    public var engine: EngineHealth
    /// Connections.
    public var transport: TransportStatistics
    /// Clients connected on the cluster's own protocol.
    public var clients: Int
    /// From passing a batch to the journal until it is durable, in nanoseconds.
    public var journalLatency: Histogram
    /// The size of SQLite's write-ahead log.
    public var walBytes: Int
    /// Whether a long read prevents the write-ahead log from being reused.
    public var isWALHeld = false
    /// Free space on the journal's disk; `.max` if unknown.
    public var freeBytes: UInt64
    /// Those of the whole cluster.
    package var problems: [Problem] = []
    /// The read models that this node writes and, on the coordinator, the consumers.
    package var readers: [ReaderLag] = []
    /// The part of the write-ahead log that is not in the database yet.
    package var uncopiedWALBytes = 0
    /// What each job of the journal's maintenance has yet to do.
    package var debts: [(job: String, amount: Int)] = []
    /// Whether commands are slowed so that maintenance keeps up.
    package var isSlowed = false
}
