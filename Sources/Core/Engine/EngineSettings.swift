public import HoldfastDirectory
package import HoldfastPrimitives
public import HoldfastRaft
public import HoldfastShards

/// Times and limits of one node's engine.
///
/// If `raft.electionTimeout` is longer than its default, the node lengthens its other failure detectors to match.
public struct EngineSettings: Sendable {
    public var raft = RaftSettings()
    public var shard = ShardSettings()
    public var plan = PlanSettings()
    /// The rack or data centre of this node. The replicas of a shard go to different zones.
    public var zone: String?
    /// The zone whose nodes own the shards while they are up. Use the same on every node.
    public var preferredZone: String?
    /// Bytes a second that this node reads from its journal for new replicas. Must exceed what a shard writes.
    public var copyBytesPerSecondMax = 64 << 20
    /// The memory for the entities of all shards. Beyond it, unchanged ones leave memory until they are needed again.
    /// If nil, a node takes an eighth of its machine's or container's memory, and at most 1 GiB.
    public var entityMemoryBytes: Int?
    /// The memory of the machine or container, which limits the timers and idempotency keys of all shards.
    package var machineMemoryBytes = Int.max
    /// The versions of Holdfast's own formats that this node supports. A cluster that it founds starts with the newest.
    package var formats: ClosedRange<UInt32> = FormatVersion.oldest...FormatVersion.newest
    /// The kinds that get tags if they are created while this node is the coordinator, even at a client's request.
    package var taggedKinds: Set<String> = []
    /// The interval of `tick`.
    package var tickInterval: Span = .milliseconds(50)
    /// A connected peer gets a message from this node at least this often.
    package var pulseInterval: Span = .milliseconds(100)
    /// Members exchange their clocks' times this often. A reading is valid for two and a half intervals.
    package var clockInterval: Span = .milliseconds(200)
    /// After this long without a message, a peer is considered dead by the idle groups that rely on its pulse.
    package var peerTimeout: Span = .milliseconds(600)
    /// If the loop was away for longer than this, the process was paused and may have lost its leaderships.
    package var pauseLimit: Span = .milliseconds(300)
    /// If the disk takes longer than this for a batch, it is stuck: the node hands its groups over.
    package var diskPatience: Span = .seconds(1)
    /// A batch with this many bytes of entries goes to the journal while others are under way, so that the journal need
    /// not wait for the loop. A smaller one is not worth another flush yet.
    package var earlyBatchBytes = 4 << 10
    /// How often a node with an impaired disk tries again to hand over, and for how long peers believe its report.
    package var impairmentInterval: Span = .milliseconds(500)
    /// A request without a leader, or whose entry has not committed, is answered after this long.
    package var requestTimeout: Span = .seconds(5)
    /// How long the journal may search for the entries and keys of an entity that is to be erased.
    var erasureSearchTimeout: Span { max(requestTimeout, .seconds(60)) }
    /// The entities that a tick indexes for the first erasures of its shards. A timer counts as several.
    package var indexingPerTick = 131_072
    /// The entries that a follower applies at once after it has waited for that index.
    package var deferredEntriesPerStep = 8_192
    /// A message between entities that failed is sent again after this pause, which doubles up to `workPauseMax`.
    package var workPause: Span = .milliseconds(50)
    /// The longest pause between two attempts of a message or effect.
    package var workPauseMax: Span = .seconds(10)
    /// The first pause after a failed effect.
    package var effectPause: Span = .seconds(1)
    package var effectPauseMax: Span = .seconds(300)
    /// A new owner of a shard waits this long before it repeats the effects that it finds. If their handler crashes the
    /// process, an operator has time to pause it.
    package var effectPauseAtTakeover: Span = .seconds(5)
    /// Requests accepted and not yet answered.
    package var pendingRequestsMax = 65_536
    /// Payload bytes of requests accepted and not yet answered, and of answers that wait to be shown.
    package var pendingBytesMax = 64 << 20
    /// The part of `pendingRequestsMax` that may wait for one shard's owner, or for one other node, so that a dead
    /// shard leaves room for the others.
    package var waitingRequestsMax = 8_192
    package var waitingBytesMax = 8 << 20
    /// A request that the node has not begun after this long is refused. With a forward through another node, this is
    /// still less than the time after which a client retries.
    package var backlogPatience: Span = .milliseconds(500)
    /// A shard that has been unable to commit for this long refuses new requests at once, until that changes. Longer
    /// than a restart of all nodes. Clients retry such a refusal, unless the shard has lost its majority.
    package var strandedAfter: Span = .seconds(5)
    /// Bytes of answers to one client in one turn. Beyond it, reads are answered with `overloaded`.
    package var clientAnswerBytesMax = 16 << 20
    /// How often a leader reports changes in its groups to the coordinator.
    package var reportInterval: Span = .milliseconds(200)
    /// How often it reports all groups.
    package var fullReportInterval: Span = .seconds(2)
    /// How often the coordinator plans.
    package var planInterval: Span = .milliseconds(200)
    /// A shard writes a checkpoint after this many entries.
    public var checkpointEntries = Checkpoints.Default.entries
    /// A shard writes a checkpoint after this many changed entities. The more they are, the more of them share a page
    /// of the journal.
    package var checkpointEntities = Checkpoints.Default.entities
    /// A shard writes a checkpoint after this many bytes of changed state.
    package var checkpointBytes = Checkpoints.Default.bytes
    /// A shard writes a checkpoint this long after its first change.
    package var checkpointInterval: Span = Checkpoints.Default.interval
    /// Entities loaded at once for a checkpoint.
    package var checkpointLoadsMax = 1_024
    /// How often a shard's replicas are compared, if it has changed.
    package var comparisonInterval: Span = .seconds(600)
    /// A comparison is abandoned after this long.
    package var comparisonPatience: Span = .seconds(30)
    /// A busy node passes its commit indexes to the journal at least this often. The views show entries up to them.
    package var commitFlushInterval: Span = .milliseconds(250)
    /// Entries and bytes read from the journal at once for a follower that is far behind.
    package var catchUpBytesMax = 1 << 20
    /// How many of its newest entries each shard keeps at least; nil keeps the whole history.
    public var retainedEntries: Int?
    /// Overrides `retainedEntries` for the shards of these kinds, as in `["counter": 10_000]`.
    public var retainedEntriesByKind: [String: Int] = [:]
    /// How many more entries a shard keeps for consumers that have not acknowledged them; 0 waits for no consumer.
    public var unreadEntriesMax = 1_000_000
    /// This node archives, so it trims nothing even before the cluster's archive has begun.
    package var expectsArchive = false
    /// The kinds without which this node is ready, each with a sentence that says how the cluster gets it.
    package var optionalKinds: [String: String] = [:]
    /// A checkpoint is sent in pieces of this size.
    package var checkpointPieceBytes = 256 << 10
    /// Bytes of a checkpoint that may be sent and not yet acknowledged.
    package var checkpointWindowBytes = 2 << 20
    /// A transfer without progress is abandoned after this long.
    package var checkpointPatience: Span = .seconds(5)
    /// How far a follower that is sent a checkpoint may fall behind, beyond the size of that copy, before its leader
    /// trims the entries that it needs.
    package var keptLogBytesMax = 1 << 30
    /// Rows of an incoming checkpoint that are written in one batch. Other groups wait for it.
    package var checkpointRowsPerBatch = 8_192
    /// A frame to a peer or to a client is closed at this size.
    package var frameBytesMax = 1 << 20

    /// Rules broken by a test; empty otherwise.
    package var broken: BrokenRules = []

    public init() {}

    /// Bounded, as the node pauses for each forked trial while the system copies its page tables.
    package static func defaultEntityMemoryBytes(of available: Int) -> Int { min(available / 8, 1 << 30) }

    /// Breaks rules of the core, for tests that check that it is noticed.
    package mutating func breakRules(_ rules: BrokenRules) {
        broken = rules
        raft.broken = rules
        shard.broken = rules
        plan.broken = rules
    }
}
