internal import HoldfastPrimitives

/// Decides which followers of a leader cannot catch up: those that receive no more than the shard writes, and those
/// whose copies keep failing.
///
/// It compares what was written with what was received in *periods* of ten seconds. It only reports, and changes
/// nothing about a copy.
struct CatchUpWatch {
    enum Failure {
        case unreadable, stalled, logLimit, diskFull

        func reason(leader: NodeID) -> String {
            switch self {
            case .unreadable: "node \(leader) could not write or read the checkpoint's temporary file"
            case .stalled: "the replica stopped acknowledging the transfer"
            case .logLimit: "the log that node \(leader) kept for the replica reached its size limit"
            case .diskFull: "the disk of node \(leader) was too full to keep the log for the replica"
            }
        }
    }

    /// Running totals: in bytes while a checkpoint is sent, and otherwise in entries.
    struct Reading {
        var isInBytes: Bool
        var written: Int
        var received: Int
        /// As `CopyBudget.timeSpent`.
        var throttled: Span
        var at: Instant
    }

    /// The rates per second in a period in which a follower came no closer.
    struct Shortfall {
        var isInBytes: Bool
        var written: Int
        var received: Int
        var isThrottled: Bool
    }

    private struct Follower {
        var periodStart: Reading?
        var shortfall: Shortfall?
        var shortPeriods = 0
        var failure: Failure?
        var failures = 0
    }

    private var followers: [NodeID: Follower] = [:]

    private static let period = Span.seconds(10)
    /// One bad period or one failed copy may come from a burst or a lost message.
    private static let repeatsMin = 2

    mutating func note(_ failure: Failure, of peer: NodeID) {
        followers[peer, default: Follower()].failure = failure
        followers[peer]?.failures += 1
        followers[peer]?.periodStart = nil
    }

    /// - Parameter reading: nil while the follower waits for a checkpoint or installs it, which shows no rate.
    mutating func note(_ reading: Reading?, of peer: NodeID) {
        var follower = followers[peer] ?? Follower()
        defer { followers[peer] = follower }
        guard let reading, let start = follower.periodStart, start.isInBytes == reading.isInBytes,
            start.received <= reading.received
        else { return follower.periodStart = reading }
        let time = reading.at - start.at
        guard time >= Self.period else { return }
        let (written, received) = (reading.written - start.written, reading.received - start.received)
        follower.periodStart = reading
        follower.shortPeriods = received > written ? 0 : follower.shortPeriods + 1
        follower.shortfall = Shortfall(
            isInBytes: reading.isInBytes, written: written * 1_000 / Int(time.milliseconds),
            received: received * 1_000 / Int(time.milliseconds),
            isThrottled: reading.throttled >= start.throttled + time / 2)
    }

    /// Forgets all other followers.
    mutating func keep(_ behind: [NodeID]) {
        if !followers.isEmpty { followers = followers.filter { behind.contains($0.key) } }
    }

    func shortfall(of peer: NodeID) -> Shortfall? {
        followers[peer].flatMap { $0.shortPeriods >= Self.repeatsMin ? $0.shortfall : nil }
    }

    func failures(of peer: NodeID) -> (count: Int, last: Failure)? {
        guard let follower = followers[peer], follower.failures >= Self.repeatsMin else { return nil }
        return follower.failure.map { (follower.failures, $0) }
    }
}
