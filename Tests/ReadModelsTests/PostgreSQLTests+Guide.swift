import HoldfastNode
import HoldfastPostgreSQL
import Testing

extension PostgreSQLTests {
    @Test func `the read model of the guide follows its counters`() async throws {
        let address = server.address
        let increments = PostgreSQLProjection("increments") { database in
            try database.execute("CREATE TABLE amounts(id text, amount bigint)")
        }
        .following(Counter.self, erased: { try $0.deleteRows(of: "amounts", in: $1) }) { change, database in
            guard case .incremented(let amount) = change.event else { return }
            try database.execute("INSERT INTO amounts VALUES ($1, $2)", change.id, amount)
        }
        let models = PostgreSQLReadModels([increments], in: address)
        try await folder.withNode { node, counters in
            let model = try #require(try models.services(beside: node).first as? PostgreSQLReadModel)
            try await running(model) {
                try await model.wait(for: counters["a"].send(Counter.Increment(by: 7)))
                let amounts: [Int64?] = try await model.read {
                    try $0.rows("SELECT amount FROM increments.amounts").map { $0["amount"] }
                }
                #expect(amounts == [7])
            }
        }
    }
}
