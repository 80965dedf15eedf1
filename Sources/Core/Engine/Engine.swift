package import HoldfastDirectory
internal import HoldfastJSON
public import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
package import HoldfastShards

/// A node's core: it connects the parts that make the node's decisions.
///
/// It does no I/O and reads no clock: a shell feeds it frames, requests, ticks and completed writes, then calls `flush`
/// and performs the outputs. It is confined to one thread. The simulator drives the same code.
///
/// A *part* is a type that owns the state of one subject, and decides about it. It gets values, and returns what is to
/// be done. It knows neither the engine nor a `Replica`, so it cannot send, write or respond by itself.
/// The parts of the node are stored here, and those of one group in its replica.
///
/// The directories `Checkpoints`, `Copies`, `Crashes`, `Directory` and `Erasure` have one part in each file, and
/// the engine's methods that connect them in files named `Engine+….swift`. Smaller subjects have their type and those
/// methods in one file. The path of a request has no type of its own: `Requests.swift`, `Answers.swift` and others in
/// `Callers` work directly on the engine and its replicas, as does `Work.swift`.
///
/// The engine itself keeps the order of things:
///
/// - This file has the groups' life cycle and the order of a tick, and `Turn.swift` has the order of a turn.
/// - What a step wants on disk joins the next batch. Messages that depend on it are kept until that batch is durable
///   (`sendOnceDurable`; hazard durable-first). Everything else leaves with the next `flush`.
public final class Engine {
    public let node: NodeID
    public let cluster: UniqueID
    let identity: FileIdentity
    let settings: EngineSettings
    /// Every kind that this process can run.
    private(set) var runtimes: [String: KindRuntime] = [:]
    private(set) var isStopping = false

    // Release programs do not check exclusive access to what each request uses many times. No method may call out
    // while it changes one of these; tests and the simulator check that.

    // MARK: Time and chance

    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var now: Instant
    /// This node's own wall clock.
    private(set) var wall: WallTime
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var clock: ClusterClock
    let startTime: Instant
    private var lastTick: Instant
    private var hasTicked = false
    private var generator: RandomGenerator
    /// Random bits for values that must be unguessable; nil in a simulation, where a seed decides everything.
    private let entropy: (() -> UInt64)?

    // MARK: The groups and the turn

    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var groups = Groups()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var outputs = EngineOutputs()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var due = DueWork()
    /// Every step of a group borrows this array for its messages, so that it stays in the CPU's cache.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var stepMessages: [Outputs.Addressed] = []

    // MARK: The disk and the network

    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var disk: Disk
    var commitPace: CommitPace
    var messageGaps = MessageGaps()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var peers = Peers()
    var addressBook: AddressBook

    // MARK: Callers

    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var clients = Clients()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var admission = Admission()
    /// Follows the newest committed directory that this node has applied.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var router = Router()
    var forwarded: ForwardedRequests
    var flowWaiters = FlowWaiters()
    var reads = JournalReads()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var watches = Watches()

    // MARK: Checkpoints and copies

    var checkpointScheduler = CheckpointScheduler()
    var logReaders = LogReaders()
    var copyQueue = CopyQueue()
    var copyBudget = CopyBudget()

    // MARK: The directory's duties

    var membership: Membership
    var reporter: Reporter
    var coordinator: Coordinator
    var archiveWatch = ArchiveWatch()

    // MARK: Erasure

    var erasures = ErasureQueue()
    var erasureIndexing = ErasureIndexing()
    var wipes = Wipes()

    // MARK: Crash protection

    let crashGuard: CrashGuard

    // MARK: Entities' states

    var quarantine = Quarantine()
    var comparisons = ComparisonQueue()
    /// Kinds that this program writes in another order each time, as far as rebuilds have shown it.
    var unorderedKinds: Set<String> = []
    var migrationBudget = MigrationBudget()
    var memoryBudget = MemoryBudget()

    // MARK: What operators see

    var problemList = ProblemList()
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var tally = EngineCounters()
    var kindCounters: [String: KindCounters] = [:]

    // MARK: What the shell sets

    /// Whether new requests must wait because the loop has other work. Asked before each one.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    public var isTurnOver: () -> Bool = { false }
    /// Whether somebody still waits for the response to the local request with this token.
    package var isAwaited: (_ token: UInt64) -> Bool = { _ in true }
    /// Nil unless the program has a tracer.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    package var spans: RequestSpans?
    /// The effects that this program has handlers for, for display.
    public var effectHandlers: [String] = []

    /// - Parameters:
    ///   - recovery: what the journal found.
    ///   - seed: for election jitter; a different one at every start.
    ///   - entropy: random bits for values that must be unguessable; by default they follow from `seed`, as a
    ///     simulation wants.
    ///   - recorder: receives the name of each execution, from the recovery on.
    ///   - lastExecution: what the last process of this node was executing when it ended.
    package init(
        recovery: Recovery, cluster: UniqueID, node: NodeID, runtimes: [KindRuntime], settings: EngineSettings,
        seed: UInt64, entropy: (() -> UInt64)? = nil, now: Instant, wall: WallTime,
        recorder: (any ExecutionRecorder)? = nil, lastExecution: LastExecution? = nil
    ) {
        self.entropy = entropy
        crashGuard = CrashGuard(recorder: recorder, lastExecution: lastExecution, broken: settings.broken, now: now)
        identity = recovery.identity
        self.cluster = cluster
        self.node = node
        self.settings = settings.lengthened
        for tombstone in recovery.tombstones { groups.tombstones[tombstone.group] = tombstone }
        generator = RandomGenerator(seed: seed)
        self.now = now
        self.wall = wall
        clock = ClusterClock(wall)
        startTime = now
        lastTick = now
        disk = Disk(now: now)
        commitPace = CommitPace(now: now)
        membership = Membership(node: node, cluster: cluster, identity: identity, broken: settings.broken)
        coordinator = Coordinator(node: node)
        reporter = Reporter(now: now)
        forwarded = ForwardedRequests(
            firstID: settings.broken.contains(.reuseForwardNumbers) ? 1 : identity.starts.count << 40 | 1)
        addressBook = AddressBook(recovery.peers, broken: settings.broken)
        for runtime in runtimes {
            self.runtimes[runtime.name] = runtime
            crashGuard.register(runtime)
        }
        for group in recovery.groups { start(group) }
        membership.restored(through: directoryReplica?.raft.lastIndex ?? .zero)
        directoryChanged()
    }

    /// Sets the time of the turn that begins. Every input below belongs to a turn.
    public func beginTurn(now: Instant, wall: WallTime) {
        self.now = now
        self.wall = wall
        clock.read(now: now, own: wall, peers: peers, members: addressBook.addresses.count + 1, settings: settings)
    }

    /// The time that shards use.
    var time: WallTime { clock.time }

    /// 128 bits that no reader of the log can guess.
    func salt() -> UniqueID {
        guard let entropy else { return UniqueID(high: generator.next(), low: generator.next()) }
        return UniqueID(high: entropy(), low: entropy())
    }

    func randomPeerInReach() -> NodeID? { peers.inReach.randomElement(using: &generator) }

    var replicas: [Replica] { groups.all }
    /// The replicas that a tick visits; see `Groups`.
    var activeReplicas: [Replica] { isStopping ? groups.all : groups.active }
    /// Makes the next tick visit the replica.
    func keepActive(_ replica: Replica) { groups.keepActive(replica) }
    /// For the simulator: visits replicas at rest, and stores commit indexes, as rarely as a node with a thousand
    /// shards.
    package func actAsLargeNode() {
        groups.sweepsSlowly = true
        commitPace.countMin = 1_000
    }
    var directoryReplica: DirectoryReplica? { groups.directory }
    func replica(_ group: GroupID) -> Replica? { groups[group] }
    func shardReplica(_ group: GroupID) -> ShardReplica? { groups[group]?.asShard }

    /// The committed directory as this node knows it.
    package var directory: DirectoryState? { directoryReplica?.directory.committed }

    /// The format that every member can read, by the committed directory: nothing newer is written or sent. See
    /// `FormatVersion`.
    public var formatFloor: UInt32 {
        max(directoryReplica?.directory.committed.formatFloor ?? 0, FormatVersion.oldest)
    }

    func notice(
        _ message: String, group: GroupID? = nil, term: Term? = nil, node: NodeID? = nil, detail: String? = nil,
        isMinor: Bool = false
    ) {
        let shard = group.flatMap { replica($0) }?.name
        outputs.notices.append(
            EngineOutputs.Notice(
                message: message, group: group, shard: shard, term: term, node: node, detail: detail, isMinor: isMinor))
    }

    func fail(_ message: String, _ reason: Fault.Reason = .contradiction) {
        if outputs.fault == nil { outputs.fault = Fault(reason, message) }
    }
}

extension Engine {
    // MARK: Groups

    /// Takes part in a group from now on. If this program does not run the kind, only with its log and its vote.
    func start(_ recovered: RecoveredGroup) {
        let descriptor = recovered.descriptor
        let raft = RaftGroup(
            group: descriptor.group, node: node, restored: recovered.log, settings: settings.raft,
            seed: generator.next(), now: now)
        let tally = tally(of: descriptor.kind)
        let replica: Replica
        if descriptor.group == .directory {
            replica = DirectoryReplica(raft, directoryMachine(recovered), tally: tally)
        } else {
            do {
                var shard = try ShardMachine(
                    runtime: runtimes[descriptor.kind] ?? KindRuntime(absent: descriptor.kind),
                    settings: settings.shard, restored: recovered.shard)
                shard.deferred = crashGuard.unsafeToLoad(of: descriptor.kind)
                replica = ShardReplica(
                    raft, shard, number: UInt32(descriptor.number), tally: tally, checkpoint: recovered.log.base.index)
            } catch {
                return fail("the checkpoint of group \(descriptor.group) cannot be read: \(error)")
            }
        }
        groups.insert(replica)
        for peer in peers.connected {
            step(replica) { raft, outputs in raft.peerReached(peer, now: now, into: &outputs) }
        }
        if replica.applied < replica.raft.commit { applyCommitted(replica) }
        touch(replica)
    }

    private func directoryMachine(_ recovered: RecoveredGroup) -> DirectoryMachine {
        var state = DirectoryState()
        do {
            if let json = recovered.directoryState { state = try JSON.decode(DirectoryState.self, from: json) }
        } catch {
            fail("the directory's checkpoint cannot be read: \(error)")
        }
        return DirectoryMachine(restored: state, applied: recovered.log.base.index)
    }

    /// Adds a kind that this process can run from now on, so that its shards here can be served.
    package func register(_ runtime: KindRuntime) {
        guard runtimes[runtime.name] == nil else { return }
        runtimes[runtime.name] = runtime
        crashGuard.register(runtime)
        broadcast(.kinds(ownKinds))
        for replica in replicas.shards where replica.kind == runtime.name { replica.shard.begin(runtime) }
        directoryChanged()
    }

    // MARK: Stopping

    /// Hands every led group to a member that is caught up. New requests are still forwarded.
    public func handOver() {
        isStopping = true
        for replica in replicas where replica.raft.role == .leader { handOver(replica) }
    }

    /// - Parameter isForVersion: hand over only to a node whose code may serve the shard. Otherwise such a node is
    ///   preferred.
    func handOver(_ replica: Replica, isForVersion: Bool = false) {
        var successors = replica.raft.progress.filter { !$0.isLearner && $0.isActive && isFit($0.node) }
        let serving = successors.filter { mayServe(replica, on: $0.node) }
        if isForVersion || !serving.isEmpty { successors = serving }
        guard let successor = successors.max(by: { ($0.matching, $1.node) < ($1.matching, $0.node) }) else { return }
        step(replica) { raft, outputs in
            try? raft.transferLeadership(to: successor.node, now: now, into: &outputs)
        }
    }

    /// Whether some led group could still be handed over.
    public var isHandingOver: Bool {
        replicas.contains { replica in
            replica.raft.role == .leader
                && replica.raft.progress.contains { !$0.isLearner && $0.isActive && isFit($0.node) }
        }
    }
}

/// Timed work: elections, heartbeats, pulses, time-outs, checkpoints, plans.
extension Engine {
    /// To be called every `EngineSettings.tickInterval`, within a turn.
    public func tick() {
        let gap = now - lastTick
        lastTick = now
        if gap > settings.pauseLimit {
            // The first gap is the time that recovery took, not a pause.
            if hasTicked { notice("the process was paused for \(gap.milliseconds) ms") }
            resume(after: gap)
        }
        hasTicked = true
        let swept = groups.sweep()
        for replica in activeReplicas {
            if !replica.raft.isQuiescent, replica.readRaft({ $0.deadline }) <= now {
                step(replica) { raft, outputs in raft.tick(now: now, into: &outputs) }
            }
            campaignIfNewborn(replica)
        }
        watchPeers()
        watchDisk()
        expireRequests()
        resumeCopies(after: gap)
        advanceTransfers()
        for replica in swept.shards { replica.activation.isDue = true }
        for replica in activeReplicas { visit(replica) }
        compareStates(among: swept)
        releasePins()
        divideMemory()
        migrateStates()
        applyDeferredEntries()
        continueErasures()
        beginCheckpoints()
        reportWipes()
        trim()
        report()
        coordinate()
        announce()
        if membership.isFollowDue { directoryChanged() }
        groups.endVisits { isWaiting($0) }
    }

    private func visit(_ replica: Replica) {
        watchCommits(of: replica)
        if let replica = replica.asShard {
            expireFence(of: replica)
            replica.unappliedKeys.expire(applied: replica.applied)
        }
        expireRequests(of: replica)
        let isLeader = replica.raft.role == .leader
        // It has waited for the cluster's migration.
        if isLeader, replica.servingTerm == nil, replica.raft.isServing { followRole(replica) }
        guard let replica = replica.asShard else { return }
        if isLeader {
            if replica.activation.isDue || !mayServe(replica) { settleVersion(of: replica) }
            work(on: replica)
        }
        advanceRebuilds(of: replica)
    }

    /// Whether the replica needs the next tick even if nothing happens to it.
    private func isWaiting(_ replica: Replica) -> Bool {
        guard replica.raft.isQuiescent, replica.raft.commit <= replica.journaledCommit, !replica.hasCallers,
            !replica.hasBusyParts
        else { return true }
        guard replica.raft.role == .leader else { return false }
        if replica.servingTerm == nil || replica.isReportDue { return true }
        guard let replica = replica.asShard else { return false }
        return replica.activation.isDue || !mayServe(replica)
            || replica.shard.backlogs().contains { $0.count > 0 }
    }

    /// This process did not run for a while, or was busy with its recovery: what it knows of leaders, peers and its
    /// disk is out of date.
    private func resume(after pause: Span) {
        for replica in replicas {
            replica.raft.resumed(now: now)
            replica.blocked = replica.blocked.map { ($0.cause, $0.since + pause) }
        }
        for peer in peers.all { peer.resumed(now: now) }
        disk.resumed(now: now)
        coordinator.resumed(now: now)
    }

    /// No caller waits forever. A request that found no leader was not executed; an entry that did not commit still
    /// may.
    private func expireRequests() {
        let oldest = now - settings.requestTimeout
        for pending in crashGuard.tick(now: now, oldest: oldest) { reject(pending, .untried) }
        if !reads.isEmpty {
            let oldestErasure = now - settings.erasureSearchTimeout
            abandonReads(.expiredPage) { ($0.isList || $0.isWaitingList) && $0.begun < oldest }
            abandonReads(.slowRead) { !$0.isInquiry && $0.begun < ($0.isErasure ? oldestErasure : oldest) }
        }
        expireFlowWaiters()
        for id in forwarded.ids(waitingSinceBefore: oldest) {
            guard let item = forwarded.take(id) else { continue }
            router.missed(item.group, at: item.to, now: now)
            // This node's time limit ends before the leader's, which therefore cannot report its own queue.
            let isQueuedPage = item.request.isScan && isReachable(item.to)
            let failure: RequestFailure = isQueuedPage ? .expiredPage : .unansweredForwarded
            respond(to: item.origin, .failed(item.isCommand ? .lostForwarded : failure))
        }
    }

    private func expireRequests(of replica: Replica) {
        let oldest = now - settings.requestTimeout
        if let replica = replica.asShard { expireRebuilds(of: replica, arrivedBefore: oldest) }
        guard replica.hasCallers else { return }
        while let waiter = replica.callers.next(arrivedBefore: oldest) {
            respond(to: waiter.origin, .failed(.uncommitted))
        }
        let expired = replica.callers.take(arrivedBefore: oldest)
        for pending in expired.queued { reject(pending, .noOwner) }
        for answer in expired.answers { respond(to: answer.origin, .failed(answer.expired)) }
    }
}

private func - (left: Instant, right: Span) -> Instant { left + Span(nanoseconds: -right.nanoseconds) }
