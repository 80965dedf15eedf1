internal import HTTPTypes
internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastNode
package import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastShards

extension HTTPOperation {
    /// The kinds' settings, the versions of their code, and rebuilding states with it.
    static let kinds: [HTTPOperation] = [
        HTTPOperation(
            .get, "/v1/kinds", id: "kinds", "Show which code versions run and serve where",
            role: .read, scope: .entities, label: "cluster", responses: .read(), handler: listKinds),
        HTTPOperation(
            .post, "/v1/kinds/activate", id: "activateKind", "Activate a code version before most nodes run it",
            role: .operate, body: .required(.record(["kind": .name, "version": .integer(in: 1...Int64(UInt32.max))])),
            handler: activate),
        HTTPOperation(
            .post, "/v1/kinds/set", id: "setKind", "Set how long a kind remembers idempotency keys", role: .operate,
            body: .required(.record(["kind": .name, "rememberKeysSeconds": .integer(in: Limits.keyWindowSeconds)])),
            handler: setKind),
        HTTPOperation(
            .post, "/v1/entity/rebuild", id: "rebuildEntity", "Rebuild one or all states of a kind from events",
            role: .operate, body: rebuildBody, handler: rebuild),
        HTTPOperation(
            .post, "/v1/entity/remake", id: "remakeEntity", "Deprecated: the former path of /v1/entity/rebuild",
            role: .operate, body: rebuildBody, handler: rebuild),
    ]

    private static let rebuildBody: Body = .required(.record(["kind": .name], optional: ["id": .nullable(.entityID)]))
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

extension ClusterOperator {
    package func set(_ settings: KindSettingsDocument) async throws {
        let change = try KeyWindowChange(seconds: settings.rememberKeysSeconds, keepsLonger: false)
        try await cluster.changeKeyWindow(of: settings.kind, change, timeout: timeout)
        await audit("set", "\(settings.kind) to remember keys for \(change.seconds) s")
    }
}

private func rebuild(_ request: APIRequest) async throws -> Answer {
    struct Body: Decodable {
        var kind: String
        var id: String?
    }
    let body = try await request.body(as: Body.self)
    return Answer(json: try await request.rebuild(body.id, of: body.kind))
}

/// A kind, and which versions of its code run and are active, as HTTP and `--json` show it.
package struct KindDocument: Encodable, Sendable {
    package var kind: String
    /// The version in the program that answers; null if it does not run the kind.
    @ExplicitNull package var program: UInt32?
    package var members: [MemberVersion]
    package var shards: [ShardVersion]

    package struct MemberVersion: Encodable, Sendable {
        package var node: NodeID
        package var version: UInt32
        /// How its program differs from the one that serves under the same version.
        package var problem: String?
    }

    package struct ShardVersion: Encodable, Sendable {
        package var shard: String
        /// The newest version that decided a command in the shard, after which older code cannot decide any more. Null
        /// if no node that knows it can be reached.
        package var version: UInt32?
        package var owner: NodeID?
        /// Why no node serves the shard.
        package var problem: String?
        package var quarantined: [Quarantined]
        /// Missing without an owner, and if that runs release 0.3.
        package var keys: ShardKeys?
    }

    package struct Quarantined: Encodable, Sendable {
        package var id: String
        package var reason: String
    }

    /// All kinds of a cluster.
    /// - Parameter own: the versions that the answering program runs.
    package static func all(of cluster: some ClusterAccess, own: [String: UInt32], timeout: Duration)
        async throws(Failure) -> [KindDocument]
    {
        let programs = try await cluster.status(timeout: timeout).programs ?? []
        var documents: [KindDocument] = []
        for record in try await cluster.clusterMap(timeout: timeout).kinds where !StableName.isReserved(record.name) {
            let members = programs.compactMap { program in
                program.kinds.first { $0.kind == record.name }.map {
                    MemberVersion(node: program.node, version: $0.version, problem: $0.problem)
                }
            }
            let shards = try await cluster.questions(about: record.name, timeout: timeout).codes().map {
                ShardVersion($0.shard, $0.code)
            }
            documents.append(
                KindDocument(kind: record.name, program: own[record.name], members: members, shards: shards))
        }
        return documents
    }
}

extension KindDocument.ShardVersion {
    fileprivate init(_ shard: ShardID, _ answer: Result<ShardCode, Failure>) {
        self.shard = "\(shard)"
        quarantined = []
        switch answer {
        case .success(let code):
            (version, owner, keys) = (code.version, code.owner, code.keys)
            quarantined = code.quarantined.map { KindDocument.Quarantined(id: $0.entity, reason: $0.reason) }
            if code.running != code.version { problem = "its owner runs version \(code.running)" }
        case .failure(let failure): problem = failure.message
        }
    }
}

/// The result of activating a version of a kind, as HTTP and `--json` show it.
package struct ActivationDocument: Codable, Sendable {
    package var kind: String
    package var version: UInt32

    package init(kind: String, version: UInt32) { (self.kind, self.version) = (kind, version) }
}

/// The settings of a kind, as HTTP takes them and `--json` shows them.
package struct KindSettingsDocument: Codable, Sendable {
    package var kind: String
    package var rememberKeysSeconds: Int64

    package init(kind: String, rememberKeysSeconds: Int64) {
        (self.kind, self.rememberKeysSeconds) = (kind, rememberKeysSeconds)
    }
}

/// The result of rebuilding states from their events, as HTTP and `--json` show it.
package struct RebuildDocument: Encodable, Sendable {
    package var kind: String
    /// The number of rebuilt states.
    package var entities: Int
    /// The nodes that did so, and why others did not.
    package var nodes: [NodeID]
    package var pending: [SkippedNode]

    package struct SkippedNode: Encodable, Sendable {
        package var node: NodeID
        package var reason: String
    }

    package init(_ kind: String, _ found: RebuiltStates) {
        self.kind = kind
        entities = found.entities
        nodes = found.nodes.sorted()
        pending = found.pending.sorted { $0.key < $1.key }.map { SkippedNode(node: $0.key, reason: $0.value) }
    }
}
