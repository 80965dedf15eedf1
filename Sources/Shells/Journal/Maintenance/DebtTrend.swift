/// Finds out whether a job's debt keeps growing.
///
/// Debts come in bursts, and a removed shard adds millions of rows at once. So it compares the lowest values of
/// consecutive periods.
struct DebtTrend {
    private static let periodMilliseconds: Int64 = 15_000
    /// A minute.
    private static let rises = 4
    /// Less growth in a minute may be chance.
    private static let growthMin = 1_000

    /// The lowest debts of the last periods, as long as each was higher than the one before.
    private var floors: [Int] = []
    private var period: (start: Int64, floor: Int)?

    mutating func note(_ debt: Int, now: Int64) {
        guard debt > 0 else { return self = DebtTrend() }
        if let last = floors.last, debt <= last { floors = [] }
        let start = period?.start ?? now
        let floor = min(period?.floor ?? debt, debt)
        period = (start, floor)
        guard now - start >= Self.periodMilliseconds else { return }
        floors = floors.suffix(Self.rises) + [floor]
        period = nil
    }

    var isGrowing: Bool { floors.count > Self.rises && floors[Self.rises] - floors[0] >= Self.growthMin }
}

/// What a job of the journal's maintenance has yet to do.
package struct MaintenanceDebt: Hashable, Sendable {
    package enum Cause: Sendable {
        case lowSpace
        /// A read keeps the WAL from starting over, and more steps would make it longer.
        case longRead
        /// Nothing is in the job's way.
        case load
    }

    package var job: MaintenanceJob
    /// In rows; for erasures, in entities.
    package var amount: Int
    /// Why it has been growing for a minute; nil if it has not.
    package var causeOfGrowth: Cause?

    package init(job: MaintenanceJob, amount: Int, causeOfGrowth: Cause? = nil) {
        self.job = job
        self.amount = amount
        self.causeOfGrowth = causeOfGrowth
    }
}
