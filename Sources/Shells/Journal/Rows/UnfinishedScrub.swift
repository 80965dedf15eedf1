import HoldfastEntities
import HoldfastPrimitives

/// A row of `scrubs`: an erased entity whose entries before an index are still to be overwritten, or its keys deleted.
struct UnfinishedScrub {
    static let select =
        "SELECT replica, entity, pepper_high, pepper_low, segment_hash, before_index, keys_before, checksum FROM scrubs"
    static let selectOne = select + " WHERE replica = ?1 AND entity = ?2"
    static let replace = "INSERT OR REPLACE INTO scrubs VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)"
    /// Leaves a row that a later erasure of the same id has changed.
    static let delete =
        "DELETE FROM scrubs WHERE replica = ?1 AND entity = ?2 AND before_index = ?3 AND keys_before = ?4"

    /// As `entity`: the row stands for all of the replica's rows in `erasures`.
    static let everyEntity: UInt64 = 0

    let replica: Int64
    /// As `Erasure.entity`.
    let entity: UInt64
    let pepper: UniqueID
    let segmentHash: UInt32
    var before: LogIndex
    var keysBefore = LogIndex.zero

    init(of name: [UInt8], in replica: Int64, pepper: UniqueID, before: LogIndex) {
        self.replica = replica
        self.pepper = pepper
        self.before = before
        entity = Erasure.hash(name, pepper)
        segmentHash = name.withUnsafeBytes { JournalRow.entityHash($0) }
    }

    init(ofEveryEntityIn replica: Int64, pepper: UniqueID, before: LogIndex) {
        self.replica = replica
        self.pepper = pepper
        self.before = before
        entity = Self.everyEntity
        segmentHash = 0
    }

    private init(_ row: Statement) throws(JournalError) {
        replica = row.integer(0)
        entity = row.unsigned(1)
        pepper = UniqueID(high: row.unsigned(2), low: row.unsigned(3))
        segmentHash = UInt32(truncatingIfNeeded: row.integer(4))
        before = LogIndex(row.unsigned(5))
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

    /// - Parameter row: a statement of `selectOne`.
    static func find(_ entity: UInt64, in replica: Int64, with row: Statement) throws(JournalError) -> UnfinishedScrub?
    {
        row.bind(1, replica)
        row.bind(2, entity)
        return try all(row).first
    }

    func isLeft(in group: StoredGroup) -> Bool { before > group.first || keysBefore > .zero }

    /// Takes over what is left of another erasure of the same id. A later one does not cover it, as it lists only what
    /// the shard's owner still had.
    mutating func include(_ other: UnfinishedScrub?) {
        guard let other else { return }
        before = max(before, other.before)
        keysBefore = max(keysBefore, other.keysBefore)
    }

    private var columns: [SQLValue] {
        [
            .integer(replica), .unsigned(entity), .unsigned(pepper.high), .unsigned(pepper.low),
            .integer(Int64(segmentHash)), .unsigned(before.rawValue), .unsigned(keysBefore.rawValue),
        ]
    }

    /// - Parameter statement: of `replace`.
    func write(with statement: Statement) throws(JournalError) {
        try statement.run(columns + [.unsigned(RowChecksum.of("scrubs", columns))])
    }

    /// - Parameter statement: of `delete`.
    func delete(with statement: Statement) throws(JournalError) {
        try statement.run([
            .integer(replica), .unsigned(entity), .unsigned(before.rawValue), .unsigned(keysBefore.rawValue),
        ])
    }
}

/// Looks entities up in the table `erasures`.
struct ErasureLookup {
    private let row: Statement

    init(_ connection: Connection) throws(JournalError) {
        row = try connection.prepare("SELECT log_index FROM erasures WHERE replica = ?1 AND entity = ?2")
    }

    /// The entry of the entity's last erasure; zero if there is none.
    func index(of entity: UInt64, in replica: Int64) throws(JournalError) -> LogIndex {
        row.bind(1, replica)
        row.bind(2, entity)
        defer { row.reset() }
        return try row.step() ? LogIndex(row.unsigned(0)) : .zero
    }
}
