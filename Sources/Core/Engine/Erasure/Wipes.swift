internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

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

/// A node's answer to whether an erased entity has left its files.
struct WipeReport: Codable, Equatable {
    var group: GroupID
    /// The erasure's entry.
    var index: LogIndex
    var hasReplica: Bool
    /// Nil if nothing is left.
    var obstacle: String?
}

/// Finds out when an erased entity has left this node's files, and keeps what the others have reported.
///
/// The owner asks every member of the cluster, because a former replica has the entity until its rows are deleted.
struct Wipes {
    /// As of the last tick.
    var state = WipeState()
    private var checks: [Check] = []
    /// For the groups that this node owns.
    private var reports: [GroupID: [NodeID: (clean: WipeReport?, obstacle: String?)]] = [:]

    /// Waits until the journal has been clean once after it wrote the erasure's checkpoint, or gave up the replica.
    private struct Check {
        var owner: NodeID
        var report: WipeReport
        var asked: Instant
        /// The number of batches that must be durable first.
        var batches: UInt64
        /// `WipeState.count` at the first tick after that.
        var count: UInt64?
    }

    static let notYet = "it has not wiped its journal yet"
    private static let blocked = "a program that reads its journal, such as sqlite3, keeps it from wiping the WAL"
    /// A check ends if the owner no longer asks.
    private static let patience = Span.seconds(5)

    /// - Parameter batches: how many the journal has been given, including those that wait.
    mutating func check(_ report: WipeReport, for owner: NodeID, batches: UInt64, now: Instant) {
        guard let position = checks.firstIndex(where: { $0.owner == owner && $0.report == report }) else {
            return checks.append(Check(owner: owner, report: report, asked: now, batches: batches))
        }
        checks[position].asked = now
    }

    /// - Parameter batches: how many are durable.
    /// - Returns: the reports to send.
    mutating func tick(batches: UInt64, now: Instant) -> [(owner: NodeID, report: WipeReport)] {
        var due: [(NodeID, WipeReport)] = []
        for var check in exchange(&checks, with: []) where now - check.asked < Self.patience {
            if batches >= check.batches {
                check.count = check.count ?? state.count
                guard state.isPending, check.count == state.count else {
                    due.append((check.owner, check.report))
                    continue
                }
                var report = check.report
                report.obstacle = state.isBlocked ? Self.blocked : Self.notYet
                due.append((check.owner, report))
            }
            checks.append(check)
        }
        return due
    }

    mutating func heard(_ report: WipeReport, from node: NodeID) {
        var known = reports[report.group]?[node] ?? (nil, nil)
        known.obstacle = report.obstacle
        if report.obstacle == nil, known.clean?.hasReplica != report.hasReplica || known.clean!.index < report.index {
            known.clean = report
        }
        reports[report.group, default: [:]][node] = known
    }

    /// This node no longer owns the shard. When it does again, a recovery may have given the indexes to other entries.
    mutating func forget(_ group: GroupID) { reports[group] = nil }

    /// Nil if the node is clean. A report from before it got its replica does not count.
    func obstacle(on node: NodeID, to index: LogIndex, in group: GroupID, isReplica: Bool) -> String? {
        let known = reports[group]?[node]
        guard let clean = known?.clean, clean.index >= index, clean.hasReplica || !isReplica else {
            return known?.obstacle ?? Self.notYet
        }
        return nil
    }
}

extension Engine {
    /// The shell calls it before each tick. The state must include every batch that `persisted` has reported.
    package func wipeReported(_ state: WipeState) { wipes.state = state }

    /// Answers with what the members have reported so far, and asks again those that are not clean.
    func answerErasureProgress(_ index: LogIndex, _ pending: OpenRequest, _ replica: ShardReplica) {
        var progress = ErasureProgress(clean: [], pending: [])
        let replicas = replica.raft.configuration.members
        let members = (directory?.members ?? []).filter { $0.status != .removed }.map(\.id)
        for member in Set(members + replicas).sorted() {
            let isReplica = replicas.contains(member)
            var obstacle = wipes.obstacle(on: member, to: index, in: replica.group, isReplica: isReplica)
            if member != node, let peer = peers[member], peer.isConnected, peer.version < FormatVersion.wipeReports {
                // Release 0.3 reports only its checkpoints.
                if !isReplica || replica.checkpoints.written(on: member, seenFrom: node) >= index { obstacle = nil }
            }
            guard let obstacle else {
                if isReplica { progress.clean.append(member) }
                continue
            }
            if member == node {
                checkWipe(of: replica.group, through: index, for: node)
            } else {
                post(.wipeWanted(group: replica.group, index: index), to: member)
            }
            progress.pending.append(.init(node: member, reason: trouble(of: member, isReplica: isReplica) ?? obstacle))
        }
        respondOnceConfirmed(.json(progress), after: replica.applied, for: pending, in: replica)
    }

    /// What keeps a member from writing at all; nil if nothing does.
    private func trouble(of member: NodeID, isReplica: Bool) -> String? {
        guard member == node || peers.isInReach(member) else {
            return isReplica ? "it cannot be reached" : "it cannot be reached, and may have had a replica"
        }
        let isImpaired = member == node ? disk.isImpaired : !isFit(member)
        return isImpaired ? "its disk is full or does not complete writes" : nil
    }

    /// The checkpoint after an erasure removes the entity from the journal's tables.
    func checkWipe(of group: GroupID, through index: LogIndex, for owner: NodeID) {
        let replica = replica(group)
        if let replica, replica.checkpoints.written < index { return }
        let report = WipeReport(group: group, index: index, hasReplica: replica != nil)
        wipes.check(report, for: owner, batches: disk.batchesGiven, now: now)
    }

    func reportWipes() {
        for (owner, report) in wipes.tick(batches: disk.batchesDurable, now: now) {
            if owner == node { wipes.heard(report, from: node) } else { post(.wipe(report: report), to: owner) }
        }
    }
}
