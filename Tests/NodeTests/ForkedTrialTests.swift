import Foundation
import HoldfastEngine
import Testing

@testable import HoldfastNode

@Suite struct ForkedTrialTests {
    private func dryRun(_ count: Int, _ limits: ForkedTrial.Limits = .init(), _ body: @escaping (Int) -> Void) async
        -> TrialEnd
    {
        await withCheckedContinuation { continuation in
            ForkedTrial.run(count, limits: limits, body) { end, _ in continuation.resume(returning: end) }
        }
    }

    @Test func `what crashes the copy does not crash this process, and is known by its number`() async {
        #expect(await dryRun(5) { number in if number == 3 { abort() } } == .ended(after: 3, isProof: true))
    }

    @Test func `what is done in the copy changes nothing here`() async {
        final class Box { var value = 0 }
        let box = Box()
        #expect(await dryRun(300) { _ in box.value += 1 } == .survived)
        #expect(box.value == 0)
    }

    @Test func `a piece of work that uses its processor time up is proven to loop`() async {
        var limits = ForkedTrial.Limits()
        limits.cpuSeconds = 1
        #expect(
            await dryRun(3, limits) { number in while number == 1 { getpid() } } == .ended(after: 1, isProof: true))
    }

    @Test func `among many, a piece of work that takes long ends the copy soon, and proves nothing`() async {
        let limits = ForkedTrial.Limits(cpuSeconds: 60, pieceMilliseconds: 50)
        #expect(
            await dryRun(3, limits) { number in while number == 1 { getpid() } } == .ended(after: 1, isProof: false))
    }

    @Test func `a copy that waits without using its processor proves nothing`() async {
        var limits = ForkedTrial.Limits()
        limits.silenceMilliseconds = 500
        #expect(
            await dryRun(3, limits) { number in if number == 1 { sleep(1_000) } } == .ended(after: 1, isProof: false))
    }

    @Test(arguments: [SIGKILL, SIGTERM])
    func `a copy that somebody kills proves nothing`(signal: Int32) async {
        #expect(
            await dryRun(3) { number in if number == 1 { kill(getpid(), signal) } }
                == .ended(after: 1, isProof: false))
    }

    @Test(arguments: [0, 1, 3])
    func `a copy that exits proves nothing`(code: Int32) async {
        #expect(await dryRun(3) { number in if number == 2 { _exit(code) } } == .ended(after: 2, isProof: false))
    }

    @Test func `a piece of work that eats memory crashes the copy and leaves this process and its machine alone`() async
    {
        var limits = ForkedTrial.Limits()
        limits.memory = 64 << 20
        let end = await dryRun(2, limits) { number in
            var pieces: [[UInt8]] = []
            while number == 1, pieces.count < 1_024 { pieces.append([UInt8](repeating: 1, count: 16 << 20)) }
        }
        #expect(end == .ended(after: 1, isProof: true))
    }
}
