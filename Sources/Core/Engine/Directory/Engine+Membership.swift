package import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Announces this node to the directory, and creates and retires replicas as `Membership` decides.
extension Engine {
    // MARK: Announcing

    /// Makes this node the first of a new cluster. Called once in a cluster's life, with a blank file.
    package func found(name: String, address: NodeAddress) {
        createDirectory(name: name, configuration: Configuration(voters: [node]))
        membership.announceFounding(name: name, address: address)
    }

    /// Makes this node a member that the directory has already accepted: its replica of the directory starts blank.
    public func adopt(name: String) { createDirectory(name: name, configuration: .none) }

    private func createDirectory(name: String, configuration: Configuration) {
        disk.batch.adoptCluster(cluster, node: node, name: name)
        let descriptor = GroupDescriptor(group: .directory, kind: "", number: 0, configuration: configuration)
        disk.batch.createGroup(descriptor)
        start(RecoveredGroup(descriptor: descriptor, log: .newborn(configuration), shard: .newborn))
    }

    /// Reports to the directory that this node's process has started; repeated until the directory knows.
    package func announceStart(address: NodeAddress) { membership.announceStart(address: address) }

    /// Call it with each tick.
    func announce() {
        guard membership.isAnnouncing, let replica = directoryReplica else { return }
        let isUnfounded =
            replica.servingTerm != nil && !replica.directory.newest.isFounded
            && replica.raft.configuration.voters == [node]
        guard let command = membership.dueAnnouncement(now: now, isUnfounded: isUnfounded),
            let body = try? JSON.encode(command)
        else { return }
        let pending = OpenRequest(request: .cluster(.directory(body)), origin: .announcement, arrived: now)
        if replica.raft.leader != nil {
            membership.announcementSent(now: now)
            dispatch(pending)
        } else if let peer = randomPeerInReach() {
            // The directory's leader may not know this node's address yet. Then neither reaches the other, and only a
            // third node can pass the message on.
            membership.announcementSent(now: now)
            forward(pending, to: peer, of: .directory)
        }
    }

    func announced(_ response: Response) {
        switch response {
        case .document: membership.endAnnouncement()
        case .failed(let failure) where failure.outcome == .invalid:
            fail(failure.failure.message, failure.failure.code.refusal == .removedNode ? .removed : .refused)
        default: break
        }
    }

    func sendZone(to peer: NodeID) { post(.zone(own: settings.ownZone), to: peer) }

    /// Whether this node takes part: it knows its cluster and the directory has recorded its start.
    public var isReady: Bool {
        guard !membership.isAnnouncing, let directory else { return false }
        return directory.isFounded && directory.member(node) != nil
    }

    /// Whether the cluster still has a format that this program does not write. Then this node serves no shard and
    /// stores no state, because a member may be unable to read what it would write.
    var needsMigration: Bool { directory.map { $0.isFounded && $0.formatFloor < FormatVersion.oldest } ?? false }

    /// A coordinator of the previous release raises the floor only while all members are up.
    var migrationProblem: Problem? {
        guard needsMigration, let floor = directory?.formatFloor else { return nil }
        var problem = Problem(
            .kindUnserved, nodes: [node],
            "node \(node) serves no shard until the cluster has risen from format \(floor) to \(FormatVersion.oldest)")
        problem.advice = Self.migrationAdvice
        return problem
    }

    private static let migrationAdvice =
        "Start or remove the members that are down, and upgrade those that run a release before 0.11. Or start this "
        + "node with 0.11 again, and run `holdfast cluster finalize` when all members are up."

    /// Asks the coordinator to raise the floor.
    func migrateFormat() {
        guard needsMigration else { return }
        notice(
            "raises the cluster to format \(FormatVersion.oldest) before it serves shards",
            detail: "If this line repeats: " + Self.migrationAdvice)
        let command = DirectoryMachine.encode(DirectoryCommand.finalizeFormat(floor: FormatVersion.oldest))
        dispatch(OpenRequest(request: .cluster(.directory(command)), origin: .none, arrived: now))
    }

    // MARK: Following the directory

    /// The directory has changed, or was restored: update routes, peers and replicas.
    func directoryChanged() {
        guard membership.isRestored, let replica = directoryReplica else { return }
        let directory = replica.directory.committed
        membership.follow(directory)
        reviewEverything()
        router.broken = settings.broken
        router.follow(directory)
        followMembers(directory)
        if membership.isCurrent(applied: replica.applied, lastIndex: replica.raft.lastIndex),
            followRecoveries(directory)
        {
            for shard in directory.shards { follow(shard, in: directory) }
        }
        if directory.member(node)?.status == .removed {
            fail(
                "this node (\(node)) has been removed from the cluster; its data is kept. To bring the machine back, "
                    + "start it with an empty data directory: it joins as a new node",
                .removed)
        }
    }

    /// The directory or a member's program has changed, which may concern every replica and the plan.
    func reviewEverything() {
        groups.isFullSweepDue = true
        coordinator.wake()
    }

    private func follow(_ shard: ShardRecord, in directory: DirectoryState) {
        if let replica = replica(shard.group) {
            if replica.readRaft({ membership.mustRetire($0, of: shard, in: directory) }) { retire(replica) }
        } else if let creation = membership.creation(of: shard, wasRetired: groups.tombstones[shard.group] != nil) {
            create(shard, as: creation)
        }
    }

    /// The new replica keeps the term, vote and promise of one that was retired here, so that it cannot vote twice.
    func create(_ shard: ShardRecord, as creation: Membership.Creation) {
        let configuration = creation == .firstVoter ? Configuration(voters: shard.initialVoters) : .none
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
        if creation == .firstVoter, shard.preferredLeader == node, let replica = replica(shard.group) {
            replica.campaigns = Self.campaignsMax
        }
    }

    /// The others may learn of the shard slightly later, and cannot vote before that. So it asks a few times.
    private static let campaignsMax = 10

    func campaignIfNewborn(_ replica: Replica) {
        guard replica.campaigns > 0 else { return }
        guard replica.raft.leader == nil, replica.raft.lastIndex == .zero else { return replica.campaigns = 0 }
        replica.campaigns -= 1
        step(replica) { raft, outputs in raft.standAsFirst(now: now, into: &outputs) }
    }

    func retire(_ replica: Replica) {
        notice("removes its replica", group: replica.group)
        abandonReads(of: replica.group)
        groups.remove(replica)
        failCallers(of: replica)
        groups.tombstones[replica.group] = Tombstone(
            group: replica.group, term: replica.raft.term, vote: replica.raft.vote, promised: replica.raft.promise)
        disk.batch.retireGroup(replica.group)
        if let shard = replica.asShard?.shard { outputs.discardedShards.append(shard) }
    }
}
