public import HoldfastEntities
package import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastTestSwitches

/// A page of entities, with their states or with what was selected from them.
public struct EntityList<Value: Sendable>: Sendable {
    /// One entity, as its shard has it.
    public struct Item: Sendable {
        /// The entity's id.
        public var id: String
        /// How many events it has had.
        public var revision: UInt64
        /// The state, or what was selected from it.
        public var state: Value
    }

    /// By shard, and in a shard by the bytes of their ids.
    public var items: [Item]
    /// What `after` of the next page takes; nil if there are no more.
    public var next: String?
}

extension EntityList: Encodable where Value: Encodable {}
extension EntityList.Item: Encodable where Value: Encodable {}

extension EntityCollection {
    /// Lists a page of entities.
    ///
    /// ```swift
    /// var page = try await accounts.list(matching: "NOT isClosed")
    /// while let next = page.next { page = try await accounts.list(matching: "NOT isClosed", after: next) }
    /// ```
    /// Each page is current for its shard. A list is a scan of one shard after the other.
    /// - Parameters:
    ///   - tag: only IDs that have exactly this tag, such as `@acme`.
    ///   - prefix: only IDs that begin with it.
    ///   - condition: only entities that match this expression over `id`, `tag`, `revision` and the state's fields.
    ///   - limit: the most entities, 1 to 1,024. A page may have fewer and still not be the last.
    ///   - cursor: `next` of the page before.
    /// - Throws: `.badExpression`; `.quarantined` if a state cannot be read or is not rebuilt yet; `.malformed` for a
    ///   cursor that is none; and why there is no answer.
    public func list(
        tag: String? = nil, prefix: String = "", matching condition: EntityExpression? = nil, limit: Int = 100,
        after cursor: String? = nil
    ) async throws(Failure) -> EntityList<E> {
        let query = try ListQuery([.condition: condition], tag: tag, prefix: prefix)
        return try await list(query, after: cursor, limit: min(max(limit, 1), 1_024))
    }

    /// Like ``list(tag:prefix:matching:limit:after:)``, but the shards' leaders send only a part of each state.
    ///
    /// `select` has names of fields, as in `title,free`, which give an object, or one expression, as in
    /// `size(tickets)`.
    public func list<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil, limit: Int = 100, after cursor: String? = nil
    ) async throws(Failure) -> EntityList<Value> {
        let query = try ListQuery([.select: select, .condition: condition], tag: tag, prefix: prefix)
        return try await list(query, after: cursor, limit: min(max(limit, 1), 1_024))
    }

    /// The first entities in an order, from all shards.
    ///
    /// ```swift
    /// let topTen = try await counters.list(orderBy: "balance desc", limit: 10)
    /// ```
    /// `order` is a field or an expression, which `asc` or `desc` may follow. Null comes last, and ties go by the bytes
    /// of the ids. The other arguments are those of ``list(tag:prefix:matching:limit:after:)``.
    /// - Throws: `.badExpression`; `.quarantined` if a state cannot be read; and why a shard does not answer.
    public func list(
        orderBy order: EntityExpression, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil, limit: Int
    ) async throws(Failure) -> [EntityList<E>.Item] {
        let query = try ListQuery([.order: order, .condition: condition], tag: tag, prefix: prefix)
        return try await list(query, after: nil, limit: limit).items
    }

    /// Like ``list(orderBy:tag:prefix:matching:limit:)``, but the shards' leaders send only a part of each state.
    public func list<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, orderBy order: EntityExpression, tag: String? = nil,
        prefix: String = "", matching condition: EntityExpression? = nil, limit: Int
    ) async throws(Failure) -> [EntityList<Value>.Item] {
        let query = try ListQuery([.select: select, .order: order, .condition: condition], tag: tag, prefix: prefix)
        return try await list(query, after: nil, limit: limit).items
    }

    /// All entities that match, fetched page by page as by ``list(tag:prefix:matching:limit:after:)``.
    ///
    /// ```swift
    /// for try await account in accounts.all(matching: "NOT isClosed") { print(account.id) }
    /// ```
    public func all(tag: String? = nil, prefix: String = "", matching condition: EntityExpression? = nil)
        -> some AsyncSequence<EntityList<E>.Item, any Error> & Sendable
    {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(tag: tag, prefix: prefix, matching: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    /// Parts of the states of all entities that match; see ``list(select:as:tag:prefix:matching:limit:after:)``.
    public func all<Value: Decodable & Sendable>(
        select: EntityExpression, as type: Value.Type, tag: String? = nil, prefix: String = "",
        matching condition: EntityExpression? = nil
    ) -> some AsyncSequence<EntityList<Value>.Item, any Error> & Sendable {
        PagedSequence(cursor: ListCursor.start.description) { cursor in
            let page = try await list(
                select: select, as: type, tag: tag, prefix: prefix, matching: condition, limit: 1_024, after: cursor)
            return (page.items, page.next)
        }
    }

    private func list<Value: Decodable & Sendable>(_ query: ListQuery, after cursor: String?, limit: Int)
        async throws(Failure) -> EntityList<Value>
    {
        let type = Value.self
        let select = query[.select] ?? ""
        let questions = try await questions()
        let page = try await questions.list(query, after: cursor, limit: limit)
        var items: [EntityList<Value>.Item] = []
        for entity in page.entities {
            let json = try entity.stateText.bytes
            if type == E.self, select.isEmpty,
                let state = try await self[entity.id].state(
                    from: json, at: entity.revision, of: entity.stateVersion, forms: questions.forms) as? Value
            {
                items.append(EntityList<Value>.Item(id: entity.id, revision: entity.revision, state: state))
                continue
            }
            do throws(JSONError) {
                let state = try JSON.decodeResult(type, from: json)
                items.append(EntityList<Value>.Item(id: entity.id, revision: entity.revision, state: state))
            } catch {
                let what = select.isEmpty ? "the state of" : "what `select` gives for"
                throw Failure(.unreadableReply, "\(what) “\(entity.id)” is not a \(type): \(error)")
            }
        }
        return EntityList(items: items, next: page.next)
    }

    func questions() async throws(Failure) -> KindQuestions {
        let (channel, timeout) = (channel, timeout)
        return try await KindQuestions(E.kind) { await channel.perform($0, timeout: timeout) }.reading(
            as: E.versionNumber, in: channel)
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

extension ListedEntity {
    /// The state of an entity in a list. A leader of the previous release lists a quarantined entity without one.
    package var stateText: JSONText {
        get throws(Failure) {
            guard let state else { throw Failure(.quarantined, "“\(id)” is in quarantine. See `holdfast kinds list`") }
            return state
        }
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
                for entity in found.entities { _ = try entity.stateText }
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
