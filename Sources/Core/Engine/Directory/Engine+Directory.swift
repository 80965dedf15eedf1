internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Requests about the cluster, and following the directory.
extension Engine {
    func dispatch(_ pending: Pending, _ request: ClusterRequest) {
        switch request {
        case .shardMap:
            // A node that is not in the directory it knows has an old directory, and may not know any kinds.
            let isMember = directory?.member(node) != nil
            respond(to: pending.origin, isMember ? .document(clusterMap()) : .failed(.joining))
        case .openSession:
            respond(to: pending.origin, .failed(RequestFailure(.invalid, .malformed, "sessions need not be opened")))
        case .replica(let inquiry): dispatch(pending, inquiry)
        case .status, .directory:
            guard let replica = directoryReplica else { return respond(to: pending.origin, .failed(.noOwner)) }
            if replica.servingTerm == nil {
                if let leader = replica.raft.leader, leader != node {
                    return forward(pending, to: .directory)
                }
                return enqueue(pending, in: replica)
            }
            // A founder that has not yet written its first entry knows nothing about a cluster.
            guard replica.directory!.newest.isFounded || pending.origin.caller == .announcement else {
                return enqueue(pending, in: replica)
            }
            answerAsCoordinator(pending, request, replica)
        }
    }

    private func answerAsCoordinator(_ pending: Pending, _ request: ClusterRequest, _ replica: Replica) {
        guard case .directory(let body) = request else {
            guard let status = clusterStatus() else { return respond(to: pending.origin, .failed(.noOwner)) }
            return hold(.document(encode(status)), after: replica.applied, for: pending, in: replica)
        }
        do {
            decide(try JSON.decode(DirectoryCommand.self, from: body), pending, replica)
        } catch {
            respond(
                to: pending.origin,
                .failed(RequestFailure(.invalid, .malformed, "the directory command cannot be read: \(error)")))
        }
    }

    /// Proposes a change of the directory; the caller gets the map as it is then.
    func decide(_ command: DirectoryCommand, _ pending: Pending, _ replica: Replica) {
        do throws(DirectoryRefusal) {
            try checkReaders(of: command, replica.directory!.newest)
            guard
                let decision = try replica.directory!.decide(
                    command, wall: wall, format: settings.formats.upperBound,
                    runs: { [self] kind, peer in runs(kind, on: peer) })
            else {
                // Nothing to do, judging by a state that may not be committed yet.
                return hold(
                    .document(clusterMap()), after: replica.directory!.newestIndex, for: pending, in: replica)
            }
            switch replica.raft.propose(.record, decision.payload, into: &replica.outputs) {
            case .appended(let index, let term):
                replica.directory!.proposed(decision.state, at: index)
                replica.callers.wait(forEntry: index, term, pending)
                touch(replica)
            case .overloaded: respond(to: pending.origin, .failed(.overloaded))
            case .notLeader, .transferring: respond(to: pending.origin, .failed(.moving))
            }
        } catch {
            // Refused on the basis of a state that may not be committed yet. The answer waits for the commit, as a node
            // may end because of it.
            let failure = RequestFailure(.invalid, Failure.Code(error.code), error.message)
            hold(.failed(failure), after: replica.directory!.newestIndex, for: pending, in: replica)
        }
    }

    /// A format is finalized only when every member is up and can read it: a committed entry that a member cannot read
    /// ends that member.
    private func checkReaders(of command: DirectoryCommand, _ directory: DirectoryState) throws(DirectoryRefusal) {
        guard case .finalizeFormat(let floor) = command, floor > max(directory.formatFloor, FormatVersion.oldest) else {
            return
        }
        var holdouts: [String] = []
        for member in directory.members where member.id != node && member.status != .removed {
            guard let link = peers[member.id], link.isConnected, !link.isSuspected else {
                holdouts.append("node \(member.id) is away")
                continue
            }
            if UInt32(link.version) < floor { holdouts.append("node \(member.id) runs an older program") }
        }
        guard !holdouts.isEmpty else { return }
        throw DirectoryRefusal(
            .formatHoldout,
            "format \(floor) cannot be finalized: \(holdouts.joined(separator: ", ")). Upgrade what is older, and start or remove what is away"
        )
    }

    /// Raises the floor of a cluster that still has the format of release 0.1, which this program does not write. Members
    /// that run release 0.2 then write the newer format too.
    func migrateFormat() {
        guard let directory, directory.isFounded, directory.formatFloor < FormatVersion.oldest else { return }
        let command = encode(DirectoryCommand.finalizeFormat(floor: FormatVersion.oldest))
        dispatch(Pending(request: .cluster(.directory(command)), origin: .none, hops: 0, arrived: now))
    }

    // MARK: Documents

    func clusterMap() -> [UInt8] {
        let replica = directoryReplica
        let directory = replica?.directory?.newest ?? DirectoryState()
        let owners = directory.shards.map { record -> UInt32 in
            if let replica = self.replica(record.group) { return replica.raft.leader?.rawValue ?? 0 }
            if let standing = coordinator.standings[record.group] { return standing.report.leader.rawValue }
            return router.hints[record.group]?.rawValue ?? record.preferredLeader?.rawValue ?? 0
        }
        return encode(
            ClusterMap(
                cluster: cluster, node: node, directoryIndex: replica?.applied.rawValue ?? 0,
                members: directory.members, kinds: directory.kinds, owners: owners,
                pausedEffects: directory.pausedEffects))
    }

    private func encode(_ value: some Encodable) -> [UInt8] {
        do { return try JSON.encode(value) } catch {
            preconditionFailure("\(type(of: value)) cannot be written as JSON: \(error)")
        }
    }

    // MARK: Following

    /// The directory has changed, or was restored: update routes, peers and replicas.
    func directoryChanged() {
        guard membership.isRestored, let directory = directoryReplica?.directory?.committed else { return }
        membership.isFollowDue = false
        router.kinds = [:]
        for kind in directory.kinds { router.kinds[kind.name] = kind }
        for shard in directory.shards {
            router.replicas[shard.group] =
                shard.replicas + shard.reported.voters.filter { !shard.replicas.contains($0) }
        }
        followMembers(directory)
        if isDirectoryCurrent { for shard in directory.shards { follow(shard, in: directory) } }
        if directory.member(node)?.status == .removed {
            fail(
                "this node (\(node)) has been removed from the cluster; its data is kept. To bring the machine back, "
                    + "start it with an empty folder: it joins as a new node",
                .removed)
        }
    }

    func followMembers(_ directory: DirectoryState) {
        let others = directory.members.filter { $0.id != node && $0.status != .removed }
        var addresses = others.map { EngineOutputs.PeerAddress(node: $0.id, address: address(of: $0)) }
        // A new node, or one that was killed early, applies the directory from its first entry on. Nodes that are not
        // in it yet, perhaps its leader, were named by the nodes that accepted this one, or have dialed it. Keep them:
        // without an answer from here the directory would not advance.
        var strangers: [NodeID: String] = [:]
        for known in peers.addresses { strangers[known.node] = known.address }
        for peer in peers.identities.values { strangers[peer.node] = peer.address }
        for peer in strangers.keys.sorted() where directory.member(peer) == nil {
            addresses.append(EngineOutputs.PeerAddress(node: peer, address: strangers[peer]!))
        }
        for address in addresses where peers[address.node] == nil { peers.add(address.node) }
        if addresses != peers.addresses {
            peers.addresses = addresses
            outputs.peers = addresses
        }
    }

    /// The address from the newer start counts: the member's own, until the directory has it as well.
    private func address(of member: Member) -> String {
        guard let known = peers.identities[member.id], known.start > member.startCounter else {
            return member.address.description
        }
        return known.address
    }

    /// Whether the applied directory is as new as the one that created this node's replicas. After a start it is
    /// applied again from an old commit index on, and could give up replicas that a later entry in the log asks for.
    private var isDirectoryCurrent: Bool {
        guard let replica = directoryReplica else { return false }
        return settings.broken.contains(.followOldDirectory)
            || replica.applied >= min(membership.restoredThrough, replica.raft.lastIndex)
    }

    private func follow(_ shard: ShardRecord, in directory: DirectoryState) {
        if let replica = replica(shard.group) {
            // After a start from a checkpoint, the index may be that of the checkpoint, later than the change itself.
            // This matters only to a replica that believes it is a member.
            let isMember = replica.raft.configuration.contains(node)
            let known = isMember ? replica.raft.configurationIndex : .zero
            if directory.mayRetire(shard.group, on: node, knowing: known)
                || (settings.broken.contains(.giveUpWhileMember) && !shard.replicas.contains(node)),
                replica.raft.role != .leader
            {
                retire(replica)
            }
            return
        }
        let isBornHere =
            shard.initialVoters.contains(node)
            && (groups.tombstones[shard.group] == nil || settings.broken.contains(.bornAgain))
        guard shard.replicas.contains(node) || (isBornHere && shard.reported.index == .zero) else { return }
        create(shard, isBornHere: isBornHere)
    }

    /// A replica of a new shard starts with the shard's first members. One that joins later, or that was here before
    /// and was given up, starts blank and learns them from the log (hazard removed-server).
    private func create(_ shard: ShardRecord, isBornHere: Bool) {
        let configuration = isBornHere ? Configuration(voters: shard.initialVoters) : .none
        let descriptor = GroupDescriptor(
            group: shard.group, kind: shard.kind, number: shard.number, configuration: configuration)
        disk.batch.createGroup(descriptor)
        let tombstone = settings.broken.contains(.forgetTombstone) ? nil : groups.tombstones[shard.group]
        groups.tombstones[shard.group] = nil
        var log = RestoredLog.newborn(configuration)
        log.term = tombstone?.term ?? .zero
        log.vote = tombstone?.vote
        log.promised = settings.broken.contains(.forgetPromise) ? nil : tombstone?.promised
        start(RecoveredGroup(descriptor: descriptor, log: log, shard: .newborn))
        // A new shard has no leader. The preferred one stands at once instead of waiting for an election time-out.
        if isBornHere, shard.preferredLeader == node, let replica = replica(shard.group) {
            replica.leaders.campaigns = Self.campaignsMax
        }
    }

    /// The others may learn of the shard a moment later, and cannot vote before that. So it asks a few times.
    private static let campaignsMax = 10

    func campaignForNewborn() {
        for replica in replicas where replica.leaders.campaigns > 0 {
            guard replica.raft.leader == nil, replica.raft.lastIndex == .zero else {
                replica.leaders.campaigns = 0
                continue
            }
            replica.leaders.campaigns -= 1
            step(replica) { raft, outputs in raft.standAsFirst(now: now, into: &outputs) }
        }
    }

    private func retire(_ replica: Replica) {
        notice("gives up its replica", group: replica.group)
        abandonReads(of: replica.group)
        groups.remove(replica)
        letGo(of: replica)
        groups.tombstones[replica.group] = Tombstone(
            group: replica.group, term: replica.raft.term, vote: replica.raft.vote, promised: replica.raft.promise)
        disk.batch.retireGroup(replica.group)
    }
}
