import Holdfast

extension BankAccount {
    /// Takes the money at once, and replies with the new balance. The other account gets it exactly once; if it
    /// refuses, the money comes back.
    struct Transfer: Command {
        var to: String
        var cents: Int64

        func decide(_ account: BankAccount, in context: Context) throws(Denial) -> Decision<Event, Int64> {
            guard !account.isClosed else { throw .closed }
            guard cents > 0 else { throw .notPositive }
            guard to != context.id, (1...512).contains(to.utf8.count) else { throw .notAnotherAccount }
            guard cents <= account.balance else { throw .overdrawn(balance: account.balance) }
            guard !account.inFlight.addingReportingOverflow(cents).overflow else { throw .tooMuch }
            return Decision(.sent(cents: cents, to: to), reply: account.balance - cents)
                .tell(
                    BankAccount.self, to, Deposit(cents: cents), replied: Arrived(cents: cents),
                    refused: Returned(cents: cents))
        }
    }

    /// The other account has the money.
    struct Arrived: OwnCommand {
        var cents: Int64

        func decide(_ account: BankAccount) -> Decision<Event, Done> {
            Decision(.arrived(cents: cents))
        }
    }

    /// The other account has refused it.
    struct Returned: OwnCommand {
        var cents: Int64

        func decide(_ account: BankAccount) throws(Denial) -> Decision<Event, Done> {
            _ = try account.balance(with: cents)
            return Decision(.returned(cents: cents))
        }
    }

    /// Only at zero, and with every transfer finished. Afterwards everything is refused.
    struct Close: Command {
        func decide(_ account: BankAccount) throws(Denial) -> Decision<Event, Done> {
            guard !account.isClosed else { throw .closed }
            guard account.balance == 0, account.inFlight == 0 else { throw .notEmpty }
            return Decision(.closed)
        }
    }
}
