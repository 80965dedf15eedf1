/// Decides who copies the WAL into the database, and when.
///
/// The copier's thread does nearly all of it. But the WAL starts over only if all of it is copied and no read uses it,
/// which never happens by itself under load. So once it is long, the writer holds back the node's own reads, and copies the
/// little that the copier has left.
extension Scheduler {
    struct WALState {
        /// Changes whenever the WAL starts over.
        var round: UInt64 = 0
        var bytes = 0
        var uncopiedBytes = 0
        /// The file keeps its length when the WAL starts over. Measured only when space is low.
        var fileBytes = 0
        /// `bytes` when the copier's unfinished copy was requested.
        var bytesAtRequest: Int?
        var hasErasedData = false
        /// Since the last transaction.
        var idleMilliseconds: Int64 = 0
    }

    /// A copy that the writer makes itself.
    enum OwnCopy {
        /// The disk does not keep up, so writes wait for the copier.
        case afterCopier
        /// The rest, so that the next commit starts the WAL over.
        case rest
        /// The rest, and then starts the WAL over and truncates its file.
        case restart
    }

    struct WALHistory {
        fileprivate var ownCopy: (wal: WALState, at: Int64)?
        fileprivate var request: (wal: WALState, at: Int64)?
        /// When erased data was last to be wiped.
        var wipeTriedAt: Int64?
        /// Whether an own copy waits for the end of the node's reads.
        var isWaitingForReads = false
    }

    static let wipePauseMilliseconds: Int64 = 50
    /// The pause after a copy that a reader has blocked, unless the WAL grows.
    private static let retryMilliseconds: Int64 = 250
    /// After so long without a transaction, all of the WAL is copied, so that `journal.db` alone is current.
    private static let idleMilliseconds: Int64 = 2_000

    /// Under load, the WAL starts over soon after this length.
    private var roundBytes: Int { max(options.walBytesMax / 4, 1) }
    /// When space is low, a longer file is truncated. A truncated one still has a few pages.
    var shortWALBytes: Int { max(options.walIdleBytes, 64 << 10) }

    func isWipeDue(now: Int64) -> Bool { walHistory.wipeTriedAt.map { now - $0 >= Self.wipePauseMilliseconds } ?? true }

    func ownCopy(_ situation: Situation) -> OwnCopy? {
        let wal = situation.wal
        guard situation.space.allowsCopy else { return nil }
        if let begun = wal.bytesAtRequest, wal.bytes - begun > options.walBytesMax { return .afterCopier }
        if wal.hasErasedData, isWipeDue(now: situation.now) { return .restart }
        guard !hasJustCopied(situation) else { return nil }
        if isLow(situation.space), wal.fileBytes > shortWALBytes, wal.uncopiedBytes <= roundBytes { return .restart }
        // No command may come to shorten what a long read has left.
        guard wal.uncopiedBytes > 0 else { return wal.bytes > options.walBytesMax ? .restart : nil }
        let excess = wal.bytes - roundBytes
        guard excess > 0 else { return nil }
        // The longer the WAL, the longer a pause is acceptable.
        if walHistory.isWaitingForReads { return wal.uncopiedBytes <= roundBytes + excess / 8 ? .rest : nil }
        return wal.bytesAtRequest == nil && wal.uncopiedBytes <= excess / 8 ? .rest : nil
    }

    /// Whether the copier is to copy what is committed now.
    func wantsCopier(_ situation: Situation) -> Bool {
        let wal = situation.wal
        guard situation.space.allowsCopy, wal.bytesAtRequest == nil else { return false }
        if let last = walHistory.request, last.wal.round == wal.round, last.wal.bytes == wal.bytes,
            situation.now - last.at < Self.retryMilliseconds
        {
            return false
        }
        let isEnding = wal.bytes > roundBytes && !hasJustCopied(situation) && !walHistory.isWaitingForReads
        return wal.uncopiedBytes
            > (isEnding || wal.idleMilliseconds >= Self.idleMilliseconds ? 0 : options.walIdleBytes)
    }

    /// New reads do not wait for one that is older than this. It grows with the WAL, so that reads of any length end up
    /// leaving a gap.
    func readPatience(_ situation: Situation) -> Int64 { 250 * Int64(max(1, situation.wal.bytes / roundBytes)) }

    mutating func beganOwnCopy(_ situation: Situation) { walHistory.ownCopy = (situation.wal, situation.now) }

    mutating func requestedCopier(_ situation: Situation) { walHistory.request = (situation.wal, situation.now) }

    /// A reader has kept the WAL from starting over. Another attempt after each batch would only add flushes.
    private func hasJustCopied(_ situation: Situation) -> Bool {
        guard let last = walHistory.ownCopy, last.wal.round == situation.wal.round else { return false }
        return situation.wal.bytes - last.wal.bytes < options.walIdleBytes
            && situation.now - last.at < Self.retryMilliseconds
    }
}
