internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// Takes requests about the cluster to the coordinator, and logs what `DirectoryMachine` and `ArchiveWatch` decide.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ request: ClusterRequest) {
        switch request {
        case .shardMap:
            // A node that is not in the directory it knows has an old directory, and may not know any kinds.
            let isMember = directory?.member(node) != nil
            respond(to: pending.origin, isMember ? .json(clusterMap(of: directory)) : .failed(.joining))
        case .replica(let inquiry): dispatch(pending, inquiry)
        case .status:
            guard let replica = coordinatingReplica(for: pending) else { return }
            // Until the founding commits, a status would report the oldest format.
            guard replica.directory.committed.isFounded, let status = clusterStatus() else {
                return reject(pending, .noOwner)
            }
            respondOnceConfirmed(.json(status), after: replica.applied, for: pending, in: replica)
        case .directory(let json):
            do throws(JSONError) { dispatch(pending, try DirectoryRequest(json: json)) } catch {
                // The coordinator may run a newer program that knows it.
                guard coordinatingReplica(for: pending) != nil else { return }
                reject(pending, .malformed("the directory command cannot be read: \(error)"))
            }
        }
    }

    private func dispatch(_ pending: OpenRequest, _ request: DirectoryRequest) {
        switch request {
        case .recovery(let step): dispatch(pending, step)
        case .change(var change):
            guard let replica = coordinatingReplica(for: pending) else { return }
            if case .registerKind(let name, _, _) = change.command, settings.taggedKinds.contains(name) {
                change.isTagged = true
            }
            decide(
                change.command, request: change.request, predecessor: change.predecessor, isTagged: change.isTagged,
                pending, replica)
        case .operatorLog(let request):
            if let replica = coordinatingReplica(for: pending) { answer(request, pending, replica) }
        case .archive(let request):
            if let replica = coordinatingReplica(for: pending) { answer(request, pending, replica) }
        }
    }

    /// The directory's replica, if this node is the coordinator. Otherwise the request is forwarded, queued or
    /// rejected.
    private func coordinatingReplica(for pending: OpenRequest) -> DirectoryReplica? {
        guard let replica = directoryReplica else {
            reject(pending, .noOwner)
            return nil
        }
        if replica.servingTerm != nil {
            // A founder that has not yet written its first entry knows nothing about a cluster.
            if replica.directory.newest.isFounded || pending.origin.caller == .announcement { return replica }
            enqueue(pending, in: replica)
        } else if let leader = replica.raft.leader, leader != node {
            forward(pending, to: .directory)
        } else {
            enqueue(pending, in: replica)
        }
        return nil
    }

    /// Proposes a change of the directory; the caller gets the map as it is then.
    /// - Parameter pending: nil for the coordinator's own plans.
    func decide(
        _ command: DirectoryCommand, request id: UniqueID? = nil, predecessor: NodeID? = nil, isTagged: Bool = false,
        _ pending: OpenRequest?, _ replica: DirectoryReplica
    ) {
        do throws(DirectoryRefusal) {
            let (events, request) = try replica.directory.decide(
                command, request: id, predecessor: predecessor, on: node, peers: peers, settings, runs: runs)
            record(events, for: request, isTagged: isTagged, pending, replica)
        } catch {
            if let pending { refuse(error, pending, replica) }
        }
    }

    private func answer(_ request: OperatorLogRequest, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        let directory = replica.directory
        switch request {
        case .recordAct(let act): record(directory.newest.record(act, at: wall.milliseconds), pending, replica)
        case .listActs:
            respondOnceConfirmed(.json(directory.newest.acts), after: directory.newestIndex, for: pending, in: replica)
        }
    }

    private func answer(_ request: ArchiveRequest, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        archiveWatch.watch(in: replica.servingTerm, archive: directory?.archiving.archive, now: now)
        let old = replica.directory.newest.archiving
        let result = archiveWatch.handle(request, to: old, now: now)
        let response = Response.json(result)
        // It needs no confirmation: what was archived once stays so.
        if case .archivePositions = request { return respond(to: pending.origin, response) }
        guard result.record != old else {
            return respondOnceConfirmed(response, after: replica.directory.newestIndex, for: pending, in: replica)
        }
        guard let (index, _) = propose(.archiveChanged(result.record), pending, replica) else { return }
        archiveWatch.proposed(result.record, replacing: old, now: now)
        respondOnceCommitted(response, at: index, for: pending, in: replica)
    }

    /// Proposes events that were decided on the newest state.
    /// - Parameter request: is logged even without events, so that a late copy of the request changes nothing either.
    func record(
        _ events: [DirectoryEvent], for request: String? = nil, isTagged: Bool = false, _ pending: OpenRequest?,
        _ replica: DirectoryReplica
    ) {
        guard !events.isEmpty || request != nil else {
            guard let pending else { return }
            // Nothing to do, judging by a state that may not be committed yet.
            return respondOnceConfirmed(
                .json(clusterMap()), after: replica.directory.newestIndex, for: pending, in: replica)
        }
        guard let (index, term) = propose(DirectoryEvents(events, isTagged: isTagged), for: request, pending, replica)
        else { return }
        if let pending { replica.callers.wait(forEntry: index, term, pending) }
    }

    /// - Returns: the entry; nil if the request was rejected.
    private func propose(
        _ events: DirectoryEvents, for request: String? = nil, _ pending: OpenRequest?, _ replica: DirectoryReplica
    )
        -> (LogIndex, Term)?
    {
        let record = DirectoryMachine.record(of: events, for: request, at: wall)
        switch replica.raft.propose(.record, record.encoded(), into: &replica.outputs) {
        case .appended(let index, let term):
            replica.directory.proposed(events, for: request, at: index)
            touch(replica)
            return (index, term)
        case .overloaded: if let pending { reject(pending, .overloaded) }
        case .notLeader, .transferring: if let pending { reject(pending, .moving) }
        }
        return nil
    }

    /// The refusal rests on a state that may not be committed yet. It waits for the commit, as a node may end because
    /// of it.
    private func refuse(_ refusal: DirectoryRefusal, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        let failure = RequestFailure(.invalid, Failure.Code(refusal.code), refusal.message)
        respondOnceConfirmed(.failed(failure), after: replica.directory.newestIndex, for: pending, in: replica)
    }

    // MARK: Documents

    /// With changes that are not committed, so only for a response that waits for their commit.
    func clusterMap() -> ClusterMap { clusterMap(of: directoryReplica?.directory.newest) }

    private func clusterMap(of state: DirectoryState?) -> ClusterMap {
        let replica = directoryReplica
        let directory = state ?? DirectoryState()
        let leaders = directory.shards.map { record -> UInt32 in
            if let replica = self.replica(record.group),
                replica.raft.leader != nil || replica.raft.configuration.voters.contains(node)
            {
                return replica.raft.leader?.rawValue ?? 0
            }
            if let leader = coordinator.leader(of: record.group) { return leader.rawValue }
            return router.route(to: record.group, now: now, where: peers.isInReach)?.rawValue ?? 0
        }
        return ClusterMap(
            cluster: cluster, node: node, directoryIndex: replica?.applied.rawValue ?? 0,
            members: directory.members, kinds: directory.kinds, owners: leaders,
            pausedEffects: directory.pausedEffects, lineage: directory.recoveries.last?.lineage, problems: problems)
    }
}

extension Request {
    /// A client's request to the directory. In an audit record, the name in the client's certificate replaces the
    /// caller that it claims.
    static func directory(_ json: [UInt8], from caller: String?) -> Request {
        guard case .operatorLog(.recordAct(var act))? = try? DirectoryRequest(json: json) else {
            return .cluster(.directory(json))
        }
        act.caller = caller
        return DirectoryRequest.operatorLog(.recordAct(act: act)).request
    }
}
