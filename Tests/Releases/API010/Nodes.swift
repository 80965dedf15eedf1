// Nodes, clients, and the entities that they give access to.
import Holdfast
import Logging
import ServiceLifecycle
import Tracing

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.name = "first"
    configuration.logger.logLevel = .error
    let node: Node = try await Node.start(configuration, kinds: [Lamp.self])
    try await node.waitUntilReady()
    try await runLamp("hall", in: node.entities(Lamp.self, shards: 2))
    try await check(node.runningKinds().contains { $0.name == "lamp" })
    try await check(node.measurements()?.node == node.id)

    let cluster: Cluster = try await Cluster.connect(to: [node.address])
    try await runLamp("porch", in: cluster.entities(Lamp.self))
    try await runAccess(Proxy(target: cluster))
    await cluster.close()
    await node.stop()
}

private func runLamp(_ id: String, in lamps: EntityCollection<Lamp>) async throws {
    let lamp: EntityReference<Lamp> = lamps[id]
    let envelope = try ShardEnvelope(EntityID(id), Lamp.Light())
    let receipt: Receipt<Bool> = try await lamp.send(Lamp.Light(), requestID: "once")
    try await check(lamps.send(envelope, requestID: "once") == receipt)

    var refusal: CommandError<Lamp.AlreadyLit>?
    do { _ = try await lamps.send(envelope) } catch { refusal = error }
    try check(refusal == .refused(Lamp.AlreadyLit()))

    try await check(lamp.ask(Lamp.IsLit()))
    try await check(lamps.ask(ShardEnvelope(envelope.entityID, Lamp.IsLit())))
    let read: (state: Lamp, revision: UInt64) = try await lamps[envelope.entityID].state()
    try check(read == (Lamp(isLit: true), 1))
}

private func runAccess(_ access: any ClusterAccess) async throws {
    try await check(access.waitFor(members: 1) == 1)
    try await access.waitUntilSettled()
    try await check(access.clusterMap().kinds.contains { $0.name == "lamp" && $0.shards == 2 })
    try await check(ClusterOverview(access.status()).members.map(\.name) == ["first"])
    try await runLamp("attic", in: access.entities(Lamp.self, shards: 2))

    let payload = Array("{}".utf8)
    let response = try await access.perform(
        .command(.init(kind: "lamp", entity: [97], name: "light", payload: payload, request: .init(key: "raw"))),
        timeout: .seconds(10))
    try check(Lamp.Light.receipt(from: CommandResponse(response, kind: "lamp")).reply)
}

/// An application's own `ClusterAccess`.
private struct Proxy: ClusterAccess {
    var target: any ClusterAccess

    func perform(_ request: Cluster.Input, timeout: Duration) async -> Cluster.Output {
        await target.perform(request, timeout: timeout)
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        try await target.entities(kind, shards: shards)
    }
}

/// Gives names to the types of requests and responses, which no product exports.
protocol Performing {
    associatedtype Input
    associatedtype Output
    func perform(_ request: Input, timeout: Duration) async -> Output
}

extension Cluster: Performing {}

func compile(_ tls: TLSFiles?, _ logger: Logger, _ consistency: ReadConsistency) async throws(Failure) {
    let cluster = try await Cluster.connect(to: [], timeout: .zero, tls: tls, logger: logger)
    let _: any TaskExecutor = cluster.executor
    let _: Int = try await cluster.waitFor(members: 3, timeout: .zero)
    try await cluster.waitUntilSettled(timeout: .zero)

    let lamps: EntityCollection<Lamp> = try await cluster.entities(Lamp.self, timeout: .zero)
    settable(lamps, Duration.self, \.timeout)
    let _: Bool = try await lamps.ask(ShardEnvelope(EntityID("hall"), Lamp.IsLit()), consistency: consistency)
    switch consistency {
    case .linearizable: let _: Bool = try await lamps["hall"].ask(Lamp.IsLit(), consistency: consistency)
    case .local: let _: Lamp = try await lamps["hall"].state(consistency: consistency).state
    }
    let _: [any Sendable] = [lamps, lamps["hall"], consistency]
}

func compile(_ configuration: NodeConfiguration) async throws {
    settable(configuration, String.self, \.dataDirectory, \.listenAddress, \.name)
    settable(configuration, String?.self, \.advertisedAddress)
    settable(configuration, [String].self, \.seeds)
    settable(configuration, Bool.self, \.foundsAsFirstSeed, \.isInsecureAllowed)
    settable(configuration, Duration.self, \.joinTimeout, \.handOverTimeout)
    settable(configuration, TLSFiles?.self, \.tls)
    settable(configuration, Logger.self, \.logger)
    settable(configuration, (any Tracer)?.self, \.tracer)
    let _: (any Tracer)? = bootstrappedTracer()

    let tls = TLSFiles(ca: "ca.pem", certificate: "node.pem", key: "node.key")
    settable(tls, String.self, \.ca, \.certificate, \.key)
    let _: any Hashable & Sendable = tls

    let node = try await Node.start(configuration)
    let _: any ClusterAccess & Service = node
    let _: [String] = await node.obstacles()
    let _: @Sendable () -> Void = await node.watch(.init(kind: "lamp", entity: [])) {}
    let measurements: NodeMeasurements? = await node.measurements()
    settable(measurements!, Int.self, \.clients, \.walBytes)
    settable(measurements!, UInt64.self, \.freeBytes)
    let _: [any Sendable] = [configuration, measurements]
    node.reloadCertificates()
    try await node.run()
}

func compileNodeError() -> any Error {
    let codes: [NodeError.Code] = [.journal, .configuration, .listen, .join, .refused, .fault]
    let error = NodeError(codes[0], "unreadable")
    settable(error, NodeError.Code.self, \.code)
    settable(error, String.self, \.message)
    let _: [any Hashable & Sendable & CustomStringConvertible] = [error, error.code]
    return error
}

func compile(_ overview: ClusterOverview, _ member: ClusterOverview.MemberLine, _ shard: ClusterOverview.ShardLine) {
    settable(overview, String.self, \.cluster)
    settable(overview, UInt32.self, \.coordinator)
    settable(overview, Bool.self, \.settled)
    settable(overview, [ClusterOverview.MemberLine].self, \.members)
    settable(overview, [ClusterOverview.ShardLine].self, \.shards)
    settable(member, UInt32.self, \.node)
    settable(member, String.self, \.name, \.address, \.status)
    settable(member, Bool.self, \.reachable)
    settable(member, Int.self, \.owns, \.replicas)
    settable(shard, String.self, \.shard)
    settable(shard, UInt32?.self, \.owner)
    settable(shard, UInt64?.self, \.term, \.commit)
    settable(shard, [UInt32].self, \.voters, \.learners, \.wanted)
    settable(shard, [String: UInt64].self, \.behind)
    let _: [any Encodable & Sendable] = [overview, member, shard]
}
