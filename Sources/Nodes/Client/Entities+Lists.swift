public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastProtocol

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
            ListWish(prefix: prefix, condition: condition, after: cursor), limit: min(max(limit, 1), 1_024))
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
