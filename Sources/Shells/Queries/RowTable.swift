import CHoldfastSQLite
import HoldfastPrimitives

/// An endless virtual table, whose next row is always the entity that the walk is at.
///
/// A statement over it runs once for a whole page, and each step evaluates one entity. That costs a fraction of binding,
/// stepping and resetting a statement for each entity, and SQLite computes the constant parts only once.
/// - SeeAlso: https://www.sqlite.org/vtab.html
final class RowTable {
    /// An entity in memory that belongs to the caller.
    struct Row {
        var id: UnsafeRawBufferPointer
        var revision: UInt64
        /// Without one, `state` is NULL.
        var state: UnsafeRawBufferPointer?

        var name: String { String(decoding: id, as: UTF8.self) }

        static func borrowing<Value>(
            id: [UInt8], revision: UInt64, state: [UInt8]?, _ body: (Row) throws(ConditionError) -> Value
        ) throws(ConditionError) -> Value {
            let result: Result<Value, ConditionError> = id.withUnsafeBytes { id in
                (state ?? []).withUnsafeBytes { bytes in
                    let row = Row(id: id, revision: revision, state: state == nil ? nil : bytes)
                    return Result { () throws(ConditionError) in try body(row) }
                }
            }
            return try result.get()
        }
    }

    static let name = "holdfast_row"

    /// After `id`, `revision`, `state` and `tag`, there is a column for each member. It has the member's value if that
    /// is a plain integer, which saves SQLite from parsing the state, and otherwise null.
    private let columns: [String]
    private let members: [PlainMember]
    /// Nil outside `step`, as its memory belongs to the caller. The table is then empty.
    private(set) var row: Row?
    /// For each scan that SQLite has begun, what its patterns say about the ID.
    private var scans: [IDBeginning?] = []
    /// SQLite's string functions copy an argument unless a zero byte follows it. A register may point here for longer
    /// than a step, so this memory never moves, and its last byte stays zero.
    private let terminatedID = UnsafeMutableRawBufferPointer.allocate(byteCount: 1_024, alignment: 1)
    /// Whether `terminatedID` has the ID of `row`. It cannot have a very long one, nor one with a zero byte.
    private var isIDTerminated = false

    /// - Parameters:
    ///   - members: their names, by those of their columns.
    ///   - handle: a connection that evaluates nothing once this object is gone.
    init(members: [String: String], in handle: OpaquePointer) throws(ConditionError) {
        columns = Array(members.keys)
        self.members = members.values.map(PlainMember.init)
        terminatedID.initializeMemory(as: UInt8.self, repeating: 0)
        let result = sqlite3_create_module(handle, Self.name, Self.module, Unmanaged.passUnretained(self).toOpaque())
        guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
    }

    deinit { terminatedID.deallocate() }

    /// Moves a statement over this table to the entity.
    /// - Returns: SQLite's result code.
    func step(_ statement: OpaquePointer?, to entity: Row) -> Int32 {
        row = entity
        isIDTerminated = terminate(entity.id)
        let result = sqlite3_step(statement)
        row = nil
        return result
    }

    private func terminate(_ id: UnsafeRawBufferPointer) -> Bool {
        guard id.count < terminatedID.count else { return false }
        for position in id.indices {
            guard id[position] != 0 else { return false }
            terminatedID[position] = id[position]
        }
        terminatedID[id.count] = 0
        return true
    }

    /// How every ID that matches a `WHERE` over this table begins, as SQLite's planner finds it in the statement.
    func beginning(requiredBy statement: OpaquePointer) -> IDBeginning? {
        scans = []
        // A plan with several scans serves the alternatives of an `OR`.
        guard sqlite3_step(statement) == SQLITE_DONE, scans.count == 1 else { return nil }
        return scans[0]
    }

    // MARK: What SQLite calls

    private var declaration: String {
        "CREATE TABLE x(id TEXT, revision, state, tag\(columns.map { ", \($0)" }.joined()))"
    }

    /// Asks for the patterns that the ID must match. SQLite still tests them itself.
    private static func plan(_ plan: inout sqlite3_index_info) {
        var count: Int32 = 0
        for position in 0..<Int(plan.nConstraint) where count < Int32.bitWidth - 1 {
            let constraint = plan.aConstraint[position]
            let isLike = Int32(constraint.op) == SQLITE_INDEX_CONSTRAINT_LIKE
            guard constraint.usable != 0, constraint.iColumn == 0,
                isLike || Int32(constraint.op) == SQLITE_INDEX_CONSTRAINT_GLOB
            else { continue }
            if isLike { plan.idxNum |= 1 << count }
            count += 1
            plan.aConstraintUsage[position].argvIndex = count
        }
    }

    /// - Parameter likes: has a bit for each pattern, which is set for `LIKE`.
    private func beginScan(patterns: UnsafeBufferPointer<OpaquePointer?>, likes: Int32) {
        guard row == nil else { return }
        let beginnings = patterns.enumerated().compactMap { position, value -> IDBeginning? in
            guard sqlite3_value_type(value) == SQLITE_TEXT, let start = sqlite3_value_text(value) else { return nil }
            let pattern = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
            return IDBeginning(of: pattern, isLike: likes >> position & 1 == 1)
        }
        scans.append(beginnings.max { $0.lowest.count < $1.lowest.count })
    }

    /// A column without a result is null.
    private func provide(_ column: Int, in context: OpaquePointer?) {
        guard let row else { return }
        switch column {
        case 0 where isIDTerminated:
            sqlite3_result_text(context, terminatedID.baseAddress?.assumingMemoryBound(to: CChar.self), -1, nil)
        case 0: Self.provide(copying: row.id, in: context)
        case 1: sqlite3_result_int64(context, Int64(bitPattern: row.revision))
        case 2: if let state = row.state { Self.provide(copying: state, in: context) }
        case 3: if let tag = Sharding.tag(in: row.id) { Self.provide(copying: .init(rebasing: tag), in: context) }
        default:
            guard let state = row.state, let value = members[column - 4].integer(in: state) else { return }
            sqlite3_result_int64(context, value)
        }
    }

    private static func provide(copying text: UnsafeRawBufferPointer, in context: OpaquePointer?) {
        // An empty buffer may have a null pointer, which would give null.
        guard let start = text.baseAddress?.assumingMemoryBound(to: CChar.self) else {
            return sqlite3_result_text(context, "", 0, holdfast_sqlite3_transient())
        }
        sqlite3_result_text(context, start, Int32(clamping: text.count), holdfast_sqlite3_transient())
    }

    /// What SQLite holds of a table. It begins with SQLite's own structure, so that each pointer is also the other.
    private struct Connected {
        var base = sqlite3_vtab()
        let table: Unmanaged<RowTable>
    }

    private static func with<Value>(_ cursor: UnsafeMutablePointer<sqlite3_vtab_cursor>?, _ body: (RowTable) -> Value)
        -> Value?
    {
        guard let connected = UnsafeRawPointer(cursor?.pointee.pVtab) else { return nil }
        return connected.assumingMemoryBound(to: Connected.self).pointee.table._withUnsafeGuaranteedRef(body)
    }

    /// Without `xCreate`, the table exists under the module's name. It is never changed after this.
    private nonisolated(unsafe) static let module: UnsafePointer<sqlite3_module> = {
        var module = sqlite3_module()
        module.xConnect = { handle, context, _, _, result, _ in
            guard let context else { return SQLITE_MISUSE }
            let table = Unmanaged<RowTable>.fromOpaque(context)
            let code = sqlite3_declare_vtab(handle, table.takeUnretainedValue().declaration)
            guard code == SQLITE_OK else { return code }
            let connected = UnsafeMutablePointer<Connected>.allocate(capacity: 1)
            connected.initialize(to: Connected(table: table))
            result?.pointee = UnsafeMutableRawPointer(connected).assumingMemoryBound(to: sqlite3_vtab.self)
            return SQLITE_OK
        }
        module.xDisconnect = { connected in
            connected?.deallocate()
            return SQLITE_OK
        }
        module.xBestIndex = { _, plan in
            if let plan { RowTable.plan(&plan.pointee) }
            return SQLITE_OK
        }
        module.xOpen = { _, result in
            let cursor = UnsafeMutablePointer<sqlite3_vtab_cursor>.allocate(capacity: 1)
            cursor.initialize(to: sqlite3_vtab_cursor())
            result?.pointee = cursor
            return SQLITE_OK
        }
        module.xClose = { cursor in
            cursor?.deallocate()
            return SQLITE_OK
        }
        module.xFilter = { cursor, likes, _, count, values in
            RowTable.with(cursor) { $0.beginScan(patterns: .init(start: values, count: Int(count)), likes: likes) }
            return SQLITE_OK
        }
        module.xNext = { _ in SQLITE_OK }
        module.xEof = { cursor in RowTable.with(cursor) { $0.row != nil } == true ? 0 : 1 }
        module.xColumn = { cursor, context, column in
            RowTable.with(cursor) { $0.provide(Int(column), in: context) }
            return SQLITE_OK
        }
        module.xRowid = { _, _ in SQLITE_MISUSE }
        let stored = UnsafeMutablePointer<sqlite3_module>.allocate(capacity: 1)
        stored.initialize(to: module)
        return UnsafePointer(stored)
    }()
}
