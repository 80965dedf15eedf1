package import HoldfastPrimitives

/// Gives a group new members without a majority of the old ones. That is safe only in the order that `RecoveryPlan`
/// keeps: every remaining replica is frozen before one of them takes over.
extension RaftGroup {
    /// Whether the log is from before the epoch of the term. Its members may have been replaced, so this node does not
    /// campaign. Both facts are durable, so a restart changes nothing.
    package var isFrozen: Bool { log.last.term.epoch < term.epoch }

    /// Enters the epoch: no earlier leader can change the log any more. `isDurable` is false until the next flush.
    package mutating func freeze(epoch: UInt64, now: Instant, into outputs: inout Outputs) {
        guard term.epoch < epoch else { return setVote(vote, into: &outputs) }
        becomeFollower(term: Term(epoch: epoch), leader: nil, now: now, into: &outputs)
    }

    /// Whether every output so far is on disk.
    package var isDurable: Bool { durability.durableSequence == durability.sequence }

    /// Appends new members to this node's log, and campaigns among them.
    ///
    /// Does nothing if this replica or an earlier one here has had an entry of the epoch, or if a later epoch has begun.
    /// - Parameter record: the payload of a record to append as well.
    package mutating func takeOver(
        epoch: UInt64, members: Configuration, record: [UInt8]? = nil, now: Instant, into outputs: inout Outputs
    ) {
        guard term.epoch <= epoch, (promise?.term.epoch ?? 0) < epoch else { return }
        freeze(epoch: epoch, now: now, into: &outputs)
        func append(_ type: EntryType, _ payload: [UInt8]) {
            let entry = Entry(
                following: log.last.checksum, term: Term(epoch: epoch), index: log.last.index.next, type: type,
                payload: payload)
            log.append(entry)
            outputs.entries.append(entry)
            durability.countOutput()
        }
        append(.configuration, members.encoded())
        configurations.append(members, at: log.last.index)
        adoptConfiguration()
        if let record { append(.record, record) }
        campaign(now: now, into: &outputs)
    }
}
