package import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// Removes erased entities from the file.
///
/// The checkpoint after an erasure deletes the state, and takes the first slice of a pass over the replica's entries and
/// keys. What is left gets a row in `scrubs`, and readers see it as blank (`ErasedRows`). All rows of a replica share
/// the next pass.
extension JournalFile {
    package var wipe: WipeState {
        var state = WipeState()
        state.isPending = walHasErasedData || discardsHaveErasedData || hasScrubs
        state.isBlocked = isWipeBlocked && walHasErasedData
        state.count = wipeCount
        return state
    }

    // MARK: With a checkpoint

    /// Runs in the transaction of the checkpoint after the erasures: from then on no restart replays their entities'
    /// entries.
    /// - Parameter search: as far as the checkpoint's slices have taken it.
    func scrub(_ scrubs: [Scrub], of group: StoredGroup, _ search: NameSearch?) throws(JournalError) {
        guard !scrubs.isEmpty, let replica = group.replica else { return }
        var search = search ?? NameSearch(scrubs)
        while !search.isDone { try search.step(in: group, of: self, rows: options.scrubRowsMax) }
        let found = scrubs.filter { search.names[$0.hash] != nil }
        var rows: [UInt64: UnfinishedScrub] = [:]
        // An entity that was created again under the same name stays.
        let owner = "WHERE replica = \(replica) AND entity = ?1"
        let deleteState = try connection.prepare("DELETE FROM entities \(owner) AND revision <= ?2")
        let deleteKeys = try connection.prepare("DELETE FROM request_keys \(owner) AND log_index <= ?2")
        for scrub in found {
            guard let name = search.names[scrub.hash] else { continue }
            try deleteState.run([.text(name), .unsigned(scrub.revision)])
            try deleteKeys.run([.text(name), .unsigned(scrub.index.rawValue)])
            let last = min(scrub.entries.max() ?? .zero, group.last.index)
            let before = max(min(scrub.first, scrub.index), last.next)
            var row = UnfinishedScrub(of: name, in: replica, pepper: scrub.pepper, before: before)
            row.keysBefore = scrub.index.next
            row.include(rows[row.entity])
            rows[row.entity] = row
        }
        var pass = ScrubPass(rows.values.sorted { $0.entity < $1.entity }, in: replica)
        pass.skipUnlistedEntries(of: found)
        var budget = sliceCost / 2
        try advance(&pass, in: group, &budget)
        try keepRest(of: pass, in: group)
        try noteErasedData()
    }

    private func keepRest(of pass: ScrubPass, in group: StoredGroup) throws(JournalError) {
        guard pass.isLeft(in: group) else { return }
        let find = try connection.prepare(UnfinishedScrub.selectOne)
        let replace = try connection.prepare(UnfinishedScrub.replace)
        for var row in pass.rows {
            row.before = min(row.before, pass.entriesBefore)
            row.keysBefore = min(row.keysBefore, pass.keysBefore)
            guard row.isLeft(in: group) else { continue }
            row.include(try UnfinishedScrub.find(row.entity, in: row.replica, with: find))
            try row.write(with: replace)
            hasScrubs = true
        }
    }

    /// Rows that were dropped, and wait to be deleted, are unchanged and may be the entity's.
    private func noteErasedData() throws(JournalError) {
        walHasErasedData = true
        guard try connection.integer("SELECT count(*) FROM discards") != 0 else { return }
        discardsHaveErasedData = true
        hasDiscards = true
    }

    // MARK: Erasures of release 0.4.0

    /// That release abandoned an erasure if it was repeated. So if it has written the replica's checkpoint, one pass looks
    /// for entries of all erased entities.
    func scheduleCheck(of replica: Int64, meta: [UInt8]) throws(JournalError) {
        guard let last = try connection.integer("SELECT max(log_index) FROM erasures WHERE replica = \(replica)"),
            let pepper = ShardCheckpoint.pepperOfUncheckedErasures(in: meta)
        else { return }
        let find = try connection.prepare(UnfinishedScrub.selectOne)
        guard try UnfinishedScrub.find(UnfinishedScrub.everyEntity, in: replica, with: find) == nil else { return }
        try UnfinishedScrub(ofEveryEntityIn: replica, pepper: pepper, before: LogIndex(UInt64(clamping: last)))
            .write(with: try connection.prepare(UnfinishedScrub.replace))
        hasScrubs = true
    }

    /// Unlike other passes, this one reads every entry, so it stores how far it is.
    private func continueCheck(_ check: UnfinishedScrub, in group: StoredGroup, _ budget: inout Int)
        throws(JournalError)
    {
        let erasures = try ErasureLookup(connection)
        var rest = check
        rest.before = min(check.before, group.last.index.next)
        while budget > 0, rest.isLeft(in: group) {
            rest.before = try overwriteEntries(before: rest.before, of: .all, in: group, &budget) {
                name throws(JournalError) in
                try erasures.index(of: Erasure.hash(name, check.pepper), in: check.replica)
            }
        }
        guard !rest.isLeft(in: group) else {
            return try rest.write(with: try connection.prepare(UnfinishedScrub.replace))
        }
        // An idle shard writes no new checkpoint, and would be checked at every start.
        let row = try connection.prepare(CheckpointRow.select + " WHERE replica = \(check.replica)")
        if try row.step() {
            var checkpoint = try CheckpointRow.read(row).row
            row.reset()
            checkpoint.meta = ShardCheckpoint.withCheckedErasures(checkpoint.meta)
            try checkpoint.write(check.replica, with: statements.replaceCheckpoint)
        }
        try finish([check], &budget)
    }

    // MARK: Slices

    /// What the parts of a slice cost, relative to reading a row of `journal`.
    enum ScrubCost {
        static let overwrittenRow = 4
        static let bytesPerUnit = 512
        /// Comparing the hashes of `entriesPerWindow` entries, and writing their segments again.
        static let window = 128
        static let changedWindow = 1_024
        /// Comparing the hashes in a row of `key_hashes`, decoding it, and writing it again.
        static let block = 12
        static let decodedBlock = 32
        static let changedBlock = 128
        static let deletedRow = 2
    }

    private var sliceCost: Int { ScrubCost.overwrittenRow * options.scrubRowsMax }
    private static let entriesPerWindow = 32_768

    /// Takes another slice of the waiting erasures, in a transaction of its own. It costs about as much as overwriting
    /// `scrubRowsMax` rows, whatever the sizes of entities and shards.
    /// - Returns: false if there is none.
    func continueScrubs() throws(JournalError) -> Bool {
        guard hasScrubs else { return false }
        try transaction { () throws(JournalError) in
            var budget = sliceCost
            while budget > 0, hasScrubs {
                if let pass = scrubPass.take() { try resume(pass, &budget) } else { try beginPass(&budget) }
            }
        }
        return true
    }

    private func group(withReplica replica: Int64) -> StoredGroup? { replicas.values.first { $0.replica == replica } }

    /// Replicas take turns.
    private func beginPass(_ budget: inout Int) throws(JournalError) {
        let next = try connection.integer("SELECT min(replica) FROM scrubs WHERE replica > \(lastScrubbedReplica)")
        let lowest = try connection.integer("SELECT min(replica) FROM scrubs")
        guard let replica = next ?? lowest else { return hasScrubs = false }
        lastScrubbedReplica = replica
        // So many that reading or deleting them takes a slice. One more may be the check.
        let limit = sliceCost / ScrubCost.deletedRow + 1
        let rows = try UnfinishedScrub.all(
            try connection.prepare(UnfinishedScrub.select + " WHERE replica = \(replica) LIMIT \(limit)"))
        budget -= ScrubCost.block + rows.count
        guard let group = group(withReplica: replica) else { return try finish(rows, &budget) }
        let erasures = rows.filter { $0.entity != UnfinishedScrub.everyEntity }
        if erasures.isEmpty, let check = rows.first {
            budget = max(budget, 1)
            return try continueCheck(check, in: group, &budget)
        }
        scrubPass = ScrubPass(erasures, in: replica)
    }

    private func resume(_ pass: ScrubPass, _ budget: inout Int) throws(JournalError) {
        guard let group = group(withReplica: pass.replica), pass.isLeft(in: group) else {
            return try finish(pass.rows, &budget)
        }
        var pass = pass
        try advance(&pass, in: group, &budget)
        scrubPass = pass
    }

    private func finish(_ rows: [UnfinishedScrub], _ budget: inout Int) throws(JournalError) {
        let delete = try connection.prepare(UnfinishedScrub.delete)
        for row in rows { try row.delete(with: delete) }
        budget -= ScrubCost.deletedRow * rows.count
        hasScrubs = try connection.integer("SELECT 1 FROM scrubs") != nil
        try noteErasedData()
    }

    private func advance(_ pass: inout ScrubPass, in group: StoredGroup, _ budget: inout Int) throws(JournalError) {
        while budget > 0, pass.entriesBefore > group.first {
            let end = min(pass.entriesBefore, group.last.index.next)
            let rest = try overwriteEntries(before: end, of: pass.hashes, in: group, &budget) { [pass] in
                pass.row(of: $0)?.before ?? .zero
            }
            pass.noteEntriesDone(from: rest)
        }
        if budget > 0 { try eraseKeys(of: &pass, &budget) }
    }

    // MARK: Entries

    /// Overwrites the erased ones among the newest entries before `end`.
    /// - Parameter erasedBefore: for an entity, the entry before which it is erased.
    /// - Returns: the entry before which to go on.
    private func overwriteEntries(
        before end: LogIndex, of hashes: EntityHashes, in group: StoredGroup, _ budget: inout Int,
        erasedBefore: ([UInt8]) throws(JournalError) -> LogIndex
    ) throws(JournalError) -> LogIndex {
        guard let replica = group.replica, end > group.first else { return .zero }
        let start = group.first + max(0, end - group.first - Self.entriesPerWindow)
        var found: [LogIndex] = []
        var reached = end
        let isComplete = try log.forEachRecord(of: hashes, in: replica, start..<end) {
            index, record throws(JournalError) in
            let erasure = record.entity.isEmpty ? .zero : try erasedBefore(record.entity)
            let isErased = index < erasure
            if isErased { found.append(index) }
            reached = index
            budget -= (isErased ? ScrubCost.overwrittenRow : 1) + record.events.count / ScrubCost.bytesPerUnit
            return budget > 0
        }
        try overwrite(found.reversed(), of: replica)
        let windowCost = found.isEmpty ? ScrubCost.window : ScrubCost.changedWindow
        budget -= 1 + windowCost * (end - start) / Self.entriesPerWindow
        return isComplete ? start : reached
    }

    /// - Parameter entries: ascending.
    private func overwrite(_ entries: [LogIndex], of replica: Int64) throws(JournalError) {
        guard !entries.isEmpty else { return }
        let update = try connection.prepare(
            """
            UPDATE journal SET events = ?2, entity = NULL, first_revision = NULL, request_key = NULL, session_client = NULL, session_opened = NULL,
            request_number = NULL, acknowledged_below = NULL, fingerprint = NULL, reply = NULL, recorded_at = NULL, age = NULL, version = NULL, salt = NULL,
            metadata = NULL, actions = NULL, continues = NULL WHERE position = ?1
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

    /// Segments store a part of the entity's hash beside each position.
    private func forgetHashes(_ entries: [LogIndex], of replica: Int64) throws(JournalError) {
        index.forgetHashes(replica, of: entries)
        var rest = entries[...]
        while let first = rest.first {
            guard var segment = try log.segment(replica, containing: first), segment.contains(replica, first) else {
                // Entries after the last segment are in the index in memory.
                if let run = index.run(replica), run.first <= first { return }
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

/// One walk over a replica's entries and keys, newest first, for many erased entities.
///
/// Only memory has its position. After a restart it begins again, and skips quickly what is done, as those hashes are gone.
struct ScrubPass {
    let replica: Int64
    let rows: [UnfinishedScrub]
    let hashes: EntityHashes
    /// Earlier entries and keys are still to be searched.
    private(set) var entriesBefore: LogIndex
    var keysBefore: LogIndex

    /// Positions in `rows`, by entity.
    private let positions: [UInt64: Int]
    /// From this entry on, only those in `listed` need a search.
    private var unlistedBefore: LogIndex
    private var listed: ArraySlice<LogIndex> = []

    init(_ rows: [UnfinishedScrub], in replica: Int64) {
        self.replica = replica
        self.rows = rows
        hashes = EntityHashes(rows.lazy.map(\.segmentHash))
        positions = Dictionary(zip(rows.lazy.map(\.entity), rows.indices)) { $1 }
        entriesBefore = rows.lazy.map(\.before).max() ?? .zero
        keysBefore = rows.lazy.map(\.keysBefore).max() ?? .zero
        unlistedBefore = entriesBefore
    }

    /// Limits the search to the parts of the log in which these erasures have entries.
    mutating func skipUnlistedEntries(of scrubs: [Scrub]) {
        unlistedBefore = scrubs.lazy.map(\.first).max() ?? .zero
        listed = scrubs.flatMap(\.entries).sorted()[...]
        noteEntriesDone(from: entriesBefore)
    }

    mutating func noteEntriesDone(from index: LogIndex) {
        while let last = listed.last, last >= index { listed.removeLast() }
        entriesBefore = max(min(index, unlistedBefore), listed.last?.next ?? .zero)
    }

    func isLeft(in group: StoredGroup) -> Bool { entriesBefore > group.first || keysBefore > .zero }

    func row(of name: [UInt8]) -> UnfinishedScrub? {
        // All erasures of a shard have the same pepper.
        guard let pepper = rows.first?.pepper, let position = positions[Erasure.hash(name, pepper)] else { return nil }
        return rows[position]
    }
}
