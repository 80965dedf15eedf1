import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol

/// Keeps the entities of `bench` out of a user's totals, lists and feeds.
struct BenchTraces {
    static let prefix = "bench-"

    let kind: String
    let acting: LocalOperator

    private var eraseCommand: String { "`holdfast entity erase \(kind) --prefix \(Self.prefix)`" }

    /// Entities with the prefix count too, because they may be the user's own.
    func requireUnusedKind() async throws {
        let entities = try await acting.questions(about: kind).aggregate([:]).count
        let consumers = try await acting.cluster.consumers(timeout: acting.timeout).list().count { $0.feed == kind }
        guard entities > 0 || consumers > 0 else { return }
        throw CommandFailure.usage(
            "the kind “\(kind)” has \(counted(entities, "entity", "entities")) and \(counted(consumers, "consumer")), "
                + "whose totals and feeds this would change; nothing was sent. Measure an empty cluster, or add --keep "
                + "if this one is for tests. If an interrupted run has left entities, erase them with \(eraseCommand)")
    }

    func erase() async throws {
        let erasure = try await acting.questions(about: kind).prepareErasure([.prefix: Self.prefix])
        guard let reason = await acting.erase(erasure, of: kind, until: { nil }).unfinished else { return }
        throw CommandFailure(
            .unavailable, "failed", "not all of its entities are erased: \(reason). Run \(eraseCommand)")
    }
}
