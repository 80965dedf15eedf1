import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

@Suite(.queued) struct OrderTests {
    let order = EntityTester<Order>()

    private func place() throws {
        try order.send(
            Order.Place(items: [Order.Item(sku: "tea", quantity: 2, cents: 150)], expiresAfterMilliseconds: 900_000))
    }

    @Test func `an unpaid order expires at its deadline`() throws {
        order.context.now = Moment(milliseconds: 1_000)
        try place()
        #expect(order.timers == ["expiry": Moment(milliseconds: 901_000)])
        #expect(try order.fire("expiry"))
        #expect(order.state.status == .expired && order.timers.isEmpty)
        #expect(order.context.now == Moment(milliseconds: 901_000))
        #expect(throws: NothingPending.self) { try order.fire("expiry") }
    }

    @Test func `a paid order does not expire, and sends a receipt`() throws {
        try place()
        try order.send(Order.Pay(cents: 300))
        #expect(order.timers.isEmpty)
        let receipt = try #require(order.effects.first)
        #expect(receipt.name == "receipt" && receipt.payload == #"{"order":"tester","cents":300}"#)
        try order.conclude(receipt, isDone: true, after: .seconds(2))
        #expect(order.effects.isEmpty && order.context.now == Moment(milliseconds: 2_000))
    }

    @Test func `a client cannot make an order expire`() throws {
        try place()
        #expect(throws: EntityFlaw.self) { try order.send(Order.Expire()) }
    }
}
