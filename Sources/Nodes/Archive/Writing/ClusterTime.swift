import HoldfastPrimitives
import HoldfastProtocol

/// The time by which an archive's objects are named, chosen and deleted: the cluster's, never the archiver's own.
struct ClusterTime {
    var now: WallTime
    /// Why nothing may be deleted by this time; nil if all clocks agree.
    var doubt: String?

    /// As for the problem `clocks-apart`.
    private static let membersApartMax = 1_000.0
    /// The status may have been on its way for a while.
    private static let archiverApartMax = 60_000.0

    init(_ status: ClusterStatus, local: WallTime) {
        let time = status.time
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
}
