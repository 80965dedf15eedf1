import Holdfast
import HoldfastTesting
import Testing

@testable import Shop

@Test func `an expired reservation frees its seat`() throws {
    let (ticket, concert) = (EntityTester<Ticket>(), EntityTester<Concert>())
    try concert.send(Concert.Open(seats: 1, price: 25))
    try ticket.send(Ticket.Order(concert: "gala", buyer: "ann", payLater: true))
    try ticket.deliver(ticket.messages[0], to: concert)
    #expect(ticket.state.seat == 1 && concert.state.free.isEmpty)
    try ticket.fire("expiry")
    try ticket.deliver(ticket.messages[0], to: concert)
    #expect(ticket.state.reason == "expired" && concert.state.free == [1])
}

@Test func `no fault loses a seat or sells it twice`() async throws {
    let wallets = Workload<Wallet>(command: { _ in Wallet.Deposit(cents: 10) }, invariant: { $0.cents >= 0 })
    let concerts = Workload<Concert>(
        command: { _ in Concert.Open(seats: 3, price: 25, holdSeconds: 1) }, invariant: { $0.free.count <= 3 })
    var tickets = Workload<Ticket> { random in
        if Bool.random(using: &random) { return Ticket.Pay() }
        return Ticket.Order(concert: "c0", buyer: "c0", payLater: .random(using: &random))
    } invariant: { ticket in
        ticket.stage != .paid || ticket.seat != nil
    }
    tickets.ids = (1...20).map { "t\($0)" }
    let shop = MixedWorkload(wallets, concerts, tickets) { history in
        guard let concert = try history.states(of: Concert.self)["c0"] else { return [] }
        let seats = try concert.free + history.states(of: Ticket.self).values.compactMap(\.seat)
        return seats.sorted() == [1, 2, 3] ? [] : ["the seats are \(seats)"]
    }
    try await shop.simulate(seeds: 1...3)
}
