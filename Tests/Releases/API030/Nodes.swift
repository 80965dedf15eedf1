// Flows, histories, selections, routes of an application, and settings.
import HTTPTypes
import Holdfast
import HoldfastHTTP
import HoldfastPostgreSQL
import HoldfastReadModels
import HoldfastWebhooks

let routes: [HTTPRoute] = [
    .get("/tills/{id}", access: .anybody) { (request: HTTPRoute.Request) in
        guard let factor = try request.query("times", as: Int.self) else {
            throw HTTPRoute.Rejection(status: 422, code: "no-factor", message: "say how many times")
        }
        return try await request.entities(Till.self)[request.parameter("id")].state().state.taken * factor
    }
]

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    configuration.engine.zone = "east"
    let node = try await Node.start(configuration, kinds: [Till.self, Safe.self])
    try await node.waitUntilReady()
    let (tills, safes) = try await (node.entities(Till.self, shards: 1), node.entities(Safe.self, shards: 1))

    _ = try await tills["a"].waiting(upTo: .seconds(30)).send(Till.Take(coins: 2))
    try await check(safes["main"].state().state.coins == 2)
    try await tills["a"].wait(for: tills["a"].send(Till.Take(coins: 3), requestID: "once"), timeout: .seconds(30))
    var events: [RecordedEvent<Till>] = []
    for try await event in tills["a"].events(after: 2) { events.append(event) }
    try check(events.map(\.event) == [.taken(coins: 3), .stored(total: 5)] && events[0].requestID == "once")
    try await check(tills["a"].state(at: 1).taken == 2)

    var taken: [Int?] = []
    for try await item in tills.all() { taken.append(item.state?.taken) }
    for try await item in tills.all(select: "taken", as: Part.self) { taken.append(item.state?.taken) }
    taken += try await tills.list(select: "taken", as: Part.self).items.map { $0.state?.taken }
    try check(taken == [5, 5, 5])

    var gateway = GatewayConfiguration(address: "127.0.0.1:0")
    gateway.routes = routes
    let answers = try EntityRoutes(node: node, configuration: gateway)
    for (path, status) in [("/tills/a?times=2", 200), ("/tills/a", 422)] {
        let response = await answers.answer(
            to: HTTPRequest(method: .get, scheme: "http", authority: "127.0.0.1", path: path))
        var body: [UInt8] = []
        try await response.write { (bytes: [UInt8]) async throws in body += bytes }
        try check(response.head.status.code == status && (status != 200 || JSONValue.parse(body) == 10))
    }
    await node.stop()
}

private struct Part: Decodable {
    var taken: Int
}

func compile(_ tills: EntityCollection<Till>, _ event: RecordedEvent<Till>, _ receipt: Receipt<Done>)
    async throws(Failure)
{
    try await tills["a"].wait(for: receipt)
    let _: [any AsyncSequence & Sendable] = [
        tills["a"].events(), tills["a"].events(after: 1, consistency: .local),
        tills.all(prefix: "a", where: "taken > 1"),
        tills.all(select: "taken", as: Part.self, prefix: "a", where: "taken > 1"),
    ]
    settable(event, UInt64.self, \.revision, \.index.rawValue)
    settable(event, Till.Event.self, \.event)
    settable(event, Moment.self, \.recordedAt)
    settable(event, String?.self, \.requestID, \.caller)
    let _: any Encodable & Sendable = event

    let list: SelectedList<Part> = try await tills.list(
        select: "taken", as: Part.self, prefix: "a", where: "taken > 1", limit: 1, after: "a")
    settable(list, [SelectedList<Part>.Item].self, \.items)
    settable(list, String?.self, \.next)
    settable(list.items[0], String.self, \.id)
    settable(list.items[0], UInt64.self, \.revision)
    settable(list.items[0], Part?.self, \.state)
    let _: any Sendable = list
}

func compile(_ request: HTTPRoute.Request, _ access: HTTPRoute.Access, _ rejection: HTTPRoute.Rejection) throws {
    switch access {
    case .anybody, .read, .write, .operate: break
    }
    let handler: HTTPRoute.Handler<any Encodable> = { _ in 1 }
    let _: [HTTPRoute] = [
        .get("/", handler: handler), .post("/", handler: handler), .post("/", access: access, handler: handler),
        .put("/", handler: handler), .put("/", access: access, handler: handler), .patch("/", handler: handler),
        .patch("/", access: access, handler: handler), .delete("/", handler: handler),
        .delete("/", access: access, handler: handler), HTTPRoute("GET", "/") { _ in HTTPRoute.Response() },
        HTTPRoute("GET", "/", access: access) { _ in try HTTPRoute.Response(json: 1) },
    ]
    let _: (any ClusterAccess, [UInt8], Part) = try (request.cluster, request.body, request.body(as: Part.self))
    let _: [String?] = [request.caller, request.query("a"), request.header("a"), request.idempotencyKey]
    let _: Int = try request.parameter("a", as: Int.self)

    var response = HTTPRoute.Response(status: 201, contentType: "text/plain", headers: [:], body: [])
    response = try HTTPRoute.Response(status: 201, headers: [:], json: 1)
    settable(response, Int.self, \.status)
    settable(response, [String: String].self, \.headers)
    settable(response, [UInt8].self, \.body)
    settable(rejection, Int.self, \.status)
    settable(rejection, String.self, \.code, \.message)
    let _: (any Error & Hashable, [any Sendable]) = (rejection, [routes, request, response, access])
}

func compile(_ request: HTTPRoute.Request, _ sqlite: Projection, _ postgreSQL: PostgreSQLProjection) throws {
    let _: (ReadModel, PostgreSQLReadModel) = try (request.readModel(sqlite), request.readModel(postgreSQL))
}

func compile(_ configuration: NodeConfiguration, _ refusal: WebhookRefusal) {
    settable(configuration.engine, String?.self, \.zone, \.preferredZone)
    settable(configuration.engine, Int.self, \.copyBytesPerSecondMax, \.shard.timersMax)
    settable(configuration.engine, Int?.self, \.entityMemoryBytes)
    settable(configuration.engine, \.effectPauseAtTakeover, to: .init(nanoseconds: 1))
    var effects = EffectHandlers()
    effects.handle(Notice.self) { (_: Notice, _: EffectCall, _: Node) async throws in }
    settable(refusal, Int.self, \.status)
    let _: any Error & Hashable & CustomStringConvertible = refusal
}

func compileInspection(_ access: any ClusterAccess, _ node: Node) async throws(Failure) {
    var status = try await access.replicaStatus(of: .directory, on: node.id)
    status = try await access.replicaStatus(of: .directory, on: node.id, timeout: .zero)
    settable(status, Bool.self, \.isLeader)
    var point = try await access.fence(.directory, on: node.id, backup: 1, milliseconds: 1, timeout: .zero)
    point = try await access.liftFence(.directory, on: node.id, backup: 1, timeout: .zero)
    settable(point, UInt64.self, \.checksum)
}
