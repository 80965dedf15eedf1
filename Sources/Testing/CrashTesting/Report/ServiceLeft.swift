/// How much service was left during the faults, as the rate of responses compared with that between the faults.
///
/// The timeline counts responses by interval. An interval in which a fault begins or ends is divided in proportion.
struct ServiceLeft: Encodable, Sendable {
    var responsesPerSecondBetweenFaults: Double
    var responsesPerSecondDuringFaults: Double
    var percent: Int
    var percentByFault: [String: Int]

    private struct Tally {
        var responses = 0.0
        var nanoseconds = 0.0

        var perSecond: Double { responses * 1e9 / nanoseconds }

        mutating func add(_ other: Tally) {
            responses += other.responses
            nanoseconds += other.nanoseconds
        }
    }

    /// Nil without a fault under load, or without a response between the faults.
    /// - Parameter end: when the faults were over, on the run's clock.
    init?(of timeline: Timeline, during faults: [FaultRecord], until end: Int64) {
        // The time in which a service starts says nothing about its rate.
        guard let first = timeline.intervals.firstIndex(where: { $0.answered > 0 }) else { return nil }
        var between = Tally()
        var during = Tally()
        var byFault: [String: Tally] = [:]
        for (position, interval) in timeline.intervals.enumerated().dropFirst(first) {
            let from = Int64(position) * timeline.intervalLength
            let to = min(from + timeline.intervalLength, end)
            guard from < to else { break }
            let answered = Double(interval.answered)
            func share(_ nanoseconds: Int64) -> Tally {
                Tally(responses: answered * Double(nanoseconds) / Double(to - from), nanoseconds: Double(nanoseconds))
            }
            var calm = to - from
            for fault in faults {
                let overlap = min(calm, min(to, fault.endedAt) - max(from, fault.at))
                guard overlap > 0 else { continue }
                calm -= overlap
                during.add(share(overlap))
                byFault[fault.fault.rawValue, default: Tally()].add(share(overlap))
            }
            between.add(share(calm))
        }
        guard during.nanoseconds > 0, between.responses > 0 else { return nil }
        let usual = between.perSecond
        func percent(_ tally: Tally) -> Int { Int((100 * tally.perSecond / usual).rounded()) }
        responsesPerSecondBetweenFaults = (usual * 10).rounded() / 10
        responsesPerSecondDuringFaults = (during.perSecond * 10).rounded() / 10
        self.percent = percent(during)
        percentByFault = byFault.mapValues(percent)
    }

    var lines: [String] {
        [
            "\(percent)%: \(responsesPerSecondDuringFaults) responses a second during the faults, "
                + "\(responsesPerSecondBetweenFaults) between them",
            percentByFault.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)%" }.joined(separator: ", "),
        ]
    }
}
