import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import NIOCore
import NIOPosix
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode

/// A client's calls on an event loop.
@Suite(.queued) struct CallsTests {
    private final class Carrier: CallCarrier {
        var sent: [UInt64] = []
        var onSend: (UInt64) -> Void = { _ in }

        func group(of request: Request) -> GroupID? { nil }
        func send(_ request: Request, to shard: GroupID?, correlation: UInt64) -> Bool {
            sent.append(correlation)
            onSend(correlation)
            return true
        }
        func attemptFailed(_ correlation: UInt64) {}
    }

    private final class Caller: RemoteCaller {
        let isGone = false
        private let waits: Bool

        init(waits: Bool) { self.waits = waits }

        func waitsOutOverload() -> Bool { waits }
    }

    @Test(arguments: [true, false])
    func `a refusal for overload ends a call unless its remote caller waits`(waits: Bool) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let refusal = RequestFailure(.notCommitted, .overloaded, "busy", retryAfterMilliseconds: 1_500)
        let result = try await loop.submit { () -> Response? in
            let carrier = Carrier()
            let calls = Calls(loop: loop, clock: MonotonicClock(), attemptTimeout: .seconds(5))
            calls.carrier = carrier
            defer { calls.close() }
            var result: Response?
            calls.begin(.cluster(.status), timeout: hangLimit.span, remoteCaller: Caller(waits: waits)) { result = $0 }
            calls.answered(carrier.sent[0], .failed(refusal))
            return result
        }.get()
        #expect(result == (waits ? nil : .failed(refusal)))
    }

    @Test(arguments: [true, false], [true, false])
    func `no new remote caller waits for a shard that cannot commit`(isRemote: Bool, cannotCommit: Bool) async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let refusal = Self.refusal(cannotCommit: cannotCommit, pause: 1_000)
        let result = try await loop.submit { () -> Response? in
            let carrier = Carrier()
            let calls = Calls(loop: loop, clock: MonotonicClock(), attemptTimeout: .seconds(5))
            calls.carrier = carrier
            defer { calls.close() }
            var result: Response?
            let caller = isRemote ? Caller(waits: true) : nil
            calls.begin(.cluster(.status), timeout: hangLimit.span, remoteCaller: caller) { result = $0 }
            calls.answered(carrier.sent[0], refusal)
            return result
        }.get()
        #expect(result == (isRemote && cannotCommit ? refusal : nil))
    }

    @Test func `a remote caller that waited before its shard could not commit is still served`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let result = try await loop.flatSubmit { () -> EventLoopFuture<Response> in
            let promise = loop.makePromise(of: Response.self)
            let carrier = Carrier()
            let calls = Calls(loop: loop, clock: MonotonicClock(), attemptTimeout: hangLimit.span)
            var responses = [false, true].map { Self.refusal(cannotCommit: $0, pause: 1) } + [.document([])]
            carrier.onSend = { calls.answered($0, responses.removeFirst()) }
            calls.carrier = carrier
            calls.begin(.cluster(.status), timeout: hangLimit.span, remoteCaller: Caller(waits: true)) { response in
                calls.close()
                promise.succeed(response)
            }
            return promise.futureResult
        }.get()
        #expect(result == .document([]))
    }

    private static func refusal(cannotCommit: Bool, pause: Int64) -> Response {
        var failure = RequestFailure(.notCommitted, .unavailable, "not now", retryAfterMilliseconds: pause)
        failure.cannotCommit = cannotCommit
        return .failed(failure)
    }

    @Test func `a caller that sends its next request at once never gets another caller's answer`() async throws {
        let threads = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = threads.next()
        let answered = try await loop.submit {
            let carrier = Carrier()
            let calls = Calls(loop: loop, clock: MonotonicClock(), attemptTimeout: .seconds(5))
            calls.carrier = carrier
            var answered: [String] = []
            for number in 0..<4 {
                calls.begin(.cluster(.status), timeout: .zero) { _ in
                    answered.append("first \(number)")
                    calls.begin(.cluster(.status), timeout: .seconds(5)) { _ in answered.append("second \(number)") }
                }
            }
            // The first calls have no time for a retry, and so all end in this one step.
            calls.lost(carrier.sent)
            calls.close()
            return answered.sorted()
        }.get()
        try await threads.shutdownGracefully()
        #expect(answered == (0..<4).map { "first \($0)" } + (0..<4).map { "second \($0)" })
    }
}
