import Holdfast
import HoldfastTesting

/// The totals of a crash test's accounts and orders, computed from their events.
struct ShopBook: Sendable {
    private(set) var transfers = 0
    private(set) var returned = 0
    private(set) var ordersPaid = 0
    private(set) var ordersExpired = 0
    private(set) var problems: [String] = []

    init() {}

    init(_ history: CommittedHistory) throws {
        try checkMoney(history)
        try checkOrders(history)
    }

    // MARK: Workload

    /// - Parameter keep: called with the totals at the end.
    static func workload(keep: @escaping @Sendable (ShopBook) -> Void = { _ in }) -> MixedWorkload {
        MixedWorkload(accounts, orders) { history in
            let book = try ShopBook(history)
            keep(book)
            return book.problems
        }
    }

    /// Few accounts, so that each sends and receives at the same time. Some are closed at the beginning, and return
    /// what they get.
    private static var accounts: Workload<BankAccount> {
        Workload { random in
            let cents = Int64.random(in: 1...100, using: &random)
            return switch Int.random(in: 0..<20, using: &random) {
            case 0: BankAccount.Close()
            case 1..<4: BankAccount.Withdraw(cents: cents)
            case 4..<9: BankAccount.Deposit(cents: cents)
            default: BankAccount.Transfer(to: "e\(Int.random(in: 0..<20, using: &random))", cents: cents)
            }
        } query: { _ in
            BankAccount.Balance()
        } invariant: { account in
            account.balance >= 0 && account.inFlight >= 0
        }
    }

    /// About half of them are paid in time.
    private static var orders: Workload<Order> {
        var workload = Workload<Order> { random in
            if Bool.random(using: &random) {
                return Order.Place(
                    items: [Order.Item(sku: "tea", quantity: 2, cents: 150)],
                    expiresAfterMilliseconds: .random(in: 0...1_500, using: &random))
            }
            return Order.Pay(cents: Int.random(in: 0..<20, using: &random) == 0 ? 299 : 300)
        } invariant: { order in
            (order.status == nil) == order.items.isEmpty
        }
        workload.entities = 50
        workload.commandsPerEntity = 10
        return workload
    }

    // MARK: Checks

    private struct Amount: Hashable {
        var to: String
        var cents: Int64
    }

    private mutating func checkMoney(_ history: CommittedHistory) throws {
        var paidIn: Int64 = 0
        // How often each amount was sent to an account, accepted there, and reported as arrived.
        var (sent, accepted): ([Amount: Int], [Amount: Int]) = ([:], [:])
        var arrived: [Int64: Int] = [:]
        for change in try history.events(of: BankAccount.self) {
            switch change.event {
            case .deposited(let cents) where change.isOwn:
                accepted[Amount(to: change.id, cents: cents), default: 0] += 1
                arrived[cents, default: 0] -= 1
            case .deposited(let cents): paidIn += cents
            case .withdrawn(let cents): paidIn -= cents
            case .sent(let cents, let to):
                transfers += 1
                sent[Amount(to: to, cents: cents), default: 0] += 1
            case .arrived(let cents): arrived[cents, default: 0] += 1
            case .returned: returned += 1
            case .closed: break
            }
        }
        for (amount, count) in accepted where count > sent[amount, default: 0] {
            problems.append(
                "\(amount.to) took \(amount.cents) cents \(count) times; they were sent "
                    + "\(sent[amount, default: 0]) times")
        }
        for (cents, difference) in arrived where difference != 0 {
            problems.append(
                "senders recorded \(difference) more arrivals of \(cents) cents than receivers")
        }
        let accounts = try history.states(of: BankAccount.self)
        for (id, account) in accounts where account.inFlight != 0 {
            problems.append("\(id) still has \(account.inFlight) cents on their way")
        }
        let sum = accounts.values.reduce(0) { $0 + $1.balance }
        if sum != paidIn {
            problems.append("deposits minus withdrawals are \(paidIn) cents, but the balances add up to \(sum)")
        }
    }

    private mutating func checkOrders(_ history: CommittedHistory) throws {
        var ends: [String: Int] = [:]
        for change in try history.events(of: Order.self) {
            switch change.event {
            case .placed: ends[change.id, default: 0] += 0
            case .paid:
                ordersPaid += 1
                ends[change.id, default: 0] += 1
            case .expired:
                ordersExpired += 1
                ends[change.id, default: 0] += 1
            }
        }
        for (id, count) in ends where count != 1 {
            problems.append("the order \(id) was paid or has expired \(count) times")
        }
    }
}
