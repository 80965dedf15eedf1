public import HoldfastEntities
internal import HoldfastProtocol

/// Erasures that select with a Swift closure, so that the compiler checks the selection.
extension EntityCollection {
    /// Counts the entities whose states a closure accepts, so that exactly those can be erased.
    ///
    /// ```swift
    /// let erasure = try await visits.prepareErasure(prefix: "2026:") { $0.hazard < .high }
    /// print("erasing \(erasure.count) visits")
    /// try await erasure.eraseAll()
    /// ```
    /// An entity that has had events since the closure saw it is not erased. Nor is an ID without events.
    /// - Parameters:
    ///   - tag: only IDs that have exactly this tag, such as `@acme`.
    ///   - prefix: only IDs that begin with it.
    ///   - condition: only entities that match it. The shards' leaders evaluate it before the closure runs.
    ///   - isSelected: runs in this process, once for each remaining state.
    /// - Throws: `.versionsDiffer` if a shard serves another version of the kind than this program has; `.quarantined`
    ///   or `.unreadableReply` if one of those states cannot be read; `.badExpression` if a shard's leader runs release
    ///   0.9 or older; otherwise as ``count(prefix:where:)``.
    /// - Complexity: transfers and decodes every state that the tag, the prefix and the condition leave, a few pages at a
    ///   time. It keeps only the selected IDs in memory.
    public func prepareErasure(
        tag: String? = nil, prefix: String = "", matching condition: EntityExpression = "true",
        filter isSelected: @escaping @Sendable (E) -> Bool
    ) async throws(Failure) -> BulkErasure {
        let query = try Self.query([.condition: condition], tag, prefix)
        return try await questions().prepareErasure(query, judge: ErasureJudge(E.self, filter: isSelected))
    }

    /// Like ``prepareErasure(tag:prefix:matching:filter:)``, but Swift pastes interpolated values into the condition.
    public func prepareErasure(
        tag: String? = nil, prefix: String = "", where condition: String,
        filter isSelected: @escaping @Sendable (E) -> Bool
    ) async throws(Failure) -> BulkErasure {
        try await prepareErasure(
            tag: tag, prefix: prefix, matching: EntityExpression(sql: condition), filter: isSelected)
    }
}
