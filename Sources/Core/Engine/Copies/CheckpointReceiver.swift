internal import DequeModule
internal import HoldfastPrimitives
internal import HoldfastRaft
package import HoldfastShards

/// Bytes of a leader's checkpoint, to be decoded on another thread.
package struct CheckpointArrival: Sendable {
    var incoming: IncomingCheckpoint
    var bytes: [UInt8]
    var isLast: Bool

    /// Call it once.
    /// - Returns: the next part; nil if the checkpoint is damaged.
    package func decode() -> ShardCheckpoint? { isLast ? incoming.finish(with: bytes) : incoming.add(bytes) }
}

/// Decides what a follower does with a leader's checkpoint. `CheckpointSender` defines the terms.
///
/// The pieces are decoded and stored while they arrive, in *parts* of some thousand rows. For each part, the transfer
/// goes from `receiving` through `decoding` and `storing` back to `receiving`, and after the last one to `stored`. Then
/// the retained entries are stored. The leader's *offer*, a Raft message, starts the *installation*, which replaces the
/// replica's log and state in one transaction.
///
/// - Parts stay invisible until the installation, and are discarded with their transfer (`abandon`).
/// - Bytes are acknowledged only when their rows are stored, so the leader's window limits the memory that a transfer
///   needs. Only the last rows wait in memory for the installation (`storeNextPart`).
/// - Pieces of different checkpoints or leaders are never mixed (`receive`).
/// - Raft gets an offer beyond its commit index only if the whole checkpoint is here, with the right checksums
///   (`check`).
struct CheckpointReceiver {
    enum Action {
        case acknowledge(LogIndex, bytes: UInt64, to: NodeID)
        /// The engine then calls `decoded`.
        case decode(CheckpointArrival)
        /// The engine then calls `storeNextPart`, once the part is durable.
        case store(ShardCheckpoint, digest: UInt64)
        /// The engine then calls `acknowledgeRetained`, once they are durable.
        case storeRetained(RetainedEntries, digest: UInt64)
        case acknowledgeRetained(LogIndex, through: LogIndex, to: NodeID)
        case discardParts
        case reportDamage(from: NodeID)
    }

    private struct Transfer {
        enum Stage { case receiving, decoding, storing, stored }

        var leader: NodeID
        var index: LogIndex
        var term: Term
        var digest: UInt64
        var total: Int
        var incoming: IncomingCheckpoint
        var stage = Stage.receiving
        /// The bytes that have arrived, those that went to the decoder, and those whose rows are stored.
        var received = 0
        var decoded = 0
        var stored = 0
        /// The pieces between `decoded` and `received`.
        var pieces: Deque<[UInt8]> = []
        /// The rows of the newest part that are not stored yet.
        var state: ShardCheckpoint?
        var hasRows = false
        /// The first and the last of the entries that are in the journal, or in a batch.
        var retained: (first: LogIndex, last: Entry)?

        var hasParts: Bool { hasRows || retained != nil }

        /// The last byte is acknowledged only once everything is stored, as the leader then makes its offer.
        var acknowledgement: Action {
            assert(stored <= decoded && decoded <= received && received <= total, "bytes have skipped a stage")
            return .acknowledge(index, bytes: UInt64(stored), to: leader)
        }
    }

    private var transfer: Transfer?
    /// One that was installed and is not yet durable: until then the journal has the state of another log.
    private(set) var installing: LogIndex?

    /// Decoded rows take several times as much memory as their bytes.
    private static let bytesPerPart = 256 << 10

    var bufferedBytes: Int { transfer.map { $0.received - $0.stored } ?? 0 }

    /// - Parameter incoming: evaluated if the piece begins a transfer.
    mutating func receive(
        _ piece: CheckpointPiece, from peer: NodeID, commit: LogIndex,
        into incoming: @autoclosure () -> IncomingCheckpoint
    ) -> [Action] {
        guard let total = Int(exactly: piece.total), piece.bytes.count <= total, piece.offset <= piece.total else {
            return []
        }
        var actions: [Action] = []
        guard piece.index > commit else {
            actions = abandon(ifWithin: commit)
            // This replica already has these entries, and the leader does not know. Acknowledge everything, so that the
            // leader makes its offer, which the group then acknowledges with its own position.
            return actions + [.acknowledge(piece.index, bytes: piece.offset + UInt64(piece.bytes.count), to: peer)]
        }
        let id = (peer, piece.index, piece.term, piece.digest, total)
        if transfer.map({ ($0.leader, $0.index, $0.term, $0.digest, $0.total) != id }) ?? true {
            // Pieces of two leaders' checkpoints are never mixed: the newest transfer wins.
            guard piece.offset == 0 else { return [] }
            actions = abandon()
            transfer = Transfer(
                leader: peer, index: piece.index, term: piece.term, digest: piece.digest, total: total,
                incoming: incoming())
        }
        let end = transfer!.received + piece.bytes.count
        if piece.offset == UInt64(transfer!.received), !piece.bytes.isEmpty, end <= total {
            transfer!.pieces.append(piece.bytes)
            transfer!.received = end
        }
        return actions + decodeNext() + [transfer!.acknowledgement]
    }

    private mutating func decodeNext() -> [Action] {
        guard transfer?.stage == .receiving, var bytes = transfer!.pieces.popFirst() else { return [] }
        while bytes.count < Self.bytesPerPart, let next = transfer!.pieces.popFirst() { bytes += next }
        transfer!.stage = .decoding
        transfer!.decoded += bytes.count
        return [
            .decode(
                CheckpointArrival(
                    incoming: transfer!.incoming, bytes: bytes, isLast: transfer!.decoded == transfer!.total))
        ]
    }

    /// Indexing a million timers can take longer than the leader waits for an acknowledgement.
    var reminders: [Action] {
        guard transfer?.stage == .decoding, let acknowledgement = transfer?.acknowledgement else { return [] }
        return [acknowledgement]
    }

    /// - Parameter part: nil if the checkpoint is damaged.
    mutating func decoded(_ part: ShardCheckpoint?, of arrival: CheckpointArrival, rowsMax: Int) -> [Action] {
        guard transfer?.incoming === arrival.incoming, transfer?.stage == .decoding else { return [] }
        guard let part, !arrival.isLast || (part.index == transfer?.index && part.term == transfer?.term) else {
            return refuse()
        }
        transfer!.stage = .storing
        transfer!.state = part
        return storeNextPart(digest: transfer!.digest, rowsMax: rowsMax)
    }

    /// The last rows are not stored here, but with the installation.
    mutating func storeNextPart(digest: UInt64, rowsMax: Int) -> [Action] {
        guard transfer?.digest == digest, transfer?.stage == .storing, let rows = transfer?.state?.rowCount else {
            return []
        }
        let isLast = transfer!.decoded == transfer!.total
        guard rows > (isLast ? rowsMax : 0) else {
            transfer!.stored = transfer!.decoded
            transfer!.stage = isLast ? .stored : .receiving
            return decodeNext() + [transfer!.acknowledgement]
        }
        let preparation: [Action] = transfer!.hasParts ? [] : [.discardParts]
        transfer!.hasRows = true
        let part = transfer!.state!.takeRows(rowsMax)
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
        guard transfer?.stage == .stored, let state = transfer?.state, state.index == index else { return nil }
        assert(transfer?.stored == transfer?.total, "an incomplete checkpoint would be installed")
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

extension ShardCheckpoint {
    fileprivate var rowCount: Int { entities.count + keys.count + work.count + tombstones.count }

    /// Moves up to `limit` rows into a part of their own.
    fileprivate mutating func takeRows(_ limit: Int) -> ShardCheckpoint {
        var part = emptyPart
        func move<Rows: RangeReplaceableCollection>(_ rows: WritableKeyPath<ShardCheckpoint, Rows>) {
            let taken = Rows(self[keyPath: rows].prefix(limit - part.rowCount))
            self[keyPath: rows].removeFirst(taken.count)
            part[keyPath: rows] = taken
        }
        move(\.entities)
        move(\.keys)
        move(\.work)
        move(\.tombstones)
        return part
    }
}
