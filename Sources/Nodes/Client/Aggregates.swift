public import HoldfastEntities
public import HoldfastJSON
package import HoldfastProtocol

/// Questions whose answers need all shards of a kind: aggregates, and lists with an order. They fail if one shard does.
extension KindQuestions {
    /// - Parameter query: `where`, `prefix`, `tag`, and the values for `sum`, `min`, `max` and `group-by`.
    package func aggregate(_ query: ListQuery) async throws(Failure) -> AggregateDocument {
        try ListParameter.check(tag: query[.tag])
        let query = try query.bound()
        let sum = query[.sum] ?? ""
        let min = query[.min] ?? ""
        let max = query[.max] ?? ""
        let result: ListResult =
            query[.group].map { .groups(by: $0, sum: sum, min: min, max: max) }
            ?? .aggregate(sum: sum, min: min, max: max)
        var total = Aggregate()
        var grouping = Grouping()
        var merge = PageMerge()
        try await scan(EntitySelection(query, as: result, limit: 1)) { (_, page) throws(Failure) in
            let page = try merge.sortable(page)
            guard let part = page.aggregate, (page.groups == nil) == (query[.group] == nil) else {
                throw Failure.unexpectedAnswer
            }
            total.add(part)
            for group in page.groups ?? [] { grouping.add(group.aggregate, to: group.key) }
            guard grouping.groups.count <= Grouping.countMax, grouping.bytes <= Grouping.bytesMax else {
                throw Failure(
                    .tooLarge,
                    "`group-by` gives more than \(Grouping.countMax) groups or \(Grouping.bytesMax >> 20) MiB: ask for "
                        + "a part at a time, with `prefix` or `where`")
            }
        }
        var document = try AggregateDocument(merge.result(total), asked: query)
        guard query[.group] != nil else { return document }
        document.groups = try merge.result(grouping).map { (group) throws(Failure) in
            try AggregateDocument(group.aggregate, of: group.key, asked: query)
        }
        return document
    }

    /// The first entities in the order of the query's `order-by`.
    func first(_ limit: Int, of query: ListQuery) async throws(Failure) -> [ListedEntity] {
        let order = query[.order] ?? ""
        var ranking = Ranking(ListOrder(order), limit: limit)
        let selection = EntitySelection(query, as: .ranking(order: order), limit: UInt32(clamping: limit))
        var merge = PageMerge()
        try await scan(selection) { (_, page) throws(Failure) in
            let page = try merge.sortable(page)
            guard let keys = page.keys, keys.count == page.entities.count else { throw Failure.unexpectedAnswer }
            for item in zip(keys, page.entities) { ranking.add(item) }
            if ranking.bytes > Self.rankingBytesMax { ranking.trim() }
            guard ranking.bytes <= Self.rankingBytesMax else {
                throw Failure(
                    .tooLarge,
                    "the states to sort have more than \(Self.rankingBytesMax >> 20) MiB: lower the limit, or use `select`"
                )
            }
        }
        return ranking.first.map(\.entity)
    }

    private static let rankingBytesMax = 16 << 20
    /// A node reads one page at a time, so more requests would only wait, and might time out.
    private static let shardsAtOnce = 8

    /// Passes every page of every shard to `take`. A page begins after an id, so each entity is seen once, also if its
    /// shard changes owners in between.
    func scan(_ selection: EntitySelection, take: (_ shard: Int, EntityPage) async throws(Failure) -> Void)
        async throws(Failure)
    {
        var cursors = shards(with: selection.tag).map { (shard: $0, after: [UInt8]()) }
        while !cursors.isEmpty {
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            let asked = Array(cursors.prefix(Self.shardsAtOnce))
            cursors.removeFirst(asked.count)
            let pages = await concurrently(asked) { (cursor) async throws(Failure) in
                try await page(of: selection, in: cursor.shard, after: cursor.after)
            }
            for (cursor, result) in zip(asked, pages) {
                let page = try result.get()
                try await take(cursor.shard, page)
                if let next = page.next { cursors.append((cursor.shard, Array(next.utf8))) }
            }
        }
    }
}

/// An aggregate as HTTP and `--json` show it: the count, and what else was asked for.
package struct AggregateDocument: Encodable, Sendable {
    /// Only a group has one.
    package var key: JSONValue?
    package var count: Int
    package var sum: Int64?
    package var min: JSONValue?
    package var max: JSONValue?
    package var groups: [AggregateDocument]?

    fileprivate init(_ aggregate: Aggregate, of key: JSONValue? = nil, asked query: ListQuery) throws(Failure) {
        guard let exactSum = Int64(exactly: aggregate.sum) else {
            let subject = key.map { "the sum of the group \($0)" } ?? "the sum"
            throw Failure(
                .badExpression,
                "\(subject) overflows: \(aggregate.sum) does not fit a signed 64-bit integer. Sum fewer entities at a time"
            )
        }
        self.key = key
        count = aggregate.count
        if !query[.sum, default: ""].isEmpty { sum = exactSum }
        if !query[.min, default: ""].isEmpty { min = aggregate.min }
        if !query[.max, default: ""].isEmpty { max = aggregate.max }
    }
}

/// The entities that have one value in common; see ``EntityCollection/groups(by:as:sum:min:max:tag:prefix:matching:)``.
public struct AggregateGroup<Key> {
    /// The value that they have in common.
    public var key: Key
    /// How many they are.
    public var count: Int
    /// 0 if it was not asked for.
    public var sum: Int64
    /// Null if it was not asked for, or if no entity has a value.
    public var min: JSONValue
    /// The same.
    public var max: JSONValue
}

extension AggregateGroup: Sendable where Key: Sendable {}
extension AggregateGroup: Equatable where Key: Equatable {}

/// Aggregates, which the shards' owners compute.
///
/// A `value` is the name of a field, `id`, `tag`, `revision`, or an expression over them. `tag`, `prefix` and `condition` are
/// those of ``list(tag:prefix:matching:limit:after:)``. The result includes every command that was answered before the
/// call, and may include later ones. It is never partial: the call throws if a shard does not answer.
extension EntityCollection {
    /// The number of entities that have events and match.
    public func count(tag: String? = nil, prefix: String = "", matching condition: EntityExpression? = nil)
        async throws(Failure) -> Int
    {
        try await aggregate([.condition: condition], tag, prefix).count
    }

    /// The exact sum of a field or an expression over the entities that match; 0 if there are none.
    ///
    /// ```swift
    /// let used = try await counters.sum(of: "balance", tag: "@acme", prefix: "usage:")
    /// ```
    /// - Throws: `.badExpression` if a value is not an integer, or if the sum overflows; `.quarantined` if a state cannot
    ///   be read; and why a shard does not answer.
    public func sum(
        of value: EntityExpression, tag: String? = nil, prefix: String = "", matching condition: EntityExpression? = nil
    ) async throws(Failure) -> Int64 {
        try await aggregate([.sum: value, .condition: condition], tag, prefix).sum ?? 0
    }

    /// The least value of a field or an expression among the entities that match; nil if none has one.
    public func minimum<Value: Decodable>(
        of value: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate([.min: value, .condition: condition], tag, prefix).min)
    }

    /// The greatest value of a field or an expression among the entities that match; nil if none has one.
    public func maximum<Value: Decodable>(
        of value: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate([.max: value, .condition: condition], tag, prefix).max)
    }

    /// Counts and aggregates separately for each value of a field or an expression, in one pass.
    ///
    /// ```swift
    /// let bill = try await counters.groups(by: "tag", as: String.self, sum: "balance", prefix: "usage:@")
    /// ```
    /// `type` is that of the keys, and must be optional if the value may be null.
    /// - Returns: the groups in the order of their keys: numbers, then texts by their bytes, then null.
    /// - Throws: as ``sum(of:tag:prefix:matching:)``, and `.tooLarge` for more than 100,000 groups.
    public func groups<Key: Decodable>(
        by value: EntityExpression, as type: Key.Type, sum: EntityExpression? = nil, min: EntityExpression? = nil,
        max: EntityExpression? = nil, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil
    ) async throws(Failure) -> [AggregateGroup<Key>] {
        let expressions: ListQuery.Expressions = [
            .group: value, .sum: sum, .min: min, .max: max, .condition: condition,
        ]
        return try (await aggregate(expressions, tag, prefix).groups ?? []).map { (group) throws(Failure) in
            AggregateGroup(
                key: try Self.decode(group.key ?? .null, as: Key.self), count: group.count, sum: group.sum ?? 0,
                min: group.min ?? .null, max: group.max ?? .null)
        }
    }

    private func aggregate(_ expressions: ListQuery.Expressions, _ tag: String?, _ prefix: String)
        async throws(Failure) -> AggregateDocument
    {
        let query = try ListQuery(expressions, tag: tag, prefix: prefix)
        return try await questions().aggregate(query)
    }

    private static func decode<Value: Decodable>(_ value: JSONValue?) throws(Failure) -> Value? {
        guard let value, !value.isNull else { return nil }
        return try decode(value, as: Value.self)
    }

    private static func decode<Value: Decodable>(_ value: JSONValue, as type: Value.Type) throws(Failure) -> Value {
        do throws(JSONError) { return try JSON.decodeResult(Value.self, from: value.serialized()) } catch {
            throw Failure(.unreadableReply, "\(value) is not a \(Value.self): \(error)")
        }
    }
}
