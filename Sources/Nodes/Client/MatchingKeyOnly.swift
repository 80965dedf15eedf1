import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol

// A shard stores only a hash of a key's command, so it cannot tell a changed field from another command. Only the caller
// knows that its key names one step, whichever version of its code takes that step.

extension EntityReference {
    /// A reference whose commands are recognized as retries by their `requestID` alone.
    ///
    /// ```swift
    /// try await points["alice"].matchingKeyOnly().send(Points.Award(points: 5), requestID: run.key)
    /// ```
    /// Use it in the handlers of consumers and effects. After a rollout, they may repeat a step with a command that has
    /// other fields, which would fail with `request-id-conflict` at every attempt. With this reference, it gets the
    /// reply or refusal of the command that first used the key, and nothing else happens.
    ///
    /// Holdfast then cannot detect a key that you reuse by mistake, so give each command to an entity its own key. It
    /// has no effect on a command without a `requestID`.
    ///
    /// If the first command's reply or refusal has another type, the call fails with `.unreadableReply`. The step has
    /// then been taken or refused, so a handler that needs neither result can catch that error and return.
    public func matchingKeyOnly() -> EntityReference {
        var reference = self
        reference.matchesKeyOnly = true
        return reference
    }
}

extension EntityCollection {
    /// A collection whose commands and atomic requests are recognized as retries by their `requestID` alone, as
    /// described for ``EntityReference/matchingKeyOnly()``.
    ///
    /// An atomic request still conflicts if the first request under its key did not include all of its entities. Send
    /// the command of an added entity under a key of its own.
    public func matchingKeyOnly() -> EntityCollection {
        var collection = self
        collection.matchesKeyOnly = true
        return collection
    }
}

extension ClusterAccess {
    /// The response that an entity has stored under a command's key, or the failure to read it; nil if there is none.
    func storedResponse(of entity: [UInt8], underKeyOf command: EntityCommand, timeout: Duration) async -> Response? {
        guard case .key? = command.request else { return nil }
        var lookup = EntityCommand(
            kind: command.kind, entity: entity, name: StableName.keyLookup, payload: [], request: command.request)
        lookup.isCancellable = command.isCancellable
        let response = await perform(.command(lookup), timeout: timeout)
        switch response {
        case .answered: return nil
        // A lookup that fails says nothing about the attempt that used the key.
        case .failed(let failure) where failure.outcome != .invalid: return .failed(failure.withEarlierAttempt)
        default: return response
        }
    }

    /// The same for an atomic request. A refusal is stored only by the entity that refused.
    func storedResponse(to request: AtomicRequest, underKeyOf command: EntityCommand, timeout: Duration) async
        -> AtomicResponse?
    {
        var responses: [Response] = []
        var added: [UInt8]?
        for (position, part) in request.parts.enumerated() {
            switch await storedResponse(of: part.entity, underKeyOf: command, timeout: timeout) {
            case .refused(let refusal)?: return .refused(position: position, refusal)
            case .failed(let failure)?: return .failed(failure)
            case let response?: responses.append(response)
            case nil: added = added ?? part.entity
            }
        }
        guard let added else { return .succeeded(responses) }
        guard !responses.isEmpty else { return nil }
        let id = String(decoding: added, as: UTF8.self)
        let message =
            "an earlier request under this idempotency key has taken effect, but “\(id)” has no response to it. Nothing "
            + "was changed. If that entity is new in the request, send its command under a key of its own"
        return .failed(RequestFailure(.invalid, .conflict, message))
    }
}
