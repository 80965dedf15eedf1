package import HoldfastClient
package import HoldfastProtocol

/// A request that a gateway passes to its node.
package struct NodeCall: Sendable {
    /// How many calls a gateway passes on, and the event loop begins, before it attends to its other work.
    ///
    /// Beginning a call is a small part of its cost. A loop that began all it could in a turn would keep its inbox
    /// empty, and the work would wait in sockets and logs instead, where it can be neither measured nor dropped.
    package static let perTurn = 32

    package let request: Request
    package let timeout: Duration
    package let lane: Lane
    /// Nil if the request is carried out whatever becomes of its caller.
    package let caller: (any RemoteCaller)?
    /// Called once, on any thread.
    package let completion: @Sendable (Response) -> Void

    package init(
        _ request: Request, timeout: Duration, in lane: Lane = .small, for caller: (any RemoteCaller)? = nil,
        completion: @escaping @Sendable (Response) -> Void
    ) {
        self.request = request
        self.timeout = timeout
        self.lane = lane
        self.caller = caller
        self.completion = completion
    }
}
