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
