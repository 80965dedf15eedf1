public import HoldfastEntities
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
/// A change is acknowledged when the handler returns, and is delivered at least once. If the handler throws or the
/// feed fails, the service logs the error, gives up the name, and tries again after a pause. It never skips a change.
/// A graceful shutdown cancels the handler. The changes of one command are acknowledged together, so they are repeated
/// together.
///
/// The service stops at an event of a newer version of the kind, or one that its code cannot decode, and leaves it to a
/// process with newer code. That also holds if `types` does not name the event, so the service receives all events of
/// the kind, and filters them itself.
///
/// If the handler sends a command, give it a `requestID` and use ``EntityReference/matchingKeyOnly()``. It then takes
/// effect once, even if another version of the handler gets the change again.
public struct ConsumerService<E: Entity>: Service {
    private let consumer: Consumer<E>
    private let logger: Logger
    private let handler: @Sendable (Change<E>) async throws -> Void
    private let splitWarning = FirstTime()
    /// How long a reader that is not a service keeps the name without an acknowledgement.
    var silence = ConsumerRecord.Share.length

    /// The pause after an error. It doubles until the consumer's position has moved.
    private static var pauses: ClosedRange<Duration> { .milliseconds(500)...(.seconds(30)) }

    /// - Parameters:
    ///   - consumer: the result of `changes(as:from:types:shared:)`.
    ///   - logger: gets the errors after which the service tries again.
    ///   - handler: processes one change at a time.
    public init(
        _ consumer: Consumer<E>, logger: Logger = Logger(label: "holdfast.consumer"),
        handler: @escaping @Sendable (Change<E>) async throws -> Void
    ) {
        self.consumer = consumer.readingAll
        self.logger = logger
        self.handler = handler
    }

    /// Runs until a graceful shutdown, or until its task is cancelled.
    /// - Throws: `.malformed` for an invalid name, or an event type that is misspelt or has been split; `.closed` if
    ///   the node or client is shut down.
    public func run() async throws {
        do { try await cancelWhenGracefulShutdown { try await keepReading() } } catch is CancellationError {}
    }

    private func keepReading() async throws {
        var pause = Self.pauses.lowerBound
        var reached: FeedPosition?
        while !Task.isCancelled {
            do {
                try await consumer.waitForPlainReader(silence: silence)
                try await read { position in
                    // Each attempt handles the earlier events of a failing command again, which is no progress.
                    if position.cursors != reached?.cursors { pause = Self.pauses.lowerBound }
                    reached = position
                }
            } catch _ where Task.isCancelled {
                return
            } catch {
                let failure = (error as? FeedError)?.failure ?? error as? Failure
                if failure?.code == .malformed || failure?.code == .closed { throw error }
                let metadata: Logger.Metadata = ["consumer": "\(consumer.name)", "error": "\(error)"]
                if failure?.code == .consumerTaken {
                    logger.info("the consumer has lost its name, and waits as a standby", metadata: metadata)
                } else {
                    logger.error("the consumer has failed, and will try again", metadata: metadata)
                }
                try await Task.sleep(for: pause)
                pause = min(pause * 2, Self.pauses.upperBound)
            }
        }
    }

    /// Leaves the name at the end, so that a standby need not wait for the lease. During a rollout, that standby may
    /// run newer code, which can handle a change that fails here.
    private func read(onAcknowledged: (FeedPosition) -> Void) async throws {
        let membership = try await consumer.makeMembership()
        do {
            var changes = try await consumer.changes(of: membership)
            while let change = try await changes.next() {
                if changes.isAtLaterPart { warnAboutParts(of: change) }
                do { try await handler(change) } catch { throw HandlerError(change: change, cause: error) }
                guard let position = change.position else { continue }
                try await changes.acknowledgements.acknowledge(position)
                onAcknowledged(position)
            }
        } catch {
            await leave(membership)
            throw (error as? FeedError).map(membership.explaining) ?? error
        }
        await leave(membership)
    }

    private func warnAboutParts(of change: Change<E>) {
        guard splitWarning.isFirst() else { return }
        let advice =
            "Commands to one entity need different keys. Keep the key of the command that the old handler sent, and "
            + "add a suffix to the others"
        logger.warning(
            "the handler gets several parts of a split event, which have the same revision",
            metadata: [
                "consumer": "\(consumer.name)", "entity": "\(change.id)", "revision": "\(change.revision)",
                "advice": "\(advice)",
            ])
    }

    /// Also works in a cancelled task, but delays a shutdown by at most two seconds.
    private func leave(_ membership: ConsumerMembership) async {
        let leaving = Task { try? await membership.leave() }
        let limit = Task {
            try await Task.sleep(for: .seconds(2))
            leaving.cancel()
        }
        await leaving.value
        limit.cancel()
    }

    /// Keeps a handler's own `Failure` apart from those of the feed.
    private struct HandlerError: Error, CustomStringConvertible {
        var change: Change<E>
        var cause: any Error

        var description: String {
            let text = "the handler threw at revision \(change.revision) of “\(change.id)”: \(cause)"
            guard let error = cause as? any AnyCommandError else { return text }
            let code = (error.notCommitted ?? error.unknownOutcome)?.code
            guard code == .conflict || code == .unreadableReply else { return text }
            return text + ". If a rollout has changed the command or its reply, an earlier version may have taken this "
                + "step: see `matchingKeyOnly()`"
        }
    }
}
