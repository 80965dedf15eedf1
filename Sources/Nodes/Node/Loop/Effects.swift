internal import HoldfastEngine
public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import Logging
internal import NIOCore
internal import Synchronization

/// The handlers of entities' effects, by the effects' names.
///
/// ```swift
/// var effects = EffectHandlers()
/// effects.handle(SendReceipt.self) { receipt, run in
///     try await mailer.send(receipt.text, idempotencyKey: run.key)
/// }
/// ```
/// An effect is done at least once, by the node that owns the entity's shard, after the decision is committed. It is
/// tried until it is done or an operator drops it:
///
/// | the handler | the effect |
/// | --- | --- |
/// | returns | is done |
/// | throws | is retried after a delay that doubles from a second to five minutes |
/// | throws ``EffectFailure/later(_:)`` | is retried after exactly that time |
/// | throws ``EffectFailure/givenUp(_:)`` | waits for an operator; if the entity gave a `failed` command, that follows instead |
/// | is missing, or its type cannot decode the effect | is retried like after an error, until a version can handle it |
/// | does not return within 60 seconds | is retried, and the handler's task is cancelled. If the handler returns after all, the effect is done |
/// | is still running when a stopping node's `handOverTimeout` ends | is retried by the shard's next leader, and the handler's task is cancelled |
/// | traps | is retried by the shard's next leader after five seconds, until a crashed node starts again and pauses the handler. `effects resume` ends that pause |
///
/// So two attempts may run at the same time, after a time-out or a change of owner. Pass the key on to systems that
/// detect repetitions.
public struct EffectHandlers: Sendable {
    typealias Handler = @Sendable (_ payload: [UInt8], _ run: EffectCall) async throws -> Void
    var handlers: [String: @Sendable (_ payload: [UInt8], _ run: EffectCall, _ node: Node) async throws -> Void] = [:]

    /// By effect name: throws if the handler could not read a stored payload.
    package private(set) var readers: [String: @Sendable (_ payload: [UInt8]) throws -> Void] = [:]

    /// Creates an empty set.
    public init() {}

    /// Registers the handler of a type of effects, in place of an earlier one.
    public mutating func handle<E: Effect>(
        _: E.Type, _ body: @escaping @Sendable (_ effect: E, _ run: EffectCall) async throws -> Void
    ) {
        handle(E.self) { effect, run, _ in try await body(effect, run) }
    }

    /// The same for a handler that reads or changes entities, through the node that runs it.
    ///
    /// Send commands with `requestID: run.key`, so that a repeated attempt does not repeat them. Use
    /// `matchingKeyOnly()` for that, as the next attempt may run a version in which the command has other fields.
    public mutating func handle<E: Effect>(
        _: E.Type, _ body: @escaping @Sendable (_ effect: E, _ run: EffectCall, _ node: Node) async throws -> Void
    ) {
        readers[E.name] = { _ = try JSON.decode(E.self, from: $0) }
        let unread = UnreadEffectFields<E>()
        handlers[E.name] = { payload, run, node in
            let effect: E
            do throws(JSONError) { effect = try JSON.decode(E.self, from: payload) } catch {
                // The effect is retried and not given up, as no handler has seen it, and another version may read it.
                throw Failure(.malformed, "\(E.name) cannot be read: \(error)")
            }
            unread.report(in: payload, to: node.logger)
            try await body(effect, run, node)
        }
    }
}

/// Logs once each field of an effect that its handler's type lacks. The handler still runs, because the field may have
/// been removed on purpose.
private final class UnreadEffectFields<E: Effect>: Sendable {
    private let coder = JSONCoder<E>()
    private let reported = Mutex<Set<String>>([])

    func report(in payload: [UInt8], to logger: Logger) {
        for field in (try? coder.unreadFields(in: payload)) ?? [] {
            guard reported.withLock({ $0.count < UnreadField.reportedMax && $0.insert(field).inserted }) else {
                continue
            }
            logger.warning(
                "a handler runs without a field of its effect, which this program does not know",
                metadata: [
                    "effect": "\(E.name)", "field": "\(field)",
                    "advice": "If the handler needs the field, update every node before an entity sets it",
                ])
        }
    }
}

/// One attempt at an effect.
public struct EffectCall: Hashable, Sendable {
    /// The same in every attempt, and unique across effects and clusters.
    public var key: String
    /// The entity that asked for it.
    public var entity: String
}

/// An error that a handler throws to control the retries.
public enum EffectFailure: Error, Hashable, Sendable {
    /// Retrying does not help: the effect waits for an operator.
    case givenUp(String)
    /// Try again after this time.
    case later(Duration)
}

/// The tasks of the handlers that have not returned, including those that have exceeded their time limit.
final class RunningEffects: Sendable {
    private let tasks = Mutex<[UInt64: Task<Void, Never>]>([:])
    private let lastKey = Atomic<UInt64>(0)

    /// How long a closing node waits for cancelled handlers. One may ignore that, or be waiting for `stop()` itself.
    private static let cleanUpTime = Duration.seconds(1)

    var isEmpty: Bool { tasks.withLock { $0.isEmpty } }

    fileprivate func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let key = lastKey.add(1, ordering: .relaxed).newValue
        return tasks.withLock { running in
            let task = Task {
                await body()
                self.tasks.withLock { $0[key] = nil }
            }
            running[key] = task
            return task
        }
    }

    /// - Returns: how many handlers are still running.
    func cancelAndWait() async -> Int {
        for task in tasks.withLock({ Array($0.values) }) { task.cancel() }
        let end = ContinuousClock.now + Self.cleanUpTime
        while !isEmpty, ContinuousClock.now < end { try? await Task.sleep(for: .milliseconds(5)) }
        return tasks.withLock { $0.count }
    }
}

/// One call of a handler, which is application code and may never return.
enum EffectAttempt {
    /// A longer attempt has failed, and its task is cancelled.
    static let limit = TimeAmount.seconds(60)
    /// The most characters of a handler's error that are kept.
    private static let reasonMax = 500

    /// - Parameters:
    ///   - loop: the loop that this is called on.
    ///   - report: called on the loop with the result, at the latest after the limit. Called again if the handler
    ///     returns without an error after that.
    static func begin(
        _ handler: @escaping EffectHandlers.Handler, _ run: EngineOutputs.EffectRun, on loop: any EventLoop,
        among running: RunningEffects, then report: @escaping @Sendable (EffectEnd) -> Void
    ) {
        // Nil after the result is reported.
        let timeout = NIOLoopBoundBox<Scheduled<Void>?>(nil, eventLoop: loop)
        let handling = running.start {
            let end = await end(of: handler, run)
            loop.execute {
                let isInTime = timeout.value != nil
                timeout.value?.cancel()
                timeout.value = nil
                if isInTime || end == .done { report(end) }
            }
        }
        timeout.value = loop.scheduleTask(in: limit) {
            timeout.value = nil
            handling.cancel()
            report(.failed("the handler did not return within \(limit.nanoseconds / 1_000_000_000) seconds"))
        }
    }

    private static func end(of handler: EffectHandlers.Handler, _ run: EngineOutputs.EffectRun) async -> EffectEnd {
        do {
            try await HandlerCall.effect(name: run.effect, group: run.group, work: run.work).run {
                try await handler(run.payload, EffectCall(key: run.key, entity: run.entity))
            }
            return .done
        } catch EffectFailure.givenUp(let reason) {
            return .givenUp(reason)
        } catch EffectFailure.later(let pause) {
            return .failed("the handler asked for a later attempt", retryAfter: max(pause.span, .zero))
        } catch {
            return .failed(String("\(error)".prefix(reasonMax)))
        }
    }
}

extension NodeLoop {
    /// Runs an effect's handler off the loop, and reports the result to the engine.
    func perform(_ run: EngineOutputs.EffectRun) {
        let bound = NIOLoopBound(self, eventLoop: loop)
        guard let handler = effects.handlers[run.effect] else {
            // Deferred, as the outputs of the current turn are still being performed.
            return loop.assumeIsolated().execute { [self] in
                effectEnded(run, .failed("this node's program has no handler “\(run.effect)”"))
            }
        }
        let attempt: EffectHandlers.Handler = { [node] payload, call in
            // The loop runs for a moment before its node exists.
            guard let node else { throw EffectFailure.later(.milliseconds(100)) }
            try await handler(payload, call, node)
        }
        EffectAttempt.begin(attempt, run, on: loop, among: runningEffects) { end in bound.value.effectEnded(run, end) }
    }

    private func effectEnded(_ run: EngineOutputs.EffectRun, _ end: EffectEnd) {
        guard !hasStopped else { return }
        beginTurn()
        engine.effectEnded(run.group, run.work, end)
        flushSoon()
    }
}
