import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastLedger
import HoldfastPrimitives
import HoldfastShards
import Synchronization
import TestSupport
import Testing

@testable import HoldfastNode

@Suite(.queued) struct ForkedTrialTests {
    /// Only processor time counts, however small the fork's share of a core is.
    private static let patient = ForkedTrial.Limits(
        silenceMilliseconds: .max, timeoutMilliseconds: Int32(hangLimit / .milliseconds(1)))

    /// Blocks, because Linux kills the fork when the thread that made it ends, as an idle thread of the pool does.
    private func dryRun(_ count: Int, _ limits: ForkedTrial.Limits = patient, _ body: @escaping (Int) -> Void)
        -> TrialEnd?
    {
        let result = Mutex<TrialEnd?>(nil)
        ForkedTrial.run(count, limits: limits, body) { end, _ in result.withLock { $0 = end } }
        block("the end of the fork") { result.withLock { $0 != nil } }
        return result.withLock { $0 }
    }

    @Test func `a crash in the fork spares this process, and is reported with its position`() {
        #expect(dryRun(5) { number in if number == 3 { raise(SIGTRAP) } } == .ended(after: 3, isProof: true))
    }

    @Test func `forks take a twentieth of the time, and a pause during one does not postpone the next for long`() {
        var budget = ForkBudget()
        let start = Instant(nanoseconds: 1_000)
        #expect(budget.delay(now: start) == nil)
        budget.forked(from: start, to: start + .milliseconds(10))
        #expect(budget.delay(now: start + .milliseconds(150)) == .milliseconds(50))
        #expect(budget.delay(now: start + .milliseconds(200)) == nil)
        budget.forked(from: start, to: start + .seconds(60))
        #expect(budget.delay(now: start + .seconds(62)) == nil)
    }

    @Test func `a kind is built in because of its type, not its name`() {
        struct OwnLedger: Entity {
            static let kind = Ledger.kind
            static let commands: Commands<Self> = [:]
            func apply(_: Never) {}
        }
        let runtimes = KindRuntime.withForms([Counter.self, Ledger.self, OwnLedger.self])
        #expect(runtimes.map(\.isBuiltIn) == [true, true, false])
    }

    @Test func `changes in the fork do not affect this process`() {
        final class Box { var value = 0 }
        let box = Box()
        #expect(dryRun(300) { _ in box.value += 1 } == .survived)
        #expect(box.value == 0)
    }

    @Test func `work that exhausts its processor time is proven to loop`() {
        var limits = Self.patient
        limits.cpuSeconds = 1
        // In a fork, the thread sanitizer delivers a signal only at an atomic operation.
        let looping = Atomic(1)
        let end = dryRun(3, limits) { number in while number == looping.load(ordering: .relaxed) {} }
        #expect(end == .ended(after: 1, isProof: true))
    }

    @Test func `slow work in a batch ends the fork early, and proves nothing`() {
        var limits = Self.patient
        limits.cpuSeconds = 60
        limits.pieceMilliseconds = 50
        #expect(
            dryRun(3, limits) { number in while number == 1 { getpid() } } == .ended(after: 1, isProof: false))
    }

    @Test func `a fork that waits without using the processor proves nothing`() {
        var limits = Self.patient
        limits.silenceMilliseconds = 500
        // The first piece waits, as a fork that gets no turn is silent too. It would survive if silence did not end it.
        #expect(dryRun(1, limits) { _ in sleep(100) } == .ended(after: 0, isProof: false))
    }

    @Test(arguments: [SIGKILL, SIGTERM])
    func `a fork that is killed from outside proves nothing`(signal: Int32) {
        #expect(
            dryRun(3) { number in if number == 1 { kill(getpid(), signal) } }
                == .ended(after: 1, isProof: false))
    }

    @Test(arguments: [0, 1, 3])
    func `a fork that exits proves nothing`(code: Int32) {
        #expect(dryRun(3) { number in if number == 2 { _exit(code) } } == .ended(after: 2, isProof: false))
    }

    @Test func `work that exhausts memory crashes only the fork`() {
        var limits = Self.patient
        limits.memory = 64 << 20
        let end = dryRun(2, limits) { number in
            var pieces: [[UInt8]] = []
            while number == 1, pieces.count < 1_024 { pieces.append([UInt8](repeating: 1, count: 16 << 20)) }
        }
        #expect(end == .ended(after: 1, isProof: true))
    }

    @Test func `a crash is proven although the process ignores SIGCHLD`() async {
        await #expect(processExitsWith: .success) {
            signal(SIGCHLD, SIG_IGN)
            let end = ForkedTrialTests().dryRun(2) { if $0 == 1 { raise(SIGTRAP) } }
            #expect(end == .ended(after: 1, isProof: true))
        }
    }

    @Test func `a stack that overflows is proof`() {
        func descend(_ depth: Int) -> Int { depth == .max ? 0 : descend(depth + 1) ^ Int(getpid()) }
        #expect(dryRun(1) { _ in _ = descend(0) } == .ended(after: 0, isProof: true))
    }

    #if os(Linux)
        @Test func `an abort is proof`() { #expect(dryRun(1) { _ in abort() } == .ended(after: 0, isProof: true)) }

        @Test func `the kernel kills the fork first when memory runs out`() {
            let end = dryRun(1) { _ in
                var text = [UInt8](repeating: 0, count: 4)
                _ = read(open("/proc/self/oom_score_adj", O_RDONLY), &text, 4)
                if text != Array("1000".utf8) { _exit(1) }
            }
            #expect(end == .survived)
        }
    #endif
}
