/// Decides which reads the proxy fails. A path is a `ProxiedRequest.read`.
struct ReadFaults: Sendable {
    /// The fault `reads` spares what was read less often, such as the result that a test looks at in the end.
    static let repeatedMin = 3
    /// For how many paths the fault `errors` fails a read.
    private static let errorsMax = 32
    private static let countsMax = 1_000

    private var counts: [Substring: Int] = [:]
    /// The paths that `errors` has failed; nil unless it fails reads.
    private var failedOnce: Set<Substring>?
    private var errorTurnsLeft = 0
    /// The paths of the fault `reads`.
    private var withheld: Set<Substring> = []
    /// Counts from the first read that `reads` fails.
    private(set) var failUntil: Duration?

    var hasReads: Bool { !counts.isEmpty }
    var hasRepeated: Bool { counts.values.contains { $0 >= Self.repeatedMin } }
    /// How many entities the fault `reads` spares.
    var rareCount: Int { counts.values.count { $0 < Self.repeatedMin } }

    mutating func failEachOnce(forTurns turns: Int) {
        errorTurnsLeft = turns
        failedOnce = turns > 0 ? failedOnce ?? [] : nil
    }

    mutating func noteTurn() { failEachOnce(forTurns: max(0, errorTurnsLeft - 1)) }

    mutating func failRepeated(_ isFailing: Bool) {
        withheld = isFailing ? Set(counts.filter { $0.value >= Self.repeatedMin }.keys) : []
        failUntil = nil
    }

    mutating func fails(_ path: Substring, at now: Duration) -> Bool {
        if withheld.contains(path) {
            let end = failUntil ?? now + NemesisPlan.withholdTime
            failUntil = end
            return now < end
        }
        if failedOnce?.count ?? .max < Self.errorsMax, failedOnce?.insert(path).inserted == true { return true }
        if counts[path] != nil || counts.count < Self.countsMax { counts[path, default: 0] += 1 }
        return false
    }
}
