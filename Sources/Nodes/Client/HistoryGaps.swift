package import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol

/// Every reader of one entity's events gets its pages here, so that there is one rule for a gap: **the read fails, and
/// the failure's `resumeAfter` says where the history goes on.** Events are trimmed or erased at any time, so that holds
/// for every page.
extension ClusterAccess {
    /// A page of the events directly after `history.after`. It is empty only if the entity has no later revision.
    ///
    /// - Parameter checksEnd: whether to compare an empty page with the entity's revision, which takes another request.
    ///   A reader that polls at the end of the history can do without, because its next event reveals any gap.
    /// - Throws: `.historyTrimmed` or `.erased` at a gap; `.positionOfAnotherHistory` if the entity has not reached
    ///   `history.after`, as after a restore, so that the reader would miss its next events.
    package func events(_ history: EntityHistory, checksEnd: Bool = true, timeout: Duration) async throws(Failure)
        -> EventPage
    {
        var history = history
        var page = try await storedEvents(history, timeout: timeout)
        var newest = history.after
        if checksEnd, page.events.isEmpty, try await revision(for: history, timeout: timeout) != history.after {
            // A local replica may be behind, and events may have been written just now. So the leader is asked again.
            history.consistency = .linearizable
            newest = try await revision(for: history, timeout: timeout)
            if newest < history.after { throw .otherHistory(after: history.after, newest: newest) }
            if newest > history.after { page = try await storedEvents(history, timeout: timeout) }
        }
        let gone = page.events.first { $0.revision > history.after }.map { $0.revision - 1 } ?? newest
        guard gone == history.after else { throw .trimmed(through: gone) }
        return page
    }

    /// The first events after `history.after` that are not trimmed, for a search.
    /// - Throws: `.erased` if that revision precedes an erasure.
    package func storedEvents(_ history: EntityHistory, timeout: Duration) async throws(Failure) -> EventPage {
        try EntityID.validate(history.entity)
        do throws(Failure) { return try await perform(.history(history), timeout: timeout).decoded() } catch {
            guard error.code == .erased, error.resumeAfter == nil else { throw error }
            // Wire version 9 has the revision only at the end of the message.
            var failure = error
            failure.resumeAfter = error.message.split(separator: " ").last.flatMap { UInt64($0) }
            throw failure
        }
    }

    /// If the state cannot be read, as in quarantine, this is `history.after`. That must not hide the entity's events.
    private func revision(for history: EntityHistory, timeout: Duration) async throws(Failure) -> UInt64 {
        let query = EntityQuery(
            kind: history.kind, entity: history.entity, name: "", payload: [], consistency: history.consistency)
        switch await perform(.query(query), timeout: timeout) {
        case .answered(let answered): return answered.revision
        case .failed(let failed):
            let isUnreadable = [.quarantined, .versionUnreadable].contains(failed.failure.code)
            // After an outage, nobody knows whether the history is complete.
            guard isUnreadable || !(failed.failure.isTemporary || failed.failure.code == .closed) else {
                throw failed.failure
            }
            return history.after
        case .committed, .refused, .document: throw .unexpectedAnswer
        }
    }
}

extension Failure {
    fileprivate static func otherHistory(after revision: UInt64, newest: UInt64) -> Failure {
        Failure(
            .positionOfAnotherHistory,
            "the entity is at revision \(newest), and events after revision \(revision) are asked for: the cluster was set back by a "
                + "restore, or the revision is another entity's. What was read there may not have happened here; start from the beginning"
        )
    }

    package static func trimmed(through last: UInt64) -> Failure {
        var failure = Failure(
            .historyTrimmed,
            "the events up to revision \(last) are no longer kept on the node that was asked; the history goes on after it"
        )
        failure.resumeAfter = last
        return failure
    }
}
