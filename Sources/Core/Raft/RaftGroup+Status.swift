public import HoldfastPrimitives

/// What the shell can read of a group's state.
extension RaftGroup {
    /// The members by the newest configuration in the log, committed or not.
    public var configuration: Configuration { configurations.current }
    /// The entry that set `configuration`. A change is done when it is committed.
    public var configurationIndex: LogIndex { configurations.currentIndex }
    public var lastIndex: LogIndex { log.last.index }
    public var lastTerm: Term { log.last.term }
    var lastPosition: LogPosition { LogPosition(term: log.last.term, index: log.last.index) }
    /// What to pass as `promised` to a later replica of the group on this node, if this one is given up. Nil if there
    /// was no entry.
    public var promise: LogPosition? {
        guard log.last.index > .zero else { return promised }
        return max(promised ?? lastPosition, lastPosition)
    }
    /// The log is durable on this node up to here.
    public var durableIndex: LogIndex { durability.index }
    /// Entries after this one, up to `lastIndex`, are in memory.
    public var windowBase: LogIndex { log.base.index }
    /// Payload bytes and overhead of the entries in memory.
    public var windowBytes: Int { log.bytes }
    /// A running total of the payload bytes that were appended to the log.
    package var appendedBytes: Int { log.appendedBytes }
    /// Read it when a batch with every output so far is submitted.
    public var persistencePoint: PersistencePoint { durability.point(lastIndex: log.last.index) }
    /// To whom leadership is being handed over.
    public var transferTarget: NodeID? { transfer?.target }

    /// Whether this node is the leader and an entry of its own term is committed (Raft §8): only then does it know what
    /// is committed, and may answer.
    public var isServing: Bool { role == .leader && (commit >= termStart || isBroken(.serveBeforeOwnTerm)) }

    package var isSoleVoter: Bool { isVoter && configuration.voters.count == 1 }

    /// Whether a test has broken this rule.
    func isBroken(_ rule: BrokenRules) -> Bool { settings.broken.contains(rule) }

    /// When `tick` must be called next.
    public var deadline: Instant {
        if role == .leader {
            guard areTimersArmed else { return Instant(nanoseconds: .min) }
            if isQuiescent { return .distantFuture }
            return min(heartbeatDeadline, quorumDeadline, transfer?.deadline ?? .distantFuture)
        }
        // A node that cannot campaign does not know yet whether its leader is idle, as that message may be lost.
        return isQuiescent || (!mayCampaign && leaderToAsk == nil) ? .distantFuture : electionDeadline
    }

    /// The leader, or a lost one that can be reached again.
    var leaderToAsk: NodeID? {
        leader ?? lostLeader.flatMap { lost in peers.contains { $0.node == lost && !$0.isLost } ? lost : nil }
    }

    /// How far each peer is, sorted by node. Empty unless this node leads.
    public var progress: [PeerProgress] {
        guard role == .leader else { return [] }
        return peers.map { peer in
            PeerProgress(
                node: peer.node, isLearner: peer.isLearner, matching: peer.match, isActive: peer.isRecentlyActive)
        }
    }

    /// The term of the entry at `index`; nil outside of `windowBase ... lastIndex`.
    public func term(at index: LogIndex) -> Term? { log.term(at: index) }
    /// The chained checksum of the entry at `index`; nil outside of `windowBase ... lastIndex`.
    public func checksum(at index: LogIndex) -> UInt64? { log.checksum(at: index) }
    /// The entry at `index`. Trap: outside of the window.
    public func entry(at index: LogIndex) -> Entry { log[index] }
    /// The entries `from ... through`, for applying. Trap: outside of the window.
    public func entries(from: LogIndex, through: LogIndex) -> [Entry] { log.slice(from: from, through: through) }

    /// The entry after `index`, if it is committed. Mutating, as a caller would otherwise copy the whole group.
    package mutating func committedEntry(after index: LogIndex) -> Entry? { index < commit ? log[index.next] : nil }

    /// What a checkpoint of the state as of `index` must carry; nil outside of `windowBase ... lastIndex`.
    public func snapshotPoint(at index: LogIndex) -> SnapshotPoint? {
        guard let term = log.term(at: index), let checksum = log.checksum(at: index) else { return nil }
        return SnapshotPoint(
            index: index, term: term, checksum: checksum, configuration: configurations.configuration(at: index))
    }

    /// How entries flow to one peer, for a trace.
    package func flow(to peer: NodeID) -> String {
        guard let slot = peers.slot(of: peer) else { return "no member" }
        let peer = peers[slot]
        return "\(peer.flow), next \(peer.next)" + (peer.isPaused ? ", probe out" : "")
            + (peer.isLoading ? ", loading" : "")
            + (peer.isSnapshotAsked ? ", checkpoint asked" : "") + (peer.isLost ? ", lost" : "")
            + (peer.bulkThrough > .zero ? ", bulk through \(peer.bulkThrough)" : "")
            + ", \(peer.stalledHeartbeats) heartbeats without progress"
    }

    // MARK: For the exhaustive search

    /// Everything that decides what the group does next, as numbers: groups with equal fingerprints behave alike.
    /// Without instants and the generator, which only decide when.
    package func fingerprint(into numbers: inout [UInt64]) {
        numbers += [term.rawValue, UInt64(vote?.rawValue ?? 0), UInt64(leader?.rawValue ?? 0), number(of: role)]
        numbers += [
            log.base.index.rawValue, log.last.index.rawValue, log.last.checksum, commit.rawValue, applied.rawValue,
        ]
        numbers += [durability.index.rawValue, durability.sequence - durability.durableSequence]
        numbers += [matched.rawValue, acknowledged.rawValue, termStart.rawValue, configurations.currentIndex.rawValue]
        numbers.append(UInt64(lostLeader?.rawValue ?? 0))
        numbers.append(
            flags([isQuiescent, owesAcknowledgement, areTimersArmed, isVoter, transfer != nil, isWritingVote]))
        for peer in peers {
            numbers += [
                UInt64(peer.node.rawValue), peer.match.rawValue, peer.next.rawValue, UInt64(peer.stalledHeartbeats),
            ]
            numbers.append(
                flags([
                    peer.isPaused, peer.isActive, peer.wasActive, peer.isLost, peer.ballot == .granted,
                    peer.ballot == .rejected,
                    peer.isLoading, peer.flow == .replicate, peer.flow == .snapshot,
                ]))
        }
    }

    private func number(of role: Role) -> UInt64 {
        switch role {
        case .follower: 0
        case .preCandidate: 1
        case .candidate: 2
        case .leader: 3
        }
    }

    private func flags(_ values: [Bool]) -> UInt64 { values.reduce(0) { $0 << 1 | ($1 ? 1 : 0) } }
}

/// A node's role in a group. A learner is a follower that is not a voter.
public enum Role: Hashable, Sendable {
    case follower, preCandidate, candidate, leader
}

/// A peer's progress, as its leader knows it.
public struct PeerProgress: Hashable, Sendable {
    public var node: NodeID
    public var isLearner: Bool
    /// The peer has the log durably up to here.
    public var matching: LogIndex
    /// A message from the peer arrived in this or the last CheckQuorum period, and its process is not known to be gone.
    public var isActive: Bool

}
