import CHoldfastSQLite
import HoldfastProtocol
import HoldfastQueries
import HoldfastShards

/// Merges a checkpoint's states with the newer ones from memory, and passes them to a walk in the order of their IDs.
///
/// One statement passes each stored row to a function, which is much faster than stepping through the rows and reading
/// their columns. The statement has a result only when that function wants to stop or to skip ahead.
struct StateScan {
    /// Why the statement has stopped.
    private enum Stop {
        case seek([UInt8])
        /// No further stored row can match.
        case endOfRange
        case page(endingAt: [UInt8])
        case rejected(ConditionError)
        case failed(JournalError)
    }

    private static let function = "holdfast_scan"
    /// SQLite keeps this address, and gives a bound pointer only to a function that names the same type.
    private static var pointerType: UnsafePointer<CChar> {
        UnsafeRawPointer(("scan" as StaticString).utf8Start).assumingMemoryBound(to: CChar.self)
    }

    private var walk: EntityWalk
    private let selection: EntitySelection
    private let beginning: IDBeginning?
    private var tagSeek: TagSeek?
    /// Whether some stored IDs are out of range.
    private let isNarrowed: Bool
    private let changed: [EntityRow]
    /// The positions in `changed` that are still to be taken, with the lowest ID last.
    private var pending: [Int]
    private let quarantined: Set<[UInt8]>
    private let stale: StaleStates
    /// Whether no stored row is hidden or erased.
    private let mayBorrow: Bool
    private let isWanted: () -> Bool
    private var reason: Stop?
    private var replica: Int64 = 0
    private var checksumStart = StateRows.checksumStart(of: 0)
    private var path = ""

    /// The parameters are those of `JournalReader.entities`.
    init(
        _ walk: EntityWalk, _ selection: EntitySelection, changed: [EntityRow], quarantined: Set<[UInt8]>,
        stale: StaleStates, isWanted: @escaping () -> Bool
    ) {
        self.walk = walk
        self.selection = selection
        beginning = walk.beginning()
        tagSeek = TagSeek(selection.tag)
        isNarrowed = !selection.prefix.isEmpty || beginning != nil || tagSeek != nil
        self.changed =
            beginning.map { wanted in changed.filter { $0.entity.withUnsafeBytes(wanted.admits) } } ?? changed
        pending = StateRows.order(of: self.changed).reversed()
        self.quarantined = quarantined
        self.stale = stale
        mayBorrow = quarantined.isEmpty && !stale.hasErasures
        self.isWanted = isWanted
    }

    /// Call it once for each connection, before it prepares other statements.
    static func addFunction(to connection: Connection) throws(JournalError) {
        let result = sqlite3_create_function_v2(
            connection.handle, function, 7, SQLITE_UTF8 | SQLITE_DIRECTONLY, nil,
            { context, _, values in
                guard let values, let scan = sqlite3_value_pointer(values[6], StateScan.pointerType) else {
                    return sqlite3_result_error_code(context, SQLITE_MISUSE)
                }
                let row = StateRows.Borrowed { values[($0 + 1) % 6] }
                // Without a result the function is null, and the statement continues.
                if !scan.assumingMemoryBound(to: StateScan.self).pointee.take(row) {
                    sqlite3_result_int(context, 1)
                }
            }, nil, nil, nil)
        guard result == SQLITE_OK else { throw connection.error(result, doing: "add a function") }
    }

    /// Call it once, within a read transaction.
    mutating func page(of replica: Int64, in reader: JournalReader) throws(JournalError)
        -> Result<EntityPage, ConditionError>
    {
        (self.replica, checksumStart, path) = (replica, StateRows.checksumStart(of: replica), reader.path)
        // Staged states are merged from two tables. A limit keeps SQLite from calling the function before that merge.
        let limit = try reader.stagedCheckpoint(of: replica)?.isComplete == true ? "LIMIT -1" : ""
        // With the last column first, SQLite decodes a row's header in one pass.
        let statement = try reader.connection.prepare(
            """
            SELECT 1 FROM (\(try reader.selectStates(of: replica)) AND entity >= ?1 ORDER BY entity \(limit))
            WHERE \(Self.function)(version, entity, revision, state, unapplied, checksum, ?2)
            """)
        reason = .seek(selection.start)
        while true {
            switch reason.take() {
            case .seek(let start): try run(statement, from: start)
            case nil, .endOfRange: if takeChanged(before: nil) { return .success(walk.page(endingAt: nil)) }
            case .page(let last): return .success(walk.page(endingAt: last))
            case .rejected(let error): return .failure(error)
            case .failed(let error): throw error
            }
        }
    }

    private mutating func run(_ statement: Statement, from start: [UInt8]) throws(JournalError) {
        statement.bindText(1, copying: start)
        defer { statement.reset() }
        try withUnsafeMutablePointer(to: &self) { (scan) throws(JournalError) in
            sqlite3_bind_pointer(statement.handle, 2, scan, Self.pointerType, nil)
            _ = try statement.step()
        }
    }

    // MARK: Rows. These functions return false after they have set `reason`.

    @inline(__always)
    private mutating func take(_ row: StateRows.Borrowed) -> Bool {
        if isNarrowed, !isInRange(row.entity) { return false }
        if !pending.isEmpty {
            guard takeChanged(before: row.entity) else { return false }
            if compareNextChanged(with: row.entity) == 0 { return takeCopy(of: row, isChanged: true) }
        }
        guard mayBorrow, row.isHealthy(checksumStart) else { return takeCopy(of: row, isChanged: false) }
        do throws(ConditionError) {
            let isTaken = try walk.takeInPlace(
                id: row.entity, revision: row.revision, state: row.state, version: row.version, stale)
            guard isTaken else { return takeCopy(of: row, isChanged: false) }
        } catch {
            return stop(.rejected(error))
        }
        return mayContinue() || stop(.page(endingAt: Array(row.entity)))
    }

    private mutating func isInRange(_ id: UnsafeRawBufferPointer) -> Bool {
        guard id.starts(with: selection.prefix) else { return stop(.endOfRange) }
        if let beginning, !beginning.admits(id) { return stop(beginning.next(after: id).map(Stop.seek) ?? .endOfRange) }
        guard let start = tagSeek?.start(skipping: id) else { return true }
        return stop(.seek(start))
    }

    /// Takes the newer of the stored and the changed state: a checkpoint may have been written since `changed` was taken.
    @inline(never)
    private mutating func takeCopy(of row: StateRows.Borrowed, isChanged: Bool) -> Bool {
        let stored: EntityRow
        do throws(JournalError) { stored = try row.verifiedCopy(replica, path: path) } catch {
            return stop(.failed(error))
        }
        guard isChanged, let newer = popChanged(), newer.revision >= stored.revision else { return take(stored) }
        return take(newer)
    }

    /// - Parameter id: nil takes all that are left.
    private mutating func takeChanged(before id: UnsafeRawBufferPointer?) -> Bool {
        while id.map({ compareNextChanged(with: $0) < 0 }) ?? true, let row = popChanged() {
            guard take(row) else { return false }
        }
        return true
    }

    /// The changed row with the lowest ID. An entity may be in `changed` more than once.
    private mutating func popChanged() -> EntityRow? {
        guard let first = pending.popLast() else { return nil }
        while let next = pending.last, changed[next].entity == changed[first].entity { pending.removeLast() }
        return changed[first]
    }

    /// Negative if the next changed ID comes first, 0 if both are equal, and positive if none is left.
    private func compareNextChanged(with id: UnsafeRawBufferPointer) -> Int {
        guard let next = pending.last else { return 1 }
        return changed[next].entity.withUnsafeBytes { own in
            for position in 0..<min(own.count, id.count) where own[position] != id[position] {
                return own[position] < id[position] ? -1 : 1
            }
            return own.count - id.count
        }
    }

    private mutating func take(_ row: EntityRow) -> Bool {
        if row.isErased || stale.isErased(row) { return true }
        do throws(ConditionError) {
            try walk.take(row, isHidden: !quarantined.isEmpty && quarantined.contains(row.entity), stale)
        } catch {
            return stop(.rejected(error))
        }
        return mayContinue() || stop(.page(endingAt: row.entity))
    }

    @inline(__always)
    private mutating func mayContinue() -> Bool { !walk.isFull && (!walk.isCheckDue || isWanted()) }

    private mutating func stop(_ reason: Stop) -> Bool {
        self.reason = reason
        return false
    }
}

extension EntitySelection {
    /// No ID below this can match. Nothing sorts between `after` and `after` with a zero byte.
    fileprivate var start: [UInt8] { after.lexicographicallyPrecedes(prefix) ? prefix : after + [0] }
}
