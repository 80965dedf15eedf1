internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Whether a journal's files still contain data that its tables no longer have: in the WAL, or in rows that wait to be
/// deleted or overwritten.
package struct WipeState: Hashable, Sendable {
    package var isPending = false
    /// A reader keeps the WAL from being wiped.
    package var isBlocked = false
    /// How often the files have become clean. Under a stream of erasures they may never be seen so.
    package var count: UInt64 = 0

    package init() {}
}

/// A node's report on whether an erased entity has left its files. It travels as JSON, so the names are permanent.
struct WipeReport: Codable, Equatable {
    var group: GroupID
    /// The erasure's entry.
    var index: LogIndex
    var hasReplica: Bool
    /// Nil if nothing is left.
    var obstacle: String?
}

/// Finds out when an erased entity has left this node's files, and keeps what the other nodes have reported.
///
/// The checkpoint after an erasure removes the entity from the journal's tables, but the WAL and rows that await
/// deletion may still contain it. The journal *wipes* those, and is *clean* when nothing is left. A shard's leader asks
/// every node of the cluster, because a former replica has the entity until its rows are deleted.
///
/// On each node, a *check* waits for the batches that the journal had been given, then for the journal to be clean
/// once, and then sends its report. It sends the obstacle meanwhile, and lapses if the leader stops asking.
///
/// - A node reports that it is clean only after a wipe that followed those batches (`tick`).
/// - A node counts as clean only by a report that covers the erasure, and for a replica, only by one that it made as a
///   replica (`obstacle`).
/// - The leader uses no report from before it last lost the shard (`forget`).
struct Wipes {
    /// What the leader knows about a node of the cluster, apart from its reports.
    struct Node {
        var id: NodeID
        var isReplica: Bool
        var isReachable: Bool
        var isDiskImpaired: Bool

        /// What keeps it from writing at all; nil if nothing does.
        fileprivate var trouble: String? {
            guard isReachable else {
                return isReplica ? "it cannot be reached" : "it cannot be reached, and may have had a replica"
            }
            return isDiskImpaired ? "its disk is full or does not complete writes" : nil
        }
    }

    /// As of the last tick.
    private var state = WipeState()
    private var checks: [Check] = []
    /// For the groups that this node leads.
    private var reports: [GroupID: [NodeID: (clean: WipeReport?, obstacle: String?)]] = [:]

    /// Waits until the journal has been clean once after it wrote the erasure's checkpoint, or gave up the replica.
    private struct Check {
        var leader: NodeID
        var report: WipeReport
        var asked: Instant
        /// The number of batches that must be durable first.
        var batches: UInt64
        /// `WipeState.count` at the first tick after that.
        var count: UInt64?
    }

    private static let notYet = "it has not wiped its journal yet"
    private static let blocked = "a program that reads its journal, such as sqlite3, keeps it from wiping the WAL"
    /// A check ends if the leader no longer asks.
    private static let patience = Span.seconds(5)

    // MARK: On every node

    mutating func journalReported(_ state: WipeState) { self.state = state }

    /// - Parameter batches: how many the journal has been given, including those that wait.
    mutating func check(_ report: WipeReport, for leader: NodeID, batches: UInt64, now: Instant) {
        guard let position = checks.firstIndex(where: { $0.leader == leader && $0.report == report }) else {
            return checks.append(Check(leader: leader, report: report, asked: now, batches: batches))
        }
        checks[position].asked = now
    }

    /// - Parameter batches: how many are durable.
    /// - Returns: the reports to send.
    mutating func tick(batches: UInt64, now: Instant) -> [(leader: NodeID, report: WipeReport)] {
        var due: [(NodeID, WipeReport)] = []
        for var check in exchange(&checks, with: []) where now - check.asked < Self.patience {
            if batches >= check.batches {
                check.count = check.count ?? state.count
                guard state.isPending, check.count == state.count else {
                    due.append((check.leader, check.report))
                    continue
                }
                var report = check.report
                report.obstacle = state.isBlocked ? Self.blocked : Self.notYet
                due.append((check.leader, report))
            }
            checks.append(check)
        }
        return due
    }

    // MARK: On the leader

    mutating func heard(_ report: WipeReport, from node: NodeID) {
        var known = reports[report.group]?[node] ?? (nil, nil)
        known.obstacle = report.obstacle
        if report.obstacle == nil, known.clean?.hasReplica != report.hasReplica || known.clean!.index < report.index {
            known.clean = report
        }
        reports[report.group, default: [:]][node] = known
    }

    /// This node no longer leads the shard. When it does again, a recovery may have given the indexes to other entries.
    mutating func forget(_ group: GroupID) { reports[group] = nil }

    /// Nil if the node is clean. A report from before it got its replica does not count.
    func obstacle(on node: NodeID, to index: LogIndex, in group: GroupID, isReplica: Bool) -> String? {
        let known = reports[group]?[node]
        guard let clean = known?.clean, clean.index >= index, clean.hasReplica || !isReplica else {
            return known?.obstacle ?? Self.notYet
        }
        assert(clean.obstacle == nil, "a node would count as clean against its own report")
        return nil
    }

    /// Which replicas are clean of the erasure at `index`, and which nodes are not, as far as they have reported.
    func progress(of index: LogIndex, in group: GroupID, on nodes: [Node]) -> ErasureProgress {
        var progress = ErasureProgress(clean: [], pending: [])
        for node in nodes {
            if let obstacle = obstacle(on: node.id, to: index, in: group, isReplica: node.isReplica) {
                progress.pending.append(.init(node: node.id, reason: node.trouble ?? obstacle))
            } else if node.isReplica {
                progress.clean.append(node.id)
            }
        }
        return progress
    }
}
