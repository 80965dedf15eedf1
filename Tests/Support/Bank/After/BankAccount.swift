import Holdfast

/// An account, in cents, that is never overdrawn.
struct BankAccount: Entity {
    static let kind = "account"
    static let version = 2
    static let upcasts: Upcasts = [
        .rename("withdrawn", to: "paidOut", in: 2),
        .split("returned", in: 2) { [("arrived", $0), ("deposited", $0)] },
        .change("deposited", in: 2) { $0["reference"] = $0["reference"] ?? "" },
    ]
    static let commands: Commands<Self> = [
        "deposit": Deposit.self, "withdraw": Withdraw.self, "transfer": Transfer.self, "arrived": Arrived.self,
        "returned": Returned.self,
        "close": Close.self,
    ]
    static let queries: Queries<Self> = ["balance": Balance.self]

    var balance: Int64 = 0
    var isClosed = false
    /// Sent to other accounts, and not yet taken or given back.
    var inFlight: Int64 = 0
    /// How often money came or went.
    var movements = 0

    /// What is kept forever. An event is a fact, so `apply` cannot refuse it; what may fail was checked by the command.
    enum Event: Codable, Hashable, Sendable {
        case deposited(cents: Int64, reference: String)
        case paidOut(cents: Int64)
        case sent(cents: Int64, to: String)
        case arrived(cents: Int64)
        case closed
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .deposited(let cents, _): (balance, movements) = (balance + cents, movements + 1)
        case .paidOut(let cents): (balance, movements) = (balance - cents, movements + 1)
        case .sent(let cents, _): (balance, inFlight, movements) = (balance - cents, inFlight + cents, movements + 1)
        case .arrived(let cents): inFlight -= cents
        case .closed: isClosed = true
        }
    }
}

extension BankAccount {
    /// Replies with the new balance.
    struct Deposit: Command {
        var cents: Int64
        /// Version 1 sends none.
        var reference: String?

        func decide(_ account: BankAccount) throws(Denial) -> Decision<Event, Int64> {
            guard !account.isClosed else { throw .closed }
            guard cents > 0 else { throw .notPositive }
            return Decision(
                .deposited(cents: cents, reference: reference ?? ""), reply: try account.balance(with: cents))
        }
    }

    /// Replies with the new balance.
    struct Withdraw: Command {
        var cents: Int64

        func decide(_ account: BankAccount) throws(Denial) -> Decision<Event, Int64> {
            guard !account.isClosed else { throw .closed }
            guard cents > 0 else { throw .notPositive }
            guard cents <= account.balance else { throw .overdrawn(balance: account.balance) }
            return Decision(.paidOut(cents: cents), reply: account.balance - cents)
        }
    }

    /// Replies with the balance.
    struct Balance: Query {
        func answer(_ account: BankAccount) -> Int64 { account.balance }
    }

    /// The number comes from outside, and an overflow would end the process.
    func balance(with cents: Int64) throws(Denial) -> Int64 {
        let (balance, isOverflow) = balance.addingReportingOverflow(cents)
        guard !isOverflow else { throw .tooMuch }
        return balance
    }

    /// Why the account said no. Callers get it as it is; its description is the message that people see.
    enum Denial: Error, Codable, Hashable, CustomStringConvertible {
        case notPositive
        case overdrawn(balance: Int64)
        case tooMuch
        case closed
        case notEmpty
        case notAnotherAccount

        var description: String {
            switch self {
            case .notPositive: "an amount must be positive"
            case .overdrawn(let balance): "there are only \(balance) cents"
            case .tooMuch: "the account cannot hold that much"
            case .closed: "the account is closed"
            case .notEmpty: "the account still has money, or a transfer that is not finished"
            case .notAnotherAccount: "a transfer goes to another account, whose name has 1 to 512 bytes"
            }
        }
    }
}
