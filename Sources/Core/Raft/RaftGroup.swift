internal import DequeModule
public import HoldfastPrimitives

/// One group's Raft, as a value: elections, replication, membership, reads. No I/O, clock or threads.
///
/// The shell calls a method for every event and performs the `Outputs`. After a turn in which a group was touched it
/// calls `replicate(now:into:)` once, and `tick(now:into:)` when `deadline` has come. Instants must not go backwards.
///
/// Safety rests on five rules, each kept in one place:
///
/// - a vote or acknowledgement is sent only when what it promises is durable (`Outputs.durableMessages`,
///   `acknowledge`);
/// - only entries of the leader's own term commit by counting copies (`advanceCommit`);
/// - a log is never truncated at or below the commit index (`truncate`);
/// - members change one at a time (`changeConfiguration`);
/// - a quorum confirms a read after it arrived (`startReadRound`).
///
/// - SeeAlso: Ongaro, Consensus: Bridging Theory and Practice, 2014; Ongaro and Ousterhout, In Search of an
///   Understandable Consensus Algorithm, 2014.
public struct RaftGroup: Sendable {
    public let group: GroupID
    public let node: NodeID
    public let settings: RaftSettings

    // MARK: Persistent state (Raft, figure 2)

    public internal(set) var term: Term
    /// The node that this one voted for in `term`.
    public internal(set) var vote: NodeID?
    var log: Log
    var durability: Durability
    /// The value of `durability.sequence` when `term` was output.
    var termSequence: UInt64 = 0
    /// The value of `durability.sequence` when `vote` was output.
    var voteSequence: UInt64 = 0
    /// The oldest entry that the journal has.
    public internal(set) var firstAvailable: LogIndex
    var configurations: ConfigurationHistory
    /// What an earlier replica on this node may have acknowledged.
    public let promised: LogPosition?

    // MARK: Volatile state

    public internal(set) var role = Role.follower
    /// The leader of `term`, if it is known and not known to be gone.
    public internal(set) var leader: NodeID?
    /// The leader that a learner has lost. If it only seemed gone, it may be idle, and send nothing until it is asked.
    var lostLeader: NodeID?
    public internal(set) var commit: LogIndex
    public internal(set) var applied: LogIndex
    /// The group is idle: its timers are off until something happens.
    public internal(set) var isQuiescent = false
    /// The members beside this node, sorted.
    var peers: [Progress] = []
    /// Whether this node votes by `configuration`.
    var isVoter = false

    // MARK: Timers

    var random: RandomGenerator
    var electionDeadline: Instant = .distantFuture
    /// When the last message of the leader arrived.
    var leaderContactAt: Instant = .distantFuture
    var heartbeatDeadline: Instant = .distantFuture
    var quorumDeadline: Instant = .distantFuture
    /// A leader that was woken by a call without a time starts its timers in the next call that has one.
    var areTimersArmed = true

    // MARK: As a follower

    /// The log equals that of the leader of `term` up to here.
    var matched: LogIndex = .zero
    /// The newest acknowledgement sent to the leader of `term`.
    var acknowledged: LogIndex = .zero
    /// An acknowledgement must follow as soon as `term` is durable.
    var owesAcknowledgement = false
    /// The newest read round received in `term`.
    var echoedRound: UInt64 = 0

    // MARK: As a candidate

    var isTransferElection = false

    // MARK: As a leader

    /// The first entry of its own term.
    var termStart: LogIndex = .zero
    var uncommittedBytes = 0
    /// The newest read round begun.
    var round: UInt64 = 0
    /// Reads that wait for a round to begin.
    var waitingReads: [UInt64] = []
    /// Reads whose round is under way, oldest first.
    var startedReads: Deque<StartedRead> = []
    var transfer: Transfer?

    /// Restores a group from its journal, as a follower.
    ///
    /// A group whose only voter is this node campaigns at the first `tick`.
    /// - Parameter seed: for this group's random delays; different on every node and for every successive replica of a
    ///   group.
    public init(
        group: GroupID, node: NodeID, restored: RestoredLog, settings: RaftSettings, seed: UInt64, now: Instant
    ) {
        precondition(
            settings.electionSpan > .zero && settings.hintedElectionDelay > .zero
                && settings.heartbeatSpan > .zero,
            "a time of \(settings) is not positive")
        self.group = group
        self.node = node
        self.settings = settings
        random = RandomGenerator(seed: seed)
        let base = restored.base
        log = Log(base: Log.Position(index: base.index, term: base.term, checksum: base.checksum))
        configurations = ConfigurationHistory(base.configuration, at: base.index)
        for entry in restored.entries {
            precondition(
                entry.index == log.last.index.next && entry.term >= log.last.term,
                "group \(group): entry \(entry.index) of term \(entry.term) restored after \(log.last)")
            log.append(entry)
            guard entry.type == .configuration else { continue }
            do {
                configurations.append(try Configuration(decoding: entry.payload), at: entry.index)
            } catch {
                preconditionFailure("group \(group): entry \(entry.index), with a right checksum: \(error)")
            }
        }
        durability = Durability(index: log.last.index, incarnation: random.next() ^ UInt64(bitPattern: now.nanoseconds))
        firstAvailable = restored.firstAvailable
        promised = restored.promised
        // A journal with an entry of a term has reached that term.
        term = max(restored.term, log.last.term)
        vote = term == restored.term ? restored.vote : nil
        precondition(
            restored.commit >= base.index && restored.commit <= log.last.index,
            "group \(group): commit \(restored.commit) restored, the log is \(base.index)..\(log.last.index)")
        commit = restored.commit
        applied = base.index
        adoptConfiguration()
        if isSoleVoter { electionDeadline = now } else { armElection(now) }
    }

    // MARK: Messages and terms

    /// Handles a message of the member `from`, or of a former or future member.
    public mutating func receive(_ message: Message, from: NodeID, now: Instant, into outputs: inout Outputs) {
        guard from != node else { return }
        guard message.isPlausible else {
            outputs.fault = "group \(group): node \(from) sent numbers that no log has: \(message)"
            return
        }
        switch message {
        case .voteRequest(let request): receive(request, from: from, now: now, into: &outputs)
        case .voteResponse(let response): receive(response, from: from, now: now, into: &outputs)
        case .append(let request): receive(request, from: from, now: now, into: &outputs)
        case .heartbeat(let heartbeat): receive(heartbeat, from: from, now: now, into: &outputs)
        case .snapshot(let offer): receive(offer, from: from, now: now, into: &outputs)
        case .timeoutNow(let term): receiveTimeoutNow(term, from: from, now: now, into: &outputs)
        case .appendResponse(let response):
            guard let slot = respondent(from, term: response.term, round: response.round, now: now, into: &outputs)
            else { return }
            receive(response, slot: slot, now: now, into: &outputs)
        case .heartbeatResponse(let response):
            guard let slot = respondent(from, term: response.term, round: response.round, now: now, into: &outputs)
            else { return }
            receiveHeartbeatResponse(slot: slot, now: now, into: &outputs)
        }
    }

    /// Sets the term, clears the vote, and becomes a follower. `leader` is nil until a message of the new term's leader
    /// arrives.
    ///
    /// A leader also steps down this way within its own term, by CheckQuorum or after its own removal.
    mutating func becomeFollower(
        term newTerm: Term, leader newLeader: NodeID?, now: Instant, into outputs: inout Outputs
    ) {
        precondition(newTerm >= term, "group \(group): term \(newTerm) after \(term)")
        let wasLeader = role == .leader
        let wasQuiescent = isQuiescent
        if newTerm > term {
            setTerm(newTerm, vote: nil, into: &outputs)
        } else if role == .follower, leader == newLeader {
            return
        }
        role = .follower
        leader = newLeader
        if newLeader != nil { lostLeader = nil }
        isQuiescent = false
        outputs.statusChanged = true
        if wasLeader { dropLeadership(into: &outputs) }
        if wasLeader || wasQuiescent { armElection(now) }
    }

    mutating func setTerm(_ newTerm: Term, vote newVote: NodeID?, into outputs: inout Outputs) {
        precondition(newTerm > term, "group \(group): term \(newTerm) after \(term)")
        term = newTerm
        setVote(newVote, into: &outputs)
        termSequence = durability.sequence
        matched = .zero
        acknowledged = .zero
        owesAcknowledgement = false
        echoedRound = 0
        outputs.statusChanged = true
    }

    mutating func setVote(_ newVote: NodeID?, into outputs: inout Outputs) {
        vote = newVote
        outputs.hardStateChanged = true
        durability.countOutput()
        voteSequence = durability.sequence
    }

    private mutating func dropLeadership(into outputs: inout Outputs) {
        failReads(into: &outputs)
        transfer = nil
        uncommittedBytes = 0
        areTimersArmed = true
    }

    /// Accepts `from` as the leader of `term`. False for a former leader, or after a fault.
    mutating func follow(_ from: NodeID, term leaderTerm: Term, now: Instant, into outputs: inout Outputs) -> Bool {
        if leaderTerm < term, isBroken(.followOlderTerm), role == .follower {
            leaderContactAt = now
            return true
        }
        guard leaderTerm >= term else { return false }
        if leaderTerm > term, role == .leader, isBroken(.keepLeadingInNewTerm) { return false }
        if leaderTerm == term, role == .leader || (leader != nil && leader != from) {
            outputs.fault = "group \(group): nodes \(leader ?? node) and \(from) both lead in term \(term)"
            return false
        }
        becomeFollower(term: leaderTerm, leader: from, now: now, into: &outputs)
        isQuiescent = false
        leaderContactAt = now
        armElection(now)
        if let slot = peers.slot(of: from) { peers[slot].isLost = false }
        return true
    }

    /// The index of a peer whose response counts: from a member, in this term, to a request of this leader.
    ///
    /// Responses of other nodes are ignored, including their term, so that a removed replica cannot depose a leader.
    private mutating func respondent(
        _ from: NodeID, term responseTerm: Term, round: UInt64, now: Instant, into outputs: inout Outputs
    ) -> Int? {
        guard let slot = peers.slot(of: from) else { return nil }
        if responseTerm > term, !isBroken(.countOtherTerms), !isBroken(.keepLeadingInNewTerm) {
            becomeFollower(term: responseTerm, leader: nil, now: now, into: &outputs)
            return nil
        }
        guard responseTerm == term || isBroken(.countOtherTerms), role == .leader, round >= peers[slot].minimumRound
        else { return nil }
        peers[slot].isActive = true
        if peers[slot].isLost {
            peers[slot].isLost = false
            wake(now)
        }
        if round > peers[slot].round {
            peers[slot].round = min(round, self.round)
            confirmReads(into: &outputs)
        }
        return slot
    }
}

/// A read that a quorum's answer to `round` confirms.
struct StartedRead: Sendable {
    var round: UInt64
    var token: UInt64
}

/// A hand-over of leadership under way.
struct Transfer: Sendable {
    var target: NodeID
    var deadline: Instant
}

extension Message {
    /// Whether its numbers leave room for arithmetic. No real log comes near 2⁶² entries or terms.
    fileprivate var isPlausible: Bool {
        let limit: UInt64 = 1 << 62
        guard term.rawValue < limit else { return false }
        switch self {
        case .append(let request):
            return request.previousIndex.rawValue < limit && request.commit.rawValue < limit
        case .appendResponse(let response):
            switch response.result {
            case .matching(let index): return index.rawValue < limit
            case .diverging(let probe, _, let previousIndex):
                return probe.rawValue < limit && previousIndex.rawValue < limit && previousIndex.rawValue > 0
            }
        case .heartbeat(let heartbeat): return heartbeat.commit.rawValue < limit
        case .snapshot(let offer): return offer.snapshot.index.rawValue < limit
        case .voteRequest, .voteResponse, .heartbeatResponse, .timeoutNow: return true
        }
    }
}

/// Times and limits of a group, equal on every node of a cluster.
public struct RaftSettings: Hashable, Sendable {
    /// How often a leader sends a message even if there is nothing new.
    public var heartbeatInterval: Duration {
        get { Duration(heartbeatSpan) }
        set { heartbeatSpan = newValue.span }
    }
    package var heartbeatSpan: Span = .milliseconds(100)
    /// A follower without a leader campaigns after a random time in [election, 2 × election). Voters keep a leader that
    /// sent a message within this time, and a leader without a quorum for this time steps down.
    public var electionTimeout: Duration {
        get { Duration(electionSpan) }
        set { electionSpan = newValue.span }
    }
    package var electionSpan: Span = .milliseconds(600)
    /// If the leader's process is probably gone, a follower campaigns after a random time below this.
    package var hintedElectionDelay: Span = .milliseconds(40)
    /// Entries of one append message.
    package var appendEntriesMax = 1_024
    /// Payload bytes of one append message; one larger entry is still sent.
    package var appendBytesMax = 1 << 20
    /// Bytes sent to one follower and not yet acknowledged.
    package var inFlightBytesMax = 8 << 20
    /// Append messages sent to one follower and not yet acknowledged.
    package var inFlightMessagesMax = 64
    /// Payload bytes of entries that a leader keeps in memory for followers that are a little behind; other members
    /// keep at most 32 KiB. Entries that are not yet applied or durable are always kept.
    package var windowBytesMax = 1 << 20
    /// Payload bytes of proposals that are not committed yet; beyond it `propose` returns `.overloaded`.
    package var uncommittedBytesMax = 16 << 20
    /// A learner can be promoted when it is at most this many entries behind.
    package var promotionLagMax = 1_024

    /// Rules broken by a test; empty otherwise.
    package var broken: BrokenRules = []

    public init() {}
}
