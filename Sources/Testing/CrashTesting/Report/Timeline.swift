import Foundation
import HoldfastPrimitives

/// Counts nanoseconds from the beginning of a run, and shows them in UTC, as journals and the nodes' logs do.
struct RunClock: Sendable {
    private let start = ContinuousClock.now
    /// Since 1970.
    let startMilliseconds = Int64(Date().timeIntervalSince1970 * 1_000)

    var now: Int64 { time(of: .now) }

    func time(of instant: ContinuousClock.Instant) -> Int64 { (instant - start).nanoseconds }

    /// `2026-03-01T12:00:00.123Z`
    func timestamp(_ time: Int64) -> String { Timestamp.iso8601(milliseconds: startMilliseconds + time / 1_000_000) }

    /// `12:00:00.123Z`
    func timeOfDay(_ time: Int64) -> String { Self.timeOfDay(in: timestamp(time)) }

    static func timeOfDay(in timestamp: String) -> String { String(timestamp.drop { $0 != "T" }.dropFirst()) }
}

/// The requests of a run over time, in a bounded number of intervals. Times are nanoseconds on the run's clock.
struct Timeline: Sendable {
    struct Call: Sendable {
        var from: Int64
        var to: Int64
        var isAnswered: Bool
    }

    /// The calls that ended in one interval.
    struct Interval {
        var failed = 0
        fileprivate(set) var slowest: Int64 = 0
        /// How many were answered, by their latency rounded down to its four highest bits.
        fileprivate var latencies: [Int64: Int] = [:]

        var answered: Int { latencies.values.reduce(0, +) }

        var median: Int64? {
            var left = answered / 2
            for (latency, count) in latencies.sorted(by: { $0.key < $1.key }) {
                left -= count
                if left < 0 { return latency }
            }
            return nil
        }

        fileprivate mutating func merge(_ other: Interval) {
            failed += other.failed
            slowest = max(slowest, other.slowest)
            latencies.merge(other.latencies, uniquingKeysWith: +)
        }
    }

    static let intervalsMax: Int64 = 400

    private(set) var intervals = [Interval()]
    private(set) var intervalLength: Int64 = 100_000_000
    /// The longest time from an answer to the next one, or to the workload's end.
    private(set) var longestGap: Range<Int64>?
    private(set) var silenceAtEnd: Int64 = 0
    private var lastAnswer: Int64?

    var isLongestGapAtEnd: Bool { longestGap != nil && longestGap?.lowerBound == lastAnswer }

    /// Calls must come in the order of their ends.
    mutating func add(_ call: Call) {
        extend(to: call.to)
        let position = Int(max(0, call.to) / intervalLength)
        guard call.isAnswered else { return intervals[position].failed += 1 }
        let latency = max(0, call.to - call.from)
        let lowBits = max(0, 60 - latency.leadingZeroBitCount)
        intervals[position].latencies[(latency >> lowBits) << lowBits, default: 0] += 1
        intervals[position].slowest = max(intervals[position].slowest, latency)
        noteSilence(until: call.to)
        lastAnswer = call.to
    }

    /// Notes when the workload has ended.
    mutating func end(at time: Int64) {
        extend(to: time)
        noteSilence(until: time)
        silenceAtEnd = time - (lastAnswer ?? time)
    }

    private mutating func noteSilence(until time: Int64) {
        guard let lastAnswer, time - lastAnswer > longestGap?.count ?? 0 else { return }
        longestGap = lastAnswer..<time
    }

    /// Adds intervals up to this time. If they become too many, it doubles their length.
    mutating func extend(to time: Int64) {
        while time / intervalLength >= Self.intervalsMax {
            var longer = Array(repeating: Interval(), count: (intervals.count + 1) / 2)
            for (position, interval) in intervals.enumerated() { longer[position / 2].merge(interval) }
            intervals = longer
            intervalLength *= 2
        }
        while intervals.count <= time / intervalLength { intervals.append(Interval()) }
    }
}
