internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// The choices of a seed: the cluster's size, its load, its faults and their rates.
struct Scenario {
    enum Load {
        case counters
        /// An application's entities, which may have mistakes of their own, and timers that outlast a run.
        case application
        /// The only load with two versions of its code.
        case purses

        init(_ load: EntityLoad?) { self = load.map { $0.older == nil ? .application : .purses } ?? .counters }
    }

    /// A fault that is on.
    struct PlannedFault {
        var fault: SimulatedFault
        /// When it strikes, from the beginning of the run.
        var times: [Span]
        var generator: RandomGenerator
    }

    let load: Load
    /// Draws everything that belongs to no fault.
    var generator: RandomGenerator
    var nodes: Int
    var shards: Int
    var callers: Int
    var entities: Int
    /// The replicas of each shard; nil for the default.
    var replication: Int?
    /// How long faults occur, starting with the cluster's founding.
    var chaos: Span
    /// The average time between two faults.
    var gap: Span
    var settings = EngineSettings()
    /// The faults that work with the load.
    var possibleFaults: [SimulatedFault]
    var faults: [PlannedFault] = []

    // How many of 1,000 frames are lost or duplicated.
    var dropped = 0
    var doubled = 0
    /// The longest delay of a frame or a batch.
    var frameDelay: Span = .milliseconds(1)
    var diskDelay: Span = .milliseconds(2)
    /// The longest pause of a caller between two operations.
    var thinkTime: Span = .milliseconds(120)
    /// The percentage of reads.
    var reads = 20
    /// The largest difference between wall clocks.
    var skew: Span = .zero
    /// The zones that machines are in, if any.
    var zones: [String] = []
    /// Whether all nodes crash at the end, so that the last reads come from the disks.
    var endsWithRestart = false

    /// Whether a checkpoint takes so long to read and send that the shard trims several times meanwhile.
    private(set) var hasLongCopies = false

    /// When the operator finalizes a cluster that began with the previous release's format; nil for a new cluster.
    private(set) var finalizedAfter: Span?

    /// Whether unread events are retained, if the feed has readers.
    var retainsUnread = false
    /// The key windows that an operator sets, each after a pause; empty if shards forget no keys in this run.
    var keyWindows: [(pause: Span, seconds: Int64)] = []

    init(
        seed: UInt64, load: Load, nodes large: Int? = nil, isAtomic: Bool = false,
        faults known: [SimulatedFault] = SimulatedFault.allCases
    ) {
        self.load = load
        generator = RandomGenerator(seed: seed, name: "run")
        possibleFaults = known.filter { ($0.definition.load ?? load) == load }
        nodes = generator.pick([3, 3, 3, 4, 4, 5, 5, 6, 7])
        shards = Int.random(in: 1...3, using: &generator)
        callers = Int.random(in: 3...6, using: &generator)
        entities = Int.random(in: 1...4, using: &generator)
        replication = generator.pick([nil, nil, nil, 5, 2])
        chaos = generator.milliseconds(3_000, 5_500)
        gap = generator.milliseconds(150, 900)
        if let large { enlarge(to: large) }
        drawSettings()
        thinkTime = generator.milliseconds(20, 200)
        reads = Int.random(in: 5...45, using: &generator)
        endsWithRestart = Int.random(in: 0..<4, using: &generator) == 0
        retainsUnread = generator.pick([false, true])
        for fault in possibleFaults.sorted(by: { $0.rawValue < $1.rawValue }) { plan(fault, seed: seed) }
        // Atomic requests need every node upgraded, and their checks need every key remembered.
        if isAtomic { return }
        drawKeyWindows(seed: seed)
    }

    /// There are enough shards for all nodes, and faults last longer, as the joins take a part of that time.
    private mutating func enlarge(to count: Int) {
        nodes = count
        shards = Int.random(in: (count + 1) / 2...2 * count, using: &generator)
        callers *= 2
        entities *= 4
        chaos = chaos * 2
    }

    private mutating func drawKeyWindows(seed: UInt64) {
        var own = RandomGenerator(seed: seed, name: "key-windows")
        // Only the callers of counters say when they first sent a key, and a recovery uses indexes again.
        guard load == .counters, !has(.poison), !has(.recovery), own.chance(1, of: 3) else { return }
        settings.shard.memory.keysMin = own.pick([0, 1, 6])
        settings.shard.memory.keysPerBucket = own.pick([1, 3])
        settings.shard.memory.keysFor = own.milliseconds(1, 1_000)
        keyWindows = (0..<3).map { _ in (own.milliseconds(500, 2_500), own.pick([1, 1, 2, 3_600])) }
        settings.shard.memory.chosenKeysFor = settings.shard.memory.keysFor * own.pick([1, 2, 5])
        guard own.chance(1, of: 2) else { return }
        settings.formats = FormatVersion.oldest...FormatVersion.oldest
        finalizedAfter = own.milliseconds(500, 5_000)
    }

    /// With one entry for each round trip, a learner may receive little more than the callers write.
    var copiesSingleEntries: Bool { settings.raft.appendEntriesMax == 1 }

    func has(_ fault: SimulatedFault) -> Bool { faults.contains { $0.fault == fault } }

    var entityIDs: [[UInt8]] { (0..<entities).map { Array("c\($0)".utf8) } }

    var summary: String {
        "\(nodes) nodes, \(shards) shards, \(callers) callers of \(entities) entities, \(chaos.milliseconds) ms, faults: "
            + faults.map(\.fault.rawValue).joined(separator: ", ")
    }

    private mutating func plan(_ fault: SimulatedFault, seed: UInt64) {
        let definition = fault.definition
        var own = RandomGenerator(seed: seed, name: fault.rawValue)
        guard own.chance(definition.percent, of: 100) else { return }
        definition.prepare?(&self, &own)
        var times: [Span] = []
        var time = own.milliseconds(400, 1_200)
        while definition.strike != nil, time < chaos {
            // About ten faults are on. Their actual number must not count, or they would depend on each other.
            if own.chance(1, of: 10) { times.append(time) }
            time = time + own.span(in: gap / 4..<gap * 2)
        }
        faults.append(PlannedFault(fault: fault, times: times, generator: own))
    }

    /// Limits the run's retention to one kind. A run without retention gets it for a kind that does not exist.
    mutating func trimOnly(_ kind: String) {
        settings.retainedEntriesByKind = settings.retainedEntries.map { [kind: $0] } ?? ["absent": 0]
        settings.retainedEntries = nil
    }

    static func hasLongCopies(seed: UInt64) -> Bool { seed % 7 == 6 }

    /// Trims often, and keeps little in memory, so that a replica that falls behind needs a checkpoint.
    mutating func lengthenCopies() {
        // See `compareStatesOften`.
        guard load != .application, !has(.wrongState) else { return }
        hasLongCopies = true
        settings.retainedEntries = settings.retainedEntries ?? 10
        settings.checkpointEntries = 5
        settings.raft.windowBytesMax = 400
        // The delay is for each piece.
        settings.checkpointPieceBytes = 256 << 10
    }

    static func hasStuckShards(seed: UInt64) -> Bool { seed % 3 == 2 }

    /// Lets a shard count as unable to commit before its leader steps down. Few faults last as long as the default.
    mutating func refuseEarly() {
        if load != .application { settings.strandedAfter = .milliseconds(200) }
    }

    mutating func compareStatesOften() {
        settings.comparisonInterval = .milliseconds(400)
        settings.comparisonPatience = .milliseconds(1_500)
        // A state can only be rebuilt from all of its events.
        settings.retainedEntries = nil
    }

    /// Shorter times and smaller tables than in production, so that a short run reaches limits.
    private mutating func drawSettings() {
        settings.requestTimeout = .milliseconds(1_500)
        settings.plan.aliveWithin = .milliseconds(400)
        settings.plan.downAfter = .milliseconds(1_200)
        settings.plan.replaceAfter = .milliseconds(3_000)
        settings.plan.steadyAfter = .milliseconds(300)
        settings.plan.orderPatience = .milliseconds(1_000)
        settings.checkpointEntries = generator.pick([5, 20, 100, 100_000])
        settings.checkpointInterval = .seconds(3)
        settings.shard.cleanEntitiesMax = generator.pick([1, 2, 1_024])
        settings.shard.spareSlotsMax = 0
        // Room for a few entities in each shard.
        if settings.checkpointEntries == 20 { settings.entityMemoryBytes = 2_048 }
        settings.shard.cachedKeysMax = generator.pick([1, 4_096])
        settings.shard.memory.sessionsMax = generator.pick([1, 2, 3, 10_000])
        settings.shard.memory.keysPerBucket = generator.pick([2, 4_096])
        settings.raft.appendEntriesMax = generator.pick([1, 3, 1_024])
        settings.raft.windowBytesMax = generator.pick([0, 400, 1 << 20])
        settings.raft.promotionLagMax = generator.pick([0, 8, 1_024])
        settings.retainedEntries = generator.pick([nil, nil, 0, 10])
        settings.unreadEntriesMax = 0
        settings.checkpointPieceBytes = generator.pick([64, 256 << 10])
        settings.checkpointRowsPerBatch = 2
        settings.checkpointWindowBytes = generator.pick([64, 1 << 20])
        settings.checkpointPatience = .milliseconds(1_000)
        settings.diskPatience = .milliseconds(300)
        settings.impairmentInterval = .milliseconds(200)
        settings.raft.inFlightMessagesMax = generator.pick([1, 64])
        // Few batches of a short run would reach the default.
        if settings.shard.cachedKeysMax == 1 { settings.earlyBatchBytes = 0 }
    }
}

extension RandomGenerator {
    fileprivate init(seed: UInt64, name: String) { self.init(seed: Checksum.xxh64(Array(name.utf8), seed: seed)) }

    mutating func chance(_ count: Int, of total: Int) -> Bool { Int.random(in: 0..<total, using: &self) < count }

    mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[Int.random(in: choices.indices, using: &self)] }

    mutating func milliseconds(_ low: Int64, _ high: Int64) -> Span {
        span(in: .milliseconds(low)..<Span.milliseconds(high))
    }
}
