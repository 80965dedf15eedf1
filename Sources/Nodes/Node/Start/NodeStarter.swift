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
import HoldfastTestSwitches
internal import HoldfastTransport
internal import Logging
internal import NIOCore
internal import NIOPosix

/// Starts a node from its folder.
struct NodeStarter: Sendable {
    private let configuration: NodeConfiguration
    private let listen: NetworkAddress
    private let seeds: [NetworkAddress]
    private let defaultShards: Int
    var network = TransportSettings()
    /// As in `Node.start`.
    var beforeListening: @Sendable () throws -> Void = {}

    /// How this node gets into its cluster.
    enum Membership {
        /// It is a member already.
        case known(cluster: UniqueID, node: NodeID)
        /// No seeds, an empty file: the first node of a new cluster.
        case founder(cluster: UniqueID)
        /// The directory has accepted it.
        case joined(ClusterMap, node: NodeID)

        var ids: (cluster: UniqueID, node: NodeID) {
            switch self {
            case .known(let cluster, let node): (cluster, node)
            case .founder(let cluster): (cluster, NodeID(1))
            case .joined(let map, let node): (map.cluster, node)
            }
        }
    }

    private var directory: DataDirectory { DataDirectory(path: configuration.dataDirectory) }

    /// Checks the configuration, without touching the folder or a port.
    init(_ configuration: NodeConfiguration, defaultShards: Int = Node.shardsByDefault) async throws(NodeError) {
        guard !configuration.dataDirectory.isEmpty else {
            throw NodeError(.configuration, "the path of the data directory is empty. Name a directory, such as “data”")
        }
        self.defaultShards = defaultShards
        self.configuration = configuration
        listen = try Self.address(configuration.listenAddress, "the address to listen on")
        seeds = try configuration.seeds.map { (seed) throws(NodeError) in try Self.address(seed, "a seed") }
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
        for testSwitch in TestSwitch.allCases where testSwitch.isOn {
            configuration.logger.warning(
                "a switch for tests is on: unset it, unless this is a test",
                metadata: ["variable": "\(testSwitch.rawValue)", "effect": "\(testSwitch.effect)"])
        }
        network.lengthenTimeouts(by: configuration.engine.extraPatience)
        network.security = try await loadSecurity()
        let host = try advertised(listen).host
        if let security = network.security {
            await BlockingThread.value("holdfast-certificates") { security.serve(at: host) }
        }
    }

    func survey() throws(NodeError) -> StartSurvey {
        let isDetected = listen.isWildcard && configuration.advertisedAddress == nil
        return StartSurvey(
            detectedAddress: isDetected ? try advertised(listen).description : nil,
            certificateDefects: network.security?.defects.map(\.message) ?? [])
    }

    /// - Parameter group: has one event loop.
    func start(_ kinds: [any Entity.Type], on group: MultiThreadedEventLoopGroup) async throws -> Node {
        try directory.checkHoldsNoBackup()
        var (journal, recovery) = try await openJournal(completingOn: group.next())
        DraftName.deleteStaleFolders(inDataDirectory: configuration.dataDirectory)
        // A node that waits for its seeds reports no problems yet, and may be waiting for working certificates.
        for defect in network.security?.defects ?? [] {
            configuration.logger.warning(
                "the node's certificate does not work", metadata: ["error": "\(defect.message)"])
        }
        let certificates = network.security.map { CertificateWatch($0, on: group.next(), logger: configuration.logger) }
        do {
            try await loadDirectory(journal, &recovery)
            try directory.checkFormat(of: recovery)
            if let batch = try RestoredName.change(to: configuration.name, in: &recovery) {
                try await withCheckedThrowingContinuation { [journal] continuation in
                    journal.write(batch) { continuation.resume(with: $0.mapError { NodeError($0) }) }
                }
            }
            return try await start(kinds, journal, recovery, certificates, group)
        } catch {
            certificates?.stop()
            _ = await BlockingThread.value("holdfast-close") { [journal] in journal.close() }
            throw error
        }
    }

    private func start(
        _ kinds: [any Entity.Type], _ journal: Journal, _ recovery: Recovery, _ certificates: CertificateWatch?,
        _ group: MultiThreadedEventLoopGroup
    ) async throws -> Node {
        let loop = group.next()
        // The port comes first, as a node that cannot listen cannot join. Port 0 becomes a real one here, so that it
        // can be announced before the node listens.
        let reservation = try await reservePort(on: loop)
        defer { reservation.end() }
        let reserved = NetworkAddress(host: listen.host, port: reservation.port)
        let advertised = try advertised(reserved).description
        let joiner = Joiner(
            configuration: configuration, seeds: seeds, network: network, loop: loop, identity: recovery.identity,
            advertised: advertised)
        let membership = try await joiner.findCluster(listeningOn: reserved)
        let secondCluster = SecondCluster(
            directory: directory, cluster: membership.ids.cluster, foundedAt: foundingTime(membership, recovery))
        try secondCluster.checkNotRecorded()
        let runtimes = KindRuntime.withForms(kinds + SystemKinds.all, logger: configuration.logger)
        let ready = Latch()
        let ended = Latch()
        var limits = Watchdog.Limits(processor: configuration.executionTimeout)
        limits.idle += .nanoseconds(configuration.engine.extraPatience.nanoseconds)
        limits.silence += .nanoseconds(configuration.engine.extraPatience.nanoseconds)
        let watchdog = Watchdog(limits: limits, logger: configuration.logger)
        let core = try await loop.submit {
            let (recorder, last) = openExecutionFile()
            let engine = makeEngine(
                membership, recovery, runtimes, watchdog, recorder, last, address: try NodeAddress(advertised))
            warnOfUnknownRetainedKinds(known: runtimes.map(\.name) + (engine.directory?.kinds.map(\.name) ?? []))
            let core = NodeLoop(
                loop: loop, engine: engine, journal: journal, logger: configuration.logger, watchdog: watchdog,
                ready: ready, ended: ended)
            core.effects = configuration.effects
            core.clockSkew = configuration.clockSkew.span
            core.executionFile = recorder
            core.seeds = joiner.otherSeeds
            core.secondCluster = secondCluster
            return NIOLoopBound(core, eventLoop: loop)
        }.get()
        do {
            try beforeListening()
            try await loop.flatSubmit { startListening(core.value, on: reserved, recovery, advertised) }.get()
            try await startServing(core, membership, joiner)
        } catch {
            try? await loop.flatSubmit {
                core.value.stop()
                return core.value.transport?.close() ?? loop.makeSucceededVoidFuture()
            }.get()
            throw error
        }
        return Node(
            id: membership.ids.node, address: reserved.description, advertisedAddress: advertised, group: group,
            core: core, journal: journal, watchdog: watchdog, ready: ready, ended: ended, security: network.security,
            certificates: certificates, configuration: configuration, defaultShards: defaultShards)
    }

    // MARK: Steps

    /// When this node has founded its cluster for lack of seeds; nil if it has not.
    private func foundingTime(_ membership: Membership, _ recovery: Recovery) -> WallTime? {
        guard seeds.isEmpty, membership.ids.node == NodeID(1) else { return nil }
        if case .founder = membership { return MonotonicClock().wall }
        return recovery.createdAt
    }

    private func loadSecurity() async throws(NodeError) -> TransportSecurity? {
        guard let files = configuration.tls else {
            guard listen.isLoopback || configuration.isInsecureAllowed else {
                throw NodeError(
                    .configuration,
                    "\(listen) is beyond loopback, where without TLS anybody who reaches the port can read and change everything. Configure certificates "
                        + "(`tls`; `holdfast certificates` makes them), or allow it (`isInsecureAllowed`) on a network "
                        + "that you trust as a whole")
            }
            return nil
        }
        return try await files.security()
    }

    /// The address at which others reach this node: the configured one, or where it listens. If it listens on all
    /// addresses, it needs one that others can use, as `0.0.0.0` would lead them to themselves.
    private func advertised(_ listen: NetworkAddress) throws(NodeError) -> NetworkAddress {
        let certificate = network.security?.certificate
        var result = listen
        if let text = configuration.advertisedAddress {
            result = try Self.address(text, "the address to advertise")
            guard !result.isWildcard else {
                throw NodeError(
                    .configuration,
                    "\(result) cannot be advertised: it means every address of the machine that reads it. Give the host name or "
                        + "address at which other nodes reach this one (`advertisedAddress`)")
            }
            if result.port == 0 { result.port = listen.port }
        } else if listen.isWildcard {
            let hosts = OwnHost.addresses(listeningOn: listen, seeds: seeds)
            guard let host = hosts.first(where: { certificate?.names(host: $0) ?? true }) ?? hosts.first else {
                throw NodeError(
                    .configuration,
                    "this machine has no address at which others could reach a node that listens on \(listen): give the host name or "
                        + "address at which they do (`advertisedAddress`)")
            }
            result.host = host
        }
        try checkCertificate(names: result.host)
        return result
    }

    /// Other nodes reject a node whose certificate names another host.
    private func checkCertificate(names host: String) throws(NodeError) {
        guard let own = network.security?.certificate, let files = configuration.tls else { return }
        guard own.names(host: host) else {
            let hosts = own.hosts.isEmpty ? "no host, as a client's does" : own.hosts.joined(separator: ", ")
            throw NodeError(
                .configuration,
                "the certificate \(files.certificate) names \(hosts), and others are to reach this node at \(host): give an address with a "
                    + "host that it names (`advertisedAddress`), or make one with `holdfast certificates node --host \(host)`"
            )
        }
    }

    private static func address(_ text: String, _ what: String) throws(NodeError) -> NetworkAddress {
        do throws(TransportError) { return try NetworkAddress(parsing: text) } catch {
            throw NodeError(.configuration, "\(what) cannot be used: \(error.message)")
        }
    }

    /// Waits for a full disk, or for a lock of another process. Otherwise the node would stay down after the reason is
    /// gone.
    private func openJournal(completingOn loop: any EventLoop) async throws -> (Journal, Recovery) {
        let clock = ContinuousClock()
        let begun = clock.now
        var logged: JournalError.Code?
        var backoff = Backoff(pauses: .milliseconds(100)...(.seconds(2)))
        while true {
            do throws(JournalError) {
                let opened = try await BlockingThread.value("holdfast-open") { () throws(JournalError) in
                    try Journal.open(
                        directory: configuration.dataDirectory, logger: configuration.logger,
                        hop: { body in loop.execute(body) })
                }
                if logged != nil {
                    configuration.logger.notice("the start continues", metadata: ["waited": "\(clock.now - begun)"])
                }
                return opened
            } catch {
                guard error.isTemporary, configuration.startTimeout.map({ clock.now - begun < $0 }) ?? true else {
                    throw NodeError(error)
                }
                if error.code != logged {
                    configuration.logger.error("the start waits for its journal", metadata: ["error": "\(error)"])
                    logged = error.code
                }
            }
            try await clock.sleep(for: backoff.nextPause())
        }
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
        guard let state = results.first?.state?.state else { throw NodeError(journal.missingDirectoryState) }
        recovery.groups[position].directoryState = state
    }

    private func reservePort(on loop: any EventLoop) async throws -> PortReservation {
        do {
            return try await loop.submit { try PortReservation(listen) }.get()
        } catch let error as TransportError {
            throw NodeError(.listen, error.message)
        }
    }

    /// This is not an error, because an application may register a kind after the node has started.
    private func warnOfUnknownRetainedKinds(known: [String]) {
        for kind in configuration.engine.retainedEntriesByKind.keys.sorted() where !known.contains(kind) {
            let advice = NearestName.of(kind, among: known).map { "did you mean \($0)?" } ?? "check its spelling"
            configuration.logger.warning(
                "retention is set for a kind that this node does not know yet",
                metadata: ["kind": "\(kind)", "advice": "\(advice)"])
        }
    }

    /// Call it on the node's event loop.
    private func makeEngine(
        _ membership: Membership, _ recovery: Recovery, _ runtimes: [KindRuntime], _ watchdog: Watchdog,
        _ recorder: ExecutionFile?, _ last: LastExecution?, address: NodeAddress
    ) -> Engine {
        let clock = MonotonicClock()
        let (cluster, node) = membership.ids
        holdfast_guard_thread()
        watchdog.start(recorder)
        let entropy = EntropyPool()
        var settings = configuration.engine
        settings.taggedKinds = configuration.taggedKinds
        settings.machineMemoryBytes = MachineMemory.bytes()
        if settings.entityMemoryBytes == nil {
            settings.entityMemoryBytes = EngineSettings.defaultEntityMemoryBytes(of: settings.machineMemoryBytes)
        }
        if SmallSteps.areOn { SmallSteps.lower(&settings) }
        let engine = Engine(
            recovery: recovery, cluster: cluster, node: node, runtimes: runtimes, settings: settings,
            seed: UInt64.random(in: .min ... .max), entropy: { entropy.next() }, now: clock.now,
            wall: clock.wall + configuration.clockSkew.span, recorder: recorder, lastExecution: last)
        switch membership {
        case .known: engine.announceStart(address: address)
        case .founder: engine.found(name: configuration.name, address: address)
        case .joined(let map, _):
            engine.adopt(name: configuration.name)
            engine.giveUp(map.lineage ?? [])
            engine.learnPeers(
                map.members.filter { $0.status != .removed }.map {
                    EngineOutputs.PeerAddress(node: $0.id, address: $0.address.description)
                })
        }
        engine.spans = configuration.tracer.map { RequestSpans($0, node: engine.node) }
        engine.effectHandlers = configuration.effects.handlers.keys.sorted()
        return engine
    }

    /// Also returns the execution during which the last process crashed, which the engine retries in a forked copy.
    private func openExecutionFile() -> (ExecutionFile?, LastExecution?) {
        guard let (recorder, found) = ExecutionFile.load(from: configuration.dataDirectory) else {
            configuration.logger.warning("the data directory cannot record which command is running")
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

    /// The node then responds to handshakes, but does nothing else until `startServing`.
    private func startListening(
        _ core: NodeLoop, on address: NetworkAddress, _ recovery: Recovery, _ advertised: String
    ) -> EventLoopFuture<Void> {
        var identity = HandshakeIdentity(
            cluster: core.engine.cluster, node: core.engine.node, file: recovery.identity.file,
            starts: recovery.identity.starts, address: advertised)
        identity.lineage = core.engine.lineage
        let transport = Transport(
            loop: core.loop, identity: identity, settings: network, delegate: core, logger: configuration.logger)
        transport.pauseClients()
        core.transport = transport
        return transport.listen(on: address).map { _ in }.flatMapErrorThrowing { error in
            throw NodeError(.listen, (error as? TransportError)?.message ?? "\(error)")
        }
    }

    private func startServing(_ core: NIOLoopBound<NodeLoop>, _ membership: Membership, _ joiner: Joiner) async throws {
        var met: [HandshakeIdentity] = []
        switch membership {
        case .known(let cluster, _):
            let (own, acts) = try await core.eventLoop.submit {
                (core.value.transport.identity, core.value.engine.directory?.acts ?? [])
            }.get()
            met = try await joiner.checkSeeds(as: own, of: cluster, acts: acts)
        case .founder(let cluster):
            configuration.logger.notice(
                "creating a new cluster, because the data directory belongs to none",
                metadata: ["cluster": "\(cluster)", "path": "\(directory.absolutePath)"])
        case .joined: break
        }
        try await core.eventLoop.submit { [met] in
            // The members' addresses may have changed.
            for identity in met { core.value.engine.meet(identity) }
            core.value.start(tickInterval: configuration.engine.tickInterval)
        }.get()
    }
}

extension Execution.Step {
    fileprivate var message: String {
        switch self {
        case .command: "the last process of this node ended while it decided a command"
        case .query: "the last process of this node ended while it ran a query"
        case .load: "the last process of this node ended while it loaded an entity's state"
        }
    }
}

/// What a start with a configuration would find.
package struct StartSurvey: Sendable {
    /// The address that a node which listens on all addresses would advertise, unless that is configured.
    package var detectedAddress: String?
    /// What would fail with the node's TLS files, with "it" for the node.
    package var certificateDefects: [String]
}

extension NodeConfiguration {
    /// - Throws: what a start with this configuration would throw before it uses the data directory or a port.
    package func survey() async throws(NodeError) -> StartSurvey { try await NodeStarter(self).survey() }

    /// Looks up the seeds, which can take seconds. Ignores those that are malformed.
    /// - Returns: the error for each seed that does not resolve.
    package func unresolvedSeeds() async -> [String] {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let lookups = seeds.compactMap { try? NetworkAddress(parsing: $0) }.map {
            HostLookups.system.addresses(of: $0, within: SeedProbe.timeout, on: loop)
        }
        var errors: [String] = []
        for lookup in lookups {
            do { _ = try await lookup.get() } catch { errors.append("\(error)") }
        }
        return errors
    }
}
