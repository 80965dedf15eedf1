import HoldfastEntities
import HoldfastPrimitives

/// The erasures of a shard that its journal does not have yet.
///
/// A shard never forgets an erased id, so all other tombstones stay in the journal. Each is loaded with its entity, and
/// kept in that entity's slot. An id can be erased again, so a tombstone is the journal's row with these changes applied.
struct TombstoneTable: Sendable {
    private(set) var pepper: UniqueID?
    /// Whether this replica has received entries that were erased before. Until it reaches their erasures, its entities
    /// may have gaps.
    var hasBlanks: Bool
    /// Whether checkpoints store rows.
    private(set) var hasRows: Bool
    /// From the entries before the next erasure; see `Action.erasedKeys`.
    private var nextKeys: KeyHashes
    /// The number of rows in the newest written checkpoint.
    private var rowCount: Int
    /// By the hash of the id: the changes that no checkpoint has, and those of the checkpoint in progress.
    private var unsaved: [UInt64: Change] = [:]
    private var saving: [UInt64: Change] = [:]
    /// The rows that this checkpoint has not requested yet, and those that have not arrived.
    private var unrequested: [UInt64] = []
    private var awaited: Set<UInt64> = []
    /// How many of its rows replace an earlier one.
    private var replaced = 0

    /// One or more erasures of the same id.
    struct Change: Sendable {
        fileprivate var row: TombstoneRow
        /// The request ids of an erasure up to this entry were forgotten before this change.
        fileprivate var forgottenThrough = LogIndex.zero

        /// Applying it twice does no harm, which matters because a read can see a checkpoint that is not reported yet.
        func applied(to old: TombstoneRow?) -> TombstoneRow {
            guard let old = old?.forgettingKeys(through: forgottenThrough) else { return row }
            guard old.index <= row.index else { return old }
            var merged = row
            merged.requests.keys.insertSorted(old.requests.keys)
            merged.requests.erasures.merge(old.requests.erasures) { new, _ in new }
            return merged
        }
    }

    /// - Parameter rows: the journal's rows, for a caller that cannot load them on demand.
    init(_ stored: StoredTombstones = StoredTombstones(), rows: [TombstoneRow] = []) {
        pepper = stored.pepper
        hasBlanks = stored.hasBlanks
        hasRows = stored.rowCount != nil
        nextKeys = stored.nextKeys
        rowCount = stored.rowCount ?? 0
        for row in stored.inline + rows { unsaved[row.entity] = Change(row: row) }
    }

    var isEmpty: Bool { pepper == nil && nextKeys.hashes.isEmpty }
    /// Whether the journal has no tombstones, so that none needs to be loaded.
    var isComplete: Bool { rowCount == 0 }
    var changedHashes: some Sequence<UInt64> { [saving.keys, unsaved.keys].joined() }

    /// An estimate.
    var memoryBytes: Int {
        [saving.values, unsaved.values].joined().reduce(8 * nextKeys.hashes.count) { $0 + 96 + $1.row.requestBytes }
    }

    /// The hash under which the journal may have the entity's row; nil if it has no rows.
    func storedHash(of entity: [UInt8]) -> UInt64? { isComplete ? nil : pepper.map { Erasure.hash(entity, $0) } }

    /// - Parameter stored: the journal's row. Without it, the result only covers the changes.
    func row(ofHash entity: UInt64, stored: TombstoneRow? = nil) -> TombstoneRow? {
        let saved = saving[entity]?.applied(to: stored) ?? stored
        return unsaved[entity]?.applied(to: saved) ?? saved
    }

    func row(of entity: [UInt8], stored: TombstoneRow? = nil) -> TombstoneRow? {
        pepper.flatMap { row(ofHash: Erasure.hash(entity, $0), stored: stored) }
    }

    // MARK: Following the log

    mutating func add(_ keys: KeyHashes) {
        hasRows = true
        nextKeys.hashes += keys.hashes
    }

    /// - Parameter forgottenThrough: the entry up to which the shard has forgotten idempotency keys.
    @discardableResult
    mutating func add(_ erasure: Erasure, at index: LogIndex, term: Term, forgottenThrough: LogIndex) -> Change {
        pepper = erasure.pepper
        var row = TombstoneRow(entity: erasure.entity, revision: erasure.revision, index: index, time: erasure.time)
        row.requests.keys.insertSorted(erasure.keys + exchange(&nextKeys.hashes, with: []))
        if let request = erasure.request {
            hasRows = true
            row.requests.erasures[request] = ErasureEntry(index: index, term: term, revision: erasure.revision)
        }
        var change = Change(row: row, forgottenThrough: forgottenThrough)
        if let earlier = unsaved[erasure.entity], earlier.row.index > forgottenThrough {
            change = Change(row: change.applied(to: earlier.row), forgottenThrough: earlier.forgottenThrough)
        }
        unsaved[erasure.entity] = change
        return change
    }

    // MARK: Checkpoints

    /// Hands the changes over to a checkpoint, which then loads the rows that they replace.
    /// - Parameter allowsRows: false if the checkpoint repeats the index of the last one. If that had its tombstones in
    ///   the meta value, they then stay there.
    /// - Returns: the part for the meta value, which `complete` finishes.
    mutating func beginCheckpoint(allowsRows: Bool, forgottenThrough: LogIndex) -> StoredTombstones {
        if allowsRows, !isEmpty { hasRows = true }
        var stored = StoredTombstones(pepper: pepper, nextKeys: nextKeys, hasBlanks: hasBlanks, isChecked: hasRows)
        guard hasRows else {
            stored.inline = unsaved.values.map { $0.row.forgettingKeys(through: forgottenThrough) }
            return stored
        }
        stored.rowCount = rowCount
        saving = exchange(&unsaved, with: [:])
        unrequested = isComplete ? [] : saving.keys.sorted()
        awaited = Set(unrequested)
        return stored
    }

    var awaitsRows: Bool { !awaited.isEmpty }

    /// The hash of a row that the checkpoint needs. Each is returned once.
    mutating func nextLoad() -> UInt64? { unrequested.popLast() }

    mutating func loaded(_ stored: TombstoneRow?, ofHash entity: UInt64) {
        guard awaited.remove(entity) != nil, stored != nil, let change = saving[entity] else { return }
        saving[entity]?.row = change.applied(to: stored)
        replaced += 1
    }

    /// Adds the changed rows to the checkpoint, once none is awaited.
    func complete(_ checkpoint: inout ShardCheckpoint) {
        let forgotten = checkpoint.keysForgottenThrough
        checkpoint.tombstones = saving.sorted { $0.key < $1.key }.map {
            $0.value.row.forgettingKeys(through: forgotten)
        }
        checkpoint.rest?.tombstones.rowCount? += saving.count - replaced
    }

    mutating func checkpointWritten() {
        rowCount += saving.count - replaced
        saving = [:]
        replaced = 0
    }
}
