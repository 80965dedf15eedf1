internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

/// Admits lists and aggregates, which can each read every entity of a kind.
///
/// They have a queue of their own, so that an overload of scans makes the node refuse no command. A scan's cost is not
/// known in advance, so all have the same size. Each counts as a shard of its own: a long scan then leaves its room to
/// the next one after a second or two, and a bill does not hold up the short lists behind it.
final class Scans: Sendable {
    /// A scan only reads, so it ends as soon as nobody waits for it, and otherwise waits for a busy leader.
    private final class Caller: RemoteCaller {
        let request: OpenRequest

        init(_ request: OpenRequest) { self.request = request }

        var isGone: Bool { request.isGone }
        func waitsOutOverload() -> Bool { !isGone }
    }

    let admission: Admission
    private let count = Atomic(0)

    /// Two scans may run even in the smallest window.
    private static let size = WorkQueue<Never>.sizeMin / 2

    init(timeout: Duration, _ backend: any GatewayBackend) { admission = Admission(timeout: timeout, backend) }

    /// Runs `scan` once there is room for it.
    /// - Throws: `overloaded` if it would wait too long, and what `scan` throws.
    func run<Value>(of kind: String, for request: OpenRequest, _ scan: (KindQuestions) async throws -> Value)
        async throws -> Value
    {
        try admission.checkWait()
        let caller = Caller(request)
        let sizes = [ShardKey(value: count.wrappingAdd(1, ordering: .relaxed).newValue): Self.size]
        let immediate = admission.startAtOnce(sizes)
        let ticket = if let immediate { immediate } else { try await admission.wait(sizes, for: caller) }
        var wasServed = false
        defer {
            // If the queue has used up this caller's time, it will use up that of the callers behind it.
            if caller.isGone, immediate == nil { admission.noteOverload() }
            admission.finish(ticket, wasServed: wasServed && !caller.isGone)
        }
        let questions = try await KindQuestions(kind) { [loop = request.loop] question in
            guard !caller.isGone else { return .failed(Self.abandoned) }
            return await loop.perform(question, for: caller)
        }
        let value = try await scan(questions)
        wasServed = true
        return value
    }

    private static let abandoned = RequestFailure(.notCommitted, .unavailable, "the client has disconnected")
}
