package import HoldfastClient
package import HoldfastPrimitives
package import HoldfastProtocol

/// A request that a gateway passes to its node.
package struct NodeCall: Sendable {
    package let request: Request
    package let timeout: Duration
    /// Nil if the request is carried out whatever becomes of its caller.
    package let caller: (any RemoteCaller)?
    /// Called once, on any thread.
    package let completion: @Sendable (Response) -> Void

    package init(
        _ request: Request, timeout: Duration, for caller: (any RemoteCaller)? = nil,
        completion: @escaping @Sendable (Response) -> Void
    ) {
        self.request = request
        self.timeout = timeout
        self.caller = caller
        self.completion = completion
    }
}

/// How long reads currently wait for the journal's threads, so that a gateway can reject new ones early.
package struct ReadDelays: Sendable {
    package var lists: Span
    package var events: Span

    package init(lists: Span = .zero, events: Span = .zero) {
        self.lists = lists
        self.events = events
    }
}
