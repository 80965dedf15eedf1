import HoldfastMacros

@Entity("ticket") struct Ticket {
    var stage = Stage.new
    var concert = ""
    var buyer = ""
    var seat: Int?
    var price = 0
    var reason: String?

    enum Stage: String, Codable { case new, ordered, reserved, paying, paid, cancelled }
    enum Denial: Error, Codable { case invalidName, noOffer, wrongStage(is: Stage) }
    enum Event {
        case ordered(concert: String, buyer: String), reserved(seat: Int, price: Int), paymentBegan
        case paid(concert: String, price: Int), cancelled(reason: String)
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .ordered(let concert, let buyer): (stage, self.concert, self.buyer) = (.ordered, concert, buyer)
        case .reserved(let seat, let price): (stage, self.seat, self.price) = (.reserved, seat, price)
        case .paymentBegan: stage = .paying
        case .paid: stage = .paid
        case .cancelled(let reason): (stage, seat, self.reason) = (.cancelled, nil, reason)
        }
    }

    @Command func order(concert: String, buyer: String, payLater: Bool = false) throws(Denial) -> Decision<Event, Done>
    {
        guard stage == .new else { throw .wrongStage(is: stage) }
        guard [concert, buyer].allSatisfy({ (1...512).contains($0.utf8.count) }) else { throw .invalidName }
        return Decision(.ordered(concert: concert, buyer: buyer))
            .tell(Concert.self, concert, Concert.Take(), replied: Reserve(payLater: payLater), refused: Cancel())
    }

    @OwnCommand func reserve(payLater: Bool, in context: Context) throws(Denial) -> Decision<Event, Done> {
        guard let offer = context.reply(to: Concert.Take.self) else { throw .noOffer }
        let reserved = Event.reserved(seat: offer.seat, price: offer.price)
        if payLater { return Decision(reserved).after(.seconds(offer.holdSeconds), as: "expiry", send: Cancel()) }
        return Decision(reserved, .paymentBegan)
            .tell(Wallet.self, buyer, Wallet.Charge(cents: offer.price), replied: Confirm(), refused: Cancel())
    }

    @Command func pay() throws(Denial) -> Decision<Event, Done> {
        guard stage == .reserved else { throw .wrongStage(is: stage) }
        return Decision(.paymentBegan).cancel("expiry")
            .tell(Wallet.self, buyer, Wallet.Charge(cents: price), replied: Confirm(), refused: Cancel())
    }

    @OwnCommand func confirm() -> Decision<Event, Done> { Decision(.paid(concert: concert, price: price)) }

    @OwnCommand func cancel(in context: Context) -> Decision<Event, Done> {
        let decision = Decision(Event.cancelled(reason: context.refusalMessage ?? "expired"))
        guard let seat else { return decision }
        return decision.tell(Concert.self, concert, Concert.Release(seat: seat))
    }
}
