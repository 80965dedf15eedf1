public import HoldfastEntities
package import HoldfastJSON
package import HoldfastProtocol

/// Questions whose answers need all shards of a kind: aggregates, and lists with an order. They fail if one shard does.
extension KindQuestions {
    /// - Parameter query: `where`, `prefix`, and the values for `sum`, `min` and `max`.
    package func aggregate(_ query: ListQuery) async throws(Failure) -> AggregateDocument {
        var total = Aggregate()
        let result = ListResult.aggregate(sum: query[.sum] ?? "", min: query[.min] ?? "", max: query[.max] ?? "")
        try await scan(EntitySelection(query, as: result, limit: 1)) { (_, page) throws(Failure) in
            guard let part = page.aggregate else { throw Failure.unexpectedAnswer }
            total.add(part)
        }
        guard let sum = Int64(exactly: total.sum) else {
            throw Failure(
                .badExpression,
                "the sum overflows: \(total.sum) does not fit a signed 64-bit integer. Sum fewer entities at a time")
        }
        func isAsked(_ parameter: ListParameter) -> Bool { !query[parameter, default: ""].isEmpty }
        var document = AggregateDocument(count: total.count)
        if isAsked(.sum) { document.sum = sum }
        if isAsked(.min) { document.min = total.min }
        if isAsked(.max) { document.max = total.max }
        return document
    }

    /// The first entities in the order of the query's `order-by`.
    func first(_ limit: Int, of query: ListQuery) async throws(Failure) -> [ListedEntity] {
        let order = query[.order] ?? ""
        var ranking = Ranking(ListOrder(order), limit: limit)
        let selection = EntitySelection(query, as: .ranking(order: order), limit: UInt32(clamping: limit))
        try await scan(selection) { (_, page) throws(Failure) in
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
    func scan(_ selection: EntitySelection, take: (_ shard: Int, EntityPage) throws(Failure) -> Void)
        async throws(Failure)
    {
        var cursors = (0..<shards).map { (shard: $0, after: [UInt8]()) }
        while !cursors.isEmpty {
            guard !Task.isCancelled else { throw Failure(.unavailable, "the task was cancelled") }
            let asked = Array(cursors.prefix(Self.shardsAtOnce))
            cursors.removeFirst(asked.count)
            let pages = await concurrently(asked) { (cursor) async throws(Failure) in
                try await page(of: selection, in: cursor.shard, after: cursor.after)
            }
            for (cursor, result) in zip(asked, pages) {
                let page = try result.get()
                try take(cursor.shard, page)
                if let next = page.next { cursors.append((cursor.shard, Array(next.utf8))) }
            }
        }
    }
}

/// An aggregate as HTTP and `--json` show it: the count, and what else was asked for.
package struct AggregateDocument: Encodable, Sendable {
    package var count: Int
    package var sum: Int64?
    package var min: JSONValue?
    package var max: JSONValue?
}

/// Aggregates, which the shards' owners compute.
///
/// A `value` is the name of a stored member, `id`, `revision`, or an SQLite expression over `id`, `revision` and `state`.
/// `prefix` and `condition` are those of ``list(prefix:where:limit:after:)``. The result includes every command that was
/// answered before the call, and may include later ones. It is never partial: the call throws if a shard does not answer.
extension EntityCollection {
    /// The number of entities that have events and match.
    public func count(prefix: String = "", where condition: String = "") async throws(Failure) -> Int {
        try await questions().aggregate([.prefix: prefix, .condition: condition]).count
    }

    /// The exact sum of a member or an SQLite expression over the entities that match; 0 if there are none.
    ///
    /// ```swift
    /// let used = try await counters.sum(of: "balance", prefix: "acme:2026-12")
    /// ```
    /// - Throws: `.badExpression` if a value is not an integer, or if the sum overflows; `.quarantined` if a state cannot
    ///   be read; and why a shard does not answer.
    public func sum(of value: String, prefix: String = "", where condition: String = "") async throws(Failure) -> Int64
    {
        try await aggregate(.sum, of: value, prefix, condition).sum ?? 0
    }

    /// The least value of a member or an SQLite expression among the entities that match; nil if none has one.
    public func minimum<Value: Decodable>(
        of value: String, as type: Value.Type, prefix: String = "", where condition: String = ""
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate(.min, of: value, prefix, condition).min)
    }

    /// The greatest value of a member or an SQLite expression among the entities that match; nil if none has one.
    public func maximum<Value: Decodable>(
        of value: String, as type: Value.Type, prefix: String = "", where condition: String = ""
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate(.max, of: value, prefix, condition).max)
    }

    private func aggregate(_ function: ListParameter, of value: String, _ prefix: String, _ condition: String)
        async throws(Failure) -> AggregateDocument
    {
        try function.require(value)
        return try await questions().aggregate([function: value, .prefix: prefix, .condition: condition])
    }

    private static func decode<Value: Decodable>(_ value: JSONValue?) throws(Failure) -> Value? {
        guard let value, !value.isNull else { return nil }
        do throws(JSONError) { return try JSON.decode(Value.self, from: value.serialized()) } catch {
            throw Failure(.unreadableReply, "\(value) is not a \(Value.self): \(error)")
        }
    }
}
