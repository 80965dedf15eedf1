// Read models in SQLite and in PostgreSQL.
import Foundation
import Holdfast
import HoldfastPostgreSQL
import HoldfastReadModels
import ServiceLifecycle

func runReadModel(of node: Node, in folder: String, after receipt: Receipt<Int64>) async throws {
    let projection: Projection = Projection("revisions", version: 2) { (database: Database) in
        try database.execute(sql: "CREATE TABLE revisions(id TEXT, revision INTEGER)")
    }
    .following(Jar.self) { (change: Change<Jar>, database: Database) in
        try database.execute(sql: "INSERT INTO revisions VALUES (?, ?)", arguments: [change.id, change.revision])
    }
    let model = try ReadModel(projection, in: folder, of: node, logger: node.logger)
    let running = Task { try await model.run() }
    try await model.wait(for: receipt)
    let revisions: [Int] = try await model.read { try Int.fetchAll($0, sql: "SELECT revision FROM revisions") }
    try check(revisions == [1, 2])
    let status = try await ReadModels([projection], in: folder).standings()[0]
    try check(status.name == projection.name && status.version == projection.version && status.path == model.path)
    running.cancel()
    _ = await running.result
}

func compileSQLite(_ access: any ClusterAccess, _ receipt: Receipt<Done>) async throws {
    let projection = Projection("jars", makeTables: { _ in }).following(
        Jar.self,
        erased: { (id: ErasedID, database: Database) in
            let _: (Bool, any Sendable) = (id.matches("a"), id)
            try id.deleteRows(of: "jars", in: database)
            try id.deleteRows(of: "coins", where: "jar", in: database)
        }, apply: { _, _ in })
    let model = try ReadModel(projection, in: "models", of: access)
    try await model.wait(for: receipt, timeout: .zero)
    let _: (any Sendable, any Service, any ReadModelSet) = (projection, model, ReadModels([], in: "models"))
}

struct NoReadModels: ReadModelSet {
    func services(beside node: Node) throws -> [any Service] { [] }
    func standings() async throws -> [ReadModelStanding] { [] }
    func rebuild(_ name: String) async throws { throw Failure(.notFound, name) }
    func skip(_ name: String) async throws -> [ReadModelStanding.Stop] { throw Failure(.notFound, name) }
}

func compile(_ models: any ReadModelSet, _ node: Node) async throws {
    let _: [any Service] = try models.services(beside: node)
    let _: [ReadModelStanding] = try await models.standings()
    let _: [ReadModelStanding.Stop] = try await models.skip("jars")
    try await models.rebuild("jars")

    let stop = ReadModelStanding.Stop(kind: "jar", id: "a", revision: 1, error: "no table")
    let status = ReadModelStanding(name: "", path: "", version: nil, positions: [:], stops: [], isRebuilding: false)
    settable(stop, String.self, \.kind, \.id, \.error)
    settable(stop, Int64.self, \.revision)
    settable(status, String.self, \.name, \.path)
    settable(status, Int?.self, \.version)
    settable(status, [String: FeedPosition?].self, \.positions)
    settable(status, [ReadModelStanding.Stop].self, \.stops)
    settable(status, Bool.self, \.isRebuilding)
    settable(status, String?.self, \.problem)
    let _: (any Hashable & Sendable, any Codable & Hashable & Sendable) = (status, stop)
}

private struct Tag: PostgreSQLValue {
    var postgreSQLText: String
}

private struct Word: PostgreSQLValue, LosslessStringConvertible {
    var description: String

    init(_ text: String) { description = text }
}

func runPostgreSQLValues() throws {
    try check(true.postgreSQLText == "true" && Bool(postgreSQLText: "t") == true)
    let values: [any PostgreSQLValue] = [
        "text", 1, Int16(1), Int32(1), Int64(1), 1.5, UUID(), Decimal(1), Data([1]),
        Date(timeIntervalSince1970: 0), Tag(postgreSQLText: "tag"), Word("word"),
    ]
    for value in values {
        let text: String = value.postgreSQLText
        try check(type(of: value).init(postgreSQLText: text)?.postgreSQLText == text)
    }
}

func compilePostgreSQL(_ address: String, _ node: Node, _ receipt: Receipt<Done>) async throws {
    let projection: PostgreSQLProjection = PostgreSQLProjection("jars", version: 2) { (database: PostgreSQLDatabase) in
        try database.execute("CREATE TABLE jars(id text, note text)")
    }
    .following(Alarm.self) { _, _ in }
    .following(
        Jar.self,
        erased: { (id: ErasedID, database: PostgreSQLDatabase) in
            try id.deleteRows(of: "jars", in: database)
            try id.deleteRows(of: "coins", where: "jar", in: database)
        },
        apply: { (change: Change<Jar>, database: PostgreSQLDatabase) in
            try database.execute("INSERT INTO jars VALUES ($1, $2)", change.id, nil)
        })
    let _: (String, Int, any Sendable) = (projection.name, projection.version, projection)
    let _: any ReadModelSet = PostgreSQLReadModels([PostgreSQLProjection("none", makeTables: { _ in })], in: address)
    let _: any Service = try PostgreSQLReadModel(projection, in: address, of: node)

    let model = try PostgreSQLReadModel(projection, in: address, of: node, logger: node.logger)
    try await model.run()
    try await model.wait(for: receipt)
    try await model.wait(for: receipt, timeout: .zero)
    do {
        let rows: [PostgreSQLRow] = try await model.read { try $0.rows("SELECT * FROM jars WHERE id = $1", "a") }
        let _: (String?, any Hashable) = (rows[0]["note"], rows)
    } catch let error as PostgreSQLError {
        settable(error, String.self, \.code, \.message)
        let _: any Hashable & CustomStringConvertible = error
    }
}
