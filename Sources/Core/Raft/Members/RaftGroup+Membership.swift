public import HoldfastPrimitives

/// Changes of the members, one at a time (thesis §4), and of the leader.
extension RaftGroup {
    /// Appends the configuration that `change` leads to. Each node uses it as soon as it is in its log; the change is
    /// done when it is committed.
    ///
    /// A leader that removes itself continues, without a vote of its own, until the entry commits, and then steps down.
    /// - Returns: the entry's index.
    /// - Throws: if the change cannot begin.
    public mutating func changeConfiguration(
        _ change: ConfigurationChange, into outputs: inout Outputs
    ) throws(ChangeRefusal) -> LogIndex {
        guard role == .leader else {
            throw ChangeRefusal(.notLeader, "node \(node) does not lead group \(group)")
        }
        guard transfer == nil else {
            throw ChangeRefusal(.transferring, "group \(group) is being handed over")
        }
        guard isServing else {
            throw ChangeRefusal(
                .notServing, "the leader of group \(group) has committed nothing in its term yet")
        }
        guard configurations.currentIndex <= commit else {
            throw ChangeRefusal(
                .changePending,
                "group \(group) has not committed the change of members at \(configurations.currentIndex)")
        }
        let next = try configuration(after: change)
        let index = append(.configuration, next.encoded(), into: &outputs)
        configurations.append(next, at: index)
        adoptConfiguration()
        // With fewer voters, earlier answers may now be enough.
        confirmReads(into: &outputs)
        return index
    }

    private func configuration(after change: ConfigurationChange) throws(ChangeRefusal) -> Configuration {
        let current = configuration
        switch change {
        case .addLearner(let added):
            guard !current.contains(added) else {
                throw ChangeRefusal(.alreadyDone, "node \(added) is a member of group \(group)")
            }
            return Configuration(voters: current.voters, learners: current.learners + [added])
        case .promote(let promoted):
            guard !current.voters.contains(promoted) else {
                throw ChangeRefusal(.alreadyDone, "node \(promoted) is a voter of group \(group)")
            }
            guard let slot = peers.slot(of: promoted), current.learners.contains(promoted) else {
                throw ChangeRefusal(.notLearner, "node \(promoted) is no learner of group \(group)")
            }
            let learner = peers[slot]
            let lag = log.last.index - learner.match
            // A learner must also know that it is a member, as its vote will be needed. One that has all entries may
            // still be in the probe state: after a reconnect, nothing is sent that it could answer.
            guard learner.isRecentlyActive, learner.flow == .replicate || lag == 0, lag <= settings.promotionLagMax,
                learner.match >= configurations.currentIndex
            else {
                throw ChangeRefusal(
                    .notCaughtUp, "node \(promoted) is \(lag) entries behind in group \(group)")
            }
            return Configuration(
                voters: current.voters + [promoted], learners: current.learners.filter { $0 != promoted })
        case .remove(let removed):
            guard current.contains(removed) else {
                throw ChangeRefusal(.alreadyDone, "node \(removed) is no member of group \(group)")
            }
            guard current.voters != [removed] else {
                throw ChangeRefusal(.lastVoter, "node \(removed) is the last voter of group \(group)")
            }
            if isBroken(.changeTwoMembers), current.voters.count > 2,
                let other = current.voters.last(where: { $0 != removed && $0 != node })
            {
                return Configuration(
                    voters: current.voters.filter { $0 != removed && $0 != other },
                    learners: current.learners.filter { $0 != removed })
            }
            return Configuration(
                voters: current.voters.filter { $0 != removed }, learners: current.learners.filter { $0 != removed })
        }
    }

    /// Updates the peers to the current configuration; those that stay keep their progress.
    mutating func adoptConfiguration() {
        let current = configuration
        isVoter = current.voters.contains(node)
        var next: [Progress] = []
        for member in current.members.sorted() where member != node {
            let isLearner = !current.voters.contains(member)
            if let slot = peers.slot(of: member) {
                peers[slot].isLearner = isLearner
                next.append(peers[slot])
                continue
            }
            var peer = Progress(node: member, isLearner: isLearner, next: log.last.index.next)
            if role == .leader {
                // A node that was removed and is added again has a new log. Acknowledgements of the old one may still
                // arrive.
                round += 1
                peer.minimumRound = round
                peer.becomeProbe(next: log.last.index)
            }
            next.append(peer)
        }
        peers = next
        if let target = transfer?.target, !current.voters.contains(target) { transfer = nil }
    }

    /// Its own removal is committed: notifies the others, asks the best of them to take over, and becomes a follower.
    mutating func resign(now: Instant, into outputs: inout Outputs) {
        for slot in peers.indices { sendHeartbeat(slot, into: &outputs) }
        let successor = peers.first { !$0.isLearner && $0.isRecentlyActive && $0.match == log.last.index }
        if let successor {
            outputs.messages.append(Outputs.Addressed(to: successor.node, message: .timeoutNow(term: term)))
        }
        becomeFollower(term: term, leader: nil, now: now, into: &outputs)
    }

    // MARK: Leadership transfer (thesis §3.10)

    /// Stops proposals, brings `target` up to date, and asks it to campaign at once. Abandoned after an election
    /// time-out.
    ///
    /// Done when another leader is known: `Outputs.statusChanged`. Abandoned when `transferTarget` is nil and this node
    /// still leads.
    /// - Throws: if the transfer cannot begin.
    public mutating func transferLeadership(
        to target: NodeID, now: Instant, into outputs: inout Outputs
    ) throws(ChangeRefusal) {
        guard role == .leader else { throw ChangeRefusal(.notLeader, "node \(node) does not lead group \(group)") }
        guard let slot = peers.slot(of: target), !peers[slot].isLearner else {
            throw ChangeRefusal(.unfitTarget, "node \(target) is not another voter of group \(group)")
        }
        guard !peers[slot].isLost else {
            throw ChangeRefusal(.targetLost, "node \(target) is not connected")
        }
        guard transfer == nil else {
            throw ChangeRefusal(.transferring, "group \(group) is being handed over already")
        }
        wake(now)
        if !areTimersArmed { armLeader(now) }
        transfer = Transfer(target: target, deadline: now + settings.electionSpan)
        sendEntries(slot, into: &outputs)
        finishTransfer(slot, into: &outputs)
    }

    /// Once the target has the whole log, it may campaign. Repeated with every heartbeat, as the message may be lost.
    func finishTransfer(_ slot: Int, into outputs: inout Outputs) {
        guard let transfer, transfer.target == peers[slot].node, peers[slot].match == log.last.index else { return }
        outputs.messages.append(Outputs.Addressed(to: transfer.target, message: .timeoutNow(term: term)))
    }

    mutating func receiveTimeoutNow(_ leaderTerm: Term, from: NodeID, now: Instant, into outputs: inout Outputs) {
        guard leaderTerm == term, role == .follower, isVoter, mayCampaign, leader == nil || leader == from else {
            return
        }
        becomeCandidate(isTransfer: true, now: now, into: &outputs)
        countBallots(now: now, into: &outputs)
    }
}

/// Why a change of members or a leadership transfer did not begin. Nothing has happened.
public struct ChangeRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Code: Sendable {
        case notLeader
        /// A leadership transfer is under way.
        case transferring
        /// No entry of the leader's own term is committed yet (Ongaro, raft-dev 2015: the single-server change bug).
        case notServing
        /// The previous change is not committed.
        case changePending
        /// The change would change nothing.
        case alreadyDone
        /// Only a learner can be promoted.
        case notLearner
        case notCaughtUp
        case lastVoter
        /// The transfer's target is this node, a learner, or not a member.
        case unfitTarget
        /// The process of the transfer's target is known to be gone.
        case targetLost
    }

    public let code: Code
    public let description: String

    init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }
}
