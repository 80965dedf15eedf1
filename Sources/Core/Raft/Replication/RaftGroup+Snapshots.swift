public import HoldfastPrimitives

/// Checkpoints in place of entries that the leader no longer has (Raft §7).
extension RaftGroup {
    /// The message that follows a checkpoint on the bulk stream; the receiver's shell passes it on when the checkpoint
    /// is complete. Nil if this node no longer leads.
    public func snapshotOffer(at point: SnapshotPoint) -> Message? {
        role == .leader ? .snapshot(SnapshotOffer(term: term, snapshot: point)) : nil
    }

    /// Whether this leader sends `peer` no entries until it has acknowledged a checkpoint.
    package func awaitsSnapshot(_ peer: NodeID) -> Bool {
        peers.slot(of: peer).map { peers[$0].flow == .snapshot } ?? false
    }

    /// The checkpoint and its offer are on their way to `peer`.
    public mutating func snapshotSent(to peer: NodeID, point: SnapshotPoint) {
        guard let slot = peers.slot(of: peer) else { return }
        peers[slot].isSnapshotAsked = false
        guard role == .leader, peers[slot].flow == .snapshot else { return }
        peers[slot].sentSnapshot = point.index
        peers[slot].snapshotPeriods = 0
    }

    /// The checkpoint could not be sent. It is requested again after the peer's next heartbeat response.
    public mutating func snapshotFailed(to peer: NodeID) {
        guard let slot = peers.slot(of: peer) else { return }
        peers[slot].isSnapshotAsked = false
        guard role == .leader, peers[slot].flow == .snapshot else { return }
        peers[slot].becomeProbe(next: peers[slot].match.next)
        peers[slot].isPaused = true
    }

    /// An acknowledgement arrived while a checkpoint was on its way or requested: continues if the journal has the next
    /// entries.
    mutating func leaveSnapshot(_ slot: Int) {
        let next = peers[slot].match.next
        guard next.previous >= log.base.index || firstAvailable <= next else { return }
        peers[slot].becomeReplicate()
    }

    /// A checkpoint that stays unacknowledged may be lost: asks the peer whether it has it.
    mutating func recheckSnapshot(_ slot: Int) {
        guard let sent = peers[slot].sentSnapshot else { return }
        peers[slot].snapshotPeriods += 1
        guard peers[slot].snapshotPeriods >= Self.snapshotPeriodsMax else { return }
        peers[slot].becomeProbe(next: sent.next)
    }

    /// CheckQuorum periods.
    private static var snapshotPeriodsMax: Int { 20 }

    /// Replaces log and state by the staged checkpoint, unless the log already includes it.
    mutating func receive(_ offer: SnapshotOffer, from: NodeID, now: Instant, into outputs: inout Outputs) {
        guard follow(from, term: offer.term, now: now, into: &outputs) else {
            if outputs.fault == nil { respondToHeartbeat(from, into: &outputs) }
            return
        }
        let point = offer.snapshot
        if point.index <= commit {
            matched = max(matched, commit)
        } else if log.term(at: point.index) == point.term {
            guard log.checksum(at: point.index) == point.checksum else {
                outputs.fault = "group \(group): entry \(point.index) differs from the checkpoint's of the same term"
                return
            }
            matched = max(matched, point.index)
            advanceCommit(to: point.index, into: &outputs)
        } else {
            install(point, into: &outputs)
            return
        }
        acknowledge(into: &outputs)
    }

    /// The checkpoint that was installed is durable, and came with the entries from `first` on.
    package mutating func retained(from first: LogIndex) { firstAvailable = first }

    private mutating func install(_ point: SnapshotPoint, into outputs: inout Outputs) {
        // Only entries that were committed here are certain to be in the checkpoint.
        durability.countTruncation(from: commit.next)
        log.reset(to: Log.Position(index: point.index, term: point.term, checksum: point.checksum))
        configurations = ConfigurationHistory(point.configuration, at: point.index)
        adoptConfiguration()
        commit = point.index
        applied = point.index
        matched = max(matched, point.index)
        firstAvailable = point.index.next
        outputs.entries.removeAll(keepingCapacity: true)
        outputs.truncateFrom = nil
        outputs.committed = nil
        outputs.installedSnapshot = point
    }
}
