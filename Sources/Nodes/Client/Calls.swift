internal import DequeModule
internal import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol
package import NIOCore

/// Sends attempts to the cluster: a client's connections, or the engine of this process.
package protocol CallCarrier: AnyObject {
    /// The group that keeps the request's entity, if known.
    func group(of request: Request) -> GroupID?
    /// Sends one attempt; false if that is not possible now.
    /// - Parameter shard: the result of `group(of:)` when the call began.
    func send(_ request: Request, to shard: GroupID?, correlation: UInt64) -> Bool
    /// An attempt was not answered in time, or by a node that could not serve it.
    func attemptFailed(_ correlation: UInt64)
    /// Why `send` has failed, if the reason is particular to this request.
    func obstacle(to request: Request) -> RequestFailure?
}

extension CallCarrier {
    package func obstacle(to request: Request) -> RequestFailure? { nil }
}

/// The caller of a request that this process makes for someone else, as the HTTP gateway does.
package protocol RemoteCaller: AnyObject, Sendable {
    /// Whether nobody waits for the response any more.
    var isGone: Bool { get }
    /// Called after an attempt was refused for overload.
    /// - Returns: false to pass the refusal to the caller.
    func waitsOutOverload() -> Bool
}

/// Runs a `CallTable`: sends its attempts, calls its timer, and completes calls. Confined to its event loop.
///
/// Every request of a node or a client passes through here, and ends exactly once: with a response, at its deadline,
/// when its caller is cancelled or gone, or by `close`.
package final class Calls {
    /// One for each `CallID.slot`. A struct, as an array allocates a wrapper for each bare closure.
    private struct Completion {
        var body: ((Response) -> Void)?
        var caller: CancellableCaller?
        var remoteCaller: (any RemoteCaller)?
        var call: CallID?
        /// Whether it has paused for a retry.
        var hasPaused = false
    }

    private let loop: any EventLoop
    private let clock: MonotonicClock
    // Unchecked for speed: nothing calls out while one of these changes.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var table: CallTable
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var completions: [Completion] = []
    private var ticker: RepeatedTask?
    private var isPerforming = false
    /// The calls whose callers were found cancelled at the last tick.
    private var cancelled: [CallID] = []
    /// The slots whose callers may be cancellable, in the order in which ticks poll them.
    private var polledSlots: Deque<Int> = []
    /// For each slot, whether it is in `polledSlots`.
    private var isPolled: [Bool] = []
    /// The most callers that one tick polls. With more, a cancellation is noticed later.
    static let pollsMax = 1_024
    /// Set before the first call, and released by `close`. Not weak, as an object with weak references is slower to
    /// retain and release.
    package var carrier: (any CallCarrier)?
    /// Why the carrier cannot send, if there is more to say than that no node can be reached.
    var obstacle: RequestFailure?

    /// - Parameter flowWaitMax: as in `CallTable`.
    package init(loop: any EventLoop, clock: MonotonicClock, attemptTimeout: Span, flowWaitMax: UInt32 = .max) {
        self.loop = loop
        self.clock = clock
        table = CallTable(attemptTimeout: attemptTimeout, seed: UInt64.random(in: .min ... .max))
        table.flowWaitMax = flowWaitMax
    }

    /// - Parameters:
    ///   - caller: the task that is suspended until `completion` runs, if its cancellation ends the call.
    ///   - remoteCaller: decides whether the request is retried.
    package func begin(
        _ request: Request, timeout: Span, caller: CancellableCaller? = nil, remoteCaller: (any RemoteCaller)? = nil,
        completion: @escaping (Response) -> Void
    ) {
        guard let carrier else { return reject(completion) }
        let call = table.begin(request, to: carrier.group(of: request), timeout: timeout, now: clock.now)
        if call.slot == completions.count {
            completions.append(Completion())
            isPolled.append(false)
        }
        completions[call.slot] = Completion(body: completion, caller: caller, remoteCaller: remoteCaller, call: call)
        if caller != nil, !isPolled[call.slot] {
            isPolled[call.slot] = true
            polledSlots.append(call.slot)
        }
        startTicking()
        perform()
    }

    /// The completion is deferred, so that a caller that retries at once neither recurses nor blocks the loop.
    private func reject(_ completion: @escaping (Response) -> Void) {
        loop.assumeIsolated().execute { completion(.failed(RequestFailure(.notCommitted, .closed))) }
    }

    package func answered(_ correlation: UInt64, _ response: Response) {
        if case .failed(let failure) = response, !mayRetry(correlation, after: failure) {
            table.answeredLast(correlation, failure, now: clock.now)
        } else {
            table.answered(correlation, response, now: clock.now)
        }
        perform()
    }

    /// False if the failure must be passed to the caller.
    private func mayRetry(_ correlation: UInt64, after failure: RequestFailure) -> Bool {
        // Room for keys may take days to come, and the message says what to do.
        if failure.failure.code == .keysFull { return false }
        guard let caller = remoteCaller(of: correlation) else { return true }
        if failure.failure.code == .overloaded { return caller.waitsOutOverload() }
        // A remote caller holds a connection, of which a proxy may have only a few hundred for all shards. So no new
        // call waits for a shard that cannot commit, while one that was waiting before keeps its deadline.
        return !failure.cannotCommit || completions[CallTable.slot(of: correlation)].hasPaused
    }

    /// Whether somebody still waits for the response to this attempt.
    package func isAwaited(_ correlation: UInt64) -> Bool {
        table.isAwaited(correlation) && remoteCaller(of: correlation)?.isGone != true
    }

    private func remoteCaller(of correlation: UInt64) -> (any RemoteCaller)? {
        table.isAwaited(correlation) ? completions[CallTable.slot(of: correlation)].remoteCaller : nil
    }

    /// The attempts with these correlations will not be answered.
    package func lost(_ correlations: [UInt64]) {
        table.lost(correlations, now: clock.now)
        perform()
    }

    /// Ends every pending call, and rejects all later ones.
    package func close() {
        carrier = nil
        table.close(now: clock.now)
        perform()
        ticker?.cancel()
        ticker = nil
    }

    // MARK: Outputs

    /// Completions may begin other calls, whose outputs follow those before them.
    private func perform() {
        guard !isPerforming else { return }
        isPerforming = true
        defer { isPerforming = false }
        while let output = table.nextOutput() { perform(output) }
    }

    private func perform(_ output: CallOutput) {
        switch output {
        case .send(let request, let shard, let correlation, _):
            if !(carrier?.send(request, to: shard, correlation: correlation) ?? false) {
                table.unsent(correlation, because: carrier?.obstacle(to: request) ?? obstacle, now: clock.now)
            }
        case .finish(let call, let response):
            let completion = exchange(&completions[call.slot], with: Completion())
            completion.body?(response)
        case .pause(let call, let pause):
            completions[call.slot].hasPaused = true
            loop.assumeIsolated().scheduleTask(in: .nanoseconds(pause.nanoseconds)) { [self] in
                // Both do nothing if the call has ended, and another one has its slot.
                if completions[call.slot].remoteCaller?.isGone == true { table.cancel(call, now: clock.now) }
                table.resume(call, now: clock.now)
                perform()
            }
        case .trouble(let correlation): carrier?.attemptFailed(correlation)
        }
    }

    private func startTicking() {
        guard ticker == nil else { return }
        let bound = NIOLoopBound(self, eventLoop: loop)
        let interval = TimeAmount.nanoseconds(CallTable.tickInterval.nanoseconds)
        ticker = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in bound.value.tick() }
    }

    /// A call gets one more interval after its cancellation is noticed. A healthy cluster responds within that time, so
    /// clean-up code can still read, and a cancelled command rarely ends with an unknown outcome.
    private func endCancelledCalls() {
        for call in cancelled { table.cancel(call, now: clock.now) }
        cancelled = []
        var polls = 0
        for _ in polledSlots.indices {
            guard polls < Self.pollsMax, let slot = polledSlots.popFirst() else { break }
            guard let caller = completions[slot].caller, let call = completions[slot].call else {
                isPolled[slot] = false
                continue
            }
            polls += 1
            if caller.isCancelled { cancelled.append(call) }
            polledSlots.append(slot)
        }
    }

    /// Runs for one interval longer than necessary, so that a caller with one request after another needs no new timer
    /// for each.
    private func tick() {
        endCancelledCalls()
        table.tick(now: clock.now)
        perform()
        guard table.count == 0 else { return }
        ticker?.cancel()
        ticker = nil
    }
}
