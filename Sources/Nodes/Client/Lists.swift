public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol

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

extension EntityCollection {
    /// Lists entities.
    ///
    /// ```swift
    /// var page = try await accounts.list(where: "state->>'balance' < 10")
    /// while let next = page.next { page = try await accounts.list(where: "state->>'balance' < 10", after: next) }
    /// ```
    /// Each page is current for its shard. A list is a scan of one shard after the other.
    /// - Parameters:
    ///   - prefix: only ids that begin with it.
    ///   - condition: an SQLite expression over `id`, `revision` and `state`, which is JSON.
    ///   - limit: the most entities, 1 to 1,024. A page may have fewer and still not be the last.
    ///   - cursor: `next` of the page before.
    /// - Throws: `.badExpression`, `.malformed` for a cursor that is none, and why there is no answer.
    public func list(
        prefix: String = "", where condition: String = "", limit: Int = 100, after cursor: String? = nil
    ) async throws(Failure) -> EntityList<E> {
        let page = try await questions().list(
            ListQuery(prefix: prefix, condition: condition, after: cursor), limit: min(max(limit, 1), 1_024))
        var items: [EntityList<E>.Item] = []
        for entity in page.entities {
            do throws(JSONError) {
                let state = try entity.state.map { (text) throws(JSONError) in try JSON.decode(E.self, from: text.bytes)
                }
                items.append(EntityList<E>.Item(id: entity.id, revision: entity.revision, state: state))
            } catch {
                throw Failure(.unreadableReply, "the state of “\(entity.id)” is not a \(E.self): \(error)")
            }
        }
        return EntityList(items: items, next: page.next)
    }

    func questions() async throws(Failure) -> KindQuestions {
        let (channel, timeout) = (channel, timeout)
        return try await KindQuestions(E.kind) { await channel.perform($0, timeout: timeout) }
    }
}

/// Selects entities of a kind.
package struct ListQuery: Sendable {
    package var prefix: String
    /// An SQLite expression over `id`, `revision` and `state`; empty: all.
    package var condition: String
    /// The end of the last page.
    package var after: String?

    package init(prefix: String = "", condition: String = "", after: String? = nil) {
        self.prefix = prefix
        self.condition = condition
        self.after = after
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
    package func list(_ wish: ListQuery, limit: Int) async throws(Failure) -> ListPage {
        var place =
            try wish.after.map { (text) throws(Failure) in try ListCursor(text, shards: shards) }
            ?? ListCursor(shard: 0, id: [])
        let end = ContinuousClock.now + Self.pageTime
        var page = ListPage()
        var bytes = 0
        var last = place
        while place.shard < shards {
            var selection = EntitySelection(
                after: place.id, prefix: Array(wish.prefix.utf8), condition: wish.condition, limit: 0)
            // One more than wanted, to know whether there are more.
            selection.limit = UInt32(clamping: limit - page.entities.count + 1)
            let found: EntityPage
            do throws(Failure) { found = try await entities(in: place.shard, selection) } catch {
                // Return what has been found; the next page reports the error.
                guard !page.entities.isEmpty, error.code != .badExpression else { throw error }
                page.next = place.description
                return page
            }
            for entity in found.entities {
                guard page.entities.count < limit else {
                    page.next = last.description
                    return page
                }
                page.entities.append(entity)
                bytes += entity.state?.bytes.count ?? 0
                last = ListCursor(shard: place.shard, id: Array(entity.id.utf8))
            }
            place =
                found.next.map { ListCursor(shard: place.shard, id: Array($0.utf8)) }
                ?? ListCursor(shard: place.shard + 1, id: [])
            if place.shard < shards, bytes >= Self.pageBytes || ContinuousClock.now >= end {
                page.next = place.description
                return page
            }
        }
        return page
    }

    /// After this time a page ends with what it has.
    private static let pageTime = Duration.seconds(1)
    private static let pageBytes = 4 << 20
}

/// The shard and entity after which a list continues.
private struct ListCursor: CustomStringConvertible {
    var shard: Int
    var id: [UInt8]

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
