internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import NIOCore
internal import Synchronization

/// Admits lists and aggregates, which can each read every entity of a kind.
///
/// They have a queue and request slots of their own, so that an overload of scans makes the node refuse no command. A
/// scan's cost is not known in advance, so all have the same size. Each counts as a shard of its own: a long scan then
/// leaves its room to the next one after a few seconds, and a bill does not hold up the short lists behind it.
/// `LongScans` limits those that have left their room.
final class Scans: Sendable {
    /// A scan only reads, so it ends as soon as nobody waits for it, and otherwise waits for a busy leader.
    private final class Scan: RemoteCaller {
        let request: OpenRequest
        let number: Int
        /// How many requests it has made of the node.
        let asked = Atomic(0)

        init(_ request: OpenRequest, number: Int) {
            self.request = request
            self.number = number
        }

        var isGone: Bool { request.isGone }
        func waitsOutOverload() -> Bool { !isGone }
    }

    let admission: Admission
    let slots: Quota
    let long = Mutex(LongScans())
    private let backend: any GatewayBackend
    private let count = Atomic(0)

    /// Two scans may run even in the smallest window.
    private static let size = WorkQueue<Never>.sizeMin / 2
    /// A scan is long once it exceeds both limits. The time alone would include a short scan that waits for a leader.
    /// The requests are one for the shard map, and sixteen for pages.
    static let shortMax = (time: Duration.seconds(2), requests: 17)
    private static let pauseInterval = Duration.milliseconds(200)

    init(timeout: Duration, requestsMax: Int, _ backend: any GatewayBackend) {
        admission = Admission(timeout: timeout, backend)
        slots = Quota(requestsMax)
        self.backend = backend
    }

    /// Runs `body` once there is room for it. Call it on the request's event loop.
    /// - Throws: `overloaded` if it would wait too long, and what `body` throws.
    func run<Value>(of kind: String, for request: OpenRequest, _ body: (KindQuestions) async throws -> Value)
        async throws -> Value
    {
        try admission.checkWait()
        guard slots.acquire() else { throw admission.refusing(.tooManyRequests(slots.limit)) }
        defer { slots.release() }
        request.connection?.value.releaseSlot()
        let scan = Scan(request, number: count.wrappingAdd(1, ordering: .relaxed).newValue)
        let sizes = [ShardKey(value: scan.number): Self.size]
        let immediate = admission.startAtOnce(sizes)
        let ticket = if let immediate { immediate } else { try await admission.wait(sizes, for: scan) }
        var wasServed = false
        defer {
            // If the queue has used up this caller's time, it will use up that of the callers behind it.
            if scan.isGone, immediate == nil { admission.noteOverload() }
            admission.finish(ticket, wasServed: wasServed && !scan.isGone)
            long.withLock { $0.end(scan.number) }
        }
        let start = ContinuousClock.now
        let questions = try await KindQuestions(kind) { [self] question in
            let asked = scan.asked.wrappingAdd(1, ordering: .relaxed).newValue
            let isLong = asked > Self.shortMax.requests && ContinuousClock.now - start > Self.shortMax.time
            if isLong, let failure = await waitForTurn(of: scan) { return .failed(failure) }
            guard !scan.isGone else { return .failed(Self.abandoned) }
            return await request.loop.perform(question, for: scan)
        }
        do {
            let value = try await body(questions)
            wasServed = true
            return value
        } catch let failure as Failure where failure == Self.displaced.failure {
            backend.countRefusal()
            throw failure
        }
    }

    /// - Returns: nil if the long scan may ask for its next page, and otherwise why it ends.
    private func waitForTurn(of scan: Scan) async -> RequestFailure? {
        while !scan.isGone, !Task.isCancelled {
            switch long.withLock({ $0.turn(of: scan.number) }) {
            case .running: return nil
            case .refused: return Self.displaced
            case .paused: try? await Task.sleep(for: Self.pauseInterval)
            }
        }
        return Self.abandoned
    }

    private static let abandoned = RequestFailure(.notCommitted, .unavailable, "the client has disconnected")
    private static let displaced = RequestFailure(
        .notCommitted, .overloaded, "too many long lists and aggregates wait on this node. Send it again later.")
}
