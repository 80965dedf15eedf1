import HoldfastMacros

/// Tells a nested entity of another file, for `TellTests`.
@Entity("agent") struct Agent {
    enum Event { case booked }
    func apply(_ event: Event) {}

    @Command func book() -> Decision<Event, Done> {
        Decision(.booked).tell(Season.Concert.self, "gala", Season.Concert.Sell(to: "alice"))
    }
}
