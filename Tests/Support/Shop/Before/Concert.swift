import HoldfastMacros

@Entity("concert") struct Concert {
    var price = 0
    var holdSeconds = 0
    var free: [Int] = []

    enum Event { case opened(seats: Int, price: Int, holdSeconds: Int), taken(seat: Int), released(seat: Int) }
    enum Denial: Error, Codable { case openAlready, outOfRange, soldOut }
    struct Offer: Codable { var seat: Int, price: Int, holdSeconds: Int }

    mutating func apply(_ event: Event) {
        switch event {
        case .opened(let seats, let cents, let seconds): (free, price, holdSeconds) = (Array(1...seats), cents, seconds)
        case .taken(let seat): free.removeAll { $0 == seat }
        case .released(let seat): free.append(seat)
        }
    }

    @Command func open(seats: Int, price: Int, holdSeconds: Int = 900) throws(Denial) -> Decision<Event, Done> {
        guard self.price == 0 else { throw .openAlready }
        guard [seats, price, holdSeconds].allSatisfy((1...50_000).contains) else { throw .outOfRange }
        return Decision(.opened(seats: seats, price: price, holdSeconds: holdSeconds))
    }

    @InternalCommand func take() throws(Denial) -> Decision<Event, Offer> {
        guard let seat = free.first else { throw .soldOut }
        return Decision(.taken(seat: seat), reply: Offer(seat: seat, price: price, holdSeconds: holdSeconds))
    }

    @InternalCommand func release(seat: Int) -> Decision<Event, Done> { Decision(.released(seat: seat)) }
}
