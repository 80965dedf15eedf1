public import HoldfastEntities
internal import HoldfastExpressions
internal import HoldfastPrimitives
public import HoldfastProtocol

/// Entities that were counted in order to be erased. Nothing is erased until ``eraseAll()`` or ``erase()``.
public struct BulkErasure: Sendable {
    fileprivate typealias Target = (id: String, revision: UInt64, shard: Int)

    fileprivate let questions: KindQuestions
    fileprivate var tag: String?
    fileprivate var entities: [Target] = []
    /// Ids that match and are stored, but are in no list. They are not in `count`, which callers take from an aggregate.
    fileprivate var withoutEvents: [Target] = []
    /// Set if a Swift caller has selected the entities by their states.
    fileprivate var judge: ErasureJudge?
    /// Each shard's position after the count. A later erasure of an entity answers every attempt to erase it.
    fileprivate var traces: [Int: [UInt8]] = [:]
    /// Set if the selection is a whole tag of a kind that has tags. The tag itself is then recorded as erased, so that
    /// the list of erasures also covers the IDs that only older backups and archives have.
    package var wholeTag: (name: [UInt8], shard: Int)?

    /// How many entities matched.
    public var count: Int { entities.count }

    /// The ids of the entities that matched, shard by shard.
    public var ids: [String] { entities.map(\.id) }

    package var countWithoutEvents: Int { withoutEvents.count }

    fileprivate var allTargets: FlattenSequence<[[Target]]> { [entities, withoutEvents].joined() }

    /// What became of the counted entities. `erased`, `changed`, `unknown` and `remaining` add up to `counted`.
    public struct Report: Encodable, Sendable {
        /// How many entities matched.
        public var counted: Int
        /// Their erasure is committed.
        public var erased = 0
        /// They were left alone, as they have had events since the count.
        public var changed = 0
        /// No answer came in time: they may be erased.
        public var unknown = 0
        /// They are not erased: that was refused, or not tried.
        public var remaining: Int
        /// Why not all are erased; nil if they are.
        public var unfinished: String?
        /// How many further ids were erased that had no events, as when all their commands were refused; nil for none.
        public var erasedWithoutEvents: Int?
        /// Why a message may create an entity again, or other kinds may have the tag; nil if all shards were searched.
        public var note: String?
        /// After an erasure by tag: the other kinds that still have entities with that tag; nil for none.
        public var otherKinds: [String]?
        /// If all are erased: the nodes whose files may still contain the data; nil once it is gone from every node.
        public var pending: [ErasureProgress.PendingNode]?
        /// If nodes are pending: a sentence that says so, and how to wait for them.
        public var advice: String?
        /// The entry of the last erasure in each shard.
        fileprivate var entries: [Int: LogIndex] = [:]

        private enum CodingKeys: CodingKey {
            case counted, erased, changed, unknown, remaining, unfinished, erasedWithoutEvents, note, otherKinds
            case pending, advice
        }

        package init(counted: Int, remaining: Int, unfinished: String? = nil) {
            self.counted = counted
            self.remaining = remaining
            self.unfinished = unfinished
        }

        package mutating func add(note sentence: String) { note = note.map { "\($0); \(sentence)" } ?? sentence }

        /// - Parameter step: how to wait for the pending nodes.
        package mutating func add(_ status: ErasureStatus, toWait step: String) {
            pending = status.pending.isEmpty ? nil : status.pending
            advice = status.advice(toWait: step)
        }
    }

    /// Erases each counted entity, as ``EntityReference/erase()`` does, unless it has had events since the count.
    /// It also erases the matching ids that have no events, unless a closure or the condition reads more than the id.
    ///
    /// It is not atomic, and ends early if the task is cancelled or the cluster does not answer. Calling it again is
    /// safe: it completes what is missing, and reports on all counted entities. **Check the report's `unfinished`,** or
    /// call ``eraseAll()``. At the end, it waits up to two seconds for all nodes to remove the data from their files,
    /// and reports those that are still ``Report/pending``.
    public func erase() async -> Report {
        var report = await erase(progress: { _ in }, until: { nil })
        await addOtherKinds(to: &report) { _ in true }
        report.add(await status(after: report, until: .now + ErasureStatus.patience), toWait: ErasureStatus.waitCall)
        return report
    }

    /// Like ``erase()``, but returns only if all counted entities are erased.
    ///
    /// A job or a consumer's handler that calls it therefore cannot take a part for the whole. Pending nodes are no
    /// reason to erase again, so it only reports those.
    /// - Throws: ``Unfinished`` if the task was cancelled, an entity has changed, or an erasure has failed.
    @discardableResult
    public func eraseAll() async throws(Unfinished) -> Report {
        let report = await erase()
        guard report.unfinished == nil else { throw Unfinished(report: report) }
        return report
    }

    /// An erasure has left some of the counted entities. Prepare it again to erase what matches by then.
    public struct Unfinished: Error, CustomStringConvertible {
        /// What became of the entities, and why not all are erased.
        public let report: Report

        public var description: String {
            "the erasure is unfinished after \(report.erased) of \(report.counted) entities: \(report.unfinished ?? "")"
        }
    }

    /// Waits until the data has left all nodes, unless the erasure is unfinished. That includes the data of earlier runs,
    /// whose entities no longer match.
    package func status(after report: Report, until end: ContinuousClock.Instant) async -> ErasureStatus {
        guard report.unfinished == nil else { return ErasureStatus() }
        let shards = questions.shards(with: Array((tag ?? "").utf8))
        return await questions.erasureStatus(in: shards, at: report.entries, until: end)
    }

    /// After an erasure by tag, reports the other kinds that have the tag.
    /// - Parameter isVisible: whether the caller may learn about a kind.
    package func addOtherKinds(to report: inout Report, where isVisible: (String) -> Bool) async {
        guard let tag else { return }
        await questions.addKinds(withTag: tag, to: &report) { $0 != questions.kind && isVisible($0) }
    }

    /// Concurrent erasures share searches, writes and checkpoints; many more would delay commands.
    private static let erasuresAtOnce = 256

    /// Both are called before each group of erasures; `progress` with the number of entities that were tried.
    /// - Parameter key: an entity that was erased under it before is left as it is now, and counts as erased.
    package func erase(key: String? = nil, progress: (Int) -> Void = { _ in }, until reasonToStop: () -> String?) async
        -> Report
    {
        var incoming = IncomingMessages()
        let targets = Set(allTargets.map { IncomingMessages.hash(of: $0.id) })
        do throws(Failure) {
            if !targets.isEmpty { incoming = try await questions.awaitMessages(toAny: targets) }
        } catch {
            return Report(counted: count, remaining: count, unfinished: error.message)
        }
        var report = await erase(entities, key: key, incoming, progress: progress, until: reasonToStop)
        report.note = incoming.note
        guard report.unknown + report.remaining == 0 else { return report }
        let others = await erase(withoutEvents, key: key, incoming, progress: { _ in }, until: reasonToStop)
        report.entries.merge(others.entries, uniquingKeysWith: max)
        if others.erased > 0 { report.erasedWithoutEvents = others.erased }
        // One that has changed is a new entity, which was not counted.
        if others.unknown + others.remaining > 0 { report.unfinished = others.unfinished }
        // The tag comes last, because a copy that has its erasure is taken to have none of its old entities.
        if report.unfinished == nil { await eraseTag(key: key, &report) }
        return report
    }

    private func eraseTag(key: String?, _ report: inout Report) async {
        guard let (name, shard) = wholeTag else { return }
        do throws(Failure) {
            let receipt = try await questions.erase(name, in: shard, traces: traces[shard] ?? [], key: key)
            report.addEntry(of: receipt, in: shard)
        } catch {
            report.unfinished = "the tag itself may not be recorded as erased: \(error.message)"
        }
    }

    private func erase(
        _ entities: [Target], key: String?, _ incoming: IncomingMessages, progress: (Int) -> Void,
        until reasonToStop: () -> String?
    ) async -> Report {
        var report = Report(counted: entities.count, remaining: entities.count)
        var firstFailure: String?
        for start in stride(from: 0, to: entities.count, by: Self.erasuresAtOnce) {
            progress(start)
            report.unfinished = Task.isCancelled ? "the task was cancelled" : reasonToStop()
            guard report.unfinished == nil else { return report }
            let group = Array(entities[start...].prefix(Self.erasuresAtOnce))
            do throws(Failure) {
                // The first group waits for all shards, so that a rollout since the count leaves every entity.
                try await judge?.requireServing((start == 0 ? entities : group).map(\.shard), questions)
            } catch {
                report.unfinished = error.message
                return report
            }
            let results = await questions.concurrently(group) { (entity) async throws(Failure) -> ErasureReceipt in
                if let refusal = incoming.refusal(toErase: entity.id) { throw refusal }
                return try await questions.erase(
                    Array(entity.id.utf8), in: entity.shard, traces: traces[entity.shard] ?? [], key: key,
                    ifRevision: entity.revision)
            }
            let answered = report.erased + report.changed
            for (entity, result) in zip(group, results) {
                report.add(result, in: entity.shard)
                if case .failure(let failure) = result, failure.code != .revisionMismatch {
                    firstFailure = firstFailure ?? "“\(entity.id)”: \(failure.message)"
                }
            }
            // Each further group would probably take the whole time-out too.
            if report.erased + report.changed == answered { break }
        }
        report.unfinished = firstFailure ?? (report.changed > 0 ? "some have changed since they were counted" : nil)
        return report
    }
}

extension BulkErasure.Report {
    fileprivate mutating func addEntry(of receipt: ErasureReceipt, in shard: Int) {
        entries[shard] = max(receipt.index, entries[shard] ?? .zero)
    }

    fileprivate mutating func add(_ result: Result<ErasureReceipt, Failure>, in shard: Int) {
        switch result {
        case .success(let receipt):
            erased += 1
            addEntry(of: receipt, in: shard)
        case .failure(let failure) where failure.code == .revisionMismatch: changed += 1
        case .failure(let failure) where [.outcomeUnknown, .unreadableReply].contains(failure.code): unknown += 1
        case .failure: return
        }
        remaining -= 1
    }
}

extension EntityCollection {
    /// Counts the entities that match, so that exactly those can be erased.
    ///
    /// ```swift
    /// let erasure = try await visits.prepareErasure(tag: "@acme") { $0.hazard < .high }
    /// print("erasing \(erasure.count) visits")
    /// try await erasure.eraseAll()
    /// ```
    /// - Parameters:
    ///   - tag: only IDs that have exactly this tag, such as `@acme`.
    ///   - prefix: only IDs that begin with it.
    ///   - condition: only entities that match it; `true` matches all. The shards' leaders evaluate it.
    ///   - isSelected: runs in this process, once for each remaining state. An entity that has had events since the
    ///     closure saw it is not erased. Nor is an ID without events.
    /// - Throws: `.malformed` if no argument selects anything; `.versionsDiffer` if the selection uses more than `id`,
    ///   and a shard serves another version of the kind than this program has; `.quarantined` or `.unreadableReply` if
    ///   a state cannot be read; otherwise as ``count(tag:prefix:matching:)``.
    /// - Complexity: keeps the selected IDs in memory. With a closure, it transfers and decodes every state that the other
    ///   arguments leave, a few pages at a time.
    public func prepareErasure(
        tag: String? = nil, prefix: String = "", matching condition: EntityExpression? = nil,
        filter isSelected: (@Sendable (E) -> Bool)? = nil
    ) async throws(Failure) -> BulkErasure {
        var query = try ListQuery([.condition: condition], tag: tag, prefix: prefix)
        // A closure alone is a selection too.
        if isSelected != nil, condition == nil { query[.condition] = "true" }
        return try await questions().prepareErasure(query, judge: ErasureJudge(E.self, filter: isSelected))
    }
}

extension KindQuestions {
    /// - Parameter expected: the number of entities that the caller has confirmed.
    /// - Throws: `.countMismatch` if another number of them match.
    package func prepareErasure(_ query: ListQuery, expecting expected: Int? = nil) async throws(Failure) -> BulkErasure
    {
        try await prepareErasure(query, expecting: expected, judge: nil)
    }

    func prepareErasure(_ query: ListQuery, expecting expected: Int? = nil, judge: ErasureJudge?) async throws(Failure)
        -> BulkErasure
    {
        try ListParameter.check(tag: query[.tag])
        let query = try query.bound()
        guard query.values.contains(where: { !$0.isEmpty }) else {
            throw Failure(.malformed, "erasing many entities needs a tag, a prefix or a condition; nothing was erased")
        }
        if query[.tag] == nil, let prefix = query[.prefix], let tag = Sharding.lastTag(ofPrefix: prefix) {
            throw Failure(
                .malformed,
                "the prefix “\(prefix)” ends inside a tag, so it also matches “\(prefix)2”; nothing was erased. Select "
                    + "the tag too: --tag \(tag) on the command line, and the parameter `tag` elsewhere")
        }
        let readsOnlyID: Bool
        do throws(ExpressionMistake) {
            let condition = query[.condition] ?? ""
            readsOnlyID = condition.isEmpty ? true : try ExpressionTree(parsing: condition).readsOnlyID
        } catch {
            throw Failure(.badExpression, "the expression cannot be used: \(error.reason); nothing was erased")
        }
        let readsStates = judge?.isSelected != nil || !readsOnlyID
        let (judge, isSelected) = (readsStates ? judge : nil, judge?.isSelected)
        var erasure = BulkErasure(questions: self, tag: query[.tag], judge: judge)
        var count = 0
        var selection = EntitySelection(query, as: .revisions, limit: EntitySelection.limitMax)
        if isSelected != nil { selection.select = EntitySelection.wholeState }
        let forms = try await judge?.requireServing(shards(with: selection.tag), self)
        try await scan(selection) { (shard, page) async throws(Failure) in
            try judge?.require(version: page.stateVersion)
            for entity in page.entities {
                if let isSelected, try !isSelected(entity, forms?[shard]) { continue }
                count += 1
                if count <= (expected ?? .max) { erasure.entities.append((entity.id, entity.revision, shard)) }
            }
        }
        try BulkErasure.require(count, toBe: expected)
        if isSelected == nil, readsOnlyID { try await addIDsWithoutEvents(query, to: &erasure) }
        for entity in erasure.allTargets where erasure.traces[entity.shard] == nil {
            erasure.traces[entity.shard] = try await response(entity.shard, .traces(of: Array(entity.id.utf8))).body()
        }
        let isOnlyByTag = isSelected == nil && query.allSatisfy { $0.key == .tag || $0.value.isEmpty }
        if let tag = erasure.tag, sharding.isTagged, isOnlyByTag {
            let bytes = Array(tag.utf8)
            let (name, home) = (TagErasure.name(of: bytes[...]), sharding.shard(of: bytes))
            erasure.wholeTag = (name, home)
            if erasure.traces[home] == nil { erasure.traces[home] = try await response(home, .traces(of: name)).body() }
        }
        return erasure
    }

    private func addIDsWithoutEvents(_ query: ListQuery, to erasure: inout BulkErasure) async throws(Failure) {
        var found: Set<[UInt8]> = []
        try await scan(EntitySelection(query, as: .idsWithoutEvents, limit: EntitySelection.limitMax)) { shard, page in
            for entity in page.entities where found.insert(Array(entity.id.utf8)).inserted {
                erasure.withoutEvents.append((entity.id, entity.revision, shard))
            }
        }
        // Some of them have had events since. They are usually few, so the counted ids need no set of their own.
        guard !found.isEmpty else { return }
        for entity in erasure.entities { found.remove(Array(entity.id.utf8)) }
        erasure.withoutEvents.removeAll { !found.contains(Array($0.id.utf8)) }
    }
}

extension BulkErasure {
    /// - Parameter expected: the number of entities that the caller has confirmed; nil for any.
    package static func require(_ count: Int, toBe expected: Int?) throws(Failure) {
        guard let expected, count != expected else { return }
        throw Failure(
            Failure.Code("count-mismatch"),
            "\(counted(count, "entity matches", "entities match")), not \(expected); nothing was erased")
    }
}
