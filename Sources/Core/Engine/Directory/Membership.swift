public import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// This node as a member: decides when it may follow the directory, and what it must still report to it.
struct Membership {
    /// Whether all replicas are known: before, the directory could refer to groups without one.
    private(set) var isRestored = false
    /// Where the directory's log ended on disk at the start: earlier states of the directory may be out of date.
    private(set) var restoredThrough = LogIndex.zero
    /// What the directory must still learn of this node.
    fileprivate var announcement: Announcement?
    /// This process's start, which is announced again if a recovery loses it.
    fileprivate var start: DirectoryCommand?
    fileprivate var recoveriesSeen = 0
    /// Follow the directory again with the next tick: an obstacle is gone.
    var isFollowDue = false
    /// The zones that peers have reported; a nil value means no zone.
    fileprivate var zones: [NodeID: Zone?] = [:]

    /// - Returns: whether that is news.
    mutating func heard(_ zone: Zone?, from peer: NodeID) -> Bool {
        zones.updateValue(zone, forKey: peer) != .some(zone)
    }

    mutating func restored(through index: LogIndex) {
        isRestored = true
        restoredThrough = index
    }
}

/// What this node reports to the directory until the directory has it.
private struct Announcement {
    var command: DirectoryCommand
    var sent: Instant?
}

extension Engine {
    /// Makes this node the first of a new cluster. Called once in a cluster's life, with a blank file.
    public func found(name: String, address: NodeAddress) {
        createDirectory(name: name, configuration: Configuration(voters: [node]))
        let command = DirectoryCommand.found(
            cluster: cluster, file: identity.file, name: name, address: address, startCounter: identity.starts.count,
            process: identity.starts.process)
        membership.announcement = Announcement(command: command)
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
    public func announceStart(address: NodeAddress) {
        let start = DirectoryCommand.started(
            node: node, file: identity.file, startCounter: identity.starts.count, process: identity.starts.process,
            address: address)
        membership.start = start
        membership.announcement = Announcement(command: start)
    }

    private func announceStartIfLost(in directory: DirectoryState) {
        guard exchange(&membership.recoveriesSeen, with: directory.recoveries.count) < directory.recoveries.count,
            let start = membership.start, let member = directory.member(node),
            member.startCounter < identity.starts.count
        else { return }
        membership.announcement = Announcement(command: start)
    }

    /// A founder that was killed before its first entry was durable founds its cluster again: no other node can know of
    /// it.
    private func refounding(_ command: DirectoryCommand, _ replica: DirectoryReplica) -> DirectoryCommand {
        guard case .started(let node, let file, let startCounter, let process, let address) = command,
            node == NodeID(1), replica.servingTerm != nil, !replica.directory.newest.isFounded,
            replica.raft.configuration.voters == [node]
        else { return command }
        return .found(
            cluster: cluster, file: file, name: identity.name ?? "", address: address, startCounter: startCounter,
            process: process)
    }

    func announce() {
        guard let item = membership.announcement, item.sent.map({ now - $0 > .seconds(1) }) ?? true,
            let replica = directoryReplica, let body = try? JSON.encode(refounding(item.command, replica))
        else { return }
        let pending = OpenRequest(request: .cluster(.directory(body)), origin: .announcement, arrived: now)
        if replica.raft.leader != nil {
            membership.announcement!.sent = now
            dispatch(pending)
        } else if let peer = reachablePeers.randomElement(using: &generator) {
            // The directory's leader may not know this node's address yet. Then neither reaches the other, and only a
            // third node can pass the message on.
            membership.announcement!.sent = now
            forward(pending, to: peer, of: .directory)
        }
    }

    private var reachablePeers: [NodeID] { peers.order.filter(peers.isInReach) }

    func announced(_ response: Response) {
        switch response {
        case .document: membership.announcement = nil
        case .failed(let failure) where failure.outcome == .invalid:
            fail(failure.failure.message, failure.failure.code.refusal == .removedNode ? .removed : .refused)
        default: break
        }
    }

    private var ownZone: Zone? { settings.zone.map { Zone(name: $0, isPreferred: $0 == settings.preferredZone) } }

    func sendZone(to peer: NodeID) { post(.zone(own: ownZone), to: peer) }

    /// Events for the reachable members that run with another zone than the directory has.
    func zoneChanges(_ directory: DirectoryState) -> [DirectoryEvent] {
        let named = reachablePeers.compactMap { peer in membership.zones[peer].map { (peer, $0) } }
        return ([(node, ownZone)] + named).compactMap { directory.zoneChange(of: $0, to: $1, at: wall.milliseconds) }
    }

    /// Whether this node takes part: it knows its cluster and the directory has recorded its start.
    public var isReady: Bool {
        guard membership.announcement == nil, let directory else { return false }
        return directory.isFounded && directory.member(node) != nil
    }

    /// The directory has changed, or was restored: update routes, peers and replicas.
    func directoryChanged() {
        guard membership.isRestored, let directory = directoryReplica?.directory.committed else { return }
        membership.isFollowDue = false
        reviewEverything()
        router.broken = settings.broken
        router.follow(directory)
        followMembers(directory)
        announceStartIfLost(in: directory)
        if isDirectoryCurrent, followRecoveries(directory) {
            for shard in directory.shards { follow(shard, in: directory) }
        }
        if directory.member(node)?.status == .removed {
            fail(
                "this node (\(node)) has been removed from the cluster; its data is kept. To bring the machine back, "
                    + "start it with an empty folder: it joins as a new node",
                .removed)
        }
    }

    /// The directory or a member's program has changed, which may concern every replica and the plan.
    func reviewEverything() {
        groups.isFullSweepDue = true
        coordinator.isAtRest = false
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
        // A first voter may learn of the shard only when it is about to be replaced. The group needs its vote until then.
        guard shard.replicas.contains(node) || (isBornHere && shard.reported.voters.contains(node)) else { return }
        create(shard, isBornHere: isBornHere)
    }

    /// A replica of a new shard starts with the shard's first members. One that joins later, or that was here before
    /// and was given up, starts blank and learns them from the log (hazard removed-server).
    func create(_ shard: ShardRecord, isBornHere: Bool) {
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
            replica.campaigns = Self.campaignsMax
        }
    }

    /// The others may learn of the shard a moment later, and cannot vote before that. So it asks a few times.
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
