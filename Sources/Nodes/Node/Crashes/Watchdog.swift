internal import CHoldfastFork
internal import HoldfastPrimitives
internal import Logging
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Checks on a thread of its own whether the node's loop makes progress, and ends the process if an application's code
/// blocks it.
///
/// A process stuck in a query owns its shards and answers nobody. After its end, others take over, and `ExecutionFile`
/// names the query. The watchdog counts the loop thread's processor time within one execution, because a paused process
/// or an overloaded machine uses none. Code that waits without using the processor gets more time, counted only while
/// this thread itself runs on time.
final class Watchdog: Sendable {
    struct Limits: Sendable {
        /// The processor time of one execution.
        var processor: Duration = .seconds(5)
        /// How long one execution may neither end nor use the processor.
        var idle: Duration = .seconds(20)
        /// After this long without progress, the node reports that it is not alive.
        var silence: Duration = .seconds(5)
    }

    private let limits: Limits
    private let beats = Atomic<UInt64>(0)
    /// The loop thread's processor clock; -1 if unknown or not supported.
    private let clock = Atomic<Int>(-1)
    /// How long the loop has made no progress, in nanoseconds.
    private let stillness = Atomic<UInt64>(0)
    private let isStopped = Atomic<Bool>(false)
    private let recorder = Mutex<ExecutionFileAddress?>(nil)
    private let logger: Logger

    private static let stepMilliseconds: UInt32 = 250
    /// If this thread was woken later than this, it did not run itself, and its measurement does not count.
    private static let lateNanoseconds: UInt64 = 1_000_000_000

    init(limits: Limits, logger: Logger) {
        self.limits = limits
        self.logger = logger
    }

    /// Call it on the loop's thread, before anything is executed.
    func start(_ recorder: ExecutionFile?) {
        clock.store(Int(holdfast_thread_clock()), ordering: .releasing)
        self.recorder.withLock { $0 = recorder.map { ExecutionFileAddress($0) } }
        BlockingThread.run("holdfast-watchdog") { [self] in watch() }
    }

    /// The loop has made a turn.
    func beat() { beats.wrappingAdd(1, ordering: .relaxed) }

    func stop() { isStopped.store(true, ordering: .releasing) }

    /// Whether the loop has made no turn for longer than a healthy one does.
    var isStill: Bool { stillness.load(ordering: .relaxed) >= limits.silence.nanoseconds }

    private func watch() {
        var seen = beats.load(ordering: .relaxed)
        var count: UInt64 = 0
        var (started, used): (UInt64, UInt64) = (0, 0)
        var idle: UInt64 = 0
        var isLogged = false
        var woken = holdfast_monotonic_nanoseconds()
        while !isStopped.load(ordering: .acquiring) {
            holdfast_sleep_milliseconds(Self.stepMilliseconds)
            let now = holdfast_monotonic_nanoseconds()
            let passed = now &- woken
            woken = now
            let beat = beats.load(ordering: .relaxed)
            let (step, current) = recorder.withLock { $0.map { ($0.step, $0.count) } } ?? (0, 0)
            let processor = processorTime
            guard beat == seen, passed < Self.lateNanoseconds else {
                seen = beat
                count = current
                started = processor
                used = processor
                idle = 0
                isLogged = false
                stillness.store(0, ordering: .relaxed)
                continue
            }
            let still = stillness.load(ordering: .relaxed) + passed
            stillness.store(still, ordering: .relaxed)
            if current != count {
                count = current
                started = processor
                used = processor
                idle = 0
            }
            idle = processor > used + passed / 10 ? 0 : idle + passed
            used = processor
            if step != 0, processor - started >= limits.processor.nanoseconds {
                holdfast_abort(
                    "an entity's code has not returned, and has blocked the node's loop for all of its processor time limit"
                )
            }
            if step != 0, idle >= limits.idle.nanoseconds {
                holdfast_abort(
                    "an entity's code has not returned, and blocks the node's loop without using the processor")
            }
            if still >= limits.silence.nanoseconds, !isLogged {
                isLogged = true
                logger.error("the node's loop stands still", metadata: ["seconds": "\(still / 1_000_000_000)"])
            }
        }
    }

    private var processorTime: UInt64 {
        let clock = clock.load(ordering: .acquiring)
        return clock == -1 ? 0 : holdfast_clock_nanoseconds(Int32(clock))
    }
}

/// The address of an execution file, which it keeps alive. The watchdog reads the page's first bytes atomically.
private struct ExecutionFileAddress: @unchecked Sendable {
    private let recorder: ExecutionFile
    init(_ recorder: ExecutionFile) { self.recorder = recorder }
    var step: UInt8 { holdfast_execution_step(recorder.address) }
    var count: UInt64 { holdfast_execution_count(recorder.address) }
}

extension Duration {
    fileprivate var nanoseconds: UInt64 { UInt64(clamping: span.nanoseconds) }
}

/// How this process ends after a trap, and if it does not stop in time.
package enum ProcessTraps {
    /// From now on a trap writes a message and ends the process at once. The backtracer of a Swift toolchain would keep
    /// its sockets and locks for seconds, while its peers wait for a time-out. For programs that Holdfast controls from
    /// the start; a node in another program does this only for traps on its own loop.
    ///
    /// Also works for process 1 of a container, which ignores signals by default.
    package static func takeOver() {
        holdfast_catch_traps(1)
        holdfast_end_by_signals()
    }

    /// Ends the process with exit code 128 + `signal` if it still runs after `limit`, or after `stillLimit` if
    /// `isStill` reports no progress. On a thread of its own, in case all others are blocked.
    package static func end(
        bySignal signal: Int32, after limit: Duration, orAfter stillLimit: Duration,
        if isStill: @escaping @Sendable () -> Bool
    ) {
        BlockingThread.run("holdfast-end") {
            let clock = ContinuousClock()
            let begun = clock.now
            while clock.now - begun < limit {
                holdfast_sleep_milliseconds(100)
                if clock.now - begun >= stillLimit, isStill() { break }
            }
            holdfast_write_crash_report("the node did not stop in time and ends without handing over")
            _exit(128 + signal)
        }
    }
}
