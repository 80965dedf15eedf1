public import HoldfastEntities
public import HoldfastMacros

/// An entity for `TellTests`, in a module of its own.
@Entity("hall") public struct Hall {
    @Query public var guests: Int = 0
    public init() {}
    public enum Event: Hashable, Sendable { case admitted }
    public mutating func apply(_ event: Event) { guests += 1 }

    @InternalCommand public func admit() -> Decision<Event, Done> { Decision(.admitted) }
}
