internal import Foundation
internal import HoldfastNode
internal import HoldfastProtocol

/// A read model's schema in PostgreSQL: the application's tables, and the read model's position in each kind's feed.
struct SchemaStore: RowStore {
    let schema: String
    let connection: PostgreSQLConnection
    let build: String
    /// The version of the projection that the rows belong to.
    let version: Int

    /// Opens the schema, or creates it.
    ///
    /// - Parameter isExclusive: whether to keep other processes from writing to it.
    /// - Returns: nil while another process writes to it.
    /// - Throws: `ModelFault.foreign` for a schema whose tables do not belong to a read model.
    static func open(
        _ schema: String, at address: String, for projection: PostgreSQLProjection, isExclusive: Bool
    ) async throws -> SchemaStore? {
        let connection = try await PostgreSQLConnection.open(address, schema: schema, isWriter: true)
        var store: SchemaStore?
        defer { if store == nil { connection.close() } }
        store = try await connection.run { database -> SchemaStore? in
            // The lock belongs to this connection and ends with it.
            let lock = "SELECT pg_try_advisory_lock(hashtextextended($1, 0))"
            if isExclusive, try !database.isTrue(lock, "holdfast \(schema)") { return nil }
            let (build, version) = try database.transact { try make(schema, for: projection, in: $0) }
            return SchemaStore(schema: schema, connection: connection, build: build, version: version)
        }
        return store
    }

    private static func make(
        _ schema: String, for projection: PostgreSQLProjection, in database: PostgreSQLDatabase
    ) throws -> (build: String, version: Int) {
        if try !database.isTrue("SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)", schema) {
            try database.execute("CREATE SCHEMA \(schema.quoted)")
        }
        if try !database.isTrue("SELECT to_regclass($1) IS NOT NULL", "\(schema.quoted).holdfast_model") {
            guard
                try !database.isTrue(
                    "SELECT EXISTS (SELECT FROM pg_class WHERE relnamespace = $1::regnamespace)", schema.quoted)
            else { throw ModelFault.foreign("the schema \(schema)") }
            try database.createModelTables(name: projection.name, version: projection.version, build: UUID().uuidString)
            try projection.makeTables(database)
        }
        guard let model = try database.model() else { throw ModelFault.foreign("the schema \(schema)") }
        _ = try database.upgradeModelTables()
        return model
    }

    // MARK: Writing

    var location: StoreLocation { StoreLocation(schema: schema) }

    func run<Value: Sendable>(_ body: @escaping @Sendable (PostgreSQLDatabase) throws -> Value) async throws -> Value {
        try await connection.run(body)
    }

    func transact(_ body: @escaping @Sendable (PostgreSQLDatabase) throws -> Void) async throws {
        try await connection.run { try $0.pipeline(body) }
    }

    func begin(_ item: FeedItem, in database: PostgreSQLDatabase) { database.begin(item) }

    func isStoreError(_ error: any Error) -> Bool {
        error is CancellationError || (error as? PostgreSQLError)?.isOfServer ?? false
    }

    func isCurrent() async throws -> Bool {
        do {
            return try await connection.run { try $0.isTrue("SELECT build = $1 FROM holdfast_model", build) }
        } catch let error as PostgreSQLError
            where [PostgreSQLError.noSuchTable, PostgreSQLError.noSuchSchema].contains(error.code)
        {
            return false
        }
    }

    func close() { connection.close() }

    // MARK: Replacing

    static func rebuildSchema(of name: String) -> String { name + "__rebuild" }

    /// Replaces this schema with the new one by renaming it. Copies the privileges on tables of the same names.
    func replace(with other: SchemaStore) async throws -> Bool {
        let (old, new) = (schema, other.schema)
        do {
            try await connection.run { database in
                try database.transact { database in
                    // While this waits for a reader, it blocks all later readers.
                    try database.execute("SET LOCAL lock_timeout = '1s'")
                    try Self.requireNoDependents(old, in: database)
                    let grants = try Self.grants(on: old, alsoIn: new, in: database)
                    try database.execute("DROP SCHEMA \(old.quoted) CASCADE")
                    try database.execute("ALTER SCHEMA \(new.quoted) RENAME TO \(old.quoted)")
                    for grant in grants { try database.execute(grant) }
                }
            }
            return true
        } catch let error as PostgreSQLError where error.code == PostgreSQLError.lockNotAvailable {
            return false
        }
    }

    /// Dropping the schema would also drop views and foreign keys in other schemas that depend on it.
    /// - Throws: `ModelFault.needed` if there are any.
    static func requireNoDependents(_ schema: String, in database: PostgreSQLDatabase) throws {
        let others = try database.rows(
            """
            SELECT DISTINCT other.oid::regclass::text AS name FROM pg_class AS mine
            JOIN pg_depend ON refclassid = 'pg_class'::regclass AND refobjid = mine.oid
            LEFT JOIN pg_rewrite ON classid = 'pg_rewrite'::regclass AND pg_rewrite.oid = objid
            LEFT JOIN pg_constraint ON classid = 'pg_constraint'::regclass AND pg_constraint.oid = objid
            JOIN pg_class AS other ON other.oid IN (ev_class, conrelid)
            JOIN pg_namespace ON pg_namespace.oid = mine.relnamespace
            WHERE nspname = $1 AND other.relnamespace <> mine.relnamespace ORDER BY name
            """, schema)
        guard others.isEmpty else {
            throw ModelFault.needed("the schema \(schema)", by: others.compactMap { $0["name"] })
        }
    }

    /// Statements that copy the privileges from one schema to another, for tables of the same names.
    private static func grants(
        on schema: String, alsoIn new: String, in database: PostgreSQLDatabase
    ) throws -> [String] {
        let grantee = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END"
        let rows = try database.rows(
            """
            SELECT format('GRANT %s ON SCHEMA %I TO %s', privilege_type, nspname, \(grantee)) AS text
            FROM pg_namespace, aclexplode(nspacl) WHERE nspname = $1 AND grantee <> nspowner
            UNION ALL
            SELECT format('GRANT %s ON %I.%I TO %s', privilege_type, $1::text, relname, \(grantee))
            FROM pg_class AS old, aclexplode(relacl)
            WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1) AND relkind IN ('r', 'p', 'v', 'm')
            AND grantee <> relowner AND EXISTS (
                SELECT FROM pg_class AS new JOIN pg_namespace ON pg_namespace.oid = new.relnamespace
                WHERE nspname = $2 AND new.relname = old.relname)
            """, schema, new)
        return rows.compactMap { $0["text"] }
    }
}

/// Connects a read model to its schema.
struct SchemaStorage: RowStorage {
    let address: String
    let projection: PostgreSQLProjection

    var location: StoreLocation { StoreLocation(schema: projection.name) }
    private var newSchema: String { SchemaStore.rebuildSchema(of: projection.name) }

    func open() async throws -> SchemaStore? {
        try await SchemaStore.open(projection.name, at: address, for: projection, isExclusive: true)
    }

    func openForRebuild() async throws -> SchemaStore {
        let connection = try await PostgreSQLConnection.open(address, schema: projection.name, isWriter: true)
        defer { connection.close() }
        // Checked before the rebuild, which may take long.
        try await connection.run { try SchemaStore.requireNoDependents(projection.name, in: $0) }
        try await dropNew(by: connection)
        guard
            let store = try await SchemaStore.open(newSchema, at: address, for: projection, isExclusive: false)
        else { throw ModelFault.overtaken }
        return store
    }

    func removeRebuild() async throws {
        let connection = try await PostgreSQLConnection.open(address, schema: projection.name, isWriter: true)
        defer { connection.close() }
        try await dropNew(by: connection)
    }

    private func dropNew(by connection: PostgreSQLConnection) async throws {
        try await connection.run { try $0.execute("DROP SCHEMA IF EXISTS \(newSchema.quoted) CASCADE") }
    }
}

extension PostgreSQLDatabase {
    /// The first column of the first row as a Boolean; false if there is no row.
    fileprivate func isTrue(_ sql: String, _ value: String) throws -> Bool {
        try rows("SELECT (\(sql)) AS answer", value).first?["answer"] ?? false
    }
}

extension StoreLocation {
    fileprivate init(schema: String) { self.init(key: "schema", name: schema, removal: "drop the schema \(schema)") }
}
