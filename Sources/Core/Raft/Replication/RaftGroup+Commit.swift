internal import DequeModule
public import HoldfastPrimitives

/// What a majority decides: which entries are committed, and which reads are confirmed.
extension RaftGroup {
    /// Appends to the leader's log. Nothing is sent before `replicate`.
    /// - Parameter payload: an encoded `EntryRecord`, or nothing for `.empty`. Configurations go through
    ///   `changeConfiguration`.
    /// - Complexity: one hash of the payload.
    public mutating func propose(
        _ type: EntryType, _ payload: [UInt8], into outputs: inout Outputs
    ) -> Proposal {
        precondition(type != .configuration, "group \(group): a configuration was proposed as a plain entry")
        if let rejection = rejection(ofProposalWith: payload.count) { return rejection }
        return .appended(index: append(type, payload, into: &outputs), term: term)
    }

    /// Appends all records of an atomic request, or none. The result has the index of the first one.
    package mutating func propose(run payloads: [[UInt8]], into outputs: inout Outputs) -> Proposal {
        if let rejection = rejection(ofProposalWith: payloads.reduce(0) { $0 + $1.count }) { return rejection }
        let first = log.last.index.next
        for payload in payloads { append(.record, payload, into: &outputs) }
        return .appended(index: first, term: term)
    }

    @inline(__always)
    private func rejection(ofProposalWith bytes: Int) -> Proposal? {
        guard role == .leader else { return .notLeader }
        guard transfer == nil else { return .transferring }
        // If nothing is pending, even a proposal over the limit is accepted, alone.
        return uncommittedBytes == 0 || uncommittedBytes + bytes <= settings.uncommittedBytesMax ? nil : .overloaded
    }

    @discardableResult
    mutating func append(_ type: EntryType, _ payload: [UInt8], into outputs: inout Outputs) -> LogIndex {
        let entry = Entry(
            following: log.last.checksum, term: term, index: log.last.index.next, type: type, payload: payload)
        log.append(entry)
        if outputs.entries.isEmpty { outputs.entries.reserveCapacity(8) }
        outputs.entries.append(entry)
        durability.countOutput()
        uncommittedBytes += payload.count
        wakeWithoutTime()
        return entry.index
    }

    /// All outputs up to `point` are durable: this node's own copy counts, votes for itself count, and a follower
    /// acknowledges in one message everything that became durable.
    /// - Parameter point: `persistencePoint` when the batch was submitted. Points arrive in order. One that arrives twice,
    ///   or belongs to an earlier replica of this group on this node, changes nothing.
    public mutating func persisted(_ point: PersistencePoint, now: Instant, into outputs: inout Outputs) {
        guard durability.confirm(point) else { return }
        switch role {
        case .leader: advanceCommit(now: now, into: &outputs)
        case .candidate: countBallots(now: now, into: &outputs)
        case .follower, .preCandidate: acknowledgeProgress(into: &outputs)
        }
    }

    /// Commits what a majority has durably, if that includes an entry of the leader's own term (Raft §5.4.2, figure 8).
    mutating func advanceCommit(now: Instant, into outputs: inout Outputs) {
        guard role == .leader else { return }
        let index = majorityIndex
        guard index > commit, index >= termStart || isBroken(.commitOldTermByCount) else { return }
        advanceCommit(to: index, into: &outputs)
        if configurations.currentIndex <= commit, !isVoter { resign(now: now, into: &outputs) }
    }

    /// The newest index that a majority of the voters has.
    ///
    /// Quadratic in the number of voters, which is small, and without an allocation.
    private var majorityIndex: LogIndex {
        let majority = configuration.majority
        var best = commit
        let own = isBroken(.countOwnCopyBeforeDurable) ? log.last.index : durability.index
        if isVoter, own > best, copies(of: own) >= majority { best = own }
        for slot in peers.indices where !peers[slot].isLearner && peers[slot].match > best {
            if copies(of: peers[slot].match) >= majority { best = peers[slot].match }
        }
        return best
    }

    private func copies(of index: LogIndex) -> Int {
        let own = isBroken(.countOwnCopyBeforeDurable) ? log.last.index : durability.index
        var count = (isVoter || isBroken(.countRemovedLeader)) && own >= index ? 1 : 0
        for slot in peers.indices where peers[slot].match >= index {
            if !peers[slot].isLearner || isBroken(.countLearners) { count += 1 }
        }
        return count
    }

    mutating func advanceCommit(to index: LogIndex, into outputs: inout Outputs) {
        precondition(
            index > commit && index <= log.last.index,
            "group \(group): commit \(index) after \(commit) in a log that ends at \(log.last.index)")
        if role == .leader {
            var committed = commit
            while committed < index {
                committed = committed.next
                uncommittedBytes -= log[committed].payload.count
            }
        }
        commit = index
        outputs.committed = index
    }

    /// The commit index to store in the transaction that makes the whole log durable.
    ///
    /// A sole voter's disk is a majority. A voter that is added before the flush changes nothing, as it can campaign only
    /// with the entry that promotes it, which follows these.
    package var commitOnceDurable: LogIndex { role == .leader && isSoleVoter ? log.last.index : commit }

    /// Sends the commit index to the peers that have those entries, ahead of the next heartbeat.
    package func announceCommit(into outputs: inout Outputs) {
        guard role == .leader, !isQuiescent else { return }
        for slot in peers.indices where peers[slot].match >= commit && !peers[slot].isLost {
            sendHeartbeat(slot, into: &outputs)
        }
    }

    /// The state machine has applied `index`: earlier entries may leave memory.
    public mutating func applied(through index: LogIndex) {
        precondition(
            index <= commit, "group \(group): index \(index) applied, commit is \(commit)")
        applied = max(applied, index)
        trimWindow(keepingNothing: isQuiescent)
    }

    /// A leader keeps what a peer lacks, within `windowBytesMax`; the journal has the rest. A follower needs old
    /// entries only if it is elected. It keeps few, as freeing them after they have left the processor's cache is slow.
    mutating func trimWindow(keepingNothing: Bool = false) {
        let limit = min(applied, durability.index)
        var unneeded = LogIndex.zero
        if keepingNothing {
            unneeded = limit
        } else if role == .leader {
            unneeded = log.last.index
            for slot in peers.indices { unneeded = min(unneeded, peers[slot].match) }
        }
        let base = log.base.index
        let bytesMax = role == .leader ? settings.windowBytesMax : min(settings.windowBytesMax, 32 << 10)
        log.trim(through: limit, unneeded: unneeded, bytesMax: bytesMax, cutsRuns: isBroken(.cutRunInWindow))
        if keepingNothing { log.release() }
        if log.base.index > base { configurations.trim(through: log.base.index) }
    }

    /// The journal has no entries before `index` any more.
    public mutating func trimmed(before index: LogIndex) { firstAvailable = max(firstAvailable, index) }

    // MARK: Reads

    // Linearizable reads without log entries: ReadIndex (thesis §6.4). A round is a number in every message of the leader,
    // which every answer repeats, so reads need no messages of their own.

    /// Asks whether this node leads. The answer is in `Outputs.reads`: confirmed once a quorum has answered a round
    /// that a later `replicate` began, so this node led after the call; not confirmed as soon as leadership is lost.
    ///
    /// Waits until an entry of the leader's own term is committed. A single voter is its own quorum.
    public mutating func read(token: UInt64, into outputs: inout Outputs) {
        guard role == .leader else {
            outputs.reads.append(Outputs.ReadOutcome(token: token, isConfirmed: false))
            return
        }
        if isServing, isSoleVoter || isBroken(.readWithoutRound) {
            outputs.reads.append(Outputs.ReadOutcome(token: token, isConfirmed: true))
            return
        }
        waitingReads.append(token)
        wakeWithoutTime()
    }

    /// True if a round has begun that must be sent to every voter.
    mutating func startReadRound(into outputs: inout Outputs) -> Bool {
        guard !waitingReads.isEmpty, isServing else { return false }
        round += 1
        for token in waitingReads { startedReads.append(StartedRead(round: round, token: token)) }
        waitingReads.removeAll(keepingCapacity: true)
        confirmReads(into: &outputs)
        return !startedReads.isEmpty
    }

    /// Confirms the reads whose round a majority of the voters has answered.
    mutating func confirmReads(into outputs: inout Outputs) {
        while let first = startedReads.first, answers(to: first.round) >= configuration.majority {
            let confirmed = first.round
            while let read = startedReads.first, read.round <= confirmed {
                outputs.reads.append(Outputs.ReadOutcome(token: read.token, isConfirmed: true))
                startedReads.removeFirst()
            }
        }
    }

    private func answers(to round: UInt64) -> Int {
        var count = isVoter ? 1 : 0
        for slot in peers.indices
        where !peers[slot].isLearner && (peers[slot].round >= round || isBroken(.readByOldRound)) { count += 1 }
        return count
    }

    mutating func failReads(into outputs: inout Outputs) {
        for read in startedReads { outputs.reads.append(Outputs.ReadOutcome(token: read.token, isConfirmed: false)) }
        for token in waitingReads { outputs.reads.append(Outputs.ReadOutcome(token: token, isConfirmed: false)) }
        startedReads.removeAll()
        waitingReads.removeAll()
    }
}

/// The result of a proposal.
public enum Proposal: Hashable, Sendable {
    /// Appended at this position of the leader's log; it takes effect if exactly that entry (index and term) commits.
    case appended(index: LogIndex, term: Term)
    case notLeader
    /// `RaftSettings.uncommittedBytesMax` is reached. Nothing was appended.
    case overloaded
    /// Leadership is being handed over. Nothing was appended.
    case transferring
}
