internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging
internal import NIOCore

/// Finds a starting node's cluster: the one in its journal, the one of its seeds, or a new one.
struct Joiner: Sendable {
    let configuration: NodeConfiguration
    let seeds: [NetworkAddress]
    let network: TransportSettings
    let loop: any EventLoop
    let identity: FileIdentity
    let advertised: String

    var otherSeeds: [NetworkAddress] { seeds.filter { $0.description != advertised } }

    func findCluster(listeningOn address: NetworkAddress) async throws -> NodeStarter.Membership {
        if let cluster = identity.cluster, let node = identity.node { return .known(cluster: cluster, node: node) }
        guard !seeds.isEmpty else { return .founder(cluster: UniqueID.random()) }
        let blank = try await loop.flatSubmit {
            let own = HandshakeIdentity(
                cluster: nil, node: nil, file: identity.file, starts: identity.starts, address: advertised)
            let listener = BlankListener(own, network, loop: loop, configuration.logger)
            let bound = NIOLoopBound(listener, eventLoop: loop)
            return listener.transport.listen(on: address).map { _ in bound }
        }.get()
        let result: Result<NodeStarter.Membership, any Error>
        do { result = .success(try await foundOrJoin(blank)) } catch { result = .failure(error) }
        // Frees the port for the node.
        try? await loop.flatSubmit { blank.value.transport.close() }.get()
        return try result.get()
    }

    private func foundOrJoin(_ blank: NIOLoopBound<BlankListener>) async throws -> NodeStarter.Membership {
        if configuration.foundsAsFirstSeed, let cluster = try await clusterToFound(blank) {
            return .founder(cluster: cluster)
        }
        let map = try await join()
        guard let member = map.members.first(where: { $0.file == identity.file }) else {
            throw NodeError(.join, "the cluster accepted this node, but does not list it; try again")
        }
        return .joined(map, node: member.id)
    }

    /// Refuses a seed of another cluster, which means that the data directory and the command line do not match. Also
    /// refuses a seed that runs on a copy of this directory, which no peer would notice if the node is the only member.
    ///
    /// Call it once the node listens, and before it serves. Of two nodes that start together, the one that begins to
    /// listen later then sees the other. A node with data finds its cluster without seeds, so it hardly waits for one
    /// that is down. But a seed that accepts the connection may be busy with its own start, and gets the full time.
    /// - Parameters:
    ///   - own: this node's identity.
    ///   - acts: its cluster's audit records, which name the clusters that it was restored from.
    /// - Returns: the nodes that responded.
    func checkSeeds(as own: HandshakeIdentity, of cluster: UniqueID, acts: [OperatorAct]) async throws
        -> [HandshakeIdentity]
    {
        let answers = try await probe(otherSeeds, connectingWithin: .milliseconds(300))
        var strangers: [(seed: NetworkAddress, cluster: UniqueID)] = []
        for (seed, answer) in zip(otherSeeds, answers) {
            // The node may reach itself under another address.
            if let answer, answer.file == identity.file, answer.starts.process != identity.starts.process {
                throw NodeError(
                    .refused,
                    "the data directory \(configuration.dataDirectory) and that of the seed \(seed) are copies of each "
                        + "other, and only one of them can be in use. Keep the one with the newer data, and start the "
                        + "other node with an empty data directory, so that it joins")
            }
            if let other = answer?.cluster(otherThan: cluster) { strangers.append((seed, other)) }
        }
        guard let (seed, other) = strangers.first else { return answers.compactMap { $0 } }
        // The nodes that keep running may be the outdated ones, so they must learn that this one has yielded.
        let farewell = Hello(role: .joiner, identity: own)
        let notices = strangers.map { SeedProbe.ask($0.seed, network, with: farewell, on: loop, configuration.logger) }
        _ = try await EventLoopFuture.whenAllSucceed(notices, on: loop).get()
        let restore = OperatorAct.restore(of: other)
        let isRestored = acts.contains { $0.action == restore.action && $0.subject == restore.subject }
        let evidence =
            isRestored
            ? "This directory was restored from that cluster, so the seed is outdated, unless it has stayed in use."
            : "If `holdfast cluster log --connect \(seed)` shows a restore of cluster \(cluster), this node is outdated; "
                + "if not, check whether the seed has your latest writes."
        // The reused address comes first, because a test cluster is often a restore of this one without replacing it.
        throw NodeError(
            .refused,
            "the data directory \(configuration.dataDirectory) belongs to cluster \(cluster), and the seed \(seed) is a "
                + "node of another cluster, \(other). If both are meant to exist, as when a test cluster now uses the "
                + "seed's address, start this node without that seed. Otherwise one of them is outdated. \(evidence) "
                + "If the seed is outdated, stop it and set its data aside, start this node again, and then start the "
                + "seed with an empty data directory. If this node is outdated, set its data aside, and start it with "
                + "an empty data directory. A backup is restored on one node only")
    }

    private func probe(_ seeds: [NetworkAddress], connectingWithin limit: Span = SeedProbe.timeout) async throws
        -> [HandshakeIdentity?]
    {
        try await EventLoopFuture.whenAllSucceed(
            seeds.map { SeedProbe.ask($0, network, connectingWithin: limit, on: loop, configuration.logger) }, on: loop
        ).get()
    }

    // MARK: Joining

    /// Asks the seeds until one passes the request on to the directory. Never founds a cluster, however long it has to
    /// wait (hazard two-clusters).
    private func join() async throws -> ClusterMap {
        let request = try joinRequest()
        // A seed's name may have the addresses of all nodes, this one's and other new ones' too.
        var network = network
        network.shufflesAddresses = true
        let clock = ContinuousClock()
        let end = clock.now + configuration.joinTimeout
        var last = "none responded"
        let advice =
            "to create a new cluster, give every node `--found` and the same seeds, which include its own address"
        var isFirst = true
        repeat {
            do {
                let cluster = try await Cluster.connect(
                    to: seeds, timeout: .seconds(3), network, logger: configuration.logger)
                let response = await cluster.perform(request, timeout: .seconds(10))
                await cluster.close()
                // Retrying would not help.
                if case .failed(let refusal) = response, refusal.outcome == .invalid {
                    throw NodeError(refusal.failure.code.refusal, refusal.failure.message)
                }
                return try response.decoded()
            } catch let error as Failure {
                last = error.message
            }
            if isFirst {
                isFirst = false
                configuration.logger.warning(
                    "no seed has taken this node in; trying on", metadata: ["error": "\(last)", "advice": "\(advice)"])
            }
            try await clock.sleep(for: .milliseconds(250))
        } while clock.now < end
        let list = seeds.map(\.description).joined(separator: ", ")
        throw NodeError(.join, "could not join a cluster through \(list): \(last) (\(advice))")
    }

    private func joinRequest() throws -> Request {
        let address: NodeAddress
        do throws(DirectoryRefusal) { address = try NodeAddress(advertised) } catch {
            throw NodeError(error.code, error.message)
        }
        let command = DirectoryCommand.join(
            file: identity.file, name: configuration.name, address: address, startCounter: identity.starts.count,
            process: identity.starts.process)
        var change = DirectoryChange(command, request: .random())
        change.predecessor = configuration.predecessor
        return DirectoryRequest.change(change).request
    }

    // MARK: Founding

    /// Decides whether a node that is first in its own seed list may found the cluster.
    ///
    /// It may when all other seeds answer and are blank: then there is no cluster that it could have forgotten. A node
    /// that lost its disk finds seeds that have a cluster or are silent, and founds none (hazard two-clusters).
    /// - Returns: the cluster that this node founds; nil if it must join one.
    /// - Throws: `.join` if that is still undecided after `joinTimeout`.
    private func clusterToFound(_ listener: NIOLoopBound<BlankListener>) async throws -> UniqueID? {
        let cluster = UniqueID.random()
        let clock = ContinuousClock()
        let end = clock.now + configuration.joinTimeout
        var missing: [String] = []
        var isFirst = true
        repeat {
            let answers = try await probe(seeds)
            if answers.contains(where: { $0?.node != nil }) { return nil }
            // A node may be listed under another address than its own, so compare the files.
            if let first = answers[0], first.file != identity.file { return nil }
            if answers[0] != nil || seeds[0].description == advertised {
                // Two addresses may belong to one node.
                let others = answers.dropFirst()
                let blank = Set(others.compactMap { $0?.cluster == nil ? $0?.file : nil }).subtracting([identity.file])
                if blank.count == others.count, try await claim(cluster, listener) { return cluster }
            }
            missing = zip(seeds, answers).compactMap {
                $1 == nil && $0.description != advertised ? $0.description : nil
            }
            if isFirst {
                isFirst = false
                configuration.logger.notice(
                    "waiting for the other seeds before a cluster is founded",
                    metadata: ["missing": "\(missing.joined(separator: ", "))"])
            }
            // A random pause, so that two nodes that gave way do not collide again.
            try await clock.sleep(for: .milliseconds(Int.random(in: 150...350)))
        } while clock.now < end
        throw NodeError(
            .join,
            missing.isEmpty
                ? "the seeds are fewer nodes than names; no cluster was founded. Name each node once"
                : "no cluster was founded, as not every seed responded: \(missing.joined(separator: ", ")). A cluster that is new begins when "
                    + "all of them run; one that was there before has to be reached through one of them")
    }

    /// Seed lists may differ, so that several nodes are first. Each announces its cluster in its handshakes, then
    /// probes the others again; of two nodes at least one sees the other and gives way.
    private func claim(_ cluster: UniqueID, _ listener: NIOLoopBound<BlankListener>) async throws -> Bool {
        try await loop.submit { listener.value.transport.identity.cluster = cluster }.get()
        let answers = try await probe(Array(seeds.dropFirst()))
        if answers.allSatisfy({ $0.map { $0.cluster == nil } ?? false }) { return true }
        try await loop.submit { listener.value.transport.identity.cluster = nil }.get()
        return false
    }
}

/// Asks an address which node listens there, by a handshake only.
enum SeedProbe {
    /// Enough to look up a name, connect and agree on TLS between continents.
    static let timeout = Span.seconds(3)

    /// The node that answered; nil if there was none.
    /// - Parameter hello: if it names a cluster, only nodes of that cluster respond.
    static func ask(
        _ seed: NetworkAddress, _ network: TransportSettings, connectingWithin connectTimeout: Span = timeout,
        with hello: Hello = Hello(role: .client, identity: .client()), on loop: any EventLoop, _ logger: Logger
    ) -> EventLoopFuture<HandshakeIdentity?> {
        let promise = loop.makePromise(of: HandshakeIdentity?.self)
        loop.execute {
            var settings = network
            settings.connectTimeout = connectTimeout
            settings.handshakeTimeout = timeout
            let connection = ClientConnection(to: seed, hello: hello, loop: loop, settings: settings, logger: logger)
            // The connection releases its closures at its end.
            connection.onOpen = { welcome in
                promise.succeed(welcome.identity)
                connection.close()
            }
            connection.onClose = { _ in promise.succeed(nil) }
            connection.connect()
        }
        return promise.futureResult
    }
}

/// Listens for a node that has no cluster yet: its handshake shows that it is blank, and requests are not answered.
///
/// It lets a founder distinguish blank seeds from dead ones.
private final class BlankListener: TransportDelegate {
    private(set) var transport: Transport!

    init(_ identity: HandshakeIdentity, _ network: TransportSettings, loop: any EventLoop, _ logger: Logger) {
        transport = Transport(loop: loop, identity: identity, settings: network, delegate: self, logger: logger)
    }

    func admit(_ hello: Hello) -> Admission {
        switch hello.role {
        case .client, .joiner: .welcome
        case .peerMain, .peerBulk: .reject(Rejection(.notReady, "this node has not joined a cluster yet"))
        }
    }

    func received(_ frame: [UInt8], from client: ConnectionID) { transport.disconnect(client) }

    func meet(_ identity: HandshakeIdentity) -> Rejection? { nil }
    func peerConnected(_ node: NodeID, startCounter: UInt64, version: UInt16, direction: PeerDirection) {}
    func peerDisconnected(_ node: NodeID) {}
    func received(_ frame: [UInt8], from node: NodeID, isBulk: Bool) {}
    func clientConnected(_ client: ConnectionID, hello: Hello) {}
    func clientDisconnected(_ client: ConnectionID) {}
    func rejected(by peer: PeerEndpoint, _ rejection: Rejection) {}
    func readCycleEnded() {}
}
