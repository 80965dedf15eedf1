/// Tells whether a call that has already waited can wait for one more fault.
struct DelayBudget: Sendable {
    /// The guide allows a server so long to start, or to fail over.
    static let startMax = Duration.seconds(45)

    /// The guide promises that a call to a server takes at most 55 seconds. Without a server, the test itself would see
    /// the error of a client that gives up after 30 seconds. The rest of each is for the call's own work.
    let delayMax: Duration
    private let hasServer: Bool
    /// The longest time from the beginning of each quick fault until the callers were back.
    private var recoveries: [Fault: Duration] = [:]
    /// Stands in for the recovery from a kill until one has been measured.
    private var firstStart = Duration.zero

    init(hasServer: Bool) {
        self.hasServer = hasServer
        delayMax = .seconds(hasServer ? 50 : 25)
    }

    mutating func noteFirstStart(took time: Duration) { firstStart = time }

    mutating func noteRecovery(from fault: Fault, took time: Duration) {
        recoveries[fault] = max(recoveries[fault] ?? .zero, time)
    }

    /// Any fault may follow a short wait, or else a slow server would meet none.
    func allows(_ fault: Fault, after waited: Duration) -> Bool {
        // The next command may have a new role. A long fault must leave the time to kill the server before and after
        // its commit, and for the errors.
        let reserve = fault.isLong && hasServer ? cost(of: .workload) * 2 + NemesisPlan.pause : .zero
        return waited <= TestSchedule.patience || waited + cost(of: fault) + reserve <= delayMax
    }

    /// A recovery can be slower than all earlier ones, so it gets a quarter more.
    private func cost(of fault: Fault) -> Duration {
        guard fault.isQuick else { return NemesisPlan.timeNeeded(for: fault) }
        if let recovery = recoveries[fault] { return recovery * 1.25 }
        return fault == .workload ? firstStart * 1.25 + NemesisPlan.pause : TestSchedule.patience
    }
}
