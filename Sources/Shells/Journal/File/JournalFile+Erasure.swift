package import HoldfastEngine
import HoldfastEntities
import HoldfastMigrations
import HoldfastPrimitives
import HoldfastShards

/// Removes erased entities from the file.
///
/// The checkpoint after an erasure does most of it. The rest of a long history is overwritten in slices while no batches
/// wait, and readers see those entries as blank meanwhile.
extension JournalFile {
    package var wipe: WipeState {
        var state = WipeState()
        state.isPending = walHasErasedData || discardsHaveErasedData || hasScrubs
        (state.isBlocked, state.count) = (isWipeBlocked && walHasErasedData, wipeCount)
        return state
    }

    /// Runs in the transaction of the checkpoint after the erasure: from then on no restart replays the entity's entries.
    func scrub(_ scrub: Scrub, of group: StoredGroup) throws(JournalError) {
        guard let replica = group.replica else { return }
        let listed = scrub.entries.filter { $0 >= group.first && $0 <= group.last.index }
        var names: Set<[UInt8]> = scrub.entity.map { [$0] } ?? []
        for index in listed where names.isEmpty {
            if let entry = try log.entry(replica, index), let record = try? EntryRecord(encoded: entry.payload) {
                names.insert(record.entity)
            }
        }
        // A replica that received the entity in a checkpoint has no log entry that names it.
        if names.isEmpty { names = try self.names(of: scrub, replica) }
        // Release 0.3 would not finish a scrub, so a file that it can open has none.
        let now = keepsScrubs && !names.isEmpty ? listed.suffix(options.scrubRowsMax) : listed[...]
        try overwrite(Array(now), of: replica)
        let before = now.count < listed.count ? max(scrub.first, now.first!) : scrub.first
        for name in names where scrub.isOf(name) {
            try forget(name, scrub, replica)
            var rest = UnfinishedScrub(of: name, in: replica, pepper: scrub.pepper, before: before)
            repeat { try overwriteSlice(of: &rest, in: group) } while rest.before > group.first && !keepsScrubs
            if keepsScrubs { rest.keysBefore = scrub.index.next }
            // A checkpoint may have many erasures.
            try eraseKeys(of: &rest, budget: options.scrubRowsMax / 32)
            guard rest.isLeft(in: group) else { continue }
            try rest.includeEarlierErasure(connection)
            try rest.write(connection)
            hasScrubs = true
        }
        try noteErasedData()
    }

    /// Rows that were dropped, and wait to be deleted, are unchanged and may be the entity's.
    private func noteErasedData() throws(JournalError) {
        walHasErasedData = true
        guard try connection.integer("SELECT count(*) FROM discards") != 0 else { return }
        (discardsHaveErasedData, hasDiscards) = (true, true)
    }

    private var keepsScrubs: Bool { version >= Migrations.erasureRows }

    /// Overwrites another slice of a long history, in a transaction of its own.
    /// - Returns: false if there is none.
    func continueScrubs() throws(JournalError) -> Bool {
        guard hasScrubs else { return false }
        try transaction { () throws(JournalError) in
            let all = try UnfinishedScrub.all(try connection.prepare(UnfinishedScrub.select))
            if var scrub = all.first {
                let group = replicas.values.first { $0.replica == scrub.replica }
                if let group {
                    try overwriteSlice(of: &scrub, in: group)
                    try eraseKeys(of: &scrub, budget: options.scrubRowsMax)
                    if scrub.isLeft(in: group) { return try scrub.write(connection) }
                }
                try scrub.delete(connection)
            }
            hasScrubs = all.count > 1
            try noteErasedData()
        }
        return true
    }

    /// The most entries whose hashes one slice compares.
    private static let sliceEntriesMax = 1 << 21

    private func overwriteSlice(of scrub: inout UnfinishedScrub, in group: StoredGroup) throws(JournalError) {
        guard scrub.before > group.first else { return }
        let start = group.first + max(0, scrub.before - group.first - Self.sliceEntriesMax)
        var found: [LogIndex] = []
        let isComplete = try log.forEachRecord(hash: scrub.segmentHash, in: scrub.replica, start..<scrub.before) {
            if scrub.isOf($1.entity) { found.append($0) }
            return found.count < options.scrubRowsMax
        }
        try overwrite(found.reversed(), of: scrub.replica)
        scrub.before = isComplete ? start : found.last ?? start
    }

    /// - Parameter entries: ascending.
    private func overwrite(_ entries: [LogIndex], of replica: Int64) throws(JournalError) {
        let update = try connection.prepare(
            """
            UPDATE journal SET events = ?2, entity = NULL, first_revision = NULL, request_key = NULL, session_client = NULL, session_opened = NULL,
            request_number = NULL, acknowledged_below = NULL, fingerprint = NULL, reply = NULL, recorded_at = NULL, age = NULL, version = NULL, salt = NULL,
            metadata = NULL, actions = NULL WHERE position = ?1
            """)
        for index in entries {
            guard let position = try log.positions(replica, from: index, limit: 1).first,
                let entry = try log.entry(replica, index, at: position),
                let blank = BlankRecord.payload(erasing: entry.payload)
            else { continue }
            try indexer.remove(position)
            try update.run([.integer(position), .blob(blank)])
        }
        try forgetHashes(entries, of: replica)
    }

    private func forget(_ name: [UInt8], _ scrub: Scrub, _ replica: Int64) throws(JournalError) {
        // An entity that was created again under the same name stays.
        try connection.prepare("DELETE FROM entities WHERE replica = \(replica) AND entity = ?1 AND revision <= ?2")
            .run([.text(name), .unsigned(scrub.revision)])
        try connection.prepare(
            "DELETE FROM request_keys WHERE replica = \(replica) AND entity = ?1 AND log_index <= ?2"
        )
        .run([.text(name), .unsigned(scrub.index.rawValue)])
    }

    /// Scans all of the replica's states, and its request keys if the entity has no state.
    private func names(of scrub: Scrub, _ replica: Int64) throws(JournalError) -> Set<[UInt8]> {
        var names: Set<[UInt8]> = []
        for table in ["entities", "request_keys", "key_answers"] where names.isEmpty {
            let row = try connection.prepare("SELECT DISTINCT entity FROM \(table) WHERE replica = \(replica)")
            while try row.step() {
                let name = row.bytes(0)
                if scrub.isOf(name) { names.insert(name) }
            }
        }
        return names
    }

    /// Segments store a part of the entity's hash beside each position.
    private func forgetHashes(_ entries: [LogIndex], of replica: Int64) throws(JournalError) {
        index.forgetHashes(replica, of: entries)
        var rest = entries[...]
        while let first = rest.first {
            guard var segment = try log.segment(replica, containing: first), segment.contains(replica, first) else {
                // Entries after the last segment are in the index in memory.
                guard index.run(replica)?.first ?? first.next > first else { return }
                rest = rest.dropFirst()
                continue
            }
            let end = segment.end
            for entry in rest.prefix(while: { $0 < end }) { segment.hashes[entry - segment.first] = 0 }
            try rewrite(segment, keeping: segment.positions.indices)
            rest = rest.drop { $0 < end }
        }
    }
}

/// A row of `scrubs`: an erased entity whose entries before an index are still to be overwritten, or its keys deleted.
struct UnfinishedScrub {
    static let select =
        "SELECT replica, entity, pepper_high, pepper_low, segment_hash, before_index, keys_before, checksum FROM scrubs"

    let replica: Int64
    private let entity: UInt64
    private let pepper: UniqueID
    let segmentHash: UInt32
    var before: LogIndex
    var keysBefore = LogIndex.zero

    init(of name: [UInt8], in replica: Int64, pepper: UniqueID, before: LogIndex) {
        (self.replica, self.pepper, self.before) = (replica, pepper, before)
        entity = Erasure.hash(name, pepper)
        segmentHash = name.withUnsafeBytes { JournalRow.entityHash($0) }
    }

    private init(_ row: Statement) throws(JournalError) {
        (replica, entity) = (row.integer(0), row.unsigned(1))
        pepper = UniqueID(high: row.unsigned(2), low: row.unsigned(3))
        (segmentHash, before) = (UInt32(truncatingIfNeeded: row.integer(4)), LogIndex(row.unsigned(5)))
        keysBefore = LogIndex(row.unsigned(6))
        guard row.unsigned(7) == RowChecksum.of("scrubs", columns) else {
            throw .corrupt(row.path, "the checksum of a row of replica \(replica) in table `scrubs` is wrong")
        }
    }

    /// - Parameter row: a statement of `select`.
    static func all(_ row: Statement) throws(JournalError) -> [UnfinishedScrub] {
        defer { row.reset() }
        var all: [UnfinishedScrub] = []
        while try row.step() { all.append(try UnfinishedScrub(row)) }
        return all
    }

    func isLeft(in group: StoredGroup) -> Bool { before > group.first || keysBefore > .zero }

    func isOf(_ name: [UInt8]) -> Bool { !name.isEmpty && Erasure.hash(name, pepper) == entity }

    private var columns: [SQLValue] {
        [
            .integer(replica), .unsigned(entity), .unsigned(pepper.high), .unsigned(pepper.low),
            .integer(Int64(segmentHash)), .unsigned(before.rawValue), .unsigned(keysBefore.rawValue),
        ]
    }

    /// Takes over what is left of an earlier erasure of the same id. A later one does not cover it, as it lists only
    /// what the shard's owner still had.
    mutating func includeEarlierErasure(_ connection: Connection) throws(JournalError) {
        let row = try connection.prepare(Self.select + " WHERE replica = ?1 AND entity = ?2", Array(columns[..<2]))
        guard let earlier = try Self.all(row).first else { return }
        before = max(before, earlier.before)
        keysBefore = max(keysBefore, earlier.keysBefore)
    }

    func write(_ connection: Connection) throws(JournalError) {
        try connection.prepare("INSERT OR REPLACE INTO scrubs VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
            .run(columns + [.unsigned(RowChecksum.of("scrubs", columns))])
    }

    func delete(_ connection: Connection) throws(JournalError) {
        try connection.prepare("DELETE FROM scrubs WHERE replica = ?1 AND entity = ?2").run(Array(columns[..<2]))
    }
}
