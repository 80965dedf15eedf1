import HoldfastMacros

@Entity("wallet") struct Wallet {
    var cents = 0

    enum Event { case deposited(cents: Int), charged(cents: Int) }
    enum Denial: Error, Codable { case invalidAmount, tooLittle(cents: Int) }

    mutating func apply(_ event: Event) {
        switch event {
        case .deposited(let amount): cents += amount
        case .charged(let amount): cents -= amount
        }
    }

    @Command func deposit(cents amount: Int) throws(Denial) -> Decision<Event, Int> {
        guard amount > 0, amount <= 10_000_000 - cents else { throw .invalidAmount }
        return Decision(.deposited(cents: amount), reply: cents + amount)
    }

    @InternalCommand func charge(cents amount: Int) throws(Denial) -> Decision<Event, Done> {
        guard amount <= cents else { throw .tooLittle(cents: cents) }
        return Decision(.charged(cents: amount))
    }
}
