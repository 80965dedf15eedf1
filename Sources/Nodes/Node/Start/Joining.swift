internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging
internal import NIOCore

/// A blank node's way into a cluster: it asks its seeds until one passes its request on to the directory.
///
/// It never founds a cluster, however long it has to wait (hazard two-clusters).
struct Joiner: Sendable {
    let configuration: NodeConfiguration
    let seeds: [NetworkAddress]
    let network: TransportSettings
    let loop: any EventLoop

    func join(identity: FileIdentity, advertised: String) async throws -> ClusterMap {
        let wish = try wish(identity, advertised)
        let clock = ContinuousClock()
        let end = clock.now + configuration.joinTimeout
        var last = "none answered"
        var isFirst = true
        repeat {
            do {
                let cluster = try await Cluster.connect(
                    to: seeds, timeout: .seconds(3), network, logger: configuration.logger)
                let answer = await ask(cluster, wish)
                await cluster.close()
                switch answer {
                case .success(let map): return map
                // Retrying would not help.
                case .failure(let refusal) where refusal.outcome == .invalid:
                    throw NodeError(refusal.failure.code.refusal, refusal.failure.message)
                case .failure(let failure): last = failure.failure.message
                }
            } catch let error as Failure {
                last = error.message
            }
            if isFirst {
                isFirst = false
                configuration.logger.warning(
                    "no seed has taken this node in; trying on", metadata: ["error": "\(last)"])
            }
            try await clock.sleep(for: .milliseconds(250))
        } while clock.now < end
        let list = seeds.map(\.description).joined(separator: ", ")
        throw NodeError(.join, "could not join a cluster through \(list): \(last)")
    }

    private func wish(_ identity: FileIdentity, _ advertised: String) throws -> Request {
        let address: NodeAddress
        do throws(DirectoryRefusal) { address = try NodeAddress(advertised) } catch {
            throw NodeError(error.code, error.message)
        }
        let command = DirectoryCommand.join(
            file: identity.file, name: configuration.name, address: address, startCounter: identity.starts.count,
            process: identity.starts.process)
        return .cluster(.directory(try JSON.encode(command)))
    }

    private func ask(_ cluster: Cluster, _ wish: Request) async -> Result<ClusterMap, RequestFailure> {
        switch await cluster.perform(wish, timeout: .seconds(10)) {
        case .document(let body):
            guard let map = try? JSON.decode(ClusterMap.self, from: body) else { break }
            return .success(map)
        case .failed(let failure): return .failure(failure)
        case .committed, .answered, .refused: break
        }
        return .failure(RequestFailure(.notCommitted, .unreadableReply, "the node answered something else"))
    }
}

/// Whether the node that its own seed list names first may found the cluster.
///
/// It may when all other seeds answer and are blank: then there is no cluster that it could have forgotten. A node that
/// lost its disk finds seeds that have a cluster, or that do not answer, and founds none (hazard two-clusters).
///
/// Seed lists may differ, so that several nodes are first. Each announces that it is about to found a cluster, then
/// looks for such announcements again; of two nodes at least one sees the other and gives way.
struct FirstSeed: Sendable {
    let configuration: NodeConfiguration
    let seeds: [NetworkAddress]
    let network: TransportSettings
    let loop: any EventLoop
    /// This node's listener in the meantime.
    let blank: NIOLoopBound<BlankListener>

    /// Waits until all other seeds have answered, or until one has a cluster.
    /// - Returns: the cluster that this node founds; nil if it must join one.
    /// - Throws: `.join` if that does not happen in time.
    func clusterToFound(own: UniqueID, advertised: String) async throws -> UniqueID? {
        let cluster = UniqueID.random()
        let clock = ContinuousClock()
        let end = clock.now + configuration.joinTimeout
        var missing: [String] = []
        var isFirst = true
        repeat {
            let answers = try await ask(seeds)
            if answers.contains(where: { $0?.node != nil }) { return nil }
            // A node may be listed under another address than its own, so compare the files.
            if let first = answers[0], first.file != own { return nil }
            if answers[0] != nil || seeds[0].description == advertised {
                // Two addresses may belong to one node.
                let others = answers.dropFirst()
                let blank = Set(others.compactMap { $0?.cluster == nil ? $0?.file : nil }).subtracting([own])
                if blank.count == others.count, try await claim(cluster) { return cluster }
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
                : "no cluster was founded, as not every seed answered: \(missing.joined(separator: ", ")). A cluster that is new begins when "
                    + "all of them run; one that was there before has to be reached through one of them")
    }

    private func claim(_ cluster: UniqueID) async throws -> Bool {
        try await BlankListener.claim(cluster, blank, loop: loop)
        if try await ask(Array(seeds.dropFirst())).allSatisfy({ $0.map { $0.cluster == nil } ?? false }) { return true }
        try await BlankListener.claim(nil, blank, loop: loop)
        return false
    }

    private func ask(_ seeds: [NetworkAddress]) async throws -> [Identity?] {
        try await EventLoopFuture.whenAllSucceed(
            seeds.map { SeedProbe.ask($0, network, on: loop, configuration.logger) }, on: loop
        ).get()
    }
}

/// Asks an address which node listens there, by a handshake only.
enum SeedProbe {
    /// Short, as a node with data does not need its seeds.
    private static let patience = Span.milliseconds(300)

    /// The node that answered; nil if there was none.
    static func ask(
        _ seed: NetworkAddress, _ network: TransportSettings, on loop: any EventLoop, _ logger: Logger
    ) -> EventLoopFuture<Identity?> {
        let promise = loop.makePromise(of: Identity?.self)
        loop.execute {
            var settings = network
            settings.connectTimeout = patience
            settings.handshakeTimeout = patience
            let connection = ClientConnection(
                to: seed, hello: Hello(role: .client, identity: .client(of: nil)), loop: loop, settings: settings,
                logger: logger)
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

/// Listens for a node that has no cluster yet: its handshake says that it is blank, and requests are not answered.
///
/// It lets a founder distinguish blank seeds from dead ones.
final class BlankListener: TransportDelegate {
    private var transport: Transport!

    private init() {}

    static func start(
        on address: NetworkAddress, as identity: Identity, _ network: TransportSettings, loop: any EventLoop,
        _ logger: Logger
    ) async throws -> NIOLoopBound<BlankListener> {
        try await loop.flatSubmit {
            let listener = BlankListener()
            listener.transport = Transport(
                loop: loop, identity: identity, settings: network, delegate: listener, logger: logger)
            let bound = NIOLoopBound(listener, eventLoop: loop)
            return listener.transport.listen(on: address).map { _ in bound }
        }.get()
    }

    /// The port is free on return.
    static func end(_ listener: NIOLoopBound<BlankListener>, loop: any EventLoop) async {
        try? await loop.flatSubmit { listener.value.transport.close() }.get()
    }

    /// Announces that this node is about to found `cluster`, or, with nil, that it is not. Others see it in their next
    /// handshake.
    static func claim(_ cluster: UniqueID?, _ listener: NIOLoopBound<BlankListener>, loop: any EventLoop) async throws {
        try await loop.submit { listener.value.transport.identity.cluster = cluster }.get()
    }

    func admit(_ hello: Hello) -> Admission {
        switch hello.role {
        case .client, .joiner: .welcome
        case .peerMain, .peerBulk: .reject(Rejection(.notReady, "this node has not joined a cluster yet"))
        }
    }

    func received(_ frame: [UInt8], from client: ConnectionID) { transport.disconnect(client) }

    func meet(_ identity: Identity) -> Rejection? { nil }
    func peerConnected(_ node: NodeID, startCounter: UInt64, version: UInt16, direction: PeerDirection) {}
    func peerDisconnected(_ node: NodeID) {}
    func received(_ frame: [UInt8], from node: NodeID, isBulk: Bool) {}
    func clientConnected(_ client: ConnectionID, hello: Hello) {}
    func clientDisconnected(_ client: ConnectionID) {}
    func rejected(by peer: PeerEndpoint, _ rejection: Rejection) {}
    func readCycleEnded() {}
}
