internal import HoldfastEntities
public import HoldfastPrimitives

/// One request of a caller, over all its attempts.
///
/// A value without I/O: it decides whether to retry and, at the end, how the request ended. A command gets its request
/// id before the first attempt, so every attempt is the same command.
struct Call: Sendable {
    private var request: Request
    /// The group that keeps its entity; nil if the client does not know.
    let shard: GroupID?
    let deadline: Instant
    /// The attempt under way; nil while there is none.
    var correlation: UInt64?
    private var sentAt = Instant.zero
    /// The request id that the table assigned.
    private(set) var numbered: SessionRequest?
    private(set) var attempts = 0
    /// Whether an attempt may have taken effect unseen: then the call can end as *unknown*, never as *not committed*.
    private(set) var mayHaveHappened = false
    /// Whether a process ended or fell silent during an attempt, perhaps because of it. Silence counts because a
    /// crashing process may keep its connections open for seconds while it writes a backtrace.
    private var hasLostOwner = false
    /// Attempts that were not answered in time.
    private var overdue = 0
    private var renewals = 0
    /// Why the last attempt failed.
    private var lastTrouble: Failure?

    init(_ request: Request, to shard: GroupID?, deadline: Instant) {
        self.request = request
        self.shard = shard
        self.deadline = deadline
    }

    enum Next {
        case finish(Response)
        case retry(after: Span)
        /// The shard does not know the session, and the command has not taken effect: send it in a new session with this
        /// epoch.
        case renew(SessionRequest, at: Int64, after: Span?)
    }

    /// Whether it is a command that has no request id yet.
    var needsNumber: Bool {
        if case .command(let command) = request { return command.request == nil && numbered == nil }
        return false
    }

    /// The number under which the caller may send the command again after the call has ended.
    var repeatableNumber: SessionRequest? {
        if case .command(let command) = request, command.isRepeatable { numbered } else { nil }
    }

    /// Assigns a command's request id: once, unless the shard has forgotten the session. Nil: it needs another one.
    mutating func identify(as id: SessionRequest?) { numbered = id }

    /// The call has ended: drops its payload, and ignores later answers.
    mutating func forget() {
        request = Self.placeholder
        correlation = nil
    }

    /// Shared, as each new `Request` allocates.
    private static let placeholder = Request.cluster(.status)

    /// The request as the next attempt sends it.
    mutating func attempt(_ correlation: UInt64, now: Instant) -> Request {
        self.correlation = correlation
        sentAt = now
        attempts += 1
        switch request {
        case .command(var command):
            if let numbered { command.request = .session(numbered) }
            if attempts > 1 { command.attempt = hasLostOwner ? .afterLoss : .again }
            return .command(command)
        case .query(var query) where attempts > 1 && hasLostOwner:
            query.attempt = .afterLoss
            return .query(query)
        default: return request
        }
    }

    /// Handles an attempt's failure.
    mutating func answered(_ failure: RequestFailure, now: Instant, jitter: inout RandomGenerator) -> Next {
        switch failure.outcome {
        case .invalid:
            // This attempt was not executed, but an earlier one may have been, or still may be.
            if mayHaveHappened, failure.saysNothingHappened { return .finish(.failed(failure.withEarlierAttempt)) }
            guard failure.failure.code == .sessionExpired, let numbered, let sessionEpoch = failure.sessionEpoch else {
                return .finish(.failed(failure))
            }
            lastTrouble = failure.failure
            return renewed(numbered, at: sessionEpoch, now: now, jitter: &jitter)
        case .notCommitted: break
        case .unknown:
            noteUnknown()
            if failure.failure.code == .ownerLost { hasLostOwner = true }
        }
        // Nobody knows when the nodes will return, so the caller gets the reason at once.
        if failure.failure.code == .noMajority || failure.failure.code == .versionUnreadable {
            return .finish(ended(by: failure))
        }
        lastTrouble = failure.failure
        return again(suggested: failure.failure.retryAfterMilliseconds, now: now, jitter: &jitter)
    }

    /// The result if no attempt follows the one that failed.
    func ended(by failure: RequestFailure) -> Response {
        .failed(mayHaveHappened && failure.saysNothingHappened ? failure.withEarlierAttempt : failure)
    }

    /// The shard does not know the session.
    ///
    /// The first time, the command is sent again at once. If the shard has forgotten that session too, because there
    /// are too many, the next attempt waits.
    private mutating func renewed(
        _ old: SessionRequest, at sessionEpoch: Int64, now: Instant, jitter: inout RandomGenerator
    ) -> Next {
        renewals += 1
        guard renewals.isMultiple(of: 2) else { return .renew(old, at: sessionEpoch, after: nil) }
        guard case .retry(let pause) = again(suggested: nil, now: now, jitter: &jitter) else {
            return .finish(expired())
        }
        return .renew(old, at: sessionEpoch, after: pause)
    }

    /// Whether to give up the current attempt. Each attempt gets twice the time of the last one, up to four times
    /// `timeout`: an overloaded node would otherwise get new attempts faster than it can answer.
    mutating func isOverdue(after timeout: Span, now: Instant) -> Bool {
        guard let end = attemptEnd(after: timeout), now > end else { return false }
        overdue += 1
        return true
    }

    /// Nil while no attempt is in flight.
    private func attemptEnd(after timeout: Span) -> Instant? {
        guard correlation != nil else { return nil }
        return sentAt + timeout * Int64(1 << min(overdue, 2)) + (request.patience ?? .zero)
    }

    /// The earliest time at which the call can expire, or its current or a later attempt can be overdue.
    func nextCheck(attemptTimeout: Span, now: Instant) -> Instant {
        min(deadline, now + attemptTimeout, attemptEnd(after: attemptTimeout) ?? deadline)
    }

    /// An attempt's connection broke, or the answer did not come.
    mutating func lost(now: Instant, jitter: inout RandomGenerator) -> Next {
        noteUnknown()
        hasLostOwner = true
        return again(suggested: nil, now: now, jitter: &jitter)
    }

    /// The attempt could not be sent.
    mutating func unsent(_ failure: RequestFailure, now: Instant, jitter: inout RandomGenerator) -> Next {
        lastTrouble = failure.failure
        return again(suggested: 50, now: now, jitter: &jitter)
    }

    /// The result when the deadline has passed.
    mutating func expired() -> Response {
        // The current attempt may still take effect.
        if correlation != nil { noteUnknown() }
        guard mayHaveHappened else {
            // A page takes seconds to expire in a queue, so a scan's deadline passes after one or two attempts.
            if request.isScan, let lastTrouble, lastTrouble.code == .overloaded {
                return .failed(RequestFailure(.notCommitted, lastTrouble))
            }
            let last = lastTrouble?.message ?? "no node responded"
            return .failed(
                RequestFailure(
                    .notCommitted, .timedOut,
                    "the deadline passed, and this attempt had no effect. The last error: \(last)"))
        }
        return .failed(RequestFailure(.unknown, .timedOut, "no response came before the deadline; " + doubt))
    }

    /// The result when the call is ended before its deadline.
    mutating func interrupted(by reason: Failure) -> Response {
        if correlation != nil { noteUnknown() }
        guard mayHaveHappened else { return .failed(RequestFailure(.notCommitted, reason)) }
        return .failed(RequestFailure(.unknown, reason.code, "\(reason.message); \(doubt)"))
    }

    private var doubt: String {
        guard case .command = request else { return "the change may have taken effect." }
        return "the command may have taken effect. Send it again with the same request id to find out."
    }

    private mutating func noteUnknown() {
        if request.mayChange { mayHaveHappened = true }
    }

    /// The longest pause, even if a node asks for more.
    private static let pauseMax: Int64 = 10_000
    /// The time to leave for a last attempt.
    private static let lastAttempt: Int64 = 500

    private mutating func again(suggested: Int64?, now: Instant, jitter: inout RandomGenerator) -> Next {
        let longest = min(Int64(10) << Int64(min(attempts, 5)), 200)
        // If a busy node asks for more time than the caller has, still wait: failing at once would make the caller
        // return at once.
        let room = max((deadline - now).milliseconds - Self.lastAttempt, 0)
        let milliseconds = max(min(suggested ?? 0, room, Self.pauseMax), longest)
        let pause = jitter.span(in: Span.milliseconds(milliseconds) / 2..<Span.milliseconds(milliseconds + 1))
        return now + pause < deadline ? .retry(after: pause) : .finish(expired())
    }
}

/// One request of a caller, over all its attempts.
public struct CallID: Hashable, Sendable {
    let rawValue: UInt64

    /// A small index, which no other call has until this one's `finish` is taken from the outputs.
    package var slot: Int { CallTable.slot(of: rawValue) }
}

/// What a `CallTable` asks of its shell, which drains these after every step and performs them in order.
public enum CallOutput: Sendable {
    /// Send this attempt. Report its answer with `answered` and its loss with `lost`; call `unsent` if it cannot be
    /// sent now.
    case send(Request, to: GroupID?, correlation: UInt64, of: CallID)
    /// The call has ended: once for each.
    case finish(CallID, Response)
    /// Call `resume` after this long.
    case pause(CallID, Span)
    /// This attempt was not answered in time, or by a node that could not serve it. The client's shard map may be out
    /// of date.
    case trouble(correlation: UInt64)
}
