package import HoldfastClient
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
