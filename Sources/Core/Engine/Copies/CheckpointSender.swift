internal import HoldfastPrimitives
internal import HoldfastRaft

/// An encoded checkpoint, which may be too large for memory. The engine holds it during a transfer, and the shell reads
/// it.
package protocol CheckpointBytes: AnyObject, Sendable {
    var count: Int { get }

    /// The bytes from an offset that is at most `count`, up to the limit or the end; nil if the disk fails. It blocks.
    func read(from offset: Int, limit: Int) -> [UInt8]?
}

/// The next bytes of a checkpoint for a follower, to be read on another thread.
package struct PieceLoad: Sendable {
    var peer: NodeID
    var source: any CheckpointBytes
    var range: Range<Int>

    package func read() -> [UInt8]? { source.read(from: range.lowerBound, limit: range.count) }
}

/// Decides what a leader sends next in each transfer of a checkpoint (hazard snapshot).
///
/// A *transfer* goes to one follower, and has two phases. First the encoded checkpoint travels in chunks, called
/// *pieces*. Then come the *retained* entries, which the leader has kept before the checkpoint for feeds and histories,
/// one *page* at a time. They are read after the checkpoint, so entities that it has erased are blank in them.
///
/// These invariants bound the memory that a transfer needs on both nodes:
///
/// - no piece is read while `checkpointWindowBytes` are unacknowledged (`nextPieces`);
/// - at most one read of pieces is in progress, which also keeps them in order (`nextPieces`);
/// - a page is read only when all pieces and the previous page are acknowledged (`nextLoad`);
/// - a transfer is complete only when the follower has acknowledged everything (`advance`).
struct CheckpointSender {
    private struct Transfer {
        var point: SnapshotPoint
        var bytes: any CheckpointBytes
        var digest: UInt64
        /// One read at a time keeps the pieces in order.
        var isReading = false
        var sent = 0
        var acknowledged = 0
        var lastProgress: Instant
        /// The oldest entry to send, and the next one; both after `point` if there are none.
        var first: LogIndex
        var next: LogIndex
        /// A page is being read, or is not acknowledged yet.
        var hasPage = false
        var isReadingPage = false
        /// The payload bytes of the pages that were read.
        var pageBytes = 0
    }

    enum Progress: Equatable {
        case windowMoved
        /// The follower has stored everything, and waits for Raft's offer.
        case complete(SnapshotPoint)
    }

    private var transfers: [NodeID: Transfer] = [:]

    var isSending: Bool { !transfers.isEmpty }
    func isSending(to peer: NodeID) -> Bool { transfers[peer] != nil }
    /// Nil without a transfer.
    func bytesDelivered(to peer: NodeID) -> Int? { transfers[peer].map { $0.acknowledged + $0.pageBytes } }
    var followers: [NodeID] { transfers.keys.sorted() }

    /// - Parameter first: the oldest entry to send with the checkpoint; nil for none.
    mutating func begin(
        _ point: SnapshotPoint, _ bytes: any CheckpointBytes, digest: UInt64, first: LogIndex? = nil, to peer: NodeID,
        now: Instant
    ) {
        let first = first ?? point.index.next
        transfers[peer] = Transfer(
            point: point, bytes: bytes, digest: digest, lastProgress: now, first: first, next: first)
    }

    /// The bytes to read next; nil when the window is full. The follower's acknowledgements move it, so no queue grows.
    mutating func nextPieces(
        for peer: NodeID, isThrottled: Bool, now: Instant, _ settings: EngineSettings
    ) -> PieceLoad? {
        guard let transfer = transfers[peer], !transfer.isReading, transfer.sent < transfer.bytes.count,
            transfer.sent - transfer.acknowledged < settings.checkpointWindowBytes
        else { return nil }
        guard !isThrottled else {
            // The follower owes no acknowledgement, so the transfer is not stale.
            if transfer.sent == transfer.acknowledged { transfers[peer]!.lastProgress = now }
            return nil
        }
        assert(transfer.acknowledged <= transfer.sent, "acknowledged bytes would be sent again")
        var end = transfer.sent
        // The limit on copies is checked only between loads, so one load stops at what `CopyBudget` can save up.
        let burst = max(settings.copyBytesPerSecondMax / 10, 1)
        while end < transfer.bytes.count, end - transfer.acknowledged < settings.checkpointWindowBytes,
            end - transfer.sent < burst
        {
            end += min(max(settings.checkpointPieceBytes, 1), transfer.bytes.count - end)
        }
        transfers[peer]!.sent = end
        transfers[peer]!.isReading = true
        return PieceLoad(peer: peer, source: transfer.bytes, range: transfer.sent..<end)
    }

    /// Empty if the bytes were read for an earlier transfer.
    mutating func pieces(of bytes: [UInt8], for load: PieceLoad, _ settings: EngineSettings) -> [CheckpointPiece] {
        guard let transfer = transfers[load.peer], transfer.bytes === load.source else { return [] }
        transfers[load.peer]!.isReading = false
        let size = max(settings.checkpointPieceBytes, 1)
        return stride(from: 0, to: bytes.count, by: size).map { start in
            CheckpointPiece(
                index: transfer.point.index, term: transfer.point.term, digest: transfer.digest,
                total: UInt64(transfer.bytes.count), offset: UInt64(load.range.lowerBound + start),
                bytes: Array(bytes[start...].prefix(size)))
        }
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
        transfers[peer]!.isReadingPage = true
        return transfer.next...transfer.point.index
    }

    mutating func pageRead(bytes: Int, for peer: NodeID, now: Instant) {
        transfers[peer]?.isReadingPage = false
        transfers[peer]?.pageBytes += bytes
        transfers[peer]?.lastProgress = now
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
        assert(!transfer.hasPage, "the follower has not stored the last page")
        transfers[peer] = nil
        return .complete(transfer.point)
    }

    /// Pieces may be lost with a connection. The time to read a page does not count, as that read may wait until the
    /// journal has copied another shard's checkpoint. Starting over would make that shard wait in turn.
    func isStale(_ peer: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        transfers[peer].map { !$0.isReadingPage && now - $0.lastProgress > settings.checkpointPatience } ?? false
    }

    /// - Returns: whether a transfer was in progress.
    mutating func abandon(_ peer: NodeID) -> Bool { transfers.removeValue(forKey: peer) != nil }
}
