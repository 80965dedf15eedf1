public import HoldfastEntities
internal import HoldfastProtocol

// These methods need their own label. With `where:`, a string literal would choose the method that takes a `String`, and
// its values would be pasted without a warning. They are disfavored, so that an application's own extensions win.

/// Lists, aggregates and erasures whose expressions bind their values; see ``EntityExpression``.
///
/// `tag` selects the IDs that have exactly this tag, such as `@acme`, and `prefix` those that begin with it. To match
/// every entity, pass `"true"` as the condition.
extension EntityCollection {
    /// Like ``list(prefix:where:limit:after:)``, with bound values.
    @_disfavoredOverload
    public func list(
        tag: String? = nil, prefix: String = "", matching condition: EntityExpression, limit: Int = 100,
        after cursor: String? = nil
    ) async throws(Failure) -> EntityList<E> {
        let query = try Self.query([.condition: condition], tag, prefix)
        return EntityList(try await list(query, after: cursor, limit: min(max(limit, 1), 1_024)))
    }

    /// Like ``list(select:as:prefix:where:limit:after:)``, with bound values.
    @_disfavoredOverload
    public func list<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression, limit: Int = 100, after cursor: String? = nil
    ) async throws(Failure) -> SelectedList<Value> {
        let query = try Self.query([.select: select, .condition: condition], tag, prefix)
        return try await list(query, after: cursor, limit: min(max(limit, 1), 1_024))
    }

    /// Like ``list(orderBy:prefix:where:limit:)``, with bound values.
    @_disfavoredOverload
    public func list(
        orderBy order: EntityExpression, tag: String? = nil, prefix: String = "", matching condition: EntityExpression,
        limit: Int
    ) async throws(Failure) -> [EntityList<E>.Item] {
        let query = try Self.query([.order: order, .condition: condition], tag, prefix)
        return EntityList(try await list(query, after: nil, limit: limit)).items
    }

    /// Like ``list(select:as:orderBy:prefix:where:limit:)``, with bound values.
    @_disfavoredOverload
    public func list<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, orderBy order: EntityExpression, tag: String? = nil,
        prefix: String = "", matching condition: EntityExpression, limit: Int
    ) async throws(Failure) -> [SelectedList<Value>.Item] {
        let query = try Self.query([.select: select, .order: order, .condition: condition], tag, prefix)
        return try await list(query, after: nil, limit: limit).items
    }

    /// Like ``all(prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func all(tag: String? = nil, prefix: String = "", matching condition: EntityExpression)
        -> some AsyncSequence<EntityList<E>.Item, any Error> & Sendable
    {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(tag: tag, prefix: prefix, matching: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    /// Like ``all(select:as:prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func all<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression
    ) -> some AsyncSequence<SelectedList<Value>.Item, any Error> & Sendable {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(
                select: select, as: type, tag: tag, prefix: prefix, matching: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    /// Like ``count(prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func count(tag: String? = nil, prefix: String = "", matching condition: EntityExpression)
        async throws(Failure) -> Int
    {
        try await aggregate([.condition: condition], tag, prefix).count
    }

    /// Like ``sum(of:prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func sum(
        of value: EntityExpression, tag: String? = nil, prefix: String = "", matching condition: EntityExpression
    ) async throws(Failure) -> Int64 {
        try await aggregate([.sum: value, .condition: condition], tag, prefix).sum ?? 0
    }

    /// Like ``minimum(of:as:prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func minimum<Value: Decodable>(
        of value: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate([.min: value, .condition: condition], tag, prefix).min)
    }

    /// Like ``maximum(of:as:prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func maximum<Value: Decodable>(
        of value: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression
    ) async throws(Failure) -> Value? {
        try Self.decode(try await aggregate([.max: value, .condition: condition], tag, prefix).max)
    }

    /// Like ``groups(by:as:sum:min:max:prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func groups<Key: Decodable>(
        by value: EntityExpression, as type: Key.Type, sum: EntityExpression? = nil, min: EntityExpression? = nil,
        max: EntityExpression? = nil, tag: String? = nil, prefix: String = "", matching condition: EntityExpression
    ) async throws(Failure) -> [AggregateGroup<Key>] {
        let expressions: Expressions = [.group: value, .sum: sum, .min: min, .max: max, .condition: condition]
        return try Self.groups(in: try await aggregate(expressions, tag, prefix))
    }

    /// Like ``prepareErasure(prefix:where:)``, with bound values.
    @_disfavoredOverload
    public func prepareErasure(tag: String? = nil, prefix: String = "", matching condition: EntityExpression)
        async throws(Failure) -> BulkErasure
    {
        let query = try Self.query([.condition: condition], tag, prefix)
        return try await questions().prepareErasure(query, judge: ErasureJudge(E.self, filter: nil))
    }

    typealias Expressions = KeyValuePairs<ListParameter, EntityExpression?>

    private func aggregate(_ expressions: Expressions, _ tag: String?, _ prefix: String) async throws(Failure)
        -> AggregateDocument
    {
        let query = try Self.query(expressions, tag, prefix)
        return try await questions().aggregate(query)
    }

    static func query(_ expressions: Expressions, _ tag: String?, _ prefix: String) throws(Failure) -> ListQuery {
        var query: ListQuery = [.prefix: prefix]
        query[.tag] = tag
        for (parameter, expression) in expressions {
            query[parameter] = try expression?.bound(as: parameter)
            try parameter.require(query[parameter])
        }
        return query
    }
}
