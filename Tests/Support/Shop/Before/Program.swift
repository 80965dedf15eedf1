import Holdfast
import HoldfastCommands
import HoldfastReadModels

@main struct Program {
    struct Sales: Codable, FetchableRecord { var concert: String, tickets: Int, cents: Int }

    static let sales = Projection("sales") { database in
        try database.execute(sql: "CREATE TABLE sales(concert TEXT PRIMARY KEY, tickets INTEGER, cents INTEGER)")
    }
    .following(Ticket.self, erased: .keepRows) { change, database in
        guard case .paid(let concert, let price) = change.event else { return }
        try database.execute(
            sql:
                "INSERT INTO sales VALUES (?1, 1, ?2) ON CONFLICT DO UPDATE SET tickets = tickets + 1, cents = cents + ?2",
            arguments: [concert, price])
    }

    static let routes: [HTTPRoute] = [
        .put("/tickets/{id}") { request in
            let ticket = try request.entities(Ticket.self)[request.parameter("id")]
            try await ticket.waiting(upTo: .seconds(5)).send(request.body(as: Ticket.Order.self), requestID: "order")
            return try await ticket.state().state
        },
        .get("/free-seats", access: .anybody) { request in
            try await request.entities(Concert.self)
                .list(select: "json_array_length(state, '$.free')", as: Int.self, after: request.query("after"))
        },
        .get("/sales") { request in
            try await request.readModel(sales).read { try Sales.fetchAll($0, sql: "SELECT * FROM sales") }
        },
    ]

    static func main() async {
        var effects = EffectHandlers()
        effects.handle(Audit.self) { audit, _, node in try await audit.write(from: node) }
        await HoldfastProgram(
            name: "Shop", kinds: [Wallet.self, Concert.self, Ticket.self, Office.self], effects: effects,
            readModels: ReadModels([sales], in: "models"), routes: routes
        ).run()
    }
}
