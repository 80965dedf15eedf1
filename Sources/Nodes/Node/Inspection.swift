internal import HoldfastDirectory
package import HoldfastEngine
package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol
package import HoldfastRaft
internal import HoldfastShards

/// Requests about one node's replica of a group, for backups and checks.
extension ClusterAccess {
    /// How far the node's log of the group goes.
    package func replicaStatus(
        of group: GroupID, on node: NodeID, timeout: Duration = .seconds(10)
    ) async throws(Failure) -> ReplicaStatus {
        try await ask(group, node, .status, timeout).decoded()
    }

    /// Committed entries `from...through`, or as many of them as fit in a page.
    package func entries(
        of group: GroupID, on node: NodeID, from: LogIndex, through: LogIndex, timeout: Duration = .seconds(10)
    ) async throws(Failure) -> [Entry] {
        try await ask(group, node, .entries(from: from, through: through), timeout).decoded(
            by: EntryPage.init(encoded:)
        ).entries
    }

    /// The node reads and verifies entries `from...through`, or the first of them, on its disk.
    package func digest(
        of group: GroupID, on node: NodeID, from: LogIndex, through: LogIndex, timeout: Duration = .seconds(10)
    ) async throws(Failure) -> ReplicaDigest {
        try await ask(group, node, .digest(from: from, through: through), timeout).decoded()
    }

    /// Hashes of the node's states in the checkpoint at `index`, or in the newest if that is 0: a page of those after
    /// an id.
    package func states(
        of group: GroupID, on node: NodeID, at index: LogIndex, after entity: [UInt8], timeout: Duration = .seconds(10)
    ) async throws(Failure) -> StateDigests {
        try await ask(group, node, .stateDigests(at: index, after: entity), timeout).decoded(
            by: StateDigests.init(encoded:))
    }

    /// The node's newest durable checkpoint of the group: its log position, and `ShardCheckpoint.encoded()`.
    package func checkpoint(
        of group: GroupID, on node: NodeID, timeout: Duration = .seconds(10)
    ) async throws(Failure) -> (point: SnapshotPoint, bytes: [UInt8]) {
        var page = try await checkpointPage(of: group, on: node, after: nil, timeout: timeout)
        var bytes = page.bytes
        while !page.isLast {
            page = try await checkpointPage(of: group, on: node, after: page, timeout: timeout)
            bytes += page.bytes
        }
        return (page.point, bytes)
    }

    /// The next bytes of that checkpoint.
    package func checkpointPage(of group: GroupID, on node: NodeID, after last: CheckpointPart?, timeout: Duration)
        async throws(Failure) -> CheckpointPart
    {
        let offset = last?.end ?? 0
        let page = try await ask(group, node, .checkpoint(offset: offset), timeout).decoded(
            by: CheckpointPart.init(encoded:))
        guard page.offset == offset, page.point == (last ?? page).point, page.bytesTotal == (last ?? page).bytesTotal
        else { throw Failure(.unreadableReply, "the checkpoint changed while it was fetched; try again") }
        return page
    }

    /// The shard's owner pauses commands briefly, so that a backup has all shards as of one moment.
    /// - Returns: the shard's last entry, once everything answered before is committed.
    package func fence(
        _ group: GroupID, on node: NodeID, backup: UInt64, milliseconds: UInt32, timeout: Duration
    ) async throws(Failure) -> FencePoint {
        try await ask(group, node, .fence(backup: backup, milliseconds: milliseconds), timeout).decoded()
    }

    /// Ends the pause that `fence` began.
    /// - Throws: `cut-broken` if the pause was interrupted.
    package func liftFence(_ group: GroupID, on node: NodeID, backup: UInt64, timeout: Duration) async throws(Failure)
        -> FencePoint
    {
        try await ask(group, node, .liftFence(backup: backup), timeout).decoded()
    }

    private func ask(
        _ group: GroupID, _ node: NodeID, _ request: ReplicaRequest, _ timeout: Duration
    ) async -> Response {
        await perform(.cluster(.replica(ReplicaInquiry(node: node, group: group, request))), timeout: timeout)
    }
}

extension CheckpointPart {
    fileprivate var end: UInt64 { offset &+ UInt64(bytes.count) }
    package var isLast: Bool { end >= bytesTotal || bytes.isEmpty }
}

extension KindQuestions {
    func erasures(in shard: Int) async throws(Failure) -> (pepper: UniqueID?, erased: [ErasedEntity]) {
        var (erased, next): ([ErasedEntity], UInt64?) = ([], 0)
        var pepper: UniqueID?
        while let first = next {
            let page: ErasurePage = try await response(shard, .erasures(from: first)).decoded()
            pepper = page.pepper
            next = page.next
            erased += page.erased
        }
        return (pepper, erased)
    }
}

/// The result of rebuilding states from their events.
package struct RebuiltStates: Sendable {
    package var entities = 0
    /// Nodes that have rebuilt all of theirs.
    package var nodes: Set<NodeID> = []
    /// Why the other nodes have not.
    package var pending: [NodeID: String] {
        obstacles.mapValues { $0.map(\.description).joined(separator: ", and ") }
    }
    fileprivate var obstacles: [NodeID: [Obstacle]] = [:]
    /// Whether a node has changed a state, or may have.
    fileprivate var mayHaveChanged = false

    /// Why a node has not rebuilt everything. Its description follows “node 3 ”.
    fileprivate enum Obstacle: CustomStringConvertible {
        case unreachable
        case eventsTrimmed(entity: String)
        case unconfirmed(Failure.Code)
        case refused(message: String)
        case quarantined(entity: String)

        var code: Failure.Code { if case .eventsTrimmed = self { .eventsTrimmed } else { .unavailable } }

        var description: String {
            switch self {
            case .unreachable: "cannot be reached"
            case .eventsTrimmed(let entity):
                "keeps the state of “\(entity)” as it is, as some of its events are trimmed"
            case .unconfirmed(let code): "has not confirmed it (\(code)), and may still finish it"
            case .refused(let message): "has not: \(message)"
            case .quarantined(let entity):
                "keeps “\(entity)” in quarantine until all its replicas are up, equal and readable"
            }
        }
    }
}

extension ClusterAccess {
    /// Rebuilds the states of a kind, or of one entity, from their events on every node with a replica.
    ///
    /// What a node has rebuilt is on its disk. A quarantine has ended if all replicas are equal now; otherwise `pending`
    /// has it, under the shard's owner.
    /// - Throws: `.notFound` for an entity that does not exist, `events-trimmed` if no node has all events.
    package func rebuildStates(_ entity: String?, of kind: String, timeout: Duration = .seconds(10))
        async throws(Failure)
        -> RebuiltStates
    {
        let questions = try await questions(about: kind, timeout: timeout)
        let status = try await status(timeout: timeout)
        var found = RebuiltStates()
        var shards = 0..<questions.shards
        if let entity {
            let id = try EntityID(entity)
            let number = questions.shard(of: id)
            try await rebuild([id.bytes], in: ShardID(kind: kind, number: number), status, &found, timeout)
            shards = number..<number + 1
            guard found.entities > 0 || !found.obstacles.isEmpty else {
                throw Failure(.notFound, "nothing is known of “\(entity)”: there is nothing to rebuild")
            }
        } else {
            for number in shards { try await rebuildAll(in: number, questions, status, &found, timeout) }
        }
        if found.nodes.isEmpty, let node = found.obstacles.keys.min(), let obstacle = found.obstacles[node]?.first {
            let result = found.mayHaveChanged ? "no node has confirmed the whole rebuild" : "nothing was rebuilt"
            throw Failure(obstacle.code, "\(result): node \(node) \(obstacle)")
        }
        for number in shards {
            guard let code: ShardCode = try? await questions.response(number, .status).decoded(),
                let kept = code.quarantined.first(where: { entity?.utf8.elementsEqual($0.entity.utf8) ?? true })
            else { continue }
            found.obstacles[code.owner, default: []].append(.quarantined(entity: kept.entity))
        }
        return found
    }

    private func rebuildAll(
        in number: Int, _ questions: KindQuestions, _ status: ClusterStatus, _ found: inout RebuiltStates,
        _ timeout: Duration
    ) async throws(Failure) {
        var selection = EntitySelection([:], as: .revisions, limit: 64)
        while true {
            let page = try await questions.entities(in: number, selection)
            let entities = page.entities.map { Array($0.id.utf8) }
            if !entities.isEmpty {
                try await rebuild(entities, in: ShardID(kind: questions.kind, number: number), status, &found, timeout)
            }
            guard let next = page.next else { return }
            selection.after = Array(next.utf8)
        }
    }

    private func rebuild(
        _ entities: [[UInt8]], in shard: ShardID, _ status: ClusterStatus, _ found: inout RebuiltStates,
        _ timeout: Duration
    ) async throws(Failure) {
        guard let state = status.shards.first(where: { $0.shard == "\(shard)" }) else {
            throw Failure(.unavailable, "the cluster's status does not list \(shard)")
        }
        let silent = Set(status.members.filter { !$0.isReachable }.map(\.node))
        var most = 0
        // The owner last, as it then compares quarantined entities with the others' states.
        let nodes = (state.voters + state.learners).sorted()
        for node in nodes.filter({ $0 != state.owner }) + nodes.filter({ $0 == state.owner }) {
            if silent.contains(node) {
                found.obstacles[node] = [.unreachable]
                continue
            }
            let response = await ask(state.group, node, .rebuild(entities), timeout)
            do throws(Failure) {
                let report: RebuildReport = try response.decoded()
                most = max(most, report.remade)
                if report.remade > 0 { found.mayHaveChanged = true }
                if let first = report.kept.first {
                    found.obstacles[node] = [.eventsTrimmed(entity: first)]
                } else if report.remade > 0 {
                    found.nodes.insert(node)
                }
            } catch {
                // A rebuild goes on when its caller gives up.
                let isOpen =
                    if case .failed(let failure) = response {
                        failure.outcome == .unknown || error.code == .timedOut
                    } else { true }
                if isOpen { found.mayHaveChanged = true }
                found.obstacles[node] = [isOpen ? .unconfirmed(error.code) : .refused(message: error.message)]
            }
        }
        found.entities += most
        found.nodes.subtract(found.obstacles.keys)
    }
}

extension Failure.Code {
    /// Some of the events needed to rebuild a state are trimmed.
    package static let eventsTrimmed = Self("events-trimmed")
}
