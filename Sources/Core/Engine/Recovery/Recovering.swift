internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A node's part in a recovery from a lost majority.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ request: RecoveryRequest) {
        do throws(RequestFailure) {
            if pending.origin.isPeer { throw .malformed("it forwards a step of a recovery") }
            switch request {
            case .survey: break
            case .freeze(let lineage, let epoch, let groups): try freeze(groups, lineage: lineage, epoch: epoch)
            case .takeOver(let record, let source):
                let nodes = record.lineage.map(\.description).joined(separator: ", ")
                var act = OperatorAct(source: source, action: "recover", subject: "without nodes \(nodes)")
                if case .client(let client, _) = pending.origin.caller { act.caller = clients.name(of: client) }
                try takeOverDirectory(record, act)
            }
            respond(to: pending.origin, .json(try survey()))
        } catch {
            reject(pending, error)
        }
    }

    private func survey() throws(RequestFailure) -> Survey {
        let directory = try directoryAtEndOfLog()
        let promises = replicas.map(\.raft.promise) + groups.tombstones.values.map(\.promised)
        // Until the record is written, the command must see whether a node that was given up runs again.
        let abandoned = Set(lineage).subtracting(directory.lineage).sorted().compactMap { lost in
            directory.member(lost).map { EngineOutputs.PeerAddress(node: lost, address: $0.address.description) }
        }
        return Survey(
            node: node, file: identity.file, lineage: lineage,
            peers: (addressBook.addresses(in: directory, for: node) + abandoned).map {
                Survey.Reachability(node: $0.node, address: $0.address, isInReach: peers.isInReach($0.node))
            },
            members: directory.members, kinds: directory.kinds, recoveries: directory.recoveries,
            epoch: promises.compactMap { $0?.term.epoch }.max() ?? 0,
            logs: replicas.map { Survey.Log($0.raft, isServing: $0.servingTerm != nil) },
            format: settings.formats.upperBound)
    }

    private func directoryAtEndOfLog() throws(RequestFailure) -> DirectoryState {
        guard let replica = directoryReplica else { throw .noOwner }
        var machine = replica.directory
        do throws(MalformedBytes) {
            for entry in replica.raft.entries(from: machine.applied.next, through: replica.raft.lastIndex) {
                try machine.apply(entry)
            }
        } catch {
            throw .malformed("node \(node) cannot read its log of the directory: \(error)")
        }
        return machine.committed
    }

    private func freeze(_ groups: [GroupID], lineage new: [NodeID], epoch: UInt64) throws(RequestFailure) {
        guard Set(new).isSuperset(of: lineage), !new.contains(node), (1...Limits.lostNodesMax).contains(new.count),
            (1..<Term.epochMax).contains(epoch), groups.contains(.directory)
        else { throw .otherRecovery }
        let directory = try directoryAtEndOfLog()
        // A late request must not freeze a group that the record leaves out.
        guard !directory.hasRecovery(new, epoch: epoch) else { return }
        // No record could name other numbers, so the groups would stay frozen.
        let numbers = 1...directory.members.count + Limits.lostNodesMax
        guard new.allSatisfy({ numbers.contains(Int($0.rawValue)) }) else { throw .otherRecovery }
        if let peer = new.first(where: { !lineage.contains($0) && peers.isInReach($0) }),
            !settings.broken.contains(.giveUpRunningNode)
        {
            throw RequestFailure(.invalid, Failure.Code(.statusConflict), "node \(peer) is not lost: it is heard here")
        }
        if new != lineage { notice("a recovery gives up nodes", detail: "nodes \(new) can never return") }
        giveUp(new)
        for replica in groups.compactMap(replica) {
            step(replica) { raft, outputs in raft.freeze(epoch: epoch, now: now, into: &outputs) }
            // The choice of the best log depends on it, and must be the same after a restart.
            disk.batch.commit(replica.group, replica.raft.commit)
        }
    }

    private func takeOverDirectory(_ record: RecoveryRecord, _ act: OperatorAct) throws(RequestFailure) {
        var directory = try directoryAtEndOfLog()
        guard !directory.hasRecovery(record.lineage, epoch: record.epoch) else { return }
        guard let replica = directoryReplica, let takeover = record.takeovers.first, takeover.group == .directory,
            takeover.node == node, takeover.kept == replica.raft.lastIndex, record.lineage == lineage,
            replica.raft.isFrozen, replica.raft.term.epoch == record.epoch, var events = directory.events(of: record)
        else { throw .otherRecovery }
        for event in events { directory.apply(event) }
        events += directory.record(act, at: wall.milliseconds)
        let entry = DirectoryMachine.record(of: events, at: wall)
        guard entry.events.count <= 2 * Limits.payloadBytesMax else {
            throw RequestFailure(.invalid, .tooLarge, "\(record.takeovers.count) shards are too many for a recovery")
        }
        takeOver(replica, takeover, epoch: record.epoch, record: entry.encoded())
    }

    private func takeOver(_ replica: Replica, _ takeover: Takeover, epoch: UInt64, record: [UInt8]? = nil) {
        notice(
            "takes the shard over in a recovery", group: replica.group,
            detail: takeover.isComplete ? nil : "entries after \(takeover.kept) may be lost")
        let members = Configuration(voters: takeover.voters, learners: takeover.learners)
        step(replica) { raft, outputs in
            raft.takeOver(epoch: epoch, members: members, record: record, now: now, into: &outputs)
        }
    }

    /// Does what the directory's recoveries ask of this node.
    ///
    /// - Returns: false while a recovery is being decided. Its plan counts on this node's replicas, so none may be
    ///   created or given up.
    func followRecoveries(_ directory: DirectoryState) -> Bool {
        let isRepeated = directory.recoveries.last.map { $0.epoch < (directoryReplica?.raft.term.epoch ?? 0) } ?? false
        guard directory.lineage == lineage, !isRepeated else {
            return settings.broken.contains(.followDirectoryWhileFrozen)
        }
        let epochs = directory.recoveries.epochs
        for record in directory.recoveries {
            for takeover in record.takeovers where epochs[takeover.group] == record.epoch {
                let end = replica(takeover.group)?.raft.promise ?? groups.tombstones[takeover.group]?.promised
                guard (end?.term.epoch ?? 0) < record.epoch, let shard = directory.shard(takeover.group) else {
                    continue
                }
                if takeover.node == node {
                    if replica(shard.group) == nil { create(shard, as: .blank) }
                    if let replica = replica(shard.group) { takeOver(replica, takeover, epoch: record.epoch) }
                } else if let replica = replica(shard.group), directory.mayRetire(shard.group, on: node, knowing: .zero)
                {
                    // The members in its log are from before the recovery, whatever their index.
                    retire(replica)
                }
            }
        }
        return true
    }

    /// Names the groups that a recovery has frozen here, and that no record gives an owner yet.
    var recoveryProblem: Problem? {
        let frozen = activeReplicas.filter { $0.raft.leader == nil && $0.raft.isFrozen }
        guard !frozen.isEmpty, !lineage.isEmpty, let epochs = directory?.recoveries.epochs else { return nil }
        let waiting = frozen.filter { $0.raft.term.epoch > (epochs[$0.group] ?? 0) }.sorted { $0.group < $1.group }
        guard !waiting.isEmpty else { return nil }
        let names = Problem.list(waiting.map { $0.isShard ? $0.name : "directory" })
        return Problem(
            .recoveryUnfinished, nodes: lineage,
            "a recovery has given up \(Problem.list(nodes: lineage)) and frozen \(names), and is not finished")
    }
}

extension DirectoryState {
    fileprivate func hasRecovery(_ lost: [NodeID], epoch: UInt64) -> Bool {
        recoveries.last.map { $0.lineage == lost && $0.epoch >= epoch } ?? false
    }
}

extension RequestFailure {
    fileprivate static let otherRecovery = RequestFailure(
        .invalid, Failure.Code(.statusConflict), "the step does not fit this node: another recovery may be under way")
}
