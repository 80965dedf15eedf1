internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastLinearizability
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// A run: a whole cluster on one thread, with simulated disks, network, clocks and callers.
///
/// It depends only on the seed: the same seed gives the same run, event by event, on every machine.
public final class Simulation {
    enum Event {
        case frame(Frame)
        case action((Simulation) -> Void)
        /// An action of one process: it waits during a pause, and is dropped if the process has ended.
        case process(host: Int, start: UInt64, (Simulation) -> Void)
        /// Like `process`, but only dropped by the next start: a read may still find damage after a crash.
        case diskRead(host: Int, start: UInt64, (Simulation) -> Void)
    }

    struct Frame {
        var from: Int
        var to: Int
        /// The processes at both ends when the frame was sent.
        var fromStart: UInt64
        var toStart: UInt64
        var generation: UInt64
        var bytes: [UInt8]
    }

    public let seed: UInt64
    let scenario: Scenario
    /// The rules that this run breaks.
    let broken: BrokenRules
    let cluster: UniqueID
    /// The requests that callers send, if not increments and reads of counters.
    let load: EntityLoad?
    let runtime: KindRuntime
    /// Whether the kinds have tags, and callers also send atomic requests.
    let isAtomic: Bool
    /// The run's generator, followed by those of `scenario.faults`.
    private var generators: [RandomGenerator]
    private var currentGenerator = 0
    var now = Instant(nanoseconds: 1_000_000_000)
    var events = EventQueue<Event>()
    var hosts: [SimulatedHost] = []
    var hostOfNode: [NodeID: SimulatedHost] = [:]
    var network: Network
    var callers: [Caller] = []
    var clients: [SimulatedClient] = []
    var readers: [FeedReader] = []
    let readersWanted: Int
    var operatorTasks = OperatorTasks()
    var recovery = SimulatedRecovery()
    var erasures: [Erasure] = []
    /// An entity whose state is wrong on one replica.
    var wrongState: WrongState?
    /// Requests whose execution crashes the process; none in most runs.
    var poisons: [Poison] = []
    var watch: CommitWatch
    var history: [Operation] = []
    /// The history of a run with an application's load.
    var observations: [Observation] = []
    /// The atomic requests with commands that have ended.
    var atomicCalls: [AtomicCall] = []
    /// The idempotency keys that have reached a node.
    var sentKeys: Set<[UInt8]> = []
    /// By the attempt's token, until its response.
    var loggedRetries: [UInt64: LoggedRetry] = [:]
    var phase = Phase.chaos {
        didSet { beginPeriod(after: oldValue) }
    }
    /// The coordinator's last report about the cluster.
    var isSettled = false
    var lastStatus: ClusterStatus?
    var routes = RouteCheck()
    var progress = ProgressCheck()
    var tally: Tally
    var digest: UInt64
    var turns: UInt64 = 0
    /// Pages of events that were compared with the committed log.
    var eventPages = 0
    /// The first violated rule, which ends the run.
    var violation: String?
    /// Receives each line of the trace, if set.
    let trace: ((String) -> Void)?

    enum Phase: Hashable {
        case chaos
        /// After the last fault the load goes on: every shard must serve, and every replica must catch up.
        case catchingUp(since: Instant)
        /// After the load, the cluster must become complete and every caller must get an answer.
        case healing(until: Instant)
        /// All processes were killed again, so that the last reads come from the disks.
        case restarted(until: Instant)
        case over
    }

    /// - Parameters:
    ///   - load: the callers' requests, if not increments and reads of counters.
    ///   - mutation: a rule to break in this run.
    ///   - readers: how many read the kind's feed, 256 at most. The same seed gives another run with readers than
    ///     without.
    ///   - faults: those that the seed chooses from.
    public convenience init(
        seed: UInt64, load: EntityLoad? = nil, mutation: Mutation? = nil, readers: Int = 0,
        faults: [SimulatedFault] = SimulatedFault.allCases, trace: ((String) -> Void)? = nil
    ) {
        self.init(
            seed: seed, nodes: nil, load: load, mutation: mutation, readers: readers, faults: faults, trace: trace)
    }

    /// - Parameter nodes: the size of a large cluster, up to `Limits.nodesMax`; nil lets the seed choose three to seven.
    package init(
        seed: UInt64, nodes: Int?, load: EntityLoad? = nil, isAtomic: Bool = false, mutation: Mutation? = nil,
        readers: Int = 0,
        faults: [SimulatedFault] = SimulatedFault.allCases, trace: ((String) -> Void)? = nil
    ) {
        self.seed = seed
        let load = load ?? mutation?.load
        self.load = load
        self.isAtomic = isAtomic || mutation?.isAtomic == true
        readersWanted = min(max(readers, 0), 256)
        var runtime = load?.runtime ?? KindRuntime(Counter.self)
        watch = CommitWatch(kind: runtime.name)
        self.trace = trace
        digest = seed
        broken = mutation?.broken ?? []
        var scenario = Scenario(
            seed: seed, load: Scenario.Load(load), nodes: nodes, isAtomic: self.isAtomic, faults: faults)
        // With poison, the counter stands for an application's kind.
        runtime.isBuiltIn = load == nil && !scenario.has(.poison)
        self.runtime = runtime
        network = Network(nodes: scenario.nodes)
        scenario.settings.breakRules(broken)
        if scenario.load == .purses, seed.isMultiple(of: 4) {
            // Limits that callers reach.
            scenario.settings.shard.workMax = 2
            scenario.settings.shard.timersMax = 1
        }
        // Mutations keep the settings with which their seeds were found.
        if mutation?.needsLongCopies ?? true, Scenario.hasLongCopies(seed: seed) { scenario.lengthenCopies() }
        if mutation?.needsStuckShards ?? true, Scenario.hasStuckShards(seed: seed) { scenario.refuseEarly() }
        if mutation == nil, seed % 5 == 4 { scenario.trimOnly(runtime.name) }
        if readersWanted > 0, scenario.retainsUnread { scenario.settings.unreadEntriesMax = 1 << 40 }
        cluster = UniqueID(using: &scenario.generator)
        generators = [scenario.generator] + scenario.faults.map(\.generator)
        tally = Tally(faults: scenario.possibleFaults)
        self.scenario = scenario
    }

    /// Runs to the end, or to the first violation.
    public func run() -> RunReport {
        log("seed \(seed): \(scenario.summary)")
        found()
        while violation == nil, phase != .over, let next = events.removeFirst() {
            now = max(now, next.at)
            perform(next.event)
        }
        if violation == nil { checkEnd() }
        // Waiting actions refer to their host.
        for host in hosts { host.inbox = [] }
        return RunReport(
            seed: seed, violation: violation, tally: tally, digest: digest, hosts: hosts.count, turns: turns,
            operations: history.count + observations.count + (load == nil ? atomicCalls.count : 0),
            eventPages: eventPages,
            eventsFollowed: readers.reduce(0) { $0 + $1.events }, committed: watch.logs.joined().count,
            simulated: now - Instant(nanoseconds: 1_000_000_000))
    }

    private func perform(_ event: Event) {
        switch event {
        case .frame(let frame): arrive(frame, event)
        case .action(let action): action(self)
        case .process(let host, let start, let action):
            if hosts[host].starts == start, hosts[host].isRunning, !deferIfPaused(hosts[host], event) { action(self) }
        case .diskRead(let host, let start, let action):
            if hosts[host].starts == start, !deferIfPaused(hosts[host], event) { action(self) }
        }
    }

    // MARK: Chance and time

    /// The generator of the fault that is acting, or else the run's.
    var generator: RandomGenerator {
        get { generators[currentGenerator] }
        set { generators[currentGenerator] = newValue }
    }

    /// Lets `body` draw from the fault's generator, or from the run's if the fault is off.
    func drawing<Value>(for fault: SimulatedFault, _ body: () -> Value) -> Value {
        drawing(from: scenario.faults.firstIndex { $0.fault == fault }.map { $0 + 1 } ?? 0, body)
    }

    private func drawing<Value>(from index: Int, _ body: () -> Value) -> Value {
        let outer = currentGenerator
        currentGenerator = index
        defer { currentGenerator = outer }
        return body()
    }

    func chance(_ count: Int, of total: Int) -> Bool { generator.chance(count, of: total) }

    func pick<Choice>(_ choices: [Choice]) -> Choice? { choices.isEmpty ? nil : generator.pick(choices) }

    /// A random number of milliseconds.
    func span(_ low: Int64, _ high: Int64) -> Span { generator.milliseconds(low, high) }

    func after(_ span: Span, _ action: @escaping (Simulation) -> Void) { post(.action(action), after: span) }

    /// Schedules an action of the host's current process.
    func after(_ span: Span, in host: SimulatedHost, _ action: @escaping (Simulation) -> Void) {
        post(.process(host: host.number, start: host.starts, action), after: span)
    }

    /// Schedules the next step of the fault that is acting. It is dropped once faults are over.
    func continueFault(after span: Span, _ action: @escaping (Simulation) -> Void) {
        after(span) { [index = currentGenerator] run in
            if run.isChaos { run.drawing(from: index) { action(run) } }
        }
    }

    func post(_ event: Event, after span: Span) { events.add(event, at: now + span) }

    /// The correct time. Every run includes the end of a minute, so that timers with a cron expression fire.
    var wallTime: WallTime { WallTime(milliseconds: 1_700_000_036_000 + now.nanoseconds / 1_000_000) }

    func wall(_ host: SimulatedHost) -> WallTime {
        WallTime(milliseconds: wallTime.milliseconds + host.skew.milliseconds)
    }

    var isChaos: Bool { phase == .chaos }

    var isCatchingUp: Bool { if case .catchingUp = phase { true } else { false } }

    // MARK: Trace

    /// Adds numbers that distinguish runs to the digest.
    func mix(_ one: UInt64, _ other: UInt64 = 0) {
        var mixed = (digest ^ one) &* 0xBF58_476D_1CE4_E5B9
        mixed ^= mixed >> 29
        digest = (mixed ^ other) &* 0x94D0_49BB_1331_11EB
    }

    func log(_ line: @autoclosure () -> String) {
        guard let trace else { return }
        let microseconds = now.nanoseconds / 1_000
        let fraction = String(microseconds % 1_000)
        trace("\(microseconds / 1_000).\(String(repeating: "0", count: 3 - fraction.count))\(fraction) \(line())")
    }

    func fail(_ message: String) {
        guard violation == nil else { return }
        violation = message
        log("VIOLATION: \(message)")
    }
}

/// The scheduled events, soonest first. Events at the same time keep the order in which they were scheduled.
///
/// A binary heap.
struct EventQueue<Event> {
    private struct Item {
        var at: Instant
        var order: UInt64
        var event: Event

        func comes(before other: Item) -> Bool { at == other.at ? order < other.order : at < other.at }
    }

    private var items: [Item] = []
    private var order: UInt64 = 0

    mutating func add(_ event: Event, at instant: Instant) {
        order += 1
        items.append(Item(at: instant, order: order, event: event))
        var child = items.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard items[child].comes(before: items[parent]) else { break }
            items.swapAt(child, parent)
            child = parent
        }
    }

    mutating func removeFirst() -> (at: Instant, event: Event)? {
        guard let first = items.first else { return nil }
        let last = items.removeLast()
        if !items.isEmpty {
            items[0] = last
            sink()
        }
        return (first.at, first.event)
    }

    private mutating func sink() {
        var parent = 0
        while true {
            let left = 2 * parent + 1
            guard left < items.count else { return }
            let right = left + 1
            let child = right < items.count && items[right].comes(before: items[left]) ? right : left
            guard items[child].comes(before: items[parent]) else { return }
            items.swapAt(child, parent)
            parent = child
        }
    }
}

extension Dictionary where Key: Comparable {
    /// The values in the order of their keys, as a dictionary's own order differs between processes.
    var sortedValues: [Value] { sorted { $0.key < $1.key }.map(\.value) }
}

extension Entry {
    /// Nil for another type of entry, or a damaged one.
    var decodedRecord: EntryRecord? { type == .record ? try? EntryRecord(encoded: payload) : nil }
}

extension [UInt8] {
    var text: String { String(decoding: self, as: UTF8.self) }
}
