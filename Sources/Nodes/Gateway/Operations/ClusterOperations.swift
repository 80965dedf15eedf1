internal import Foundation
internal import HTTPTypes
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards
internal import HoldfastTransport
internal import Synchronization

extension HTTPOperation {
    /// The cluster's members, shards and format.
    static let cluster: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/cluster", id: "cluster",
            "Show the cluster's problems, nodes, shards, leaders and replication lag",
            role: .read, label: "cluster", responses: .read(overviewSchema.named("Cluster"))
        ) { Answer(json: try await ClusterOverview.of($0.backend, timeout: $0.timeout)) },
        HTTPOperation(
            .get, "/v1/cluster/log", id: "clusterLog", "List the audit log of operators' actions, oldest first",
            role: .operate, label: "cluster", responses: .read(.record(["acts": .objects]))
        ) { Answer(json: ["acts": try await $0.backend.acts(timeout: $0.timeout).map(ActDocument.init)]) },
        HTTPOperation(
            .post, "/v1/cluster/move", id: "move",
            "Make a node the leader of a shard, or let the cluster choose if `node` is null",
            role: .operate,
            body: .required(
                .record(["shard": .matching(JSONValue.shardPattern)], optional: ["node": .nullable(nodeID)])),
            handler: moveShard),
        HTTPOperation(
            .post, "/v1/cluster/remove", id: "remove",
            "Move a node's shards to other nodes, and remove it from the cluster",
            role: .operate, body: .required(.record(["node": nodeID])), handler: removeNode),
        HTTPOperation(
            .post, "/v1/cluster/finalize", id: "finalizeFormat",
            "Finalize an upgrade, which enables the new data formats and makes a downgrade impossible",
            role: .operate
        ) { Answer(json: ["format": try await $0.finalizeFormat()]) },
        HTTPOperation(
            .post, "/v1/cluster/erasures", id: "erasures",
            "Export the list of erasures, so that you can apply them when you restore an older backup",
            role: .operate
        ) { Answer(json: try await $0.backend.erasures(timeout: $0.timeout)) },
    ]

    /// The node that answers: its probes, metrics, description and dashboard.
    static let node: [HTTPOperation] = [
        HTTPOperation(
            .get, "/healthz", id: "alive", "Liveness probe: report whether the node is working or needs a restart",
            role: nil, label: "health", responses: .read(Health.schema.named("Health")), handler: liveness),
        HTTPOperation(
            .get, "/readyz", id: "ready", "Report whether the node is ready for requests, and the reason if it is not",
            role: nil, label: "readiness", parameters: [readyShards],
            responses: Responses().errors(400).adding(200, "Ready", Health.schema.named("Health"))
                .adding(503, "Not ready", Health.schema.named("Health")),
            handler: readiness),
        HTTPOperation(
            .get, "/metrics", id: "metrics", "Get the node's metrics in Prometheus format",
            role: .read, label: "metrics", responses: .text("text/plain"), handler: Metric.scrape),
        HTTPOperation(
            .get, "/openapi.json", id: "description", "Get the OpenAPI 3.1 description of this API",
            role: .read, scope: .entities, label: "description", responses: .read(), handler: describeAPI),
        HTTPOperation(
            .get, "/", id: "dashboard", "Open the web dashboard",
            role: nil, label: "dashboard", responses: .text("text/html"), handler: dashboard),
    ]
}

// MARK: The cluster

private let nodeID = JSONValue.integer(in: 0...Int64(UInt32.max))
private let overviewSchema = JSONValue.record(
    [
        "cluster": .text, "coordinator": .count, "settled": .flag, "members": .objects, "shards": .objects,
        "problems": .objects,
    ],
    optional: [
        "unsettledReason": .text, "zoneWarning": .text, "untilFinalized": .text,
        "heldTimers": .record(["count": .count, "since": .text]),
    ])

/// Answers before the shard has moved.
private func moveShard(_ request: APIRequest) async throws -> Answer {
    struct Body: Codable {
        var shard: String
        var node: UInt32?
    }
    let body = try await request.body(as: Body.self)
    guard let shard = ShardID(body.shard) else {
        throw GatewayError.malformed(
            "the shard “\(body.shard.prefix(200))” is not written KIND/NUMBER, as in counter/7")
    }
    let kinds = try await request.backend.clusterMap(timeout: request.timeout).kinds
    guard let kind = kinds.first(where: { $0.name == shard.kind }), shard.number < kind.shards else {
        throw Failure(.unknownKind, "the cluster has no shard “\(shard)”")
    }
    let group = GroupID(kind.firstGroup.rawValue + UInt32(shard.number))
    try await request.move("\(shard)", group: group, to: body.node.map { NodeID($0) })
    return Answer(.accepted, json: body)
}

/// Answers before the node's shards have moved away.
private func removeNode(_ request: APIRequest) async throws -> Answer {
    struct Body: Codable { var node: UInt32 }
    let body = try await request.body(as: Body.self)
    try await request.remove(NodeID(body.node))
    return Answer(.accepted, json: body)
}

// MARK: The node

private struct Health: Encodable {
    var status: String
    /// Why the node does not serve, one sentence per reason.
    var reasons: [String]?
    /// The cluster's problems, whether the node serves or not.
    var concerns: [String]?

    static let schema = JSONValue.record(
        ["status": .text], optional: ["reasons": .list(of: .text), "concerns": .list(of: .text)])
}

/// Does not wait for the node's event loop.
private func liveness(_ request: APIRequest) -> Answer {
    if request.backend.isAlive { return Answer(json: Health(status: "alive")) }
    return Answer(
        .serviceUnavailable,
        json: Health(status: "not alive", reasons: ["the node's loop stands still: restart the process"]))
}

private let readyShards = Parameter(
    "shards",
    "With `any`, a node that serves some shards stays ready while other shards have no majority. The default is `all`.",
    .oneOf(["all", "any"]), isDeclared: false)

private func readiness(_ request: APIRequest) async -> Answer {
    // Other values are ignored, as probes may add parameters of their own.
    let scope = request.text(readyShards).flatMap(ReadinessScope.init) ?? .all
    var reasons = await request.backend.obstacles(to: scope)
    if request.responder.accepting.isShort { reasons.append(AcceptWatch.obstacle) }
    let health = Health(
        status: reasons.isEmpty ? "ready" : "not ready", reasons: reasons, concerns: await request.backend.concerns())
    return Answer(reasons.isEmpty ? .ok : .serviceUnavailable, json: health)
}

/// What the description of the API depends on. A process never replaces the code of a kind.
struct DescribedAPI: Hashable {
    var kinds: [String]
    var hasAllRoutes: Bool
}

private func describeAPI(_ request: APIRequest) async -> Answer {
    let kinds = await request.backend.runningKinds().filter {
        !StableName.isReserved($0.name) && request.limits.allows(kind: $0.name)
    }
    let subject = DescribedAPI(kinds: kinds.map(\.name), hasAllRoutes: request.limits.isEmpty)
    let responder = request.responder
    if let bytes = responder.descriptions.withLock({ $0[subject] }) { return Answer(type: "application/json", bytes) }
    let routes = responder.application.operations.filter { $0.role == nil || subject.hasAllRoutes }
    let bytes = APIDescription(kinds: kinds, application: routes).json.serialized()
    responder.descriptions.withLock { $0[subject] = bytes }
    return Answer(type: "application/json", bytes)
}

/// The page has no data and no external resources. It asks the user for a token.
private func dashboard(_ request: APIRequest) -> Answer {
    var answer = Answer(type: "text/html; charset=utf-8", Array(dashboardPage.utf8))
    answer.fields[.contentSecurityPolicy] = dashboardPolicy
    answer.fields[.referrerPolicy] = "no-referrer"
    return answer
}

/// Allows only the page's own script and style, by their hashes (Content Security Policy Level 3, §2.3.1).
private let dashboardPolicy =
    "default-src 'none'; script-src \(hash(of: "script")); style-src \(hash(of: "style")); connect-src 'self'; "
    + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

private func hash(of element: String) -> String {
    let content =
        dashboardPage.components(separatedBy: "<\(element)>").dropFirst().first?.components(
            separatedBy: "</\(element)>"
        )
        .first ?? ""
    return "'sha256-\(Data(String(content).withBytes(SHA256.hash).bytes).base64EncodedString())'"
}
