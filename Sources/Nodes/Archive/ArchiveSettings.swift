package import HoldfastOperations

/// What an archiver keeps, and for how long.
public struct ArchiveSettings: Hashable, Sendable {
    /// How far back restores must reach; nil forever. Nothing is deleted without `prunes`.
    public var reach: Duration?
    /// Whether to delete what no restore within `reach` needs. Those events are then gone for good.
    public var prunes: Bool
    /// How long an erased entity may stay in stored objects. The archiver may read them all twice in this time.
    public var eraseWithin: Duration

    /// The size at which a piece is stored, and up to which pieces are merged.
    var pieceBytes = 16 << 20
    /// This many rounds are merged into one piece, as many of those into the next, and so on.
    var roundsPerMerge: UInt64 = 16
    /// An archive with entries that the cluster lacks must have been left alone for this long; see `SecondWriter`.
    var quietTime = Duration.seconds(60)
    /// How often the archiver of an idle cluster reads a marker from the store, which advances the restorable time.
    /// The metric's documentation calls an age of three minutes a fault, so this must stay well below that.
    var probeInterval = Duration.seconds(120)

    /// Settings with these values.
    public init(reach: Duration? = nil, prunes: Bool = false, eraseWithin: Duration = .seconds(86_400)) {
        self.reach = reach
        self.prunes = prunes
        self.eraseWithin = eraseWithin
    }

    package func check() throws(OperationFailure) {
        guard reach != nil || !prunes else {
            throw .usage("pruning an archive needs its reach: say how far back restores must go, as in 30d")
        }
        let times = Duration.seconds(1)...Duration.seconds(3_155_760_000)
        guard times.contains(eraseWithin), times.contains(reach ?? eraseWithin) else {
            throw .usage("an archive's reach, and its time for erasures, must be between a second and a century")
        }
    }
}
