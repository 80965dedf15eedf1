import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastShards

/// Reads an untrimmed log entry by entry, as a restore copies it: up to its end, without erased entities, and followed
/// by the records that its eraser adds. A copy of this value reads the same entries again.
struct CopiedLog {
    private let replica: ShardStatus
    private let open: [OpenMessage]
    private let end: LogIndex
    private var eraser: LogEraser
    private var index = LogIndex(1)
    private var term = Term(1)
    private var entries: ArraySlice<Entry> = []
    private var isRead = false

    /// All logs of a kind are read side by side, so each one buffers only a few entries.
    private static let batchEntries = 256

    /// - Parameters:
    ///   - eraser: one that has surveyed the log.
    ///   - open: the messages that are on their way to the shard at its end.
    init(_ replica: ShardStatus, through end: LogIndex, _ eraser: LogEraser, open: [OpenMessage]) {
        self.replica = replica
        self.end = end
        self.eraser = eraser
        self.open = open
    }

    mutating func next(from source: JournalReader) throws -> Entry? {
        if entries.isEmpty, !isRead { try read(from: source) }
        return entries.popFirst()
    }

    private mutating func read(from source: JournalReader) throws {
        var read: [Entry] = []
        try source.forEachBatch(of: replica, from: index, through: min(end, index + Self.batchEntries)) { read += $0 }
        entries = ArraySlice(read.map { $0.with(payload: eraser.pass($0)) })
        if let last = read.last {
            (index, term) = (last.index.next, last.term)
            return
        }
        isRead = true
        for payload in eraser.receipts(of: open) + eraser.records() {
            entries.append(Entry(term: term, index: index, type: .record, payload: payload, checksum: 0))
            index = index.next
        }
    }
}
