internal import DequeModule
internal import Dispatch
internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastProtocol
internal import NIOCore
internal import Synchronization

/// Runs every page and stream of events, of a kind or of one entity, with a thread and request slots of their own.
///
/// Each read encodes up to a thousand events. An event loop reads its sockets only when no task is ready, so a few
/// streams that catch up on a gateway's loop would keep it from reading any command until they are done. The reads of
/// one feed take turns in the order of their arrival, so that each finishes, and commands do not queue behind thousands
/// of their questions.
final class Feeds: Sendable {
    private final class Executor: TaskExecutor {
        /// One thread is enough, as the journal also reads all feeds on one.
        private let queue = DispatchQueue(label: "holdfast.feeds")

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        }
    }

    private struct Line {
        var running = 0
        var waiting: Deque<CheckedContinuation<Void, Never>> = []
    }

    /// Enough to keep the journal's thread busy while some reads wait for other nodes.
    static let runningMax = 16

    /// The requests that are reading their page, or the first page of their stream.
    let slots: Quota
    private let executor = Executor()
    private let backend: any GatewayBackend
    /// By kind and entity, so that a shard that does not respond delays only the feeds that need it.
    private let lines = Mutex<[WatchedEntity: Line]>([:])

    init(_ configuration: GatewayConfiguration, _ backend: any GatewayBackend) {
        // All streams may connect at once, as after a restart, and a browser does not retry one that was rejected.
        slots = Quota(min(configuration.requestsMax, Int(Int32.max)) + min(configuration.streamsMax, Int(Int32.max)))
        self.backend = backend
    }

    /// Exchanges the request's slot for one of `slots`, and runs `body` unless the client has disconnected by then.
    /// Call it on the request's event loop.
    /// - Throws: `overloaded` if no slot is free or its turn comes too late, and what `body` throws.
    func answer(
        _ request: OpenRequest, about feed: WatchedEntity, _ body: @escaping @Sendable () async throws -> Answer
    )
        async throws -> Answer
    {
        guard slots.acquire() else {
            backend.countRefusal()
            throw GatewayError.tooManyRequests(slots.limit)
        }
        defer { slots.release() }
        request.connection?.value.releaseSlot()
        return try await run(about: feed) { [backend] in
            if request.isGone { throw Self.abandoned.failure }
            guard ContinuousClock.now - request.begun < request.timeout else {
                backend.countRefusal()
                throw Admission.refusal
            }
            return try await body()
        }
    }

    /// Runs a read once it is its turn.
    func run<Value: Sendable>(about feed: WatchedEntity, _ body: @escaping @Sendable () async throws -> Value)
        async throws -> Value
    {
        await withCheckedContinuation { turn in update(feed) { $0.waiting.append(turn) } }
        defer { update(feed) { $0.running -= 1 } }
        return try await Task(executorPreference: executor) { try await body() }.value
    }

    /// Runs a question that reads hardly any events. It takes no turn, because it may wait long for a leader.
    func ask<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: executor) { await body() }.value
    }

    /// Changes a feed's line, and starts its next read if there is room.
    private func update(_ feed: WatchedEntity, _ change: (inout Line) -> Void) {
        let next = lines.withLock { lines in
            var line = lines.removeValue(forKey: feed) ?? Line()
            change(&line)
            let next = line.running < Self.runningMax ? line.waiting.popFirst() : nil
            if next != nil { line.running += 1 }
            if line.running > 0 { lines[feed] = line }
            return next
        }
        next?.resume()
    }

    static let abandoned = RequestFailure(.notCommitted, .unavailable, "the client has disconnected")
}
