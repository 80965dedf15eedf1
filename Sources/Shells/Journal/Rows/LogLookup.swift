import HoldfastPrimitives
import HoldfastShards
import Synchronization

/// Finds a replica's entries: their positions in the index in memory or in `segments`, then the rows by position.
///
/// Belongs to one connection. Positions may be stale after another connection truncated the log, so a row only counts
/// if its replica and index match.
final class LogLookup {
    private let connection: Connection
    /// A reader sets it for each transaction; see `PositionIndex.pinned`.
    var index: PositionIndex
    /// Nil for a file without its tables.
    let entities: EntityIndex?
    private let row: Statement
    private let rowsFrom: Statement
    private let rowBefore: Statement
    private let segmentStarts: Statement
    private let segmentAt: Statement
    private let segmentLast: Statement
    private let segmentFirst: Statement
    /// The last segment read, as entries are mostly read in order.
    private var cached: Segment?
    /// A reader gets these entries as they will be once they are overwritten. Nil for the writer.
    var erased: ErasedRows?

    init(_ connection: Connection, _ index: PositionIndex) throws(JournalError) {
        self.connection = connection
        self.index = index
        row = try connection.prepare("SELECT \(try JournalRow.columns(connection)) FROM journal WHERE position = ?1")
        rowsFrom = try connection.prepare(
            "SELECT \(try JournalRow.columns(connection)), position FROM journal WHERE position >= ?1 ORDER BY position"
        )
        entities = try EntityIndex(connection)
        rowBefore = try connection.prepare(
            """
            SELECT log_index, checksum FROM journal WHERE position < ?1 AND position >= ?1 - 256 AND replica = ?2
            ORDER BY position DESC
            """)
        segmentStarts = try connection.prepare(
            "SELECT first_index, positions FROM segments WHERE replica = ?1 ORDER BY first_index DESC")
        segmentAt = try connection.prepare(
            Segment.select + " WHERE replica = ?1 AND first_index <= ?2 ORDER BY first_index DESC LIMIT 1")
        segmentLast = try connection.prepare(Segment.select + " WHERE replica = ?1 ORDER BY first_index DESC LIMIT 1")
        segmentFirst = try connection.prepare(Segment.select + " WHERE replica = ?1 ORDER BY first_index LIMIT 1")
    }

    func dropCache() { cached = nil }

    /// The positions of up to `limit` entries from `from` on, as far as one source lists them; empty if none does.
    func positions(_ replica: Int64, from: LogIndex, limit: Int) throws(JournalError) -> ArraySlice<Int64> {
        if let positions = index.positions(replica, from: from, limit: limit) { return positions }
        if cached?.contains(replica, from) != true { cached = try segment(replica, containing: from) }
        guard let cached, cached.contains(replica, from) else { return [] }
        return cached.positions[(from - cached.first)...].prefix(limit)
    }

    /// The entry at `index`; nil if there is no such row. Its checksum is not checked yet.
    func entry(_ replica: Int64, _ index: LogIndex, at position: Int64) throws(JournalError) -> Entry? {
        guard let entry = try entry(replica, at: position), entry.index == index else { return nil }
        return entry
    }

    /// Calls `body` with the entries from `first` on, which are at these positions, until it returns false. Their
    /// checksums are not checked yet. Neighbouring rows are read without a search.
    /// - Returns: false if an entry has no row, or `body` returned false.
    func forEachEntry(
        _ replica: Int64, from first: LogIndex, at positions: ArraySlice<Int64>,
        _ body: (Entry) throws(JournalError) -> Bool
    ) throws(JournalError) -> Bool {
        defer { rowsFrom.reset() }
        var following: Int64?
        for (offset, position) in positions.enumerated() {
            if position != following {
                rowsFrom.reset()
                rowsFrom.bind(1, position)
            }
            guard try rowsFrom.step(), rowsFrom.integer(JournalRow.columnCount) == position,
                let entry = try entry(of: rowsFrom, replica, at: position), entry.index == first + offset,
                try body(entry)
            else { return false }
            following = position &+ 1
        }
        return true
    }

    /// The entry at a position that the index by entity lists. Its checksum is not checked yet.
    func indexedEntry(_ replica: Int64, at position: Int64) throws(JournalError) -> Entry {
        guard let entry = try entry(replica, at: position) else {
            throw .corrupt(connection.path, "row \(position) of table `journal`, replica \(replica), is missing")
        }
        return entry
    }

    private func entry(_ replica: Int64, at position: Int64) throws(JournalError) -> Entry? {
        row.bind(1, position)
        guard try row.step() else { return nil }
        defer { row.reset() }
        return try entry(of: row, replica, at: position)
    }

    private func entry(of row: Statement, _ replica: Int64, at position: Int64) throws(JournalError) -> Entry? {
        guard row.integer(0) == replica else { return nil }
        guard var entry = JournalRow.entry(row) else {
            throw .corrupt(connection.path, "row \(position) of table `journal` is not a valid entry")
        }
        if let erased, entry.type == .record, try erased.exist(in: replica),
            let entity = entry.payload.withUnsafeBytes({ BorrowedRecord($0).map { Array($0.entity) } }),
            entry.index < (try erased.entriesEnd(of: entity, in: replica)),
            let blank = BlankRecord.payload(erasing: entry.payload)
        {
            entry.payload = blank
        }
        return entry
    }

    /// The entry at `index`; nil if there is none.
    func entry(_ replica: Int64, _ index: LogIndex) throws(JournalError) -> Entry? {
        guard let position = try positions(replica, from: index, limit: 1).first else { return nil }
        return try entry(replica, index, at: position)
    }

    /// The checksum of the entry before the one at `position`, if its row is near. That saves decoding a segment.
    func nearChecksum(before index: LogIndex, at position: Int64, in replica: Int64) throws(JournalError) -> UInt64? {
        rowBefore.bind([.integer(position), .integer(replica)])
        guard try rowBefore.step() else { return nil }
        defer { rowBefore.reset() }
        return rowBefore.unsigned(0) &+ 1 == index.rawValue ? rowBefore.unsigned(1) : nil
    }

    /// The start of a segment such that the index by entity lists all entries before it. Later ones are found by their
    /// hashes. Nil if the index is of no use for entries from `from` on.
    func indexedEnd(_ replica: Int64, from: LogIndex) throws(JournalError) -> (index: LogIndex, position: Int64)? {
        guard let listed = try entities?.listedThrough(), listed > 0 else { return nil }
        segmentStarts.bind(1, replica)
        defer { segmentStarts.reset() }
        while try segmentStarts.step(), segmentStarts.unsigned(0) > from.rawValue {
            guard let position = PositionCodec.first(segmentStarts.borrowed(1)), position <= listed else { continue }
            return (LogIndex(segmentStarts.unsigned(0)), position)
        }
        return nil
    }

    /// Calls `body` with an entity's records that the index by entity lists, newest first, until it returns false.
    ///
    /// - Parameter end: the position from `indexedEnd`.
    func forEachIndexedRecord(
        of entity: [UInt8], in replica: Int64, _ range: Range<LogIndex>, before end: Int64,
        _ body: (LogIndex, EntryRecord) -> Bool
    ) throws(JournalError) {
        try entities?.forEachPosition(of: entity, in: replica, 0..<end, isReversed: true) {
            position throws(JournalError) in
            let entry = try indexedEntry(replica, at: position)
            guard entry.index >= range.lowerBound else { return false }
            guard entry.index < range.upperBound, entry.type == .record,
                let record = try? EntryRecord(encoded: entry.payload), record.entity == entity
            else { return true }
            return body(entry.index, record)
        }
    }

    /// Calls `body` with the records whose entities have these hashes, newest first, until it returns false.
    ///
    /// - Returns: whether it has seen all.
    /// - Complexity: four bytes of hash per entry in the range, plus the records.
    func forEachRecord(
        of hashes: EntityHashes, in replica: Int64, _ range: Range<LogIndex>,
        _ body: (LogIndex, EntryRecord) throws(JournalError) -> Bool
    ) throws(JournalError) -> Bool {
        // An entry may be found twice while it moves from the writer's index to a segment.
        var end = range.upperBound
        func visit(_ run: PositionIndex.Run) throws(JournalError) -> Bool {
            for offset in run.positions.indices.reversed() where hashes.contains(run.hashes[offset]) {
                let index = run.first + offset
                guard index >= range.lowerBound, index < end,
                    let entry = try entry(replica, index, at: run.positions[offset]), entry.type == .record,
                    let record = try? EntryRecord(encoded: entry.payload)
                else { continue }
                end = index
                guard try body(index, record) else { return false }
            }
            return true
        }
        if let run = index.run(replica), run.first < end, try !visit(run) { return false }
        let segment = try connection.prepare(
            Segment.select + " WHERE replica = \(replica) AND first_index < ?1 ORDER BY first_index DESC",
            [.unsigned(range.upperBound.rawValue)])
        defer { segment.reset() }
        while try segment.step(), segment.unsigned(2) &+ segment.unsigned(3) > range.lowerBound.rawValue {
            guard hashes.occur(in: segment.borrowed(5)) else { continue }
            guard try visit(Segment(segment).run) else { return false }
        }
        return true
    }

    func lastSegment(_ replica: Int64) throws(JournalError) -> Segment? { try segment(segmentLast, replica) }

    func firstSegment(_ replica: Int64) throws(JournalError) -> Segment? { try segment(segmentFirst, replica) }

    func segment(_ replica: Int64, containing index: LogIndex) throws(JournalError) -> Segment? {
        segmentAt.bind(2, index.rawValue)
        return try segment(segmentAt, replica)
    }

    private func segment(_ statement: Statement, _ replica: Int64) throws(JournalError) -> Segment? {
        statement.bind(1, replica)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return try Segment(statement)
    }
}

/// A row of `segments`: the positions of a run of one replica's entries.
struct Segment {
    static let select = "SELECT id, replica, first_index, count, positions, entities FROM segments"

    let id: Int64
    let replica: Int64
    var first: LogIndex
    var positions: [Int64]
    var hashes: [UInt32]

    init(_ row: Statement) throws(JournalError) {
        id = row.integer(0)
        replica = row.integer(1)
        first = LogIndex(row.unsigned(2))
        let count = Int(row.integer(3))
        guard count > 0, first.rawValue > 0, first.rawValue < 1 << 62, count < 1 << 32,
            let positions = PositionCodec.decode(row.borrowed(4), count: count),
            let hashes = PositionCodec.decodeHashes(row.borrowed(5), count: count)
        else { throw .corrupt(row.path, "segment \(id) of replica \(replica) is malformed") }
        self.positions = positions
        self.hashes = hashes
    }

    /// Whether the current row of `select` has this hash. Most have not, and need not be decoded.
    static func has(_ hash: UInt32, _ row: Statement) -> Bool {
        !PositionCodec.offsets(of: hash, in: row.borrowed(5)).isEmpty
    }

    /// The index after the last.
    var end: LogIndex { first + positions.count }

    var run: PositionIndex.Run { PositionIndex.Run(first: first, positions: positions, hashes: hashes) }

    func contains(_ replica: Int64, _ index: LogIndex) -> Bool {
        replica == self.replica && index >= first && index < end
    }
}

/// The positions of each replica's newest entries, which no row of `segments` lists yet.
///
/// Written by the journal's writing thread and read by all. It may be ahead of what is committed, so readers check that
/// the row they find is the expected one, and stop if there is none.
final class PositionIndex: Sendable {
    /// Contiguous entries from `first` on.
    struct Run: Sendable {
        var first: LogIndex
        var positions: [Int64] = []
        var hashes: [UInt32] = []

        /// The index after the last.
        var end: LogIndex { first + positions.count }
    }

    /// The runs from one `removeAll` to the next.
    private final class Runs: Sendable {
        private let byReplica = Mutex<[Int64: Run]>([:])

        func withLock<Value: Sendable>(_ body: (inout [Int64: Run]) -> Value) -> Value {
            byReplica.withLock { body(&$0) }
        }
    }

    private let current: Mutex<Runs>
    private var runs: Runs { current.withLock { $0 } }

    init() { current = Mutex(Runs()) }

    private init(_ runs: Runs) { current = Mutex(runs) }

    /// The same index, which keeps its positions at the next `removeAll`. A read transaction needs that, as it does not
    /// see the rows of `segments` to which they move after it has begun.
    func pinned() -> PositionIndex { PositionIndex(runs) }

    /// Whether `removeAll` was called since `pinned` returned the other.
    func hasMoved(since pinned: PositionIndex) -> Bool { runs !== pinned.runs }

    func append(_ replica: Int64, at first: LogIndex, positions: Range<Int64>, hashes: [UInt32]) {
        func extend(_ run: inout Run) {
            run.positions.append(contentsOf: positions)
            run.hashes.append(contentsOf: hashes)
        }
        runs.withLock { extend(&$0[replica, default: Run(first: first)]) }
    }

    /// Removes the entries from `from` on and returns their positions.
    func truncate(_ replica: Int64, from: LogIndex) -> [Int64] {
        runs.withLock { runs in
            guard let run = runs[replica], from < run.end else { return [] }
            let kept = max(0, from - run.first)
            let dropped = Array(run.positions[kept...])
            if kept == 0 {
                runs[replica] = nil
            } else {
                runs[replica]?.positions.removeLast(dropped.count)
                runs[replica]?.hashes.removeLast(dropped.count)
            }
            return dropped
        }
    }

    func run(_ replica: Int64) -> Run? { runs.withLock { $0[replica] } }

    /// Up to `limit` entries from `from` on; nil if the first is not in the index.
    func positions(_ replica: Int64, from: LogIndex, limit: Int) -> ArraySlice<Int64>? {
        runs.withLock { runs in
            guard let run = runs[replica], from >= run.first, from < run.end else { return nil }
            return run.positions[(from - run.first)...].prefix(limit)
        }
    }

    /// Clears the entity hashes of these entries.
    func forgetHashes(_ replica: Int64, of entries: [LogIndex]) {
        runs.withLock { runs in
            guard let run = runs[replica] else { return }
            for entry in entries where entry >= run.first && entry < run.end {
                runs[replica]!.hashes[entry - run.first] = 0
            }
        }
    }

    /// All runs, by replica.
    var all: [(replica: Int64, run: Run)] {
        runs.withLock { runs in runs.map { ($0.key, $0.value) } }.sorted { $0.replica < $1.replica }
    }

    func removeAll() { current.withLock { $0 = Runs() } }
}

/// Encodes the two blobs of a row of `segments`: ascending positions as LEB128 differences, and a 32-bit little-endian
/// hash per entry.
enum PositionCodec {
    /// The columns `first_index`, `count`, `positions` and `entities` of a segment.
    static func columns(_ first: LogIndex, _ positions: some Collection<Int64>, _ hashes: some Collection<UInt32>)
        -> [SQLValue]
    {
        [
            .unsigned(first.rawValue), .integer(Int64(positions.count)), .blob(encode(positions)),
            .blob(encode(hashes: hashes)),
        ]
    }

    static func encode(_ positions: some Collection<Int64>) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(positions.count * 2 + 8)
        var previous: Int64 = 0
        for position in positions {
            precondition(position > previous, "position \(position) after \(previous)")
            var difference = UInt64(position - previous)
            while difference >= 0x80 {
                bytes.append(UInt8(truncatingIfNeeded: difference) | 0x80)
                difference >>= 7
            }
            bytes.append(UInt8(difference))
            previous = position
        }
        return bytes
    }

    /// Nil unless the bytes are exactly `count` ascending positions.
    static func decode(_ bytes: UnsafeRawBufferPointer, count: Int) -> [Int64]? {
        guard count >= 0, count <= bytes.count else { return nil }
        var positions: [Int64] = []
        positions.reserveCapacity(count)
        var previous: Int64 = 0
        var offset = 0
        while offset < bytes.count {
            var difference: UInt64 = 0
            var shift: UInt64 = 0
            while true {
                guard offset < bytes.count, shift < 63 else { return nil }
                let byte = bytes[offset]
                offset += 1
                difference |= UInt64(byte & 0x7f) << shift
                if byte < 0x80 { break }
                shift += 7
            }
            let (position, overflow) = previous.addingReportingOverflow(Int64(difference))
            guard !overflow, difference > 0 else { return nil }
            positions.append(position)
            previous = position
        }
        return positions.count == count ? positions : nil
    }

    /// The first position; nil if the bytes begin with none.
    static func first(_ bytes: UnsafeRawBufferPointer) -> Int64? {
        guard let last = bytes.firstIndex(where: { $0 < 0x80 }) else { return nil }
        return decode(UnsafeRawBufferPointer(rebasing: bytes[...last]), count: 1)?.first
    }

    static func encode(hashes: some Collection<UInt32>) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(hashes.count * 4)
        for hash in hashes { withUnsafeBytes(of: hash.littleEndian) { bytes.append(contentsOf: $0) } }
        return bytes
    }

    /// The indexes at which `hash` occurs, ascending.
    static func offsets(of hash: UInt32, in bytes: UnsafeRawBufferPointer) -> [Int] {
        var offsets: [Int] = []
        let wanted = hash.littleEndian
        // A plain loop for speed, as this runs over every hash of the file.
        var offset = 0
        let count = bytes.count / 4
        while offset < count {
            if bytes.loadUnaligned(fromByteOffset: offset * 4, as: UInt32.self) == wanted { offsets.append(offset) }
            offset += 1
        }
        return offsets
    }

    /// Nil unless the bytes are exactly `count` hashes.
    static func decodeHashes(_ bytes: UnsafeRawBufferPointer, count: Int) -> [UInt32]? {
        guard bytes.count == 4 * count else { return nil }
        return (0..<count).map {
            UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: $0 * 4, as: UInt32.self))
        }
    }
}
