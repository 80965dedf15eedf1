public import HoldfastPrimitives

/// Timers, heartbeats, CheckQuorum (thesis §6.2), and idle groups.
extension RaftGroup {
    /// Does what is due. Does nothing before `deadline`.
    public mutating func tick(now: Instant, into outputs: inout Outputs) {
        guard now >= deadline else { return }
        guard role == .leader else { return electionTimedOut(now: now, into: &outputs) }
        if !areTimersArmed { armLeader(now) }
        if let transfer, now >= transfer.deadline { self.transfer = nil }
        if now >= quorumDeadline {
            guard hasActiveQuorum else {
                becomeFollower(term: term, leader: nil, now: now, into: &outputs)
                return
            }
            beginQuorumPeriod(now)
        }
        if now >= heartbeatDeadline { heartbeat(now: now, into: &outputs) }
    }

    /// The loop was paused, so all timers restart: nobody campaigns at once, and a leader has a whole period to reach
    /// its quorum.
    public mutating func resumed(now: Instant) {
        guard !isQuiescent else { return }
        if role == .leader {
            armLeader(now)
        } else if !isSoleVoter {
            // A sole voter waits for nobody.
            armElection(now)
        }
    }

    mutating func armLeader(_ now: Instant) {
        areTimersArmed = true
        heartbeatDeadline = now
        beginQuorumPeriod(now)
    }

    private mutating func beginQuorumPeriod(_ now: Instant) {
        quorumDeadline = now + settings.electionSpan
        for slot in peers.indices {
            peers[slot].wasActive = peers[slot].isActive
            peers[slot].isActive = false
            recheckSnapshot(slot)
        }
    }

    private var hasActiveQuorum: Bool {
        var count = isVoter ? 1 : 0
        for peer in peers where !peer.isLearner && peer.isActive { count += 1 }
        return count >= configuration.majority
    }

    // MARK: Heartbeats

    private mutating func heartbeat(now: Instant, into outputs: inout Outputs) {
        heartbeatDeadline = now + settings.heartbeatSpan
        let quiesces = canQuiesce
        for slot in peers.indices where !(quiesces && peers[slot].isLost) {
            sendHeartbeat(slot, isQuiescent: quiesces, into: &outputs)
            finishTransfer(slot, into: &outputs)
        }
        if quiesces { quiesce() }
    }

    func sendHeartbeat(_ slot: Int, isQuiescent: Bool = false, into outputs: inout Outputs) {
        outputs.messages.append(
            Outputs.Addressed(
                to: peers[slot].node,
                message: .heartbeat(
                    Heartbeat(
                        term: term, commit: isBroken(.commitBeyondMatch) ? commit : min(commit, peers[slot].match),
                        round: round, isQuiescent: isQuiescent))))
    }

    mutating func receive(_ heartbeat: Heartbeat, from: NodeID, now: Instant, into outputs: inout Outputs) {
        guard follow(from, term: heartbeat.term, now: now, into: &outputs) else {
            if outputs.fault == nil { respondToHeartbeat(from, into: &outputs) }
            return
        }
        guard heartbeat.commit <= log.last.index else {
            // The leader's commit index in a heartbeat is never beyond what this node has acknowledged. If an earlier
            // replica of this node acknowledged it, the leader must send everything again. Otherwise this node has lost
            // entries (hazard amnesia).
            if let promised, promised.index >= heartbeat.commit {
                echoedRound = max(echoedRound, heartbeat.round)
                respond(
                    .diverging(probe: log.last.index, probeTerm: log.last.term, previousIndex: heartbeat.commit),
                    to: from, into: &outputs)
                return
            }
            outputs.fault =
                "group \(group): this node acknowledged entries up to \(heartbeat.commit) or later, its log ends at "
                + "\(log.last.index): the journal is older than what the cluster remembers"
            return
        }
        echoedRound = max(echoedRound, heartbeat.round)
        if heartbeat.commit > commit { advanceCommit(to: heartbeat.commit, into: &outputs) }
        if heartbeat.isQuiescent, heartbeat.commit == log.last.index, durability.index == log.last.index {
            quiesce()
        } else {
            respondToHeartbeat(from, into: &outputs)
        }
    }

    // MARK: Idle groups

    /// Everything is replicated and committed, nothing is pending, and a quorum is reachable. Peers whose processes are
    /// gone do not count: when they return, `peerReached` wakes the group.
    private var canQuiesce: Bool {
        guard commit == log.last.index, durability.index == commit, isServing, transfer == nil else { return false }
        guard waitingReads.isEmpty, startedReads.isEmpty else { return false }
        for peer in peers where !peer.isLost {
            guard peer.match == commit, peer.isRecentlyActive else { return false }
        }
        var count = isVoter ? 1 : 0
        for peer in peers where !peer.isLearner && !peer.isLost { count += 1 }
        return count >= configuration.majority
    }

    private mutating func quiesce() {
        isQuiescent = true
        // While the group was idle, the peers' processes sent pulses for it, so the peers are not silent.
        for slot in peers.indices where !peers[slot].isLost { peers[slot].isActive = true }
        trimWindow(keepingNothing: true)
    }

    /// Timers run again.
    mutating func wake(_ now: Instant) {
        guard isQuiescent else { return }
        isQuiescent = false
        if role == .leader {
            armLeader(now)
        } else {
            leaderContactAt = now
            armElection(now)
        }
    }

    /// As `wake`, for calls that have no time: the next one that has it arms the timers.
    mutating func wakeWithoutTime() {
        guard isQuiescent, role == .leader else { return }
        isQuiescent = false
        areTimersArmed = false
    }

    // MARK: Hints from the transport

    /// The connection to `peer` was closed or reset, so its process is probably gone. If it led this group, this node
    /// asks for PreVotes after a short random delay.
    public mutating func peerLost(_ peer: NodeID, now: Instant, into outputs: inout Outputs) {
        if let slot = peers.slot(of: peer) {
            peers[slot].isLost = true
            peers[slot].isActive = false
            peers[slot].wasActive = false
            if role == .leader, peers[slot].flow != .probe, peers[slot].sentSnapshot == nil {
                peers[slot].becomeProbe(next: peers[slot].match.next)
            }
            if transfer?.target == peer { transfer = nil }
        }
        guard role != .leader else {
            if peers.slot(of: peer) != nil { wake(now) }
            return
        }
        guard leader == peer else { return }
        leader = nil
        if configuration.learners.contains(node) { lostLeader = peer }
        isQuiescent = false
        outputs.statusChanged = true
        electionDeadline = now + shortDelay(from: 0, to: 1)
    }

    /// A new connection to or from `peer`: messages on the old one may be lost.
    public mutating func peerReached(_ peer: NodeID, now: Instant, into outputs: inout Outputs) {
        guard let slot = peers.slot(of: peer) else { return }
        peers[slot].isLost = false
        wake(now)
        switch role {
        case .leader:
            if peers[slot].flow != .snapshot || peers[slot].sentSnapshot != nil {
                // It may have been silent because it installed the checkpoint, so ask before sending another.
                peers[slot].becomeProbe(next: (peers[slot].sentSnapshot ?? peers[slot].match).next)
            }
            sendHeartbeat(slot, into: &outputs)
            sendEntries(slot, into: &outputs)
        case .candidate, .preCandidate:
            if !peers[slot].isLearner, peers[slot].ballot == .open { requestVote(slot, into: &outputs) }
        case .follower: break
        }
    }
}
