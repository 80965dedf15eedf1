package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
package import HoldfastTransport

/// For the modules that do not import the transport.
package typealias Backoff = HoldfastTransport.Backoff

extension Backoff {
    /// Pauses that double from the range's lower bound to its upper one.
    package init(pauses: ClosedRange<Duration>) {
        self.init(Limits(first: pauses.lowerBound.span, longest: pauses.upperBound.span))
    }

    static var duringOutage: Backoff { Backoff(pauses: .milliseconds(50)...(.seconds(1))) }

    package mutating func nextPause() -> Duration { .nanoseconds(nextWithoutJitter().nanoseconds) }
}

extension Failure {
    /// The failure of a request or a feed; nil for any other error.
    package static func of(_ error: any Error) -> Failure? { (error as? FeedError)?.failure ?? error as? Failure }
}

/// Retries until `body` succeeds or fails permanently.
/// - Parameter onOutage: gets each temporary failure.
package nonisolated(nonsending) func retrying<Value>(
    _ body: nonisolated(nonsending) () async throws -> Value, onOutage: (Failure) -> Void = { _ in }
) async throws -> Value {
    var backoff = Backoff.duringOutage
    while true {
        do { return try await body() } catch {
            guard let failure = Failure.of(error), failure.isTemporary else { throw error }
            onOutage(failure)
        }
        try await Task.sleep(for: backoff.nextPause())
    }
}
