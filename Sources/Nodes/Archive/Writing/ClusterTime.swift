import HoldfastPrimitives
import HoldfastProtocol

/// The time by which an archive's objects are named, chosen and deleted: the cluster's, never the archiver's own.
struct ClusterTime {
    var now: WallTime
    /// Why nothing may be deleted by this time; nil if all clocks agree.
    var doubt: String?

    /// How far the readings of two nodes may differ without a wrong clock.
    static let tolerance = Duration.seconds(2)
    /// As for the problem `clocks-apart`.
    private static let membersApartMax = 1_000.0
    /// The status may have been on its way for a while.
    private static let archiverApartMax = 60_000.0

    init(_ status: ClusterStatus, local: WallTime) {
        guard let time = status.time else {
            now = local
            doubt = "the coordinator runs release 0.4, which does not tell its time"
            return
        }
        now = WallTime(milliseconds: time)
        let ahead = status.members.compactMap(\.clockAhead).sorted()
        if let first = ahead.first, let last = ahead.last, Double(last) - Double(first) > Self.membersApartMax {
            // The lower median, as events have it.
            now = now + .milliseconds(ahead[(ahead.count - 1) / 2])
            doubt = "the clocks of the nodes are more than a second apart"
        } else if abs(Double(local.milliseconds) - Double(time)) > Self.archiverApartMax {
            doubt = "the archiver's clock is more than a minute from the cluster's"
        }
    }

    /// How long ago the first of these times was, if one of the steps from there to now is a clock's jump.
    /// - Parameter times: in the order in which they were read.
    func provenAge(of times: [WallTime]) -> Duration {
        let all = (times + [now]).map { Double($0.milliseconds) }
        let steps = zip(all, all.dropFirst()).map { $1 - $0 }
        return .milliseconds(max(0, steps.reduce(0, +) - max(0, steps.max() ?? 0)))
    }
}
