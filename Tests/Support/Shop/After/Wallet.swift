import HoldfastMacros

@Entity("wallet", version: 2) struct Wallet {
    static let upcasts: Upcasts = [.rename("charged", to: "spent", in: 2)]

    var cents = 0
    var purchases = 0

    enum Event { case deposited(cents: Int), spent(cents: Int) }
    enum Denial: Error, Codable { case invalidAmount, tooLittle(cents: Int) }

    mutating func apply(_ event: Event) {
        switch event {
        case .deposited(let amount): cents += amount
        case .spent(let amount): (cents, purchases) = (cents - amount, purchases + 1)
        }
    }

    @Command func deposit(cents amount: Int) throws(Denial) -> Decision<Event, Int> {
        guard amount > 0, amount <= 10_000_000 - cents else { throw .invalidAmount }
        return Decision(.deposited(cents: amount), reply: cents + amount)
    }

    @InternalCommand func charge(cents amount: Int) throws(Denial) -> Decision<Event, Done> {
        guard amount <= cents else { throw .tooLittle(cents: cents) }
        return Decision(.spent(cents: amount))
    }
}
