import HoldfastEngine
import HoldfastEntities
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode
@testable import HoldfastPostgreSQL
@testable import HoldfastReadModels

/// The releases of one kind.
private protocol Purse: Entity where Event == Movement {}

private enum Movement: Codable, Sendable { case earned(amount: Int) }

extension Purse {
    static var kind: String { "purse" }
    static var commands: Commands<Self> { ["earn": Earn<Self>.self] }
    func apply(_: Movement) {}
}

private struct Earn<P: Purse>: Command {
    var amount: Int
    func decide(_: P) -> Decision<Movement, Done> { Decision(.earned(amount: amount)) }
}

private struct Gold: Purse { typealias Event = Movement }

private struct Renamed: Purse {
    typealias Event = Movement
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [.rename("won", to: "earned", in: 2), .dropField("earned.note", in: 2)]
}

private struct Coppers: Purse {
    typealias Event = Movement
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [
        .change("earned", in: 2) { $0["amount"] = .integer(100 * ($0["amount"]?.integer ?? 0)) }
    ]
}

/// No stored event needs the upcast any more.
private struct Tidied: Purse {
    typealias Event = Movement
    static let version: UInt32 = 3
}

extension ModelTables {
    fileprivate func createBoard() throws { try query("CREATE TABLE board(amount bigint)") }

    fileprivate func add(_ event: Movement) throws {
        if case .earned(let amount) = event { try query("INSERT INTO board VALUES ($1)", amount) }
    }
}

/// The same read model of the amounts in either database.
private enum Board {
    case sqlite(folder: String)
    case postgreSQL(address: String)

    func models<P: Purse>(of _: P.Type) -> any ReadModelSet {
        switch self {
        case .sqlite(let folder):
            let board = Projection("board") { try $0.createBoard() }.following(P.self, erased: .keepRows) {
                try $1.add($0.event)
            }
            return ReadModels([board], in: folder)
        case .postgreSQL(let address):
            let board = PostgreSQLProjection("board") { try $0.createBoard() }
                .following(P.self, erased: .keepRows) { try $1.add($0.event) }
            return PostgreSQLReadModels([board], in: address)
        }
    }

    /// - Returns: the only value of the result.
    @discardableResult
    func execute(_ sql: String) async throws -> String? {
        switch self {
        case .sqlite(let folder):
            var configuration = GRDB.Configuration()
            configuration.busyMode = .timeout(5)
            let file = try DatabaseQueue(path: "\(folder)/board.db", configuration: configuration)
            return try await file.writeWithoutTransaction { try $0.query(sql).first?.values.first }
        case .postgreSQL(let address):
            return try await SchemaReader(schema: "board", address: address).run {
                try $0.query(sql).first?.values.first
            }
        }
    }

    func build() async throws -> String? { try await execute("SELECT build FROM holdfast_model") }

    func makeTablesOfPreviousRelease() async throws {
        try await execute("ALTER TABLE holdfast_model DROP COLUMN upcasts")
    }

    func waitFor(sum: Int) async throws {
        try await wait("the sum is \(sum)") { (try? await execute("SELECT sum(amount) FROM board")) == "\(sum)" }
    }

    /// Runs a release's read model during `body`.
    func run<P: Purse>(_: P.Type, beside node: Node, _ body: (any ReadModelSet) async throws -> Void) async throws {
        let models = models(of: P.self)
        try await running(try models.services(beside: node)[0]) { try await body(models) }
    }
}

extension TestFolder {
    /// The node trims its log once that has 50 entries.
    fileprivate func withNode<P: Purse>(running _: P.Type, _ body: (Node, EntityReference<P>) async throws -> Void)
        async throws
    {
        var configuration = NodeConfiguration(dataDirectory: "\(path)/node")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.checkpointEntries = 50
        configuration.engine.retainedEntries = 30
        try await HoldfastNode.withNode(configuration, kinds: [P.self]) { node in
            var purses = try await node.entities(P.self, shards: 1)
            purses.timeout = hangLimit
            try await body(node, purses["ann"])
        }
    }

    /// The node keeps running the first release, so each read model applies its own upcasts.
    fileprivate func checkReleases(on board: Board) async throws {
        try await withNode(running: Gold.self) { node, ann in
            try await ann.send(Earn(amount: 50))
            try await board.run(Gold.self, beside: node) { _ in try await board.waitFor(sum: 50) }
            let first = try await board.build()
            try await ann.send(Earn(amount: 1))
            try await board.run(Renamed.self, beside: node) { _ in try await board.waitFor(sum: 51) }
            #expect(try await board.build() == first)

            try await ann.send(Earn(amount: 1))
            #expect(try await board.models(of: Coppers.self).standings()[0].isRebuilding)
            try await board.run(Coppers.self, beside: node) { _ in try await board.waitFor(sum: 5_200) }
            // A rollback.
            try await board.run(Gold.self, beside: node) { _ in try await board.waitFor(sum: 52) }

            try await board.makeTablesOfPreviousRelease()
            #expect(try await board.models(of: Coppers.self).standings()[0].problem == nil)
            try await board.run(Coppers.self, beside: node) { _ in try await board.waitFor(sum: 5_200) }

            var sum = 52
            try await board.run(Gold.self, beside: node) { models in
                #expect(try await !models.accept("board"))
                try await wait("the first event is trimmed") {
                    try await board.waitFor(sum: sum)
                    for _ in 0..<10 { try await ann.send(Earn(amount: 1)) }
                    sum += 10
                    return try await node.entities(Gold.self).changes().first { _ in true }?.revision != 1
                }
                try await board.waitFor(sum: sum)
            }
            try await ann.send(Earn(amount: 1))
            try await board.run(Coppers.self, beside: node) { models in
                try await wait("it has stopped") { try await models.standings()[0].needsAcceptance }
                try await wait("it is a problem") {
                    await node.concerns().first?.hasPrefix("read-model-stopped") == true
                }
                let listed = try await ReadModelDocument.list(models.standings(), of: node, timeout: hangLimit)
                #expect(listed[0].state.contains("projection accept"))
                #expect(try await board.execute("SELECT sum(amount) FROM board") == "\(sum)")
                try await board.execute("UPDATE board SET amount = 100 * amount")
                #expect(try await models.accept("board"))
                try await board.waitFor(sum: 100 * (sum + 1))
            }
        }
    }
}

/// Read models whose kind gets new versions.
@Suite(.queued, .endsIfHung) struct UpcastTests {
    let folder: TestFolder

    init() throws { folder = try TestFolder() }

    @Test func `rows are rebuilt or accepted if upcasts change values, and otherwise left alone`() async throws {
        try await folder.checkReleases(on: .sqlite(folder: folder.path))
    }

    @Test func `older code applies no event of a newer version, and rows of release 0.11 adopt the serving one`()
        async throws
    {
        let board = Board.sqlite(folder: folder.path)
        try await folder.withNode(running: Coppers.self) { node, ann in
            try await ann.send(Earn(amount: 100))
            try await board.run(Gold.self, beside: node) { models in
                try await wait("it waits") { try await models.standings()[0].stops.map(\.revision) == [1] }
                #expect(try await board.execute("SELECT count(*) FROM board") == "0")
            }
            try await board.run(Coppers.self, beside: node) { _ in try await board.waitFor(sum: 100) }

            let build = try await board.build()
            try await board.makeTablesOfPreviousRelease()
            try await ann.send(Earn(amount: 100))
            try await board.run(Coppers.self, beside: node) { _ in try await board.waitFor(sum: 200) }
            try await ann.send(Earn(amount: 100))
            try await board.run(Tidied.self, beside: node) { _ in try await board.waitFor(sum: 300) }
            #expect(try await board.build() == build)
        }
    }
}

extension PostgreSQLTests {
    @Test func `rows are rebuilt or accepted if upcasts change values, and otherwise left alone`() async throws {
        try await folder.checkReleases(on: .postgreSQL(address: server.address))
    }
}
