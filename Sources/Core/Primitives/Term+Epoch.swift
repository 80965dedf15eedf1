/// A recovery from a lost majority moves a group to a new *epoch*: a range of terms that elections alone never reach.
/// So no entry on a lost node has the term of an entry that was written after the recovery.
extension Term {
    private static var epochLength: UInt64 { 1_000_000_000 }
    /// Keeps terms, and the numbers that derive from epochs, far from overflow.
    package static var epochMax: UInt64 { 1 << 22 }

    /// The first term of an epoch. It has no leader: only a recovery writes entries in it.
    package init(epoch: UInt64) { self.init(min(epoch, Self.epochMax) * Self.epochLength) }

    /// 0 until the group's first recovery.
    package var epoch: UInt64 { rawValue / Self.epochLength }
}
