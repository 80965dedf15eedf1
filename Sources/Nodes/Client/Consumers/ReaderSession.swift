package import HoldfastEntities
internal import HoldfastPrimitives
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// One reader's `ReaderState` and its requests to the consumer's record. Other tasks than the reading one use it too:
/// the application's acknowledgements, the heartbeat, and the command line's signal handler.
package final class ReaderSession: Sendable {
    let table: ConsumerTable
    let name: String
    let questions: KindQuestions
    private let state: Mutex<ReaderState>
    /// Nil for a sole reader.
    private let member: String?

    /// A sole reader takes the name at once. Any other joins with its first renewal.
    /// - Parameters:
    ///   - start: where a new consumer begins.
    ///   - interval: how often a member renews its lease.
    package convenience init(
        _ table: ConsumerTable, name: String, kind: String, from start: FeedStart, isShared: Bool,
        policy: ReaderState.Policy, every interval: Duration = .seconds(5)
    ) async throws(Failure) {
        try ConsumerTable.check(name, kind)
        let questions = try await table.questions(kind)
        let claim: ReaderState.Claim
        if isShared || policy.isService {
            let prefix = isShared ? "" : ConsumerRecord.SharingReader.exclusivePrefix
            claim = .member(
                ReaderShare(
                    feed: kind, reader: ConsumerTable.ownProcess(), member: prefix + "\(UniqueID.random())",
                    origin: questions.oldest, start: try await table.position(at: start, in: kind), every: interval,
                    isExclusive: !isShared, now: .now))
        } else {
            claim = .sole(try await table.open(name, feed: kind, from: start))
        }
        self.init(table, name, questions, ReaderState(name, policy, claim, at: .now))
    }

    private init(_ table: ConsumerTable, _ name: String, _ questions: KindQuestions, _ state: ReaderState) {
        self.table = table
        self.name = name
        self.questions = questions
        member = state.share?.member
        self.state = Mutex(state)
    }

    /// Leaves even after `end`, because a heartbeat that was in flight then may have joined again.
    deinit {
        guard let member else { return }
        Task { [table, name] in try? await table.leave(name, member) }
    }

    func update<Value: Sendable>(_ change: (inout ReaderState) throws -> Value) rethrows -> Value {
        try state.withLock { try change(&$0) }
    }

    package func markProcessed() { update { $0.markProcessed() } }
    package func markEarlierProcessed() { update { $0.markEarlierProcessed() } }
    package func repeatDelivery() { update { $0.repeatDelivery() } }

    func send(_ request: ReaderState.Request, isCancellable: Bool) async throws {
        var reply: ConsumerRecord.Assignment?
        switch request.command {
        case .acknowledge(let command): _ = try await table.send(command, to: name, isCancellable: isCancellable)
        case .share(let command, _):
            reply = try await table.sendRegistering(command, to: name, isCancellable: isCancellable)
        }
        try update { [reply] in try $0.noteResponse(reply, to: request, at: .now) }
    }

    /// Waits while the cluster is unreachable, even in a cancelled task, so that clean-up code can call it.
    func acknowledge(_ position: FeedPosition, ofChangeIn shard: Int) async throws {
        try await retrying {
            // A cancelled task would end this read.
            let plain =
                position.partialEntries.isEmpty
                ? position : try await Task { try await questions.withCursorsOnly(position) }.value
            try await send(
                update { $0.request(acknowledging: plain, ofChangeIn: shard, at: .now) }, isCancellable: false)
        }
    }

    /// Acknowledges what is processed, and gives up the shards, so that no other reader need wait for the lease.
    ///
    /// Also works in a cancelled task, but takes at most two seconds. What is unacknowledged then is delivered again.
    package func end() async {
        let request = update { $0.end(at: .now) }
        let leaving = Task {
            if let request { try? await send(request, isCancellable: true) }
            if let member { try? await table.leave(name, member) }
        }
        let limit = Task {
            try await Task.sleep(for: .seconds(2))
            leaving.cancel()
        }
        await leaving.value
        limit.cancel()
    }

    /// Nil for a sole reader.
    func startHeartbeat(on loop: any EventLoop = MultiThreadedEventLoopGroup.singleton.next()) -> ReaderHeartbeat? {
        update { $0.share?.interval }.map { ReaderHeartbeat(of: self, every: $0, on: loop) }
    }
}

/// Renews a reader's lease as long as this object exists, however long one delivery takes.
///
/// Runs on an event loop, as an application may block all threads of Swift's cooperative pool.
final class ReaderHeartbeat: Sendable {
    private let task: RepeatedTask

    fileprivate init(of session: ReaderSession, every interval: Duration, on loop: any EventLoop) {
        let executor = LoopExecutor(loop)
        let interval = TimeAmount.nanoseconds(interval.span.nanoseconds)
        // The interval begins when a request has ended, so heartbeats do not pile up during an outage.
        task = loop.scheduleRepeatedAsyncTask(initialDelay: interval, delay: interval) { [weak session] _ in
            guard let session, let request = session.update({ $0.heartbeat(at: .now) }) else {
                return loop.makeSucceededVoidFuture()
            }
            let ended = loop.makePromise(of: Void.self)
            executor.run {
                try? await session.send(request, isCancellable: true)
                ended.succeed()
            }
            return ended.futureResult
        }
    }

    deinit { task.cancel() }
}
