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

    /// The message for operators, to follow “node 3 ”.
    var problem: String? {
        difference.map {
            "runs “\(kind)” in another form than the one that serves, under the same version: \($0). "
                + (obstacle ?? "Raise the kind's `version`, or run the same program on all nodes")
        }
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
        guard hasOtherForm(replica, on: node), let serving = replica.shard.forms.newest else { return report }
        report.difference = own.difference(from: serving)
        let remedy = "start the previous program again, or raise the kind's `version` and convert"
        if !own.readsEvents(of: serving) {
            report.obstacle = "It cannot read all stored events: \(remedy) them in `upcasts`"
        } else if !own.hasState(of: serving),
            settings.retainedEntries(of: replica.kind) != nil || replica.raft.firstAvailable > LogIndex(1)
        {
            report.obstacle = "It cannot rebuild states, as events are trimmed: \(remedy) the states in `upgrade`"
        }
        return report
    }

    var ownForms: [FormReport] {
        var reports = runtimes.compactMapValues { kind in kind.form.map { FormReport(kind: kind.name, id: $0.id) } }
        for replica in replicas.shards where hasOtherForm(replica, on: node) && reports[replica.kind]?.obstacle == nil {
            reports[replica.kind] = form(of: replica, on: node)
        }
        return reports.values.sorted { $0.kind < $1.kind }
    }

    func forms(on member: NodeID) -> [FormReport] { member == node ? ownForms : peers[member]?.forms ?? [] }
}
