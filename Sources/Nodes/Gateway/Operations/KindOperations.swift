internal import HTTPTypes
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

extension HTTPOperation {
    /// The kinds' settings, the versions of their code, and rebuilding states with it.
    static let kinds: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/kinds", id: "kinds", "Show each kind's code version on every node and shard",
            role: .read, scope: .entities, label: "cluster", responses: .read(), handler: listKinds),
        HTTPOperation(
            .post, "/v1/kinds/activate", id: "activateKind",
            "Activate a version of a kind before a majority of nodes run it",
            role: .operate, body: .required(.record(["kind": .name, "version": .integer(in: 1...Int64(UInt32.max))])),
            handler: activate),
        HTTPOperation(
            .post, "/v1/kinds/set", id: "setKind", "Set how long a kind remembers idempotency keys", role: .operate,
            body: .required(.record(["kind": .name, "rememberKeysSeconds": .integer(in: Limits.keyWindowSeconds)])),
            handler: setKind),
        HTTPOperation(
            .post, "/v1/entity/rebuild", id: "rebuildEntity",
            "Rebuild the state of one entity, or of all entities of a kind, by replaying their events",
            role: .operate, body: .required(.record(["kind": .name], optional: ["id": .nullable(.entityID)])),
            handler: rebuild),
    ]
}

private func listKinds(_ request: APIRequest) async throws -> Answer {
    let own = Dictionary(await request.backend.runningKinds().map { ($0.name, $0.version) }) { $1 }
    var kinds = try await KindDocument.all(of: request.backend, own: own, timeout: request.timeout)
    kinds.removeAll { !request.limits.allows(kind: $0.kind) }
    for kind in kinds.indices {
        for shard in kinds[kind].shards.indices {
            kinds[kind].shards[shard].quarantined.removeAll { !request.limits.allows($0.id.utf8) }
        }
    }
    return Answer(json: ["kinds": kinds])
}

private func activate(_ request: APIRequest) async throws -> Answer {
    let body = try await request.body(as: ActivationDocument.self)
    try await request.activate(body.kind, version: body.version)
    return Answer(json: body)
}

private func setKind(_ request: APIRequest) async throws -> Answer {
    let body = try await request.body(as: KindSettingsDocument.self)
    try await request.set(body)
    return Answer(json: body)
}

private func rebuild(_ request: APIRequest) async throws -> Answer {
    struct Body: Decodable {
        var kind: String
        var id: String?
    }
    let body = try await request.body(as: Body.self)
    return Answer(json: try await request.rebuild(body.id, of: body.kind))
}
