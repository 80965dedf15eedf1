public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastTestSwitches

/// Some of a kind's entities, and where to go on.
public struct EntityList<E: Entity>: Sendable {
    /// One entity, as its shard has it.
    public struct Item: Sendable {
        /// The entity's id.
        public var id: String
        /// How many events it has had.
        public var revision: UInt64
        /// The state; nil for an entity that this version of the program cannot read.
        public var state: E?
    }

    /// By shard, and in a shard by the bytes of their ids.
    public var items: [Item]
    /// What `after` of the next page takes; nil if there are no more.
    public var next: String?
}

/// Selected parts of some entities' states, and where to go on.
///
/// ``EntityList`` is a separate type, as applications' extensions of it and its items rely on `E: Entity`.
public struct SelectedList<Value: Sendable>: Sendable {
    /// One entity.
    public struct Item: Sendable {
        /// The entity's id.
        public var id: String
        /// How many events it has had.
        public var revision: UInt64
        /// What was selected from the state; nil for an entity that the node's program cannot read.
        public var state: Value?
    }

    /// By shard, and in a shard by the bytes of their ids.
    public var items: [Item]
    /// What `after` of the next page takes; nil if there are no more.
    public var next: String?
}

extension EntityList {
    init(_ page: SelectedList<E>) {
        self.init(items: page.items.map { Item(id: $0.id, revision: $0.revision, state: $0.state) }, next: page.next)
    }
}

extension SelectedList: Encodable where Value: Encodable {}
extension SelectedList.Item: Encodable where Value: Encodable {}

extension EntityCollection {
    /// All entities that match, fetched page by page as by ``list(prefix:where:limit:after:)``.
    ///
    /// ```swift
    /// for try await account in accounts.all(where: "NOT isClosed") { print(account.id) }
    /// ```
    /// To put a value into the condition, use ``all(tag:prefix:matching:)``.
    public func all(prefix: String = "", where condition: String = "")
        -> some AsyncSequence<EntityList<E>.Item, any Error> & Sendable
    {
        all(select: "", as: E.self, prefix: prefix, where: condition).map {
            EntityList<E>.Item(id: $0.id, revision: $0.revision, state: $0.state)
        }
    }

    /// Parts of the states of all entities that match; see ``list(select:as:prefix:where:limit:after:)``.
    public func all<Value: Decodable & Sendable>(
        select: String, as type: Value.Type, prefix: String = "", where condition: String = ""
    ) -> some AsyncSequence<SelectedList<Value>.Item, any Error> & Sendable {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(
                select: select, as: type, prefix: prefix, where: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    /// All entities whose ids have exactly this tag, such as `@acme`, and that match.
    public func all(tag: String, prefix: String = "", where condition: String = "")
        -> some AsyncSequence<EntityList<E>.Item, any Error> & Sendable
    {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(tag: tag, prefix: prefix, where: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    /// Like ``list(prefix:where:limit:after:)``, for the entities whose ids have exactly this tag, such as `@acme`.
    public func list(
        tag: String, prefix: String = "", where condition: String = "", limit: Int = 100, after cursor: String? = nil
    ) async throws(Failure) -> EntityList<E> {
        let query: ListQuery = [.tag: tag, .prefix: prefix, .condition: condition]
        return EntityList(try await list(query, after: cursor, limit: min(max(limit, 1), 1_024)))
    }

    /// Lists a page of entities.
    ///
    /// ```swift
    /// var page = try await accounts.list(where: "NOT isClosed")
    /// while let next = page.next { page = try await accounts.list(where: "NOT isClosed", after: next) }
    /// ```
    /// Each page is current for its shard. A list is a scan of one shard after the other. To put a value into the
    /// condition, use ``list(tag:prefix:matching:limit:after:)``.
    /// - Parameters:
    ///   - prefix: only ids that begin with it.
    ///   - condition: an SQLite expression over `id`, `revision` and `state`, which is JSON.
    ///   - limit: the most entities, 1 to 1,024. A page may have fewer and still not be the last.
    ///   - cursor: `next` of the page before.
    /// - Throws: `.badExpression`, `.malformed` for a cursor that is none, and why there is no answer.
    public func list(
        prefix: String = "", where condition: String = "", limit: Int = 100, after cursor: String? = nil
    ) async throws(Failure) -> EntityList<E> {
        EntityList(
            try await list(select: "", as: E.self, prefix: prefix, where: condition, limit: limit, after: cursor))
    }

    /// Like ``list(prefix:where:limit:after:)``, but the shards' owners send only a part of each state.
    /// - Parameter select: names of stored members, as in `title,free`, which give an object; or an SQLite expression,
    ///   as in `json_array_length(state, '$.tickets')`.
    public func list<Value: Decodable & Sendable>(
        select: String, as type: Value.Type, prefix: String = "", where condition: String = "", limit: Int = 100,
        after cursor: String? = nil
    ) async throws(Failure) -> SelectedList<Value> {
        try await list(
            [.prefix: prefix, .condition: condition, .select: select], after: cursor, limit: min(max(limit, 1), 1_024))
    }

    /// The first entities in an order, from all shards.
    ///
    /// ```swift
    /// let topTen = try await counters.list(orderBy: "balance desc", limit: 10)
    /// ```
    /// - Parameters:
    ///   - order: a stored member or an SQLite expression, then perhaps `asc` or `desc`. Null comes last, and ties go by
    ///     the bytes of the ids.
    ///   - prefix: only ids that begin with it.
    ///   - condition: an SQLite expression over `id`, `revision` and `state`, which is JSON.
    ///   - limit: the most entities, 1 to 1,024.
    /// - Throws: `.badExpression`; `.quarantined` if a state cannot be read; and why a shard does not answer.
    public func list(orderBy order: String, prefix: String = "", where condition: String = "", limit: Int)
        async throws(Failure) -> [EntityList<E>.Item]
    {
        try await list(select: "", as: E.self, orderBy: order, prefix: prefix, where: condition, limit: limit).map {
            EntityList<E>.Item(id: $0.id, revision: $0.revision, state: $0.state)
        }
    }

    /// Like ``list(orderBy:prefix:where:limit:)``, but the shards' owners send only a part of each state.
    public func list<Value: Decodable & Sendable>(
        select: String, as type: Value.Type, orderBy order: String, prefix: String = "", where condition: String = "",
        limit: Int
    ) async throws(Failure) -> [SelectedList<Value>.Item] {
        try ListParameter.order.require(order)
        let query: ListQuery = [.prefix: prefix, .condition: condition, .select: select, .order: order]
        return try await list(query, after: nil, limit: limit).items
    }

    func list<Value: Decodable & Sendable>(_ query: ListQuery, after cursor: String?, limit: Int)
        async throws(Failure) -> SelectedList<Value>
    {
        let type = Value.self
        let select = query[.select] ?? ""
        let questions = try await questions()
        let page = try await questions.list(query, after: cursor, limit: limit)
        var items: [SelectedList<Value>.Item] = []
        for entity in page.entities {
            if type == E.self, select.isEmpty, let json = entity.state {
                let state = try await self[entity.id].state(
                    from: json.bytes, at: entity.revision, of: entity.stateVersion, forms: questions.forms)
                items.append(SelectedList<Value>.Item(id: entity.id, revision: entity.revision, state: state as? Value))
                continue
            }
            do throws(JSONError) {
                let state = try entity.state.map { (text) throws(JSONError) in
                    try JSON.decodeResult(type, from: text.bytes)
                }
                items.append(SelectedList<Value>.Item(id: entity.id, revision: entity.revision, state: state))
            } catch {
                let what = select.isEmpty ? "the state of" : "what `select` gives for"
                throw Failure(.unreadableReply, "\(what) “\(entity.id)” is not a \(type): \(error)")
            }
        }
        return SelectedList(items: items, next: page.next)
    }

    func questions() async throws(Failure) -> KindQuestions {
        let (channel, timeout) = (channel, timeout)
        return try await KindQuestions(E.kind) { await channel.perform($0, timeout: timeout) }.reading(as: E.version)
    }
}

/// The elements of pages that are fetched on demand. A cancelled task gets an error, so that it cannot take a part for
/// the whole.
struct PagedSequence<Element: Sendable, Cursor: Sendable>: AsyncSequence, AsyncIteratorProtocol, Sendable {
    /// Nil after the last page, or an error.
    var cursor: Cursor?
    var rest: ArraySlice<Element> = []
    let fetch: @Sendable (Cursor) async throws -> (page: [Element], next: Cursor?)

    func makeAsyncIterator() -> Self { self }

    mutating func next() async throws -> Element? {
        while rest.isEmpty, let start = cursor.take() {
            try Task.checkCancellation()
            let (page, next) = try await fetch(start)
            rest = page[...]
            cursor = next
        }
        return rest.popFirst()
    }
}

/// A page of a kind's entities.
package struct ListPage: Sendable {
    package var entities: [ListedEntity] = []
    /// Nil if there are no more.
    package var next: String?
}

extension KindQuestions {
    /// Entities by shard, and within a shard by the bytes of their ids; each page is current for its shard.
    ///
    /// If few entities match, a page may have fewer than `limit`, or none, and still not be the last: see `next`.
    /// With `order-by` there is only one page.
    package func list(_ query: ListQuery, after: String?, limit: Int) async throws(Failure) -> ListPage {
        try ListParameter.check(tag: query[.tag])
        let query = try query.bound()
        if !query[.order, default: ""].isEmpty {
            guard after == nil, (1...Int(EntitySelection.limitMax)).contains(limit) else {
                throw Failure(
                    .malformed,
                    "a list with `order-by` is one page: it needs a limit from 1 to \(EntitySelection.limitMax), and "
                        + "takes no `after`. For later entities, narrow it with `where`")
            }
            return ListPage(entities: try await first(limit, of: query))
        }
        var cursor = try after.map { (text) throws(Failure) in try ListCursor(text, shards: shards) } ?? .start
        let end = ContinuousClock.now + Self.pageTime
        var page = ListPage()
        var bytes = 0
        let searched = shards(with: EntitySelection(query, limit: 1).tag)
        if cursor.shard < searched.lowerBound { cursor = ListCursor(shard: searched.lowerBound, id: []) }
        var last = cursor
        // A cursor contains an id. With a tag, it must be one that was listed, and not that of another customer.
        var continuation: String { (query[.tag] == nil ? cursor : last).description }
        while cursor.shard < searched.upperBound {
            // One more than wanted, to know whether there are more.
            let selection = EntitySelection(query, limit: UInt32(clamping: limit - page.entities.count + 1))
            let found: EntityPage
            do throws(Failure) {
                found = try await self.page(of: selection, in: cursor.shard, after: cursor.id)
            } catch {
                // Return what has been found; the next page reports the error.
                guard !page.entities.isEmpty, error.code != .badExpression else { throw error }
                page.next = continuation
                return page
            }
            for entity in found.entities {
                guard page.entities.count < limit else {
                    page.next = last.description
                    return page
                }
                page.entities.append(entity)
                bytes += entity.state?.bytes.count ?? 0
                last = ListCursor(shard: cursor.shard, id: Array(entity.id.utf8))
            }
            cursor =
                found.next.map { ListCursor(shard: cursor.shard, id: Array($0.utf8)) }
                ?? ListCursor(shard: cursor.shard + 1, id: [])
            let mayEnd = cursor.shard < searched.upperBound && (query[.tag] == nil || !page.entities.isEmpty)
            if mayEnd, bytes >= Self.pageBytes || PageTimeLimit.hasPassed(end) {
                page.next = continuation
                return page
            }
        }
        return page
    }

    /// One page from a shard's owner.
    func page(of selection: EntitySelection, in shard: Int, after: [UInt8]) async throws(Failure) -> EntityPage {
        guard !selection.expressions.contains(where: { $0.utf8.contains(0) }) else {
            throw Failure(.badExpression, "the expression cannot be used: it has a zero byte in it")
        }
        var selection = selection
        selection.after = after
        return try await entities(in: shard, selection)
    }

    /// The shards that can have entities with this tag; all for an empty one.
    func shards(with tag: [UInt8]) -> Range<Int> {
        guard sharding.isTagged, !tag.isEmpty else { return 0..<shards }
        let home = sharding.shard(of: tag)
        return home..<home + 1
    }

    /// After this time a page ends with what it has.
    private static let pageTime = Duration.seconds(1)
    private static let pageBytes = 4 << 20
}

/// The shard and entity after which a list continues.
struct ListCursor: CustomStringConvertible {
    var shard: Int
    var id: [UInt8]

    static let start = ListCursor(shard: 0, id: [])
    private static let version: UInt8 = 1

    init(shard: Int, id: [UInt8]) {
        self.shard = shard
        self.id = id
    }

    init(_ text: String, shards: Int) throws(Failure) {
        let bytes = text.utf8.count <= 1_024 ? Base64URL.decode(text) ?? [] : []
        guard bytes.count >= 3, bytes[0] == Self.version, isUTF8(Array(bytes[3...])),
            bytes.count - 3 <= Limits.entityIDBytes.upperBound
        else {
            throw Self.malformed
        }
        shard = Int(bytes[1]) << 8 | Int(bytes[2])
        id = Array(bytes[3...])
        guard shard < shards else { throw Self.malformed }
    }

    private static let malformed = Failure(
        .malformed, "“after” is not where a list of this kind ended; take the “next” of the page before, whole")

    var description: String {
        Base64URL.encode([Self.version, UInt8(truncatingIfNeeded: shard >> 8), UInt8(truncatingIfNeeded: shard)] + id)
    }
}
