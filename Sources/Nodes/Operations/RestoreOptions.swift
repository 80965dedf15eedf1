public import HoldfastEntities
package import HoldfastNode
package import HoldfastPrimitives

/// What to restore from a backup or an archive: the options of `holdfast journal restore`.
public struct RestoreOptions: Sendable {
    /// Later records are left out; nil keeps all.
    public var until: Moment?
    /// The kinds that `until` does not apply to, such as trimmed ones. They are restored as the backup has them. The
    /// restore is refused if that would lose or double a message between them and the other kinds. Not for archives.
    public var exceptKinds: Set<String> = []
    /// New numbers of shards by kind, each a multiple of the old one: `["counter": 40]`.
    public var shards: [String: Int] = [:]
    /// The kinds that get tags, for atomic requests. Entities whose IDs already have a tag move to that tag's shard. A
    /// kind that already has tags keeps them.
    public var taggedKinds: Set<String> = []
    /// Their states are checked against their events, and made now. For other kinds the first start makes them, with
    /// all entries in memory.
    public var kinds: [any Entity.Type] = []
    /// The path of a list from `holdfast cluster erasures`. The entities that the copy's own cluster has erased are not
    /// restored. Without a list, a copy that records any erasure is refused, unless ``skipsErasures`` is set.
    public var erasuresFile: String?
    /// Whether to restore without a list, as with `--erasures none`. Entities that were erased after the copy come back.
    public var skipsErasures = false
    /// The UUIDs of the other clusters in the list whose erasures remove every entity that they name.
    ///
    /// The restore is refused if another cluster's erasure names an entity of the copy, unless that cluster is here or
    /// in ``ignoredErasures``. For the copy's own cluster, both concern only the erasures that cannot be ordered.
    public var appliedErasures: Set<String> = []
    /// The UUIDs of the other clusters in the list whose erasures remove nothing.
    public var ignoredErasures: Set<String> = []
    /// The UUID of the only cluster whose copy is accepted; nil for any.
    public var cluster: String?
    /// Whether to go on if a backup lacks shards, which then start empty, or entries that its messages need, or if an
    /// archive lacks some shards' newest entries.
    public var isPartial = false
    /// Whether to check the source and report what would be restored, without creating the folder.
    public var isDryRun = false
    /// Counts the entries that are copied.
    public var progress: OperationProgress = { _, _ in }

    package enum Step: Sendable { case downloading, verifying, surveying, copying, replaying }

    /// The progress of each step, for the command line.
    package var steps: (@Sendable (Step) -> OperationProgress)?
    /// As in `NewFolder`.
    package var onDraft: @Sendable (String) -> Void = { _ in }
    /// Called before anything is copied, so that a user who sees what is left out can still stop.
    package var onPlan: @Sendable (RestoreReport) -> Void = { _ in }
    /// What the command line got when it asked a running cluster for its list.
    package var fetchedErasures: Result<ErasureList, OperationFailure>?
    /// For a journal that was made from an archive: until when it has the archive's erasures.
    package var erasuresCopiedUntil: WallTime?
    /// For such a journal: the kinds whose erasures it has no shards for.
    package var lostErasures: Set<String> = []

    /// Options that restore everything, or what was recorded up to a moment.
    public init(until: Moment? = nil, shards: [String: Int] = [:], kinds: [any Entity.Type] = []) {
        self.until = until
        self.shards = shards
        self.kinds = kinds
    }

    package func progress(of step: Step) -> OperationProgress {
        if let steps { return steps(step) }
        return step == .copying ? progress : { @Sendable _, _ in }
    }
}

/// What a restore has made, or would make. `holdfast journal restore --json` prints it.
public struct RestoreReport: Encodable, Sendable {
    /// The new cluster's UUID; empty after a dry run.
    public internal(set) var cluster = ""
    /// The new cluster's number of shards.
    public internal(set) var shards = 0
    /// The entries that are written.
    public internal(set) var entries = 0
    /// Shards that start empty.
    public internal(set) var missing: [String] = []
    /// What else the user should know about the result, as sentences; nil for nothing.
    public package(set) var notes: [String]?
    /// The last restored entry of each shard that is cut back, as the source has only half of a message; nil for none.
    public internal(set) var cutBack: [String: UInt64]?
    /// Nil for a backup.
    public package(set) var archive: ArchiveOrigin?

    /// For a backup with `until`: how many later records are left out.
    public internal(set) var leftOut: Int?
    /// In how many shards those are.
    public internal(set) var leftOutShards: Int?
    /// The time of the first of them, in ISO 8601.
    public internal(set) var leftOutFrom: String?
    /// The time of the last of them.
    public internal(set) var leftOutTo: String?
    /// Records with a later time that are kept, as a later entry has an earlier time: a clock was ahead.
    public internal(set) var clockAhead: Int?
    /// With `exceptKinds`: the time to which each kind is restored, in ISO 8601. For the excepted kinds, that is the
    /// time of the backup's newest record.
    public internal(set) var kindsAsOf: [String: String]?

    /// With a list of erasures: how many entities are left out.
    public internal(set) var erased: Int?
    /// Those entities; nil for none.
    public internal(set) var removed: [Removed]?
    /// Erased entities that are restored all the same, because of their messages; nil for none.
    public internal(set) var notErased: [NotErased]?
    /// The source cluster's erasures are included up to this time, in ISO 8601. Later ones must be repeated. Nil if
    /// neither the source nor the list has a time.
    public internal(set) var erasuresCompleteUntil: String?
    /// Set if the list may include later erasures too, because another cluster is applied or the list has no time.
    public internal(set) var laterErasures: LaterErasures?
    /// The kinds that get more shards; nil for none.
    public internal(set) var multiplied: [Multiplied]?
    /// Handlers that were paused, and still are; nil for none.
    public internal(set) var pausedEffects: [String]?
    /// Shards that were pinned to a node of the old cluster; nil for none.
    public internal(set) var unpinned: [String]?
    /// Kinds whose states the first start must make, as this program lacks their code; nil for none.
    public internal(set) var withoutStates: [String]?

    /// Which part of an archive is restored.
    public struct ArchiveOrigin: Encodable, Sendable {
        /// The moment, in ISO 8601.
        public let asOf: String
        /// The last archived entry that is restored, by shard. Later erasures follow it.
        public let ends: [String: UInt64]

        package init(asOf: String, ends: [String: UInt64]) {
            self.asOf = asOf
            self.ends = ends
        }
    }

    /// The origin of a list of erasures.
    public struct LaterErasures: Encodable, Sendable {
        /// The UUID of the cluster that has saved it.
        public let cluster: String
        /// Until when it has that cluster's erasures, in ISO 8601; nil for a list of release 0.9 or earlier.
        public let until: String?
    }

    /// A kind that gets more shards.
    public struct Multiplied: Encodable, Sendable {
        /// The kind's name.
        public let kind: String
        /// Its old number of shards.
        public let from: Int
        /// Its new number of shards.
        public let to: Int
    }

    /// An entity that the list of erasures leaves out.
    public struct Removed: Encodable, Sendable {
        /// Its kind.
        public let kind: String
        /// Its id.
        public let id: String

        package init(kind: String, entity: [UInt8]) {
            self.kind = kind
            id = String(decoding: entity, as: UTF8.self)
        }
    }

    /// An entity that the list of erasures names, and that is restored all the same.
    public struct NotErased: Encodable, Sendable {
        /// Its kind.
        public let kind: String
        /// Its id.
        public let id: String
        /// Why it cannot be left out.
        public let reason = "it has messages on their way, which would be lost. Erase it once the cluster runs"
    }
}
