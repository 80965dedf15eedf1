internal import Dispatch
internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastProtocol
internal import NIOCore

/// Runs the reads of kinds' feeds, for pages and for streams, with a thread and request slots of their own.
///
/// Each read asks every shard, and encodes up to a thousand events. An event loop reads its sockets only when no task
/// is ready, so a few hundred readers on a gateway's loop would keep it from reading any command for seconds.
final class Feeds: Sendable {
    private final class Executor: TaskExecutor {
        /// One thread is enough, as the journal also reads all feeds on one.
        private let queue = DispatchQueue(label: "holdfast.feeds")

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        }
    }

    /// The requests that are reading their page, or the first page of their stream.
    let slots: Quota
    private let executor = Executor()
    private let backend: any GatewayBackend

    init(_ configuration: GatewayConfiguration, _ backend: any GatewayBackend) {
        // All streams may connect at once, as after a restart, and a browser does not retry one that was rejected.
        slots = Quota(min(configuration.requestsMax, Int(Int32.max)) + min(configuration.streamsMax, Int(Int32.max)))
        self.backend = backend
    }

    /// Exchanges the request's slot for one of `slots`, and runs `body`. Call it on the request's event loop.
    /// - Parameter body: its questions fail once the client has disconnected.
    /// - Throws: `overloaded` if no slot is free, and what `body` throws.
    func answer(
        _ request: OpenRequest, about kind: String, _ body: @escaping @Sendable (KindQuestions) async throws -> Answer
    ) async throws -> Answer {
        guard slots.acquire() else {
            backend.countRefusal()
            throw GatewayError.tooManyRequests(slots.limit)
        }
        defer { slots.release() }
        request.connection?.value.releaseSlot()
        return try await Task(executorPreference: executor) {
            let questions = try await KindQuestions(kind) { question in
                if request.isGone { return .failed(Self.abandoned) }
                return await request.loop.perform(question)
            }
            return try await body(questions)
        }.value
    }

    /// Runs a later read of a stream.
    func run<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: executor) { await body() }.value
    }

    private static let abandoned = RequestFailure(.notCommitted, .unavailable, "the client has disconnected")
}
