internal import HoldfastPrimitives
internal import HoldfastRaft

/// Limits of the exhaustive check.
public struct ExhaustiveBounds: Sendable {
    public var commands = 2
    public var crashes = 1
    public var cuts = 1
    /// How many timers may fire.
    public var timeouts = 2
    /// Steps from the beginning.
    public var depth = 9
    /// The most states to visit.
    public var statesMax = 1_000_000
    var settings = RaftSettings()

    /// - Parameter mutation: a rule to break.
    public init(mutation: Mutation? = nil) { settings.broken = mutation?.broken ?? [] }
}

/// Visits every state of a small group within limits, breadth first: three nodes, a few commands, a crash at any point,
/// a partition at any point.
///
/// Begins when node 1 has just been elected. Uses the production core; states that continue in the same way are visited
/// once.
public struct ExhaustiveCheck: Sendable {
    /// States visited, by their distance from the beginning.
    public private(set) var levels: [Int] = []
    /// Steps taken, including those into known states.
    public private(set) var steps = 0
    /// States in which something was committed.
    public private(set) var committing = 0
    /// States that saw leaders of several terms.
    public private(set) var reelecting = 0
    /// Whether every state within the depth was visited.
    public private(set) var isComplete = true
    public private(set) var violation: String?
    private let bounds: ExhaustiveBounds

    public var states: Int { levels.reduce(0, +) }

    public init(_ bounds: ExhaustiveBounds = ExhaustiveBounds()) { self.bounds = bounds }

    public mutating func run() {
        var frontier = [(world: Self.elected(bounds), path: [String]())]
        var known: Set<UInt64> = [frontier[0].world.fingerprint()]
        levels = [1]
        while violation == nil, !frontier.isEmpty, levels.count <= bounds.depth {
            var next: [(world: SmallWorld, path: [String])] = []
            for (world, path) in frontier {
                for step in world.steps() { visit(world, path, step, &known, &next) }
                if known.count >= bounds.statesMax {
                    isComplete = false
                    break
                }
            }
            levels.append(next.count)
            if !isComplete { return }
            frontier = next
        }
    }

    private mutating func visit(
        _ world: SmallWorld, _ path: [String], _ step: SmallWorld.Transition, _ known: inout Set<UInt64>,
        _ next: inout [(world: SmallWorld, path: [String])]
    ) {
        for losesWrites in world.crashesLeft > 0 && step.runsCode ? [false, true] : [false] {
            var successor = world
            successor.perform(step, losesWrites: losesWrites)
            steps += 1
            let route = path + ["\(step)\(losesWrites ? ", and dies in it" : "")"]
            if let problem = successor.problem, violation == nil {
                violation = problem + "\n" + route.joined(separator: "\n")
            }
            guard known.insert(successor.fingerprint()).inserted else { continue }
            if !successor.committed.isEmpty { committing += 1 }
            if successor.leaders.count > 1 { reelecting += 1 }
            next.append((successor, route))
        }
    }

    /// The state after node 1 was elected with the vote of node 2. Its first entry is on its way.
    private static func elected(_ bounds: ExhaustiveBounds) -> SmallWorld {
        var world = SmallWorld(bounds)
        let timeouts = world.timeoutsLeft
        world.perform(.timeout(0), losesWrites: false)
        while world.nodes[0].raft.role != .leader {
            guard let envelope = world.envelopes.first(where: { $0.from != 2 && $0.to != 2 }) else { return world }
            world.perform(.deliver(envelope), losesWrites: false)
        }
        world.timeoutsLeft = timeouts
        return world
    }
}

extension SmallWorld.Transition {
    /// Whether a node's code runs in it.
    var runsCode: Bool {
        switch self {
        case .deliver, .timeout, .command: true
        case .crash, .cut, .heal: false
        }
    }
}

/// A state of the exhaustive check: three nodes of a group, their disks, and the messages on their way.
///
/// Each node's clock moves only when its own timer fires, so that timers fire in every order.
struct SmallWorld {
    struct Node {
        var raft: RaftGroup
        var clock = Instant.zero
        // The disk.
        var term = Term.zero
        var vote: NodeID?
        var entries: [Entry] = []
    }

    struct Envelope: Hashable {
        var from: Int
        var to: Int
        var message: Message
    }

    static let size = 3
    static let group = GroupID(1)

    var nodes: [Node]
    /// Messages on their way, without order or duplicates.
    var envelopes: [Envelope] = []
    /// The node that a partition separates from the others.
    var isolated: Int?
    var commandsLeft: Int
    var crashesLeft: Int
    var partitionsLeft: Int
    var timeoutsLeft: Int
    /// The checksums of all committed entries, in order.
    var committed: [UInt64] = []
    /// The leader of each term.
    var leaders: [(term: Term, node: Int)] = []
    /// The first violated rule.
    var problem: String?

    init(_ bounds: ExhaustiveBounds) {
        commandsLeft = bounds.commands
        crashesLeft = bounds.crashes
        partitionsLeft = bounds.cuts
        timeoutsLeft = bounds.timeouts
        nodes = (0..<Self.size).map { Node(raft: Self.start($0, .newborn(Self.configuration), bounds.settings)) }
    }

    private static let configuration = Configuration(voters: (1...size).map { NodeID(UInt32($0)) })

    private static func start(_ number: Int, _ restored: RestoredLog, _ settings: RaftSettings) -> RaftGroup {
        RaftGroup(
            group: group, node: NodeID(UInt32(number + 1)), restored: restored, settings: settings,
            seed: UInt64(number + 1), now: .zero)
    }

    // MARK: Steps

    enum Transition: Hashable {
        case deliver(Envelope)
        /// A node's timer fires.
        case timeout(Int)
        case command(Int)
        /// The process crashes and restarts. The previous step decides whether its last write is lost.
        case crash(Int)
        case cut(Int)
        case heal
    }

    /// All possible next steps.
    func steps() -> [Transition] {
        var steps: [Transition] = envelopes.filter { $0.from != isolated && $0.to != isolated }.map(Transition.deliver)
        for number in nodes.indices {
            let raft = nodes[number].raft
            if timeoutsLeft > 0, raft.deadline != .distantFuture { steps.append(.timeout(number)) }
            if commandsLeft > 0, raft.role == .leader { steps.append(.command(number)) }
            if crashesLeft > 0 { steps.append(.crash(number)) }
            if partitionsLeft > 0, isolated == nil { steps.append(.cut(number)) }
        }
        if isolated != nil { steps.append(.heal) }
        return steps
    }

    /// Performs a step. With `losesWrites`, the process crashes during it: messages that need no flush are sent, and
    /// nothing is flushed.
    mutating func perform(_ step: Transition, losesWrites: Bool) {
        switch step {
        case .cut(let number):
            partitionsLeft -= 1
            isolated = number
        case .heal: isolated = nil
        case .crash(let number):
            crashesLeft -= 1
            restart(number)
        case .deliver(let envelope):
            envelopes.removeAll { $0 == envelope }
            run(envelope.to, losesWrites) { raft, clock, outputs in
                raft.receive(envelope.message, from: NodeID(UInt32(envelope.from + 1)), now: clock, into: &outputs)
            }
        case .timeout(let number):
            timeoutsLeft -= 1
            nodes[number].clock = max(nodes[number].clock, nodes[number].raft.deadline)
            run(number, losesWrites) { raft, clock, outputs in raft.tick(now: clock, into: &outputs) }
        case .command(let number):
            commandsLeft -= 1
            let payload = [UInt8(commandsLeft)]
            run(number, losesWrites) { raft, _, outputs in _ = raft.propose(.record, payload, into: &outputs) }
        }
    }

    private mutating func run(
        _ number: Int, _ losesWrites: Bool, _ body: (inout RaftGroup, Instant, inout Outputs) -> Void
    ) {
        var outputs = Outputs()
        let clock = nodes[number].clock
        body(&nodes[number].raft, clock, &outputs)
        nodes[number].raft.replicate(now: clock, into: &outputs)
        var isFlushed = false
        while true {
            check(number, outputs)
            post(outputs.messages, from: number)
            if losesWrites {
                crashesLeft -= 1
                return restart(number)
            }
            guard !isFlushed || outputs.hardStateChanged || outputs.truncateFrom != nil || !outputs.entries.isEmpty
            else { return }
            isFlushed = true
            flush(number, outputs)
            post(outputs.durableMessages, from: number)
            let sequence = nodes[number].raft.persistencePoint
            outputs.reset()
            nodes[number].raft.persisted(sequence, now: clock, into: &outputs)
            nodes[number].raft.replicate(now: clock, into: &outputs)
        }
    }

    private mutating func flush(_ number: Int, _ outputs: Outputs) {
        if outputs.hardStateChanged {
            nodes[number].term = nodes[number].raft.term
            nodes[number].vote = nodes[number].raft.vote
        }
        if let from = outputs.truncateFrom {
            nodes[number].entries.removeLast(nodes[number].entries.count - Int(from.rawValue) + 1)
        }
        nodes[number].entries += outputs.entries
    }

    private mutating func post(_ messages: [Outputs.Addressed], from: Int) {
        for addressed in messages {
            let envelope = Envelope(from: from, to: Int(addressed.to.rawValue) - 1, message: addressed.message)
            if !envelopes.contains(envelope) { envelopes.append(envelope) }
        }
    }

    private mutating func restart(_ number: Int) {
        let node = nodes[number]
        let restored = RestoredLog(
            term: node.term, vote: node.vote, base: .origin(Self.configuration), entries: node.entries, commit: .zero,
            firstAvailable: LogIndex(1))
        nodes[number].raft = Self.start(number, restored, node.raft.settings)
        nodes[number].clock = .zero
        // Messages to the crashed process are lost with its connections.
        envelopes.removeAll { $0.to == number }
    }

    // MARK: Rules and fingerprints

    private mutating func check(_ number: Int, _ outputs: Outputs) {
        let raft = nodes[number].raft
        if let fault = outputs.fault { problem = "node \(number + 1) stops: \(fault)" }
        if raft.role == .leader { lead(raft.term, number) }
        guard raft.commit.rawValue > 0 else { return }
        for index in 1...raft.commit.rawValue {
            guard let checksum = raft.checksum(at: LogIndex(index)) else { continue }
            if index <= committed.count {
                if committed[Int(index) - 1] != checksum {
                    problem = "node \(number + 1) commits another entry \(index)"
                }
            } else {
                let holders = nodes.count {
                    $0.entries.count >= index && $0.entries[Int(index) - 1].checksum == checksum
                }
                if holders <= Self.size / 2 { problem = "entry \(index) is committed and on \(holders) disks" }
                committed.append(checksum)
            }
        }
    }

    private mutating func lead(_ term: Term, _ number: Int) {
        if let known = leaders.first(where: { $0.term == term }) {
            if known.node != number { problem = "nodes \(known.node + 1) and \(number + 1) both lead in term \(term)" }
        } else {
            leaders.append((term, number))
        }
    }

    /// Equal for states that continue in the same way.
    func fingerprint() -> UInt64 {
        var numbers: [UInt64] = [
            UInt64(isolated ?? 9), UInt64(commandsLeft), UInt64(crashesLeft), UInt64(partitionsLeft),
            UInt64(timeoutsLeft),
        ]
        for node in nodes {
            node.raft.fingerprint(into: &numbers)
            numbers += [node.term.rawValue, UInt64(node.vote?.rawValue ?? 0), UInt64(node.entries.count)]
            numbers.append(node.entries.last?.checksum ?? 0)
        }
        numbers += committed
        for leader in leaders.sorted(by: { $0.term < $1.term }) {
            numbers += [leader.term.rawValue, UInt64(leader.node)]
        }
        // Their order does not matter, so they are summed up.
        numbers.append(envelopes.reduce(0) { $0 &+ $1.fingerprint })
        return numbers.withUnsafeBytes { Checksum.xxh64($0, seed: 0) }
    }
}

extension SmallWorld.Envelope {
    var fingerprint: UInt64 {
        var numbers = [UInt64(from), UInt64(to), message.term.rawValue]
        switch message {
        case .voteRequest(let request):
            numbers += [
                1, request.lastIndex.rawValue, request.lastTerm.rawValue, request.isPreVote ? 1 : 0,
                request.isTransfer ? 1 : 0,
            ]
        case .voteResponse(let response): numbers += [2, response.isGranted ? 1 : 0, response.isPreVote ? 1 : 0]
        case .append(let request):
            numbers += [
                3, request.previousIndex.rawValue, request.previousTerm.rawValue, request.commit.rawValue,
                request.round,
            ]
            numbers += request.entries.map(\.checksum)
        case .appendResponse(let response):
            switch response.result {
            case .matching(let index): numbers += [4, index.rawValue, response.round]
            case .diverging(let probe, let term, let previous):
                numbers += [5, probe.rawValue, term.rawValue, previous.rawValue, response.round]
            }
        case .heartbeat(let heartbeat):
            numbers += [6, heartbeat.commit.rawValue, heartbeat.round, heartbeat.isQuiescent ? 1 : 0]
        case .heartbeatResponse(let response): numbers += [7, response.round]
        case .snapshot(let offer): numbers += [8, offer.snapshot.index.rawValue, offer.snapshot.checksum]
        case .timeoutNow: numbers.append(9)
        }
        return numbers.withUnsafeBytes { Checksum.xxh64($0, seed: 0) }
    }
}
