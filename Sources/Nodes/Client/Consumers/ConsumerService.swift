public import HoldfastEntities
internal import HoldfastTransport
public import Logging
public import ServiceLifecycle

/// Passes a consumer's changes to a handler. It is safe to run on every node, or in any number of other processes.
///
/// ```swift
/// ConsumerService(accounts.changes(as: "mailer")) { change in
///     try await send(change)
/// }
/// ```
/// One process reads, and the others wait as standbys. A standby takes over within five seconds after the reader has
/// shut down, and within 35 seconds after it has crashed or lost its connection. If the consumer is `shared`, all
/// processes read, and divide the shards among themselves.
///
/// A change is delivered at least once. If the handler throws or the feed fails, the service logs the error, gives up
/// the name, and tries again after a pause. A graceful shutdown cancels the handler. The changes of one command are
/// acknowledged together, so they are repeated together.
///
/// If the handler traps in a node's process, that node pauses the consumer at its next start, so that the event does
/// not end the other nodes too. `cluster status` names that event, and one at which the handler keeps throwing. Only
/// `consumer skip` makes the service pass over it.
///
/// The service stops at an event of a newer version of the kind, or one that its code cannot decode, and leaves it to a
/// process with newer code. That also holds if `types` does not name the event, so the service receives all events of
/// the kind, and filters them itself.
///
/// If the handler sends a command, pass ``Change/key`` as its `requestID` and use
/// ``EntityReference/matchingKeyOnly()``. It then takes effect once, even if another version of the handler gets the
/// change again.
public struct ConsumerService<E: Entity>: Service {
    /// When a service acknowledges the changes that its handler has processed.
    public struct Acknowledging: Hashable, Sendable {
        fileprivate let timing: ReaderState.Acknowledging

        /// After each change. The service waits for that commit, and a crash repeats only one command's changes.
        public static var eachChange: Self { Self(timing: .eachDelivery) }
        /// After each batch that the service has read, and at least once a second. This is much faster, but a crash
        /// repeats the changes of up to a second.
        public static var inBatches: Self { Self(timing: .inBatches) }
    }

    private let consumer: Consumer<E>
    private let logger: Logger
    private let handler: @Sendable (Change<E>) async throws -> Void
    var policy: ReaderState.Policy

    /// Creates a service.
    /// - Parameters:
    ///   - consumer: the result of `changes(as:from:types:shared:)`.
    ///   - acknowledging: when it acknowledges changes; by default each one when the handler returns.
    ///   - logger: gets the errors after which the service tries again.
    ///   - handler: processes one change at a time.
    public init(
        _ consumer: Consumer<E>, acknowledging: Acknowledging = .eachChange,
        logger: Logger = Logger(label: "holdfast.consumer"),
        handler: @escaping @Sendable (Change<E>) async throws -> Void
    ) {
        self.consumer = consumer.readingAll
        policy = ReaderState.Policy(acknowledging: acknowledging.timing)
        policy.isService = true
        self.logger = logger
        self.handler = handler
    }

    /// Runs until a graceful shutdown, or until its task is cancelled.
    /// - Throws: `.malformed` for an invalid name, a name that is in use for another kind, an event type that is
    ///   misspelt or has been split, or other `types` than a running service with the same name on this node or client;
    ///   `.closed` if that is shut down.
    public func run() async throws {
        let key = try RunningServices.add(consumer.name, kind: E.kind, types: types, on: consumer.entities.channel)
        defer { RunningServices.remove(key) }
        do {
            try await cancelWhenGracefulShutdown {
                // A cancelled service needs a moment to leave, and its successor may start meanwhile.
                try await withTaskCancellationHandler {
                    try await keepReading()
                } onCancel: {
                    RunningServices.remove(key)
                }
            }
        } catch is CancellationError {}
    }

    private var types: [String] { Set(consumer.wanted.given).sorted() }

    /// What the service remembers from one attempt to the next.
    private struct Attempts {
        /// The pause after an error doubles until the consumer's position has moved.
        var backoff = Backoff(pauses: .milliseconds(500)...(.seconds(30)))
        var reached: FeedPosition?
        var isAnnounced = false
        /// By shard, the event at which the handler has last thrown, and how often.
        var thrown: [Int: (place: EventPlace, count: Int)] = [:]

        /// Each attempt handles the earlier events of a failing command again, which is no progress.
        mutating func noteEnd(at position: FeedPosition?) {
            guard let position else { return }
            if position.cursors != reached?.cursors { backoff.reset() }
            reached = position
        }

        /// - Returns: whether the handler keeps throwing there, which means three times, as for failing effects.
        mutating func noteThrow(at place: EventPlace) -> Bool {
            let count = thrown[place.shard].map { $0.place == place ? $0.count + 1 : 1 } ?? 1
            thrown[place.shard] = (place, count)
            return count >= 3
        }
    }

    private func keepReading() async throws {
        var attempts = Attempts()
        while !Task.isCancelled {
            do {
                try await read(&attempts)
            } catch _ where Task.isCancelled {
                return
            } catch {
                let failure = Failure.of(error)
                if failure?.code == .malformed || failure?.code == .closed { throw error }
                // The name reads another kind, which no retry changes.
                if let failure, failure.code == .conflict { throw Failure(.malformed, failure.message) }
                await report(error, &attempts)
                try await Task.sleep(for: attempts.backoff.nextPause())
            }
        }
    }

    /// Reads until the consumer is paused. Leaves the name at the end, so that a standby need not wait for the lease.
    /// During a rollout, that standby may run newer code, which can handle a change that fails here.
    private func read(_ attempts: inout Attempts) async throws {
        var reader = try await consumer.makeReader(policy)
        if !attempts.isAnnounced { attempts.isAnnounced = await announceTypes() }
        var failure: (any Error)?
        do { while try await takeTurn(of: &reader) {} } catch { failure = error }
        await reader.session.end()
        attempts.noteEnd(at: reader.session.update { $0.processedPosition })
        if let failure { throw failure }
    }

    /// - Returns: false if the reader has ended.
    private func takeTurn(of reader: inout ConsumerReader<Change<E>>) async throws -> Bool {
        switch try await reader.next() {
        case .delivery(let changes):
            for change in changes { try await handle(change) }
            reader.session.markProcessed()
        case .paused: logger.notice("the consumer is paused", metadata: ["consumer": "\(consumer.name)"])
        case .nothing: break
        case .ended: return false
        }
        return true
    }

    private func handle(_ change: Change<E>) async throws {
        let call = HandlerCall.change(consumer: consumer.name, EventPlace(change))
        do { try await call.run { try await handler(change) } } catch {
            throw HandlerError(change: change, cause: error)
        }
    }

    private func report(_ error: any Error, _ attempts: inout Attempts) async {
        var metadata: Logger.Metadata = ["consumer": "\(consumer.name)", "error": "\(error)"]
        if Failure.of(error)?.code == .consumerTaken {
            return logger.info("the consumer has lost its name, and waits as a standby", metadata: metadata)
        }
        let change = (error as? HandlerError)?.change
        if let change {
            metadata["entity"] = "\(change.id)"
            metadata["revision"] = "\(change.revision)"
            metadata["position"] = "\(EventPlace(change).position(in: E.kind))"
        }
        logger.error("the consumer has failed, and will try again", metadata: metadata)
        guard let change, attempts.noteThrow(at: EventPlace(change)) else { return }
        // If this fails, the next attempt repeats it.
        let failure = ConsumerControl.HandlerFailure(place: EventPlace(change), isCrash: false)
        _ = try? await consumer.table.note(.failed(failure: failure), of: consumer.name)
    }

    /// Warns if the last service that started with this name had other `types`. That is no error, because a rollout
    /// may change them on purpose.
    /// - Returns: false if the cluster cannot record them yet.
    private func announceTypes() async -> Bool {
        let own = ConsumerControl.StartedService(reader: ConsumerTable.ownProcess(), types: types)
        let previous = try? await retrying { try await consumer.table.note(.started(service: own), of: consumer.name) }
        guard let other = previous?.service, other.types != own.types else { return previous != nil }
        let advice =
            "Unless a rollout is replacing that service, give the two different names: the one that reads "
            + "acknowledges the other's events without handling them"
        logger.warning(
            "an earlier service of this consumer has other types",
            metadata: [
                "consumer": "\(consumer.name)", "types": "\(RunningServices.describe(own.types))",
                "other.types": "\(RunningServices.describe(other.types))", "other.reader": "\(other.reader)",
                "advice": "\(advice)",
            ])
        return true
    }

    /// Keeps a handler's own `Failure` apart from those of the feed.
    private struct HandlerError: Error, CustomStringConvertible {
        var change: Change<E>
        var cause: any Error

        var description: String {
            let text = "the handler threw at revision \(change.revision) of “\(change.id)”: \(cause)"
            guard let error = cause as? any AnyCommandError else { return text }
            let code = error.failure?.code
            guard code == .conflict || code == .unreadableReply else { return text }
            return text + ". If a rollout has changed the command or its reply, an earlier version may have taken this "
                + "step: see `matchingKeyOnly()`"
        }
    }
}
