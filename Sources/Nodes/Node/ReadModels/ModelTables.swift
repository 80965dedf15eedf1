internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// A connection to a read model's own tables, whose SQL is the same for SQLite and PostgreSQL.
///
/// | table | content |
/// | --- | --- |
/// | `holdfast_model` | one row: the projection's name and version, the id of this build of the rows, whether a rebuild is requested, and their `RowUpcasts` |
/// | `holdfast_positions` | for each kind, the position after the last applied change |
/// | `holdfast_stopped` | for each shard whose `apply` has thrown, the change at which it waits |
package protocol ModelTables {
    /// Runs one statement, and returns its rows as text by column name.
    ///
    /// `$1`, `$2`, … must first occur in this order, as SQLite numbers parameters by their first occurrence.
    func textRows(_ sql: String, _ values: [String]) throws -> [[String: String]]
}

extension ModelTables {
    @discardableResult
    func query(_ sql: String, _ values: any CustomStringConvertible...) throws -> [[String: String]] {
        try textRows(sql, values.map(\.description))
    }

    package func createModelTables(name: String, version: Int, build: String) throws {
        try query(
            """
            CREATE TABLE holdfast_model(
              name text NOT NULL, version bigint NOT NULL, build text NOT NULL, rebuild boolean NOT NULL DEFAULT false,
              \(Self.upcastsColumn))
            """)
        try query("CREATE TABLE holdfast_positions(kind text PRIMARY KEY, position text NOT NULL)")
        try query(
            """
            CREATE TABLE holdfast_stopped(
              kind text, shard int, log_index bigint NOT NULL, id text NOT NULL, revision bigint NOT NULL, error text NOT NULL,
              skip boolean NOT NULL DEFAULT false, PRIMARY KEY(kind, shard))
            """)
        try query("INSERT INTO holdfast_model(name, version, build) VALUES ($1, $2, $3)", name, version, build)
    }

    /// The row of `holdfast_model`; nil if there is none.
    package func model() throws -> (build: String, version: Int)? {
        guard let row = try query("SELECT build, version FROM holdfast_model").first else { return nil }
        return (row.text("build"), row.number("version"))
    }

    package func position(of kind: String) throws -> String? {
        try query("SELECT position FROM holdfast_positions WHERE kind = $1", kind).first?["position"]
    }

    package func requestRebuild() throws { try query("UPDATE holdfast_model SET rebuild = true") }

    fileprivate func isRebuildWanted() throws -> Bool {
        try !query("SELECT 1 FROM holdfast_model WHERE rebuild").isEmpty
    }

    /// Lets the shards skip the changes at which they wait, and returns those.
    package func skipStops() throws -> [ReadModelStanding.Stop] {
        let stops = try stops()
        try query("UPDATE holdfast_stopped SET skip = true")
        return stops
    }

    package func stops() throws -> [ReadModelStanding.Stop] {
        try query("SELECT kind, id, revision, error FROM holdfast_stopped WHERE NOT skip ORDER BY kind, shard").map {
            ReadModelStanding.Stop(
                kind: $0.text("kind"), id: $0.text("id"), revision: $0.number("revision"), error: $0.text("error"))
        }
    }

    /// Stores the change at which a shard waits, for operators.
    func storeStop(_ change: StoppedChange, of kind: String) throws {
        let event = change.item.event
        try query(
            """
            INSERT INTO holdfast_stopped AS old (kind, shard, log_index, id, revision, error) VALUES ($1, $2, $3, $4, $5, $6)
            ON CONFLICT (kind, shard) DO UPDATE SET
              log_index = excluded.log_index, id = excluded.id, revision = excluded.revision, error = excluded.error,
              skip = old.skip AND old.id = excluded.id AND old.revision = excluded.revision
            """, kind, change.item.shard, Int64(clamping: event.cursor.index.rawValue),
            String(decoding: event.entity, as: UTF8.self), Int64(clamping: event.revision),
            change.error.replacing("\0", with: ""))
    }

    func deleteStops(of kind: String, in shards: [Int]) throws {
        for shard in shards { try query("DELETE FROM holdfast_stopped WHERE kind = $1 AND shard = $2", kind, shard) }
    }

    /// Fills in the status of a read model from its tables.
    package func status(from empty: ReadModelStanding, for sources: [RowSource<Self>]) throws -> ReadModelStanding {
        var status = empty
        status.version = try model()?.version
        let upcasts = try hasUpcasts() ? upcasts() : RowUpcasts()
        status.needsAcceptance = upcasts.needsAcceptance
        status.isRebuilding = try !upcasts.needsAcceptance && (isRebuildWanted() || upcasts.isOutdated(for: sources))
        for row in try query("SELECT kind, position FROM holdfast_positions") {
            status.positions[row.text("kind")] = try FeedPosition(row.text("position"))
        }
        status.stops = try stops()
        return status
    }
}

extension RowStore {
    /// The position after the last applied change; `beginning` for a kind whose feed has not been read.
    func position(of kind: String, from beginning: FeedPosition) async throws -> FeedPosition {
        try await run { database in
            try database.query("INSERT INTO holdfast_positions VALUES ($1, $2) ON CONFLICT DO NOTHING", kind, beginning)
            return try FeedPosition(database.position(of: kind) ?? "")
        }
    }

    func stoppedShards(of kind: String) async throws -> Set<Int> {
        let rows = try await run { try $0.query("SELECT shard FROM holdfast_stopped WHERE kind = $1", kind) }
        return Set(rows.map { $0.number("shard") })
    }

    func skippedChanges(of kind: String) async throws -> [SkippedChange] {
        let rows = try await run {
            try $0.query("SELECT shard, log_index, id, revision FROM holdfast_stopped WHERE kind = $1 AND skip", kind)
        }
        return rows.map {
            SkippedChange(
                shard: $0.number("shard"), index: $0.number("log_index"), id: $0.text("id"),
                revision: $0.number("revision"))
        }
    }

    /// Compares and sets the position, so that several writers apply each change once.
    /// - Throws: `.overtaken` if another writer has moved the position, or the rows were rebuilt.
    func move(_ kind: String, from start: FeedPosition, to end: FeedPosition, in database: Database) throws {
        let moved = try database.query(
            """
            UPDATE holdfast_positions SET position = $1
            WHERE kind = $2 AND position = $3 AND (SELECT build FROM holdfast_model) = $4 RETURNING kind
            """, end, kind, start, build)
        guard moved.count == 1 else { throw ModelFault.overtaken }
    }

    func isRebuildWanted() async throws -> Bool { try await run { try $0.isRebuildWanted() } }
}

extension ReadModelStanding {
    /// The status of a read model without rows.
    package init(name: String, path: String, kinds: [String]) {
        self.init(name: name, path: path, version: nil, positions: [:], stops: [], isRebuilding: false)
        for kind in kinds { positions[kind] = .some(nil) }
    }

    /// Whether a program with this version of the projection builds new rows beside these. Those have stops of their
    /// own, because a rebuild meets every event again, including the ones that were skipped.
    package func isRebuilt(by version: Int) -> Bool { isRebuilding || (self.version ?? version) != version }
}

extension [ReadModelStanding.Stop] {
    /// The old rows and those of a rebuild may wait at the same change.
    package func adding(_ others: Self) -> Self { self + others.filter { !contains($0) } }
}

extension ReadModelSet {
    /// - Throws: `.malformed` if there is no such read model.
    package func require(_ name: String, among names: [String]) throws {
        if names.contains(name) { return }
        throw Failure(.malformed, "there is no read model “\(name)”; there are: \(names.joined(separator: ", "))")
    }
}

/// The columns of these tables are never NULL.
extension [String: String] {
    fileprivate func text(_ column: String) -> String { self[column] ?? "" }
    fileprivate func number<Number: FixedWidthInteger>(_ column: String) -> Number { Number(text(column)) ?? 0 }
}
