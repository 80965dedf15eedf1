import Synchronization

/// Whether a page of a list or a feed ends early once it has taken its time.
///
/// It always does in a released binary. The test suites turn the limit off within their own process, because the contents
/// of a page would otherwise depend on the speed of the machine.
package enum PageTimeLimit {
    private static let flag = Atomic<Bool>(true)

    package static var isOn: Bool {
        get { flag.load(ordering: .relaxed) }
        set { flag.store(newValue, ordering: .relaxed) }
    }

    /// Whether a page that was given time until `end` must end now.
    package static func hasPassed(_ end: ContinuousClock.Instant) -> Bool { isOn && ContinuousClock.now >= end }
}
