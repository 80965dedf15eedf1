import HoldfastDirectory
import HoldfastEntities
import HoldfastGateway
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// The state that a cluster reports.
struct ClusterChecks {
    /// The coordinator's answer, or why there is none.
    var status: Result<ClusterStatus, Failure>
    var kinds: [KindDocument] = []
    /// Messages and effects that wait for an operator.
    var parked = 0
    var heldTimers: HeldTimers?
    var pausedEffects: [String] = []

    static func take(_ cluster: Cluster, timeout: Duration) async -> ClusterChecks {
        let status: ClusterStatus
        do throws(Failure) { status = try await cluster.status(timeout: timeout) } catch {
            return ClusterChecks(status: .failure(error))
        }
        var reading = ClusterChecks(status: .success(status))
        reading.kinds = (try? await KindDocument.all(of: cluster, own: [:], timeout: timeout)) ?? []
        // Without an owner, the questions below would wait for a time-out.
        if status.shards.allSatisfy({ $0.owner != nil }) {
            for kind in reading.kinds {
                let questions = try? await cluster.questions(about: kind.kind, timeout: timeout)
                reading.parked += (try? await questions?.work(isParkedOnly: true, limit: parkedShown + 1))?.count ?? 0
            }
        }
        reading.heldTimers = await cluster.heldTimers(status, timeout: timeout)
        reading.pausedEffects = (try? await cluster.clusterMap(timeout: timeout))?.pausedEffects ?? []
        return reading
    }

    var findings: [Finding] {
        switch status {
        case .failure(let failure):
            [.problem(.cluster, failure.message, nil)]
        case .success(let status):
            [members(status), shards(status), clocks(status), disks(status)].compactMap { $0 } + versions(status)
                + kindFindings(status) + waiting
        }
    }

    private static func names(_ members: [ClusterStatus.MemberState]) -> String {
        (members.count == 1 ? "node " : "nodes ")
            + Finding.list(members.map { $0.name.isEmpty ? "\($0.node)" : "\($0.node) (\($0.name))" })
    }

    // MARK: Members

    private func members(_ status: ClusterStatus) -> Finding {
        let members = status.members.filter { $0.status != .removed }
        let away = members.filter { !$0.isReachable || $0.status == .down }
        guard away.isEmpty else {
            return .problem(
                .members, "\(Self.names(away)) of \(members.count) cannot be reached by the others",
                "Start the stopped nodes; their logs say why they stopped. To replace a lost node, run "
                    + "`holdfast cluster remove` and start a new one.")
        }
        let all = "\(counted(members.count, "node is", "nodes are")) in the cluster and up"
        switch members.count {
        case 1: return .ok(.members, all, "Its data has no replica. Three nodes survive the loss of one.")
        case 2:
            return .ok(.members, all, "Neither can serve alone. Three nodes survive the loss of one.")
        default: return .ok(.members, all)
        }
    }

    // MARK: Shards

    private func shards(_ status: ClusterStatus) -> Finding {
        let reachable = Set(status.members.filter(\.isReachable).map(\.node))
        let ownerless = status.shards.filter { $0.owner == nil }
        let lost = ownerless.filter { shard in
            !shard.voters.isEmpty && shard.voters.count { reachable.contains($0) } <= shard.voters.count / 2
        }
        if !lost.isEmpty {
            let missing = Set(lost.flatMap(\.voters)).subtracting(reachable).sorted { $0.rawValue < $1.rawValue }
            return .problem(
                .shards,
                "\(Finding.list(lost.map(\.shard))) \(lost.count == 1 ? "has" : "have") no majority and cannot "
                    + "serve requests",
                "Start \(missing.count == 1 ? "node" : "nodes") \(Finding.list(missing.map { "\($0)" })). If "
                    + "\(missing.count == 1 ? "it is" : "they are") lost for good, restore a backup.")
        }
        if !ownerless.isEmpty {
            return .problem(
                .shards,
                "\(Finding.list(ownerless.map(\.shard))) \(ownerless.count == 1 ? "has" : "have") no owner at the moment",
                "An election takes a second or two. If this persists, see the nodes' logs.")
        }
        let thin = status.shards.filter { !reachable.isSuperset(of: $0.voters) }
        guard thin.isEmpty else {
            return .ok(
                .shards,
                "every shard has an owner; \(counted(thin.count, "has a replica", "have replicas")) on nodes "
                    + "that cannot be reached",
                "Stop no other node until those are back or replaced.")
        }
        guard status.isSettled else {
            return .ok(
                .shards, "every shard has an owner; replicas are being created or moved",
                "`holdfast cluster shards` shows the progress. Do not stop a node meanwhile.")
        }
        return .ok(.shards, "\(status.shards.count - 1) shards have their owners and all their replicas")
    }

    // MARK: Clocks and disks

    /// In milliseconds: far more than the error of NTP, or the time of a message.
    private static let clockTolerance: Int64 = 1_000

    private func clocks(_ status: ClusterStatus) -> Finding? {
        let clocks = status.members.compactMap { member in member.clockAhead.map { (member: member, ahead: $0) } }
            .sorted { $0.ahead < $1.ahead }
        guard let first = clocks.first, let last = clocks.last, clocks.count > 1 else { return nil }
        let apart = last.ahead.subtractingReportingOverflow(first.ahead)
        guard apart.overflow || apart.partialValue > Self.clockTolerance else {
            return .ok(.clocks, "the nodes' clocks are less than a second apart")
        }
        let advice =
            "Synchronize them with NTP (chrony, systemd-timesyncd): timers, certificates and event times "
            + "depend on them."
        let median = clocks[(clocks.count - 1) / 2].ahead
        let astray = clocks.filter {
            $0.ahead.subtractingReportingOverflow(median).partialValue.magnitude > Self.clockTolerance
        }
        guard clocks.count > 2, astray.count == 1, let one = astray.first else {
            return .problem(
                .clocks,
                "the clocks of \(Self.names([first.member, last.member])) are "
                    + "\(Self.text(apart.overflow ? .max : apart.partialValue)) apart",
                advice)
        }
        let distance = one.ahead.subtractingReportingOverflow(median).partialValue
        return .problem(
            .clocks,
            "the clock of \(Self.names([one.member])) is \(Self.text(distance)) "
                + "\(distance > 0 ? "ahead of" : "behind") the others'",
            advice)
    }

    private static func text(_ milliseconds: Int64) -> String {
        let seconds = Int64(clamping: milliseconds.magnitude) / 1_000
        return seconds < 600
            ? "\(seconds) s"
            : seconds < 172_800 ? "\(seconds / 60) min" : "\(ProgressBar.grouped(seconds / 86_400)) days"
    }

    private func disks(_ status: ClusterStatus) -> Finding? {
        let known = status.members.filter { $0.isDiskImpaired != nil }
        let impaired = known.filter { $0.isDiskImpaired == true }
        guard !known.isEmpty else { return nil }
        guard !impaired.isEmpty else { return .ok(.disks, "the nodes' disks have space and accept writes") }
        return .problem(
            .disks,
            "the disk of \(Self.names(impaired)) is full or stalled, so that no new commands are accepted there",
            "`holdfast doctor --data DIR` on that machine says more.")
    }

    // MARK: Versions

    private func versions(_ status: ClusterStatus) -> [Finding] {
        var findings: [Finding] = []
        let older = status.members.filter { $0.format.map { $0 < FormatVersion.newest } ?? false }
        if !older.isEmpty {
            findings.append(
                .problem(
                    .versions, "\(Self.names(older)) \(older.count == 1 ? "runs" : "run") an older version of Holdfast",
                    "Upgrade the older nodes, one at a time."))
        } else if let format = status.format, format < FormatVersion.newest {
            findings.append(
                .ok(
                    .versions, "the cluster still writes data for the previous version (format \(format))",
                    "When you no longer need to downgrade, run `holdfast cluster finalize`."))
        }
        for kind in kinds {
            let versions = Set(kind.members.map(\.version)).sorted()
            guard versions.count > 1, let newest = versions.last else { continue }
            let behind = kind.members.filter { $0.version < newest }.map { "\($0.node)" }
            let nodes =
                "\(behind.count == 1 ? "node" : "nodes") \(Finding.list(behind)) \(behind.count == 1 ? "runs" : "run")"
            findings.append(
                .problem(
                    .versions, "\(nodes) an older version of “\(kind.kind)” than the others, which have \(newest)",
                    "Finish the rollout; `holdfast kinds` shows the progress."))
        }
        return findings.isEmpty && status.format != nil
            ? [.ok(.versions, "all nodes that can be reached run the same versions")] : findings
    }

    // MARK: Kinds

    private func kindFindings(_ status: ClusterStatus) -> [Finding] {
        let ownerless = Set(status.shards.filter { $0.owner == nil }.map(\.shard))
        let shards = kinds.flatMap(\.shards)
        var findings: [Finding] = []
        let unserved = shards.filter { $0.problem != nil && !ownerless.contains($0.shard) }
        if let first = unserved.first {
            findings.append(
                .problem(
                    .kinds,
                    "\(Finding.list(unserved.map(\.shard))) \(unserved.count == 1 ? "is" : "are") not served "
                        + "properly: \(first.problem ?? "")",
                    "Run a program with that kind, in that version, on more nodes; `holdfast kinds` shows what "
                        + "runs where."))
        }
        let quarantined = shards.flatMap { shard in
            shard.quarantined.map { (id: shard.shard.prefix { $0 != "/" } + "/" + $0.id, reason: $0.reason) }
        }
        if let first = quarantined.first {
            findings.append(
                .problem(
                    .kinds,
                    "\(Finding.list(quarantined.map { String($0.id) })) "
                        + "\(quarantined.count == 1 ? "is" : "are") in quarantine: \(first.reason)",
                    "`holdfast kinds` lists them all. Roll out code that can read them; "
                        + "docs/guides/change-an-entity.md says how."))
        }
        guard findings.isEmpty, !kinds.isEmpty else { return findings }
        return [
            .ok(
                .kinds,
                "\(Finding.list(kinds.map(\.kind))) \(kinds.count == 1 ? "is" : "are") served, and no entity "
                    + "is in quarantine")
        ]
    }

    // MARK: Parked work

    /// More are not counted.
    private static let parkedShown = 1_000

    private var waiting: [Finding] {
        var findings: [Finding] = []
        if parked > 0 {
            let count = parked > Self.parkedShown ? "more than \(Self.parkedShown)" : "\(parked)"
            findings.append(
                .problem(
                    .outbox,
                    "\(count) \(parked == 1 ? "message or effect" : "messages and effects") cannot be delivered",
                    "`holdfast outbox list --parked` says why; then `outbox retry` or `outbox drop`."))
        }
        if let heldTimers {
            findings.append(
                .ok(
                    .timers,
                    "\(heldTimers.count) timers that were due before the restore are held, the first since "
                        + "\(Timestamp.iso8601(milliseconds: heldTimers.oldest))",
                    "If they should still fire, run `holdfast timers release`."))
        }
        if !pausedEffects.isEmpty {
            findings.append(
                .ok(
                    .effects, "effects of \(Finding.list(pausedEffects)) are paused",
                    "`holdfast effects resume HANDLER` resumes them."))
        }
        return findings
    }
}
