import GRDB

/// Who has been here, in a database of the application's own.
public struct Visits: Sendable {
    private let database: DatabaseQueue

    public init() throws {
        database = try DatabaseQueue()
        try database.write { try $0.execute(sql: "CREATE TABLE visits (name TEXT NOT NULL)") }
    }

    public func add(_ name: String) async throws -> Int {
        try await database.write { database in
            try database.execute(sql: "INSERT INTO visits VALUES (?)", arguments: [name])
            return try Int.fetchOne(database, sql: "SELECT count(*) FROM visits WHERE name = ?", arguments: [name]) ?? 0
        }
    }
}
