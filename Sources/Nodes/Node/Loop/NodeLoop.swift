internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards
internal import HoldfastTransport
internal import Logging
internal import NIOCore

/// A node's engine with its disk and network, on one event loop.
///
/// A frame is handled where it was read. At the end of each turn of the loop, one batch goes to the journal's thread,
/// and one write to each connection. So a command changes threads twice: to the journal and back.
final class NodeLoop {
    let loop: any EventLoop
    let engine: Engine
    let journal: Journal
    let logger: Logger
    let clock = MonotonicClock()
    /// As in `NodeConfiguration`.
    var clockSkew = Span.zero
    var transport: Transport!
    let calls: Calls

    private var outputs = EngineOutputs()
    private var isFlushScheduled = false
    private var isProceedingSoon = false
    private var isCommitTurnScheduled = false
    /// New requests are accepted until then.
    private var turnEnd = Instant.zero
    private var turnChecks: UInt8 = 0
    /// A turn's length after a tick; normally the next tick comes earlier.
    private static let turnMax = Span.milliseconds(100)
    /// How long waiting requests are handled before peers, the disk and ticks have their turn.
    private static let proceedingMax = Span.milliseconds(10)
    private var ticker: RepeatedTask?
    /// Asked for their identity until this node is ready, as all members may have new addresses. Afterwards they are
    /// asked only to find other clusters.
    var seeds: [NetworkAddress] = []
    var otherClusters: OtherClusters
    var secondCluster: SecondCluster?
    private var seedsAsked: Instant?
    /// The addresses for which `identify` has not finished.
    private var identifying: Set<NetworkAddress> = []
    private static let seedInterval = Span.seconds(1)
    /// How many former addresses are asked at a time.
    private static let formerAddressesMax = 32
    /// Callbacks for commits of entities.
    private var watchers: [WatchedEntity: [UInt64: () -> Void]] = [:]
    private var nextWatcher: UInt64 = 1
    private let reads: CallerReads
    /// From passing a batch to the journal until it is durable, in nanoseconds.
    private(set) var journalLatency = Histogram.latencies
    /// False while the node checks its seeds. Until then it admits no peer, and its engine has no effect.
    private(set) var hasStarted = false
    private(set) var hasStopped = false
    private var leadershipsLogged: (gained: UInt64, lost: UInt64) = (0, 0)

    /// Opens when the node takes part in its cluster.
    private let ready: Latch
    private var isReady = false
    /// Fails when the node cannot continue.
    private let ended: Latch

    let watchdog: Watchdog
    private var forks = ForkBudget()
    /// Performs the effects that entities ask for.
    var effects = EffectHandlers()
    var executionFile: ExecutionFile?
    let runningEffects = RunningEffects()
    /// For the handlers of effects; set until the node closes.
    var node: Node?

    init(
        loop: any EventLoop, engine: Engine, journal: Journal, logger: Logger, watchdog: Watchdog, ready: Latch,
        ended: Latch
    ) {
        self.watchdog = watchdog
        self.ready = ready
        self.ended = ended
        self.loop = loop
        self.engine = engine
        self.journal = journal
        self.logger = logger
        otherClusters = OtherClusters(cluster: engine.cluster, node: engine.node)
        reads = CallerReads(journal: journal, loop: loop)
        calls = Calls(loop: loop, clock: clock, attemptTimeout: .seconds(6))
        calls.carrier = self
        // Runs for each request, so the clock is read only every fourth time. `unowned(unsafe)`, as the loop owns the
        // engine, and nothing else steps it.
        engine.isTurnOver = { [unowned(unsafe) self] in
            turnChecks &+= 1
            return turnChecks & 3 == 0 && clock.now > turnEnd
        }
        engine.isAwaited = calls.isAwaited
    }

    func start(tickInterval: Span) {
        hasStarted = true
        transport.resumeClients()
        let bound = NIOLoopBound(self, eventLoop: loop)
        ticker = loop.scheduleRepeatedTask(
            initialDelay: .zero, delay: .nanoseconds(tickInterval.nanoseconds)
        ) { _ in bound.value.tick() }
    }

    // MARK: Turns

    func beginTurn() { engine.beginTurn(now: clock.now, wall: clock.wall + clockSkew) }

    /// A whole turn of the engine.
    func turn(_ body: (Engine) -> Void) {
        beginTurn()
        body(engine)
        flush()
    }

    private func tick() {
        watchdog.beat()
        turnEnd = clock.now + Self.turnMax
        let health = journal.health
        // Also when idle, as nothing may be written for a long time.
        if let failure = health.failure { return failed(failure) }
        beginTurn()
        engine.diskReported(isFull: health.isFull)
        engine.wipeReported(health.wipe)
        engine.slicesReported(through: health.slicedThrough)
        journal.follow(formatFloor: engine.formatFloor)
        engine.tick()
        flush()
        logLeaderships()
        reads.tick()
        node?.readDelays = ReadDelays(lists: engine.listDelay, events: reads.eventDelay())
        if !isReady, engine.isReady {
            isReady = true
            ready.open()
        }
        askSeeds()
    }

    // MARK: Seeds and other clusters

    private func askSeeds() {
        let now = clock.now
        guard seedsAsked.map({ now - $0 >= Self.seedInterval }) ?? true else { return }
        seedsAsked = now
        guard !isReady else {
            for seed in otherClusters.unexplained(among: seeds) { identify(seed) }
            return
        }
        // If nodes have swapped addresses, they find each other at their own former ones.
        let former = engine.formerAddresses.shuffled().prefix(Self.formerAddressesMax).compactMap {
            try? NetworkAddress(parsing: $0)
        }
        for address in seeds + former { identify(address) }
    }

    /// Asks which node listens at an address, unless that question is still open.
    func identify(_ address: NetworkAddress) {
        guard identifying.insert(address).inserted else { return }
        let seeksMembers = !isReady
        SeedProbe.ask(address, transport.settings, on: loop, logger).assumeIsolated().flatMap { [self] identity in
            guard let identity, !hasStopped else { return loop.makeSucceededVoidFuture() }
            if seeksMembers, identity.cluster == engine.cluster {
                beginTurn()
                engine.meet(identity)
                flushSoon()
            }
            return noteClusters(of: identity, at: address)
        }.whenComplete { [self] _ in identifying.remove(address) }
    }

    /// Notices another cluster at a seed or a member's address. Any cluster may use a former address.
    private func noteClusters(of identity: HandshakeIdentity, at address: NetworkAddress) -> EventLoopFuture<Void> {
        let isMember = otherClusters.isMember(address)
        guard isMember || seeds.contains(address) else { return loop.makeSucceededVoidFuture() }
        otherClusters.found(identity, at: address, now: clock.now)
        // The other cluster must learn of this one too. A member's address is dialed anyway, but a seed is not.
        guard identity.cluster(otherThan: engine.cluster) != nil, !isMember else {
            return loop.makeSucceededVoidFuture()
        }
        let hello = Hello(role: .client, identity: transport.identity)
        return SeedProbe.ask(address, transport.settings, with: hello, on: loop, logger).map { _ in }
    }

    func dialedFromOtherCluster(with hello: Hello) {
        // Until it is ready, the node may not have read its audit records. Peers dial again and again.
        if isReady, !hasStopped, let secondCluster, let acts = engine.directory?.acts,
            secondCluster.isRevealed(by: hello, acts: acts, now: clock.wall)
        {
            fail(secondCluster.record(hello))
        } else if hello.role == .joiner {
            otherClusters.yielded(hello.identity)
        } else {
            otherClusters.met(hello.identity, now: clock.now)
        }
    }

    func otherClusterProblems() -> [Problem] { otherClusters.problems(now: clock.now) }

    // MARK: Flushing

    /// Requests made in this process in one turn of the loop share a flush.
    func flushSoon() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        loop.assumeIsolated().execute { [self] in flush() }
    }

    func flush() {
        isFlushScheduled = false
        guard hasStarted, !hasStopped else { return }
        engine.flush(into: &outputs)
        perform()
        proceedSoon()
        scheduleCommitTurn()
    }

    private func scheduleCommitTurn() {
        guard !isCommitTurnScheduled, let delay = engine.commitDelay else { return }
        isCommitTurnScheduled = true
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(delay.nanoseconds)) { [self] in
            isCommitTurnScheduled = false
            if !hasStopped { turn { _ in } }
        }
    }

    /// With a delay, as the loop reads its sockets only when no task is due at once.
    private func proceedSoon() {
        guard engine.hasBacklog, !isProceedingSoon else { return }
        isProceedingSoon = true
        loop.assumeIsolated().scheduleTask(in: .microseconds(50)) { [self] in
            isProceedingSoon = false
            guard !hasStopped else { return }
            beginTurn()
            turnEnd = clock.now + Self.proceedingMax
            engine.proceed()
            flush()
        }
    }

    // MARK: Outputs

    private func perform() {
        if let fault = outputs.fault { return fail(NodeError(fault)) }
        if let batch = outputs.batch { write(batch) }
        if let peers = outputs.peers { connect(to: peers) }
        // A frame that cannot be sent is dropped, like any lost message.
        for frame in outputs.frames { _ = transport.send(frame.bytes, to: frame.to, bulk: frame.isBulk) }
        for frame in outputs.clientFrames {
            _ = transport.send(frame.bytes, toClient: ConnectionID(rawValue: frame.to.rawValue))
        }
        transport.flush()
        for load in outputs.loads { self.load(load) }
        for load in outputs.entryLoads { self.load(load) }
        for load in outputs.checkpointLoads { self.load(load) }
        for load in outputs.retainedLoads { loadRetained(load) }
        for (group, load) in outputs.pieceLoads { inBackground(load.read) { $0.piecesLoaded(group, load, $1) } }
        for (group, arrival) in outputs.checkpointArrivals {
            inBackground(arrival.decode) { $0.checkpointDecoded(group, arrival, $1) }
        }
        if !outputs.discardedShards.isEmpty { BlockingThread.release(&outputs.discardedShards) }
        for read in outputs.reads { begin(read) }
        for token in outputs.readsAbandoned { reads.end(token) }
        for run in outputs.effects { perform(run) }
        for run in outputs.trials { dryRun(run) }
        for change in outputs.changes {
            guard let watchers = watchers[change] else { continue }
            for key in watchers.keys.sorted() { watchers[key]?() }
        }
        for notice in outputs.notices { log(notice) }
        let responses = outputs.localResponses
        outputs = EngineOutputs()
        for item in responses { calls.answered(item.token, item.response) }
    }

    /// A completion that passes a result to the engine, in a turn of its own. A journal error ends the node.
    /// - Parameter sharesFlush: results that arrive together are then flushed together, so their commands share a write.
    private func inTurn<Value>(
        sharesFlush: Bool = false, _ body: @escaping (Engine, Value) -> Void
    ) -> @Sendable (Result<Value, JournalError>) -> Void {
        let bound = NIOLoopBound((node: self, body: body), eventLoop: loop)
        return { result in
            let (node, body) = bound.value
            guard !node.hasStopped else { return }
            switch result {
            case .success(let value) where sharesFlush:
                node.beginTurn()
                body(node.engine, value)
                node.flushSoon()
            case .success(let value): node.turn { body($0, value) }
            case .failure(let error): node.failed(error)
            }
        }
    }

    private func failed(_ error: JournalError) {
        if !hasStopped { fail(NodeError(error)) }
    }

    func fail(_ error: NodeError) {
        stop()
        ready.open(.failure(error))
        ended.open(.failure(error))
    }

    private func write(_ batch: WriteBatch) {
        let begun = clock.now
        journal.write(
            batch,
            completion: inTurn { [unowned self] engine, _ in
                journalLatency.record((clock.now - begun).nanoseconds)
                engine.persisted()
                // Not only with the tick, which begins the next checkpoint: both are long steps of the loop.
                engine.slicesReported(through: journal.health.slicedThrough)
            })
    }

    private func load(_ load: EngineOutputs.StateLoad) {
        journal.load(
            load.group, load.requests,
            completion: inTurn(sharesFlush: true) {
                $0.loaded(load.group, load.requests, $1, isCheckpoint: load.isCheckpoint)
            })
    }

    private func load(_ load: EngineOutputs.EntryLoad) {
        journal.entriesForPeer(
            load.group, from: load.from, through: load.through, bytesMax: load.bytesMax,
            completion: inTurn { engine, found in
                engine.entriesLoaded(
                    load.group, for: load.peer, found.previousTerm == nil ? [] : found.entries,
                    previousTerm: found.previousTerm ?? .zero)
            })
    }

    private func loadRetained(_ load: EngineOutputs.EntryLoad) {
        journal.retainedEntries(
            load.group, from: load.from, through: load.through, bytesMax: load.bytesMax,
            completion: inTurn { $0.retainedLoaded(load, $1) })
    }

    private func load(_ load: EngineOutputs.CheckpointLoad) {
        journal.checkpoint(
            of: load.group,
            completion: inTurn {
                $0.checkpointRead(load.group, for: load.peer, $1.map { ($0.file.point, $0.file, $0.digest) })
            })
    }

    /// Runs a blocking step of a checkpoint's transfer on another thread, and passes its result to the engine.
    private func inBackground<Value: Sendable>(
        _ step: @escaping @Sendable () -> Value, then report: @escaping (Engine, Value) -> Void
    ) {
        let done = inTurn(report)
        BlockingThread.run("checkpoint") { [loop] in
            let value = step()
            loop.execute { done(.success(value)) }
        }
    }

    private func begin(_ read: JournalRead) {
        reads.begin(
            read,
            traces: inTurn(sharesFlush: true) { [reads] (engine: Engine, traces: ShardMachine.Traces) in
                reads.end(read.token)
                engine.tracesRead(read.token, traces)
            },
            completion: inTurn { [reads] engine, response in
                reads.end(read.token)
                engine.readEnded(read.token, response)
            })
    }

    private func dryRun(_ run: TrialRun) {
        let start = clock.now
        if let delay = forks.delay(now: start) {
            loop.assumeIsolated().scheduleTask(in: .nanoseconds(delay.nanoseconds)) { [self] in
                if !hasStopped { dryRun(run) }
            }
            return
        }
        defer { forks.forked(from: start, to: clock.now) }
        let done = inTurn { [logger] (engine: Engine, result: (end: TrialEnd, code: Int32)) in
            if result.end == .impossible {
                logger.warning(
                    "no copy of this process can be made to try executions in", metadata: ["errno": "\(result.code)"])
            }
            engine.tried(run, result.end)
        }
        // If one of many executions takes long, it is tried again alone, so that the others need not wait.
        let limits = ForkedTrial.Limits(pieceMilliseconds: run.isAlone ? nil : 100)
        ForkedTrial.run(run.count, limits: limits, { [engine] number in engine.dryRun(number, of: run) }) {
            [loop] end, code in loop.execute { done(.success((end, code))) }
        }
    }

    /// Calls `body` on this loop after each commit of the entity that a replica here applies.
    func watch(_ entity: WatchedEntity, _ body: @escaping () -> Void) -> UInt64 {
        let key = nextWatcher
        nextWatcher += 1
        watchers[entity, default: [:]][key] = body
        engine.watch(entity)
        return key
    }

    func unwatch(_ entity: WatchedEntity, _ key: UInt64) {
        watchers[entity]?[key] = nil
        guard watchers[entity]?.isEmpty ?? false else { return }
        watchers[entity] = nil
        engine.unwatch(entity)
    }

    private func connect(to peers: [EngineOutputs.PeerAddress]) {
        let known = peers.compactMap { peer in
            (try? NetworkAddress(parsing: peer.address)).map { PeerEndpoint(node: peer.node, address: $0) }
        }
        transport.identity.lineage = engine.lineage
        transport.setPeers(known)
        otherClusters.follow(known)
    }

    /// One line for all groups whose leadership this node has gained or lost since the last line: a start or failover
    /// changes hundreds.
    private func logLeaderships() {
        let now = engine.leaderships
        let (gained, lost) = (now.gained - leadershipsLogged.gained, now.lost - leadershipsLogged.lost)
        leadershipsLogged = now
        guard gained > 0 || lost > 0 else { return }
        logger.info("shards have changed leaders", metadata: ["shards.gained": "\(gained)", "shards.lost": "\(lost)"])
    }

    private func log(_ notice: EngineOutputs.Notice) {
        var metadata: Logger.Metadata = [:]
        if let shard = notice.shard { metadata["shard.id"] = "\(shard)" }
        if let group = notice.group { metadata["group.id"] = "\(group)" }
        if let term = notice.term { metadata["raft.term"] = "\(term)" }
        if let node = notice.node { metadata["peer.id"] = "\(node)" }
        guard let detail = notice.detail else {
            return logger.log(level: notice.isMinor ? .debug : .info, "\(notice.message)", metadata: metadata)
        }
        metadata["error"] = "\(detail)"
        logger.warning("\(notice.message)", metadata: metadata)
    }

    // MARK: Stopping

    func stop() {
        guard !hasStopped else { return }
        hasStopped = true
        watchdog.stop()
        ticker?.cancel()
        calls.close()
    }
}

extension NodeLoop: CallCarrier {
    func group(of request: Request) -> GroupID? { engine.group(of: request) }

    func send(_ request: Request, to shard: GroupID?, correlation: UInt64) -> Bool {
        beginTurn()
        engine.request(request, token: correlation)
        flushSoon()
        return true
    }

    /// The engine knows the owners itself.
    func attemptFailed(_ correlation: UInt64) {}
}

/// Handshakes are decided in `Handshakes.swift`.
extension NodeLoop: TransportDelegate {
    func peerConnected(_ node: NodeID, startCounter: UInt64, version: UInt16, direction: PeerDirection) {
        otherClusters.connected(node)
        beginTurn()
        engine.peerConnected(node, startCounter: startCounter, version: version)
        flushSoon()
    }

    func peerDisconnected(_ node: NodeID) {
        otherClusters.lost(node)
        beginTurn()
        engine.peerDisconnected(node)
        flushSoon()
    }

    func received(_ frame: [UInt8], from node: NodeID, isBulk: Bool) {
        beginTurn()
        do throws(MalformedBytes) { try engine.received(frame, from: node) } catch {
            logger.warning("a node sent a malformed message", metadata: ["peer.id": "\(node)", "error": "\(error)"])
        }
    }

    func clientConnected(_ client: ConnectionID, hello: Hello) {
        engine.clientConnected(
            ClientID(client.rawValue), name: transport.name(of: client), version: hello.versions.upperBound)
    }

    func received(_ frame: [UInt8], from client: ConnectionID) {
        beginTurn()
        do throws(MalformedBytes) { try engine.received(frame, from: ClientID(client.rawValue)) } catch {
            transport.disconnect(client, sent: "\(error)")
        }
        // Write what one frame brought without waiting for the next, if the disk is idle or it is worth a batch.
        if engine.isDiskIdle || frame.count >= Self.largeFrameBytes { flush() }
    }

    private static let largeFrameBytes = 2 << 10

    func clientDisconnected(_ client: ConnectionID) { engine.clientDisconnected(ClientID(client.rawValue)) }

    func readCycleEnded() { flush() }
}
