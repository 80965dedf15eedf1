internal import DequeModule
public import HoldfastDirectory
public import HoldfastPrimitives
internal import HoldfastRaft
public import HoldfastShards

/// A node's core: every group that has a replica here, the directory, and the callers who wait.
///
/// It does no I/O and reads no clock: a shell feeds it frames, requests, ticks and completed writes, then calls `flush`
/// and performs the outputs. Confined to one thread. The simulator drives the same code.
///
/// Order: what a step wants on disk joins the next batch. Messages that rest on it are kept until that batch is durable
/// (hazard durable-first); everything else leaves with the next `flush`.
public final class Engine {
    public let node: NodeID
    public let cluster: UniqueID
    let identity: FileIdentity
    let settings: EngineSettings
    var generator: RandomGenerator
    /// Random bits for values that must be unguessable; nil in a simulation, where a seed decides everything.
    let entropy: (() -> UInt64)?

    // Exclusivity checks at run time are off for what each request uses many times. It is safe because no method calls
    // out while it changes one of these.

    /// Every kind that this process can run.
    var runtimes: [String: KindRuntime] = [:]
    @exclusivity(unchecked) var groups = Groups()
    /// The newest committed directory that this node has applied.
    var router = Router()
    var membership = Membership()
    var coordinator: Coordinator

    var now: Instant
    /// What this node's wall clock says.
    var wall: WallTime
    var clock: ClusterClock
    var lastTick: Instant
    var hasTicked = false

    @exclusivity(unchecked) var outputs = EngineOutputs()
    @exclusivity(unchecked) var due = DueWork()
    @exclusivity(unchecked) var disk: Disk
    @exclusivity(unchecked) var peers = Peers()
    @exclusivity(unchecked) var clients = Clients()
    @exclusivity(unchecked) var admission = Admission()
    var forwarded: ForwardedRequests
    var reads = JournalReads()
    var nextReadRound: UInt64 = 1
    @exclusivity(unchecked) var watched: Set<WatchedEntity> = []
    let crashGuard: CrashGuard
    /// Entities that were requested and that this program cannot read.
    var quarantined: [QuarantinedEntity: String] = [:]
    /// How far all consumers have read, by kind and shard; nil if not reported since the last tick.
    var consumed: [String: [LogIndex]]?
    /// How many events may still be read again before the next tick to renew states.
    var renewalRoom = 0
    var isStopping = false

    @exclusivity(unchecked) var tally = EngineTally()
    var tallies: [String: KindTally] = [:]
    /// Whether new requests must wait because the loop has other work. Asked before each one.
    public var isTurnOver: () -> Bool = { false }
    /// The effects that this program has handlers for, for display.
    public var effectHandlers: [String] = []

    /// - Parameters:
    ///   - recovery: what the journal found.
    ///   - seed: for election jitter; a different one at every start.
    ///   - entropy: random bits for values that must be unguessable; by default they follow from `seed`, as a
    ///     simulation wants.
    ///   - mark: receives the name of each execution, from the recovery on.
    ///   - lastExecution: what the last process of this node was executing when it ended.
    public init(
        recovery: Recovery, cluster: UniqueID, node: NodeID, runtimes: [KindRuntime], settings: EngineSettings,
        seed: UInt64,
        entropy: (() -> UInt64)? = nil, now: Instant, wall: WallTime, mark: (any ExecutionMark)? = nil,
        lastExecution: LastExecution? = nil
    ) {
        self.entropy = entropy
        crashGuard = CrashGuard(mark: mark, lastExecution: lastExecution, broken: settings.broken, now: now)
        identity = recovery.identity
        self.cluster = cluster
        self.node = node
        self.settings = settings
        for tombstone in recovery.tombstones { groups.tombstones[tombstone.group] = tombstone }
        generator = RandomGenerator(seed: seed)
        self.now = now
        self.wall = wall
        clock = ClusterClock(wall)
        lastTick = now
        disk = Disk(now: now)
        coordinator = Coordinator(now: now)
        forwarded = ForwardedRequests(
            firstID: settings.broken.contains(.reuseForwardNumbers) ? 1 : identity.starts.count << 40 | 1)
        for peer in recovery.peers where !settings.broken.contains(.forgetPeers) { peers.identities[peer.node] = peer }
        for runtime in runtimes { self.runtimes[runtime.name] = runtime }
        for group in recovery.groups { start(group) }
        // Only now are all replicas known. Before, the directory could refer to groups without one.
        membership.restored(through: directoryReplica?.raft.lastIndex ?? .zero)
        directoryChanged()
    }

    /// Sets the time of the turn that begins. Every input below belongs to a turn.
    public func beginTurn(now: Instant, wall: WallTime) {
        self.now = now
        self.wall = wall
        clock.read(now: now, own: wall, peers: peers, settings: settings)
    }

    /// The time that shards use.
    var time: WallTime { clock.time }

    var replicas: [Replica] { groups.all }
    var directoryReplica: Replica? { groups.directory }
    func replica(_ group: GroupID) -> Replica? { groups[group] }

    /// The committed directory as this node knows it.
    public var directory: DirectoryState? { directoryReplica?.directory?.committed }

    /// The format that every member can read, by the committed directory: nothing newer is written or sent. See
    /// `FormatVersion`.
    public var formatFloor: UInt32 { max(directory?.formatFloor ?? 0, FormatVersion.oldest) }

    func notice(
        _ message: String, group: GroupID? = nil, term: Term? = nil, node: NodeID? = nil, detail: String? = nil,
        isMinor: Bool = false
    ) {
        let shard = group.flatMap { replica($0) }.map(shardName)
        outputs.notices.append(
            EngineOutputs.Notice(
                message: message, group: group, shard: shard, term: term, node: node, detail: detail, isMinor: isMinor))
    }

    func fail(_ message: String, _ reason: Fault.Reason = .contradiction) {
        if outputs.fault == nil { outputs.fault = Fault(reason, message) }
    }
}
