import Foundation
import Holdfast
import HoldfastReadModels

extension Program {
    /// Writes `revenue.db` and `balances.db` for queries in SQL to the folder in `HOLDFAST_EXAMPLES_READ_MODELS`, if it
    /// is set.
    static var readModels: ReadModels? {
        guard let folder = ProcessInfo.processInfo.environment["HOLDFAST_EXAMPLES_READ_MODELS"], !folder.isEmpty else {
            return nil
        }
        return ReadModels([revenue, balances], in: folder)
    }

    /// Payments by day, in UTC.
    static let revenue = Projection("revenue") { database in
        try database.execute(
            sql: "CREATE TABLE revenue(day TEXT PRIMARY KEY, orders INTEGER NOT NULL, cents INTEGER NOT NULL)")
    }
    .following(Order.self, erased: .keepRows) { change, database in
        guard case .paid(let cents) = change.event else { return }
        try database.cachedStatement(
            sql: """
                INSERT INTO revenue VALUES (date(?1 / 1000, 'unixepoch'), 1, ?2)
                ON CONFLICT DO UPDATE SET orders = orders + 1, cents = cents + excluded.cents
                """
        ).execute(arguments: [change.recordedAt.milliseconds, cents])
    }

    /// The balance of each account. Money in transit belongs to none.
    static let balances = Projection("balances") { database in
        try database.execute(sql: "CREATE TABLE balances(id TEXT PRIMARY KEY, cents INTEGER NOT NULL)")
    }
    .following(BankAccount.self, erased: { try $0.deleteRows(of: "balances", in: $1) }) { change, database in
        // What the event makes of an empty account is what it adds to any.
        var account = BankAccount()
        account.apply(change.event)
        try database.cachedStatement(
            sql: "INSERT INTO balances VALUES (?1, ?2) ON CONFLICT DO UPDATE SET cents = cents + excluded.cents"
        )
        .execute(arguments: [change.id, account.balance])
    }
}
