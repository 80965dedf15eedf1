internal import DequeModule
public import HoldfastPrimitives

/// The leader's side of replication (Raft §5.3).
extension RaftGroup {
    /// Sends each peer all new entries within its window, and begins a read round if reads wait. Call it once after
    /// each turn in which the group was touched.
    public mutating func replicate(now: Instant, into outputs: inout Outputs) {
        guard role == .leader else { return }
        if !areTimersArmed {
            armLeader(now)
            // The messages below replace the next heartbeat.
            heartbeatDeadline = now + settings.heartbeatSpan
        }
        let begins = startReadRound(into: &outputs)
        var shared = SharedBatch()
        var replacesHeartbeat = !peers.isEmpty
        for slot in peers.indices {
            let hasAcknowledgedAll = peers[slot].match.next == peers[slot].next
            let count = peers[slot].next <= log.last.index ? sendEntries(slot, sharing: &shared, into: &outputs) : 0
            if begins, count == 0, !peers[slot].isLearner { sendHeartbeat(slot, into: &outputs) }
            // Only a heartbeat reveals a lost message, or gets an answer from a peer whose disk is slow.
            if count == 0 || !hasAcknowledgedAll || peers[slot].flow != .replicate { replacesHeartbeat = false }
        }
        if replacesHeartbeat { heartbeatDeadline = now + settings.heartbeatSpan }
    }

    /// The entries of the last message, shared by peers that are equally far.
    private struct SharedBatch {
        var from = LogIndex.zero
        var entries: [Entry] = []
        var bytes = 0
    }

    mutating func sendEntries(_ slot: Int, into outputs: inout Outputs) {
        var shared = SharedBatch()
        sendEntries(slot, sharing: &shared, into: &outputs)
    }

    /// Sends messages until the peer's window is full or there is nothing left. Returns how many.
    @discardableResult
    private mutating func sendEntries(_ slot: Int, sharing shared: inout SharedBatch, into outputs: inout Outputs)
        -> Int
    {
        var count = 0
        while peers[slot].next <= log.last.index, !peers[slot].isLost, peers[slot].admits(settings) {
            let previous = peers[slot].next.previous
            guard previous >= log.base.index else {
                fetch(slot, into: &outputs)
                break
            }
            // Later messages could overtake the bulk stream, which would look like a gap.
            guard peers[slot].bulkThrough == .zero else { break }
            if shared.from != peers[slot].next || shared.entries.isEmpty {
                let batch = log.batch(
                    from: peers[slot].next, entriesMax: settings.appendEntriesMax, bytesMax: settings.appendBytesMax,
                    newest: outputs.entries, cutsRuns: isBroken(.cutRunInMessage))
                shared = SharedBatch(from: peers[slot].next, entries: batch.entries, bytes: batch.bytes)
            }
            sendAppend(slot, after: previous, entries: shared.entries, into: &outputs)
            peers[slot].sent(
                through: previous + shared.entries.count, bytes: shared.bytes, isBulk: false)
            count += 1
        }
        return count
    }

    private func sendAppend(
        _ slot: Int, after previous: LogIndex, entries: [Entry], into outputs: inout Outputs
    ) {
        guard let previousTerm = log.term(at: previous) else {
            preconditionFailure("group \(group): no term at \(previous), the window is \(log.base)..\(log.last)")
        }
        outputs.messages.append(
            Outputs.Addressed(
                to: peers[slot].node,
                message: .append(
                    AppendRequest(
                        term: term, previousIndex: previous, previousTerm: previousTerm, entries: entries,
                        commit: commit, round: round))))
    }

    /// Asks the journal for entries that are no longer in memory, or the shell for a checkpoint if the journal has
    /// trimmed them.
    private mutating func fetch(_ slot: Int, into outputs: inout Outputs) {
        let next = peers[slot].next
        guard firstAvailable <= next else {
            peers[slot].becomeSnapshot()
            guard !peers[slot].isSnapshotAsked else { return }
            peers[slot].isSnapshotAsked = true
            outputs.snapshotsWanted.append(peers[slot].node)
            return
        }
        guard !peers[slot].isLoading else { return }
        peers[slot].isLoading = true
        // A probe only finds where the logs agree: one entry, on the main stream.
        let entriesMax = peers[slot].flow == .probe ? 1 : max(1, settings.appendEntriesMax)
        outputs.loads.append(
            Outputs.EntryLoad(
                peer: peers[slot].node, from: next, through: min(log.base.index, next + (entriesMax - 1))))
    }

    /// The answer to `Outputs.loads`.
    /// - Parameters:
    ///   - entries: contiguous from the load's `from`, with verified checksums, as many as one message should have.
    ///     They go beyond its `through` if they would otherwise end inside an atomic request.
    ///     Empty if the journal could not be read: then a later heartbeat repeats the load.
    ///   - previousTerm: of the entry before the first; zero before entry 1.
    public mutating func entriesLoaded(
        _ entries: [Entry], previousTerm: Term, for peer: NodeID, now: Instant, into outputs: inout Outputs
    ) {
        guard let slot = peers.slot(of: peer) else { return }
        peers[slot].isLoading = false
        guard role == .leader, let first = entries.first, let last = entries.last else { return }
        // The peer's position may have changed while the journal was read.
        guard first.index == peers[slot].next, last.index <= log.last.index, peers[slot].admits(settings) else {
            sendEntries(slot, into: &outputs)
            return
        }
        let isBulk = peers[slot].flow == .replicate
        outputs.messages.append(
            Outputs.Addressed(
                to: peer,
                message: .append(
                    AppendRequest(
                        term: term, previousIndex: first.index.previous, previousTerm: previousTerm, entries: entries,
                        commit: commit, round: round)),
                isBulk: isBulk))
        var bytes = 0
        for entry in entries { bytes += Log.cost(entry) }
        peers[slot].sent(through: last.index, bytes: bytes, isBulk: isBulk)
        sendEntries(slot, into: &outputs)
    }

    /// An empty append after everything that was sent: the answer reveals a gap, or repeats a lost acknowledgement.
    private func sendProbe(_ slot: Int, into outputs: inout Outputs) {
        sendAppend(slot, after: peers[slot].next.previous, entries: [], into: &outputs)
    }

    // MARK: Followers' answers

    mutating func receive(
        _ response: AppendResponse, slot: Int, now: Instant, into outputs: inout Outputs
    ) {
        switch response.result {
        case .matching(let index):
            guard index <= log.last.index else {
                outputs.fault =
                    "group \(group): node \(peers[slot].node) has entries up to \(index) as committed, the leader's log of term "
                    + "\(term) ends at \(log.last.index)"
                return
            }
            receiveMatching(index, slot: slot, now: now, into: &outputs)
        case .diverging(let probe, let probeTerm, let previousIndex):
            receiveDiverging(
                probe: probe, probeTerm: probeTerm, previousIndex: previousIndex, slot: slot, now: now, into: &outputs)
        }
    }

    private mutating func receiveMatching(
        _ index: LogIndex, slot: Int, now: Instant, into outputs: inout Outputs
    ) {
        let hasAdvanced = index > peers[slot].match
        let wasBlocked = !peers[slot].admits(settings) || peers[slot].bulkThrough != .zero
        peers[slot].acknowledge(index)
        switch peers[slot].flow {
        case .probe: peers[slot].becomeReplicate()
        case .snapshot: leaveSnapshot(slot)
        case .replicate: break
        }
        if hasAdvanced {
            if commit < log.last.index { advanceCommit(now: now, into: &outputs) }
            // This may have committed the leader's own removal.
            guard role == .leader, slot < peers.count else { return }
            if transfer != nil { finishTransfer(slot, into: &outputs) }
        }
        // Otherwise `replicate` sends, once for everything that arrived in a turn.
        if wasBlocked { sendEntries(slot, into: &outputs) }
    }

    private mutating func receiveDiverging(
        probe: LogIndex, probeTerm: Term, previousIndex: LogIndex, slot: Int, now: Instant, into outputs: inout Outputs
    ) {
        // A learner whose log does not list it as a member yet may be given up by a node with an older directory, and
        // come back blank. That is safe, as learners do not count for commits and are promoted only when they know.
        if peers[slot].isLearner, previousIndex <= peers[slot].match, probe < peers[slot].match,
            peers[slot].flow != .snapshot
        {
            wake(now)
            peers[slot].match = .zero
            peers[slot].becomeProbe(next: probe.next)
            sendEntries(slot, into: &outputs)
            return
        }
        let peer = peers[slot]
        // An answer that is out of date, or a duplicate.
        guard previousIndex > peer.match, previousIndex < peer.next else { return }
        switch peer.flow {
        case .probe: guard previousIndex == peer.next.previous else { return }
        case .replicate: break
        case .snapshot: return
        }
        wake(now)
        let previous = agreement(probe: probe, probeTerm: probeTerm, rejected: previousIndex, match: peer.match)
        peers[slot].becomeProbe(next: previous.next)
        sendEntries(slot, into: &outputs)
    }

    /// Where the peer's log may agree: before `rejected`, at or after `match`. Skips one divergent term at a time (Raft
    /// §5.3, end).
    private func agreement(probe: LogIndex, probeTerm: Term, rejected: LogIndex, match: LogIndex) -> LogIndex {
        let hint = min(probe, rejected)
        let candidate =
            hint < log.base.index ? hint : log.newest(atOrBefore: hint, termAtMost: probeTerm).index
        guard candidate >= rejected else { return max(candidate, match) }
        // The terms are no longer in memory: halve the distance, so that few loads find the position.
        return LogIndex(match.rawValue + (rejected.rawValue - 1 - match.rawValue) / 2)
    }

    mutating func receiveHeartbeatResponse(slot: Int, now: Instant, into outputs: inout Outputs) {
        guard peers[slot].match < log.last.index else { return }
        wake(now)
        peers[slot].stalledHeartbeats += 1
        switch peers[slot].flow {
        case .snapshot: return
        case .probe where peers[slot].next.previous < log.base.index:
            // Its probe needs the journal, and the last load may have failed.
            peers[slot].isPaused = false
            sendEntries(slot, into: &outputs)
        case .replicate where peers[slot].next.previous < log.base.index || peers[slot].bulkThrough != .zero:
            // The bulk stream may be slow, so only a long silence means a loss. Without this, a window full of lost
            // messages would never empty.
            if peers[slot].stalledHeartbeats >= Self.stalledHeartbeatsMax {
                peers[slot].becomeProbe(next: peers[slot].match.next)
            }
            sendEntries(slot, into: &outputs)
        case .probe, .replicate:
            sendProbe(slot, into: &outputs)
            if peers[slot].flow == .probe { peers[slot].isPaused = true }
        }
    }

    /// Answered heartbeats without progress after which bulk messages are considered lost.
    private static var stalledHeartbeatsMax: Int { 50 }
}

/// What this node knows about another member: as a leader, its progress and what is on its way; as a candidate, its
/// vote.
struct Progress: Sendable {
    /// How entries flow to a peer (etcd-io/raft, tracker/state.go).
    enum Flow: Sendable {
        /// It is unknown where its log agrees with ours: one message at a time.
        case probe
        /// It follows: messages are pipelined within the window.
        case replicate
        /// Its next entry is trimmed: nothing is sent until it has a checkpoint.
        case snapshot
    }

    enum Ballot: Sendable { case open, granted, rejected }

    private struct InFlight: Sendable {
        var through: LogIndex
        var bytes: Int
    }

    let node: NodeID
    var isLearner: Bool

    // MARK: Replication
    var match: LogIndex = .zero
    var next: LogIndex
    private(set) var flow = Flow.probe
    /// A probe was sent and is not answered.
    var isPaused = false
    private var inFlight: Deque<InFlight> = []
    private var inFlightBytes = 0
    /// Entries up to here were sent on the bulk stream; newer ones wait until these are acknowledged.
    private(set) var bulkThrough: LogIndex = .zero
    /// A load from the journal was requested and is not answered.
    var isLoading = false
    /// A checkpoint was requested and neither sent nor failed.
    var isSnapshotAsked = false
    /// The checkpoint that was sent and is not acknowledged.
    var sentSnapshot: LogIndex?
    /// CheckQuorum periods since it was sent.
    var snapshotPeriods = 0
    /// Heartbeats answered since the last acknowledgement of something on its way.
    var stalledHeartbeats = 0

    // MARK: Liveness
    /// A message arrived in this CheckQuorum period.
    var isActive = false
    /// A message arrived in the period before.
    var wasActive = false
    /// Its process is probably gone, until the next message.
    var isLost = false

    // MARK: Reads
    /// The newest read round that it has answered.
    var round: UInt64 = 0
    /// Answers to older rounds are from an earlier replica, before it was removed and added again.
    var minimumRound: UInt64 = 0

    // MARK: Elections
    var ballot = Ballot.open

    init(node: NodeID, isLearner: Bool, next: LogIndex) {
        self.node = node
        self.isLearner = isLearner
        self.next = next
    }

    var isRecentlyActive: Bool { (isActive || wasActive) && !isLost }

    /// A new leader knows only whether its peers' processes are reachable.
    mutating func resetForNewLeader(next: LogIndex) {
        let fresh = Progress(node: node, isLearner: isLearner, next: next)
        let wasLost = isLost
        self = fresh
        isLost = wasLost
    }

    // MARK: Flow

    mutating func becomeProbe(next: LogIndex) {
        flow = .probe
        self.next = max(next, match.next)
        isPaused = false
        sentSnapshot = nil
        clearFlight()
    }

    mutating func becomeReplicate() {
        flow = .replicate
        next = max(next, match.next)
        isPaused = false
        sentSnapshot = nil
        clearFlight()
    }

    mutating func becomeSnapshot() {
        flow = .snapshot
        sentSnapshot = nil
        snapshotPeriods = 0
        clearFlight()
    }

    private mutating func clearFlight() {
        inFlight.removeAll(keepingCapacity: true)
        inFlightBytes = 0
        bulkThrough = .zero
        stalledHeartbeats = 0
    }

    /// Whether the window admits another message with entries.
    func admits(_ settings: RaftSettings) -> Bool {
        switch flow {
        case .probe: !isPaused
        case .replicate:
            inFlight.count < settings.inFlightMessagesMax && inFlightBytes < settings.inFlightBytesMax
        case .snapshot: false
        }
    }

    /// Entries up to `through` are on their way.
    mutating func sent(through: LogIndex, bytes: Int, isBulk: Bool) {
        guard flow == .replicate else {
            isPaused = true
            return
        }
        if through >= next {
            inFlight.append(InFlight(through: through, bytes: bytes))
            inFlightBytes += bytes
            next = through.next
        }
        if isBulk { bulkThrough = through }
    }

    /// The peer has everything up to `index`.
    mutating func acknowledge(_ index: LogIndex) {
        if index > match {
            match = index
            stalledHeartbeats = 0
        }
        next = max(next, match.next)
        while let first = inFlight.first, first.through <= match {
            inFlightBytes -= first.bytes
            inFlight.removeFirst()
        }
        if bulkThrough <= match { bulkThrough = .zero }
    }
}

extension [Progress] {
    /// The index of `peer`. A group has few members, so a scan is faster than a search.
    func slot(of peer: NodeID) -> Int? {
        for slot in indices where self[slot].node == peer { return slot }
        return nil
    }
}
