public import HoldfastEntities
public import HoldfastNode
public import Logging
public import ServiceLifecycle

/// Defines a read model in PostgreSQL: its tables, and how each change of an entity updates their rows.
///
/// ```swift
/// let balances = PostgreSQLProjection("balances") { database in
///     try database.execute("CREATE TABLE balances(id text PRIMARY KEY, cents bigint NOT NULL)")
/// }
/// .following(BankAccount.self, erased: { try $0.deleteRows(of: "balances", in: $1) }) { change, database in
///     guard case .deposited(let cents) = change.event else { return }
///     try database.execute(
///         "INSERT INTO balances AS old VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = old.cents + $2", change.id, cents)
/// }
/// ```
/// Changes of one entity come in order. Between different shards there is no order, so the rows must not depend on one.
public struct PostgreSQLProjection: Sendable {
    /// The name of the schema with the tables.
    public let name: String
    /// Raise it with every change to the tables or to how they are written: the rows are then rebuilt from the first
    /// event on.
    public let version: Int
    let makeTables: @Sendable (PostgreSQLDatabase) throws -> Void
    private(set) var sources: [RowSource<PostgreSQLDatabase>] = []

    /// Creates a projection that does not follow any kind yet.
    ///
    /// - Parameters:
    ///   - name: 1 to 54 letters, digits, `-` and `_`.
    ///   - makeTables: creates the tables in an empty schema, which is the default for table names. Names that start
    ///     with `holdfast_` are reserved.
    public init(
        _ name: String, version: Int = 1, makeTables: @escaping @Sendable (PostgreSQLDatabase) throws -> Void
    ) {
        self.name = name
        self.version = version
        self.makeTables = recordingTraps(ofProjection: name, version: version, makeTables)
    }

    /// Returns the projection with another kind to follow.
    ///
    /// - Parameters:
    ///   - erased: deletes an erased entity's rows. The same rules apply as to `apply`.
    ///   - apply: writes the change to the rows and has no other effects: it runs in one transaction with the read
    ///     model's position, and runs again if that is rolled back. If it throws or PostgreSQL reports an error, the
    ///     changes of that shard stop there, and the log names the change.
    public func following<E: Entity>(
        _: E.Type, erased: @escaping @Sendable (_ entity: ErasedID, _ database: PostgreSQLDatabase) throws -> Void,
        apply: @escaping @Sendable (_ change: Change<E>, _ database: PostgreSQLDatabase) throws -> Void
    ) -> PostgreSQLProjection {
        adding(RowSource(E.self, erased: erased, apply: apply))
    }

    /// The same for rows that stay when an entity is erased.
    public func following<E: Entity>(
        _: E.Type, erased: KeptRows,
        apply: @escaping @Sendable (_ change: Change<E>, _ database: PostgreSQLDatabase) throws -> Void
    ) -> PostgreSQLProjection {
        adding(RowSource(E.self, erased: nil, apply: apply))
    }

    private func adding(_ source: RowSource<PostgreSQLDatabase>) -> PostgreSQLProjection {
        var projection = self
        projection.sources.append(source)
        return projection
    }

    /// PostgreSQL truncates longer names, and a rebuild uses a schema whose name has nine more characters.
    private static let nameMax = 54

    /// Why the projection is invalid; nil if it is valid.
    var flaw: String? {
        RowSource.flaw(of: name, sources)
            ?? (name.utf8.count > Self.nameMax ? "a schema's name has \(Self.nameMax) letters at most: “\(name)”" : nil)
    }
}

extension ErasedID {
    /// Deletes the rows whose `column` has the entity's id. Reads all ids of the table, as an erasure only leaves a
    /// hash of the id.
    public func deleteRows(
        of table: String, where column: String = "id", in database: PostgreSQLDatabase
    ) throws {
        let (table, column) = (table.quoted, column.quoted)
        let ids = try database.rows("SELECT DISTINCT \(column)::text AS id FROM \(table)")
        let found = ids.lazy.compactMap { row -> String? in row["id"] }.first { matches($0) }
        if let found { try database.execute("DELETE FROM \(table) WHERE \(column)::text = $1", found) }
    }
}

/// Keeps tables in PostgreSQL up to date with entities' events, in a schema for each projection.
///
/// ```swift
/// let model = try PostgreSQLReadModel(balances, in: "postgresql://localhost/shop", of: node)
/// // In the program's service group, or a task of its own:
/// try await model.run()
///
/// let receipt = try await accounts["alice"].send(BankAccount.Deposit(cents: 500))
/// try await model.wait(for: receipt)
/// ```
/// Rows and position are written in one transaction, so each change is applied exactly once, even if the process or the
/// server is killed. Other programs can read `balances.balances` with any client. If several processes run the same
/// read model in one database, one of them writes, and another one takes over when it ends. A dropped schema is
/// rebuilt.
///
/// Needs libpq 14 or later at run time (`apt-get install libpq5`), and a database role that may create schemas.
public final class PostgreSQLReadModel: Service {
    fileprivate let name: String
    private let reader: SchemaReader
    private let writer: ReadModelWriter<SchemaStorage>

    /// Creates a read model in the database at `address`.
    ///
    /// - Parameter address: in libpq's format: `postgresql://USER@HOST/DATABASE`, or `host=… dbname=…`. The environment
    ///   sets what it leaves out (`PGHOST`, `PGPASSWORD`, …).
    /// - Throws: `.malformed` for a projection without a kind, or whose name is not valid for a schema; `.unavailable`
    ///   without libpq.
    public init(
        _ projection: PostgreSQLProjection, in address: String, of cluster: any ClusterAccess,
        logger: Logger = Logger(label: "holdfast.read-model")
    ) throws(Failure) {
        if let flaw = projection.flaw { throw Failure(.malformed, flaw) }
        _ = try LibPQ.shared.get()
        name = projection.name
        reader = SchemaReader(schema: projection.name, address: address)
        writer = ReadModelWriter(
            SchemaStorage(address: address, projection: projection), name: projection.name, version: projection.version,
            sources: projection.sources, cluster: cluster, logger: logger)
    }

    /// Updates the rows until the task is cancelled or its service group shuts down. Logs problems and tries again.
    public func run() async throws { try await writer.run() }

    /// Reads in a separate transaction, concurrently with the writer.
    /// - Throws: ``PostgreSQLError``, and what `body` throws.
    public func read<Value: Sendable>(
        _ body: @escaping @Sendable (PostgreSQLDatabase) throws -> Value
    ) async throws -> Value {
        try await reader.read(body)
    }

    /// Waits until the rows include the effect of a command, so that its sender can read it there.
    ///
    /// - Throws: `.timedOut`; `.malformed` for a receipt of a kind that the projection does not follow.
    public func wait<Reply>(for receipt: Receipt<Reply>, timeout: Duration = .seconds(10)) async throws {
        try await writer.wait(for: receipt, timeout: timeout) { kind in try await read { try $0.position(of: kind) } }
    }
}

extension HTTPRoute.Request {
    /// The read model of a projection, to read it or wait for it.
    /// - Throws: if it is not among the program's `readModels`.
    public func readModel(_ projection: PostgreSQLProjection) throws -> PostgreSQLReadModel {
        try readModel(projection.name, by: \.name)
    }
}

/// The PostgreSQL read models that a program runs beside its nodes, and manages with the command
/// `projection`.
///
/// ```swift
/// let models = PostgreSQLReadModels([balances], in: "postgresql://localhost/shop")
/// await HoldfastProgram(name: "bank", kinds: [BankAccount.self], readModels: models).run()
/// ```
public struct PostgreSQLReadModels: ReadModelSet {
    private let projections: [PostgreSQLProjection]
    private let address: String

    /// Creates the read models of `projections` in the database at an address in libpq's format. All nodes' processes
    /// may use the same one.
    public init(_ projections: [PostgreSQLProjection], in address: String) {
        self.projections = projections
        self.address = address
    }

    /// Creates a ``PostgreSQLReadModel`` for each projection.
    public func services(beside node: Node) throws -> [any Service] {
        try projections.map { try PostgreSQLReadModel($0, in: address, of: node, logger: node.logger) }
    }

    /// The status of each read model, from its schema, whichever process writes it.
    public func standings() async throws -> [ReadModelStanding] {
        var all: [ReadModelStanding] = []
        for projection in projections {
            var status = ReadModelStanding(
                name: projection.name, path: "schema \(projection.name)", kinds: projection.sources.map(\.kind))
            do {
                status = try await reader(projection.name).read { [status] in
                    try $0.status(from: status, for: projection.sources)
                }
                if status.isRebuilt(by: projection.version) {
                    status.stops = status.stops.adding(await inRebuild(of: projection.name) { try $0.stops() })
                }
            } catch let error as PostgreSQLError where error.code == PostgreSQLError.noSuchTable {
                // The schema does not exist yet.
            } catch { status.problem = "\(error)" }
            all.append(status)
        }
        return all
    }

    /// Makes the process that writes a read model rebuild its rows. The old ones stay until then.
    public func rebuild(_ name: String) async throws {
        try await reader(name).run { try $0.requestRebuild() }
    }

    /// Skips the changes at which a read model's shards have stopped.
    public func skip(_ name: String) async throws -> [ReadModelStanding.Stop] {
        try await reader(name).run { database in try database.transact { try $0.skipStops() } }
            .adding(await inRebuild(of: name) { try $0.skipStops() })
    }

    /// Lets a read model continue with rows that were made without the current upcasts, and cannot be rebuilt.
    public func accept(_ name: String) async throws -> Bool {
        try await reader(name).run { database in try database.transact { try $0.acceptRows() } }
    }

    /// Returns nothing if there is no rebuild. Its schema comes and goes at any time, so an error means the same.
    private func inRebuild(
        of name: String, _ body: @escaping @Sendable (PostgreSQLDatabase) throws -> [ReadModelStanding.Stop]
    ) async -> [ReadModelStanding.Stop] {
        let reader = SchemaReader(schema: SchemaStore.rebuildSchema(of: name), address: address)
        return (try? await reader.run { try $0.transact(body) }) ?? []
    }

    private func reader(_ name: String) throws -> SchemaReader {
        try require(name, among: projections.map(\.name))
        return SchemaReader(schema: name, address: address)
    }
}
