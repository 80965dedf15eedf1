// Projections use GRDB's `Database`.
@_exported public import GRDB
public import HoldfastEntities
public import HoldfastNode

/// Defines a read model: its tables, and how each change of an entity affects their rows.
///
/// ```swift
/// let balances = Projection("balances", version: 1) { database in
///     try database.execute(sql: "CREATE TABLE balances(id TEXT PRIMARY KEY, cents INTEGER NOT NULL)")
/// }
/// .following(BankAccount.self, erased: { try $0.deleteRows(of: "balances", in: $1) }) { change, database in
///     guard case .deposited(let cents) = change.event else { return }
///     try database.cachedStatement(sql: "INSERT INTO balances VALUES (?1, ?2) ON CONFLICT DO UPDATE SET cents = cents + ?2")
///         .execute(arguments: [change.id, cents])
/// }
/// ```
/// Changes of one entity arrive in order. Entities of different shards have no common order, so the rows must not
/// depend on one.
public struct Projection: Sendable {
    /// The file's name: `balances` is stored in `balances.db`.
    public let name: String
    /// Raise it with every change of the tables or of `apply`: the rows are then rebuilt from the first event on.
    public let version: Int
    let makeTables: @Sendable (Database) throws -> Void
    private(set) var sources: [RowSource<Database>] = []

    /// A projection that follows no kind yet.
    ///
    /// - Parameters:
    ///   - name: 1 to 64 letters, digits, `-` and `_`.
    ///   - makeTables: creates the tables in an empty database. Names that begin with `holdfast_` are reserved.
    public init(_ name: String, version: Int = 1, makeTables: @escaping @Sendable (Database) throws -> Void) {
        self.name = name
        self.version = version
        self.makeTables = recordingTraps(ofProjection: name, version: version, makeTables)
    }

    /// Adds a kind to follow.
    ///
    /// - Parameters:
    ///   - erased: deletes an erased entity's rows. Runs like `apply`.
    ///   - apply: applies a change to the rows. Do nothing else in it: it runs in a transaction with the position, and
    ///     runs again if that is rolled back. If it throws, the change's shard waits, and the log names the change.
    public func following<E: Entity>(
        _: E.Type, erased: @escaping @Sendable (_ entity: ErasedID, _ database: Database) throws -> Void,
        apply: @escaping @Sendable (_ change: Change<E>, _ database: Database) throws -> Void
    ) -> Projection {
        adding(RowSource(E.self, erased: erased, apply: apply))
    }

    /// The same for rows that stay when an entity is erased.
    public func following<E: Entity>(
        _: E.Type, erased: KeptRows,
        apply: @escaping @Sendable (_ change: Change<E>, _ database: Database) throws -> Void
    ) -> Projection {
        adding(RowSource(E.self, erased: nil, apply: apply))
    }

    private func adding(_ source: RowSource<Database>) -> Projection {
        var projection = self
        projection.sources.append(source)
        return projection
    }
}

extension ErasedID {
    /// Deletes the rows in which `column` has the entity's id. Reads all ids in the table.
    public func deleteRows(of table: String, where column: String = "id", in database: Database) throws {
        let (table, column) = (table.quotedDatabaseIdentifier, column.quotedDatabaseIdentifier)
        let ids = try String.fetchCursor(
            database, sql: "SELECT DISTINCT \(column) FROM \(table) WHERE \(column) IS NOT NULL")
        var found: String?
        while found == nil, let id = try ids.next() { if matches(id) { found = id } }
        guard let found else { return }
        try database.execute(sql: "DELETE FROM \(table) WHERE \(column) = ?", arguments: [found])
    }
}
