import HoldfastPrimitives

/// Checks that the index by entity lists exactly the rows of `journal` that name an entity.
///
/// The two tables are in different orders. So it compares, for each run, sums of hashes, which need no look-ups.
struct IndexCheck {
    private struct Run {
        var last: Int64
        var isComplete: Bool
        /// The hashes of the journal's rows, minus those of the index.
        var difference: UInt64 = 0
    }

    private let connection: Connection
    private var runs: [Run] = []
    /// The run of the last row that was passed.
    private var current = 0
    private let hasTables: Bool

    init(_ connection: Connection) throws(JournalError) {
        self.connection = connection
        hasTables = try EntityIndex(connection) != nil
        guard hasTables else { return }
        let row = try connection.prepare("SELECT last_position, is_complete FROM index_runs ORDER BY last_position")
        while try row.step() { runs.append(Run(last: row.integer(0), isComplete: row.integer(1) != 0)) }
    }

    private static func hash(_ entity: UnsafeRawBufferPointer, _ replica: Int64, _ position: Int64) -> UInt64 {
        Checksum.xxh64(entity, seed: UInt64(bitPattern: position &+ replica &* 0x1E37_79B9_7F4A_7C15))
    }

    /// - Parameter row: the next one of `journal`, with `JournalRow.columns`.
    mutating func pass(_ row: Statement, _ replica: Int64, _ position: Int64) {
        let entity: Int32 = 6
        while current < runs.count, position > runs[current].last { current += 1 }
        guard current < runs.count, !row.isNull(entity) else { return }
        runs[current].difference &+= Self.hash(row.borrowed(entity), replica, position)
    }

    /// Reads the index, after the journal's last row.
    mutating func problems(flushedThrough flushed: Int64) throws(JournalError) -> [String] {
        guard hasTables else { return [] }
        let numbers = Dictionary(runs.indices.map { (runs[$0].last, $0) }) { first, _ in first }
        var wrong = Set(
            runs.dropLast().filter { !$0.isComplete }.map(\.last) + runs.map(\.last).filter { $0 > flushed })
        let row = try connection.prepare("SELECT position, distances, run, entity, replica FROM entity_positions")
        let named = try connection.prepare("SELECT 1 FROM journal WHERE position = ?1 AND entity = ?2 AND replica = ?3")
        while try row.step() {
            let run = row.integer(2)
            let replica = row.integer(4)
            guard let number = numbers[run], row.integer(0) <= run,
                let positions = Distances.decode(row.borrowed(1), before: row.integer(0))
            else {
                wrong.insert(run)
                continue
            }
            for position in positions {
                runs[number].difference &-= Self.hash(row.borrowed(3), replica, position)
                guard !runs[number].isComplete else { continue }
                // An incomplete run may lack rows, but must have no others.
                named.bind([.integer(position), .text(row.bytes(3)), .integer(replica)])
                if try !named.step() { wrong.insert(run) }
                named.reset()
            }
        }
        wrong.formUnion(runs.filter { $0.isComplete && $0.difference != 0 }.map(\.last))
        return wrong.sorted().map {
            "table `entity_positions` does not match the rows of table `journal` in the run that ends at row \($0)"
        }
    }
}
