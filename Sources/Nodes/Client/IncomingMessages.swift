internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// The messages that are on their way to entities which are about to be erased, and would create them again.
///
/// Only their senders' shards know of them, so the receiver's owner cannot wait for them.
package struct IncomingMessages: Sendable {
    /// The number of those that do not arrive, by their receivers' ids.
    fileprivate var stuck: [[UInt8]: Int] = [:]
    /// The kinds that no member runs. They send nothing for now, and must not prevent every erasure.
    fileprivate var unserved: [String] = []

    /// They are stuck if none has arrived for so long, which is several failovers.
    fileprivate static let patience = Duration.seconds(5)
    fileprivate static let shardsAtOnce = 256

    init() {}

    /// A bulk erasure looks for hashes, which take far less memory than its ids. A collision only makes it wait.
    static func hash(of entity: String) -> UInt64 { Checksum.xxh64(Array(entity.utf8), seed: 0) }

    /// What an erasure cannot promise; nil if all kinds were asked.
    package var note: String? {
        guard !unserved.isEmpty else { return nil }
        return "no node runs \(Problem.list(unserved)); if one does again, a message that is still on its way from "
            + "there creates its receiver again"
    }

    /// Why an entity is not erased; nil if nothing is on its way to it.
    func refusal(toErase entity: String) -> Failure? {
        guard let count = stuck[Array(entity.utf8)] else { return nil }
        return Failure(
            .overloaded,
            "“\(entity)” would be created again by \(counted(count, "message")) still under way to it; this request "
                + "erased nothing. Try again when `outbox list` no longer shows any",
            retryAfterMilliseconds: 200)
    }
}

extension KindQuestions {
    /// Waits for the messages that are on their way to an entity now.
    /// - Throws: `.overloaded` if they do not arrive; `.unavailable` if a shard does not say whether it has any.
    @discardableResult
    package func awaitMessages(to entity: String) async throws(Failure) -> IncomingMessages {
        _ = try EntityID(entity)
        let incoming = try await awaitMessages(toAny: [IncomingMessages.hash(of: entity)])
        if let refusal = incoming.refusal(toErase: entity) { throw refusal }
        return incoming
    }

    /// The same for several entities. It does not wait for messages that are sent meanwhile, so it ends under any load.
    /// - Parameter entities: their ids as `IncomingMessages.hash(of:)`.
    /// - Complexity: reads the outbox of every shard of every kind.
    func awaitMessages(toAny entities: Set<UInt64>) async throws(Failure) -> IncomingMessages {
        let map: ClusterMap = try await ask(.cluster(.shardMap)).decoded()
        var incoming = IncomingMessages()
        var kinds = map.kinds.filter { kind in !SystemKinds.all.contains { $0.kind == kind.name } }
        // Without a coordinator, every kind is asked.
        if let status: ClusterStatus = try? await ask(.cluster(.status)).decoded() {
            let members = status.members.filter { $0.status != .down && $0.status != .removed }
            incoming.unserved = kinds.map(\.name).filter { kind in
                members.allSatisfy { status.isLacking(kind, on: $0.node) }
            }
            kinds.removeAll { incoming.unserved.contains($0.name) }
        }
        let senders = kinds.flatMap { kind in (0..<kind.shards).map { ShardID(kind: kind.name, number: $0) } }
        var open: [ShardID: [ShardWork]] = [:]
        for (shard, result) in await messages(in: senders, to: entities) {
            do throws(Failure) { open[shard] = try result.get() } catch {
                throw Failure(
                    .unavailable,
                    "\(shard) did not say whether it has messages on their way, which would create an erased entity "
                        + "again; this request erased nothing. Try again when that shard responds: \(error.message)")
            }
        }
        var lastArrival = ContinuousClock.now
        while true {
            open = open.filter { !$0.value.isEmpty }
            guard !open.isEmpty, lastArrival.duration(to: .now) < IncomingMessages.patience, !Task.isCancelled else {
                break
            }
            try? await Task.sleep(for: .milliseconds(20))
            for (shard, result) in await messages(in: Array(open.keys), to: entities) {
                guard let messages = try? result.get(), let awaited = open[shard], let last = awaited.last?.number
                else { continue }
                let rest = messages.filter { $0.number <= last }
                if rest.count < awaited.count { lastArrival = .now }
                open[shard] = rest
            }
        }
        for message in open.values.joined() { incoming.stuck[Array((message.toEntity ?? "").utf8), default: 0] += 1 }
        return incoming
    }

    private func messages(in shards: [ShardID], to entities: Set<UInt64>) async
        -> [(ShardID, Result<[ShardWork], Failure>)]
    {
        // A parked message has been answered.
        @Sendable func isIncoming(_ work: ShardWork) -> Bool {
            work.toKind == kind && work.parked == nil
                && entities.contains(IncomingMessages.hash(of: work.toEntity ?? ""))
        }
        var results: [Result<[ShardWork], Failure>] = []
        for start in stride(from: 0, to: shards.count, by: IncomingMessages.shardsAtOnce) {
            let some = Array(shards[start...].prefix(IncomingMessages.shardsAtOnce))
            results += await concurrently(some) { (shard) async throws(Failure) -> [ShardWork] in
                try await ShardWork.list(in: shard, .outbox, where: isIncoming, ask: ask)
            }
        }
        return Array(zip(shards, results))
    }
}
