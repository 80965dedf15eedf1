import HoldfastDirectory
internal import HoldfastEngine
import HoldfastEntities
package import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Compares the replicas of every shard: each node reads its own journal and reports checksums.
///
/// Checksums are chained, so equal ones at one index mean equal logs up to it, and a binary search finds the first
/// difference. States are compared as of one entry, at which every replica takes a checkpoint.
package struct ClusterVerification: Sendable {
    package struct Report: Encodable {
        package var cluster: String
        package var sound: Bool
        package var shards: [ShardResult] = []
        package var problems: [String] = []
        /// Entities with different states on different replicas.
        package var differing: [String] = []
        /// How many states were compared.
        package var states = 0
        /// What could not be checked.
        package var unchecked: [String] = []

        package struct ShardResult: Encodable {
            package var shard: String
            /// The last entry that all replicas were compared at.
            package var index: UInt64
            package var checksum: String?
            package var nodes: [UInt32]
        }
    }

    private let cluster: Cluster
    private let isQuick: Bool
    private let limit: Duration
    private let progress: OperationProgress

    package init(
        _ cluster: Cluster, isQuick: Bool, limit: Duration, progress: @escaping OperationProgress = { _, _ in }
    ) {
        self.cluster = cluster
        self.isQuick = isQuick
        self.limit = limit
        self.progress = progress
    }

    package func run() async throws -> Report {
        let status = try await cluster.status(timeout: limit)
        return try await TrimmingPause.of(cluster, status) { try await verify(status) }
    }

    private func verify(_ status: ClusterStatus) async throws -> Report {
        var report = Report(cluster: status.cluster.description, sound: true)
        var silent = Set(status.members.filter { $0.status != .removed && !$0.isReachable }.map(\.node))
        for node in silent.sorted() { report.unchecked.append("node \(node) does not respond") }
        // Otherwise a node that only its peers can reach would cost one timeout for each of its shards.
        for member in status.members where member.status != .removed && member.isReachable {
            do throws(Failure) {
                _ = try await cluster.replicaStatus(of: .directory, on: member.node, timeout: limit)
            } catch {
                guard error.code == .timedOut else { continue }
                silent.insert(member.node)
                report.unchecked.append("node \(member.node) at \(member.address): \(error.message)")
            }
        }
        let total = status.shards.reduce(Int64(0)) { $0 &+ Int64(clamping: $1.commit?.rawValue ?? 0) }
        var done: Int64 = 0
        for shard in status.shards {
            let nodes = (shard.voters + (shard.group == .directory ? shard.learners : [])).filter {
                !silent.contains($0)
            }
            let before = done
            var attempt = report
            for left in (0..<Self.attemptsMax).reversed() {
                attempt = report
                if try await compare(shard, on: nodes, &attempt, progress: { progress(before &+ $0, total) }) { break }
                if left == 0 { attempt.unchecked.append("\(shard.shard): it is trimmed faster than it can be read") }
            }
            report = attempt
            if !isQuick, shard.group != .directory, nodes.count > 1 {
                do throws(Failure) { try await compareStates(shard, on: nodes, status.programs, &report) } catch {
                    report.unchecked.append("the states of \(shard.shard): \(error.message)")
                }
            }
            done &+= Int64(clamping: shard.commit?.rawValue ?? 0)
        }
        report.sound = report.problems.isEmpty && report.differing.isEmpty
        return report
    }

    /// - Returns: false if a node has trimmed entries before they were read; nothing is reported of its log then.
    private func compare(
        _ shard: ClusterStatus.ShardState, on nodes: [NodeID], _ report: inout Report,
        progress: @escaping @Sendable (Int64) -> Void
    ) async throws -> Bool {
        var replicas: [(node: NodeID, log: ReplicaStatus)] = []
        for node in nodes {
            do throws(Failure) {
                replicas.append((node, try await cluster.replicaStatus(of: shard.group, on: node, timeout: limit)))
            } catch {
                report.unchecked.append("\(shard.shard) on node \(node): \(error.message)")
            }
        }
        guard let end = replicas.map(\.log.committed).min(), end > .zero else { return true }
        let first = replicas.map(\.log.first).max() ?? end
        // The checksum of the last trimmed entry is known from the checkpoint.
        let start = first == end.next ? end : first
        guard start <= end else {
            report.unchecked.append(
                "\(shard.shard): its replicas have no entry in common, as some have trimmed entries that "
                    + "others still lack")
            return true
        }
        let from = isQuick ? end : start
        let scans = await withTaskGroup(of: LogScan.self) { group in
            for (position, item) in replicas.enumerated() {
                group.addTask {
                    await scan(shard.group, on: item.node, from: from, through: end) { index in
                        if position == 0 { progress(Int64(clamping: index.rawValue)) }
                    }
                }
            }
            var scans: [LogScan] = []
            for await scan in group { scans.append(scan) }
            return scans.sorted { $0.node < $1.node }
        }
        guard !scans.contains(where: \.isTrimmed) else { return false }
        for scan in scans {
            if let damage = scan.damage { report.problems.append("\(shard.shard) on node \(scan.node): \(damage)") }
            if let failure = scan.failure { report.unchecked.append("\(shard.shard) on node \(scan.node): \(failure)") }
        }
        let complete = scans.filter { $0.damage == nil && $0.failure == nil }
        for other in complete.dropFirst() where other.checksum != complete[0].checksum {
            let first = try await firstDifference(shard.group, complete[0].node, other.node, from: start, through: end)
            report.problems.append(
                "\(shard.shard): nodes \(complete[0].node) and \(other.node) have different histories from "
                    + "entry \(first) on")
        }
        report.shards.append(
            Report.ShardResult(
                shard: shard.shard, index: end.rawValue,
                checksum: complete.first.map { hexadecimal($0.checksum) },
                nodes: complete.map(\.node.rawValue)))
        return true
    }

    private func compareStates(
        _ shard: ClusterStatus.ShardState, on nodes: [NodeID], _ programs: [RunningKinds], _ report: inout Report
    ) async throws(Failure) {
        guard let id = ShardID(shard.shard) else { return }
        // Other code may make different states of the same events.
        func version(_ node: NodeID?) -> UInt32? {
            programs.first { $0.node == node }?.kinds.first { $0.kind == id.kind && $0.problem == nil }?.version
        }
        let nodes = nodes.filter { version($0) != nil && version($0) == version(shard.owner) }
        guard nodes.count > 1 else { return }
        let questions = try await cluster.questions(about: id.kind, timeout: limit)
        var after: [UInt8] = []
        var withPlaceholders: Set<NodeID> = []
        // With many writes, a replica may have taken its next checkpoint before it is asked.
        for _ in 0..<Self.attemptsMax {
            let index = try await questions.checkpointReplicas(of: id.number)
            guard index > .zero else { return }
            while let pages = try await states(of: shard.group, on: nodes, at: index, after: after) {
                for (node, page) in zip(nodes, pages) where page.states.contains(where: \.mayBePlaceholder) {
                    guard withPlaceholders.insert(node).inserted else { continue }
                    report.unchecked.append(
                        "\(shard.shard) on node \(node): it has placeholders instead of some states")
                }
                let found = StateDigests.compare(pages)
                report.states += found.count
                report.differing += found.differing.map { "\(id.kind)/\(String(decoding: $0, as: UTF8.self))" }
                guard let through = found.through else { return }
                after = through
            }
        }
        throw Failure(.unavailable, "it changes too fast for a comparison; try again when there is less load")
    }

    private static let attemptsMax = 8

    /// Nil if one of the nodes has a newer checkpoint.
    private func states(of group: GroupID, on nodes: [NodeID], at index: LogIndex, after: [UInt8]) async throws(Failure)
        -> [StateDigests]?
    {
        var pages: [StateDigests] = []
        let end = ContinuousClock.now + limit
        for node in nodes {
            var page = try await cluster.states(of: group, on: node, at: index, after: after, timeout: limit)
            while page.index < index {
                guard ContinuousClock.now < end else {
                    throw Failure(.timedOut, "node \(node) has written no checkpoint at entry \(index)")
                }
                do { try await Task.sleep(for: .milliseconds(20)) } catch {
                    throw Failure(.unavailable, "it was interrupted")
                }
                page = try await cluster.states(of: group, on: node, at: index, after: after, timeout: limit)
            }
            guard page.index == index else { return nil }
            pages.append(page)
        }
        return pages
    }

    private struct LogScan: Sendable {
        var node: NodeID
        var checksum: UInt64 = 0
        var damage: String?
        var failure: String?
        /// The next entry is missing because of `--retain`, which is no damage.
        var isTrimmed = false
    }

    private func scan(
        _ group: GroupID, on node: NodeID, from: LogIndex, through end: LogIndex, progress: @Sendable (LogIndex) -> Void
    ) async -> LogScan {
        var scan = LogScan(node: node)
        var next = from
        while next <= end, scan.damage == nil {
            do throws(Failure) {
                let digest = try await cluster.digest(of: group, on: node, from: next, through: end, timeout: limit)
                scan.checksum = digest.checksum
                scan.damage = digest.damage
                if digest.damage != nil, digest.index < next {
                    scan.isTrimmed = try await cluster.replicaStatus(of: group, on: node, timeout: limit).first > next
                }
                next = digest.index.next
                progress(digest.index)
            } catch {
                scan.damage = nil
                scan.failure = error.message
                return scan
            }
        }
        return scan
    }

    /// The lowest index at which the two have different checksums; they must differ at `through`.
    private func firstDifference(
        _ group: GroupID, _ left: NodeID, _ right: NodeID, from: LogIndex, through: LogIndex
    ) async throws -> LogIndex {
        var low = from
        var high = through
        while low < high {
            let middle = low + Int((high.rawValue - low.rawValue) / 2)
            let one = try await cluster.digest(of: group, on: left, from: middle, through: middle, timeout: limit)
            let other = try await cluster.digest(of: group, on: right, from: middle, through: middle, timeout: limit)
            if one.checksum == other.checksum { low = middle.next } else { high = middle }
        }
        return low
    }
}

extension ClusterVerification.Report {
    /// - Throws: code 1 for damage or a difference, 69 if a part could not be checked.
    package func check() throws(OperationFailure) {
        if let first = problems.first {
            throw OperationFailure(
                .findings, "corrupt",
                "the journals of this cluster are damaged: "
                    + "\(first)\(problems.count > 1 ? " … and \(problems.count - 1) more" : ""). Stop the damaged "
                    + "node, and run `holdfast node repair` with the node's options and a --seed.")
        }
        if let first = differing.first {
            throw OperationFailure(
                .findings, "states-differ",
                "the replicas have different states for the same events: "
                    + "\(first)\(differing.count > 1 ? " and \(differing.count - 1) more" : ""). If all nodes run "
                    + "the same program, rebuild them: holdfast entity rebuild KIND ID")
        }
        if let first = unchecked.first {
            throw OperationFailure(
                .unavailable, "unchecked", "not everything could be checked: \(first). What was checked is sound.")
        }
    }
}
