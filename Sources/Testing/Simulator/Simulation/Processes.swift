internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// A machine: a disk, and the process that currently runs on it, if any.
final class SimulatedHost {
    let number: Int
    var disk: SimulatedDisk
    var engine: Engine?
    var zone: String?
    /// Counts processes, to recognize events that were meant for an earlier one.
    var starts: UInt64 = 0
    /// Different for each process.
    var process: UniqueID
    /// The batches that are not durable yet, the oldest first.
    var writing: [WriteBatch] = []
    /// The last entry of the directory's log when the process started.
    var directoryEnd: Entry?
    /// The nodes that the engine wants connections to.
    var peers: [NodeID] = []
    /// When the process last contacted its seeds.
    var seedsAsked = Instant.zero

    /// Whether a turn for waiting requests is scheduled.
    var isProceeding = false

    // MARK: Faults
    var isPaused = false
    /// Events that arrived during a pause, in order.
    var inbox: [Simulation.Event] = []
    /// Whether it runs an earlier version of the program.
    var runsOlderCode = false
    /// The error of the wall clock.
    var skew: Span = .zero
    var nextWriteFails = false
    /// The request that crashes the process at the end of this turn.
    var fatalExecution: LastExecution?
    /// The contents of the folder's execution file, for the next process.
    var lastExecution: LastExecution?
    /// The requests that processes of this machine have refused.
    var refused: Set<UInt64> = []
    /// Whether free space is below the reserve.
    var isFull = false
    /// The ends of the logs when the process learned that the disk was full.
    var fullFloor: [GroupID: LogIndex]?
    /// Until then, another process locks the file.
    var stuckUntil = Instant.zero
    /// Whether the file is damaged or an old copy, so that the machine must be replaced.
    var isDamaged = false
    /// Whether it has left the cluster permanently.
    var isGone = false
    /// Whether its disk may have entries that a recovery gave up.
    var isLost = false
    /// The lineage of its last process.
    var lineage: [NodeID] = []
    /// The disk's contents before it was damaged or replaced by a copy, which other nodes may rely on.
    var diskBeforeDamage: SimulatedDisk?
    /// A copy of the disk from before an earlier start.
    var image: SimulatedDisk?
    /// The furthest log end of each group whose replica the node gave up.
    var givenUp: [GroupID: LogPosition] = [:]
    /// What a power cut would leave of the disk, for mutations that let the process continue after a failed flush.
    var flushed: SimulatedDisk?

    // MARK: What the checks have seen
    var seen: [Seen] = []

    struct Seen {
        var incarnation: UInt64 = 0
        var term = Term.zero
        var role = Role.follower
        var commit = LogIndex.zero
        var lastIndex = LogIndex.zero
        var configurationIndex = LogIndex.zero
        var isQuiescent = false
        /// A leader's voters at the end of the last turn.
        var voters: [NodeID] = []
    }

    init(number: Int, disk: SimulatedDisk, process: UniqueID) {
        self.number = number
        self.process = process
        self.disk = disk
    }

    var node: NodeID? { disk.identity.node }
    /// The node's number, for messages.
    var name: String { node?.description ?? "?" }
    var isRunning: Bool { engine != nil }
    var isResponsive: Bool { isRunning && !isPaused }

    func freeSpace() {
        isFull = false
        fullFloor = nil
    }
}

/// Starts, crashes, stops and pauses processes.
extension Simulation {
    func addHost() -> SimulatedHost {
        let disk = SimulatedDisk(file: UniqueID(using: &generator))
        let host = SimulatedHost(number: hosts.count, disk: disk, process: UniqueID(using: &generator))
        if scenario.skew > .zero {
            host.skew = drawing(for: .clockJump) { generator.span(in: Span.zero..<scenario.skew) }
        }
        host.zone = drawing(for: .zones) { pick(scenario.zones) }
        hosts.append(host)
        return host
    }

    func address(of host: SimulatedHost) -> NodeAddress {
        do throws(DirectoryRefusal) { return try NodeAddress("host:\(7_400 + host.number)") } catch {
            // A name and a number from 7400 on.
            preconditionFailure("\(error)")
        }
    }

    /// Opens the disk and starts a process on it. `introduce` gives the process its role in the cluster.
    func boot(_ host: SimulatedHost, node: NodeID, _ introduce: (Engine) -> Void) {
        host.disk.forgetParts()
        guard let recovered = host.disk.recovered(isVerified: verifiesChecksums) else { return damaged(host) }
        host.starts += 1
        host.disk.identity.starts.begin(host.process)
        host.seen = []
        host.directoryEnd = host.disk.groups[.directory]?.entries.last
        host.writing = []
        host.fullFloor = nil
        if load?.older != nil { host.runsOlderCode = isChaos && chance(1, of: 2) }
        hostOfNode[node] = host
        var settings = scenario.settings
        settings.zone = host.zone
        let engine = Engine(
            recovery: Recovery(
                identity: host.disk.identity, peers: host.disk.peers.sortedValues, groups: recovered,
                tombstones: host.disk.tombstones.sortedValues),
            cluster: cluster, node: node, runtimes: runtimes(of: host),
            settings: settings, seed: generator.next(), now: now, wall: wall(host),
            recorder: poisons.isEmpty ? nil : PoisonRecorder(host), lastExecution: host.lastExecution)
        var sweeping = RandomGenerator(seed: ~seed)
        if sweeping.next() % 3 == 0 { engine.actAsLargeNode() }
        host.fatalExecution = nil
        host.engine = engine
        host.isProceeding = false
        // A node cannot know that a remote client has given up on an attempt, so such late copies must be covered too.
        if host.number.isMultiple(of: 2) { engine.isAwaited = { [unowned self] in isAwaited($0) } }
        if scenario.has(.busy) {
            engine.isTurnOver = { [unowned self] in isChaos && drawing(for: .busy) { chance(1, of: 4) } }
        }
        log("node \(node) starts (\(host.disk.identity.starts.count))")
        introduce(engine)
        flush(host, engine)
        let phase = generator.span(in: Span(nanoseconds: 1_000)..<scenario.settings.tickInterval)
        scheduleTick(of: host, after: phase)
    }

    /// The kinds that the host's program runs.
    private func runtimes(of host: SimulatedHost) -> [KindRuntime] {
        guard host.runsOlderCode, let older = load?.older else {
            return (isChaos ? load?.interim : nil).map { [$0] } ?? allRuntimes
        }
        guard scenario.has(.unknownKind) else { return [older] }
        tally.note(.unknownKind)
        return []
    }

    func restart(_ host: SimulatedHost, after span: Span) { after(span) { $0.restart(host) } }

    private func restart(_ host: SimulatedHost) {
        guard !host.isRunning, !host.isGone else { return }
        // It has started, and is waiting to be accepted.
        guard !operatorTasks.open.contains(where: { $0.goal == .join(host: host.number) }) else { return }
        host.process = UniqueID(using: &generator)
        // A node that crashed before it stored its identity joins again with the same file.
        guard let node = host.node else { return operatorTasks.ask(.join(host: host.number)) }
        boot(host, node: node) { $0.announceStart(address: address(of: host)) }
    }

    /// Ends the process without warning. Data that was not flushed may be kept or lost.
    ///
    /// - Parameter isNoticed: whether its connections close at once, as for a crashed process; they do not if the
    ///   machine fails.
    func crash(_ host: SimulatedHost, isNoticed: Bool, because reason: String) {
        guard host.isRunning else { return }
        log("node \(host.name) crashes: \(reason)")
        // The disk keeps the oldest batches, or none.
        var isLosing = false
        for batch in host.writing {
            if broken.contains(.reportBeforeFlush) {
                tally.note(.lostWrite)
            } else if broken.contains(.keepTornBatch) {
                // Any part of the batch may have been written.
                for operation in batch.operations where chance(1, of: 2) { _ = host.disk.perform([operation]) }
            } else if !isLosing, drawing(for: .lostWrite, { chance(1, of: 2) }) {
                perform(batch, on: host)
            } else {
                isLosing = true
                tally.note(.lostWrite)
                if batch.hasPromises { tally.note(hazard: .durableFirst) }
            }
        }
        if let flushed = host.flushed {
            let identity = host.disk.identity
            host.disk = flushed
            host.disk.identity = identity
            host.flushed = nil
        }
        stop(host, isNoticed: isNoticed)
    }

    private func stop(_ host: SimulatedHost, isNoticed: Bool) {
        host.lineage = host.engine?.lineage ?? host.lineage
        host.engine = nil
        host.writing = []
        host.isPaused = false
        host.inbox = []
        host.peers = []
        host.nextWriteFails = false
        for other in hosts where other !== host {
            disconnect(host, other, within: isNoticed ? .milliseconds(2) : .seconds(3))
        }
        lostConnection(to: host)
    }

    /// The process stops on its own, because of its file or the cluster. It is not restarted.
    func end(_ host: SimulatedHost, _ reason: String) {
        log("node \(host.name) ends: \(reason)")
        stop(host, isNoticed: true)
        // Its join was on the remaining side of a recovery, under the number of a lost node. It has no data yet; see
        // "Known gaps" in docs/internals/testing.md.
        let hasLostNumber = hosts.contains { $0 !== host && $0.isLost && $0.node == host.node }
        guard !host.isDamaged, !(hasLostNumber && host.disk.groups.values.allSatisfy(\.entries.isEmpty)) else {
            return replace(host)
        }
        fail("node \(host.name), whose file is sound, was refused: \(reason)")
    }

    /// The engine cannot continue, which is only correct if its node was removed or its file is the wrong one.
    func stopped(_ host: SimulatedHost, _ fault: String) {
        if watch.isRemoved(host.node) {
            log("node \(host.name) ends: \(fault)")
            stop(host, isNoticed: true)
            host.isGone = true
            return
        }
        guard host.isDamaged else { return fail("node \(host.name) stops: \(fault)") }
        end(host, fault)
    }

    /// The journal has found damage, so the process ends and the machine must be replaced.
    func damaged(_ host: SimulatedHost) {
        tally.note(hazard: .silentCorruption)
        end(host, "its journal is damaged")
    }

    /// Verifies the journal, like `journal verify`.
    func verify(_ host: SimulatedHost) {
        guard !host.isGone, verifiesChecksums, !host.disk.groups.values.allSatisfy(\.isSound) else { return }
        crash(host, isNoticed: true, because: "its journal is damaged")
        damaged(host)
    }

    func resume(_ host: SimulatedHost) {
        guard host.isPaused, host.isRunning else { return }
        host.isPaused = false
        probeForStaleReads(host)
        log("node \(host.name) goes on")
        let inbox = host.inbox
        host.inbox = []
        // Timers and sockets are both ready, in either order.
        let ticksFirst = chance(1, of: 2)
        if ticksFirst { scheduleTick(of: host, after: .zero) }
        // Its sockets may be read in any order.
        let delays = hosts.map { _ in span(0, 4) }
        for event in inbox {
            guard case .frame(let frame) = event else {
                events.add(event, at: now)
                continue
            }
            events.add(event, at: network[hosts[frame.from], host].inOrder(now + delays[frame.from]))
        }
        if !ticksFirst { scheduleTick(of: host, after: .zero) }
    }
}

extension WriteBatch {
    /// Whether other nodes may rely on its contents once they are durable.
    var hasPromises: Bool {
        operations.contains { operation in
            switch operation {
            case .append, .hardState: true
            default: false
            }
        }
    }
}
