import HoldfastPrimitives

/// Tells a copy of the cluster that writes to the same archive, such as a cloned disk, from a cluster that has lost
/// archived entries. Both show as an archive with other entries than the cluster's, but only a copy goes on writing.
struct SecondWriter {
    /// The archive's end when this archiver last found entries there that are not the cluster's.
    private var foreignEnd: EndName?
    private var lastSeen: ContinuousClock.Instant?

    /// Longer than an idle archiver stays silent.
    private static let silence = Duration.seconds(1_200)

    /// Whether one has written lately.
    var isActive: Bool { lastSeen.map { .now - $0 < Self.silence } ?? false }

    /// Whether to leave the archive alone for now.
    /// - Parameters:
    ///   - end: of the history that the cluster does not continue.
    ///   - hasOvertaken: it was written since this archiver's last round.
    ///   - quietTime: how old the end must be, if nobody was seen writing.
    mutating func mayBeWriting(_ end: EndName, hasOvertaken: Bool, now: WallTime, quietTime: Duration) -> Bool {
        let hasMoved = foreignEnd != nil && foreignEnd != end
        if hasOvertaken || hasMoved { lastSeen = .now }
        foreignEnd = end
        return isActive || (now.adding(.zero - quietTime) < end.through && end.through < now.adding(quietTime))
    }
}
