package import HoldfastClient
internal import HoldfastDirectory
package import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol

/// A kind, and which versions of its code run and are active, as HTTP and `--json` show it.
package struct KindDocument: Encodable, Sendable {
    package var kind: String
    /// The version in the program that answers; null if it does not run the kind.
    @ExplicitNull package var program: UInt32?
    package var members: [MemberVersion]
    package var shards: [ShardVersion]
    /// True for a kind with tags, otherwise missing.
    package var tagged: Bool?

    package struct MemberVersion: Encodable, Sendable {
        package var node: NodeID
        package var version: UInt32
        /// Why its code is refused, or how it differs from the code that serves under the same version.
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
        /// Missing without an owner.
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
        let programs = try await cluster.status(timeout: timeout).programs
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
                KindDocument(
                    kind: record.name, program: own[record.name], members: members, shards: shards,
                    tagged: record.isTagged ? true : nil))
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
            version = code.version
            owner = code.owner
            keys = code.keys
            quarantined = code.quarantined.map { KindDocument.Quarantined(id: $0.entity, reason: $0.reason) }
            if code.running != code.version { problem = "its leader runs version \(code.running)" }
        case .failure(let failure): problem = failure.message
        }
    }
}

/// The result of activating a version of a kind, as HTTP and `--json` show it.
package struct ActivationDocument: Codable, Sendable {
    package var kind: String
    package var version: UInt32

    package init(kind: String, version: UInt32) {
        self.kind = kind
        self.version = version
    }
}

/// The settings of a kind, as HTTP takes them and `--json` shows them.
package struct KindSettingsDocument: Codable, Sendable {
    package var kind: String
    package var rememberKeysSeconds: Int64

    package init(kind: String, rememberKeysSeconds: Int64) {
        self.kind = kind
        self.rememberKeysSeconds = rememberKeysSeconds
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
