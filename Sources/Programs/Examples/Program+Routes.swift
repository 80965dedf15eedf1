import Holdfast
import HoldfastReadModels

extension Program {
    /// Served on `--http`, beside the built-in operations.
    static var routes: [HTTPRoute] { [about, deposit] + (readModels == nil ? [] : [richest]) }

    static let deposit = HTTPRoute.post("/accounts/{id}/deposits") { request in
        let account = request.entities(BankAccount.self)[try request.parameter("id")]
        let deposit = try request.body(as: BankAccount.Deposit.self)
        return ["balance": try await account.send(deposit).reply]
    }

    static let richest = HTTPRoute.get("/accounts/richest") { request in
        let limit = try request.query("limit", as: UInt8.self) ?? 10
        return try await request.readModel(balances).read {
            try String.fetchAll($0, sql: "SELECT id FROM balances ORDER BY cents DESC LIMIT ?", arguments: [limit])
        }
    }

    static let about = HTTPRoute("GET", "/about", access: .anybody) { _ in
        HTTPRoute.Response(contentType: "text/plain", body: Array("An example bank\n".utf8))
    }
}
