import Foundation
import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol

extension GeneratedKey {
    /// A key for the retries of a call that begins now.
    package static func next() -> String { make(at: now) }

    fileprivate static var now: WallTime { WallTime(milliseconds: Int64(Date().timeIntervalSince1970 * 1_000)) }
}

/// Sends a caller's commands. One whose generated key may be forgotten is only looked up, as it could count twice.
extension ClusterAccess {
    /// - Parameter matchesKeyOnly: as `EntityReference.matchingKeyOnly()`.
    package func send(_ command: EntityCommand, matchesKeyOnly: Bool = false, timeout: Duration) async -> Response {
        if case .session? = command.request { return await repeatInSession(command, timeout: timeout) }
        var response = await performWhileRemembered(command, timeout: timeout)
        if response.needsLookup(matchingKeyOnly: matchesKeyOnly) {
            response = await storedResponse(of: command.entity, underKeyOf: command, timeout: timeout) ?? response
        }
        return response
    }

    /// The same for an atomic request.
    /// - Parameter command: the result of `request.command(key:)`.
    package func send(
        _ request: AtomicRequest, as command: EntityCommand, matchesKeyOnly: Bool = false, timeout: Duration
    ) async -> AtomicResponse {
        let response = await performWhileRemembered(command, timeout: timeout)
        let outcome = AtomicResponse(response, to: request)
        guard response.needsLookup(matchingKeyOnly: matchesKeyOnly) else { return outcome }
        return await storedResponse(to: request, underKeyOf: command, timeout: timeout) ?? outcome
    }

    /// Repeats a command whose outcome is unknown. Only the shard's decision about its number can settle that.
    private func repeatInSession(_ command: EntityCommand, timeout: Duration) async -> Response {
        var command = command
        command.attempt = .again
        let response = await perform(.command(command), timeout: timeout)
        guard case .failed(let failure) = response, failure.saysNothingHappened else { return response }
        return .failed(failure.withEarlierAttempt)
    }

    /// The retries of one call must not outlast its generated key either.
    private func performWhileRemembered(_ command: EntityCommand, timeout: Duration) async -> Response {
        guard case .key(let key)? = command.request, let left = GeneratedKey.timeLeft(of: key, at: GeneratedKey.now)
        else { return await perform(.command(command), timeout: timeout) }
        guard left > .zero else { return .failed(.keyExpired) }
        return await perform(.command(command), timeout: min(timeout, .milliseconds(left.milliseconds)))
    }
}

extension RequestFailure {
    fileprivate static let keyExpired = RequestFailure(
        .unknown, .keyExpired,
        "this generated key is more than ten minutes old, and the shard does not know it. The command was not sent "
            + "again, because its first attempt may have taken effect. Look at the entity's history. For retries after "
            + "that long, choose the key yourself")
}

extension Response {
    fileprivate func needsLookup(matchingKeyOnly: Bool) -> Bool {
        guard case .failed(let failed) = self else { return false }
        return failed.failure.code == .keyExpired || (matchingKeyOnly && failed.failure.code == .conflict)
    }
}
