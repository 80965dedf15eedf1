// Lists, feeds, HTTP, webhooks and backups.
import HTTPTypes
import Holdfast
import HoldfastHTTP
import HoldfastOperations
import HoldfastWebhooks
import Logging
import ServiceLifecycle
import Tracing

func runNode(in folder: String) async throws {
    let node = try await startNode(in: folder + "/node")
    let jars = try await node.entities(Jar.self)
    try await check(jars["a"].add(coins: 2) == 2)
    let receipt: Receipt<Int64> = try await jars["a"].send(Jar.Add(coins: 3), requestID: "once", ifRevision: 1)
    try await check(jars["a"].contains(coins: 5))
    try await runListsAndFeeds(of: jars)
    try await runRoutes(of: node)
    try await runReadModel(of: node, in: folder + "/models", after: receipt)

    let cluster = try await Cluster.connect(to: [node.advertisedAddress])
    let manifest: BackupManifest = try await Backups.take(of: cluster, to: folder + "/backup")
    try check(manifest.shards.contains { $0.shard == receipt.shard.description })
    // The erasure may have a revision of its own.
    try await check(jars["a"].erase() >= receipt.revision)
    await cluster.close()
    await node.stop()

    try Backups.verify(folder + "/backup")
    try Backups.restore(folder + "/backup", to: folder + "/restored")
    let restored = try await startNode(in: folder + "/restored")
    try await check(restored.entities(Jar.self)["a"].state().state.coins == 5)
    await restored.stop()
}

private func startNode(in folder: String) async throws -> Node {
    var configuration = NodeConfiguration(dataDirectory: folder)
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    let node = try await Node.start(configuration, kinds: [Jar.self])
    try await node.waitUntilReady()
    _ = try await node.entities(Jar.self, shards: 1)
    try await node.waitUntilServing()
    try check(node.isAlive)
    return node
}

private func runListsAndFeeds(of jars: EntityCollection<Jar>) async throws {
    try await check(jars.list().items.map(\.state?.coins) == [5])
    try check(ReadConsistency.allCases.map(\.rawValue) == ["linearizable", "local"])

    var feed: Changes<Jar>.AsyncIterator = jars.changes().makeAsyncIterator()
    let first: Changes<Jar>.Element? = try await feed.next()
    try check(first?.revision == 1)
    let position = try FeedPosition(first?.position?.description ?? "")
    feed = jars.changes(.after(position), types: ["added"]).makeAsyncIterator()
    try await check(feed.next(isolation: nil)?.requestID == "once")

    let consumer: Consumer<Jar> = jars.changes(as: "audit")
    var changes: Consumer<Jar>.AsyncIterator = consumer.makeAsyncIterator()
    let change: Consumer<Jar>.Element? = try await changes.next()
    try check(consumer.name == "audit" && change?.id == "a")
    try await consumer.acknowledge(change!)
}

private func runRoutes(of node: Node) async throws {
    let request = HTTPRequest(method: .get, scheme: "http", authority: "127.0.0.1", path: "/v1/entities/jar/a")
    let response: EntityRoutes.Response = try await EntityRoutes(node: node).answer(to: request)
    var body: [UInt8] = []
    try await response.write { (bytes: [UInt8]) async throws in body += bytes }
    try check((response.head as HTTPResponse).status == .ok && response.length == body.count)
    try check(JSONValue.parse(body)["state"] == ["coins": 5])
}

func compile(_ node: Node, _ configuration: NodeConfiguration, _ error: NodeError) async throws(Failure) {
    settable(configuration, Duration?.self, \.startTimeout)
    settable(configuration, Duration.self, \.executionTimeout)
    settable(configuration, EffectHandlers.self, \.effects)
    settable(error, String.self, \.name)
    let _: [NodeError.Code] = [.newerVersion, .obstructed, .removed]
    let _: ([String], Logger) = await (node.concerns(), node.logger)
    let _: EntityCollection<Jar> = try await node.entities(Jar.self, timeout: .zero)
    await settable(node.measurements()!, Bool.self, \.isWALHeld)
    node.handOver()

    let overview = try await ClusterOverview(node.status())
    settable(overview, ClusterOverview.HeldTimersLine?.self, \.heldTimers)
    settable(overview.heldTimers!, Int.self, \.count)
    settable(overview.heldTimers!, String.self, \.since)
    let _: any Encodable & Sendable = overview.heldTimers
}

func compile(_ jars: EntityCollection<Jar>, _ change: Change<Jar>, _ start: FeedStart) async throws(Failure) {
    _ = try? await jars.send(ShardEnvelope(EntityID("a"), Jar.Add(coins: 1)), requestID: nil, ifRevision: 1)
    let list: EntityList<Jar> = try await jars.list(prefix: "a", where: "coins > 1", limit: 1, after: "a")
    settable(list, [EntityList<Jar>.Item].self, \.items)
    settable(list, String?.self, \.next)
    settable(list.items[0], String.self, \.id)
    settable(list.items[0], UInt64.self, \.revision)
    settable(list.items[0], Jar?.self, \.state)

    settable(change, String.self, \.id)
    settable(change, UInt64.self, \.revision, \.index.rawValue)
    settable(change, Jar.Event.self, \.event)
    settable(change, ShardID.self, \.shard)
    settable(change, Moment.self, \.recordedAt)
    settable(change, String?.self, \.requestID)

    var error = FeedError(Failure(.positionGone, "trimmed"))
    switch start {
    case .oldest, .now: break
    case .after(let position): error = FeedError(error.failure, oldest: position)
    }
    settable(error, Failure.self, \.failure)
    settable(error, FeedPosition?.self, \.oldest)
    let _: any Error & Hashable & CustomStringConvertible = error
    let _: [any Hashable & Sendable] = [start, change.position]
    let _: [any Sendable] = [list, change]
    let _: [any AsyncSequence & Sendable] = [
        jars.changes(start), jars.changes(as: "audit", from: start, types: ["added"], shared: true),
    ]
}

func compileGateway(_ node: Node, _ request: HTTPRequest) async throws(NodeError) {
    let configuration = GatewayConfiguration(address: "127.0.0.1:0")
    settable(configuration, String.self, \.address)
    settable(configuration, Duration.self, \.requestTimeout, \.pauseTimeout, \.idleTimeout, \.drainTimeout)
    settable(
        configuration, Int.self, \.bodyBytesMax, \.arrivingBytesMax, \.headerBytesMax, \.headerFieldsMax,
        \.connectionsMax, \.requestsMax, \.streamsMax, \.heartbeatSeconds)
    settable(configuration, String?.self, \.tokensFile)
    settable(configuration, Bool.self, \.isInsecureAllowed)
    settable(configuration, Set<String>.self, \.origins)
    settable(configuration, (any ReadModelSet)?.self, \.readModels)
    settable(configuration, Logger.self, \.logger)
    settable(configuration, (any Tracer)?.self, \.tracer)

    let routes = try EntityRoutes(node: node, configuration: configuration)
    let _: [any Sendable] = await [configuration, routes, routes.answer(to: request, body: [UInt8]())]
    let gateway = try Gateway(node: node, configuration: configuration)
    let _: (any Service, String?) = await (gateway, gateway.waitUntilListening())
    gateway.reloadTokens()
    try? await gateway.run()
}

func compileWebhook(_ url: String, _ call: EffectCall, _ failure: EffectFailure) async throws {
    try await Webhook(url: url, secret: "secret").post(Alarm.Notice(), for: call)
    settable(call, String.self, \.key, \.entity)
    switch failure {
    case .givenUp(let reason): let _: String = reason
    case .later(let delay): let _: Duration = delay
    }
    let _: (any Sendable, any Hashable, any Error & Hashable) = (Webhook(url: url), call, failure)
}

func compileOperations(_ cluster: Cluster, _ configuration: NodeConfiguration) async throws(OperationFailure) {
    let progress: OperationProgress = { (_: Int64, _: Int64?) in }
    let manifest = try await Backups.take(of: cluster, to: "backup", timeout: .zero, progress: progress)
    try Backups.verify("backup", kinds: [Jar.self], progress: progress)
    try Backups.restore("backup", to: "node", until: Moment(milliseconds: 0), progress: progress)
    settable(manifest, Int.self, \.format, \.schema, \.fileBytes)
    settable(manifest, String.self, \.cluster, \.takenAt, \.file)
    settable(manifest, Int64.self, \.heldMilliseconds)
    settable(manifest, [BackupManifest.Shard].self, \.shards)
    settable(manifest.shards[0], String.self, \.shard, \.checksum)
    settable(manifest.shards[0], UInt32.self, \.group)
    settable(manifest.shards[0], UInt64.self, \.index, \.term)
    let _: [any Codable & Hashable & Sendable] = [manifest, manifest.shards]

    let replacement: NodeReplacement = try await NodeReplacement.run(
        configuration, kinds: [Jar.self], replacing: "first", timeout: .zero, progress: progress)
    settable(replacement, UInt32.self, \.replaced, \.node)
    settable(replacement, String.self, \.name, \.setAside)
    let _: any Hashable & Sendable = try await NodeReplacement.run(configuration, kinds: [])

    let failure = OperationFailure(.usage, "code", "message", requestID: "once")
    settable(failure, OperationFailure.Kind.self, \.kind)
    settable(failure, String.self, \.code, \.message)
    settable(failure, String?.self, \.requestID)
    switch failure.kind {
    case .done, .findings, .usage, .refused, .noSuchThing, .unavailable, .unreadable, .journal, .outcomeUnknown,
        .removed:
        let _: [Int32] = OperationFailure.Kind.allCases.map(\.rawValue)
    }
    let _: any Hashable = OperationFailure(.usage, "code", "message")
}
