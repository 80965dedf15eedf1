internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// What a node reports about its form of a kind.
struct FormReport: Codable, Equatable {
    var kind: String
    var id: UInt32
    /// How it differs from the form that serves under the same version.
    var difference: String?
    /// Why even a majority must not activate it.
    var obstacle: String?
    /// The versions to which the obstacle applies. Release 0.11 does not report them.
    var refused: Refused?
    /// As `KindForm.omission`, for code that serves nevertheless.
    var omission: String?

    struct Refused: Codable, Equatable {
        var own: UInt32
        var serving: UInt32
    }

    /// The message for operators, to follow “node 3 ”.
    var problem: String? {
        if let refused, let obstacle {
            let override =
                refused.own > refused.serving
                ? ". If the code is right as it is, run `holdfast kinds activate \(kind) \(refused.own)`" : ""
            return "runs code of “\(kind)” that is refused: \(obstacle)\(override). Until then, only the previous "
                + "program can serve the kind"
        }
        guard let difference else { return omission.map { "runs “\(kind)”, and \($0)" } }
        return "runs “\(kind)” in another form than the one that serves, under the same version: \(difference). "
            + (obstacle ?? "Raise the kind's `version`, or run the same program on all nodes")
    }
}

extension Engine {
    /// Nil for built-in kinds, and until the node has reported it.
    func formID(of kind: String, on peer: NodeID) -> UInt32? {
        peer == node ? runtimes[kind]?.form?.id : peers[peer]?.forms.first { $0.kind == kind }?.id
    }

    /// Whether a node runs the serving version in another form.
    func hasOtherForm(_ replica: ShardReplica, on peer: NodeID) -> Bool {
        guard let serving = replica.shard.forms.newest, serving.version == replica.shard.version,
            let id = formID(of: replica.kind, on: peer)
        else { return false }
        return id != serving.id && version(of: replica.kind, on: peer) == serving.version
    }

    func form(of replica: ShardReplica, on peer: NodeID) -> FormReport? {
        guard peer == node else { return peers[peer]?.forms.first { $0.kind == replica.kind } }
        guard let own = replica.shard.runtime.form else { return nil }
        var report = FormReport(kind: replica.kind, id: own.id)
        if replica.shard.runsServingCode { report.omission = own.omission }
        guard !replica.shard.runsServingCode, let serving = replica.shard.forms.newest else { return report }
        if hasOtherForm(replica, on: node) { report.difference = own.difference(from: serving) }
        report.obstacle = replica.shard.refusal ?? trimmingObstacle(to: own, after: serving, in: replica)
        if report.obstacle != nil { report.refused = .init(own: own.version, serving: replica.shard.version) }
        return report
    }

    /// Why this program cannot rebuild or convert the stored states.
    private func trimmingObstacle(to own: KindForm, after serving: KindForm, in replica: ShardReplica) -> String? {
        func isTrimmed(_ replica: ShardReplica) -> Bool { replica.raft.firstAvailable > LogIndex(1) }
        let cause = "it cannot rebuild states, as events are trimmed"
        if own.version > replica.shard.version {
            // If only some shards switched, neither program could serve the whole kind.
            guard !replica.shard.runtime.mayUpgradeStates,
                replicas.shards.contains(where: { $0.kind == replica.kind && isTrimmed($0) && !$0.isInstalling })
            else { return nil }
            return "\(cause). Convert the states in `upgrade`"
        }
        guard hasOtherForm(replica, on: node), !own.hasState(of: serving),
            settings.retainedEntries(of: replica.kind) != nil || isTrimmed(replica)
        else { return nil }
        return "\(own.difference(from: serving)), and \(cause). Raise `version`, and convert the states in `upgrade`"
    }

    /// Whether a node's code must neither take over the shard nor count for a majority.
    func isRefused(_ replica: ShardReplica, on peer: NodeID) -> Bool {
        form(of: replica, on: peer)?.refused?.serving == version(activatedIn: replica)
    }

    /// Why this program's code would misread what a kind has stored.
    package func refusal(ofKind kind: String) -> String? {
        guard runtimes[kind]?.form != nil else { return nil }
        return replicas.shards.first { $0.shard.refusal != nil && $0.kind == kind }?.shard.refusal
    }

    /// For each kind, the report of a shard with a problem, if there is one.
    var ownForms: [FormReport] {
        var reports = runtimes.compactMapValues { kind in kind.form.map { FormReport(kind: kind.name, id: $0.id) } }
        for replica in replicas.shards where reports[replica.kind]?.obstacle == nil {
            guard let report = form(of: replica, on: node), report.problem != nil else { continue }
            reports[replica.kind] = report
        }
        return reports.values.sorted { $0.kind < $1.kind }
    }

    func forms(on member: NodeID) -> [FormReport] { member == node ? ownForms : peers[member]?.forms ?? [] }
}
