internal import HoldfastDirectory
internal import HoldfastEngine
public import HoldfastEntities
internal import HoldfastJournal
public import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft
package import HoldfastShards
package import HoldfastTransport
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
public final class Node: ClusterAccess, RequestSender, Service {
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
    let configuration: NodeConfiguration
    /// Nil if the node's connections have no TLS.
    package let security: TransportSecurity?
    private let certificates: CertificateWatch?
    /// For a kind that is registered without a number of shards.
    private let defaultShards: Int
    /// The background tasks, which run until the node closes.
    private let tasks = Mutex<[Task<Void, Never>]>([])
    /// Ends before the others, after its last round.
    private let archiving = Mutex<Task<Void, Never>?>(nil)
    let monitor = Monitor()
    private let ready: Latch
    private let ended: Latch
    private let watchdog: Watchdog
    private let gatewayRefusals = Atomic<UInt64>(0)
    private let currentReadDelays = Mutex(ReadDelays())
    private let stopping = Mutex<Task<Void, Never>?>(nil)
    private let handOverBegan = Mutex<ContinuousClock.Instant?>(nil)

    init(
        id: NodeID, address: String, advertisedAddress: String, group: MultiThreadedEventLoopGroup,
        core: NIOLoopBound<NodeLoop>, journal: Journal, watchdog: Watchdog, ready: Latch, ended: Latch,
        security: TransportSecurity?, certificates: CertificateWatch?, configuration: NodeConfiguration,
        defaultShards: Int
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
        self.defaultShards = defaultShards
        self.certificates = certificates
        loop.execute { [self] in core.value.node = self }
        runUntilClosed { await $0.monitor.run($0) }
        runUntilClosed { await $0.pauseCrashedHandler() }
        runUntilClosed { await $0.watchArchive() }
        runUntilClosed { await $0.reportIneffectiveTags() }
        if configuration.engine.trimsAnyKind { runUntilClosed { await $0.watchConsumers() } }
        if let reporter = MetricsReporter(node: id) { runUntilClosed { await reporter.run($0) } }
        if let archiver = configuration.archiver { archiving.withLock { $0 = Task { await archiver(self) } } }
    }

    /// The idle event loop outlives `stop`, because a loop that has shut down drops its work silently. This way every
    /// late call reaches `Calls`, which rejects it, and requests need no lock.
    deinit { group.shutdownGracefully { _ in } }

    private func runUntilClosed(_ body: @escaping @Sendable (Node) async -> Void) {
        tasks.withLock { $0.append(Task { await body(self) }) }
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
    /// Returns once the node listens and knows its cluster; `waitUntilReady` waits until it serves. The node runs
    /// until ``stop()`` or ``run()`` returns; ``withNode(_:kinds:_:)`` stops it for you. If swift-metrics has been
    /// bootstrapped by now, the node reports its metrics there.
    /// - Throws: `NodeError`, with a message that says what is wrong and what to do. If the start fails, the node's
    ///   file is unchanged.
    public static func start(_ configuration: NodeConfiguration, kinds: [any Entity.Type] = []) async throws -> Node {
        try await start(configuration, kinds: kinds, defaultShards: shardsByDefault)
    }

    package static let shardsByDefault = 10

    /// - Parameter beforeListening: called once the node has recovered and knows its cluster, just before it listens as
    ///   a member. An error ends the start.
    package static func start(
        _ configuration: NodeConfiguration, kinds: [any Entity.Type], defaultShards: Int,
        beforeListening: @escaping @Sendable () throws -> Void = {}
    ) async throws -> Node {
        for kind in kinds {
            if let flaw = kind.flawOfKind ?? kind.nameConflict(with: kinds) { throw NodeError(.configuration, flaw) }
        }
        var configuration = configuration
        configuration.engine.expectsArchive = configuration.archiver != nil
        var starter = try await NodeStarter(configuration, defaultShards: defaultShards)
        starter.beforeListening = beforeListening
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        do { return try await starter.start(kinds, on: group) } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }

    /// Waits until the node is a member of its cluster and answers requests.
    /// - Throws: `NodeError` if the node has stopped or stops first, or `CancellationError`.
    public func waitUntilReady() async throws {
        try await ready.wait()
        if await hasStopped { throw failure ?? NodeError(.fault, "the node has been stopped") }
    }

    /// Waits until the next request of any kind that this process runs is answered here.
    ///
    /// Does not wait for shards that have lost their majority: `obstacles()` names them. Does wait for a kind that the
    /// cluster does not have: register it first, with `entities(_:shards:)`.
    /// - Throws: `NodeError` if the node stops first, or `CancellationError`.
    public func waitUntilServing() async throws {
        while !(try await onLoop { !$0.hasStopped && $0.engine.isServing }) {
            if await hasStopped { throw failure ?? NodeError(.fault, "the node has been stopped") }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Reads the certificates again now, instead of within seconds of a change. If they are unusable, that is logged,
    /// and the old ones stay in use.
    public func reloadCertificates() { certificates?.reloadSoon() }

    // MARK: Stopping

    /// Runs until the node fails, its service group shuts down, the task is cancelled, or ``stop()`` is called.
    ///
    /// In each case the node is closed and its data directory is free when this returns or throws.
    /// - Throws: `NodeError` if the node has failed, or `CancellationError`.
    public func run() async throws {
        do {
            try await withGracefulShutdownHandler {
                try await ended.wait()
            } onGracefulShutdown: { [self] in
                _ = beginStop(handingOver: true)
            }
        } catch {
            await stop()
            throw failure ?? error
        }
    }

    /// Why the node could not continue, or could not flush its journal when it stopped.
    package var failure: (any Error)? { ended.failure }

    private var hasStopped: Bool {
        get async { (try? await onLoop { $0.hasStopped }) ?? true }
    }

    /// Begins to transfer this node's shards to others, and still forwards requests: for a program that closes its
    /// clients' connections before it calls `stop`, which does the same.
    public func handOver() {
        if stopping.withLock({ $0 == nil }) { beginHandOver() }
    }

    private func beginHandOver() {
        handOverBegan.withLock { $0 = $0 ?? .now }
        loop.execute { [core] in core.value.turn { $0.handOver() } }
    }

    /// Transfers this node's shards, flushes, and closes.
    ///
    /// On return the data directory is free, even in a cancelled task or if another task began the stop. Calls are served
    /// until the shards are transferred. Those still in flight then end as *not committed* or *outcome unknown*, and
    /// later ones fail at once with the code `.closed`.
    ///
    /// Effect handlers may run until `handOverTimeout` ends. They are then cancelled, and get one more second to return.
    ///
    /// If the cluster has an archive, it waits up to `handOverTimeout` until that has all answered commands. It logs a
    /// warning if some may be missing there.
    public func stop() async { await beginStop(handingOver: true).value }

    /// Closes without transferring shards, like a crash: for tests.
    package func abandon() async { await beginStop(handingOver: false).value }

    /// All callers share one task, which none of them can cancel.
    private func beginStop(handingOver: Bool) -> Task<Void, Never> {
        stopping.withLock { stopping in
            if let stopping { return stopping }
            let task = Task {
                if handingOver, await !hasStopped { await completeHandOver() }
                await close()
            }
            stopping = task
            return task
        }
    }

    private func completeHandOver() async {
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
                !$0.hasStopped
                    && ($0.engine.isHandingOver || $0.engine.isWriting || $0.engine.isCheckpointing
                        || !$0.runningEffects.isEmpty)
            }
            guard isBusy ?? false else { break }
            try? await clock.sleep(for: .milliseconds(10))
        }
        if let shards = try? await onLoop({ $0.engine.isArchived ? $0.engine.unarchivedShards : 0 }), shards > 0 {
            logger.warning(
                "the archive may lack the last commands; they stay in the journals until an archiver has stored them",
                metadata: ["shards": "\(shards)", "reason": "\(obstacle ?? "commands came after its last round")"])
        }
        // Announces an orderly shutdown, so that the peers do not take it for a crash.
        try? await onLoop { $0.turn { $0.announceExit() } }
    }

    private func close() async {
        let core = core
        certificates?.stop()
        let tasks: [Task<Void, Never>?] = tasks.withLock { $0 } + [archiving.withLock { $0 }]
        for task in tasks { task?.cancel() }
        try? await loop.flatSubmit {
            core.value.stop()
            core.value.node = nil
            return core.value.transport.close()
        }.get()
        // The loop has stopped, so an error that the cancellation causes is not recorded as the effect's result.
        if let effects = try? await onLoop({ $0.runningEffects }), case let count = await effects.cancelAndWait(),
            count > 0
        {
            logger.warning(
                "effect handlers are still running after their cancellation; their effects will be run again",
                metadata: ["handlers": "\(count)"])
        }
        for task in tasks { await task?.value }
        let error = await BlockingThread.value("holdfast-close") { [journal] in journal.close() }
        ready.open(.failure(NodeError(.fault, "the node was stopped before it was ready")))
        // A requested stop fails if acknowledged data did not reach the disk.
        ended.open(error.map { .failure(NodeError($0)) } ?? .success(()))
    }

    // MARK: Requests

    /// The entities of a kind that the cluster has, or that this node was started with.
    ///
    /// If the node was started with the kind and the cluster does not have it yet, this registers it with 10 shards. To
    /// choose another number, call ``entities(_:shards:)`` first.
    public func entities<E: Entity>(_ kind: E.Type, timeout: Duration = .seconds(10)) async throws(Failure)
        -> EntityCollection<E>
    {
        do { try await requireKind(kind.kind, timeout: timeout) } catch {
            guard error.code == .unknownKind, await runningKinds().contains(where: { $0.entity == kind }) else {
                throw error
            }
            try await registerWithDefaultShards(kind, timeout: timeout)
        }
        return EntityCollection(channel: self, timeout: timeout)
    }

    /// Registers a kind of `EngineSettings.optionalKinds`, if the cluster can take it now.
    /// - Returns: whether the cluster has the kind.
    package func addOptionalKind(_ kind: any Entity.Type) async throws(Failure) -> Bool {
        let name = kind.kind
        guard (try? await onLoop { $0.engine.mayAdd(name) }) == true else {
            return (try? await onLoop { $0.engine.directory?.kind(name) != nil }) == true
        }
        try await registerWithDefaultShards(kind, timeout: .seconds(10))
        return true
    }

    private func registerWithDefaultShards(_ kind: any Entity.Type, timeout: Duration) async throws(Failure) {
        do {
            try await register(kind, shards: defaultShards, timeout: timeout)
        } catch {
            // Another node may just have registered the kind with a different number.
            guard error.code.rawValue == DirectoryRefusal.Code.shardCountFixed.rawValue else { throw error }
        }
    }

    /// The entities of a kind, which this node runs from now on. Registers it with this number of shards if the cluster
    /// does not have it.
    /// - Throws: `.malformed` if the node already runs another type with the same `kind`.
    public func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        if let flaw = E.flawOfKind { throw Failure(.malformed, flaw) }
        let runtime = KindRuntime.withForms([kind], logger: logger)[0]
        // The engine keeps the first type of each name, so only one of two concurrent callers passes the check below.
        try? await onLoop { if !$0.hasStopped { $0.turn { $0.register(runtime) } } }
        if let flaw = E.nameConflict(with: await runningKinds().map { $0.entity }) { throw Failure(.malformed, flaw) }
        try await register(kind, shards: shards)
        return EntityCollection(channel: self, timeout: .seconds(10))
    }

    /// Passes several requests to the node's loop at once, as each pass may have to wake a thread. Not traced.
    package func perform(together calls: [NodeCall]) {
        loop.execute { [core] in
            for call in calls {
                core.value.calls.begin(
                    call.request, timeout: call.timeout.span, remoteCaller: call.caller, completion: call.completion)
            }
        }
    }

    /// The connection to the cluster, which only Holdfast can use.
    public var requestChannel: RequestChannel { RequestChannel(self) }

    package func perform(_ request: Request, timeout: Duration) async -> Response {
        await perform(request, timeout: timeout, for: nil)
    }

    package func refusal(ofKind kind: String) async -> String? { try? await onLoop { $0.engine.refusal(ofKind: kind) } }

    package func perform(_ request: Request, timeout: Duration, for caller: (any RemoteCaller)?) async -> Response {
        guard let tracer = configuration.tracer else { return await untraced(request, timeout: timeout, for: caller) }
        return await RequestTrace.span(request, tracer) { await untraced($0, timeout: timeout, for: caller) }
    }

    func untraced(_ request: Request, timeout: Duration, for remoteCaller: (any RemoteCaller)? = nil) async -> Response
    {
        if let problem = request.lengthProblem { return .failed(problem) }
        let span = timeout.span
        let caller = CancellableCaller(of: request)
        // An unchecked continuation, for speed: `Calls` removes each completion from its table before it runs it.
        return await withUnsafeContinuation { continuation in
            loop.execute { [core] in
                core.value.calls.begin(request, timeout: span, caller: caller, remoteCaller: remoteCaller) {
                    continuation.resume(returning: $0)
                }
            }
        }
    }

    package var flushTime: Span { journal.flushTime }

    /// The event loop updates them at each tick.
    package var readDelays: ReadDelays {
        get { currentReadDelays.withLock { $0 } }
        set { currentReadDelays.withLock { $0 = newValue } }
    }

    /// Counts a request that a gateway has refused for overload, and that the engine has therefore never seen.
    package func countRefusal() { gatewayRefusals.wrappingAdd(1, ordering: .relaxed) }
}

/// Starts a node, runs `body`, and stops the node, even if `body` throws or the task is cancelled.
///
/// Like ``Node/start(_:kinds:)``, it does not wait for the other nodes of the cluster.
/// - Throws: `NodeError` if the node could not start or has failed; otherwise what `body` throws.
public nonisolated(nonsending) func withNode<Value>(
    _ configuration: NodeConfiguration, kinds: [any Entity.Type] = [],
    _ body: nonisolated(nonsending) (Node) async throws -> Value
) async throws -> Value {
    let node = try await Node.start(configuration, kinds: kinds)
    let result: Result<Value, any Error>
    do { result = .success(try await body(node)) } catch { result = .failure(error) }
    await node.stop()
    if let failure = node.failure { throw failure }
    return try result.get()
}

extension Entity {
    /// Why a node cannot run this type beside the others; nil if it can.
    fileprivate static func nameConflict(with others: [any Entity.Type]) -> String? {
        guard let other = others.first(where: { $0.kind == kind && $0 != Self.self }) else { return nil }
        return
            "\(String(reflecting: Self.self)) and \(String(reflecting: other)) both have the kind “\(kind)”, so they "
            + "would share their entities. Give one of them another `kind`"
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

    /// Reports what is wrong with a file of tokens as a problem of the cluster. Nil ends that problem.
    /// - Parameter error: continues a sentence that begins with the node.
    package func report(tokensFile path: String, error: String?) { monitor.tokenErrors.withLock { $0[path] = error } }

    /// Whether the node's loop makes progress. Needs no other thread, so it works while the loop is stuck.
    public var isAlive: Bool { !watchdog.isStill }

    /// The kinds that this process runs, by name.
    package func runningKinds() async -> [KindRuntime] { (try? await onLoop { $0.engine.runningKinds }) ?? [] }

    /// Calls `body` after each commit of the entity that a replica on this node applies; on the node's event loop, so
    /// it must be short.
    ///
    /// Not called without a replica of the entity's shard on this node, nor for changes in an installed checkpoint.
    /// - Returns: ends the watch.
    package func watch(
        _ entity: WatchedEntity, _ body: @escaping @Sendable () -> Void
    ) async -> @Sendable () -> Void {
        guard let key = try? await onLoop({ $0.watch(entity, body) }) else { return {} }
        return { [self] in loop.execute { [core] in core.value.unwatch(entity, key) } }
    }

    /// The node's current figures; nil if it has stopped.
    package func measurements() async -> NodeMeasurements? {
        let health = journal.health
        let readers = monitor.lags.withLock { $0 }
        let refusals = gatewayRefusals.load(ordering: .relaxed)
        return try? await onLoop { core -> NodeMeasurements? in
            guard !core.hasStopped else { return nil }
            var engine = core.engine.health
            engine.tally.overloaded += refusals
            return NodeMeasurements(
                node: core.engine.node, engine: engine, transport: core.transport.statistics,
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
