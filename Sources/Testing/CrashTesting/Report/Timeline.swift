/// The requests of a run over time. Times are nanoseconds on the run's clock.
struct Timeline: Sendable {
    struct Call: Sendable {
        var from: Int64
        var to: Int64
        var isAnswered: Bool
    }

    /// The calls that ended in one interval.
    struct Interval {
        /// Of the answered ones, ascending.
        var latencies: [Int64] = []
        var failed = 0
    }

    /// When the load began.
    var begin: Int64 = 0
    var calls: [Call] = []

    /// The longest time between two answers; nil if there are fewer than two.
    var longestGap: Range<Int64>? {
        let times = calls.filter(\.isAnswered).map(\.to).sorted()
        return zip(times, times.dropFirst()).max { $0.1 - $0.0 < $1.1 - $1.0 }.map { $0.0..<$0.1 }
    }

    /// The first `count` intervals of this length, from `begin` on. Later calls count for the last one.
    func intervals(of length: Int64, count: Int) -> [Interval] {
        var intervals = Array(repeating: Interval(), count: count)
        for call in calls {
            let position = min(max(0, Int((call.to - begin) / length)), count - 1)
            if call.isAnswered {
                intervals[position].latencies.append(call.to - call.from)
            } else {
                intervals[position].failed += 1
            }
        }
        for position in intervals.indices { intervals[position].latencies.sort() }
        return intervals
    }
}
