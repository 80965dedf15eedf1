internal import CHoldfastFork
internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards
internal import HoldfastTransport
internal import Logging
internal import NIOCore

/// The parts of a started node.
struct NodeParts: Sendable {
    var node: NodeID
    var address: String
    var advertised: String
    var loop: any EventLoop
    var core: NIOLoopBound<NodeLoop>
    var journal: Journal
    var ready: Latch
    var ended: Latch
    var security: TransportSecurity?
    var watchdog: Watchdog
}

/// Starts a node from its folder.
struct NodeStarter: Sendable {
    let configuration: NodeConfiguration
    let kinds: [any Entity.Type]
    let loop: any EventLoop

    /// How this node gets into its cluster.
    private enum Identification {
        /// It is a member already. The members' addresses may have changed: `met` are the nodes that answered at the
        /// seeds.
        case known(cluster: UniqueID, node: NodeID, met: [Identity])
        /// No seeds, an empty file: the first node of a new cluster.
        case founder(cluster: UniqueID)
        /// The directory has accepted it.
        case joined(ClusterMap, node: NodeID)
    }

    /// Checks the configuration before the folder is touched.
    func check() async throws(NodeError) -> (
        listen: NetworkAddress, seeds: [NetworkAddress], security: TransportSecurity?
    ) {
        let listen = try address(configuration.listenAddress, "the address to listen on")
        let seeds = try configuration.seeds.map { (seed) throws(NodeError) in try address(seed, "a seed") }
        if let seed = seeds.first(where: \.isWildcard) {
            throw NodeError(
                .configuration,
                "the seed \(seed) is no node's address: it means every address of this machine. Name the host of a node"
            )
        }
        do throws(DirectoryRefusal) {
            if !configuration.name.isEmpty { try Names.checkNode(configuration.name) }
            try Names.checkZone(configuration.engine.zone, preferred: configuration.engine.preferredZone)
        } catch {
            throw NodeError(error.code, error.message)
        }
        let security = try await loadSecurity(listen)
        _ = try advertised(listen, seeds, security)
        return (listen, seeds, security)
    }

    func start() async throws -> NodeParts {
        let (listen, seeds, security) = try await check()
        var (journal, recovery) = try await openJournal()
        do {
            try await loadDirectory(journal, &recovery)
            return try await start(journal, recovery, listen, seeds, security)
        } catch {
            await Self.close(journal)
            throw error
        }
    }

    private func start(
        _ journal: Journal, _ recovery: Recovery, _ listen: NetworkAddress, _ seeds: [NetworkAddress],
        _ security: TransportSecurity?
    ) async throws -> NodeParts {
        // The port comes first, as a node that cannot listen cannot join. Port 0 becomes a real one here, so that it
        // can be announced before the node listens.
        let reservation = try await reserve(listen)
        defer { reservation.end() }
        let reserved = NetworkAddress(host: listen.host, port: reservation.port)
        let advertised = try advertised(reserved, seeds, security)
        let network = TransportSettings.under(security)
        let place = try await identify(
            recovery, seeds, advertised: advertised, listen: reserved, network)
        let loop = loop
        let configuration = configuration
        let runtimes = KindRuntime.withForms(kinds + SystemKinds.all)
        let (ready, ended) = (Latch(), Latch())
        let core = try await loop.submit {
            let core = try Self.makeCore(
                place, recovery, journal, runtimes, configuration, loop, address: NodeAddress(advertised))
            core.seeds = seeds.filter { $0.description != advertised }
            core.onReady = { ready.open() }
            core.onFault = { error in
                ready.open(.failure(error))
                ended.open(.failure(error))
            }
            return NIOLoopBound(core, eventLoop: loop)
        }.get()
        try await loop.flatSubmit {
            Self.listen(core.value, on: reserved, recovery, advertised, configuration, network)
        }.get()
        let (node, watchdog) = try await loop.submit { (core.value.engine.node, core.value.watchdog) }.get()
        return NodeParts(
            node: node, address: reserved.description, advertised: advertised, loop: loop, core: core, journal: journal,
            ready: ready, ended: ended, security: security, watchdog: watchdog)
    }

    // MARK: Steps

    private func loadSecurity(_ listen: NetworkAddress) async throws(NodeError) -> TransportSecurity? {
        guard let files = configuration.tls else {
            guard listen.isLoopback || configuration.isInsecureAllowed else {
                throw NodeError(
                    .configuration,
                    "\(listen) is beyond loopback, where without TLS anybody who reaches the port can read and change everything. Name certificates "
                        + "(`tls`; `holdfast certificates` makes them), or allow it (`isInsecureAllowed`) on a network "
                        + "that you trust as a whole")
            }
            return nil
        }
        return try await files.security()
    }

    /// The address at which others reach this node: the configured one, or where it listens. If it listens on all
    /// addresses, it needs one that others can use, as `0.0.0.0` would lead them to themselves.
    private func advertised(_ listen: NetworkAddress, _ seeds: [NetworkAddress], _ security: TransportSecurity?)
        throws(NodeError) -> String
    {
        var told = listen
        if let text = configuration.advertisedAddress {
            told = try address(text, "the address to advertise")
            guard !told.isWildcard else {
                throw NodeError(
                    .configuration,
                    "\(told) cannot be advertised: it means every address of the machine that reads it. Give the host name or "
                        + "address at which other nodes reach this one (`advertisedAddress`)")
            }
            if told.port == 0 { told.port = listen.port }
        } else if listen.isWildcard {
            let hosts = OwnHost.addresses(listeningOn: listen, seeds: seeds)
            guard let host = hosts.first(where: { security?.certificate.names(host: $0) ?? true }) ?? hosts.first else {
                throw NodeError(
                    .configuration,
                    "this machine has no address at which others could reach a node that listens on \(listen): give the host name or "
                        + "address at which they do (`advertisedAddress`)")
            }
            told.host = host
        }
        try check(security, names: told.host)
        return told.description
    }

    /// Other nodes reject a node whose certificate names another host.
    private func check(_ security: TransportSecurity?, names host: String) throws(NodeError) {
        guard let own = security?.certificate, let files = configuration.tls else { return }
        guard own.names(host: host) else {
            let hosts = own.hosts.isEmpty ? "no host, as a client's does" : own.hosts.joined(separator: ", ")
            throw NodeError(
                .configuration,
                "the certificate \(files.certificate) names \(hosts), and others are to reach this node at \(host): give an address with a "
                    + "host that it names (`advertisedAddress`), or make one with `holdfast certificates node --host \(host)`"
            )
        }
    }

    private func address(_ text: String, _ what: String) throws(NodeError) -> NetworkAddress {
        do throws(TransportError) { return try NetworkAddress(parsing: text) } catch {
            throw NodeError(.configuration, "\(what) cannot be used: \(error.message)")
        }
    }

    /// Waits for a full disk, or for a lock of another process. Otherwise the node would stay down after the reason is
    /// gone.
    private func openJournal() async throws -> (Journal, Recovery) {
        let clock = ContinuousClock()
        let begun = clock.now
        var told: JournalError.Code?
        var pause = Duration.milliseconds(100)
        while true {
            do throws(JournalError) {
                let opened = try await tryToOpen()
                if told != nil {
                    configuration.logger.notice("the start goes on", metadata: ["waited": "\(clock.now - begun)"])
                }
                return opened
            } catch {
                guard error.isPassing, configuration.startTimeout.map({ clock.now - begun < $0 }) ?? true else {
                    throw NodeError(error)
                }
                if error.code != told {
                    configuration.logger.error("the start waits for its journal", metadata: ["error": "\(error)"])
                    told = error.code
                }
            }
            try await clock.sleep(for: pause)
            pause = min(pause * 2, Self.longestPause)
        }
    }

    private static let longestPause = Duration.seconds(2)

    private func tryToOpen() async throws(JournalError) -> (Journal, Recovery) {
        let (loop, configuration) = (loop, configuration)
        let result = await withCheckedContinuation {
            (continuation: CheckedContinuation<Result<(Journal, Recovery), JournalError>, Never>) in
            BlockingThread.run("holdfast-open") {
                do throws(JournalError) {
                    let opened = try Journal.open(
                        directory: configuration.dataDirectory, logger: configuration.logger,
                        hop: { body in loop.execute(body) })
                    continuation.resume(returning: .success((opened.journal, opened.recovery)))
                } catch {
                    continuation.resume(returning: .failure(error))
                }
            }
        }
        return try result.get()
    }

    /// The directory's state is small and needed at once; entities' states are loaded on demand.
    private func loadDirectory(_ journal: Journal, _ recovery: inout Recovery) async throws {
        guard let position = recovery.groups.firstIndex(where: { $0.descriptor.group == .directory }),
            recovery.groups[position].log.base.index > .zero
        else { return }
        let request = LoadRequest(
            entity: Array("directory".utf8), wantsState: true, key: nil,
            checkpoint: recovery.groups[position].log.base.index)
        let results = try await withCheckedThrowingContinuation { continuation in
            journal.load(.directory, [request]) { continuation.resume(with: $0.mapError { NodeError($0) }) }
        }
        recovery.groups[position].directoryState = results.first?.state?.state
    }

    private static func close(_ journal: Journal) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            BlockingThread.run("holdfast-close") {
                journal.close()
                continuation.resume()
            }
        }
    }

    private func reserve(_ listen: NetworkAddress) async throws -> PortReservation {
        do {
            return try await loop.submit { try PortReservation(listen) }.get()
        } catch let error as TransportError {
            throw NodeError(.listen, error.message)
        }
    }

    private func identify(
        _ recovery: Recovery, _ seeds: [NetworkAddress], advertised: String, listen: NetworkAddress,
        _ network: TransportSettings
    ) async throws -> Identification {
        if let cluster = recovery.identity.cluster, let node = recovery.identity.node {
            let met = try await checkSeeds(seeds.filter { $0.description != advertised }, belongTo: cluster, network)
            return .known(cluster: cluster, node: node, met: met)
        }
        guard !seeds.isEmpty else { return .founder(cluster: UniqueID.random()) }
        let blank = try await BlankListener.start(
            on: listen,
            as: Identity(
                cluster: nil, node: nil, file: recovery.identity.file, starts: recovery.identity.starts,
                address: advertised),
            network, loop: loop, configuration.logger)
        do {
            let place = try await join(recovery, seeds, advertised: advertised, network, blank)
            await BlankListener.end(blank, loop: loop)
            return place
        } catch {
            await BlankListener.end(blank, loop: loop)
            throw error
        }
    }

    private func join(
        _ recovery: Recovery, _ seeds: [NetworkAddress], advertised: String, _ network: TransportSettings,
        _ blank: NIOLoopBound<BlankListener>
    ) async throws -> Identification {
        if configuration.foundsAsFirstSeed,
            let cluster = try await FirstSeed(
                configuration: configuration, seeds: seeds, network: network, loop: loop, blank: blank
            )
            .clusterToFound(own: recovery.identity.file, advertised: advertised)
        {
            return .founder(cluster: cluster)
        }
        let map = try await Joiner(configuration: configuration, seeds: seeds, network: network, loop: loop).join(
            identity: recovery.identity, advertised: advertised)
        guard let member = map.members.first(where: { $0.file == recovery.identity.file }) else {
            throw NodeError(.join, "the cluster took this node in, but does not list it; try again")
        }
        return .joined(map, node: member.id)
    }

    /// A node with data finds its cluster without seeds, and does not wait for them. But a seed of another cluster
    /// means that folder and command line do not match.
    private func checkSeeds(
        _ seeds: [NetworkAddress], belongTo cluster: UniqueID, _ network: TransportSettings
    ) async throws -> [Identity] {
        let answers = try await EventLoopFuture.whenAllSucceed(
            seeds.map { SeedProbe.ask($0, network, on: loop, configuration.logger) }, on: loop
        ).get()
        for (seed, identity) in zip(seeds, answers) {
            // A node without a number has not founded its cluster yet.
            guard let identity, identity.node != nil, let other = identity.cluster, other != cluster else { continue }
            throw NodeError(
                .refused,
                "the folder \(configuration.dataDirectory) belongs to cluster \(cluster), and the seed \(seed) is a node of "
                    + "another cluster, \(other). Start the node without that seed, or with the folder of a node of that cluster"
            )
        }
        return answers.compactMap { $0 }
    }

    private static func makeCore(
        _ place: Identification, _ recovery: Recovery, _ journal: Journal, _ runtimes: [KindRuntime],
        _ configuration: NodeConfiguration, _ loop: any EventLoop, address: NodeAddress
    ) throws -> NodeLoop {
        let clock = MonotonicClock()
        let (cluster, node): (UniqueID, NodeID) =
            switch place {
            case .known(let cluster, let node, _): (cluster, node)
            case .founder(let cluster): (cluster, NodeID(1))
            case .joined(let map, let node): (map.cluster, node)
            }
        holdfast_guard_thread()
        let (recorder, last) = openExecutionFile(configuration)
        let watchdog = Watchdog(
            limits: Watchdog.Limits(processor: configuration.executionTimeout), logger: configuration.logger)
        watchdog.start(recorder)
        let entropy = EntropyPool()
        var settings = configuration.engine
        if settings.entityMemoryBytes == nil {
            settings.entityMemoryBytes = EngineSettings.defaultEntityMemoryBytes(of: MachineMemory.bytes())
        }
        let engine = Engine(
            recovery: recovery, cluster: cluster, node: node, runtimes: runtimes, settings: settings,
            seed: UInt64.random(in: .min ... .max), entropy: { entropy.next() }, now: clock.now, wall: clock.wall,
            recorder: recorder, lastExecution: last)
        switch place {
        case .known(_, _, let met):
            engine.announceStart(address: address)
            for identity in met { engine.meet(identity) }
        case .founder: engine.found(name: configuration.name, address: address)
        case .joined(let map, _):
            engine.adopt(name: configuration.name)
            engine.giveUp(map.lineage ?? [])
            engine.learnPeers(
                map.members.filter { $0.status != .removed }.map {
                    EngineOutputs.PeerAddress(node: $0.id, address: $0.address.description)
                })
        }
        engine.traces = configuration.tracer.map { RequestSpans($0, node: engine.node) }
        let shell = NodeLoop(
            loop: loop, engine: engine, journal: journal, logger: configuration.logger, watchdog: watchdog)
        shell.effects = configuration.effects
        engine.effectHandlers = configuration.effects.handlers.keys.sorted()
        return shell
    }

    /// From now on the folder records what is being executed. What the last process was executing when it crashed first
    /// runs in a forked copy.
    private static func openExecutionFile(_ configuration: NodeConfiguration) -> (ExecutionFile?, LastExecution?) {
        guard let (recorder, found) = ExecutionFile.take(from: configuration.dataDirectory) else {
            configuration.logger.warning("the data folder cannot record which command is running")
            return (nil, nil)
        }
        if let found {
            configuration.logger.warning(
                "\(found.execution.step.message)",
                metadata: [
                    "entity": "\(found.execution.kind)/\(String(decoding: found.execution.entity, as: UTF8.self))",
                    "name": "\(found.execution.name)",
                    "request": "\(found.request.map(String.init(describing:)) ?? "none")",
                ])
        }
        return (recorder, found)
    }

    private static func listen(
        _ core: NodeLoop, on address: NetworkAddress, _ recovery: Recovery, _ advertised: String,
        _ configuration: NodeConfiguration, _ network: TransportSettings
    ) -> EventLoopFuture<Void> {
        var identity = Identity(
            cluster: core.engine.cluster, node: core.engine.node, file: recovery.identity.file,
            starts: recovery.identity.starts, address: advertised)
        identity.lineage = core.engine.lineage
        let transport = Transport(
            loop: core.loop, identity: identity, settings: network, delegate: core,
            logger: configuration.logger)
        core.transport = transport
        return transport.listen(on: address).flatMapErrorThrowing { error in
            throw NodeError(.listen, (error as? TransportError)?.message ?? "\(error)")
        }.assumeIsolated().map { _ in
            core.start(transport: transport, tickInterval: configuration.engine.tickInterval)
        }.nonisolated()
    }
}

extension TransportSettings {
    static func under(_ security: TransportSecurity?) -> TransportSettings {
        var settings = TransportSettings()
        settings.security = security
        return settings
    }
}

extension Execution.Step {
    fileprivate var message: String {
        switch self {
        case .command: "the last process of this node ended while it decided a command"
        case .query: "the last process of this node ended while it answered a query"
        case .load: "the last process of this node ended while it loaded an entity's state"
        }
    }
}
