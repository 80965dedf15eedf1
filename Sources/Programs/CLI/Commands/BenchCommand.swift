import ArgumentParser
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization

struct BenchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Measure a cluster's throughput and latency.",
        discussion: """
            Each caller sends its next request when the last one has completed. By default, random counters are \
            incremented by 1. So that your totals, lists and feeds stay as they are, the kind must have neither entities \
            nor consumers, and the new entities are erased at the end.

            For other entities, give --kind, --command and --payload. In the payload, \(BenchWork.other) stands \
            for another entity's ID and \(BenchWork.number) for a number unique to the request:
              bench --kind account --command transfer --payload '{"to":"\(BenchWork.other)","cents":1}'
            """)

    @Option(number: "The number of concurrent requests. Default: 256.", in: 1...100_000)
    var callers = 256

    @Option(
        number: "The number of entities, which are named bench-0, bench-1 and so on. Default: 1000.", in: 1...10_000_000
    )
    var entities = 1_000

    @Option(help: "How long to run. Default: 10, or no limit with --once.")
    var seconds: Seconds?

    @Option(
        number: "The percentage of requests that are linearizable reads instead of commands. Default: 0.",
        valueName: "percent", in: 0...100)
    var reads = 0

    @Flag(help: "Send one request to each entity, in order, and then stop.")
    var once = false

    @Flag(help: "For a test cluster: run although the kind is in use, and keep the entities.")
    var keep = false

    @Option(help: ArgumentHelp("The entities' kind.", valueName: "name"))
    var kind = Counter.kind

    @Option(help: ArgumentHelp("The command to send.", valueName: "name"))
    var command = "increment"

    @Option(help: ArgumentHelp("The command's fields as a JSON object.", valueName: "json"))
    var payload = #"{"by":1}"#

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        let kinds = Program.current.kinds.map { $0.kind }
        guard kind != Counter.kind || kinds.contains(kind) else {
            throw ValidationError(
                "give --kind, --command and --payload; this program has \(kinds.joined(separator: ", ")).")
        }
        guard reads == 0 || kind == Counter.kind else {
            throw ValidationError("--reads reads counters; leave it out with --kind \(kind).")
        }
    }

    /// A year stands for no limit, and is the most that `--seconds` accepts.
    var duration: Duration { seconds?.duration ?? .seconds(once ? 365 * 86_400 : 10) }

    func run() async throws {
        try await cluster.withCluster { cluster in
            try await cluster.waitForKind(kind, timeout: self.cluster.limit)
            let traces = BenchTraces(kind: kind, acting: LocalOperator(cluster: cluster, timeout: self.cluster.limit))
            if !keep { try await traces.requireUnusedKind() }
            let targets = BenchEntities(count: entities, usesEachOnce: once)
            let load = BenchLoad(
                cluster: cluster, work: BenchWork(kind: kind, name: command, payload: payload), callers: callers,
                entities: targets, duration: duration, reads: reads, requestTimeout: self.cluster.limit)
            let result = await load.run(progress: StandardError.isTerminal || !output.json)
            output.show([result], table: result.table)
            if !keep { try await output.whileWaiting("erasing") { try await traces.erase() } }
            try check(result, targets)
        }
    }

    private func check(_ result: BenchResult, _ targets: BenchEntities) throws {
        if once, targets.unused > 0 {
            StandardError.line("The time limit ended the run before \(targets.unused) of the entities got a request.")
        }
        guard result.operations > 0 else {
            throw CommandFailure(
                .unavailable, "unavailable",
                "no request succeeded: \(result.errorText). `holdfast cluster status` shows what is wrong.")
        }
    }
}

/// A closed loop of callers over a cluster's entities.
private struct BenchLoad: Sendable {
    let cluster: Cluster
    let work: BenchWork
    let callers: Int
    let entities: BenchEntities
    let duration: Duration
    /// Percentage of reads.
    let reads: Int
    let requestTimeout: Duration

    func run(progress showsProgress: Bool) async -> BenchResult {
        let clock = ContinuousClock()
        let tally = BenchTally()
        let start = clock.now
        let end = start + duration
        await withTaskGroup(of: Void.self) { group in
            if showsProgress { group.addTask { await report(tally, from: start, until: end) } }
            await withDiscardingTaskGroup { group in
                let deadline = MonotonicClock().now + duration.span
                for _ in 0..<callers {
                    group.addTask(executorPreference: cluster.executor) {
                        await BenchCaller(self, tally, until: deadline).run()
                    }
                }
            }
            group.cancelAll()
        }
        return BenchResult(tally.collect().total, elapsed: clock.now - start)
    }

    /// One line each second, with the number of answers and the slowest one.
    private func report(
        _ tally: BenchTally, from start: ContinuousClock.Instant, until end: ContinuousClock.Instant
    ) async {
        let clock = ContinuousClock()
        var second = 1
        var last = start
        while start + .seconds(second) <= end {
            guard (try? await clock.sleep(until: start + .seconds(second))) != nil else { return }
            let now = clock.now
            StandardError.line("\(second) s: " + BenchResult(tally.collect().recent, elapsed: now - last).progressLine)
            last = now
            second += 1
        }
    }
}

/// Sends each request from the answer to the last one. A task would take processor time from nodes on the same machine.
///
/// `@unchecked Sendable`: it has one request under way, so one thread at a time uses it.
private final class BenchCaller: @unchecked Sendable {
    private let load: BenchLoad
    private let tally: BenchTally
    private let end: Instant
    private let clock = MonotonicClock()
    /// Cheaper than the system's generator, which calls the kernel each time.
    private var generator = RandomGenerator(seed: UInt64.random(in: .min ... .max))
    private var stopped: CheckedContinuation<Bool, Never>?
    private static let noArguments = Array("{}".utf8)

    init(_ load: BenchLoad, _ tally: BenchTally, until end: Instant) {
        self.load = load
        self.tally = tally
        self.end = end
    }

    func run() async {
        // A pause after each failure, so that a failing cluster is not flooded.
        while await sendUntilFailure() { try? await Task.sleep(for: .milliseconds(10)) }
    }

    /// - Returns: false if the load has ended instead.
    private func sendUntilFailure() async -> Bool {
        await withCheckedContinuation { continuation in
            stopped = continuation
            send(at: clock.now)
        }
    }

    private func send(at began: Instant) {
        guard began < end, let number = load.entities.next(&generator) else { return stop(hasFailed: false) }
        let isRead = load.reads > 0 && Int.random(in: 0..<100, using: &generator) < load.reads
        load.cluster.perform(isRead ? read(number) : command(number), timeout: load.requestTimeout) { [self] response in
            let now = clock.now
            switch response {
            case .committed, .answered: tally.succeeded(isRead: isRead, after: now - began)
            case .refused: tally.failed("refused")
            case .failed(let failure):
                tally.failed(failure.outcome == .unknown ? "outcome-unknown" : failure.failure.code.rawValue)
                return stop(hasFailed: true)
            case .document: tally.failed("unreadable-reply")
            }
            send(at: now)
        }
    }

    private func stop(hasFailed: Bool) { stopped.take()?.resume(returning: hasFailed) }

    private func read(_ number: Int) -> Request {
        .query(
            EntityQuery(
                kind: Counter.kind, entity: load.entities.name(number), name: "balance", payload: Self.noArguments,
                consistency: .linearizable))
    }

    private func command(_ number: Int) -> Request {
        let (work, entities) = (load.work, load.entities)
        let payload = work.payload { entities.name(entities.other(than: number, &generator)) }
        return .command(
            EntityCommand(
                kind: work.kind, entity: entities.name(number), name: work.name, payload: payload, request: nil))
    }
}

/// The command of a load: equal for every entity, except for placeholders.
final class BenchWork: Sendable {
    /// Another entity of the load, chosen at random.
    static let other = "{other}"
    /// Counts from 1: different in each request.
    static let number = "{number}"

    let kind: String
    let name: String
    /// The payload, split at `other`, and each part at `number`.
    private let parts: [[[UInt8]]]
    private let fixed: [UInt8]?
    private let sent = Atomic(0)

    init(kind: String, name: String, payload: String) {
        self.kind = kind
        self.name = name
        parts = payload.split(separator: Self.other, omittingEmptySubsequences: false).map { part in
            part.split(separator: Self.number, omittingEmptySubsequences: false).map { Array($0.utf8) }
        }
        fixed = payload.contains(Self.other) || payload.contains(Self.number) ? nil : Array(payload.utf8)
    }

    /// - Parameter other: returns the name of another entity.
    func payload(other: () -> [UInt8]) -> [UInt8] {
        if let fixed { return fixed }
        let other = other()
        let number = String(sent.add(1, ordering: .relaxed).newValue)
        var payload: [UInt8] = []
        payload.reserveCapacity(64)
        for (index, part) in parts.enumerated() {
            if index > 0 { payload += other }
            for (index, text) in part.enumerated() {
                if index > 0 { payload += number.utf8 }
                payload += text
            }
        }
        return payload
    }
}

/// The entities of a load: `bench-0`, `bench-1` and so on.
private final class BenchEntities: Sendable {
    private let count: Int
    private let usesEachOnce: Bool
    private let used = Atomic(0)
    /// Precomputed, up to a limit.
    private let names: [[UInt8]]
    private static let namesMax = 100_000

    /// - Parameter usesEachOnce: use each once, in order, instead of random ones.
    init(count: Int, usesEachOnce: Bool) {
        self.count = count
        self.usesEachOnce = usesEachOnce
        names = (0..<min(count, Self.namesMax)).map(Self.name)
    }

    /// With `usesEachOnce`, how many have not been used yet.
    var unused: Int { max(0, count - used.load(ordering: .relaxed)) }

    /// The number of the next request's entity; nil if all have been used.
    func next(_ generator: inout RandomGenerator) -> Int? {
        guard usesEachOnce else { return Int.random(in: 0..<count, using: &generator) }
        let number = used.add(1, ordering: .relaxed).oldValue
        return number < count ? number : nil
    }

    /// Another entity, or this one if there is no other.
    func other(than number: Int, _ generator: inout RandomGenerator) -> Int {
        count == 1 ? number : (number + Int.random(in: 1..<count, using: &generator)) % count
    }

    func name(_ number: Int) -> [UInt8] { number < names.count ? names[number] : Self.name(number) }

    private static func name(_ number: Int) -> [UInt8] { Array("\(BenchTraces.prefix)\(number)".utf8) }
}

/// The results of all callers so far.
private final class BenchTally: Sendable {
    struct Counts {
        var latencies = LatencyHistogram()
        var reads = 0
        var errors: [String: Int] = [:]
    }

    private let state = Mutex((total: Counts(), recent: Counts()))

    func succeeded(isRead: Bool, after span: Span) {
        let nanoseconds = UInt64(clamping: span.nanoseconds)
        state.withLock { state in
            if isRead { state.recent.reads += 1 }
            state.recent.latencies.record(nanoseconds)
        }
    }

    func failed(_ code: String) { state.withLock { $0.recent.errors[code, default: 0] += 1 } }

    /// All results, and those since the last call.
    func collect() -> (total: Counts, recent: Counts) {
        state.withLock { state in
            let recent = exchange(&state.recent, with: Counts())
            state.total.latencies.add(recent.latencies)
            state.total.reads += recent.reads
            state.total.errors.merge(recent.errors, uniquingKeysWith: +)
            return (state.total, recent)
        }
    }
}

extension Duration {
    var seconds: Double { Double(components.seconds) + Double(components.attoseconds) * 1e-18 }
}

/// The output of `bench`; the keys are part of the public interface.
private struct BenchResult: Encodable {
    var operations: Int
    var increments: Int
    var reads: Int
    var seconds: Double
    var operationsPerSecond: Double
    var p50: Double
    var p99: Double
    var p999: Double
    var max: Double
    /// By type: `outcome-unknown`, `refused`, or the code of a failure.
    var errors: [String: Int]

    enum CodingKeys: String, CodingKey {
        case operations, increments, reads, seconds
        case operationsPerSecond = "operations_per_second"
        case p50 = "p50_milliseconds"
        case p99 = "p99_milliseconds"
        case p999 = "p999_milliseconds"
        case max = "max_milliseconds"
        case errors
    }

    init(_ counts: BenchTally.Counts, elapsed: Duration) {
        let latencies = counts.latencies
        operations = Int(latencies.count)
        reads = counts.reads
        increments = operations - reads
        seconds = Self.rounded(elapsed.seconds)
        operationsPerSecond = Self.rounded(Double(operations) / elapsed.seconds)
        p50 = Self.milliseconds(latencies.percentile(0.5))
        p99 = Self.milliseconds(latencies.percentile(0.99))
        p999 = Self.milliseconds(latencies.percentile(0.999))
        max = Self.milliseconds(latencies.max)
        errors = counts.errors
    }

    static func milliseconds(_ nanoseconds: UInt64) -> Double { rounded(Double(nanoseconds) / 1e6) }

    /// Rounded to thousandths.
    private static func rounded(_ value: Double) -> Double { (value * 1_000).rounded() / 1_000 }

    var progressLine: String {
        "\(Int(operationsPerSecond)) operations a second, p50 \(p50) ms, p99 \(p99) ms, max \(max) ms"
            + (errors.isEmpty ? "" : ", \(errors.values.reduce(0, +)) errors")
    }

    var errorText: String {
        errors.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }.joined(separator: ", ")
    }

    var table: TextTable {
        var table = TextTable(
            ("OPERATIONS", .right), ("PER SECOND", .right), ("P50 MS", .right), ("P99 MS", .right),
            ("P99.9 MS", .right), ("MAX MS", .right), ("ERRORS", .left))
        table.add(
            "\(operations)", "\(Int(operationsPerSecond.rounded()))", "\(p50)", "\(p99)", "\(p999)", "\(max)",
            errors.isEmpty ? "none" : errorText)
        return table
    }
}

/// Counts of times in nanoseconds, in buckets that are at most 1/64 of their value wide: percentiles to within 1.6 %.
///
/// Nothing is sampled and nothing is dropped; the longest time is exact.
/// The metrics' `Histogram` is too coarse for percentiles: its buckets double.
/// - SeeAlso: Tene, HdrHistogram.
struct LatencyHistogram: Sendable {
    /// Buckets per power of two.
    private static let slices: UInt64 = 64
    private static let slicesBits = 6
    /// Values below `2 * slices` have a bucket each; above, every power of two has `slices`.
    private static let bucketCount = Int(slices) * (64 - slicesBits + 1)

    private var counts = [UInt64](repeating: 0, count: bucketCount)
    private(set) var count: UInt64 = 0
    private(set) var max: UInt64 = 0

    mutating func record(_ nanoseconds: UInt64) {
        counts[Self.bucket(of: nanoseconds)] += 1
        count += 1
        if nanoseconds > max { max = nanoseconds }
    }

    mutating func add(_ other: LatencyHistogram) {
        for bucket in counts.indices { counts[bucket] += other.counts[bucket] }
        count += other.count
        max = Swift.max(max, other.max)
    }

    /// The time within which this share (0…1) of all requests was answered: the upper end of its bucket, at most `max`.
    /// 0 if there are none.
    func percentile(_ share: Double) -> UInt64 {
        guard count > 0 else { return 0 }
        let rank = Swift.max(1, Swift.min(count, UInt64((share * Double(count)).rounded(.up))))
        var seen: UInt64 = 0
        for bucket in counts.indices {
            seen += counts[bucket]
            if seen >= rank { return Swift.min(Self.upperBound(of: bucket), max) }
        }
        return max
    }

    static func bucket(of value: UInt64) -> Int {
        guard value >= 2 * slices else { return Int(value) }
        let shift = 63 - value.leadingZeroBitCount - slicesBits
        // The leading bit of `value >> shift` is `slices` itself.
        return shift << slicesBits + Int(value >> UInt64(shift))
    }

    /// The largest value in a bucket.
    static func upperBound(of bucket: Int) -> UInt64 {
        guard bucket >= 2 * Int(slices) else { return UInt64(bucket) }
        let shift = UInt64(bucket >> slicesBits) - 1
        let slice = UInt64(bucket & (Int(slices) - 1)) + slices
        return (slice << shift) + ((1 << shift) - 1)
    }
}
