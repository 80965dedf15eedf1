internal import HoldfastPrimitives

/// Limits the share of the event loop's time that forks take.
///
/// A fork stops the loop while the system copies the process's page tables, which takes longer the more memory the node
/// has. Requests that need a trial gather during the pause between two forks, and then share one.
struct ForkBudget {
    /// The loop spends at most one part in this many in `fork`. It also pays for a page fault when it first writes to
    /// each page after a fork, which cannot be measured here, so the share is small.
    static let parts: Int64 = 20
    /// The machine may have paused the process during a fork. That must not postpone trials for minutes.
    static let pauseMax = Span.seconds(2)

    private var nextFork = Instant.zero

    /// How long the next fork must wait; nil if it may begin now.
    func delay(now: Instant) -> Span? { now < nextFork ? nextFork - now : nil }

    mutating func forked(from start: Instant, to end: Instant) {
        nextFork = end + min((end - start) * (Self.parts - 1), Self.pauseMax)
    }
}
