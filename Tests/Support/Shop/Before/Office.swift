import Foundation
import Holdfast
import HoldfastMacros

@Entity("office") struct Office {
    func apply(_ event: Never) {}

    @Command func open() -> Decision<Never, Done> {
        Decision().at(cron: "0 3 * * *", in: "Europe/Berlin", as: "nightly", send: CloseBooks())
    }

    @Command("close-books") func closeBooks() -> Decision<Never, Done> { Decision().perform(Audit()) }
}

struct Audit: Effect {
    static let name = "audit"

    func write(from node: Node) async throws {
        var (cents, seats) = (0, 0)
        for try await wallet in try await node.entities(Wallet.self).all() { cents += wallet.state.cents }
        for try await concert in try await node.entities(Concert.self).all() { seats += concert.state.free.count }
        for try await item in try await node.entities(Ticket.self).all(matching: "state->>'seat' IS NOT NULL") {
            seats += 1
            if item.state.stage == .paid { cents += item.state.price }
        }
        try "\(cents) cents, \(seats) seats\n".write(toFile: "books.txt", atomically: true, encoding: .utf8)
    }
}
