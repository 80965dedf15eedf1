import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Removes erased entities from a backup or a restored journal, and placeholders from a backup.
///
/// A node removes an erased entity with its next checkpoint. A copy gets none, so the entity is taken out of the checkpoint
/// and the entries that the copy has. A node that replays them meets blank entries and then the erasure, as a new replica does.
extension JournalFile {
    /// For a copy of a node's whole file, in which trimmed rows and free space may have erased data too.
    /// - Parameter folder: is created for the work, and removed.
    static func clean(copy path: String, using folder: String) throws(JournalError) {
        let files = LocalFileSystem()
        let moved = folder + "/" + fileName
        try files.makeFolder(folder)
        defer {
            files.removeDatabase(moved)
            files.remove(folder + "/lock")
            files.removeEmptyFolder(folder)
        }
        try files.rename(path, to: moved)
        let file = try open(directory: folder)
        defer { try? file.close() }
        _ = try file.recover()
        try file.listAllRows()
        try file.dropCheckpointsWithPlaceholders()
        try file.finishErasures()
        try file.close()
        try JournalReader.makeSingleFile(moved)
        let connection = try Connection(path: moved, access: .readWrite)
        defer { connection.close() }
        try wipeFreeSpace(connection)
        // Apple's SQLite treats the renaming of an open database as an error.
        connection.close()
        try files.rename(moved, to: path)
    }

    /// A complete log needs no checkpoint: the views and a restore replay it instead.
    private func dropCheckpointsWithPlaceholders() throws(JournalError) {
        // The erasures that a checkpoint has begun are finished first.
        try reclaimAll()
        for group in replicas.values where group.first == LogIndex(1) {
            guard let replica = group.replica else { continue }
            let placeholder =
                "SELECT 1 FROM entities WHERE replica = \(replica) AND state = 'null' AND coalesce(version, 0) = 0"
            guard try connection.integer(placeholder + " LIMIT 1") != nil else { continue }
            try transaction { () throws(JournalError) in
                for table in ["entities", "sessions", "request_keys", "key_answers", "key_hashes", "work", "erasures"] {
                    try connection.execute("DELETE FROM \(table) WHERE \(KeyList.rows(of: replica))")
                }
                try CheckpointRow(initial: group.descriptor.configuration).write(
                    replica, with: statements.replaceCheckpoint)
                group.base = .zero
                outdatedBounds.insert(group.group)
            }
        }
    }

    /// Removes all that the committed entries erase. No node may be using the file.
    /// - Complexity: reads the rows after the checkpoints, and if they have erasures, the ids in all rows.
    package func finishErasures() throws(JournalError) {
        try requireHealthy()
        try transaction {}
        let erasures = try erasuresAfterCheckpoints()
        let names = erasures.isEmpty ? [:] : try names(erasedBy: erasures)
        for group in replicas.values.sorted(by: { $0.group < $1.group }) {
            guard let replica = group.replica, let own = erasures[replica] else { continue }
            let scrubs = own.map { erasure, index in
                Scrub(
                    entity: names[erasure.entity], hash: erasure.entity, pepper: erasure.pepper,
                    revision: erasure.revision, index: index, entries: [], first: index)
            }
            try transaction { () throws(JournalError) in
                try removeResidentRows(erasedBy: own, of: replica)
                try scrub(scrubs, of: group, nil)
                try noteErased(through: group.commit, in: replica)
            }
        }
        try reclaimAll()
    }

    private typealias LoggedErasure = (erasure: Erasure, index: LogIndex)

    /// By replica.
    private func erasuresAfterCheckpoints() throws(JournalError) -> [Int64: [LoggedErasure]] {
        let row = try connection.prepare(
            """
            SELECT j.replica, j.log_index, j.position, c.log_index FROM journal AS j
            CROSS JOIN groups AS g ON g.replica = j.replica CROSS JOIN checkpoints AS c ON c.replica = j.replica
            WHERE j.position >= (SELECT min(first_position) FROM view_bounds)
              AND j.entity = '' AND instr(j.actions, '{"erase":') AND j.log_index BETWEEN c.log_index + 1 AND g.commit_index
            """)
        var found: [Int64: [LoggedErasure]] = [:]
        while try row.step() {
            let (replica, index) = (row.integer(0), LogIndex(row.unsigned(1)))
            for var erasure in Erasure.all(in: try log.indexedEntry(replica, at: row.integer(2))) {
                // A whole history's lists may not fit in memory, and only a checkpoint's sessions need them.
                erasure.keys = []
                if row.integer(3) == 0 { erasure.entries = [] }
                found[replica, default: []].append((erasure, index))
            }
        }
        return found
    }

    /// The ids that entries still have, by their hashes. An erasure's own list of entries is not enough: those may have
    /// been overwritten while older ones were being copied.
    private func names(erasedBy erasures: [Int64: [LoggedErasure]]) throws(JournalError) -> [UInt64: [UInt8]] {
        let hashes = Set(erasures.values.joined().map(\.erasure.entity))
        // All erasures of a shard have the same pepper.
        let peppers = erasures.compactMapValues { $0.first?.erasure.pepper }
        var names: [UInt64: [UInt8]] = [:]
        let row = try connection.prepare("SELECT replica, entity FROM journal WHERE entity != ''")
        while try row.step() {
            guard let pepper = peppers[row.integer(0)] else { continue }
            let hash = Erasure.hash(row.borrowed(1), pepper)
            if hashes.contains(hash) { names[hash] = row.bytes(1) }
        }
        return names
    }

    /// Their timers, messages and effects, and the answers that sessions keep.
    private func removeResidentRows(erasedBy erasures: [LoggedErasure], of replica: Int64) throws(JournalError) {
        let reader = try JournalReader(path: path, index: index, options: options)
        defer { reader.close() }
        guard let checkpoint = try reader.residentCheckpoint(replica, includesTombstones: false) else { return }
        var filter = ErasureFilter()
        for (erasure, index) in erasures { filter.add(erasure, before: index) }
        var state = checkpoint.state
        do throws(MalformedBytes) {
            guard try filter.apply(to: &state) else { return }
        } catch {
            throw .corrupt(path, "table `checkpoints`, replica \(replica): \(error.reason)")
        }
        state.workRemoved = Set(checkpoint.state.work.map(\.id)).subtracting(state.work.map(\.id)).sorted()
        state.work = []
        try writeResidentRows(of: state, replica)
        try CheckpointRow(checkpoint.point, state).write(replica, with: statements.replaceCheckpoint)
    }
}
