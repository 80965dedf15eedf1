public import HoldfastEntities
package import HoldfastPrimitives
public import HoldfastProtocol

/// The result of erasing one entity. The erasure is committed, so the entity is no longer served.
public struct ErasureResult: Sendable {
    /// The erasure's revision, one more than the last event's.
    public let revision: UInt64
    /// The nodes whose files may still contain the data. It is gone from every node only if this is empty.
    public let pending: [ErasureProgress.PendingNode]
    /// If nodes are pending: a sentence that says so, and how to wait for them.
    public let advice: String?
}

extension EntityCollection {
    /// Waits until the data of all erased entities of this kind is gone from every node. It erases nothing.
    /// - Returns: the nodes that are still pending when the time is up.
    public func waitForErasures(upTo limit: Duration) async throws(Failure) -> [ErasureProgress.PendingNode] {
        try await questions().erasureStatus(until: .now + limit).pending
    }
}

/// Whether committed erasures have left the nodes' files. Every interface reports success only if none is pending.
package struct ErasureStatus: Encodable, Sendable {
    /// The shards that have such erasures, or did not respond.
    package var shards = 0
    package var clean: [NodeID] = []
    package var pending: [ErasureProgress.PendingNode] = []

    /// How long an erasure waits, except on the command line. Healthy nodes collect erasures for up to a second.
    package static let patience = Duration.seconds(2)
    /// Shards that are asked at once. Each is polled until its nodes are clean.
    fileprivate static let shardsAtOnce = 256

    package init() {}

    package mutating func add(_ other: ErasureStatus) {
        shards += other.shards
        pending += other.pending.filter { new in !pending.contains { $0.node == new.node } }
        pending.sort { $0.node < $1.node }
        clean = Set(clean + other.clean).subtracting(pending.map(\.node)).sorted()
    }

    /// What a pending erasure says; nil if no node is pending.
    /// - Parameter step: how to wait.
    package func advice(toWait step: String) -> String? {
        guard !pending.isEmpty else { return nil }
        return "the erasure is committed, but the data may still be in the files of "
            + "\(Problem.list(nodes: pending.map(\.node))). To wait without erasing again, \(step)"
    }

    /// The step for the command line and for HTTP.
    package static func waitCommand(for kinds: [String]) -> String {
        "run " + kinds.map { "`holdfast entity erasure \($0) --wait`" }.joined(separator: " and ")
    }

    static let waitCall = "call `waitForErasures(upTo:)` on the kind's collection"
}

extension KindQuestions {
    /// Waits until the last erasure of each shard has left all nodes, and with it the earlier ones.
    ///
    /// It does not fail, because a caller must not take a committed erasure for one to retry. If a shard's leader does
    /// not respond, all nodes are pending.
    /// - Parameters:
    ///   - shards: nil for all.
    ///   - entries: by shard, the erasure to wait for. Finding another shard's last one reads all of its erasures.
    package func erasureStatus(
        in shards: Range<Int>? = nil, at entries: [Int: LogIndex] = [:], until end: ContinuousClock.Instant
    ) async -> ErasureStatus {
        let shards = shards ?? 0..<self.shards
        var status = ErasureStatus()
        for start in stride(from: shards.lowerBound, to: shards.upperBound, by: ErasureStatus.shardsAtOnce) {
            let results = await concurrently(Array(shards[start...].prefix(ErasureStatus.shardsAtOnce))) {
                await pollErasure(in: $0, at: entries[$0], until: end)
            }
            for case .success(let one) in results { status.add(one) }
        }
        return status
    }

    /// The same for one erasure.
    package func erasureStatus(in shard: Int, at index: LogIndex, patience: Duration) async -> ErasureStatus {
        await erasureStatus(in: shard..<shard + 1, at: [shard: index], until: .now + patience)
    }

    private func pollErasure(in shard: Int, at entry: LogIndex?, until end: ContinuousClock.Instant) async
        -> ErasureStatus
    {
        // The nodes report only after they are asked, so a response at once would name them all.
        let least = Duration.milliseconds(500)
        var (entry, end) = (entry, max(end, .now + least))
        var status = ErasureStatus()
        while true {
            do throws(Failure) {
                if entry == nil {
                    entry = try await lastErasure(in: shard)
                    end = max(end, .now + least)
                }
                guard let entry else { return ErasureStatus() }
                let progress: ErasureProgress = try await response(shard, .erasureProgress(at: entry)).decoded()
                status.clean = progress.clean
                status.pending = progress.pending
            } catch {
                let reason = "the leader of \(kind)/\(shard) has not reported on it: \(error.message)"
                if status.pending.isEmpty { status.pending = members.map { .init(node: $0, reason: reason) } }
                if !error.isTemporary { end = .now }
            }
            status.shards = 1
            guard !status.pending.isEmpty, ContinuousClock.now < end, !Task.isCancelled else { return status }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Nil if the shard has never erased anything.
    private func lastErasure(in shard: Int) async throws(Failure) -> LogIndex? {
        // A part of `ErasurePage`, whose module a client does not import.
        struct Page: Decodable {
            struct Row: Decodable { var index: LogIndex? }
            var erased: [Row]
            var next: UInt64?
        }
        var (last, next): (LogIndex?, UInt64?) = (nil, 0)
        while let first = next {
            let page: Page = try await response(shard, .erasures(from: first)).decoded()
            last = (page.erased.map(\.index) + [last]).compactMap { $0 }.max()
            next = page.next
        }
        return last
    }
}
