public import HoldfastPrimitives
public import HoldfastRaft
public import HoldfastShards

/// Decides which pieces of a checkpoint a leader sends to followers whose next entry is trimmed (hazard snapshot).
///
/// The entries that the leader has kept before the checkpoint follow it, a page at a time. They are read after the
/// checkpoint, so entities that it has erased are blank in them.
struct CheckpointSender {
    private struct Transfer {
        var point: SnapshotPoint
        var bytes: [UInt8]
        var digest: UInt64
        var sent = 0
        var acknowledged = 0
        var lastProgress: Instant
        /// The oldest entry to send, and the next one; both after `point` if there are none.
        var first: LogIndex
        var next: LogIndex
        /// A page is being read, or is not acknowledged yet.
        var hasPage = false
    }

    enum Progress: Equatable {
        case windowMoved
        /// The follower has stored everything, and waits for Raft's offer.
        case complete(SnapshotPoint)
    }

    private var transfers: [NodeID: Transfer] = [:]

    var isSending: Bool { !transfers.isEmpty }
    var followers: [NodeID] { transfers.keys.sorted() }

    /// - Parameter first: the oldest entry to send with the checkpoint; nil for none.
    mutating func begin(
        _ point: SnapshotPoint, _ bytes: [UInt8], digest: UInt64, first: LogIndex? = nil, to peer: NodeID, now: Instant
    ) {
        let first = first ?? point.index.next
        transfers[peer] = Transfer(
            point: point, bytes: bytes, digest: digest, lastProgress: now, first: first, next: first)
    }

    /// Nil when the window is full. The follower's acknowledgements move it, so no queue grows.
    mutating func nextPiece(
        for peer: NodeID, isThrottled: Bool, now: Instant, _ settings: EngineSettings
    ) -> CheckpointPiece? {
        guard let transfer = transfers[peer], transfer.sent < transfer.bytes.count,
            transfer.sent - transfer.acknowledged < settings.checkpointWindowBytes
        else { return nil }
        guard !isThrottled else {
            // The follower owes no answer, so the transfer is not stale.
            if transfer.sent == transfer.acknowledged { transfers[peer]!.lastProgress = now }
            return nil
        }
        let end = min(transfer.bytes.count, transfer.sent + settings.checkpointPieceBytes)
        transfers[peer]!.sent = end
        return CheckpointPiece(
            index: transfer.point.index, term: transfer.point.term, digest: transfer.digest,
            total: UInt64(transfer.bytes.count), offset: UInt64(transfer.sent),
            bytes: Array(transfer.bytes[transfer.sent..<end]))
    }

    mutating func acknowledge(_ bytes: UInt64, of index: LogIndex, from peer: NodeID, now: Instant) -> Progress? {
        guard let transfer = transfers[peer], transfer.point.index == index, let count = Int(exactly: bytes),
            (transfer.acknowledged...transfer.bytes.count).contains(count)
        else { return nil }
        transfers[peer]!.lastProgress = now
        // The follower repeats its count while it stores the checkpoint.
        guard count > transfer.acknowledged else { return nil }
        transfers[peer]!.acknowledged = count
        // It may already have pieces of an earlier attempt.
        transfers[peer]!.sent = max(transfer.sent, count)
        return advance(peer)
    }

    /// The entries to read for the next page; nil while pieces or a page are on their way.
    mutating func nextLoad(for peer: NodeID, isThrottled: Bool, now: Instant) -> ClosedRange<LogIndex>? {
        guard let transfer = transfers[peer], transfer.acknowledged == transfer.bytes.count, !transfer.hasPage,
            transfer.next <= transfer.point.index
        else { return nil }
        transfers[peer]!.lastProgress = now
        guard !isThrottled else { return nil }
        transfers[peer]!.hasPage = true
        return transfer.next...transfer.point.index
    }

    /// Nil if the entries were read for an earlier transfer.
    func page(of retained: RetainedEntries, through index: LogIndex, for peer: NodeID) -> RetainedPage? {
        guard let transfer = transfers[peer], transfer.hasPage, transfer.point.index == index,
            retained.entries.first?.index == transfer.next
        else { return nil }
        return RetainedPage(index: index, digest: transfer.digest, first: transfer.first, retained: retained)
    }

    /// - Parameter through: beyond the last page if the follower has entries of an earlier attempt.
    mutating func acknowledge(through: LogIndex, of index: LogIndex, from peer: NodeID, now: Instant) -> Progress? {
        guard let transfer = transfers[peer], transfer.point.index == index, transfer.hasPage,
            through >= transfer.next, through <= index
        else { return nil }
        transfers[peer]!.next = through.next
        transfers[peer]!.hasPage = false
        transfers[peer]!.lastProgress = now
        return advance(peer)
    }

    private mutating func advance(_ peer: NodeID) -> Progress? {
        guard let transfer = transfers[peer] else { return nil }
        guard transfer.acknowledged == transfer.bytes.count, transfer.next > transfer.point.index else {
            return .windowMoved
        }
        transfers[peer] = nil
        return .complete(transfer.point)
    }

    /// Pieces may be lost with a connection.
    func isStale(_ peer: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        transfers[peer].map { now - $0.lastProgress > settings.checkpointPatience } ?? false
    }

    /// - Returns: whether a transfer was under way.
    mutating func abandon(_ peer: NodeID) -> Bool { transfers.removeValue(forKey: peer) != nil }
}

/// Decides what a follower does with a leader's checkpoint: it collects the pieces, has them verified, and stores them
/// in parts, and then the retained entries. All that stays invisible until the installation.
struct CheckpointReceiver {
    enum Action {
        case acknowledge(LogIndex, bytes: UInt64, to: NodeID)
        /// Answered by `verified`.
        case verify([UInt8], digest: UInt64)
        /// Answered by `storeNextPart`, once the part is durable.
        case store(ShardCheckpoint, digest: UInt64)
        /// Answered by `acknowledgeRetained`, once they are durable.
        case storeRetained(RetainedEntries, digest: UInt64)
        case acknowledgeRetained(LogIndex, through: LogIndex, to: NodeID)
        case discardParts
        case reportDamage(from: NodeID)
    }

    private struct Transfer {
        enum Stage { case receiving, verifying, storing, stored }

        var leader: NodeID
        var index: LogIndex
        var term: Term
        var digest: UInt64
        var total: Int
        var stage = Stage.receiving
        var received = 0
        /// Empty once they are being verified.
        var bytes: [UInt8] = []
        /// Set once it is verified.
        var state: ShardCheckpoint?
        /// Rows that are already in the journal.
        var stored = (entities: 0, keys: 0, work: 0, tombstones: 0)

        /// The first and the last of the entries that are in the journal, or in a batch.
        var retained: (first: LogIndex, last: Entry)?

        var hasParts: Bool { stored != (0, 0, 0, 0) || retained != nil }

        /// The last byte is acknowledged only once everything is stored, as the leader then makes its offer.
        var acknowledgement: Action {
            .acknowledge(index, bytes: UInt64(stage == .stored ? total : min(received, max(0, total - 1))), to: leader)
        }
    }

    private var transfer: Transfer?
    /// One that was installed and is not yet durable: until then the journal has the state of another log.
    private(set) var installing: LogIndex?

    mutating func receive(_ piece: CheckpointPiece, from peer: NodeID, commit: LogIndex) -> [Action] {
        guard let total = Int(exactly: piece.total), piece.bytes.count <= total, piece.offset <= piece.total else {
            return []
        }
        var actions: [Action] = []
        guard piece.index > commit else {
            actions = abandon(ifWithin: commit)
            // This replica already has these entries, and the leader does not know. Acknowledge everything, so that the
            // leader makes its offer, which the group then answers with its own position.
            return actions + [.acknowledge(piece.index, bytes: piece.offset + UInt64(piece.bytes.count), to: peer)]
        }
        let id = (peer, piece.index, piece.term, piece.digest, total)
        if transfer.map({ ($0.leader, $0.index, $0.term, $0.digest, $0.total) != id }) ?? true {
            // Pieces of two leaders' checkpoints are never mixed: the newest transfer wins.
            guard piece.offset == 0 else { return [] }
            actions = abandon()
            transfer = Transfer(leader: peer, index: piece.index, term: piece.term, digest: piece.digest, total: total)
        }
        let end = transfer!.received + piece.bytes.count
        if transfer!.stage == .receiving, piece.offset == UInt64(transfer!.received), end <= total {
            transfer!.bytes += piece.bytes
            transfer!.received = end
            if end == total {
                transfer!.stage = .verifying
                actions.append(.verify(exchange(&transfer!.bytes, with: []), digest: piece.digest))
            }
        }
        return actions + [transfer!.acknowledgement]
    }

    /// Verifying millions of rows takes longer than the leader waits without an answer.
    var reminders: [Action] {
        guard transfer?.stage == .verifying, let acknowledgement = transfer?.acknowledgement else { return [] }
        return [acknowledgement]
    }

    /// - Parameter state: nil if it is damaged.
    mutating func verified(_ state: ShardCheckpoint?, digest: UInt64, rowsMax: Int) -> [Action] {
        guard transfer?.digest == digest, transfer?.stage == .verifying else { return [] }
        guard let state, state.index == transfer?.index, state.term == transfer?.term else { return refuse() }
        transfer!.stage = .storing
        transfer!.state = state
        return storeNextPart(digest: digest, rowsMax: rowsMax)
    }

    /// The last part is not stored here, but with the installation.
    mutating func storeNextPart(digest: UInt64, rowsMax: Int) -> [Action] {
        guard transfer?.digest == digest, transfer?.stage == .storing, let state = transfer?.state else { return [] }
        let stored = transfer!.stored
        let (entities, keys) = (state.entities[stored.entities...], state.keys[stored.keys...])
        let (work, tombstones) = (state.work[stored.work...], state.tombstones[stored.tombstones...])
        guard entities.count + keys.count + work.count + tombstones.count > rowsMax else {
            transfer!.state!.entities = Array(entities)
            transfer!.state!.keys = Array(keys)
            transfer!.state!.work = Array(work)
            transfer!.state!.tombstones = Array(tombstones)
            transfer!.stage = .stored
            return [transfer!.acknowledgement]
        }
        var part = ShardCheckpoint(
            index: state.index, term: state.term, checksum: state.checksum, forgottenOpened: state.forgottenOpened,
            keysForgottenThrough: state.keysForgottenThrough, meta: [])
        part.entities = Array(entities.prefix(rowsMax))
        part.keys = Array(keys.prefix(rowsMax - part.entities.count))
        part.work = Array(work.prefix(rowsMax - part.entities.count - part.keys.count))
        part.tombstones = Array(tombstones.prefix(rowsMax - part.entities.count - part.keys.count - part.work.count))
        part.ordersKeys = state.ordersKeys
        let preparation: [Action] = transfer!.hasParts ? [] : [.discardParts]
        transfer!.stored.entities += part.entities.count
        transfer!.stored.keys += part.keys.count
        transfer!.stored.work += part.work.count
        transfer!.stored.tombstones += part.tombstones.count
        return preparation + [.store(part, digest: digest), transfer!.acknowledgement]
    }

    mutating func receive(_ page: RetainedPage, from peer: NodeID, commit: LogIndex) -> [Action] {
        guard page.index > commit else {
            // As for pieces: the offer will not replace this replica's log.
            return abandon(ifWithin: commit) + [.acknowledgeRetained(page.index, through: page.index, to: peer)]
        }
        guard let current = transfer, current.stage == .stored,
            (current.leader, current.index, current.digest) == (peer, page.index, page.digest),
            let from = page.retained.entries.first?.index, let last = page.retained.entries.last
        else { return [] }
        let end = current.retained?.last
        // A leader that begins again learns how far the earlier attempt came.
        if let end, from <= end.index { return acknowledgeRetained(digest: page.digest) }
        guard from == (end?.index.next ?? page.first) else {
            // If the leader has trimmed the next entry since that attempt, it must start over.
            return end.map { page.first > $0.index.next } ?? false ? abandon() : []
        }
        let previous = (page.retained.previousTerm, page.retained.previousChecksum)
        guard page.retained.isChained, end.map({ ($0.term, $0.checksum) == previous }) ?? true else { return refuse() }
        transfer!.retained = (current.retained?.first ?? from, last)
        return (current.hasParts ? [] : [.discardParts]) + [.storeRetained(page.retained, digest: page.digest)]
    }

    func acknowledgeRetained(digest: UInt64) -> [Action] {
        guard let transfer, transfer.digest == digest, let last = transfer.retained?.last else { return [] }
        return [.acknowledgeRetained(transfer.index, through: last.index, to: transfer.leader)]
    }

    /// Whether Raft may get an offer: the whole checkpoint is here and has the right checksum, and so have its entries.
    mutating func check(offer point: SnapshotPoint) -> (isComplete: Bool, actions: [Action]) {
        guard transfer?.index == point.index, transfer?.term == point.term, transfer?.stage == .stored else {
            return (false, [])
        }
        if let last = transfer?.retained?.last {
            guard last.index == point.index else { return (false, abandon()) }
            guard last.term == point.term, last.checksum == point.checksum else { return (false, refuse()) }
        }
        return transfer?.state?.checksum == point.checksum ? (true, []) : (false, refuse())
    }

    /// The oldest entry that has come with the checkpoint.
    var firstRetained: LogIndex? { transfer?.retained?.first }

    /// - Returns: what is not stored yet; nil if that checkpoint is not here.
    mutating func beginInstallation(at index: LogIndex) -> ShardCheckpoint? {
        guard let state = transfer?.state, state.index == index else { return nil }
        transfer = nil
        installing = index
        return state
    }

    /// - Returns: false if a later checkpoint is being installed.
    mutating func endInstallation(at index: LogIndex) -> Bool {
        guard installing == index else { return false }
        installing = nil
        return true
    }

    /// Drops a checkpoint that the log has overtaken, as no erasure would reach its parts.
    mutating func abandon(ifWithin commit: LogIndex) -> [Action] {
        guard let index = transfer?.index, index <= commit else { return [] }
        return abandon()
    }

    private mutating func refuse() -> [Action] {
        let report = Action.reportDamage(from: transfer!.leader)
        return [report] + abandon()
    }

    private mutating func abandon() -> [Action] { transfer.take()?.hasParts == true ? [.discardParts] : [] }
}

extension Engine {
    // MARK: The leader

    /// The answer to `EngineOutputs.checkpointLoads`: the journal's newest checkpoint of the group, encoded, with the
    /// XXH64 of the bytes; nil if it could not be read.
    public func checkpointRead(
        _ group: GroupID, for peer: NodeID, _ found: (point: SnapshotPoint, bytes: [UInt8], digest: UInt64)?
    ) {
        guard let replica = replica(group) else { return }
        guard let found, replica.raft.role == .leader, peers[peer]?.isConnected ?? false else {
            return replica.raft.snapshotFailed(to: peer)
        }
        notice("sends its checkpoint", group: group, node: peer)
        keepActive(replica)
        let takesEntries = peers[peer].map { $0.version >= FormatVersion.retainedTransfers } ?? false
        let first = takesEntries ? max(replica.raft.firstAvailable, replica.retention.trimming) : nil
        replica.sender.begin(found.point, found.bytes, digest: found.digest, first: first, to: peer, now: now)
        sendPieces(of: replica, to: peer)
    }

    /// On the bulk stream, so that heartbeats do not wait.
    private func sendPieces(of replica: Replica, to peer: NodeID) {
        let isCopy = replica.isCopied(to: peer)
        while let piece = replica.sender.nextPiece(
            for: peer, isThrottled: isCopy && copyBudget.isSpent, now: now, settings)
        {
            if isCopy { copyBudget.spend(piece.bytes.count) }
            post(.checkpointPiece(replica.group, piece), to: peer, isBulk: true)
        }
        if let range = replica.sender.nextLoad(for: peer, isThrottled: isCopy && copyBudget.isSpent, now: now) {
            outputs.retainedLoads.append(
                EngineOutputs.EntryLoad(
                    group: replica.group, peer: peer, from: range.lowerBound, through: range.upperBound,
                    bytesMax: settings.catchUpBytesMax))
        }
    }

    /// The answer to `EngineOutputs.retainedLoads`; without entries if they could not be read.
    package func retainedLoaded(_ load: EngineOutputs.EntryLoad, _ retained: RetainedEntries) {
        guard let replica = replica(load.group),
            let page = replica.sender.page(of: retained, through: load.through, for: load.peer)
        else { return }
        if replica.isCopied(to: load.peer) { copyBudget.spend(retained.entries.reduce(0) { $0 + $1.payload.count }) }
        post(.retainedPage(load.group, page), to: load.peer, isBulk: true)
    }

    func retainedProgressed(_ group: GroupID, at peer: NodeID, index: LogIndex, through: LogIndex) {
        guard let replica = replica(group),
            let progress = replica.sender.acknowledge(through: through, of: index, from: peer, now: now)
        else { return }
        continueTransfer(of: replica, to: peer, after: progress)
    }

    func checkpointProgressed(_ group: GroupID, at peer: NodeID, index: LogIndex, bytes: UInt64) {
        guard let replica = replica(group),
            let progress = replica.sender.acknowledge(bytes, of: index, from: peer, now: now)
        else { return }
        continueTransfer(of: replica, to: peer, after: progress)
    }

    private func continueTransfer(of replica: Replica, to peer: NodeID, after progress: CheckpointSender.Progress) {
        guard case .complete(let point) = progress else { return sendPieces(of: replica, to: peer) }
        guard let offer = replica.raft.snapshotOffer(at: point) else { return replica.raft.snapshotFailed(to: peer) }
        send(offer, of: replica.group, to: peer, isBulk: true)
        replica.raft.snapshotSent(to: peer, point: point)
    }

    /// Sends what waited for `CopyBudget`. After an abandoned transfer, the group asks again if it must.
    func advanceTransfers() {
        for replica in activeReplicas {
            perform(replica.receiver.abandon(ifWithin: replica.raft.commit), in: replica.group)
            perform(replica.receiver.reminders, in: replica.group)
            guard replica.sender.isSending else { continue }
            for peer in replica.sender.followers {
                let isStale = replica.sender.isStale(peer, now: now, settings)
                if isStale || replica.raft.role != .leader { abandonTransfer(of: replica, to: peer) }
                sendPieces(of: replica, to: peer)
            }
        }
    }

    func abandonTransfer(of replica: Replica, to peer: NodeID) {
        if replica.sender.abandon(peer) { replica.raft.snapshotFailed(to: peer) }
    }

    // MARK: The follower

    func received(_ piece: CheckpointPiece, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        replica.leaderCommit = max(replica.leaderCommit ?? .zero, piece.index)
        noteLag(of: replica)
        perform(replica.receiver.receive(piece, from: peer, commit: replica.raft.commit), in: group)
    }

    func received(_ page: RetainedPage, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.receive(page, from: peer, commit: replica.raft.commit), in: group)
    }

    func retainedStored(_ group: GroupID, digest: UInt64) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.acknowledgeRetained(digest: digest), in: group)
    }

    /// The answer to `EngineOutputs.checkpointArrivals`.
    ///
    /// - Parameter state: the result of `CheckpointArrival.verified()`.
    public func checkpointVerified(_ group: GroupID, digest: UInt64, _ state: ShardCheckpoint?) {
        guard let replica = replica(group) else { return }
        let state = replica.isShard || state.flatMap(DirectoryMachine.init(checkpoint:)) != nil ? state : nil
        perform(replica.receiver.verified(state, digest: digest, rowsMax: settings.checkpointRowsPerBatch), in: group)
    }

    func partStored(_ group: GroupID, digest: UInt64) {
        guard let replica = replica(group) else { return }
        perform(replica.receiver.storeNextPart(digest: digest, rowsMax: settings.checkpointRowsPerBatch), in: group)
    }

    /// Whether an offer may go to the group. The leader repeats one that is ignored.
    func isStaged(_ offer: SnapshotOffer, in replica: Replica) -> Bool {
        // A checkpoint of committed entries is not needed; the group acknowledges the offer itself.
        guard offer.snapshot.index > replica.raft.commit else { return true }
        let (isComplete, actions) = replica.receiver.check(offer: offer.snapshot)
        perform(actions, in: replica.group)
        return isComplete
    }

    private func perform(_ actions: [CheckpointReceiver.Action], in group: GroupID) {
        for action in actions {
            switch action {
            case .acknowledge(let index, let bytes, let leader):
                post(.checkpointProgress(group, index: index, bytes: bytes), to: leader)
            case .verify(let bytes, let digest):
                let isTrusted = settings.broken.contains(.installUnverified)
                outputs.checkpointArrivals.append(
                    CheckpointArrival(group: group, digest: digest, bytes: bytes, isTrusted: isTrusted))
            case .store(let part, let digest):
                disk.batch.stage(group, part)
                disk.after.parts.append((group, digest))
            case .storeRetained(let retained, let digest):
                disk.batch.stage(group, entries: retained)
                disk.after.retained.append((group, digest))
            case .acknowledgeRetained(let index, let through, let leader):
                post(.retainedProgress(group, index: index, through: through), to: leader)
            case .discardParts: disk.batch.stage(group, nil)
            case .reportDamage(let leader): notice("received a checkpoint that is damaged", group: group, node: leader)
            }
        }
    }

    /// The group's log now continues after the staged checkpoint. The state machine restarts from it, and reads nothing from
    /// the journal until the journal has it.
    func install(_ point: SnapshotPoint, in replica: Replica) {
        let first = replica.receiver.firstRetained ?? point.index.next
        guard var state = replica.receiver.beginInstallation(at: point.index) else {
            return fail("group \(replica.group) took in a checkpoint at \(point.index) that is not here")
        }
        if settings.broken.contains(.forgetIDsAtSnapshot) {
            state.sessions = []
            state.keys = []
            state.parsed?.restored.sessions = []
        }
        disk.batch.installSnapshot(replica.group, at: point, state)
        disk.after.installations.append((replica.group, point.index, first))
        replica.checkpoints.abandon()
        replica.migration = StateMigration()
        replica.retention = Retention()
        replica.journaledCommit = point.index
        notice("installs a checkpoint", group: replica.group)
        if replica.directory != nil {
            replica.directory = DirectoryMachine(checkpoint: state)
            directoryChanged()
            return
        }
        do throws(MalformedBytes) {
            let parsed = if let parsed = state.parsed { parsed } else { try ParsedShard(RestoredShard(state)) }
            replica.shard = ShardMachine(runtime: replica.shard!.runtime, settings: settings.shard, parsed)
        } catch {
            fail("the checkpoint of group \(replica.group) cannot be read: \(error)")
        }
    }

    func installed(_ group: GroupID, _ index: LogIndex, first: LogIndex) {
        guard let replica = replica(group), replica.receiver.endInstallation(at: index) else { return }
        replica.raft.retained(from: first)
        replica.checkpoints.noteDurable(index)
        announceCheckpoint(of: replica)
        followRole(replica)
    }
}

/// A complete checkpoint from a leader, to be verified on another thread: a large one would block the node's loop.
public struct CheckpointArrival: Sendable {
    public var group: GroupID
    public var digest: UInt64
    var bytes: [UInt8]
    var isTrusted: Bool

    /// Nil if it is damaged.
    public func verified() -> ShardCheckpoint? {
        guard isTrusted || Checksum.xxh64(bytes, seed: 0) == digest else { return nil }
        guard var state = try? ShardCheckpoint(encoded: bytes) else { return nil }
        state.parsed = try? ParsedShard(RestoredShard(state))
        let index = RestoredKeyIndex(KeyIndex(state))
        state.parsed?.restored.keyIndex = index
        return state
    }
}

extension RestoredShard {
    /// The part of a complete checkpoint that stays in memory; entities and keys are loaded from the journal as usual.
    init(_ state: ShardCheckpoint) {
        self.init(
            index: state.index, term: state.term, checksum: state.checksum, sessions: state.sessions,
            forgottenOpened: state.forgottenOpened, keysForgottenThrough: state.keysForgottenThrough, meta: state.meta)
        work = state.work
    }
}
