/// Reads the index by entity: the tables `index_runs` and `entity_positions`.
///
/// It lists only rows that `segments` list too. So one transaction sees both in a consistent state, and no entry moves
/// to it from memory.
struct EntityIndex {
    private let connection: Connection
    private let lastComplete: Statement
    private let oldestFirst: Statement
    private let newestFirst: Statement

    /// Nil for a file that no program with these tables has opened.
    init?(_ connection: Connection) throws(JournalError) {
        guard try connection.hasColumn("entity", in: "entity_positions") else { return nil }
        self.connection = connection
        lastComplete = try connection.prepare("SELECT max(last_position) FROM index_runs WHERE is_complete")
        oldestFirst = try connection.prepare(Self.search(order: "ASC"))
        newestFirst = try connection.prepare(Self.search(order: "DESC"))
    }

    private static let rows = """
        SELECT p.position, p.distances FROM index_runs AS r CROSS JOIN entity_positions AS p ON p.run = r.last_position
        WHERE p.entity = ?1
        """

    /// The rows that may list positions from `?3` to `?4` of entity `?1` in replica `?2`.
    static func search(order: String) -> String {
        """
        \(rows) AND p.replica = ?2 AND p.position >= ?3
        AND r.last_position BETWEEN ?3 AND (SELECT min(last_position) FROM index_runs WHERE last_position >= ?4)
        ORDER BY r.last_position \(order), p.position \(order)
        """
    }

    /// The position up to which all rows of `journal` are listed; 0 without an index.
    func listedThrough() throws(JournalError) -> Int64 {
        defer { lastComplete.reset() }
        return try lastComplete.step() ? lastComplete.integer(0) : 0
    }

    /// Calls `body` with the positions of an entity's rows, until it returns false.
    ///
    /// - Parameter range: must end within `listedThrough`.
    /// - Returns: whether it has seen all.
    /// - Complexity: one look-up for each run in the range.
    @discardableResult
    func forEachPosition(
        of entity: [UInt8], in replica: Int64, _ range: Range<Int64>, isReversed: Bool = false,
        _ body: (Int64) throws(JournalError) -> Bool
    ) throws(JournalError) -> Bool {
        let row = isReversed ? newestFirst : oldestFirst
        row.bind([.text(entity), .integer(replica), .integer(range.lowerBound), .integer(range.upperBound - 1)])
        defer { row.reset() }
        while try row.step() {
            var positions = try Distances.positions(row)
            if isReversed { positions.reverse() }
            for position in positions {
                if isReversed ? position < range.lowerBound : position >= range.upperBound { return true }
                if range.contains(position), try !body(position) { return false }
            }
        }
        return true
    }

    /// The end of the run that has `position`, and positions in it that include the newest of each id with the prefix.
    func run(at position: Int64, prefix: [UInt8], in replica: Int64) throws(JournalError)
        -> (end: Int64, newest: [Int64])?
    {
        let search = "SELECT last_position FROM index_runs WHERE last_position >= \(position) ORDER BY 1"
        guard let end = try connection.integer(search) else { return nil }
        // UTF-8 has no byte 0xFF.
        let row = try connection.prepare(
            """
            SELECT position, distances FROM entity_positions
            WHERE run = ?1 AND entity >= ?2 AND entity < ?3 AND replica = ?4
            """, [.integer(end), .text(prefix), .text(prefix + [0xFF]), .integer(replica)])
        var newest: [Int64] = []
        while try row.step() { newest += try Distances.positions(row).suffix(1) }
        return (end, newest.sorted())
    }

    /// The listed positions of the entities with this id, of all kinds.
    func positions(of entity: [UInt8]) throws(JournalError) -> [Int64] {
        let row = try connection.prepare(Self.rows, [.text(entity)])
        var positions: [Int64] = []
        while try row.step() { positions += try Distances.positions(row) }
        return positions
    }
}

/// Encodes `entity_positions.distances`. It is JSON, so that the view `entity_events` can read it.
enum Distances {
    /// Keeps a row within its page. SQLite would otherwise read all of it for each comparison of keys.
    static let countMax = 64

    /// - Parameter positions: ascending, at least one, and none after `base`.
    static func append(_ positions: [Int64], before base: Int64, to text: inout [UInt8]) {
        var separator = UInt8(ascii: "[")
        for position in positions {
            text.append(separator)
            separator = UInt8(ascii: ",")
            var rest = UInt64(base - position)
            var front = text.count
            repeat {
                text.append(UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10))
                rest /= 10
            } while rest > 0
            var back = text.count - 1
            while front < back {
                text.swapAt(front, back)
                front += 1
                back = back - 1
            }
        }
        text.append(UInt8(ascii: "]"))
    }

    /// The ascending positions that a row lists.
    /// - Parameter row: its first columns are `position` and `distances`.
    static func positions(_ row: Statement) throws(JournalError) -> [Int64] {
        guard let positions = decode(row.borrowed(1), before: row.integer(0)) else {
            throw .corrupt(row.path, "the row of table `entity_positions` for position \(row.integer(0)) is malformed")
        }
        return positions
    }

    /// Nil unless `append` could have written the text.
    static func decode(_ text: UnsafeRawBufferPointer, before base: Int64) -> [Int64]? {
        guard base > 0, text.first == UInt8(ascii: "["), text.last == UInt8(ascii: "]") else { return nil }
        var positions: [Int64] = []
        var (distance, digits): (Int64, Int) = (0, 0)
        for offset in 1..<text.count {
            let byte = text[offset]
            if byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9"), digits < 18, digits == 0 || distance > 0 {
                distance = distance * 10 + Int64(byte - UInt8(ascii: "0"))
                digits += 1
                continue
            }
            guard byte == UInt8(ascii: ",") || offset == text.count - 1, digits > 0,
                base - distance > (positions.last ?? 0)
            else { return nil }
            positions.append(base - distance)
            distance = 0
            digits = 0
        }
        return positions
    }
}
