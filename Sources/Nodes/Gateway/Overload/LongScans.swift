/// Decides which of the scans that have turned out to be long may go on.
///
/// The running scans share the journal's threads equally. If more long ones arrived than can finish, they would pile
/// up and slow each other down until none ended before its caller's timeout. So only a few run, each to its end, and
/// the others pause between two pages. The newest goes on first, because its caller has the most time left.
struct LongScans {
    enum Turn { case running, paused, refused }

    /// With two, one very long scan does not hold up all others.
    static let runningMax = 2
    /// A paused scan keeps its partial result in memory.
    static let pausedMax = 32

    private var running: Set<Int> = []
    /// The oldest first.
    private(set) var paused: [Int] = []
    private var refused: Set<Int> = []

    /// Adds the scan if it is new. Call `end` for it later, even if it is refused.
    mutating func turn(of scan: Int) -> Turn {
        if running.contains(scan) { return .running }
        if refused.contains(scan) { return .refused }
        if running.count < Self.runningMax {
            running.insert(scan)
            return .running
        }
        if !paused.contains(scan) { paused.append(scan) }
        if paused.count > Self.pausedMax { refused.insert(paused.removeFirst()) }
        return .paused
    }

    mutating func end(_ scan: Int) {
        refused.remove(scan)
        paused.removeAll { $0 == scan }
        if running.remove(scan) != nil, let next = paused.popLast() { running.insert(next) }
    }
}
