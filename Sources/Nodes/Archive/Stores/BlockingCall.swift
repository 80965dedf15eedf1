import Foundation
import HoldfastNode
package import HoldfastOperations
import Synchronization

/// File work on a thread of its own, as a node needs the threads of Swift's tasks for commands while a disk is slow.
///
/// A call on a network mount may never return, and cannot be interrupted. So the caller gives up on one that makes no
/// progress, and another archiver can take over. The work may still happen later, like that of a paused archiver.
package final class BlockingCall: Sendable {
    private struct State {
        var lastProgress = ContinuousClock.now
        /// Nil once the caller has an answer.
        var giveUp: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())

    /// Calls that were given up, and whose threads still wait.
    private static let hanging = Atomic(0)
    private static let hangingMax = 8

    /// - Parameters:
    ///   - subject: what does not answer, for the message.
    ///   - silence: how long the work may go without `noteProgress`.
    package static func run<Value: Sendable>(
        on subject: String, silence: Duration = .seconds(30),
        _ work: @escaping @Sendable (BlockingCall) throws(OperationFailure) -> Value
    ) async throws(OperationFailure) -> Value {
        let failure = OperationFailure.storeUnavailable("\(subject) does not respond. Check its disk, or its mount.")
        guard hanging.load(ordering: .relaxed) < hangingMax else { throw failure }
        let call = BlockingCall()
        let result: Result<Value, OperationFailure> = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                call.state.withLock { $0.giveUp = { continuation.resume(returning: .failure(failure)) } }
                call.watch(for: silence)
                BlockingThread.run("holdfast-store") {
                    let result = Result { () throws(OperationFailure) in try work(call) }
                    guard call.state.withLock({ $0.giveUp.take() }) == nil else {
                        return continuation.resume(returning: result)
                    }
                    hanging.subtract(1, ordering: .relaxed)
                }
            }
        } onCancel: {
            call.watch(for: .seconds(2))
        }
        return try result.get()
    }

    func noteProgress() { state.withLock { $0.lastProgress = .now } }

    private func watch(for silence: Duration) {
        DispatchQueue.global().asyncAfter(deadline: .now() + silence / .seconds(4)) { [weak self] in
            guard let self else { return }
            let (isOpen, last) = state.withLock { ($0.giveUp != nil, $0.lastProgress) }
            guard isOpen else { return }
            guard .now - last >= silence else { return watch(for: silence) }
            guard let giveUp = state.withLock({ $0.giveUp.take() }) else { return }
            Self.hanging.add(1, ordering: .relaxed)
            giveUp()
        }
    }
}
