import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Writes a large checkpoint in slices, so that no batch waits for all of it.
///
/// 1. Slices find the ids of the entities that it erases. They put its states into `staged_states`, and its keys into
///    `key_answers`. Readers ignore both.
/// 2. One transaction writes the rest and completes it. From then on readers prefer the staged states.
/// 3. Slices move them into `entities`.
///
/// So the file has one whole checkpoint at every moment. A start drops an incomplete one, and finishes a complete one.
extension JournalFile {
    /// All sliced checkpoints up to this number are finished, or dropped with their replicas.
    var slicedThrough: UInt64 { sliced.first.map { $0.number - 1 } ?? lastSlicingNumber }

    func begin(_ checkpoint: SlicedCheckpoint) throws(JournalError) {
        try StagedCheckpointRow(replica: checkpoint.replica, isComplete: false).write(connection)
        sliced.append(checkpoint)
    }

    /// Writes a slice of the oldest checkpoint in the open transaction.
    /// - Returns: the rows and pages that it has written.
    func writeSlice(rows: Int) throws(JournalError) -> Int {
        guard let checkpoint = sliced.first else { return 0 }
        return try advance(checkpoint, rows: rows)
    }

    /// Writes all that is left, as the replica's next checkpoint builds on it.
    func finishSlicedCheckpoint(of replica: Int64) throws(JournalError) {
        while let checkpoint = sliced.first(where: { $0.replica == replica }) {
            _ = try advance(checkpoint, rows: .max)
        }
    }

    /// For a replica that is given up, while it still has its row in `checkpoints`.
    func dropSlicedCheckpoint(of replica: Int64) throws(JournalError) {
        guard let position = sliced.firstIndex(where: { $0.replica == replica }) else { return }
        sliced.remove(at: position)
        try deleteStagedRows(of: replica)
    }

    /// Ends what the previous process has left unfinished.
    func settleStagedCheckpoints() throws(JournalError) {
        var found: [StagedCheckpointRow] = []
        let row = try connection.prepare(StagedCheckpointRow.select)
        while try row.step() { found.append(try StagedCheckpointRow(row)) }
        guard !found.isEmpty else { return }
        // Not by `transaction`, whose notes need a recovered journal.
        try connection.execute("BEGIN IMMEDIATE")
        for staged in found {
            if staged.isComplete { try moveStates(of: staged.replica, through: nil) }
            try deleteStagedRows(of: staged.replica)
        }
        try connection.execute("COMMIT")
    }

    /// Does the next step, or a part of it with about this many rows and pages.
    /// - Returns: how many those were.
    private func advance(_ checkpoint: SlicedCheckpoint, rows: Int) throws(JournalError) -> Int {
        let replica = checkpoint.replica
        let entities = checkpoint.state.entities
        let keys = checkpoint.state.keys
        var spent = 0
        if !checkpoint.names.isDone {
            try checkpoint.names.step(in: checkpoint.group, of: self, rows: 2 * options.scrubRowsMax)
            spent = options.scrubRowsMax
        } else if !checkpoint.unstaged.isEmpty {
            let insert = try connection.prepare(StateRows.stageEntity)
            while spent < rows, let index = checkpoint.unstaged.popFirst() {
                let cost = 1 + (try StateRows.write(entities[index], replica, with: insert)) / Self.pageBytes
                checkpoint.unmoved.append((index, cost))
                spent += cost
            }
        } else if checkpoint.keysWritten < keys.count {
            let start = checkpoint.keysWritten
            while spent < rows, checkpoint.keysWritten < keys.count {
                spent += 1 + keys[checkpoint.keysWritten].reply.outcome.json.count / Self.pageBytes
                checkpoint.keysWritten += 1
            }
            let slice = keys[start..<checkpoint.keysWritten]
            let written = try insert(slice, after: checkpoint.keyHorizons, replica)
            for sort in KeySort.allCases { checkpoint.unlisted[sort] += written[sort] }
        } else if !checkpoint.isComplete {
            try complete(checkpoint)
        } else {
            var last: [UInt8]?
            while spent < rows, let state = checkpoint.unmoved.popFirst() {
                last = entities[state.index].entity
                spent += state.cost
            }
            try moveStates(of: replica, through: checkpoint.unmoved.isEmpty ? nil : last)
            if checkpoint.unmoved.isEmpty {
                try connection.execute("DELETE FROM staged_checkpoints WHERE replica = \(replica)")
                sliced.removeAll { $0 === checkpoint }
            }
        }
        KillPoint.pass(.checkpoint)
        return spent
    }

    private func complete(_ checkpoint: SlicedCheckpoint) throws(JournalError) {
        let (replica, forgotten) = (checkpoint.replica, checkpoint.state.keysForgottenThrough)
        for list in KeyList.all(of: replica) { try add(checkpoint.unlisted[list.sort], to: list) }
        try statements.deleteKeys.run([.integer(replica), .unsigned(forgotten.rawValue)])
        forgetKeys(through: checkpoint.keyHorizons, of: replica)
        try writeResidentRows(of: checkpoint.state, replica)
        try complete(checkpoint.point, checkpoint.state, of: checkpoint.group, replica, names: checkpoint.names)
        try StagedCheckpointRow(replica: replica, isComplete: true).write(connection)
        checkpoint.isComplete = true
    }

    /// - Parameter last: the greatest id to move; nil for all.
    private func moveStates(of replica: Int64, through last: [UInt8]?) throws(JournalError) {
        let rows = "FROM staged_states WHERE replica = \(replica)" + (last == nil ? "" : " AND entity <= ?1")
        let values: [SQLValue] = last.map { [.text($0)] } ?? []
        try connection.prepare("INSERT OR REPLACE INTO entities SELECT * " + rows).run(values)
        try connection.prepare("DELETE " + rows).run(values)
    }

    private func deleteStagedRows(of replica: Int64) throws(JournalError) {
        try connection.execute(
            """
            DELETE FROM staged_states WHERE replica = \(replica);
            DELETE FROM key_answers WHERE \(KeyList.rows(of: replica))
              AND log_index > (SELECT log_index FROM checkpoints WHERE replica = \(replica));
            DELETE FROM staged_checkpoints WHERE replica = \(replica)
            """)
    }
}

/// A checkpoint that is being written in slices, and how far it is.
final class SlicedCheckpoint {
    /// As `ShardCheckpoint.slicingNumber`.
    let number: UInt64
    let group: StoredGroup
    let replica: Int64
    let point: SnapshotPoint
    let state: ShardCheckpoint
    let keyHorizons: KeyHorizons
    /// Indexes of `state.entities`, in the order of their ids.
    var unstaged: ArraySlice<Int>
    /// The staged ones, each with the rows and pages that it counts for.
    var unmoved: ArraySlice<(index: Int, cost: Int)> = []
    var keysWritten = 0
    /// The written keys, which `key_hashes` lists once the checkpoint is complete.
    var unlisted = BySort<[KeyBlock.Key]> { _ in [] }
    var isComplete = false
    var names: NameSearch

    init(_ number: UInt64, of group: StoredGroup, _ replica: Int64, _ point: SnapshotPoint, _ state: ShardCheckpoint) {
        self.number = number
        self.group = group
        self.replica = replica
        self.point = point
        self.state = state
        keyHorizons = state.keyHorizons
        unstaged = StateRows.order(of: state.entities)[...]
        names = NameSearch(state.scrubs)
    }

    /// Each state is written twice.
    var rowsLeft: Int { 2 * unstaged.count + unmoved.count + state.keys.count - keysWritten }
}

/// A row of `staged_checkpoints`.
struct StagedCheckpointRow {
    static let select = "SELECT replica, is_complete, checksum FROM staged_checkpoints"

    let replica: Int64
    /// Whether it is the replica's checkpoint, so that the staged states count.
    let isComplete: Bool

    private var columns: [SQLValue] { [.integer(replica), .integer(isComplete ? 1 : 0)] }

    func write(_ connection: Connection) throws(JournalError) {
        try connection.prepare("INSERT OR REPLACE INTO staged_checkpoints VALUES (?1, ?2, ?3)")
            .run(columns + [.unsigned(RowChecksum.of("staged_checkpoints", columns))])
    }
}

extension StagedCheckpointRow {
    /// Reads the current row of `select`.
    init(_ row: Statement) throws(JournalError) {
        self.init(replica: row.integer(0), isComplete: row.integer(1) != 0)
        guard row.unsigned(2) == RowChecksum.of("staged_checkpoints", columns) else {
            throw .corrupt(row.path, "the checksum of replica \(replica) in table `staged_checkpoints` is wrong")
        }
    }
}
