internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastRaft

/// This node as a member of the cluster: decides what it must tell the directory, and which replicas it should have.
///
/// A process is first *restoring*, while it builds its replicas from the journal. Then it is *announcing*: it repeats
/// an *announcement* of its start, or of the cluster's founding, until the directory has recorded it. From the end of
/// the restoring on, it *follows* the directory: it creates the replicas that the directory asks for, and *retires*
/// those that it has given up.
///
/// - Replicas are created and retired only by a directory that is at least as new as the one that created the present
///   ones (`isCurrent`).
/// - Except in a recovery, a replica is retired only after its group has removed it, and never while it leads
///   (`mustRetire`).
/// - A replica that was retired here never starts from its group's first members again (`creation`; hazard
///   removed-server).
/// - A start that a recovery has lost is announced again (`follow`).
struct Membership {
    /// How a new replica learns its group's members.
    enum Creation {
        /// It is one of the shard's first voters, and starts with those.
        case firstVoter
        /// It joins later, or was here before. It starts blank, and learns them from the log.
        case blank
    }

    private let node: NodeID
    private let cluster: UniqueID
    private let identity: FileIdentity
    private let broken: BrokenRules

    /// Whether all replicas are known: before, the directory could refer to groups without one.
    private(set) var isRestored = false
    /// Where the directory's log ended on disk at the start: earlier states of the directory may be out of date.
    private var restoredThrough = LogIndex.zero
    /// Whether to follow the directory again with the next tick, because an obstacle is gone.
    private(set) var isFollowDue = false
    /// What the directory must still learn of this node, and when it was last sent.
    private var announcement: (command: DirectoryCommand, sent: Instant?)?
    /// This process's start.
    private var start: DirectoryCommand?
    private var recoveriesSeen = 0
    /// The zones that peers have reported; a nil value means no zone.
    private var zones: [NodeID: Zone?] = [:]

    private static let announcementInterval = Span.seconds(1)

    init(node: NodeID, cluster: UniqueID, identity: FileIdentity, broken: BrokenRules) {
        self.node = node
        self.cluster = cluster
        self.identity = identity
        self.broken = broken
    }

    /// - Parameter index: the last entry of the directory's log.
    mutating func restored(through index: LogIndex) {
        isRestored = true
        restoredThrough = index
    }

    // MARK: Announcing

    var isAnnouncing: Bool { announcement != nil }

    mutating func announceFounding(name: String, address: NodeAddress) {
        announcement = (founding(name: name, address: address), nil)
    }

    mutating func announceStart(address: NodeAddress) {
        let command = DirectoryCommand.started(
            node: node, file: identity.file, startCounter: identity.starts.count, process: identity.starts.process,
            address: address)
        start = command
        announcement = (command, nil)
    }

    /// The announcement, if it is time to send it. Call `announcementSent` if there is a node to send it to.
    ///
    /// A founder that was killed before its first entry was durable founds its cluster again: no other node can know of
    /// it.
    /// - Parameter isUnfounded: whether this node alone leads a directory that has no cluster yet.
    func dueAnnouncement(now: Instant, isUnfounded: Bool) -> DirectoryCommand? {
        guard let (command, sent) = announcement, sent.map({ now - $0 > Self.announcementInterval }) ?? true else {
            return nil
        }
        guard isUnfounded, node == NodeID(1), case .started(_, _, _, _, let address) = command else { return command }
        return founding(name: identity.name ?? "", address: address)
    }

    mutating func announcementSent(now: Instant) {
        assert(isAnnouncing, "nothing was due")
        announcement?.sent = now
    }

    /// The directory has recorded it.
    mutating func endAnnouncement() { announcement = nil }

    private func founding(name: String, address: NodeAddress) -> DirectoryCommand {
        .found(
            cluster: cluster, file: identity.file, name: name, address: address, startCounter: identity.starts.count,
            process: identity.starts.process)
    }

    // MARK: Zones

    /// - Returns: whether that is news.
    mutating func heard(_ zone: Zone?, from peer: NodeID) -> Bool {
        zones.updateValue(zone, forKey: peer) != .some(zone)
    }

    /// For the coordinator: events for the reachable members that run with another zone than the directory has.
    func zoneChanges(in directory: DirectoryState, own: Zone?, _ peers: Peers, at wall: WallTime) -> [DirectoryEvent] {
        let named = peers.inReach.compactMap { peer in zones[peer].map { (peer, $0) } }
        return ([(node, own)] + named).compactMap { directory.zoneChange(of: $0, to: $1, at: wall.milliseconds) }
    }

    // MARK: Following the directory

    mutating func followWithNextTick() { isFollowDue = true }

    /// The committed directory has changed, or `isFollowDue`.
    mutating func follow(_ directory: DirectoryState) {
        assert(isRestored, "a replica would be created beside the one in the journal")
        isFollowDue = false
        guard exchange(&recoveriesSeen, with: directory.recoveries.count) < directory.recoveries.count, let start,
            let member = directory.member(node), member.startCounter < identity.starts.count
        else { return }
        announcement = (start, nil)
    }

    /// After a start, the directory is applied again from an old commit index on. Until it is current, it could give up
    /// replicas that a later entry in its log asks for.
    func isCurrent(applied: LogIndex, lastIndex: LogIndex) -> Bool {
        broken.contains(.followOldDirectory) || applied >= min(restoredThrough, lastIndex)
    }

    /// - Parameter raft: this node's replica of the shard.
    func mustRetire(_ raft: RaftGroup, of shard: ShardRecord, in directory: DirectoryState) -> Bool {
        // After a start from a checkpoint, the index may be that of the checkpoint, later than the change itself.
        // This matters only to a replica that believes it is a member.
        let known = raft.configuration.contains(node) ? raft.configurationIndex : .zero
        let isGivenUp =
            directory.mayRetire(shard.group, on: node, knowing: known)
            || (broken.contains(.giveUpWhileMember) && !shard.replicas.contains(node))
        return isGivenUp && raft.role != .leader
    }

    /// For a shard without a replica here; nil if it needs none.
    func creation(of shard: ShardRecord, wasRetired: @autoclosure () -> Bool) -> Creation? {
        let isFirstVoter = shard.initialVoters.contains(node) && (!wasRetired() || broken.contains(.bornAgain))
        // A first voter may learn of the shard only when it is about to be replaced. The group needs its vote until
        // then.
        guard shard.replicas.contains(node) || (isFirstVoter && shard.reported.voters.contains(node)) else {
            return nil
        }
        return isFirstVoter ? .firstVoter : .blank
    }
}

extension EngineSettings {
    var ownZone: Zone? { zone.map { Zone(name: $0, isPreferred: $0 == preferredZone) } }
}
