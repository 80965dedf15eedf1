public import HoldfastPrimitives

/// Elections: PreVote (thesis §9.6), then the vote itself.
///
/// An election is never given up because a disk is slow, as the next one would need the same disks. So a node that is
/// writing its vote takes part in no other election, and a candidate waits for the voters that may be writing theirs.
extension RaftGroup {
    /// Voters campaign. So does a node whose removal is in its log and not committed, as until then nobody else may
    /// have a log that can win (thesis §4.2.2, figure 4.6); it does not count its own vote. A replica that lacks
    /// entries of its predecessor waits, and so does a frozen one.
    var mayCampaign: Bool {
        if let promised, lastPosition < promised { return false }
        if isFrozen, !isBroken(.campaignWhileFrozen) { return false }
        if isVoter { return true }
        return configurations.currentIndex > commit
            && configurations.configuration(at: commit).voters.contains(node)
    }

    mutating func armElection(_ now: Instant) {
        electionDeadline = now + random.span(in: settings.electionSpan..<settings.electionSpan * 2)
    }

    /// A short random delay, so that two candidates do not collide repeatedly.
    mutating func shortDelay(from least: Int64, to most: Int64) -> Span {
        random.span(in: settings.hintedElectionDelay * least..<settings.hintedElectionDelay * most)
    }

    /// Whether this node has voted in `term`, for itself or another, and that vote is not durable yet.
    var isWritingVote: Bool { vote != nil && durability.durableSequence < voteSequence }

    /// Whether no voter has refused this candidate, and those within reach are enough to elect it.
    private var awaitsVotes: Bool {
        guard role == .candidate, mayCampaign else { return false }
        let voters = peers.filter { !$0.isLearner }
        let possible = voters.count { $0.ballot == .granted || !$0.isLost } + (isVoter ? 1 : 0)
        return possible >= configuration.majority && !voters.contains { $0.ballot == .rejected }
    }

    mutating func electionTimedOut(now: Instant, into outputs: inout Outputs) {
        guard !isWritingVote else { return armElection(now) }
        guard awaitsVotes else { return campaign(now: now, into: &outputs) }
        armElection(now)
        // A request or its response may be lost.
        for slot in peers.indices where !peers[slot].isLearner && peers[slot].ballot == .open {
            requestVote(slot, into: &outputs)
        }
    }

    /// Asks whether an election would be won; changes no term until a majority agrees.
    mutating func campaign(now: Instant, into outputs: inout Outputs) {
        armElection(now)
        guard mayCampaign else { return askLeader(into: &outputs) }
        role = .preCandidate
        leader = nil
        isQuiescent = false
        isTransferElection = false
        clearBallots()
        outputs.statusChanged = true
        for slot in peers.indices where !peers[slot].isLearner { requestVote(slot, into: &outputs) }
        countBallots(now: now, into: &outputs)
    }

    /// Campaigns at once: a new group never had a leader that this could disturb.
    public mutating func standAsFirst(now: Instant, into outputs: inout Outputs) {
        guard role != .leader, isVoter, mayCampaign, leader == nil, log.last.index == .zero else { return }
        becomeCandidate(isTransfer: false, now: now, into: &outputs)
        countBallots(now: now, into: &outputs)
    }

    /// A learner cannot campaign, but its request wakes an idle leader whose messages it may have missed.
    private func askLeader(into outputs: inout Outputs) {
        guard let leader = leaderToAsk, let slot = peers.slot(of: leader) else { return }
        let request = VoteRequest(
            term: term.next, lastIndex: log.last.index, lastTerm: log.last.term, isPreVote: true, isTransfer: false)
        outputs.messages.append(Outputs.Addressed(to: peers[slot].node, message: .voteRequest(request)))
    }

    /// Begins a new term and asks for votes, once the vote for itself is durable.
    mutating func becomeCandidate(isTransfer: Bool, now: Instant, into outputs: inout Outputs) {
        role = .candidate
        leader = nil
        isQuiescent = false
        isTransferElection = isTransfer
        setTerm(term.next, vote: node, into: &outputs)
        clearBallots()
        armElection(now)
        for slot in peers.indices where !peers[slot].isLearner { requestVote(slot, into: &outputs) }
    }

    /// A real request waits for the disk: if this node forgot its campaign, it could campaign again in the same term
    /// with a shorter log and win by the votes that the longer one got.
    func requestVote(_ slot: Int, into outputs: inout Outputs) {
        let isPreVote = role == .preCandidate
        let request = VoteRequest(
            term: isPreVote ? term.next : term, lastIndex: log.last.index, lastTerm: log.last.term,
            isPreVote: isPreVote, isTransfer: isTransferElection)
        let addressed = Outputs.Addressed(to: peers[slot].node, message: .voteRequest(request))
        if isPreVote || isBroken(.standBeforeDurable) {
            outputs.messages.append(addressed)
        } else {
            outputs.durableMessages.append(addressed)
        }
    }

    private mutating func clearBallots() {
        for slot in peers.indices { peers[slot].ballot = .open }
    }

    /// Continues if the election is won, and gives up if it cannot be won any more.
    mutating func countBallots(now: Instant, into outputs: inout Outputs) {
        guard role == .candidate || role == .preCandidate else { return }
        // Its own vote counts when it is durable; a PreVote binds nobody.
        var granted = isVoter && (role == .preCandidate || !isWritingVote || isBroken(.standBeforeDurable)) ? 1 : 0
        var open = isVoter ? 1 - granted : 0
        var rejected = 0
        for peer in peers where !peer.isLearner {
            switch peer.ballot {
            case .granted: granted += 1
            case .open: if !peer.isLost { open += 1 }
            case .rejected: rejected += 1
            }
        }
        if granted >= configuration.majority {
            if role == .preCandidate {
                becomeCandidate(isTransfer: false, now: now, into: &outputs)
            } else {
                becomeLeader(now: now, into: &outputs)
            }
        } else if rejected > 0, granted + open < configuration.majority {
            concede(now: now, into: &outputs)
        }
    }

    /// After a split vote, tries again soon; PreVote then lets only one candidate through. A refused PreVote is not
    /// repeated soon: there is a leader, or a better candidate.
    private mutating func concede(now: Instant, into outputs: inout Outputs) {
        if role == .candidate { electionDeadline = min(electionDeadline, now + shortDelay(from: 1, to: 4)) }
        role = .follower
        outputs.statusChanged = true
    }

    /// Leads from here on: an entry of its own term commits all that came before (Raft §5.4.2, §8).
    private mutating func becomeLeader(now: Instant, into outputs: inout Outputs) {
        role = .leader
        leader = node
        isQuiescent = false
        outputs.statusChanged = true
        uncommittedBytes = 0
        if commit < log.last.index {
            for entry in log.slice(from: commit.next, through: log.last.index) {
                uncommittedBytes += entry.payload.count
            }
        }
        for slot in peers.indices { peers[slot].resetForNewLeader(next: log.last.index.next) }
        waitingReads.removeAll()
        startedReads.removeAll()
        transfer = nil
        armLeader(now)
        heartbeatDeadline = now + settings.heartbeatSpan
        termStart = log.last.index.next
        append(.empty, [], into: &outputs)
        for slot in peers.indices { sendEntries(slot, into: &outputs) }
        advanceCommit(now: now, into: &outputs)
    }

    // MARK: Voting

    /// A node votes whether or not its own configuration lists it or the candidate: its configuration may be out of
    /// date (thesis §4.2.3).
    mutating func receive(_ request: VoteRequest, from: NodeID, now: Instant, into outputs: inout Outputs) {
        // Only members wake the group, not a removed replica.
        if peers.slot(of: from) != nil { wake(now) }
        if request.isPreVote {
            receivePreVote(request, from: from, now: now, into: &outputs)
            return
        }
        if request.term > term, role != .leader || !isBroken(.keepLeadingInNewTerm) {
            guard request.isTransfer || !isSticky(to: from, now: now) else {
                answer(request, from: from, isGranted: false, into: &outputs)
                return
            }
            becomeFollower(term: request.term, leader: nil, now: now, into: &outputs)
        }
        let isFree = vote == from || (vote == nil && leader == nil) || isBroken(.voteTwice)
        let isCandidateOrLeader = role == .candidate || role == .leader
        let grants = request.term == term && !isCandidateOrLeader && isFree && isUpToDate(request)
        if grants {
            if vote != from { setVote(from, into: &outputs) }
            if role == .preCandidate {
                role = .follower
                outputs.statusChanged = true
            }
            armElection(now)
        }
        answer(request, from: from, isGranted: grants, into: &outputs)
    }

    /// Answers whether it would vote. If two candidates ask each other at the same time, only one yields: the one with
    /// the lesser log or number.
    private mutating func receivePreVote(
        _ request: VoteRequest, from: NodeID, now: Instant, into outputs: inout Outputs
    ) {
        var grants = request.term > term && isUpToDate(request) && !isSticky(to: from, now: now) && !isWritingVote
        if grants, role == .preCandidate {
            let candidate = LogPosition(term: request.lastTerm, index: request.lastIndex)
            grants = (candidate, from) > (lastPosition, node)
        }
        if grants {
            if role == .preCandidate {
                role = .follower
                outputs.statusChanged = true
            }
            // Leaves time for the candidate that it would vote for.
            if role == .follower { electionDeadline = max(electionDeadline, now + shortDelay(from: 2, to: 4)) }
        } else if role == .follower, leader == nil, !isUpToDate(request) {
            // Neither knows a leader, and this node's log is the better one.
            electionDeadline = min(electionDeadline, now + shortDelay(from: 0, to: 1))
        }
        answer(request, from: from, isGranted: grants, into: &outputs)
    }

    private func answer(_ request: VoteRequest, from: NodeID, isGranted: Bool, into outputs: inout Outputs) {
        let response = VoteResponse(
            term: isGranted ? request.term : term, isGranted: isGranted, isPreVote: request.isPreVote)
        let addressed = Outputs.Addressed(to: from, message: .voteResponse(response))
        if isGranted && !request.isPreVote && !isBroken(.voteBeforeDurable) {
            outputs.durableMessages.append(addressed)
        } else {
            outputs.messages.append(addressed)
        }
    }

    /// Raft §5.4.1; for a replica that replaces an earlier one, against what either of them had.
    private func isUpToDate(_ request: VoteRequest) -> Bool {
        if isBroken(.voteForShorterLog) { return true }
        let candidate = LogPosition(term: request.lastTerm, index: request.lastIndex)
        return candidate >= lastPosition && promised.map { candidate >= $0 } ?? true
    }

    /// Whether to keep a live leader and refuse the vote (thesis §4.2.3). Not if the leader's own node asks.
    private func isSticky(to candidate: NodeID, now: Instant) -> Bool {
        if role == .leader { return true }
        guard role == .follower, let leader, leader != candidate else { return false }
        return isQuiescent || now - leaderContactAt < settings.electionSpan
    }

    mutating func receive(_ response: VoteResponse, from: NodeID, now: Instant, into outputs: inout Outputs) {
        guard let slot = peers.slot(of: from) else { return }
        let isGrantedPreVote = response.isPreVote && response.isGranted
        if response.term > term, !isGrantedPreVote {
            becomeFollower(term: response.term, leader: nil, now: now, into: &outputs)
            return
        }
        let expected: Term
        switch role {
        case .preCandidate where response.isPreVote: expected = response.isGranted ? term.next : term
        case .candidate where !response.isPreVote: expected = term
        default: return
        }
        // A voter of an older term that refuses a PreVote, because of its leader or a better log, answers with that
        // older term.
        guard response.term == expected || (response.isPreVote && !response.isGranted) else { return }
        peers[slot].isLost = false
        // A vote is final; an older refusal may come after it.
        if response.isGranted || peers[slot].ballot != .granted {
            peers[slot].ballot = response.isGranted ? .granted : .rejected
        }
        countBallots(now: now, into: &outputs)
    }
}
