internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// The leader's side of the copies of one group. `CheckpointReceiver` is the follower's side.
///
/// A *copy* brings a follower up to date whose next entry is no longer in the leader's memory. If the journal still has
/// that entry, Raft sends it, and only `CopyBudget` is involved. If the entry is trimmed, the follower needs a
/// checkpoint, and goes through these states:
///
/// 1. It waits in the node's `CopyQueue`.
/// 2. The journal reads the checkpoint. From here on, the follower has a claim on the log (`claimLog`).
/// 3. The checkpoint is transferred (`begin`, `CheckpointSender`).
/// 4. Raft offers it, and the follower installs it (`advance`).
/// 5. The follower receives the later entries, until its claim ends (`reviewClaims`).
///
/// Each method returns what the engine must do, in order, and changes nothing else but the budget. Its invariants are:
///
/// - a transfer begins with a claim, so the entries after its checkpoint are not trimmed meanwhile (`begin`), and ends
///   if that claim is given up early (`release`);
/// - every transfer ends in `.offer` or `.fail`, so Raft never waits for one forever (`advance`, `abandon`);
/// - a claim ends when its follower is down, and delays trimming only within a size limit and while the disk has room
///   (`reviewClaims`).
struct OutgoingCopies {
    enum Action {
        /// The engine then calls `piecesLoaded`.
        case readPieces(PieceLoad)
        /// The engine then calls `retainedLoaded`.
        case readRetained(EngineOutputs.EntryLoad)
        /// On the bulk stream, so that heartbeats do not wait.
        case send(PeerMessage, to: NodeID)
        /// The follower has stored everything. Send Raft's offer, and tell Raft that it was sent.
        case offer(Message, SnapshotPoint, to: NodeID)
        /// Tell Raft that the checkpoint was not sent. It asks again if it must.
        case fail(NodeID)
        /// A transfer is complete, so the follower has room for the next one in `CopyQueue`.
        case beginNext(NodeID)
        case notice(String, about: NodeID, detail: String?)
    }

    private var sender = CheckpointSender()
    private var keptLog = KeptLog()
    private var catchUps = CatchUpWatch()

    var isSending: Bool { sender.isSending }
    func isSending(to peer: NodeID) -> Bool { sender.isSending(to: peer) }
    var hasClaims: Bool { !keptLog.isEmpty }
    /// The oldest entry that must not be trimmed, because a follower needs it.
    var firstClaimed: LogIndex? { keptLog.first }

    // MARK: Beginning a transfer

    /// The claim leaves out what only other claims have kept. Otherwise two followers that start over in turns would
    /// keep the log from ever being trimmed.
    mutating func claimLog(for peer: NodeID, in raft: RaftGroup, _ bounds: Retention.Bounds) {
        keptLog.claim(from: max(raft.firstAvailable, bounds.trimming, bounds.wanted), for: peer, in: raft)
    }

    mutating func noteUnreadableCheckpoint(for peer: NodeID) { catchUps.note(.unreadable, of: peer) }

    /// The journal has read the checkpoint. Call `nextReads` afterwards.
    mutating func begin(
        _ checkpoint: (point: SnapshotPoint, bytes: any CheckpointBytes, digest: UInt64), to peer: NodeID,
        in raft: RaftGroup, _ bounds: Retention.Bounds, now: Instant
    ) {
        // The claim may have ended during the read.
        if keptLog.first(for: peer) == nil { claimLog(for: peer, in: raft, bounds) }
        assert(hasClaims, "the entries after the checkpoint could be trimmed during the transfer")
        keptLog.noteCopy(bytes: checkpoint.bytes.count, for: peer)
        let first = keptLog.first(for: peer).map { max($0, bounds.trimming) }
        sender.begin(checkpoint.point, checkpoint.bytes, digest: checkpoint.digest, first: first, to: peer, now: now)
    }

    // MARK: Continuing it

    /// What the transfer's window and the budget allow now.
    mutating func nextReads(
        for peer: NodeID, in raft: RaftGroup, budget: inout CopyBudget, now: Instant, _ settings: EngineSettings
    ) -> [Action] {
        var actions: [Action] = []
        let isLimited = raft.limitsCopy(to: peer)
        if let load = sender.nextPieces(for: peer, isThrottled: isLimited && budget.isSpent, now: now, settings) {
            if isLimited { budget.spend(load.range.count) }
            actions.append(.readPieces(load))
        }
        if let range = sender.nextLoad(for: peer, isThrottled: isLimited && budget.isSpent, now: now) {
            let load = EngineOutputs.EntryLoad(
                group: raft.group, peer: peer, from: range.lowerBound, through: range.upperBound,
                bytesMax: settings.catchUpBytesMax)
            actions.append(.readRetained(load))
        }
        return actions
    }

    /// - Parameter bytes: nil if the temporary file could not be read.
    mutating func piecesLoaded(
        _ bytes: [UInt8]?, for load: PieceLoad, in raft: RaftGroup, budget: inout CopyBudget, now: Instant,
        _ settings: EngineSettings
    ) -> [Action] {
        let peer = load.peer
        guard let bytes else {
            catchUps.note(.unreadable, of: peer)
            return [.notice("cannot read the copy of its checkpoint", about: peer, detail: nil)] + abandon(peer)
        }
        let pieces = sender.pieces(of: bytes, for: load, settings)
        return pieces.map { .send(.checkpointPiece(raft.group, $0), to: peer) }
            + nextReads(for: peer, in: raft, budget: &budget, now: now, settings)
    }

    mutating func retainedLoaded(
        _ retained: RetainedEntries, for load: EngineOutputs.EntryLoad, in raft: RaftGroup, budget: inout CopyBudget,
        now: Instant
    ) -> [Action] {
        let bytes = retained.entries.reduce(0) { $0 + $1.payload.count }
        sender.pageRead(bytes: bytes, for: load.peer, now: now)
        guard let page = sender.page(of: retained, through: load.through, for: load.peer) else { return [] }
        keptLog.noteCopy(bytes: bytes, for: load.peer)
        if raft.limitsCopy(to: load.peer) { budget.spend(bytes) }
        return [.send(.retainedPage(load.group, page), to: load.peer)]
    }

    /// How much of a transfer a follower has stored.
    enum Acknowledgement {
        case bytes(UInt64)
        case retained(through: LogIndex)
    }

    /// - Parameter index: identifies the checkpoint.
    mutating func advance(
        _ peer: NodeID, to stored: Acknowledgement, of index: LogIndex, in raft: RaftGroup, budget: inout CopyBudget,
        now: Instant, _ settings: EngineSettings
    ) -> [Action] {
        let progress =
            switch stored {
            case .bytes(let bytes): sender.acknowledge(bytes, of: index, from: peer, now: now)
            case .retained(let through): sender.acknowledge(through: through, of: index, from: peer, now: now)
            }
        switch progress {
        case nil: return []
        case .windowMoved: return nextReads(for: peer, in: raft, budget: &budget, now: now, settings)
        case .complete(let point):
            guard let offer = raft.snapshotOffer(at: point) else { return [.fail(peer), .beginNext(peer)] }
            keptLog.noteOffer(at: point.index, to: peer)
            return [.offer(offer, point, to: peer), .beginNext(peer)]
        }
    }

    /// Ends the transfers that have stalled or lost their leader, and continues those that waited for the budget.
    mutating func tick(in raft: RaftGroup, budget: inout CopyBudget, now: Instant, _ settings: EngineSettings)
        -> [Action]
    {
        var actions: [Action] = []
        for peer in sender.followers {
            let isStale = sender.isStale(peer, now: now, settings)
            if isStale { catchUps.note(.stalled, of: peer) }
            if isStale || raft.role != .leader { actions += abandon(peer) }
            actions += nextReads(for: peer, in: raft, budget: &budget, now: now, settings)
        }
        return actions
    }

    mutating func abandon(_ peer: NodeID) -> [Action] { sender.abandon(peer) ? [.fail(peer)] : [] }

    // MARK: Ending claims

    /// Ends the claims that are no longer needed, or that cost too much.
    mutating func reviewClaims(
        in raft: RaftGroup, _ bounds: Retention.Bounds, queue: CopyQueue, peers: Peers, isDiskFull: Bool, now: Instant,
        _ settings: EngineSettings
    ) -> [Action] {
        var actions: [Action] = []
        let progress = raft.progress
        for peer in keptLog.followers {
            // A follower may fall silent briefly while it installs the checkpoint.
            guard let follower = progress.first(where: { $0.node == peer }), let heard = peers.lastHeard(from: peer),
                now - heard < settings.plan.downAfterSpan
            else {
                actions += release(peer)
                continue
            }
            let isCopying = sender.isSending(to: peer) || queue.isReading(raft.group, for: peer)
            let verdict = keptLog.follow(follower, isCopying: isCopying, in: raft, bytesMax: settings.keptLogBytesMax)
            let delaysTrimming = keptLog.first(for: peer).map { $0 < bounds.wanted } ?? false
            if verdict == .ended {
                keptLog.release(peer)
            } else if delaysTrimming, verdict == .overLimit || isDiskFull {
                let failure: CatchUpWatch.Failure = isDiskFull ? .diskFull : .logLimit
                catchUps.note(failure, of: peer)
                let message = "no longer keeps its log for a replica that is catching up"
                actions += [.notice(message, about: peer, detail: failure.reason(leader: raft.node))] + release(peer)
            }
        }
        return actions
    }

    private mutating func release(_ peer: NodeID) -> [Action] {
        keptLog.release(peer)
        return abandon(peer)
    }

    // MARK: Followers that cannot catch up

    /// Measures the followers that are behind, learners included. Call it every second, or `forgetLaggards`.
    /// - Parameter throttled: as `CopyBudget.timeSpent`.
    /// - Returns: those that come no closer, each with the reason.
    mutating func findLaggards(
        in raft: RaftGroup, peers: Peers, throttled: Span, now: Instant, _ settings: EngineSettings
    ) -> [(follower: NodeID, reason: String)] {
        let behind = raft.progress.filter { peers.isInReach($0.node) && isBehind($0, in: raft, settings) }
        catchUps.keep(behind.map(\.node))
        return behind.compactMap { follower in
            let peer = follower.node
            catchUps.note(reading(of: follower, in: raft, throttled: throttled, now: now), of: peer)
            let isFit = peers.isFit(peer, now: now, settings)
            return whyBehind(peer, isFit: isFit, in: raft, settings).map { (peer, $0) }
        }
    }

    /// No follower is behind.
    mutating func forgetLaggards() { catchUps.keep([]) }

    private func isBehind(_ follower: PeerProgress, in raft: RaftGroup, _ settings: EngineSettings) -> Bool {
        if follower.matching < min(raft.windowBase, raft.firstAvailable.previous) { return true }
        // Under a heavy load, a healthy voter may always lack more entries than a promotion allows.
        let isCatchingUp = follower.isLearner || keptLog.first(for: follower.node) != nil
        let lagMax = isCatchingUp ? settings.raft.promotionLagMax : ClusterStatus.voterLagMax
        return raft.lastIndex - follower.matching > lagMax
    }

    private func reading(of follower: PeerProgress, in raft: RaftGroup, throttled: Span, now: Instant)
        -> CatchUpWatch.Reading?
    {
        if let sent = sender.bytesDelivered(to: follower.node) {
            return CatchUpWatch.Reading(
                isInBytes: true, written: raft.appendedBytes, received: sent, throttled: throttled, at: now)
        }
        guard !raft.awaitsSnapshot(follower.node) else { return nil }
        return CatchUpWatch.Reading(
            isInBytes: false, written: raft.lastIndex - .zero, received: follower.matching - .zero,
            throttled: throttled, at: now)
    }

    /// Nil if the follower is catching up.
    private func whyBehind(_ peer: NodeID, isFit: Bool, in raft: RaftGroup, _ settings: EngineSettings) -> String? {
        var reasons: [String] = []
        if let rates = catchUps.shortfall(of: peer) {
            let cause =
                if !isFit {
                    "its disk is full or stalled"
                } else if rates.isThrottled, raft.limitsCopy(to: peer) {
                    "node \(raft.node) has reached its --copy-bytes-per-second of \(settings.copyBytesPerSecondMax)"
                } else {
                    "the network, a disk or a CPU between node \(raft.node) and the replica is too slow"
                }
            reasons.append(
                "the log grows by \(rates.written) \(rates.isInBytes ? "bytes" : "entries") per second and the replica "
                    + "receives \(rates.received), because \(cause)")
        }
        if let (count, last) = catchUps.failures(of: peer) {
            reasons.append("\(count) copies have failed, the last one because \(last.reason(leader: raft.node))")
        }
        return reasons.isEmpty ? nil : reasons.joined(separator: "; ")
    }
}
